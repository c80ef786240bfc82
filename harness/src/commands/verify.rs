//! `--replay FINDING`: answers whether a build still has a finding.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::json;

use crate::commands::ci::{Ci, Ending};
use crate::commands::one_finding::OneFinding;
use crate::run;
use crate::run::options::RunOptions;
use crate::run::progress::{Progress, Style};
use crate::scheduler::{Limits, Scheduler};
use crate::series;
use console::exit::{self, Error, RunVerdict};
use console::stdout::{self, print_line};
use records::cannot_write;
use verdict::findings::{
    Answer, Finding, Memory, Night, SavedStateAnswer, State, Summary, Tolerance,
};

/// Repeats a finding as often as its rate demands. Returns its own exit code if it shows, 0 if it is gone, and else 2.
///
/// # Errors
/// Its plan does not fit the system (exit code 69), or runs cannot begin.
pub fn run(finding: Finding, options: &RunOptions, ci: &Ci<'_>) -> Result<RunVerdict, Error> {
    run::check_installed(options)?;

    if let Some(reason) = finding.ruled_out_by(&options.plan.contract) {
        let text = format!("no replay can show {}, because {reason}", finding.id);
        return Err(Error::new(exit::UNAVAILABLE, text));
    }

    let repeated = finding.examination.repeated();
    let rate = repeated.map(|case| case.rate).unwrap_or_default();

    // What the campaign's nights saw of other builds says nothing about this one.
    let memory = Memory {
        findings: vec![finding],
        ..Memory::default()
    };
    let mut night = Night::after(memory, &[]);
    let finding = &mut night.findings[0];
    finding.system.clone_from(&options.plan.target.system);
    finding.reopen();

    Progress::new(options.shown.style).say(&match finding.passes_needed() {
        Some(needed) => format!(
            "{} failed in {rate}, so it takes {needed} valid replays to call it gone",
            finding.id
        ),
        None => format!(
            "{} has never failed in a replay, so valid replays cannot show that it is gone: first run `ordeal shrink` on it with the old build, and replay the result",
            finding.id
        ),
    });

    let mut source = OneFinding::new(night, options.clone(), |agenda, finding| {
        agenda.verification(finding)
    });
    let mut scheduler = Scheduler::new(Limits::for_source(1))?;
    series::run(&mut source, None, &mut scheduler, Duration::ZERO)?;

    let finding = source.finding();
    let is_gone = finding.state() == State::Gone;
    let ending = Ending {
        out: &options.out,
        tolerance: Tolerance::Half,
        why_incomplete: (!is_gone).then_some("its replays do not show that the finding is gone"),
        has_page: false,
    };
    ci.publish(&Summary::of(&source.night, &ci.known), &ending)?;

    let (answer, verdict) = if finding.is_seen() {
        ("STILL THERE", finding.symptom().class.verdict())
    } else if is_gone {
        ("GONE", RunVerdict::Valid)
    } else {
        ("UNKNOWN", RunVerdict::Unknown)
    };
    print(&source, options, answer, verdict)?;
    Ok(verdict)
}

/// Starts a copy on the crash state of a finding. Its program has not changed, so a copy that works shows no fix.
///
/// # Errors
/// The run cannot begin, or its results cannot be written.
pub fn on_saved_state(
    finding: &Finding,
    options: &RunOptions,
    ci: &Ci<'_>,
) -> Result<RunVerdict, Error> {
    let (reported, directory) = run::run(options)?;
    let failures = series::record::read(&directory, &options.plan, reported).failures;
    let answer = finding.answer_of_saved_state(&failures);

    let title = finding.title();
    let (verdict, text) = match &answer {
        SavedStateAnswer::StillThere => (
            finding.symptom().class.verdict(),
            format!("STILL THERE: {title}. A copy has failed on its saved crash state."),
        ),
        SavedStateAnswer::OtherFailure(other) => (
            RunVerdict::Unknown,
            format!(
                "UNKNOWN: {title}. The copy on its saved crash state has failed in another way: {other}."
            ),
        ),
        SavedStateAnswer::NoFailure => (
            RunVerdict::Unknown,
            format!(
                "UNKNOWN: {title}. No copy has failed on its saved crash state this time; --repeat 5 runs the whole test."
            ),
        ),
    };
    ci.publish_stored(options, [(&*directory, verdict)], false)?;

    let report = (answer != SavedStateAnswer::NoFailure).then(|| directory.join(records::REPORT));
    announce(finding, options, &text, verdict, report);
    Ok(verdict)
}

fn print(
    source: &OneFinding,
    options: &RunOptions,
    answer: &str,
    verdict: RunVerdict,
) -> Result<(), Error> {
    let finding = source.finding();
    let failed = source
        .night
        .records
        .iter()
        .find_map(|record| match finding.answer(record) {
            Answer::Failed(_, record) => Some(options.out.join(record.run.as_ref()?)),
            _ => None,
        });
    if let Some(run) = &failed {
        records::make_latest(run).map_err(|error| cannot_write(run, &error))?;
    }

    let report = failed.map(|run| run.join(records::REPORT));
    let counts = finding.tonight;
    // A title such as "a write is lost" must not read as the result of replays that were valid.
    let failure = match verdict {
        RunVerdict::Valid => format!("the failure \"{}\" did not occur again", finding.title()),
        _ => finding.title(),
    };
    let mut text = format!(
        "{answer}: {failure}. Replays: {} failed, {} valid, {} inconclusive.",
        counts.seen, counts.passed, counts.inconclusive
    );

    if finding.state() == State::Open && !finding.is_seen() {
        text += &format!(" {}", why_unknown(finding));
    }

    announce(finding, options, &text, verdict, report);
    Ok(())
}

fn announce(
    finding: &Finding,
    options: &RunOptions,
    text: &str,
    verdict: RunVerdict,
    report: Option<PathBuf>,
) {
    if options.shown.style == Style::JsonLines {
        return stdout::json(
            &json!({"type": "finding", "id": finding.id, "text": text, "exit_code": verdict, "report": report}),
        );
    }

    print_line!("{text}");
    if let Some(report) = report {
        print_line!("  report: {}", report.display());
    }
}

fn why_unknown(finding: &Finding) -> String {
    match &finding.doubt {
        Some(doubt) if finding.tonight.inconclusive > finding.tonight.passed => format!("Reason: {doubt}."),
        _ if finding.is_unchanged => {
            "Reason: the programs, the system file, the commands and the flags are those with which it last failed. If you have changed something else, add --assume-changed.".into()
        }
        _ if finding.passes_needed().is_none() => "Reason: it never reproduced, so valid replays show nothing.".into(),
        _ => "Reason: too few valid replays.".into(),
    }
}
