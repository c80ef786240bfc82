//! Counts the planted failures that each promise and each file of known failures has excused.

use std::collections::BTreeMap;

use super::failures::Failure;
use super::{Outcome, Trial, Tried, manual};

/// The promises that may have the value `at-failover` and excuse a planted failure, each with that failure.
const AT_FAILOVER: [(&str, Failure); 2] = [
    ("lost_writes", Failure::LostWrite),
    ("stale_reads", Failure::StaleRead),
];

#[derive(Clone, Copy, Default)]
struct Share {
    excused: usize,
    planted: usize,
}

impl Share {
    fn add(&mut self, tried: &Tried<'_>, failure: Failure, is_excused: impl Fn(&Trial) -> bool) {
        for trial in tried.trials.iter().filter(|trial| trial.failure == failure) {
            self.planted += 1;
            self.excused += usize::from(is_excused(trial));
        }
    }
}

fn is_excused_by(trial: &Trial, field: &str) -> bool {
    trial.outcome != Outcome::Fails && trial.allowed_by == Some(field)
}

/// Returns a row for each promise and each file, with the shares in the runs that have the promise or the file.
pub(super) fn table(all: &[Tried<'_>]) -> String {
    let mut rows: BTreeMap<String, [Share; 4]> = BTreeMap::new();
    for tried in all {
        for promise in manual::stated(&tried.promises) {
            let field = &promise.field;
            let name = match &promise.word {
                Some(word) => format!("promises.{field} = {word}"),
                None => format!("promises.{field}"),
            };
            for (share, failure) in rows.entry(name).or_default().iter_mut().zip(Failure::ALL) {
                share.add(tried, failure, |trial| is_excused_by(trial, field));
            }
        }

        if let Some(known) = &tried.sample.known {
            let row = rows.entry(format!("known/{known}.toml")).or_default();
            for (share, failure) in row.iter_mut().zip(Failure::ALL) {
                share.add(tried, failure, |trial| {
                    matches!(trial.outcome, Outcome::Known(_))
                });
            }
        }
    }

    let mut table = format!("{:44}", "excused by");
    table.extend(Failure::ALL.map(|failure| format!("{:>16}", failure.plural())));
    for (name, shares) in rows {
        table += &format!("\n{name:44}");
        for Share { excused, planted } in shares {
            table += &format!("{:>7} % of {planted:3}", 100 * excused / planted);
        }
    }
    table
}

/// Returns a line for each run with the default faults in which `at-failover` excuses more than half of its kind of failure.
pub(super) fn too_large(all: &[Tried<'_>]) -> Vec<String> {
    let mut lines = Vec::new();
    for (field, failure) in AT_FAILOVER {
        let mut runs = Vec::from_iter(all);
        runs.retain(|tried| tried.has_default_faults && tried.promises[field] == "at-failover");

        let mut has_excused = false;
        for tried in runs {
            let mut share = Share::default();
            share.add(tried, failure, |trial| is_excused_by(trial, field));
            has_excused |= share.excused > 0;

            if 2 * share.excused > share.planted {
                lines.push(format!(
                    "{}: under the default faults, {field} excuses {} of {} planted {}",
                    tried.sample.name,
                    share.excused,
                    share.planted,
                    failure.plural()
                ));
            }
        }
        if !has_excused {
            lines.push(format!(
                "no run with the default faults has a failover at which {field} excuses a failure"
            ));
        }
    }
    lines
}
