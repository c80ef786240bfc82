//! The command that makes the program under test print its version.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::Command;

/// The only placeholder of the command.
const BINARY: &str = "{binary}";

/// A program and its arguments, in which `{binary}` stands for the program under test.
#[derive(Clone, Debug)]
pub struct VersionCommand {
    program: String,
    arguments: Vec<String>,
}

impl VersionCommand {
    /// Returns the command that gives one flag to the program under test.
    pub fn of_flag(flag: &str) -> VersionCommand {
        VersionCommand {
            program: BINARY.into(),
            arguments: vec![flag.into()],
        }
    }

    /// Returns the command of these words. `None` if there are none.
    pub fn of_words(words: &[String]) -> Option<VersionCommand> {
        let (program, arguments) = words.split_first()?;

        Some(VersionCommand {
            program: program.clone(),
            arguments: arguments.to_vec(),
        })
    }

    /// Returns the command for one build. `new` decides on the environment of its program.
    pub fn of_binary(&self, binary: &Path, new: impl FnOnce(OsString) -> Command) -> Command {
        let fill = |word: &String| {
            let parts = Vec::from_iter(word.split(BINARY).map(OsStr::new));
            parts.join(binary.as_os_str())
        };

        let mut command = new(fill(&self.program));
        command.args(self.arguments.iter().map(fill));
        command
    }

    /// Returns the line of its output that has the version. A log line may come first, as with etcd 3.4 on Arm.
    pub fn line_in(output: &str) -> Option<&str> {
        let mut lines = output.lines();
        let first = lines.clone().next();
        lines
            .find(|line| !begins_with_time(line))
            .or(first)
            .map(str::trim)
    }
}

/// Recognises `2026-12-31 02:59`, also with other signs between the numbers.
fn begins_with_time(line: &str) -> bool {
    const FORM: &[u8] = b"0000-00-00 00:00";
    let fits = |(byte, form): (u8, &u8)| byte.is_ascii_digit() == form.is_ascii_digit();

    line.len() >= FORM.len() && line.bytes().zip(FORM).all(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words_for_binary(version: &VersionCommand) -> Vec<OsString> {
        let command = version.of_binary(Path::new("/my db/a.jar"), Command::new);
        let words = [command.get_program()].into_iter();
        words.chain(command.get_args()).map(Into::into).collect()
    }

    #[test]
    fn a_log_line_before_the_version_is_skipped() {
        let warning = "2026-12-31 02:59:06.942028 W | unsupported platform";
        let both = format!("{warning}\ndb 3.4.23\nbuilt with go1.19");

        assert_eq!(VersionCommand::line_in(&both), Some("db 3.4.23"));
        assert_eq!(VersionCommand::line_in(warning), Some(warning));
        assert_eq!(
            VersionCommand::line_in("2026.12.31\nother"),
            Some("2026.12.31")
        );
    }

    #[test]
    fn the_binary_replaces_its_placeholder_and_stays_one_word() {
        let by_flag = VersionCommand::of_flag("-V");
        assert_eq!(words_for_binary(&by_flag), ["/my db/a.jar", "-V"]);

        let words = ["java", "-cp", "lib:{binary}", "Version"].map(String::from);
        let by_words = VersionCommand::of_words(&words).unwrap();
        assert_eq!(
            words_for_binary(&by_words),
            ["java", "-cp", "lib:/my db/a.jar", "Version"]
        );
    }
}
