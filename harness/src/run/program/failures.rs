//! Repeats each new failure, finds its cause, and saves the simplest state that shows it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fs, io};

use futures_util::FutureExt as _;
use recording::{Candidate, Crashed, Retest, Timeline, find_cause};
use sandbox_types::disk::crash::CrashCause;
use sandbox_types::disk::io_error::{AfterError, IoError};
use sandbox_types::disk::pattern;

use super::answer::Complaint;
use super::dump;
use super::examination::Examination;
use super::worker::{FirstCrash, Job, Tested, Worker};
use crate::run::copies::crash_states::description::{EarlierCopy, Source};
use console::secrets;
use records::run::calls;
use records::run::copies::{CopyResult, Cut, Outcome};
use records::run::crash_states::{Crash, CrashState, StartedState};
use stdx::sync::lock;
use verdict::failures::{Symptom, interrupted_files};

/// Most states that are saved of kills, and of power losses. Further failures are only counted.
const MOST_SAVED: usize = 16;

/// Most searches for the causes of one signature.
const MOST_SEARCHES: usize = 4;

/// Number of times that a failure must repeat, before and after the search for its cause.
const REPEATS: usize = 2;

/// The same once the check has failed and passed on the same files.
const REPEATS_OF_FLAKY_CHECK: usize = 10;

/// Time for one search, and least time for all searches together.
const SEARCH_TIME: Duration = Duration::from_secs(30);

/// Time of all searches from which a signature that has a saved state gets no further search.
const FURTHER_SEARCHES_WITHIN: Duration = Duration::from_secs(10);

/// Ends the difference after a kill, because a correct program may only have printed too few lines.
const SEVERAL_COMMITS: &str = "(if the program rightly makes several commits between two lines, print a line after each, or use --check)";

/// A state that the check has failed on.
#[derive(Clone)]
pub(super) struct State {
    pub(super) timeline: Arc<Timeline>,
    /// `None` unless the timeline is that of a check.
    pub(super) context: Option<Arc<FirstCrash>>,
    pub(super) crashed: Crashed,
    /// The kind of its crash point.
    pub(super) kind: Arc<str>,
    pub(super) after_error: Option<AfterError>,
}

impl State {
    pub(super) fn of(candidate: &Candidate<Option<Arc<FirstCrash>>>) -> State {
        State {
            timeline: candidate.timeline.clone(),
            context: candidate.context.clone(),
            crashed: candidate.crashed.clone(),
            kind: candidate.kind.clone(),
            after_error: None,
        }
    }
}

/// All that makes a failed state worth a report of its own, unless it has another cause.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Signature {
    symptoms: Vec<Symptom>,
    crash: Crash,
    is_after_error: bool,
    has_crashed: bool,
    is_known: bool,
}

/// A failed state with its record.
pub(super) struct Suspect {
    crashed: Crashed,
    complaint: Complaint,
    state: CrashState,
    result: CopyResult,
    signature: Signature,
}

/// The result of repeating a failed state.
enum Repeated {
    Failed,
    Passed,
    Interrupted,
}

pub(super) struct Failures<'a, 'w> {
    examination: &'a Examination<'a>,
    worker: &'a Mutex<Worker<'w>>,
    found: &'a mut Found,
}

/// The failures of all runs of the program.
#[derive(Default)]
pub(super) struct Found {
    /// For each signature, the damaged files of each state whose cause was searched for.
    searches: BTreeMap<Signature, Vec<BTreeSet<String>>>,
    search_time: Duration,
    /// The signature of each saved failure, with the files that its cause names.
    causes: Vec<(Signature, String)>,
    saved: Vec<StartedState>,
    is_flaky: bool,
    has_hung: bool,
}

impl Found {
    /// Returns true if a check has used up its time limit. Each further state might take as long.
    pub(super) fn has_hung(&self) -> bool {
        self.has_hung
    }

    pub(super) fn into_copies(self) -> Vec<StartedState> {
        self.saved
    }

    /// Returns true if a crash without any I/O error has had these symptoms.
    fn needs_no_error(&self, symptoms: &[Symptom]) -> bool {
        let mut saved = self.causes.iter().map(|(saved, _)| saved);
        saved.any(|saved| !saved.is_after_error && saved.symptoms == symptoms)
    }
}

impl<'a, 'w> Failures<'a, 'w> {
    pub(super) fn new(
        examination: &'a Examination<'a>,
        worker: &'a Mutex<Worker<'w>>,
        found: &'a mut Found,
    ) -> Failures<'a, 'w> {
        Failures {
            examination,
            worker,
            found,
        }
    }

    pub(super) fn has_hung(&self) -> bool {
        self.found.has_hung
    }

    /// Returns `None` if a failure only repeats those that were investigated.
    pub(super) fn unless_repeated(&self, state: &State, complaint: Complaint) -> Option<Suspect> {
        let suspect = self.describe(state, state.crashed.clone(), complaint);
        let signature = &suspect.signature;
        if signature.is_after_error
            && signature.has_crashed
            && self.found.needs_no_error(&signature.symptoms)
        {
            return None;
        }
        let searched = self
            .found
            .searches
            .get(signature)
            .map_or(&[][..], Vec::as_slice);

        // Two bugs often have one symptom, but rarely damage the same files.
        let may_have_other_cause = !searched.contains(&suspect.files())
            && self.found.search_time < FURTHER_SEARCHES_WITHIN;
        let is_new = self
            .found
            .causes
            .iter()
            .all(|(saved, _)| saved != signature);
        let has_room = searched.len() < MOST_SEARCHES && self.has_room_for(signature);

        (has_room && (is_new || may_have_other_cause)).then_some(suspect)
    }

    /// No number of known failures may hide a new one.
    fn has_room_for(&self, signature: &Signature) -> bool {
        let saved = self.found.causes.iter().map(|(saved, _)| saved);
        let alike =
            saved.filter(|it| it.crash == signature.crash && it.is_known == signature.is_known);
        alike.count() < MOST_SAVED
    }

    /// Returns false if the failure does not repeat. No other check may run meanwhile.
    pub(super) fn investigate(&mut self, state: &State, suspect: Suspect) -> io::Result<bool> {
        if self.repeats_saved_kill(state, &suspect)? {
            return Ok(true);
        }
        match self.repeat(state, &suspect.crashed)? {
            Repeated::Failed => {}
            Repeated::Passed => return self.keep_flaky(state, suspect).map(|()| false),
            Repeated::Interrupted => return self.keep(state, suspect, None).map(|()| true),
        }

        let searched = self
            .found
            .searches
            .entry(suspect.signature.clone())
            .or_default();
        searched.push(suspect.files());
        if searched.len() == 1 && state.after_error.is_none() {
            let progress = self.examination.test.testbed.progress;
            progress.say(&format!(
                "found a failure after {}; searching for the cause",
                suspect.state
            ));
        }

        if !suspect.signature.has_crashed {
            return self
                .keep(state, suspect, Some(CrashCause::IoError))
                .map(|()| true);
        }

        let began = Instant::now();
        let (simplest, cause) = match self.search_cause(state, &suspect) {
            // The same kills have passed without the error.
            (simplest, CrashCause::Kill) if state.after_error.is_some() => {
                (simplest, CrashCause::IoError)
            }
            found => found,
        };
        let repeated = self.repeat(state, &simplest.crashed)?;
        self.found.search_time += began.elapsed();

        match repeated {
            Repeated::Failed => self.keep(state, simplest, Some(cause))?,
            Repeated::Passed | Repeated::Interrupted => {
                self.keep(state, suspect, Some(CrashCause::NotFound))?
            }
        }
        Ok(true)
    }

    /// Returns true if a kill at the point of a failed power loss fails as a saved kill does. Such states must not use up the
    /// searches, because a missing fsync elsewhere may have the same symptom.
    fn repeats_saved_kill(&self, state: &State, suspect: &Suspect) -> io::Result<bool> {
        let of_kill = Signature {
            crash: Crash::Kill,
            ..suspect.signature.clone()
        };
        let is_saved = self.found.causes.iter().any(|(saved, _)| *saved == of_kill);
        let kill = is_saved.then(|| state.timeline.kill_instead_of(suspect.crashed.state()));
        let Some(kill) = kill.flatten() else {
            return Ok(false);
        };

        Ok(match self.test(state, &kill)? {
            Tested::Failed(complaint) => self.describe(state, kill, complaint).signature == of_kill,
            _ => false,
        })
    }

    /// Tests another state of the same timeline.
    fn test(&self, state: &State, crashed: &Crashed) -> io::Result<Tested> {
        let test = self.examination.test;
        let job = self.job(state, crashed);
        lock(self.worker).test(&job, test.shell.limit, &|| test.is_interrupted())
    }

    fn job(&self, state: &State, crashed: &Crashed) -> Job {
        let first = state.context.as_deref();
        Job::new(&state.timeline, crashed, first, self.examination.dumps)
    }

    fn repeat(&self, state: &State, crashed: &Crashed) -> io::Result<Repeated> {
        let times = if self.found.is_flaky {
            REPEATS_OF_FLAKY_CHECK
        } else {
            REPEATS
        };
        self.examination.dumps.inspect(|dumps| dumps.forget());

        for _ in 0..times {
            match self.test(state, crashed)? {
                Tested::Failed(_) => {}
                Tested::Passed(_) => return Ok(Repeated::Passed),
                Tested::Hung(_) => break,
                Tested::Cancelled => return Ok(Repeated::Interrupted),
            }
        }
        Ok(Repeated::Failed)
    }

    /// Returns the simplest state that fails like the suspect.
    fn search_cause(&self, state: &State, suspect: &Suspect) -> (Suspect, CrashCause) {
        let for_all = self
            .examination
            .test
            .testbed
            .plan
            .stimulus
            .time
            .max(SEARCH_TIME);
        let deadline =
            Instant::now() + SEARCH_TIME.min(for_all.saturating_sub(self.found.search_time));
        let mut complaint = suspect.complaint.clone();

        let retest = async |crashed: &Crashed| {
            if Instant::now() > deadline {
                return None;
            }
            let found = match self.test(state, crashed).ok()? {
                Tested::Passed(_) => return Some(Retest::Passed),
                Tested::Hung(_) | Tested::Cancelled => return None,
                Tested::Failed(found) => self.describe(state, crashed.clone(), found),
            };
            if found.signature.symptoms != suspect.signature.symptoms {
                return Some(Retest::OtherFailure);
            }
            complaint = found.complaint;
            Some(Retest::SameFailure)
        };
        let operations = |_| calls::PROGRAM.to_owned();
        let search = find_cause(
            &state.timeline,
            suspect.crashed.state(),
            &operations,
            retest,
        );
        let (crashed, cause) = search.now_or_never().expect("no retest waits for a task");
        (self.describe(state, crashed, complaint), cause)
    }

    fn source(&self, state: &State) -> Source {
        let run = self.examination.first.run();
        let program = Source {
            timeline: self.examination.timeline.clone(),
            copy: None,
        };
        let Some(first) = &state.context else {
            return program;
        };

        let earlier = EarlierCopy {
            state: program.describe(run, &first.crashed, 0, &first.kind),
            cut: Cut::default(),
            events: Vec::new(),
            has_nothing_at_stake: false,
        };
        Source {
            timeline: state.timeline.clone(),
            copy: Some(Arc::new(earlier)),
        }
    }

    /// Judges the result of a state in the timeline of `state`, as the verdict will.
    fn describe(&self, state: &State, crashed: Crashed, complaint: Complaint) -> Suspect {
        let first = self.examination.first;
        let number = self.found.saved.len() as u32 + 1;
        let mut described = self
            .source(state)
            .describe(first.run(), &crashed, number, &state.kind);
        if let Some(recorded) = &mut described.recorded {
            recorded.after_error.clone_from(&state.after_error);
            secrets::current().mask_in(&mut recorded.after_error);
        }

        // The history has only the call of the program before any crash.
        let has_ended = described.at_ns >= self.examination.timeline.end_ns();
        let cut = Cut {
            invoked_before: 1,
            open: Vec::from_iter((!has_ended).then_some(0)),
        };
        let result = complaint.result(cut, described.at_ns);
        let judgement = first.judge_state(&described, &result);

        let known = &self.examination.test.options.known;
        let signature = Signature {
            symptoms: judgement.symptoms(),
            crash: described.crash,
            is_after_error: described.after_error().is_some(),
            has_crashed: described.has_crashed(),
            is_known: !known.entries.is_empty()
                && known.excuses(&first.events_of(&described, &judgement)),
        };
        Suspect {
            crashed,
            complaint,
            state: described,
            result,
            signature,
        }
    }

    /// Saves a failure, unless a saved one has the same signature and a cause in the same kinds of files.
    fn keep(
        &mut self,
        state: &State,
        mut suspect: Suspect,
        cause: Option<CrashCause>,
    ) -> io::Result<()> {
        let is_found = cause.as_ref().is_some_and(|it| *it != CrashCause::NotFound);
        let files = cause.as_ref().map(CrashCause::files).unwrap_or_default();
        let files = suspect
            .interrupted_call()
            .unwrap_or_else(|| pattern(files.as_ref()));

        let mut alike = self
            .found
            .causes
            .iter()
            .filter(|(saved, _)| *saved == suspect.signature);
        if alike.any(|(_, named)| *named == files || !is_found) {
            return Ok(());
        }

        let run = self.examination.first.run();
        self.source(state)
            .explain(run, &suspect.crashed, &mut suspect.state, cause);
        self.found.causes.push((suspect.signature.clone(), files));
        self.save(state, suspect)
    }

    fn keep_flaky(&mut self, state: &State, mut suspect: Suspect) -> io::Result<()> {
        if std::mem::replace(&mut self.found.is_flaky, true) {
            return Ok(());
        }

        let reason = format!(
            "the check {}, but passed when it ran again on the same files: make the check deterministic, \
             or add --jobs 1 if two checks can disturb each other",
            suspect.complaint.in_words()
        );
        suspect.result = Outcome::Undecided(reason).into();
        self.save(state, suspect)
    }

    pub(super) fn keep_hung(&mut self, state: &State, complaint: Complaint) -> io::Result<()> {
        if std::mem::replace(&mut self.found.has_hung, true) {
            return Ok(());
        }
        self.save(
            state,
            self.describe(state, state.crashed.clone(), complaint),
        )
    }

    fn save(&mut self, state: &State, mut suspect: Suspect) -> io::Result<()> {
        let test = self.examination.test;
        let directory = test.testbed.directory.join(suspect.state.files());
        let acknowledged = self.job(state, &suspect.crashed).acknowledged;

        // The failure is reported even if its files do not fit on the disk.
        let mut write = || {
            let mut worker = lock(self.worker);
            worker.save(&suspect.crashed, &directory)?;
            fs::write(directory.join("commands.log"), &suspect.complaint.log)?;
            let Some(dumps) = self.examination.dumps else {
                return Ok(());
            };

            for (name, number) in calls::LEGAL_DUMPS
                .into_iter()
                .zip(dumps.legal_after(acknowledged))
            {
                let legal = worker.dump_at(dumps, number, &|| false)?.dump;
                fs::write(directory.join(calls::HOST).join(name), &legal)?;

                let is_compared =
                    name == calls::LEGAL_DUMPS[0] && suspect.complaint.is_wrong_data();
                if let Some(recorded) = suspect.state.recorded.as_mut().filter(|_| is_compared) {
                    recorded.difference = dump::difference(&legal, &suspect.complaint.dump);
                    if suspect.signature.crash == Crash::Kill {
                        recorded.difference.push(SEVERAL_COMMITS.into());
                    }
                }
            }
            Ok(())
        };
        let written = write();

        self.found.saved.push(StartedState {
            state: suspect.state,
            result: suspect.result,
        });
        written
    }
}

impl Suspect {
    /// Returns the kinds of the files that may be to blame.
    fn files(&self) -> BTreeSet<String> {
        let damaged = self.state.lost.values().flat_map(|lost| &lost.damaged);
        let damaged = damaged.map(|path| pattern(path.as_ref()));
        damaged.chain(self.interrupted_call()).collect()
    }

    /// Returns what distinguishes two bugs that damage no file: the failed call, or the last call before a wrong dump.
    fn interrupted_call(&self) -> Option<String> {
        match self.state.after_error().map(|after| &after.error) {
            Some(IoError::Call { call, path }) => {
                Some(format!("{call} {}", pattern(path.as_ref())))
            }
            Some(IoError::FullDisk { path }) => Some(format!("write {}", pattern(path.as_ref()))),
            Some(IoError::Read { .. }) => Some("read".into()),
            None => interrupted_files(&self.state).filter(|_| self.complaint.is_wrong_data()),
        }
    }
}
