//! Finds the files that the descendants of this process run: programs, libraries, scripts and jars.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Most processes that one search looks at.
const MOST_PROCESSES: usize = 1000;

/// Returns their paths. Some may be no files, because each argument of a process counts. It opens none of them.
///
/// Processes in containers are left out, because their paths belong to an image.
pub fn below_this_process() -> BTreeSet<PathBuf> {
    let harness = std::env::current_exe().ok();
    let mut files = BTreeSet::new();
    for process in descendants() {
        files.extend(mapped_code(&process));
        // A fork of the harness has the harness's arguments, such as the file of `--junit`.
        if fs::read_link(process.join("exe")).ok() != harness {
            files.extend(arguments(&process));
        }
        files.extend(open_jars(&process));
    }
    files
}

/// What a Python interpreter runs, and where it finds installed packages.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PythonProgram {
    /// The scripts among its arguments.
    pub scripts: Vec<PathBuf>,
    /// The module after `-m`, if it has one.
    pub modules: Vec<String>,
    /// Directories of packages, in the order of the search. Some may not exist.
    pub search_path: Vec<PathBuf>,
}

impl PythonProgram {
    /// Returns a name that is the same on each machine.
    pub fn name(&self) -> String {
        let scripts = self
            .scripts
            .iter()
            .filter_map(|script| script.file_name()?.to_str());
        let mut names = self.modules.iter().map(String::as_str).chain(scripts);
        names.next().unwrap_or_default().into()
    }
}

/// Returns the Python programs among the same processes.
pub fn python_programs() -> Vec<PythonProgram> {
    let processes = descendants();
    processes
        .iter()
        .filter_map(|process| python_program(process))
        .collect()
}

fn python_program(process: &Path) -> Option<PythonProgram> {
    let interpreter = fs::read_link(process.join("exe")).ok()?;
    let python = interpreter
        .file_name()?
        .to_str()
        .filter(|name| name.starts_with("python"))?;
    let directory = fs::read_link(process.join("cwd")).ok()?;
    let words = strings_in(&process.join("cmdline"));

    let mut search_path = Vec::new();
    for variable in strings_in(&process.join("environ")) {
        if let Some(places) = variable.strip_prefix("PYTHONPATH=") {
            search_path.extend(places.split(':').map(|place| directory.join(place)));
        }
    }

    // The interpreter of a virtual environment is only a link, so the command line alone names that environment.
    for program in [directory.join(words.first()?), interpreter.clone()] {
        let prefix = program.ancestors().nth(2).unwrap_or(&program);
        search_path.extend([
            prefix.join(format!("lib/{python}/site-packages")),
            prefix.join(format!("local/lib/{python}/dist-packages")),
            prefix.join("lib/python3/dist-packages"),
        ]);
    }

    let mut scripts = arguments(process);
    scripts.retain(|argument| argument.extension() == Some("py".as_ref()));
    let modules = words.windows(2).filter(|pair| pair[0] == "-m");
    Some(PythonProgram {
        scripts,
        modules: modules.map(|pair| pair[1].clone()).take(1).collect(),
        search_path,
    })
}

/// Reads a file of strings that each end with a zero byte.
fn strings_in(file: &Path) -> Vec<String> {
    let bytes = fs::read(file).unwrap_or_default();
    String::from_utf8_lossy(&bytes)
        .split('\0')
        .map(String::from)
        .collect()
}

/// Returns the directories in `/proc` of the descendants that share this process's root.
fn descendants() -> Vec<PathBuf> {
    let own = Path::new("/proc/self");
    let root = |process: &Path| {
        fs::metadata(process.join("root"))
            .ok()
            .map(|root| (root.dev(), root.ino()))
    };

    let mut found = Vec::new();
    let mut waiting = children(own);
    for _ in 0..MOST_PROCESSES {
        let Some(process) = waiting.pop() else {
            break;
        };
        waiting.extend(children(&process));

        if root(&process) == root(own) {
            found.push(process);
        }
    }
    found
}

fn entries(directory: PathBuf) -> impl Iterator<Item = PathBuf> {
    let all = fs::read_dir(directory).into_iter().flatten().flatten();
    all.map(|entry| entry.path())
}

fn children(process: &Path) -> Vec<PathBuf> {
    let mut children = Vec::new();
    for thread in entries(process.join("task")) {
        let numbers = fs::read_to_string(thread.join("children")).unwrap_or_default();
        children.extend(
            numbers
                .split_whitespace()
                .map(|pid| Path::new("/proc").join(pid)),
        );
    }
    children
}

fn mapped_code(process: &Path) -> Vec<PathBuf> {
    let maps = fs::read_to_string(process.join("maps")).unwrap_or_default();
    let is_code = |line: &&str| {
        line.split(' ')
            .nth(1)
            .is_some_and(|rights| rights.contains('x'))
    };

    let code = maps.lines().filter(is_code);
    code.filter_map(|line| Some(line[line.find('/')?..].into()))
        .collect()
}

/// An interpreter has its script among its arguments.
fn arguments(process: &Path) -> Vec<PathBuf> {
    let line = fs::read(process.join("cmdline")).unwrap_or_default();
    let directory = fs::read_link(process.join("cwd")).unwrap_or_default();

    let words = line.split(|byte| *byte == 0).skip(1);
    words
        .map(|word| directory.join(OsStr::from_bytes(word)))
        .collect()
}

fn open_jars(process: &Path) -> impl Iterator<Item = PathBuf> {
    let open = entries(process.join("fd")).filter_map(|link| fs::read_link(link).ok());
    open.filter(|file| file.extension() == Some("jar".as_ref()))
}
