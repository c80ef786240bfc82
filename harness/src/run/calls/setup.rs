//! Keeps what the reader of a finding needs to know about the commands of a run: their variables and their scripts.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Commands;
use cluster::Cluster;
use cluster::deployment::suite::TestCommand;
use records::plan::Plan;
use records::result::account::CommandSetup;
use records::run::calls::SCRIPTS;

/// Most scripts that a run keeps.
const MOST_SCRIPTS: usize = 50;
/// Size of the largest one.
const LARGEST_BYTES: u64 = 256 << 10;
/// Endings of the arguments of a node that are scripts. Other files may be data or keys.
const ENDINGS: [&str; 8] = ["py", "rb", "js", "mjs", "php", "pl", "lua", "sh"];

/// Describes the commands of a run, and copies their scripts into its directory, with that of a node that embeds a library.
/// `None` if it has neither.
pub(in crate::run) fn record(
    cluster: &Cluster,
    plan: &Plan,
    recorded: &Commands,
) -> Option<CommandSetup> {
    let suite = cluster.protocols().suite?;
    let commands: Vec<&TestCommand> = (suite.templates().iter())
        .filter(|template| recorded.template.as_ref() == Some(&template.name))
        .flat_map(|template| &template.commands)
        .filter(|command| recorded.chosen.contains(&command.name))
        .collect();

    let addresses = cluster.addresses();
    let embedder = addresses.nodes().find(|node| cluster.embeds_library(*node));
    if commands.is_empty() && embedder.is_none() {
        return None;
    }

    let run = addresses.folder();
    let of_node = embedder.map(|node| named_by(&suite.command_of_node(node)));
    let of_command_line = databases::file::files_of_crash_command(&plan.target.system);
    let all = of_node
        .into_iter()
        .flatten()
        .chain(sources(&commands))
        .chain(of_command_line);
    let copies = all.filter_map(|source| copy_script(&source, &run.join(SCRIPTS)));

    let host = commands
        .first()
        .map(|command| command.hosts(addresses.layout())[0]);
    let setup = CommandSetup {
        about: suite.about().into(),
        names: recorded.chosen.clone(),
        at_once: plan
            .stimulus
            .commands
            .as_ref()
            .map_or(0, |load| load.at_once),
        environment: host.map(|host| suite.variables(host)).unwrap_or_default(),
        scripts: copies.take(MOST_SCRIPTS).collect(),
    };
    Some(setup.shareable(run))
}

/// Returns the scripts among the words of a command, and then the helpers beside them.
fn named_by(command: &Command) -> Vec<PathBuf> {
    let directory = command.get_current_dir().unwrap_or(Path::new("."));
    let is_script = |path: &PathBuf| {
        path.extension()
            .is_some_and(|own| ENDINGS.iter().any(|ending| own == *ending))
    };

    let words = [command.get_program()]
        .into_iter()
        .chain(command.get_args());
    with_helpers(
        words
            .map(|word| directory.join(word))
            .filter(is_script)
            .collect(),
    )
}

/// Returns the commands, and then the helpers beside them.
fn sources(commands: &[&TestCommand]) -> Vec<PathBuf> {
    let on_host = commands.iter().filter(|command| command.is_file_of_user());
    with_helpers(on_host.map(|command| command.path.clone()).collect())
}

/// Other files in that directory may be private.
fn with_helpers(mut sources: Vec<PathBuf>) -> Vec<PathBuf> {
    let beside = sources
        .first()
        .and_then(|first| fs::read_dir(first.parent()?).ok());
    let helpers: BTreeSet<PathBuf> = (beside.into_iter().flatten().flatten())
        .filter(|entry| entry.file_name().to_string_lossy().starts_with("helper_"))
        .map(|entry| entry.path())
        .collect();

    sources.extend(helpers);
    sources
}

/// Copies a small file of text, and returns its name. No verdict needs the copy, so an error only leaves it out.
fn copy_script(source: &Path, directory: &Path) -> Option<String> {
    let metadata = source.metadata().ok()?;
    if !metadata.is_file() || metadata.len() > LARGEST_BYTES || fs::read(source).ok()?.contains(&0)
    {
        return None;
    }

    let name = source.file_name()?.to_str()?;
    fs::create_dir_all(directory).ok()?;
    fs::copy(source, directory.join(name)).ok()?;
    Some(name.into())
}
