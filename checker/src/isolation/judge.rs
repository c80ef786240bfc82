//! Turns the findings about a history into a verdict.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::coverage::Coverage;
use crate::enough::{Minimum, WorkDone};
use crate::history::{History, Outcome};
use crate::isolation::cycles::Order;
use crate::isolation::drawing::Drawn;
use crate::isolation::models::Model;
use crate::isolation::orders::Tried;
use crate::isolation::transactions::Transactions;
use crate::isolation::{Findings, from_history};
use crate::limits::{EDGES, Meter, NO_END};
use crate::verdict::{Checker, Undecided, Valid, Verdict};

/// Name of the checker in its verdicts.
const NAME: &str = "isolation";

/// Checker for the isolation of list-append and rw-register transactions. The verb of each operation
/// is `txn`, and its value a list such as `[["append", "x", 5], ["r", "y", null]]`.
///
/// It never reports a violation that does not exist. In a long history it can miss one that depends on an order of
/// writes that no read shows. The summary of such a history says "no anomaly found".
#[derive(Clone, Copy, Debug, Default)]
pub struct Isolation {
    /// The consistency model that the database promises. `None` demands strict serializability, and
    /// the summary says so.
    pub model: Option<Model>,
    /// Minimum of completed work. If the history has less, the verdict is unknown instead of valid.
    pub minimum: Minimum,
}

/// Content of [`Verdict::details`] for the checker [`Isolation`], stored there as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Details {
    /// `list-append` or `rw-register`.
    pub kind: String,
    /// Number of transactions.
    pub transactions: u64,
    /// Number of these with an unknown outcome.
    pub unknown_outcomes: u64,
    /// The model that decided the verdict.
    pub model: String,
    /// All anomalies of the history by Elle's names, also those that the model allows.
    pub anomalies: Vec<String>,
    /// The models that the history violates.
    pub violated: Vec<String>,
    /// The strongest models that may still hold.
    pub may_hold: Vec<String>,
    /// Cycles that the model forbids, to draw them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cycles: Vec<Drawn>,
    /// Kinds of cycles for which the search was stopped before it had an answer.
    pub undecided: Vec<String>,
}

impl Checker for Isolation {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History) -> Verdict {
        self.check_with_budget(history, 1)
    }

    fn check_with_budget(&self, history: &History, factor: u32) -> Verdict {
        self.check_within(
            history,
            &Meter::new(NO_END).with_edges(EDGES * u64::from(factor)),
        )
    }
}

fn unknown(reason: &str, details: Value) -> Verdict {
    Verdict {
        checker: NAME.into(),
        valid: Valid::Unknown,
        summary: format!("Unknown: {reason}."),
        violations: Vec::new(),
        details,
    }
}

fn names(models: impl Iterator<Item = Model>) -> Vec<String> {
    models.map(|model| model.name().into()).collect()
}

/// Counts each transaction as a read, a write or both.
fn coverage(history: &Transactions) -> Coverage {
    let mut coverage = Coverage::default();
    for (number, transaction) in history.all.iter().enumerate() {
        let steps = &history.ops[history.places(number)];
        let reads = steps.iter().filter(|step| step.is_read()).count();
        let is_ok = transaction.outcome == Outcome::Ok;

        if reads > 0 && is_ok {
            coverage.answered(transaction.ended as usize);
        } else if reads > 0 {
            coverage.failed();
        }
        if reads < steps.len() && is_ok {
            coverage.written(transaction.began as usize);
        }
    }
    coverage
}

impl Isolation {
    /// Judges a history within the budget of `meter`.
    pub fn check_within(&self, history: &History, meter: &Meter<'_>) -> Verdict {
        match from_history::transactions(history) {
            Ok(transactions) => self.judge(&transactions, meter),
            Err(malformed) => unknown(&malformed.to_string(), Value::Null),
        }
    }

    /// Judges transactions within the budget of `meter`. O(micro-operations and elements) if there is
    /// no anomaly.
    pub fn judge(&self, history: &Transactions, meter: &Meter<'_>) -> Verdict {
        let model = self.model.unwrap_or(Model::STRICT_SERIALIZABLE);
        let findings = match Findings::under(history, model, meter) {
            Ok(findings) => findings,
            Err(reason) => return unknown(&reason, Value::Null),
        };
        let anomalies = findings.anomalies();
        let is_violated = |model: &Model| anomalies.iter().any(|anomaly| model.forbids(*anomaly));
        let count = |outcome| {
            let all = history.all.iter();
            all.filter(|transaction| transaction.outcome == outcome)
                .count() as u64
        };
        let mut named: Vec<String> = anomalies.iter().map(|anomaly| anomaly.name()).collect();
        named.dedup();
        let mut details = Details {
            kind: history.kind.name().into(),
            transactions: history.all.len() as u64,
            unknown_outcomes: count(Outcome::Info),
            model: model.name().into(),
            anomalies: named,
            violated: names(Model::all().filter(is_violated)),
            may_hold: names(Model::strongest(&anomalies).into_iter()),
            cycles: Vec::new(),
            undecided: findings.undecided().iter().map(|one| one.name()).collect(),
        };
        let asked = match self.model {
            Some(model) => model.name().into(),
            None => format!("{model}, the strongest model, because no other one was asked for"),
        };
        let json = serde_json::json!(details);
        if is_violated(&model) {
            let violations = findings.violations(history, model, &mut details.cycles);
            let json = serde_json::json!(details);
            let left = match &details.may_hold[..] {
                [] => "No model holds".into(),
                left => format!("The strongest that may hold: {}", left.join(", ")),
            };
            let found: Vec<&str> = violations.iter().map(|one| one.anomaly.as_str()).collect();
            let lost = match findings.lost(model) {
                None => String::new(),
                Some((_, 1)) => "1 acknowledged append is lost; ".into(),
                Some((_, count)) => format!("{count} acknowledged appends are lost; "),
            };
            let summary = format!(
                "Invalid: {lost}the transactions have {}. Checked against {asked}. {left}.",
                found.join(", ")
            );
            return Verdict {
                checker: NAME.into(),
                valid: Valid::No,
                summary,
                violations,
                details: json,
            };
        }
        let done = WorkDone {
            ok_operations: count(Outcome::Ok),
            ..WorkDone::default()
        };
        let minimum = Minimum {
            ok_operations: self.minimum.ok_operations,
            ..Minimum::default()
        };
        if findings.undecided().iter().any(|one| model.forbids(*one)) {
            let reason = match meter.is_over() {
                true => "the given time was used up before all cycles were searched for".into(),
                false => format!(
                    "some kinds of cycles could not be decided within {} edges each",
                    meter.edges()
                ),
            };
            let limit = (!meter.is_over()).then_some(Undecided::Edges);
            return unknown(&reason, json).because_of(limit);
        }
        if let Some(reason) = done.lacks(&minimum) {
            return unknown(
                &format!("too little was done to say anything: {reason}"),
                json,
            );
        }
        if findings.is_empty {
            return unknown(
                "no transaction read what another one wrote, so nothing follows about their order",
                json,
            );
        }
        if self.minimum.ok_operations > 0
            && let Some(reason) = coverage(history).gap("")
        {
            return unknown(&reason, json);
        }
        if !history.is_timed && model.weakest_cycle().1 == Order::RealTime {
            let weaker = Model::all()
                .filter(|other| model.implies(*other) && other.weakest_cycle().1 < Order::RealTime);
            let weaker = weaker
                .max_by_key(|other| other.weakest_cycle())
                .unwrap_or(model);
            let reason = format!(
                "no anomaly found, but {model} needs real time, and the history has no invocations; record them, or add --consistency-model {weaker}"
            );
            return unknown(&reason, json);
        }
        let transactions = crate::words::count(details.transactions, "transaction");
        // Lists whose reads contradict each other have no known order. Only read uncommitted allows them.
        let is_ordered = history.lists.iter().all(|list| list.odd == 0);
        let result = match findings.tried {
            Tried::All if is_ordered => format!("{transactions} without an anomaly"),
            _ => format!("no anomaly found in {transactions}; the order of some writes is open"),
        };
        Verdict {
            checker: NAME.into(),
            valid: Valid::Yes,
            summary: format!("Valid: {result}. Checked against {asked}."),
            violations: Vec::new(),
            details: json,
        }
    }
}
