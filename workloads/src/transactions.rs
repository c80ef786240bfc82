//! Workload `transactions`: transactions that read, write and compare several keys at once. No
//! value is written twice.

use std::collections::BTreeMap;

use checker::enough::Minimum;
use checker::linearizable::Linearizable;
use checker::linearizable::objects::Objects;
use checker::models::ModelKind;
use checker::{Checker, Event, Kind};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use smol_str::SmolStr;

use crate::draw::{self, Keys};
use crate::generator::{Context, Generator, Next, Open, Request, at_every_node, key};
use crate::op::{Act, Compare, ConditionalTxn, Got, Transaction};
use crate::revisions::Renumbered;
use crate::{Load, Terms, Workload};

/// Workload in which all keys together must behave like one linearizable store. Each transaction
/// must take effect as a whole.
pub struct Transactions;

/// Maximum number of keys in a transaction of the main phase.
const TOGETHER: usize = 3;

/// Maximum number of keys in one final read. Databases limit the length of a transaction.
const FINAL_TOGETHER: usize = 32;

impl Workload for Transactions {
    fn name(&self) -> &'static str {
        "transactions"
    }

    fn about(&self) -> &'static str {
        "transactions that read, compare, set and delete up to three keys at once, checked as one linearizable store with revisions"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["conditional-txn"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Mix::new(settings))
    }

    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        let gets = Vec::from_iter((0..settings.keys).map(key).map(Act::Get));
        let reads = gets
            .chunks(FINAL_TOGETHER)
            .map(|gets| Transaction::unconditional(gets.into()));
        at_every_node(reads.map(ConditionalTxn), settings)
    }

    fn checkers_under(&self, terms: &Terms) -> Vec<Box<dyn Checker>> {
        if terms.is_shared {
            return vec![Box::new(Renumbered)];
        }
        vec![Box::new(Objects {
            kind: ModelKind::Txn,
            limits: Linearizable::default().limits,
            minimum: Minimum::default(),
        })]
    }
}

/// Generator of random transactions:
///
/// - Usually 30 % only read. Of seven others:
/// - three set two keys and read a third;
/// - three set keys on the condition that one or two keys have not changed since the generator last
///   saw them. One condition in five is false on purpose;
/// - one deletes a key, and every second time sets another.
///
/// No value is written twice, and every reply contains revisions. This makes the check fast and
/// counterexamples short.
struct Mix {
    count: usize,
    keys: Keys,
    reads: f64,
    rng: StdRng,
    fresh: i64,
    /// Last known value and revision of each key.
    seen: BTreeMap<SmolStr, Got>,
    open: Open<Transaction>,
}

impl Mix {
    fn new(settings: &Load) -> Mix {
        Mix {
            count: settings.keys,
            keys: Keys::new(settings),
            reads: draw::reads(settings, 0.3),
            rng: StdRng::seed_from_u64(settings.seed),
            fresh: settings.values_above,
            seen: BTreeMap::new(),
            open: Open::default(),
        }
    }

    fn put(&mut self, key: &SmolStr) -> Act {
        self.fresh += 1;
        Act::Put(key.clone(), self.fresh)
    }

    /// Draws `count` different keys, or all keys if there are fewer.
    fn some(&mut self, count: usize) -> Vec<SmolStr> {
        let mut numbers: Vec<usize> = Vec::new();
        while numbers.len() < count.min(self.count) {
            let number = self.keys.draw(&mut self.rng);
            if !numbers.contains(&number) {
                numbers.push(number);
            }
        }
        numbers.into_iter().map(key).collect()
    }

    fn compare(&mut self, key: &SmolStr) -> Compare {
        let seen = self.seen.get(key).copied().flatten();

        // Under a light load no race makes a condition false.
        let seen = match self.rng.random_range(0..10) {
            0 => None,
            1 => {
                seen.map(|(value, revision)| (value.saturating_sub(1), revision.saturating_sub(1)))
            }
            _ => seen,
        };
        match self.rng.random_bool(0.5) {
            true => Compare::Value(key.clone(), seen.map(|(value, _)| value)),
            false => Compare::Revision(key.clone(), seen.map_or(0, |(_, revision)| revision)),
        }
    }

    fn draw(&mut self) -> Transaction {
        let gets = |keys: &[SmolStr]| keys.iter().cloned().map(Act::Get).collect();
        let keys = self.some(TOGETHER);
        if self.rng.random_bool(self.reads) {
            return Transaction::unconditional(gets(&keys));
        }
        match self.rng.random_range(0..7) {
            0..3 => {
                let (read, set) = keys.split_at(keys.len().saturating_sub(2));
                let mut then: Vec<Act> = gets(read);
                then.extend(set.iter().map(|key| self.put(key)));
                Transaction::unconditional(then)
            }
            3..6 => {
                let conditions = self.rng.random_range(1..=keys.len().min(2));
                let compares = keys.iter().take(conditions);
                let compares = compares.map(|key| self.compare(key)).collect();
                let set = keys.iter().rev().take(2);
                Transaction {
                    compares,
                    then: set.map(|key| self.put(key)).collect(),
                    otherwise: gets(&keys),
                }
            }
            _ => {
                let mut then = vec![Act::Delete(keys[0].clone())];
                // Every second one writes nothing else. The newest revision then belongs to no key.
                let other = keys.get(1).filter(|_| self.rng.random_bool(0.5)).cloned();
                then.extend(other.map(|key| self.put(&key)));
                Transaction::unconditional(then)
            }
        }
    }

    /// Records the values and revisions that a reply contains. Returns `None` if the reply is
    /// malformed.
    fn learn(&mut self, asked: &Transaction, event: &Event) -> Option<()> {
        let succeeded = event.value[0].as_bool()?;
        let revision = event.value[1].as_u64()?;
        for (at, act) in asked.carried_out(succeeded).iter().enumerate() {
            let (key, now) = match act {
                Act::Put(key, value) => (key, Some((*value, revision))),
                Act::Delete(key) => (key, None),
                Act::Get(key) => {
                    let got = &event.value[2][at];
                    (key, got[0].as_i64().zip(got[1].as_u64()))
                }
            };
            self.seen.insert(key.clone(), now);
        }
        Some(())
    }
}

impl Generator for Mix {
    fn next(&mut self, _context: &Context) -> Next {
        let asked = self.draw();
        self.open.ask(asked.clone());
        Next::invoke(ConditionalTxn(asked))
    }

    fn update(&mut self, event: &Event) {
        let asked = self.open.end(event);
        if let (Some(asked), Kind::Ok) = (asked, event.kind) {
            self.learn(&asked, event);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Process;
    use std::collections::BTreeSet;

    const SETTINGS: Load = Load::SAMPLE;

    const CONTEXT: Context = Context::SAMPLE;

    fn draw(keys: usize, seed: u64, count: usize) -> Vec<Transaction> {
        let settings = Load {
            keys,
            seed,
            ..SETTINGS
        };
        let mut generator = Transactions.generator(&settings);
        let mut one = || match generator.next(&CONTEXT) {
            Next::Invoke(Request {
                op: ConditionalTxn(asked),
                ..
            }) => asked,
            other => panic!("the mix never ends, but said {other:?}"),
        };
        (0..count).map(|_| one()).collect()
    }

    #[test]
    fn the_same_seed_draws_the_same_transactions_and_no_value_is_written_twice() {
        assert_eq!(draw(5, 1, 500), draw(5, 1, 500));
        assert_ne!(draw(5, 1, 500), draw(5, 2, 500));
        let mut values = BTreeSet::new();
        for act in draw(5, 3, 1000).iter().flat_map(Transaction::acts) {
            if let Act::Put(_, value) = act {
                assert!(values.insert(*value), "{value} is written twice");
            }
        }
        assert!(values.len() > 500, "the mix must write");
    }

    #[test]
    fn of_a_single_key_there_are_transactions_too() {
        for asked in draw(1, 3, 200) {
            assert!(!asked.then.is_empty(), "{asked:?}");
        }
    }

    #[test]
    fn compares_expect_the_last_answer_or_a_false_value() {
        let mut mix = Mix::new(&Load {
            keys: 1,
            ..SETTINGS
        });
        let asked = Transaction::unconditional(vec![Act::Get("k0".into())]);
        mix.open.ask(asked.clone());
        let event = |kind, value| Event::new(0, Process::Client(4), kind, "txn", value);
        mix.update(&event(Kind::Invoke, ConditionalTxn(asked.clone()).value()));
        mix.update(&event(Kind::Ok, asked.answer(true, 9, &[Some((41, 8))])));
        let compares: BTreeSet<String> = (0..200)
            .map(|_| format!("{:?}", mix.compare(&"k0".into())))
            .collect();
        let reported = [
            Compare::Revision("k0".into(), 8),
            Compare::Value("k0".into(), Some(41)),
            Compare::Revision("k0".into(), 7),
            Compare::Value("k0".into(), Some(40)),
            Compare::Revision("k0".into(), 0),
            Compare::Value("k0".into(), None),
        ];
        assert_eq!(
            compares,
            reported
                .iter()
                .map(|reported| format!("{reported:?}"))
                .collect()
        );
    }

    #[test]
    fn final_reads_ask_every_key_of_every_node_once() {
        for (keys, count) in [(5, 3), (FINAL_TOGETHER + 1, 6)] {
            let settings = Load { keys, ..SETTINGS };
            let mut asked = BTreeSet::new();
            for request in Transactions.final_reads(&settings) {
                let ConditionalTxn(Transaction { then, .. }) = request.op else {
                    panic!("only transactions are asked for")
                };
                for act in then {
                    let Act::Get(key) = act else {
                        panic!("final transactions only read, but this was {act:?}")
                    };
                    assert!(asked.insert((request.node, key)), "asked twice");
                }
            }
            let key = |number| format!("k{number}").into();
            let all = (1..=3).flat_map(|node| (0..keys).map(move |at| (Some(node), key(at))));
            assert_eq!(asked, all.collect());
            assert_eq!(Transactions.final_reads(&settings).len(), count);
        }
    }

    #[test]
    fn what_was_done_in_halves_is_found() {
        let write =
            Transaction::unconditional(vec![Act::Put("k0".into(), 1), Act::Put("k1".into(), 2)]);
        let read = Transaction::unconditional(vec![Act::Get("k0".into()), Act::Get("k1".into())]);
        let judged = |second: Got| {
            let mut events = Vec::new();
            let mut tell = |kind, value| {
                let index = events.len() as u64;
                events.push(Event::new(index, Process::Client(0), kind, "txn", value));
            };
            tell(Kind::Invoke, ConditionalTxn(write.clone()).value());
            tell(Kind::Ok, write.answer(true, 2, &[]));
            tell(Kind::Invoke, ConditionalTxn(read.clone()).value());
            tell(Kind::Ok, read.answer(true, 2, &[Some((1, 2)), second]));
            let history = checker::History::new(events).expect("well formed");
            let [judge] = &Transactions.checkers()[..] else {
                panic!("one checker")
            };
            judge.check(&history)
        };
        assert_eq!(judged(Some((2, 2))).valid, checker::Valid::Yes);
        let torn = judged(None);
        assert_eq!(torn.valid, checker::Valid::No);
        assert_eq!(torn.violations[0].anomaly, "half a transaction");
    }
}
