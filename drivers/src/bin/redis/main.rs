//! Client of Redis. It asks the Sentinel of the node that the harness names for the master, as an
//! application would. Without a Sentinel it asks that node: a replica refuses writes, and also reads unless
//! `read_from = "any"`. In a cluster it follows the redirects of that node.
//!
//! Registers are strings. A list is a string too, to which `APPEND` adds a space and a number.
//!
//! `write` and `txn` use `MULTI` and `EXEC`, and `cas` is a script. `status` reports the replication offset as the
//! position, and Sentinel's epoch as the term.
//!
//! With the setting `cluster`, the client asks its own node and follows up to three redirects. A node may run several
//! servers, and counts as leader if one of them is a shard's primary. The node's term is the highest epoch of its
//! primaries. A node has a status only while `cluster_state` is `ok`.
//!
//! | the client got | a write is | source |
//! |---|---|---|
//! | `READONLY`, `NOREPLICAS`, `MISCONF`, `OOM` | not done | Redis refuses commands that change data: [READONLY](https://redis.io/docs/latest/develop/reference/errors/common/readonly/), [NOREPLICAS](https://redis.io/docs/latest/develop/reference/errors/common/noreplicas/), [MISCONF](https://redis.io/docs/latest/develop/reference/errors/common/misconf/), [OOM](https://redis.io/docs/latest/develop/reference/errors/common/oom/) |
//! | `LOADING` | not done | [LOADING](https://redis.io/docs/latest/develop/reference/errors/common/loading/) |
//! | `EXECABORT` | not done | Redis discards the whole transaction: [EXECABORT](https://redis.io/docs/latest/develop/reference/errors/common/execabort/) |
//! | `MOVED`, `ASK` | not done, and sent again to the server that the error names | [redirection](https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#redirection-and-resharding), [ASKING](https://redis.io/docs/latest/commands/asking/) |
//! | `CLUSTERDOWN`, `CROSSSLOT`, `TRYAGAIN` | not done | Redis refuses the command before it runs, or discards the transaction: `processCommand` in [server.c](https://github.com/redis/redis/blob/7.0/src/server.c) |
//! | an error of one command in a transaction that ran | unknown | Redis runs the other commands, and undoes nothing |

mod cluster;
mod replies;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::Duration;

use drivers::padding::{self, pad};
use drivers::{Act, Answer, Driver, Failure, Greeting, Request, Step, serve};
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, Value, cmd, pipe};
use serde_json::json;

use self::cluster::Redirect;
use self::replies::{
    Master, executed, failure, is_master, number_or_list, register, status, strange,
};

/// Sets a key if it holds the expected value. Redis runs a script as one step. Because of its first
/// line, a replica refuses the script before it runs. The arguments are the new value, its number, and the old value.
const SWAP: &str = "#!lua
local found = redis.call('GET', KEYS[1])
if found ~= (ARGV[3] or false) then return {0, found} end
redis.call('SET', KEYS[1], ARGV[1])
if KEYS[2] then redis.call('APPEND', KEYS[2], ' ' .. ARGV[2]) end
return {1}";

/// Most redirects that one request follows. Servers that disagree about a slot would send it in a circle.
const REDIRECTS: usize = 4;

fn main() -> std::process::ExitCode {
    serve::<Redis>()
}

struct Redis {
    greeting: Greeting,
    /// The node that the harness names.
    node: Server,
    /// Its Sentinel, if the settings name one. It knows the master.
    sentinel: Option<Server>,
    /// The master that Sentinel named after the last error.
    master: Option<Server>,
    /// Addresses of the node's servers, if they are part of a cluster.
    cluster: Vec<String>,
    /// Servers of the cluster that the client has asked, by address.
    others: HashMap<String, Server>,
    /// Address of the master, if the last request was for it.
    sent_to: Option<String>,
    /// Replicas may answer reads.
    any_node: bool,
    /// List that gets every written value, in the same transaction as the write.
    journal: Option<String>,
}

impl Driver for Redis {
    const VERBS: &'static [&'static str] = &["read", "write", "cas", "delete", "txn", "status"];

    fn new(greeting: &Greeting) -> Result<Redis, String> {
        greeting.only(&["cluster", "journal", "read_from", "sentinel"])?;
        let any_node = match greeting.text("read_from", "master")?.as_str() {
            "master" => false,
            "any" => true,
            other => {
                return Err(format!(
                    "client.settings.read_from is '{other}': choose master or any"
                ));
            }
        };
        let given = |name| {
            let text = greeting.text(name, "")?;
            Ok::<_, String>(Some(text).filter(|text| !text.is_empty()))
        };
        let limit = greeting.connect_limit();
        let server = |address: &str| {
            let server = Server::new(address, limit);
            server.ok_or(format!("'{address}': expected a host and a port"))
        };
        let sentinel = given("sentinel")?.map(|address| server(&greeting.beside_node(&address)));
        let cluster = given("cluster")?.unwrap_or_default();
        let cluster: Vec<String> = (cluster.split_whitespace())
            .map(|address| server(&greeting.beside_node(address)).map(|server| server.address))
            .collect::<Result<_, _>>()
            .map_err(|problem| format!("client.settings.cluster has {problem}"))?;
        if !cluster.is_empty() && (any_node || sentinel.is_some() || given("journal")?.is_some()) {
            return Err("client.settings.cluster goes with no other setting: drop them".into());
        }
        Ok(Redis {
            cluster,
            others: HashMap::new(),
            greeting: greeting.clone(),
            node: server(greeting.address())?,
            sentinel: sentinel
                .transpose()
                .map_err(|problem| format!("client.settings.sentinel is {problem}"))?,
            master: None,
            sent_to: None,
            any_node,
            journal: given("journal")?,
        })
    }

    fn features(&self) -> Vec<&'static str> {
        vec!["pads_values"]
    }

    fn max_value_size(&self) -> Option<usize> {
        // A string may have 512 MB.
        Some(padding::LARGEST)
    }

    async fn act(&mut self, request: &Request) -> Result<Answer, Failure> {
        self.sent_to = None;
        let result = self.execute(request).await;
        if result.is_err() {
            // Another node may be the master now, and Sentinel may have restarted.
            self.master = None;
            if let Some(sentinel) = &mut self.sentinel {
                sentinel.open = None;
            }
        }
        result
    }

    fn sent_to(&self) -> Option<&str> {
        let address = self.sent_to.as_ref()?;
        // The second server of a node has another port than the harness names.
        let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.to_owned());
        let beside = || {
            self.greeting
                .nodes
                .iter()
                .find(|(_, known)| host(known) == host(address))
        };
        (self.greeting.name_of(address)).or_else(|| Some(beside()?.0))
    }
}

impl Redis {
    async fn execute(&mut self, request: &Request) -> Result<Answer, Failure> {
        if *request == Request::Status {
            return self.status().await;
        }
        let mut server = match request.only_reads() && self.any_node {
            true => self.node.connection().await?,
            false => self.master().await?,
        };
        // A redirect proves that the request has not run, so to follow it repeats nothing.
        for _ in 0..REDIRECTS {
            let result = self.ask(&mut server, request).await;
            let Some(redirect) = result.as_ref().err().and_then(Redirect::of) else {
                return result;
            };
            self.sent_to = Some(redirect.address.clone());
            server = self.other(&redirect.address).await?;
            if redirect.needs_asking {
                let asked = cmd("ASKING").exec_async(&mut server).await;
                asked.map_err(|error| failure(error).before_sending())?;
            }
        }
        Err(Failure::NotDone("too many redirects".into()))
    }

    /// Connects to a server of the cluster.
    async fn other(&mut self, address: &str) -> Result<MultiplexedConnection, Failure> {
        let server = match self.others.entry(address.into()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let server = Server::new(address, self.node.limit);
                new.insert(server.ok_or_else(|| strange(address).before_sending())?)
            }
        };
        server.connection().await
    }

    /// Connects to the master. Without a Sentinel, that is the node itself or nobody.
    async fn master(&mut self) -> Result<MultiplexedConnection, Failure> {
        let Some(sentinel) = &mut self.sentinel else {
            return self.node.connection().await;
        };
        let master = match &mut self.master {
            Some(master) => master,
            none => {
                let named = named_master(sentinel).await;
                let Master { address, .. } = named.map_err(Failure::before_sending)?;
                let found = Server::new(&address, self.node.limit);
                none.insert(found.ok_or_else(|| strange(address))?)
            }
        };
        self.sent_to = Some(master.address.clone());
        master.connection().await
    }

    async fn status(&mut self) -> Result<Answer, Failure> {
        if !self.cluster.is_empty() {
            let (mut both, mut replies) = (pipe(), Vec::new());
            both.cmd("CLUSTER").arg("INFO").cmd("CLUSTER").arg("NODES");
            for address in self.cluster.clone() {
                let mut server = self.other(&address).await?;
                replies.push(both.query_async(&mut server).await.map_err(failure)?);
            }
            return cluster::status(&replies);
        }
        let mut node = self.node.connection().await?;
        let mut ask = cmd("INFO");
        let info = ask.arg("replication").query_async(&mut node).await;
        let info: String = info.map_err(failure)?;
        let named = match &mut self.sentinel {
            Some(sentinel) => Some(named_master(sentinel).await?),
            None => None,
        };
        Ok(status(&info, named.as_ref(), &self.node.address))
    }

    async fn ask(
        &self,
        server: &mut MultiplexedConnection,
        request: &Request,
    ) -> Result<Answer, Failure> {
        match request {
            Request::Read { key } => {
                // A node that is the master after the read was not behind another one at the read.
                let mut both = pipe();
                both.cmd("GET").arg(key).cmd("ROLE");
                let (value, role): (Value, Vec<Value>) =
                    both.query_async(server).await.map_err(failure)?;
                self.check_reader(&role)?;
                register(key, &value).map(Answer::Value)
            }
            Request::Write { key, value } => {
                let steps = [Step(Act::W, key.clone(), json!(value))];
                self.transaction(server, &steps).await.map(|_| Answer::Done)
            }
            Request::Cas { key, old, new } => {
                let stored = |value| pad(key, value, self.greeting.value_size);
                let mut swap = cmd("EVAL");
                swap.arg(SWAP).arg(1 + usize::from(self.journal.is_some()));
                swap.arg(key).arg(&self.journal);
                swap.arg(stored(*new)).arg(new).arg(old.map(stored));

                let reply: Vec<Value> = swap.query_async(server).await.map_err(failure)?;
                match &reply[..] {
                    [Value::Int(1)] => Ok(Answer::Done),
                    [Value::Int(0), found] => Ok(Answer::Mismatch(Some(register(key, found)?))),
                    _ => Err(strange(reply)),
                }
            }
            Request::Delete { key } => {
                let deleted = cmd("DEL").arg(key).exec_async(server).await;
                deleted.map(|()| Answer::Done).map_err(failure)
            }
            Request::Txn { steps } => self.transaction(server, steps).await.map(Answer::Txn),
            _ => Err(Failure::unsupported()),
        }
    }

    /// Refuses a value that a replica returned, unless the settings allow it.
    fn check_reader(&self, role: &[Value]) -> Result<(), Failure> {
        match self.any_node || is_master(role) {
            true => Ok(()),
            false => Err(Failure::NotDone("this node is a replica".into())),
        }
    }

    /// Runs all steps between `MULTI` and `EXEC`, and returns them with the values that they read.
    async fn transaction(
        &self,
        server: &mut MultiplexedConnection,
        steps: &[Step],
    ) -> Result<Vec<Step>, Failure> {
        let mut all = pipe();
        // The crate's own `atomic()` does not tell whether Redis refused `MULTI` and then ran the rest.
        all.ignore_errors().cmd("MULTI").cmd("ROLE");
        for Step(act, key, value) in steps {
            match act {
                Act::R => all.cmd("GET").arg(key),
                Act::W => {
                    let stored = value
                        .as_i64()
                        .map(|value| pad(key, value, self.greeting.value_size));
                    all.cmd("SET").arg(key).arg(stored)
                }
                Act::Append => all.cmd("APPEND").arg(key).arg(format!(" {value}")),
                Act::Scan => return Err(Failure::unsupported()),
            };
        }
        let writes = steps.iter().filter(|step| step.0 != Act::R);
        if let Some(journal) = &self.journal {
            for Step(_, _, value) in writes {
                all.cmd("APPEND").arg(journal).arg(format!(" {value}"));
            }
        }
        all.cmd("EXEC");
        let replies: Vec<Value> = all.query_async(server).await.map_err(failure)?;
        let results = executed(&replies)?;
        let [Value::Array(role), values @ ..] = results else {
            return Err(strange(results));
        };
        if steps.iter().all(|step| step.0 == Act::R) {
            self.check_reader(role)?;
        }
        let steps = steps.iter().zip(values);
        steps
            .map(|(Step(act, key, value), found)| match act {
                Act::R => Ok(Step(Act::R, key.clone(), number_or_list(key, found)?)),
                _ => Ok(Step(*act, key.clone(), value.clone())),
            })
            .collect()
    }
}

/// Server to which a client keeps one connection.
struct Server {
    address: String,
    limit: Duration,
    client: Client,
    open: Option<MultiplexedConnection>,
}

impl Server {
    /// Returns `None` if the address is no host with a port. `limit` is the time for connecting.
    fn new(address: &str, limit: Duration) -> Option<Server> {
        let (host, port) = address.rsplit_once(':')?;
        let port: u16 = port.parse().ok()?;
        Some(Server {
            address: address.into(),
            limit,
            client: Client::open((host, port)).ok()?,
            open: None,
        })
    }

    async fn connection(&mut self) -> Result<MultiplexedConnection, Failure> {
        if let Some(open) = &self.open {
            return Ok(open.clone());
        }
        // The caller limits the time of each request.
        let limits = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(self.limit))
            .set_response_timeout(None);
        let found = self
            .client
            .get_multiplexed_async_connection_with_config(&limits);
        let found = found
            .await
            .map_err(|error| Failure::NotDone(format!("no connection: {error}")))?;
        Ok(self.open.insert(found).clone())
    }
}

/// Asks a Sentinel for what it knows of the master.
async fn named_master(sentinel: &mut Server) -> Result<Master, Failure> {
    let mut connection = sentinel.connection().await?;
    let mut ask = cmd("SENTINEL");
    let masters = ask.arg("MASTERS").query_async(&mut connection).await;
    let masters: Vec<HashMap<String, String>> = masters.map_err(failure)?;
    let unknown = || Failure::NotDone("Sentinel knows no master".into());
    let fields = masters.first().ok_or_else(unknown)?;
    // The list keeps the old address until a failover has ended. This command names the promoted replica.
    let mut ask = cmd("SENTINEL");
    ask.arg("GET-MASTER-ADDR-BY-NAME").arg(fields.get("name"));
    let address = ask.query_async(&mut connection).await;
    let address: Option<(String, String)> = address.map_err(failure)?;
    let (host, port) = address.ok_or_else(unknown)?;
    let epoch = fields.get("config-epoch");
    Ok(Master {
        address: format!("{host}:{port}"),
        epoch: epoch.and_then(|epoch| epoch.parse().ok()),
    })
}
