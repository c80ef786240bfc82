//! The table `[preload]`: a command that loads old data more quickly than clients do.

use std::fs::{self, File};
use std::io::{self, BufWriter, Seek as _, Write as _};
use std::time::Duration;

use sandbox::container::Entry;
use sandbox::process::Process;
use serde::Deserialize;

use super::check::{self, Mistake, mistake};
use super::commands::{Commands, tool_on};
use super::config::Config;
use cluster::tools::Output;
use console::time::Time;
use records::node::NodeId;
use records::run::old_data::DataSet;

const USUAL_TIMEOUT: Duration = Duration::from_secs(300);
/// Number of last lines of a failed command that a message quotes.
const LINES: usize = 3;

/// Contents of the table.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PreloadTable {
    /// Command that stores the preloaded data. Each line of its standard input has a key, a tab and a value.
    command: Vec<String>,
    /// Time limit of the command. The default is 300 s.
    timeout: Option<Time<1>>,
}

pub(super) fn check(config: &Config) -> Result<(), Mistake> {
    let Some(table) = &config.preload else {
        return Ok(());
    };

    if table.command.is_empty() {
        return Err(mistake("preload.command", "it is empty: name a program"));
    }
    check::texts("preload.command", &table.command, &check::of_nodes(config))
}

impl PreloadTable {
    /// Runs the command for a node.
    ///
    /// # Errors
    /// It fails, or takes too long.
    pub(super) async fn run(
        &self,
        commands: &Commands,
        node: NodeId,
        data: DataSet,
    ) -> Result<(), String> {
        let cannot = |error: io::Error| format!("preload.command: {error}");
        let tool = tool_on(node, "preload.command");
        let mut output = Output::with_pipe(commands.addresses.tools(), tool).map_err(cannot)?;

        let mut command = commands.tool(&self.command[0], &self.command[1..], node, Entry::Join);
        command.stdin(input(commands, data).map_err(cannot)?);
        let is_in_container = sandbox::container::is_runtime(&command);
        let process = Process::spawn_with_input(command, Some(output.path())).map_err(cannot)?;

        let within = self.timeout.map_or(USUAL_TIMEOUT, |time| time.0);
        let exit = output.follow(within, || process.exit()).await;
        let exit = exit.map_err(cannot)?.ok_or(
            "preload.command did not end in time: raise preload.timeout, or load fewer keys",
        )?;

        output.exited(exit.status, is_in_container);
        if exit.status.success() {
            return Ok(());
        }

        let mut problem = vec![format!("preload.command {}", exit.status_only())];
        problem.extend(output.finish().last_lines(LINES));
        Err(problem.join("; "))
    }
}

/// Returns a file with all lines. It has no name, so nothing stays of it.
fn input(commands: &Commands, data: DataSet) -> io::Result<File> {
    let path = commands.addresses.folder().join("nodes/preload.in");
    let mut lines = BufWriter::new(File::create_new(&path)?);
    fs::remove_file(path)?;

    // Only the user's own client knows how it pads.
    let is_own = commands.config.client.program.is_some() || commands.config.client.in_node;
    let size = if is_own { 0 } else { data.preload.value_size };
    for number in 0..data.preload.keys {
        let key = data.key(number);
        let value = protocol::padding::pad(&key, data.value(number), size);
        writeln!(lines, "{key}\t{value}")?;
    }

    let mut file = lines.into_inner()?;
    file.rewind()?;
    Ok(file)
}
