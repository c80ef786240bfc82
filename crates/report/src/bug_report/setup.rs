//! The parts of a bug report that let its reader set up the same test: the steps, the version and the configuration.

use crate::account::words;
use crate::bug_report::{commands, paragraphs, quotation};
use crate::document;
use crate::units::moment;
use console::counts::counted;
use console::markdown::{cell, code};
use records::faults;
use records::plan::{Plan, ScheduledFault};
use records::result::account::{Account, Load, NodeSetup};
use records::run::observation::Harm;
use stdx::word::Word as _;
use verdict::findings::Finding;

/// Most faults of a plan that the report lists.
const MOST_FAULTS: usize = 20;

const POWER_LOSS: &str = "A power loss kills the node with SIGKILL, and discards some or all of the writes that no fsync had made durable. \
What a successful fsync has written always stays.\n";

/// Returns the steps of the finding's example.
pub(super) fn steps(finding: &Finding) -> String {
    let failure = finding.example();

    let steps = match (&failure.account, finding.examination.smallest()) {
        (Some(account), _) => steps_of_run(account),
        (None, Some(case)) => {
            paragraphs([load(&Load::of(&case.plan), &[]), planned_faults(&case.plan)])
        }
        (None, None) => return String::new(),
    };
    let has_power_loss = failure
        .circumstances
        .faults
        .contains(Harm::PowerLoss.word());
    // Unless a fault did so too, nobody has killed a node.
    let is_only_simulated = failure.circumstances.crash_state.is_some()
        && (failure.account.as_ref()).is_some_and(|account| account.losses.is_empty());
    let has_power_loss = has_power_loss && !is_only_simulated;
    paragraphs([steps, if has_power_loss { POWER_LOSS } else { "" }.into()])
}

/// Returns the steps of a run, with the times at which they really happened.
pub(super) fn steps_of_run(account: &Account) -> String {
    let rows = words::steps(account);

    let mut caption = match account.faults.len() + account.earlier_faults {
        0 if account.detection.crash_state.is_some() => {
            "No fault came before the simulated crash.".to_owned()
        }
        0 => "No fault came before the failure.".to_owned(),
        _ => "These steps came before the failure.".to_owned(),
    };
    if let Some(next) = account
        .next_fault
        .as_ref()
        .filter(|_| account.faults.is_empty())
    {
        caption += &format!(
            " The first began at {}: {}.",
            moment(next.from_ns),
            cell(&next.words)
        );
    }
    if let Some(key) = account
        .detection
        .key
        .as_deref()
        .filter(|key| !key.is_empty())
    {
        caption += &format!(" The operations are the last ones on key {}.", cell(key));
    }
    if account.earlier_faults > 0 {
        caption += &format!(
            " The table lacks {} further from it.",
            counted(account.earlier_faults, "fault")
        );
    }

    paragraphs([
        load(&account.setup.load, &account.setup.verbs),
        commands::steps(account),
        caption + "\n",
        document::markdown(&[words::in_columns("", rows)]),
    ])
}

fn load(load: &Load, verbs: &[String]) -> String {
    let preload = load.old_keys.map_or_default(|keys| {
        format!(
            " load {} (a further client changes some of them later),",
            counted(keys, "old key")
        )
    });
    let start = format!("Start {},{preload} and run", counted(load.nodes, "node"));
    let sent = match verbs {
        [] => String::new(),
        verbs => format!(
            " In this run the clients sent only these: {}.",
            cell(&verbs.join(", "))
        ),
    };

    match workloads::find(&load.workload) {
        Some(workload) => format!(
            "{start} {} on {}. The workload is {}: {}.{sent}\n",
            counted(load.clients, "client"),
            counted(load.keys, "key"),
            code(&load.workload),
            cell(workload.about())
        ),
        None => format!("{start} the test commands.\n"),
    }
}

/// Returns the faults of a plan. A failure without an account has no real times.
fn planned_faults(plan: &Plan) -> String {
    let stimulus = &plan.stimulus;
    if stimulus.schedule.is_empty() && stimulus.specs.is_empty() {
        return "Inject no faults.\n".into();
    }
    if stimulus.schedule.is_empty() {
        return format!(
            "Inject these faults at random: {}.\n",
            cell(&stimulus.nemesis.join(", "))
        );
    }

    let mut table = "| after the load began | for | fault |\n|--:|--:|---|\n".to_owned();
    for fault in stimulus.schedule.iter().take(MOST_FAULTS) {
        // The time of a scenario is only a limit.
        let lasts = if fault.lasts > stimulus.time {
            "until its last step, or the end".into()
        } else {
            format!("{:.2} s", fault.lasts.as_secs_f64())
        };
        table += &format!(
            "| {:.2} s | {lasts} | {} |\n",
            fault.at.as_secs_f64(),
            cell(&meaning(fault))
        );
    }
    if stimulus.schedule.len() > MOST_FAULTS {
        table += &format!(
            "| | | and {} more, in `finding.json` |\n",
            stimulus.schedule.len() - MOST_FAULTS
        );
    }
    table
}

fn meaning(fault: &ScheduledFault) -> String {
    match (&fault.drawn, faults::find(&fault.spec.fault)) {
        (Some(drawn), _) => drawn.description.clone(),
        (None, Some(known)) => format!("{}: {}", fault.spec, known.about),
        (None, None) => format!("{}: an operator's action", fault.spec),
    }
}

/// Returns the version and the configuration with which a finding was seen.
pub(super) fn of_finding(finding: &Finding) -> String {
    let failure = finding.example();
    let account = failure.account.as_deref();
    let plan = finding.examination.smallest().map(|case| &case.plan);

    // The program's own words also have its commit. An upgrade has two versions.
    let versions = &failure.circumstances.versions;
    let build = account.and_then(|account| account.setup.build.clone());
    let version = build
        .filter(|_| versions.len() < 2)
        .unwrap_or(versions.join(", upgraded to "));

    let settings =
        (failure.circumstances.settings.iter()).map(|(name, value)| format!("{name}={value}"));
    let facts = list([
        ("Version", Some(version)),
        (
            "Kernel",
            account.and_then(|account| account.setup.kernel.clone()),
        ),
        ("Settings", Some(Vec::from_iter(settings).join(", "))),
        ("Extra flags", plan.map(|plan| plan.node_flags().join(" "))),
        ("First seen", Some(finding.first.to_string())),
        (
            "Last seen",
            finding.before.map(|_| finding.last.to_string()),
        ),
        ("Ordeal", plan.map(|plan| plan.origin.version.clone())),
    ]);

    let nodes = account.into_iter().flat_map(|account| &account.setup.nodes);
    let of_commands = account.map(commands::configuration).unwrap_or_default();
    paragraphs([facts, of_commands].into_iter().chain(nodes.map(node)))
}

/// Returns the version and the configuration of a single run.
pub(super) fn of_run(account: &Account) -> String {
    let setup = &account.setup;
    let facts = list([
        ("Version", setup.build.clone()),
        ("Kernel", setup.kernel.clone()),
    ]);

    paragraphs(
        [facts, commands::configuration(account)]
            .into_iter()
            .chain(setup.nodes.iter().map(node)),
    )
}

fn list<const N: usize>(facts: [(&str, Option<String>); N]) -> String {
    let item = |(name, value): (&str, Option<String>)| {
        let value = value.filter(|value| !value.is_empty())?;
        Some(format!("- {name}: {}\n", cell(&value)))
    };
    facts.into_iter().filter_map(item).collect()
}

fn node(setup: &NodeSetup) -> String {
    let name = cell(&setup.node);
    let image =
        (setup.image.as_ref()).map_or_default(|image| format!(" in the image {}", code(image)));

    let part = |caption: String, lines: &[String]| match lines {
        [] => String::new(),
        lines => format!("{caption}:\n\n{}", quotation(&lines.join("\n"))),
    };
    let parts = [
        part(
            format!("Before its first start, {name} was set up with"),
            &setup.preparation,
        ),
        part(format!("{name} started{image} with"), &setup.commands),
        part(
            "After each start, this ran beside it".into(),
            &setup.after_start,
        ),
        part("Its environment had".into(), &setup.environment),
    ];
    let files = (setup.files.iter()).map(|(path, text)| {
        part(
            format!("Its file {} had", code(path)),
            std::slice::from_ref(text),
        )
    });
    let client = part("Its clients had the settings".into(), &setup.client);

    paragraphs(parts.into_iter().chain(files).chain([client]))
}
