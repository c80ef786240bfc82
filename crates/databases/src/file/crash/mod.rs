//! Translates the commands of `ordeal crash` into the tables of a system file.
//!
//! The system has one node, which only holds the disk. The program is its `singleton_driver_`, and the check its `eventually_` command.

mod paths;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use super::config::Config;
use super::{discovery, reader, template};
use cluster::deployment::suite::{Template, TestCommand};
use cluster::os::servers;
use console::exit::{self, Error};
use paths::{HERE, PROGRAM, Resolver};
use records::plan::CrashCommand;
use records::run::calls::{self, Prefix};

const SHELL: &str = "/bin/sh";
/// Variable with the path of the file that gets the program's standard output.
const OUTPUT: &str = "ORDEAL_OUTPUT";
/// Time limit of the setup and of the check. The check runs on hundreds of states, so the usual four minutes would look like a hang of Ordeal.
pub(super) const ENDS_WITHIN: Duration = Duration::from_secs(30);

/// The parts of the translation that no field of a system file can state.
#[derive(Clone, Debug)]
pub struct Translation {
    program: String,
    check: String,
    /// The user's programs and scripts that the commands name.
    pub(super) files: BTreeSet<PathBuf>,
}

/// Returns the system that runs these commands. Relative paths of programs start at the working directory.
///
/// # Errors
/// Exit code 66 if the program does not exist.
pub(super) fn translate(command: &CrashCommand) -> Result<Config, Error> {
    let here = std::env::current_dir().map_err(|error| {
        Error::new(
            exit::MISSING,
            format!("cannot find the working directory: {error}"),
        )
    })?;
    let binary = find_program(&command.program, &here)?;
    let mut resolver = Resolver::new(&here, &command.program);

    // The program writes to the file itself, so the recording has each line in its place among the calls on the disk.
    let program = resolver.resolve(&command.program_line());
    let program = format!("exec {program} >>\"${OUTPUT}\"");
    // A crash may come before the shell has created the file.
    let check = format!(": >>\"${OUTPUT}\"; {}", resolver.resolve(&command.check));

    let mut setup = Vec::new();
    if let Some(text) = &command.setup {
        let text = format!("cd \"$1\" || exit; shift; {}", resolver.resolve(text));
        setup.push(json!([
            SHELL,
            "-c",
            template::literal(&text),
            "setup",
            "{data}"
        ]));
    }

    let tables = [
        (
            "about",
            json!(format!("the program {}", command.program_name())),
        ),
        ("node.binary", json!(binary.to_string_lossy())),
        ("node.command", json!(["sleep", "infinity"])),
        ("node.setup", json!(setup)),
        (
            &format!("node.environment.{HERE}"),
            json!(template::literal(&here.to_string_lossy())),
        ),
        (&format!("node.environment.{PROGRAM}"), json!("{binary}")),
        ("cluster.nodes", json!(1)),
        ("cluster.max_nodes", json!(1)),
        // Nothing is read from there: `Translation::template` gives the commands.
        ("commands.directory", json!(".")),
        ("commands.service", json!("node")),
        ("commands.timeout", json!(ENDS_WITHIN.as_secs())),
        (
            &format!("commands.environment.{OUTPUT}"),
            json!(format!("{{work}}/{}", calls::OUTPUT)),
        ),
    ];
    let mut config = reader::read_translated("ordeal crash", &tables)?;
    config.crash = Some(Translation {
        program,
        check,
        files: resolver.into_files(),
    });
    Ok(config)
}

fn find_program(program: &str, here: &Path) -> Result<PathBuf, Error> {
    let found = if program.contains('/') {
        Some(here.join(program).components().collect::<PathBuf>()).filter(|path| path.is_file())
    } else {
        servers::find(&servers::path(), program)
    };

    let problem = match found {
        Some(path) if discovery::is_executable(&path) => return Ok(path),
        Some(_) => {
            "is not executable: set its run bit with chmod +x, or name its interpreter".into()
        }
        None if program.contains('/') => format!(
            "does not exist in {}: correct the path, or call Ordeal in the program's directory",
            here.display()
        ),
        None if here.join(program).is_file() => format!("is not in PATH: write ./{program}"),
        None => "is not in PATH: install it, or correct the name".into(),
    };
    Err(Error::new(
        exit::MISSING,
        format!("the program '{program}' {problem}"),
    ))
}

impl Translation {
    /// Returns the program and the check as commands that run on a service.
    pub(super) fn template(&self, service: &str) -> Template {
        let commands = [
            (Prefix::Singleton, calls::PROGRAM, &self.program),
            (Prefix::Eventually, calls::CHECK, &self.check),
        ];
        let commands = commands.map(|(prefix, name, text)| TestCommand {
            name: name.into(),
            prefix,
            path: SHELL.into(),
            services: vec![service.into()],
            interpreter: None,
            shell_text: Some(text.clone()),
        });

        Template {
            name: "crash".into(),
            commands: commands.into(),
        }
    }
}
