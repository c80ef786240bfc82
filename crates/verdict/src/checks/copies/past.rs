//! The part of the first run that a copy continues.
//!
//! An operation that was open at the crash has an unknown outcome, as after a real crash. So has a write that the copy
//! is allowed to lose.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::time::Duration;

use checker::{Event, History, Kind, Operation, Outcome, Process};
use serde_json::Value;
use workloads::allowances::When;
use workloads::ledger;

use super::FirstRun;
use super::continued::is_load;
use crate::checks::failovers;
use records::run::backups::Backup;
use records::run::calls;
use records::run::copies::{CopyRun, Cut};
use records::run::crash_states::CrashState;
use records::run::old_data::{OldData, OldKey};
use stdx::clock::nanos;

/// A restore may replay an archive beyond the end of its backup. If its keys show no later value, it can have replayed at
/// most this many later writes.
const UNSEEN_WRITES: usize = 20;

/// All that has happened before a copy starts.
#[derive(Clone, Default)]
pub struct Past {
    /// The history so far, without faults and commands. No operation is open, and none is a final read.
    pub events: Vec<Event>,
    /// Some keys of `--preload` that the copy must have, each with its changes so far.
    pub old_keys: Vec<OldKey>,
    /// The time at which the copy's files were taken.
    pub time_ns: u64,
}

/// The part of an operation that the past has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Whole,
    Invocation,
}

impl Past {
    /// Appends the history of a copy. Its clients get numbers that no earlier client had.
    pub fn append(&mut self, events: &[Event]) {
        let first_free = first_free(self.events.iter().map(|event| event.process));
        for event in events {
            if let Process::Client(number) = event.process {
                self.push(Event {
                    process: Process::Client(first_free + number),
                    ..event.clone()
                });
            }
        }
    }

    /// Returns the invocations of those first reads of a copy that show a write which no client had seen succeed.
    pub fn reads_of_unknown_writes(&self, events: &[Event]) -> Vec<u64> {
        let unknown = self.events.iter().filter(|event| event.kind == Kind::Info);
        let writes = unknown.flat_map(|end| ledger::writes(end, end));
        let values: HashSet<_> = writes.map(|(key, effect)| (key, effect.value())).collect();

        let load = events.iter().position(is_load).unwrap_or(events.len());
        let mut reads = Vec::new();
        for (end, key, found) in final_reads(&events[..load]) {
            let newest = found.as_array().and_then(|list| list.last());
            if values.contains(&(key, newest.unwrap_or(found).as_i64())) {
                let mut earlier = events[..end.index as usize].iter();
                let invocation = earlier.rfind(|event| event.process == end.process);
                reads.extend(invocation.map(|event| event.index));
            }
        }
        reads
    }

    fn push(&mut self, mut event: Event) {
        event.index = self.events.len() as u64;
        event.time = event
            .time
            .max(self.events.last().map_or(Duration::ZERO, |last| last.time));
        self.events.push(event);
    }
}

/// Returns the lowest number above those of all these clients.
fn first_free(processes: impl Iterator<Item = Process>) -> u64 {
    let next = processes.filter_map(|process| match process {
        Process::Client(number) => Some(number + 1),
        Process::Nemesis => None,
    });
    next.max().unwrap_or(0)
}

/// Returns the events of the chosen operations. Those without their completion end with an unknown outcome at `time_ns`.
fn events_of(
    history: &History,
    time_ns: u64,
    part_of: impl Fn(&Operation) -> Option<Part>,
) -> Vec<Event> {
    let mut events = Vec::new();
    let mut unknown = Vec::new();
    let columns = history.columns();
    let first_free = first_free((0..columns.len()).map(|event| columns.process(event)));
    for operation in history.operations() {
        let Some(part) = part_of(operation) else {
            continue;
        };
        let mut invocation = history.invocation(operation);
        invocation.is_final = false;
        let completion = history
            .completion(operation)
            .filter(|_| part == Part::Whole);
        match completion {
            Some(completion) => events.push(Event {
                is_final: false,
                ..completion
            }),
            None => {
                // Its client may have gone on, and no client may do that after an unknown outcome.
                invocation.process = Process::Client(first_free + unknown.len() as u64);
                unknown.push(Event {
                    kind: Kind::Info,
                    time: Duration::from_nanos(time_ns),
                    error: Some("the crash came first".into()),
                    ..invocation.clone()
                });
            }
        }
        events.push(invocation);
    }
    events.sort_by_key(|event| event.index);

    let mut past = Past::default();
    for event in events.into_iter().chain(unknown) {
        past.push(event);
    }
    past.events
}

fn part_before(cut: &Cut, operation: &Operation) -> Option<Part> {
    let invocation = operation.invoke() as u64;
    if invocation >= cut.invoked_before {
        None
    } else if cut.open.binary_search(&invocation).is_ok() {
        Some(Part::Invocation)
    } else {
        Some(Part::Whole)
    }
}

/// Returns the events of a copy that come before its own crash. Of its final reads, it keeps those with the invocations `reads`,
/// because a value that a client has read must survive. The other final reads show only what the past demands anyway.
pub fn events_before(events: &[Event], cut: &Cut, reads: &[u64]) -> Vec<Event> {
    let Ok(history) = History::new(events.iter().cloned()) else {
        return Vec::new();
    };
    events_of(&history, 0, |operation| {
        let is_load = !history.is_final(operation) && !calls::is_call(history.verb(operation));
        let is_promise = reads.contains(&(operation.invoke() as u64));
        part_before(cut, operation).filter(|part| is_load || is_promise && *part == Part::Whole)
    })
}

/// Returns the keys and values that the successful final reads among some events have found, in their order.
pub(super) fn final_reads(events: &[Event]) -> Vec<(&Event, &str, &Value)> {
    let mut open = HashMap::new();
    let mut found = Vec::new();
    for event in events.iter().filter(|event| event.is_final) {
        if event.kind == Kind::Invoke {
            open.insert(event.process, event);
        } else if let Some(invocation) = open.remove(&event.process)
            && event.kind == Kind::Ok
        {
            let reads = ledger::reads(invocation, event).into_iter();
            found.extend(reads.map(|(key, value)| (event, key, value)));
        }
    }
    found
}

/// Returns each key with each number that those reads have found in it.
pub(super) fn shown_values(events: &[Event]) -> HashSet<(String, i64)> {
    let mut shown = HashSet::new();
    for (_, key, found) in final_reads(events) {
        let values = found
            .as_array()
            .map_or(std::slice::from_ref(found), Vec::as_slice);
        shown.extend(
            values
                .iter()
                .filter_map(|value| Some((key.into(), value.as_i64()?))),
        );
    }
    shown
}

impl FirstRun<'_> {
    /// Returns the past of a copy that starts on a crash state. Only `cut` and `earlier_events` of `copy` count.
    pub fn before_state(&self, state: &CrashState, copy: &CopyRun) -> Past {
        let cut = copy.cut.clone().unwrap_or_default();
        let keeps_writes = self.run.plan.keeps_writes_through_crash();

        let mut past = self.past(state.at_ns, false, |operation| {
            let part = part_before(&cut, operation)?;
            Some(if keeps_writes { part } else { Part::Invocation })
        });
        if keeps_writes {
            past.old_keys = self.old_keys(state.at_ns, state.at_ns);
            past.append(&copy.earlier_events);
        } else if let Ok(earlier) = History::new(copy.earlier_events.iter().cloned()) {
            past.append(&events_of(&earlier, 0, |_| Some(Part::Invocation)));
        }
        past
    }

    /// Returns the past of a restored backup. `events` are those of its copy so far.
    pub fn before_backup(&self, backup: &Backup, may_lag: When, events: &[Event]) -> Past {
        let history = &self.run.history;
        let time_ns = |event| history.columns().time_ns(event);
        let promises = self.run.plan.promised();
        let margin_ns = nanos(promises.margin());

        // Where a deposed leader acknowledges writes, it also takes backups.
        let may_lag = may_lag.max(promises.lost_writes);
        let failovers = match history.operations().first() {
            Some(first) if may_lag == When::AtFailover => {
                failovers::of_run(self.run, time_ns(first.invoke()), margin_ns)
            }
            _ => Vec::new(),
        };
        let due_ns = match may_lag {
            When::Always => 0,
            When::Never | When::AtFailover => due_ns(backup, &failovers),
        };

        let horizon_ns = self.horizon_ns(backup, events);
        let mut past = self.past(backup.ended_ns, !failovers.is_empty(), |operation| {
            if operation
                .complete()
                .is_some_and(|end| time_ns(end) < due_ns)
            {
                Some(Part::Whole)
            } else {
                (time_ns(operation.invoke()) <= horizon_ns).then_some(Part::Invocation)
            }
        });

        // No lag explains the absence of keys that were loaded long before.
        let is_old = |at_ns: &u64| may_lag != When::Always || at_ns + margin_ns <= backup.began_ns;
        if self
            .old_data()
            .map(|(at_ns, _)| at_ns)
            .filter(is_old)
            .is_some()
        {
            past.old_keys = self.old_keys(due_ns, u64::MAX);
        }
        past
    }

    /// Returns the time after which no operation can be in a restored backup. A later delete must not explain an absent key.
    fn horizon_ns(&self, backup: &Backup, events: &[Event]) -> u64 {
        let history = &self.run.history;
        let shown = shown_values(events);
        let mut horizon_ns = backup.ended_ns;
        let mut unseen = 0;

        for operation in history.operations() {
            let began_ns = history.columns().time_ns(operation.invoke());
            if began_ns <= backup.ended_ns || operation.outcome == Outcome::Fail {
                continue;
            }
            let invocation = history.invocation(operation);
            for (key, effect) in ledger::writes(&invocation, &invocation) {
                let Some(value) = effect.value() else {
                    continue;
                };
                if shown.contains(&(key.into(), value)) {
                    return u64::MAX;
                }
                if unseen < UNSEEN_WRITES {
                    unseen += 1;
                    horizon_ns = began_ns;
                }
            }
        }
        if unseen < UNSEEN_WRITES {
            u64::MAX
        } else {
            horizon_ns
        }
    }

    /// With `only_survivors`, the copy must have only the writes that the first cluster still had at its end.
    fn past(
        &self,
        time_ns: u64,
        only_survivors: bool,
        part_of: impl Fn(&Operation) -> Option<Part>,
    ) -> Past {
        let history = &self.run.history;
        let survivors = (only_survivors || self.has_wrong_data()).then(|| self.survivors());
        let has_survived = |operation: &Operation| {
            survivors.is_none_or(|survivors| {
                let invocation = history.invocation(operation);
                let end = history
                    .completion(operation)
                    .unwrap_or_else(|| invocation.clone());
                let writes = ledger::writes(&invocation, &end);
                let is_shown = |(key, effect): &(&str, ledger::Effect)| {
                    effect
                        .value()
                        .is_some_and(|value| survivors.contains(&((*key).into(), value)))
                };
                // The reads of the first cluster may be wrong.
                let has_read = end.f == "cas" || !ledger::reads(&invocation, &end).is_empty();
                !writes.is_empty()
                    && writes.iter().all(is_shown)
                    && !(has_read && self.has_wrong_data())
            })
        };

        let events = events_of(history, time_ns, |operation| {
            let verb = history.verb(operation);
            match part_of(operation).filter(|_| !calls::is_call(verb))? {
                Part::Whole if has_survived(operation) => Some(Part::Whole),
                // A read without an answer says nothing.
                _ if verb == "read" => None,
                _ => Some(Part::Invocation),
            }
        });
        Past {
            events,
            old_keys: Vec::new(),
            time_ns,
        }
    }

    pub(super) fn old_data(&self) -> Option<(u64, &[OldKey])> {
        match self.run.ending.as_ref()?.old_data.as_ref()? {
            OldData::Loaded { at_ns, sample, .. } => Some((*at_ns, sample)),
            OldData::NotLoaded(_) => None,
        }
    }

    /// Returns the old keys that the first cluster has kept. The copy must have the changes that were acknowledged before `due_ns`,
    /// and cannot have those that began after `until_ns`.
    fn old_keys(&self, due_ns: u64, until_ns: u64) -> Vec<OldKey> {
        let sample = self.old_data().map_or(&[][..], |(_, sample)| sample);
        let so_far = |old: &OldKey| {
            let mut change = old.change.filter(|change| change.began_ns <= until_ns);
            if let Some(change) = &mut change {
                change.acknowledged_ns.take_if(|at_ns| *at_ns >= due_ns);
                change.has_failed = false;
            }
            OldKey {
                key: old.key.clone(),
                loaded: old.loaded,
                change,
                found: Default::default(),
                wrong_answer: None,
                stayed_apart: false,
            }
        };
        sample
            .iter()
            .filter(|old| old.is_right())
            .map(so_far)
            .collect()
    }
}

/// Returns the beginning of a backup, or of a failover that was going on by then.
fn due_ns(backup: &Backup, failovers: &[Range<u64>]) -> u64 {
    let unfinished = failovers
        .iter()
        .filter(|failover| backup.began_ns < failover.end);
    unfinished
        .map(|failover| failover.start)
        .fold(backup.began_ns, u64::min)
}
