//! Client of NATS JetStream: a key-value bucket, or a stream as a queue.
//!
//! The leader answers reads. `cas` reads the key, then writes on condition that the key's revision is unchanged. If
//! another client wrote in between, `cas` starts over. If the key has another value, `cas` sends a revision that the server
//! must refuse. A consumed message without an `ack` is delivered again after 5 s.
//!
//! | the client got | the request is | source |
//! |---|---|---|
//! | no connection, or a failed read before a `cas` | not done | the change was not sent |
//! | no responders | not done | [request and reply](https://docs.nats.io/nats-concepts/core-nats/reqreply): nobody subscribes to the subject |
//! | error 10071 or 10164: wrong last sequence | not done | [headers](https://docs.nats.io/nats-concepts/jetstream/headers): the server refuses the message |

mod api;
mod bucket;
mod stream;

use std::process::ExitCode;

use api::{Api, NO_STREAM, body};
use drivers::padding::pad;
use drivers::queue;
use drivers::{Answer, Driver, Failure, Greeting, Request, monitor};
use serde_json::{Value, json};

/// Number of servers that keep the data, if there are as many.
const REPLICAS: usize = 3;

struct Nats {
    greeting: Greeting,
    is_bucket: bool,
    confirms_reads: bool,
    /// Address of the server's monitoring port. It alone knows how far this server is.
    monitor: String,
    client: Option<async_nats::Client>,
    held: Option<(i64, async_nats::Subject)>,
    revision: Option<u64>,
}

impl Nats {
    async fn open(&mut self) -> Result<Api, Failure> {
        self.revision = None;
        let (address, limit) = (self.greeting.address(), self.greeting.connect_limit());
        let api = Api::open(self.client.take(), address, limit).await?;
        self.client = Some(api.client.clone());
        Ok(api)
    }

    fn stream(&self) -> (&'static str, Value) {
        match self.is_bucket {
            true => (bucket::STREAM, bucket::config()),
            false => (stream::STREAM, stream::config()),
        }
    }

    /// Returns the description of the stream. `None` if there is none of its name.
    async fn info(&self, api: &Api) -> Result<Option<Value>, Failure> {
        let info = format!("$JS.API.STREAM.INFO.{}", self.stream().0);
        api.ask(&info, body(""), &[NO_STREAM]).await
    }

    async fn status(&self, api: &Api) -> Result<Answer, Failure> {
        let missing = |what: &str| Failure::NotDone(format!("there is no {what}"));
        let info = self.info(api).await?.ok_or_else(|| missing("stream"))?;
        // A server may name a leader that does not answer yet.
        match self.is_bucket {
            true => drop(bucket::find(api, "any").await?),
            false if stream::has_consumer(api).await? => {}
            false => return Err(missing("consumer")),
        }
        let leads = info["cluster"]["leader"] == self.greeting.node;
        let role = if leads { "leader" } else { "follower" };
        let mut replicas = info["cluster"]["replicas"].as_array().into_iter().flatten();
        let position = match leads || replicas.any(|one| one["name"] == self.greeting.node) {
            true => self.position().await?,
            // A server without a copy has nothing to catch up on.
            false => info["state"]["last_seq"].as_u64(),
        };
        Ok(Answer::Status(role.into(), None, position))
    }

    /// Returns the number of the last message in this server's own copy. The leader answers all other requests.
    async fn position(&self) -> Result<Option<u64>, Failure> {
        let address = self.greeting.beside_node(&self.monitor);
        let url = format!("http://{address}/jsz?accounts=true&streams=true");
        let report = monitor::ask(minreq::get(url)).await?;
        let accounts = report["account_details"].as_array().into_iter().flatten();
        let streams = accounts.filter_map(|account| account["stream_detail"].as_array());
        let own = streams.flatten().find(|one| one["name"] == self.stream().0);
        Ok(own.and_then(|own| own["state"]["last_seq"].as_u64()))
    }

    async fn set_up(&self, api: &Api) -> Result<(), Failure> {
        let (name, mut config) = self.stream();
        if self.info(api).await?.is_none() {
            config["name"] = json!(name);
            config["storage"] = json!("file");
            config["num_replicas"] = json!(REPLICAS.min(self.greeting.nodes.len()));
            let create = format!("$JS.API.STREAM.CREATE.{name}");
            api.ask(&create, body(config), &[]).await?;
        }
        if !self.is_bucket && !stream::has_consumer(api).await? {
            stream::create_consumer(api).await?;
        }
        Ok(())
    }
}

impl Driver for Nats {
    const VERBS: &'static [&'static str] = &[
        "read", "write", "cas", "delete", "publish", "consume", "ack", "status", "setup",
    ];

    fn new(greeting: &Greeting) -> Result<Nats, String> {
        greeting.only(&["store", "confirm_reads", "monitor"])?;
        let confirms_reads = match greeting.settings.get("confirm_reads") {
            None => false,
            Some(Value::Bool(confirms)) => *confirms,
            Some(other) => {
                return Err(format!(
                    "client.settings.confirm_reads is {other}: expected true or false"
                ));
            }
        };
        Ok(Nats {
            is_bucket: greeting.choice("store", &["bucket", "stream"])? == "bucket",
            confirms_reads,
            monitor: greeting.text("monitor", &format!("{}:8222", greeting.host()))?,
            greeting: greeting.clone(),
            client: None,
            held: None,
            revision: None,
        })
    }

    fn verbs(&self) -> Vec<&'static str> {
        let own: &[&str] = if self.is_bucket {
            &["read", "write", "cas", "delete"]
        } else {
            &queue::VERBS
        };
        [own, &["status", "setup"]].concat()
    }

    fn features(&self) -> Vec<&'static str> {
        vec!["pads_values"]
    }

    fn max_value_size(&self) -> Option<usize> {
        // The default of `max_payload` is 1 MiB, and the reply to a read has the value in Base64.
        Some(500_000)
    }

    async fn act(&mut self, request: &Request) -> Result<Answer, Failure> {
        let api = self.open().await?;
        let size = self.greeting.value_size;
        let refused = || Failure::NotDone("wrong last sequence".into());

        let (key, swap) = match request {
            Request::Status => return self.status(&api).await,
            Request::Write { key, value } => {
                self.revision =
                    bucket::put(&api, key, Some(pad(key, *value, size).into()), None).await?;
                return self.revision.map(|_| Answer::Done).ok_or_else(refused);
            }
            Request::Delete { key } => {
                let revision = bucket::put(&api, key, None, None).await?;
                return revision.map(|_| Answer::Done).ok_or_else(refused);
            }
            Request::Read { key } => (key, None),
            Request::Cas { key, old, new } => (key, Some((*old, *new))),
            Request::Setup => return self.set_up(&api).await.map(|()| Answer::Done),
            _ => return stream::act(&api, request, size, &mut self.held).await,
        };
        let (answer, revision) =
            bucket::read_or_swap(&api, key, swap, size, self.confirms_reads).await?;
        self.revision = revision;
        Ok(answer)
    }

    fn revision(&self) -> Option<u64> {
        self.revision
    }
}

fn main() -> ExitCode {
    drivers::operator::run_or_serve::<Nats>(drivers::operator::nats::run)
}
