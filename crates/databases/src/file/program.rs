//! Client that is a program in any language. It reads requests as JSON, one per line, and answers the
//! same way.
//!
//! The first line each way names the version of the protocol. `docs/reference/client-protocol.md` describes it.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol::Request;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use workloads::{Op, Reply};

use super::child::{GREETING, Running, Silence, Start};
use super::in_node::Caller;
use super::linked::LinkedDriver;
use super::remarks::Remarks;
use crate::messages::{self, Hello};
use cluster::deployment::{BoxFuture, Client, Error};
use records::node::NodeId;
use stdx::sync::lock;

/// Client of one worker.
pub struct Program {
    channel: Channel,
    remarks: Arc<Mutex<Remarks>>,
    /// Node that the program asks first.
    node: NodeId,
    /// Node that the last answer named.
    named: Option<NodeId>,
    timeout: Duration,
    /// Revision in the last answer.
    revision: Option<u64>,
    /// Mistake of the program in the last request: it ended, or it broke the protocol.
    broken: Option<String>,
    /// True if the last request got no answer.
    was_silent: bool,
    /// True if the program does not support the verb of the last request.
    lacks_verb: bool,
    /// True if the last answer was `fail`, and the same process goes on.
    keeps_session: bool,
}

/// Way to the program.
enum Channel {
    Own(Box<OwnProcess>),
    InNode(Caller),
    Linked(Box<LinkedDriver>),
}

/// A process that serves only this client, and that is replaced after each mistake.
struct OwnProcess {
    start: Arc<Start>,
    process: Process,
    last_id: u64,
}

/// State of the client's process.
enum Process {
    /// It starts in a task of its own, so that a request that ends early does not end the start too.
    Starting(JoinHandle<Result<Running, String>>),
    Ready(Running),
}

impl Drop for OwnProcess {
    fn drop(&mut self) {
        if let Process::Starting(task) = &self.process {
            task.abort();
        }
    }
}

fn begin(start: &Arc<Start>) -> Process {
    let start = start.clone();
    let running = async move { start.run().await.map_err(|missing| missing.problem) };
    Process::Starting(tokio::spawn(running))
}

impl OwnProcess {
    async fn ready(&mut self, limit: Duration) -> Result<&mut Running, Silence> {
        // The late answer to an abandoned request would look like a mistake of the program.
        if matches!(&self.process, Process::Ready(running) if running.owes_answer) {
            self.process = begin(&self.start);
        }

        if let Process::Starting(task) = &mut self.process {
            let Ok(started) = tokio::time::timeout(limit, task).await else {
                return Err(Silence::Starting);
            };
            match started.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(running) => self.process = Process::Ready(running),
                Err(problem) => {
                    self.process = begin(&self.start);
                    return Err(Silence::Broken(problem));
                }
            }
        }

        match &mut self.process {
            Process::Ready(running) => Ok(running),
            Process::Starting(_) => Err(Silence::Starting),
        }
    }

    async fn exchange(&mut self, mut request: Value, limit: Duration) -> Result<Value, Silence> {
        self.last_id += 1;
        let id = self.last_id;
        request["id"] = json!(id);

        let answer = self.ready(limit).await?.exchange(&request, limit).await;
        let answer = answer.and_then(|answer| {
            messages::checked(&answer, id)
                .map(|()| answer)
                .map_err(Silence::Broken)
        });

        // A late answer must not be taken for that to the next request.
        if !matches!(&answer, Ok(answer) if answer["restart"] != true) {
            self.process = begin(&self.start);
        }
        answer.map_err(|silence| match silence {
            Silence::Broken(problem) => Silence::Broken(self.start.with_errors(&problem)),
            other => other,
        })
    }
}

impl Program {
    /// Creates a client of a node, and begins to start its process. `timeout` limits each request.
    /// Needs a Tokio runtime.
    pub fn new(start: Start, node: NodeId, timeout: Duration) -> Program {
        let start = Arc::new(start);
        let own = OwnProcess {
            process: begin(&start),
            start,
            last_id: 0,
        };
        Program::over(Channel::Own(Box::new(own)), node, timeout)
    }

    /// Creates a client that asks the node's own program.
    pub(super) fn in_node(caller: Caller, node: NodeId, timeout: Duration) -> Program {
        Program::over(Channel::InNode(caller), node, timeout)
    }

    /// Creates a client that needs no process.
    pub(super) fn linked(driver: LinkedDriver, node: NodeId, timeout: Duration) -> Program {
        Program::over(Channel::Linked(Box::new(driver)), node, timeout)
    }

    fn over(channel: Channel, node: NodeId, timeout: Duration) -> Program {
        Program {
            channel,
            remarks: Arc::default(),
            node,
            named: None,
            timeout,
            revision: None,
            broken: None,
            was_silent: false,
            lacks_verb: false,
            keeps_session: false,
        }
    }

    /// Adds its remarks to those of other clients.
    #[must_use]
    pub fn sharing(mut self, remarks: Arc<Mutex<Remarks>>) -> Program {
        self.remarks = remarks;
        self
    }

    /// Returns the program's mistake in the last request, with its last errors. `None` if it made none.
    pub fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    /// Returns true if the error of the last request is the harness's own, and no answer.
    pub fn was_silent(&self) -> bool {
        self.was_silent
    }

    /// Waits until the process has greeted, at most for `limit`.
    ///
    /// # Errors
    /// It has not, or not yet. No request was sent.
    async fn ready(&mut self, limit: Duration) -> Result<Arc<Hello>, Error> {
        self.was_silent = true;

        let hello = match &mut self.channel {
            Channel::Own(own) => own.ready(limit).await.map(|running| running.hello.clone()),
            Channel::InNode(caller) => caller.ready(limit).await,
            Channel::Linked(driver) => driver.ready(),
        };
        hello.map_err(|silence| Error::Definite(self.note(&silence)))
    }

    /// Remembers a mistake of the program. Returns the error for the history.
    fn note(&mut self, silence: &Silence) -> String {
        if let Silence::Broken(problem) = silence {
            self.broken = Some(problem.clone());
        }
        silence.to_string()
    }

    /// Sends a request and returns the answer.
    ///
    /// # Errors
    /// The outcome is certain only if nothing was sent.
    pub async fn ask(&mut self, request: &Request) -> Result<Value, Error> {
        let line = json!(request);
        let verb = line["f"].as_str().unwrap_or_default().to_owned();
        (self.broken, self.named) = (None, None);

        let hello = self.ready(self.timeout).await?;
        self.lacks_verb = match request {
            Request::Maintain { task } => !hello.maintenance.contains(task),
            _ => !hello.verbs.contains(&verb),
        };
        if self.lacks_verb {
            let text = format!("the client program does not support {verb}");
            return Err(Error::Definite(text));
        }

        // The program has the same time limit. A little more lets it say why it failed.
        let limit = self.timeout * 5 / 4;
        let answer = match &mut self.channel {
            Channel::Own(own) => own.exchange(line, limit).await,
            Channel::InNode(caller) => caller.exchange(line, &hello, limit).await,
            Channel::Linked(driver) => driver.exchange(request, limit).await,
        };
        let answer = answer.and_then(|answer| {
            let recorded = lock(&self.remarks).record(&verb, &answer);
            recorded.map(|()| answer).map_err(Silence::Broken)
        });
        let answer = answer.map_err(|silence| match silence {
            Silence::Down => Error::Definite(self.note(&silence)),
            _ => Error::Indefinite(self.note(&silence)),
        })?;
        self.was_silent = false;
        self.keeps_session = answer["type"] == "fail" && answer["restart"] != true;

        let greeting = match &self.channel {
            Channel::Own(own) => &own.start.greeting,
            Channel::Linked(driver) => &driver.greeting,
            Channel::InNode(_) => {
                self.named = Some(self.node);
                return Ok(answer);
            }
        };

        let name = answer["node"].as_str();
        let name = name.filter(|name| greeting.nodes.contains_key(*name));
        self.named = name.and_then(NodeId::parse);
        if greeting.follows_leader {
            self.node = self.named.unwrap_or(self.node);
        }
        Ok(answer)
    }
}

impl Client for Program {
    fn prepare(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            // Ignore an error: the first request reports it again.
            let _ = self.ready(GREETING).await;
        })
    }

    fn invoke<'a>(&'a mut self, op: &'a Op) -> BoxFuture<'a, Result<Reply, Error>> {
        Box::pin(async move {
            self.revision = None;
            self.broken = None;
            self.lacks_verb = false;
            self.keeps_session = false;
            self.named = None;

            let hello = self.ready(self.timeout).await?;
            if let Some(request) = messages::request_of_set(op, &hello) {
                let answer = self.ask(&request).await?;
                return messages::reply_of_set(op, &answer);
            }

            let answer = self.ask(&messages::request(op)).await?;
            let reply = messages::reply(op, &answer)?;
            self.revision = messages::revision(op, &answer);
            Ok(reply)
        })
    }

    fn revision(&self) -> Option<u64> {
        self.revision
    }

    fn answered_by(&self) -> Option<NodeId> {
        self.named
    }

    fn keeps_session(&self) -> bool {
        self.keeps_session
    }

    fn has_failed_itself(&self) -> bool {
        self.broken.is_some() || self.lacks_verb
    }

    fn node(&self) -> NodeId {
        self.node
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn client(folder: &tempfile::TempDir, script: &str) -> Program {
        let script = script.to_owned();
        let command = move || {
            let mut command = Command::new("sh");
            command.args(["-c", &script]);
            command
        };
        let start = Start {
            command: Box::new(command),
            network: None,
            log: folder.path().join("clients.log"),
            greeting: protocol::Greeting {
                nodes: [("n2".into(), String::new())].into(),
                ..Default::default()
            },
        };
        Program::new(start, NodeId(1), Duration::from_millis(700))
    }

    const HELLO: &str = r#"read x; echo '{"protocol":1,"verbs":["read","write"]}'"#;

    #[tokio::test]
    async fn the_answer_to_an_abandoned_request_is_no_mistake() {
        let folder = tempfile::tempdir().unwrap();
        let asked = folder.path().join("asked");
        // It answers its first request only when the second one comes.
        let script = format!(
            r#"{HELLO}; read line
            case $line in *'"id":1'*) touch {}; read line; echo '{{"id":1,"type":"ok"}}';; esac
            echo '{{"id":2,"type":"ok","value":5}}'; read line"#,
            asked.display()
        );
        let (mut client, read) = (client(&folder, &script), Op::Read { key: "k".into() });
        client.timeout = Duration::from_secs(60);
        let was_asked = async {
            while !asked.exists() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::select! {
            early = client.invoke(&read) => panic!("{early:?}"),
            () = was_asked => {}
        }
        assert_eq!(client.invoke(&read).await, Ok(Reply::Value(Some(5))));
        assert_eq!(client.broken(), None);
    }

    #[tokio::test]
    async fn a_program_answers_dies_hangs_or_prints_nonsense() {
        let folder = tempfile::tempdir().unwrap();
        let write = Op::Write {
            key: "k".into(),
            value: 5,
        };
        let read = Op::Read { key: "k".into() };
        let cas = Op::Cas {
            key: "k".into(),
            old: None,
            new: 1,
        };
        let answer = r#"; n=0; while read line; do n=$((n+1)); echo "{\"id\":$n,\"type\":\"ok\",\"value\":5,\"node\":\"n2\"}"; done"#;
        let mut good = client(&folder, &format!("{HELLO}{answer}"));
        assert_eq!(good.invoke(&write).await, Ok(Reply::Done { entry: None }));
        assert_eq!(good.invoke(&read).await, Ok(Reply::Value(Some(5))));
        assert_eq!(good.answered_by(), Some(NodeId(2)));
        assert_eq!(good.node(), NodeId(1), "the next operation is not affected");
        let refused = good.invoke(&cas).await;
        assert!(matches!(refused, Err(Error::Definite(_))), "it has no cas");
        assert_eq!(good.broken(), None);
        for (rest, broken) in [
            (
                "; echo no such database >&2",
                Some("ended: no such database"),
            ),
            ("; read x; sleep 9", None),
            ("; read x; echo 'what?'; sleep 1", Some("no JSON")),
            (r#"; read x; echo '{"id":7,"type":"ok"}'"#, Some("id")),
            (r#"; read x; echo '{"id":1,"tipe":"ok"}'"#, Some("'tipe'")),
        ] {
            let mut bad = client(&folder, &format!("{HELLO}{rest}"));
            let result = bad.invoke(&write).await;
            assert!(
                matches!(result, Err(Error::Indefinite(_))),
                "{rest}: {result:?}"
            );
            let found = bad.broken();
            assert!(
                found.is_some() == broken.is_some()
                    && found.unwrap_or("").contains(broken.unwrap_or("")),
                "{rest}: {found:?}"
            );
        }
        let mut rude = client(&folder, "echo hello");
        let result = rude.invoke(&write).await;
        assert!(
            matches!(result, Err(Error::Definite(_))),
            "nothing was sent: {result:?}"
        );
    }
}
