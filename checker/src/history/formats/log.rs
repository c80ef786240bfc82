//! Reads the operations that Jepsen prints: its console output, `jepsen.log`, `history.txt`, and
//! Porcupine's etcd logs.

use std::borrow::Cow;

use crate::history::cell::Cell;
use crate::history::event::Kind;
use crate::history::formats::edn::Parser;
use crate::history::formats::{Stop, wrong};
use crate::history::input::Window;
use crate::history::rules::{Fields, Gather, Who, kind_of};

/// Names of the logger that prints operations, in current and in older releases. It stands before each operation in a log.
const LOGGERS: [&str; 2] = ["jepsen.print", "jepsen.util"];

/// Reads lines such as `INFO  jepsen.util - 3\t:invoke\t:write\t1`, and ignores all others. Returns
/// true if the last line is incomplete.
///
/// # Errors
/// An operation has an unknown type or a value that cannot be read, or no line is an operation.
pub(in crate::history) fn read(window: &mut Window<'_>, gather: &mut Gather) -> Result<bool, Stop> {
    window.next()?;
    let begin = window.line();
    let first = window
        .rest()
        .split(|byte| *byte == b'\n')
        .next()
        .unwrap_or_default();
    let first: String = String::from_utf8_lossy(first)
        .trim()
        .chars()
        .take(50)
        .collect();
    loop {
        let Some(length) = window.rest().iter().position(|byte| *byte == b'\n') else {
            if window.more()? {
                continue;
            }
            let torn = !window.rest().is_empty() && !line(window, gather, window.rest().len())?;
            if gather.is_empty() {
                return wrong(
                    begin,
                    format!(
                        "no line is an operation, such as {first:?}; expected events in JSON or EDN, or lines of a Jepsen log"
                    ),
                );
            }
            return Ok(torn);
        };
        if !line(window, gather, length)? {
            return wrong(window.line(), "the value of this operation is not complete");
        }
        window.skip(length + 1);
    }
}

/// Reads a line of this length. Returns false if it ends within a value.
fn line(window: &Window<'_>, gather: &mut Gather, length: usize) -> Result<bool, Stop> {
    let bytes = &window.rest()[..length];
    let Ok(text) = std::str::from_utf8(bytes.trim_ascii_end()) else {
        // Only lines with operations matter, and those begin with ASCII.
        let lossy = String::from_utf8_lossy(bytes);
        let has_operation = LOGGERS.iter().any(|logger| lossy.contains(logger));
        return match has_operation {
            true => wrong(window.line(), "not UTF-8 text; save the file as UTF-8"),
            false => Ok(true),
        };
    };
    let said = Said::of(text).or_else(|| {
        LOGGERS.iter().find_map(|logger| {
            let (_, after) = text.split_once(logger)?;
            Said::of(after.trim_start_matches([' ', '-', ':', '\t']))
        })
    });
    let Some(said) = said else {
        return Ok(true);
    };
    let kind = kind_of(said.kind.as_bytes()).or_else(|reason| wrong(window.line(), reason))?;
    let mut fields = Fields {
        process: said.process,
        kind: Some(kind),
        f: Some(said.f.into()),
        ..Fields::default()
    };
    let mut parser = Parser::new(said.value.as_bytes(), true);
    let value = match parser.is_done() {
        true => Ok(Cell::NULL),
        false => parser.value(gather.values()),
    };
    let rest = said.value.get(parser.position()..).unwrap_or_default();
    match (value, kind) {
        (Ok(value), Kind::Invoke | Kind::Ok) => {
            if !rest.is_empty() && !is_column(rest) {
                return wrong(
                    window.line(),
                    format!("{rest:?} follows the value; write a text with spaces in quotes"),
                );
            }
            fields.value = Some(value);
        }
        // Such an event says nothing by its value, and can have a reason in its place.
        (Ok(_), _) => {
            let reason = if rest.trim().is_empty() {
                said.value
            } else {
                rest
            };
            fields.error = Some(Cow::from(reason.trim().trim_start_matches(':')));
        }
        (Err(_), Kind::Fail | Kind::Info) => fields.error = Some(said.value.trim().into()),
        (Err(stop), _) => match stop.reason() {
            None => return Ok(false),
            Some(reason) => return wrong(window.line(), reason),
        },
    }
    gather.take(&fields, window.line())?;
    Ok(true)
}

/// Returns true if what follows a value is another column, such as the reason of an outcome. A
/// terminal can have turned the tab before it into spaces.
fn is_column(rest: &str) -> bool {
    let text = rest.trim_start();
    let gap = &rest[..rest.len() - text.len()];
    gap.contains('\t') || gap.len() > 1 || gap.len() == 1 && text.starts_with(':')
}

/// The columns of an operation.
struct Said<'a> {
    process: Who<'a>,
    kind: &'a str,
    f: &'a str,
    /// The value and everything after it.
    value: &'a str,
}

impl<'a> Said<'a> {
    /// Splits a text into its columns. Returns `None` if it is not an operation: a process, and two
    /// keywords.
    fn of(text: &'a str) -> Option<Said<'a>> {
        let (process, rest) = word(text)?;
        let process = match process.strip_prefix(':') {
            Some(name) => Who::Name(name.into()),
            None => Who::Number(process.parse().ok()?),
        };
        let (kind, rest) = word(rest)?;
        let (f, rest) = word(rest)?;
        Some(Said {
            process,
            kind: kind.strip_prefix(':')?,
            f: f.strip_prefix(':')?,
            value: rest.trim_start(),
        })
    }
}

fn word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let end = text.find(char::is_whitespace).unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}
