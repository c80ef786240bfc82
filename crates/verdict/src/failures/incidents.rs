//! Dates what the checks have detected, and lists it with the simplest explanation first.
//!
//! One defect often fails several checks. The order is: failed assertions, lost writes, named anomalies such as stale reads,
//! other contradictions (the smallest first), broken invariants that no client saw, crashes, and a failed recovery. Within
//! a rank, the earliest comes first. Writes that are gone at the end keep the order of their check.

use std::collections::BTreeMap;

use checker::{History, Involved, Verdict, terminal};

use crate::failures::detection::Source;
use crate::failures::operations::{self, Pair};
use crate::failures::{Detection, Records, Symptom, anomalies, scope};
use records::result::account::{Incident, Kind, Role};
use records::result::node_names::NodeNames;
use records::run::calls;
use records::run::cause::{self, Cause};

/// Most characters of an explanation.
const LONGEST: usize = 4_000;
/// Most incidents of one check, unless a failure needs a further one.
const MOST: usize = 100;

/// Kinds of explanations, from the simplest on. An earlier kind often causes the later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Simplicity {
    /// The user has put it into words.
    Assertion,
    /// This one says how many writes are lost, and the others are its consequences.
    GoneAtTheEnd,
    LostWrite,
    /// Only the nodes' own records show the loss.
    LostEntry,
    /// A reply is wrong in a way that has a name, such as a stale read.
    Named,
    /// This many operations fit no order.
    Tangle(usize),
    /// No client saw it.
    Unseen,
    /// The check names no moment and no node.
    Summarized,
}

/// Describes a crash or a failed start.
pub(super) fn of_cause(cause: &Cause) -> Incident {
    Incident {
        kind: match cause.kind {
            cause::Kind::FailedStart => Kind::FailedStart,
            cause::Kind::ForbiddenLine => Kind::Logged,
            _ => Kind::Crash,
        },
        node_id: Some(cause.node.clone()),
        at_ns: Some(cause.time_ns),
        certain_ns: Some(cause.time_ns),
        explanation: cause
            .exit
            .as_ref()
            .map(|exit| format!("{} {exit}.", cause.node))
            .or_else(|| (cause.kind == cause::Kind::ForbiddenLine).then(|| format!("{cause}."))),
        line: cause.line.clone(),
        ..Incident::default()
    }
}

/// Describes a silent node at its last answer, if possible the `suspect`. If all answer, describes the cluster at the last heal.
pub(super) fn of_failed_recovery(
    suspect: Option<&String>,
    causes: &[Cause],
    run: Records<'_>,
) -> Incident {
    let healed_ns = run.ending.map(|ending| ending.main_phase_ended_ns);
    let silent = run.ending.map_or(&[][..], |ending| &ending.silent);
    let node = suspect
        .filter(|node| silent.contains(node))
        .or(silent.first());

    let last_answer_ns = |node: &String| {
        let times_ns = scope::answers(node, run).map(|(time_ns, _)| time_ns);
        times_ns.filter(|time_ns| Some(*time_ns) <= healed_ns).max()
    };
    let telling = causes
        .iter()
        .filter(|cause| cause.line.is_some() && node.is_none_or(|node| cause.node == *node))
        .min_by_key(|cause| Some(&cause.node) != suspect);

    Incident {
        kind: Kind::NoRecovery,
        node_id: node.cloned(),
        at_ns: node.map_or(healed_ns, last_answer_ns),
        certain_ns: causes
            .iter()
            .map(|cause| cause.time_ns)
            .max()
            .max(healed_ns),
        line: telling.and_then(|cause| cause.line.clone()),
        ..Incident::default()
    }
}

/// Adds to each detection what the history shows about it.
pub(super) fn date(detections: &mut [Detection], run: Records<'_>, history: &History) {
    let names = NodeNames::new(&run.plan.layout());

    for detection in detections.iter_mut() {
        date_violation(detection, run, history, &names);

        let incident = &mut detection.incident;
        incident.check.clone_from(&detection.report.check);
        incident.node_id.take_if(|node| node == calls::HOST);
        incident.node = incident
            .node_id
            .as_deref()
            .map(|node| names.of(node).into());
    }
    date_losses(detections);
}

fn date_violation(
    detection: &mut Detection,
    run: Records<'_>,
    history: &History,
    names: &NodeNames,
) {
    let Some(violation) = &detection.violation else {
        return;
    };
    let incident = &mut detection.incident;
    let is_gone = matches!(incident.kind, Kind::Gone { .. });
    let is_loss = is_gone || matches!(incident.kind, Kind::Undone(_));

    let pair = Pair::of(
        history,
        violation,
        &incident.kind,
        run.plan.promised().reads,
    );
    let describe =
        |operation: &Involved, role| operations::describe(history, names, operation, role);
    incident.key = violation.key.as_deref().map(String::from);
    incident.wrong = pair
        .wrong
        .as_ref()
        .map(|wrong| describe(wrong, Role::Wrong));
    incident.missed = pair
        .missed
        .as_ref()
        .map(|missed| describe(missed, Role::Involved));

    // Without a wrong reply, the moment of a loss is its acknowledgement, and only the whole run shows that it is one.
    let replied_ns = pair.wrong.as_ref().and_then(|wrong| wrong.end_ns);
    incident.at_ns = operations::moment_ns(history, violation)
        .or(replied_ns)
        .or(incident.at_ns);
    incident.certain_ns = match pair.wrong {
        Some(_) if is_loss => replied_ns.max(incident.at_ns),
        None if is_loss => None,
        _ => incident.at_ns,
    };

    let node_of =
        |operation: &Option<Involved>| Some(operation.as_ref()?.node.as_ref()?.to_string());
    let replier = node_of(&pair.wrong).filter(|_| !is_gone);
    incident.node_id = incident
        .node_id
        .take()
        .or(replier)
        .or(node_of(&pair.missed));
    incident.holder_id = node_of(&pair.missed).filter(|_| is_loss);

    // Checks add their remarks as lines of their own.
    let shortened = |text| String::from(terminal::shortened(text, LONGEST));
    if pair.says_all {
        incident.notes = violation
            .explanation
            .lines()
            .skip(1)
            .map(shortened)
            .collect();
    } else {
        incident.explanation = Some(shortened(&violation.explanation));
    }

    // A proof may begin long before the write that was missed. The only node has a write while it shows it, but in a
    // cluster another node may have lost it by then.
    let shown = pair
        .missed
        .as_ref()
        .filter(|_| run.plan.stimulus.nodes == 1 && (pair.says_all || is_gone));
    let essential = violation
        .operations
        .iter()
        .filter(|operation| operation.essential);
    let first_ns = essential
        .chain(&pair.missed)
        .map(|operation| operation.start_ns)
        .min();
    let from_ns = shown
        .map(|shown| shown.start_ns)
        .or(pair.written_ns)
        .or(first_ns)
        .unwrap_or(0);

    if let Some(time_ns) = &mut detection.time_ns {
        *time_ns = from_ns.max(*time_ns.start())..=*time_ns.end();
    }
    if is_loss {
        detection
            .lost_within_ns
            .push(from_ns..=incident.certain_ns.unwrap_or(u64::MAX));
    }
}

/// Lets a write that is gone at the end count as lost since the first wrong reply that has missed it.
fn date_losses(all: &mut [Detection]) {
    let is_gone = |detection: &Detection| matches!(detection.incident.kind, Kind::Gone { .. });
    let others = all
        .iter()
        .filter(|detection| !is_gone(detection) && detection.incident.key.is_some());
    let undone = others.filter(|detection| matches!(detection.incident.kind, Kind::Undone(_)));
    let witnesses = Vec::from_iter(undone.map(|detection| detection.incident.clone()));

    for gone in all.iter_mut().filter(|detection| is_gone(detection)) {
        let write = gone
            .violation
            .as_ref()
            .and_then(|all| all.operations.first());
        let gone = &mut gone.incident;
        let Some(last_seen_ns) = gone.began_ns() else {
            continue;
        };
        let acknowledged_ns = write.and_then(|write| write.end_ns).unwrap_or(last_seen_ns);

        // A list can lose other elements before this one, so the witness must have missed this write or a later reply.
        let misses_it = |witness: &&Incident| {
            witness.key == gone.key
                && witness.began_ns() >= Some(acknowledged_ns)
                && witness.certain_ns >= Some(last_seen_ns)
        };
        let earlier = witnesses
            .iter()
            .filter(misses_it)
            .filter(|witness| witness.wrong.is_some());

        if let Some(first) = earlier.min_by_key(|witness| witness.certain_ns)
            && first.certain_ns < gone.certain_ns.or(Some(u64::MAX))
        {
            gone.certain_ns = first.certain_ns;
            gone.wrong.clone_from(&first.wrong);
        }
    }
}

/// Returns the incidents in their order, and for each symptom the position of the one that shows it best.
pub(super) fn list(
    detections: &[Detection],
    verdicts: &[Verdict],
    run: Records<'_>,
) -> (Vec<Incident>, BTreeMap<Symptom, usize>) {
    let mut ranked: Vec<&Detection> = detections.iter().collect();
    ranked.sort_by_cached_key(|detection| rank(detection, run));

    let mut incidents: Vec<Incident> = Vec::new();
    let mut best = BTreeMap::new();
    for detection in ranked {
        let is_best = !detection.report.follows && !best.contains_key(&detection.symptom);
        let mut of_check = incidents
            .iter()
            .filter(|other| other.check == detection.check());
        if !is_best && of_check.clone().count() >= MOST {
            continue;
        }

        let mut incident = detection.incident.clone();
        let verdict = verdicts.iter().find(|verdict| incident.is_of(verdict));
        incident.violation = verdict
            .zip(detection.violation.as_ref())
            .and_then(|(verdict, own)| verdict.violations.iter().position(|listed| listed == own));

        // A check lists one violation of each cause, and a node that starts again mostly fails in the same way.
        let is_repeat = detection.violation.is_some() && incident.violation.is_none()
            || of_check.any(|other| {
                (other.violation, &other.node_id) == (incident.violation, &incident.node_id)
                    && (incident.kind != Kind::Other || other.at_ns == incident.at_ns)
            });

        if is_best {
            let twin = incidents.iter().position(|other| *other == incident);
            best.insert(detection.symptom.clone(), twin.unwrap_or(incidents.len()));
            incidents.extend(twin.is_none().then_some(incident));
        } else if !is_repeat {
            incidents.push(incident);
        }
    }
    (incidents, best)
}

/// The worst exit code comes first, and consequences after causes. Then come the simplest, and then the earliest.
fn rank(detection: &Detection, run: Records<'_>) -> impl Ord + use<> {
    let incident = &detection.incident;
    let healed_ns = run.ending.map(|ending| ending.main_phase_ended_ns);

    let times_ns = match incident.kind {
        // Nodes fall silent together. The first one that logged a reason is the likely cause.
        Kind::NoRecovery => [
            incident
                .line
                .as_ref()
                .and_then(|line| scope::logged_ns(line, run)),
            incident.at_ns,
        ],
        // A loss that a client met while the faults went on says more than one that only the final reads show.
        Kind::Gone { .. } => [
            incident.certain_ns.filter(|at_ns| Some(*at_ns) < healed_ns),
            None,
        ],
        _ => [None, incident.began_ns()],
    };

    (
        detection.symptom.class.verdict().rank(),
        detection.report.follows,
        simplicity(detection),
        times_ns.map(|time_ns| time_ns.unwrap_or(u64::MAX)),
    )
}

fn simplicity(detection: &Detection) -> Simplicity {
    let violation = detection.violation.as_ref();
    let operations = violation.iter().flat_map(|violation| &violation.operations);
    let essential = operations.filter(|operation| operation.essential).count();
    let anomaly = violation.and_then(|violation| violation.kind());

    match detection.incident.kind {
        Kind::Crash | Kind::FailedStart | Kind::NoRecovery | Kind::Logged => Simplicity::Named,
        Kind::Other => Simplicity::Summarized,
        Kind::Gone { .. } => Simplicity::GoneAtTheEnd,
        _ if matches!(detection.source, Source::Assertion { .. }) => Simplicity::Assertion,
        Kind::Undone(_) if essential == 0 => Simplicity::LostEntry,
        Kind::Undone(_) => Simplicity::LostWrite,
        _ if essential == 0 => Simplicity::Unseen,
        Kind::NoOrder => Simplicity::Tangle(essential),
        _ if anomaly.is_some_and(anomalies::is_cycle) => Simplicity::Tangle(essential),
        _ => Simplicity::Named,
    }
}
