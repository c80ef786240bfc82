//! The command that makes the program under test print its version.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{Read as _, Seek as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use regex::Regex;
use sandbox::process::Process;

/// The only placeholder of the command.
const BINARY: &str = "{binary}";

/// Most bytes of each stream in which the version is sought.
const MOST_OUTPUT: u64 = 1 << 20;
/// Most characters of the line with the version.
const LONGEST_LINE: usize = 100;

/// A line of a launcher, a runtime or a library, which may name the version of anything.
static NOTICE: LazyLock<Regex> = LazyLock::new(|| {
    let signs = [
        // A JVM with options in a variable, a start script, and a manager of versions.
        r"^(picked up|using|now using|found|loading|activating|running|starting)\s",
        r"^(note|notice|info|debug|hint|slf4j)\b",
        r"(warning|\bwarn|\berror|\bdeprecated)\b",
        // The log of a JVM, and the trace of a shell.
        r"^(\[[0-9.]+s\]|\++ )",
    ];
    Regex::new(&format!("(?i-u){}", signs.join("|"))).expect("a valid pattern")
});

/// The time at the beginning of a log line, such as `2026-12-31 02:59:06.942`.
static TIME: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^\[?[0-9]{4}[^0-9][0-9]{2}[^0-9][0-9]{2}[ T][0-9]{2}:[0-9]{2}[^ ]* *")
        .expect("a valid pattern")
});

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

    /// Runs a command, and returns the line with its version. `None` if it fails, prints none, or takes longer than `limit`.
    ///
    /// Its output goes into files that briefly have the name `scratch`. A process that it leaves behind could hold a pipe open
    /// for ever.
    pub fn printed_by(mut command: Command, scratch: &Path, limit: Duration) -> Option<String> {
        let output = nameless_file(scratch)?;
        let errors = nameless_file(scratch)?;
        command
            .stdin(Stdio::null())
            .stdout(output.try_clone().ok()?)
            .stderr(errors.try_clone().ok()?);
        let program = Path::new(command.get_program()).file_name()?.to_owned();

        let process = Process::spawn_with_input(command, None).ok()?;
        if !process.wait(limit).ok()??.status.success() {
            return None;
        }
        drop(process);

        let streams = [text_of(output)?, text_of(errors)?];
        let line = line_in(&streams, &program.to_string_lossy())?;
        Some(line.chars().take(LONGEST_LINE).collect())
    }
}

fn nameless_file(path: &Path) -> Option<File> {
    let mut options = File::options();
    let file = options.read(true).append(true).create(true).open(path);
    fs::remove_file(path).ok()?;
    file.ok()
}

fn text_of(mut file: File) -> Option<String> {
    let mut bytes = Vec::new();
    file.rewind().ok()?;
    file.take(MOST_OUTPUT).read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the program's own answer in its standard output, or else in its standard error.
///
/// That is its first line, because later ones name compilers and libraries. But a line that begins with its name has
/// precedence, and a log line counts only if there is no other.
fn line_in<'a>(streams: &'a [String; 2], program: &str) -> Option<&'a str> {
    let lines = streams.iter().flat_map(|text| text.lines()).map(str::trim);
    let own = lines.filter(|line| !line.is_empty() && !NOTICE.is_match(line));
    let (logged, plain): (Vec<&str>, Vec<&str>) = own.partition(|line| TIME.is_match(line));

    let is_named = |line: &&str| {
        let (name, rest) = line.split_once(' ').unwrap_or_default();
        name.eq_ignore_ascii_case(program) && rest.contains(|sign: char| sign.is_ascii_digit())
    };
    let without_time = |line: &&'a str| Some(&line[TIME.find(line)?.end()..]);

    let named = plain.iter().copied().find(is_named);
    named
        .or(plain.first().copied())
        .or_else(|| logged.first().and_then(without_time))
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
    fn notices_and_log_lines_are_no_version() {
        for notice in [
            "Picked up JAVA_TOOL_OPTIONS: -Xmx2g",
            "NOTE: Picked up JDK_JAVA_OPTIONS: -Xmx2g",
            "OpenJDK 64-Bit Server VM warning: -noverify was deprecated in JDK 13",
            "[0.002s][info][gc] Using G1",
            "ERROR: ld.so: object 'libjemalloc.so.2' cannot be preloaded",
            "db.py:3: DeprecationWarning: removed in 3.12",
            "Now using node v18.2.0",
            "2026-12-31 02:59:06.942028 W | unsupported platform",
            "",
        ] {
            let both = format!("{notice}\nMyDB 2.6.0\nbuilt with go1.19");
            for streams in [[&both, ""], ["", &both], [notice, "MyDB 2.6.0"]] {
                let streams = streams.map(String::from);
                assert_eq!(line_in(&streams, "sh"), Some("MyDB 2.6.0"), "{streams:?}");
            }
        }
    }

    #[test]
    fn the_programs_name_marks_its_answer_and_a_time_is_no_version() {
        for (output, expected) in [
            ("launcher 1.4\ndb 2.6.0", Some("db 2.6.0")),
            ("2026-12-31T02:59:06.942Z db 2.6.0", Some("db 2.6.0")),
            ("2026.12.31\nother", Some("2026.12.31")),
            ("Picked up JAVA_TOOL_OPTIONS: -Xmx2g", None),
        ] {
            assert_eq!(line_in(&[output.into(), String::new()], "db"), expected);
        }
    }

    #[test]
    fn standard_output_has_precedence() {
        let directory = tempfile::tempdir().unwrap();
        let printed = |script: &str| {
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            let scratch = directory.path().join("version");
            VersionCommand::printed_by(command, &scratch, Duration::from_secs(60))
        };

        let version = Some("db 2.6.0".into());
        assert_eq!(printed("echo runtime 1.2 >&2; echo db 2.6.0"), version);
        assert_eq!(printed("echo db 2.6.0 >&2"), version);
        assert_eq!(printed("echo db 2.6.0; false"), None);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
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
