//! Finds the relative paths of programs in a shell command, and makes them start at the directory in which the user called Ordeal.
//!
//! The command runs in the data directory, so all other paths must stay as they are: `./load ./db` has one path of each kind.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use console::program::quoted_for_sh;

/// Variable with the directory in which the user called Ordeal.
pub(super) const HERE: &str = "ORDEAL_HERE";
/// Variable with the path of the program under test. A check often calls that program too, and another build must replace both.
pub(super) const PROGRAM: &str = "ORDEAL_PROGRAM";

/// Words after which a command follows.
const KEYWORDS: [&str; 9] = [
    "if", "then", "elif", "else", "while", "until", "do", "!", "{",
];
/// Programs that start the program among their arguments.
const WRAPPERS: [&str; 13] = [
    "command", "env", "exec", "flock", "nice", "nohup", "setsid", "stdbuf", "strace", "time",
    "timeout", "valgrind", "xargs",
];
const SHELLS: [&str; 4] = ["sh", "bash", "dash", "zsh"];
/// Programs whose first argument is a script, without the digits of their versions.
const INTERPRETERS: [&str; 11] = [
    "python", "pypy", "node", "ruby", "perl", "php", "lua", "luajit", "java", "tclsh", "source",
];

/// The meaning of the next word.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Program,
    /// An option of a wrapper, or the program that the wrapper starts.
    Wrapped,
    /// An option of an interpreter, or its script.
    Script {
        is_shell: bool,
    },
    /// The word after an option that may take a value, as in `python3 -X dev` or `bash -o pipefail`.
    OptionValue {
        is_shell: bool,
    },
    /// The text after `sh -c`.
    ShellText,
    Argument,
}

pub(super) struct Resolver<'a> {
    here: &'a Path,
    /// The program under test, as the user has named it.
    program: &'a str,
    files: BTreeSet<PathBuf>,
    unresolved: Vec<PathBuf>,
}

impl<'a> Resolver<'a> {
    pub(super) fn new(here: &'a Path, program: &'a str) -> Resolver<'a> {
        Resolver {
            here,
            program,
            files: BTreeSet::new(),
            unresolved: Vec::new(),
        }
    }

    /// Returns the files that the commands so far have named.
    pub(super) fn into_files(self) -> BTreeSet<PathBuf> {
        self.files
    }

    /// Returns the programs and scripts since the last call that the user's directory lacks.
    pub(super) fn take_unresolved(&mut self) -> Vec<PathBuf> {
        std::mem::take(&mut self.unresolved)
    }

    pub(super) fn resolve(&mut self, command: &str) -> String {
        let mut rest = command;
        self.commands(&mut rest, None)
    }

    /// Takes commands from `rest`, up to the character `end` of a substitution.
    fn commands(&mut self, rest: &mut &str, end: Option<char>) -> String {
        let mut resolved = String::new();
        let mut position = Position::Program;
        let mut is_redirected = false;

        while let Some(next) = rest.chars().next() {
            if Some(next) == end {
                break;
            }

            if next == '#' {
                let (comment, after) = rest.split_at(rest.find('\n').unwrap_or(rest.len()));
                resolved += comment;
                *rest = after;
            } else if next == '(' {
                resolved.extend(take(rest));
                resolved += &self.commands(rest, Some(')'));
                resolved.extend(take(rest));
                position = Position::Program;
            } else if ends_word(next) {
                resolved.extend(take(rest));
                is_redirected |= "<>".contains(next);
                if ";&|\n)".contains(next) && !is_redirected {
                    position = Position::Program;
                }
            } else {
                let word = self.word(rest, end);
                if std::mem::take(&mut is_redirected) {
                    resolved += &word;
                } else {
                    resolved += &self.place(word, &mut position);
                }
            }
        }
        resolved
    }

    /// Takes one word from `rest`, with its quotes. The commands that it substitutes are resolved.
    fn word(&mut self, rest: &mut &str, end: Option<char>) -> String {
        let mut word = String::new();
        let mut quote = None;

        while let Some(next) = rest.chars().next() {
            if quote.is_none() && (ends_word(next) || Some(next) == end) {
                break;
            }
            word.extend(take(rest));

            match (next, quote) {
                _ if Some(next) == quote => quote = None,
                (_, Some('\'')) => {}
                ('\'' | '"', None) => quote = Some(next),
                ('\\', _) => word.extend(take(rest)),
                ('`', _) => {
                    word += &self.commands(rest, Some('`'));
                    word.extend(take(rest));
                }
                ('$', _) if rest.starts_with('(') => {
                    word.extend(take(rest));
                    word += &self.commands(rest, Some(')'));
                    word.extend(take(rest));
                }
                _ => {}
            }
        }
        word
    }

    /// Returns the word for this position, and moves on to the next position.
    fn place(&mut self, word: String, position: &mut Position) -> String {
        let text = shell_words::split(&word).unwrap_or_default().concat();
        let is_assignment = text
            .split_once('=')
            .is_some_and(|(name, _)| !name.contains('/'));
        let is_option = text.starts_with('-');
        let is_number = text.starts_with(|first: char| first.is_ascii_digit());

        match *position {
            Position::Argument => word,
            Position::Program if is_assignment || KEYWORDS.contains(&text.as_str()) => word,
            Position::Wrapped if is_assignment || is_option || is_number => word,
            Position::Program | Position::Wrapped => {
                *position = position_after(&text);
                if text == self.program && text.contains('/') {
                    self.files.insert(self.here.join(text));
                    format!("\"${PROGRAM}\"")
                } else if text.contains('/') {
                    self.of_user(word, &text)
                } else {
                    word
                }
            }
            Position::Script { is_shell } if is_option => {
                if is_shell && !text.starts_with("--") && text.ends_with('c') {
                    *position = Position::ShellText;
                } else if !is_shell && ["-c", "-e", "-m", "-r"].contains(&text.as_str()) {
                    *position = Position::Argument;
                } else if may_take_value(&text, is_shell) {
                    *position = Position::OptionValue { is_shell };
                }
                word
            }
            // Perl's `-W` takes no value, so a file in this position is the script.
            Position::OptionValue { is_shell } if !self.here.join(&text).is_file() => {
                *position = Position::Script { is_shell };
                word
            }
            Position::Script { .. } | Position::OptionValue { .. } => {
                *position = Position::Argument;
                self.of_user(word, &text)
            }
            Position::ShellText => {
                *position = Position::Argument;
                // In any other word, the outer shell may expand something first.
                if word == quoted_for_sh(text.as_ref()) || !word.contains(['$', '`']) {
                    quoted_for_sh(self.resolve(&text).as_ref())
                } else {
                    word
                }
            }
        }
    }

    /// Returns the path in the user's directory, if the file is there. Otherwise the setup may have created the file.
    fn of_user(&mut self, word: String, text: &str) -> String {
        let path = self.here.join(text);
        if !path.is_file() {
            // Only the shell knows the value of any other word.
            if !word.contains(['$', '`', '*', '~']) {
                self.unresolved.push(text.into());
            }
            return word;
        }

        self.files.insert(path);
        if text.starts_with('/') {
            word
        } else {
            format!("\"${HERE}\"/{word}")
        }
    }
}

fn may_take_value(option: &str, is_shell: bool) -> bool {
    if is_shell {
        !option.starts_with("--") && option.ends_with(['o', 'O'])
    } else {
        ["-W", "-X"].contains(&option)
    }
}

fn position_after(program: &str) -> Position {
    let name = program.rsplit('/').next().unwrap_or(program);
    let without_version = name.trim_end_matches(|last: char| last.is_ascii_digit() || last == '.');

    if WRAPPERS.contains(&name) {
        Position::Wrapped
    } else if SHELLS.contains(&name) {
        Position::Script { is_shell: true }
    } else if name == "." || INTERPRETERS.contains(&without_version) {
        Position::Script { is_shell: false }
    } else {
        Position::Argument
    }
}

fn ends_word(letter: char) -> bool {
    " \t\n;&|()<>".contains(letter)
}

fn take(rest: &mut &str) -> Option<char> {
    let first = rest.chars().next()?;
    *rest = &rest[first.len_utf8()..];
    Some(first)
}

#[test]
fn only_programs_and_scripts_move_to_the_users_directory() {
    let here = tempfile::tempdir().unwrap();
    for name in ["load", "verify", "my tool", "check.py", "db"] {
        std::fs::write(here.path().join(name), "").unwrap();
    }

    // `@` stands for the user's directory, and `%` for the program under test.
    for (written, meant) in [
        ("./verify ./db", "@./verify ./db"),
        (
            "./load check ./db >./db 2>&1 ./db",
            "% check ./db >./db 2>&1 ./db",
        ),
        (
            "cat ./db | './my tool' && A=1 ./verify",
            "cat ./db | @'./my tool' && A=1 @./verify",
        ),
        (
            "[ \"$(./verify)\" = `./verify` ]",
            "[ \"$(@./verify)\" = `@./verify` ]",
        ),
        (
            "if ! ./verify; then (./verify); fi",
            "if ! @./verify; then (@./verify); fi",
        ),
        (
            "timeout 5 python3.12 -u check.py ./db",
            "timeout 5 python3.12 -u @check.py ./db",
        ),
        (
            "python3 -X dev ./check.py ./db; perl -W ./verify ./db",
            "python3 -X dev @./check.py ./db; perl -W @./verify ./db",
        ),
        (
            "bash -euo pipefail ./verify ./db",
            "bash -euo pipefail @./verify ./db",
        ),
        ("python3 -m black ./check.py", "python3 -m black ./check.py"),
        ("sh -ec './verify $1' ./db", "sh -ec '@./verify $1' ./db"),
        (
            "echo './verify; ./verify' # ; ./verify",
            "echo './verify; ./verify' # ; ./verify",
        ),
        ("./made-by-setup; é 'open", "./made-by-setup; é 'open"),
    ] {
        let meant = meant
            .replace('@', "\"$ORDEAL_HERE\"/")
            .replace('%', "\"$ORDEAL_PROGRAM\"");
        assert_eq!(Resolver::new(here.path(), "./load").resolve(written), meant);
    }
}
