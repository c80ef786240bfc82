//! A finding as a bug report in Markdown, for the makers of the database. They need not know Ordeal.

use std::collections::BTreeMap;

use checker::terminal;

use crate::findings::{Finding, words};
use crate::nemesis::faults;
use crate::store::failures::Class;
use crate::store::observation::Harm;
use crate::store::plan::{Plan, ScheduledFault};
use crate::util::counts::counted;
use crate::util::markdown::{block, cell, code};
use crate::util::program::quoted;
use crate::util::word::Word as _;

/// Most faults that the report lists.
const MOST_FAULTS: usize = 20;

/// Returns the report. It has nothing of the environment, which may hold secrets.
pub fn bug_report(finding: &Finding) -> String {
    let failure = finding.example();
    let plan = finding.examination.smallest().map(|case| &case.plan);

    let sections = [
        ("What happened", what_happened(finding)),
        (
            "What was expected",
            format!("{}\n", expectation(failure.symptom.class)),
        ),
        ("Setup", setup(finding, plan)),
        (
            "How to reproduce it",
            plan.map(|plan| steps(finding, plan)).unwrap_or_default(),
        ),
        ("What it needs", controls(finding)),
    ];

    let mut report = format!("# {}\n", cell(&failure.to_string()));
    for (heading, body) in sections.iter().filter(|(_, body)| !body.is_empty()) {
        report += &format!("\n## {heading}\n\n{body}");
    }
    report
}

fn what_happened(finding: &Finding) -> String {
    let lines: Vec<_> = finding
        .example()
        .evidence()
        .lines()
        .map(|line| terminal::one_line(line).to_string())
        .collect();

    format!(
        "Ordeal, a fault-injection tester, found this. Below, a process is a client, n1 is the first node, and times count from the start of the nodes.\n\n{}",
        block("text", &lines.join("\n"))
    )
}

fn expectation(class: Class) -> &'static str {
    match class {
        Class::LostWrite => "A write that the database has acknowledged stays.",
        Class::Anomaly => "The replies to all clients fit the consistency model under test.",
        Class::Assertion => "The assertion holds.",
        Class::Command => "The command succeeds.",
        Class::Invariant => "The nodes keep the invariants of their protocol.",
        Class::Damage => "The nodes keep their files intact, and notice damage.",
        Class::Crash => "No node ends by itself, and a node that was stopped starts again.",
        Class::Stuck | Class::NoRecovery => {
            "Once all faults have ended, the cluster serves clients again."
        }
        Class::Outage => {
            "After a failover, a majority of nodes that are up and connected serves clients."
        }
        Class::ServiceLevel => "Clients get the service level that the test demands.",
    }
}

fn setup(finding: &Finding, plan: Option<&Plan>) -> String {
    let circumstances = &finding.example().circumstances;
    let settings: Vec<String> = circumstances
        .settings
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();

    let facts = [
        ("Version", circumstances.versions.join(", upgraded to ")),
        (
            "Nodes",
            circumstances
                .nodes
                .map(|nodes| nodes.to_string())
                .unwrap_or_default(),
        ),
        ("Settings", settings.join(", ")),
        (
            "Extra flags",
            plan.map(|plan| plan.node_flags().join(" "))
                .unwrap_or_default(),
        ),
        ("First seen", finding.first.to_string()),
        (
            "Last seen",
            finding
                .before
                .map(|_| finding.last.to_string())
                .unwrap_or_default(),
        ),
        (
            "Ordeal",
            plan.map(|plan| plan.origin.version.clone())
                .unwrap_or_default(),
        ),
    ];

    let known = facts.iter().filter(|(_, value)| !value.is_empty());
    known
        .map(|(name, value)| format!("- {name}: {}\n", cell(value)))
        .collect()
}

fn steps(finding: &Finding, plan: &Plan) -> String {
    let mut paragraphs = vec![load(plan), faults(plan)];

    if finding
        .example()
        .circumstances
        .faults
        .contains(Harm::PowerLoss.word())
    {
        paragraphs.push("A power loss kills the node, and takes some or all of what it had not synced to its disk.\n".into());
    }

    let rate = finding.examination.reproduced();
    let result = if rate.tries == 0 {
        "This run has not been repeated.".into()
    } else {
        format!("When repeated, this run failed in {rate}.")
    };
    paragraphs.push(format!(
        "{result} With Ordeal and the directory of this report:\n"
    ));

    let command = format!("ordeal --replay {}", quoted(finding.id.as_ref()));
    paragraphs.push(block("sh", &command));
    paragraphs.push("Add `--system FILE` if the system file has another path. Add `--binary PATH` to test another build. If the run was kept, `report.html` shows it, and `nodes/` has its logs.\n".into());
    paragraphs.join("\n")
}

fn load(plan: &Plan) -> String {
    let start = format!("Start {}, and run", counted(plan.stimulus.nodes, "node"));
    let seconds = plan.stimulus.time.as_secs_f64().ceil();

    match workloads::find(&plan.stimulus.workload) {
        Some(workload) => format!(
            "{start} {} on {} for {seconds} s. The workload is {}: {}.\n",
            counted(plan.stimulus.concurrency, "client"),
            counted(plan.stimulus.keys, "key"),
            code(&plan.stimulus.workload),
            cell(workload.about())
        ),
        None => format!("{start} the test commands for {seconds} s.\n"),
    }
}

fn faults(plan: &Plan) -> String {
    if plan.stimulus.schedule.is_empty() && plan.stimulus.specs.is_empty() {
        return "Inject no faults.\n".into();
    }
    if plan.stimulus.schedule.is_empty() {
        return format!(
            "Inject these faults at random: {}.\n",
            cell(&plan.stimulus.nemesis.join(", "))
        );
    }

    let mut table = "| after the load began | for | fault |\n|--:|--:|---|\n".to_owned();
    for fault in plan.stimulus.schedule.iter().take(MOST_FAULTS) {
        table += &format!(
            "| {:.2} s | {:.2} s | {} |\n",
            fault.at.as_secs_f64(),
            fault.lasts.as_secs_f64(),
            cell(&words::fault(fault))
        );
    }
    if plan.stimulus.schedule.len() > MOST_FAULTS {
        table += &format!(
            "| | | and {} more, in `finding.json` |\n",
            plan.stimulus.schedule.len() - MOST_FAULTS
        );
    }

    format!("{table}\n{}", meanings(&plan.stimulus.schedule))
}

/// Explains each kind of fault in a schedule, and the settings that it has there.
fn meanings(schedule: &[ScheduledFault]) -> String {
    let mut chosen: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for fault in schedule.iter().filter(|fault| fault.drawn.is_none()) {
        chosen
            .entry(fault.spec.fault.as_str())
            .or_default()
            .extend(fault.spec.settings.keys().map(String::as_str));
    }

    let mut list = String::new();
    for (name, settings) in chosen {
        let Some(fault) = faults::find(name) else {
            list += &format!("- {}: an operator's action.\n", code(name));
            continue;
        };

        list += &format!("- {}: {}.\n", code(name), cell(fault.about));
        for setting in fault
            .settings
            .iter()
            .filter(|setting| settings.contains(&setting.name))
        {
            list += &format!("  - {}: {}\n", code(setting.name), cell(setting.about));
        }
    }
    list
}

fn controls(finding: &Finding) -> String {
    let claims = finding.examination.claims();
    if claims.is_empty() {
        return String::new();
    }

    let items: String = claims
        .iter()
        .map(|claim| format!("- {}\n", claim.sentence()))
        .collect();
    format!("The run was repeated with one thing changed at a time.\n\n{items}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::Night;
    use crate::findings::scripted::{Database, failed};

    #[test]
    fn the_report_has_the_smallest_run_and_the_controls() {
        let report = bug_report(&Database::broken(1.0, 1).first_night().findings[0]);

        for part in [
            "# db: an acknowledged write is lost",
            "Start 1 node",
            "--cache=on",
            "| power-loss",
            "- Much rarer with three nodes",
            "--replay lost-write-",
        ] {
            assert!(report.contains(part), "{part} is missing in {report}");
        }
        assert!(!report.contains("| pause"), "{report}");
    }

    #[test]
    fn a_log_line_stays_text() {
        let night = Night::default().with([failed(Class::Crash, "<b>\n```\n\u{1b}[2J")]);
        let report = bug_report(&night.findings[0]);

        assert!(
            report.starts_with("# db: a node crashes: \\<b>"),
            "{report}"
        );
        assert!(
            report.contains("````text\n") && !report.contains('\u{1b}'),
            "{report}"
        );
    }
}
