//! Makes the content of `verdict.json` from the results of the checks and the decision. Nothing here changes that decision.

use std::cmp::Reverse;
use std::path::Path;

use checker::Valid;

use crate::checks::obligations::{self, Decision};
use crate::checks::{Checked, Output, catalogue, clients, crash_states, machine};
use crate::failures::{self, CheckFailure, Failure, Records};
use crate::metrics::{situations, summary};
use console::exit::RunVerdict;
use records::Format;
use records::plan::Plan;
use records::result::checks::CheckVerdict;
use records::result::obligations::NotTested;
use records::result::verdict::{Evidence, Figures, VerdictFile};
use records::run::load::StoredRun;
use records::run::old_data::OldData;

/// `failures` are the joined failures that count.
pub(super) fn make(
    directory: &Path,
    run: &StoredRun,
    checked: &Checked,
    failures: &[CheckFailure],
    decision: Decision,
    figures: Figures,
) -> VerdictFile {
    let mut verdicts: Vec<CheckVerdict> = checked.outputs.iter().map(Output::verdict).collect();
    let records = Records::of(directory, run);
    let events = failures::to_stored(failures, records, &figures);

    obligations::show(
        &decision.obligations,
        &mut verdicts,
        &run.plan.contract.checks,
    );
    machine::name_stalls(&mut verdicts, &run.observations);
    sort(&mut verdicts, &events, &run.plan);
    clients::add_own_errors(&mut verdicts, run);

    VerdictFile {
        format: Format,
        valid: decision.valid,
        verdict: decision.verdict,
        interrupted: run.ending.as_ref().is_some_and(|ending| ending.interrupted),
        figures: Some(figures),
        failures: events,
        excused: checked.excused(),
        start_crashes: Vec::new(),
        start_failures: Vec::new(),
        verdicts,
        evidence: Evidence::default(),
        obligations: decision.obligations,
        not_tested: not_tested(run, checked),
    }
}

pub(super) fn figures(directory: &Path, run: &StoredRun) -> Figures {
    let led = run.plan.layout().led();
    let (mut figures, _) =
        summary::measured(&run.history, &run.injections, &run.observations, &led);

    if let Some(ending) = &run.ending {
        let is_loaded = matches!(ending.old_data, Some(OldData::Loaded { .. }));
        let preload = run.plan.stimulus.load.preload.filter(|_| is_loaded);
        figures.old_keys = preload.map(|preload| preload.keys);
        figures.crash_states = crash_states::counts(directory);
        figures.data_bytes = ending.data_bytes;
        figures.cpu = ending.cpu;
    }

    let old_keys = figures.old_keys.unwrap_or(0);
    figures.situations = situations::of(
        &run.plan,
        &run.history,
        &run.injections,
        &run.observations,
        old_keys,
    );
    figures
}

fn not_tested(run: &StoredRun, checked: &Checked) -> Vec<NotTested> {
    let mut not_tested = obligations::without_result(run);
    not_tested.extend(checked.not_tested.iter().cloned());

    if let Some(ending) = &run.ending {
        not_tested.extend(ending.not_tested.iter().cloned());
        if matches!(ending.old_data, Some(OldData::NotLoaded(_))) {
            not_tested.push(NotTested::OldData);
        }
    }

    not_tested.sort();
    not_tested.dedup();
    not_tested
}

/// Puts the worst result first: that of a check which has seen the gravest failure itself, and not only a consequence.
fn sort(verdicts: &mut [CheckVerdict], failures: &[Failure], plan: &Plan) {
    verdicts.sort_by_cached_key(|verdict| {
        let own = failures.iter().filter(|failure| {
            let mut detections = failure.direct_detections();
            detections.any(|detection| detection.check == verdict.checker)
        });
        let gravest = own.map(|failure| failure.symptom.rank()).min();
        let rank = gravest.unwrap_or((true, RunVerdict::Valid.rank()));

        // The headline of a valid run says what the promises allowed.
        let is_loss = verdict.valid == Valid::No && verdict.checker == catalogue::KEPT.name;
        let leads = is_loss || verdict.checker == catalogue::PROMISES.name;

        let row = catalogue::of(&verdict.checker, &plan.contract.checks).name;
        let position = catalogue::ALL.iter().position(|check| check.name == row);
        (Reverse(verdict.valid), rank, !leads, position)
    });
}
