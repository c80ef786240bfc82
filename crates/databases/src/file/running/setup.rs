//! Setup of each group of services, which runs once after its nodes have started.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use sandbox::container::Entry;
use tokio::task::spawn_blocking;

use super::step::Step;
use super::{Cluster, Connection};
use crate::file::config::SetupOn;
use cluster::deployment::Error;
use records::node::NodeId;
use stdx::sync::lock;

/// Time between two tries of a command.
const PAUSE: Duration = Duration::from_millis(200);
/// Factor for the time limit of the verb `setup`. A second try beside a slow first one could create a thing twice.
const PATIENCE: u32 = 5;

impl Cluster {
    /// Sets up the nodes of one group. The setup commands of the cluster belong to the first.
    ///
    /// # Errors
    /// A command still fails at the time limit of the start.
    pub(super) async fn set_up(
        &self,
        hosts: &cluster::Cluster,
        nodes: &[NodeId],
    ) -> Result<(), String> {
        let first = nodes[0];
        let is_new = !self.skips_setup.load(Relaxed);
        let has_commands =
            is_new && first == NodeId(1) && !self.commands.config.cluster.setup.is_empty();
        let has_verb = self.speaks("setup") && self.is_asked(first);
        while (has_commands || has_verb)
            && !nodes
                .iter()
                .all(|node| hosts.processes().has_started(*node))
        {
            tokio::time::sleep(super::order::LOOK).await;
        }
        if has_commands {
            self.run_setup().await?;
        }
        if has_verb {
            self.set_up_by_client(first).await;
        }
        for node in nodes {
            let _ = self.probes[node].set_up.set(());
        }
        Ok(())
    }

    /// Notes the step at which the setup of a node's group waits.
    fn setup_waits(&self, node: NodeId, step: Step) {
        for peer in self.commands.peers(node, false) {
            *lock(&self.probes[&peer].setting_up) = Some(step.clone());
        }
    }

    /// Runs the setup commands, each until it succeeds.
    async fn run_setup(&self) -> Result<(), String> {
        let waits = |step| self.setup_waits(NodeId(1), step);
        let (mut clients, mut next) = (BTreeMap::new(), NodeId(1));
        for command in &self.commands.config.cluster.setup {
            let began = Instant::now();
            let mut has_failed = false;
            loop {
                let node = match self.commands.config.cluster.setup_on {
                    SetupOn::Node(node) => node,
                    SetupOn::Any => next,
                    SetupOn::Leader => self.first_leader(&mut clients).await,
                };
                if !has_failed {
                    let text = format!("'{}' has not ended yet", command.join(" "));
                    waits(Step::Setup(node, text));
                }
                let (commands, command) = (self.commands.clone(), command.clone());
                let done =
                    spawn_blocking(move || commands.execute(&command, node, Entry::Join)).await;
                let Err(problem) = done.unwrap_or_else(|error| Err(error.to_string())) else {
                    break;
                };
                waits(Step::Setup(node, problem.clone()));
                if began.elapsed() > self.limits.start() {
                    return Err(format!("the setup command of the cluster {problem}"));
                }
                (has_failed, next) = (true, self.commands.addresses.after(node));
                tokio::time::sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    /// Sends the verb `setup` to one client of a node, until it succeeds. The start has a time limit of its own.
    async fn set_up_by_client(&self, node: NodeId) {
        let mut client = self.connection(node, self.limits.operation() * PATIENCE, false, true);
        while let Connection::Program(program) = &mut client {
            let error = match program.ask(&protocol::Request::Setup).await {
                Ok(answer) if answer["type"] == "ok" => return,
                Ok(answer) => {
                    Error::Definite(answer["error"].as_str().unwrap_or("no reason given").into())
                }
                Err(error) => error,
            };
            self.note(&client);
            self.setup_waits(node, Step::of_probe("setup", error, &client));
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Waits until a node says that it leads.
    async fn first_leader(&self, clients: &mut BTreeMap<NodeId, Connection>) -> NodeId {
        loop {
            let mut last = Step::Role("no node leads, so the cluster's setup cannot run".into());
            for node in self.commands.addresses.layout().led() {
                let client = clients.entry(node).or_insert_with(|| self.prober(node));
                match self.status_of(client).await {
                    Ok(status) if status.role.leads() => return node,
                    Ok(_) => {}
                    Err(step) => last = step,
                }
            }
            self.setup_waits(NodeId(1), last);
            tokio::time::sleep(PAUSE).await;
        }
    }
}
