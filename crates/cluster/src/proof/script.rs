//! The shell script that starts a node on a copy of its data, on any machine that has the program.

use std::ffi::OsStr;
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::Command;

use records::inspection::DATA;
use util::program::quoted_for_sh;

/// A node's start as it was in the run.
pub(super) struct Start<'a> {
    pub(super) command: &'a Command,
    /// Line for its standard input.
    pub(super) input: Option<String>,
    /// Names of the variables that the run gives to every program. The reader's shell has its own.
    pub(super) common_variables: Vec<&'a OsStr>,
    /// Path of the data directory.
    pub(super) data: &'a str,
    pub(super) address: IpAddr,
    /// Text files in the data directory that have that path or that address.
    pub(super) settings: Vec<PathBuf>,
    /// True if root has started it as another user.
    pub(super) avoids_root: bool,
}

impl Start<'_> {
    /// Returns the script.
    pub(super) fn script(&self) -> String {
        let mut script = format!(
            "#!/bin/sh\n\
             # Starts the server on a copy of the directory `{DATA}` beside this script. That directory stays as it is.\n\
             set -e\n\
             data=$(mktemp -d)\n\
             trap 'rm -rf \"$data\"' EXIT\n\
             cp -a \"$(dirname \"$0\")/{DATA}/.\" \"$data\"\n\
             cd \"$data\"\n"
        );

        if !self.settings.is_empty() {
            let files = self
                .settings
                .iter()
                .map(|path| quoted_for_sh(path.as_ref()));
            script += &format!(
                "\n# These files name the directory or the address that the server had.\n\
                 sed -i -e {}\"$data|g\" -e {} -- {}\n",
                quoted_for_sh(format!("s|{}|", literal(self.data)).as_ref()),
                quoted_for_sh(
                    format!(r"s|\b{}\b|127.0.0.1|g", literal(&self.address.to_string())).as_ref()
                ),
                Vec::from_iter(files).join(" "),
            );
        }

        script += &format!("\nset -- {}\n", self.words().join(" "));
        if self.avoids_root {
            script += "if [ \"$(id -u)\" = 0 ]; then\n  \
                       chown -R 65534:65534 \"$data\"\n  \
                       set -- setpriv --reuid=65534 --regid=65534 --clear-groups \"$@\"\n\
                       fi\n";
        }
        if let Some(line) = &self.input {
            script += &format!("printf '%s\\n' {} | ", self.word(line));
        }
        script + "\"$@\"\n"
    }

    fn words(&self) -> Vec<String> {
        let mut words = Vec::new();
        for (name, value) in self.command.get_envs() {
            if let Some(value) = value.filter(|_| !self.common_variables.contains(&name)) {
                words.push(self.word(&format!("{}={}", name.display(), value.display())));
            }
        }
        if !words.is_empty() {
            words.insert(0, "env".into());
        }

        let program = [self.command.get_program()].into_iter();
        let arguments = self
            .command
            .get_args()
            .map(|word| self.with_directory(word));
        let arguments = program.map(PathBuf::from).chain(arguments);
        words.extend(arguments.map(|word| self.word(&word.to_string_lossy())));
        words
    }

    /// Gives a file such as `store.py` its whole path, because the script starts the program elsewhere.
    fn with_directory(&self, word: &OsStr) -> PathBuf {
        let path = self
            .command
            .get_current_dir()
            .map(|directory| directory.join(word));
        path.filter(|path| path.extension().is_some() && path.is_file())
            .unwrap_or_else(|| word.into())
    }

    /// Quotes a word, with the script's directory and address in place of the run's.
    fn word(&self, word: &str) -> String {
        if word.is_empty() {
            return quoted_for_sh("".as_ref());
        }

        let pieces = word.split(self.data).map(|piece| match piece {
            "" => String::new(),
            _ => quoted_for_sh(self.on_loopback(piece).as_ref()),
        });
        Vec::from_iter(pieces).join("\"$data\"")
    }

    fn on_loopback(&self, text: &str) -> String {
        let address = self.address.to_string();
        let is_of_address = |letter: char| letter.is_ascii_digit() || letter == '.';

        let pieces = text.split_inclusive(|letter| !is_of_address(letter));
        String::from_iter(pieces.map(|piece| {
            let number = piece.trim_end_matches(|letter| !is_of_address(letter));
            if number == address {
                piece.replacen(&address, "127.0.0.1", 1)
            } else {
                piece.into()
            }
        }))
    }
}

/// Makes a text match only itself in an expression of `sed` whose parts end with `|`.
fn literal(text: &str) -> String {
    String::from_iter(text.chars().map(|letter| match letter {
        '.' | '*' | '[' | '$' | '|' => format!("[{letter}]"),
        '\\' | '^' => format!("\\{letter}"),
        _ => letter.into(),
    }))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_script_runs_on_a_copy_with_its_own_path_and_address() {
        let old = "/runs/it's [a] $run|*/n1";
        let proof = tempfile::tempdir().unwrap();
        let settings = proof.path().join(DATA).join("db.conf");
        fs::create_dir(proof.path().join(DATA)).unwrap();
        fs::write(&settings, format!("{old}/db.conf 10.0.0.1:80 10.0.0.12")).unwrap();

        let mut command = Command::new("sh");
        let check = "# The node's own script.\nread -r file rest <\"$1\"\necho \"$rest $2 $OWN $(cat)\"; rm \"$file\"";
        command.args(["-c", check, "", &format!("{old}/db.conf")]);
        command.arg("10.0.0.1,10.0.0.12").env("OWN", "$(x)");
        let start = Start {
            command: &command,
            input: Some("it's 10.0.0.1".into()),
            common_variables: Vec::new(),
            data: old,
            address: [10, 0, 0, 1].into(),
            settings: vec!["db.conf".into()],
            avoids_root: false,
        };

        let script = proof.path().join("start.sh");
        fs::write(&script, start.script()).unwrap();
        let output = Command::new("sh").arg(script).output().unwrap();

        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            "127.0.0.1:80 10.0.0.12 127.0.0.1,10.0.0.12 $(x) it's 127.0.0.1\n"
        );
        assert!(output.status.success() && settings.exists());
    }
}
