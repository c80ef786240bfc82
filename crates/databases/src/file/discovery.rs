//! Finds the templates in a directory of the machine or of an image, and refuses commands that could not start.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use cluster::deployment::suite::{Template, TestCommand};
use records::run::calls::Prefix;
use stdx::word::Word as _;

/// Beginning of the names of files and directories that commands share.
const HELPER: &str = "helper_";
/// Largest number of entries in a directory.
const MOST_ENTRIES: usize = 1000;
/// Length of a `#!` line that the kernel reads.
const HEAD: u64 = 256;

/// Files as the commands of one host see them.
pub trait Files {
    /// Returns the path on this machine of a path on the host.
    fn locate(&self, path: &Path) -> PathBuf;

    /// Returns the names in a directory.
    fn names(&self, directory: &Path) -> std::io::Result<Vec<String>> {
        let entries = fs::read_dir(self.locate(directory))?.take(MOST_ENTRIES + 1);
        entries
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect()
    }
}

/// Files of this machine.
pub struct Machine;

impl Files for Machine {
    fn locate(&self, path: &Path) -> PathBuf {
        path.into()
    }
}

/// Host whose templates are searched.
pub struct Host<'a> {
    /// Its files.
    pub files: &'a dyn Files,
    /// Services that have these files. There are none for the host of the clients.
    pub services: Vec<String>,
}

impl Host<'_> {
    /// Adds the commands in `directory` as one template, or else each directory in it as one. Templates of the same name on
    /// several hosts are one.
    ///
    /// # Errors
    /// A file is no command although it looks like one. The text has its path and a remedy.
    pub fn discover(&self, directory: &Path, templates: &mut Vec<Template>) -> Result<(), String> {
        let entries = self.entries(directory)?;
        let is_directory = |path: &PathBuf| self.files.names(path).is_ok();
        let (mut directories, files): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(is_directory);
        if directories.is_empty()
            || files
                .iter()
                .any(|path| Prefix::of_file(&name(path)).is_some())
        {
            directories = vec![directory.into()];
        }
        for directory in directories {
            let mut commands = Vec::new();
            for path in self.entries(&directory)? {
                if self.is_former_name(&path) {
                    continue;
                }
                let found = self.command(&path);
                commands.extend(found.map_err(|problem| format!("{} {problem}", path.display()))?);
            }
            let name = name(&directory);
            match templates.iter_mut().find(|known| known.name == name) {
                Some(known) => known.commands.extend(commands),
                None if commands.is_empty() => {}
                None => templates.push(Template { name, commands }),
            }
        }
        Ok(())
    }

    /// Returns true for a link from `finally_NAME` to `eventually_NAME` beside it. Only the second name judges crash states, and the
    /// link keeps the first path working. Both names would run the same check twice in a row.
    fn is_former_name(&self, path: &Path) -> bool {
        let name = name(path);
        let Some(rest) = name.strip_prefix(Prefix::Finally.word()) else {
            return false;
        };

        let renamed = format!("{}{rest}", Prefix::Eventually.word());
        fs::read_link(self.files.locate(path)).is_ok_and(|target| target == Path::new(&renamed))
    }

    fn entries(&self, directory: &Path) -> Result<Vec<PathBuf>, String> {
        let shown = directory.display();
        let mut names = (self.files.names(directory))
            .map_err(|error| format!("cannot read {shown}: {error}"))?;
        if names.len() > MOST_ENTRIES {
            return Err(format!(
                "{shown} has more than {MOST_ENTRIES} entries: move data into a directory {HELPER}NAME"
            ));
        }
        let is_litter =
            |name: &str| name.starts_with('.') || name.ends_with('~') || name == "__pycache__";
        names.retain(|name| !name.starts_with(HELPER) && !is_litter(name));
        names.sort();
        Ok(names.iter().map(|name| directory.join(name)).collect())
    }

    /// Returns `None` for a file that is no program, such as a README or a module that commands import.
    fn command(&self, path: &Path) -> Result<Option<TestCommand>, String> {
        let (name, real, mut head) = (name(path), self.files.locate(path), Vec::new());
        if real.exists() && !real.is_file() {
            return Ok(None);
        }
        let read = File::open(&real).and_then(|file| file.take(HEAD).read_to_end(&mut head));
        let is_program = head.starts_with(b"#!") || head.starts_with(b"\x7fELF");
        let Some(prefix) = Prefix::of_file(&name) else {
            let known = Prefix::WORDS.join(", ");
            return match is_program && is_executable(&real) {
                true => Err(format!(
                    "has an unknown prefix: begin its name with one of {known}, or with {HELPER} if it is no command"
                )),
                false => Ok(None),
            };
        };
        read.map_err(|error| format!("cannot be read: {error}"))?;
        let text = String::from_utf8_lossy(&head);
        let line = text
            .strip_prefix("#!")
            .and_then(|rest| rest.split('\n').next());
        let problem = match head[..] {
            _ if !is_executable(&real) => "is not executable: set its run bit with chmod +x",
            [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
                "begins with a byte order mark: save it as UTF-8 without one"
            }
            _ if !is_program || line.is_some_and(|line| line.trim().is_empty()) => {
                "names no interpreter: begin it with a line such as #!/bin/sh"
            }
            _ if line.is_some_and(|line| line.ends_with('\r')) => {
                "has CRLF line endings: save it with LF"
            }
            _ => {
                let (services, interpreter) = (self.services.clone(), line.and_then(interpreter));
                return Ok(Some(TestCommand {
                    name,
                    prefix,
                    path: path.into(),
                    services,
                    interpreter,
                    shell_text: None,
                }));
            }
        };
        Err(problem.into())
    }
}

/// Describes the interpreter that a command lacks. `search` is its `PATH`.
pub fn missing_interpreter(
    command: &TestCommand,
    files: &dyn Files,
    search: &OsStr,
) -> Option<String> {
    let (name, path) = (command.interpreter.as_ref()?, command.path.display());
    // An absolute name replaces the directory.
    let exists = std::env::split_paths(search)
        .any(|directory| is_executable(&files.locate(&directory.join(name))));
    (!exists).then(|| format!("{path} needs the interpreter '{name}', which does not exist: install it, or correct the #! line"))
}

/// Returns the program of a `#!` line. Behind `env` it is the first word that is no option and no variable.
fn interpreter(line: &str) -> Option<String> {
    let mut words = line.split_whitespace();
    let first = words.next()?;
    if !first.ends_with("/env") {
        return Some(first.into());
    }
    let word =
        words.find(|word| *word != "-S" && (!word.contains('=') || word.starts_with("PATH=")))?;
    // Other options, quotes and variables change the search, so only the call can show whether it works.
    (!word.starts_with('-') && !word.contains(['=', '$', '"', '\''])).then(|| word.into())
}

/// Returns true for a file with a run bit.
pub fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

fn name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}
