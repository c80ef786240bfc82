//! The result of one run among many. A campaign's journal has one record for each run.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::plan::{Plan, ScheduledFault};
use crate::result::failure::{Failure, Needs};
use crate::result::liveness::Liveness;
use crate::result::obligations::{NotTested, Shortfall, Subject, Unmet};
use crate::result::verdict::Figures;
use crate::run::assertions::Assertion;
use crate::run::build::Build;
use crate::run::inspection::Inspection;
use crate::series::dealt::Dealt;
use crate::series::exercise::Exercise;
use crate::series::reached::Reached;
use crate::series::tried::Tried;
use console::exit::RunVerdict;

/// Workload of a campaign's combination if the swarm draws one for each run.
pub const DRAWN_WORKLOAD: &str = "any";

/// Result of one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Record {
    /// Database under test.
    pub system: String,
    /// Name of the workload, or `any` if a campaign lets the swarm draw it.
    pub workload: String,
    /// Value of `--nemesis`.
    pub faults: String,
    /// Seed of the run.
    pub seed: u64,
    /// What the run itself said. Read [`Record::verdict`], which is also what a journal has here.
    #[serde(rename = "exit_code")]
    pub reported: RunVerdict,
    /// Summary of the worst check. If the run was not checked, the reason.
    pub sentence: String,
    /// Name of the run's directory. `None` if the run never began.
    pub run: Option<String>,
    /// Command that repeats the run.
    pub command: String,
    /// Number that runs have in common if their figures can be compared: they had the same settings,
    /// on a machine of the same size.
    pub setting: u32,
    /// Length of the run in seconds, with its preparation and its checks.
    pub took_s: f64,
    /// Time in seconds for which the campaign had been working at the end of the run.
    pub worked_s: f64,
    /// Figures of the run. `None` if no client worked.
    pub figures: Option<Figures>,
    /// Its failures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<Failure>,
    /// Its assertions. A campaign keeps those that it was the first run to declare or to reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<Assertion>,

    /// End of the run, as in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_utc: Option<String>,
    /// Why the run was done.
    #[serde(default)]
    pub purpose: Purpose,
    /// The workload that really ran.
    #[serde(default)]
    pub drawn_workload: String,
    /// Version of the database at the start of the run, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The user's labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Seconds of the budget that the run used. Concurrent runs share each second equally.
    #[serde(default)]
    pub share_s: f64,
    /// Evidence that the run lacks, whatever its failures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmet: Vec<Unmet>,
    /// Parts of the system that the run did not test.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_tested: Vec<NotTested>,
    /// Where its healthy core failed, and what that served through.
    #[serde(default, skip_serializing_if = "Liveness::is_empty")]
    pub liveness: Liveness,
    /// The summary of the fatal and critical log lines of a valid run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fatal_lines: Option<String>,
    /// Name of the template that ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
    /// Names of the user's commands that ran.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commands_run: Vec<String>,
    /// The checks that decided, and the final reads if they were answered. `None` if the record does not list them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decided: Option<Vec<Subject>>,
    /// True if a limit took time that the run needed. The next night repeats it first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacked_time: bool,
    /// What its cluster still lacked for a recovery when that limit ended the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaited: Option<String>,
    /// True if the cluster did not start, although it usually does. A busy machine is the likely cause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stray_failed_start: bool,
    /// Panics and fatal signals that kept the cluster from starting. They become failures once the system is known to work.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub start_crashes: Vec<Failure>,
    /// Its lane, its cards and its CPU time. Only episodes of a swarm have this, apart from the survey.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dealt: Option<Dealt>,
    /// The functions and disk steps that an episode tried, and the combinations that it was the first to try.
    #[serde(default, skip_serializing_if = "Tried::is_empty")]
    pub tried: Tried,
    /// IDs of the findings whose needs were left out of the episode.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub avoided: Vec<String>,
    /// What it has tested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Build>,
    /// The code that was first reached since the previous record. `None` if the run was not asked to measure it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Reached>,
    /// What it really did. Only repeats and experiments have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exercise: Option<Exercise>,
    /// What the run found out about a finding that it inspected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inspection: Option<Box<Inspection>>,
    /// All that a repeat needs. Only runs that failed or lacked time have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reproducer: Option<Box<Reproducer>>,
    /// The flags of the run, if the reproducer must still be built from them or from the run's files. Only the migration sets this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flags_for_reproducer: Option<Vec<String>>,
}

impl Serialize for Record {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Other programs read `exit_code`, and know nothing of the facts that overrule the run.
        let stored = Record {
            reported: self.verdict(),
            ..self.clone()
        };
        Record::serialize(&stored, serializer)
    }
}

impl<'de> Deserialize<'de> for Record {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Record, D::Error> {
        Record::deserialize(deserializer)
    }
}

/// Why a run is done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    /// It searches for failures.
    #[default]
    Search,
    /// It measures the database for a swarm, and may be too short for a verdict.
    Survey,
    /// It plays the schedule file with this name, which is one of a directory.
    Schedule(String),
    /// It repeats the run with this seed, which lacked time in an earlier night.
    Retry(u64),
    /// It tests whether the finding with this ID is still there.
    Repeat(String),
    /// It confirms or shrinks a finding, or is a control.
    Experiment {
        /// ID of the finding.
        finding: String,
        /// Number of the experiment within the finding, from 1. A run with the number 0 counts for no experiment.
        number: u32,
    },
    /// It repeats a failed run without what a finding is said to need, to see whether another bug hides behind that finding.
    Audit {
        /// ID of the finding.
        finding: String,
        /// The need that it lacks.
        without: Needs,
    },
}

impl Purpose {
    /// Returns true if the run asks only whether one symptom shows, and leaves out other things on purpose.
    pub fn is_experiment(&self) -> bool {
        matches!(self, Purpose::Experiment { .. } | Purpose::Audit { .. })
    }

    /// Returns true if the run follows up on a finding.
    pub fn is_about_finding(&self) -> bool {
        self.is_experiment() || matches!(self, Purpose::Repeat(_))
    }
}

/// A run's plan and the faults that it injected. It needs none of the run's files.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Reproducer {
    /// The plan. Its schedule has the same faults on the same nodes at the same times.
    pub plan: Plan,
    /// The same faults, aimed at roles such as `leader`, because each run elects its own leader.
    pub by_roles: Vec<ScheduledFault>,
    /// Time at which the history had shown every failure, counted from the start of the faults.
    pub failed_by: Option<Duration>,
    /// Start of the faults, in nanoseconds since the run began. `None` without faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faults_began_ns: Option<u64>,
    /// Parts of the plan that an experiment may change.
    pub freedom: Freedom,
    /// True if a limit ended the run while it waited for a recovery. A node may have been stuck.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_waiting: bool,
}

/// Parts of a plan that an experiment may change, beside its faults and its load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Freedom {
    /// Cluster sizes that the system allows. `None` if the size is fixed.
    pub sizes: Option<RangeInclusive<u16>>,
    /// Names of the user's drivers that ran.
    pub drivers: Vec<String>,
    /// True if the harness's disks simulate the power losses, so that `--disk-model` applies.
    pub has_disk_model: bool,
    /// True if neither a promise nor a limit of the user rules out that all nodes lose power at once.
    #[serde(default)]
    pub may_black_out: bool,
}

impl Record {
    /// Returns the verdict, with all that the series knows beyond the run. Nothing else overrules a run.
    pub fn verdict(&self) -> RunVerdict {
        // The failures of a hindered run stay, but it is not valid: the rest could have shown something.
        if self.lacked_time || self.is_stray_failed_start || self.has_crashed_at_start() {
            worst_verdict(&self.failures).unwrap_or(RunVerdict::Unknown)
        } else {
            self.reported
        }
    }

    /// Returns what the run tested, without its seed: `node register kill,pause`. CI knows its tests by this name.
    pub fn combination(&self) -> String {
        format!("{} {} {}", self.system, self.workload, self.faults)
    }

    /// Returns the result in words: `valid after 9 s`.
    pub fn result(&self) -> String {
        let word = self.verdict().word();
        let took_s = self.took_s.round();

        match self.verdict() {
            RunVerdict::Valid => format!("{word} after {took_s} s"),
            RunVerdict::Unknown if self.has_only_measured() => {
                format!("measured the database in {took_s} s")
            }
            _ => format!("{word} after {took_s} s: {}", self.sentence),
        }
    }

    /// Returns true for a survey that lacks no more than a survey may.
    pub fn has_only_measured(&self) -> bool {
        self.purpose == Purpose::Survey
            && !self.lacked_time
            && self.unmet.iter().all(Unmet::is_forgivable)
    }

    /// Returns true if the database failed: it broke a promise, did not recover, or lost a node.
    pub fn has_failed(&self) -> bool {
        self.verdict().blames_database()
    }

    /// Makes the crashes at the start failures of the run, because the system file is not their cause.
    pub fn blame_start_crashes(&mut self) {
        if self.start_crashes.is_empty() {
            return;
        }

        self.failures.append(&mut self.start_crashes);
        let gap = Subject::Records.unmet(Shortfall::Failure, "the cluster did not start");
        self.unmet.extend(gap.unmet());
    }

    fn has_crashed_at_start(&self) -> bool {
        !self.has_worked() && !self.failures.is_empty()
    }

    /// Returns true if the run has met this obligation. It knows checks, commands, final reads and the run's end.
    pub fn has_shown(&self, subject: &Subject) -> bool {
        let has_evidence = match (subject, &self.decided) {
            (Subject::Command(name), _) => self.commands_run.contains(name),
            (Subject::Records, _) | (_, None) => self.has_worked(),
            (_, Some(decided)) => decided.contains(subject),
        };

        has_evidence && self.unmet.iter().all(|unmet| unmet.subject != *subject)
    }

    /// Returns true if the cluster started and the load ran.
    pub fn has_worked(&self) -> bool {
        self.figures.is_some()
    }

    /// Returns true if the run had its time and has all its evidence, whatever its failures.
    pub fn has_evidence(&self) -> bool {
        let is_decided = self.verdict() == RunVerdict::Valid || !self.failures.is_empty();
        is_decided && self.unmet.is_empty() && !self.lacked_time
    }
}

/// Returns the verdict that follows from these failures. `None` if there are none.
pub fn worst_verdict<'a>(failures: impl IntoIterator<Item = &'a Failure>) -> Option<RunVerdict> {
    failures
        .into_iter()
        .min_by_key(|failure| failure.symptom.rank())
        .map(|failure| failure.symptom.class.verdict())
}
