//! Power losses of a run: which files lost what, and in which disk models that can happen.

use sandbox::disk::{Change, Lost, LostChange};

use crate::checks::catalogue::is_users_own;
use crate::network::addresses;
use crate::report::html::{Html, Table, code};
use crate::report::incident::{Incident, What};
use crate::report::{Run, units};
use crate::store::observation::Observation;

/// Most changes that a sentence names.
const NAMED: usize = 3;
/// Most power losses that stand beside an incident.
const BESIDE: usize = 3;

/// Power loss of one node that took something.
#[derive(Clone, Copy)]
pub struct PowerLoss<'a> {
    /// Nanoseconds since the run began.
    pub time_ns: u64,
    /// Name of the node.
    pub node: &'a str,
    lost: &'a Lost,
    run: &'a Run,
}

/// Returns the power losses that took something, in the order of time.
pub fn all(run: &Run) -> impl DoubleEndedIterator<Item = PowerLoss<'_>> {
    run.observations.iter().filter_map(move |one| match one {
        Observation::PowerLoss {
            time_ns,
            node,
            lost,
            ..
        } if !lost.is_empty() => Some(PowerLoss {
            time_ns: *time_ns,
            node,
            lost,
            run,
        }),
        _ => None,
    })
}

/// Returns the power losses that may explain an incident, the most likely first.
///
/// A node that is down had them itself, and one whose file its log names comes before the last one.
/// For a violation they lie between its operations, or after the write that is lost.
pub fn behind<'a>(run: &'a Run, incident: &Incident<'_>) -> Vec<PowerLoss<'a>> {
    // A container that only runs the test sees the losses of the servers.
    let node = incident.node.as_deref().and_then(addresses::node);
    let is_tester = is_users_own(incident.verdict)
        && node.is_some_and(|node| run.plan.layout().service_of(node).spared);
    let is_own = |loss: &PowerLoss<'_>| {
        is_tester || incident.node.as_ref().is_none_or(|node| node == loss.node)
    };
    let at_ns = incident.at_ns.unwrap_or(u64::MAX);
    let mut losses: Vec<PowerLoss<'a>> = match incident.what {
        What::Violation(violation)
            if !is_users_own(incident.verdict) || incident.node.is_none() =>
        {
            let essential = || violation.operations.iter().filter(|one| one.essential);
            let from_ns = essential().map(|one| one.start_ns).min().unwrap_or(at_ns);
            let until_ns = essential().filter_map(|one| one.end_ns).max();
            let until_ns = until_ns.filter(|_| essential().count() > 1);
            let until_ns =
                until_ns.unwrap_or(incident.acknowledged.as_ref().map_or(at_ns, |_| u64::MAX));
            let between = |loss: &PowerLoss<'_>| (from_ns..=until_ns).contains(&loss.time_ns);
            all(run).filter(between).collect()
        }
        What::NoRecovery if incident.node.is_some() => {
            // The loss after its last answer silenced it. Later ones hit a node that was broken already.
            let (after, before): (Vec<_>, Vec<_>) =
                (all(run).filter(is_own)).partition(|loss| loss.time_ns >= at_ns);
            after.into_iter().chain(before.into_iter().rev()).collect()
        }
        _ => {
            let before = all(run).rev().filter(|loss| loss.time_ns <= at_ns);
            before.filter(is_own).collect()
        }
    };
    let said = incident.said();
    losses.sort_by_key(|loss| !loss.lost.files.iter().any(|file| is_named(file, said)));
    losses.truncate(BESIDE);
    losses
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Returns the names that the file of a change has in logs. Very short ones occur in any line.
fn names(change: &LostChange) -> impl Iterator<Item = &str> {
    let other = match &change.lost {
        Change::Rename { to: other } | Change::Exchange { with: other } => Some(other),
        _ => None,
    };
    let paths = [&change.path].into_iter().chain(other);
    (paths.map(|path| file_name(path))).filter(|name| name.len() > 4)
}

fn is_named(change: &LostChange, said: &str) -> bool {
    names(change).any(|name| said.contains(name))
}

fn models(change: &LostChange) -> String {
    let names: Vec<&str> = change.models.iter().map(|model| model.name()).collect();
    names.join(", ")
}

impl<'a> PowerLoss<'a> {
    /// Returns the changes. Those of files that the log line `said` names come first.
    fn changes(&self, said: &str) -> Vec<&'a LostChange> {
        let mut changes: Vec<&LostChange> = self.lost.files.iter().collect();
        changes.sort_by_key(|change| !is_named(change, said));
        changes
    }

    /// Returns the names of the changed files.
    pub fn file_names(&self) -> impl Iterator<Item = String> + use<'a> {
        self.lost.files.iter().flat_map(names).map(String::from)
    }

    /// Names the first changes: `all data of meta.dets (disk models: journaled, posix) and 4 more changes`.
    pub fn words(&self, said: &str) -> String {
        let changes = self.changes(said);
        let named = &changes[..changes.len().min(NAMED)];
        let groups = named.chunk_by(|one, next| one.models == next.models);
        let groups = groups.map(|group| {
            let changes: Vec<String> = group.iter().map(ToString::to_string).collect();
            format!("{} (disk models: {})", changes.join(", "), models(group[0]))
        });
        let words = groups.collect::<Vec<_>>().join(", ");
        match (changes.len() - named.len()) as u64 + self.lost.unlisted {
            0 => words,
            more => format!("{words} and {}", units::counted(more, "more change")),
        }
    }

    /// Describes the power loss in one sentence.
    pub fn sentence(&self, said: &str) -> String {
        let names = self.run.names();
        let node = names.of(self.node);
        let at = units::moment(self.time_ns);
        format!("the power loss of {node} at {at} took {}", self.words(said))
    }

    /// Returns a table of all listed changes.
    pub fn table(&self, said: &str) -> Html {
        let more = match self.lost.unlisted {
            0 => String::new(),
            more => format!(" The list lacks {}.", units::counted(more, "more change")),
        };
        let caption = format!("Changes that the node had not synced.{more}");
        let mut table = Table::new(caption, &["File", "Lost", "Possible in the disk models"]);
        for change in self.changes(said) {
            let class = if is_named(change, said) { "wrong" } else { "" };
            let lost = what(&change.lost).into();
            table.classed(class, vec![code(&change.path), lost, models(change).into()]);
        }
        Html::raw(table.to_string())
    }
}

fn what(change: &Change) -> String {
    match change {
        Change::Data {
            pages,
            length_before,
            length_after,
        } => {
            let [before, after] = [length_before, length_after].map(|bytes| units::count(*bytes));
            let pages = units::counted(*pages, "page");
            match length_after {
                0 => format!("all data: {before} bytes became 0"),
                _ if before == after => format!("writes to {pages}"),
                _ => format!("writes to {pages}: {before} bytes became {after}"),
            }
        }
        Change::Creation => "its creation: it is gone".into(),
        Change::Removal => "its removal: it is back".into(),
        Change::Rename { to } => format!("its rename to {to}"),
        Change::Exchange { with } => format!("its exchange with {with}"),
    }
}
