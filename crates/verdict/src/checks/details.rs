//! The tables and counts of each check. They become JSON when `verdict.json` is written, and `records::result::verdict` describes that.

use std::collections::{BTreeMap, BTreeSet};

use checker::enough::{Minimum, WorkDone};
use checker::whitebox::{Coverage, Invariant, Sometimes};
use checker::{Valid, Verdict};
use serde::Serialize;
use serde_json::Value;
use smol_str::SmolStr;
use workloads::allowances::Allowed;

use records::faults::half_working::HalfWorking;
use records::result::details::Kept;
use records::result::liveness::Breach;
use records::run::assertions::{Assertions, Counterexample};
use records::run::backups::Flaw;
use records::run::cause::Cause;
use records::run::crash_states::{self, Replies};

/// The names of the fields are those in the file, so they never change.
#[derive(Clone, Serialize)]
#[serde(untagged)]
pub(super) enum Details {
    None {},
    /// The libraries `checker` and `workloads` return their details as JSON.
    Library(Value),
    /// The result of a library whose anomalies the replication mode excuses.
    Excused {
        strict: Verdict,
    },
    Assertions {
        #[serde(flatten)]
        all: Assertions,
        /// The counterexamples that have a violation beside the first one of their assertion, by its position.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        further_causes: BTreeMap<usize, Counterexample>,
    },
    Commands {
        ok: usize,
        failed: usize,
        killed: usize,
    },
    OwnCheck {
        output: String,
    },
    Kept(KeptDetails),
    OldData {
        sample: usize,
        by_node: BTreeMap<String, u32>,
        before_faults: u32,
        during_run: u64,
        wrong: BTreeMap<&'static str, usize>,
        excused: usize,
        unread: usize,
        examples: Vec<String>,
    },
    Convergence {
        compared: usize,
        different: usize,
    },
    Revisions {
        operations: usize,
        lost_writes: usize,
        different_copies: usize,
    },
    Rollback {
        rolled_back: usize,
    },
    Promises {
        allowed: Vec<Allowed>,
        failovers_ns: Vec<[u64; 2]>,
    },
    Work {
        work: WorkDone,
        minimum: Minimum,
    },
    Recovery {
        causes: Vec<Cause>,
        silent: Vec<String>,
        /// The errors of the database that the summary quotes.
        errors: Vec<String>,
    },
    Causes {
        causes: Vec<Cause>,
    },
    FailedStart {
        node: String,
        log_end: Vec<String>,
        causes: Vec<Cause>,
    },
    Liveness(LivenessDetails),
    WhiteBox {
        events: u64,
        tests: BTreeMap<Invariant, u64>,
        violated: BTreeMap<Invariant, u64>,
        sometimes: Coverage,
        never: Vec<Sometimes>,
        missing: Vec<String>,
    },
    Progress {
        violated: BTreeMap<Invariant, u64>,
    },
    DamagedFiles {
        damaged: Vec<String>,
    },
    UnnoticedDamage {
        unnoticed: Vec<String>,
    },
    Backup {
        taken: usize,
        read: usize,
        owed: usize,
        flaws: Vec<Flaw>,
    },
    CrashStates {
        saved: usize,
        tested: usize,
        copies: usize,
        opened: usize,
        kinds: BTreeSet<String>,
        replies: Option<Replies>,
        #[serde(skip_serializing_if = "Option::is_none")]
        coverage: Option<Box<crash_states::Coverage>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        first_start: Option<String>,
    },
    ServiceLevel(BTreeMap<String, Limit>),
}

#[derive(Clone, Default, Serialize)]
pub(super) struct KeptDetails {
    /// `None` if no write could be looked up.
    #[serde(flatten)]
    pub(super) writes: Option<Kept>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) final_reads: Option<FinalReads>,
    /// The check that shows a lost write, if the data at the end shows none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shown_by: Option<String>,
}

/// Counts of the acknowledged writes, by what the final reads say about them.
#[derive(Clone, Serialize)]
pub(super) struct FinalReads {
    pub(super) found: usize,
    pub(super) replaced: usize,
    pub(super) stale: usize,
    pub(super) unread: usize,
    pub(super) lost: usize,
    pub(super) nodes: BTreeSet<SmolStr>,
}

#[derive(Clone, Default, Serialize)]
pub(super) struct LivenessDetails {
    pub(super) liveness: Breaches,
    /// `None` unless a breach is a failure.
    #[serde(flatten)]
    pub(super) worst: Option<WorstBreach>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) limit_ns: Option<u64>,
}

#[derive(Clone, Default, Serialize)]
pub(super) struct Breaches {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) breaches: Vec<Breach>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) served_through: Option<BTreeMap<HalfWorking, u32>>,
}

#[derive(Clone, Serialize)]
pub(super) struct WorstBreach {
    pub(super) from_ns: u64,
    pub(super) to_ns: u64,
    pub(super) connected: Vec<String>,
}

/// One limit of the service level.
#[derive(Clone, Serialize)]
pub(super) struct Limit {
    pub(super) limit: f64,
    pub(super) measured: Option<f64>,
    pub(super) unit: &'static str,
    pub(super) valid: Valid,
}
