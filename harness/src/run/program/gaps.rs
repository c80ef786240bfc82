//! The reasons why a test of a program proves too little to be valid, each with what its user should change.

use std::path::PathBuf;
use std::{fmt, io};

use recording::{Acknowledgements, End, Limits};
use sandbox_types::disk::io_error::AfterError;

use super::dump::quotation;
use console::counts::counted;
use console::program::quoted_path;
use records::result::obligations::{Obligation, Shortfall, Subject};
use verdict::checks::catalogue;

/// Most lines of the program that a gap quotes, and most characters of each.
const QUOTED_LINES: usize = 3;
const QUOTED_LENGTH: usize = 60;

/// Evidence that a valid run needs, and that this run lacks.
#[derive(Clone, Debug)]
pub(super) enum Gap {
    Interrupted,
    /// Ordeal could not write its files or start a command.
    Error(String),
    ProgramFailed,
    ProgramKilled,
    NoChanges,
    IncompleteRecording {
        end: End,
        limits: Limits,
    },
    /// The check has not passed on the program's final files.
    CheckFailed,
    /// The check has passed on those files, but not on a copy of them.
    CheckFailsOnCopy(String),
    /// The program was killed, and the check has passed neither on its first files nor on its last files.
    CheckNeverPassed,
    CheckCannotFail,
    DumpShowsNothing,
    /// The program has written this file outside the recorded disk, and the check reads it.
    FileOutside(PathBuf),
    /// A second dump fails or differs, although no crash came between the two.
    DumpChangesData,
    /// These quoted lines have left the dump as it was.
    IdleLines(String),
    /// The same for lines that match `--acknowledgements`.
    IdleAcknowledgements(String),
    /// The dump has changed after this last line.
    ChangeAfterLines(String),
    /// A state with a wrong dump may only be ahead of these lines, which came with the same dump.
    SharedDump(String),
    /// No line matches `--acknowledgements`.
    NoMarkedLine,
    BufferedOutput,
    FilteredOutput,
    /// The acknowledgements seem to be on standard error.
    ErrorOutput,
    /// A failed state passes with the output of a later moment.
    StateAhead,
    NoOutput,
    /// The time was over before these kinds of crash points had their states.
    UntestedKinds {
        untested: usize,
        all: usize,
    },
    /// No crash can be simulated at these kinds.
    UntestableKinds(usize),
    /// The time was over before these kinds of calls had their errors.
    UntestedErrors {
        untested: usize,
        all: usize,
    },
    /// The program has behaved differently in its further runs, so that no error has hit these kinds of calls.
    MissedErrors {
        kinds: usize,
        example: String,
    },
    /// The program or the check was killed, and might have gone on to lose data.
    HungAfterError(AfterError),
    /// The time was over while a check ran.
    UnfinishedCheck,
}

impl Gap {
    pub(super) fn of_error(error: io::Error) -> Gap {
        Gap::Error(error.to_string())
    }
}

/// Quotes the acknowledgements with these numbers.
pub(super) fn quoted_lines(lines: &Acknowledgements, numbers: &[usize]) -> String {
    let mut quoted = Vec::new();
    for number in numbers.iter().take(QUOTED_LINES) {
        let line = quotation(lines.text(*number).trim_ascii_end(), QUOTED_LENGTH);
        quoted.push(format!("{line:?}"));
    }
    if numbers.len() > QUOTED_LINES {
        quoted.push(counted(numbers.len() - QUOTED_LINES, "more line"));
    }
    quoted.join(", ")
}

/// Prints a clause that can follow "because".
impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Gap::Interrupted => f.write_str("the run was interrupted: let it run to its end"),
            Gap::Error(error) => write!(f, "Ordeal could not build a state or start the check: {error}"),
            Gap::ProgramFailed => f.write_str("the program itself failed, without any crash"),
            Gap::ProgramKilled => f.write_str(
                "the program was killed at its time limit, so its later steps are untested: raise --time, \
                 or start a server from a script that ends",
            ),
            Gap::NoChanges => f.write_str(
                "the program changed no file in its working directory: give it relative paths for its data",
            ),
            Gap::IncompleteRecording { end, limits } => {
                f.write_str("the recording ended before the program, ")?;
                match end {
                    End::Limit => write!(
                        f,
                        "at its limit of {} MB or {}: let the program write less",
                        limits.bytes / 1_000_000,
                        counted(limits.events, "call")
                    ),
                    End::Unwritable => f.write_str("when the disk of the results was full: free some space"),
                    End::Untracked => f.write_str("when a write failed or files changed without a call: run the test again"),
                }
            }
            Gap::CheckFailed => f.write_str("the check did not pass on the files without a crash"),
            Gap::CheckFailsOnCopy(failure) => write!(
                f,
                "the check passed on the program's final files, but on a copy of those files it {failure}: \
                 let it depend neither on the clock, inode numbers or ctimes, nor on files that it leaves outside $TMPDIR"
            ),
            Gap::CheckNeverPassed => f.write_str(
                "the check has passed on no files at all: correct the check, or let the program end by itself",
            ),
            Gap::CheckCannotFail => f.write_str(
                "the check also passes if the program's files are lost, empty or full of garbage, so it cannot fail: \
                 let it exit with another code than 0 on wrong data, or add --lenient if such files are acceptable, as in a cache",
            ),
            Gap::DumpShowsNothing => f.write_str(
                "the dump stays the same if the program's files are lost, empty or full of garbage, so it cannot fail: \
                 give --dump a command that prints the program's data from a relative path, and see nodes/commands.log for its errors",
            ),
            Gap::DumpChangesData => f.write_str(
                "a second dump does not repeat the first one, so the program's recovery loses data or the dump changes the data: \
                 run the dump twice by hand to see the difference",
            ),
            Gap::IdleLines(lines) => write!(
                f,
                "the program printed {lines} without a change of the dump, and a line that does not come right after its commit can \
                 make a loss legal: print each line after its commit, or mark the lines that are acknowledgements, \
                 as in --acknowledgements '^saved '"
            ),
            Gap::IdleAcknowledgements(lines) => write!(
                f,
                "the program acknowledged {lines} before the data reached its files, or without any new data, since the dump did \
                 not change there: print one acknowledgement after each commit, or use --check to see what a crash loses"
            ),
            Gap::ChangeAfterLines(line) => write!(
                f,
                "the dump changed after the last acknowledgement {line}, so the program may acknowledge data before that data \
                 reaches its files: print each acknowledgement after its commit, also for the last commit"
            ),
            Gap::SharedDump(lines) => write!(
                f,
                "a crash state has an unexpected dump, but the program then printed {lines} with one dump for several lines, so that \
                 state may only be ahead of its lines: print and flush exactly one acknowledgement after each commit, or use --check"
            ),
            Gap::NoMarkedLine => f.write_str(
                "no line on standard output matches --acknowledgements: correct that pattern",
            ),
            Gap::FileOutside(path) => write!(
                f,
                "the check reads {}, which the program wrote outside the recorded disk, so no crash reached that file: \
                 keep the data in the working directory, $HOME or $TMPDIR",
                quoted_path(path)
            ),
            Gap::BufferedOutput => f.write_str(
                "the program printed many lines at once, so its acknowledgements seem to have waited in a buffer: \
                 flush standard output after each line, and print one line for each commit",
            ),
            Gap::FilteredOutput => f.write_str(
                "the program's lines seem to have passed through a pipe or a file and another process, so their times say nothing about its commits: \
                 let the process that changes the files print straight to standard output, or to /dev/null if its lines promise nothing",
            ),
            Gap::ErrorOutput => f.write_str(
                "the program seems to report its progress only to standard error, so no state had those acknowledgements: \
                 run the program as sh -c 'PROGRAM 2>&1', or as sh -c 'PROGRAM 2>/dev/null' if those lines promise nothing",
            ),
            Gap::StateAhead => f.write_str(
                "a crash state passes the check only with lines that the program printed later, so those lines seem to be late: \
                 print and flush each line before the next commit begins, or let the check accept commits that have no line yet",
            ),
            Gap::NoOutput => f.write_str(
                "the check reads $ORDEAL_OUTPUT, but the program printed nothing after it began to change files: \
                 print a line to standard output after each commit, and flush it",
            ),
            Gap::UntestedKinds { untested, all } => write!(
                f,
                "the time was over before {untested} of {} had been tested with each sort of loss: raise --time, or drop it",
                counted(*all, "kind") + " of crash points"
            ),
            Gap::UntestableKinds(kinds) => write!(
                f,
                "{} of crash points had no state, because no kill can be simulated while a memory map may have dirty pages: \
                 drop --crash-model process",
                counted(*kinds, "kind")
            ),
            Gap::UntestedErrors { untested, all } => write!(
                f,
                "the time was over before {untested} of {} had been injected: raise --time, or drop it",
                counted(*all, "kind") + " of I/O errors"
            ),
            Gap::MissedErrors { kinds, example } => write!(
                f,
                "{} of calls, such as '{}', did not come when the program ran again, and so had no I/O error: let the program make \
                 the same calls in each run, and keep all its state in the working directory, $HOME or $TMPDIR",
                counted(*kinds, "kind"),
                example.escape_debug()
            ),
            Gap::HungAfterError(after) => write!(
                f,
                "{after}, so its later steps are untested: let it exit after an error, \
                 or raise --time for the program and --command-timeout for the check"
            ),
            Gap::UnfinishedCheck => f.write_str("the time was over while a check still ran: raise --time, or drop it"),
        }
    }
}

pub(super) fn in_words(gaps: &[Gap]) -> String {
    Vec::from_iter(gaps.iter().map(Gap::to_string)).join("; and ")
}

/// Returns the unmet obligation that keeps the run from being valid. No known entry excuses it.
pub(super) fn obligation(gaps: &[Gap]) -> Option<Obligation> {
    let shortfall = match gaps.first()? {
        Gap::Interrupted => Shortfall::Interrupted,
        _ => Shortfall::Missing,
    };
    let subject = Subject::Check(catalogue::CRASH_STATES.name.into());
    Some(subject.unmet(shortfall, in_words(gaps)))
}
