//! Journal of series of runs: which runs have begun, and how they ended. A later process reads it and
//! continues the last series where the earlier process stopped.

pub mod broken_off;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::format::refuse_newer;
use crate::{
    Format, cannot_write, check_writable, migrate, missing, missing_folders, remove_empty,
};
use console::exit::{self, Error};

/// Largest journal that is read.
const LARGEST_BYTES: u64 = 2 << 30;

/// Open journal. Its file is locked, so no second process can continue the series.
///
/// One file can hold several series, one after the other. Only the last one can continue.
pub struct Journal<T> {
    path: PathBuf,
    /// Folders that were created for the file, the innermost first.
    made: Vec<PathBuf>,
    /// `Flock` unlocks when it is dropped. Closing is not enough: a child shares the lock from `fork` until `exec`.
    file: Flock<File>,
    /// The current series.
    current: Recorded<T>,
    /// The series before it, the oldest first.
    earlier: Vec<Recorded<T>>,
}

/// A series of runs in a journal.
#[derive(Clone, Debug)]
pub struct Recorded<T> {
    /// Description of the series. It only continues if this is the same.
    pub series: String,
    /// Random number of the series. It stays the same when the series continues.
    pub seed: u64,
    /// True if the series has come to its end.
    pub finished: bool,
    /// Results of the runs that have ended, by the name of the run.
    pub results: BTreeMap<String, T>,
    /// What a finished series leaves for the next one.
    pub memory: Option<Value>,
    /// Its lines as they were read, so that [`save`] does not change them.
    lines: Option<String>,
    /// Runs that have begun but not ended, by their folder.
    open: BTreeMap<String, String>,
}

/// Line of the file.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line<T> {
    /// A series begins. All other lines up to the next such line belong to it.
    Series { of: String, seed: u64 },
    /// A process with this ID works on the series from here on.
    Process(u32),
    /// A run begins in this folder, which is relative to the folder of the journal.
    Begun { run: String, folder: String },
    /// A run has ended with this result.
    Ended {
        run: String,
        format: Format,
        result: T,
    },
    /// The series leaves this for the next one.
    Memory(Value),
    /// The series has come to its end.
    Finished,
}

/// Returns the path of the journal for a series that has no folder of its own. `out` is the folder
/// of its runs.
pub fn path(out: &Path, series: &str) -> PathBuf {
    let number = crc32c::crc32c(series.as_bytes());
    out.join(format!("unfinished-{number:08x}.jsonl"))
}

impl<T: Serialize + DeserializeOwned> Journal<T> {
    /// Opens the journal at `path`, or creates it. Continues its last series if that has the same
    /// description and was not finished. Otherwise a new series begins.
    ///
    /// Deletes the folders of runs that have begun but not ended, because these runs begin again.
    ///
    /// # Errors
    /// - Exit code 69 if another process works on the series.
    /// - Exit code 65 if the file is damaged.
    /// - Exit code 73 if the file cannot be written, or a folder cannot be deleted.
    pub fn open(path: &Path, series: &str) -> Result<Journal<T>, Error> {
        let unwritable = |error: io::Error| cannot_write(path, &error);
        let folder = std::path::absolute(path.parent().unwrap_or(Path::new(".")));
        let folder = folder.map_err(unwritable)?;
        let made = missing_folders(&folder);
        check_writable(&folder, &made)?;
        fs::create_dir_all(&folder).map_err(|error| cannot_write(&folder, &error))?;
        let mut file = locked(path)?;
        let text = text_of(&file, path)?;
        let (mut earlier, length) = read::<T>(path, &text)?;
        // The last line is incomplete if the machine lost power.
        file.set_len(length as u64).map_err(unwritable)?;
        file.seek(io::SeekFrom::End(0)).map_err(unwritable)?;
        if length > 0 && !text[..length].ends_with('\n') {
            file.write_all(b"\n").map_err(unwritable)?;
        }
        for past in &mut earlier {
            for folder in std::mem::take(&mut past.open).into_keys() {
                broken_off::delete(path, &folder)?;
            }
        }
        let goes_on = |last: &mut Recorded<T>| last.series == series && !last.finished;
        let last = earlier.pop_if(goes_on);
        let begins = last.is_none();
        let mut journal = Journal {
            path: path.to_owned(),
            made,
            file,
            current: last.unwrap_or_else(|| Recorded::new(series.into())),
            earlier,
        };
        if begins {
            journal.append(&journal.current.first_line())?;
        }
        journal.append(&Line::Process(std::process::id()))?;
        Ok(journal)
    }

    /// Begins the same series again, without the results so far.
    ///
    /// # Errors
    /// Exit code 73 if the file cannot be written.
    pub fn begin_anew(&mut self) -> Result<(), Error> {
        let next = Recorded::new(self.current.series.clone());
        self.append(&next.first_line())?;
        self.earlier
            .push(std::mem::replace(&mut self.current, next));
        Ok(())
    }

    /// Returns the current series.
    pub fn current(&self) -> &Recorded<T> {
        &self.current
    }

    /// Returns the series before the current one, the oldest first.
    pub fn earlier(&self) -> &[Recorded<T>] {
        &self.earlier
    }

    /// Returns the result of a run. `None` if it has not ended.
    pub fn result(&self, run: &str) -> Option<&T> {
        self.current.results.get(run)
    }

    /// Returns all results, by the name of the run.
    pub fn results(&self) -> &BTreeMap<String, T> {
        &self.current.results
    }

    /// Notes that a run begins. `folder` is the run's folder, below that of the journal.
    ///
    /// # Errors
    /// Exit code 73 if the note cannot be written.
    pub fn begin(&mut self, run: &str, folder: &Path) -> Result<(), Error> {
        let base = self.path.parent().unwrap_or(Path::new("."));
        let base = base.canonicalize().unwrap_or_else(|_| base.to_owned());
        let folder = folder.strip_prefix(&base).unwrap_or(folder);
        self.append(&Line::Begun {
            run: run.into(),
            folder: folder.to_string_lossy().into_owned(),
        })
    }

    /// Notes the result of a run. After that the run never begins again.
    ///
    /// # Errors
    /// Exit code 73 if the result cannot be written.
    pub fn end(&mut self, run: &str, result: T) -> Result<(), Error> {
        let line = Line::Ended {
            run: run.into(),
            format: Format,
            result,
        };
        self.append(&line)?;
        self.current.add(line);
        Ok(())
    }

    /// Deletes the journal, so that the same series can begin anew. Also deletes the folders that were
    /// created for it, if no run is in them.
    ///
    /// # Errors
    /// Exit code 73 if the file cannot be deleted.
    pub fn delete(self) -> Result<(), Error> {
        fs::remove_file(&self.path).map_err(|error| cannot_write(&self.path, &error))?;
        remove_empty(&self.made);
        Ok(())
    }

    /// Appends a line and waits until it is on the disk.
    fn append(&mut self, line: &Line<T>) -> Result<(), Error> {
        let write = || -> io::Result<()> {
            let mut text = serde_json::to_vec(line)?;
            text.push(b'\n');
            (&*self.file).write_all(&text)?;
            self.file.sync_data()
        };
        write().map_err(|error| cannot_write(&self.path, &error))
    }
}

impl<T> Recorded<T> {
    /// Returns a series that begins now.
    pub fn new(series: String) -> Recorded<T> {
        Recorded {
            series,
            seed: rand::random(),
            finished: false,
            results: BTreeMap::new(),
            memory: None,
            lines: None,
            open: BTreeMap::new(),
        }
    }

    /// Returns the same series with other content.
    #[must_use]
    pub fn replaced(&self, results: BTreeMap<String, T>, memory: Option<Value>) -> Recorded<T> {
        Recorded {
            seed: self.seed,
            results,
            memory,
            ..Recorded::new(self.series.clone())
        }
    }

    /// Ends the series with what it leaves for the next one. [`save`] makes that durable.
    pub fn finish(&mut self, memory: Value)
    where
        T: Serialize,
    {
        self.add(Line::Memory(memory));
        self.add(Line::Finished);
    }

    /// Takes a new line, after those that were read.
    fn add(&mut self, line: Line<T>)
    where
        T: Serialize,
    {
        if let Some(lines) = &mut self.lines {
            *lines += &format!("{}\n", serde_json::json!(line));
        }
        self.take(line);
    }

    fn first_line(&self) -> Line<T> {
        Line::Series {
            of: self.series.clone(),
            seed: self.seed,
        }
    }

    fn take(&mut self, line: Line<T>) {
        match line {
            Line::Series { .. } | Line::Process(_) => {}
            Line::Begun { run, folder } => {
                self.open.insert(folder, run);
            }
            Line::Ended { run, result, .. } => {
                self.open.retain(|_, other| *other != run);
                self.results.insert(run, result);
            }
            Line::Memory(memory) => self.memory = Some(memory),
            Line::Finished => self.finished = true,
        }
    }
}

/// Reads all series of a journal, the oldest first.
///
/// # Errors
/// - Exit code 66 if there is no journal at `path`.
/// - Exit code 69 if a process works on the last series.
/// - Exit code 65 if the file is damaged.
pub fn load<T: DeserializeOwned>(path: &Path) -> Result<Vec<Recorded<T>>, Error> {
    let missing = |error: io::Error| missing(path, &error);
    let file = File::open(path).map_err(missing)?;

    let text = match Flock::lock(file, FlockArg::LockSharedNonblock) {
        Ok(file) => text_of(&file, path)?,
        Err((_, Errno::EWOULDBLOCK)) => return Err(in_use(path, "wait for its end")),
        // No process can work on a journal that cannot be locked.
        Err((file, _)) => text_of(&file, path)?,
    };
    Ok(read(path, &text)?.0)
}

/// Writes a journal of series that have come to their ends.
///
/// # Errors
/// Exit code 73 if the file cannot be written.
pub fn save<T: Serialize + Clone>(path: &Path, all: &[Recorded<T>]) -> Result<(), Error> {
    let mut text = Vec::new();
    for past in all {
        if let Some(lines) = &past.lines {
            text.extend_from_slice(lines.as_bytes());
            continue;
        }

        let ended = past.results.iter().map(|(run, result)| Line::Ended {
            run: run.clone(),
            format: Format,
            result: result.clone(),
        });
        let first = std::iter::once(past.first_line());
        let memory = past.memory.clone().map(Line::Memory);
        for line in first.chain(ended).chain(memory).chain([Line::Finished]) {
            let written = serde_json::to_writer(&mut text, &line);
            written.map_err(|error| cannot_write(path, &error.into()))?;
            text.push(b'\n');
        }
    }

    // The new file replaces the only copy, so it must be on the disk first.
    let replace = || -> io::Result<()> {
        let mut file = stdx::files::beside(path)?;
        file.write_all(&text)?;
        file.as_file().sync_data()?;
        file.persist(path)?;
        Ok(())
    };
    replace().map_err(|error| cannot_write(path, &error))
}

fn damaged(place: impl Display, problem: impl Display) -> Error {
    Error::new(
        exit::DAMAGED,
        format!(
            "{place}: the journal is damaged ({problem}): restore it, or delete the file to begin anew"
        ),
    )
}

/// Reads the file, apart from a character that a power loss has torn.
fn text_of(mut file: &File, path: &Path) -> Result<String, Error> {
    if file
        .metadata()
        .is_ok_and(|metadata| metadata.len() > LARGEST_BYTES)
    {
        return Err(damaged(path.display(), "a journal has at most 2 GiB"));
    }

    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)
        .map_err(|error| missing(path, &error))?;
    match std::str::from_utf8(&bytes) {
        Err(error) if error.error_len().is_some() => {
            Err(damaged(path.display(), "it is not text in UTF-8"))
        }
        _ => Ok(String::from_utf8_lossy(&bytes).into_owned()),
    }
}

/// Opens and locks the file.
fn locked(path: &Path) -> Result<Flock<File>, Error> {
    let unwritable = |error: io::Error| cannot_write(path, &error);
    loop {
        let mut options = File::options();
        let options = options.read(true).write(true).create(true).truncate(false);
        let file = options.open(path).map_err(unwritable)?;
        let file = match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(file) => file,
            Err((_, Errno::EWOULDBLOCK)) => {
                let advice = "wait for its end, or choose another directory with --out";
                return Err(in_use(path, advice));
            }
            Err((_, errno)) => return Err(unwritable(errno.into())),
        };

        // The process that had the lock may have deleted the file in the meantime.
        let own = file.metadata().map_err(unwritable)?.ino();
        if fs::metadata(path).is_ok_and(|facts| facts.ino() == own) {
            return Ok(file);
        }
    }
}

fn in_use(path: &Path, advice: &str) -> Error {
    let text = fs::read_to_string(path).unwrap_or_default();
    let lines = text.lines().rev();
    let mut lines =
        lines.filter_map(|line| serde_json::from_str::<Line<serde::de::IgnoredAny>>(line).ok());
    let process = lines.find_map(|line| match line {
        Line::Process(id) => Some(format!("process {id}")),
        _ => None,
    });
    let process = process.unwrap_or("another process".into());
    let folder = path.parent().unwrap_or(path).display();
    let text = format!("{process} already does runs in {folder}: {advice}");
    Error::new(exit::UNAVAILABLE, text)
}

/// Reads all series from the complete lines. Also returns the length of these lines in bytes.
fn read<T: DeserializeOwned>(path: &Path, text: &str) -> Result<(Vec<Recorded<T>>, usize), Error> {
    let mut all: Vec<Recorded<T>> = Vec::new();
    let mut length = 0;
    let mut is_appended_to = false;
    let directory = path.parent().unwrap_or(Path::new("."));

    for (number, whole) in (1..).zip(text.split_inclusive('\n')) {
        let place = || format!("{}:{number}", path.display());
        let json = whole
            .trim_start_matches('\u{feff}')
            .trim()
            .trim_end_matches('\0');

        let line = match serde_json::from_str::<Value>(json) {
            Err(error)
                if error.is_eof()
                    && !whole.ends_with('\n')
                    && may_be_torn(json, is_appended_to) =>
            {
                break;
            }
            Err(_) if whole.trim().is_empty() => None,
            parsed => {
                let mut line: Value = parsed.map_err(|error| damaged(place(), error))?;
                let format = line["ended"]["format"].as_u64();
                refuse_newer(
                    path,
                    format.or(line["memory"]["format"].as_u64()),
                    Format::NUMBER,
                )?;
                migrate::journal_line(&mut line, directory)
                    .map_err(|error| damaged(place(), error))?;
                Some(Line::<T>::deserialize(line).map_err(|error| damaged(place(), error))?)
            }
        };
        length += whole.len();
        let Some(line) = line else { continue };

        match line {
            Line::Process(_) | Line::Begun { .. } => is_appended_to = true,
            Line::Series { .. } | Line::Finished => is_appended_to = false,
            _ => {}
        }

        if let Line::Series { of, seed } = &line {
            all.push(Recorded {
                seed: *seed,
                ..Recorded::new(of.clone())
            });
        }
        let series = all
            .last_mut()
            .ok_or_else(|| damaged(place(), "no series begins before this line"))?;
        series.lines.get_or_insert_default().extend([json, "\n"]);
        series.take(line);
    }
    Ok((all, length))
}

/// Returns true if a power loss can have cut this last line. [`save`] writes whole files, so a cut in its lines is damage.
fn may_be_torn(line: &str, is_appended_to: bool) -> bool {
    let begins_work = [r#"{"series""#, r#"{"process""#, r#"{"begun""#]
        .iter()
        .any(|start| line.starts_with(start) || start.starts_with(line));
    begins_work || is_appended_to && !line.starts_with(r#"{"m"#)
}

/// Returns the path of the log that a run writes until it has a folder.
pub fn log(folder: &Path) -> PathBuf {
    let mut name = folder.as_os_str().to_owned();
    name.push(".log");
    name.into()
}
