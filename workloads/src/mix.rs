//! Workload `mix`: several others side by side, as far as the system speaks their verbs.
//!
//! Each part keeps its clients for the whole run, so leases are renewed and watches stay open throughout a fault. Its keys
//! begin with its name, so its history can be judged by itself.
//!
//! The parts are `register`, `append`, `watch` and `lease`, and the seed adds at least one more. Transactions of a mix
//! delete only the brief keys of `watch`: if the reply to a delete is lost, no later read shows at which revision the delete happened.

use std::collections::BTreeSet;

use checker::{Checker, Event, History, Operation, Outcome, Valid, Verdict};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use serde_json::{Value, json};
use smol_str::SmolStr;

use crate::allowances::Allowances;
use crate::generator::{Context, Generator, Next, Open, Request};
use crate::lane::Lane;
use crate::native_lock::NativeLock;
use crate::op::{Act, ConditionalTxn, Op};
use crate::translate::{only, undecided};
use crate::{Load, Terms, WORKLOADS, Workload};

/// Name of the workload.
pub const NAME: &str = "mix";

/// Workload that runs others side by side.
pub struct Mix;

/// Values of a part without a [`Lane`] begin above this one, and those of two such parts so far apart. A run that reaches
/// either writes values twice.
const ABOVE_LANES: i64 = 500_000_000;
const VALUES: i64 = 90_000_000;

/// A part with fewer answers than this may stay undecided.
const FEW: usize = 500;

/// Parts of every mix. Each has a verb, and so code in the database, of its own.
const ALWAYS: [&str; 4] = ["register", "append", "watch", "lease"];

/// Fewest parts of a mix, if the system can run so many.
const FEWEST_PARTS: usize = 3;

/// Returns the parts of a run. All workloads at once would leave too few clients for each, so the seed chooses among
/// those that are not [`ALWAYS`] there.
fn parts(settings: &Load) -> Vec<(&'static dyn Workload, Load)> {
    let speaks = |verb: &str| settings.speaks(verb);
    let possible = (0..)
        .zip(all())
        .filter(|(_, part)| part.lacked_verb(&speaks).is_none());
    let (mut chosen, mut others): (Vec<_>, Vec<_>) =
        possible.partition(|(_, part)| ALWAYS.contains(&part.name()));

    others.shuffle(&mut StdRng::seed_from_u64(settings.seed));
    others.truncate(FEWEST_PARTS.saturating_sub(chosen.len()).max(1));
    chosen.extend(others);

    chosen
        .into_iter()
        .zip(0..)
        .map(|((number, part), place)| {
            let values_above = match Lane::of(part.name(), settings.values_above) {
                Some(_) => 0,
                None => settings.values_above + ABOVE_LANES + VALUES * place,
            };
            let own = Load {
                seed: settings.seed.wrapping_add(number),
                values_above,
                // A transaction that only deletes does not show whether it changed anything.
                keys: settings.keys.max(2),
                ..settings.clone()
            };
            (part, own)
        })
        .collect()
}

/// Returns all workloads that can be a part.
fn all() -> impl Iterator<Item = &'static dyn Workload> {
    let all = WORKLOADS.iter().copied();
    // Only keys keep the histories of the parts apart.
    let all = all.filter(|part| crate::uses_keys(*part));
    // A bank needs more than some isolation levels promise.
    let all = all.filter(|part| part.name() != crate::bank::NAME);
    all.filter(|part| part.name() != Mix.name() && part.invalid_is_right().is_none())
}

/// Returns all workloads whose operations a mix can have. Only an observer of sequences takes the database's own locks.
fn judged() -> impl Iterator<Item = &'static dyn Workload> {
    all().chain([&NativeLock as &dyn Workload])
}

pub(crate) fn prefix(part: &dyn Workload) -> String {
    format!("{}-", part.name())
}

/// Returns the beginning of the keys of `part` in a run of `workload`. `None` if the run lacks that part.
pub(crate) fn prefix_in(
    workload: &dyn Workload,
    part: &dyn Workload,
    load: &Load,
) -> Option<String> {
    if workload.name() != NAME {
        return (workload.name() == part.name()).then(String::new);
    }
    let has_part = parts(load).iter().any(|(one, _)| one.name() == part.name());
    has_part.then(|| prefix(part))
}

impl Workload for Mix {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "up to five other workloads side by side, each with its own clients and keys"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["read"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        let part = |(part, own): (&dyn Workload, Load)| Part {
            prefix: prefix(part),
            lane: Lane::of(part.name(), settings.values_above),
            generator: part.generator(&own),
        };
        Box::new(Parts {
            all: parts(settings).into_iter().map(part).collect(),
            nodes: settings.nodes.max(1).into(),
            open: Open::default(),
        })
    }

    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        final_reads_of(parts(settings))
    }

    fn quick_reads(&self, settings: &Load) -> Vec<Request> {
        final_reads_of(parts(settings).into_iter().take(1))
    }

    fn checkers_under(&self, terms: &Terms) -> Vec<Box<dyn Checker>> {
        self.checkers_allowing(terms, &Allowances::default())
    }

    fn checkers_allowing(&self, terms: &Terms, allowances: &Allowances) -> Vec<Box<dyn Checker>> {
        vec![checker(terms, allowances, |part, terms, allowances| {
            part.checkers_allowing(terms, allowances)
        })]
    }
}

/// Chooses the checkers of one part.
type CheckersOf = fn(&dyn Workload, &Terms, &Allowances) -> Vec<Box<dyn Checker>>;

/// Returns the checker of a mix, which judges each part with the checkers that `checkers_of` chooses.
pub(crate) fn checker(
    terms: &Terms,
    allowances: &Allowances,
    checkers_of: CheckersOf,
) -> Box<dyn Checker> {
    Box::new(Each {
        terms: Terms {
            is_shared: true,
            ..*terms
        },
        allowances: allowances.clone(),
        checkers_of,
    })
}

struct Part {
    prefix: String,
    lane: Option<Lane>,
    generator: Box<dyn Generator>,
}

impl Part {
    fn next(&mut self, context: &Context) -> Next {
        match self.generator.next(context) {
            Next::Invoke(Request { op, node }) => {
                let mut op = without_deletes(op.below(&self.prefix));
                if let Some(lane) = self.lane {
                    lane.enter(&mut op);
                }
                Next::Invoke(Request { op, node })
            }
            other => other,
        }
    }
}

/// Reads what a transaction would delete. A delete whose reply is lost leaves no trace of its revision in a store
/// that other clients write, too.
fn without_deletes(op: Op) -> Op {
    let ConditionalTxn(mut transaction) = op else {
        return op;
    };
    let lists = [&mut transaction.then, &mut transaction.otherwise];
    for act in lists.into_iter().flatten() {
        if let Act::Delete(key) = act
            && !crate::watch::is_brief(key)
        {
            *act = Act::Get(std::mem::take(key));
        }
    }
    ConditionalTxn(transaction)
}

struct Parts {
    all: Vec<Part>,
    nodes: usize,
    /// The part of each open operation.
    open: Open<usize>,
}

/// Deals a worker to one of `parts` parts.
///
/// Workers repeat their choice of a node after twice the number of nodes. The deal skips a part whenever it would fall into
/// step with that, so that each part gets clients at every node.
fn part_of(worker: usize, parts: usize, nodes: usize) -> Option<usize> {
    let period = (1..=parts)
        .map(|rounds| rounds * 2 * nodes)
        .find(|workers| workers.is_multiple_of(parts))?;
    Some((worker + worker / period) % parts)
}

impl Generator for Parts {
    fn next(&mut self, context: &Context) -> Next {
        let Some(part) = part_of(context.worker, self.all.len(), self.nodes) else {
            return Next::Pending;
        };

        self.open.ask(part);
        self.all[part].next(context)
    }

    fn update(&mut self, event: &Event) {
        let Some(part) = self.open.reason(event) else {
            return;
        };
        let part = &mut self.all[part];

        // The part knows its keys without the prefix.
        let own = event.key.as_ref().map(|key| {
            let own = key.strip_prefix(part.prefix.as_str());
            own.map_or_else(|| key.clone(), SmolStr::new)
        });
        let mut event = Event {
            key: own,
            ..event.clone()
        };
        if let Some(lane) = part.lane {
            lane.leave(&mut event);
        }
        part.generator.update(&event);
    }
}

/// Returns the final reads of these parts, one part after the other.
fn final_reads_of(parts: impl IntoIterator<Item = (&'static dyn Workload, Load)>) -> Vec<Request> {
    let mut reads = Vec::new();
    for (part, load) in parts {
        let prefix = prefix(part);
        for Request { op, node } in part.final_reads(&load) {
            let op = op.below(&prefix);
            reads.push(Request { op, node });
        }
    }
    reads
}

/// Checker that judges each part by itself.
struct Each {
    terms: Terms,
    allowances: Allowances,
    checkers_of: CheckersOf,
}

/// Returns a key of an operation. `None` if it has none.
fn key(history: &History, operation: &Operation) -> Option<SmolStr> {
    if let Some(key) = history.key(operation) {
        return Some(key.clone());
    }
    // A transaction is a list of steps, or has three lists, of which the second one is never empty.
    let value = history.argument(operation).to_value();
    if history.verb(operation) == "scan" {
        return value[0].as_str().map(SmolStr::from);
    }
    let first = match value[0][1].as_str() {
        Some(_) if value[0][0].is_string() => &value[0],
        _ => &value[1][0],
    };
    first[1].as_str().map(SmolStr::from)
}

/// Returns the name of the part to which an operation of a mix belongs. `None` if it belongs to no part.
pub fn part_name(history: &History, operation: &Operation) -> Option<&'static str> {
    let key = key(history, operation)?;
    let mut names = judged().map(|part| part.name());
    names.find(|name| {
        key.strip_prefix(name)
            .is_some_and(|rest| rest.starts_with('-'))
    })
}

/// Returns the history of each part that has operations. All events keep their positions.
fn split(history: &History) -> Vec<(&'static dyn Workload, Result<History, String>)> {
    let parts: Vec<&dyn Workload> = judged().collect();
    let prefixes: Vec<String> = parts.iter().map(|part| prefix(*part)).collect();

    let owners = Vec::from_iter(history.operations().iter().map(|operation| {
        let key = key(history, operation).unwrap_or_default();
        prefixes.iter().position(|prefix| key.starts_with(prefix))
    }));

    let found: BTreeSet<usize> = owners.iter().flatten().copied().collect();
    let histories = found.into_iter().map(|part| {
        (
            parts[part],
            only(history, |number| owners[number] == Some(part)),
        )
    });
    histories.collect()
}

impl Checker for Each {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History) -> Verdict {
        self.check_with_budget(history, 1)
    }

    fn check_with_budget(&self, history: &History, factor: u32) -> Verdict {
        let mut verdicts: Vec<(&str, Verdict)> = Vec::new();
        let mut silent: Vec<&str> = Vec::new();
        for (part, history) in split(history) {
            let answers = history.as_ref().map_or(0, |history| {
                let operations = history.operations().iter();
                operations
                    .filter(|operation| operation.outcome == Outcome::Ok)
                    .count()
            });
            for checker in (self.checkers_of)(part, &self.terms, &self.allowances) {
                let verdict = match &history {
                    Ok(history) => checker.check_with_budget(history, factor),
                    Err(reason) => undecided(NAME, reason),
                };
                // A short run can leave a part almost without answers. The others still prove something.
                match verdict.valid == Valid::Unknown && answers < FEW {
                    true => silent.push(part.name()),
                    false => verdicts.push((part.name(), verdict)),
                }
            }
        }
        let worst = verdicts.iter().map(|(_, verdict)| verdict.valid).max();
        let valid = worst.unwrap_or(Valid::Unknown);
        let worst = verdicts
            .iter()
            .filter(|(_, verdict)| verdict.valid == valid);
        let summary = match (valid, verdicts.len()) {
            (_, 0) => "Unknown: too few operations of each workload got an answer.".into(),
            (Valid::Yes, _) => {
                let names: Vec<&str> = verdicts.iter().map(|(name, _)| *name).collect();
                let few = match silent.is_empty() {
                    true => String::new(),
                    false => format!(" Too little was done for {}.", silent.join(", ")),
                };
                let apart = self.allowances.reservation();
                format!(
                    "Valid: {apart}all parts are valid ({}).{few}",
                    names.join(", ")
                )
            }
            _ => {
                let worst = worst.map(|(name, verdict)| format!("{name}: {}", verdict.summary));
                worst.collect::<Vec<_>>().join(" ")
            }
        };
        let limit = verdicts.iter().find_map(|(_, part)| part.undecided_by());
        let details = verdicts.iter().map(|(name, verdict)| {
            let part = json!({ "valid": verdict.valid, "summary": verdict.summary, "details": verdict.details });
            ((*name).to_owned(), part)
        });
        Verdict {
            checker: self.name().into(),
            valid,
            summary,
            details: Value::Object(details.collect()),
            violations: verdicts
                .into_iter()
                .flat_map(|(_, verdict)| verdict.violations)
                .collect(),
        }
        .because_of(limit.filter(|_| valid == Valid::Unknown))
    }
}

#[test]
fn each_part_gets_a_worker_of_each_kind_at_each_node() {
    for parts in 1..=5 {
        for nodes in 1..=7 {
            let workers = 0..parts * 2 * nodes;
            let seats = workers
                .clone()
                .map(|worker| (part_of(worker, parts, nodes), worker % (2 * nodes)));
            assert_eq!(BTreeSet::from_iter(seats).len(), workers.len());
        }
    }
}
