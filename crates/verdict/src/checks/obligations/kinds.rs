//! Answers whether each kind of operation has succeeded, and whether reads and writes did so under the faults.
//!
//! The checks say nothing about operations that always fail. A total count hides them behind those that work.
//!
//! A kind is exempt if fewer than ten of its operations would have succeeded at the success rate of the other kinds. It
//! is also exempt if the database refuses it with a regular answer, such as a mismatch.

use std::collections::BTreeMap;
use std::ops::Range;

use checker::history::MISMATCH;
use checker::{History, Operation, Outcome};
use serde_json::Value;
use workloads::NO_LEASE;
use workloads::allowances::{Allowances, When};

use super::{load, service};
use crate::metrics::fault_windows::joined;
use crate::metrics::operations::until_end_of_load;
use console::counts::counted;
use records::result::obligations::{NotTested, Obligation, Shortfall, Subject};
use records::run::injection::Injection;
use records::run::load::StoredRun;

/// A kind without any success makes the run unknown if the others' share promised it so many. Chance gives that once in 20,000 runs.
const EXPECTED_FOR_UNKNOWN: f64 = 10.0;
/// From so many it is named as not tested. Below, it is merely rare.
const EXPECTED_FOR_NOTE: f64 = 4.0;
/// Number of refusals, such as mismatches, from which a kind without any success is named as not tested.
const MANY_REFUSALS: u64 = 50;
/// Number of reads, or of writes, from which some must succeed under the faults.
const ENOUGH_TRIES: usize = 3;
/// Reads or writes have stopped working if so many in a row fail. Fewer may have lost to each other.
const LAST_TRIES: usize = 30;
/// With so many separate faults, one slow recovery no longer explains that nothing worked between them.
const MANY_FAULTS: usize = 3;
/// Least share of the successful reads, and of the successful writes, that must lie outside all failover windows.
const LEAST_SHARE_OUTSIDE: f64 = 0.2;

/// What an operation does to the data. A transaction can do both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    Read,
    Write,
}

impl Access {
    fn word(self) -> &'static str {
        match self {
            Access::Read => "read",
            Access::Write => "write",
        }
    }

    fn is_done_by(self, history: &History, operation: &Operation) -> bool {
        let columns = history.columns();

        match columns.verb(operation.invoke()).as_str() {
            "read" | "scan" | "watch" => self == Access::Read,
            "txn" => self.is_among(&columns.value(operation.invoke()).to_value()),
            _ => self == Access::Write,
        }
    }

    /// Each step of a transaction is a list that begins with its name.
    fn is_among(self, steps: &Value) -> bool {
        match steps[0].as_str() {
            Some("r" | "scan" | "get") => self == Access::Read,
            Some("w" | "append" | "put" | "delete") => self == Access::Write,
            _ => steps
                .as_array()
                .is_some_and(|steps| steps.iter().any(|step| self.is_among(step))),
        }
    }
}

/// Outcomes of the operations of one kind.
#[derive(Clone, Copy, Default)]
struct Tally<'a> {
    tries: u64,
    ok: u64,
    /// Proper answers that say no.
    refusals: u64,
    last_error: &'a str,
}

/// What the clients' operations show, beyond their number.
#[derive(Default)]
pub struct Coverage {
    pub obligations: Vec<Obligation>,
    pub not_tested: Vec<NotTested>,
}

impl Coverage {
    /// Examines a run. If it has clients, its history must lack the calls of commands.
    pub fn of(run: &StoredRun) -> Coverage {
        let mut coverage = Coverage::default();
        if run.plan.has_clients() {
            coverage = Coverage::of_kinds(&run.history);
            if let Some((since_ns, end_ns)) = load::first_effect_ns(run).zip(load::end_ns(run)) {
                coverage.add_late(&run.history, &run.injections, since_ns..end_ns);
            }
        }

        service::examine(run, &mut coverage);
        coverage
    }

    /// Names reads or writes that succeeded only after `time_ns`, which lasts from the first fault to the end of the load.
    fn add_late(&mut self, history: &History, injections: &[Injection], time_ns: Range<u64>) {
        let columns = history.columns();
        let start_ns = |operation: &Operation| columns.time_ns(operation.invoke());
        let injected_ns = injections
            .iter()
            .filter_map(|fault| Some(fault.injected_ns?[0]))
            .min();

        for access in [Access::Write, Access::Read] {
            let is_meant = |operation: &&Operation| access.is_done_by(history, operation);
            let word = access.word();

            let later =
                of_main_phase(history).filter(|operation| start_ns(operation) >= time_ns.start);
            let first = later
                .filter(is_meant)
                .find(|operation| operation.outcome == Outcome::Ok);
            if first.is_none_or(|first| start_ns(first) < time_ns.end) {
                continue;
            }
            self.not_tested
                .push(NotTested::UnderFaults { name: word.into() });

            // A fault that strikes working writes tests them, however slow the recovery is.
            let is_earlier = |operation: &&Operation| {
                operation
                    .complete()
                    .is_some_and(|event| Some(columns.time_ns(event)) < injected_ns)
            };
            let earlier = history
                .operations()
                .iter()
                .rev()
                .filter(is_earlier)
                .filter(is_meant);
            let last: Vec<_> = earlier.take(LAST_TRIES).collect();
            if last.len() >= ENOUGH_TRIES
                && last
                    .iter()
                    .all(|operation| operation.outcome != Outcome::Ok)
            {
                let reason = format!(
                    "no {word} succeeded from before the first fault until the load had ended"
                );
                self.obligations
                    .push(Subject::LoadMetFaults.unmet(Shortfall::Chance, reason));
            }
        }
    }

    /// Examines each kind of operation in a history without calls of commands.
    pub fn of_kinds(history: &History) -> Coverage {
        let tallies = tallies(history);
        let tries: u64 = tallies.values().map(|tally| tally.tries).sum();
        let ok: u64 = tallies.values().map(|tally| tally.ok).sum();

        let mut coverage = Coverage::default();
        for (verb, tally) in tallies.into_iter().filter(|(_, tally)| tally.ok == 0) {
            // Under faults most operations fail, and a rare kind may meet only those.
            let expected = tally.tries as f64 * ok as f64 / (tries - tally.tries).max(1) as f64;
            let is_unanswered = tally.refusals == 0;

            if is_unanswered && expected >= EXPECTED_FOR_UNKNOWN {
                let reason = format!(
                    "no {verb} succeeded in {} tries; the last error: {}",
                    tally.tries, tally.last_error
                );
                let subject = Subject::Operation(verb.into());
                coverage
                    .obligations
                    .push(subject.unmet(Shortfall::Chance, reason));
            }
            if is_unanswered && expected >= EXPECTED_FOR_NOTE || tally.refusals >= MANY_REFUSALS {
                coverage
                    .not_tested
                    .push(NotTested::Operation { name: verb.into() });
            }
        }
        coverage
    }
}

fn tallies(history: &History) -> BTreeMap<&str, Tally<'_>> {
    let columns = history.columns();
    let mut tallies = BTreeMap::<&str, Tally<'_>>::new();

    for operation in of_main_phase(history) {
        let tally = tallies.entry(columns.verb(operation.invoke())).or_default();
        tally.tries += 1;
        if operation.outcome == Outcome::Ok {
            tally.ok += 1;
            continue;
        }

        let error = operation.complete().and_then(|event| columns.error(event));
        tally.last_error = error.map_or("no answer", |error| error.as_str());
        tally.refusals += u64::from([MISMATCH, NO_LEASE].contains(&tally.last_error));
    }
    tallies
}

fn of_main_phase(history: &History) -> impl Iterator<Item = &Operation> {
    let operations = until_end_of_load(history).iter();
    operations.filter(|operation| !history.columns().is_final(operation.invoke()))
}

/// Answers whether reads and writes succeeded after the first fault, which has acted from `since_ns` on.
/// `has_recovered` says that some succeeded after the load had ended.
pub(super) fn met_faults(
    history: &History,
    injections: &[Injection],
    since_ns: u64,
    has_recovered: bool,
) -> Obligation {
    let period = if has_recovered {
        "after the first fault, until the load ended"
    } else {
        "after the first fault"
    };
    let columns = history.columns();
    let unmet = |reason: String| Subject::LoadMetFaults.unmet(Shortfall::Chance, reason);

    let served = || {
        of_main_phase(history).filter(|operation| {
            operation.outcome == Outcome::Ok && columns.time_ns(operation.invoke()) >= since_ns
        })
    };
    let count = served().count();
    if count == 0 {
        return unmet(format!("no operation succeeded {period}"));
    }

    let heals_ns = heals_of_separate_faults(injections);
    let last_heal_ns = heals_ns.last().filter(|_| heals_ns.len() >= MANY_FAULTS);

    for access in [Access::Write, Access::Read] {
        let is_meant = |operation: &&Operation| access.is_done_by(history, operation);
        let word = access.word();

        // A queue has no reads, and a load may have only a few.
        let tries_before = |end_ns: u64| {
            let is_in_time = |operation: &&Operation| {
                (since_ns..end_ns).contains(&columns.time_ns(operation.invoke()))
            };
            of_main_phase(history)
                .filter(is_in_time)
                .filter(is_meant)
                .take(ENOUGH_TRIES)
                .count()
        };
        let first_ns = served()
            .find(is_meant)
            .map(|first| columns.time_ns(first.invoke()));

        if first_ns.is_none() && tries_before(u64::MAX) == ENOUGH_TRIES {
            return unmet(format!("no {word} succeeded {period}"));
        }
        if let Some(&heal_ns) = last_heal_ns
            && first_ns > Some(heal_ns)
            && tries_before(heal_ns) == ENOUGH_TRIES
        {
            return unmet(format!(
                "no {word} succeeded between the first and the last of {} faults: give a longer --interval",
                heals_ns.len()
            ));
        }
    }

    Subject::LoadMetFaults.met(format!(
        "{} succeeded after the first fault",
        counted(count, "operation")
    ))
}

/// Answers whether a promise with `at-failover` has left enough operations that no failover excuses.
pub(super) fn outside_failovers(history: &History, allowances: &Allowances) -> Obligation {
    let columns = history.columns();
    let subject = Subject::OutsideFailovers;
    let mut clauses = Vec::new();

    for access in [Access::Write, Access::Read] {
        let mut all: u64 = 0;
        let mut outside: u64 = 0;
        for operation in of_main_phase(history) {
            if let Some(end) = operation.complete()
                && operation.outcome == Outcome::Ok
                && access.is_done_by(history, operation)
            {
                let period_ns = columns.time_ns(operation.invoke())..=columns.time_ns(end);
                all += 1;
                outside += u64::from(!allowances.allows(When::AtFailover, period_ns));
            }
        }

        let clause = format!(
            "{outside} of {} lay outside the failover windows",
            counted(all, &format!("successful {}", access.word()))
        );
        if (outside as f64) < all as f64 * LEAST_SHARE_OUTSIDE {
            let reason = format!(
                "only {clause}, in which [promises] allows anomalies: give the run more --time, or leave more time between the faults"
            );
            return subject.unmet(Shortfall::Chance, reason);
        }
        clauses.push(clause);
    }
    subject.met(clauses.join("; "))
}

/// Returns when the heals of the faults with an effect began, in order. Faults that overlap count as one.
fn heals_of_separate_faults(injections: &[Injection]) -> Vec<u64> {
    let acted = injections.iter().filter(|fault| fault.effect.is_some());
    let periods = acted.filter_map(|fault| Some(fault.injected_ns?[0]..fault.healed_ns?[0]));
    Vec::from_iter(joined(periods).iter().map(|period| period.end))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checker::{Event, Kind, Process};
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};
    use serde_json::json;

    use super::*;
    use crate::fixture;

    /// Returns a history with one operation in each nanosecond. Each has a verb, a value, and an error unless it succeeds.
    fn history<'a>(operations: impl Iterator<Item = (&'a str, Value, Option<&'a str>)>) -> History {
        let mut events = Vec::new();
        for (at, (verb, value, error)) in (0..).zip(operations) {
            let event = |index, kind| Event {
                time: Duration::from_nanos(at),
                ..Event::new(index, Process::Client(0), kind, verb, value.clone())
            };
            events.push(event(2 * at, Kind::Invoke));
            events.push(Event {
                error: error.map(Into::into),
                ..event(2 * at + 1, error.map_or(Kind::Ok, |_| Kind::Fail))
            });
        }
        History::new(events).unwrap()
    }

    #[test]
    fn a_kind_without_success_counts_only_if_it_had_its_chances() {
        let gaps = |every: u64, error: &str| {
            let coverage = Coverage::of_kinds(&history((0..300).map(|at| match at % every {
                0 => ("cas", json!([1, 2]), Some(error)),
                _ => ("write", json!(1), None),
            })));
            (coverage.obligations.len(), coverage.not_tested.len())
        };

        assert_eq!(gaps(3, "status 500"), (1, 1));
        assert_eq!(gaps(50, "status 500"), (0, 1));
        assert_eq!(gaps(150, "status 500"), (0, 0));
        assert_eq!(gaps(3, MISMATCH), (0, 1));
        assert_eq!(gaps(10, MISMATCH), (0, 0));
    }

    #[test]
    fn errors_that_hit_all_kinds_alike_make_no_run_unknown() {
        for seed in 0..200 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let rare = rng.random_range(0.002..0.2);
            let served = rng.random_range(0.01..0.9);

            let history = history((0..600).map(|_| {
                let verb = if rng.random_bool(rare) {
                    "delete"
                } else {
                    "write"
                };
                (verb, json!(1), (!rng.random_bool(served)).then_some("down"))
            }));
            assert_eq!(Coverage::of_kinds(&history).obligations, [], "seed {seed}");
        }
    }

    #[test]
    fn failover_windows_must_leave_a_fifth_of_the_reads_and_of_the_writes() {
        let is_met = |window: Range<u64>, reads_until: u64| {
            let history = history((0..100).map(|at| {
                let verb = if at % 2 == 0 && at < reads_until {
                    "read"
                } else {
                    "write"
                };
                (verb, json!(at), None)
            }));
            let allowances = Allowances {
                failovers: vec![window],
                ..Allowances::default()
            };
            outside_failovers(&history, &allowances).unmet().is_none()
        };

        assert!(is_met(0..80, 100));
        assert!(!is_met(0..82, 100));
        assert!(!is_met(0..50, 50));
    }

    #[test]
    fn writes_after_the_load_have_not_met_the_faults() {
        let faults = [Injection {
            injected_ns: Some([50, 50]),
            ..fixture::valid().injections[0].clone()
        }];
        let gaps = |refused: Range<u64>| {
            let writes =
                (0..100).map(|at| ("write", json!(at), refused.contains(&at).then_some("down")));
            let mut coverage = Coverage::default();
            coverage.add_late(&history(writes), &faults, 50..90);
            (coverage.obligations.len(), coverage.not_tested.len())
        };

        assert_eq!(gaps(10..80), (0, 0));
        assert_eq!(gaps(50..95), (0, 1));
        assert_eq!(gaps(10..95), (1, 1));
    }

    #[test]
    fn writes_must_succeed_after_one_fault_and_between_many() {
        let example = fixture::valid().injections[0].clone();
        let fault = |at: u64| Injection {
            injected_ns: Some([at, at]),
            healed_ns: Some([at + 5, at + 5]),
            effect: Some("it acted".into()),
            ..example.clone()
        };
        let is_met = |faults: &[u64], writes_fail: Range<u64>| {
            let history = history((0..100).map(|at| match at % 2 {
                0 => ("txn", json!([["r", "k", null]]), None),
                _ => (
                    "txn",
                    json!([["append", "k", at]]),
                    writes_fail.contains(&at).then_some("down"),
                ),
            }));
            let faults = Vec::from_iter(faults.iter().copied().map(fault));
            met_faults(&history, &faults, 10, false).unmet().is_none()
        };

        assert!(is_met(&[10], 10..90));
        assert!(!is_met(&[10], 10..100));
        assert!(is_met(&[10, 12, 14], 10..90));
        assert!(!is_met(&[10, 30, 50], 10..90));
        assert!(is_met(&[10, 30, 50], 10..45));
    }
}
