//! Client of MongoDB. It asks the node that the harness names for the primary, and sends its requests
//! there. Each key is a document of the collection `ordeal.keys`, with its number in `value` or its list in
//! `list`. A router of a sharded cluster calls itself the primary.
//!
//! `cas` is an `update` with the expected value in its filter, and `scan` a `find` on a range of `_id`. `txn` uses read concern `snapshot`, so write skew is
//! allowed. `status` uses `hello`. MongoDB's library may retry a commit, even with retries off. The server recognizes
//! the transaction and [commits it once][transactions].
//!
//! | the client got | a write is | source |
//! |---|---|---|
//! | no connection, no known primary, or no server that can be selected | not done | nothing was sent ([retryable writes][writes], "Executing Retryable Write Commands") |
//! | code 10107, 13435 or 13436: the node is not the primary | not done | `src/mongo/db/service_entry_point_common.cpp` refuses the command before it runs |
//! | code 11000: the key exists | not done | nothing was inserted |
//! | an error before the commit of a transaction | not done | the server aborts an uncommitted transaction ([transactions]) |
//! | an error of the commit | unknown | |
//! | an error of the write concern | unknown | the node has written, but a majority may not have |
//! | code 189, 11600 or 11602: the primary stepped down or stopped | unknown | the command may have been interrupted after its write |
//!
//! [writes]: https://github.com/mongodb/specifications/blob/master/source/retryable-writes/retryable-writes.md
//! [transactions]: https://github.com/mongodb/specifications/blob/master/source/transactions/transactions.md

mod causal;
mod replies;

use std::time::Duration;

use drivers::{
    Act, Answer, Driver, Failure, Greeting, Request, Row, Step, confirm_absence, confirm_mismatch,
    operator, padding,
};
use mongodb::bson::{Bson, Document, doc};
use mongodb::error::Error;
use mongodb::options::{
    Acknowledgment, ClientOptions, ReadConcern, ServerAddress, ServerMonitoringMode, WriteConcern,
};
use mongodb::{Client, ClientSession, Collection};
use serde_json::Value;
use tokio::net::TcpStream;

use self::replies::{DUPLICATE_KEY, code, failure, leads, number, role, row, stored};

/// Usual name of the replica set, as `--replSet` in the system file has it.
const NAME: &str = "ordeal";
/// The node belongs to no replica set yet.
const NOT_YET_INITIALIZED: i32 = 94;
/// The node belongs to a replica set.
const ALREADY_INITIALIZED: i32 = 23;
/// The server runs without replication.
const NOT_A_REPLICA_SET: i32 = 123;
/// Another transaction has changed the document.
const WRITE_CONFLICT: i32 = 112;

fn main() -> std::process::ExitCode {
    operator::run_or_serve::<MongoDb>(operator::mongodb::run)
}

struct MongoDb {
    greeting: Greeting,
    options: ClientOptions,
    /// Secondaries may answer reads.
    any_node: bool,
    /// All requests belong to one causally consistent session.
    is_causal: bool,
    /// Configuration with which the first node founds the replica set.
    initiate: Option<Document>,
    /// Shards that a router adds, each as `NAME/HOST:PORT,HOST:PORT`.
    shards: Vec<String>,
    /// Connection to the node that the harness names.
    node: Option<Client>,
    /// The primary that this node named, and the connection to it.
    primary: Option<(String, Client)>,
    /// Address of the primary, if the last request was for it.
    sent_to: Option<String>,
}

impl Driver for MongoDb {
    const VERBS: &'static [&'static str] = &[
        "read", "write", "cas", "delete", "scan", "txn", "status", "members", "setup",
    ];

    fn new(greeting: &Greeting) -> Result<MongoDb, String> {
        greeting.only(&[
            "causal",
            "config_server",
            "election_timeout_ms",
            "members",
            "read_concern",
            "read_from",
            "replica_set",
            "shards",
            "write_concern",
        ])?;
        let any_node = match greeting.text("read_from", "primary")?.as_str() {
            "primary" => false,
            "any" => true,
            other => {
                return Err(format!(
                    "client.settings.read_from is '{other}': choose primary or any"
                ));
            }
        };
        let is_causal = is_set(greeting, "causal")?;
        let read_concern = match greeting.text("read_concern", "linearizable")?.as_str() {
            "linearizable" if is_causal => {
                return Err(
                    "client.settings.causal needs the read_concern majority or local".into(),
                );
            }
            "linearizable" => ReadConcern::linearizable(),
            "majority" => ReadConcern::majority(),
            "local" => ReadConcern::local(),
            other => {
                return Err(format!(
                    "client.settings.read_concern is '{other}': choose linearizable, majority or local"
                ));
            }
        };
        let write_concern = match greeting.settings.get("write_concern") {
            None => Acknowledgment::Majority,
            Some(Value::String(text)) if text == "majority" => Acknowledgment::Majority,
            Some(_) => Acknowledgment::Nodes(count(greeting, "write_concern", "majority or ")?),
        };
        let election = match greeting.settings.get("election_timeout_ms") {
            None => None,
            Some(_) => Some(count(greeting, "election_timeout_ms", "")?),
        };
        let members = greeting.text("members", "")?;
        let mut config = replica_set(&members, election);
        config.insert("_id", greeting.text("replica_set", NAME)?);
        if is_set(greeting, "config_server")? {
            config.insert("configsvr", true);
        }
        // One node is enough: it tells the others.
        let founds = !members.is_empty() && greeting.nodes.keys().next() == Some(&greeting.node);
        // The client finds the primary itself, so that no request moves to another node unnoticed.
        let options = ClientOptions::builder()
            .direct_connection(true)
            .connect_timeout(greeting.connect_limit())
            .server_selection_timeout(greeting.connect_limit())
            .server_monitoring_mode(ServerMonitoringMode::Poll)
            .retry_reads(false)
            .retry_writes(false)
            .max_adaptive_retries(0)
            .read_concern(read_concern)
            .write_concern(WriteConcern::builder().w(write_concern).build());
        Ok(MongoDb {
            greeting: greeting.clone(),
            options: options.build(),
            any_node,
            is_causal,
            initiate: founds.then_some(config),
            shards: greeting
                .text("shards", "")?
                .split_whitespace()
                .map(String::from)
                .collect(),
            node: None,
            primary: None,
            sent_to: None,
        })
    }

    fn verbs(&self) -> Vec<&'static str> {
        let is_needed = |verb: &&str| *verb != "setup" || !self.shards.is_empty();
        Self::VERBS.iter().copied().filter(is_needed).collect()
    }

    fn features(&self) -> Vec<&'static str> {
        vec!["pads_values"]
    }

    fn max_value_size(&self) -> Option<usize> {
        // A document may have 16 MiB.
        Some(padding::LARGEST)
    }

    async fn act(&mut self, request: &Request) -> Result<Answer, Failure> {
        self.sent_to = None;
        let result = self.execute(request).await;
        if result.as_ref().is_err_and(|failure| *failure != conflict()) {
            // Another node may be the primary now. Besides, the crate waits half a second after an error
            // before it asks the same server again.
            (self.node, self.primary) = (None, None);
        }
        result
    }

    fn sent_to(&self) -> Option<&str> {
        self.greeting.name_of(self.sent_to.as_ref()?)
    }
}

impl MongoDb {
    async fn execute(&mut self, request: &Request) -> Result<Answer, Failure> {
        let here = matches!(request, Request::Status | Request::Members | Request::Setup)
            || (request.only_reads() && self.any_node);
        let client = match here {
            true => self.node().await?,
            false => self.primary().await?,
        };
        match request {
            Request::Status => {
                let alone = || Failure::NotDone("the node is neither primary nor secondary".into());
                role(&hello(&client).await?).ok_or_else(alone)
            }
            Request::Members => operator::mongodb::members(&client, &self.greeting).await,
            Request::Setup => shard(&client, &self.shards).await.map(|()| Answer::Done),
            other => self.in_session(&client, other).await,
        }
    }

    async fn in_session(&self, client: &Client, request: &Request) -> Result<Answer, Failure> {
        let session = causal::session(client, self.is_causal).await;
        let mut session = session.map_err(|error| Failure::NotDone(error.to_string()))?;
        let keys = keys(client);

        let answer = match request {
            Request::Txn { steps } => {
                transaction(&keys, &mut session, steps, self.greeting.value_size)
                    .await
                    .map(Answer::Txn)
            }
            Request::Scan { from, to } => {
                scan(&keys, &mut session, from, to).await.map(Answer::Rows)
            }
            other => single(&keys, &mut session, other, &self.greeting).await,
        };
        if self.is_causal {
            causal::remember(&session);
        }
        answer
    }

    /// Connects to the node that the harness names. The first one founds the replica set.
    async fn node(&mut self) -> Result<Client, Failure> {
        if let Some(client) = &self.node {
            return Ok(client.clone());
        }
        let client = self.connect(self.greeting.address()).await?;
        if let Some(config) = &self.initiate {
            initiate(&client, config).await?;
        }
        Ok(self.node.insert(client).clone())
    }

    /// Connects to the primary that the node names.
    async fn primary(&mut self) -> Result<Client, Failure> {
        if let Some((address, client)) = &self.primary {
            self.sent_to = Some(address.clone());
            return Ok(client.clone());
        }
        let node = self.node().await?;
        let hello = hello(&node).await.map_err(Failure::before_sending)?;
        let (address, client) = match hello.get_str("primary") {
            _ if leads(&hello) => (self.greeting.address(), node),
            Ok(address) => {
                self.sent_to = Some(address.to_owned());
                (address, self.connect(address).await?)
            }
            Err(_) => return Err(Failure::NotDone("the node knows no primary".into())),
        };
        self.primary = Some((address.to_owned(), client.clone()));
        Ok(client)
    }

    async fn connect(&self, address: &str) -> Result<Client, Failure> {
        // The crate would wait for a server that refuses connections.
        let limit = self.greeting.connect_limit();
        match tokio::time::timeout(limit, TcpStream::connect(address)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return Err(Failure::NotDone(format!("no connection: {error}"))),
            Err(_) => return Err(Failure::NotDone("no connection in time".into())),
        }
        let wrong = |error: Error| Failure::NotDone(error.to_string());
        let mut options = self.options.clone();
        options.hosts = vec![ServerAddress::parse(address).map_err(wrong)?];
        Client::with_options(options).map_err(wrong)
    }
}

/// Returns a setting that is true or false. The default is false.
fn is_set(greeting: &Greeting, name: &str) -> Result<bool, String> {
    let value = greeting.settings.get(name).unwrap_or(&Value::Bool(false));
    value.as_bool().ok_or(format!(
        "client.settings.{name} is {value}: choose true or false"
    ))
}

/// Returns a setting that is a number from 1 on. `or` says what else is allowed.
fn count(greeting: &Greeting, name: &str, or: &str) -> Result<u32, String> {
    let value = &greeting.settings[name];
    let number = value.as_u64().and_then(|number| u32::try_from(number).ok());
    number.filter(|number| *number > 0).ok_or(format!(
        "client.settings.{name} is {value}: choose {or}a number from 1 on"
    ))
}

/// Returns the configuration of a replica set. `members` has the addresses, separated by commas.
fn replica_set(members: &str, election_timeout_ms: Option<u32>) -> Document {
    let members = (0_i32..).zip(members.split(','));
    let members: Vec<Document> = members
        .map(|(id, host)| doc! { "_id": id, "host": host })
        .collect();
    let mut config = doc! { "_id": NAME, "members": members };
    if let Some(limit) = election_timeout_ms {
        config.insert(
            "settings",
            doc! { "electionTimeoutMillis": i64::from(limit) },
        );
    }
    config
}

/// Founds the replica set, unless the node already belongs to one.
async fn initiate(client: &Client, config: &Document) -> Result<(), Failure> {
    let admin = client.database("admin");
    match admin.run_command(doc! { "replSetGetStatus": 1 }).await {
        Err(error) if code(&error) == Some(NOT_YET_INITIALIZED) => {}
        // A server without replica sets does not know the command.
        _ => return Ok(()),
    }
    match admin.run_command(doc! { "replSetInitiate": config }).await {
        Err(error) if code(&error) != Some(ALREADY_INITIALIZED) => {
            Err(Failure::NotDone(format!("no replica set: {error}")))
        }
        _ => Ok(()),
    }
}

/// Lets a router add the shards, and spread the keys over them. Both commands may be repeated.
async fn shard(client: &Client, shards: &[String]) -> Result<(), Failure> {
    if hello(client).await?.get_str("msg").ok() != Some("isdbgrid") {
        return Ok(());
    }
    let adds = shards.iter().map(|shard| doc! { "addShard": shard });
    let spread = doc! { "shardCollection": "ordeal.keys", "key": { "_id": "hashed" } };
    for command in adds.chain([spread]) {
        client
            .database("admin")
            .run_command(command)
            .await
            .map_err(failure)?;
    }
    Ok(())
}

fn keys(client: &Client) -> Collection<Document> {
    client.database("ordeal").collection("keys")
}

/// Returns the field `value` for a number. Only a padded one is a string.
fn field(key: &str, number: i64, size: usize) -> Bson {
    if size == 0 {
        number.into()
    } else {
        padding::pad(key, number, size).into()
    }
}

/// Returns the filter for the keys from `from` up to, but without, `to`.
fn between(from: &str, to: &str) -> Document {
    doc! { "_id": { "$gte": from, "$lt": to } }
}

async fn scan(
    keys: &Collection<Document>,
    session: &mut ClientSession,
    from: &str,
    to: &str,
) -> Result<Vec<Row>, Failure> {
    let find = keys.find(between(from, to)).sort(doc! { "_id": 1 });
    let mut cursor = find.session(&mut *session).await.map_err(failure)?;

    let mut rows = Vec::new();
    while cursor.advance(session).await.map_err(failure)? {
        rows.push(row(&cursor.deserialize_current().map_err(failure)?)?);
    }
    Ok(rows)
}

/// Executes an operation on one document.
async fn single(
    keys: &Collection<Document>,
    session: &mut ClientSession,
    request: &Request,
    greeting: &Greeting,
) -> Result<Answer, Failure> {
    let limit = greeting.connect_limit();
    let size = greeting.value_size;

    match request {
        Request::Read { key } => {
            let found = keys
                .find_one(doc! { "_id": key })
                .session(session)
                .await
                .map_err(failure)?;
            let value = found.map(|document| number(&document)).transpose()?;
            Ok(Answer::Value(value))
        }
        Request::Write { key, value } => {
            let set = doc! { "$set": { "value": field(key, *value, size) } };
            let done = keys
                .update_one(doc! { "_id": key }, set)
                .upsert(true)
                .session(session)
                .await;
            done.map(|_| Answer::Done).map_err(failure)
        }
        Request::Cas {
            key,
            old: None,
            new,
        } => match keys
            .insert_one(doc! { "_id": key, "value": field(key, *new, size) })
            .session(&mut *session)
            .await
        {
            Ok(_) => Ok(Answer::Done),
            Err(error) if code(&error) == Some(DUPLICATE_KEY) => {
                refused(keys, session, key, None, limit).await
            }
            Err(error) => Err(failure(error)),
        },
        Request::Cas {
            key,
            old: Some(old),
            new,
        } => {
            let set = doc! { "$set": { "value": field(key, *new, size) } };
            let done = keys
                .update_one(doc! { "_id": key, "value": field(key, *old, size) }, set)
                .session(&mut *session)
                .await;
            match done.map_err(failure)?.matched_count {
                0 => refused(keys, session, key, Some(*old), limit).await,
                _ => Ok(Answer::Done),
            }
        }
        Request::Delete { key } => {
            let done = keys
                .delete_one(doc! { "_id": key })
                .session(&mut *session)
                .await;
            match done.map_err(failure)?.deleted_count {
                0 => confirm_absence(current(keys, session, key, limit).await?)
                    .map_err(Failure::NotDone),
                _ => Ok(Answer::Done),
            }
        }
        _ => unreachable!("no operation on one document"),
    }
}

/// Answers a compare-and-set that changed nothing.
async fn refused(
    keys: &Collection<Document>,
    session: &mut ClientSession,
    key: &str,
    old: Option<i64>,
    limit: Duration,
) -> Result<Answer, Failure> {
    confirm_mismatch(old, current(keys, session, key, limit).await?).map_err(Failure::NotDone)
}

/// Reads a key after a request that changed nothing. The read is linearizable whatever the setting `read_concern` says, so
/// a replaced primary cannot complete it.
async fn current(
    keys: &Collection<Document>,
    session: &mut ClientSession,
    key: &str,
    limit: Duration,
) -> Result<Option<i64>, Failure> {
    // A causal session cannot have such a read, but its later reads must not fall behind this read.
    let own = causal::session(&session.client(), false).await;
    let mut own = own.map_err(|error| Failure::NotDone(error.to_string()))?;
    let mut find = async |concern| {
        keys.find_one(doc! { "_id": key })
            .read_concern(concern)
            .max_time(limit)
            .session(&mut own)
            .await
    };
    let found = match find(ReadConcern::linearizable()).await {
        Err(error) if code(&error) == Some(NOT_A_REPLICA_SET) => find(ReadConcern::local()).await,
        found => found,
    };
    if let Some((cluster_time, operation_time)) = own.cluster_time().zip(own.operation_time()) {
        session.advance_cluster_time(cluster_time);
        session.advance_operation_time(operation_time);
    }

    let current = found
        .map_err(failure)
        .and_then(|found| found.as_ref().map(number).transpose());
    current.map_err(Failure::before_sending)
}

/// Conflicts are frequent on a healthy primary, so the client keeps its connection after one.
fn conflict() -> Failure {
    Failure::NotDone("a write conflict with another transaction".into())
}

/// Runs all steps in one transaction. Only its commit can leave the outcome open.
async fn transaction(
    keys: &Collection<Document>,
    session: &mut ClientSession,
    steps: &[Step],
    size: usize,
) -> Result<Vec<Step>, Failure> {
    let undone = |error: Error| match code(&error) {
        Some(WRITE_CONFLICT) => conflict(),
        _ => Failure::NotDone(error.to_string()),
    };
    let begin = session
        .start_transaction()
        .read_concern(ReadConcern::snapshot());
    begin.await.map_err(undone)?;
    let mut results = Vec::new();
    for Step(act, key, value) in steps {
        let this = doc! { "_id": key };
        let amount = value.as_i64();
        let change = match act {
            Act::R => {
                let found = keys.find_one(this).session(&mut *session).await;
                let found = found.map_err(undone)?;
                results.push(Step(Act::R, key.clone(), stored(found.as_ref())?));
                continue;
            }
            Act::Scan => {
                let find = keys.find(between(key, value.as_str().unwrap_or_default()));
                let find = find.sort(doc! { "_id": 1 }).session(&mut *session);
                let mut cursor = find.await.map_err(undone)?;

                let mut rows = Vec::new();
                while cursor.advance(session).await.map_err(undone)? {
                    rows.push(row(&cursor.deserialize_current().map_err(undone)?)?);
                }
                results.push(Step(Act::Scan, key.clone(), serde_json::json!(rows)));
                continue;
            }
            Act::W => doc! { "$set": { "value": amount.map(|number| field(key, number, size)) } },
            Act::Append => doc! { "$push": { "list": amount } },
        };
        let update = keys.update_one(this, change).upsert(true);
        update.session(&mut *session).await.map_err(undone)?;
        results.push(Step(*act, key.clone(), value.clone()));
    }
    // The crate repeats a commit after some errors. The server knows the transaction by its number.
    match session.commit_transaction().await {
        Ok(()) => Ok(results),
        Err(error) => Err(Failure::Unknown(error.to_string())),
    }
}

async fn hello(client: &Client) -> Result<Document, Failure> {
    let admin = client.database("admin");
    admin
        .run_command(doc! { "hello": 1 })
        .await
        .map_err(failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_replica_set_has_all_members() {
        let members = vec![
            doc! { "_id": 0, "host": "a:1" },
            doc! { "_id": 1, "host": "b:1" },
        ];
        let mut config = doc! { "_id": "ordeal", "members": members };
        assert_eq!(replica_set("a:1,b:1", None), config);
        config.insert("settings", doc! { "electionTimeoutMillis": 2000_i64 });
        assert_eq!(replica_set("a:1,b:1", Some(2000)), config);
    }
}
