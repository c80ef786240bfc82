//! Observations of the harness about the nodes and its own machine (`observations.jsonl`).

use std::ops::Range;

use sandbox_types::disk::Lost;
use sandbox_types::http::Exchange;
use serde::{Deserialize, Serialize};

use crate::run::cores::Period;
use crate::run::replica::Replica;
use crate::run::role::NodeRole;
use crate::run::steps::StepRecord;
use stdx::word::word_enum;

/// One observation, a line of `observations.jsonl`. `time_ns` is nanoseconds since the run began.
/// The field `kind` names the variant, as in `rolled-back`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Observation {
    /// Reply of a node to a status request. The harness asks every node about ten times a second.
    Status {
        /// Time of the reply.
        time_ns: u64,
        /// Name of the node, such as `n1`.
        node: String,
        /// Status of the node. `None` if it did not reply.
        status: Option<NodeStatus>,
    },
    /// Period in which the machine did not run the harness. If clients had to wait then, the
    /// machine may be the cause.
    Stall {
        /// End of the period.
        time_ns: u64,
        /// Length of the period in nanoseconds.
        duration_ns: u64,
    },
    /// Period in which a scenario kept the clients from beginning operations.
    Quiet {
        /// End of the period.
        time_ns: u64,
        /// Length of the period in nanoseconds.
        duration_ns: u64,
    },
    /// Period for much of which other programs kept the harness or a runnable node from the CPUs.
    Overload {
        /// End of the period.
        time_ns: u64,
        /// Length of the period in nanoseconds.
        duration_ns: u64,
    },
    /// Period in which they did so for less time, but for long enough to delay a heartbeat.
    Crowded {
        /// End of the period.
        time_ns: u64,
        /// Length of the period in nanoseconds.
        duration_ns: u64,
    },
    /// Period in which programs waited for the machine's own disks nearly all the time, the harness or a node among them.
    BusyDisk {
        /// End of the period.
        time_ns: u64,
        /// Length of the period in nanoseconds.
        duration_ns: u64,
    },
    /// State of a wait for a recovery. A run that is killed during the wait has no other record of it.
    Awaited {
        /// Time of the look at the nodes.
        time_ns: u64,
        /// What the cluster still lacks, as a clause. `None` once the wait has succeeded.
        problem: Option<String>,
    },
    /// Moment at which the harness could open no more files. Its connections then failed whatever
    /// the nodes did.
    OutOfDescriptors {
        /// Time of the failure.
        time_ns: u64,
        /// Number of files that the harness may have open.
        limit: u64,
    },
    /// Change of a node's role, read from its log: `n2 follower -> leader term=4 leader=n2`.
    Transition {
        /// Time at which the harness read the line.
        time_ns: u64,
        /// Name of the node, such as `n2`.
        node: String,
        /// New role.
        role: NodeRole,
        /// Term after the change.
        term: u64,
        /// Leader that the node knows after the change. `None` if it knows none.
        leader: Option<String>,
    },
    /// Log entries that a node dropped because they conflicted with those of the leader.
    RolledBack {
        /// Time at which the harness read the line.
        time_ns: u64,
        /// Name of the node that dropped the entries.
        node: String,
        /// Dropped entries, such as `5@3` (index 5, term 3).
        entries: Vec<String>,
    },
    /// Power loss of a node whose disk the harness has mounted.
    PowerLoss {
        /// Time at which the harness took the unsynced changes.
        time_ns: u64,
        /// Name of the node, such as `n1`.
        node: String,
        /// Id of the injected fault.
        fault: u64,
        /// Which files lost what.
        lost: Lost,
    },
    /// First time that an injected fault did this harm to a node.
    Harm {
        /// Time of the harm.
        time_ns: u64,
        /// Id of the injected fault.
        fault: u64,
        /// What it did.
        harm: Harm,
        /// Name of the node. `None` if the observation stands for a harm to any node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<String>,
    },
    /// Start or end of a node's pause, or of the cut of one link.
    Block {
        /// Time of the change.
        time_ns: u64,
        /// Id of the injected fault.
        fault: u64,
        /// The paused node, or the link's sender.
        node: String,
        /// The link's receiver. `None` for a pause.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        receiver: Option<String>,
        /// True for the start.
        is_blocked: bool,
    },
    /// Start or end of a step of a sequence or a scenario.
    Step(StepRecord),
    /// HTTP request that a fault has hit, or a neighbour of it on the same path. Its caller 0 stands for the clients.
    Request(Exchange),
    /// Change of the healthy core, or of the faults outside it.
    Majority(Period),
    /// End of an operator's action whose effect the harness has waited for.
    Action(ActionRun),
    /// A read that was answered only after the time limit of the clients. The harness asks for one while they get no answer.
    SlowRead {
        /// Time of the answer.
        time_ns: u64,
        /// Time that it took, in nanoseconds.
        duration_ns: u64,
    },
    /// A connected majority that had lost its leader has a new one, or has acknowledged a write.
    Failover {
        /// Time at which the harness saw that.
        time_ns: u64,
        /// Time since the loss of the leader, in nanoseconds.
        duration_ns: u64,
    },
    /// Start or end of a node's process.
    Process {
        /// Time of the event.
        time_ns: u64,
        /// Name of the node, such as `n1`.
        node: String,
        /// Type of the event: `started`, `killed` (by a fault), `ended` (because of a fault) or
        /// `exited` (by itself).
        event: String,
        /// Details in words, such as how the process ended.
        detail: Option<String>,
    },
}

impl Observation {
    /// Returns the time, the node and the result of a request for a status. The result is `None` if the node did not answer.
    pub fn probe(&self) -> Option<(u64, &String, Option<&NodeStatus>)> {
        match self {
            Observation::Status {
                time_ns,
                node,
                status,
            } => Some((*time_ns, node, status.as_ref())),
            _ => None,
        }
    }

    /// For a delay of the machine or a pause of the clients, returns the period that it covers.
    pub fn period_ns(&self) -> Option<Range<u64>> {
        let end_ns = time_ns(self);
        match self {
            Observation::Stall { duration_ns, .. }
            | Observation::Quiet { duration_ns, .. }
            | Observation::Overload { duration_ns, .. }
            | Observation::Crowded { duration_ns, .. }
            | Observation::BusyDisk { duration_ns, .. } => {
                Some(end_ns.saturating_sub(*duration_ns)..end_ns)
            }
            _ => None,
        }
    }

    /// For the start or the end of a node, returns its time, the node, and whether that is up afterwards.
    pub fn start_or_end(&self) -> Option<(u64, &str, bool)> {
        let Observation::Process {
            time_ns,
            node,
            event,
            ..
        } = self
        else {
            return None;
        };

        match event.as_str() {
            "started" => Some((*time_ns, node, true)),
            "killed" | "ended" | "exited" => Some((*time_ns, node, false)),
            _ => None,
        }
    }
}

word_enum! {
    /// What a fault or a scenario does to a node. Each has the name of the fault that does only this.
    #[derive(PartialOrd, Ord)]
    pub enum Harm {
        /// A process is killed.
        Kill = "kill",
        /// A killed node loses what it had not synced.
        PowerLoss = "power-loss",
        /// A process is asked to end.
        Term = "term",
        /// A process is stopped for a while.
        Pause = "pause",
        /// A link between nodes is cut.
        Partition = "partition",
        /// Syncs do not return.
        DiskStall = "disk-stall",
        /// Writes fail for lack of space.
        DiskFull = "disk-full",
        /// Writes or syncs fail.
        DiskError = "disk-error",
    }
}

/// One run of an operator's action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionRun {
    /// Its end.
    pub time_ns: u64,
    /// Its length in nanoseconds.
    pub duration_ns: u64,
    /// Name of the action.
    pub name: String,
    /// Node that it ran on.
    pub node: String,
    /// Node that must lead afterwards, if it is a handover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<String>,
    /// Its result.
    pub outcome: ActionOutcome,
}

/// Result of an operator's action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ActionOutcome {
    /// It has done what it says.
    Worked,
    /// Its call succeeded, but its effect did not follow. The text says what the harness saw.
    NoEffect(String),
    /// Its call failed with this error.
    Failed(String),
}

/// Returns all [probes](Observation::probe), in order.
pub fn probes(
    observations: &[Observation],
) -> impl DoubleEndedIterator<Item = (u64, &String, Option<&NodeStatus>)> {
    observations.iter().filter_map(Observation::probe)
}

/// Returns the probes that a node has answered, in order.
pub fn answers(
    observations: &[Observation],
) -> impl DoubleEndedIterator<Item = (u64, &String, &NodeStatus)> {
    probes(observations).filter_map(|(time_ns, node, status)| Some((time_ns, node, status?)))
}

/// Returns all [starts and ends](Observation::start_or_end) of nodes, in order.
pub fn starts_and_ends(
    observations: &[Observation],
) -> impl DoubleEndedIterator<Item = (u64, &str, bool)> {
    observations.iter().filter_map(Observation::start_or_end)
}

/// Returns the recorded periods of the healthy core, in order.
pub fn core_periods(observations: &[Observation]) -> impl DoubleEndedIterator<Item = &Period> {
    observations.iter().filter_map(|seen| match seen {
        Observation::Majority(period) => Some(period),
        _ => None,
    })
}

/// Returns the power losses in order, each with its time, its node and what it has discarded.
pub fn power_losses(
    observations: &[Observation],
) -> impl DoubleEndedIterator<Item = (u64, &str, &Lost)> {
    observations.iter().filter_map(|seen| match seen {
        Observation::PowerLoss {
            time_ns,
            node,
            lost,
            ..
        } => Some((*time_ns, node.as_str(), lost)),
        _ => None,
    })
}

/// Returns true if some node has claimed to lead.
pub fn has_leader(observations: &[Observation]) -> bool {
    answers(observations).any(|(_, _, status)| status.role.leads())
}

impl ActionRun {
    /// Returns its time.
    pub fn time_ns(&self) -> Range<u64> {
        self.time_ns.saturating_sub(self.duration_ns)..self.time_ns
    }
}

/// Status that a node reports about itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Role that it says it has.
    pub role: NodeRole,
    /// Current term.
    pub term: u64,
    /// Leader that the node knows. `None` if it knows none.
    pub leader: Option<String>,
    /// Commit index.
    pub commit: u64,
    /// Applied index.
    pub applied: u64,
    /// Last index of its log.
    pub last: u64,
    /// Node's wall clock minus that of the harness, in milliseconds. It shows the effect of clock
    /// faults. `None` if the database does not report its clock.
    pub clock_offset_ms: Option<f64>,
    /// True while the node's disk is full.
    pub disk_full: bool,
    /// Replication progress of each follower. Only a leader reports it.
    pub followers: Vec<FollowerStatus>,
    /// `None` unless the database promises invariants, or reports a digest or its members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replica: Option<Box<Replica>>,
}

impl NodeStatus {
    /// Returns how far the node has got: its applied index, or else the position of its log. 0 if it reports neither.
    pub fn progress(&self) -> u64 {
        if self.applied > 0 {
            self.applied
        } else {
            self.last
        }
    }
}

/// Leader's view of a follower, similar to `pg_stat_replication` in PostgreSQL.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FollowerStatus {
    /// Name of the follower, such as `n3`.
    pub node: String,
    /// Last log index that the leader sent.
    pub sent: u64,
    /// Last log index that the leader knows to be on the follower's disk.
    pub durable: u64,
    /// Last log index that the leader knows to be applied by the follower.
    pub applied: u64,
}

/// Returns what the cluster lacked at the end of the last wait for a recovery. `None` if that wait succeeded.
pub fn awaited(observations: &[Observation]) -> Option<&str> {
    observations.iter().rev().find_map(|seen| match seen {
        Observation::Awaited { problem, .. } => Some(problem.as_deref()),
        _ => None,
    })?
}

/// Returns the time of an observation, in nanoseconds since the run began.
pub fn time_ns(observation: &Observation) -> u64 {
    match observation {
        Observation::Status { time_ns, .. }
        | Observation::Stall { time_ns, .. }
        | Observation::Quiet { time_ns, .. }
        | Observation::Overload { time_ns, .. }
        | Observation::Crowded { time_ns, .. }
        | Observation::BusyDisk { time_ns, .. }
        | Observation::Awaited { time_ns, .. }
        | Observation::OutOfDescriptors { time_ns, .. }
        | Observation::Transition { time_ns, .. }
        | Observation::RolledBack { time_ns, .. }
        | Observation::PowerLoss { time_ns, .. }
        | Observation::Block { time_ns, .. }
        | Observation::Harm { time_ns, .. }
        | Observation::Majority(Period { time_ns, .. })
        | Observation::Action(ActionRun { time_ns, .. })
        | Observation::SlowRead { time_ns, .. }
        | Observation::Failover { time_ns, .. }
        | Observation::Process { time_ns, .. } => *time_ns,
        Observation::Request(exchange) => exchange.end_ns,
        Observation::Step(step) => step.until_ns.unwrap_or(step.time_ns),
    }
}
