//! Finds the place of a crash. Two nil pointers have the same message, and only their stack traces tell them apart.
//!
//! The place is the innermost function of the program. Outer ones differ with the thread and the request that met the
//! bug, so a caller counts only if the function says little: a helper such as `must`, or one of a library.

mod names;
#[cfg(test)]
mod tests;
mod traces;

use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::cluster::log_search::signs::{self, any};
use crate::store::cause::Sign;

pub(super) use self::traces::is_native_frame;

/// Number of lines from a message on that are read for its stack trace.
pub(super) const MOST_LINES: usize = 400;
/// A runtime's trace begins within this many lines of its panic. Other threads log while it looks up the names.
const AFTER_PANIC: usize = 100;
/// A logger's trace begins within this many lines of its message.
const AFTER_ERROR: usize = 15;
/// Most lines that a program prints after the trace with which it ends.
const AFTER_LAST_TRACE: usize = 5;
/// Most frames that report a failure, such as those of a logger.
const REPORTING_FRAMES: usize = 8;
/// Number of frames in which a recursion shows.
const RECURSION_FRAMES: usize = 30;

static NO_MEMORY: LazyLock<Regex> =
    LazyLock::new(|| any(&[r"(?i)out.?of.?memory|MemoryError|bad_alloc|cannot allocate"]));
static NO_STACK: LazyLock<Regex> = LazyLock::new(|| any(&[r"(?i)stack.?overflow|RecursionError"]));

/// Author of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// The language, or nobody knows its name.
    Runtime,
    /// A package that the program uses.
    Library,
    /// The program.
    Own,
}

/// Frame of a stack trace, without what differs between builds.
#[derive(Clone, Debug)]
struct Frame {
    function: String,
    origin: Origin,
}

/// Returns the place of a message, the innermost function first. `lines` begin at that message.
pub(super) fn of_message(message: &str, sign: Sign, lines: &[String]) -> Vec<String> {
    let Some((first, rest)) = lines.split_first() else {
        return Vec::new();
    };

    // Any allocation can be the one that fails.
    if NO_MEMORY.is_match(message.as_bytes()) {
        return Vec::new();
    }

    // Structured logs have the trace in a field of the line.
    let unescaped = first
        .replace("\\n", "\n")
        .replace("\\t", "\t")
        .replace("\\\"", "\"");
    let mut lines = Vec::from_iter(unescaped.split('\n'));
    let has_no_level = |line: &&String| signs::level(line.as_bytes()).is_none();
    let lead = if sign == Sign::Panic {
        AFTER_PANIC
    } else {
        rest.iter()
            .take_while(has_no_level)
            .count()
            .min(AFTER_ERROR)
    };
    let lead = lines.len() + lead;
    lines.extend(rest.iter().map(String::as_str));

    if let Some(accesses) = traces::of_race(&lines) {
        // Which of the two accesses comes second is chance.
        let places = accesses.into_iter().map(choose);
        let mut functions = Vec::from_iter(places.filter_map(|place| place.last().cloned()));
        functions.sort();
        functions.dedup();
        return Vec::from_iter((!functions.is_empty()).then(|| functions.join(" and ")));
    }

    let frames = traces::read(&lines, lead, sign);
    if NO_STACK.is_match(message.as_bytes())
        && let Some(function) = recursive_function(&frames)
    {
        return vec![function];
    }
    choose(frames)
}

/// Returns the place in the trace with which a log ends. A handler of signals may print nothing else.
pub(super) fn of_last_trace(lines: &[String]) -> Vec<String> {
    let lines = Vec::from_iter(lines.iter().map(String::as_str));
    let Some(last) = lines.iter().rposition(|line| is_native_frame(line)) else {
        return Vec::new();
    };
    if lines.len() - last > AFTER_LAST_TRACE {
        return Vec::new();
    }

    let before = lines[..last]
        .iter()
        .rposition(|line| !is_native_frame(line));
    let first = before.map_or(0, |before| before + 1);
    choose(traces::read(&lines[first..], 1, Sign::Panic))
}

fn choose(mut frames: Vec<Frame>) -> Vec<String> {
    // A function that only reports a failure says nothing about it, and neither do those that it calls.
    let innermost = &frames[..frames.len().min(REPORTING_FRAMES)];
    if let Some(reporter) = innermost
        .iter()
        .rposition(|frame| names::only_reports(&frame.function))
        && frames[reporter + 1..]
            .iter()
            .any(|frame| frame.origin != Origin::Runtime)
    {
        frames.drain(..=reporter);
    }

    frames.retain(|frame| frame.origin != Origin::Runtime);
    let Some(first) = frames.first() else {
        return Vec::new();
    };

    // A program that is installed as a package has only its entry point outside of packages.
    let is_own = |frame: &Frame| frame.origin == Origin::Own && !names::is_entry(&frame.function);
    let is_installed = !frames.iter().any(is_own);
    let is_telling = |frame: &&Frame| {
        (frame.origin == Origin::Own || is_installed) && !names::is_helper(&frame.function)
    };
    let caller = frames
        .iter()
        .find(is_telling)
        .filter(|caller| caller.function != first.function && !names::is_entry(&caller.function));

    [first]
        .into_iter()
        .chain(caller)
        .map(|frame| frame.function.clone())
        .collect()
}

/// Returns the same function of a recursion, wherever in its cycle the stack was full.
fn recursive_function(frames: &[Frame]) -> Option<String> {
    let own = frames
        .iter()
        .filter(|frame| frame.origin != Origin::Runtime);
    let functions = Vec::from_iter(own.take(RECURSION_FRAMES).map(|frame| &frame.function));
    let recurs =
        |function: &&String| functions.iter().filter(|other| *other == function).count() > 1;

    functions.iter().copied().filter(recurs).min().cloned()
}
