//! Judges the unexpected answers that old keys got before the end of a run.

use std::ops::RangeInclusive;

use checker::AnomalyKind;
use records::run::old_data::{Change, SuspectRead};
use workloads::allowances::{Allowances, When};

use super::{Fate, MayLose};

/// The allowances for a read that lacks a write.
pub(super) struct Leeway<'a> {
    pub(super) may_lose: MayLose<'a>,
    pub(super) allowances: &'a Allowances,
    /// True if clients read at standbys.
    pub(super) reads_standbys: bool,
    /// True if transactions need not see the latest writes. The loading is older than any of their snapshots.
    pub(super) has_weak_isolation: bool,
}

impl Leeway<'_> {
    /// Returns true if a read may lack the write of this time.
    fn may_lack(&self, read: &SuspectRead, written_ns: RangeInclusive<u64>) -> bool {
        // During a failover, a read may show any state since the start of that failover.
        let is_old_enough = self.allowances.failovers.iter().any(|failover| {
            read.began_ns < failover.end && failover.start <= read.ended_ns.min(*written_ns.end())
        });
        let may_be_stale = match self.allowances.stale_reads {
            When::Never => false,
            When::AtFailover => is_old_enough,
            When::Always => true,
        };

        may_be_stale || self.reads_standbys || (self.may_lose)(written_ns)
    }
}

/// Returns the change of its key if that was acknowledged before a read began.
pub(super) fn owed_change(read: &SuspectRead) -> Option<Change> {
    let is_owed = |change: &Change| change.acknowledged_ns.is_some_and(|at| at < read.began_ns);
    read.change.filter(is_owed)
}

/// Returns true if a later change hides whether the value that a read missed ever came back.
pub(super) fn is_overwritten(read: &SuspectRead) -> bool {
    owed_change(read).is_none() && read.change.is_some_and(|change| !change.has_failed)
}

pub(super) fn fate(read: &SuspectRead, loaded_ns: u64, leeway: &Leeway<'_>) -> Fate {
    let begun = read
        .change
        .filter(|change| change.began_ns <= read.ended_ns);
    let shown = begun.filter(|change| change.value == read.value);
    if shown.is_some_and(|change| !change.has_failed) {
        return Fate::Kept;
    }

    if read.value.is_some_and(|value| value != read.loaded) {
        let kind = shown.map_or(AnomalyKind::UnwrittenValue, |_| {
            AnomalyKind::ReadOfFailedWrite
        });
        return Fate::Wrong(kind);
    }

    let lacks_loading = read.value.is_none();
    let owed = owed_change(read);
    if !lacks_loading && owed.is_none() {
        return Fate::Kept;
    }

    let may_lack_change = owed.is_none_or(|change| {
        let end_ns = change.acknowledged_ns.unwrap_or(u64::MAX);
        leeway.has_weak_isolation || leeway.may_lack(read, change.began_ns..=end_ns)
    });
    if may_lack_change && (!lacks_loading || leeway.may_lack(read, 0..=loaded_ns)) {
        Fate::Excused
    } else {
        Fate::Wrong(AnomalyKind::StaleRead)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    const LOADED_NS: u64 = 10;

    fn draw(rng: &mut StdRng) -> SuspectRead {
        // Reads have odd times and changes even ones, so no two events are simultaneous.
        let changed_ns = 2 * rng.random_range(6..15);
        let outcome = rng.random_range(0..4);
        let change = Change {
            value: rng.random_bool(0.5).then_some(2),
            began_ns: changed_ns,
            acknowledged_ns: (outcome >= 2).then_some(changed_ns + 4),
            has_failed: outcome == 1,
        };

        let began_ns = 2 * rng.random_range(6..20) + 1;
        SuspectRead {
            key: "k".into(),
            loaded: 1,
            change: rng.random_bool(0.8).then_some(change),
            node: "n1".into(),
            value: *[None, Some(1), Some(2), Some(3)].choose(rng).unwrap(),
            began_ns,
            ended_ns: began_ns + 2,
        }
    }

    /// Tries each moment of each write, and each moment of the read from `from_ns` on.
    fn is_possible(read: &SuspectRead, from_ns: u64) -> bool {
        const NEVER: u64 = 99;
        let moments = match read.change {
            Some(change) if !change.has_failed => {
                change.began_ns..=change.acknowledged_ns.unwrap_or(NEVER)
            }
            _ => NEVER..=NEVER,
        };

        moments.into_iter().any(|changed_ns| {
            (from_ns..=read.ended_ns).any(|read_ns| {
                let value = match read.change {
                    Some(change) if changed_ns < read_ns => change.value,
                    _ => (read_ns > LOADED_NS).then_some(1),
                };
                value == read.value
            })
        })
    }

    #[test]
    fn a_read_is_wrong_exactly_if_the_key_had_its_value_at_no_allowed_moment() {
        for seed in 0..20_000 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let read = draw(rng);

            let start_ns = rng.random_range(1..40);
            let failover = start_ns..start_ns + 10;
            let meets_failover = failover.start <= read.ended_ns && read.began_ns < failover.end;
            let allowances = Allowances {
                stale_reads: *[When::Never, When::AtFailover, When::Always]
                    .choose(rng)
                    .unwrap(),
                failovers: vec![failover],
                ..Allowances::default()
            };
            let leeway = Leeway {
                may_lose: &|_| false,
                allowances: &allowances,
                reads_standbys: false,
                has_weak_isolation: false,
            };

            let from_ns = match allowances.stale_reads {
                When::Always => 0,
                When::AtFailover if meets_failover => start_ns.min(read.began_ns),
                _ => read.began_ns,
            };
            let found = fate(&read, LOADED_NS, &leeway);
            assert_eq!(
                (found == Fate::Kept, !matches!(found, Fate::Wrong(_))),
                (
                    is_possible(&read, read.began_ns),
                    is_possible(&read, from_ns)
                ),
                "{read:?} {allowances:?}"
            );
        }
    }

    #[test]
    fn weak_isolation_and_a_lost_change_excuse_an_old_value_but_no_absent_key() {
        let allowances = Allowances::default();
        let loses_change = |time_ns: RangeInclusive<u64>| *time_ns.start() > LOADED_NS;
        let loses_nothing = |_: RangeInclusive<u64>| false;
        let leeways: [(MayLose<'_>, bool); 2] = [(&loses_change, false), (&loses_nothing, true)];

        for (may_lose, has_weak_isolation) in leeways {
            let leeway = Leeway {
                may_lose,
                allowances: &allowances,
                reads_standbys: false,
                has_weak_isolation,
            };
            let change = Change {
                value: Some(2),
                began_ns: 20,
                acknowledged_ns: Some(30),
                has_failed: false,
            };
            let read = |value| SuspectRead {
                key: "k".into(),
                loaded: 1,
                change: Some(change),
                node: "n1".into(),
                value,
                began_ns: 40,
                ended_ns: 50,
            };

            assert_eq!(fate(&read(Some(1)), LOADED_NS, &leeway), Fate::Excused);
            assert_eq!(
                fate(&read(None), LOADED_NS, &leeway),
                Fate::Wrong(AnomalyKind::StaleRead)
            );
        }
    }
}
