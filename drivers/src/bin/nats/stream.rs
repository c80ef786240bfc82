//! A stream with one durable pull consumer, which all clients share.

use async_nats::{StatusCode, Subject};
use drivers::padding;
use drivers::{Answer, Failure, Request};
use serde_json::{Value, json};

use crate::api::{Api, NO_CONSUMER, body};

pub const STREAM: &str = "ordeal";

/// Time in nanoseconds after which a message comes again. The default of 30 s would slow the drain down.
const ACK_WAIT_NS: u64 = 5_000_000_000;

/// Returns the stream's own part of its configuration.
pub fn config() -> Value {
    json!({ "subjects": [STREAM] })
}

/// Returns true if the consumer exists. Fails if it has no leader.
pub async fn has_consumer(api: &Api) -> Result<bool, Failure> {
    Ok(consumer(api).await?.is_some())
}

async fn consumer(api: &Api) -> Result<Option<Value>, Failure> {
    let info = format!("$JS.API.CONSUMER.INFO.{STREAM}.clients");
    api.ask(&info, body(""), &[NO_CONSUMER]).await
}

/// Returns the number of messages that were delivered and wait for their acknowledgement.
async fn unacknowledged(api: &Api) -> Option<u64> {
    consumer(api).await.ok()??["num_ack_pending"].as_u64()
}

/// Creates the consumer that all clients share.
pub async fn create_consumer(api: &Api) -> Result<(), Failure> {
    let config = json!({
        "durable_name": "clients",
        "deliver_policy": "all",
        "ack_policy": "explicit",
        "ack_wait": ACK_WAIT_NS,
    });
    let create = format!("$JS.API.CONSUMER.DURABLE.CREATE.{STREAM}.clients");
    let request = body(json!({ "stream_name": STREAM, "config": config }));
    api.ask(&create, request, &[]).await.map(drop)
}

/// Executes a request. `held` is the last message that was consumed, and the subject that acknowledges it.
pub async fn act(
    api: &Api,
    request: &Request,
    value_size: usize,
    held: &mut Option<(i64, Subject)>,
) -> Result<Answer, Failure> {
    match *request {
        Request::Publish { value, .. } => {
            api.ask(STREAM, body(padding::pad(STREAM, value, value_size)), &[])
                .await?;
            Ok(Answer::Done)
        }
        Request::Consume { .. } => {
            let next = format!("$JS.API.CONSUMER.MSG.NEXT.{STREAM}.clients");
            // A delivery keeps its own subject, so it needs a subscription of its own.
            let pull = body(json!({ "batch": 1, "no_wait": true })).inbox(api.client.new_inbox());
            let reply = api.send(&next, pull).await?;
            *held = match (reply.status, reply.reply) {
                (None, Some(ack)) => Some((padding::number(STREAM, &reply.payload), ack)),
                (Some(StatusCode::NOT_FOUND), _) => None,
                (status, _) => {
                    let words = reply.description.unwrap_or_default();
                    let code = status.map_or(0, |status| status.as_u16());
                    return Err(Failure::Unknown(format!("status {code} {words}")));
                }
            };
            Ok(match held {
                Some((message, _)) => Answer::Value(Some(*message)),
                None => Answer::Fields(json!({ "value": null, "held": unacknowledged(api).await })),
            })
        }
        Request::Ack { value, .. } => {
            let Some((_, subject)) = held.take_if(|(held, _)| *held == value) else {
                return Err(Failure::NotDone("the client has no such message".into()));
            };
            api.send(&subject, body("+ACK")).await?;
            Ok(Answer::Done)
        }
        _ => Err(Failure::unsupported()),
    }
}
