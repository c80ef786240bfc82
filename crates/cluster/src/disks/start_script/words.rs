//! Quotes the words of a run's commands for a script, with the script's paths and address in place of the run's.

use std::ffi::OsString;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Binary;
use console::program::quoted_for_sh;
use console::secrets::placeholders;

/// The paths and the address of a run that a script replaces.
#[derive(Default)]
pub(super) struct Words {
    /// The node's data directory, which becomes `$data`.
    pub(super) data: String,
    /// The paths of `{work}`, which become `$work`.
    pub(super) work: Vec<PathBuf>,
    /// The directory of the system file, which becomes `$HERE`.
    pub(super) here: Option<PathBuf>,
    /// The program that becomes `$BINARY`.
    pub(super) binary: Option<BinaryPaths>,
    /// Addresses and ports of the run, each with its replacement.
    pub(super) addresses: Vec<(String, String)>,
    /// Names of the variables that the run gives to every program. The reader's shell has its own.
    pub(super) common_variables: Vec<OsString>,
}

pub(super) struct BinaryPaths {
    in_run: PathBuf,
    pub(super) installed: PathBuf,
}

impl Words {
    pub(super) fn set_binary(&mut self, binary: &Binary<'_>) {
        self.binary = Some(BinaryPaths {
            // Commands have the path without `/./`.
            in_run: binary.in_run.components().collect(),
            installed: binary.installed.into(),
        });
    }

    /// Returns the variables, the program and the arguments of a command.
    pub(super) fn of_command(&self, command: &Command) -> String {
        let mut words = Vec::new();
        for (name, value) in command.get_envs() {
            if let Some(value) =
                value.filter(|_| !self.common_variables.iter().any(|common| common == name))
            {
                words.push(format!(
                    "{}={}",
                    quoted_for_sh(name),
                    self.quoted(&value.to_string_lossy())
                ));
            }
        }
        if !words.is_empty() {
            words.insert(0, "env".into());
        }

        for word in [command.get_program()]
            .into_iter()
            .chain(command.get_args())
        {
            words.push(self.quoted(&word.to_string_lossy()));
        }
        words.join(" ")
    }

    /// Returns the working directory of a command. A directory that only the run had becomes the data directory.
    pub(super) fn directory_of(&self, command: &Command) -> String {
        let directory = command.get_current_dir().unwrap_or(Path::new(&self.data));
        let is_known = self
            .work
            .iter()
            .chain(&self.here)
            .any(|known| known == directory);

        if is_known {
            self.quoted(&directory.to_string_lossy())
        } else {
            "\"$data\"".into()
        }
    }

    /// Quotes a word. The program under test may be a part of it, such as of a command for `sh -c`.
    pub(super) fn quoted(&self, word: &str) -> String {
        let mut quoted = String::new();
        let mut done = 0;

        for place in self.places_of_binary(word) {
            if place.start > done {
                quoted += &self.with_variables(&word[done..place.start]);
            }
            quoted += "\"$BINARY\"";
            done = place.end;
        }

        if done < word.len() || quoted.is_empty() {
            quoted += &self.with_variables(&word[done..]);
        }
        quoted
    }

    /// Returns the places at which a text has the whole path of the program under test.
    pub(super) fn places_of_binary(&self, text: &str) -> Vec<Range<usize>> {
        let Some(path) = self.binary_in_run() else {
            return Vec::new();
        };
        let continues_path = |letter: char| letter == '/' || continues_name(letter);

        let places = text.match_indices(path).map(|(at, _)| at..at + path.len());
        places
            .filter(|place| {
                !text[..place.start].ends_with(continues_path)
                    && !text[place.end..].starts_with(continues_path)
            })
            .collect()
    }

    pub(super) fn binary_in_run(&self) -> Option<&str> {
        self.binary.as_ref()?.in_run.to_str()
    }

    /// Does the same as [`Words::quoted`], but leaves the path of the program under test.
    pub(super) fn with_variables(&self, word: &str) -> String {
        let mut quoted = String::new();
        let mut text = String::new();
        let mut rest = word;

        while let Some(next) = rest.chars().next() {
            if let Some((variable, after)) = self.path_at(rest, &text) {
                quoted += &self.plain(&std::mem::take(&mut text));
                quoted += &format!("\"${variable}\"");
                rest = after;
            } else {
                text.push(next);
                rest = &rest[next.len_utf8()..];
            }
        }

        quoted += &self.plain(&text);
        if quoted.is_empty() {
            "''".into()
        } else {
            quoted
        }
    }

    /// Returns the variable for the path with which `rest` begins, and the text after that path. `before` precedes `rest`.
    fn path_at<'t>(&self, rest: &'t str, before: &str) -> Option<(&'static str, &'t str)> {
        if let Some(after) = rest.strip_prefix(&self.data) {
            return Some(("data", after));
        }
        for work in &self.work {
            if let Some(after) = rest.strip_prefix(work.to_str()?) {
                return Some(("work", after));
            }
        }

        // This path may be as short as `/db`, and so be a part of another path.
        let after = rest.strip_prefix(self.here.as_ref()?.to_str()?)?;
        let is_whole = !before.ends_with(continues_name) && !after.starts_with(continues_name);
        (is_whole && self.here.as_ref()?.parent().is_some()).then_some(("HERE", after))
    }

    fn plain(&self, text: &str) -> String {
        let text = self.with_new_addresses(text);
        let text = placeholders::with_current(|placeholders| placeholders.conceal_known(&text));
        let quote = |part: &str| match part {
            "" => String::new(),
            _ => quoted_for_sh(part.as_ref()),
        };

        // The reader sets a variable for each credential.
        let mut quoted = String::new();
        let mut done = 0;
        for (place, name) in placeholders::find(&text) {
            quoted += &format!("{}\"${name}\"", quote(&text[done..place.start]));
            done = place.end;
        }
        quoted + &quote(&text[done..])
    }

    fn with_new_addresses(&self, text: &str) -> String {
        let mut changed = String::new();
        let mut rest = text;

        while let Some(next) = rest.chars().next() {
            let found = self.addresses.iter().find_map(|(old, new)| {
                let after = rest.strip_prefix(old)?;
                let is_whole =
                    !changed.ends_with(continues_address) && !after.starts_with(continues_address);
                is_whole.then_some((new, after))
            });

            if let Some((new, after)) = found {
                changed += new;
                rest = after;
            } else {
                changed.push(next);
                rest = &rest[next.len_utf8()..];
            }
        }
        changed
    }
}

fn continues_name(letter: char) -> bool {
    letter.is_alphanumeric() || "._-".contains(letter)
}

fn continues_address(letter: char) -> bool {
    letter.is_ascii_digit() || letter == '.'
}
