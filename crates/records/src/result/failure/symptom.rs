//! The identity of a failure.

use serde::{Deserialize, Serialize};

use crate::result::verdict::LOST_WRITE;
use crate::run::calls;
use console::exit::RunVerdict;
use stdx::word::word_enum;

/// Most words of an anomaly's name in a slug.
const SLUG_WORDS: usize = 4;

/// Beginning of the key of a store that does not come back from a crash in its first start.
const FIRST_START: &str = "no restart after a crash in the first start: ";

word_enum! {
    /// Class of a failure, the gravest first.
    #[derive(PartialOrd, Ord, Hash)]
    pub enum Class {
        /// An acknowledged write is gone. All have one key, whatever their workloads call them.
        LostWrite = "lost-write",
        /// The history has another contradiction. The key is its name.
        Anomaly = "anomaly",
        /// An assertion of the user failed. The key has its message, and the error in its details.
        Assertion = "assertion",
        /// A command or a check of the user failed. The key has its error, and mostly its name.
        Command = "command",
        /// The nodes' own records break an invariant of the protocol, which is the key.
        Invariant = "invariant",
        /// Files of a node are damaged.
        Damage = "damage",
        /// A backup reported success, but its restore fails or has wrong data. The key says which.
        Backup = "backup",
        /// A node ended by itself. The key is the cause in its log, or else its exit status.
        Crash = "crash",
        /// A node went on after the report of a sanitizer, or a line of `[log] never`. The key is that line.
        Logged = "logged",
        /// The cluster cannot go on. The key is a fatal error of a node that still runs, or a broken rule of progress.
        Stuck = "stuck",
        /// The cluster did not recover in time. The key is an error in a log, or else what was missing.
        NoRecovery = "no-recovery",
        /// A healthy core served nobody for too long. All have one key, unless a half-working leader has stayed, or only
        /// a part of the service stood still.
        Outage = "outage",
        /// A healthy core did not stay calm. The key is the rule that it broke.
        Calm = "calm",
        /// Clients got a worse service than demanded. The key is the name of the limit.
        ServiceLevel = "service-level",
    }
}

impl Class {
    /// Returns the class of most failures of the check with this name. A check of the data may find any anomaly.
    pub fn of_check(check: &str) -> Class {
        match check {
            "assertions" => Class::Assertion,
            "commands" => Class::Command,
            "white-box" | "status" | "ordeal:status" => Class::Invariant,
            "files" => Class::Damage,
            "backup" | "ordeal:backup" => Class::Backup,
            "nodes" => Class::Crash,
            "log-lines" => Class::Logged,
            "progress" => Class::Stuck,
            "recovery" => Class::NoRecovery,
            "outages" => Class::Outage,
            "calm" => Class::Calm,
            "service-level" => Class::ServiceLevel,
            _ => Class::Anomaly,
        }
    }

    /// Returns true for a missed deadline, which a starved machine could explain.
    pub fn is_deadline(self) -> bool {
        matches!(
            self,
            Class::NoRecovery | Class::Outage | Class::Calm | Class::ServiceLevel
        )
    }

    /// Returns the verdict of a run that has only such a failure. No other table says that.
    pub fn verdict(self) -> RunVerdict {
        match self {
            Class::LostWrite
            | Class::Anomaly
            | Class::Assertion
            | Class::Command
            | Class::Invariant
            | Class::Damage
            | Class::Backup => RunVerdict::Invalid,
            Class::Crash | Class::Logged => RunVerdict::NodeFailed,
            Class::Stuck
            | Class::NoRecovery
            | Class::Outage
            | Class::Calm
            | Class::ServiceLevel => RunVerdict::NotLive,
        }
    }

    /// Returns the key of a class whose failures mostly share one.
    pub fn only_key(self) -> Option<&'static str> {
        match self {
            Class::LostWrite => Some(LOST_WRITE),
            Class::Outage => Some("connected nodes served nobody"),
            _ => None,
        }
    }
}

/// What went wrong. It depends neither on the seed, the faults and the workload, nor on the machine.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Symptom {
    /// Its class.
    pub class: Class,
    /// Service that failed. `None` if there is only one, or if the system failed as a whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// What tells it from others of its class. Users' files have keys, so a key never changes its wording.
    pub key: String,
}

impl Symptom {
    pub fn new(class: Class, key: impl Into<String>) -> Symptom {
        Symptom {
            class,
            service: None,
            key: key.into(),
        }
    }

    /// Returns the symptom of a class that has only one.
    pub fn only(class: Class) -> Symptom {
        Symptom::new(class, class.only_key().unwrap_or_default())
    }

    /// Returns the symptom that this failure has after a crash in the first start, before any write was acknowledged. Every run
    /// of the store meets such a bug, so its key differs from the key of a bug that endangers data.
    #[must_use]
    pub fn after_first_start(&self) -> Symptom {
        Symptom {
            key: format!("{FIRST_START}{}", self.key),
            ..self.clone()
        }
    }

    /// Returns true for a result of [`Symptom::after_first_start`].
    pub fn is_of_first_start(&self) -> bool {
        self.key.starts_with(FIRST_START)
    }

    /// Returns a lower value for the failure that decides the verdict of a run.
    pub fn rank(&self) -> (bool, usize) {
        (self.is_of_first_start(), self.class.verdict().rank())
    }

    /// Describes it in a line: `an acknowledged write is lost`.
    pub fn title(&self) -> String {
        let key = &self.key;
        let node = self.service.as_deref().unwrap_or("a node");
        let cluster = self.service.as_deref().unwrap_or("the cluster");
        let place = self
            .service
            .as_ref()
            .map_or_default(|service| format!(" in {service}"));

        match self.class {
            _ if self.is_of_first_start() => format!("{cluster} has {key}"),
            Class::LostWrite => "an acknowledged write is lost".into(),
            Class::Anomaly => format!("clients see an anomaly: {key}"),
            Class::Assertion => format!("an assertion fails{place}: {key}"),
            Class::Command if [calls::PROGRAM, calls::CHECK].contains(&calls::command_in(key)) => {
                key.clone()
            }
            Class::Command => format!("a command fails{place}: {key}"),
            Class::Invariant => format!("an invariant is broken: {key}"),
            Class::Damage => format!("files are damaged: {key}"),
            Class::Backup => format!("a backup {key}"),
            Class::Crash => format!("{node} crashes: {key}"),
            Class::Logged => format!("{node} reports a bug: {key}"),
            Class::Stuck => format!("{cluster} is stuck: {key}"),
            Class::NoRecovery => format!("{cluster} does not recover: {key}"),
            Class::Outage if self.class.only_key() == Some(key) => {
                "a connected majority serves nobody".into()
            }
            Class::Outage => format!("the service stands still: {key}"),
            Class::Calm => format!("a healthy core is not calm: {key}"),
            Class::ServiceLevel => format!("the service level is missed: {key}"),
        }
    }

    /// Returns a short name that is safe in paths: `lost-write`, `stale-read`. Different symptoms may share it.
    pub fn slug(&self) -> String {
        let words = self
            .key
            .split(|letter: char| !letter.is_ascii_alphanumeric());
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();

        if self.class == Class::Anomaly && (1..=SLUG_WORDS).contains(&words.len()) {
            words.join("-").to_ascii_lowercase()
        } else {
            self.class.to_string()
        }
    }
}
