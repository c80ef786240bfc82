//! A finding as a bug report in Markdown, for the maintainers of the database. They need not know Ordeal.

mod commands;
mod crash_state;
mod observed;
mod setup;
#[cfg(test)]
mod tests;

use crate::crash_state::has_cause;
use crate::document::{self, quotation};
use crate::{cause, frames, sequence, story};
use console::markdown::{block, cell, code};
use records::PLOTS;
use records::faults;
use records::plan::{CrashCommand, Spared};
use records::result::account::Account;
use records::run::crash_states::CrashState;
use records::series::campaign::PICTURE;
use verdict::failures::{Class, Failure, Symptom, is_of_own_cluster};
use verdict::findings::{Claim, Finding};

/// All above this heading is proven, by the run or by experiments.
const SUSPECTED: &str = "Suspected, but not proven";

const INTRODUCTION: &str = "Ordeal, a fault-injection tester, ran this database on one machine, recorded every request and reply, \
and checked them. Nodes have names such as n1, and times count from the start of the nodes.\n";

const OF_PROGRAM: &str = "Ordeal, a crash tester, ran the program once in a new directory, and recorded its writes and fsyncs. \
The check gets the files that a crash could have left, and the file `$ORDEAL_OUTPUT` holds what the program had printed by then.\n";

/// Returns the report of a finding. It needs nothing but the journal, and the crash state whose files lie beside it.
pub fn bug_report(finding: &Finding, state: Option<&CrashState>) -> String {
    let failure = finding.example();
    let cleared = finding.account();
    let account = cleared.as_ref();
    let of_account = |part: fn(&Account) -> String| account.map(part).unwrap_or_default();

    let opening = match account {
        Some(account) => opening(
            &failure.circumstances.full_system(),
            account,
            Some(&failure.symptom),
            PICTURE,
        ),
        None => format!(
            "# {}\n\nA check reported this. A process is a client.\n\n{}",
            cell(&failure.to_string()),
            quotation(failure.evidence())
        ),
    };

    let failed_state = account.and_then(|account| account.detection.crash_state.as_deref());
    let state_cause = failed_state
        .filter(|state| has_cause(state))
        .map(crash_state::cause);
    let calls = failed_state.map(crash_state::calls).unwrap_or_default();

    // Until a cause is proven, the controls are the best answer.
    let controls = controls(finding.examination.claims());
    let mut experiments = cause::markdown(finding);
    let answer = if finding.has_cause() || state_cause.is_some() {
        experiments = paragraphs([experiments, controls]);
        let proven = finding
            .has_cause()
            .then(|| cause::short_markdown(finding) + "\n");
        section(
            "Cause",
            &paragraphs(state_cause.into_iter().chain(proven).chain([calls])),
        )
    } else {
        let so_far = paragraphs([
            failed_state.map(crash_state::cause).unwrap_or_default(),
            calls,
            controls,
            std::mem::take(&mut experiments),
        ]);
        paragraphs([
            section("Cause, as far as known", &so_far),
            section(SUSPECTED, &of_account(observed::suspects)),
        ])
    };

    let repeat = paragraphs([command(finding), other_errors(finding)]);
    // A crash state has its cause at once, and its files are the quickest way to see the failure.
    let body = match failed_state {
        Some(_) => [answer, files(state, failed_state), repeat],
        None => [repeat, answer, files(state, failed_state)],
    };

    if let Some(command) = CrashCommand::of_system(&finding.system) {
        return paragraphs([
            opening,
            paragraphs(body),
            test_of_program(&command, account),
        ]);
    }

    paragraphs([
        opening,
        format!("**Expected:** {}\n", expectation(failure)),
        unsurvivable(failure),
        paragraphs(body),
        details(&[
            ("Experiments", experiments),
            ("Steps", setup::steps(finding)),
            ("Evidence", of_account(observed::evidence)),
            ("Log lines", of_account(observed::log)),
            ("Version and configuration", setup::of_finding(finding)),
            ("How to repeat it", repetition(finding)),
        ]),
    ])
}

fn files(kept: Option<&CrashState>, failed_state: Option<&CrashState>) -> String {
    let body = kept.map(|kept| crash_state::files(kept, failed_state));
    section("The files that show it", &body.unwrap_or_default())
}

/// Says that the counts of a finding include other errors. Empty if they cannot.
fn other_errors(finding: &Finding) -> String {
    let errors = finding.other_errors(code);
    errors.map_or_default(|errors| format!("The counts include {errors}.\n"))
}

/// Returns the report of a single run, on which no experiment was made.
pub(super) fn of_run(
    system: &str,
    account: &Account,
    failure: Option<&Failure>,
    command: &str,
) -> String {
    let symptom = failure.map(|failure| &failure.symptom);
    let state = failure.and_then(|failure| failure.circumstances.crash_state.as_deref());
    let failed_state = account.detection.crash_state.as_deref();
    let command = block("sh", command);

    let body = match failed_state {
        Some(failed_state) => {
            let cause = paragraphs([
                crash_state::cause(failed_state),
                crash_state::calls(failed_state),
            ]);
            let repeat = format!("This repeats the whole test:\n\n{command}");
            vec![
                section("Cause", &cause),
                files(state, Some(failed_state)),
                repeat,
            ]
        }
        None => vec![
            command,
            files(state, None),
            section(SUSPECTED, &observed::suspects(account)),
        ],
    };

    let opening = opening(system, account, symptom, &format!("{PLOTS}/{PICTURE}"));
    if let Some(command) = CrashCommand::of_system(system) {
        return paragraphs([
            opening,
            paragraphs(body),
            test_of_program(&command, Some(account)),
        ]);
    }

    paragraphs([
        opening,
        paragraphs(body),
        details(&[
            ("Steps", setup::steps_of_run(account)),
            ("Evidence", observed::evidence(account)),
            ("Log lines", observed::log(account)),
            ("Version and configuration", setup::of_run(account)),
        ]),
    ])
}

/// Returns the details of `ordeal crash`.
fn test_of_program(command: &CrashCommand, account: Option<&Account>) -> String {
    let mut facts = String::new();
    for (label, text) in crate::program::commands(command) {
        facts += &format!("- {label}: {}\n", code(&text));
    }
    if let Some(kernel) = account.and_then(|account| account.setup.kernel.as_ref()) {
        facts += &format!("- Kernel: {}\n", cell(kernel));
    }

    section("The test", &paragraphs([OF_PROGRAM.into(), facts]))
}

fn opening(system: &str, account: &Account, symptom: Option<&Symptom>, picture: &str) -> String {
    let command = CrashCommand::of_system(system);
    let system = command.as_ref().map_or(system, |command| &command.program);
    let system = story::clipped(
        system.rsplit('/').next().unwrap_or(system),
        story::LONGEST_HEADLINE / 3,
    );
    let room = story::LONGEST_HEADLINE - system.chars().count() - ": ".len();

    let title = format!(
        "# {}: {}\n",
        cell(&system),
        cell(&story::headline(account, symptom, room))
    );
    let picture = if account.is_of_program() {
        String::new()
    } else {
        format!("![The failure over time, with a lane for each node]({picture})\n")
    };
    // The table of the last calls says more than the picture.
    let state = account.detection.crash_state.as_ref();
    let picture = state
        .is_none_or(|state| state.calls().is_empty())
        .then_some(picture);

    let mut blocks = story::found(account, "", Vec::new());
    if state.is_none() {
        blocks.extend(sequence::without_frames(account));
        blocks.extend(frames::in_full(account));
    }
    let notation = account.sequence.as_ref().filter(|_| state.is_none()).map(|played| {
        let later = sequence::later_steps(played).map_or_default(|later| later + " ");
        let steps = code(&played.steps.to_string());
        format!("{later}In Ordeal's notation, in which A is the first leader, the steps are {steps}.\n")
    });

    paragraphs([
        title,
        document::markdown(&blocks),
        notation.unwrap_or_default(),
        picture.unwrap_or_default(),
    ])
}

fn details(sections: &[(&str, String)]) -> String {
    let sections = sections
        .iter()
        .map(|(heading, body)| section(heading, body));
    paragraphs(
        [section("Details", INTRODUCTION)]
            .into_iter()
            .chain(sections),
    )
}

/// It is empty without a body.
fn section(heading: &str, body: &str) -> String {
    if body.is_empty() {
        return String::new();
    }
    format!("## {heading}\n\n{body}")
}

/// Joins the parts that are not empty. Each ends with a line feed.
pub(crate) fn paragraphs(parts: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("\n")
}

fn expectation(failure: &Failure) -> &'static str {
    let is_old_value =
        (failure.account.as_ref()).is_some_and(|account| account.detection.explanation.is_none());
    let is_read_after_write =
        (failure.account.as_ref()).is_some_and(|account| !account.setup.reads.is_linearizable());

    match failure.symptom.class {
        Class::Crash | Class::Stuck | Class::NoRecovery if !is_of_own_cluster(failure) => {
            "After a crash, the database starts on its files and serves clients again."
        }
        Class::LostWrite => "A write that the database has acknowledged stays.",
        Class::Anomaly if is_old_value && is_read_after_write => {
            "Once a write is acknowledged, every later read finds it or a newer one (read-after-write)."
        }
        Class::Anomaly if is_old_value => {
            "Once a reply has shown a value, no later request finds the value that it replaced (linearizability)."
        }
        Class::Anomaly => "The replies to all clients fit the consistency model under test.",
        Class::Assertion => "The assertion holds.",
        Class::Command => "The command succeeds.",
        Class::Invariant => "The nodes keep the invariants of their protocol.",
        Class::Damage => "The nodes keep their files intact, and notice damage.",
        Class::Backup => {
            "A backup that has reported success can be restored, and has the earlier writes in whole transactions."
        }
        Class::Logged => "No node logs such a report.",
        Class::Crash => "No node ends by itself, and a node that was stopped starts again.",
        Class::Stuck | Class::NoRecovery => {
            "Once all faults have ended, the cluster serves clients again."
        }
        Class::Outage => "A majority of nodes that are up and connected serves clients.",
        Class::Calm => {
            "While a majority of nodes is healthy, its leader stays, and an operator's actions do what they say."
        }
        Class::ServiceLevel => "Clients get the service level that the test demands.",
    }
}

/// Warns that a fault of the run is one that no database is expected to survive. Empty if there is none.
fn unsurvivable(failure: &Failure) -> String {
    let mut rows = (failure.circumstances.faults.iter()).filter_map(|name| faults::find(name));
    let Some(fault) = rows.find(|fault| !fault.is_survivable) else {
        return String::new();
    };

    format!(
        "**This need not be a bug of the database.** The test asked for the fault {}, which a database cannot always survive: {}.\n",
        code(fault.name),
        cell(fault.about)
    )
}

fn controls(claims: &[Claim]) -> String {
    if claims.is_empty() {
        return String::new();
    }

    let item = |claim: &Claim| {
        let is_decided = claim.shows_need() || claim.rate.failed > 0;
        let mark = if is_decided {
            "Shown by experiment: "
        } else {
            "Without a result: "
        };
        format!("- {mark}{}\n", claim.sentence())
    };
    let items: String = claims.iter().map(item).collect();
    format!("The test was repeated with one thing changed at a time.\n\n{items}")
}

fn command(finding: &Finding) -> String {
    if finding.examination.smallest().is_none() {
        return String::new();
    }

    let rate = finding.examination.reproduced();
    let result = match (rate.tries, finding.examination.tries()) {
        (0, 0) => "It has not been repeated yet".into(),
        (0, _) => "So far, experiments have tried other plans, or had no verdict".into(),
        _ => format!("It failed in {rate}"),
    };
    format!(
        "**Repeat it** with Ordeal, in the directory of this report. {result}.\n\n{}",
        block("sh", "ordeal --replay . --out ../replays")
    )
}

fn repetition(finding: &Finding) -> String {
    if finding.examination.smallest().is_none() {
        return String::new();
    }

    let unfinished = finding
        .unfinished()
        .map(|_| "The search for a shorter test is not finished.\n".to_owned());
    let absence = finding
        .absence()
        .map(|absence| format!("In the latest test it did not fail. {}\n", cell(&absence)));
    let spared = match finding
        .examination
        .smallest()
        .map(|case| &case.plan.stimulus.milder.spared)
    {
        Some(Spared::Only(files)) => format!(
            "To keep another bug out, these steps sync {} before each power loss.\n",
            Vec::from_iter(files.iter().map(|file| code(file))).join(", ")
        ),
        _ => String::new(),
    };

    paragraphs([
        spared,
        unfinished.unwrap_or_default(),
        absence.unwrap_or_default(),

        "A system file tells Ordeal how to start the database. Add `--system FILE` if that file has another path on your machine. Add `--binary PATH` to test another build. \
         If the run was kept, its system file, report and logs are in this directory, or in `latest/` after `ordeal shrink`.\n"
            .into(),
    ])
}
