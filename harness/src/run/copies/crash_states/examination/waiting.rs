//! Decides how long a copy may take. A short time saves the budget, but only the whole time of a recovery proves a failure.
//!
//! In a cluster, a missing write gets half a second to turn up, or the time of a recovery if reads may be stale. A copy
//! on a crash state first gets about three times as long as the slowest copy so far. If it misses that time, it is
//! repeated with the whole time of a recovery, outside the budget. If that time is over 10 s and most copies pass, the
//! repeat comes after the other states, and only if the run has not failed yet. A copy that misses that deadline too is
//! unknown if the machine was overloaded for half of its life.

use std::time::Duration;

use super::{Examination, Postponed};
use crate::run::copies::Patience;
use crate::run::copies::crash_states::trial::{Attempt, Halt, Trial};

/// A copy first gets this multiple of the longest time that a copy has needed, and some more.
const PATIENCE: u32 = 3;

const MORE_PATIENCE: Duration = Duration::from_millis(700);

/// A longer wait for one copy is announced, and comes last if possible.
const LONG_WAIT: Duration = Duration::from_secs(10);

impl Examination<'_> {
    pub(super) fn short_patience(&self) -> Patience {
        let first = self.bench.copies.first;
        let first_start = Duration::from_secs_f64(first.cluster.seen().start_s);
        let limit = self.slowest.unwrap_or(first_start) * PATIENCE + MORE_PATIENCE;
        Patience::Short(limit + first.plan.limits().failover())
    }

    /// Returns true if the long wait for a copy can come after the other states, which may decide the run sooner.
    pub(super) fn postpone(&mut self, attempt: Attempt<'_>, trial: &Trial) -> bool {
        let limit = self.bench.copies.first.cluster.profile().recovers_within;
        // If most copies are late, then the short time is too short for this database.
        let is_exception = self.slowest.is_some() && self.late < self.tally.file.tested / 2;
        let postponed = self
            .postponed
            .as_mut()
            .filter(|_| limit > LONG_WAIT && is_exception);
        let Some(postponed) = postponed.filter(|_| trial.judgement.has_failed()) else {
            return false;
        };

        self.late += 1;
        self.has_skipped = true;
        postponed
            .entry(trial.judgement.symptoms())
            .or_insert_with(|| Postponed {
                source: attempt.source.clone(),
                crashed: attempt.crashed.clone(),
                kind: attempt.kind.into(),
                load: attempt.load,
            });
        true
    }

    /// Tests the postponed states, unless the run has failed anyway.
    pub(super) async fn test_postponed(&mut self) -> Result<(), Halt> {
        for state in self.postponed.take().unwrap_or_default().into_values() {
            if !self.has_new_failure() {
                self.test(&state.source, &state.crashed, &state.kind, state.load)
                    .await?;
            }
        }
        Ok(())
    }

    /// Tests a state again with the whole time of a recovery, which the other states do not pay for.
    pub(super) async fn confirm(&mut self, attempt: Attempt<'_>) -> Result<Trial, Halt> {
        let first = self.bench.copies.first;
        let limit = first.cluster.profile().recovers_within;
        if limit > LONG_WAIT {
            first.progress.say(&format!(
                "a copy may only be slow, so it starts again and gets up to {} s (cluster.recovers_within)",
                limit.as_secs()
            ));
        }

        let trial = self
            .bench
            .test(Attempt {
                patience: Patience::Full,
                ..attempt
            })
            .await?;
        self.spent.beside_budget += trial.took;
        Ok(trial)
    }

    /// Returns true if more time might have let a failed copy pass. Where reads may be stale, a missing write may be late.
    pub(super) fn may_be_only_slow(&self, trial: &Trial) -> bool {
        let may_be_late = crate::run::final_reads::may_be_stale(self.bench.copies.first.plan);
        trial.has_missed_deadline() || may_be_late && trial.judgement.has_failed()
    }
}
