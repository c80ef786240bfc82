//! Finds the power losses of a run, and those that may explain a detection.

use sandbox_types::disk::{Change, Lost, LostChange};

use crate::accounts::Run;
use crate::accounts::lines::complaints;
use crate::accounts::mention::Mention;
use records::result::account::{Kind, PowerLoss};
use records::result::failure::Detection;
use records::run::observation;

/// Most suspects, and most other power losses, of an account.
const MOST: usize = 3;
/// Most changes of a power loss in an account.
const MOST_CHANGES: usize = 8;

/// Returns the power losses that took something, in the order of time. Each has its time and the stored name of its node.
fn recorded(run: &Run) -> impl DoubleEndedIterator<Item = (u64, &str, &Lost)> {
    observation::power_losses(&run.observations).filter(|(.., lost)| !lost.is_empty())
}

/// Returns all power losses that took something, each with the stored name of its node.
pub fn all(run: &Run) -> impl Iterator<Item = (&str, PowerLoss)> {
    recorded(run).map(|loss| (loss.1, describe(run, loss, &[])))
}

/// Returns the power losses of an account: the suspects, and then the last other ones before the failure was certain.
pub(super) fn before(run: &Run, detection: &Detection) -> Vec<PowerLoss> {
    let certain_ns = detection.certain_ns.unwrap_or(u64::MAX);
    let mut losses = suspects(run, detection);

    let others = recorded(run)
        .rev()
        .filter(|(at_ns, ..)| *at_ns <= certain_ns);
    let others: Vec<PowerLoss> = others
        .map(|loss| describe(run, loss, &[]))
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

/// Returns the power losses that the faults with a link to a detection caused in its interval, the most likely first.
///
/// One whose file the detection's log lines name comes first. A crash follows its last power loss, and any other failure its first.
pub fn suspects(run: &Run, detection: &Detection) -> Vec<PowerLoss> {
    let Some([from_ns, to_ns]) = detection.interval_ns else {
        return Vec::new();
    };

    // A node fails over its own files.
    let is_of_one_node = matches!(
        detection.kind,
        Kind::Crash | Kind::Logged | Kind::NoRecovery
    );
    let is_concerned =
        |node: &str| !is_of_one_node || detection.node_id.as_deref().is_none_or(|own| own == node);
    let is_linked = |at_ns: u64| {
        let mut linked = detection.blame.linked().iter();
        (from_ns..=to_ns).contains(&at_ns) && linked.any(|fault| fault.meets(at_ns, at_ns))
    };

    let mut candidates: Vec<_> = recorded(run)
        .filter(|(at_ns, node, _)| is_linked(*at_ns) && is_concerned(node))
        .collect();
    if matches!(
        detection.kind,
        Kind::Crash | Kind::Logged | Kind::OwnTest(_)
    ) {
        candidates.reverse();
    }

    if candidates.is_empty() {
        return Vec::new();
    }

    let mut said = complaints::around_cause(run, detection).unwrap_or_default();
    said.extend(detection.line.as_ref().map(|line| line.text.clone()));
    let mut losses = Vec::from_iter(candidates.into_iter().map(|loss| PowerLoss {
        is_suspect: true,
        ..describe(run, loss, &said)
    }));
    losses.sort_by_key(|loss| loss.named_in_log == 0);
    losses.truncate(MOST);
    losses
}

/// Describes a power loss. The files that the log lines `said` name come first.
fn describe(run: &Run, (at_ns, node, lost): (u64, &str, &Lost), said: &[String]) -> PowerLoss {
    let (mut changes, others): (Vec<_>, Vec<_>) = lost.files.iter().cloned().partition(|change| {
        said.iter()
            .any(|line| mention(change, line) == Some(Mention::File))
    });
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

/// Returns how a line of a log mentions the file of a change.
pub(super) fn mention(change: &LostChange, line: &str) -> Option<Mention> {
    file_names(change)
        .filter_map(|name| Mention::of(name, line))
        .max()
}

/// Returns the names that the file of a change has in logs.
pub fn file_names(change: &LostChange) -> impl Iterator<Item = &str> {
    let other = match &change.lost {
        Change::Rename { to: other } | Change::Exchange { with: other } => Some(other),
        _ => None,
    };

    let paths = [&change.path].into_iter().chain(other);
    paths.filter_map(|path| path.rsplit('/').next())
}
