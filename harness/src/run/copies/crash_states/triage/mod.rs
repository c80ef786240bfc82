//! Decides which failed states get a search for their cause, and which of them a run keeps. Clusters and `ordeal crash` share
//! these rules:
//!
//! - Two failures are alike if they have the same symptoms after the same kind of crash.
//! - Two bugs often have one symptom, but rarely damage the same files. So a failure that is like a kept one gets a search of
//!   its own if it damages other files, and is kept if its cause names other files.
//! - Known failures count apart, so that no number of them can hide a new failure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sandbox_types::disk::crash::CrashCause;
use sandbox_types::disk::io_error::IoError;
use sandbox_types::disk::pattern;

use records::run::crash_states::{Crash, CrashState};
use verdict::checks::copies::{FirstRun, Judgement};
use verdict::failures::{Known, Symptom, interrupted_files, is_wrong_dump};

/// Most kept states of each kind of crash, and again of known failures. Further failures are only counted.
const MOST_KEPT: usize = 16;

/// Most searches for one signature. A search may end at a state that is kept already, and hide another bug.
const MOST_SEARCHES: usize = 4;

/// Further searches for a kept signature end when all searches have had this share of the time of one search.
const SHARE_OF_FURTHER_SEARCHES: f64 = 1.0 / 3.0;

/// All that makes a failed state worth a report of its own, unless it has another cause.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::run) struct Signature {
    pub(in crate::run) symptoms: Vec<Symptom>,
    pub(in crate::run) crash: Crash,
    is_after_error: bool,
    /// False for the files that a command has left after an I/O error.
    pub(in crate::run) has_crashed: bool,
    pub(in crate::run) is_known: bool,
}

impl Signature {
    pub(in crate::run) fn of(
        first: &FirstRun<'_>,
        known: &Known,
        state: &CrashState,
        judgement: &Judgement,
    ) -> Signature {
        Signature {
            symptoms: judgement.symptoms(),
            crash: state.crash,
            is_after_error: state.after_error().is_some(),
            has_crashed: state.has_crashed(),
            is_known: !known.entries.is_empty()
                && known.excuses(&first.events_of(state, judgement)),
        }
    }

    /// Returns what distinguishes two bugs that damage no file: the failed call, or the last call before a wrong dump.
    fn interrupted_call(&self, state: &CrashState) -> Option<String> {
        match state.after_error().map(|after| &after.error) {
            Some(IoError::Call { call, path }) => {
                Some(format!("{call} {}", pattern(path.as_ref())))
            }
            Some(IoError::FullDisk { path }) => Some(format!("write {}", pattern(path.as_ref()))),
            Some(IoError::Read { .. }) => Some("read".into()),
            Some(IoError::ProgramRead { .. }) => Some("read of the program".into()),
            None => interrupted_files(state).filter(|_| self.symptoms.iter().any(is_wrong_dump)),
        }
    }

    /// Returns the kinds of the files that may be to blame.
    fn suspected_files(&self, state: &CrashState) -> BTreeSet<String> {
        let damaged = state.lost.values().flat_map(|lost| &lost.damaged);
        let damaged = damaged.map(|path| pattern(path.as_ref()));
        damaged.chain(self.interrupted_call(state)).collect()
    }
}

struct Kept {
    signature: Signature,
    /// The kinds of files that its cause names.
    files: String,
}

/// The failures of one examination.
pub(in crate::run) struct Triage {
    /// For each signature that has failed, the suspected files of each state whose cause was searched for.
    searches: BTreeMap<Signature, Vec<BTreeSet<String>>>,
    /// Time limit of one search.
    limit: Duration,
    /// Time of all searches so far.
    pub(in crate::run) search_time: Duration,
    kept: Vec<Kept>,
}

impl Triage {
    /// Takes the time limit of one search.
    pub(in crate::run) fn new(limit: Duration) -> Triage {
        Triage {
            searches: BTreeMap::new(),
            limit,
            search_time: Duration::ZERO,
            kept: Vec::new(),
        }
    }

    /// Notes a failed state. Returns false if it only repeats the failures so far.
    pub(in crate::run) fn needs_search(&mut self, failed: &Signature, state: &CrashState) -> bool {
        let is_new = !self.is_kept(failed);
        let has_time = self.search_time < self.limit.mul_f64(SHARE_OF_FURTHER_SEARCHES);
        let is_wanted = self.has_room_for(failed) && !self.fails_without_error(failed);

        let searched = self.searches.entry(failed.clone()).or_default();
        let may_have_other_cause = has_time && !searched.contains(&failed.suspected_files(state));
        is_wanted && searched.len() < MOST_SEARCHES && (is_new || may_have_other_cause)
    }

    /// Returns true if a kill has failed as this power loss has. If a kill at the same point does so too, the power loss must
    /// not use up a search, because a missing fsync elsewhere may have the same symptom.
    pub(in crate::run) fn has_kill_like(&self, failed: &Signature) -> bool {
        self.is_kept(&Signature {
            crash: Crash::Kill,
            ..failed.clone()
        })
    }

    /// Counts a search that begins. Returns true for the first one of its signature.
    pub(in crate::run) fn begin_search(&mut self, failed: &Signature, state: &CrashState) -> bool {
        let searched = self.searches.entry(failed.clone()).or_default();
        searched.push(failed.suspected_files(state));
        searched.len() == 1
    }

    /// Takes the result of a search. Returns false if the state adds nothing to the kept states.
    pub(in crate::run) fn keep(&mut self, failed: &Signature, state: &CrashState) -> bool {
        let cause = state.recorded.as_ref().and_then(|it| it.cause.as_ref());
        let cause = cause.filter(|cause| **cause != CrashCause::NotFound);
        let named = cause.map(CrashCause::files).unwrap_or_default();
        let files = failed.interrupted_call(state);
        let files = files.unwrap_or_else(|| pattern(named.as_ref()));

        let with_same_cause = self.kept.iter().filter(|kept| kept.files == files);
        let is_repeat = match cause {
            Some(_) => covers(with_same_cause, failed),
            None => self.is_kept(failed),
        };
        if !is_repeat {
            let signature = failed.clone();
            self.kept.push(Kept { signature, files });
        }
        !is_repeat
    }

    /// Returns the signatures of the kept states.
    pub(in crate::run) fn kept(&self) -> impl Iterator<Item = &Signature> {
        self.kept.iter().map(|kept| &kept.signature)
    }

    /// Returns true if a state has failed with these symptoms.
    pub(in crate::run) fn has_seen(&self, symptoms: &[Symptom]) -> bool {
        self.searches.keys().any(|seen| seen.symptoms == symptoms)
    }

    /// Returns true if there are so many new failures that nobody needs more.
    pub(in crate::run) fn is_full(&self) -> bool {
        self.kept().filter(|kept| !kept.is_known).count() >= MOST_KEPT
    }

    fn is_kept(&self, failed: &Signature) -> bool {
        covers(self.kept.iter(), failed)
    }

    fn has_room_for(&self, failed: &Signature) -> bool {
        let kept = self.kept();
        let alike = kept.filter(|it| it.crash == failed.crash && it.is_known == failed.is_known);
        alike.count() < MOST_KEPT
    }

    /// Returns true for a crash after an I/O error, if a crash alone has the same symptoms.
    fn fails_without_error(&self, failed: &Signature) -> bool {
        let mut without_error = self.kept().filter(|kept| !kept.is_after_error);
        failed.is_after_error
            && failed.has_crashed
            && without_error.any(|kept| kept.symptoms == failed.symptoms)
    }
}

/// Returns true if some of these states have each symptom of a failure, after the same kind of crash.
fn covers<'a>(kept: impl Iterator<Item = &'a Kept>, failed: &Signature) -> bool {
    let alike = kept.map(|kept| &kept.signature).filter(|kept| {
        kept.crash == failed.crash
            && kept.is_after_error == failed.is_after_error
            && kept.has_crashed == failed.has_crashed
            && (failed.is_known || !kept.is_known)
    });
    let symptoms = Vec::from_iter(alike.flat_map(|kept| &kept.symptoms));
    failed.symptoms.iter().all(|it| symptoms.contains(&it))
}

#[cfg(test)]
mod tests;
