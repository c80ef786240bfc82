//! Translates the commands of `ordeal crash` into the tables of a system file.
//!
//! The system has one node, which never starts. It gives the commands their disk and their variables, and failed states their scripts.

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
use records::plan::{CrashCommand, Judging};
use records::run::calls::{self, Prefix};

/// The shell that runs the commands.
pub const SHELL: &str = "/bin/sh";
/// Variable with the path of the file that gets the program's standard output.
const OUTPUT: &str = "ORDEAL_OUTPUT";
/// Time limit of the setup and of the check. The check runs on hundreds of states, so the usual four minutes would look like a hang of Ordeal.
const ENDS_WITHIN: Duration = Duration::from_secs(30);

/// The parts of the translation that no field of a system file can state.
#[derive(Clone, Debug)]
pub struct Translation {
    /// Text for the [`SHELL`] that runs the setup.
    pub setup: Option<String>,
    /// The same for the program.
    pub program: String,
    /// The same for the check or the dump.
    pub check: String,
    /// Programs and scripts of the check that are not in the user's directory. The setup may create them.
    pub unresolved: Vec<PathBuf>,
    judging: Judging,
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
    let setup = command.setup.as_ref().map(|text| resolver.resolve(text));
    resolver.take_unresolved();
    let check = resolver.resolve(&command.check);

    let tables = [
        (
            "about",
            json!(format!("the program {}", command.program_name())),
        ),
        ("node.binary", json!(binary.to_string_lossy())),
        ("node.command", json!(["true"])),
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
        setup,
        program,
        check,
        unresolved: resolver.take_unresolved(),
        judging: command.judging,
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
    /// Translates the commands.
    ///
    /// # Errors
    /// Exit code 66 if the program does not exist.
    pub fn of(command: &CrashCommand) -> Result<Translation, Error> {
        let config = translate(&command.clone().revealed())?;
        Ok(config.crash.expect("`translate` sets it"))
    }

    /// Returns the check as the script of a failed state runs it. That state has `$HOME` and `$TMPDIR` beside the output.
    fn check_in_script(&self) -> String {
        let [home, temporary] = [calls::HOME, calls::TEMPORARY];
        let prelude = format!(
            "saved=${{{OUTPUT}%/*}}; export HOME=\"$saved/{home}\" TMPDIR=\"$saved/{temporary}\"; \
             mkdir -p \"$HOME\" \"$TMPDIR\"; : >>\"${OUTPUT}\""
        );
        let check = &self.check;
        if self.judging != Judging::Dump {
            return format!("{prelude}; {check}");
        }

        let [acknowledged, next] = calls::LEGAL_DUMPS;
        format!(
            "{prelude}; ({check}\n) >\"$saved/dump\" || exit; \
             cmp -s \"$saved/{next}\" \"$saved/dump\" || diff \"$saved/{acknowledged}\" \"$saved/dump\""
        )
    }

    /// Returns the program and the check as commands that run on a service.
    pub(super) fn template(&self, service: &str) -> Template {
        let commands = [
            (Prefix::Singleton, calls::PROGRAM, &self.program),
            (Prefix::Eventually, calls::CHECK, &self.check_in_script()),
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
