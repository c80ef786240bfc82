//! Finds the power losses of a run, and those that may explain an incident.

use base::disk::{Change, Lost, LostChange};

use crate::accounts::Run;
use records::account::{Incident, Kind, PowerLoss};
use records::node::NodeId;
use records::observation::Observation;

/// Most suspects, and most other power losses, of an account.
const MOST: usize = 3;
/// Most changes of a power loss in an account.
const MOST_CHANGES: usize = 8;
/// A node may lose power a moment before its acknowledgement reaches the client.
const IN_FLIGHT_NS: u64 = 100_000_000;

/// Returns the power losses that took something, in the order of time. Each has its time and the stored name of its node.
fn recorded(run: &Run) -> impl DoubleEndedIterator<Item = (u64, &str, &Lost)> {
    run.observations
        .iter()
        .filter_map(|observation| match observation {
            Observation::PowerLoss {
                time_ns,
                node,
                lost,
                ..
            } if !lost.is_empty() => Some((*time_ns, node.as_str(), lost)),
            _ => None,
        })
}

/// Returns all power losses that took something, each with the stored name of its node.
pub fn all(run: &Run) -> impl Iterator<Item = (&str, PowerLoss)> {
    recorded(run).map(|loss| (loss.1, describe(run, loss, "")))
}

/// Returns the power losses of an account: the suspects, and then the last other ones before the failure was certain.
pub(super) fn before(run: &Run, incident: &Incident) -> Vec<PowerLoss> {
    let certain_ns = incident.certain_ns.unwrap_or(u64::MAX);
    let mut losses = suspects(run, incident);

    let others = recorded(run)
        .rev()
        .filter(|(at_ns, ..)| *at_ns <= certain_ns);
    let others: Vec<PowerLoss> = others
        .map(|loss| describe(run, loss, ""))
        .filter(|other| {
            losses
                .iter()
                .all(|loss| (loss.at_ns, &loss.node) != (other.at_ns, &other.node))
        })
        .take(MOST)
        .collect();
    losses.extend(others);

    for loss in &mut losses {
        loss.unlisted += loss.changes.len().saturating_sub(MOST_CHANGES) as u64;
        loss.changes.truncate(MOST_CHANGES);
    }
    losses
}

/// Returns the power losses that may explain an incident, the most likely first.
///
/// A node that is down had them itself, and one whose file its log names comes before the last one. For a contradiction
/// they lie between its operations, or after the write that is lost.
pub fn suspects(run: &Run, incident: &Incident) -> Vec<PowerLoss> {
    let at_ns = incident.at_ns.unwrap_or(u64::MAX);

    // A container that only runs the test sees the losses of the servers.
    let is_own_test = matches!(incident.kind, Kind::OwnTest(_));
    let node = incident.node_id.as_deref().and_then(NodeId::parse);
    let is_tester =
        is_own_test && node.is_some_and(|node| run.plan.layout().service_of(node).spared);
    let own = recorded(run).filter(|(_, node, _)| {
        is_tester || incident.node_id.as_deref().is_none_or(|own| own == *node)
    });

    let candidates = match run.violation_of(incident) {
        Some(violation) if !is_own_test || incident.node_id.is_none() => {
            let essential = violation
                .operations
                .iter()
                .filter(|operation| operation.essential);
            let first_ns = essential.map(|operation| operation.start_ns).min();
            let from_ns = (incident.missed.as_ref())
                .map_or(first_ns.unwrap_or(at_ns), |missed| missed.start_ns);
            let until_ns = incident.certain_ns.unwrap_or(u64::MAX);

            // What a later reply still showed, another node may have lost before.
            let between = |from_ns: u64| {
                let times = from_ns.saturating_sub(IN_FLIGHT_NS)..=until_ns;
                recorded(run).filter(move |(at_ns, ..)| times.contains(at_ns))
            };
            let mut losses = Vec::from_iter(between(from_ns));
            if losses.is_empty() {
                losses.extend(between(first_ns.unwrap_or(from_ns)).rev());
            }
            losses
        }
        None if incident.kind == Kind::NoRecovery && incident.node_id.is_some() => {
            // The loss after its last answer silenced it. Later ones hit a node that was broken already.
            let (after, before): (Vec<_>, Vec<_>) =
                own.partition(|(time_ns, ..)| *time_ns >= at_ns);
            after.into_iter().chain(before.into_iter().rev()).collect()
        }
        None if incident.kind == Kind::Other && incident.at_ns.is_none() => Vec::new(),
        _ => own
            .rev()
            .filter(|(time_ns, ..)| *time_ns <= at_ns)
            .collect(),
    };

    let said = incident.line.as_ref().map_or("", |line| &line.text);
    let mut losses = Vec::from_iter(candidates.into_iter().map(|loss| PowerLoss {
        is_suspect: true,
        ..describe(run, loss, said)
    }));
    losses.sort_by_key(|loss| loss.named_in_log == 0);
    losses.truncate(MOST);
    losses
}

/// Describes a power loss. The files that the log line `said` names come first.
fn describe(run: &Run, (at_ns, node, lost): (u64, &str, &Lost), said: &str) -> PowerLoss {
    let is_named = |change: &LostChange| file_names(change).any(|name| said.contains(name));
    let (mut changes, others): (Vec<_>, Vec<_>) = lost.files.iter().cloned().partition(is_named);
    let named_in_log = changes.len();
    changes.extend(others);

    PowerLoss {
        at_ns,
        node: run.names().of(node).into(),
        changes,
        named_in_log,
        unlisted: lost.unlisted,
        is_suspect: false,
    }
}

/// Returns the names that the file of a change has in logs. Very short ones occur in any line.
pub fn file_names(change: &LostChange) -> impl Iterator<Item = &str> {
    let other = match &change.lost {
        Change::Rename { to: other } | Change::Exchange { with: other } => Some(other),
        _ => None,
    };

    let paths = [&change.path].into_iter().chain(other);
    let names = paths.filter_map(|path| path.rsplit('/').next());
    names.filter(|name| name.len() > 4)
}
