//! The flags that a schedule file has under `[run]`. They act as if they stood on the command line, unless that has the same flag.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use toml::de::DeTable;

use super::{Given, RunArgs, UserCommand, environment, parse, paths, replay, run_table, usage};
use crate::run::repeat_command::RepeatCommand;
use console::exit::Error;
use console::secrets;
use databases::file::{path_in, variants};
use nemesis::schedule;
use records::plan::Plan;

/// Further flags that a schedule must not have, and what to use instead.
const ELSEWHERE: &[(&str, &str)] = &[
    ("nemesis", "use [[fault]]"),
    ("schedule", "use [[fault]]"),
    ("repeat", "use --repeat"),
    ("jobs", "use --jobs"),
    ("artifacts", "use --artifacts"),
];
/// Flags whose values have names. Such a flag replaces only the value of the same name.
const WITH_NAMES: [&str; 3] = ["--setting=", "--node-flag=", "--pass-env="];

/// A schedule file, apart from its faults.
pub struct ScheduleFile {
    /// Its path.
    pub path: PathBuf,
    /// True if it is another kind of Ordeal's files, such as a system file.
    pub is_other_file: bool,
    /// The flags of `[run]`, with paths as seen from here.
    flags: Vec<String>,
}

impl ScheduleFile {
    /// Reads the flags of a file. One that is no TOML has none, and the reader of its faults names the mistake.
    ///
    /// # Errors
    /// Exit code 64 if a flag is invalid, and as for [`schedule::text`].
    pub fn read(path: &Path) -> Result<ScheduleFile, Error> {
        let text = schedule::text(path)?;
        let table = DeTable::parse(&text)
            .map(toml::Spanned::into_inner)
            .unwrap_or_default();
        let is_other_file = table.contains_key("format") && !has_faults(&table);
        let run = table.get("run").filter(|_| !is_other_file);

        let mut flags = Vec::new();
        for (key, value) in run
            .and_then(|run| run.get_ref().as_table())
            .into_iter()
            .flatten()
        {
            let line = 1 + text[..key.span().start].matches('\n').count();
            let refuse =
                |problem: String| usage(format!("{}: line {line}: {problem}", path.display()));

            let name = key.get_ref().as_ref();
            let mut refused = run_table::OF_COMMAND.iter().chain(ELSEWHERE);
            if let Some((_, instead)) = refused.find(|(flag, _)| *flag == name) {
                return Err(refuse(format!(
                    "{name} does not belong into [run]: {instead}"
                )));
            }

            // The message about a wrong flag quotes that flag.
            let written = run_table::written_out(name, value.get_ref());
            secrets::add_credentials(secrets::credentials_in(&written));
            let words = ["ordeal".to_owned()].into_iter().chain(written.clone());
            parse(words.map(OsString::from).collect()).map_err(|error| refuse(error.message))?;

            flags.extend(written.iter().map(|flag| moved(path, flag)));
        }

        Ok(ScheduleFile {
            path: path.into(),
            is_other_file,
            flags,
        })
    }

    /// Returns true if the file has this flag, or another value for it.
    pub fn sets(&self, flag: &str) -> bool {
        self.flags.iter().any(|own| key(own) == key(flag))
    }

    /// Returns true if the file names this system, perhaps with another path or variant.
    pub fn is_for(&self, system: &str) -> bool {
        let name = |system| records::short_name(variants::split(system).0);
        self.system().is_some_and(|own| name(own) == name(system))
    }

    fn system(&self) -> Option<&str> {
        self.flags
            .iter()
            .find_map(|flag| flag.strip_prefix("--system="))
    }

    /// Reads the command line of a run as if it named this file, and had those of the file's flags that it lacks.
    ///
    /// # Errors
    /// Exit code 64 if the flags exclude each other.
    pub fn join(&self, words: &[OsString]) -> Result<(Box<RunArgs>, Given), Error> {
        let (own, given) = parse_run(words.into())?;
        let taken = keys(&own, &given);
        let added = self.flags.iter().filter(|flag| !taken.contains(key(flag)));

        // The user's flags come last, because a node may have two names for one flag.
        let mut words = words.to_vec();
        let first_flag = 1 + usize::from(!words[1].as_encoded_bytes().starts_with(b"-"));
        words.splice(first_flag..first_flag, added.map(OsString::from));

        let (mut args, given) = parse_run(words)?;
        args.schedule = Some(self.path.clone());
        if let Some(system) = self.system().filter(|_| self.is_for(&args.system)) {
            args.system = replay::with_variant_of(system, &args.system);
        }
        Ok((args, given))
    }

    /// Adds to an error that it may be about a flag which the user has not typed.
    pub fn explain(&self, mut error: Error) -> Error {
        if !self.flags.is_empty() {
            error.message +=
                " (the schedule has flags under [run], which the command line overrides)";
        }
        error
    }
}

/// Returns true if a file lists faults, even under a misspelled name. A suite must not skip such a file.
fn has_faults(file: &DeTable<'_>) -> bool {
    let lists = file.values().filter_map(|value| value.get_ref().as_array());
    let mut entries = lists
        .flat_map(|list| list.iter())
        .filter_map(|entry| entry.get_ref().as_table());
    file.contains_key("fault") || entries.any(|entry| entry.contains_key("fault"))
}

fn parse_run(words: Vec<OsString>) -> Result<(Box<RunArgs>, Given), Error> {
    match parse(words)? {
        (UserCommand::Run(args) | UserCommand::Modes(args), given) => Ok((args, given)),
        _ => Err(usage("the flags of a run are no run")),
    }
}

/// Returns a flag of a file as seen from here. `shrink` writes the system as the user has named it, because its
/// schedule is meant to be moved. So a system file that is not beside the schedule may be in the current directory.
fn moved(file: &Path, flag: &str) -> String {
    let moved = paths::flags_in(file, &[flag.into()]).concat();
    let exists = |flag: &str| {
        flag.strip_prefix("--system=")
            .and_then(path_in)
            .is_some_and(Path::exists)
    };

    if exists(flag) && !exists(&moved) {
        flag.into()
    } else {
        moved
    }
}

/// Returns the part of a flag that says what it sets: `--nodes`, or `--setting=reads`.
fn key(flag: &str) -> &str {
    let has_name = WITH_NAMES.iter().any(|start| flag.starts_with(start));
    let end = flag.match_indices('=').nth(has_name.into());
    end.map_or(flag, |(end, _)| &flag[..end])
}

/// Returns the keys of the flags on a command line.
fn keys(args: &RunArgs, given: &Given) -> BTreeSet<String> {
    let variables = args.env.set.iter().chain(&args.env.pass);
    let flags = (given.names().into_iter().map(|name| format!("--{name}")))
        .chain(
            args.settings
                .iter()
                .map(|value| format!("--setting={value}")),
        )
        .chain(
            args.node_flags
                .iter()
                .map(|value| format!("--node-flag={value}")),
        )
        .chain(variables.map(|value| format!("--pass-env={}", value.display())));

    flags.map(|flag| key(&flag).into()).collect()
}

/// Returns the table `[run]` with which a schedule repeats a plan. A regression test runs on today's build, so the table
/// names no binary. Of secrets it has only what the plan has: placeholders, and the names of variables.
pub fn table_of(plan: &Plan) -> String {
    let command = RepeatCommand {
        schedule: Some("file".into()),
        ..RepeatCommand::default()
    };
    let mut words = shell_words::split(&command.of_plan(plan, true)).unwrap_or_default();
    if let Some(position) = words.iter().position(|word| word == "--schedule") {
        words.drain(position..=position + 1);
    }

    let variables = environment::variables_of_user(plan).into_iter();
    words.extend(variables.map(|name| format!("--pass-env={name}")));
    run_table::of_flags(&words)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::commands::args::read_run;
    use console::exit;

    const FAULT: &str = "[[fault]]\nfault = 'sequence'\nsteps = 'cut A'\n";

    fn plan(run: &str, flags: &str) -> Result<Plan, Error> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, format!("{run}\n{FAULT}")).unwrap();

        let words = flags.split_whitespace().map(OsString::from);
        let options = read_run(words.chain(["--schedule".into(), file.path().into()]))?;
        Ok(*options.plan)
    }

    #[test]
    fn the_command_line_overrides_single_flags_of_the_file() {
        let run = "[run]\nnodes = 3\ntime = '2s'\nstrict = true\nnode-flag = ['--snapshot-every=20', '--election-timeout=400-900ms']";

        let alone = plan(run, "").unwrap();
        assert_eq!(
            (alone.stimulus.nodes, alone.stimulus.time.as_secs()),
            (3, 2)
        );
        assert!(alone.contract.strict);

        let joined = plan(run, "run --nodes 4 --strict --node-flag=--snapshot-every=7").unwrap();
        assert_eq!(
            (joined.stimulus.nodes, joined.stimulus.time.as_secs()),
            (4, 2)
        );
        assert_eq!(
            joined.node_flags(),
            ["--election-timeout=400-900ms", "--snapshot-every=7"]
        );
    }

    #[test]
    fn a_wrong_field_is_named_with_its_line() {
        for (run, words) in [
            (
                "[run]\nnodes = 3\nndoes = 3",
                "line 3: there is no flag --ndoes",
            ),
            ("[run]\nnodes = 30", "line 2: --nodes 30"),
            ("[run]\nenv = 'A=b'", "use pass-env"),
            ("[run]\nhelp = true", "does not belong"),
            ("run = 3", "line 1"),
        ] {
            let error = plan(run, "").unwrap_err();
            assert!(
                error.code == exit::USAGE && error.message.contains(words),
                "{error}"
            );
        }
    }

    #[test]
    fn a_written_table_gives_the_same_plan_and_has_no_secret() {
        let flags = "--nodes 3 --time 1.5 --cadence aimed --any-effect --crash-model process --no-events --seed 18446744073709551615 \
            --node-flag=--snapshot-every=20 --node-flag=--election-timeout=400-900ms";
        let mut original = plan("", flags).unwrap();

        let read = plan(&table_of(&original), "").unwrap();
        assert_eq!(read.stimulus, original.stimulus);
        assert_eq!(
            (&read.target, &read.contract),
            (&original.target, &original.contract)
        );

        original
            .target
            .settings
            .insert("password".into(), "otter-in-the-brook".into());
        original.target.conceal_credentials();
        original.target.environment.insert("TOKEN".into(), None);
        let table = table_of(&original);
        assert!(
            table.contains("%ORDEAL_SECRET_PASSWORD") && !table.contains("otter"),
            "{table}"
        );
        assert!(table.contains("pass-env = \"TOKEN\""), "{table}");
    }
}
