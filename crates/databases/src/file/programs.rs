//! Several programs on each node (`[node.programs.NAME]`).

use std::collections::BTreeMap;

use serde::Deserialize;

use super::check::{Mistake, mistake, plain_name, texts};
use super::config::Node;
use cluster::deployment::programs::{self, Start};
use cluster::network::addresses::RunAddresses;
use console::closest::no_such;
use records::node::NodeId;

/// Largest number of programs of a node.
const MOST: usize = 8;

/// One program of a node. All texts may have placeholders.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Program {
    /// Program and arguments.
    pub command: Vec<String>,
    /// User that the program runs as, instead of the node's user. This user owns `{data}/NAME`.
    pub user: Option<String>,
    /// Environment variables, in addition to those of the node.
    pub environment: BTreeMap<String, String>,
    /// Name of a port from `ports`. The program starts once the node accepts connections on that port.
    pub after_port: Option<String>,
    /// Name of another program that starts and restarts this program. Ordeal then finds this program's processes by
    /// their name, as `ps` shows it.
    pub started_by: Option<String>,
    /// `true` if the signal for a clean shutdown is SIGINT. The default is the node's `stops_by_interrupt`.
    pub stops_by_interrupt: Option<bool>,
}

impl Node {
    /// Returns the programs that the harness starts.
    fn started(&self) -> impl Iterator<Item = (&String, &Program)> {
        (self.programs.iter()).filter(|(_, program)| program.started_by.is_none())
    }

    /// Returns the name of the program under test. `None` if the node has just one command.
    pub fn tested(&self) -> Option<&str> {
        let only = || self.started().next().map(|(name, _)| name);
        self.tested.as_ref().or_else(only).map(String::as_str)
    }

    /// Returns the command of the program with this name, or else that of the node.
    pub fn command_of(&self, name: Option<&str>) -> &[String] {
        let program = name.and_then(|name| self.programs.get(name));
        program.map_or(&self.command, |program| &program.command)
    }

    /// Returns the command that gets `--binary` and `--node-flag`.
    pub fn tested_command(&self) -> &[String] {
        self.command_of(self.tested())
    }

    /// Returns the name of the image or program under test, as the file has it.
    pub fn program_name(&self) -> &str {
        let first = || self.tested_command().first();
        self.image
            .as_ref()
            .or(self.binary.as_ref())
            .or_else(first)
            .map_or("", String::as_str)
    }

    /// Returns the texts that configure the programs.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        let programs = self.programs.values();
        (self
            .command
            .iter()
            .chain(self.entrypoint.iter().flatten())
            .chain(self.files.values())
            .chain(self.environment.values()))
        .chain(programs.flat_map(|one| one.command.iter().chain(one.environment.values())))
    }

    /// Returns each program that must be installed, after the field that names it.
    pub fn executables(&self) -> impl Iterator<Item = (String, &String)> {
        let own = [
            ("binary".into(), self.binary.as_ref()),
            ("command".into(), self.command.first()),
        ];
        let more = (self.programs.iter())
            .map(|(name, one)| (format!("programs.{name}.command"), one.command.first()));
        own.into_iter()
            .chain(more)
            .filter(|_| self.image.is_none())
            .filter_map(|(field, name)| Some((field, name?)))
    }

    /// Returns the names of all users of the host.
    pub fn users(&self) -> impl Iterator<Item = &str> {
        let users = self.programs.values().map(|program| &program.user);
        users
            .chain([&self.user])
            .filter(|_| self.image.is_none())
            .filter_map(Option::as_deref)
    }

    /// Describes the programs of a node for the cluster.
    pub fn programs(&self, addresses: &RunAddresses) -> Vec<programs::Program> {
        if self.programs.is_empty() {
            return vec![programs::Program::only(self.stops_by_interrupt)];
        }
        let port = |name| self.address(addresses, NodeId(1), Some(name)).port();
        let programs = self.programs.iter().map(|(name, own)| programs::Program {
            name: Some(name.clone()),
            is_tested: self.tested() == Some(name),
            ends_by_interrupt: own.stops_by_interrupt.unwrap_or(self.stops_by_interrupt),
            start: match (&own.started_by, &own.after_port) {
                (Some(parent), _) => Start::By(parent.clone()),
                (None, Some(name)) => Start::AfterPort(port(name)),
                (None, None) => Start::AtOnce,
            },
        });
        programs.collect()
    }
}

/// Checks the command of a node, or its programs. `known` are the placeholders.
pub fn check(node: &Node, known: &[String]) -> Result<(), Mistake> {
    match (node.command.is_empty(), node.programs.len()) {
        (true, 0) if node.image.is_none() => {
            let problem = format!(
                "it is empty: name a program and its arguments, or add [{}.programs.NAME]",
                node.table
            );
            return Err(mistake("node.command", problem));
        }
        (false, 1..) => {
            let problem = "the node also has programs: make the command one of them";
            return Err(mistake("node.command", problem));
        }
        (_, count) if count > MOST => {
            let problem = format!("a node has at most {MOST} programs");
            return Err(mistake("node.programs", problem));
        }
        _ => {}
    }
    let started: Vec<&str> = node.started().map(|(name, _)| name.as_str()).collect();
    let is_started = |field: &str, name: &str| match started.contains(&name) {
        true => Ok(()),
        false if started.is_empty() => Err(mistake(field, "no program has a command: add one")),
        false => Err(mistake(
            field,
            no_such("program with a command", name, &started),
        )),
    };
    for (name, program) in &node.programs {
        plain_name(&format!("node.programs.{name}"), name)?;
        let field = |part: &str| format!("node.programs.{name}.{part}");
        if let Some(parent) = &program.started_by {
            is_started(&field("started_by"), parent)?;
            let bare = Program {
                started_by: program.started_by.clone(),
                stops_by_interrupt: program.stops_by_interrupt,
                ..Program::default()
            };
            if *program != bare {
                let problem = format!("{parent} starts it: drop all fields but stops_by_interrupt");
                return Err(mistake(&field("started_by"), problem));
            }
        } else if program.command.is_empty() {
            let problem = "it is empty: name a program and its arguments, or set started_by";
            return Err(mistake(&field("command"), problem));
        }
        texts(&field("command"), &program.command, known)?;
        texts(&field("environment"), program.environment.values(), known)?;
        node.check_port(&field("after_port"), program.after_port.as_deref())?;
    }
    match &node.tested {
        Some(name) => is_started("node.tested", name),
        None if started.len() > 1 => Err(mistake(
            "node.tested",
            format!(
                "it is missing: choose the program that gets --binary and --node-flag from {}",
                started.join(", ")
            ),
        )),
        None => Ok(()),
    }
}
