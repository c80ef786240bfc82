//! The shell scripts that start nodes on a copy of their saved files and repeat what failed, on any machine that has the program.

mod old_names;
mod script;
#[cfg(test)]
mod tests;
mod words;

use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use sandbox::links::LinkBackend;
use workloads::Op;

use crate::Cluster;
use crate::deployment::Exchange;
use console::secrets;
use old_names::OldNames;
use records::node::NodeId;
use records::run::calls;
use records::run::crash_states;
use records::run::inspection::NoProof;
use script::{Afterwards, Network, Start};
use words::Words;

/// The program under test. A script's reader may name another.
pub struct Binary<'a> {
    /// The path that the nodes' commands have, which may be a copy in the run's directory.
    pub in_run: &'a Path,
    pub installed: &'a Path,
}

/// What has failed on the saved files.
pub struct Repeat {
    /// The node whose script repeats the step.
    pub node: NodeId,
    pub step: Step,
    /// The failure in words, which the script prints.
    pub failure: String,
    /// Nodes that start after the others.
    pub late_nodes: Vec<NodeId>,
}

/// The step that a script repeats.
pub enum Step {
    /// The start is enough.
    Start,
    Reads(Vec<Op>),
    /// The check of `[checks]` with this name.
    Check(String),
    /// The test command with this name.
    Command(String),
}

impl Cluster {
    /// Writes a script for each node into `directory`, which has the saved files of each node under the node's name. A cluster also
    /// gets [`crash_states::START_ALL`].
    ///
    /// # Errors
    /// As for a proof.
    pub fn write_start_scripts(
        &self,
        binary: &Binary<'_>,
        repeat: &Repeat,
        directory: &Path,
    ) -> Result<(), NoProof> {
        let nodes = self.nodes();

        // A script says that the files can be passed on, so none is written if the files of any node have a secret.
        let mut scripts = Vec::new();
        for &node in &nodes {
            let program = self.programs[&node]
                .iter()
                .find(|program| program.is_tested)
                .and_then(|program| program.name.as_deref());

            let is_tested = self.addresses.layout().service_of(node).is_tested;

            let mut start = self.start_of(
                node,
                program,
                is_tested.then_some(binary),
                &directory.join(node.to_string()),
                nodes.len() > 1,
            )?;
            if node == repeat.node {
                self.add_step(&mut start, repeat);
            }
            scripts.push((crash_states::script(&node.to_string()), start.script()));
        }
        let work = directory.join(calls::HOST);
        if work.is_dir() {
            old_names::check_secrets(&work)?;
        }
        if nodes.len() > 1 {
            scripts.push((
                crash_states::START_ALL.into(),
                script::start_all(&nodes, repeat),
            ));
        }

        for (name, text) in scripts {
            write(&directory.join(name), &text)?;
        }
        Ok(())
    }

    /// Writes a script that starts one program alone, on the directory `data` beside the script.
    pub(crate) fn write_script_of(
        &self,
        node: NodeId,
        program: Option<&str>,
        data: &Path,
        script: &Path,
    ) -> Result<(), NoProof> {
        write(
            script,
            &self.start_of(node, program, None, data, false)?.script(),
        )
    }

    fn start_of(
        &self,
        node: NodeId,
        program: Option<&str>,
        binary: Option<&Binary<'_>>,
        saved: &Path,
        has_peers: bool,
    ) -> Result<Start, NoProof> {
        let protocols = self.protocols();
        let data = protocols
            .saved_files
            .and_then(|files| files.data_path(node));
        let data = data.ok_or(NoProof::NoCommand)?;
        let network = if has_peers {
            Network::Private {
                addresses: self
                    .nodes()
                    .into_iter()
                    .map(|node| self.address_of(node))
                    .collect(),
                hosts: protocols
                    .saved_files
                    .map(|files| files.host_names())
                    .unwrap_or_default(),
                status: protocols
                    .saved_files
                    .and_then(|files| files.status_request(node))
                    .map(Box::new),
            }
        } else {
            Network::Loopback
        };

        let common = self.addresses.command("");
        let work = [
            Path::new(&data).with_file_name(calls::HOST),
            self.addresses.folder().join("nodes").join(calls::HOST),
        ];
        let mut words = Words {
            data,
            work: work.into(),
            here: protocols.suite.map(|suite| suite.directory().into()),
            binary: None,
            addresses: if has_peers {
                self.without_proxies(node)
            } else {
                vec![(self.address_of(node).to_string(), "127.0.0.1".into())]
            },
            common_variables: common.get_envs().map(|(name, _)| name.into()).collect(),
        };
        if let Some(binary) = binary {
            words.set_binary(binary);
        }

        let owner = fs::metadata(self.disks().of(node).below())?.uid();
        let input = protocols
            .library
            .and_then(|library| library.first_input(node, program));
        Ok(Start {
            command: self.deployment.command(node, program, &[]),
            saved: saved
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into(),
            old_names: OldNames::find(saved, &words)?,
            words,
            network,
            input: input.into_iter().collect(),
            avoids_root: owner != fs::metadata(self.addresses.folder())?.uid(),
            failure: String::new(),
            afterwards: Afterwards::Nothing,
        })
    }

    /// Returns the replacements that let a node reach its peers without the proxies of its links. The port of a link names its
    /// target, and saved files may have that port. So each node listens at the port of the links that lead to it.
    fn without_proxies(&self, node: NodeId) -> Vec<(String, String)> {
        let addresses = &self.addresses;
        if addresses.way() != LinkBackend::Proxies {
            return Vec::new();
        }

        let mut replacements = Vec::new();
        for peer in self.nodes() {
            let link = addresses.link(node, peer);
            replacements.push((
                link.to_string(),
                format!("{}:{}", self.address_of(peer), link.port()),
            ));
        }
        replacements.push((
            addresses.peer(node).port().to_string(),
            addresses.link(node, node).port().to_string(),
        ));
        replacements
    }

    fn address_of(&self, node: NodeId) -> IpAddr {
        self.addresses.client(node).ip()
    }

    /// Lets a script repeat a step. The script only starts its node if this system has no command for the step.
    fn add_step(&self, start: &mut Start, repeat: &Repeat) -> Option<()> {
        let node = repeat.node;
        let saved_files = self.protocols().saved_files?;
        start.failure.clone_from(&repeat.failure);

        let (command, needs_node) = match &repeat.step {
            Step::Start => return None,
            Step::Reads(operations) => {
                let exchanges = saved_files.requests(node, operations);
                if self.embeds_library(node) {
                    start
                        .input
                        .extend(exchanges.into_iter().flat_map(|exchange| exchange.input));
                } else if !exchanges.is_empty() {
                    start.afterwards = Afterwards::Reads(exchanges);
                }
                return Some(());
            }
            Step::Check(name) => {
                let suite = self.protocols().suite?;
                (
                    suite.check(name, node)?.0,
                    suite.nodes_of_check(name).is_some(),
                )
            }
            Step::Command(name) => {
                let suite = self.protocols().suite?;
                let mut all = suite
                    .templates()
                    .iter()
                    .flat_map(|template| &template.commands);
                let command = all.find(|command| command.name == *name)?;
                let runs_on_node = command.hosts(self.addresses.layout()).contains(&Some(node));
                (suite.call_of(command, runs_on_node.then_some(node)), true)
            }
        };

        let readiness: Vec<Exchange> = saved_files.readiness(node);
        start.afterwards = Afterwards::Check {
            readiness,
            command: Box::new(command),
            needs_node,
        };
        Some(())
    }
}

fn write(script: &Path, text: &str) -> Result<(), NoProof> {
    fs::write(script, secrets::current().masked(text).as_bytes())?;
    Ok(fs::set_permissions(
        script,
        fs::Permissions::from_mode(0o755),
    )?)
}
