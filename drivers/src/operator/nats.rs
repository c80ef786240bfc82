//! An operator's commands for NATS JetStream, whose server comes without a tool.

use async_nats::{Client, ConnectOptions};
use serde_json::{Map, Value, json};

use super::Error;

const COMMANDS: &str = "`request SUBJECT [JSON]`, `edit STREAM JSON` or `recreate STREAM CONSUMER`";

/// Runs one command at the server with this address.
///
/// # Errors
/// There is no such command, or it failed.
pub async fn run(address: &str, command: &[&str]) -> Result<String, Error> {
    let connect = || {
        ConnectOptions::new()
            .ignore_discovered_servers()
            .connect(address)
    };

    let reply = match command {
        ["request", subject] => ask(&connect().await?, subject, "").await,
        ["request", subject, json] => ask(&connect().await?, subject, json).await,
        ["edit", stream, json] => {
            edit(&connect().await?, stream, serde_json::from_str(json)?).await
        }
        ["recreate", stream, consumer] => recreate(&connect().await?, stream, consumer).await,
        _ => Err(Error::Usage(COMMANDS)),
    };
    Ok(reply?.to_string())
}

async fn ask(client: &Client, subject: &str, body: &str) -> Result<Value, Error> {
    let reply = client
        .request(subject.to_owned(), body.to_owned().into())
        .await?;
    let reply: Value = serde_json::from_slice(&reply.payload)?;

    match reply.get("error") {
        Some(error) => Err(Error::Failed(error.to_string())),
        None => Ok(reply),
    }
}

/// Changes some fields of a stream's configuration. An update would reset those that it lacks.
async fn edit(client: &Client, stream: &str, fields: Map<String, Value>) -> Result<Value, Error> {
    let info = ask(client, &format!("$JS.API.STREAM.INFO.{stream}"), "").await?;
    let mut config: Map<String, Value> = serde_json::from_value(info["config"].clone())?;
    config.extend(fields);

    let update = format!("$JS.API.STREAM.UPDATE.{stream}");
    ask(client, &update, &Value::Object(config).to_string()).await
}

/// Deletes a durable consumer if it exists, and creates it.
async fn recreate(client: &Client, stream: &str, consumer: &str) -> Result<Value, Error> {
    let names = ask(client, &format!("$JS.API.CONSUMER.NAMES.{stream}"), "").await?;
    if names["consumers"]
        .as_array()
        .is_some_and(|names| names.contains(&json!(consumer)))
    {
        ask(
            client,
            &format!("$JS.API.CONSUMER.DELETE.{stream}.{consumer}"),
            "",
        )
        .await?;
    }

    let create = format!("$JS.API.CONSUMER.DURABLE.CREATE.{stream}.{consumer}");
    let body = json!({ "stream_name": stream, "config": { "durable_name": consumer, "ack_policy": "explicit" } });
    ask(client, &create, &body.to_string()).await
}
