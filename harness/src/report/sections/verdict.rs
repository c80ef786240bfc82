//! First section of the page: the verdict in one sentence, the main facts about a violation, and
//! the command that repeats the run.

use checker::Valid;

use crate::databases::STORE;
use crate::os::host_info;
use crate::report::account::{html, words};
use crate::report::data::Data;
use crate::report::html::{Html, text};
use crate::report::sections::explanation::answers;
use crate::report::sections::tiles::tiles;
use crate::report::{bug_report, plots, stacks, units};
use crate::store::liveness::Liveness;
use crate::store::plan::Plan;
use crate::util::exit::{self, RunVerdict};
use crate::util::markdown::{block, cell};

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
    match (data.valid(), data.run.verdict) {
        (Valid::No, RunVerdict::NotLive) => "Service broken",
        (Valid::No, RunVerdict::NodeFailed) => "Node failed",
        (valid, _) => word(valid),
    }
}

/// Returns the section.
pub fn verdict(data: &Data<'_>) -> Html {
    let plan = &data.run.plan;
    let mut out = format!(
        "<div class=\"verdict\">\n<p class=\"run\">{}</p>\n<h1><strong>{}:</strong> {}</h1>\n",
        text(facts(data).join(" · ")),
        headline(data),
        text(sentence(data)),
    );
    if let Some(account) = &data.account {
        out.push_str(&html::explanation(&account.incident));
        if let Some(loss) = account.losses.first().filter(|loss| loss.is_suspect) {
            out += &format!(
                "<p class=\"loss\">{}. <a href=\"#anomaly\">All files</a></p>\n",
                text(words::loss(loss))
            );
        }
    } else if let Some(warning) = beyond(data.run.verdict) {
        out.push_str(&format!("<p class=\"warning\">{}</p>\n", text(warning)));
    }
    if !plan.target.bugs.is_empty() {
        let bugs = text(planted(plan, data.valid()));
        out.push_str(&format!("<p class=\"planted\">{bugs}</p>\n"));
    }
    for note in &data.run.notes {
        out.push_str(&format!("<p class=\"warning\">{}</p>\n", text(note)));
    }
    for verdict in data
        .run
        .verdicts
        .iter()
        .filter(|verdict| verdict.valid == Valid::Yes)
    {
        if Liveness::of([verdict]).unpromised().next().is_some() {
            out += &format!("<p class=\"note\">Seen: {}.</p>\n", text(&verdict.summary));
        }
    }
    for untested in &data.run.not_tested {
        out.push_str(&format!(
            "<p class=\"note\">Not tested: {}.</p>\n",
            text(untested)
        ));
    }
    out.push_str("</div>\n");
    if let Some(account) = &data.account {
        out.push_str(&html::picture(&account.incident, &account.operations));
        out.push_str(&html::table(account));
    }
    out.push_str(&answers(data).to_string());
    out.push_str(&stacks::html(&stacks::of_run(data.run)));
    out.push_str(&tiles(data).into_string());
    out.push_str(&plots::overview(data).into_string());
    out.push_str(&format!(
        "<details class=\"repeat\"><summary>Repeat this plan</summary>\n<p class=\"note\">The same seed draws the same operations and faults, but real processes, disks and networks are not deterministic: the same plan can end otherwise.</p>\n<div><pre tabindex=\"0\"><code>{}</code></pre><button class=\"copy\" type=\"button\" hidden>Copy</button></div></details>\n",
        text(to_repeat(plan))
    ));
    out.push_str(&format!(
        "<details class=\"repeat\"><summary>Bug report as Markdown</summary>\n<div><pre tabindex=\"0\"><code>{}</code></pre><button class=\"copy\" type=\"button\" hidden>Copy</button></div></details>\n",
        text(markdown(data))
    ));
    Html::raw(out)
}

/// Returns the main facts about a run: build, workload, nodes, faults, duration, end time, seed,
/// version and labels.
fn facts(data: &Data<'_>) -> Vec<String> {
    let plan = &data.run.plan;
    let faults = match plan.stimulus.nemesis.join(", ") {
        none if none.is_empty() => "no faults".into(),
        faults => format!("faults: {faults}"),
    };
    let known = |label: &str| {
        let mut environment = data.run.environment.iter();
        let found = environment.find(|(name, _)| name == label);
        found.map(|(_, value)| value.clone())
    };
    let build = known(host_info::BUILD).unwrap_or_else(|| plan.target.system.clone());
    let time_ns = u64::try_from(plan.stimulus.time.as_nanos()).unwrap_or(u64::MAX);
    let mut facts = vec![
        build,
        plan.stimulus.workload.clone(),
        units::counted(plan.stimulus.nodes, "node"),
        faults,
        units::duration(time_ns),
    ];
    facts.extend(known(host_info::FINISHED));
    facts.push(format!("seed {}", plan.stimulus.seed));
    facts.push(format!("Ordeal {}", plan.origin.version));
    let labels = plan.origin.labels.iter();
    facts.extend(labels.map(|(name, value)| format!("{name}: {value}")));
    facts
}

/// Returns the verdict as Markdown for an issue tracker.
fn markdown(data: &Data<'_>) -> String {
    let (plan, command) = (&data.run.plan, to_repeat(&data.run.plan));
    if let Some(account) = &data.account {
        return bug_report::of_run(&plan.target.system, account, &command);
    }

    format!(
        "**{}:** {}\n\n{}\n\nRepeat it:\n\n{}",
        headline(data),
        cell(&sentence(data)),
        cell(&facts(data).join(" · ")),
        block("sh", &command)
    )
}

/// Returns the command of the plan without flags that are not needed to repeat the run. These are
/// `--out`, and `--binary` if the run has planted bugs, because the harness then builds the binary.
fn to_repeat(plan: &Plan) -> String {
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
        .map(|name| match STORE.planted_bugs().find(name) {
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

/// Returns the verdict in one sentence, without its first word.
fn sentence(data: &Data<'_>) -> String {
    if let Some(first) = data.first() {
        return words::headline(first);
    }
    let summary = data.worst().map_or_else(
        || "nothing was checked, because no check ran.".to_string(),
        |verdict| verdict.summary.clone(),
    );
    // The summary of a checker may begin with the same word.
    let word = word(data.valid()).to_lowercase();
    let rest = (summary.get(..word.len()))
        .filter(|begin| begin.eq_ignore_ascii_case(&word))
        .map(|_| summary[word.len()..].trim_start_matches([':', ' ']));
    let rest = rest.filter(|rest| !rest.is_empty()).unwrap_or(&summary);
    units::with_separators(rest.trim_end_matches('.'))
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
    use crate::report::fixture;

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
