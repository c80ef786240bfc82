//! Decides which lost writes a run allows: by its replication mode, or by the promises of its system file.

use workloads::allowances::Excuses;

use records::plan::replication::AckGuarantee;
use records::result::excuse::Excuse;
use records::run::run_end::AppliedLog;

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

    /// Returns the excuse for all anomalies of a workload. Once a leader is deposed, a replication mode that may lose
    /// acknowledged writes promises only what `kept` checks.
    pub(super) fn excuse(self) -> Option<Excuse> {
        if self.guarantee.keeps() || self.had_one_leader() {
            return None;
        }

        let mode = self.guarantee.mode.to_string();
        Some(if self.logs.is_empty() {
            Excuse::UnknownLeaders { mode }
        } else {
            Excuse::LeaderChanged { mode }
        })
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
