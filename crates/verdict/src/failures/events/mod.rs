//! Joins what the checks have detected, so that one event is one failure.
//!
//! An entry for a failure also excuses its consequences. So each rule here needs a tie between the two, such as a shared
//! operation. That both are in one run is not enough.

mod cut_off;
mod losses;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use checker::AnomalyKind;
use checker::isolation::Model;

use crate::failures::detection::Source;
use crate::failures::{Alias, Class, Detection, KeyPattern, Records, Report, Symptom, anomalies};
use records::result::failure::keys::{IN_PLACE, with_cause};

/// Most occurrences of a failure that keep their lines. No entry with a pattern excuses a further one.
const MOST_REPORTS: usize = 100;
/// Most causes of one command or assertion that are failures of their own. So many are rather data than causes.
const MOST_CAUSES: usize = 10;
/// Longest time from a crash until the harness sees it.
const NOTICED_WITHIN_NS: u64 = 1_000_000_000;

/// Returns the symptom of each event, with what the checks said about it. Each detection gets the symptom of its event.
pub(super) fn group(
    detections: &mut [Detection],
    run: Records<'_>,
) -> BTreeMap<Symptom, Vec<Report>> {
    name_services(detections, run);
    limit_causes(detections);
    losses::join(detections, run);
    name_cycles(detections, run);

    // A cause may be a consequence itself, so it must have its final symptom before others take that over.
    detections.sort_by_key(|detection| {
        (
            detection.symptom.class == Class::Command,
            detection.symptom.class,
            detection.source == Source::Recovery,
        )
    });
    for index in 0..detections.len() {
        let (earlier, rest) = detections.split_at_mut(index);
        if let Some(cause) = cause_of(&rest[0], earlier, run) {
            rest[0].symptom = cause.symptom.clone();
            rest[0].report.follows = true;
        }
    }

    detections.sort_by_key(|detection| detection.report.follows);
    let mut events: BTreeMap<Symptom, Vec<Report>> = BTreeMap::new();
    for detection in detections {
        add_report(
            events.entry(detection.symptom.clone()).or_default(),
            detection.report.clone(),
        );
    }
    events
}

fn add_report(reports: &mut Vec<Report>, mut report: Report) {
    if reports.len() >= MOST_REPORTS {
        report.lines.clear();
    }

    // One example of each consequence is enough.
    let is_repeated = |known: &Report| {
        *known == report
            || (report.follows && known.check == report.check && known.what == report.what)
    };
    if !reports.iter().any(is_repeated) {
        reports.push(report);
    }
}

fn name_services(detections: &mut [Detection], run: Records<'_>) {
    let layout = run.plan.layout();
    if !layout.has_several() {
        return;
    }

    // A Compose file has a service for each replica, such as `etcd0` and `etcd1`. Which of them fails is chance.
    let has_replicas = |name: &str| {
        layout
            .services()
            .iter()
            .filter(|service| unnumbered(&service.name) == unnumbered(name))
            .count()
            > 1
    };

    for (node, service) in layout.all() {
        let node = Some(node.to_string());
        let name = if has_replicas(&service.name) {
            unnumbered(&service.name)
        } else {
            &service.name
        };

        for detection in detections
            .iter_mut()
            .filter(|detection| detection.node == node)
        {
            detection.symptom.service = Some(name.into());
            let aliases = detection.report.aliases.iter_mut();
            for former in aliases.filter_map(Alias::symptom_mut) {
                former.service = Some(name.into());
            }
        }
    }
}

fn unnumbered(name: &str) -> &str {
    name.trim_end_matches(|letter: char| !letter.is_alphabetic())
}

/// Gives a proof that no order of writes is allowed the symptom of the cycle that it stands for.
fn name_cycles(detections: &mut [Detection], run: Records<'_>) {
    let model = run
        .plan
        .terms()
        .promise
        .unwrap_or(Model::STRICT_SERIALIZABLE);
    let Some(cycle) = anomalies::mildest_cycle(model) else {
        return;
    };

    let unnamed = Symptom::new(Class::Anomaly, AnomalyKind::NoWriteOrder);
    for detection in detections
        .iter_mut()
        .filter(|detection| detection.symptom == unnamed)
    {
        detection.keep_symptom_as_alias();
        detection.symptom = Symptom::new(Class::Anomaly, cycle);
    }
}

fn limit_causes(detections: &mut [Detection]) {
    let mut causes: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for detection in detections {
        let name = match &detection.source {
            Source::Assertion { message, .. } => message,
            Source::Command { .. } => &detection.report.what,
            _ => continue,
        };

        let keys = causes.entry(name.clone()).or_default();
        if keys.len() < MOST_CAUSES {
            keys.insert(detection.symptom.key.clone());
        } else if !keys.contains(&detection.symptom.key) {
            // So many keys that differ in one word have one cause, and the entry for it must cover them all.
            let key = &detection.symptom.key;
            let twin = keys
                .iter()
                .find(|known| KeyPattern::differ_in_one_word(known, key));
            detection.symptom.key = twin
                .cloned()
                .unwrap_or_else(|| with_cause(name, "further causes"));
        }
    }
}

/// Returns the detection of which `effect` is a consequence, or another view.
fn cause_of<'a>(
    effect: &Detection,
    others: &'a [Detection],
    run: Records<'_>,
) -> Option<&'a Detection> {
    let is_crash = |other: &&Detection| other.report.exit.is_some();
    let is_of_recovery = |other: &&Detection| other.source == Source::Recovery;
    let mut others = others.iter();

    match (effect.symptom.class, &effect.source) {
        // The recovery names a crash again, or the same fatal error of a node that has not ended yet.
        (Class::Crash | Class::Stuck, Source::Recovery) => others.filter(is_crash).find(|crash| {
            let is_same_node = effect.node == crash.node && effect.time_ns == crash.time_ns;
            let is_same_cause = effect.symptom.key == crash.symptom.key
                && effect.symptom.service == crash.symptom.service;
            !is_of_recovery(crash) && (is_same_node || is_same_cause)
        }),

        // A program reports a failed assertion, and then ends over it.
        (Class::Crash, _) => {
            others.find(|other| other.node == effect.node && quotes_assertion(effect, other))
        }

        // No cluster recovers while a node stays down or is stuck. The other nodes only complain about that.
        (Class::NoRecovery, _) => others.find(|other| {
            let stays_down =
                is_crash(other) && (is_of_recovery(other) || !run.plan.stimulus.restart_crashed);
            stays_down || other.symptom.class == Class::Stuck
        }),

        // An outage that never ends is the beginning of the failed recovery.
        (Class::Outage, _) => {
            let ended_ns = effect
                .time_ns
                .as_ref()?
                .end()
                .saturating_add(NOTICED_WITHIN_NS);
            let lasts = ended_ns >= run.ending?.main_phase_ended_ns;
            others.find(|other| lasts && is_of_recovery(other) && !is_crash(other))
        }

        (_, Source::Command { cause, call }) => others.find(|other| match &other.source {
            Source::Assertion {
                call: asserting, ..
            } => {
                call == asserting
                    && ((call.is_some() && cause.is_empty()) || quotes_assertion(effect, other))
            }
            _ => is_crash(other) && cut_off::explains(other, effect, cause, run),
        }),

        _ => None,
    }
}

fn quotes_assertion(effect: &Detection, assertion: &Detection) -> bool {
    let Source::Assertion { message, .. } = &assertion.source else {
        return false;
    };
    let key = &effect.symptom.key;

    !message.is_empty()
        && (key.ends_with(message.as_str()) || key.contains(&format!("{message}{IN_PLACE}")))
}
