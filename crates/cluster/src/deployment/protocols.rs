//! The optional parts of a deployment, each a small trait.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use sandbox::links::Links;
use sandbox::process::Pipes;
use workloads::Op;

use super::BoxFuture;
use crate::Cluster;
use crate::deployment::actions::Operator;
use crate::deployment::backups::Backups;
use crate::deployment::storage::Storage;
use crate::deployment::suite::Suite;
use crate::deployment::white_box::WhiteBox;
use records::node::NodeId;
use records::result::account::NodeSetup;
use records::result::not_tested::NotTested;
use records::run::old_data::DataSet;
use records::run::run_end::AppliedLog;

/// The protocols that a deployment implements. No flag repeats this: code that needs one looks for it here.
#[derive(Clone, Copy, Default)]
pub struct Protocols<'a> {
    pub administration: Option<&'a dyn Administration>,
    pub applied_logs: Option<&'a dyn AppliedLogs>,
    pub backups: Option<&'a dyn Backups>,
    pub bulk_load: Option<&'a dyn BulkLoad>,
    pub hosts: Option<&'a dyn Hosts>,
    pub journal: Option<&'a dyn Journal>,
    pub library: Option<&'a dyn Library>,
    pub membership: Option<&'a dyn Membership>,
    pub operator: Option<&'a dyn Operator>,
    pub probes: Option<&'a dyn Probes>,
    pub reconfiguration: Option<&'a dyn Reconfiguration>,
    pub remarks: Option<&'a dyn Remarks>,
    pub saved_files: Option<&'a dyn SavedFiles>,
    pub suite: Option<&'a dyn Suite>,
    pub supervision: Option<&'a dyn Supervision>,
    pub white_box: Option<&'static dyn WhiteBox>,
}

/// The harness can change the members and the leader through the database's own API, without operator actions.
pub trait Administration: Sync {
    /// Asks a node, which should be the leader, to change the members. The change is complete when this returns without an
    /// error.
    ///
    /// # Errors
    /// The node refused the change, or its outcome is unknown. The text has the reason.
    fn change_members<'a>(
        &'a self,
        node: NodeId,
        change: &'a Change,
    ) -> BoxFuture<'a, Result<(), String>>;

    /// Asks the leader to hand over to another node, which then leads soon.
    ///
    /// # Errors
    /// The leader refused.
    fn hand_over(&self, leader: NodeId, to: NodeId) -> BoxFuture<'_, Result<(), String>>;
}

/// Nodes name the entries of their log.
pub trait AppliedLogs: Sync {
    /// Asks a node which entries it has applied. `None` if it did not reply in time.
    fn applied_log(&self, node: NodeId) -> BoxFuture<'_, Option<AppliedLog>>;
}

/// A command loads old data, so that clients need not write it.
pub trait BulkLoad: Sync {
    /// Loads the data at a node.
    fn load(&self, node: NodeId, data: DataSet) -> BoxFuture<'_, Result<(), String>>;
}

/// Nodes and client programs need more of their hosts than an address.
pub trait Hosts: Sync {
    /// Returns the host name of a node. `None` is that of the machine.
    fn host_name(&self, node: NodeId) -> Option<String>;

    /// Returns the places that a node can write, if it is a container.
    fn storage(&self, node: NodeId) -> Option<Storage>;

    /// Describes how a node starts, for readers who do not have Ordeal.
    fn node_setup(&self, node: NodeId) -> NodeSetup;

    /// Adds what the nodes expect in their networks, before any of them starts.
    ///
    /// # Errors
    /// The kernel refuses.
    fn prepare_networks(&self, links: &Links) -> io::Result<()>;

    /// Receives the network in which client programs must run, so that faults reach them. `None` is the harness's own one.
    fn put_clients_into(&self, network: Option<Arc<OwnedFd>>);
}

/// The database keeps all values that clients ever wrote.
pub trait Journal: Sync {
    /// Reads the values that it still has.
    fn read(&self) -> BoxFuture<'_, Result<Vec<i64>, String>>;
}

/// Programs of nodes embed a library, and answer requests on their standard streams.
pub trait Library: Sync {
    /// Returns true if a node has such a program.
    fn is_embedded_in(&self, node: NodeId) -> bool;

    /// Returns the line that a program reads before it opens its data. `None` if it is no such program.
    fn first_input(&self, node: NodeId, program: Option<&str>) -> Option<String>;

    /// Returns the standard streams for a new start of such a program. Output that is no answer goes to `log`.
    ///
    /// # Errors
    /// The machine has no further descriptors or threads.
    fn pipes(
        &self,
        node: NodeId,
        program: Option<&str>,
        log: &Path,
    ) -> io::Result<Option<Arc<Pipes>>>;
}

/// Nodes list the members of the cluster.
pub trait Membership: Sync {
    /// Asks a node for the members. `None` if it did not reply in time.
    fn members(&self, node: NodeId) -> BoxFuture<'_, Option<Members>>;
}

/// Probes of unequal strength make up the statuses. Without this, each node answers clients, and reports its role and log.
pub trait Probes: Sync {
    /// Returns which facts the nodes in the group of a node report about themselves.
    fn reports_of(&self, node: NodeId) -> Reports;

    /// Returns who can show that a node serves.
    fn witness(&self, node: NodeId) -> Witness;

    /// Returns true if every node of a recovered cluster must answer reads.
    fn reads_everywhere(&self) -> bool;

    /// Names the step of its start that a node without a status has not passed, with the last error. The text follows the
    /// words "waits for".
    fn waits_for(&self, node: NodeId) -> String;

    /// Returns the error with which a node without a status has answered its last probe. `None` if it has not answered.
    fn refusal(&self, node: NodeId) -> Option<String>;

    /// Lets the next status of each node depend on its health check again. Otherwise one success lasts until a restart.
    fn forget_readiness(&self);
}

/// A node can start again with another program or other settings.
pub trait Reconfiguration: Sync {
    /// Lets a node, which has ended, start with another program from now on. `None` is its first program, and `data` is its
    /// directory.
    ///
    /// # Errors
    /// A file that names the program cannot be written.
    fn use_binary(&self, node: NodeId, binary: Option<&Path>, data: &Path) -> io::Result<()>;

    /// Draws the values of `--vary-at-restart` for a restart of a node. Returns them as `NAME=VALUE`.
    fn redraw(&self, _node: NodeId) -> Vec<String> {
        Vec::new()
    }
}

/// The deployment learns facts during the run that are in no reply.
pub trait Remarks: Sync {
    /// Returns what this way to run the database keeps from being tested, such as data that no disk fault reaches.
    fn not_tested(&self) -> Vec<NotTested>;

    /// Returns the number of messages that the queue still had when it last delivered none. `None` if clients do not say.
    fn held_messages(&self) -> Option<u64>;
}

/// Nodes can start on files that other nodes have left.
pub trait SavedFiles: Sync {
    /// Returns the path at which a node's programs find its data. `None` unless plain commands start them.
    fn data_path(&self, node: NodeId) -> Option<String>;

    /// Returns true if the cluster of another run is likely to start on a copy of the data directories.
    fn are_portable(&self) -> bool;

    /// Leaves out the setup of the cluster, because its nodes begin with such files.
    fn skip_setup(&self);

    /// Returns true if that setup has commands, for which a new node may rightly wait.
    fn has_setup(&self) -> bool;

    /// Returns lines of `/etc/hosts` with which the nodes reach each other directly.
    fn host_names(&self) -> String {
        String::new()
    }

    /// Returns the means by which a script sends these operations to a node. Empty if a script has none.
    fn requests(&self, _node: NodeId, _operations: &[Op]) -> Vec<Exchange> {
        Vec::new()
    }

    /// Returns the same for the verb `status`.
    fn status_request(&self, _node: NodeId) -> Option<Exchange> {
        None
    }

    /// Returns the same for a test that succeeds once the node serves.
    fn readiness(&self, _node: NodeId) -> Vec<Exchange> {
        Vec::new()
    }
}

/// A client that works without the harness, and its requests.
pub struct Exchange {
    /// `None` if the node's own program takes the requests.
    pub command: Option<Command>,
    /// Lines for the standard input. Those of a client program begin with the handshake.
    pub input: Vec<String>,
}

/// A task runs beside the nodes, such as their setup or a failover manager.
pub trait Supervision: Sync {
    /// Returns that task.
    fn supervise(&self, cluster: Arc<Cluster>) -> BoxFuture<'static, ()>;

    /// Explains why the cluster can never become ready. `None` if it still may.
    fn obstacle(&self) -> Option<String> {
        None
    }

    /// Returns true if a command that prepares a node has failed. The nodes' logs then have nothing to add.
    fn has_failed_hook(&self) -> bool {
        false
    }

    /// Receives the news that only final reads follow.
    fn on_writes_finished(&self) {}
}

/// The best sign that a node serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Witness {
    /// It answers requests of the harness.
    Client,
    /// Its health check passes.
    HealthCheck,
    /// It accepts connections.
    Port,
    /// The user's commands run on it, and it need not be a server at all.
    Commands,
    /// There is none: the harness sees only that its process runs.
    Nobody,
}

impl Witness {
    /// Returns true if a status of the node means that it has answered somebody.
    pub fn asks(self) -> bool {
        !matches!(self, Witness::Commands | Witness::Nobody)
    }
}

/// Facts that nodes report about themselves, the fewest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reports {
    /// Nothing: the harness only knows whether they answer.
    Nothing,
    /// The leading node.
    Leader,
    /// The leading node, and the position of each node's log.
    Position,
    /// The leading node, the leader that each other node follows, and the length of all logs.
    Log,
}

/// Change of the cluster's members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds a node that receives the data but does not vote.
    Add(NodeId),
    /// Lets an added node vote.
    Promote(NodeId),
    /// Takes the vote from a node. It still receives the data.
    Demote(NodeId),
    /// Removes a node from the cluster.
    Remove(NodeId),
    /// Makes these nodes the only voters and removes all others.
    Voters(Vec<NodeId>),
}

/// Members of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// Nodes that vote.
    pub voters: BTreeSet<NodeId>,
    /// Nodes that receive the data but do not vote.
    pub learners: BTreeSet<NodeId>,
    /// True if this membership is committed and no change is in progress.
    pub settled: bool,
    /// The database's own names of the members, if it has any. A node that joins again gets a new one.
    pub ids: BTreeMap<NodeId, String>,
}
