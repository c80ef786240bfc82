//! Sums up the files of one run in the record that a journal keeps.

use std::path::Path;
use std::time::SystemTime;

use crate::checks::catalogue;
use crate::repeats;
use console::exit::RunVerdict;
use records::plan::Plan;
use records::result::liveness::Liveness;
use records::result::node_names::NodeNames;
use records::result::verdict::VerdictFile;
use records::run::inspection;
use records::run::run_end::RunEnd;
use records::series::record::Record;

use crate::{checks, failures};
use records::result::failure::Failure;

/// Reads the run in `directory`, which had this plan and reported this verdict. Missing files leave gaps in the record.
pub fn read(directory: &Path, plan: &Plan, reported: RunVerdict) -> Record {
    let record = Record {
        system: plan.target.system.clone(),
        workload: plan.stimulus.workload.clone(),
        drawn_workload: plan.stimulus.workload.clone(),
        faults: if plan.stimulus.nemesis.is_empty() {
            "none".into()
        } else {
            plan.stimulus.nemesis.join(",")
        },
        seed: plan.stimulus.seed,
        reported,
        sentence: "the run was not checked".into(),
        run: repeats::name(directory).filter(|_| records::has_begun(directory)),
        command: plan.origin.command.clone(),
        labels: plan.origin.labels.clone(),
        ended_utc: Some(humantime::format_rfc3339_seconds(SystemTime::now()).to_string()),
        ..Record::default()
    };
    let Some(verdict) = verdict(directory) else {
        return record;
    };
    let failures = failures::all_of(directory, &verdict);

    let ending = records::run::load::ending(directory).ok().flatten();

    let worst = verdict.verdicts.first();
    let names = NodeNames::new(&plan.layout());
    Record {
        sentence: worst.map_or_default(|worst| checks::plain(&names.in_summary(worst)).into()),
        took_s: verdict
            .figures
            .as_ref()
            .map_or(0.0, |figures| figures.seconds),
        failures,
        assertions: verdict
            .verdicts
            .iter()
            .find_map(|check| check.facts.assertions.clone())
            .unwrap_or_default()
            .assertions,
        liveness: liveness(&verdict, &names),
        fatal_lines: fatal_lines(&verdict, plan),
        unmet: verdict.unmet(),
        version: ending.as_ref().and_then(failures::first_version),
        template: template(ending, plan),
        commands_run: verdict.commands_run(),
        decided: Some(verdict.decided()),
        start_crashes: Vec::from_iter(
            verdict
                .start_crashes
                .into_iter()
                .map(Failure::without_proofs),
        ),
        not_tested: verdict.not_tested,
        figures: verdict.figures,
        inspection: records::read_json(&directory.join(inspection::FILE)).ok(),
        ..record
    }
}

fn liveness(verdict: &VerdictFile, names: &NodeNames) -> Liveness {
    let mut liveness = Liveness::of(&verdict.verdicts);
    for breach in &mut liveness.breaches {
        breach.words = names.in_sentence(&breach.words);
    }
    liveness
}

/// Returns what a valid verdict says about fatal and critical log lines. `None` if the logs had none.
pub fn fatal_lines(verdict: &VerdictFile, plan: &Plan) -> Option<String> {
    let name = catalogue::name_beside(catalogue::FATAL_LINES.name, &plan.contract.checks);
    let check = verdict.verdicts.iter().find(|it| it.checker == name)?;
    (verdict.verdict == RunVerdict::Valid).then(|| check.summary.clone())
}

fn template(ending: Option<RunEnd>, plan: &Plan) -> Option<String> {
    let planned = plan.stimulus.commands.as_ref()?.template.clone();
    planned.or_else(|| ending?.template)
}

/// Reads the verdict of a run. `None` if it has none.
pub fn verdict(directory: &Path) -> Option<VerdictFile> {
    records::run::load::verdict(directory).ok()
}
