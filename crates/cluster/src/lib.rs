//! Cluster of one run: processes, links and preloaded libraries, and what the harness knows about
//! each node.
//!
//! A module imports only from the modules above it in this table. `harness/tests/tidy/order.rs` enforces that order, so add
//! each new module there.
//!
//! | module | what it holds |
//! |---|---|
//! | `os` | the machine, the environment of programs, orphans of earlier runs, and the common beat of tasks that poll |
//! | `tools` | the commands that a run calls beside its nodes, and their output |
//! | `network` | the addresses and directories of a run, and its name server |
//! | `sdk` | collects the assertions of Antithesis's SDKs |
//! | `deployment` | what a database must offer: the trait `Deployment`, its optional protocols, and their plain data |
//! | `nodes` | processes, clocks and links of the running nodes |
//! | `disks` | mounts the nodes' disks, cuts their power, and keeps what a crash did to the files. The submodule `recording` records the disks in one order with the history |
//! | `diagnosis` | crashes and hangs, with their causes from logs and stacks |
//! | `health` | monitors, the healthy core, the wait for recovery, and the hold of a failed cluster for `--shell-on-failure` |
//! | `members` | leaders, changes of the voters, and other operator actions |
//! | `copies` | creates a cluster on a backup or on the files of a crash state |
//!
//! The modules from `deployment` on add methods to [`Cluster`], or to its parts such as `ProcessControl`.
//!
//! # Design
//!
//! - **Nodes write directly to their log files.** A pipe to the harness could block a node, or lose the node's last lines. To
//!   timestamp the lines, the harness records each log's length when the kernel announces a write. The middle of a long log
//!   becomes a hole in the file, so that no offset moves during the run.
//! - **Commands write to pipes.** `tools` searches their output by the rule for logs. If a command works on a node's files,
//!   `tools` ends it at that node's power loss.
//! - **The cause of a crash is quoted from the log while the run goes on.** So a better rule in `log-search` does not reach
//!   stored runs.
//! - **Tasks that poll wait with `os::beat::tick`,** so that they wake together.
//! - **A run starts nodes, clients and the user's commands through `RunAddresses::command`,** which keeps the user's environment
//!   variables out of them. `harness/tests/tidy` lists the files that start other programs, such as cargo or another `ordeal`.

#![allow(missing_docs, reason = "only the harness uses this crate")]

pub mod copies;
pub mod deployment;
mod diagnosis;
pub mod disks;
pub mod health;
pub mod members;
pub mod network;
pub mod nodes;
pub mod os;
pub mod sdk;
pub mod tools;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use sandbox::links::Links;
use sandbox::process::{Limit, ProcessTree, Surroundings};
use sandbox::shim::{Library, Shim};
use tokio::net::TcpStream;
use tracing::debug;

use crate::deployment::programs::Program;
use crate::deployment::{Deployment, Profile};
use crate::diagnosis::log_marks::LogMarks;
use crate::disks::Disks;
use crate::health::behaviour::Behaviour;
use crate::health::serving::Serving;
use crate::members::leaders::Role;
use crate::network::addresses::RunAddresses;
use crate::nodes::programs::Processes;
use crate::sdk::{Calm, Sdk};
use records::node::{CLIENTS, NodeId};
use records::plan::layout::Group;

use console::exit::{self, Error};
use records::run::observation::{Harm, NodeStatus, Observation};
use records::{Lines, cannot_write};
use stdx::clock::nanos;
use stdx::sync::lock;

pub use crate::diagnosis::crashes::Crash;
pub use crate::nodes::processes::Tally;

/// Owner id with which a database's supervisor holds nodes down. Injected faults use ids from 0, so
/// they never have this one.
///
/// The supervisor is no fault. Healing all faults therefore does not start nodes that it holds
/// down.
pub const SUPERVISOR: u64 = u64::MAX;

/// Running cluster, with everything that faults act on.
pub struct Cluster {
    began: Instant,
    addresses: Arc<RunAddresses>,
    deployment: Arc<dyn Deployment>,
    profile: Profile,
    programs: BTreeMap<NodeId, Vec<Program>>,
    /// Programs at which faults aim, by id of the injected fault. All others act on whole nodes.
    aims: Mutex<BTreeMap<u64, Program>>,
    library: Library,
    links: Arc<Links>,
    /// Proxy of the HTTP ports, or the reason why there is none.
    http_proxy: Result<http_proxy::Proxy, String>,
    /// Calls of the user's commands, each with its node.
    guests: Arc<nodes::guests::Guests>,
    members: BTreeMap<NodeId, Mutex<Member>>,
    disks: Disks,
    shims: BTreeMap<NodeId, Shim>,
    clocks: nodes::clocks::Clocks,
    tracing: diagnosis::stacks::Tracing,
    observations: Arc<Lines>,
    /// Ends of nodes that the harness did not cause, in their order.
    crashes: Mutex<Vec<Crash>>,
    /// Marks in the logs of each node that has started.
    log_marks: Mutex<BTreeMap<NodeId, BTreeMap<PathBuf, LogMarks>>>,
    long_logs: Mutex<diagnosis::long_logs::LongLogs>,
    /// True if crashed nodes start again.
    restarts: bool,

    /// Answers of nodes that should have been silent, by id of the injected fault.
    unsilenced: Mutex<BTreeMap<u64, nodes::silence::Answers>>,
    /// Harms that are on record, by id of the injected fault.
    harms: Mutex<BTreeSet<(u64, NodeId, Harm)>>,
    blocks: Mutex<nodes::harms::Blocks>,
    /// True once the cluster has been ready.
    was_ready: AtomicBool,
    /// True if no node may start any more.
    is_over: AtomicBool,
    hold: health::hold::Hold,
    /// What operator actions have left to do.
    pending: members::actions::Pending,
    behaviour: Arc<Behaviour>,
    /// `None` for built-in databases, which have no assertions.
    sdk: Option<Arc<Sdk>>,
    calm: Calm,
    serving: Serving,
    /// Wakes the monitors before their next turn.
    status_wanted: tokio::sync::Notify,
    cores: health::cores::Cores,
    voters: Mutex<members::voters::Knowledge>,
    recording: OnceLock<disks::recording::DiskRecording>,
}

/// Declares the parts of a cluster. Each offers only its own methods, so a function that takes one acts on no other.
macro_rules! parts {
    ($(#[$about:meta] $name:ident: $part:ident,)*) => {$(
        #[$about]
        #[derive(Clone, Copy)]
        pub struct $part<'a>(&'a Cluster);

        impl Cluster {
            #[$about]
            pub fn $name(&self) -> $part<'_> {
                $part(self)
            }
        }
    )*};
}

parts! {
    /// Links between the nodes: their rules and their traffic.
    links: LinkControl,
    /// Disks and files of the nodes.
    disks: DiskControl,
    /// Processes of the nodes: their starts, ends, pauses and limits.
    processes: ProcessControl,
    /// Roles that the nodes report, and changes of the voters.
    members: MemberControl,
    /// Operator actions of the system file.
    actions: ActionControl,
    /// Crashes of nodes, and the causes that their logs give.
    diagnosis: Diagnosis,
}

/// State of one node, as the harness knows it.
#[derive(Default)]
struct Member {
    process: Option<Processes>,

    /// True if there is no new end of the process to report: the harness ended it, or its end is on record.
    down_on_purpose: bool,
    /// Error of a kill that the node has outlived.
    failed_kill: Option<String>,
    /// True if it has done its job and ended. Nothing starts it again.
    has_completed: bool,
    /// Time of an end that was no crash, and after which its restart policy starts it again.
    rests_since: Option<Instant>,
    /// Owners that want the node down, such as injected faults. The node may start only if there
    /// are none.
    down_by: BTreeSet<u64>,
    /// Injected faults that may cause the node to end. Such an end is not a failure of the node.
    may_end_by: BTreeSet<u64>,
    /// Owners that pause the node. Those that pause all its programs have the time at which they began.
    paused: BTreeMap<u64, Option<Instant>>,
    /// Flags that are added to the node's command when it starts.
    flags: Vec<String>,
    /// Lookout for a program that the node must run, until it was seen.
    expected: Option<Arc<sandbox::process::Lookout>>,
    tally: Tally,
    /// Time of its last start.
    started: Option<Instant>,
    /// The same, until it has answered.
    starting: Option<Instant>,
    down_since: Option<Instant>,
    stopped_since: Option<Instant>,
    status: Option<(Instant, NodeStatus)>,
    /// Role and term, from the node's log or its status, whichever came last.
    role: Option<Role>,
}

impl Member {
    /// Returns the node's processes if any is alive. They may be paused.
    fn running(&self) -> Option<&Processes> {
        (self.process.as_ref()).filter(|process| process.end().is_none())
    }

    fn trees(&self) -> impl Iterator<Item = &ProcessTree> {
        self.process.iter().flat_map(Processes::trees)
    }

    fn is_running(&self) -> bool {
        self.running().is_some()
    }

    /// Records that the node is now down because of a fault.
    fn went_down(&mut self) {
        self.down_on_purpose = true;
        self.status = None;
        self.role = None;
        self.tally.ends += 1;
        self.down_since.get_or_insert_with(Instant::now);
        self.goes_on();
    }

    /// Records that the node is no longer paused.
    fn goes_on(&mut self) {
        self.paused.clear();
        if let Some(since) = self.stopped_since.take() {
            self.tally.stopped_ns += nanos(since.elapsed());
        }
    }
}

impl Cluster {
    /// Starts the links, but no node yet.
    ///
    /// # Errors
    /// An address is in use, or the files that control the preloaded libraries cannot be created.
    pub fn new(
        addresses: Arc<RunAddresses>,
        deployment: Arc<dyn Deployment>,
        shim: &Path,
        disks: Disks,
        observations: Arc<Lines>,
    ) -> Result<Cluster, Error> {
        let disks = disks.with_containers(&addresses, deployment.as_ref())?;
        let links = nodes::links::start(&addresses, deployment.as_ref())?;
        if let Some(hosts) = deployment.protocols().hosts {
            hosts.prepare_networks(&links).map_err(|error| {
                Error::new(
                    exit::UNAVAILABLE,
                    format!("cannot set up the networks of the containers: {error}"),
                )
            })?;
        }
        Cluster::on_links(
            Arc::new(links),
            addresses,
            deployment,
            shim,
            disks,
            observations,
        )
    }

    /// Creates a cluster on links that have started. The nodes of any earlier cluster on them must have ended for good.
    fn on_links(
        links: Arc<Links>,
        addresses: Arc<RunAddresses>,
        deployment: Arc<dyn Deployment>,
        shim: &Path,
        disks: Disks,
        observations: Arc<Lines>,
    ) -> Result<Cluster, Error> {
        if let Some(hosts) = deployment.protocols().hosts {
            hosts.put_clients_into(links.namespace(CLIENTS.0));
        }
        let library =
            Library::at(shim).map_err(|error| Error::new(exit::MISSING, error.to_string()))?;
        let (mut members, mut shims) = (BTreeMap::new(), BTreeMap::new());
        for node in addresses.nodes() {
            let path = addresses.folder().join(format!("nodes/{node}.shim"));
            let data = addresses.node_folder(node);
            std::fs::create_dir_all(&data).map_err(|error| cannot_write(&data, &error))?;
            let shim = Shim::create(&path, &data).map_err(|error| cannot_write(&path, &error))?;
            shims.insert(node, shim);
            members.insert(node, Mutex::default());
        }
        Ok(Cluster {
            began: Instant::now(),
            programs: (addresses.nodes())
                .map(|node| (node, deployment.node_profile(node).programs))
                .collect(),
            addresses,
            aims: Mutex::default(),
            profile: deployment.profile(),
            deployment,
            library,
            links,
            http_proxy: Err("the run has no proxy for requests".into()),
            guests: Arc::default(),
            members,
            disks,
            observations,
            crashes: Mutex::default(),
            long_logs: Mutex::default(),
            log_marks: Mutex::default(),
            restarts: false,

            clocks: Default::default(),
            tracing: Default::default(),
            shims,
            unsilenced: Mutex::default(),
            harms: Mutex::default(),
            blocks: Mutex::default(),
            was_ready: AtomicBool::new(false),
            is_over: AtomicBool::new(false),
            hold: Default::default(),
            pending: members::actions::Pending::default(),
            behaviour: Arc::default(),
            sdk: None,
            calm: Calm::default(),
            serving: Serving::default(),
            status_wanted: Default::default(),
            cores: Default::default(),
            voters: Mutex::default(),
            recording: OnceLock::new(),
        })
    }

    /// Returns the service of the cluster.
    pub fn serving(&self) -> &Serving {
        &self.serving
    }

    /// Lets crashed nodes start again after a moment, as a service manager does. Otherwise they stay down, because
    /// their files are evidence.
    pub fn with_restarts(mut self, restarts: bool) -> Cluster {
        self.restarts = restarts;
        self
    }

    fn member(&self, node: NodeId) -> MutexGuard<'_, Member> {
        let member = self
            .members
            .get(&node)
            .expect("faults and clients only name nodes of the cluster");
        lock(member)
    }

    /// Collects the assertions of all programs that start from now on.
    pub fn with_sdk(mut self, sdk: Option<Arc<Sdk>>) -> Cluster {
        self.sdk = sdk.inspect(|sdk| sdk.collect(self.began, self.calm.clone()));
        self
    }

    /// Returns the collector of assertions, if the run has one.
    pub fn sdk(&self) -> Option<&Arc<Sdk>> {
        self.sdk.as_ref()
    }

    /// Returns the gate that holds faults back during a calm.
    pub fn calm(&self) -> &Calm {
        &self.calm
    }

    /// Returns the start of the run. All times count from there.
    pub fn began(&self) -> Instant {
        self.began
    }

    /// Returns the time since the run began, in nanoseconds. It stops when the cluster is held.
    pub fn now_ns(&self) -> u64 {
        let stopped_ns = self.hold.since_ns.get().copied();
        stopped_ns.unwrap_or_else(|| nanos(self.began.elapsed()))
    }

    /// Returns the addresses and folders of the run.
    pub fn addresses(&self) -> &RunAddresses {
        &self.addresses
    }

    /// Returns the interface to the database under test.
    pub fn deployment(&self) -> &Arc<dyn Deployment> {
        &self.deployment
    }

    /// Returns the names of all nodes.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.addresses.nodes().collect()
    }

    /// Returns the number of nodes.
    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// Returns the groups of services, without the nodes that have done their job.
    pub fn groups(&self) -> Vec<Group> {
        let mut groups = self.addresses.layout().groups();
        groups.retain_mut(|group| {
            group
                .nodes
                .retain(|node| !self.processes().has_completed(*node));
            !group.nodes.is_empty()
        });
        groups
    }

    /// Returns the network and the name that a process has on the host of a node.
    pub fn host(&self, node: NodeId) -> Surroundings {
        Surroundings {
            network: self.links.namespace(node.0),
            host_name: self
                .protocols()
                .hosts
                .and_then(|hosts| hosts.host_name(node)),
            ..Surroundings::default()
        }
    }

    /// Connects to an address from the node's network namespace.
    ///
    /// # Errors
    /// The connection is refused, or takes longer than `timeout`.
    pub async fn dial_as(
        self: &Arc<Cluster>,
        node: NodeId,
        address: SocketAddr,
        timeout: Duration,
    ) -> io::Result<TcpStream> {
        let cluster = self.clone();
        let dial = move || std::net::TcpStream::connect_timeout(&address, timeout);
        let dialling = move || cluster.links().in_network_of(node, dial);
        let stream = tokio::task::spawn_blocking(dialling)
            .await
            .map_err(io::Error::other)??;
        stream.set_nonblocking(true)?;
        TcpStream::from_std(stream)
    }

    /// Heals everything that faults may have changed: links, disks, clocks, and paused or dead
    /// processes.
    pub fn heal_all(&self) {
        self.links.heal_all();
        self.disks().heal();
        self.clocks.heal();
        for node in self.nodes() {
            self.disks().shim(node).heal();

            {
                let mut member = self.member(node);
                self.processes().notice_end(node, &mut member);
                member.down_by.retain(|owner| *owner == SUPERVISOR);
                for &owner in member
                    .may_end_by
                    .iter()
                    .filter(|owner| **owner != SUPERVISOR)
                {
                    self.addresses.tools().set_impaired(owner, node, false);
                }
                member.may_end_by.retain(|owner| *owner == SUPERVISOR);
                member.flags.clear();
                member.goes_on();
                for tree in member.trees() {
                    // Ignore errors here. If a node cannot be healed or started, the wait for
                    // recovery reports it.
                    let _ = tree.unlimit(Limit::Memory);
                    let _ = tree.unlimit(Limit::Files);
                    tree.resume_all();
                }
            }
            let _ = self.processes().start(node);
        }
    }

    /// Writes an observation to `observations.jsonl`.
    pub fn observe(&self, observation: &Observation) {
        self.observations.append(observation);
    }

    fn happened(&self, node: NodeId, event: &str, detail: Option<String>) {
        debug!("{node} {event} {}", detail.as_deref().unwrap_or_default());
        let (time_ns, node, event) = (self.now_ns(), node.to_string(), event.into());
        self.observe(&Observation::Process {
            time_ns,
            node,
            event,
            detail,
        });
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.processes().end();
    }
}
