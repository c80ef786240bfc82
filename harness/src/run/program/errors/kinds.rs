//! The kinds of calls that a program has made, and the order in which they get their errors.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};

use sandbox::disk::{Disk, DiskCall, Means, Step, StepKind, Trap};
use stdx::sync::lock;

/// Owner of the traps and rules on a program's disk.
pub(super) const OWNER: u64 = 1;

/// Number of patterns in one directory from which its names count as random, so that its files share their kinds.
const RANDOM_FROM: usize = 12;

/// Most calls of one kind that get an error.
const MOST_CALLS: usize = 8;

/// The ways in which a call goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mishap {
    Fails,
    FillsDisk,
}

/// One error to inject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Aim {
    pub(super) kind: StepKind,
    pub(super) mishap: Mishap,
    /// Number of the earlier calls of the same system call, on any file.
    pub(super) earlier_calls: u32,
}

/// The calls of the first run.
#[derive(Clone, Debug, Default)]
pub(in crate::run::program) struct CallKinds {
    /// For each kind, the value of [`Aim::earlier_calls`] at each of its calls.
    calls: BTreeMap<StepKind, Vec<u32>>,
    totals: BTreeMap<DiskCall, u32>,
    /// The patterns of files that keep kinds of their own.
    patterns: BTreeSet<String>,
}

/// Counts the calls on a disk.
pub(in crate::run::program) struct Census(Arc<Mutex<CallKinds>>);

impl Census {
    pub(in crate::run::program) fn finish(self, disk: &Disk) -> CallKinds {
        disk.arm(OWNER, None);
        std::mem::take(&mut *lock(&self.0)).without_random_names()
    }
}

impl CallKinds {
    /// Counts the calls on this disk from now on.
    pub(in crate::run::program) fn count_on(disk: &Disk) -> Census {
        let kinds = Arc::new(Mutex::new(CallKinds::default()));
        let counted = kinds.clone();
        observe(disk, move |step| {
            lock(&counted).add(step.kind.clone());
            false
        });
        Census(kinds)
    }

    fn add(&mut self, kind: StepKind) {
        let total = self.totals.entry(kind.call).or_default();
        self.calls.entry(kind).or_default().push(*total);
        *total += 1;
    }

    fn without_random_names(mut self) -> CallKinds {
        let mut by_directory: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for StepKind { files, .. } in self.calls.keys() {
            by_directory
                .entry(any_beside(files))
                .or_default()
                .insert(files.clone());
        }
        by_directory.retain(|_, patterns| patterns.len() < RANDOM_FROM);
        self.patterns = by_directory.into_values().flatten().collect();

        for (kind, calls) in std::mem::take(&mut self.calls) {
            let kind = self.general(kind);
            self.calls.entry(kind).or_default().extend(calls);
        }
        self.calls
            .values_mut()
            .for_each(|calls| calls.sort_unstable());
        self
    }

    fn general(&self, mut kind: StepKind) -> StepKind {
        if !self.patterns.contains(&kind.files) {
            kind.files = any_beside(&kind.files);
        }
        kind
    }

    /// Returns true if a call of another run is the one that an error aims at. Threads may have changed the order of the calls,
    /// and a file, its directory or both may have other names.
    pub(super) fn is_hit(&self, aim: &Aim, kind: &StepKind, earlier_calls: u32) -> bool {
        let has_new_name = !self.patterns.contains(&kind.files);
        let is_similar = earlier_calls == aim.earlier_calls
            || any_beside(&kind.files) == any_beside(&aim.kind.files)
            || Path::new(&kind.files).file_name() == Path::new(&aim.kind.files).file_name();
        let is_same_file = kind.files == aim.kind.files || has_new_name && is_similar;

        earlier_calls >= aim.earlier_calls
            && (kind.call, kind.after) == (aim.kind.call, aim.kind.after)
            && is_same_file
    }

    /// Returns the errors in rounds. The first round has each kind with each of its mishaps.
    pub(super) fn rounds(&self) -> Vec<Vec<Aim>> {
        let mut rounds = vec![Vec::new(); MOST_CALLS];
        for (kind, calls) in &self.calls {
            let mishaps = match kind.call {
                DiskCall::Write | DiskCall::Truncate => &[Mishap::Fails, Mishap::FillsDisk][..],
                _ => &[Mishap::Fails],
            };

            for (round, earlier_calls) in rounds.iter_mut().zip(spread(calls)) {
                round.extend(mishaps.iter().map(|&mishap| Aim {
                    kind: kind.clone(),
                    mishap,
                    earlier_calls,
                }));
            }
        }
        rounds
    }
}

/// Passes each call on a disk to a function, until that function returns true. That call then fails with EIO.
pub(super) fn observe(disk: &Disk, fails: impl Fn(&Step) -> bool + Send + Sync + 'static) {
    disk.learn_steps();
    disk.arm(
        OWNER,
        Some((0, Arc::new(Trap::new(fails, 0, Means::Error)))),
    );
}

/// Returns the pattern of all files in the same directory.
fn any_beside(files: &str) -> String {
    Path::new(files).with_file_name("*").display().to_string()
}

/// Returns different calls from all over a run. The middle one comes first, because it has commits before and after it.
fn spread(calls: &[u32]) -> Vec<u32> {
    let mut chosen = Vec::new();
    for eighths in [4, 0, 8, 2, 6, 1, 3, 5, 7] {
        let call = calls[(calls.len() - 1) * eighths / 8];
        if !chosen.contains(&call) {
            chosen.push(call);
        }
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(call: DiskCall, files: &str) -> StepKind {
        StepKind {
            call,
            files: files.into(),
            after: None,
        }
    }

    #[test]
    fn a_file_in_a_temporary_directory_gets_its_error_under_another_name_of_that_directory() {
        let mut kinds = CallKinds::default();
        kinds.add(kind(DiskCall::Sync, "tmpa/next"));
        kinds.add(kind(DiskCall::Sync, "zone/next"));
        let kinds = kinds.without_random_names();

        let aim = &kinds.rounds()[0][0];
        assert!(kinds.is_hit(aim, &kind(DiskCall::Sync, "tmpb/next"), 0));
        assert!(!kinds.is_hit(aim, &kind(DiskCall::Sync, "zone/next"), 0));

        assert!(kinds.is_hit(aim, &kind(DiskCall::Sync, "tmpb/other"), 0));
        assert!(!kinds.is_hit(aim, &kind(DiskCall::Sync, "tmpb/other"), 1));
    }

    #[test]
    fn each_kind_has_its_errors_in_the_first_round_and_random_names_share_a_kind() {
        let mut kinds = CallKinds::default();
        for letter in 'a'..='z' {
            kinds.add(kind(DiskCall::Write, "log"));
            kinds.add(kind(DiskCall::Create, &format!("spool/{letter}")));
        }
        kinds.add(kind(DiskCall::Sync, "log"));
        let kinds = kinds.without_random_names();

        let rounds = kinds.rounds();
        let first = rounds[0]
            .iter()
            .map(|aim| format!("{} {:?} {}", aim.kind, aim.mishap, aim.earlier_calls));
        assert_eq!(
            BTreeSet::from_iter(first),
            [
                "create spool/* Fails 12",
                "sync log Fails 0",
                "write log Fails 12",
                "write log FillsDisk 12"
            ]
            .map(String::from)
            .into()
        );
        assert!(rounds[1..].iter().all(|round| round.len() == 3));

        let creation = rounds[0]
            .iter()
            .find(|aim| aim.kind.call == DiskCall::Create)
            .unwrap();
        assert!(kinds.is_hit(creation, &kind(DiskCall::Create, "spool/other"), 12));
        assert!(!kinds.is_hit(creation, &kind(DiskCall::Create, "spool/other"), 11));
        assert!(!kinds.is_hit(creation, &kind(DiskCall::Create, "log"), 12));
    }
}
