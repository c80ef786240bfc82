//! A key-value bucket: a stream that keeps the last message of each subject.

use async_nats::{HeaderMap, Request};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use drivers::{Answer, Failure, padding};
use serde_json::{Value, json};

use crate::api::{Api, NO_MESSAGE, WRONG_LAST_SEQUENCE, body};

pub const STREAM: &str = "KV_ordeal";

/// Header of the message that marks a key as deleted.
const OPERATION: &str = "KV-Operation";

/// Revision that no key reaches.
const NEVER: u64 = 1 << 50;

/// Returns what makes a stream a bucket. Without direct gets only the leader answers reads.
pub fn config() -> Value {
    json!({
        "subjects": ["$KV.ordeal.>"],
        "max_msgs_per_subject": 1,
        "discard": "new",
        "allow_rollup_hdrs": true,
        "deny_delete": true,
        "allow_direct": false,
    })
}

/// Returns the value of a key and its revision, which is 0 if nobody has written the key.
pub async fn find(api: &Api, key: &str) -> Result<(Option<Vec<u8>>, u64), Failure> {
    let subject = format!("$JS.API.STREAM.MSG.GET.{STREAM}");
    let request = body(json!({ "last_by_subj": format!("$KV.ordeal.{key}") }));
    let reply = api.ask(&subject, request, &[NO_MESSAGE]).await;
    let reply = reply.map_err(Failure::before_sending)?.unwrap_or_default();

    let message = &reply["message"];
    let Some(revision) = message["seq"].as_u64() else {
        return Ok((None, 0));
    };

    let bytes = |field: &str| {
        let text = message[field].as_str().unwrap_or_default();
        BASE64_STANDARD.decode(text).unwrap_or_default()
    };
    let is_deleted = String::from_utf8_lossy(&bytes("hdrs")).contains(OPERATION);
    Ok(((!is_deleted).then(|| bytes("data")), revision))
}

/// Writes or deletes a key, with `last` only if the key has that revision. Returns the new revision, or `None` if it had another.
pub async fn put(
    api: &Api,
    key: &str,
    value: Option<Vec<u8>>,
    last: Option<u64>,
) -> Result<Option<u64>, Failure> {
    let mut headers = HeaderMap::new();
    if value.is_none() {
        headers.insert(OPERATION, "DEL");
    }
    if let Some(last) = last {
        headers.insert("Nats-Expected-Last-Subject-Sequence", last.to_string());
    }
    let mut request = Request::new().payload(value.unwrap_or_default().into());
    if !headers.is_empty() {
        request = request.headers(headers);
    }

    let subject = format!("$KV.ordeal.{key}");
    let reply = api.ask(&subject, request, &WRONG_LAST_SEQUENCE).await?;
    let revision = reply.map(|reply| {
        let revision = reply["seq"].as_u64();
        revision.ok_or_else(|| Failure::Unknown(format!("an unexpected reply: {reply}")))
    });
    revision.transpose()
}

/// Reads a key, and with `swap` sets it to the second value if it holds the first. Returns the revision of a change.
pub async fn read_or_swap(
    api: &Api,
    key: &str,
    swap: Option<(Option<i64>, i64)>,
    value_size: usize,
    confirms_reads: bool,
) -> Result<(Answer, Option<u64>), Failure> {
    // A round is repeated only if another client was faster and NATS has refused this one's message.
    loop {
        let (stored, last) = find(api, key).await?;
        let found = stored.as_ref().map(|stored| padding::number(key, stored));

        if let Some((old, new)) = swap {
            // The server must refuse a false condition, or only races would test that.
            let expected = match old {
                _ if old == found => last,
                None => 0,
                Some(_) => NEVER,
            };
            let new = padding::pad(key, new, value_size);
            match put(api, key, Some(new.into()), Some(expected)).await? {
                Some(revision) => return Ok((Answer::Done, Some(revision))),
                None if old == found => continue,
                None => {}
            }
        }

        // The value may be old. It is not if a majority accepts it again on top of its revision.
        if confirms_reads {
            let again = put(api, key, stored, Some(last)).await;
            if again.map_err(Failure::before_sending)?.is_none() {
                continue;
            }
        }
        let answer = swap.map_or(Answer::Value(found), |_| Answer::Mismatch(Some(found)));
        return Ok((answer, None));
    }
}
