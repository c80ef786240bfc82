//! A described cluster as a deployment, with the protocols that its system file gives it.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use sandbox::links::{LinkBackend, Links};
use sandbox::process::Pipes;
use tracing::debug;
use workloads::Op;

use super::to_leader::ToLeader;
use super::{Cluster, Connection};
use crate::file::advertised;
use crate::file::commands::Commands;
use crate::file::config::Blame;
use crate::messages;
use cluster::deployment::storage::Storage;
use cluster::deployment::{
    BoxFuture, BulkLoad, Client, Deployment, Exchange, Hosts, Journal, Library, Lifecycle, Members,
    Membership, NodeProfile, Pinning, Probes, Profile, Protocols, Reconfiguration, Remarks,
    Reports, SavedFiles, Supervision, Witness,
};
use console::exit::{self, RunVerdict};
use records::node::NodeId;
use records::plan::client_load::ClientLoad;
use records::result::account::NodeSetup;
use records::result::not_tested::NotTested;
use records::run::observation::NodeStatus;
use records::run::old_data::DataSet;
use stdx::sync::lock;

/// Time after which a client program that fails again and again has no more chance. A program may end
/// when the database is not ready yet.
const PATIENCE: Duration = Duration::from_secs(5);

impl Deployment for Cluster {
    fn command(&self, node: NodeId, program: Option<&str>, flags: &[String]) -> Command {
        if !self.is_asked(node) {
            // Only `ready` can show that such a node is back.
            self.probes[&node].is_ready.store(false, Relaxed);
        }
        self.probes[&node].starts.count.fetch_add(1, Relaxed);
        self.commands.program(node, program, flags)
    }

    fn status(&self, node: NodeId) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let probe = self.probes.get(&node)?;
            // One check at a time: a program that hangs must not pile up.
            let mut slot = probe.client.try_lock().ok()?;
            let checked = self.check(node, probe, &mut slot).await;
            if let Err(step) = &checked {
                debug!("{node} probe: waits for {step}");
            }
            *lock(&probe.step) = checked.as_ref().err().cloned();
            checked.ok()
        })
    }

    fn client(&self, pinning: Pinning, timeout: Duration) -> Box<dyn Client> {
        let first = pinning.first();
        let follows_leader = matches!(pinning, Pinning::FollowsLeader(_));

        if self.is_served_by_leader() {
            let home = (!follows_leader).then_some(first);
            Box::new(ToLeader::new(self, home, timeout))
        } else {
            match self.connection(first, timeout, follows_leader, false) {
                Connection::Http(http) => Box::new(http),
                Connection::Program(program) => program,
            }
        }
    }

    fn loader(&self, first: NodeId, timeout: Duration, value_size: usize) -> Box<dyn Client> {
        let mut cluster = self.clone();
        cluster.load = Arc::new(ClientLoad {
            value_size,
            ..ClientLoad::default()
        });
        cluster.client(Pinning::FollowsLeader(first), timeout)
    }

    fn profile(&self) -> Profile {
        let config = &self.commands.config;
        let statuses = config.client.requests().flat_map(|(_, request)| {
            [
                &request.ok,
                &request.absent,
                &request.mismatch,
                &request.not_done,
            ]
        });

        Profile {
            // The last fault may have left the cluster in the middle of a failover.
            recovers_within: config.cluster.recovers_within.0 + self.limits.failover(),
            verdict_of_failed_start: match config.cluster.blame_for_failed_start {
                Blame::File => RunVerdict::Aborted(exit::UNAVAILABLE),
                Blame::Database => RunVerdict::NodeFailed,
            },
            preloads: false,
            declines_tracing: config.log.crash_stacks == Some(false),
            log_patterns: config.log.clone(),
            code_patterns: config.coverage.clone(),
            upgrade_order: config.cluster.upgrade_order,
            rollback: config.cluster.rollback,
            trusted_statuses: statuses.flatten().copied().collect(),
        }
    }

    fn node_profile(&self, node: NodeId) -> NodeProfile {
        let service = self.commands.described(node);
        let may_complete = service.may_complete == Some(true) && !self.is_asked(node);

        NodeProfile {
            programs: service.programs(&self.commands.addresses),
            lifecycle: Lifecycle {
                waits: !service.after.0.is_empty() || self.commands.is_restore(),
                may_complete: service.once || may_complete,
                restart: service.restart,
                grace_period: self.commands.grace_period(node),
            },
            peer: None,
        }
    }

    fn protocols(&self) -> Protocols<'_> {
        let config = &self.commands.config;

        Protocols {
            backups: config.backup.is_some().then_some(self),
            bulk_load: config.preload.is_some().then_some(self),
            hosts: Some(self),
            journal: self.journal_name().is_some().then_some(self),
            library: config.client.in_node.then_some(self),
            membership: self.speaks("members").then_some(self),
            operator: (!config.actions.is_empty()).then_some(&*self.operator),
            probes: Some(self),
            reconfiguration: Some(self),
            remarks: Some(self),
            saved_files: Some(self),
            suite: Some(&*self.suite),
            supervision: Some(self),
            ..Protocols::default()
        }
    }
}

impl Cluster {
    fn journal_name(&self) -> Option<&str> {
        let settings = &self.commands.config.client.settings;
        settings.get("journal")?.as_str()
    }
}

impl BulkLoad for Cluster {
    fn load(&self, node: NodeId, data: DataSet) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let table = self.commands.config.preload.as_ref();
            let table = table.ok_or("the system file has no table [preload]")?;
            table.run(&self.commands, node, data).await
        })
    }
}

impl Hosts for Cluster {
    fn host_name(&self, node: NodeId) -> Option<String> {
        self.commands.host_name(node)
    }

    fn storage(&self, node: NodeId) -> Option<Storage> {
        self.commands.storage(node)
    }

    fn node_setup(&self, node: NodeId) -> NodeSetup {
        self.commands.node_setup(node)
    }

    fn prepare_networks(&self, links: &Links) -> io::Result<()> {
        self.commands.prepare_networks(links)
    }

    fn put_clients_into(&self, network: Option<Arc<OwnedFd>>) {
        let _ = self.network.set(network);
    }
}

impl Journal for Cluster {
    fn read(&self) -> BoxFuture<'_, Result<Vec<i64>, String>> {
        Box::pin(async move {
            let name = self.journal_name();
            self.read_journal(name.ok_or("the system file names no journal")?)
                .await
        })
    }
}

impl Library for Cluster {
    fn is_embedded_in(&self, node: NodeId) -> bool {
        self.commands.config.client.in_node && self.has_clients(node)
    }

    fn first_input(&self, node: NodeId, program: Option<&str>) -> Option<String> {
        if !self.is_embedded_in(node) || program != self.commands.described(node).tested() {
            return None;
        }

        // The probes' greeting has the placeholders as the node sees them.
        let greeting = protocol::Greeting {
            value_size: self.load.value_size,
            ..self.greeting(node, self.limits.operation(), false, true)
        };
        Some(greeting.to_json().to_string())
    }

    fn pipes(
        &self,
        node: NodeId,
        program: Option<&str>,
        log: &Path,
    ) -> io::Result<Option<Arc<Pipes>>> {
        let Some(greeting) = self.first_input(node, program) else {
            return Ok(None);
        };
        let pipes = self.probes[&node].endpoint.connect(&greeting, log)?;
        Ok(Some(Arc::new(pipes)))
    }
}

impl Membership for Cluster {
    fn members(&self, node: NodeId) -> BoxFuture<'_, Option<Members>> {
        Box::pin(async move {
            let probe = self.probes.get(&node)?;
            let mut slot = probe.for_members.lock().await;
            let Connection::Program(program) = slot.get_or_insert_with(|| self.prober(node)) else {
                return None;
            };
            messages::members(&program.ask(&protocol::Request::Members).await.ok()?)
        })
    }
}

impl Probes for Cluster {
    fn reports_of(&self, node: NodeId) -> Reports {
        if !self.knows_roles(node) {
            return Reports::Nothing;
        }
        self.with_roles(node, |roles| roles.reports)
            .unwrap_or(Reports::Leader)
    }

    fn witness(&self, node: NodeId) -> Witness {
        self.best_witness(node)
    }

    fn reads_everywhere(&self) -> bool {
        self.reports_of(NodeId(1)) == Reports::Log && !self.is_served_by_leader()
    }

    fn waits_for(&self, node: NodeId) -> String {
        let probe = self.probes.get(&node);
        match probe.and_then(|probe| lock(&probe.step).clone()) {
            Some(step) => step.to_string(),
            None => "the first answer to a probe".into(),
        }
    }

    fn refusal(&self, node: NodeId) -> Option<String> {
        let step = lock(&self.probes.get(&node)?.step);
        step.as_ref()?.refusal().map(String::from)
    }

    fn forget_readiness(&self) {
        for probe in self.probes.values() {
            probe.is_ready.store(false, Relaxed);
        }
    }
}

impl Reconfiguration for Cluster {
    fn use_binary(&self, node: NodeId, binary: Option<&Path>, data: &Path) -> io::Result<()> {
        self.commands.use_binary(node, binary, data)
    }

    fn redraw(&self, node: NodeId) -> Vec<String> {
        let commands = &self.commands;
        commands.redraw.restart(node);

        let reaches_node = |value: &String| commands.is_tested(node) || !value.starts_with('-');
        commands.redraw.values(node).filter(reaches_node).collect()
    }
}

impl Remarks for Cluster {
    fn not_tested(&self) -> Vec<NotTested> {
        let of_disks = self.hosts().map(|hosts| hosts.disks().not_tested());
        [
            of_disks.unwrap_or_default(),
            lock(&self.remarks).not_tested(),
        ]
        .concat()
    }

    fn held_messages(&self) -> Option<u64> {
        lock(&self.remarks).held_messages
    }
}

impl SavedFiles for Cluster {
    fn data_path(&self, node: NodeId) -> Option<String> {
        let mut path = self.commands.value("data", node, node)?;
        // The disk of `ordeal crash` also has `$HOME` and `$TMPDIR`.
        if self.commands.config.crash.is_some() {
            path = format!("{path}/{}", records::run::calls::DATA);
        }
        self.commands.image(node).is_none().then_some(path)
    }

    fn are_portable(&self) -> bool {
        let Commands {
            addresses, config, ..
        } = &*self.commands;

        // Only packets give each run the same addresses. A cluster with repairs may need one after a stop of all nodes.
        addresses.way() == LinkBackend::Packets
            && config.actions.values().all(|action| action.when.is_none())
            && matches!(&config.services[..], [only] if only.image.is_none())
            && self.commands.shared().is_none()
    }

    fn skip_setup(&self) {
        self.skips_setup.store(true, Relaxed);
    }

    fn has_setup(&self) -> bool {
        !self.commands.config.cluster.setup.is_empty()
    }

    fn host_names(&self) -> String {
        advertised::direct_lines(&self.commands.addresses) + &self.commands.hosts()
    }

    fn requests(&self, node: NodeId, operations: &[Op]) -> Vec<Exchange> {
        self.exchanges(node, operations)
    }

    fn status_request(&self, node: NodeId) -> Option<Exchange> {
        let request = serde_json::json!({ "id": 1, "f": "status" });
        let can_ask = self.speaks("status") && self.has_clients(node);
        self.with_client(node, vec![request.to_string()], false)
            .filter(|_| can_ask)
    }

    fn readiness(&self, node: NodeId) -> Vec<Exchange> {
        self.exchanges_for_readiness(node)
    }
}

impl Supervision for Cluster {
    fn supervise(&self, hosts: Arc<cluster::Cluster>) -> BoxFuture<'static, ()> {
        let cluster = self.clone();
        let _ = self.hosts.set(Arc::downgrade(&hosts));

        Box::pin(async move {
            let nodes = hosts.nodes();
            let groups = hosts.addresses().layout().groups();

            let mut after_starts = Vec::new();
            let mut hooks = Vec::new();
            let mut starts = Vec::new();
            for node in nodes {
                after_starts.push(cluster.run_after_starts(&hosts, node));
                hooks.push(cluster.run_hooks(&hosts, node));
                if cluster.node_profile(node).lifecycle.waits {
                    starts.push(cluster.start_in_turn(&hosts, node));
                }
            }
            let setups: Vec<_> = groups
                .iter()
                .map(|group| cluster.set_up(&hosts, &group.nodes))
                .collect();

            if let Err(problem) = tokio::try_join!(
                async { Ok(join_all(after_starts).await) },
                try_join_all(starts),
                try_join_all(setups),
                try_join_all(hooks)
            ) {
                let _ = cluster.failed_start.set(problem);
            }
        })
    }

    fn obstacle(&self) -> Option<String> {
        if let Some(problem) = self.failed_start.get() {
            return Some(problem.clone());
        }
        let mistake = lock(&self.mistake);
        let (_, text) = mistake
            .as_ref()
            .filter(|(since, _)| since.elapsed() > PATIENCE)?;
        Some(text.clone())
    }

    fn has_failed_hook(&self) -> bool {
        self.probes
            .values()
            .any(|probe| probe.starts.has_failed_hook.load(Relaxed))
    }
}
