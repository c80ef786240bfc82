//! Results for CI of a command that does not come to its end. Without them, the JUnit file of the last
//! night would stay, and show that night's success.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::commands::ci::github;
use console::exit::{self, Error};
use console::program;
use console::secrets::placeholders;
use records::own_files::Kind;
use records::write_whole;
use report::{CiJob, CiRun, junit};

/// Outputs that a command line asks for.
pub struct Outputs {
    junit: Option<PathBuf>,
    github: bool,
    command: String,
}

impl Outputs {
    /// Finds `--junit` and `--github`, also in a command line that has mistakes.
    pub fn named_in(words: &[OsString]) -> Outputs {
        let after = words.windows(2).find(|pair| pair[0] == "--junit");
        let after = after.map(|pair| pair[1].as_bytes());
        let joined = || (words.iter()).find_map(|word| word.as_bytes().strip_prefix(b"--junit="));
        let path = after.filter(|path| !path.starts_with(b"-")).or_else(joined);
        // Only the system file shows which of these values are secrets, and it may be unreadable.
        let may_be_secret = |word: &OsString| {
            let flags = ["--env", "--setting", "--node-flag"];
            flags
                .iter()
                .any(|flag| word.as_bytes().starts_with(flag.as_bytes()))
        };
        let shown = words.iter().take_while(|word| !may_be_secret(word));
        let shown = Vec::from_iter(shown.map(|word| word.to_string_lossy().into_owned()));
        let shown = placeholders::for_display(&shown).into_iter();
        let shown = shown.map(|word| program::quoted(word.as_ref()));
        Outputs {
            junit: path.map(|path| std::ffi::OsStr::from_bytes(path).into()),
            github: words.iter().any(|word| word == "--github"),
            command: Vec::from_iter(shown).join(" "),
        }
    }

    /// Replaces the JUnit file by a failure, which stays if the harness is killed.
    pub fn begin(&self) {
        let text = "the harness has not written its result: it still runs, or it was killed";
        self.write(&Error::new(exit::INTERNAL, text), false);
    }

    /// Writes that the command has failed.
    pub fn failed(&self, error: &Error) {
        if let Some(folder) = self.junit.as_deref().and_then(Path::parent) {
            let _ = std::fs::create_dir_all(folder);
        }
        self.write(error, self.github);
    }

    /// Ignores errors, because they would hide the failure.
    fn write(&self, error: &Error, to_github: bool) {
        let run = CiRun {
            name: "harness".into(),

            verdict: error.verdict(),
            sentence: error.message.clone(),
            command: self.command.clone(),
            ..CiRun::default()
        };
        let job = CiJob {
            runs: vec![run],
            ..CiJob::default()
        };

        if let Some(path) = &self.junit
            && Kind::Junit.may_replace(path)
        {
            let _ = write_whole(path, junit(&job).as_bytes());
        }
        if to_github {
            let _ = github::publish(&job);
        }
    }
}
