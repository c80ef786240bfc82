//! First section of the page: the verdict in one sentence, the main facts about a violation, and
//! the command that repeats the run.

use checker::Valid;
use maud::{Html, html};

use crate::account::html;
use crate::data::Data;
use crate::sections::checks;
use crate::sections::explanation::answers;
use crate::sections::tiles::tiles;
use crate::{bug_report, crash_state, plots, stacks, story, units};
use console::exit::{self, RunVerdict};
use records::built_in::BUGS;
use records::plan::Plan;
use records::result::account::Account;
use records::result::liveness::Liveness;
use records::run::host_facts;
use verdict::checks::{catalogue, plain};

const MAY_DIFFER: &str =
    "This command repeats the plan. Real processes are not deterministic, so it can end otherwise.";

/// Returns the word for a verdict.
pub fn word(valid: Valid) -> &'static str {
    match valid {
        Valid::Yes => "Valid",
        Valid::Unknown => "Unknown",
        Valid::No => "Invalid",
    }
}

/// Returns the first words of the page. A missed service level or a failed node is not called
/// invalid.
pub fn headline(data: &Data<'_>) -> &'static str {
    match (data.run.valid, data.run.verdict) {
        (Valid::No, RunVerdict::NotLive) => "Service broken",
        (Valid::No, RunVerdict::NodeFailed) => "Node failed",
        (valid, _) => word(valid),
    }
}

/// Returns the section.
pub fn verdict(data: &Data<'_>) -> Html {
    match &data.account {
        Some(account) => of_failure(data, account),
        None => without_failure(data),
    }
}

fn of_failure(data: &Data<'_>, account: &Account) -> Html {
    let plan = &data.run.plan;
    let command = to_repeat(plan);
    let failure = data
        .run
        .failures
        .iter()
        .find(|failure| failure.rank() == Some(0));
    let symptom = failure.map(|failure| &failure.symptom);
    let room = story::LONGEST_HEADLINE - headline(data).len() - ": ".len();
    let what = story::headline(account, symptom, room);
    let state = account.detection.crash_state.as_deref();
    let replay = state.and_then(|state| crash_state::replay_command(state, &data.run.directory));

    html! {
        div.verdict {
            p.run {
                (plan.target.system) " · " (plan.stimulus.workload) " · " (units::counted(plan.stimulus.nodes, "node"))
                @for bug in &plan.target.bugs { " · planted bug " (bug) }
            }
            h1 { strong { (headline(data)) ":" } " " (what) }
            (story::opening(account, &what, None))
        }
        (story::illustration(account, crate::frames::page::of_run(data.run, account)))
        (crash_state::html::replay(replay.as_deref()))
        (story::to_copy(&command))
        p.note { (MAY_DIFFER) }
        details.more {
            summary { "Details of the failure" }
            (html::explanation(&account.detection))
            (html::table(account))
            (answers(data))
            (stacks::html(&stacks::of_run(data.run)))
        }
        details.more {
            summary { "Bug report as Markdown" }
            (story::to_copy(&bug_report::of_run(&plan.target.system, account, failure, &command)))
        }
        h2 { "The whole run" }
        p.note { (facts(data).join(" · ")) }
        (remarks(data))
        (not_tested(data))
        (tiles(data))
        (plots::overview(data))
    }
}

fn without_failure(data: &Data<'_>) -> Html {
    html! {
        div.verdict {
            p.run { (facts(data).join(" · ")) }
            h1 { strong { (headline(data)) ":" } " " (reason(data)) }
            @if let Some(warning) = beyond(data.run.verdict) { p.warning { (warning) } }
            (remarks(data))
        }
        (checks::evidence(data))
        (not_tested(data))
        (answers(data))
        (stacks::html(&stacks::of_run(data.run)))
        (tiles(data))
        (plots::overview(data))
        details {
            summary { "Repeat this plan" }
            (story::to_copy(&to_repeat(&data.run.plan)))
            p.note { (MAY_DIFFER) }
        }
    }
}

/// Returns what limits the verdict.
fn remarks(data: &Data<'_>) -> Html {
    let run = data.run;
    let passed = run
        .verdicts
        .iter()
        .filter(|verdict| verdict.valid == Valid::Yes);
    let seen = passed.filter(|verdict| {
        verdict.checker == catalogue::FATAL_LINES.name
            || Liveness::of([*verdict]).unpromised().next().is_some()
    });

    // A short run weakens a valid verdict, but not a failure.
    let class = if data.account.is_some() {
        "note"
    } else {
        "warning"
    };

    html! {
        @if !run.plan.target.bugs.is_empty() { p.planted { (planted(&run.plan, data.run.valid)) } }
        @for note in &run.notes { p class=(class) { (note) } }
        @if let Some(sequences) = crate::sequence::of_injections(&run.injections) { p.note { "The run played " (sequences) "." } }
        @for verdict in seen { p.note { "Seen: " (verdict.summary) "." } }
    }
}

fn not_tested(data: &Data<'_>) -> Html {
    let gaps = &data.run.not_tested;

    html! {
        @if !gaps.is_empty() {
            dl.checks.untested {
                div {
                    dt { span.badge aria-hidden="true" { "–" } " Not tested" }
                    dd { ul { @for gap in gaps { li { (gap) } } } }
                }
            }
        }
    }
}

/// Returns the main facts about a run: build, workload, nodes, faults, duration, end time, seed,
/// version and labels.
fn facts(data: &Data<'_>) -> Vec<String> {
    let plan = &data.run.plan;
    let faults = match plan.stimulus.nemesis.join(", ") {
        none if none.is_empty() => "no faults".into(),
        faults => format!("faults: {faults}"),
    };
    let build = data.run.fact(host_facts::BUILD);
    let time_ns = u64::try_from(plan.stimulus.time.as_nanos()).unwrap_or(u64::MAX);
    let mut facts = vec![
        build.unwrap_or_else(|| plan.target.system.clone()),
        plan.stimulus.workload.clone(),
        units::counted(plan.stimulus.nodes, "node"),
        faults,
        units::duration(time_ns),
    ];
    facts.extend(data.run.fact(host_facts::FINISHED));
    facts.push(format!("seed {}", plan.stimulus.seed));
    facts.push(format!("Ordeal {}", plan.origin.version));
    let labels = plan.origin.labels.iter();
    facts.extend(labels.map(|(name, value)| format!("{name}: {value}")));
    facts
}

/// Returns the command of the plan without flags that are not needed to repeat the run. These are
/// `--out`, and `--binary` if the run has planted bugs, because the harness then builds the binary.
pub fn to_repeat(plan: &Plan) -> String {
    let mut command = plan.origin.command.clone();
    let needless = [
        (" --out '", true),
        (" --binary '", !plan.target.bugs.is_empty()),
    ];
    for (flag, _) in needless.iter().filter(|(_, drop)| *drop) {
        if let Some((before, rest)) = command.split_once(flag)
            && let Some((_, after)) = rest.split_once('\'')
        {
            command = format!("{before}{after}");
        }
    }
    command
}

/// Returns an explanation of the verdict for a database with planted bugs.
pub fn planted(plan: &Plan, valid: Valid) -> String {
    let bugs: Vec<String> = (plan.target.bugs.iter())
        .map(|name| match BUGS.iter().find(|bug| bug.name == name) {
            Some(bug) => format!("{name}: {}", bug.about),
            None => name.clone(),
        })
        .collect();
    let bugs = format!(
        "The system under test has planted bugs ({})",
        bugs.join("; ")
    );
    match valid {
        Valid::No => format!("{bugs}. The run found a violation, as it should."),
        _ => format!("{bugs}. The run found nothing: try other seeds or more time."),
    }
}

/// Returns the headline of a run without a failure, after its first word.
fn reason(data: &Data<'_>) -> String {
    let room = story::LONGEST_HEADLINE - headline(data).len() - ": ".len();

    // One check explains why a run is not valid, but a valid verdict rests on all checks.
    let deciding = data.worst().filter(|check| check.valid != Valid::Yes);
    let sentence = deciding.map(|check| plain(&check.summary).trim_end_matches('.'));
    if let Some(sentence) = sentence.filter(|sentence| sentence.chars().count() <= room) {
        return sentence.into();
    }

    match checks::tally(data) {
        Some(tally) => story::clipped(&tally, room),
        None => "nothing was checked, because no check ran".into(),
    }
}

/// Returns an explanation of an exit code that means more than the verdict. `None` for other codes.
fn beyond(verdict: RunVerdict) -> Option<&'static str> {
    match verdict {
        RunVerdict::NotLive => {
            Some("Exit code 3: the cluster did not recover, or missed a service level.")
        }
        RunVerdict::NodeFailed => Some(
            "Exit code 4: a node panicked, reported a bug, or refused to start; its log says why.",
        ),
        RunVerdict::Aborted(exit::INTERNAL) => {
            Some("Exit code 70: the harness itself failed; see the configuration section.")
        }
        RunVerdict::Aborted(exit::CANNOT_WRITE) => {
            Some("Exit code 73: results could not be written completely.")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::fixture;

    #[test]
    fn a_command_is_told_without_what_repeating_does_not_need() {
        let mut plan = fixture::invalid().plan;
        plan.origin.command = "run --seed 3 --out '/a b' --binary '/c'".into();
        plan.target.bugs = vec!["x".into()];
        assert_eq!(to_repeat(&plan), "run --seed 3");
        plan.target.bugs.clear();
        assert_eq!(to_repeat(&plan), "run --seed 3 --binary '/c'");
    }
}
