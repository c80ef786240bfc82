//! Published bugs of real databases: the files that describe them, and the hunts for them.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use serde::Deserialize;

use super::tries::{Goal, Hunt};
use crate::commands::args::{RecallArgs, paths};
use cluster::os::servers;
use console::closest::no_such;
use console::exit::{self, Error};
use console::stdout;
use records::series::recall::Finding;
use verdict::failures::{Entry, Failure};

/// Largest file in bytes.
const MAX_BYTES: u64 = 1 << 16;

/// One file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Bug {
    /// Name of the file without its ending.
    #[serde(skip)]
    pub(super) name: String,
    /// What goes wrong, in a few words.
    pub(super) about: String,
    /// Address of the report.
    pub(super) source: String,
    /// True if its makers document this behaviour.
    #[serde(default)]
    pub(super) documented: bool,
    /// The failures that are this bug.
    shows: Shows,
    /// Flags of a run that was written for it.
    #[serde(default)]
    aimed: Vec<String>,
    /// A database that has it.
    pub(super) affected: Target,
    /// One that does not.
    pub(super) control: Option<Target>,
}

/// The failures that are a bug: entries as for known failures, of which one must match.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "toml::Value")]
struct Shows(Vec<Entry>);

impl TryFrom<toml::Value> for Shows {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Shows, String> {
        if value.as_array().is_none_or(Vec::is_empty) {
            return Err("shows is a list of failures, such as [{ class = \"lost-write\" }]".into());
        }

        let entries =
            Vec::<Entry>::deserialize(value).map_err(|error| error.message().to_owned())?;
        match entries.iter().find_map(Entry::mistake) {
            Some(mistake) => Err(mistake.into()),
            None => Ok(Shows(entries)),
        }
    }
}

/// A version of a database.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Target {
    /// Value of `--system`.
    system: String,
    /// Text that the program prints with its version.
    version: String,
    /// Argument of `install-databases` that installs it. With a version, that is not the usual program.
    install: String,
    /// Flags that configure it.
    #[serde(default)]
    flags: Vec<String>,
}

impl Bug {
    /// Returns true if a failure is this bug.
    pub(super) fn shows_in(&self, failure: &Failure) -> bool {
        self.shows
            .0
            .iter()
            .any(|entry| entry.matches_part_of(failure))
    }

    /// Returns true if a finding is this bug.
    pub(super) fn is(&self, finding: &Finding) -> bool {
        self.shows_in(&finding.failure)
    }

    /// Returns the name of the hunt with the flags that were written for it.
    pub(super) fn aimed_name(&self) -> String {
        format!("{}, aimed", self.name)
    }
}

impl Target {
    /// Returns the name of its hunt.
    pub(super) fn name(&self) -> String {
        [
            &[self.system.clone(), self.version.clone()],
            &self.flags[..],
        ]
        .concat()
        .join(" ")
    }

    /// Returns the flags of its runs. `None` if this version is not installed.
    fn installed(&self) -> Result<Option<Vec<String>>, Error> {
        let system = databases::named(&self.system)?;
        let program = system.executable();
        let mut flags = [&[format!("--system={}", self.system)], &self.flags[..]].concat();
        let path = match self.install.split_once('=') {
            None => program.path.filter(|_| system.missing_server().is_none()),
            Some((name, version)) => {
                let path = servers::of_version(name, version);
                flags.extend(
                    path.iter()
                        .map(|path| format!("--binary={}", path.display())),
                );
                path
            }
        };
        let has_version = |path: &Path| {
            program.version.as_ref().is_none_or(|command| {
                let output = command.of_binary(path, Command::new).output();
                output.is_ok_and(|output| {
                    String::from_utf8_lossy(&output.stdout).contains(&self.version)
                })
            })
        };
        Ok(path.is_some_and(|path| has_version(&path)).then_some(flags))
    }
}

/// Reads the bugs of a folder: those with these names, or all.
///
/// # Errors
/// Exit code 66 if there are none, 65 if a file is wrong, and 64 if a name is unknown.
pub(super) fn read(folder: &Path, names: &[String]) -> Result<Vec<Bug>, Error> {
    let files = folder
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
        .map(|file| file.path());
    let mut paths: Vec<_> = files
        .filter(|path| path.extension().is_some_and(|end| end == "toml"))
        .collect();
    paths.sort();
    let mut bugs: Vec<Bug> = paths
        .iter()
        .map(|path| one(path))
        .collect::<Result<_, _>>()?;
    if bugs.is_empty() {
        let text = format!(
            "{} has no files NAME.toml: name the directory `bugs` of Ordeal's sources",
            folder.display()
        );
        return Err(Error::new(exit::MISSING, text));
    }
    let known: Vec<&str> = bugs.iter().map(|bug| bug.name.as_str()).collect();
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(Error::new(exit::USAGE, no_such("bug", name, &known)));
    }
    bugs.retain(|bug| names.is_empty() || names.contains(&bug.name));
    Ok(bugs)
}

fn one(path: &Path) -> Result<Bug, Error> {
    let wrong = |problem: String| Error::new(exit::DAMAGED, format!("{}{problem}", path.display()));
    if path.metadata().is_ok_and(|file| file.len() > MAX_BYTES) {
        return Err(wrong(" is too large: a bug has at most 64 KiB".into()));
    }
    let text = text_file::read(path).map_err(|error| wrong(format!(": {error}")))?;
    let mut bug: Bug = toml::from_str(&text).map_err(|error| {
        let line = 1 + text[..error.span().map_or(0, |span| span.start)]
            .matches('\n')
            .count();
        wrong(format!(":{line}: {}", error.message()))
    })?;
    bug.aimed = paths::flags_in(path, &bug.aimed);
    for target in [&mut bug.affected].into_iter().chain(&mut bug.control) {
        target.system = paths::value_in(path, "system", &target.system);
        target.flags = paths::flags_in(path, &target.flags);
    }
    let name = path
        .file_stem()
        .unwrap_or_default()
        .to_string_lossy()
        .into();
    Ok(Bug { name, ..bug })
}

/// Returns the hunts: one blind swarm for each version, however many bugs it has, and then the aimed runs.
pub(super) fn hunts(bugs: &[Bug], args: &RecallArgs) -> Result<Vec<Hunt>, Error> {
    let affected = bugs.iter().map(|bug| (&bug.affected, Some(bug)));
    let controls = bugs
        .iter()
        .filter_map(|bug| Some((bug.control.as_ref()?, None)));
    let (mut blind, mut aimed, mut installed) = (Vec::<Hunt>::new(), Vec::new(), BTreeMap::new());
    for (target, bug) in affected.chain(controls) {
        let name = target.name();
        if !installed.contains_key(&name) {
            installed.insert(name.clone(), target.installed()?);
            match &installed[&name] {
                Some(flags) => blind.push(Hunt {
                    name: name.clone(),
                    options: super::options(flags, true, args)?,
                    goal: Goal::Published(Vec::new()),
                }),
                None => stdout::complain(&format!(
                    "{name} is not installed, and is left out: try `{}`",
                    servers::install_command(&target.install)
                )),
            }
        }
        let (Some(flags), Some(hunt)) = (
            &installed[&name],
            blind.iter_mut().find(|hunt| hunt.name == name),
        ) else {
            continue;
        };
        match (bug, &mut hunt.goal) {
            (Some(bug), Goal::Published(wanted)) => wanted.push(bug.clone()),
            // A control gets all its time.
            (_, goal) => *goal = Goal::Nothing,
        }
        if let Some(bug) = bug.filter(|bug| !bug.aimed.is_empty()) {
            aimed.push(Hunt {
                name: bug.aimed_name(),
                options: super::options(&[&flags[..], &bug.aimed].concat(), false, args)?,
                goal: Goal::Aimed(Box::new(bug.clone())),
            });
        }
    }
    blind.extend(aimed);
    Ok(blind)
}

#[test]
fn a_failure_of_another_class_is_another_bug() {
    use verdict::failures::Class;

    let folder = cluster::os::build::sources().join("bugs");
    assert!(read(&folder, &[]).unwrap().len() >= 10);
    let bug = read(&folder, &["etcd-20418".into()]).unwrap().remove(0);

    let stale = Failure::example(Class::Anomaly, checker::AnomalyKind::StaleRead.name());
    assert!(bug.shows_in(&stale));
    assert!(!bug.shows_in(&Failure::example(Class::Crash, "panic")));
}

#[test]
fn a_crash_that_logs_the_word_lost_is_no_lost_write() {
    use verdict::failures::Class;

    let directory = cluster::os::build::sources().join("bugs");
    let bug = read(&directory, &["patroni-2779".into()])
        .unwrap()
        .remove(0);

    assert!(bug.shows_in(&Failure::example(Class::LostWrite, "")));
    assert!(!bug.shows_in(&Failure::example(Class::Crash, "connection lost")));
}

#[test]
fn a_loss_without_the_clue_of_a_bug_is_another_bug() {
    use verdict::failures::Class;

    let directory = cluster::os::build::sources().join("bugs");
    let bugs = read(&directory, &["zookeeper-4785".into()]).unwrap();
    let mut loss = Failure::example(Class::LostWrite, "");

    loss.circumstances.clues.insert("log-failed".into());
    assert!(!bugs[0].shows_in(&loss));

    loss.circumstances.clues.insert("log-cut-back".into());
    assert!(bugs[0].shows_in(&loss));
}
