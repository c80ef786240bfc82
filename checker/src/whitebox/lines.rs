//! Reads evidence from JSON lines such as `{"s":7,"t":123456789,"e":{"commit":{"last":[5,3]}}}`.
//! Each node has one file.
//!
//! - `s` numbers the events of one process, from 1.
//! - `t` is the monotonic clock of the machine in nanoseconds.
//! - `e` is the event.
//!
//! A file has the events of all processes of a node, and `start` is the first event of each
//! process. A process that is killed can leave an incomplete last line. An unreadable line is
//! therefore normal at the end of the file and before a `start`. If the process is killed at once,
//! its `start` is the incomplete line.

use std::fmt;
use std::io::{self, BufRead};

use serde::{Deserialize, Serialize};

use crate::whitebox::{Event, Node, Place, compact};

/// A line of evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// Number of the event in its process, from 1.
    #[serde(rename = "s")]
    pub sequence: u64,
    /// Monotonic clock of the machine, in nanoseconds.
    #[serde(rename = "t")]
    pub at_ns: u64,
    /// The event.
    #[serde(rename = "e")]
    pub event: Event,
}

impl Line {
    /// Reads a line.
    ///
    /// Programs that use this library get the optimized code of this crate, even if they are built
    /// without optimization.
    ///
    /// # Errors
    /// The text is no line of evidence.
    pub fn parse(text: &[u8]) -> Result<Line, serde_json::Error> {
        serde_json::from_slice(text)
    }

    /// Reads only the time and the name of the event, such as `commit`. That is much faster than
    /// [`Line::parse`]. Returns `None` if the line does not begin like those that `node` writes.
    pub fn head(text: &[u8]) -> Option<(u64, &[u8])> {
        let text = text.strip_prefix(b"{\"s\":")?;
        let at = text.iter().position(|byte| *byte == b',')?;
        let text = text[at..].strip_prefix(b",\"t\":")?;
        let at = text.iter().position(|byte| *byte == b',')?;
        let at_ns = std::str::from_utf8(&text[..at]).ok()?.parse().ok()?;
        let text = text[at..].strip_prefix(b",\"e\":{\"")?;
        let end = text.iter().position(|byte| *byte == b'"')?;
        Some((at_ns, &text[..end]))
    }
}

/// Reason why evidence cannot be read.
#[derive(Debug)]
pub enum LineError {
    /// The operating system reported an error.
    Io(io::Error),
    /// A line is damaged or missing, and the end of a process does not explain it.
    Damaged {
        /// Line number, from 1.
        line: u64,
        /// Description of the error.
        why: String,
    },
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LineError::Io(error) => write!(f, "cannot be read: {error}"),
            LineError::Damaged { line, why } => write!(f, "line {line}: {why}"),
        }
    }
}

impl std::error::Error for LineError {}

/// Reader for the evidence of one node.
pub struct Lines<R> {
    from: R,
    reader: Reader,
}

impl<R: BufRead> Lines<R> {
    /// Creates a reader of `from`. The first `start` in the file names the node.
    pub fn new(from: R) -> Lines<R> {
        let reader = Reader::default();
        Lines { from, reader }
    }

    /// Reads the next event. Returns `None` at the end.
    ///
    /// # Errors
    /// See [`LineError`].
    pub fn next_event(&mut self) -> Result<Option<(Place, Event)>, LineError> {
        self.reader.next_event(&mut self.from)
    }
}

/// Position in the evidence, and the state that the next line is checked against.
#[derive(Default)]
struct Reader {
    line: u64,
    node: Option<Node>,
    sequence: u64,
    buffer: Vec<u8>,
    /// Number and error of the last unreadable line. It is no error if a `start` or the end of the
    /// file follows.
    torn: Option<(u64, String)>,
}

impl Reader {
    fn next_event(&mut self, from: &mut dyn BufRead) -> Result<Option<(Place, Event)>, LineError> {
        loop {
            // Most lines need no copy. An error of the input shows again below.
            if let Some((line, length)) = from.fill_buf().ok().and_then(compact::line) {
                from.consume(length);
                self.line += 1;
                return self.place(line).map(Some);
            }
            self.buffer.clear();
            let read = from.read_until(b'\n', &mut self.buffer);
            if read.map_err(LineError::Io)? == 0 {
                return Ok(None);
            }
            self.line += 1;
            if self.buffer.iter().all(u8::is_ascii_whitespace) {
                continue;
            }
            match Line::parse(&self.buffer) {
                Ok(line) => return self.place(line).map(Some),
                Err(error) if self.torn.is_none() || may_begin_a_life(&self.buffer) => {
                    self.torn = Some((self.line, error.to_string()))
                }
                Err(_) => return Err(self.damaged()),
            }
        }
    }

    fn place(&mut self, line: Line) -> Result<(Place, Event), LineError> {
        if let Event::Start { node } = line.event {
            self.node = Some(node);
            self.sequence = line.sequence;
            self.torn = None;
        } else if self.torn.is_some() {
            return Err(self.damaged());
        } else if self.node.is_some() && line.sequence != self.sequence + 1 {
            return Err(LineError::Damaged {
                line: self.line,
                why: format!("event {} follows {}", line.sequence, self.sequence),
            });
        }
        self.sequence = line.sequence;
        let Some(node) = self.node else {
            return Err(LineError::Damaged {
                line: self.line,
                why: "evidence begins with a start, which names the node".to_owned(),
            });
        };
        let place = Place {
            node,
            line: self.line,
            at_ns: line.at_ns,
        };
        Ok((place, line.event))
    }

    fn damaged(&mut self) -> LineError {
        let (line, why) = self.torn.take().unwrap_or_default();
        LineError::Damaged { line, why }
    }
}

/// Returns true if a killed process can have left this as its first line.
fn may_begin_a_life(torn: &[u8]) -> bool {
    let first = br#"{"s":1,"#;
    torn.starts_with(first) || first.starts_with(torn.trim_ascii_end())
}

struct Source<R> {
    lines: Lines<R>,
    next: Option<(Place, Event)>,
}

/// Evidence of several nodes as one iterator, ordered by time.
pub struct Merged<R> {
    sources: Vec<Source<R>>,
    failures: Vec<(usize, LineError)>,
}

impl<R: BufRead> Merged<R> {
    /// Creates an iterator over the events of all `sources`.
    pub fn new(sources: impl IntoIterator<Item = R>) -> Merged<R> {
        let mut merged = Merged {
            sources: Vec::new(),
            failures: Vec::new(),
        };
        for (number, source) in sources.into_iter().enumerate() {
            merged.sources.push(Source {
                lines: Lines::new(source),
                next: None,
            });
            merged.advance(number);
        }
        merged
    }

    /// Returns the sources that could not be read to their end, by position, with the errors. All
    /// other sources are read completely.
    pub fn failures(&self) -> &[(usize, LineError)] {
        &self.failures
    }

    /// Returns the events up to the time `until_ns`, from sources that still grow. Each call looks for new lines, so
    /// a source must hold back a line until it is whole.
    pub fn until(&mut self, until_ns: u64) -> impl Iterator<Item = (Place, Event)> {
        for number in 0..self.sources.len() {
            let has_failed = self.failures.iter().any(|(failed, _)| *failed == number);
            if self.sources[number].next.is_none() && !has_failed {
                self.advance(number);
            }
        }
        std::iter::from_fn(move || self.next_until(until_ns))
    }

    fn next_until(&mut self, until_ns: u64) -> Option<(Place, Event)> {
        let next = |(number, source): (usize, &Source<R>)| {
            source.next.as_ref().map(|(place, _)| (place.at_ns, number))
        };
        let first = self.sources.iter().enumerate().filter_map(next).min();
        let (_, number) = first.filter(|(at_ns, _)| *at_ns <= until_ns)?;
        let event = self.sources[number].next.take();
        self.advance(number);
        event
    }

    fn advance(&mut self, number: usize) {
        let source = &mut self.sources[number];
        match source.lines.next_event() {
            Ok(event) => source.next = event,
            Err(error) => self.failures.push((number, error)),
        }
    }
}

impl<R: BufRead> Iterator for Merged<R> {
    type Item = (Place, Event);

    /// Returns the next event of all sources. O(sources).
    fn next(&mut self) -> Option<(Place, Event)> {
        self.next_until(u64::MAX)
    }
}
