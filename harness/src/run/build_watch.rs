//! Takes the digests of what a run tests, on a thread of its own.
//!
//! The program that a system file names is often only a script, so the watch also looks at what the processes really run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::run::options::RunOptions;
use crate::run::{images, python_packages};
use cluster::deployment::Deployment;
use cluster::os::program_files::{self, PythonProgram};
use console::exit::Error;
use records::cannot_write;
use records::node::NodeId;
use records::plan::Target;
use records::run::build::{self, Build};
use records::series::campaign;
use std::cmp::Reverse;
use stdx::digest;
use stdx::sync::lock;
use walkdir::WalkDir;

/// Time until the first look at the processes. Each further look waits twice as long.
const FIRST_LOOK: Duration = Duration::from_millis(200);
/// A larger file is data, and no program.
const LARGEST_BYTES: u64 = 1 << 30;
/// Endings of scripts that import others from their directory.
const IMPORTING: [&str; 7] = ["py", "rb", "js", "mjs", "php", "pl", "lua"];
/// Endings of other sources.
const OTHER_SOURCES: [&str; 5] = ["sh", "bash", "sql", "jar", "awk"];
/// A larger file is not searched for the names of programs.
const LARGEST_SCRIPT_BYTES: u64 = 64 << 10;
/// Most entries of a directory and those below it that a search for helpers visits.
const MOST_VISITED: usize = 2000;

/// The content of `build.json`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct BuildFile {
    #[serde(flatten)]
    build: Build,
    /// The digest of each file behind `build.seen`, by its path. A journal would grow too much with these paths.
    files: BTreeMap<String, u32>,
}

/// The watch of one run.
pub(super) struct BuildWatch {
    found: Arc<Mutex<BuildFile>>,
    /// Dropping it ends the thread.
    _running: mpsc::Sender<()>,
}

impl BuildWatch {
    /// Begins before the nodes do. `binary` is the program under test.
    pub(super) fn start(
        options: &RunOptions,
        binary: &Path,
        deployment: &dyn Deployment,
        directory: &Path,
    ) -> BuildWatch {
        let plan = &options.plan;
        let results = std::path::absolute(&options.out).unwrap_or_default();
        let results = results.canonicalize().unwrap_or(results);

        let mut named = BTreeSet::from([binary.to_path_buf()]);
        named.extend(plan.target.upgrade_to.clone());
        named.extend(
            [
                records::SYSTEM,
                records::COMPOSE,
                records::SLO,
                images::FILE,
            ]
            .map(|name| directory.join(name)),
        );
        named.extend(files_of_tests(options, deployment, &results));

        named.extend(mentioned_by(&named));

        // A passed variable, such as a token, differs in each job. Of the others only a few bits count, so that the
        // digest gives no password away.
        let variables = options.variables.pairs().into_iter();
        let variables =
            variables.filter(|(name, value)| std::env::var_os(name).as_ref() != Some(value));
        let of_values = variables.fold(0, |sum, (_, value)| {
            crc32c::crc32c_append(sum, value.as_bytes())
        });
        let build = Build {
            choices: Build::digest_of_choices(plan) ^ (of_values & 0xffff),
            named: digest_of_all(&named),
            ..Build::default()
        };

        let found = Arc::new(Mutex::new(BuildFile {
            build,
            files: BTreeMap::new(),
        }));
        let (running, has_ended) = mpsc::channel();
        let looker = Looker {
            found: Arc::clone(&found),
            done: named.into_iter().chain(std::env::current_exe()).collect(),
            scripts: scripts_of_system(&plan.target),
            added: BTreeSet::new(),
            python_programs: BTreeSet::new(),
            run: directory.canonicalize().unwrap_or(directory.into()),
            results,
            began: SystemTime::now(),
        };
        // Without the thread, the named files still count.
        let _ = std::thread::Builder::new().spawn(move || looker.look_until(&has_ended));

        BuildWatch {
            found,
            _running: running,
        }
    }

    /// Writes the digests into the run's directory. It does not wait for the thread, which a stuck process may hold up.
    pub(super) fn finish(self, directory: &Path) -> Result<(), Error> {
        let path = directory.join(build::FILE);
        records::write_json(&path, &*lock(&self.found)).map_err(|error| cannot_write(&path, &error))
    }
}

/// Returns a library, script or package of the run in `directory` that has changed or vanished since that run.
pub fn changed_file(directory: &Path) -> Option<String> {
    let stored: BuildFile = records::read_json(&directory.join(build::FILE)).ok()?;

    let mut files = stored.files.into_iter();
    let (path, _) = files.find(|(path, earlier)| digest(path.as_ref()) != Some(*earlier))?;
    Some(path)
}

/// Returns a digest of the program under test, its system file, and the files that these name.
pub(super) fn digest_of_program(target: &Target) -> u32 {
    let installed = || databases::named(&target.system).ok()?.executable().path;

    let mut named = BTreeSet::from_iter(target.binary.clone().or_else(installed));
    if let Some(file) = databases::file::path_in(&target.system).map(PathBuf::from) {
        // The program may be only an interpreter. Its script may import others from its directory.
        for script in code_named_in(&file) {
            named.extend(importable_by(&script));
            named.insert(script);
        }
        named.insert(file);
    }
    for file in databases::file::files_of_crash_command(&target.system) {
        named.extend(importable_by(&file));
        named.insert(file);
    }
    named.extend(mentioned_by(&named));
    digest_of_all(&named)
}

/// Returns the scripts in interpreted languages that the system file of a target, or the command `ordeal crash`, names.
fn scripts_of_system(target: &Target) -> BTreeSet<PathBuf> {
    let file = databases::file::path_in(&target.system);
    let mut scripts = file.map(code_named_in).unwrap_or_default();
    scripts.extend(databases::file::files_of_crash_command(&target.system));

    scripts.retain(|script| imports_others(script));
    scripts
}

/// Returns the user's commands with the helpers beside them, and the programs of the user's checks.
fn files_of_tests(
    options: &RunOptions,
    deployment: &dyn Deployment,
    results: &Path,
) -> BTreeSet<PathBuf> {
    let Some(suite) = deployment.protocols().suite else {
        return BTreeSet::new();
    };

    let commands = suite
        .templates()
        .iter()
        .flat_map(|template| &template.commands);
    let on_host = commands.filter(|command| command.is_file_of_user());
    let directories = BTreeSet::from_iter(on_host.filter_map(|command| command.path.parent()));
    let mut files = BTreeSet::from_iter(
        directories
            .into_iter()
            .flat_map(|directory| files_below(directory, results))
            .filter(|file| is_code(file)),
    );
    files.extend(databases::file::files_of_crash_command(
        &options.plan.target.system,
    ));

    for (check, _) in options
        .plan
        .contract
        .checks
        .iter()
        .filter_map(|name| suite.check(name, NodeId(1)))
    {
        let words = [check.get_program()].into_iter().chain(check.get_args());
        let directory = check.get_current_dir().unwrap_or(Path::new(""));
        let paths = words.map(|word| directory.join(word));
        files.extend(paths.filter(|path| !path.starts_with(results) && is_code(path)));
    }
    files
}

/// Returns false for logs and data, which a test may write beside its scripts.
pub fn is_code(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default();
    let is_source = imports_others(path) || OTHER_SOURCES.iter().any(|known| ending == *known);

    fs::metadata(path).is_ok_and(|file| file.is_file() && (is_source || file.mode() & 0o111 != 0))
}

/// Returns the programs and scripts that these scripts name. A look at the processes would miss a short one.
pub fn mentioned_by(files: &BTreeSet<PathBuf>) -> BTreeSet<PathBuf> {
    let is_small =
        |path: &&PathBuf| fs::metadata(path).is_ok_and(|file| file.len() <= LARGEST_SCRIPT_BYTES);

    let scripts = files.iter().filter(|path| is_code(path)).filter(is_small);
    scripts.flat_map(|script| code_named_in(script)).collect()
}

/// Returns the programs and scripts whose paths stand in a text file.
fn code_named_in(file: &Path) -> BTreeSet<PathBuf> {
    let text = text_file::read(file).unwrap_or_default();
    let directory = file.parent().unwrap_or(file);
    let ends_path = |letter: char| !letter.is_alphanumeric() && !"/._-+".contains(letter);

    // `$(dirname "$0")/helper` leaves a path that only looks absolute.
    let words = text
        .split(ends_path)
        .filter(|word| word.contains(['/', '.']));
    let paths = words.flat_map(|word| {
        [
            directory.join(word),
            directory.join(word.trim_start_matches('/')),
        ]
    });
    paths
        .filter(|path| is_code(path))
        .filter_map(|path| path.canonicalize().ok())
        .collect()
}

fn imports_others(script: &Path) -> bool {
    let ending = script.extension().unwrap_or_default();
    IMPORTING.iter().any(|importing| ending == *importing)
}

/// Returns the scripts of the same language beside a script.
fn importable_by(script: &Path) -> Vec<PathBuf> {
    let ending = script.extension().unwrap_or_default();
    if !imports_others(script) {
        return Vec::new();
    }

    let beside = fs::read_dir(script.with_file_name(""))
        .into_iter()
        .flatten()
        .flatten();
    let paths = beside.map(|entry| entry.path());
    paths
        .filter(|path| path.extension() == Some(ending))
        .collect()
}

struct Looker {
    found: Arc<Mutex<BuildFile>>,
    /// Paths that need no further look.
    done: BTreeSet<PathBuf>,
    /// The scripts that the system file names. A process that has left its directory no longer shows where its script is.
    scripts: BTreeSet<PathBuf>,
    /// Real paths of the files that count already. A file that counted twice would cancel its own digest.
    added: BTreeSet<PathBuf>,
    /// Programs whose packages need no further look.
    python_programs: BTreeSet<PythonProgram>,
    run: PathBuf,
    /// Directory of all runs.
    results: PathBuf,
    began: SystemTime,
}

impl Looker {
    fn look_until(mut self, has_ended: &mpsc::Receiver<()>) {
        for script in self.scripts.clone() {
            self.add(&script);
        }

        let mut pause = FIRST_LOOK;
        while has_ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            pause *= 2;

            // The run's own files are data, and a look at a stalled disk would not return.
            for path in program_files::below_this_process() {
                if !path.starts_with(&self.run) && self.done.insert(path.clone()) {
                    self.add(&path);
                }
            }

            for program in program_files::python_programs() {
                if self.python_programs.insert(program.clone()) {
                    self.add_packages(&program);
                }
            }
        }
    }

    fn add_packages(&self, program: &PythonProgram) {
        let mut scripts = Vec::new();
        for script in &program.scripts {
            if !script.starts_with(&self.run) && script.exists() {
                scripts.extend(importable_by(script));
                continue;
            }

            // The process has left the directory in which its relative path was right.
            let named = self.scripts.iter();
            let namesakes = named.filter(|named| named.file_name() == script.file_name());
            scripts.extend(namesakes.flat_map(|named| importable_by(named)));
        }

        let mut search_path = program.search_path.clone();
        search_path.retain(|place| !place.starts_with(&self.run));

        // Two programs may import packages of one name from different places, so each program has its own entries.
        let importer = program.name();
        for (name, sources) in
            python_packages::imported_by(&scripts, &program.modules, &search_path)
        {
            let digest = self.note_files(&sources);
            lock(&self.found)
                .build
                .seen
                .insert(format!("{importer} imports {name}"), digest);
        }
    }

    fn add(&mut self, path: &Path) -> Option<()> {
        // A file that the run has written is no part of the build.
        let metadata = fs::metadata(path).ok()?;
        if !metadata.is_file() || metadata.modified().ok()? > self.began {
            return None;
        }

        if !self.added.insert(path.canonicalize().ok()?) {
            return None;
        }

        let ending = path.extension().unwrap_or_default();
        let mut files = BTreeSet::from([path.to_path_buf()]);
        if imports_others(path) {
            let beside = files_below(path.parent()?, &self.results).into_iter();
            files.extend(beside.filter(|file| file.extension() == Some(ending)));
        }

        let digest = self.note_files(&files);

        // A new release of a library often has its version in its name.
        let name = path
            .file_name()?
            .to_string_lossy()
            .replace(|letter: char| letter.is_ascii_digit(), "");
        *lock(&self.found).build.seen.entry(name).or_default() ^= digest;
        Some(())
    }

    /// Notes the digest of each of these files, and returns the same sum as [`digest_of_all`].
    fn note_files<'a>(&self, paths: impl IntoIterator<Item = &'a PathBuf>) -> u32 {
        let mut sum: u32 = 0;
        for path in paths {
            if let Some(digest) = digest(path) {
                sum = sum.wrapping_add(digest);
                lock(&self.found)
                    .files
                    .insert(path.display().to_string(), digest);
            }
        }
        sum
    }
}

/// Returns the files in a directory and below it, without hidden ones, caches and results.
fn files_below(directory: &Path, results: &Path) -> Vec<PathBuf> {
    // Files come before directories, and so are visited before the limit.
    let walk = WalkDir::new(directory)
        .follow_links(true)
        .sort_by_key(|entry| (entry.file_type().is_dir(), Reverse(entry.path().to_owned())));
    let sources = walk.into_iter().filter_entry(|entry| {
        let name = entry.file_name();
        entry.depth() == 0
            || !name.as_bytes().starts_with(b".")
                && name != "__pycache__"
                && entry.path() != results
                && !is_result(entry.path())
    });

    let visited = sources.take(MOST_VISITED).flatten();
    visited
        .filter(|entry| !entry.file_type().is_dir())
        .map(|entry| entry.into_path())
        .collect()
}

/// Returns true for the directory of a run, a finding or a campaign. Each may have copies of the user's scripts.
fn is_result(directory: &Path) -> bool {
    let has = |name: &str| directory.join(name).exists();
    has(records::PLAN) && has(records::SYSTEM) || has(campaign::FINDING) || has(campaign::JOURNAL)
}

/// Returns a digest of the contents, which depends neither on the paths nor on their order.
fn digest_of_all<'a>(paths: impl IntoIterator<Item = &'a PathBuf>) -> u32 {
    let digests = paths.into_iter().filter_map(|path| digest(path));
    digests.fold(0, u32::wrapping_add)
}

fn digest(path: &Path) -> Option<u32> {
    let metadata = fs::metadata(path).ok()?;
    if !metadata.is_file() || metadata.len() > LARGEST_BYTES {
        return None;
    }

    digest::with_file(0, path)
}

#[test]
fn the_copies_in_other_results_are_no_part_of_a_build() {
    let root = tempfile::tempdir().unwrap();
    let own = ["lib/helper.py", "lib/plan.json", "store.py"];
    let results = [
        "old/run/plan.json",
        "old/run/system.toml",
        "old/run/scripts/store.py",
        "shrunk/finding.json",
        "shrunk/proof/store.py",
    ];
    for name in own.iter().chain(&results) {
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
    }

    let mut found = files_below(root.path(), &root.path().join("results"));
    found.sort();
    assert_eq!(found, own.map(|name| root.path().join(name)));
}

#[test]
fn only_the_scripts_that_a_system_file_may_run_are_part_of_its_program() {
    let root = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(root.path().join(name), text).unwrap();
    write(
        "db.toml",
        "format = 1\nnode.command = ['python3', 'store.py']",
    );
    write("store.py", "import log");

    let mut target = verdict::fixture::valid().plan.target;
    target.system = root.path().join("db.toml").to_string_lossy().into();
    target.binary = Some("/bin/sh".into());
    let first = digest_of_program(&target);

    write("notes.sh", "echo");
    assert_eq!(digest_of_program(&target), first);

    write("log.py", "SYNCS = True");
    assert_ne!(digest_of_program(&target), first);
}

#[test]
fn a_library_that_was_rebuilt_or_removed_has_changed() {
    let run = tempfile::tempdir().unwrap();
    let library = run.path().join("libstore.so");
    let name = library.display().to_string();
    fs::write(&library, "no fsync").unwrap();

    let stored = BuildFile {
        files: [(name.clone(), digest(&library).unwrap())].into(),
        ..BuildFile::default()
    };
    records::write_json(&run.path().join(build::FILE), &stored).unwrap();
    assert_eq!(changed_file(run.path()), None);

    fs::write(&library, "fsync").unwrap();
    assert_eq!(changed_file(run.path()), Some(name.clone()));

    fs::remove_file(&library).unwrap();
    assert_eq!(changed_file(run.path()), Some(name));
}
