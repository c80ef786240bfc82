//! Decides how much the copy of a state does: the start of one node, reads, the user's checks, or a load too.
//!
//! | the state | its copy |
//! |---|---|
//! | has a set of file kinds that no loaded copy had | gets writes until the run's rarest step should have happened again |
//! | is one of the first two with its kind of partial write to its kind of file | gets six writes, whatever time is left |
//! | is the first of its series with a partial write or with unsynced changes, or is every 16th state | gets six writes |
//! | is of a cluster, after whole copies have had 60 % of the time | starts only the node that took the step. If that node ends, a whole copy decides. |
//!
//! Copies with writes get about 25 % of the time, plus the short loads on torn states. The crash points of a copy that
//! has passed join the choice for every fourth turn, and a power loss after its last acknowledged write is tested at
//! once. So is a power loss after it has shown a write that the first crash had interrupted. There is no third crash.

use std::time::Duration;

use recording::Candidate;

use super::{Context, Examination};
use crate::run::copies::Load;
use crate::run::copies::crash_states::description::Source;
use crate::run::copies::crash_states::trial::Bench;
use records::run::crash_states::CrashState;

/// Share of the time for copies with a load, and for whole copies of a cluster where one node would give a hint.
const SHARE_OF_LOADS: f64 = 0.25;

const SHARE_OF_WHOLE_COPIES: f64 = 0.6;

/// Share of the time for copies that get the user's checks, if clients can judge the others.
const SHARE_WITH_CHECKS: f64 = 0.35;

/// One copy in this many gets a load even if nothing is special about its state.
const LOAD_EVERY: usize = 16;

/// Copies that get a short load on each kind of partial write to each kind of file, even if loads have had their share.
const LOADS_PER_TEAR: usize = 2;

impl Examination<'_> {
    /// Describes a state of a cluster if whole copies, which take seconds, have had their share of the time.
    pub(super) fn state_for_one_node(
        &self,
        source: &Source,
        candidate: &Candidate<Context>,
    ) -> Option<CrashState> {
        if self.bench.copies.first.cluster.size() == 1 {
            return None;
        }
        let state = source.describe(
            self.bench.first.run(),
            &candidate.crashed,
            0,
            &candidate.kind,
        );

        // A copy for each new kind of reply is the quickest way to a missing sync.
        let is_urgent = candidate.is_new && source.copy.is_none() && candidate.is_suspicious;
        let share = self
            .elapsed()
            .min(self.budget.states)
            .mul_f64(SHARE_OF_WHOLE_COPIES);
        (!is_urgent && self.spent.whole_copies > share).then_some(state)
    }

    /// Gives a load to the copies whose recovery may leave something behind that only later writes meet.
    pub(super) fn load_for(
        &mut self,
        source: &Source,
        candidate: &Candidate<Context>,
    ) -> Option<Load> {
        let crashed = &candidate.crashed;
        let has_clients = self.bench.copies.first.plan.has_clients();
        if source.copy.is_some() || !has_clients || Bench::has_nothing_at_stake(source, crashed) {
            return None;
        }

        // A recovery that leaves a torn record in its log passes all reads, and loses only the writes behind that record.
        if candidate.survivors.is_partial_write() {
            let tear = (crashed.kinds_of_damaged_files(), candidate.survivors);
            let loads = self.loaded_tears.entry(tear).or_default();
            if *loads < LOADS_PER_TEAR {
                *loads += 1;
                return Some(Load::SHORT);
            }
        }

        // The leftovers of a rare step, such as a checkpoint, may only disturb its next time.
        if self.is_within_share(self.spent.long_loads)
            && self.loaded_files.insert(crashed.kinds_of_files())
        {
            return Some(Load {
                within: self.budget.load,
                ..Load::of(self.writes_until_rare_steps())
            });
        }
        if !self.is_within_share(self.spent.loads) {
            return None;
        }

        let is_special =
            candidate.survivors.is_partial_write() || crashed.leaves_unsynced_changes();
        let is_first = is_special
            && self
                .loaded_kinds
                .insert((candidate.kind.clone(), candidate.survivors));
        (is_first || self.tally.file.tested.is_multiple_of(LOAD_EVERY)).then_some(Load::SHORT)
    }

    /// Long loads are counted by themselves too, so that the short loads on torn states cannot crowd them out.
    fn is_within_share(&self, of_loads: Duration) -> bool {
        let time = self.elapsed().max(self.budget.states / 3);
        of_loads <= time.mul_f64(SHARE_OF_LOADS)
    }

    /// Returns the number of writes within which the run has taken each kind of step.
    fn writes_until_rare_steps(&self) -> usize {
        let history = &self.bench.first.run().history;
        let operations = history.operations().iter();
        let writes = operations
            .filter(|it| it.outcome == checker::Outcome::Ok)
            .filter(|it| !["read", "scan"].contains(&history.verb(it).as_str()))
            .count();
        // The step may have come just before the crash, and a recovery may begin its count anew.
        self.choice
            .fewest_points()
            .map_or(0, |points| 3 * writes / (2 * points))
    }

    /// Returns true if a copy gets the user's checks. A check may take many times as long as the rest of a copy.
    pub(super) fn has_time_for_checks(&self, load: Option<Load>) -> bool {
        let plan = self.bench.copies.first.plan;
        load.is_some() && self.is_within_share(self.spent.loads)
            || !plan.has_clients()
            || self.spent.with_checks <= self.elapsed().mul_f64(SHARE_WITH_CHECKS)
    }
}
