//! Finds the report with which a program has ended.
//!
//! The choice among all lines asks which of them the program survived, and so depends on the moments of the probes. But a
//! report that ends the log is the cause, however long the program took to print it and to exit.

use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::signs::{self, Meaning, TRACEBACK, any};
use crate::{Lines, Log, Question, Reach, Span, place, quote};
use records::run::cause::{LogLine, Sign};

/// Number of bytes at the end of a log in which that report must begin.
const TAIL: u64 = 1 << 20;
/// A program that logs this many lines of work after a report has survived it.
pub(super) const WENT_ON: usize = 3;

/// Errors of Rust that only say that another thread has panicked.
static CONSEQUENCE: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"Poison(?:Error|ed)|\bpoisoned\b|JoinError::Panic|Any \{ \.\. \}|\b(?:Recv|Send)Error\b|thread panicked$",
    ])
});
static NAMES_SIGNAL: LazyLock<Regex> = LazyLock::new(|| {
    any(&[r"Segmentation fault|Bus error|Illegal instruction|SIG(?:SEGV|BUS|ILL|FPE)|signal:? \d"])
});

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// A line with that level.
    Fatal,
    /// A panic or the like. Those right after it follow from it.
    Panic,
    /// An exception of Python, or of another interpreter. Programs also log those that they handle.
    Traceback,
    Script,
    /// A report of a sanitizer, after which a program may go on.
    Sanitizer,
}

#[derive(Clone, Copy, Debug)]
struct Report {
    form: Form,
    /// Offsets of its first and its last line.
    first: u64,
    last: u64,
    /// Number of lines of work between it and the way out.
    work: usize,
    is_ending: bool,
    /// True until the exception below a traceback has come.
    lacks_exception: bool,
    /// True until the first frame below a message of several lines has come.
    lacks_trace: bool,
    names_signal: bool,
}

/// Returns the first line of the report that ends a span, if it explains the end at least as well as the `chosen` line.
pub(super) fn find(
    log: Log<'_>,
    span: Span,
    question: Question,
    reach: Reach,
    chosen: Option<&LogLine>,
) -> Option<(u64, Sign)> {
    let report = last_report(log, span, reach)?;

    let is_sudden = matches!(question, Question::Signal | Question::ReportedSignal);
    let shows_life = log.has_client || report.form == Form::Fatal && report.work > 0;
    let has_served = shows_life && report.last < span.recent;
    if report.work >= WENT_ON || has_served || is_sudden && !report.names_signal {
        return None;
    }

    let is_better = chosen.is_none_or(|chosen| match (chosen.sign, report.form) {
        (Sign::Pattern, _) => false,
        _ if chosen.offset < report.first
            && signs::is_sanitizers_warning(chosen.text.as_bytes()) =>
        {
            true
        }
        (_, Form::Fatal) => chosen.sign < Sign::Error,
        (Sign::Panic, Form::Panic | Form::Traceback) => report.first <= chosen.offset,
        _ => true,
    });
    let sign = match report.form {
        Form::Fatal | Form::Script => Sign::Fatal,
        Form::Panic | Form::Traceback | Form::Sanitizer => Sign::Panic,
    };
    is_better.then_some((report.first, sign))
}

fn last_report(log: Log<'_>, span: Span, reach: Reach) -> Option<Report> {
    let begin = span.end.saturating_sub(TAIL.min(reach.bytes()));
    let mut reader = Lines::between(log.path, begin.max(span.begin), span.end)?;
    let next = || {
        reader
            .next()
            .map(|(offset, line)| (offset, signs::plain(line)))
    };
    let (offsets, lines): (Vec<u64>, Vec<String>) = std::iter::from_fn(next)
        .filter(|(_, line)| !line.is_empty())
        .unzip();

    let mut last: Option<Report> = None;
    let mut previous = "";
    for (at, (line, offset)) in lines.iter().zip(offsets).enumerate() {
        let before = std::mem::replace(&mut previous, line);
        if log.patterns.is_harmless(line.as_bytes()) {
            continue;
        }
        let meaning = signs::meaning(line.as_bytes(), log.patterns);
        let form = form_of(&lines[at..], meaning);

        if let Some(report) = &mut last
            && report.takes(line, before, meaning, form, span)
        {
            report.add(offset, line, meaning, span);
            continue;
        }

        // Python says so if an exception has not ended its main thread.
        let is_of_other_thread = before.starts_with("Exception ") && line.ends_with(TRACEBACK);
        last = form.filter(|_| !is_of_other_thread).map(|form| Report {
            form,
            first: offset,
            last: offset,
            work: 0,
            is_ending: false,
            lacks_exception: form == Form::Traceback,
            lacks_trace: form == Form::Script && place::begins_long_message(line),
            names_signal: NAMES_SIGNAL.is_match(line.as_bytes()),
        });
    }
    last
}

/// Returns the form of the report that begins with the first of these lines.
fn form_of(lines: &[String], meaning: Meaning) -> Option<Form> {
    let line = &lines[0];

    match meaning {
        _ if signs::is_sanitizers_report(line.as_bytes()) => Some(Form::Sanitizer),
        _ if place::begins_script_error(lines) => Some(Form::Script),
        Meaning::Cause(Sign::Panic) if line.ends_with(TRACEBACK) => Some(Form::Traceback),
        Meaning::Cause(Sign::Panic) => Some(Form::Panic),
        Meaning::Cause(Sign::Fatal) => Some(Form::Fatal),
        _ => None,
    }
}

impl Report {
    /// Returns false if the next line is about another failure.
    fn takes(
        &self,
        line: &str,
        before: &str,
        meaning: Meaning,
        form: Option<Form>,
        span: Span,
    ) -> bool {
        let is_chained = self.form == Form::Traceback && quote::joins_tracebacks(before.as_bytes());
        let is_inside = is_chained || self.lacks_exception && !line.ends_with(TRACEBACK);
        let is_grave =
            form.is_some() || matches!(meaning, Meaning::Cause(sign) if sign >= Sign::Error);
        if is_inside || self.lacks_trace || !is_grave {
            return true;
        }

        let has_gone_on = self.work > 0 || self.last < span.recent;
        !has_gone_on
            && match self.form {
                Form::Panic => true,
                Form::Fatal => false,
                Form::Traceback | Form::Script | Form::Sanitizer => form.is_none(),
            }
    }

    fn add(&mut self, offset: u64, line: &str, meaning: Meaning, span: Span) {
        if self.lacks_trace && !line.starts_with("    at ") {
            return;
        }
        self.lacks_trace = false;

        let is_exception = self.lacks_exception && quote::may_be_exception(line);
        let is_frame = line.starts_with("  ") || line.starts_with(['\t', '#']);

        // Other threads log while a trace is printed. But a frame long after a panic belongs to another report.
        let is_stale = self.form == Form::Panic && self.work > 0 && self.last < span.recent;
        if is_exception || is_frame && !is_stale && (self.lacks_exception || self.work < WENT_ON) {
            self.last = offset;
            self.work = 0;
            self.lacks_exception &= !is_exception;
        } else if line == TRACEBACK {
            self.lacks_exception = true;
        } else if meaning == Meaning::Ending {
            self.is_ending = true;
        } else if !self.is_ending {
            // Reports of panics and of sanitizers have lines of any form.
            let is_plain_work =
                meaning == Meaning::Plain && !matches!(self.form, Form::Panic | Form::Sanitizer);
            self.work +=
                usize::from(is_plain_work || matches!(meaning, Meaning::Routine | Meaning::Ready));
        }
    }
}

/// Returns true for a data race or undefined behaviour. By default a program goes on after these reports.
pub(super) fn is_survivable(line: &LogLine) -> bool {
    let kinds = [
        "ThreadSanitizer: data race",
        "DATA RACE",
        ": runtime error: ",
    ];

    signs::is_sanitizers_report(line.text.as_bytes())
        && kinds.iter().any(|kind| line.text.contains(kind))
}

/// Returns what the program itself has printed after such a report and all later ones, and the number of those lines.
pub(super) fn after_survivable(log: Log<'_>, span: Span, line: &LogLine) -> Option<(Span, usize)> {
    static INSIDE: LazyLock<Regex> = LazyLock::new(|| {
        any(&[r"^  |^={18}$|^SUMMARY: |: note: |^ [0-9a-f]{2} |^ \^|^<memory cannot"])
    });
    static TOTAL: LazyLock<Regex> = LazyLock::new(|| {
        any(&[r"^ThreadSanitizer: reported \d|^Found \d+ data race|(?:^|\d )Aborted\b"])
    });

    if !is_survivable(line) {
        return None;
    }
    let mut lines = Lines::between(log.path, line.offset, span.end)?;
    lines.next()?;

    let mut begin = None;
    let mut end = span.end;
    let mut count = 0;
    while let Some((offset, raw)) = lines.next() {
        let raw = &*console::terminal::without_controls(raw);
        if TOTAL.is_match(raw) {
            end = offset;
            break;
        }

        if INSIDE.is_match(raw) || signs::is_sanitizers_report(raw) {
            begin = None;
            count = 0;
        } else if !raw.is_empty() {
            begin = begin.or(Some(offset));
            count += 1;
        }
    }

    let rest = Span {
        begin: begin?,
        recent: span.recent.min(end),
        end,
        ..span
    };
    Some((rest, count))
}

/// Returns the offset of the panic from which a line follows, such as the one that has poisoned its lock.
pub(super) fn first_panic(log: Log<'_>, span: Span, line: &LogLine) -> Option<u64> {
    static PANIC: LazyLock<Regex> = LazyLock::new(|| any(&[r"\bpanicked at "]));
    static POISON: LazyLock<Regex> = LazyLock::new(|| any(&[r"(?i)poison"]));

    if !CONSEQUENCE.is_match(line.text.as_bytes()) {
        return None;
    }
    let mut lines = Lines::between(log.path, span.begin, line.offset)?;

    // The program may have survived others long before, with their failed joins and closed channels. Only poison lasts.
    let mut first = None;
    while let Some((offset, heading)) = lines.next() {
        if !PANIC.is_match(heading) || log.patterns.is_harmless(heading) {
            continue;
        }

        let message = if CONSEQUENCE.is_match(heading) {
            heading
        } else {
            lines.next().map_or(&[][..], |(_, message)| message)
        };
        if !CONSEQUENCE.is_match(message) {
            first = Some(offset);
        } else if first.is_some() && POISON.is_match(message) {
            break;
        }
    }
    first
}
