//! The commands of `ordeal crash`. They stand where other plans have the path of a system file, so a plan needs no further file.

use std::fmt;
use std::path::Path;

use console::program::quoted_for_sh;

/// Beginning of the name of such a system.
const PREFIX: &str = "crash --";

/// What `ordeal crash` tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashCommand {
    /// Shell command that creates the first files.
    pub setup: Option<String>,
    /// Shell command that judges the files.
    pub check: String,
    pub judging: Judging,
    /// True if the program runs again with an I/O error at each kind of call.
    pub has_errors: bool,
    /// Regular expression for the printed lines that are acknowledgements. `None` if all lines are.
    pub acknowledgements: Option<String>,
    pub program: String,
    pub arguments: Vec<String>,
}

/// How the command [`CrashCommand::check`] judges the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Judging {
    /// By its exit code.
    ExitCode,
    /// The same, but it may rightly pass on wrecked files.
    Lenient,
    /// By its output, which must be one that it gives without a crash.
    Dump,
}

impl Judging {
    /// Returns the flag that gives the command.
    pub fn flag(self) -> &'static str {
        match self {
            Judging::ExitCode | Judging::Lenient => "--check",
            Judging::Dump => "--dump",
        }
    }
}

impl CrashCommand {
    /// Reads the name of a system. `None` if it names a database or a file.
    pub fn of_system(system: &str) -> Option<CrashCommand> {
        if !system.starts_with(PREFIX) {
            return None;
        }
        let words = shell_words::split(system).ok()?;
        let words = Vec::from_iter(words.iter().map(String::as_str));

        let (setup, rest) = match &words[1..] {
            ["--setup", setup, rest @ ..] => (Some(*setup), rest),
            rest => (None, rest),
        };
        let (has_errors, rest) = match rest {
            ["--errors", rest @ ..] => (true, rest),
            rest => (false, rest),
        };
        let (acknowledgements, rest) = match rest {
            ["--acknowledgements", pattern, rest @ ..] => (Some(*pattern), rest),
            rest => (None, rest),
        };
        let (judging, rest) = match rest {
            ["--check", rest @ ..] => (Judging::ExitCode, rest),
            ["--lenient", "--check", rest @ ..] => (Judging::Lenient, rest),
            ["--dump", rest @ ..] => (Judging::Dump, rest),
            _ => return None,
        };
        let [check, "--", program, arguments @ ..] = rest else {
            return None;
        };
        Some(CrashCommand {
            setup: setup.map(String::from),
            check: (*check).into(),
            judging,
            has_errors,
            acknowledgements: acknowledgements.map(String::from),
            program: (*program).into(),
            arguments: arguments.iter().map(ToString::to_string).collect(),
        })
    }

    /// Returns the file name of the program, by which directories and known entries name the system.
    pub fn program_name(&self) -> &str {
        let name = Path::new(&self.program).file_name();
        name.and_then(|name| name.to_str()).unwrap_or("program")
    }

    /// Returns the program with its arguments, as a shell command.
    pub fn program_line(&self) -> String {
        let words = [&self.program].into_iter().chain(&self.arguments);
        Vec::from_iter(words.map(|word| quoted_for_sh(word.as_ref()))).join(" ")
    }

    /// Returns the arguments of `ordeal crash` that give these commands.
    pub fn flags(&self) -> String {
        let mut flags = String::new();
        if let Some(setup) = &self.setup {
            flags += &format!("--setup {} ", quoted_for_sh(setup.as_ref()));
        }

        if self.has_errors {
            flags += "--errors ";
        }
        if let Some(pattern) = &self.acknowledgements {
            flags += &format!("--acknowledgements {} ", quoted_for_sh(pattern.as_ref()));
        }

        let check = quoted_for_sh(self.check.as_ref());
        if self.judging == Judging::Lenient {
            flags += "--lenient ";
        }
        let flag = self.judging.flag();
        format!("{flags}{flag} {check} -- {}", self.program_line())
    }
}

/// Prints the name of the system.
impl fmt::Display for CrashCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "crash {}", self.flags())
    }
}

#[test]
fn the_name_of_the_system_keeps_every_word() {
    for text in ["", "--", "--check", "it's \"a\" $b\n# \\c `d`", "é:x"] {
        for (setup, judging) in [
            (None, Judging::ExitCode),
            (None, Judging::Dump),
            (Some(text.to_owned()), Judging::Lenient),
        ] {
            let command = CrashCommand {
                setup,
                check: text.into(),
                judging,
                has_errors: judging != Judging::Dump,
                acknowledgements: (judging == Judging::Dump).then(|| text.into()),
                program: "./load".into(),
                arguments: vec![text.into(), "100".into()],
            };
            assert_eq!(CrashCommand::of_system(&command.to_string()), Some(command));
        }
    }
    assert_eq!(CrashCommand::of_system("crash.toml"), None);
}
