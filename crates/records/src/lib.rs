//! The type, writer and reader of each stored file. Each run has a directory with only plain files, which the harness writes during the run.
//!
//! | module | the files that its types describe |
//! |---|---|
//! | `plan` | `plan.json`: target, contract and stimulus, with the layout of services and the promises |
//! | `run` | the files that a run writes as it goes: history, injections, observations, logs, `ending.json`, backups and crash states. `load` reads them. `run/cores` also computes when a core must serve, because the nemesis needs that as much as the checks |
//! | `result` | `verdict.json` and `accounts.json`: failures, excuses, obligations and accounts |
//! | `series` | journals with a `Record` for each run, and the files of campaigns and of `recall`. A journal stores the result of `Record::verdict`, so that function and its table `Class::verdict` are in this crate |
//! | `migrate` | all files of format 1, and the parameters of recorded faults. It converts them in memory, when they are loaded |
//! | `own_files` | none of its own: it recognizes Ordeal's files, so add the name of each new file of a run there |
//! | `faults`, `built_in`, `node` | none: the facts about each fault and about the built-in store, and the IDs of nodes |
//!
//! The manual speaks of episodes, replays and experiments. The stored files are finer: a `Survey` is the episode that measures the
//! database, a `Retry` or `Repeat` is a replay, and controls and audits are experiments.
//!
//! In `plan.json`, the durations `time` and `interval` are objects with `secs` and `nanos`.

#![allow(missing_docs, reason = "only the harness uses this crate")]

pub mod built_in;
pub mod faults;
#[doc(hidden)]
pub mod fixture;
mod format;
pub mod migrate;
pub mod node;
pub mod own_files;
pub mod plan;
pub mod result;
pub mod run;
pub mod series;

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::own_files::{Kind, LATEST};
use crate::plan::Plan;
use crate::plan::replication::Replication;
use console::exit::{self, Error};
use console::secrets;
use stdx::sync::lock;

pub use format::Format;

/// Plan of the run, as JSON.
pub const PLAN: &str = "plan.json";
/// Operations of the clients as they saw them, one event a line.
pub const HISTORY: &str = "history.jsonl";
/// Injected faults. Each has two lines: one from before the injection, one from after the heal.
pub const INJECTIONS: &str = "injuries.jsonl";
/// Observations of the harness: the nodes, and its own machine.
pub const OBSERVATIONS: &str = "observations.jsonl";
/// Messages between nodes as the proxies saw them. Each line has a batch.
pub const MESSAGES: &str = "messages.jsonl";
/// Assertions of commands and servers. Missing in runs of built-in databases.
pub const ASSERTIONS: &str = "assertions.jsonl";
/// Directory with the files that the SDKs for assertions use.
pub const SDK: &str = "sdk";
/// Results of all checks, and the exit code.
pub const VERDICT: &str = "verdict.json";
/// The account of each failure. Missing if the run has none.
pub const ACCOUNTS: &str = "accounts.json";
/// Report for people.
pub const REPORT: &str = "report.html";
/// Folder of the plots, which are SVG files.
pub const PLOTS: &str = "plots";
/// Limits on the service that clients get (`--slo`). Missing if the run has none.
pub const SLO: &str = "slo.json";
/// End of the main phase, and the state of the cluster after it.
pub const ENDING: &str = "ending.json";
/// File with the results of the restores of backups.
pub const BACKUPS: &str = "backups.json";
/// The crash states, and what became of their copies.
pub const CRASH_STATES: &str = "crash-states.json";
/// Copy of the system file, if the run has one.
pub const SYSTEM: &str = "system.toml";
/// Copy of the Compose file.
pub const COMPOSE: &str = "compose.yaml";
/// Debug log of a run with `-v`.
pub const DEBUG_LOG: &str = "debug.log";

/// Longest list of faults in a folder's name. A longer list is replaced by the number of faults.
const MOST_NAMES: usize = 5;

/// Name prefixes of hidden folders: `STARTING` for a run that has no name yet, `TRIAL` for a test
/// whether the harness may write.
const STARTING: &str = ".starting-";
const TRIAL: &str = ".trial-";
/// Age at which a hidden folder counts as left over. No build takes this long, so its run was
/// killed.
const ABANDONED: Duration = Duration::from_secs(24 * 3600);

/// Folder of a run that has not begun yet. Dropping this value deletes the folder, unless [`begin`]
/// was called.
pub struct Fresh {
    /// Parent folders that were created for the run, the innermost first.
    made: Vec<PathBuf>,
    folder: PathBuf,
}

impl Fresh {
    /// Chooses the name of a hidden folder in `out`, for files that the run needs before it has a
    /// name. Creates nothing.
    ///
    /// # Errors
    /// Exit code 73 if `out` cannot be written to, or if its disk is almost full.
    pub fn new(out: &Path) -> Result<Fresh, Error> {
        let out = std::path::absolute(out).map_err(|error| no_results(out, &error))?;
        let made = missing_folders(&out);
        check_writable(&out, &made)?;
        Kind::Latest.check(&out.join(LATEST), "--out")?;
        delete_abandoned(&out);
        let folder = out.join(format!("{STARTING}{:08x}", rand::random::<u32>()));
        Ok(Fresh { made, folder })
    }

    /// Takes over a folder that already has its name. The caller of [`Fresh::name`] reserved it for
    /// a run in another process.
    pub fn reserved(folder: &Path) -> Fresh {
        Fresh {
            made: Vec::new(),
            folder: folder.to_owned(),
        }
    }

    /// Returns the current path of the folder.
    pub fn path(&self) -> &Path {
        &self.folder
    }

    /// Renames the folder to `out/<utc>-<system>-<workload>-<nemesis>-<seed>`. The name also
    /// contains the replication mode, unless that is `majority`.
    ///
    /// Returns a function that translates paths in the old folder into paths in the new one.
    ///
    /// # Errors
    /// Exit code 73 if the folder cannot be created or renamed.
    pub fn name(
        &mut self,
        plan: &Plan,
        utc: &str,
    ) -> Result<impl Fn(PathBuf) -> PathBuf + use<>, Error> {
        let before = self.folder.clone();
        let out = before.parent().unwrap_or(Path::new("/")).to_path_buf();
        let name = folder_name(plan, utc);
        let mut rename = || -> io::Result<PathBuf> {
            make_folder(&before)?;
            let out = out.canonicalize()?;
            // If two runs begin in the same second, each gets a folder of its own.
            let mut folder = out.join(&name);
            let mut copies = 1;
            while let Err(error) = fs::create_dir(&folder) {
                if error.kind() != io::ErrorKind::AlreadyExists || copies > 1000 {
                    return Err(error);
                }
                copies += 1;
                folder = out.join(format!("{name}-{copies}"));
            }
            fs::rename(&before, &folder)?;
            self.folder.clone_from(&folder);
            fs::create_dir(folder.join("nodes"))?;
            Ok(folder)
        };
        let after = rename().map_err(|error| no_results(&out, &error))?;
        Ok(move |path: PathBuf| match path.strip_prefix(&before) {
            Ok(inside) => after.join(inside),
            Err(_) => path,
        })
    }
}

impl Drop for Fresh {
    fn drop(&mut self) {
        if has_begun(&self.folder) {
            return;
        }
        // An error is ignored. The leftover folder has no plan, so no command takes it for a run.
        let _ = fs::remove_dir_all(&self.folder);
        remove_empty(&self.made);
    }
}

/// Returns true if the run in `folder` has begun. A run begins when the harness writes its plan.
pub fn has_begun(folder: &Path) -> bool {
    folder.join(PLAN).is_file()
}

/// Writes the plan into the run's folder and points the link `latest` to the folder. From then on
/// the folder is kept, whatever happens.
///
/// # Errors
/// Exit code 73 if the plan or the link cannot be written.
pub fn begin(folder: &Path, plan: &Plan) -> Result<(), Error> {
    let out = folder.parent().unwrap_or(folder);
    let written = write_json(&folder.join(PLAN), plan).and_then(|()| make_latest(folder));
    written.map_err(|error| no_results(out, &error))
}

/// Lets the link `latest` beside a run's folder point to that folder, unless the user has since created a file of that name.
///
/// # Errors
/// The link cannot be written.
pub fn make_latest(folder: &Path) -> io::Result<()> {
    let latest = folder.with_file_name(LATEST);
    if !Kind::Latest.may_replace(&latest) {
        return Ok(());
    }

    let name = folder.file_name().unwrap_or_default();
    let mut link = OsString::from(".latest-");
    link.push(name);
    let fresh = folder.with_file_name(link);
    symlink(name, &fresh)?;
    fs::rename(&fresh, latest)
}

fn folder_name(plan: &Plan, utc: &str) -> String {
    let nemesis = if plan.stimulus.nemesis.is_empty() {
        "none".into()
    } else if plan.stimulus.nemesis.len() > MOST_NAMES {
        format!("{}-faults", plan.stimulus.nemesis.len())
    } else {
        plan.stimulus.nemesis.join("+")
    };
    let mode = match plan.target.replication {
        Replication::Majority => String::new(),
        other => format!("-{other}"),
    };
    format!(
        "{utc}-{}-{}-{nemesis}{mode}-{}",
        short_name(&plan.target.system),
        plan.stimulus.workload,
        plan.stimulus.seed
    )
}

/// Returns the name of a system for the name of a folder. That of a system file is its file name,
/// without the ending and without characters that shells treat in a special way.
pub fn short_name(system: &str) -> String {
    let command = plan::CrashCommand::of_system(system);
    let system = command
        .as_ref()
        .map_or(system, plan::CrashCommand::program_name);

    // A variant follows the ending.
    let system = system.replace(".toml:", "-");
    let stem = Path::new(&system).file_stem().unwrap_or_default();
    let plain = |letter: char| match letter {
        '-' | '_' => letter,
        _ if letter.is_alphanumeric() => letter,
        _ => '-',
    };
    stem.to_string_lossy().chars().take(40).map(plain).collect()
}

/// Returns `folder` and its parents, as far as they do not exist. The innermost comes first.
fn missing_folders(folder: &Path) -> Vec<PathBuf> {
    let above = folder.ancestors().take_while(|above| !above.exists());
    above.map(Path::to_path_buf).collect()
}

/// Removes the folders that are empty. The others contain something by now, such as another run.
fn remove_empty(folders: &[PathBuf]) {
    for folder in folders {
        let _ = fs::remove_dir(folder);
    }
}

/// Checks that results can be written, before the harness builds anything for the run. Leaves no
/// files behind.
fn check_writable(out: &Path, made: &[PathBuf]) -> Result<(), Error> {
    let trial = out.join(format!("{TRIAL}{:08x}", rand::random::<u32>()));
    let tried = make_folder(&trial)
        .map_err(|error| no_results(out, &error))
        .and_then(|()| check_space(out));
    let _ = fs::remove_dir(&trial);
    remove_empty(made);
    tried
}

/// Deletes hidden folders in `out` that killed runs left behind before they began.
fn delete_abandoned(out: &Path) {
    for entry in fs::read_dir(out).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let changed = entry.metadata().and_then(|facts| facts.modified());
        let age = changed.ok().and_then(|changed| changed.elapsed().ok());
        let is_old = age.is_some_and(|age| age > ABANDONED);
        let number = name.strip_prefix(STARTING).or(name.strip_prefix(TRIAL));
        let is_own = number
            .is_some_and(|number| number.len() == 8 && u32::from_str_radix(number, 16).is_ok());
        if is_old && is_own {
            // An error is ignored, because a leftover folder does no damage.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Creates a folder and its parents. Tries twice, because another run that was refused may delete a
/// parent in between.
fn make_folder(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder).or_else(|_| fs::create_dir_all(folder))
}

fn no_results(out: &Path, error: &io::Error) -> Error {
    let text = format!(
        "cannot write results to {}: {error}; choose another directory with --out",
        out.display()
    );
    Error::new(exit::CANNOT_WRITE, text)
}

/// Free disk space in bytes that a run needs: for programs, a few log segments of each node, and
/// some minutes of history.
const LEAST_SPACE: u64 = 64 << 20;

/// Refuses a run if the disk is almost full. The nodes' data is on the same disk.
fn check_space(folder: &Path) -> Result<(), Error> {
    let facts = nix::sys::statvfs::statvfs(folder)
        .map_err(|error| cannot_write(folder, &io::Error::from(error)))?;
    let free = facts.blocks_available() as u64 * facts.fragment_size() as u64;
    if free >= LEAST_SPACE {
        return Ok(());
    }
    let message = format!(
        "only {} MiB are free for results under {}, a run needs {} at least: free space or choose another directory with --out",
        free >> 20,
        folder.display(),
        LEAST_SPACE >> 20
    );
    Err(Error::new(exit::CANNOT_WRITE, message))
}

/// Writes a value as JSON. Readers see either the old file or the complete new one.
pub fn write_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let mut text = serde_json::to_vec_pretty(value)?;
    text.push(b'\n');
    write_whole(path, &text)
}

/// Writes a temporary file and renames it. Readers therefore never see an incomplete file.
///
/// It masks the secrets in the verdict, in the accounts and in all that is for people. Other JSON and TOML is read again, and must be exact.
pub fn write_whole(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let is_data = path
        .extension()
        .is_some_and(|extension| extension == "json" || extension == "toml");
    let bytes = if is_data && !path.ends_with(VERDICT) && !path.ends_with(ACCOUNTS) {
        bytes.into()
    } else {
        secrets::current().masked_file(path, bytes)
    };

    stdx::files::replace(path, &bytes)
}

/// Copies a file of a run to a place from which it may leave the machine, and masks its secrets.
pub fn copy_masked(from: &Path, to: &Path) -> io::Result<()> {
    let content = fs::read(from)?;

    // A plan has only the names of variables, and must stay as it is for a replay.
    if from.ends_with(PLAN) {
        fs::write(to, content)
    } else {
        fs::write(to, secrets::current().masked_file(from, &content))
    }
}

/// Reads a JSON file of a run folder. A file of another format is converted in memory.
///
/// # Errors
/// - Exit code 66 if the file is missing.
/// - Exit code 65 if the file does not have the expected content, or has a newer format.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Error> {
    let read = parse_json(path, text_file::read(path));
    read.map_err(|error| Format::check(path).err().unwrap_or(error))
}

/// Does the same with the result of reading the file's text.
///
/// # Errors
/// As for [`read_json`].
pub fn parse_json<T: DeserializeOwned>(path: &Path, text: io::Result<String>) -> Result<T, Error> {
    let damaged = |error: &dyn std::fmt::Display| {
        Error::new(
            exit::DAMAGED,
            format!("{} is damaged: {error}", path.display()),
        )
    };
    let text = text.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => damaged(&error),
        _ => missing(path, &error),
    })?;
    let text = migrate::file(path, text).map_err(|error| damaged(&error))?;
    serde_json::from_str(&text).map_err(|error| damaged(&error))
}

/// Reads a file of JSON lines. Leaves out an incomplete last line, which a crashed run may have
/// written.
///
/// # Errors
/// - Exit code 66 if the file is missing.
/// - Exit code 65 if a line is damaged. The message contains the line's number.
pub fn read_lines<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>, Error> {
    let mut values = Vec::new();
    each_line(path, |value| values.push(value))?;
    Ok(values)
}

/// Reads a file like [`read_lines`], and passes each value on at once.
///
/// # Errors
/// As [`read_lines`].
pub fn each_line<T: DeserializeOwned>(path: &Path, mut take: impl FnMut(T)) -> Result<(), Error> {
    let file = File::open(path).map_err(|error| missing(path, &error))?;
    let mut reader = BufReader::new(file);
    let mut line = Vec::new();
    for number in 1.. {
        line.clear();
        let read = reader.read_until(b'\n', &mut line);
        if read.map_err(|error| missing(path, &error))? == 0 {
            break;
        }
        let whole = line.ends_with(b"\n");
        if line.iter().all(u8::is_ascii_whitespace) {
            continue;
        }
        match serde_json::from_slice(&line) {
            Ok(value) => take(value),
            Err(_) if !whole => {}
            Err(error) => {
                let message = format!("{}:{number}: {error}", path.display());
                return Err(Error::new(exit::DAMAGED, message));
            }
        }
    }
    Ok(())
}

fn missing(path: &Path, error: &io::Error) -> Error {
    Error::new(
        exit::MISSING,
        format!("cannot read {}: {error}", path.display()),
    )
}

/// File of JSON lines that several threads may append to. Each line is flushed at once.
pub struct Lines {
    path: PathBuf,
    inner: Mutex<Inner>,
}

struct Inner {
    file: BufWriter<File>,
    failed: Option<io::Error>,
}

impl Lines {
    /// Creates the file.
    ///
    /// # Errors
    /// Exit code 73 if the file cannot be created.
    pub fn create(path: PathBuf) -> Result<Lines, Error> {
        let file = File::create(&path).map_err(|error| cannot_write(&path, &error))?;
        Ok(Lines {
            path,
            inner: Mutex::new(Inner {
                file: BufWriter::new(file),
                failed: None,
            }),
        })
    }

    /// Appends a line. After the first error it writes no more lines, because a gap in the file
    /// would be misleading.
    pub fn append(&self, value: &impl Serialize) {
        let mut inner = lock(&self.inner);
        if inner.failed.is_some() {
            return;
        }
        let mut write = || -> io::Result<()> {
            serde_json::to_writer(&mut inner.file, value)?;
            inner.file.write_all(b"\n")?;
            inner.file.flush()
        };
        if let Err(error) = write() {
            inner.failed = Some(error);
        }
    }

    /// Reports the first error of [`Lines::append`].
    ///
    /// # Errors
    /// Exit code 73 if a line could not be written.
    pub fn check(&self) -> Result<(), Error> {
        let inner = lock(&self.inner);
        match &inner.failed {
            Some(error) => Err(cannot_write(&self.path, error)),
            None => Ok(()),
        }
    }
}

/// Returns the failure for a results file that cannot be written.
pub fn cannot_write(path: &Path, error: &io::Error) -> Error {
    // The text does not mention `--out`, because commands that check or draw a run again do not
    // have it.
    let advice = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "free space there",
        _ => "make its directory writable",
    };
    let text = format!("cannot write {}: {error}; {advice}", path.display());
    Error::new(exit::CANNOT_WRITE, text)
}

/// Returns true for a value that a file leaves out.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Vec<u64>, Error> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("numbers.jsonl");
        fs::write(&path, text).unwrap();
        read_lines(&path)
    }

    fn plan() -> Plan {
        crate::fixture::usual_plan()
    }

    #[test]
    fn a_run_that_never_begins_leaves_nothing_and_one_that_does_stays() {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().join("a/results");
        let mut refused = Fresh::new(&out).unwrap();
        assert!(!folder.path().join("a").exists(), "nothing is made yet");
        fs::create_dir_all(refused.path().join("bin")).unwrap();
        drop(refused.name(&plan(), "20261218T060000Z").unwrap());
        assert!(refused.path().join("bin").is_dir());
        drop(refused);
        assert!(!folder.path().join("a").exists());

        let mut first = Fresh::new(&out).unwrap();
        let mut second = Fresh::new(&out).unwrap();
        let binary = first.path().join("bin/node");
        let moved = first.name(&plan(), "20261218T060000Z").unwrap();
        assert_eq!(moved(binary), first.path().join("bin/node"));
        assert_eq!(moved("/usr/bin/etcd".into()), Path::new("/usr/bin/etcd"));
        drop(second.name(&plan(), "20261218T060000Z").unwrap());
        let [kept, gone] = [first.path(), second.path()].map(Path::to_path_buf);
        assert_ne!(kept, gone);
        begin(&kept, &plan()).unwrap();
        drop((first, second));
        assert_eq!(out.join("latest").canonicalize().unwrap(), kept);
        assert!(!gone.exists());
    }

    #[test]
    fn a_torn_last_line_is_left_out() {
        assert_eq!(read("1\n2\n{\"thi").unwrap(), [1, 2]);
        assert_eq!(read("").unwrap(), [] as [u64; 0]);
    }

    #[test]
    fn damage_before_the_last_line_is_refused_with_its_number() {
        assert_eq!(read("1\noops\n").unwrap_err().code, exit::DAMAGED);
        let error = read("1\noops\n3\n").unwrap_err();
        assert_eq!(error.code, exit::DAMAGED);
        assert!(error.message.contains(":2:"), "{error}");
    }

    #[test]
    fn a_missing_file_is_code_66() {
        assert_eq!(
            read_lines::<u64>(Path::new("/nowhere/x")).unwrap_err().code,
            exit::MISSING
        );
    }
}
