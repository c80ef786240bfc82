//! Distinguishes the files that Ordeal has written from the user's, because Ordeal replaces and deletes only its own.
//!
//! CI systems drop hidden files, such as a marker. So a file in a directory
//! that the user has named counts as Ordeal's by its content. In the directory of a run or a finding, its name is enough.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::Format;
use crate::result::account;
use crate::run::{build, calls, copies, crash_states, inspection, logs, masks, seen, stacks};
use crate::series::campaign;
use console::exit::{self, Error};
use stdx::files;

/// Name of the link to the newest run.
pub const LATEST: &str = "latest";
/// Name of the list of a run's container images.
pub const IMAGES: &str = "images.json";
/// Name of the output of a run that a scheduler has started.
pub const HARNESS_LOG: &str = "harness.log";
/// Name of the file that lets a campaign thin out its run.
pub const PRUNABLE: &str = ".prunable";

/// Names of the plain files of a run. A finding has copies of them.
pub(crate) const RUN_FILES: &[&str] = &[
    crate::PLAN,
    crate::HISTORY,
    crate::INJECTIONS,
    crate::OBSERVATIONS,
    crate::MESSAGES,
    crate::ASSERTIONS,
    crate::VERDICT,
    crate::ACCOUNTS,
    crate::REPORT,
    crate::SLO,
    crate::ENDING,
    crate::BACKUPS,
    crate::CRASH_STATES,
    crate::SYSTEM,
    crate::COMPOSE,
    crate::DEBUG_LOG,
    campaign::OFFERED,
    build::FILE,
    inspection::FILE,
    inspection::DISK_CALLS,
    masks::FILE,
    seen::FILE,
    stacks::FILE,
    stacks::TEXT,
    IMAGES,
    HARNESS_LOG,
    PRUNABLE,
    // Only a killed run leaves the output of these tools.
    "tool.out",
    "version",
];

/// Directories of a run. The programs under test create files of any name there.
const RUN_DIRECTORIES: &[&str] = &[
    logs::FOLDER,
    crate::PLOTS,
    crate::SDK,
    calls::SCRIPTS,
    copies::DIRECTORY,
    crash_states::DIRECTORY,
    inspection::PROOF,
    "bin",
];

/// The kinds of files that Ordeal writes into a directory of the user.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Page,
    Findings,
    Coverage,
    Finding,
    Schedule,
    RecallTable,
    Junit,
    /// The offered known entries. They become the user's with the first reason.
    Offered,
    /// The link to the newest run.
    Latest,
    /// A file whose content says nothing, so that any existing file is the user's.
    Unmarked,
}

impl Kind {
    /// Returns true if Ordeal may write a file of this kind to the path, because nothing of the user's is there.
    pub fn may_replace(self, path: &Path) -> bool {
        let Ok(metadata) = path.symlink_metadata() else {
            return true;
        };
        let start = if metadata.is_file() {
            start_without_spaces(path)
        } else {
            String::new()
        };

        match self {
            Kind::Page => start.starts_with(concat!(
                r#"<!DOCTYPEhtml><htmllang="en"><head><metacharset="utf-8">"#,
                r#"<metaname="viewport"content="width=device-width,initial-scale=1">"#,
                r#"<metaname="color-scheme"content="lightdark"><linkrel="icon"href="data:,">"#
            )),
            Kind::Findings => has_format_and(path, "findings"),
            Kind::Coverage => has_format_and(path, "programs") && Format::check(path).is_ok(),
            Kind::Finding => start.starts_with(r#"{"format":"#) && start.contains(r#","finding":"#),
            Kind::Schedule => start.starts_with("#Thefaultsof"),
            Kind::RecallTable => start.starts_with('`') && start.contains("`ordealrecall--"),
            Kind::Junit => {
                metadata.is_file() && metadata.len() == 0
                    || start.contains(r#"<testsuitesname="ordeal""#)
            }
            Kind::Offered => metadata.is_file() && is_untouched_offer(path),
            Kind::Latest => leads_to_run(path),
            Kind::Unmarked => false,
        }
    }

    /// Checks that Ordeal may write a file of this kind to the path. `flag` is the flag that chooses another place.
    ///
    /// # Errors
    /// Exit code 73 if the user has a file there, and 65 if a later release has written the file.
    pub fn check(self, path: &Path, flag: &str) -> Result<(), Error> {
        if matches!(self, Kind::Findings | Kind::Finding) {
            Format::check(path)?;
        }
        if self.may_replace(path) {
            return Ok(());
        }

        let text = format!(
            "Ordeal would replace {}, which it has not written: move that file, or choose another place with {flag}",
            path.display()
        );
        Err(Error::new(exit::CANNOT_WRITE, text))
    }
}

fn start_without_spaces(path: &Path) -> String {
    let mut start = Vec::new();
    // A file that cannot be read stays the user's.
    let _ = File::open(path).and_then(|file| file.take(1024).read_to_end(&mut start));
    String::from_utf8_lossy(&start).split_whitespace().collect()
}

fn is_untouched_offer(path: &Path) -> bool {
    let text = fs::read_to_string(path).unwrap_or_default();
    let mut reasons = text
        .lines()
        .filter(|line| line.trim_start().starts_with("reason"));
    text.starts_with(campaign::OFFERED_HEADING) && reasons.all(|line| line == r#"reason = """#)
}

fn has_format_and(path: &Path, list: &str) -> bool {
    let file = path.is_file().then(|| crate::read_json::<Value>(path).ok());
    file.flatten()
        .is_some_and(|file| file["format"].is_u64() && file[list].is_array())
}

/// The run may be deleted, but its name begins with a time such as `20270105T101500Z-`.
fn leads_to_run(link: &Path) -> bool {
    let Ok(target) = fs::read_link(link) else {
        return false;
    };

    let name = target.to_string_lossy();
    let shape = name.replace(|letter: char| letter.is_ascii_digit(), "0");
    let is_run =
        shape.starts_with("00000000T000000Z-") || crate::result::summary::of(link).is_some();
    is_run && !name.contains('/')
}

fn names_in(directory: &Path) -> Vec<String> {
    // A link may lead to files of the user.
    let entries = (!directory.is_symlink()).then(|| fs::read_dir(directory).ok());
    let entries = entries.flatten().into_iter().flatten().flatten();
    entries
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect()
}

/// Returns true for the name of a plain file that a run writes.
pub fn is_file_of_run(name: &str) -> bool {
    RUN_FILES.contains(&name)
}

/// Returns the names in the directory of a run that Ordeal has not created.
pub fn foreign_in_run(run: &Path) -> Vec<String> {
    let mut names = names_in(run);
    names.retain(|name| !is_file_of_run(name) && !RUN_DIRECTORIES.contains(&name.as_str()));
    names
}

/// Deletes a run. Its directory stays if the user has added a file.
///
/// # Errors
/// A file cannot be deleted.
pub fn remove_run(run: &Path) -> io::Result<()> {
    let foreign = foreign_in_run(run);
    for name in names_in(run).iter().filter(|name| !foreign.contains(name)) {
        files::remove(&run.join(name))?;
    }

    remove_if_empty(run);
    Ok(())
}

fn remove_if_empty(directory: &Path) {
    let _ = fs::remove_dir(directory);
}

/// The paths that Ordeal has written in the directory of a finding.
#[derive(Default)]
pub struct FindingFiles {
    /// The files that describe the finding, such as its bug report.
    pub description: Vec<PathBuf>,
    /// The copies of a run's records, logs and scripts.
    pub run: Vec<PathBuf>,
    /// The parts of its crash states.
    pub states: Vec<PathBuf>,
    /// The parts of its proof.
    pub proof: Vec<PathBuf>,
    directory: PathBuf,
}

impl FindingFiles {
    /// Lists the files. A directory without a finding or a plan has none, whatever the names in it.
    pub fn of(directory: &Path) -> FindingFiles {
        let finding = directory.join(campaign::FINDING);
        let has_finding = finding.exists() && Kind::Finding.may_replace(&finding);
        if directory.is_symlink() || !has_finding && crate::result::summary::of(directory).is_none()
        {
            return FindingFiles::default();
        }

        let mut description = select(directory, |name| {
            [campaign::FINDING, campaign::BUG_REPORT, campaign::PICTURE].contains(&name)
        });
        let schedule = directory.join(campaign::SCHEDULE);
        if schedule.exists() && Kind::Schedule.may_replace(&schedule) {
            description.push(schedule);
        }

        let accounts = account::read(directory).into_iter();
        let setups = accounts.filter_map(|failure| failure.account.setup.commands);
        let scripts = Vec::from_iter(setups.flat_map(|setup| setup.scripts));

        let mut run = select(directory, is_file_of_run);
        run.extend(select(&directory.join(logs::FOLDER), logs::belongs_to_log));
        run.extend(select(&directory.join(calls::SCRIPTS), |name| {
            scripts.iter().any(|script| script == name)
        }));

        FindingFiles {
            description,
            run,
            states: parts_of_states(&directory.join(crash_states::DIRECTORY)),
            proof: select(&directory.join(inspection::PROOF), |name| {
                [inspection::DATA, inspection::SCRIPT].contains(&name)
            }),
            directory: directory.into(),
        }
    }

    /// Deletes some of these paths, and the directories that become empty.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub fn remove(&self, paths: &[PathBuf]) -> io::Result<()> {
        paths
            .iter()
            .try_for_each(|path| remove_below(&self.directory, path))
    }

    /// Deletes the finding. Its directory stays if the user has added a file.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub fn remove_all(&self) -> io::Result<()> {
        for paths in [&self.proof, &self.states, &self.run, &self.description] {
            self.remove(paths)?;
        }

        remove_if_empty(&self.directory);
        Ok(())
    }
}

/// Deletes a path, and the directories between it and `top` that become empty.
///
/// # Errors
/// The path cannot be deleted.
pub fn remove_below(top: &Path, path: &Path) -> io::Result<()> {
    files::remove(path)?;

    let parents = path.ancestors().skip(1);
    parents
        .take_while(|parent| *parent != top)
        .for_each(remove_if_empty);
    Ok(())
}

fn select(directory: &Path, is_own: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let names = names_in(directory).into_iter().filter(|name| is_own(name));
    names.map(|name| directory.join(name)).collect()
}

fn parts_of_states(directory: &Path) -> Vec<PathBuf> {
    let mut parts = select(directory, |name| {
        name.strip_suffix(crash_states::ARCHIVE)
            .is_some_and(is_number)
    });
    for state in select(directory, is_number) {
        parts.extend(select(&state, is_part_of_state));
    }
    parts
}

/// Returns true for a name that Ordeal creates in the directory of a crash state.
pub fn is_part_of_state(name: &str) -> bool {
    let script = name
        .strip_prefix("start-")
        .and_then(|name| name.strip_suffix(".sh"));
    let is_of_node = script
        .unwrap_or(name)
        .strip_prefix('n')
        .is_some_and(is_number);

    is_of_node
        || logs::belongs_to_log(name)
        || [crash_states::RECORDS, crash_states::START_ALL, calls::HOST].contains(&name)
}

fn is_number(text: &str) -> bool {
    text.parse::<u32>().is_ok()
}
