//! Checks the copies that a run has started on its crash states.

use std::path::Path;

use sandbox_types::disk::LOST_PAGE;

use crate::checks::copies::{self, Debts};
use crate::checks::details::Details;
use crate::checks::{Input, Output};
use crate::failures::Failure;
use console::counts::{count, counted};
use records::faults::{self, Capability};
use records::plan::Plan;
use records::run::copies::FlawKind;
use records::run::crash_states::{Counts, CrashState, CrashStatesFile, Replies};

/// Returns no result if no copy has started.
pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    if !copies::has_file(input, records::CRASH_STATES) {
        return None;
    }
    let undecided = |why: &str| {
        Some(Output::undecided(format!(
            "the crash states cannot be checked: {why}"
        )))
    };
    if let Some(obstacle) = copies::obstacle(input) {
        return undecided(&obstacle);
    }

    let directory = input.records.directory;
    let file: CrashStatesFile = match records::read_json(&directory.join(records::CRASH_STATES)) {
        Ok(file) => file,
        Err(error) => return undecided(&error.message),
    };

    let clocks = if has_wrong_clocks(&input.run.plan) {
        ". The run had wrong clocks, and a copy has the true time"
    } else {
        ""
    };

    let debts = Debts::after_checks(input);
    let mut failures = Vec::new();
    let mut doubt = None;
    let mut most_owed = 0;

    // The headline and the suspect are both about the earliest state.
    let mut copies: Vec<_> = file.copies.iter().collect();
    copies.sort_by_key(|started| started.state.at_ns);

    for started in copies {
        let state = &started.state;
        let assessment = debts.assess(&started.result, debts.of_state(state), "was started");

        for problem in &assessment.problems {
            let words = format!("{}{clocks}", problem.words.trim_end_matches('.'));
            let explanation = explanation(state, &words, Some(problem.kind));
            let said = problem.cause.as_deref();
            let failure =
                Failure::crash_state(started, problem.kind, said, &explanation, input.records);
            failures.push((explanation, failure.of_old_data(assessment.lacks_old_data)));
        }
        doubt = doubt.or(assessment
            .doubt
            .map(|words| explanation(state, &words, None)));
        most_owed = most_owed.max(assessment.owed.unwrap_or(0));
    }

    let details = Details::CrashStates {
        saved: file.saved,
        copies: file.copies.len(),
        opened: file.opened,
        kinds: file.kinds.clone(),
        replies: file.replies,
    };
    let output = match (failures.first().map(|(words, _)| words.clone()), doubt) {
        (Some(first), _) => Output::failed(
            first,
            failures.into_iter().map(|(_, failure)| failure).collect(),
        ),
        (None, Some(doubt)) => Output::undecided(doubt),
        (None, None) if file.copies.is_empty() => return None,
        (None, None) => Output::passed(evidence(&file, most_owed, &input.run.plan)),
    };
    Some(output.with_details(details))
}

/// Returns the figures of the states of the run in this directory.
pub(super) fn counts(directory: &Path) -> Option<Counts> {
    let file: CrashStatesFile = records::read_json(&directory.join(records::CRASH_STATES)).ok()?;
    Some(file.counts())
}

fn has_wrong_clocks(plan: &Plan) -> bool {
    let names = plan.stimulus.nemesis.iter();
    let mut all = names.filter_map(|name| faults::find(name));
    all.any(|fault| fault.needs == Capability::Clocks)
}

fn explanation(state: &CrashState, words: &str, flaw: Option<FlawKind>) -> String {
    let mut changes = state.lost.values().flat_map(|lost| &lost.files);
    let is_torn = changes.any(|change| change.lost.is_torn());

    let missing_sync = match state.missing_sync() {
        None => String::new(),
        Some(clause) if is_torn && flaw == Some(FlawKind::NoStart) => {
            format!(" {clause}; {LOST_PAGE}.")
        }
        Some(clause) => format!(" {clause}."),
    };
    format!(
        "after {state}, a copy {}.{missing_sync} Its files: {}",
        words.trim_end_matches('.'),
        state.files()
    )
}

fn evidence(file: &CrashStatesFile, most_owed: usize, plan: &Plan) -> String {
    let started = file.copies.len() + file.opened;
    let mut text = format!(
        "started on {} of {}, of {}: {} got a whole copy",
        count(started as u64),
        counted(file.saved, "saved state"),
        counted(file.kinds.len(), "kind"),
        count(file.copies.len() as u64),
    );

    if most_owed > 0 {
        text += &format!(", which kept up to {}", counted(most_owed, "earlier write"));
    }
    if file.opened > 0 {
        text += &format!(
            ", and a single node started on {}",
            counted(file.opened, "other")
        );
    }
    text + "; " + &replies(file.replies, plan)
}

fn replies(replies: Option<Replies>, plan: &Plan) -> String {
    match replies {
        None => "the promises allow a crash to take acknowledged writes".into(),
        Some(Replies { measured: 0, .. }) if plan.stimulus.load.value_size == 0 => {
            "whether replies wait for a sync was not measured, because the client does not pad its values".into()
        }
        Some(Replies { measured: 0, .. }) => {
            "whether replies wait for a sync was not measured, because no padded value showed in a file"
                .into()
        }
        Some(Replies { measured, early: 0 }) => {
            format!(
                "each of {} was on a majority of disks before its reply",
                counted(measured, "measured write")
            )
        }
        Some(Replies { measured, early }) => format!(
            "{} of {} seemed to come before a majority of disks had synced, but no copy has confirmed that",
            count(early),
            counted(measured, "acknowledgement")
        ),
    }
}
