//! Checks the nodes' statuses against the invariants of Raft that the system file promises.
//!
//! A system file may promise only the invariants that its status can show:
//!
//! | file | promises | why no more |
//! |---|---|---|
//! | `examples/raft-server.toml` | `V01`, `V03`, `V09`, `V10` | Its status has no other fields. |
//! | `etcd` | `V03`, `V09`, `V10` | Its term is that of the last applied entry, so a new leader may show the term of the old one. |
//! | `mongodb`, `mongodb-sharded` | `V01` | Its term is that of the last write, which a rollback may take back. |
//! | `zookeeper` | none | A new leader answers before its last zxid has the new epoch. |
//! | `nats`, `rabbitmq` | none | Their clients report no term and no applied index. |

mod rules;
mod samples;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::checks::{Input, Output};
use crate::failures::{CheckFailure, Class};
use records::result::not_tested::NotTested;
use records::run::load::StoredRun;
use records::run::replica::StatusRule;
use rules::{Breach, Outcome};

/// Result for the statuses of all groups.
#[derive(Default)]
struct Results<'a> {
    statuses: usize,
    tested: BTreeSet<StatusRule>,
    broken: BTreeMap<StatusRule, Breach<'a>>,
}

/// Returns no verdict if no invariant was tested, or if missing observations may hide a violation.
pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    let results = test_groups(input.run);
    if results.tested.is_empty() {
        return None;
    }

    let mut broken: Vec<_> = results.broken.into_iter().collect();
    broken.sort_by_key(|(_, breach)| breach.sample.time_ns);
    let Some((first_rule, first)) = broken.first() else {
        let names = Vec::from_iter(results.tested.iter().map(|rule| rule.property()));
        let summary = format!(
            "{} status reports of the nodes satisfied these invariants: {}",
            results.statuses,
            names.join(", ")
        );
        return input.gap.is_none().then(|| Output::passed(summary));
    };

    let mut summary = format!("a status breaks {first_rule}: {}", first.what);
    let later: Vec<String> = broken[1..]
        .iter()
        .map(|(rule, _)| rule.to_string())
        .collect();
    if !later.is_empty() {
        summary += &format!("; also broken: {}", later.join(", "));
    }

    let failures = broken.iter().map(|(rule, breach)| failure(*rule, breach));
    Some(Output::failed(summary, failures.collect()))
}

/// Names the promised invariants that no status could have broken.
pub(super) fn not_tested(input: &Input<'_>) -> Vec<NotTested> {
    let promised = &input.run.plan.contract.promises.invariants;
    let tested = test_groups(input.run).tested;

    promised
        .difference(&tested)
        .map(|rule| NotTested::Invariant { name: *rule })
        .collect()
}

/// Each group has its own log and its own terms.
fn test_groups(run: &StoredRun) -> Results<'_> {
    let promises = &run.plan.contract.promises;
    let layout = run.plan.layout();
    let covered = layout.nodes_where(|service| {
        promises
            .service
            .as_ref()
            .is_none_or(|name| service.is_named(name))
    });
    let mut results = Results::default();

    for group in layout.groups() {
        let nodes = group.nodes.iter().filter(|node| covered.contains(node));
        let nodes: Vec<String> = nodes.map(ToString::to_string).collect();
        let samples = samples::of(&run.observations, &nodes);
        results.statuses += samples.len();

        for &rule in &promises.invariants {
            match rules::test(rule, &samples, &nodes) {
                Outcome::Untested => continue,
                Outcome::Kept => {}
                Outcome::Broken(breach) => {
                    results.broken.entry(rule).or_insert(breach);
                }
            }
            results.tested.insert(rule);
        }
    }
    results
}

fn failure(rule: StatusRule, breach: &Breach<'_>) -> CheckFailure {
    let mut explanation = format!("{}.", breach.what);
    for sample in breach.earlier.iter().chain([&breach.sample]) {
        explanation += &format!(
            "\nStatus of {} at {:.3} s: {} in term {}.",
            sample.node,
            sample.time_ns as f64 / 1e9,
            sample.status.role.as_str().escape_debug(),
            sample.status.term,
        );
    }

    let name = format!("{rule}: {}", rule.violation());
    CheckFailure {
        right_ns: breach.right_ns,
        ..CheckFailure::invariant(Class::Invariant, &name, &explanation)
            .seen(breach.node.map(String::from), Some(breach.sample.time_ns))
    }
}
