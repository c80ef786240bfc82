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
