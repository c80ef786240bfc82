//! Interface between a run and the database under test: how nodes start, and how clients and faults
//! reach them.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::pin::Pin;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use sandbox::links::Links;
use sandbox::process::Pipes;
use workloads::{Op, Reply};

use crate::actions::Operator;
use crate::backups::Backups;
use crate::coverage::CodePatterns;
use crate::log_search::Patterns;
use crate::programs::Program;
use crate::storage::Storage;
use crate::suite::Suite;
use crate::white_box::WhiteBox;
use crate::{Cluster, recovery};
use records::account::NodeSetup;
use records::node::NodeId;
use records::not_tested::NotTested;
use records::observation::NodeStatus;
use records::old_data::DataSet;
use records::run_end::AppliedLog;
use util::exit::RunVerdict;

/// Boxed future, as a method of a trait object can return it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Reason why an operation got no usable reply, and what that means for its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The operation did not happen and never will.
    Definite(String),
    /// The operation may have happened, or may still happen.
    Indefinite(String),
}

/// Database under test in one run: it starts nodes and creates clients.
pub trait Deployment: Send + Sync {
    /// Returns the command that starts a node, for the first start and after each kill.
    fn command(&self, node: NodeId) -> Command;
    /// Returns the address at which a link reaches the node, if it differs from the node's peer
    /// address.
    fn peer(&self, _node: NodeId) -> Option<SocketAddr> {
        None
    }
    /// Returns true if the nodes can load the library that makes their files fail.
    fn preloads(&self) -> bool {
        false
    }
    /// Returns the programs of a node.
    fn programs(&self, _node: NodeId) -> Vec<Program> {
        vec![Program::only(false)]
    }
    /// Returns when a node starts, and what its end means.
    fn lifecycle(&self, _node: NodeId) -> Lifecycle {
        Lifecycle::default()
    }
    /// Returns the places that a node can write, if it is a container.
    fn storage(&self, _node: NodeId) -> Option<Storage> {
        None
    }
    /// Returns the path at which a node's programs find its data. `None` unless plain commands start them.
    fn data_path(&self, _node: NodeId) -> Option<String> {
        None
    }
    /// Returns the host name of a node. `None` is that of the machine.
    fn host_name(&self, _node: NodeId) -> Option<String> {
        None
    }
    /// Returns the command that starts one of these programs, with flags that a fault adds.
    fn command_of(&self, node: NodeId, _program: Option<&str>, flags: &[String]) -> Command {
        let mut command = self.command(node);
        command.args(flags);
        command
    }
    /// Returns true if the node's program answers requests on its standard streams. The code under test may then be in any
    /// of its libraries.
    fn embeds_library(&self, _node: NodeId) -> bool {
        false
    }
    /// Returns the line that such a program reads before it opens its data.
    fn first_input(&self, _node: NodeId, _program: Option<&str>) -> Option<String> {
        None
    }
    /// Returns the standard streams for a new start of such a program. Output that is no answer goes to `log`.
    ///
    /// # Errors
    /// The machine has no further descriptors or threads.
    fn pipes(
        &self,
        _node: NodeId,
        _program: Option<&str>,
        _log: &Path,
    ) -> std::io::Result<Option<Arc<Pipes>>> {
        Ok(None)
    }
    /// Draws the values of `--vary-at-restart` for a restart of a node. Returns them as `NAME=VALUE`.
    fn redraw(&self, _node: NodeId) -> Vec<String> {
        Vec::new()
    }
    /// Describes how a node starts, for readers who do not have Ordeal.
    fn node_setup(&self, node: NodeId) -> NodeSetup {
        let command = self.command(node);
        let words = [command.get_program()]
            .into_iter()
            .chain(command.get_args());

        NodeSetup {
            node: node.to_string(),
            commands: vec![NodeSetup::command(words)],
            ..NodeSetup::default()
        }
    }
    /// Returns true if every node of a recovered cluster must answer reads.
    fn reads_everywhere(&self) -> bool {
        true
    }
    /// Receives the network in which client programs must run, so that faults reach them. `None` is
    /// the harness's own one.
    fn put_clients_into(&self, _network: Option<Arc<OwnedFd>>) {}
    /// Adds what the nodes expect in their networks, before any of them starts.
    ///
    /// # Errors
    /// The kernel refuses.
    fn prepare_networks(&self, _links: &Links) -> std::io::Result<()> {
        Ok(())
    }
    /// Explains why the cluster can never become ready. `None` if it still may.
    fn obstacle(&self) -> Option<String> {
        None
    }
    /// Returns true if that text is the whole cause, so that the nodes' logs have nothing to add.
    fn is_obstacle_the_cause(&self) -> bool {
        false
    }
    /// Names the step of its start that a node without a status has not passed, with the last error. The
    /// text follows the words "waits for".
    fn waits_for(&self, _node: NodeId) -> BoxFuture<'_, String> {
        Box::pin(async { "an answer to a status request".into() })
    }
    /// Returns the patterns that this database adds to the search for causes in its logs.
    fn log_patterns(&self) -> Patterns {
        Patterns::default()
    }
    /// Says which code is the database's own.
    fn code_patterns(&self) -> CodePatterns {
        CodePatterns::default()
    }
    /// Returns true if only a fault may trace the nodes.
    fn declines_tracing(&self) -> bool {
        false
    }
    /// Returns the exit code of a run whose cluster did not become ready.
    fn verdict_of_failed_start(&self) -> RunVerdict {
        RunVerdict::NodeFailed
    }
    /// Returns how long the cluster may take to recover after the last heal.
    fn recovers_within(&self) -> Duration {
        recovery::BOUND
    }
    /// Returns which facts the leader and its followers report about themselves.
    fn reports(&self) -> Reports {
        Reports::Log
    }
    /// Returns the same for the group of any node.
    fn reports_of(&self, _node: NodeId) -> Reports {
        self.reports()
    }
    /// Returns a task that runs beside the nodes for the whole run, such as a failover manager.
    /// `None` if the database needs none.
    fn supervise(&self, _cluster: Arc<Cluster>) -> Option<BoxFuture<'static, ()>> {
        None
    }
    /// Notifies the database that only final reads follow.
    fn on_writes_finished(&self) {}
    /// Reads all values that clients ever wrote, as the database still has them at the end. `None`
    /// if it keeps no such journal.
    ///
    /// The inner error is the reason why the journal could not be read.
    fn journal(&self) -> BoxFuture<'_, Option<Result<Vec<i64>, String>>> {
        Box::pin(async { None })
    }
    /// Creates a client that always asks the same node. `timeout` limits each operation.
    fn client(&self, node: NodeId, timeout: Duration) -> Box<dyn Client>;
    /// Creates a client that follows the leader, as an application's driver would. It starts with
    /// `first` and uses the hints in the replies.
    fn leader_client(&self, first: NodeId, timeout: Duration) -> Box<dyn Client>;
    /// Creates a client that repeats a write with an unknown outcome at other nodes, for at most
    /// three times `timeout`.
    ///
    /// This needs a database that applies a repeated write only once. For others, the client always
    /// asks the same node.
    fn session_client(&self, first: NodeId, timeout: Duration) -> Box<dyn Client> {
        self.client(first, timeout)
    }
    /// Creates a client for old data. It follows the leader, pads to its own `value_size`, and never pauses.
    fn loader(&self, first: NodeId, timeout: Duration, value_size: usize) -> Box<dyn Client>;
    /// Loads old data at a node without clients. `None` if the database has no such command.
    fn load_by_command(
        &self,
        _node: NodeId,
        _data: DataSet,
    ) -> Option<BoxFuture<'_, Result<(), String>>> {
        None
    }
    /// Returns true if the cluster of another run is likely to start from a copy of the data directories.
    fn has_portable_files(&self) -> bool {
        false
    }
    /// Leaves out the setup of the cluster, because its nodes begin with such a copy.
    fn skip_setup(&self) {}
    /// Returns true if the clients conclude the outcome of an operation from this HTTP status.
    fn trusts_status(&self, _status: u16) -> bool {
        false
    }
    /// Returns the insides of the database, if the harness knows them.
    fn white_box(&self) -> Option<&'static dyn WhiteBox> {
        None
    }
    /// Returns the means to run the user's own commands and checks. `None` for built-in databases.
    fn suite(&self) -> Option<&dyn Suite> {
        None
    }
    /// Returns what this way to run the database keeps from being tested, such as data that no disk fault reaches.
    fn not_tested(&self) -> Vec<NotTested> {
        Vec::new()
    }
    /// Returns the number of messages that the queue still had when it last delivered none. `None` if clients do not say.
    fn held_messages(&self) -> Option<u64> {
        None
    }
    /// Returns `None` unless its system file has the table `[backup]`.
    fn backups(&self) -> Option<&dyn Backups> {
        None
    }

    /// Returns the means to do operator actions. `None` if the database has no actions.
    fn operator(&self) -> Option<&dyn Operator> {
        None
    }
    /// Lets a node, which has ended, start with another program from now on. `data` is its folder. Only databases
    /// that can be upgraded get this call.
    ///
    /// # Errors
    /// A file that names the program cannot be written.
    fn use_binary(&self, _node: NodeId, _binary: &Path, _data: &Path) -> std::io::Result<()> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
    /// Asks a node for the members of the cluster. `None` if it did not reply in time.
    fn members(&self, _node: NodeId) -> BoxFuture<'_, Option<Members>> {
        Box::pin(async { None })
    }
    /// Asks a node, which should be the leader, to change the members. The change is complete when
    /// this returns without an error.
    ///
    /// # Errors
    /// The node refused the change, or its outcome is unknown. The text has the reason.
    fn change_members<'a>(
        &'a self,
        _node: NodeId,
        _change: &'a Change,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async { Err("this system's voters stay as they are".into()) })
    }
    /// Asks the leader to hand over to another node, which then leads soon.
    ///
    /// # Errors
    /// The leader refused, or the database has no such request.
    fn hand_over(&self, _leader: NodeId, _to: NodeId) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Err("the harness cannot choose this system's leader".into()) })
    }
    /// Returns who can show that a node serves.
    fn witness(&self, _node: NodeId) -> Witness {
        Witness::Client
    }
    /// Lets the next status of each node depend on its health check again. Otherwise one success lasts until a restart.
    fn forget_readiness(&self) {}
    /// Asks a node for its status. `None` if it did not reply in time.
    fn status(&self, node: NodeId) -> BoxFuture<'_, Option<NodeStatus>>;
    /// Asks a node which log entries it has applied. `None` if it did not reply in time, or if the
    /// database does not name log entries.
    fn applied_log(&self, _node: NodeId) -> BoxFuture<'_, Option<AppliedLog>> {
        Box::pin(async { None })
    }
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

/// Start and end of a node. By default it starts at once, and each end is a crash.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lifecycle {
    /// True if [`Deployment::supervise`] does its first start.
    pub waits: bool,
    /// True if exit code 0 means that it has done its job.
    pub may_complete: bool,
    /// Ends after which it starts again.
    pub restart: Restart,
    /// Time that a container gets for a clean stop. Its runtime then kills it.
    pub grace_period: Option<Duration>,
}

/// Ends after which a node starts again, by the names that Docker and systemd use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Restart {
    /// None.
    #[default]
    No,
    /// All but exit code 0.
    OnFailure,
    /// All.
    Always,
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

/// Client of the database, used by one worker. It repeats no operation, except for writes in a
/// session.
pub trait Client: Send {
    /// Waits until the client can send requests. A run calls it before its time begins.
    fn prepare(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
    /// Executes one operation.
    fn invoke<'a>(&'a mut self, op: &'a Op) -> BoxFuture<'a, Result<Reply, Error>>;
    /// Returns the revision of the value that the last operation wrote or read, if the database names it. Every write
    /// raises the revision of the whole store. A value has that of its write.
    fn revision(&self) -> Option<u64> {
        None
    }
    /// Returns the node that answered the last operation, if the client chooses nodes by itself and
    /// knows it. `None` stands for the node to which the operation was first sent.
    fn answered_by(&self) -> Option<NodeId> {
        None
    }
    /// Returns the node that gets the next operation.
    fn node(&self) -> NodeId;
    /// Returns the node that gets the next operation if that is a transaction which only reads.
    fn reader(&self) -> NodeId {
        self.node()
    }
}
