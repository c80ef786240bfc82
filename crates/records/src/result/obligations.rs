//! What a run must show before it is valid, whether it did, and what it has left untested.

use std::fmt;

use serde::{Deserialize, Serialize};

pub use crate::result::not_tested::NotTested;

/// Something that a run must show.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "subject", content = "name", rename_all = "kebab-case")]
pub enum Subject {
    /// The run reached its end, and its files are complete.
    Records,
    /// The fault with this name had a measured effect.
    Effect(String),
    /// Enough operations of the clients succeeded.
    Operations,
    /// An operation with this verb succeeded.
    Operation(String),
    /// The database accepted a condition, and refused one.
    Conditions,
    /// Some fault had a measured effect.
    AnyEffect,
    /// The nodes keep their data on the disks that lose power.
    PowerLosses,
    /// A driver finished.
    Drivers,
    /// The load in a container's entry point did something.
    EntryPoint,
    /// Servers were up and work was done, between the faults or after them.
    LoadMetFaults,
    /// Enough reads and writes succeeded outside the failover windows of a promise.
    OutsideFailovers,
    /// Clients have judged the promise `serves_through`.
    Service,
    /// Somebody looked whether the cluster recovered after the last heal.
    Recovery,
    /// The nodes answered the final reads.
    FinalReads,
    /// Every call could start, and none hung or was cut off.
    Calls,
    /// The command with this name ended by itself.
    Command(String),
    /// The check with this name decided.
    Check(String),
}

/// Names the subject so that it can follow "nothing shows that".
impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Records => f.write_str("the run reached its end"),
            Subject::Effect(fault) => write!(f, "{fault} had an effect"),
            Subject::Operations => f.write_str("enough operations succeeded"),
            Subject::Operation(verb) => write!(f, "a {verb} succeeded"),
            Subject::Conditions => f.write_str("a condition was accepted, and one refused"),
            Subject::AnyEffect => f.write_str("a fault had an effect"),
            Subject::PowerLosses => f.write_str("the power losses reached the data"),
            Subject::Drivers => f.write_str("a driver finished"),
            Subject::EntryPoint => f.write_str("the load did anything"),
            Subject::LoadMetFaults => f.write_str("the load met the faults"),
            Subject::OutsideFailovers => {
                f.write_str("enough operations succeeded outside failovers")
            }
            Subject::Service => f.write_str("a healthy core served"),
            Subject::Recovery => f.write_str("the cluster recovered"),
            Subject::FinalReads => f.write_str("the final reads were answered"),
            Subject::Calls => f.write_str("all calls ended"),
            Subject::Command(name) => write!(f, "{name} ran to its end"),
            Subject::Check(name) => write!(f, "the check {name} decided"),
        }
    }
}

impl Subject {
    /// Answers the obligation with its evidence.
    pub fn met(self, evidence: impl Into<String>) -> Obligation {
        Obligation {
            subject: self,
            answer: Answer::Met {
                evidence: evidence.into(),
            },
        }
    }

    /// Answers the obligation with the reason why there is no evidence.
    pub fn unmet(self, shortfall: Shortfall, reason: impl Into<String>) -> Obligation {
        Obligation {
            subject: self,
            answer: Answer::Unmet {
                shortfall,
                reason: reason.into(),
            },
        }
    }
}

/// Kind of reason for which an obligation is unmet, the most harmless first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shortfall {
    /// A crash or a failed recovery, which the verdict reports, made it impossible.
    Failure,
    /// Too little happened. Another seed may do better.
    Chance,
    /// The user interrupted the run first.
    Interrupted,
    /// Evidence is missing that could have shown a failure.
    Missing,
}

/// End of an obligation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "kebab-case")]
pub enum Answer {
    /// The run has tested it. It may have found a failure.
    Met {
        /// What shows that, as a clause.
        evidence: String,
    },
    /// The run cannot be valid.
    Unmet {
        /// Kind of the reason.
        shortfall: Shortfall,
        /// The reason as a clause.
        reason: String,
    },
}

/// Something that a run must show, and whether it did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obligation {
    /// What the run must show.
    #[serde(flatten)]
    pub subject: Subject,
    /// Whether it did.
    #[serde(flatten)]
    pub answer: Answer,
}

impl Obligation {
    /// Returns `None` if the obligation is met.
    pub fn unmet(&self) -> Option<Unmet> {
        match &self.answer {
            Answer::Met { .. } => None,
            Answer::Unmet { shortfall, reason } => Some(Unmet {
                subject: self.subject.clone(),
                shortfall: *shortfall,
                reason: reason.clone(),
            }),
        }
    }
}

/// Obligation without evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unmet {
    /// What the run did not show.
    #[serde(flatten)]
    pub subject: Subject,
    /// Kind of the reason.
    pub shortfall: Shortfall,
    /// The reason as a clause.
    pub reason: String,
}

impl Unmet {
    /// Returns true if other runs can make up for this one, or `--unknown-is ok` may let it pass.
    pub fn is_forgivable(&self) -> bool {
        matches!(self.shortfall, Shortfall::Chance | Shortfall::Failure)
    }

    /// Returns true if it only follows from a failure of the run. Whoever accepts that failure accepts this too.
    pub fn follows_from_failure(&self) -> bool {
        self.shortfall == Shortfall::Failure
    }
}

impl fmt::Display for Unmet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            Subject::Check(name) => write!(f, "{name}: {}", self.reason),
            _ => f.write_str(&self.reason),
        }
    }
}
