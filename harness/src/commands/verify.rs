//! `--replay FINDING`: answers whether a build still has a finding, or the failure of a crash state.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use crate::commands::ci::{Ci, Ending};
use crate::commands::one_finding::OneFinding;
use crate::run::options::RunOptions;
use crate::run::progress::{Progress, Style};
use crate::run::{self, FailedState, state_files};
use crate::scheduler::{Limits, Scheduler};
use crate::series;
use console::exit::{self, Error, RunVerdict};
use console::stdout::{self, print_line};
use records::cannot_write;
use records::run::load;
use verdict::failures::{Failure, Identity};
use verdict::findings::{
    Answer, Finding, Memory, Night, SavedStateAnswer, State, Summary, Tolerance,
};

/// Repeats a finding as often as its rate demands. Returns its own exit code if it shows, 0 if it is gone, and else 2.
///
/// # Errors
/// Its plan does not fit the system (exit code 69), or runs cannot begin.
pub fn run(
    finding: Finding,
    directory: &Path,
    options: &RunOptions,
    ci: &Ci<'_>,
) -> Result<RunVerdict, Error> {
    run::check_installed(options)?;

    if let Some(reason) = finding.ruled_out_by(&options.plan.contract) {
        let text = format!("no replay can show {}, because {reason}", finding.id);
        return Err(Error::new(exit::UNAVAILABLE, text));
    }

    // Whole tests rarely meet the same crash point again. Without a rate, no number of them could show a fix.
    if finding.passes_needed().is_none()
        && is_gone_on_saved_state(&finding, directory, options, ci)?
    {
        return Ok(RunVerdict::Valid);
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

/// Starts a copy on a saved crash state, and says whether the failure of that state is gone.
///
/// # Errors
/// The run cannot begin, or its results cannot be written.
pub fn on_saved_state(
    state: &FailedState,
    finding: Option<&Finding>,
    options: &RunOptions,
    ci: &Ci<'_>,
) -> Result<RunVerdict, Error> {
    let saved = state.failures()?;
    let is_same = |failure: &Failure| {
        finding.map_or_else(
            || saved.iter().any(|it| Identity::of(it).matches(failure)),
            |finding| finding.shows(failure),
        )
    };
    let has_changed = options.assumes_change || state.has_changed(&options.plan.target);

    let (reported, directory) = run::run(options)?;
    let failures = series::record::read(&directory, &options.plan, reported).failures;
    let answer = SavedStateAnswer::of(&failures, is_same);

    let is_gone =
        answer == SavedStateAnswer::NoFailure && reported == RunVerdict::Valid && has_changed;

    let (word, reason) = match &answer {
        _ if is_gone => (
            "GONE",
            "The changed program passes on the saved crash state",
        ),
        SavedStateAnswer::StillThere if has_changed => (
            "UNKNOWN",
            "The changed program fails on the saved crash state too, so its recovery is not fixed. To test a fix of its writes, replay the directory of the whole run",
        ),
        SavedStateAnswer::StillThere => ("STILL THERE", "The saved crash state fails as before"),
        SavedStateAnswer::OtherFailure(other) => (
            "UNKNOWN",
            &*format!("The saved crash state now fails in another way: {other}"),
        ),
        SavedStateAnswer::NoFailure if reported != RunVerdict::Valid => {
            ("UNKNOWN", "The test of the saved crash state has no result")
        }
        SavedStateAnswer::NoFailure => (
            "UNKNOWN",
            "The saved crash state has passed this time, but Ordeal sees no change of the program. If you have fixed the program, add --assume-changed",
        ),
    };
    let title = finding
        .map(Finding::title)
        .or_else(|| Some(saved.first()?.symptom.title()));
    let text = format!(
        "{word}: the failure \"{}\". {reason}.",
        title.unwrap_or_default()
    );

    // Without a finding, the exit code and the last line of JSON are those of any run.
    let Some(finding) = finding else {
        let verdict = ci.publish_stored(options, [(&*directory, reported)], false)?;
        if options.shown.style != Style::JsonLines {
            print_line!("{text}");
        }
        return Ok(verdict);
    };

    let verdict = match answer {
        SavedStateAnswer::StillThere if !has_changed => finding.symptom().class.verdict(),
        _ if is_gone => RunVerdict::Valid,
        _ => RunVerdict::Unknown,
    };
    ci.publish_stored(options, [(&*directory, verdict)], false)?;

    let report = (answer != SavedStateAnswer::NoFailure).then(|| directory.join(records::REPORT));
    announce(finding, options, &text, verdict, report);
    Ok(verdict)
}

/// Returns true if a changed program passes on the crash state in the `directory` of a finding.
fn is_gone_on_saved_state(
    finding: &Finding,
    directory: &Path,
    options: &RunOptions,
    ci: &Ci<'_>,
) -> Result<bool, Error> {
    let state = FailedState::find(directory, &options.known)?;
    let Some(state) =
        state.filter(|it| options.assumes_change || it.has_changed(&options.plan.target))
    else {
        return Ok(false);
    };

    // The finding's plan may be smaller than that of the run which has left the state.
    let stimulus = load::plan(&state.records())?.stimulus;
    let (Ok(mut on_state), Ok(())) = (
        series::options_for(&stimulus, options),
        state_files::check(state.directory()),
    ) else {
        return Ok(false);
    };
    on_state.failed_state = Some(state.clone());
    on_state.plan.origin.command = options.plan.origin.command.clone();
    Ok(on_saved_state(&state, Some(finding), &on_state, ci)? == RunVerdict::Valid)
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
