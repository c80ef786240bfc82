//! The search for a smallest set of files whose loss is enough for a failure.
//!
//! Each trial lets power losses hit only some of the files. One failure clears all others, and costs few runs. A trial
//! that does not fail may have been lucky, so it only decides which files are tried next.
//!
//! The search begins by sparing half of the files that a failed run has lost.

use serde::{Deserialize, Serialize};

/// What is known about sparing a group of suspects, while the others are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Standing {
    Untried,
    /// A few runs did not fail.
    Helps,
    /// So many runs did not fail that chance does not explain it.
    Needed,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Group {
    files: Vec<String>,
    standing: Standing,
}

/// Patterns of the files that a failed run has lost, and that no trial has cleared.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Suspects {
    groups: Vec<Group>,
    /// True if a run has failed in which nothing else could be lost.
    has_failed_alone: bool,
}

/// The next step of the search.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    /// Try briefly whether the loss of these files is enough.
    Probe(Vec<String>),
    /// Try that so often that a result without failures proves something.
    Prove(Vec<String>),
    /// The loss of these files is enough, and that of fewer is not.
    Found(Vec<String>),
    /// There is no such set.
    Nothing,
}

impl Suspects {
    /// Begins with the files that a failed run has lost, the most suspicious first.
    pub(super) fn new(files: Vec<String>) -> Suspects {
        let mut suspects = Suspects {
            groups: vec![Group {
                files,
                standing: Standing::Untried,
            }],
            has_failed_alone: false,
        };
        suspects.split();
        suspects
    }

    pub(super) fn step(&self) -> Step {
        let all = self.files_without(None);
        match self.group_on_trial() {
            _ if all.is_empty() => Step::Nothing,
            _ if all.len() == 1 => Step::Found(all),
            Some(group) if self.groups[group].standing == Standing::Untried => {
                Step::Probe(self.files_without(Some(group)))
            }
            Some(group) => Step::Prove(self.files_without(Some(group))),
            None if self.has_failed_alone => Step::Found(all),
            // If the true culprit has another name in each run, every suspect seems to be needed.
            None => Step::Prove(all),
        }
    }

    /// Notes that the trial of [`Suspects::step`] has failed in a run that lost these files.
    pub(super) fn failed(&mut self, lost: &[String]) {
        if let Some(group) = self.group_on_trial() {
            self.groups.remove(group);
        }
        for group in &mut self.groups {
            group.files.retain(|file| lost.contains(file));
        }

        self.has_failed_alone = true;
        self.split();
    }

    /// Notes that it has not failed.
    pub(super) fn passed(&mut self) {
        let Some(group) = self.group_on_trial() else {
            return self.groups.clear();
        };

        let standing = &mut self.groups[group].standing;
        *standing = match standing {
            Standing::Untried => Standing::Helps,
            Standing::Helps | Standing::Needed => Standing::Needed,
        };
        self.split();
    }

    /// Returns the position of the group that the next trial spares.
    fn group_on_trial(&self) -> Option<usize> {
        // The last groups are the least suspicious ones, so their trials fail soonest.
        let last = |standing| {
            self.groups
                .iter()
                .rposition(|group| group.standing == standing)
        };
        last(Standing::Untried).or(last(Standing::Helps).filter(|_| self.has_failed_alone))
    }

    /// Returns the files that no failure has cleared.
    pub(super) fn files(&self) -> Vec<String> {
        self.files_without(None)
    }

    fn files_without(&self, spared: Option<usize>) -> Vec<String> {
        let groups = self.groups.iter().enumerate();
        let kept = groups.filter(|(position, _)| Some(*position) != spared);
        kept.flat_map(|(_, group)| group.files.clone()).collect()
    }

    /// Halves a group that helps, once all groups have been tried.
    fn split(&mut self) {
        self.groups.retain(|group| !group.files.is_empty());

        // The control with a killed process has spared everything.
        if let [only] = &mut self.groups[..] {
            only.standing = Standing::Helps;
        }
        if self
            .groups
            .iter()
            .any(|group| group.standing == Standing::Untried)
        {
            return;
        }

        if let Some(position) = self.groups.iter().position(|group| group.files.len() > 1) {
            let files = self.groups.remove(position).files;
            let halves = files.chunks(files.len().div_ceil(2)).map(|half| Group {
                files: half.to_vec(),
                standing: Standing::Untried,
            });
            self.groups.splice(position..position, halves);
        }
    }
}
