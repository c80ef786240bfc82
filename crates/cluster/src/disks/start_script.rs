//! The shell script that starts a node on a copy of its data, on any machine that has the program.

use std::ffi::OsStr;
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::Cluster;
use crate::disks::damage::files_below;
use console::program::quoted_for_sh;
use console::secrets;
use records::node::NodeId;
use records::run::inspection::NoProof;

/// Largest file that may be a configuration.
const LARGEST_SETTINGS_BYTES: u64 = 1 << 20;

/// The program under test. A script's reader may name another.
pub struct Binary<'a> {
    /// The path that the nodes' commands have, which may be a copy in the run's directory.
    pub in_run: &'a Path,
    pub installed: &'a Path,
}

impl Cluster {
    /// Writes a script that starts the program under test of a node on the saved files beside it, in a directory with its name.
    ///
    /// # Errors
    /// As for a proof.
    pub fn write_start_script(
        &self,
        node: NodeId,
        binary: &Binary<'_>,
        script: &Path,
    ) -> Result<(), NoProof> {
        let program = self.programs[&node]
            .iter()
            .find(|program| program.is_tested)
            .and_then(|program| program.name.as_deref());
        let data = script.with_file_name(node.to_string());
        self.write_script_of(node, program, Some(binary), &data, script)
    }

    /// Does that for any program, and for the directory `data` beside the script.
    pub(crate) fn write_script_of(
        &self,
        node: NodeId,
        program: Option<&str>,
        binary: Option<&Binary<'_>>,
        data: &Path,
        script: &Path,
    ) -> Result<(), NoProof> {
        let saved_files = self.protocols().saved_files;
        let data_path = saved_files
            .and_then(|files| files.data_path(node))
            .ok_or(NoProof::NoCommand)?;
        let address = self.addresses.client(node).ip();
        let settings = settings_below(data, &[&data_path, &address.to_string()])?;

        let common = self.addresses.command("");
        let library = self.protocols().library;
        let owner = fs::metadata(self.disks().of(node).below())?.uid();
        let start = Start {
            command: &self.deployment.command(node, program, &[]),
            saved: &data.file_name().unwrap_or_default().to_string_lossy(),
            binary,
            input: library.and_then(|library| library.first_input(node, program)),
            common_variables: common.get_envs().map(|(name, _)| name).collect(),
            data: &data_path,
            address,
            settings,
            avoids_root: owner != fs::metadata(self.addresses.folder())?.uid(),
        };

        fs::write(
            script,
            secrets::current().masked(&start.script()).as_bytes(),
        )?;
        Ok(fs::set_permissions(
            script,
            fs::Permissions::from_mode(0o755),
        )?)
    }
}

/// Returns the text files that have one of these names. It refuses files with a secret, because a mask would be damage.
fn settings_below(data: &Path, names: &[&str]) -> Result<Vec<PathBuf>, NoProof> {
    let secrets = secrets::current();
    let mut settings = Vec::new();

    for (path, length) in files_below(data)? {
        let content = fs::read(data.join(&path))?;
        let text = String::from_utf8_lossy(&content);
        if secrets.masked(&text) != text {
            return Err(NoProof::HasSecret);
        }

        let is_text =
            length <= LARGEST_SETTINGS_BYTES && !text.contains(['\0', char::REPLACEMENT_CHARACTER]);
        if is_text && names.iter().any(|name| text.contains(name)) {
            settings.push(path);
        }
    }
    Ok(settings)
}

/// A node's start as it was in the run.
struct Start<'a> {
    command: &'a Command,
    /// Name of the directory beside the script that has the data.
    saved: &'a str,
    binary: Option<&'a Binary<'a>>,
    /// Line for its standard input.
    input: Option<String>,
    /// Names of the variables that the run gives to every program. The reader's shell has its own.
    common_variables: Vec<&'a OsStr>,
    /// Path of the data directory.
    data: &'a str,
    address: IpAddr,
    /// Text files in the data directory that have that path or that address.
    settings: Vec<PathBuf>,
    /// True if root has started it as another user.
    avoids_root: bool,
}

impl Start<'_> {
    /// Returns the script.
    fn script(&self) -> String {
        let saved = self.saved;
        let mut script = format!(
            "#!/bin/sh\n\
             # Starts the server on a copy of the directory `{saved}` beside this script. That directory stays as it is.\n\
             set -e\n\
             data=$(mktemp -d)\n\
             trap 'rm -rf \"$data\"' EXIT\n\
             cp -a \"$(dirname \"$0\")/{saved}/.\" \"$data\"\n\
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

        if let Some(binary) = self.binary {
            let installed = quoted_for_sh(binary.installed.as_ref());
            script += &format!("\n[ -n \"$BINARY\" ] || BINARY={installed}");
        }
        script += &format!("\nset -- {}\n", self.words().join(" "));
        if self.avoids_root {
            script += "if [ \"$(id -u)\" = 0 ]; then\n  \
                       chown -R 65534:65534 \"$data\"\n  \
                       set -- setpriv --reuid=65534 --regid=65534 --clear-groups \"$@\"\n\
                       fi\n";
        }

        script += "\n# A signal must end the server and its children before their files go.\n\
                   end() { for child in $(cat /proc/$1/task/*/children); do end $child; done; kill $1 || :; } 2>/dev/null\n\
                   trap 'end $!; wait' HUP INT TERM\n";
        if let Some(line) = &self.input {
            script += &format!("printf '%s\\n' {} | ", self.word(line));
        }
        script + "\"$@\" &\nwait $!\n"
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
        words.extend(arguments.map(|word| match self.binary {
            Some(binary) if word == binary.in_run => "\"$BINARY\"".into(),
            _ => self.word(&word.to_string_lossy()),
        }));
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
    use super::*;

    #[test]
    fn the_script_runs_on_a_copy_with_its_own_path_and_address() {
        let old = "/runs/it's [a] $run|*/n1";
        let proof = tempfile::tempdir().unwrap();
        let settings = proof.path().join("data").join("db.conf");
        fs::create_dir(proof.path().join("data")).unwrap();
        fs::write(&settings, format!("{old}/db.conf 10.0.0.1:80 10.0.0.12")).unwrap();

        let mut command = Command::new("sh");
        let check = "# The node's own script.\nread -r file rest <\"$1\"\necho \"$rest $2 $OWN $(cat)\"; rm \"$file\"";
        command.args(["-c", check, "", &format!("{old}/db.conf")]);
        command.arg("10.0.0.1,10.0.0.12").env("OWN", "$(x)");
        let start = Start {
            command: &command,
            saved: "data",
            binary: None,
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

    #[test]
    fn a_signal_to_the_script_ends_the_server_and_deletes_the_copy() {
        let proof = tempfile::tempdir().unwrap();
        fs::create_dir(proof.path().join("data")).unwrap();

        let mut command = Command::new("sh");
        command.args(["-c", "pwd; sleep 20 && echo alive & kill $PPID; wait"]);
        let start = Start {
            command: &command,
            saved: "data",
            binary: None,
            input: None,
            common_variables: Vec::new(),
            data: "/runs/n1",
            address: [10, 0, 0, 1].into(),
            settings: Vec::new(),
            avoids_root: false,
        };

        // The output ends only with the server.
        let script = proof.path().join("start.sh");
        fs::write(&script, start.script()).unwrap();
        let output = Command::new("sh").arg(script).output().unwrap();

        let copy = String::from_utf8_lossy(&output.stdout);
        assert!(
            copy.lines().count() == 1 && !Path::new(copy.trim()).exists(),
            "{copy}"
        );
    }
}
