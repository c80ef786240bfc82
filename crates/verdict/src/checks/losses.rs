//! Decides which lost writes a run allows: by its replication mode, or by the promises of its system file.

use checker::{Valid, Verdict};
use serde_json::json;
use workloads::allowances::Excuses;

use crate::checks::{plain, verdict};
use records::replication::AckGuarantee;
use records::run_end::AppliedLog;

/// Rule for lost writes.
#[derive(Clone, Copy)]
pub(super) struct Losses<'a> {
    pub(super) guarantee: AckGuarantee,
    /// Writes that a failover may have taken. `None` unless the database documents such losses.
    pub(super) at_failover: Option<&'a Excuses<'a>>,
    /// Entries that the nodes had applied at the end. Empty if the database names none.
    pub(super) logs: &'a [AppliedLog],
}

impl<'a> Losses<'a> {
    /// Returns the rule of a replication mode.
    pub(super) fn of(guarantee: AckGuarantee, logs: &'a [AppliedLog]) -> Self {
        Losses {
            guarantee,
            at_failover: None,
            logs,
        }
    }

    /// Returns true if the logs show that no leader was deposed.
    pub(super) fn had_one_leader(self) -> bool {
        !self.logs.is_empty() && self.logs.iter().all(|log| log.terms.len() <= 1)
    }

    /// Adjusts the verdict of a workload's check to a replication mode that may lose acknowledged writes. Once a leader is
    /// deposed, such a mode promises only what `kept` checks. The summary then shows the violation, but it does not count.
    pub(super) fn adjust(self, strict: Verdict) -> Verdict {
        if strict.valid != Valid::No || self.guarantee.keeps() || self.had_one_leader() {
            return strict;
        }
        let (valid, why) = match self.logs {
            [] => (Valid::Unknown, "it is unknown whether a leader was deposed"),
            _ => (Valid::Yes, "not counted: the leader changed"),
        };
        let (mode, broken) = (self.guarantee.mode, plain(&strict.summary));
        let summary = format!(
            "{why}, after which {mode} does not promise linearizability. The strict result: {broken}"
        );
        Verdict {
            details: json!({ "strict": strict }),
            checker: strict.checker,
            ..verdict(valid, summary)
        }
    }

    /// Explains why the write that this event acknowledged must be kept. `None` if the rule lets it get lost.
    pub(super) fn forbids(self, event: usize) -> Option<String> {
        match self.at_failover {
            Some(excuses) => (!excuses.may_lose(event)).then(|| {
                "it was acknowledged or seen outside the failover that could have lost it".into()
            }),
            None => (self.guarantee.keeps()).then(|| self.guarantee.reason()),
        }
    }

    /// Names what allows a loss.
    pub(super) fn allowed_by(self) -> String {
        match self.at_failover {
            Some(_) => "lost_writes = \"at-failover\"".into(),
            None => self.guarantee.mode.to_string(),
        }
    }

    /// Names what a forbidden loss goes against.
    pub(super) fn forbidden_by(self) -> String {
        match self.at_failover {
            Some(_) => format!("the promise {}", self.allowed_by()),
            None => self.guarantee.whose(),
        }
    }
}
