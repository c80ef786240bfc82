//! The failures of crash states. Each has the symptom that the same bug has after a real crash, so both are one finding.

use std::collections::BTreeSet;

use sandbox_types::disk::crash::{CrashCall, CrashCause};
use sandbox_types::disk::io_error::IoError;
use sandbox_types::disk::pattern;

use crate::failures::circumstances::has_failed_sync;
use crate::failures::evidence::Evidence;
use crate::failures::{CheckFailure, Class, Failure, Interval, Symptom, Undone};
use records::result::account::CopyFlaw;
use records::result::failure::Occasion;
use records::run::copies::FlawKind;
use records::run::crash_states::{Crash, CrashState, Moment};
use records::run::observation::Harm;

/// Name of the check that judges the copies. It gets a prefix if the user has a check of the same name.
const CRASH_STATES: &str = "crash-states";

impl CheckFailure {
    /// Turns a failure of a copy into a failure of the run that has the state. The symptom stays.
    #[must_use]
    pub(crate) fn in_copy(mut self, state: &CrashState, explanation: &str) -> CheckFailure {
        // The times of a copy count from its own start.
        self.time = Interval::at(Some(state.at_ns));
        match &mut self.evidence {
            Evidence::Node(node) => node.cause.time_ns = state.at_ns,
            Evidence::Recovery(recovery) => {
                if let Some(node) = &mut recovery.node {
                    node.cause.time_ns = state.at_ns;
                }
            }
            _ => {}
        }

        if self.failed_node().is_none() {
            self.nodes = Vec::from_iter(state.node().map(String::from));
        }
        self.check_in_copy = Some(self.check.clone());
        self.explanation = explanation.into();
        self.crash_state = Some(Box::new(state.clone()));
        self
    }

    /// Adds what was wrong with its copy, which reports show apart from the crash and the cause.
    #[must_use]
    pub(crate) fn with_flaw(mut self, kind: FlawKind, evidence: &str) -> CheckFailure {
        self.copy_flaw = Some(CopyFlaw {
            kind,
            evidence: evidence.trim_end_matches('.').into(),
        });
        self
    }

    /// Adds a sentence to the explanation and the evidence of a copy's failure.
    pub(crate) fn add_remark_on_copy(&mut self, sentence: &str) {
        let evidence = self.copy_flaw.as_mut().map(|flaw| &mut flaw.evidence);
        for text in evidence.into_iter().chain([&mut self.explanation]) {
            *text += &format!(". {sentence}");
        }
    }
}

/// Adds the crash of each state to the circumstances of a failure, as if a fault had done it.
pub(super) fn add_crashes(failure: &mut Failure, own: &[&CheckFailure]) {
    if own
        .iter()
        .all(|occurrence| occurrence.crash_state.is_none())
    {
        return;
    }

    let is_loss = failure.symptom.class == Class::LostWrite;
    let is_wrong_dump = is_wrong_dump(&failure.symptom);
    let circumstances = &mut failure.circumstances;
    let of_run = Occasion {
        faults: circumstances.faults.clone(),
        damaged_files: circumstances.damaged_files.clone(),
        undone: BTreeSet::new(),
    };

    let in_run = circumstances.failed_sync;
    circumstances.failed_sync = own.iter().all(|occurrence| match &occurrence.crash_state {
        Some(state) => {
            let mut lost = state.crashes().flat_map(|crash| crash.lost.values());
            lost.any(has_failed_sync) || in_run && !is_loss
        }
        None => in_run,
    });

    for occurrence in own {
        let Some(state) = &occurrence.crash_state else {
            circumstances.occasions.insert(of_run.clone());
            continue;
        };

        // A copy owes no write that the run itself has lost, so only its own damage explains a loss.
        let mut occasion = of_run.clone();
        occasion.undone = undone_by(state);
        if is_loss {
            occasion.damaged_files.clear();
        }
        add_crash(state, &mut occasion.faults, &mut occasion.damaged_files);
        if let Some(files) = interrupted_files(state).filter(|_| is_wrong_dump) {
            occasion.damaged_files.push(files.clone());
            if !circumstances.damaged_files.contains(&files) {
                circumstances.damaged_files.push(files);
            }
        }
        circumstances.occasions.insert(occasion);

        // The old data was durable, so no file that the crash has damaged explains its loss.
        if !occurrence.scopes_of_losses().is_empty() {
            circumstances.damaged_since_writes.insert(Vec::new());
        }

        add_crash(
            state,
            &mut circumstances.faults,
            &mut circumstances.damaged_files,
        );
        circumstances
            .effective
            .extend(state.crashes().map(|crash| fault_of(crash).to_string()));
        circumstances
            .crash_state
            .get_or_insert_with(|| state.clone());
    }
}

/// Returns the kinds of the changes that the proved cause of a state blames.
fn undone_by(state: &CrashState) -> BTreeSet<Undone> {
    // A damaged file goes by its last name, and a call by the name that the file had at that call.
    let has_kept_name = |call: &CrashCall| {
        let mut damaged = state.lost.values().flat_map(|lost| &lost.damaged);
        damaged.any(|path| pattern(path.as_ref()) == pattern(call.subject.as_ref()))
    };
    let kind = |call: &CrashCall| {
        if call.call.changes_name() {
            Undone::Name
        } else if has_kept_name(call) {
            Undone::Data
        } else {
            Undone::DataBeforeRename
        }
    };

    let blamed = state.cause().map_or(&[][..], CrashCause::blamed_calls);
    blamed.iter().map(kind).collect()
}

/// Returns true if a run's own cluster has shown a failure. If a copy has shown the same symptom, the circumstances of the
/// failure have a crash state all the same.
pub fn is_of_own_cluster(failure: &Failure) -> bool {
    // A journal drops the state of most detections, but keeps their checks.
    let mut detections = failure.direct_detections();
    failure.circumstances.crash_state.is_none()
        || detections.any(|detection| !detection.check.ends_with(CRASH_STATES))
}

/// Returns true for a wrong output of `--dump`. All have one key, so only their files distinguish two bugs.
pub fn is_wrong_dump(symptom: &Symptom) -> bool {
    symptom.key.contains(records::run::calls::WRONG_DATA)
}

/// Returns the kind of file on which a program worked when it was killed. `None` for a power loss.
pub fn interrupted_files(state: &CrashState) -> Option<String> {
    match &state.moment {
        Moment::Step { path, .. } if state.crash == Crash::Kill => Some(pattern(path.as_ref())),
        Moment::Step { .. } | Moment::Reply { .. } => None,
    }
}

/// Returns the fault that does to a running cluster what a state simulates.
pub(crate) fn fault_of(state: &CrashState) -> Harm {
    match (state.after_error().map(|after| &after.error), state.crash) {
        (Some(IoError::FullDisk { .. }), _) => Harm::DiskFull,
        (Some(_), _) => Harm::DiskError,
        (None, Crash::Kill) => Harm::Kill,
        (None, Crash::PowerLoss) => Harm::PowerLoss,
    }
}

fn add_crash(state: &CrashState, faults: &mut BTreeSet<String>, damaged_files: &mut Vec<String>) {
    // The same crashes have passed without the error, so an entry for crashes must not excuse this failure.
    if state.after_error().is_some() {
        faults.insert(fault_of(state).to_string());
    } else {
        faults.insert(Harm::Kill.to_string());
        faults.extend(state.crashes().map(|crash| fault_of(crash).to_string()));
    }

    let lost = state.crashes().flat_map(|crash| crash.lost.values());
    let damaged = lost.flat_map(|lost| &lost.damaged);
    for files in damaged.map(|path| pattern(path.as_ref())) {
        if !damaged_files.contains(&files) {
            damaged_files.push(files);
        }
    }
}
