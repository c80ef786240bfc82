//! Workload `watch`: transactions write keys, and some clients watch the changes.
//!
//! Each reply to a transaction names its revision. So it is known which changes a watch must report.

use std::collections::{BTreeMap, BTreeSet};

use checker::{
    AnomalyKind, Checker, Event, History, Involved, Kind, Outcome, Valid, Verdict, Violation,
};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use smol_str::{SmolStr, format_smolstr};

use crate::draw::Keys;
use crate::generator::{Context, Generator, Next, Open, Request};
use crate::op::{Act, ConditionalTxn, Op, Transaction};
use crate::revisions::Renumbered;
use crate::transactions::Transactions;
use crate::violation::violation;
use crate::{Load, Workload};

/// Workload in which a watch must report every change once and in order, also if it is resumed at
/// another node.
pub struct Watch;

/// Of so many workers, one watches, once each node has a watcher.
const WATCHES: usize = 5;

/// Number of failures in a row after which a worker gives up the changes that it has missed. Databases keep
/// old changes only for some time.
const FAILURES: u32 = 3;

/// Revision of the first change. An empty store has revision 1.
const FIRST: u64 = 2;

impl Workload for Watch {
    crate::follows_load!();

    fn name(&self) -> &'static str {
        "watch"
    }

    fn about(&self) -> &'static str {
        "clients watch the changes that transactions make; each must come once, in order, also after a resume"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["conditional-txn", "watch"]
    }

    fn generator_of(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Clients {
            nodes: settings.nodes,
            stay: settings.open_watches,
            keys: Keys::new(settings),
            rng: StdRng::seed_from_u64(settings.seed),
            fresh: settings.values_above,
            watches: BTreeMap::new(),
            resume: BTreeMap::new(),
            failures: BTreeMap::new(),
            newest: FIRST,
            open: Open::default(),
        })
    }

    fn final_reads_of(&self, settings: &Load) -> Box<dyn Generator> {
        Transactions.final_reads_of(settings)
    }

    fn final_reads_expected_of(&self, settings: &Load) -> u64 {
        Transactions.final_reads_expected_of(settings)
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Changes)]
    }
}

struct Clients {
    nodes: u16,
    /// True if watchers never move to another node.
    stay: bool,
    keys: Keys,
    rng: StdRng,
    fresh: i64,
    /// For each worker the node at which it watches. `None` if it writes.
    watches: BTreeMap<usize, Option<u16>>,
    /// For each watching worker the revision at which it resumes.
    resume: BTreeMap<usize, u64>,
    /// For each watching worker the number of failures in a row.
    failures: BTreeMap<usize, u32>,
    /// Newest revision in a reply.
    newest: u64,
    open: Open<usize>,
}

impl Clients {
    /// Returns the node at which a worker watches. A fault may hit any node, so even few clients watch them all.
    fn post_of(&mut self, worker: usize) -> Option<u16> {
        if let Some(post) = self.watches.get(&worker) {
            return *post;
        }

        let nodes = usize::from(self.nodes.max(1));
        let watchers = self.watches.values().flatten().count();
        let spacing = if watchers < nodes { 2 } else { WATCHES };
        let post =
            (self.watches.len() >= watchers * spacing).then_some((watchers % nodes) as u16 + 1);

        self.watches.insert(worker, post);
        post
    }
}

impl Generator for Clients {
    fn next(&mut self, context: &Context) -> Next {
        self.open.ask(context.worker);
        if let Some(post) = self.post_of(context.worker) {
            let from = self.resume.get(&context.worker).copied();
            let moves = self.rng.random_bool(0.2) && !self.stay;
            return Next::Invoke(Request {
                op: Op::Watch {
                    prefix: "k".into(),
                    from: from.unwrap_or(FIRST),
                },
                node: if moves {
                    Some(self.rng.random_range(1..=self.nodes))
                } else {
                    self.stay.then_some(post)
                },
            });
        }
        let count = self.rng.random_range(1..=3);
        let keys: BTreeSet<usize> = (0..count).map(|_| self.keys.draw(&mut self.rng)).collect();
        let mut put = |number| {
            self.fresh += 1;
            Act::Put(format_smolstr!("k{number}"), self.fresh)
        };
        let then = keys.into_iter().map(&mut put).collect();
        Next::Invoke(Request {
            op: ConditionalTxn(Transaction {
                then,
                ..Transaction::default()
            }),
            node: None,
        })
    }

    fn update(&mut self, event: &Event) {
        let worker = self.open.end(event);
        if event.kind == Kind::Ok && event.f == "txn" {
            let revision = event.value.as_array().and_then(|reply| reply[1].as_u64());
            self.newest = revision.unwrap_or_default().max(self.newest);
        }
        if let (Kind::Fail, "watch", Some(worker)) = (event.kind, event.f.as_str(), worker) {
            let failures = self.failures.entry(worker).or_default();
            *failures += 1;
            if *failures == FAILURES {
                *failures = 0;
                self.resume.insert(worker, self.newest + 1);
            }
        }
        if event.kind == Kind::Ok && event.f == "watch" {
            self.failures.extend(worker.map(|worker| (worker, 0)));
            let last = event.value.as_array().and_then(|changes| changes.last());
            let last = last.and_then(|change| change[0].as_u64());
            let next = worker.zip(last).map(|(worker, last)| (worker, last + 1));
            self.resume.extend(next);
        }
    }
}

/// Checker for watches. It also judges the transactions, as the workload `transactions` does.
struct Changes;

/// A changed key with its new value.
type Changed = (SmolStr, Option<i64>);

/// What the history shows about the changes of each revision.
#[derive(Default)]
struct Truth {
    /// Changes by revision, each with the operation that proves it.
    all: BTreeMap<u64, BTreeMap<Changed, usize>>,
    /// Changes that may have any revision, because the outcome of their transaction is unknown.
    unknown: BTreeSet<Changed>,
}

/// A successful watch.
struct Seen {
    operation: usize,
    from: u64,
    changes: Vec<(u64, Changed)>,
}

fn read(history: &History) -> (Truth, Vec<Seen>) {
    let (mut truth, mut watches) = (Truth::default(), Vec::new());
    for (number, operation) in history.operations().iter().enumerate() {
        let argument = history.argument(operation).to_value();
        let answer = history.answer(operation).map(|answer| answer.to_value());
        if history.verb(operation) == "watch" {
            let change = |change: &serde_json::Value| {
                let key = change[1].as_str()?.into();
                Some((change[0].as_u64()?, (key, change[2].as_i64())))
            };
            let changes = answer.as_ref().and_then(|answer| answer.as_array());
            if let (Some(changes), Some(from)) = (changes, argument.as_u64()) {
                watches.push(Seen {
                    operation: number,
                    from,
                    changes: changes.iter().filter_map(change).collect(),
                });
            }
            continue;
        }
        let puts = argument[1].as_array().into_iter().flatten();
        let puts = puts.filter(|act| act[0] == "put");
        let puts = puts.filter_map(|act| Some((act[1].as_str()?.into(), act[2].as_i64())));
        match (operation.outcome, answer) {
            (Outcome::Ok, Some(answer)) => {
                let Some(revision) = answer[1].as_u64() else {
                    continue;
                };
                let all = puts.map(|change| (change, number));
                truth.all.entry(revision).or_default().extend(all);
            }
            (Outcome::Info, _) => truth.unknown.extend(puts),
            _ => {}
        }
    }
    for watch in &watches {
        for (revision, change) in &watch.changes {
            let known = truth.all.entry(*revision).or_default();
            if truth.unknown.contains(change) {
                known.entry(change.clone()).or_insert(watch.operation);
            }
        }
    }
    (truth, watches)
}

/// Returns what is wrong with a watch: the anomaly, a sentence, and the operation that contradicts it.
fn wrong(truth: &Truth, watch: &Seen) -> Option<(AnomalyKind, String, Option<usize>)> {
    let mut seen = BTreeSet::new();
    let mut last = watch.from;
    for (revision, change) in &watch.changes {
        let (key, value) = change;
        let value = value.map_or("nothing".into(), |value| value.to_string());
        let report = format!("It reported {value} for {key} at revision {revision}");
        if !seen.insert((*revision, change.clone())) {
            return Some((
                AnomalyKind::RepeatedChange,
                format!("{report} twice."),
                None,
            ));
        }
        if *revision < last {
            let text = format!("{report}, after it had come to revision {last}.");
            return Some((AnomalyKind::ReorderedChange, text, None));
        }
        last = *revision;
        let known = truth.all.get(revision);
        if !known.is_some_and(|known| known.contains_key(change)) {
            let text = format!("{report}, which no transaction wrote there.");
            return Some((AnomalyKind::InventedChange, text, None));
        }
    }
    watch.changes.last()?;
    for (revision, changes) in truth.all.range(watch.from..=last) {
        for (change, proof) in changes {
            if !seen.contains(&(*revision, change.clone())) {
                let (key, value) = change;
                let value = value.map_or("nothing".into(), |value| value.to_string());
                let text = format!(
                    "It went from revision {} to {last}, but did not report {value} for {key} at revision {revision}.",
                    watch.from
                );
                return Some((AnomalyKind::MissedChange, text, Some(*proof)));
            }
        }
    }
    None
}

impl Checker for Changes {
    fn name(&self) -> &'static str {
        "watch"
    }

    fn check(&self, history: &History) -> Verdict {
        let (truth, watches) = read(history);
        let found = watches.iter().filter_map(|watch| {
            let (anomaly, text, proof) = wrong(&truth, watch)?;
            let numbers = [Some(watch.operation), proof].into_iter().flatten();
            let operations = numbers.map(|number| Involved::new(history, number, true));
            let watcher = Involved::new(history, watch.operation, true);
            let node = watcher.node.unwrap_or_default();
            let text = format!("Client {} watched {node}. {text}", watcher.process);
            Some(violation(None, anomaly, text, operations.collect()))
        });
        let violations: Vec<Violation> = found.collect();
        let reported: usize = watches.iter().map(|watch| watch.changes.len()).sum();
        let (valid, summary) = match (violations.first(), reported) {
            (Some(first), _) => {
                let (wrong, all) = (violations.len(), watches.len());
                let text = format!(
                    "Invalid: {wrong} of {all} watches are wrong ({}).",
                    first.anomaly
                );
                (Valid::No, text)
            }
            (None, 0) => (
                Valid::Unknown,
                "Unknown: no watch reported a change.".into(),
            ),
            _ => (
                Valid::Yes,
                format!(
                    "Valid: {reported} reported changes came once and in order, and none is missing."
                ),
            ),
        };
        let watch = Verdict {
            checker: self.name().into(),
            valid,
            summary,
            violations,
            details: json!({ "watches": watches.len(), "changes": reported }),
        };
        let transactions = Renumbered.check(history);
        match transactions.valid > watch.valid {
            true => Verdict {
                checker: watch.checker,
                ..transactions
            },
            false => watch,
        }
    }
}
