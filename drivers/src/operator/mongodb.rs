//! An operator's commands for MongoDB, whose server comes without a shell.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use mongodb::Client;
use mongodb::bson::{Bson, Document, doc};
use mongodb::error::ErrorKind;
use mongodb::options::{ClientOptions, ServerAddress};
use serde_json::json;

use super::{Error, nodes_on};
use crate::{Answer, Failure, Greeting};

const COMMANDS: &str = "`run DATABASE JSON`, `validate`, `reindex`, `move-range`, `add HOST:PORT` or `remove HOST:PORT`";
const CONNECTS_WITHIN: Duration = Duration::from_secs(5);
/// The codes `NamespaceNotFound` and `IndexNotFound`.
const NOT_FOUND: [i32; 2] = [26, 27];
/// The collection of the client.
const KEYS: &str = "ordeal.keys";

/// Runs one command at the server with this address.
///
/// # Errors
/// There is no such command, or it failed.
pub async fn run(address: &str, command: &[&str]) -> Result<String, Error> {
    let reply = match command {
        ["run", database, json] => {
            ask(&connect(address)?, database, serde_json::from_str(json)?).await
        }
        ["validate"] => return validate(&connect(address)?).await,
        ["reindex"] => reindex(&connect(address)?).await,
        ["move-range"] => move_range(&connect(address)?).await,
        ["add", host] => add(&connect(address)?, host).await,
        ["remove", host] => remove(&connect(address)?, host).await,
        _ => Err(Error::Usage(COMMANDS)),
    };
    Ok(reply?.to_string())
}

/// Answers the verb `members`.
///
/// # Errors
/// The server belongs to no replica set, or does not answer.
pub async fn members(client: &Client, greeting: &Greeting) -> Result<Answer, Failure> {
    let unlisted = |_| Failure::NotDone("the server lists no members".into());
    let config = config(client).await.map_err(unlisted)?;
    let members = config.get_array("members").into_iter().flatten();
    let hosts = members
        .filter_map(Bson::as_document)
        .filter(|member| member.get_i32("votes").ok() != Some(0))
        .filter_map(|member| Some(member.get_str("host").ok()?.rsplit_once(':')?.0));
    let voters = nodes_on(&greeting.nodes, hosts)?;

    // Only the primary knows this. A new member gets its vote once it has caught up.
    let status = ask(
        client,
        "admin",
        doc! { "replSetGetConfig": 1, "commitmentStatus": true },
    )
    .await;
    let settled = status.is_ok_and(|status| status.get_bool("commitmentStatus").unwrap_or(false));

    Ok(Answer::Fields(
        json!({ "voters": voters, "settled": settled }),
    ))
}

fn connect(address: &str) -> Result<Client, Error> {
    let options = ClientOptions::builder()
        .hosts(vec![ServerAddress::parse(address)?])
        .direct_connection(true)
        .server_selection_timeout(CONNECTS_WITHIN);
    Ok(Client::with_options(options.build())?)
}

async fn ask(client: &Client, database: &str, command: Document) -> Result<Document, Error> {
    // The whole error would repeat the reply as bytes.
    let reply = client.database(database).run_command(command).await;
    let reply = reply.map_err(|error| Error::Failed(error.kind.to_string()))?;

    match reply.get("writeConcernError") {
        Some(error) => Err(Error::Failed(error.to_string())),
        None => Ok(reply),
    }
}

/// Runs a command in the client's database. Returns `None` if its collection or index does not exist.
async fn ask_if_exists(client: &Client, command: Document) -> Result<Option<Document>, Error> {
    let reply = client.database("ordeal").run_command(command).await;
    match reply.map_err(|error| *error.kind) {
        Ok(reply) => Ok(Some(reply)),
        Err(ErrorKind::Command(error)) if NOT_FOUND.contains(&error.code) => Ok(None),
        Err(kind) => Err(Error::Failed(kind.to_string())),
    }
}

/// Lets the server compare its documents with their indexes.
async fn validate(client: &Client) -> Result<String, Error> {
    let Some(report) = ask_if_exists(client, doc! { "validate": "keys", "full": true }).await?
    else {
        return Ok("the server has no collection to check".into());
    };

    let field = |name: &str| report.get(name).cloned().unwrap_or(Bson::Null);
    if report.get_bool("valid")? {
        Ok(format!(
            "{} documents agree with their indexes",
            field("nrecords")
        ))
    } else {
        Err(Error::Damage(format!(
            "{KEYS} is not valid: {}",
            field("errors")
        )))
    }
}

/// Drops an index and builds it again, because a replica set refuses the command `reIndex`.
async fn reindex(client: &Client) -> Result<Document, Error> {
    // The index is missing at first, and after an interrupted try.
    ask_if_exists(client, doc! { "dropIndexes": "keys", "index": "rebuilt" }).await?;

    // Values can be large, so the index has their hashes. By default its build would wait for members that are down.
    let index = doc! { "name": "rebuilt", "key": { "value": "hashed" } };
    let create = doc! { "createIndexes": "keys", "indexes": [index], "commitQuorum": "majority" };
    ask(client, "ordeal", create).await
}

/// Splits a chunk at a random hash, and moves its upper part to another shard.
async fn move_range(client: &Client) -> Result<Document, Error> {
    let find = async |collection: &str, filter: Document| {
        let documents = client.database("config").collection::<Document>(collection);
        let found = documents.find_one(filter).await?;
        found.ok_or_else(|| {
            Error::Failed(format!(
                "nothing fits in config.{collection}: ask a router with two shards"
            ))
        })
    };

    let point = doc! { "_id": RandomState::new().hash_one(KEYS).cast_signed() };
    let keys = find("collections", doc! { "_id": KEYS }).await?;
    let around = doc! { "uuid": keys.get("uuid").cloned(), "min": { "$lte": point.clone() }, "max": { "$gt": point.clone() } };
    let chunk = find("chunks", around).await?;
    let other = find("shards", doc! { "_id": { "$ne": chunk.get_str("shard")? } }).await?;

    // Otherwise the old copy stays for many minutes, in which the range cannot move back.
    let command = doc! { "moveRange": KEYS, "min": point, "toShard": other.get_str("_id")?, "waitForDelete": true };
    ask(client, "admin", command).await
}

async fn add(client: &Client, host: &str) -> Result<Document, Error> {
    let mut config = config(client).await?;
    let members = config.get_array_mut("members")?;

    let is_free = |id: &i32| !members.iter().any(|member| has(member, "_id", *id));
    let id = (0..i32::MAX).find(is_free);
    members.push(doc! { "_id": id, "host": host }.into());

    reconfigure(client, config).await
}

async fn remove(client: &Client, host: &str) -> Result<Document, Error> {
    let hello = ask(client, "admin", doc! { "hello": 1 }).await?;
    if hello.get_str("me")? == host {
        ask(
            client,
            "admin",
            doc! { "replSetStepDown": 2, "secondaryCatchUpPeriodSecs": 1 },
        )
        .await?;
        return Err(Error::Failed(
            "a primary cannot remove itself, so it has stepped down: ask the next one".into(),
        ));
    }

    let mut config = config(client).await?;
    config
        .get_array_mut("members")?
        .retain(|member| !has(member, "host", host));
    reconfigure(client, config).await
}

fn has(member: &Bson, field: &str, value: impl Into<Bson>) -> bool {
    member.as_document().and_then(|member| member.get(field)) == Some(&value.into())
}

async fn config(client: &Client) -> Result<Document, Error> {
    let reply = ask(client, "admin", doc! { "replSetGetConfig": 1 }).await?;
    Ok(reply.get_document("config")?.clone())
}

/// Installs the next version of a configuration. It never uses `force`, which may roll back acknowledged writes.
async fn reconfigure(client: &Client, mut config: Document) -> Result<Document, Error> {
    let version = config.get_i32("version")?;
    config.insert("version", version + 1);
    config.remove("term");

    // Without a limit, a change could wait at the server until long after the operator has given up.
    ask(
        client,
        "admin",
        doc! { "replSetReconfig": config, "maxTimeMS": 4000 },
    )
    .await
}
