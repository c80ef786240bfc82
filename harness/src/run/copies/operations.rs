//! Chooses the keys that a copy is asked for, and the writes that it gets.

use std::collections::{HashMap, HashSet, VecDeque};
use std::time::Instant;

use checker::{Event, Kind, Process};
use smol_str::{SmolStr, format_smolstr};
use workloads::ledger::{self, Effect, Ledger};
use workloads::{Context, Generator, Next, Op, ReadWriteTxn, Step, lasting, native_queue};

use records::plan::Plan;
use records::run::old_data::OldKey;
use verdict::checks::copies::Past;

/// The values of new writes are above all others, and fit into 32 bits.
const VALUES_ABOVE: i64 = 2_100_000_000;

/// Distance between the values of a copy and those of the copy that follows its crash.
const VALUES_OF_ONE_COPY: i64 = 10_000_000;

/// One new write in this many overwrites an earlier one.
const OVERWRITES_EVERY: usize = 3;

/// Most of the last transactions whose keys are read together.
const LAST_TRANSACTIONS: usize = 8;

/// The writes of a past, with the keys that a copy is asked for.
pub(super) struct Sample<'a> {
    /// Each operation that may have changed a key, as its invocation and its end, in the order of the ends.
    writes: Vec<[&'a Event; 2]>,
    keys: HashSet<&'a str>,
    old_keys: Vec<&'a OldKey>,
}

/// Returns about `count` items that are evenly spread. `seed` chooses among the possible ones.
fn spread<T>(items: &[T], count: usize, seed: usize) -> impl Iterator<Item = &T> {
    let step = items.len().div_ceil(count).max(1);
    items.iter().skip(seed % step).step_by(step)
}

impl<'a> Sample<'a> {
    /// Chooses the `size` keys that were written last, as many others, and as many old keys.
    pub(super) fn of(past: &'a Past, plan: &Plan, size: usize, seed: usize) -> Sample<'a> {
        let is_queue = plan.stimulus.workload == native_queue::NAME;
        let mut open = HashMap::new();
        let mut writes = Vec::new();
        for event in &past.events {
            if event.kind == Kind::Invoke {
                open.insert(event.process, event);
            } else if let Some(invocation) = open.remove(&event.process)
                && (is_queue || event.kind != Kind::Fail && event.f != "read")
            {
                writes.push([invocation, event]);
            }
        }

        let mut seen = HashSet::new();
        let changes = writes
            .iter()
            .rev()
            .flat_map(|[invocation, end]| ledger::writes(invocation, end));
        let newest_first =
            Vec::from_iter(changes.map(|(key, _)| key).filter(|key| seen.insert(*key)));
        let (newest, older) = newest_first.split_at(size.min(newest_first.len()));

        Sample {
            keys: newest
                .iter()
                .chain(spread(older, size, seed))
                .copied()
                .collect(),
            old_keys: spread(&past.old_keys, size, seed).collect(),
            writes,
        }
    }

    /// Returns a ledger with the writes of its keys.
    pub(super) fn ledger(&self, plan: &Plan) -> Ledger {
        let mut ledger = plan.promised().ledger();
        for old in &self.old_keys {
            for event in events_of_old_key(old) {
                ledger.record(&event);
            }
        }

        for [invocation, end] in &self.writes {
            let changes = ledger::writes(invocation, end);
            if changes.is_empty() || changes.iter().any(|(key, _)| self.keys.contains(key)) {
                ledger.record(invocation);
                ledger.record(end);
            }
        }
        ledger
    }

    /// Returns a read of all keys of each of the last transactions. Single reads could each come at another moment, and so
    /// would not prove that only a part of a transaction is there.
    pub(super) fn reads_of_transactions(&self) -> Vec<Op> {
        let read_together = |[invocation, end]: &[&Event; 2]| {
            let mut keys = Vec::from_iter(
                ledger::writes(invocation, end)
                    .into_iter()
                    .map(|(key, _)| key),
            );
            keys.sort_unstable();
            keys.dedup();
            let is_read_by_steps = matches!(
                ledger::read_after(invocation, keys.first()?),
                Op::ReadWriteTxn(_)
            );
            let steps = keys.iter().map(|key| Step::Read((*key).into()));
            (is_read_by_steps && keys.len() > 1).then(|| ReadWriteTxn(steps.collect()))
        };
        self.writes
            .iter()
            .rev()
            .filter_map(read_together)
            .take(LAST_TRANSACTIONS)
            .collect()
    }

    /// Returns up to `count` new writes. There are none if the workload has no plain writes.
    pub(super) fn new_writes(&self, plan: &Plan, count: usize) -> Vec<Op> {
        let changes = || {
            self.writes.iter().rev().flat_map(|[invocation, end]| {
                ledger::writes(invocation, end)
                    .into_iter()
                    .map(move |change| (*invocation, change))
            })
        };
        let values = changes().filter_map(|(_, (_, effect))| effect.value());
        let follows_copy = values.max().is_some_and(|most| most >= VALUES_ABOVE);
        let first_value = VALUES_ABOVE + i64::from(follows_copy) * VALUES_OF_ONE_COPY;

        let is_own_kind = |key: &str| lasting::is_key(key) == plan.stimulus.load.lasting_writes;
        let mut models = changes()
            .filter(|(_, (key, effect))| is_own_kind(key) && !matches!(effect, Effect::Lease(_)));
        let model = models
            .next()
            .map(|(invocation, (key, effect))| (ledger::read_after(invocation, key), key, effect));
        let (read, like, effect) = match model {
            Some(model) => model,
            None if plan.stimulus.load.lasting_writes => {
                (Op::Read { key: "".into() }, "lasting-0", Effect::Set(0))
            }
            None => return Vec::new(),
        };

        let mut written: VecDeque<SmolStr> = VecDeque::from([like.into()]);
        let write = |number: usize| {
            let value = first_value + number as i64;
            let overwritten = written
                .front()
                .filter(|_| number % OVERWRITES_EVERY == 1)
                .cloned();
            let key = match overwritten {
                Some(_) => written.pop_front()?,
                None => new_key_like(like, value - VALUES_ABOVE),
            };
            written.push_back(key.clone());
            match (&read, effect) {
                (Op::Read { .. }, _) => plan
                    .for_workload()
                    .speaks("write")
                    .then_some(Op::Write { key, value }),
                (Op::ReadWriteTxn(_), Effect::Append(_)) => {
                    Some(ReadWriteTxn(vec![Step::Append(key, value)]))
                }
                (Op::ReadWriteTxn(_), _) => Some(ReadWriteTxn(vec![Step::Write(key, value)])),
                _ => None,
            }
        };
        (0..count).map_while(write).collect()
    }
}

/// Returns the writes of an old key as events, so that the final reads ask for the key, and wait if it is late.
fn events_of_old_key(old: &OldKey) -> Vec<Event> {
    let key = SmolStr::from(&old.key);
    let loading = (Some(old.loaded), Kind::Ok);
    let change = old.change.map(|change| {
        let kind = if change.acknowledged_ns.is_some() {
            Kind::Ok
        } else {
            Kind::Info
        };
        (change.value, kind)
    });

    let mut events = Vec::new();
    for (value, end) in [loading].into_iter().chain(change) {
        let op = match value {
            Some(value) => Op::Write {
                key: key.clone(),
                value,
            },
            None => Op::Delete { key: key.clone() },
        };
        for kind in [Kind::Invoke, end] {
            events.push(Event {
                key: Some(key.clone()),
                ..Event::new(
                    events.len() as u64,
                    Process::Client(0),
                    kind,
                    op.f(),
                    op.value(),
                )
            });
        }
    }
    events
}

/// Returns another key for the same table, which an ending such as `.t3` names.
fn new_key_like(key: &str, number: i64) -> SmolStr {
    let (name, table) = match key.rsplit_once(".t") {
        Some((name, table)) if table.parse::<u32>().is_ok() => (name, &key[name.len()..]),
        _ => (key, ""),
    };
    let (stem, _) = name.split_once("-copy").unwrap_or((name, ""));
    format_smolstr!("{stem}-copy{number}{table}")
}

/// Invokes some operations, each once, until the first one that fails.
pub(super) struct Once {
    pub(super) operations: VecDeque<Op>,
    pub(super) until: Option<Instant>,
    /// The operations that failed or have an unknown outcome, each with its error.
    pub(super) failed: Vec<Event>,
}

impl Once {
    pub(super) fn new(operations: Vec<Op>) -> Once {
        Once {
            operations: operations.into(),
            until: None,
            failed: Vec::new(),
        }
    }
}

impl Generator for Once {
    fn next(&mut self, _context: &Context) -> Next {
        if !self.failed.is_empty() || self.until.is_some_and(|until| Instant::now() > until) {
            return Next::Done;
        }
        self.operations.pop_front().map_or(Next::Done, Next::invoke)
    }

    fn update(&mut self, event: &Event) {
        if matches!(event.kind, Kind::Fail | Kind::Info) {
            self.failed.push(event.clone());
        }
    }
}

#[test]
fn a_new_key_keeps_its_table() {
    assert_eq!(new_key_like("k2-0.t3", 5), "k2-0-copy5.t3");
    assert_eq!(new_key_like("k2", 0), "k2-copy0");
    assert_eq!(new_key_like("k2-copy7", 8), "k2-copy8");
}
