//! Search for the line of a log that says why a program ended or does not answer.
//!
//! The search reads what the program printed since its last start. It notes each different line that
//! looks like a cause, then chooses one that the program did not survive, and quotes it.

#![allow(missing_docs, reason = "only the harness uses this crate")]

mod choice;
mod command_search;
mod fatal;
mod forbidden;
mod last_words;
mod of_command;
mod place;
mod quote;
mod signs;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom};
use std::path::Path;

use nix::sys::signal::Signal;
use sandbox::stacks::{Frame, Stack};

use crate::choice::Candidates;
use console::pattern::Pattern;
use records::run::cause::{LogLine, Sign, Status};

pub use crate::fatal::fatal_lines;
pub use crate::forbidden::forbidden_lines;
pub use crate::of_command::take_place;
pub use crate::place::Place;
pub use crate::signs::Patterns;
pub use command_search::{CommandSearch, Found};
pub use forbidden::{Kinds, Notable, Rule};

/// Variables that ask the runtime of a server for the stack trace of a crash. Go and Java print it unasked.
///
/// A Rust library would take a trace for each error that it creates, which slows the server down.
pub const BACKTRACES: [(&str, &str); 4] = [
    ("RUST_BACKTRACE", "1"),
    ("RUST_LIB_BACKTRACE", "0"),
    ("PYTHONFAULTHANDLER", "1"),
    ("UBSAN_OPTIONS", "print_stacktrace=1"),
];

/// Number of bytes of a line that count. JSON lines with a stack trace are long.
const LONGEST_LINE: u64 = 64 << 10;
/// A program that prints more than this after one start mostly repeats itself.
const FLOOD_BYTES: u64 = 128 << 20;
/// A search then reads this much at each place, so that the run ends in time.
const REACH_IN_FLOOD: u64 = 2 << 20;

/// Part of a log that one start of a program printed, with the signs that the program lived. All
/// numbers are offsets in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// The program started here.
    pub begin: u64,
    /// The program answered for several more seconds after the lines before this.
    pub recent: u64,
    /// The program answered after the lines before this.
    pub answered: u64,
    /// The program ran for at least one more second after the lines before this.
    pub late: u64,
    /// The output ends here.
    pub end: u64,
}

/// Failure that a line shall explain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    /// The program has ended.
    End,
    /// The program has aborted, which it does after it has said why.
    Abort,
    /// A signal has ended the program without warning, such as SIGSEGV or SIGKILL.
    Signal,
    /// A shell or an init process reports such a signal by its exit code.
    ReportedSignal,
    /// The program runs, but does not answer.
    Silence,
    /// The program answers, but its cluster does not work.
    Malfunction,
}

impl Question {
    /// Returns the question about a program that has ended with this status.
    pub fn about(status: Status) -> Question {
        match (status, status.signal()) {
            (_, Some(Signal::SIGABRT)) => Question::Abort,
            (Status::Signal(_), _) => Question::Signal,
            (Status::Code(_), Some(_)) => Question::ReportedSignal,
            (Status::Code(_), None) => Question::End,
        }
    }

    fn is_about_end(self) -> bool {
        !matches!(self, Question::Silence | Question::Malfunction)
    }
}

/// Result of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// The line that answers the question.
    pub line: Option<LogLine>,
    /// Place of an end.
    pub place: Place,
}

impl Answer {
    /// Keeps only lines with such a sign.
    #[must_use]
    pub fn filter(mut self, is_telling: impl Fn(Sign) -> bool) -> Answer {
        if self.line.take_if(|line| !is_telling(line.sign)).is_some() {
            self.place = Place::default();
        }
        self
    }

    /// Returns true if its line is a report that may be survived, and no sanitizer has a part in the stack of an abort.
    pub fn is_refuted_by(&self, abort: &Stack) -> bool {
        let may_be_sanitizers = |frame: &Frame| match &frame.function {
            Some(function) => ["__sanitizer", "__ubsan", "__tsan"]
                .iter()
                .any(|name| function.contains(name)),
            None => !frame.file.starts_with("libc.so"),
        };

        self.line.as_ref().is_some_and(last_words::is_survivable)
            && abort.is_complete
            && !abort.frames.iter().any(may_be_sanitizers)
    }
}

/// Effort of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Little, because the run goes on. The search does not count lines, so the number of its line is 0.
    Quick,
    /// As much as a verdict deserves.
    Full,
}

impl Reach {
    /// Returns how much a search reads at each of three places: after the start, from the last
    /// answers on, and before the end.
    fn bytes(self) -> u64 {
        match self {
            Reach::Quick => 128 << 10,
            Reach::Full => 32 << 20,
        }
    }
}

/// Log of one program.
#[derive(Clone, Copy, Debug)]
pub struct Log<'a> {
    /// The run folder.
    pub folder: &'a Path,
    /// Path of the log, in that folder.
    pub path: &'a Path,
    /// Patterns of the system file.
    pub patterns: &'a Patterns,
    /// True if a client probes the program. Otherwise an answer may only mean that its process runs.
    pub has_client: bool,
}

/// Finds the line that answers the question. A log that cannot be read has none.
pub fn search(log: Log<'_>, span: Span, question: Question, reach: Reach) -> Answer {
    let Some(candidates) = read(log, span, question, reach) else {
        return Answer::default();
    };
    let quoted = |(offset, sign)| quote_at(log, span, reach, offset, sign);

    let mut line = candidates.choose().and_then(quoted);
    if let Some(line) = &mut line
        && question.is_about_end()
    {
        add_last_trace(line, log, span);
    }

    let mut answer = Answer {
        line,
        ..Answer::default()
    };
    if question.is_about_end() {
        read_last_words(&mut answer, log, span, question, reach);

        if let Some(line) = &answer.line
            && let Some((rest, lines)) = last_words::after_survivable(log, span, line)
        {
            let later = search(log, rest, question, reach);
            let has_reason = later
                .line
                .as_ref()
                .is_some_and(|line| line.sign >= Sign::LastLine);
            if has_reason || lines >= last_words::WENT_ON {
                return later;
            }
        }
    }
    answer
}

/// Corrects the choice for a program that has ended, and so has printed all. Also finds the place.
fn read_last_words(
    answer: &mut Answer,
    log: Log<'_>,
    span: Span,
    question: Question,
    reach: Reach,
) -> Option<()> {
    let chosen = answer.line.as_ref();
    let (offset, sign) = last_words::find(log, span, question, reach, chosen)
        .or(chosen.map(|line| (line.offset, line.sign)))?;
    let (mut line, mut place) = quote_with_place(log, span, reach, offset, sign)?;

    if reach == Reach::Full
        && let Some(offset) = last_words::first_panic(log, span, &line)
    {
        (line, place) = quote_with_place(log, span, reach, offset, Sign::Panic)?;
    }
    if line.sign < Sign::Error {
        // After a sanitizer's trace the program may have gone on.
        let mut lines = tail(log, span.begin, span.end);
        if lines
            .iter()
            .any(|line| signs::is_sanitizers_report(line.as_bytes()))
        {
            lines.clear();
        }

        let last = place::of_handler(&lines);
        if !last.functions.is_empty() {
            place = last;
        }
        line.place.clone_from(&place.functions);
    }

    answer.place = place;
    answer.line = Some(line);
    Some(())
}

/// Quotes the first line of a report that is complete.
fn quote_with_place(
    log: Log<'_>,
    span: Span,
    reach: Reach,
    offset: u64,
    sign: Sign,
) -> Option<(LogLine, Place)> {
    let mut line = quote_at(log, span, reach, offset, sign)?;

    let mut lines = Lines::between(log.path, offset, span.end)?;
    let most = if sign >= Sign::Complaint {
        place::MOST_LINES
    } else {
        1
    };
    let mut following: Vec<String> = lines.texts().take(most).collect();

    // A kill can cut a report off, and the trace of the next one is not its own.
    let next = following
        .iter()
        .skip(1)
        .position(|line| signs::is_sanitizers_report(line.as_bytes()));
    if let Some(next) = next.filter(|_| signs::is_sanitizers_report(line.text.as_bytes())) {
        following.truncate(next + 1);
    }

    if let Some(traceback) = place::first_of_group(&following) {
        line.text = quote::cut(traceback.last()?);
        line.message.clone_from(&line.text);
        following = traceback;
    }

    let place = place::of_report(&line.text, sign, &following);
    line.place.clone_from(&place.functions);
    Some((line, place))
}

/// Returns the last lines between two offsets.
fn tail(log: Log<'_>, begin: u64, end: u64) -> Vec<String> {
    let begin = end.saturating_sub(LONGEST_LINE).max(begin);
    Lines::between(log.path, begin, end).map_or_default(|mut lines| lines.texts().collect())
}

fn read(log: Log<'_>, span: Span, question: Question, reach: Reach) -> Option<Candidates<'_>> {
    let mut lines = Lines::open(log.path, span.end).ok()?;
    let mut candidates = Candidates::new(log, span, question);
    let reach = if span.end.saturating_sub(span.begin) > FLOOD_BYTES {
        reach.bytes().min(REACH_IN_FLOOD)
    } else {
        reach.bytes()
    };
    let places = [
        span.begin,
        span.recent.max(span.begin),
        span.end.saturating_sub(reach).max(span.begin),
    ];
    lines.go_to(span.begin).ok()?;
    for place in places {
        if place > lines.offset {
            // Skip the rest of the line that the jump has cut.
            lines.go_to(place - 1).ok()?;
            lines.next();
        }
        while lines.offset < place + reach
            && let Some((offset, line)) = lines.next()
        {
            candidates.read(offset, line);
        }
    }
    Some(candidates)
}

fn quote_at(log: Log<'_>, span: Span, reach: Reach, offset: u64, sign: Sign) -> Option<LogLine> {
    let mut lines = Lines::between(log.path, offset, span.end)?;
    let (text, message) = quote::at(&mut lines, log.folder)?;

    lines.go_to(offset).ok()?;
    let following = Vec::from_iter(lines.texts().take(place::MOST_LINES));
    let place = if sign >= Sign::Complaint {
        place::of_message(&text, sign, &following).functions
    } else {
        Vec::new()
    };

    let number = match reach {
        Reach::Quick => 0,
        Reach::Full => line_number(log.path, offset).ok()?,
    };
    let name = log.path.strip_prefix(log.folder).unwrap_or(log.path);
    Some(LogLine {
        log: name.to_string_lossy().into_owned(),
        offset,
        number,
        place,
        text,
        message,
        sign,
    })
}

/// Gives the place of the trace that ends a log to a line that names no cause.
fn add_last_trace(line: &mut LogLine, log: Log<'_>, span: Span) {
    if line.sign >= Sign::Error {
        return;
    }

    let place = place::of_last_trace(&tail(log, span.begin.max(span.recent), span.end));
    if !place.functions.is_empty() {
        line.place = place.functions;
    }

    // The outermost frame is no message.
    if place::is_native_frame(&line.text) {
        line.sign = Sign::Routine;
    }
}

/// Returns the offset of the first line of the span that matches one of the patterns.
pub fn find_line(log: &Path, span: Span, patterns: &[Pattern]) -> Option<u64> {
    if patterns.is_empty() {
        return None;
    }

    let mut lines = Lines::between(log, span.begin, span.end)?;
    while let Some((offset, line)) = lines.next() {
        if patterns.iter().any(|pattern| pattern.is_match(line)) {
            return Some(offset);
        }
        lines.skip_repeats(span.end);
    }
    None
}

/// Reader of a log that needs little memory, however long a line is.
pub struct Lines {
    file: BufReader<File>,
    offset: u64,
    end: u64,
    line: Vec<u8>,
    /// Number of whole lines that it has read.
    passed: u64,
}

impl Lines {
    pub fn open(log: &Path, end: u64) -> io::Result<Lines> {
        Ok(Lines {
            file: BufReader::with_capacity(LONGEST_LINE as usize, File::open(log)?),
            offset: 0,
            end,
            line: Vec::new(),
            passed: 0,
        })
    }

    /// Opens the part of a log between two offsets. `None` if the log cannot be read.
    fn between(log: &Path, begin: u64, end: u64) -> Option<Lines> {
        let mut lines = Lines::open(log, end).ok()?;
        lines.go_to(begin).ok()?;
        Some(lines)
    }

    pub fn offset(&self) -> u64 {
        self.offset
    }

    pub fn go_to(&mut self, offset: u64) -> io::Result<()> {
        self.offset = self.file.seek(SeekFrom::Start(offset))?;
        Ok(())
    }

    /// Returns the next lines without colours.
    fn texts(&mut self) -> impl Iterator<Item = String> {
        std::iter::from_fn(|| Some(signs::plain(self.next()?.1)))
    }

    /// Returns the next line with its offset. A very long one comes in pieces. After a carriage return, as behind a progress bar, a
    /// terminal shows a new line too.
    #[allow(
        clippy::should_implement_trait,
        reason = "each line borrows from the reader"
    )]
    pub fn next(&mut self) -> Option<(u64, &[u8])> {
        self.skip_zeros()?;
        let offset = self.offset;
        let most = self.end.saturating_sub(offset).min(LONGEST_LINE);

        self.line.clear();
        while (self.line.len() as u64) < most && !self.is_at_end_of_line() {
            let room = (most - self.line.len() as u64) as usize;
            let buffer = self.file.fill_buf().ok()?;
            let buffer = &buffer[..buffer.len().min(room)];
            if buffer.is_empty() {
                break;
            }

            let end = memchr::memchr2(b'\n', b'\r', buffer);
            let length = end.map_or(buffer.len(), |at| at + 1);
            self.line.extend_from_slice(&buffer[..length]);
            self.file.consume(length);
        }

        self.offset += self.line.len() as u64;
        self.passed += u64::from(self.line.ends_with(b"\n"));
        let start = self.line.iter().take_while(|byte| **byte == b'\r').count();
        (!self.line.is_empty()).then_some((offset, self.line[start..].trim_ascii_end()))
    }

    /// A carriage return ends no line that is still empty, or that a line feed ends anyway.
    fn is_at_end_of_line(&mut self) -> bool {
        match self.line.last() {
            Some(b'\r') => {
                let next = self.file.fill_buf().unwrap_or_default().first();
                !matches!(next, Some(b'\r' | b'\n')) && self.line.iter().any(|byte| *byte != b'\r')
            }
            last => last == Some(&b'\n'),
        }
    }

    /// Passes the lines that only repeat the last one, as far as they begin before `until`.
    pub fn skip_repeats(&mut self, until: u64) {
        let length = self.line.len();

        while self.line.ends_with(b"\n")
            && self.offset < until
            && self.file.buffer().starts_with(&self.line)
        {
            self.file.consume(length);
            self.offset += length as u64;
            self.passed += 1;
        }
    }

    /// Passes the hole that stands for dropped lines.
    fn skip_zeros(&mut self) -> Option<()> {
        loop {
            let buffer = self.file.fill_buf().ok()?;
            let zeros = buffer.iter().take_while(|byte| **byte == 0).count();
            if zeros == 0 {
                return Some(());
            }

            let has_only_zeros = zeros == buffer.len();
            self.file.consume(zeros);
            self.offset += zeros as u64;
            if has_only_zeros {
                let data = rustix::fs::SeekFrom::Data(self.offset);
                self.offset = rustix::fs::seek(self.file.get_ref(), data).ok()?;
            }
        }
    }
}

/// Returns the number of the line with this offset, from 1.
pub fn line_number(log: &Path, offset: u64) -> io::Result<u64> {
    let mut lines = Lines::open(log, offset)?;
    let mut number = 1;

    while lines.skip_zeros().is_some() && lines.offset < offset {
        let buffer = lines.file.fill_buf()?;
        let length = buffer.len().min((offset - lines.offset) as usize);
        if length == 0 {
            break;
        }

        number += memchr::memchr_iter(b'\n', &buffer[..length]).count() as u64;
        lines.file.consume(length);
        lines.offset += length as u64;
    }
    Ok(number)
}
