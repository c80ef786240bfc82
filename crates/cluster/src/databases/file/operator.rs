//! Calls of operator actions: their placeholders, and how commands and requests run within a time limit.

use std::cell::RefCell;
use std::fs::File;
use std::io::Read as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use reqwest::Method;
use sandbox::container::Entry;
use sandbox::process::{ProcessTree, Surroundings, last_lines};
use tracing::debug;

use super::action_log::EndedCall;
use super::commands::Commands;
use super::template;
use crate::actions::{Actions, Call, ForbiddenOutput, Operator, Scope};
use crate::databases::http::http_from;
use crate::deployment::BoxFuture;
use records::node::NodeId;
use util::sync::lock;

/// Largest output of a call, in bytes.
const MOST_OUTPUT: u64 = 1 << 20;
/// Number of last lines of a failed call that a message quotes.
const LINES: usize = 3;
/// Length of the longest call or output that a message quotes, in characters.
const QUOTED: usize = 300;
/// Time between two looks at a command.
const LOOK: Duration = Duration::from_millis(10);

/// Output of a call, and why it failed if it did.
type Ended = (Vec<u8>, Option<String>);

impl Commands {
    /// Returns the value of a placeholder of an action.
    fn in_scope(&self, name: &str, scope: &Scope) -> Result<Option<String>, String> {
        let (node, name) = match name.split_once('.') {
            Some(("leader", name)) => (scope.leader.ok_or("no node leads")?, name),
            Some(("target", name)) => (scope.target, name),
            _ => (scope.node, name),
        };
        let members = || scope.members.as_ref().ok_or("no node lists the members");
        Ok(Some(match name {
            "input" => scope.input.clone(),
            "backup" => return Ok(scope.backup.map(|number| self.backup_path(number))),
            "member" => (members()?.ids.get(&node).cloned())
                .ok_or_else(|| format!("the list of members has no id of {node}"))?,
            "voters" => {
                let names = members()?.voters.iter().map(ToString::to_string);
                serde_json::Value::from_iter(names).to_string()
            }
            "members" => {
                let (members, described) = (members()?, self.described(node));
                let peers = self
                    .peers(node, described.only_other_peers)
                    .filter(|peer| members.voters.contains(peer) || members.learners.contains(peer))
                    .map(|peer| self.of_peer(&described.peer, node, peer));
                peers.collect::<Vec<_>>().join(&described.peer_separator)
            }
            _ => return Ok(self.value(name, scope.node, node)),
        }))
    }

    fn fill_in_scope(&self, text: &str, scope: &Scope) -> Result<String, String> {
        let problem = RefCell::new(None);
        let filled = template::fill(text, |name| {
            self.in_scope(name, scope).unwrap_or_else(|why| {
                problem.replace(Some(format!("{{{name}}} has no value: {why}")));
                None
            })
        });
        problem.into_inner().map_or(Ok(filled), Err)
    }

    fn fill_all(&self, texts: &[String], scope: &Scope) -> Result<Vec<String>, String> {
        texts
            .iter()
            .map(|text| self.fill_in_scope(text, scope))
            .collect()
    }

    fn output(&self) -> Output {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let name = format!("nodes/action-{}.out", CALLS.fetch_add(1, Relaxed));
        Output(self.addresses.folder().join(name))
    }

    /// Runs a command of the file on the host of a node.
    ///
    /// # Errors
    /// It fails, or takes too long. The text has the command and its last lines.
    pub async fn run_on(
        &self,
        words: &[String],
        node: NodeId,
        host: Surroundings,
        within: Duration,
    ) -> Result<(), String> {
        let Some((program, arguments)) = words.split_first() else {
            return Ok(());
        };
        let command = self.tool(program, arguments, node, Entry::Join);
        let host = Surroundings {
            gate: self.addresses.gate_for_tool(&command),
            ..host
        };
        let (output, problem) = run(command, host, self.output(), within).await;
        problem.map_or(Ok(()), |problem| {
            Err(format!(
                "'{}' {problem}: {}",
                words.join(" "),
                last_lines(&output, LINES).join("; ")
            ))
        })
    }

    /// Fills the placeholders of a call. Returns its text, and a future that makes it.
    fn begin(
        &self,
        call: &Call,
        scope: &Scope,
        within: Duration,
    ) -> Result<(String, BoxFuture<'static, Ended>), String> {
        if let Some((program, arguments)) = call.command.as_deref().and_then(<[_]>::split_first) {
            let arguments = self.fill_all(arguments, scope)?;
            let mut command = self.tool(program, &[], scope.node, Entry::JoinOrStart);
            command.args(&arguments);
            let host = Surroundings {
                host_name: self.host_name(scope.node),
                gate: self.addresses.gate_for_tool(&command),
                ..Surroundings::default()
            };
            let text = format!("{program} {}", arguments.join(" "));
            return Ok((text, Box::pin(run(command, host, self.output(), within))));
        }
        let line = self.fill_in_scope(call.request.as_deref().unwrap_or_default(), scope)?;
        let (method, path) = line.split_once(' ').ok_or("the request has no path")?;
        let method = Method::from_bytes(method.as_bytes()).map_err(|error| error.to_string())?;
        let address = match &call.port {
            Some(port) => self.fill(&format!("{{address}}:{{port.{port}}}"), scope.node),
            None => self.addresses.client(scope.node).to_string(),
        };
        let http = http_from(None, within).map_err(|error| error.message)?;
        let mut request = http.request(method, format!("http://{address}{path}"));
        if let Some(body) = &call.body {
            let body = self.fill_in_scope(body, scope)?;
            request = request
                .header("content-type", "application/json")
                .body(body);
        }
        let headers = call
            .headers
            .filled(|text| self.fill_in_scope(text, scope))?;
        Ok((
            line.clone(),
            Box::pin(send(request.headers(headers), within)),
        ))
    }
}

impl Operator for Arc<Commands> {
    fn actions(&self) -> &Actions {
        &self.config.actions
    }

    fn call(
        &self,
        name: &str,
        call: &Call,
        scope: &Scope,
        within: Duration,
    ) -> BoxFuture<'static, Result<String, String>> {
        let (begun, pattern) = (self.begin(call, scope, within), call.pattern.clone());
        let commands = self.clone();
        let name = name.to_owned();
        let node = scope.node;
        let began = Instant::now();

        Box::pin(async move {
            let (text, ended) = begun?;
            let (output, mut problem) = ended.await;
            let mut wanted = &output[..];
            if let (Some(pattern), None) = (&pattern, &problem) {
                match pattern
                    .captures(&output)
                    .and_then(|found| found.get(1).or(found.get(0)))
                {
                    Some(found) => wanted = found.as_bytes(),
                    None => problem = Some(format!("gave nothing that matches '{pattern}'")),
                }
            }
            let (how, lines) = (
                problem.as_deref().unwrap_or("succeeded"),
                last_lines(wanted, LINES),
            );
            let colon = if lines.is_empty() { "" } else { ": " };
            let said = format!(
                "'{}' on {node} {how}{colon}{}",
                cut(&text),
                cut(&lines.join("; "))
            );
            debug!("action: {said}");

            let call = EndedCall {
                action: &name,
                node,
                began,
                summary: &said,
                output: &output,
            };
            lock(&commands.action_log).add(
                &call,
                &commands.config.log.never,
                commands.addresses.folder(),
            );

            match problem {
                Some(_) => Err(said),
                None => Ok(String::from_utf8_lossy(wanted).trim().to_owned()),
            }
        })
    }

    fn forbidden_output(&self) -> Vec<ForbiddenOutput> {
        lock(&self.action_log).forbidden()
    }

    fn start_with(&self, flags: &[String], scope: &Scope) -> Result<(), String> {
        let flags = self.fill_all(flags, scope)?;
        self.add_flags(scope.node, flags);
        Ok(())
    }

    fn set_up(&self, node: NodeId) -> Result<(), String> {
        self.prepare(node).map_err(|error| error.message)
    }
}

/// Shortens a text to one line that a message can quote.
fn cut(text: &str) -> String {
    let line = text.trim().replace('\n', " ");
    match line.char_indices().nth(QUOTED) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

fn late(within: Duration) -> String {
    format!("did not end within {}", humantime::format_duration(within))
}

const TOO_MUCH: &str = "gave more than 1 MiB of output";

/// File that takes the output of a command. A pipe would stay open while any of its processes lives.
struct Output(PathBuf);

impl Drop for Output {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Runs a command until its last process has ended.
async fn run(command: Command, host: Surroundings, output: Output, within: Duration) -> Ended {
    let end = Instant::now() + within;
    let tree = match ProcessTree::spawn(host, command, &output.0) {
        Ok(tree) => tree,
        Err(error) => return (Vec::new(), Some(error.to_string())),
    };
    let problem = loop {
        let exit = tree.exit();
        if std::fs::metadata(&output.0).is_ok_and(|file| file.len() > MOST_OUTPUT) {
            break Some(TOO_MUCH.into());
        }
        match exit {
            Ok(Some(exit)) => break (!exit.status.success()).then(|| exit.status_only()),
            Ok(None) if Instant::now() < end => tokio::time::sleep(LOOK).await,
            Ok(None) => break Some(format!("{} and was killed", late(within))),
            Err(error) => break Some(error.to_string()),
        }
    };
    drop(tree);

    // A tool that finds much damage prints much, so the beginning of too long an output still counts.
    let mut printed = Vec::new();
    let read =
        File::open(&output.0).and_then(|file| file.take(MOST_OUTPUT).read_to_end(&mut printed));
    (read.map(|_| printed).unwrap_or_default(), problem)
}

async fn send(request: reqwest::RequestBuilder, within: Duration) -> Ended {
    let mut body = Vec::new();
    let answered = async {
        let mut answer = request.send().await?;
        while let Some(chunk) = answer.chunk().await? {
            body.extend_from_slice(&chunk);
            if body.len() as u64 > MOST_OUTPUT {
                return Ok(Some(TOO_MUCH.into()));
            }
        }
        let status = answer.status();
        Ok((!status.is_success()).then(|| format!("got status {}", status.as_u16())))
    };
    let problem = answered.await.unwrap_or_else(|error: reqwest::Error| {
        Some(match error.is_timeout() {
            true => late(within),
            false => "got no answer".into(),
        })
    });
    (body, problem)
}
