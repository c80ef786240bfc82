//! Calls of operator actions: their placeholders, and how commands and requests are made.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use reqwest::Method;
use sandbox::container::Entry;
use sandbox::process::{Surroundings, last_lines};
use tracing::debug;

use super::commands::{Commands, tool_on};
use super::in_node::{Endpoint, maintenance};
use super::template;
use crate::http::http_from;
use cluster::deployment::BoxFuture;
use cluster::deployment::actions::{Actions, Call, Operator, Scope};
use cluster::tools::{End, Output, Printed};
use console::terminal::without_controls;
use records::node::NodeId;

/// Number of last lines of a failed call that a message quotes.
const LINES: usize = 3;
/// Length of the longest call or output that a message quotes, in characters.
const QUOTED: usize = 300;

/// Output of a call, and why it failed if it did.
type Ended = (Printed, Option<String>);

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

    /// Runs a command of the file to its end. `name` names it in a sentence, such as `the action scrub`.
    pub(super) fn run(
        &self,
        name: &str,
        command: Command,
        node: NodeId,
        host: Surroundings,
        within: Duration,
    ) -> impl Future<Output = (End, Printed)> + use<> {
        let tool = tool_on(node, name);
        let host = Surroundings {
            gate: self.addresses.gate_for_tool(&command),
            ..host
        };
        (self.addresses.tools().clone()).run(tool, command, host, within)
    }

    /// Runs a command of the file on the host of a node.
    ///
    /// # Errors
    /// It fails, or takes too long. The text has the command and its last lines.
    pub async fn run_on(
        &self,
        name: &str,
        words: &[String],
        node: NodeId,
        host: Surroundings,
        within: Duration,
    ) -> Result<(), String> {
        let Some((program, arguments)) = words.split_first() else {
            return Ok(());
        };
        let command = self.tool(program, arguments, node, Entry::Join);
        let (end, printed) = self.run(name, command, node, host, within).await;
        end.problem(within).map_or(Ok(()), |problem| {
            Err(format!(
                "'{}' {problem}: {}",
                words.join(" "),
                printed.last_lines(LINES).join("; ")
            ))
        })
    }

    /// Fills the placeholders of a call. Returns its text, and a future that makes it.
    fn begin(
        &self,
        name: &str,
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
                ..Surroundings::default()
            };
            let text = format!("{program} {}", arguments.join(" "));
            let call = self.run(name, command, scope.node, host, within);
            let ended = async move {
                let (end, printed) = call.await;
                (printed, end.problem(within))
            };
            return Ok((text, Box::pin(ended)));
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

        let tool = tool_on(scope.node, name);
        let output = Output::new(self.addresses.tools(), tool);
        Ok((
            line.clone(),
            Box::pin(send(request.headers(headers), output, within)),
        ))
    }
}

/// Performs the actions of a system file with its commands, and the maintenance tasks of a library with requests.
pub(super) struct FileOperator {
    pub(super) commands: Arc<Commands>,
    pub(super) endpoints: BTreeMap<NodeId, Arc<Endpoint>>,
}

impl FileOperator {
    /// Returns the text of a request for a task, and a future that makes the request.
    fn begin_task(
        &self,
        task: &str,
        node: NodeId,
        within: Duration,
    ) -> (String, BoxFuture<'static, Ended>) {
        let endpoint = self.endpoints[&node].clone();
        let done = maintenance::perform(endpoint, node, task.into(), within);

        let ended = async move { (Printed::default(), done.await.err()) };
        (task.into(), Box::pin(ended))
    }
}

impl Operator for FileOperator {
    fn actions(&self) -> &Actions {
        &self.commands.config.actions
    }

    fn call(
        &self,
        name: &str,
        call: &Call,
        scope: &Scope,
        within: Duration,
    ) -> BoxFuture<'static, Result<String, String>> {
        let begun = match &call.maintenance {
            Some(task) => Ok(self.begin_task(task, scope.node, within)),
            None => self
                .commands
                .begin(&format!("the action {name}"), call, scope, within),
        };
        let pattern = call.pattern.clone();
        let tools = self.commands.addresses.tools().clone();
        let node = scope.node;

        Box::pin(async move {
            let (text, ended) = begun?;
            let (printed, mut problem) = ended.await;
            let output = printed.bytes();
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
                last_lines(&without_controls(wanted), LINES),
            );
            let colon = if lines.is_empty() { "" } else { ": " };
            let said = format!(
                "'{}' on {node} {how}{colon}{}",
                cut(&text),
                cut(&lines.join("; "))
            );
            debug!("action: {said}");
            tools.note(&said);

            match problem {
                Some(_) => Err(said),
                None => Ok(String::from_utf8_lossy(wanted).trim().to_owned()),
            }
        })
    }

    fn start_with(&self, flags: &[String], scope: &Scope) -> Result<(), String> {
        let flags = self.commands.fill_all(flags, scope)?;
        self.commands.add_flags(scope.node, flags);
        Ok(())
    }

    fn set_up(&self, node: NodeId) -> Result<(), String> {
        self.commands.prepare(node).map_err(|error| error.message)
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

async fn send(request: reqwest::RequestBuilder, mut body: Output, within: Duration) -> Ended {
    let answered = async {
        let mut answer = request.send().await?;
        while let Some(chunk) = answer.chunk().await? {
            body.add(&chunk);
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
    (body.finish(), problem)
}
