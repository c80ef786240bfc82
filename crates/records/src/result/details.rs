//! Reads the tables and counts in the `details` of a check's entry in `verdict.json`.

use checker::isolation::drawing::{Drawn, DrawnStep};
use checker::promises::Promises;
use checker::{Involved, Verdict, Violation};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use workloads::allowances::Allowed;

use crate::result::verdict::LostWrite;

/// Details of the check `kept`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Kept {
    pub acknowledged: u64,
    /// Number of writes whose fate is unknown. `None` if none was looked up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undecided: Option<u64>,
    pub lost: Vec<LostWrite>,
}

impl Kept {
    /// They are empty for any other check.
    pub fn of(verdict: &Verdict) -> Kept {
        Kept::deserialize(&verdict.details).unwrap_or_default()
    }
}

/// Returns the cycle of transactions of which a violation consists. Other violations have no steps.
pub fn cycle(verdict: &Verdict, violation: &Violation) -> Vec<DrawnStep> {
    let first = violation.operations.first();
    let key = first.and_then(|transaction| transaction.value[0][1].as_str());
    let cycles = Vec::<Drawn>::deserialize(&of_part(verdict, key)["cycles"]).unwrap_or_default();

    let own = cycles
        .into_iter()
        .find(|cycle| cycle.anomaly == violation.anomaly);
    own.unwrap_or_default().steps
}

/// Returns the name by which the checker's explanation calls a transaction, such as `T1`. It is stored before its steps.
pub fn transaction_name(transaction: &Involved) -> Option<&str> {
    let (name, _) = transaction.words.as_ref()?.split_once(": ")?;
    let number = name.strip_prefix('T')?;
    number.parse::<usize>().is_ok().then_some(name)
}

/// The workload `mix` has the details of each part under the name with which its keys begin.
fn of_part<'a>(verdict: &'a Verdict, key: Option<&str>) -> &'a Value {
    let part = key.and_then(|key| key.split_once('-'));
    let details = part.and_then(|(part, _)| verdict.details[part].get("details"));

    details.unwrap_or(&verdict.details)
}

/// Returns the anomalies that a checker of the libraries has allowed.
pub fn allowed(details: &Value) -> Vec<Allowed> {
    Vec::deserialize(&details["allowed"]).unwrap_or_default()
}

/// Returns true if `--strict` would give another result.
pub fn is_lenient(verdict: &Verdict) -> bool {
    verdict.details.get("strict").is_some()
}

/// Returns true if a check has failed only because another check shows a lost write.
pub fn is_shown_elsewhere(verdict: &Verdict) -> bool {
    verdict.details["shown_by"].is_string()
}

/// Returns the errors of the database that the summary of a failed recovery quotes. `None` if the entry does not list them.
pub(crate) fn quoted_errors(verdict: &Verdict) -> Option<Vec<String>> {
    Vec::deserialize(&verdict.details["errors"]).ok()
}

/// Returns what the checker has found about the weaker guarantees of the registers, of which `key` is one.
pub fn promises(verdict: &Verdict, key: Option<&str>) -> Promises {
    Promises::deserialize(&of_part(verdict, key)["promises"]).unwrap_or_default()
}
