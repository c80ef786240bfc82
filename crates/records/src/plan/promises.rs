//! Promises of a database: the table `[promises]` of its system file, and its copy in `plan.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use workloads::allowances::Allowances;
pub use workloads::allowances::{Conflicts, Reads, When};
use workloads::ledger::Ledger;
pub use workloads::scan::ScanView;
use workloads::sessions::{Guarantee, Sessions};

use crate::faults::damage::DamagePatterns;
use crate::faults::half_working::{HalfWorking, Kinds};
use crate::plan::layout::Service;
use crate::run::replica::StatusRule;
use console::closest::no_such;
use console::time::Time;
use stdx::word::Word as _;

/// Margin of a failover, unless the file names one.
const USUAL_MARGIN: Duration = Duration::from_secs(3);

/// Limits of a database's guarantees, as its makers document them. The default has no limits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Promises {
    /// Service or group whose failovers count for `at-failover`, and to which `may_end_under` and `serves_with` apply.
    /// By default, all services.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Promises for single services or groups, by name. They override the fields of the same names in this table.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<String, OfService>,
    /// When an acknowledged write or message may be lost. The default is `never`, as for all anomalies.
    #[serde(deserialize_with = "not_always")]
    pub lost_writes: When,
    /// When a read may return an earlier state.
    pub stale_reads: When,
    /// With `any-winner`, an acknowledged write may lose to any other write of its key, but all replicas must agree in the
    /// end. This implies stale reads at all times. The default is `never`.
    #[serde(skip_serializing_if = "has_no_conflicts")]
    pub conflicts: Conflicts,
    /// Guarantee for the reads of a key. With `read-after-write`, reads must see every acknowledged write, but may
    /// disagree about a write that is not acknowledged yet. With `sequential`, reads may be stale, but keep
    /// sequential consistency. The default is `linearizable`.
    #[serde(skip_serializing_if = "Reads::is_linearizable")]
    pub reads: Reads,
    /// Single session guarantees. Unless `reads` or `stale_reads` says otherwise, they imply stale reads at all times.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sessions: BTreeSet<Guarantee>,
    /// `true` if a write that was never acknowledged may remain on only some replicas. This requires `reads =
    /// "read-after-write"` or `stale_reads = "always"`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub partial_writes: bool,
    /// When a compare-and-set may get a mismatch although its condition is true.
    #[serde(skip_serializing_if = "is_never")]
    pub spurious_mismatches: When,
    /// What a scan outside a transaction sees: all keys at one moment (`snapshot`), or each key at any moment of the scan
    /// (`per-key`). The default is `per-key` for the drivers `mongodb` and `s3`, and otherwise `snapshot`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scans: Option<ScanView>,
    /// When a queue may deliver a message again.
    pub duplicates: When,
    /// When two consumers may both acknowledge the same message, if both received it before either acknowledged it.
    pub double_acks: When,
    /// When a queue may deliver messages out of order.
    pub reordering: When,
    /// How far the failover window extends before and after a leader change. Time during a fault does not count towards
    /// this margin. The default is 3 s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover_margin: Option<Time<1>>,
    /// Largest difference between the wall clocks of two nodes that the database tolerates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_skew: Option<Time<1>>,
    /// Faults and actions during which a node is allowed to exit, until `failover_margin` after their heal. Ordeal then
    /// restarts the node.
    pub may_end_under: Vec<String>,
    /// Faults and actions under which the database guarantees nothing, so the swarm skips them. If `power-loss` is
    /// listed, a kill does not discard unsynced writes by default.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub void_under: Vec<String>,
    /// Patterns of the files in which the database detects corruption, for each kind of damage: `flip`, `zero` and
    /// `cut`. A plain list means `flip`. Checksums on records are rarely enough to detect `zero` and `cut`, which can
    /// look like the end of a log.
    #[serde(skip_serializing_if = "DamagePatterns::is_empty")]
    pub detects_damage_in: DamagePatterns,
    /// Nodes that must be up and connected for the database to serve clients. The default is `majority`.
    pub serves_with: Quorum,
    /// Gray failures of a minority of nodes that the healthy majority must survive without an outage or repeated
    /// elections. Unlike the other promises, each entry makes the checks stricter.
    ///
    /// Without this field, the database promises only service, and only under kills, pauses and clean cuts.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "kinds")]
    pub serves_through: Option<Kinds>,
    /// Invariants of Raft that Ordeal checks against the status that each node reports.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub invariants: BTreeSet<StatusRule>,
}

/// Promises in which services can differ. Clients see anomalies of the database as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OfService {
    /// Faults and actions under which a node of this service may exit.
    pub may_end_under: Vec<String>,
    /// Nodes of this service that must be up and connected.
    pub serves_with: Quorum,
}

/// Nodes that a database needs to serve clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Quorum {
    /// Any majority.
    #[default]
    Majority,
    /// All, or all but one if the cluster was whole and had recovered when it lost that one.
    AllButOne,
    /// All. With fewer it may refuse a failover, or lack some data.
    All,
}

impl Promises {
    /// Returns those that hold for one service.
    pub fn of(&self, service: &Service) -> OfService {
        match (self.services.get(&service.name)).or(self.services.get(&service.group)) {
            Some(own) => own.clone(),
            None if self
                .service
                .as_ref()
                .is_some_and(|name| !service.is_named(name)) =>
            {
                OfService::default()
            }
            None => OfService {
                may_end_under: self.may_end_under.clone(),
                serves_with: self.serves_with,
            },
        }
    }

    /// Returns true if there are none.
    pub fn is_empty(&self) -> bool {
        *self == Promises::default()
    }

    /// Returns those that excuse nothing. They let a run demand more.
    #[must_use]
    pub fn demands(&self) -> Promises {
        Promises {
            invariants: self.invariants.clone(),
            serves_through: self.serves_through.clone(),
            detects_damage_in: self.detects_damage_in.clone(),
            ..Promises::default()
        }
    }

    /// Adds the promises that follow from the stated ones.
    #[must_use]
    pub fn with_implied(&self) -> Promises {
        let mut promises = self.clone();

        // Each read of a winner is stale from the point of view of the write that has lost.
        if self.conflicts.are_allowed() {
            promises.stale_reads = When::Always;
            promises.scans = Some(ScanView::PerKey);
        }

        // The other checks allow any stale read then, and the check `sessions` limits them.
        if self.of_sessions().is_some() && self.reads != Reads::ReadAfterWrite {
            promises.reads = Reads::Linearizable;
            if self.stale_reads == When::Never {
                promises.stale_reads = When::Always;
            }
        }
        promises
    }

    /// Returns what each session is promised. `None` if nothing is.
    pub fn of_sessions(&self) -> Option<Sessions> {
        let is_sequential = self.reads == Reads::Sequential;
        (is_sequential || !self.sessions.is_empty()).then(|| Sessions {
            guarantees: self.sessions.clone(),
            is_sequential,
        })
    }

    /// Returns an empty ledger of writes for a database with these promises.
    pub fn ledger(&self) -> Ledger {
        Ledger::allowing(&self.allowances()).with_conflicts(self.conflicts)
    }

    /// Returns true if they allow an anomaly that clients can see.
    pub fn allow_anomalies(&self) -> bool {
        self.allow_anomalies_at_times() || !self.reads.is_linearizable()
    }

    /// Returns true if a promise that names a time, such as `at-failover`, allows one.
    pub fn allow_anomalies_at_times(&self) -> bool {
        self.times().iter().any(|when| *when != When::Never)
    }

    /// Returns true if some anomaly is allowed only during a failover.
    pub fn depend_on_failovers(&self) -> bool {
        self.times().contains(&When::AtFailover)
    }

    fn times(&self) -> [When; 6] {
        [
            self.lost_writes,
            self.stale_reads,
            self.spurious_mismatches,
            self.duplicates,
            self.double_acks,
            self.reordering,
        ]
    }

    /// Returns the anomalies that they allow, for a run without failovers.
    pub fn allowances(&self) -> Allowances {
        Allowances {
            lost_writes: self.lost_writes,
            stale_reads: self.stale_reads,
            reads: self.reads,
            partial_writes: self.partial_writes,
            duplicates: self.duplicates,
            double_acks: self.double_acks,
            reordering: self.reordering,
            ..Allowances::default()
        }
    }

    /// Returns true if the database promises nothing under the fault with this name.
    pub fn are_void_under(&self, fault: &str) -> bool {
        self.void_under.iter().any(|void| void == fault)
    }

    /// Returns the margin of a failover.
    pub fn margin(&self) -> Duration {
        self.failover_margin.map_or(USUAL_MARGIN, |time| time.0)
    }
}

fn has_no_conflicts(conflicts: &Conflicts) -> bool {
    !conflicts.are_allowed()
}

fn is_never(when: &When) -> bool {
    *when == When::Never
}

/// A database that may lose any write at any time leaves nothing to check.
fn not_always<'de, D: Deserializer<'de>>(input: D) -> Result<When, D::Error> {
    match String::deserialize(input)?.as_str() {
        "never" => Ok(When::Never),
        "at-failover" => Ok(When::AtFailover),
        other => Err(D::Error::custom(format!(
            "lost_writes = \"{other}\": choose never or at-failover"
        ))),
    }
}

fn kinds<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Kinds>, D::Error> {
    let kind = |name: &String| {
        HalfWorking::named(name).ok_or_else(|| {
            D::Error::custom(no_such("half-working fault", name, HalfWorking::WORDS))
        })
    };

    let names = Vec::<String>::deserialize(input)?;
    names.iter().map(kind).collect::<Result<_, _>>().map(Some)
}
