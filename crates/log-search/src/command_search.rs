//! Finds the forbidden lines and the fatal signal of a command while it prints. Unlike a node's log, that output is not kept.

use std::sync::LazyLock;

use console::excerpt::excerpt;
use console::terminal::without_controls;
use nix::sys::signal::Signal;
use records::run::cause::{Sign, Status};
use regex::bytes::Regex;

use super::forbidden::Rule;
use super::signs::{Patterns, any};
use super::{LONGEST_LINE, Place, place, quote};

/// Most characters that are quoted of a line.
const LONGEST_QUOTE: usize = 500;

/// The signals that a program causes itself, with the words of strsignal(3).
const FATAL_SIGNALS: [(Signal, &str); 5] = [
    (Signal::SIGSEGV, "Segmentation fault"),
    (Signal::SIGBUS, "Bus error"),
    (Signal::SIGILL, "Illegal instruction"),
    (Signal::SIGFPE, "Floating point exception"),
    (Signal::SIGABRT, "Aborted"),
];

/// The line with which dash or bash reports that such a signal has ended a child.
static NOTICE: LazyLock<Regex> = LazyLock::new(|| {
    let words = FATAL_SIGNALS.map(|(_, words)| words).join("|");
    any(&[
        &format!(r"^(?:{words})(?: \(core dumped\))?$"),
        &format!(r"^\S+: line \d+: +\d+ (?:{words})\b"),
    ])
});

/// Something in the output or the end of a command that fails the run.
#[derive(Debug)]
pub struct Found {
    pub rule: Rule,
    pub text: String,
    /// The part that makes the key of the failure.
    pub message: String,
    /// The further lines of a sanitizer's report.
    pub following: Vec<String>,
    pub place: Place,
}

#[derive(Default)]
pub struct CommandSearch {
    /// Beginning of a line whose end has not come yet.
    line: Vec<u8>,
    /// The latest report of a sanitizer. Only the next one, or the end, shows that it is complete.
    report: Vec<String>,
    /// The last signal that a shell has reported.
    noticed: Option<Signal>,
}

impl CommandSearch {
    /// Takes the next bytes. Returns what is complete now.
    pub fn add(&mut self, bytes: &[u8], patterns: &Patterns) -> Vec<Found> {
        let is_break = |byte: &u8| matches!(byte, b'\n' | b'\r');
        let mut found = Vec::new();

        for piece in bytes.split_inclusive(is_break) {
            self.line.extend_from_slice(piece);
            if piece.last().is_some_and(is_break) || self.line.len() as u64 >= LONGEST_LINE {
                self.end_line(patterns, &mut found);
            }
        }
        found
    }

    /// Returns the rest. The report of a sanitizer comes last.
    pub fn finish(&mut self, patterns: &Patterns) -> Vec<Found> {
        let mut found = Vec::new();
        self.end_line(patterns, &mut found);
        found.extend(self.take_report());
        found
    }

    /// Returns the fatal signal of the command with this name, or of a child that its shell has reported.
    pub fn crash(&self, status: Status, is_in_container: bool, name: &str) -> Option<Found> {
        let is_fatal = |signal: &Signal| {
            *signal == Signal::SIGTRAP || FATAL_SIGNALS.iter().any(|(fatal, _)| fatal == signal)
        };
        // A program may choose an exit code above 128 by itself, and may print "Aborted" too.
        let is_certain = |signal: &Signal| {
            matches!(status, Status::Signal(_)) || is_in_container || self.noticed == Some(*signal)
        };
        let of_child = self.noticed.filter(|signal| *signal != Signal::SIGABRT);

        let signal = (status.signal().filter(is_fatal).filter(is_certain)).or(of_child)?;
        Some(Found {
            rule: Rule::Signal,
            text: format!("killed by {signal}"),
            message: format!("{name} was killed by {signal}"),
            following: Vec::new(),
            place: Place::default(),
        })
    }

    fn end_line(&mut self, patterns: &Patterns, found: &mut Vec<Found>) {
        let mut raw = std::mem::take(&mut self.line);
        for line in without_controls(raw.trim_ascii_end()).split(|byte| *byte == b'\r') {
            self.read(line.trim_ascii_end(), patterns, found);
        }

        raw.clear();
        self.line = raw;
    }

    fn read(&mut self, line: &[u8], patterns: &Patterns, found: &mut Vec<Found>) {
        let text = || String::from_utf8_lossy(line);

        match Rule::of(line, patterns) {
            Some(Rule::Sanitizer) => {
                found.extend(self.take_report());
                return self.report.push(text().into());
            }
            Some(rule) => {
                let quote = excerpt(text().trim(), LONGEST_QUOTE);
                found.push(Found {
                    rule,
                    message: rule.key(line, patterns).unwrap_or_else(|| quote.clone()),
                    text: quote,
                    following: Vec::new(),
                    place: Place::default(),
                });
            }
            None if NOTICE.is_match(line) => {
                let mut signals = FATAL_SIGNALS.into_iter();
                let named = signals.find(|(_, words)| text().contains(words));
                self.noticed = named.map(|(signal, _)| signal);
            }
            None => {}
        }

        if (1..place::MOST_LINES).contains(&self.report.len()) {
            self.report.push(excerpt(&text(), 4 * LONGEST_QUOTE));
        }
    }

    fn take_report(&mut self) -> Option<Found> {
        let mut lines = std::mem::take(&mut self.report);
        let text = quote::cut(lines.first()?.trim());

        Some(Found {
            rule: Rule::Sanitizer,
            message: quote::message(&text).into(),
            place: place::of_report(&text, Sign::Panic, &lines),
            following: lines.split_off(1),
            text,
        })
    }
}
