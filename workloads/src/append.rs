//! Workload `append`: transactions that append to lists and read them. No element is appended twice,
//! so each read shows the order of all appends before it (Kingsbury and Alvaro, "Elle: Inferring
//! isolation anomalies from experimental observations", VLDB 2020).

use checker::Checker;
use checker::isolation::Isolation;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use smol_str::{SmolStr, format_smolstr};

use crate::draw::{self, Keys};
use crate::generator::{Context, Generator, Next, Request, at_every_node};
use crate::op::{ReadWriteTxn, Step};
use crate::tables::Tables;
use crate::{Load, Terms, Workload};

/// Workload in which transactions on lists must take effect one after the other, in real time.
pub struct Append;

/// Usual maximum number of steps in a transaction.
pub(crate) const STEPS: u32 = 4;

/// Usual number of elements after which clients leave a list and begin a new one. Each read returns the
/// whole list, so long ones would slow the database and fill the history.
const LONGEST: u32 = 64;

/// Number of keys above which a final read has more than one of them. Many databases answer a read of a single
/// key from the state of the node that was asked, which shows more.
const FINAL_ALONE: usize = 32;
/// Maximum number of keys in one final read. Databases limit the length of a transaction.
const FINAL_TOGETHER: usize = 32;

impl Workload for Append {
    fn name(&self) -> &'static str {
        "append"
    }

    fn about(&self) -> &'static str {
        "transactions of up to four steps that append to lists and read them, checked as strictly serializable"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["txn"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Mix::new(settings, Step::Append, Some(LONGEST)))
    }

    /// Returns transactions that read all lasting keys from each node.
    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        let numbers: Vec<usize> = (0..settings.keys).collect();
        let reads = |numbers: &[usize]| {
            let keys = numbers.iter().copied().map(lasting);
            ReadWriteTxn(keys.map(Step::Read).collect())
        };
        at_every_node(numbers.chunks(together(settings.keys)).map(reads), settings)
    }

    fn checkers_under(&self, terms: &Terms) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Isolation {
            model: terms.promise,
            ..Isolation::default()
        })]
    }
}

/// Returns a key that clients use during the whole run.
fn lasting(number: usize) -> SmolStr {
    format_smolstr!("k{number}")
}

/// Returns how many keys one final read has, if clients use `keys` keys.
fn together(keys: usize) -> usize {
    match keys <= FINAL_ALONE {
        true => 1,
        false => FINAL_TOGETHER,
    }
}

/// Generator of random transactions. Usually half of their steps read.
pub(crate) struct Mix {
    keys: Keys,
    reads: f64,
    rng: StdRng,
    write: fn(SmolStr, i64) -> Step,
    /// Number of writes after which a passing key is replaced by a new one. `None` if all keys last.
    longest: Option<u32>,
    /// Most steps of a transaction.
    length: usize,
    passing: Vec<Passing>,
    tables: Tables,
    /// Number of writes to lasting keys.
    lasting: u32,
    fresh: i64,
}

/// Key that a new one replaces after some writes.
struct Passing {
    key: SmolStr,
    generation: u32,
    writes: u32,
}

impl Passing {
    fn new(at: usize, generation: u32, tables: &mut Tables) -> Passing {
        let table = tables.ending(at + generation as usize);
        Passing {
            key: format_smolstr!("k{at}-{generation}{table}"),
            generation,
            writes: 0,
        }
    }
}

impl Mix {
    pub(crate) fn new(
        settings: &Load,
        write: fn(SmolStr, i64) -> Step,
        longest: Option<u32>,
    ) -> Mix {
        let (shape, mut tables) = (settings.shape, Tables::new(settings.shape));
        // Only passing keys are in other tables.
        let for_tables = shape.tables.or(shape.keys_per_table).map(|_| LONGEST);
        let passing = (0..settings.keys).map(|at| Passing::new(at, 0, &mut tables));
        Mix {
            keys: Keys::new(settings),
            reads: draw::reads(settings, 0.5),
            rng: StdRng::seed_from_u64(settings.seed),
            write,
            longest: shape.writes_per_key.or(longest).or(for_tables),
            length: shape.length.unwrap_or(STEPS) as usize,
            passing: passing.collect(),
            tables,
            lasting: 0,
            fresh: settings.values_above,
        }
    }

    fn step(&mut self) -> Step {
        let at = self.keys.draw(&mut self.rng);
        let writes = !self.rng.random_bool(self.reads);
        // Final reads need keys that exist until the end. The more elements these have, the more
        // rarely they are used, so that their lists stay short too.
        let rarely = 16 + self.lasting / 8;
        let Some(longest) = self
            .longest
            .filter(|_| self.rng.random_range(0..rarely) > 0)
        else {
            self.lasting += u32::from(writes);
            return self.on(lasting(at), writes);
        };
        let passing = &mut self.passing[at];
        if passing.writes == longest {
            *passing = Passing::new(at, passing.generation + 1, &mut self.tables);
        }
        passing.writes += u32::from(writes);
        let key = passing.key.clone();
        self.on(key, writes)
    }

    fn on(&mut self, key: SmolStr, writes: bool) -> Step {
        if !writes {
            return Step::Read(key);
        }
        self.fresh += 1;
        (self.write)(key, self.fresh)
    }
}

impl Generator for Mix {
    fn next(&mut self, _context: &Context) -> Next {
        let count = self.rng.random_range(1..=self.length);
        let steps = (0..count).map(|_| self.step()).collect();
        Next::invoke(ReadWriteTxn(steps))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::{BTreeMap, BTreeSet};

    use crate::op::Found;
    use crate::wr::Wr;
    use checker::{Event, History, Kind, Process, Valid, Verdict};

    const SETTINGS: Load = Load::SAMPLE;

    const CONTEXT: Context = Context::SAMPLE;

    fn draw(workload: &dyn Workload, seed: u64, count: usize) -> Vec<Vec<Step>> {
        let mut generator = workload.generator(&Load { seed, ..SETTINGS });
        let one = |_| match generator.next(&CONTEXT) {
            Next::Invoke(Request {
                op: ReadWriteTxn(steps),
                ..
            }) => steps,
            other => panic!("the mix never ends, but said {other:?}"),
        };
        (0..count).map(one).collect()
    }

    #[test]
    fn the_same_seed_draws_the_same_and_no_value_is_written_twice() {
        for workload in [&Append as &dyn Workload, &Wr] {
            assert_eq!(draw(workload, 1, 500), draw(workload, 1, 500));
            assert_ne!(draw(workload, 1, 500), draw(workload, 2, 500));
            let mut values = BTreeSet::new();
            for step in draw(workload, 3, 1000).iter().flatten() {
                if let Step::Write(_, value) | Step::Append(_, value) = step {
                    assert!(values.insert(*value), "{value} is written twice");
                }
            }
            assert!(values.len() > 500, "the mix must write");
        }
    }

    #[test]
    fn lists_stay_short() {
        let mut lengths: BTreeMap<SmolStr, u32> = BTreeMap::new();
        for step in draw(&Append, 1, 50_000).into_iter().flatten() {
            if let Step::Append(key, _) = step {
                *lengths.entry(key).or_default() += 1;
            }
        }
        assert!(lengths.values().all(|length| *length < 500), "{lengths:?}");
    }

    #[test]
    fn final_reads_ask_every_lasting_key_of_every_node_once() {
        for (workload, keys, count) in [
            (&Append as &dyn Workload, 5, 15),
            (&Wr, FINAL_TOGETHER + 1, 6),
        ] {
            let settings = Load { keys, ..SETTINGS };
            let mut asked = BTreeSet::new();
            for Request { op, node } in workload.final_reads(&settings) {
                let ReadWriteTxn(steps) = op else {
                    panic!("expected steps, not {op:?}")
                };
                for step in steps {
                    let Step::Read(key) = step else {
                        panic!("final transactions only read, but this was {step:?}")
                    };
                    assert!(asked.insert((node, key)), "asked twice");
                }
            }
            let all = (1..=3).flat_map(|node| (0..keys).map(move |at| (Some(node), lasting(at))));
            assert_eq!(asked, all.collect());
            assert_eq!(workload.final_reads(&settings).len(), count);
        }
    }

    /// A database in memory. Every `skew`-th transaction reads what the one before it read, as if
    /// both had begun together.
    fn verdict(workload: &dyn Workload, skew: Option<usize>) -> Verdict {
        let (mut now, mut before) = (BTreeMap::new(), BTreeMap::new());
        let mut events = Vec::new();
        let all = draw(workload, 5, 2000);
        for (number, steps) in all.iter().enumerate() {
            let is_late = skew.is_some_and(|skew| number % skew == 1);
            let mut seen: BTreeMap<SmolStr, Vec<i64>> = if is_late { before } else { now.clone() };
            before = now.clone();
            let mut found = Vec::new();
            for step in steps {
                match step {
                    Step::Read(key) => found.push(match (seen.get(key), workload.name()) {
                        (None, _) => Found::Nothing,
                        (Some(all), "append") => Found::List(all.clone()),
                        (Some(all), _) => Found::Value(all[0]),
                    }),
                    Step::Append(key, value) => {
                        for state in [&mut seen, &mut now] {
                            state.entry(key.clone()).or_default().push(*value);
                        }
                    }
                    Step::Write(key, value) => {
                        for state in [&mut seen, &mut now] {
                            state.insert(key.clone(), vec![*value]);
                        }
                    }
                    Step::Scan(_) => unreachable!("these workloads send no scan"),
                }
            }
            // Two clients take turns. Their transactions overlap, so that only the reads count.
            let process = Process::Client(number as u64 % 2);
            let value = Step::record(steps, &[]);
            events.push((2 * number, Kind::Invoke, process, value));
            events.push((
                2 * number + 3,
                Kind::Ok,
                process,
                Step::record(steps, &found),
            ));
        }
        events.sort_by_key(|(at, ..)| *at);
        let events = (0..).zip(events);
        let events = events.map(|(index, (_, kind, process, value))| {
            Event::new(index, process, kind, "txn", value)
        });
        let history = History::new(events).expect("well formed");
        workload.checkers()[0].check(&history)
    }

    #[test]
    fn only_a_database_that_reads_old_states_is_refused() {
        for workload in [&Append as &dyn Workload, &Wr] {
            let good = verdict(workload, None);
            assert_eq!(good.valid, Valid::Yes, "{}", good.summary);
            let bad = verdict(workload, Some(10));
            assert_eq!(bad.valid, Valid::No, "{}", bad.summary);
        }
    }
}
