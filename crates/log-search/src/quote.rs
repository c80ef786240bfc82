//! Quote of a cause in one line. Many runtimes print the reason on another line than the one that
//! announces it, and JSON hides it among other fields.

use std::path::Path;
use std::sync::LazyLock;

use regex::bytes::Regex;
use serde_json::Value;

use crate::Lines;
use crate::signs::{self, TRACEBACK, any};

/// Length of the longest quote, in characters.
const LONGEST: usize = 500;
/// Number of bytes after a line in which its reason may stand.
const TRACE_WITHIN: u64 = 4 << 20;
/// Number of lines after a heading that may belong to its reason.
const REASON_LINES: usize = 40;

/// The heading under which RabbitMQ explains a failed start.
const BOOT_FAILED: &str = "BOOT FAILED";

/// Lines whose reason follows on the next lines.
static HEADING: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"panicked at .*:$|^terminate called after|=== ASSERTION FAILED ===|BOOT FAILED|^=[A-Z]+ REPORT",
        r"^Error occurred during initialization of|InnoDB: Assertion failure|FATAL CONFIG FILE ERROR",
        r"(?:crasher|terminating|Reason for termination)\W*$|supervisor: \{|:$",
    ])
});
/// Lines that end the reason.
static TRACE: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"^(?:note: |stack backtrace|goroutine \d|Aborted|Crash dump|-+ STACK|InnoDB: We intentionally)|^\s+at |^\s+\[\{\w+,\w+,\d",
    ])
});
/// First line of an exception of Java, or of one that caused it.
static EXCEPTION: LazyLock<Regex> =
    LazyLock::new(|| any(&[r"^(?:[\w$]+\.)+[\w$]*(?:Exception|Error|Throwable)\b"]));

/// Quotes a line without the lines that follow it.
pub(super) fn alone(line: &str) -> String {
    match of_json(line) {
        Some((level, message)) => cut(format!("{level} {message}").trim()),
        None => cut(line),
    }
}

/// Quotes the line at which `lines` stands. Returns the quote, and the same without time and level.
/// Paths in the run folder lose that long beginning.
pub(super) fn at(lines: &mut Lines, folder: &Path) -> Option<(String, String)> {
    let folder = format!("{}/nodes/", folder.display());
    let plain = |line: &[u8]| signs::plain(line).replace(&folder, "nodes/");
    let (offset, line) = lines.next()?;
    let line = plain(line);
    if let Some((level, message)) = of_json(&line) {
        return Some((cut(format!("{level} {message}").trim()), cut(&message)));
    }
    let mut following = std::iter::from_fn(|| {
        let (at, line) = lines.next()?;
        (at < offset + TRACE_WITHIN).then(|| plain(line))
    })
    .peekable();
    let (line, reason) = if line.ends_with(TRACEBACK) {
        (of_traceback(following).unwrap_or(line), None)
    } else if following.next_if(|next| next == TRACEBACK).is_some() {
        (line, of_traceback(following))
    } else if line != BOOT_FAILED && without_prefix(&line, &line).trim() == BOOT_FAILED {
        // Chance decides whether the printed or the logged copy comes first, so both must give one quote.
        let lines = Vec::from_iter([line].into_iter().chain(following.take(REASON_LINES)));
        let reason = logged_copy(BOOT_FAILED, &lines).and_then(|it| of_heading(BOOT_FAILED, it));
        (BOOT_FAILED.into(), reason)
    } else if HEADING.is_match(line.as_bytes())
        && !(following.peek()).is_some_and(|next| EXCEPTION.is_match(next.as_bytes()))
    {
        let following = Vec::from_iter(following.take(2 * REASON_LINES));
        let reason = of_heading(&line, logged_copy(&line, &following).unwrap_or(following));
        (line, reason)
    } else {
        (line, of_exception(following))
    };
    let joined = |head: &str| {
        let head = head.trim();
        cut(&match &reason {
            Some(reason) => format!(
                "{}: {reason}",
                cut_to(head, LONGEST / 2).trim_end_matches(':')
            ),
            None => head.to_owned(),
        })
    };
    Some((joined(&line), joined(message(&line))))
}

/// Cuts a text to the length of a quote.
pub(super) fn cut(text: &str) -> String {
    cut_to(text, LONGEST)
}

/// Cuts the middle out of a long text. Chains of errors have their root at the end.
fn cut_to(text: &str, most: usize) -> String {
    let letters: Vec<char> = text.replace('\t', " ").chars().collect();
    if letters.len() <= most {
        return letters.into_iter().collect();
    }
    let (head, tail) = (most * 2 / 3, most / 3 - 1);
    let kept = letters[..head].iter().chain(&['…']);
    kept.chain(&letters[letters.len() - tail..]).collect()
}

/// Returns what follows the level of a line.
pub(super) fn message(line: &str) -> &str {
    let end = signs::level(line.as_bytes()).map_or(0, |(_, end)| end);
    match line[end..].trim_start_matches([']', ':', ' ', '\t', '"']) {
        "" => line,
        // The level of glog stands before the time.
        rest if line[..end].ends_with(':') && rest.starts_with(|c: char| c.is_ascii_digit()) => {
            rest.split_once("] ").map_or(rest, |(_, message)| message)
        }
        rest => rest,
    }
}

/// Returns the level and the message of a line of JSON, with the fields that explain the message.
fn of_json(line: &str) -> Option<(String, String)> {
    let Value::Object(mut fields) = serde_json::from_str(line).ok()? else {
        return None;
    };
    for nested in ["attr", "fields"] {
        if let Some(Value::Object(inner)) = fields.remove(nested) {
            // The outer message wins over one in the attributes.
            for (name, value) in inner {
                let is_taken = fields.contains_key(&name);
                fields.insert(
                    if is_taken {
                        format!("{nested}.{name}")
                    } else {
                        name
                    },
                    value,
                );
            }
        }
    }
    let mut take = |names: &[&str]| {
        let value = names.iter().find_map(|name| fields.remove(*name))?;
        Some(words(&value))
    };
    let mut message = take(&["msg", "message"])?;
    let level = take(&["level", "severity", "levelname", "lvl", "s"]).unwrap_or_default();
    if let Some(error) = take(&["error", "err", "exception"]) {
        message += &format!(": {error}");
    }
    let routine =
        "t ts time timestamp @timestamp c id ctx svc caller logger target stack stacktrace";
    fields.retain(|name, _| !routine.split(' ').any(|known| known == name));
    for (name, value) in &fields {
        message += &format!(" {name}={}", words(value));
    }
    Some((level, message))
}

fn words(value: &Value) -> String {
    match value {
        Value::String(text) => text.split_whitespace().collect::<Vec<_>>().join(" "),
        // WiredTiger nests its message.
        Value::Object(fields) if fields.contains_key("msg") => words(&fields["msg"]),
        other => other.to_string(),
    }
}

/// Returns true for the sentences between the tracebacks of a chain of Python exceptions.
pub(super) fn joins_tracebacks(line: &[u8]) -> bool {
    line.starts_with(b"During handling of the above")
        || line.starts_with(b"The above exception was")
}

/// Other threads log during a traceback. Their lines begin with a time or a level, and an exception with its name.
pub(super) fn may_be_exception(line: &str) -> bool {
    let name = line.split([':', ' ']).next().unwrap_or_default();

    name.starts_with(|letter: char| letter.is_alphabetic() || letter == '_')
        && signs::level(name.as_bytes()).is_none()
        && line != TRACEBACK
}

/// Returns the exception that ends a Python traceback. Of a chain it returns the last and the first.
fn of_traceback(lines: impl Iterator<Item = String>) -> Option<String> {
    let mut lines = lines.filter(|line| may_be_exception(line));
    let first = lines.next()?;
    let mut last = None;
    while lines
        .next()
        .is_some_and(|line| joins_tracebacks(line.as_bytes()))
    {
        last = lines.next();
    }
    Some(match last {
        Some(last) => format!("{}; caused by {first}", cut_to(&last, LONGEST / 2)),
        None => first,
    })
}

/// Returns the exception of Java that follows a line, and the root of its causes.
fn of_exception(lines: impl Iterator<Item = String>) -> Option<String> {
    let mut lines = lines.filter(|line| !line.is_empty()).peekable();
    let exception = lines.next_if(|line| EXCEPTION.is_match(line.as_bytes()));
    let mut root = None;
    while let Some(line) = lines.next() {
        if line == "Caused by:" {
            // Rust's `anyhow` lists the causes below this line.
            root = lines.take_while(|line| line.starts_with(' ')).last();
            break;
        } else if let Some(cause) = line.strip_prefix("Caused by: ") {
            root = Some(cause.to_owned());
        } else if !line.starts_with(char::is_whitespace) {
            break;
        }
    }
    let root = root.map(|root| format!("caused by {}", root.trim()));
    match (exception, root) {
        (Some(exception), Some(root)) => {
            Some(format!("{}; {root}", cut_to(&exception, LONGEST / 4)))
        }
        (exception, root) => exception.or(root),
    }
}

/// Returns the lines below the logged copy of a printed heading, without their prefixes. RabbitMQ prints why it does not
/// boot, and logs the same. That copy is whole, but can cut into the printed one at any line.
fn logged_copy(heading: &str, lines: &[String]) -> Option<Vec<String>> {
    let is_logged = |line: &str| signs::level(line.as_bytes()).is_some();
    if is_logged(heading) {
        return None;
    }

    let is_copy =
        |line: &String| is_logged(line) && without_prefix(line, line).trim() == heading.trim();
    let copy = lines.iter().take(REASON_LINES).position(is_copy)?;

    let below = lines[copy + 1..].iter().take_while(|line| is_logged(line));
    let texts = below.map(|line| without_prefix(line, line).into());
    Some(texts.collect())
}

/// Joins the lines that follow a heading, up to a stack trace or the next message.
fn of_heading(heading: &str, lines: Vec<String>) -> Option<String> {
    let level = |line: &str| signs::level(line.as_bytes()).map(|(level, _)| level);
    let mut reason = String::new();
    for line in lines.into_iter().take(REASON_LINES) {
        let is_foreign = level(&line).is_some_and(|own| Some(own) != level(heading));
        let words: Vec<&str> = without_prefix(&line, heading).split_whitespace().collect();
        let is_blank = !words
            .iter()
            .any(|word| word.contains(char::is_alphanumeric));
        if TRACE.is_match(line.as_bytes())
            || reason.len() > LONGEST
            || (is_foreign && !reason.is_empty())
        {
            break;
        }
        if !is_blank {
            reason = reason + " " + &words.join(" ");
            // These have a reason of one line, and any output may follow.
            let is_short = ["panicked at", "terminate called", "ASSERTION"];
            if is_short.iter().any(|words| heading.contains(words)) && !reason.ends_with("failed") {
                break;
            }
        }
    }
    let reason: String = reason.trim().chars().take(LONGEST * 2 / 3).collect();
    (!reason.is_empty()).then_some(reason)
}

/// Removes time, level and Erlang's process from a line that continues a logged heading.
fn without_prefix<'a>(line: &'a str, heading: &str) -> &'a str {
    if signs::level(heading.as_bytes()).is_none() {
        return line;
    }
    let rest = message(line);
    match rest.split_once('>') {
        Some((process, rest)) if process.starts_with("<0.") => rest,
        _ => rest,
    }
}
