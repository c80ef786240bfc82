//! Search for the line of a log that says why a program ended or does not answer.
//!
//! The search reads what the program printed since its last start. It notes each different line that
//! looks like a cause, then chooses one that the program did not survive, and quotes it.

mod choice;
mod quote;
mod signs;
mod stack;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use crate::cluster::log_search::choice::Candidates;
use crate::store::cause::LogLine;
use crate::util::pattern::Pattern;

pub use crate::cluster::log_search::signs::Patterns;

/// Number of bytes of a line that count. JSON lines with a stack trace are long.
const LONGEST_LINE: u64 = 64 << 10;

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
    /// A signal has ended the program without warning, such as SIGSEGV or SIGKILL.
    Signal,
    /// The program runs, but does not work.
    Silence,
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
}

/// Finds the line that answers the question. `None` if there is none, or if the log cannot be read.
pub fn search(log: Log<'_>, span: Span, question: Question, reach: Reach) -> Option<LogLine> {
    let mut lines = Lines::open(log.path, span.end).ok()?;
    let mut candidates = Candidates::new(span, log.patterns);
    let (is_quick, reach) = (reach == Reach::Quick, reach.bytes());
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
    let (offset, sign) = candidates.choose(question)?;
    lines.go_to(offset).ok()?;
    let (text, message) = quote::at(&mut lines, log.folder)?;
    lines.go_to(offset).ok()?;
    let function = stack::top_function(
        &text,
        std::iter::from_fn(|| Some(signs::plain(lines.next()?.1))),
    );
    let name = log.path.strip_prefix(log.folder).unwrap_or(log.path);
    Some(LogLine {
        log: name.to_string_lossy().into_owned(),
        offset,
        number: match is_quick {
            true => 0,
            false => lines_before(log.path, offset).ok()? + 1,
        },
        text,
        message,
        function,
        sign,
    })
}

/// Returns true if a line of the span matches one of the patterns.
pub fn has_line(log: &Path, span: Span, patterns: &[Pattern]) -> bool {
    if !patterns.is_empty()
        && let Ok(mut lines) = Lines::open(log, span.end)
        && lines.go_to(span.begin).is_ok()
    {
        while let Some((_, line)) = lines.next() {
            if patterns.iter().any(|pattern| pattern.is_match(line)) {
                return true;
            }
        }
    }
    false
}

/// Returns the last lines of a span that are not blank, at most `most` of them, each cut to the
/// length of a quote.
pub fn last_lines(log: &Path, span: Span, most: usize) -> Vec<String> {
    let mut last = Vec::new();
    let from = span.end.saturating_sub(LONGEST_LINE).max(span.begin);
    if let Ok(mut lines) = Lines::open(log, span.end)
        && lines.go_to(from).is_ok()
    {
        while let Some((_, line)) = lines.next() {
            last.push(quote::cut(signs::plain(line).trim()));
        }
    }
    last.retain(|line| !line.is_empty());
    last.split_off(last.len().saturating_sub(most))
}

/// Reader of a log that needs little memory, however long a line is.
struct Lines {
    file: BufReader<File>,
    offset: u64,
    end: u64,
    line: Vec<u8>,
}

impl Lines {
    fn open(log: &Path, end: u64) -> io::Result<Lines> {
        Ok(Lines {
            file: BufReader::with_capacity(LONGEST_LINE as usize, File::open(log)?),
            offset: 0,
            end,
            line: Vec::new(),
        })
    }

    fn go_to(&mut self, offset: u64) -> io::Result<()> {
        self.offset = self.file.seek(SeekFrom::Start(offset))?;
        Ok(())
    }

    /// Returns the next line with its offset. A very long one comes in pieces.
    fn next(&mut self) -> Option<(u64, &[u8])> {
        let offset = self.offset;
        let most = self.end.saturating_sub(offset).min(LONGEST_LINE);
        self.line.clear();
        let mut rest = (&mut self.file).take(most);
        let read = rest.read_until(b'\n', &mut self.line).ok()?;
        self.offset += read as u64;
        (read > 0).then_some((offset, self.line.trim_ascii_end()))
    }
}

fn lines_before(log: &Path, offset: u64) -> io::Result<u64> {
    let mut before = BufReader::new(File::open(log)?.take(offset));
    let mut count = 0;
    while before.skip_until(b'\n')? > 0 {
        count += 1;
    }
    Ok(count)
}
