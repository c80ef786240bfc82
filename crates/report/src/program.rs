//! The page of `ordeal crash`. Its user has written a setup, a program and a check, and knows no nodes, clients or faults.

use checker::Valid;
use maud::{Html, html};

use crate::data::Data;
use crate::html::Table;
use crate::small_page::frame;
use crate::{Run, bug_report, crash_state, document, sections, story};
use console::counts::{count, counted};
use records::plan::{CrashCommand, Judging};
use records::result::account::Account;
use records::result::checks::CheckVerdict;
use records::result::failure::Detection;
use records::run::calls;
use records::run::crash_states::CrashStatesFile;
use verdict::checks::{catalogue, plain};

/// Lets the buttons copy their commands.
const SCRIPT: &str = "for (const button of document.querySelectorAll('button.copy')) {
  button.hidden = !navigator.clipboard;
  button.onclick = () => navigator.clipboard.writeText(button.previousElementSibling.textContent).then(() => button.textContent = 'Copied');
}";

/// Returns false for a check that has passed only because it is about the node that holds the program's disk.
pub(crate) fn concerns_user(check: &CheckVerdict) -> bool {
    check.valid != Valid::Yes || check.checker == catalogue::CRASH_STATES.name
}

/// Says how many states a run that is not valid has tested, and how many of them have failed. A valid run says more by itself.
pub(crate) fn tested_states(run: &Run) -> Option<String> {
    if run.valid == Valid::Yes || !run.plan.runs_one_program() {
        return None;
    }
    let file: CrashStatesFile =
        records::read_json(&run.directory.join(records::CRASH_STATES)).ok()?;
    let coverage = file.coverage?;

    Some(format!(
        "{} at {} of {}, and {} failed",
        counted(file.tested, "state"),
        count(coverage.tested_points as u64),
        counted(coverage.points, "crash point"),
        count(coverage.failed as u64)
    ))
}

/// Returns the user's commands, each with its label.
pub(crate) fn commands(command: &CrashCommand) -> Vec<(&'static str, String)> {
    let mut commands = Vec::from_iter(command.setup.clone().map(|setup| ("The setup", setup)));
    commands.push(("The program", command.program_line()));
    let label = if command.judging == Judging::Dump {
        "The check, which must print the data of the last acknowledgement or of the next one"
    } else {
        "The check"
    };
    commands.push((label, command.check.clone()));
    commands
}

/// Says in a clause what has failed.
pub(crate) fn headline(detection: &Detection) -> String {
    match crash_state::FailedCopy::of(detection) {
        Some(copy) => copy.clause(),
        None => format!(
            "{}, without any crash",
            crate::account::words::name(detection)
        ),
    }
}

/// Returns the whole page.
pub(crate) fn page(data: &Data<'_>, command: &CrashCommand) -> String {
    let run = data.run;
    let word = sections::word(run.valid);
    let what = match (&data.account, run.valid) {
        (Some(account), _) => headline(&account.detection),
        (None, Valid::Yes) => "the check passed on every tested crash state".into(),
        (None, _) => "the test has not shown that the program survives crashes".into(),
    };
    let repeat = sections::to_repeat(&run.plan);

    let body = html! {
        body class=(word.to_lowercase()) {
            main {
                header {
                    div.verdict {
                        p.run { "ordeal crash · " (command.program_line()) }
                        h1 { strong { (word) ":" } " " (what) }
                        @match &data.account {
                            Some(account) => (failure(run, account)),
                            None => (results(run)),
                        }
                        @if let Some(tested) = tested_states(run) { p.note { "Ordeal tested " (tested) "." } }
                        @for note in &run.notes { p.note { (note) } }
                        @for untested in &run.not_tested { p.note { "Not tested: " (untested) "." } }
                    }
                    (failed_states(data))
                    (story::to_copy(&repeat))
                    p.note { "This command repeats the whole test, also after a fix." }
                    @if let Some(account) = &data.account {
                        @let failure = run.failures.iter().find(|failure| failure.rank() == Some(0));
                        details.more {
                            summary { "Bug report as Markdown" }
                            (story::to_copy(&bug_report::of_run(&run.plan.target.system, account, failure, &repeat)))
                        }
                    }
                }
                section { h2 { "The test" } (test(run, command)) }
            }
            footer { "Made by Ordeal " (run.plan.origin.version) " from the files of this run's directory." }
            script { (Html::from_already_escaped_const(SCRIPT)) }
        }
    };
    frame(&format!("{word}: {}", command.program_line()), "", body)
}

fn failure(run: &Run, account: &Account) -> Html {
    let detection = &account.detection;
    if let Some(copy) = crash_state::FailedCopy::of(detection) {
        return crash_state::html::opening(copy, None);
    }

    match detection.output() {
        Some(output) => html! { blockquote { pre { (output) } } },
        None => results(run),
    }
}

fn results(run: &Run) -> Html {
    html! {
        @for check in run.verdicts.iter().filter(|check| concerns_user(check)) {
            @if check.valid == Valid::Yes {
                div.coverage { "Crash states:" (crash_state::html::coverage(plain(&check.summary))) }
            } @else {
                p.lead { (story::capitalized(plain(&check.summary))) "." }
            }
        }
    }
}

/// Returns the last calls and the replay of each failed state. The headline already describes the first state.
fn failed_states(data: &Data<'_>) -> Html {
    let detections = data.detections.iter().enumerate();
    let copies = detections
        .filter_map(|(at, detection)| Some((at, crash_state::FailedCopy::of(detection)?)));

    html! {
        @for (at, copy) in copies {
            @if at > 0 {
                h2 { "Another failure" }
                (crash_state::html::opening(copy, None))
            }
            (document::html(&[crash_state::calls(copy.state)]))
            (crash_state::html::replay(crash_state::replay_command(copy.state, &data.run.directory).as_deref()))
        }
    }
}

fn test(run: &Run, command: &CrashCommand) -> Html {
    let plan = &run.plan;
    let mut table = Table::new("Commands and settings", &["Part", "Value"]);
    for (label, text) in commands(command) {
        table.push(&[&label, &html! { code { (text) } }]);
    }
    table.push(&[&"Crash model", &plan.crash_model().to_string()]);
    table.push(&[&"Disk model", &plan.disk_model().to_string()]);
    table.push(&[&"Seed", &plan.stimulus.seed.to_string()]);

    html! {
        (table)
        ul.files {
            li { a href=(calls::LOG) { code { (calls::LOG) } } " the program's standard error, and what the check printed" }
            li { a href=(records::VERDICT) { code { (records::VERDICT) } } " this result as JSON" }
        }
    }
}
