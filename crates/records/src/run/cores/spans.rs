//! Joins the periods that one core has lasted through, whatever happened outside it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::faults::half_working::{HalfWorking, Kinds};
use crate::run::cores::{Duty, Period};
use stdx::clock::nanos;
use stdx::word::Word as _;

/// Faults that a span may contain beside kills, pauses and clean cuts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// Half-working faults outside the core.
    pub kinds: Kinds,
    /// Latency within the core.
    pub latency: bool,
}

impl Terms {
    /// Returns the terms that admit everything.
    pub fn all() -> Terms {
        Terms {
            kinds: HalfWorking::ALL.iter().copied().collect(),
            latency: true,
        }
    }

    /// Returns true if they admit all that `other` does.
    pub fn include(&self, other: &Terms) -> bool {
        other.kinds.is_subset(&self.kinds) && (self.latency || !other.latency)
    }

    /// Returns the same without nodes that come and go. A node that has stopped flapping then belongs to the core again.
    #[must_use]
    pub fn steady(mut self) -> Terms {
        self.kinds.retain(|kind| !kind.is_intermittent());
        self
    }
}

/// A time in which the same quorum was healthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// Positions of its periods.
    pub periods: Range<usize>,
    /// Its time, in nanoseconds since the run began.
    pub time_ns: Range<u64>,
    /// The nodes that were healthy all the time.
    pub core: Vec<String>,
}

/// The periods of a run, and how each follows from the one before.
pub struct Timeline<'a> {
    periods: &'a [Period],
    end_ns: u64,
    /// For each period, the faults that explain why its core differs from the one before. `None` if the change is a single
    /// event, such as a kill or a heal. That may cost a failover, so no span lasts through it.
    entries: Vec<Option<Kinds>>,
}

impl<'a> Timeline<'a> {
    /// Reads periods, of which the last lasts until `end_ns`. A node flaps if it comes or goes three times within twice
    /// the `limit` of an outage.
    pub fn new(periods: &'a [Period], end_ns: u64, limit: Duration) -> Timeline<'a> {
        let mut moves_ns: BTreeMap<&String, [Option<u64>; 2]> = BTreeMap::new();
        let mut entries = vec![None];

        for (before, period) in periods.iter().zip(periods.iter().skip(1)) {
            let mut entry = (before.voters == period.voters).then(Kinds::new);
            for (node, kind) in moves(before, period) {
                let [last_but_one_ns, last_ns] = moves_ns.get(node).copied().unwrap_or_default();
                moves_ns.insert(node, [last_ns, Some(period.time_ns)]);

                let flaps = last_but_one_ns
                    .is_some_and(|at_ns| period.time_ns.saturating_sub(at_ns) <= nanos(2 * limit));

                entry = entry.filter(|_| flaps);
                if let Some(kinds) = &mut entry {
                    kinds.insert(kind);
                }
            }
            entries.push(entry);
        }

        Timeline {
            periods,
            end_ns,
            entries,
        }
    }

    /// Returns the longest spans that keep to these terms, in the order of their ends. O(periods).
    pub fn spans(&self, duty: &Duty, terms: &Terms) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        let mut healthy_since: BTreeMap<&String, usize> = BTreeMap::new();

        for (at, period) in self.periods.iter().enumerate() {
            let is_admitted = terms.include(&terms_of(period));
            let goes_on =
                (self.entries[at].as_ref()).is_some_and(|kinds| kinds.is_subset(&terms.kinds));

            healthy_since
                .retain(|node, _| is_admitted && goes_on && period.connected.contains(node));
            if !is_admitted {
                continue;
            }
            for node in &period.connected {
                healthy_since.entry(node).or_insert(at);
            }

            // The span began when the last node of the oldest quorum became healthy.
            let core_of = |first: usize| {
                let old = healthy_since.iter().filter(|(_, since)| **since <= first);
                Vec::from_iter(old.map(|(node, _)| (*node).clone()))
            };
            let starts = healthy_since.values().copied();
            let Some(first) = starts
                .filter(|first| duty.has_quorum(period, &core_of(*first)))
                .min()
            else {
                continue;
            };

            spans.pop_if(|span| span.periods.start == first);
            spans.push(Span {
                periods: first..at + 1,
                time_ns: self.periods[first].time_ns..self.end_of(at),
                core: core_of(first),
            });
        }
        spans
    }

    /// Returns the periods that overlap a time.
    pub fn during(&self, time_ns: &Range<u64>) -> &'a [Period] {
        &self.periods[self.positions(time_ns)]
    }

    /// Returns what happened in a time beside kills, pauses and clean cuts.
    pub fn terms_during(&self, time_ns: &Range<u64>) -> Terms {
        let positions = self.positions(time_ns);
        let periods = &self.periods[positions.clone()];
        let intermittent = self.entries[positions].iter().skip(1).flatten().flatten();

        Terms {
            kinds: (periods.iter().flat_map(Period::kinds))
                .chain(intermittent.copied())
                .collect(),
            latency: periods.iter().any(|period| period.has_latency),
        }
    }

    /// Returns the part of a span from the first sign of a fault to its last. `None` if it has none.
    pub fn time_under(&self, span: &Span, kind: HalfWorking) -> Option<Range<u64>> {
        let has_entry = |at: usize| {
            let entry = self.entries.get(at).and_then(Option::as_ref);
            span.periods.contains(&at) && entry.is_some_and(|kinds| kinds.contains(&kind))
        };
        let mut with_kind = (span.periods.clone())
            .filter(|at| self.periods[*at].kinds().contains(&kind) || has_entry(at + 1));

        let first = with_kind.next()?;
        Some(self.periods[first].time_ns..self.end_of(with_kind.next_back().unwrap_or(first)))
    }

    /// Returns the periods up to the first one of a span.
    pub fn until_start_of(&self, span: &Span) -> &'a [Period] {
        &self.periods[..=span.periods.start]
    }

    fn positions(&self, time_ns: &Range<u64>) -> Range<usize> {
        let after_first = (self.periods).partition_point(|period| period.time_ns <= time_ns.start);
        let end = (self.periods).partition_point(|period| period.time_ns < time_ns.end);

        after_first.saturating_sub(1)..end.max(after_first)
    }

    fn end_of(&self, at: usize) -> u64 {
        let next = self.periods.get(at + 1);
        next.map_or(self.end_ns, |next| next.time_ns)
    }
}

/// Returns the nodes that come or go between two periods, each with the fault that it has if it does so again and again.
fn moves<'a>(before: &'a Period, after: &'a Period) -> Vec<(&'a String, HalfWorking)> {
    let mut moves = Vec::new();

    for node in before.connected.iter().chain(&after.connected) {
        if before.connected.contains(node) == after.connected.contains(node) {
            continue;
        }

        if before.down.contains(node) || after.down.contains(node) {
            moves.push((node, HalfWorking::Restarts));
        } else {
            moves.push((node, HalfWorking::Flapping));
        }
    }

    // A node that starts while it is cut off may never answer, and so never join the core. It still holds elections, and
    // each heal lets it depose the leader.
    for node in &after.starting {
        if before.starting.contains(node) && before.is_linked(node) != after.is_linked(node) {
            moves.push((node, HalfWorking::Flapping));
        }
    }

    moves
}

fn terms_of(period: &Period) -> Terms {
    Terms {
        kinds: period.kinds(),
        latency: period.has_latency,
    }
}
