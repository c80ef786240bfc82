//! Client of a RabbitMQ queue, over AMQP 0-9-1.
//!
//! The client publishes persistent, mandatory messages, and consumes with `basic.get`. The broker does not reply to
//! `basic.ack`. So the client sends `basic.qos` next, whose reply shows that the broker received the acknowledgement.
//! `setup` declares the queue, and `status` asks the management plugin for the queue's leader.
//!
//! | the client got | the request is | source |
//! |---|---|---|
//! | `basic.ack` for a publish | done | [confirms]: a majority of a quorum queue's replicas has the message |
//! | `basic.return` | not done | [confirms]: the message was routed to no queue |
//! | a closed channel before an `ack` | not done | [confirms]: the broker requeues a closed channel's unacknowledged messages |
//! | the reply to `basic.qos` after an `ack` | done, as far as a consumer can know | [reliability]: the message may still be redelivered, so the system file allows duplicates |
//! | `basic.nack`, any other error, a connection that broke, no reply in time | unknown | [reliability]: an unconfirmed message may have arrived |
//!
//! [confirms]: https://www.rabbitmq.com/docs/confirms
//! [reliability]: https://www.rabbitmq.com/docs/reliability

use std::process::ExitCode;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use drivers::padding;
use drivers::{Answer, Driver, Failure, Greeting, Request, monitor};
use lapin::options::{BasicPublishOptions, QueueDeclareOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::uri::AMQPUri;
use lapin::{BasicProperties, Channel, Confirmation, Connection, ConnectionProperties};
use serde_json::Value;

const QUEUE: &str = "ordeal";
/// Delivery mode of a message that a classic queue must write to disk.
const PERSISTENT: u8 = 2;

struct RabbitMq {
    greeting: Greeting,
    uri: AMQPUri,
    queue_type: String,
    confirms: bool,
    /// Address of the management plugin, which knows the queue's leader.
    management: String,
    session: Option<Session>,
}

struct Session {
    /// When it closes, the broker takes back what was not acknowledged.
    _connection: Connection,
    channel: Channel,
    /// Last message that was consumed, and its delivery tag.
    held: Option<(i64, u64)>,
}

fn unknown(error: lapin::Error) -> Failure {
    Failure::Unknown(error.to_string())
}

fn not_done(text: &str) -> Failure {
    Failure::NotDone(text.into())
}

impl RabbitMq {
    async fn connect(&self) -> lapin::Result<Session> {
        // These properties have neither retries nor automatic recovery.
        let properties = ConnectionProperties::default();
        let connection = Connection::connect_uri(self.uri.clone(), properties).await?;
        let channel = connection.create_channel().await?;
        if self.confirms {
            channel.confirm_select(Default::default()).await?;
        }
        Ok(Session {
            _connection: connection,
            channel,
            held: None,
        })
    }

    async fn session(&mut self) -> Result<&mut Session, Failure> {
        let session = match self.session.take() {
            Some(session) if session.channel.status().connected() => session,
            _ => tokio::time::timeout(self.greeting.connect_limit(), self.connect())
                .await
                .map_err(|_| not_done("no connection in time"))?
                .map_err(|error| unknown(error).before_sending())?,
        };
        Ok(self.session.insert(session))
    }

    async fn manage(&self, path: &str) -> Result<Value, Failure> {
        let user = &self.uri.authority.userinfo;
        let login = BASE64_STANDARD.encode(format!("{}:{}", user.username, user.password));
        let address = self.greeting.beside_node(&self.management);
        let request = minreq::get(format!("http://{address}/api/{path}"));
        monitor::ask(request.with_header("Authorization", format!("Basic {login}"))).await
    }

    /// Declares the queue once all nodes run, because a quorum queue gets replicas only on those.
    async fn declare(&mut self) -> Result<(), Failure> {
        for address in self.greeting.nodes.values() {
            let connected = tokio::net::TcpStream::connect(address).await;
            connected.map_err(|error| not_done(&format!("no queue yet: {address}: {error}")))?;
        }
        let mut arguments = FieldTable::default();
        let queue_type = AMQPValue::LongString(self.queue_type.as_str().into());
        arguments.insert("x-queue-type".into(), queue_type);
        if self.queue_type == "quorum" {
            // By default a message is dropped after 20 deliveries that were not acknowledged.
            // Version 4 takes -1 for no limit, but version 3 then drops a message at once.
            arguments.insert("x-delivery-limit".into(), AMQPValue::LongInt(i32::MAX));
            let nodes = AMQPValue::LongLongInt(self.greeting.nodes.len() as i64);
            arguments.insert("x-quorum-initial-group-size".into(), nodes);
        }
        let channel = &self.session().await?.channel;
        let declared =
            channel.queue_declare(QUEUE.into(), QueueDeclareOptions::durable(), arguments);
        declared.await.map(drop).map_err(unknown)
    }

    /// Lists the nodes that have a replica of the queue.
    async fn members(&self) -> Result<Answer, Failure> {
        let path = format!("queues/%2F/{QUEUE}?disable_stats=true");
        let queue = self.manage(&path).await?;

        let members = queue["members"].as_array().into_iter().flatten();
        let hosts = members.filter_map(|name| Some(name.as_str()?.split_once('@')?.1));
        let voters = drivers::operator::nodes_on(&self.greeting.nodes, hosts)?;
        Ok(Answer::Fields(serde_json::json!({ "voters": voters })))
    }

    async fn status(&mut self) -> Result<Answer, Failure> {
        self.session().await?;
        let path = format!("queues/%2F/{QUEUE}?disable_stats=true");
        let queue = self.manage(&path).await?;
        // Node names end with the host, as in rabbit@10.77.0.2.
        let own = format!("@{}", self.greeting.host());
        let is_own = |name: &Value| name.as_str().is_some_and(|name| name.ends_with(&own));
        let online = queue["online"].as_array();
        if queue["name"] != QUEUE || online.is_some_and(|nodes| !nodes.iter().any(is_own)) {
            return Err(not_done(&format!("the queue does not run here: {queue}")));
        }
        // A classic queue has no leader, only a node.
        let leads = is_own(queue.get("leader").unwrap_or(&queue["node"]));
        let role = if leads { "leader" } else { "follower" };
        Ok(Answer::Status(role.into(), None, None))
    }
}

impl Session {
    async fn publish(&self, body: &str) -> Result<Answer, Failure> {
        let options = BasicPublishOptions {
            mandatory: true,
            immediate: false,
        };
        let properties = BasicProperties::default().with_delivery_mode(PERSISTENT);
        let sent = (self.channel)
            .basic_publish(
                "".into(),
                QUEUE.into(),
                options,
                body.as_bytes(),
                properties,
            )
            .await;
        match sent.map_err(unknown)?.await.map_err(unknown)? {
            Confirmation::Ack(None) | Confirmation::NotRequested => Ok(Answer::Done),
            Confirmation::Ack(Some(_)) => Err(not_done("basic.return: no route to the queue")),
            Confirmation::Nack(_) => Err(Failure::Unknown("basic.nack".into())),
        }
    }

    async fn consume(&mut self) -> Result<Answer, Failure> {
        let got = self.channel.basic_get(QUEUE.into(), Default::default());
        let delivery = got.await.map_err(unknown)?.map(|got| got.delivery);
        self.held = delivery.map(|got| (padding::number(QUEUE, &got.data), got.delivery_tag));
        Ok(Answer::Value(self.held.map(|(message, _)| message)))
    }

    async fn ack(&mut self, message: i64) -> Result<Answer, Failure> {
        let held = self.held.take_if(|(held, _)| *held == message);
        let (_, tag) = held.ok_or_else(|| not_done("the channel of the delivery is closed"))?;
        let sent = self.channel.basic_ack(tag, Default::default()).await;
        sent.map_err(unknown)?;
        // basic.ack has no reply. That of the next method shows that the channel has taken it.
        let passed = self.channel.basic_qos(0, Default::default()).await;
        passed.map(|()| Answer::Done).map_err(unknown)
    }
}

impl Driver for RabbitMq {
    const VERBS: &'static [&'static str] =
        &["publish", "consume", "ack", "status", "members", "setup"];
    // The thread of a connection that is dropped before its server has answered goes on, and spins.
    const LEAKS_AT_TIMEOUTS: bool = true;

    fn new(greeting: &Greeting) -> Result<RabbitMq, String> {
        greeting.only(&["queue_type", "confirms", "management", "user", "password"])?;
        let mut uri = AMQPUri::default();
        (uri.authority.host, uri.authority.port) = (greeting.host().into(), greeting.port());
        uri.authority.userinfo.username = greeting.text("user", "guest")?;
        uri.authority.userinfo.password = greeting.text("password", "guest")?;
        Ok(RabbitMq {
            uri,
            queue_type: greeting
                .choice("queue_type", &["quorum", "classic"])?
                .into(),
            confirms: greeting.choice("confirms", &["on", "off"])? == "on",
            management: greeting.text("management", &format!("{}:15672", greeting.host()))?,
            greeting: greeting.clone(),
            session: None,
        })
    }

    fn features(&self) -> Vec<&'static str> {
        vec!["pads_values"]
    }

    fn max_value_size(&self) -> Option<usize> {
        // The default of `max_message_size` is 16 MiB or more.
        Some(padding::LARGEST)
    }

    async fn act(&mut self, request: &Request) -> Result<Answer, Failure> {
        match *request {
            Request::Status => self.status().await,
            Request::Members => self.members().await,
            Request::Setup => self.declare().await.map(|()| Answer::Done),
            Request::Publish { value, .. } => {
                let body = padding::pad(QUEUE, value, self.greeting.value_size);
                self.session().await?.publish(&body).await
            }
            Request::Consume { .. } => self.session().await?.consume().await,
            Request::Ack { value, .. } => self.session().await?.ack(value).await,
            _ => Err(Failure::unsupported()),
        }
    }
}

fn main() -> ExitCode {
    drivers::serve::<RabbitMq>()
}
