//! Generates the pages in `docs/reference/tables`. Nothing in them may depend on the machine.

use std::path::Path;
use std::sync::Arc;

use clap::CommandFactory as _;
use console::exit::{self, RunVerdict};
use databases::Database;
use harness::for_tests::commands::args::Cli;
use harness::for_tests::commands::list;
use nemesis::faults::FAULTS;
use nemesis::{needs, support};
use verdict::checks::catalogue;

pub(super) fn page(name: &str, title: &str, text: &str) {
    let note = "<!-- Generated from the program by scripts/rewrite-golden. Do not edit. -->";
    let path = format!("docs/reference/tables/{name}.md");
    super::golden(&path, &format!("# {title}\n\n{note}\n\n{text}"));
}

pub(super) fn table<const N: usize>(
    head: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let line = |cells: [String; N]| {
        let cells = cells.map(|cell| cell.trim().replace('|', "\\|"));
        format!("| {} |\n", cells.join(" | "))
    };
    let rows: String = rows.into_iter().map(line).collect();
    let head = line(head.map(String::from));
    format!("{head}|{}\n{rows}", "---|".repeat(N))
}

/// Lists names as code.
fn names(all: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    let all: Vec<String> = all.into_iter().map(|name| format!("`{name}`")).collect();
    all.join(", ")
}

/// Returns the systems of this checkout. `databases::all` would take a test for an installed harness.
fn shipped() -> Vec<Arc<dyn Database>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("systems");
    let files = folder.read_dir().expect("a folder").flatten();
    let mut files: Vec<_> = files.map(|file| file.path()).collect();
    files.sort();
    let described = files.iter().filter_map(|path| {
        let name = path.file_name()?.to_str()?.strip_suffix(".toml")?;
        Some(databases::file::load(name, path))
    });
    let built_in = databases::BUILT_IN.iter().cloned();
    built_in
        .chain(described.map(|system| system.expect("a valid file")))
        .collect()
}

#[test]
fn faults() {
    let systems = shipped();
    let rows = FAULTS.iter().map(|fault| {
        let mut needed = needs::in_words(fault);
        if !fault.acts_on_packets {
            needed += ", with `--links proxies`";
        }
        [
            format!("[`{0}`](../faults.md#{0})", fault.name),
            needed,
            list::those(&systems, |system| {
                needs::can_act_on(fault, system.capabilities())
            }),
        ]
    });
    let table = table(["fault", "needs", "acts on"], rows);
    let text = "`ordeal list faults` describes each fault in a line, and `ordeal doctor` shows what this machine allows.";
    page("faults", "Table of faults", &format!("{text}\n\n{table}"));
}

#[test]
fn workloads() {
    let rows = workloads::WORKLOADS.iter().map(|workload| {
        [
            names([workload.name()]),
            workload.about().into(),
            match workload.alternative_verbs() {
                Some(others) => format!("{}; or {}", names(workload.verbs()), names(others)),
                None => names(workload.verbs()),
            },
            names(workload.checkers().iter().map(|checker| checker.name())),
        ]
    });
    let table = table(["workload", "what clients do", "verbs", "checks"], rows);
    let text = "A [workload](../workloads.md) runs on each system whose client announces its [verbs](../client-protocol.md).";
    page(
        "workloads",
        "Table of workloads",
        &format!("{text}\n\n{table}"),
    );
}

#[test]
fn checks() {
    let rows = catalogue::ALL.iter().map(|check| {
        [
            names([check.name]),
            check.about.into(),
            check.worst_verdict().exit_code().to_string(),
            names(check.rests_on),
        ]
    });
    let table = table(["check", "what it does", "worst exit code", "needs"], rows);
    let text = "A run gets the [checks](../checks.md) of its [workload](workloads.md), and those below that apply to it.\n\
        A check that needs an incomplete file cannot be valid. An unknown result gives exit code 2.";
    page("checks", "Table of checks", &format!("{text}\n\n{table}"));
}

#[test]
fn exit_codes() {
    let rows = exit::ALL
        .iter()
        .map(|(code, about)| [code.to_string(), (*about).into()]);
    let worst_first = RunVerdict::WORST_FIRST
        .map(|verdict| verdict.exit_code().to_string())
        .join(", ");
    let text =
        format!("Of several results the worst one counts. From worst to best: {worst_first}.");
    let table = table(["code", "meaning"], rows);
    page("exit-codes", "Exit codes", &format!("{table}\n{text}\n"));
}

#[test]
fn systems() {
    let systems = shipped();
    let rows = systems.iter().map(|system| {
        let can = system.capabilities();
        [
            names([system.name()]),
            system.about().into(),
            match (can.min_nodes, can.max_nodes.min(9)) {
                (least, most) if least == most => least.to_string(),
                (least, most) => format!("{least} to {most}"),
            },
            names(support::actions(&**system)),
        ]
    });
    let head = ["system", "what it is", "nodes", "operator actions"];
    let all = table(head, rows);
    let variants = systems.iter().flat_map(|system| {
        let variants = system.capabilities().variants.iter();
        variants.map(|(name, about)| [format!("`{}:{name}`", system.name()), about.clone()])
    });
    let variants = table(["variant", "what differs"], variants);
    let text = "These [systems](../systems.md) come with Ordeal. Each runs the [workloads](workloads.md) whose verbs its client announces. The [table of faults](faults.md) says which faults act on it.";
    page(
        "systems",
        "Table of systems",
        &format!("{text}\n\n{all}\n## Variants\n\n{variants}"),
    );
}

fn flag(flag: &clap::Arg) -> [String; 3] {
    let value = flag
        .get_value_names()
        .filter(|_| flag.get_action().takes_values());
    let value = value.map_or("", |names| names[0].as_str());
    let name = match flag.get_long() {
        Some(long) if flag.is_require_equals_set() => format!("--{long}[={value}]"),
        Some(long) => format!("--{long} {value}"),
        None => value.into(),
    };
    let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
    let (mut help, default) = match help.split_once(" [default: ") {
        Some((help, default)) => (help.to_owned(), default.trim_end_matches([']', '.']).into()),
        None => {
            let defaults = flag.get_default_values().iter();
            (help, names(defaults.map(|value| value.display())))
        }
    };
    let choices = flag.get_possible_values();
    if !value.is_empty() && choices.iter().any(|one| !help.contains(one.get_name())) {
        let choices = names(choices.iter().map(|one| one.get_name()));
        help += &format!(". One of {choices}");
    }
    [names([name.trim()]), help, default]
}

#[test]
fn flags() {
    let mut text = String::from("`ordeal COMMAND --help` prints the flags of one command.\n");
    let all = Cli::command();
    let run = all.find_subcommand("run").expect("a command");
    let of_run: Vec<_> = run.get_arguments().map(flag).collect();
    for command in all.get_subcommands().filter(|one| !one.is_hide_set()) {
        let (name, about) = (
            command.get_name(),
            command.get_about().expect("a doc comment"),
        );
        text += &format!("\n## ordeal {name}\n\n{about}.\n");
        if name == "modes" {
            text += "It takes the flags of a run.\n";
            continue;
        }
        let (shared, flags): (Vec<&clap::Arg>, Vec<&clap::Arg>) = command
            .get_arguments()
            .filter(|one| !one.is_hide_set())
            .partition(|one| name != "run" && of_run.contains(&flag(one)));
        if !shared.is_empty() {
            let shared = shared.iter().filter_map(|one| one.get_long());
            let shared = names(shared.map(|long| format!("--{long}")));
            text += &format!("It shares these flags with [a run](#ordeal-run): {shared}.\n");
        }
        for group in flags.chunk_by(|one, next| one.get_help_heading() == next.get_help_heading()) {
            if let Some(heading) = group[0].get_help_heading() {
                text += &format!("\n### {heading}\n");
            }
            let rows = group.iter().copied().map(flag);
            text += &format!("\n{}", table(["flag", "meaning", "default"], rows));
        }
    }
    page("flags", "Table of flags", &text);
}
