//! Campaign file: reads it, and finds all its mistakes before the first run.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::commands::args::run_table::{OF_COMMAND, one_text, written_out};
use crate::commands::args::{self, BUDGET, paths};
use crate::commands::campaign::mistakes::Mistakes;
use console::closest::no_such;
use console::exit::{self, Error};
use console::values::{time, whole};
use nemesis::faults::survivable;
use nemesis::support;
use records::plan::FaultSpec;

/// Version of the format that this harness reads.
const FORMAT: &str = "1";
/// Fields of the file.
const FIELDS: &[&str] = &[
    "format",
    "systems",
    "workloads",
    "faults",
    "schedules",
    "rounds",
    "budget",
    "jobs",
    "examine",
    "run",
];
/// Further flags of a run that `[run]` must not have, and what to use instead.
const ELSEWHERE: &[(&str, &str)] = &[
    ("system", "use systems, above [run]"),
    ("workload", "use workloads, above [run]"),
    ("nemesis", "use faults, above [run]"),
    ("schedule", "use schedules or faults, above [run]"),
    ("repeat", "use rounds, above [run]"),
    ("seed", "drop it, as each run gets a fresh seed"),
];

/// Content of a campaign file.
#[derive(Clone, Debug)]
pub struct CampaignFile {
    /// Databases under test.
    pub systems: Vec<String>,
    /// Names of the workloads.
    pub workloads: Vec<String>,
    /// True if the file names no workload, so that the swarm draws its own.
    pub draws_workloads: bool,
    /// Values of `--nemesis`, one for each run of a round.
    pub faults: Vec<String>,
    /// Directory of the schedules that run first.
    pub schedules: Option<PathBuf>,
    /// Number of runs of each combination. `None` if the budget limits them.
    pub rounds: Option<u32>,
    /// Time for all runs.
    pub budget: Option<Duration>,
    /// Number of runs at the same time.
    pub jobs: Option<u16>,
    /// True if new findings are confirmed, shrunk and controlled.
    pub examine: bool,
    /// Other flags of each run.
    pub flags: Vec<String>,
}

/// Reads the text of a campaign file. `file` is its name. `systems` replace those in the file, if
/// there are any.
///
/// # Errors
/// As for [`Mistakes::refuse`].
pub fn read(file: &str, text: &str, systems: &[String]) -> Result<CampaignFile, Error> {
    let mut reader = Reader::new(file, text);
    let (table, errors) = DeTable::parse_recoverable(text);
    for error in errors {
        let at = error.span().map_or(0, |span| span.start);
        reader.mistake(at, console::closest::with_nearest_field(error.message()));
    }
    let table = table.into_inner();
    for (key, _) in &table {
        if !FIELDS.contains(&key.get_ref().as_ref()) {
            reader.mistake(key.span().start, no_such("field", key.get_ref(), FIELDS));
        }
    }
    match table
        .get("format")
        .map(|format| (format, one_text(format.get_ref())))
    {
        Some((_, Some(format))) if format == FORMAT => {}
        Some((format, _)) => {
            let text = format!(
                "this Ordeal reads campaigns of format = {FORMAT}; for a newer format, upgrade Ordeal"
            );
            reader.mistake(format.span().start, text);
        }
        None => reader.mistake(0, format!("format is missing: write format = {FORMAT}")),
    }
    let systems = match systems {
        [] => reader.names(&table, "systems", "node", "--system"),
        given => given.to_vec(),
    };
    reader.systems.clone_from(&systems);
    // A system that cannot be read is reported by itself.
    let read: Vec<_> = systems
        .iter()
        .filter_map(|name| databases::named(name).ok())
        .collect();
    let actions: Vec<&str> = read
        .iter()
        .flat_map(|system| support::actions(&**system))
        .collect();
    reader.workloads = reader.names(&table, "workloads", "mix", "--workload");
    reader.faults = reader.faults(&table, &actions);
    reader.run = reader.flags(&table);
    reader.check_flags();

    let campaign = CampaignFile {
        systems,
        workloads: reader.workloads.clone(),
        draws_workloads: !table.contains_key("workloads"),
        faults: reader.faults.clone(),
        schedules: reader.value(&table, "schedules", |text| match text {
            "" => Err("write the path of one directory".into()),
            _ => Ok(Path::new(file).with_file_name(text)),
        }),
        rounds: reader.value(&table, "rounds", whole::<u32>(1, 1_000_000)),
        budget: reader.value(&table, "budget", time(BUDGET[0], BUDGET[1])),
        jobs: reader.value(&table, "jobs", whole::<u16>(1, 64)),
        examine: reader.value(&table, "examine", yes_or_no).unwrap_or(false),
        flags: reader.run.clone(),
    };
    reader.mistakes.refuse()?;
    Ok(campaign)
}

fn yes_or_no(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| "write true or false".into())
}

/// Returns the reason why a run refuses these flags. A machine that lacks something is no mistake of the file.
fn refusal(flags: &[&str]) -> Option<Error> {
    let error = args::read_run(flags.iter().map(OsString::from)).err();
    error.filter(|error| error.code != exit::UNAVAILABLE)
}

struct Reader<'a> {
    text: &'a str,
    mistakes: Mistakes<'a>,
    /// The campaign's systems, once they are read.
    systems: Vec<String>,
    /// Its workloads and faults, once they are read. A flag may need one of them.
    workloads: Vec<String>,
    faults: Vec<String>,
    /// The flags of `[run]`, once they are read.
    run: Vec<String>,
    /// Flags with their places in the file.
    unchecked: Vec<(usize, String)>,
}

impl<'a> Reader<'a> {
    fn new(file: &'a str, text: &'a str) -> Reader<'a> {
        Reader {
            text,
            mistakes: Mistakes::new(file),
            systems: Vec::new(),
            workloads: Vec::new(),
            faults: Vec::new(),
            run: Vec::new(),
            unchecked: Vec::new(),
        }
    }

    /// Adds a mistake at this byte of the file.
    fn mistake(&mut self, at: usize, problem: impl Into<String>) {
        self.refused(at, Error::new(exit::DAMAGED, problem));
    }

    fn refused(&mut self, at: usize, error: Error) {
        let line = 1 + self.text[..at].matches('\n').count();
        self.mistakes.add(line, error);
    }

    /// Notes a flag of a run, which [`Reader::check_flags`] checks once the whole file is read.
    fn check(&mut self, at: usize, flag: &str) {
        self.unchecked.push((at, flag.into()));
    }

    /// Finds the flags that no run of the campaign accepts. Whether a flag works in each combination is checked later.
    fn check_flags(&mut self) {
        for (at, flag) in std::mem::take(&mut self.unchecked) {
            if let Some(error) = refusal(&[&flag])
                && !self.is_accepted_with_others(&flag)
            {
                self.refused(at, error);
            }
        }
    }

    /// The defaults of a run, the built-in store under partitions, may be all that is wrong with a flag. It may also need
    /// other flags of `[run]`.
    fn is_accepted_with_others(&self, flag: &str) -> bool {
        let name_of = |flag: &str| flag.split('=').next().map(String::from);
        let mut others = Vec::from_iter(self.run.iter().map(String::as_str));
        others.retain(|other| name_of(other) != name_of(flag));

        // Another flag may be a mistake, so each is also tried alone.
        let mut companions = vec![Vec::new(), others.clone()];
        companions.extend(others.iter().map(|other| vec![*other]));
        companions.dedup();

        let faults = [&["none".to_owned()], &self.faults[..]].concat();
        let mut choices = vec![Vec::new()];
        for (name, values) in [
            ("--system", &self.systems),
            ("--nemesis", &faults),
            ("--workload", &self.workloads),
        ] {
            if name_of(flag).as_deref() == Some(name) {
                continue;
            }
            for earlier in choices.clone() {
                let flags = values.iter().map(|value| vec![format!("{name}={value}")]);
                choices.extend(flags.map(|flag| [earlier.clone(), flag].concat()));
            }
        }

        companions.iter().any(|companions| {
            choices.iter().any(|choice| {
                let mut flags = vec![flag];
                flags.extend(
                    choice
                        .iter()
                        .map(String::as_str)
                        .chain(companions.iter().copied()),
                );
                refusal(&flags).is_none()
            })
        })
    }

    /// Returns the texts of a field, each with its place. A single text counts as a list.
    fn texts(&mut self, table: &DeTable<'_>, field: &str) -> Option<Vec<(usize, String)>> {
        let value = table.get(field)?;
        let one = [value.clone()];
        let list: &[Spanned<DeValue<'_>>] = match value.get_ref() {
            DeValue::Array(list) => list,
            _ => &one,
        };
        if list.is_empty() {
            let text = format!("{field} is empty: drop it, or name at least one");
            self.mistake(value.span().start, text);
        }
        let mut texts = Vec::new();
        for value in list {
            let at = value.span().start;
            match value.get_ref().as_str() {
                Some(text) => texts.push((at, text.to_owned())),
                None => self.mistake(at, format!("{field}: write each name in quotes")),
            }
        }
        Some(texts)
    }

    /// Returns the names in a field, or `usual`. `flag` is the flag of a run that takes one of them.
    fn names(&mut self, table: &DeTable<'_>, field: &str, usual: &str, flag: &str) -> Vec<String> {
        let texts = self.texts(table, field);
        let mut names = Vec::new();
        for (at, name) in texts.unwrap_or_else(|| vec![(0, usual.into())]) {
            let name = paths::value_in(
                Path::new(self.mistakes.file),
                flag.trim_start_matches('-'),
                &name,
            );
            match names.contains(&name) {
                true => self.mistake(at, format!("{field} names {name} twice: once is enough")),
                false => self.check(at, &format!("{flag}={name}")),
            }
            names.push(name);
        }
        names
    }

    /// Returns the faults of each run. `all` stands for every fault alone.
    fn faults(&mut self, table: &DeTable<'_>, actions: &[&str]) -> Vec<String> {
        let mut faults: Vec<String> = Vec::new();
        let usual = || vec![(0, "partition".into())];
        for (at, text) in self.texts(table, "faults").unwrap_or_else(usual) {
            if text == "all" {
                faults.extend(survivable().map(|fault| fault.name.to_owned()));
                faults.extend(actions.iter().map(ToString::to_string));
                continue;
            }
            // The check of a flag by itself knows no actions.
            let is_action = |one: &str| actions.contains(&FaultSpec::name_in(one));
            if text.split(',').any(is_action) {
                for name in text.split(',').filter(|one| !is_action(one)) {
                    self.check(at, &format!("--nemesis={name}"));
                }
            } else {
                self.check(at, &format!("--nemesis={text}"));
            }
            faults.push(text);
        }
        let mut unique: Vec<String> = Vec::new();
        for text in faults {
            if !unique.contains(&text) {
                unique.push(text);
            }
        }
        unique
    }

    /// Returns the value of a field, read like that of a flag.
    fn value<T>(
        &mut self,
        table: &DeTable<'_>,
        field: &str,
        read: impl Fn(&str) -> Result<T, String>,
    ) -> Option<T> {
        let value = table.get(field)?;
        let text = one_text(value.get_ref()).unwrap_or_default();
        let read = read(&text).map_err(|advice| {
            self.mistake(value.span().start, format!("{field} = {text}: {advice}"));
        });
        read.ok()
    }

    /// Returns the flags in `[run]`.
    fn flags(&mut self, table: &DeTable<'_>) -> Vec<String> {
        let Some(run) = table.get("run") else {
            return Vec::new();
        };
        let Some(run_table) = run.get_ref().as_table() else {
            self.mistake(
                run.span().start,
                "run is a table: write [run], and below it time = \"60s\"",
            );
            return Vec::new();
        };
        let mut flags = Vec::new();
        for (key, value) in run_table {
            let (at, name) = (key.span().start, key.get_ref().as_ref());
            if let Some((_, instead)) = OF_COMMAND
                .iter()
                .chain(ELSEWHERE)
                .find(|(known, _)| *known == name)
            {
                self.mistake(at, format!("{name} does not belong into [run]: {instead}"));
                continue;
            }
            for flag in paths::flags_in(
                Path::new(self.mistakes.file),
                &written_out(name, value.get_ref()),
            ) {
                self.check(at, &flag);
                flags.push(flag);
            }
        }
        flags
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_names_runs_and_their_flags() {
        let text = r#"
            format = 1
            workloads = "register"
            faults = ["kill,pause", "none", "all", "kill"]
            rounds = 3
            budget = "1h30m"
            [run]
            time = 5
            strict = true
            no-events = false
            node-flag = ["--snapshot-every=20"]
        "#;
        let file = read("x.toml", text, &[]).unwrap();
        assert_eq!(
            (&file.systems[..], file.rounds),
            (&["node".into()][..], Some(3))
        );
        assert_eq!(file.budget, Some(Duration::from_secs(5400)));
        assert_eq!(
            file.faults.len(),
            survivable().count() + 2,
            "{:?}",
            file.faults
        );
        let flags = ["--node-flag=--snapshot-every=20", "--strict", "--time=5"];
        assert_eq!(file.flags, flags);
    }

    #[test]
    fn all_mistakes_are_found_at_once_each_with_its_line() {
        let text = "format = 2\nsystems = [\"postgers\"]\nfaults = [\"kil,pause\", 3]\nbudgt = 1\n\
            rounds = 0\n[run]\ntime = \"soon\"\nseed = 1\ncolor = \"red\"\n";
        let mut reader = Reader::new("x.toml", text);
        let table = DeTable::parse(text).unwrap().into_inner();
        reader.names(&table, "systems", "node", "--system");
        reader.faults(&table, &[]);
        reader.flags(&table);
        reader.check_flags();
        reader.mistakes.found.sort_by_key(|(line, _)| *line);
        let found = reader.mistakes.found.iter();
        let found: Vec<(usize, bool)> = found
            .map(|(line, error)| (*line, error.message.contains("did you mean")))
            .collect();
        assert_eq!(
            found,
            [
                (2, true),
                (3, false),
                (3, true),
                (7, false),
                (8, false),
                (9, false)
            ]
        );
        let refused = read("x.toml", text, &[]).unwrap_err();
        assert_eq!(refused.code, exit::DAMAGED);
        assert!(refused.message.contains("these 9 mistakes"), "{refused}");
    }

    #[test]
    fn a_flag_needs_an_effect_under_one_of_the_faults() {
        let file = |faults: &str| {
            let text = format!("format = 1\nfaults = {faults}\nrun.crash-model = 'process'");
            read("x.toml", &text, &[])
        };

        assert!(file("['partition', 'kill']").is_ok());
        assert!(
            file("['partition']")
                .unwrap_err()
                .message
                .contains("acts only on kill")
        );
    }

    #[test]
    fn a_flag_may_need_another_flag_of_the_table() {
        let text = "format = 1\nfaults = 'partition'\n[run]\ncadence = 'aimed'\nany-effect = true";
        let on_command_line = refusal(&["--cadence=aimed", "--any-effect"]);

        assert!(refusal(&["--any-effect"]).is_some() && on_command_line.is_none());
        assert!(read("x.toml", text, &[]).is_ok());
    }

    #[test]
    fn the_presets_are_correct() {
        for preset in super::super::PRESETS {
            let file = read(preset.0, preset.1, &[]).unwrap();
            assert!(file.budget.is_some(), "{}", preset.0);
        }
    }
}
