//! Compares the judge of transactions with brute force, on small histories of every shape and on
//! random ones.

use crate::isolation::executions::{Respects, serializable, snapshot};
use crate::isolation::{Case, cases, definitions};
use crate::made::random::Random;
use checker::isolation::{Findings, Isolation, Model, from_history};
use checker::limits::{Meter, NO_END};

/// Returns whether some execution at the level of a model gives the history. `None` for the models that only have a
/// definition by cycles.
fn is_executable(case: &Case, model: Model) -> Option<bool> {
    Some(match model.name() {
        "serializable" => serializable(case, Respects::Nothing),
        "strong-session-serializable" => serializable(case, Respects::Sessions),
        "strict-serializable" => serializable(case, Respects::RealTime),
        "snapshot-isolation" => snapshot(case, Respects::Nothing),
        "strong-session-snapshot-isolation" => snapshot(case, Respects::Sessions),
        "strong-snapshot-isolation" => snapshot(case, Respects::RealTime),
        _ => return None,
    })
}

/// Results at one model.
#[derive(Clone, Default)]
struct Count {
    invalid: u64,
    missed: u64,
    false_alarms: u64,
}

/// Compares verdicts, and counts what was compared.
struct Tally {
    counts: Vec<Count>,
    /// The first wrong verdict.
    wrong: Option<String>,
}

impl Tally {
    fn new() -> Tally {
        Tally {
            counts: vec![Count::default(); Model::all().count()],
            wrong: None,
        }
    }

    fn compare(&mut self, case: &Case) {
        let history = from_history::transactions(&case.history()).expect("the history is read");
        let (violated, meter) = (definitions::violated(case), Meter::new(NO_END));
        let is_known = |model: &Model| {
            model.implies(Model::READ_COMMITTED) || definitions::knows_uncommitted(case)
        };
        let theirs = |model: Model| violated.contains(model.name());
        for (model, count) in Model::all()
            .zip(&mut self.counts)
            .filter(|(model, _)| is_known(model))
        {
            let is_executable = is_executable(case, model);
            assert_ne!(
                is_executable,
                Some(theirs(model)),
                "the oracles differ at {model}: {case:?}"
            );
            let findings = Findings::under(&history, model, &meter).expect("it can be judged");
            assert!(
                findings.undecided().is_empty(),
                "not proved at {model}: {case:?}"
            );
            // A verdict also names the other models that the history violates.
            let anomalies = findings.anomalies();
            let accuses = |other: Model| anomalies.iter().any(|anomaly| other.forbids(*anomaly));
            let is_alarm =
                Model::all().any(|other| accuses(other) && !theirs(other) && is_known(&other));
            let is_missed = theirs(model) && !accuses(model);
            count.invalid += u64::from(theirs(model));
            count.missed += u64::from(is_missed);
            count.false_alarms += u64::from(is_alarm);
            if is_alarm || is_missed {
                self.wrong.get_or_insert_with(|| {
                    format!("{model} has {anomalies:?}, but {violated:?} are violated: {case:?}")
                });
            } else if theirs(model) {
                let judge = Isolation {
                    model: Some(model),
                    ..Isolation::default()
                };
                let verdict = judge.judge(&history, &meter);
                assert!(
                    !verdict.violations.is_empty(),
                    "not explained at {model}: {case:?}"
                );
            }
        }
    }

    /// Compares every `stride`-th small history and some random ones.
    fn small(is_list: bool, stride: u64, random: u64) -> Tally {
        let (mut tally, mut at) = (Tally::new(), 0);
        for count in 1..=3 {
            cases::all(is_list, count, &mut |case| {
                at += 1;
                if at % stride == 0 {
                    tally.compare(case);
                }
            });
        }
        let mut source = Random(7);
        for _ in 0..random {
            tally.compare(&cases::random(is_list, &mut source));
        }
        tally
    }

    /// Compares random histories of three to seven transactions.
    fn longer(is_list: bool, count: u64) -> Tally {
        let (mut tally, mut source) = (Tally::new(), Random(11));
        for _ in 0..count {
            tally.compare(&cases::nearly_right(is_list, &mut source));
        }
        tally
    }

    fn is_right(&self) {
        assert_eq!(self.wrong, None);
    }
}

// The strides are prime numbers, so that all shapes occur.
#[test]
fn lists_are_judged_as_the_definitions_and_all_executions_say() {
    Tally::small(true, crate::size(5_003, 503), crate::size(400, 2_000)).is_right();
    Tally::longer(true, crate::size(200, 1_000)).is_right();
}

#[test]
fn registers_are_judged_as_the_definitions_and_all_executions_say() {
    Tally::small(false, crate::size(5_003, 503), crate::size(400, 2_000)).is_right();
    Tally::longer(false, crate::size(200, 1_000)).is_right();
}

#[test]
#[ignore = "takes minutes; prints a table"]
fn misses_and_false_alarms_at_each_model() {
    const HISTORIES: u64 = 20_000;
    let [lists, registers] = [true, false].map(|is_list| Tally::longer(is_list, HISTORIES));
    println!(
        "\n{HISTORIES} random histories of lists and as many of registers, each of 3 to 7 transactions\n"
    );
    println!(
        "| model | lists: invalid | missed | false alarms | registers: invalid | missed | false alarms |"
    );
    println!("|---|--:|--:|--:|--:|--:|--:|");
    for (at, model) in Model::all().enumerate() {
        let cells = [&lists, &registers].map(|tally| {
            let count = &tally.counts[at];
            format!(
                "{} | {} | {}",
                count.invalid, count.missed, count.false_alarms
            )
        });
        println!("| `{model}` | {} |", cells.join(" | "));
    }
    lists.is_right();
    registers.is_right();
}

#[test]
#[ignore = "takes minutes; run it after a change of the judge"]
fn many_small_histories_are_judged_right() {
    Tally::small(true, 11, 100_000).is_right();
    Tally::small(false, 11, 100_000).is_right();
}
