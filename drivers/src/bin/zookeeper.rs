//! Client of ZooKeeper. Each key is a node below the root, and its data is the number as text. Lists
//! are numbers with spaces between them, behind a first space.
//!
//! A server answers reads from its own copy, which may be old. `before_read` says what the client does
//! about that.
//!
//! `cas` reads, and then calls `setData` with the version that it found. `txn` reads each key, and then sends one
//! `multi` that checks all versions. `status` uses `srvr`, with the epoch as the term and the last zxid as the
//! position.
//!
//! | the client got | a write is | source |
//! |---|---|---|
//! | `BADVERSION`, `NODEEXISTS`, `NONODE`, `NOAUTH`, `INVALIDACL`, `NOCHILDRENFOREPHEMERALS`, `QUOTAEXCEEDED`, `NOTREADONLY` | not done | [KeeperException.Code][codes]: a precondition failed. Updates leave no partial results. |
//! | `SESSIONMOVED` | not done | [KeeperException.Code][codes]: the operation is ignored |
//! | `THROTTLEDOP` | not done | [KeeperException.Code][codes]: the operation was not executed |
//! | `CONNECTIONLOSS`, `SESSIONEXPIRED`, `OPERATIONTIMEOUT` and all others, no reply in time | unknown | [guarantees](https://zookeeper.apache.org/doc/r3.10.0/developer/programmers-guide/consistency-guarantees/): communication errors and timeouts leave the outcome unknown |
//!
//! [codes]: https://zookeeper.apache.org/doc/current/apidocs/zookeeper-server/org/apache/zookeeper/KeeperException.Code.html

use std::collections::BTreeMap;
use std::time::Duration;

use drivers::padding::{number, pad};
use drivers::{Act, Answer, Driver, Failure, Greeting, Request, Step, operator, register_or_list};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use zookeeper_client::{Acls, Client, CreateMode, Error, SessionState};

/// Node that a client writes before it reads. No workload uses it.
const BARRIER: &str = "ordeal-barrier";

fn main() -> std::process::ExitCode {
    operator::run_or_serve::<ZooKeeper>(operator::zookeeper::run)
}

/// What a client does before each read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BeforeRead {
    Nothing,
    /// The server catches up with the server that it takes for the leader (ZOOKEEPER-1675).
    Sync,
    /// The session writes first. Its server then has everything that was written before.
    Write,
}

struct ZooKeeper {
    greeting: Greeting,
    address: String,
    limit: Duration,
    value_size: usize,
    before_read: BeforeRead,
    session: Option<Client>,
}

impl Driver for ZooKeeper {
    const VERBS: &'static [&'static str] =
        &["read", "write", "cas", "delete", "txn", "status", "members"];

    fn new(greeting: &Greeting) -> Result<ZooKeeper, String> {
        greeting.only(&["before_read"])?;
        let before_read = match greeting.text("before_read", "sync")?.as_str() {
            "nothing" => BeforeRead::Nothing,
            "sync" => BeforeRead::Sync,
            "write" => BeforeRead::Write,
            other => {
                return Err(format!(
                    "client.settings.before_read is '{other}': choose nothing, sync or write"
                ));
            }
        };
        Ok(ZooKeeper {
            greeting: greeting.clone(),
            address: greeting.address().to_owned(),
            limit: greeting.connect_limit(),
            value_size: greeting.value_size,
            before_read,
            session: None,
        })
    }

    fn features(&self) -> Vec<&'static str> {
        vec!["pads_values"]
    }

    fn max_value_size(&self) -> Option<usize> {
        // A request may have 1 MB. But a server keeps all nodes and its last 500 requests in its heap.
        Some(100_000)
    }

    async fn act(&mut self, request: &Request) -> Result<Answer, Failure> {
        // A server can tell its role before it opens sessions. Only with them it is of use.
        self.connect().await?;
        match request {
            Request::Read { key } => {
                let found = self.read(key).await?;
                let value = found.map(|(text, _)| number(key, text.as_bytes()));
                Ok(Answer::Value(value))
            }
            Request::Write { key, value } => {
                self.write(key, &pad(key, *value, self.value_size)).await?;
                Ok(Answer::Done)
            }
            Request::Cas {
                key,
                old: None,
                new,
            } => match self.create(key, &pad(key, *new, self.value_size)).await {
                Ok(()) => Ok(Answer::Done),
                Err(Error::NodeExists) => Ok(Answer::Mismatch(None)),
                Err(error) => Err(failure(error)),
            },
            Request::Cas {
                key,
                old: Some(old),
                new,
            } => {
                // A refusal for an old value would be the client's mistake, and not that of ZooKeeper.
                if self.before_read == BeforeRead::Nothing {
                    self.write(BARRIER, "")
                        .await
                        .map_err(Failure::before_sending)?;
                }
                let Some((text, version)) =
                    self.read(key).await.map_err(Failure::before_sending)?
                else {
                    return Ok(Answer::Mismatch(Some(None)));
                };
                let current = number(key, text.as_bytes());

                // The server must refuse a false condition, or only races would test that. No key gets so many versions.
                let other = (current != *old).then_some(Some(current));
                let version = if other.is_some() { i32::MAX } else { version };

                let data = pad(key, *new, self.value_size);
                let set = self
                    .session()
                    .set_data(&path(key), data.as_bytes(), Some(version));
                match set.await {
                    Ok(_) => Ok(Answer::Done),
                    // No workload writes a value twice, so another version is another value.
                    Err(Error::BadVersion) => Ok(Answer::Mismatch(other)),
                    Err(error) => Err(failure(error)),
                }
            }
            Request::Delete { key } => match self.session().delete(&path(key), None).await {
                // A refusal is a transaction too, which a majority has logged.
                Ok(()) | Err(Error::NoNode) => Ok(Answer::Done),
                Err(error) => Err(failure(error)),
            },
            Request::Txn { steps } => self.transaction(steps).await.map(Answer::Txn),
            Request::Status => self.status().await,
            Request::Members => operator::zookeeper::members(self.session(), &self.greeting).await,
            _ => Err(Failure::unsupported()),
        }
    }
}

impl ZooKeeper {
    fn session(&self) -> &Client {
        self.session.as_ref().expect("connect() has succeeded")
    }

    /// Opens a session at the node, if there is none that is connected. The crate would otherwise keep
    /// requests until it has connected again.
    async fn connect(&mut self) -> Result<(), Failure> {
        let alive = |session: &Client| session.state() == SessionState::SyncConnected;
        if self.session.as_ref().is_some_and(alive) {
            return Ok(());
        }
        self.session = None;
        let connector = Client::connector().with_fail_eagerly();
        let found = tokio::time::timeout(self.limit, connector.connect(&self.address)).await;
        match found {
            Ok(Ok(session)) => self.session = Some(session),
            Ok(Err(error)) => return Err(Failure::NotDone(format!("no session: {error}"))),
            Err(_) => return Err(Failure::NotDone("no session in time".into())),
        }
        Ok(())
    }

    /// Reads a node's data and version. `None` if it does not exist.
    async fn read(&self, key: &str) -> Result<Option<(String, i32)>, Failure> {
        match self.before_read {
            BeforeRead::Nothing => {}
            BeforeRead::Sync => self.session().sync("/").await.map_err(failure)?,
            BeforeRead::Write => self.write(BARRIER, "").await?,
        }
        self.stored(key).await
    }

    async fn stored(&self, key: &str) -> Result<Option<(String, i32)>, Failure> {
        match self.session().get_data(&path(key)).await {
            Ok((data, stat)) => {
                let text = String::from_utf8_lossy(&data).into_owned();
                Ok(Some((text, stat.version)))
            }
            Err(Error::NoNode) => Ok(None),
            Err(error) => Err(failure(error)),
        }
    }

    async fn write(&self, key: &str, text: &str) -> Result<(), Failure> {
        let path = path(key);
        let set = || self.session().set_data(&path, text.as_bytes(), None);
        match set().await {
            // ZooKeeper has set nothing, so the next request is the first one that can.
            Err(Error::NoNode) => match self.create(key, text).await {
                Err(Error::NodeExists) => set().await.map(|_| ()),
                result => result,
            },
            result => result.map(|_| ()),
        }
        .map_err(failure)
    }

    async fn create(&self, key: &str, text: &str) -> Result<(), Error> {
        let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
        let path = path(key);
        let created = self.session().create(&path, text.as_bytes(), &options);
        created.await.map(|_| ())
    }

    /// Reads all nodes first. Then one `multi` writes, if none of them has changed since.
    async fn transaction(&self, steps: &[Step]) -> Result<Vec<Step>, Failure> {
        let mut nodes: BTreeMap<&str, Node> = BTreeMap::new();
        let mut results = Vec::new();
        for Step(act, key, value) in steps {
            if !nodes.contains_key(key.as_str()) {
                let found = self.stored(key).await.map_err(Failure::before_sending)?;
                let (text, version) = found.map_or((None, None), |(t, v)| (Some(t), Some(v)));
                nodes.insert(
                    key,
                    Node {
                        text,
                        version,
                        changed: false,
                    },
                );
            }
            let node = nodes.get_mut(key.as_str()).expect("it was inserted");
            let mut result = value.clone();
            match act {
                Act::R => {
                    result = node
                        .text
                        .as_ref()
                        .map_or(Value::Null, |text| register_or_list(key, text))
                }
                Act::W => node.text = value.as_i64().map(|value| pad(key, value, self.value_size)),
                Act::Append => {
                    let text = node.text.take().unwrap_or_default();
                    node.text = Some(format!("{text} {value}"));
                }
                Act::Scan => return Err(Failure::unsupported()),
            }
            node.changed |= *act != Act::R;
            results.push(Step(*act, key.clone(), result));
        }
        let mut multi = self.session().new_multi_writer();
        let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
        for (key, node) in &nodes {
            let path = path(key);
            let text = node.text.as_deref().unwrap_or("").as_bytes();
            match (node.version, node.changed) {
                (Some(version), true) => multi.add_set_data(&path, text, Some(version)),
                (Some(version), false) => multi.add_check_version(&path, version),
                (None, true) => multi.add_create(&path, text, &options),
                // There is no check that a node is absent, but only an absent one can be created.
                (None, false) => multi
                    .add_create(&path, b"", &options)
                    .and_then(|()| multi.add_delete(&path, None)),
            }
            .map_err(|error| Failure::NotDone(error.to_string()))?;
        }
        match multi.commit().await.map_err(Error::from) {
            Ok(_) => Ok(results),
            Err(error) => Err(failure(error)),
        }
    }

    /// Asks for the role with the command `srvr`.
    async fn status(&self) -> Result<Answer, Failure> {
        let ask = async {
            let mut stream = TcpStream::connect(&self.address).await?;
            stream.write_all(b"srvr").await?;
            let mut text = String::new();
            stream.read_to_string(&mut text).await?;
            Ok::<String, std::io::Error>(text)
        };
        let text = ask
            .await
            .map_err(|error| Failure::Unknown(error.to_string()))?;
        role(&text).ok_or_else(|| Failure::NotDone("the server serves nobody yet".into()))
    }
}

/// Node that a transaction uses.
struct Node {
    text: Option<String>,
    /// Version that was read. `None` if the node did not exist.
    version: Option<i32>,
    changed: bool,
}

fn path(key: &str) -> String {
    format!("/{key}")
}

/// Reads the answer to `srvr`. The upper half of a transaction's number is the leader's epoch. `None` if
/// the server has not joined the others yet.
fn role(text: &str) -> Option<Answer> {
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    let role = match field("Mode: ")? {
        "standalone" => "leader",
        other => other,
    };
    let last = field("Zxid: 0x").and_then(|digits| u64::from_str_radix(digits, 16).ok());
    let term = last.map(|zxid| zxid >> 32);
    // A new leader names the start of its epoch. That is no transaction, so no follower reaches it.
    let last = last.filter(|zxid| *zxid as u32 != 0);
    Some(Answer::Status(role.into(), term, last))
}

/// Says what an error means for the request.
fn failure(error: Error) -> Failure {
    match error {
        Error::NoNode
        | Error::NodeExists
        | Error::BadVersion
        | Error::NoAuth
        | Error::InvalidAcl
        | Error::NoChildrenForEphemerals
        | Error::QuotaExceeded
        | Error::NotReadOnly
        | Error::SessionMoved
        | Error::Throttled => Failure::NotDone(error.to_string()),
        _ => Failure::Unknown(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_connection_or_session_leaves_the_outcome_open() {
        for error in [
            Error::BadVersion,
            Error::NodeExists,
            Error::SessionMoved,
            Error::Throttled,
        ] {
            assert!(
                matches!(failure(error.clone()), Failure::NotDone(_)),
                "{error}"
            );
        }
        let other = Error::UnexpectedErrorCode(-7);
        for error in [
            Error::ConnectionLoss,
            Error::SessionExpired,
            Error::ClientClosed,
            other,
        ] {
            assert!(
                matches!(failure(error.clone()), Failure::Unknown(_)),
                "{error}"
            );
        }
    }

    #[test]
    fn the_role_comes_from_srvr() {
        let text = "Zookeeper version: 3.8.0\nZxid: 0x300000005\nMode: follower\nNode count: 7\n";
        let follower = Answer::Status("follower".into(), Some(3), Some(0x3_0000_0005));
        assert_eq!(role(text), Some(follower));
        let text = "This ZooKeeper instance is not currently serving requests\n";
        assert_eq!(role(text), None);
    }
}
