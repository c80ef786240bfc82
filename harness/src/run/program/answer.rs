//! The output and the end of one call of the check, and the record of a call that has not passed.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use checker::{Event, Kind, Process};
use log_search::{CommandSearch, Patterns};
use sandbox::process::Stream;
use serde_json::json;

use super::shell::{End, NODE};
use crate::run::calls::output::{self, END};
use crate::run::copies::passed;
use records::run::calls::{self, CallValue};
use records::run::copies::{CopyResult, CopyRun, Cut};

/// Most bytes of the output of `--dump`.
pub(super) const MOST_DUMP_BYTES: usize = 64 << 20;

/// The digest of a dump that succeeds and prints nothing.
pub(super) const EMPTY: u64 = 0;

/// Process number of a check on a crash state. The first run has no such number.
const PROCESS: u64 = 1 << 20;

/// The result of one call.
pub(super) struct Answer {
    pub(super) end: End,
    /// The end of the output, without the dump.
    pub(super) log: Vec<u8>,
    /// The standard output of `--dump`. It has one byte more than [`MOST_DUMP_BYTES`] if it is too long.
    pub(super) dump: Vec<u8>,
    /// True if the output has the report of a sanitizer, which may leave the exit code at 0.
    has_report: bool,
    search: CommandSearch,
}

/// A call that has not passed.
#[derive(Clone, Debug)]
pub(super) struct Complaint {
    /// How it has ended, as a clause.
    pub(super) problem: String,
    /// True if it was killed, which is no failure.
    is_undecided: bool,
    exit_code: Option<i32>,
    pub(super) log: Vec<u8>,
    pub(super) dump: Vec<u8>,
}

impl Answer {
    pub(super) fn new() -> Answer {
        Answer {
            end: End::Cancelled,
            log: Vec::new(),
            dump: Vec::new(),
            has_report: false,
            search: CommandSearch::default(),
        }
    }

    pub(super) fn add(&mut self, stream: Stream, bytes: &[u8]) {
        if stream == Stream::Output {
            let room = MOST_DUMP_BYTES + 1 - self.dump.len();
            return self.dump.extend_from_slice(&bytes[..bytes.len().min(room)]);
        }

        self.has_report |= !self.search.add(bytes, &Patterns::default()).is_empty();
        self.log.extend_from_slice(bytes);
        self.log.drain(..self.log.len().saturating_sub(END));
    }

    pub(super) fn finish(&mut self, end: End) {
        self.end = end;
        self.has_report |=
            !self.log.is_empty() && !self.search.finish(&Patterns::default()).is_empty();
    }

    /// Returns how the call has failed by itself, as a clause. `None` if it has not.
    pub(super) fn problem(&self) -> Option<String> {
        let report = self
            .has_report
            .then(|| "printed the report of a sanitizer".into());
        self.end.problem().or(report)
    }

    /// Returns a hash that is equal for two dumps with the same result. Only the message of a failed dump shows why it has failed.
    pub(super) fn digest(&self) -> u64 {
        let problem = self.problem();
        if problem.is_none() && self.dump.is_empty() {
            return EMPTY;
        }

        let mut hasher = DefaultHasher::new();
        (&self.dump, &problem, problem.is_some().then_some(&self.log)).hash(&mut hasher);
        hasher.finish()
    }

    /// Returns the record of a call that has failed by itself, or whose dump is wrong.
    pub(super) fn into_complaint(self) -> Complaint {
        Complaint {
            problem: self.problem().unwrap_or(calls::WRONG_DATA.into()),
            is_undecided: matches!(self.end, End::Late(_) | End::Cancelled),
            exit_code: self.end.code().filter(|code| *code != 0),
            log: self.log,
            dump: self.dump,
        }
    }
}

impl Complaint {
    pub(super) fn is_wrong_data(&self) -> bool {
        self.problem == calls::WRONG_DATA
    }

    fn value(&self) -> CallValue {
        let (mut output, place) = output::last_words(&self.log, true);
        // The data is no part of the failure's key, because it differs from state to state.
        if self.is_wrong_data() {
            output = "the dump matches neither the last acknowledgement nor the next one".into();
        }
        CallValue {
            call: 1,
            output,
            exit_code: self.exit_code,
            place,
        }
    }

    /// Returns the problem with the last line of the output.
    pub(super) fn in_words(&self) -> String {
        let output = self.value().output;
        match output.lines().last().filter(|_| !self.is_wrong_data()) {
            Some(line) => format!("{} (\"{line}\")", self.problem),
            None => self.problem.clone(),
        }
    }

    /// Returns it as the result of a copy. The crash has come at `at_ns`, after the part `cut` of the history.
    pub(super) fn result(&self, cut: Cut, at_ns: u64) -> CopyResult {
        let process = Process::Client(PROCESS);
        let invocation = Event {
            time: Duration::from_nanos(at_ns + 1),
            node: Some(NODE.to_string().into()),
            ..Event::new(0, process, Kind::Invoke, calls::CHECK, json!({ "call": 1 }))
        };
        let completion = Event {
            index: 1,
            kind: if self.is_undecided {
                Kind::Info
            } else {
                Kind::Fail
            },
            value: json!(self.value()),
            error: Some(self.problem.as_str().into()),
            ..invocation.clone()
        };

        let run = CopyRun {
            cut: Some(cut),
            events: vec![invocation, completion],
            ..CopyRun::default()
        };
        CopyResult {
            run: Some(Box::new(run)),
            ..passed()
        }
    }
}
