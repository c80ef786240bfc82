//! The failures of crash states. Each has the symptom that the same bug has after a real crash, so both are one finding.

use std::collections::BTreeSet;
use std::path::Path;

use sandbox_types::disk::pattern;

use crate::failures::{Class, Detection, RunFailure, Symptom, output, wording};
use records::result::account::Blame;
use records::result::failure::Occasion;
use records::result::failure::keys::with_cause;
use records::run::copies::FlawKind;
use records::run::crash_states::{Crash, CrashState, StartedState};
use records::run::observation::Harm;

impl Detection {
    /// Describes a flaw of a copy. `said` has the database's own words.
    pub(crate) fn crash_state(
        started: &StartedState,
        kind: FlawKind,
        said: Option<&str>,
        explanation: &str,
        directory: &Path,
    ) -> Detection {
        let state = &started.state;

        // The times of a copy count from its own start.
        let mut cause = started.result.cause.clone();
        if let Some(cause) = &mut cause {
            cause.time_ns = state.at_ns;
        }
        let of_node = cause.as_ref().and_then(|cause| match kind {
            FlawKind::NoStart => Detection::cause(cause, directory),
            FlawKind::Logged => Detection::forbidden_line(cause, directory),
            _ => None,
        });

        let mut detection = of_node.unwrap_or_else(|| {
            let symptom = symptom(kind, said.unwrap_or_default());
            let mut detection = Detection::summarized(symptom.class, &symptom.key, explanation);
            detection.report.what = kind.words().into();
            detection.report.aliases.clear();
            detection.symptom = symptom;
            detection.seen(state.node().map(String::from), Some(state.at_ns))
        });

        detection.incident.explanation = Some(explanation.into());
        detection.incident.blame = Blame::CrashState;
        detection.incident.crash_state = Some(Box::new(state.clone()));
        detection
    }

    /// Notes whether it has lost writes from before the first fault.
    #[must_use]
    pub(crate) fn of_old_data(mut self, has_lost: bool) -> Detection {
        self.lost_within_ns.extend(has_lost.then_some(0..=0));
        self
    }
}

fn symptom(kind: FlawKind, said: &str) -> Symptom {
    let keyed = |class, cause: String| {
        Symptom::new(
            class,
            with_cause(&format!("a copy {}", kind.words()), &cause),
        )
    };

    match kind {
        FlawKind::MissingWrites | FlawKind::LostNewWrite => Symptom::only(Class::LostWrite),
        FlawKind::UnwrittenValue | FlawKind::PartialTransaction => {
            keyed(Class::Anomaly, String::new())
        }
        FlawKind::FailedCheck => keyed(Class::Command, output::cause_in_output(said)),
        FlawKind::Logged => keyed(Class::Logged, wording::key(said)),
        // How a client fails to reach a node is chance.
        _ if output::is_connection_error(said) => keyed(Class::NoRecovery, String::new()),
        _ => keyed(Class::NoRecovery, wording::key(said)),
    }
}

/// Adds the crash of each state to the circumstances of a failure, as if a fault had done it.
pub(super) fn add_crashes(failure: &mut RunFailure, own: &[&Detection]) {
    if own
        .iter()
        .all(|detection| detection.incident.crash_state.is_none())
    {
        return;
    }

    let is_loss = failure.symptom.class == Class::LostWrite;
    let circumstances = &mut failure.circumstances;
    let of_run = Occasion {
        faults: circumstances.faults.clone(),
        damaged_files: circumstances.damaged_files.clone(),
    };

    for detection in own {
        let Some(state) = &detection.incident.crash_state else {
            circumstances.occasions.insert(of_run.clone());
            continue;
        };

        // A copy owes no write that the run itself has lost, so only its own damage explains a loss.
        let mut occasion = of_run.clone();
        if is_loss {
            occasion.damaged_files.clear();
        }
        add_crash(state, &mut occasion.faults, &mut occasion.damaged_files);
        circumstances.occasions.insert(occasion);

        // The old data was durable, so no file that the crash has damaged explains its loss.
        if !detection.lost_within_ns.is_empty() {
            circumstances.damaged_since_writes.insert(Vec::new());
        }

        add_crash(
            state,
            &mut circumstances.faults,
            &mut circumstances.damaged_files,
        );
        circumstances
            .crash_state
            .get_or_insert_with(|| state.clone());
    }
}

fn add_crash(state: &CrashState, faults: &mut BTreeSet<String>, damaged_files: &mut Vec<String>) {
    let harms: &[Harm] = match state.crash {
        Crash::Kill => &[Harm::Kill],
        Crash::PowerLoss => &[Harm::Kill, Harm::PowerLoss],
    };
    faults.extend(harms.iter().map(Harm::to_string));

    let damaged = state.lost.values().flat_map(|lost| &lost.damaged);
    for files in damaged.map(|path| pattern(path.as_ref())) {
        if !damaged_files.contains(&files) {
            damaged_files.push(files);
        }
    }
}
