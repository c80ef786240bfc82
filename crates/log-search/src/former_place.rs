//! Finds the function that earlier releases added to a generic message. Entries of known failures have their keys.

use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::signs::any;

/// Number of lines from a message on in which its stack trace must stand.
const WITHIN_LINES: usize = 100;

/// Messages of runtimes that say nothing about the program.
static GENERIC: LazyLock<Regex> = LazyLock::new(|| {
    any(&[
        r"^panic: (?:runtime error|assignment to entry in nil map|(?:send on|close of) (?:closed|nil) channel)",
        r"\b(?:NullPointer|\w*IndexOutOfBounds|NoSuchElement|ConcurrentModification)Exception\b",
        r"\bAssertionError$|^(?:Key|Index|ZeroDivision)Error\b|'NoneType' object",
    ])
});

/// Beginnings of the names of functions that belong to a runtime.
const RUNTIME: [&str; 6] = ["panic", "runtime.", "internal/", "java.", "jdk.", "sun."];

/// Returns the innermost function of the program, if its `message` is generic. `lines` begin at that message.
pub(super) fn top_function(message: &str, lines: impl Iterator<Item = String>) -> Option<String> {
    if !GENERIC.is_match(message.as_bytes()) {
        return None;
    }
    let lines: Vec<String> = lines.take(WITHIN_LINES).collect();

    // Python prints the innermost function last, and then the message.
    let traceback = lines
        .iter()
        .take_while(|line| !GENERIC.is_match(line.as_bytes()));
    if let Some(function) = traceback.filter_map(|line| python_frame(line)).last() {
        return Some(function.into());
    }

    let mut frames = lines
        .windows(2)
        .filter_map(|pair| java_frame(&pair[1]).or_else(|| go_frame(&pair[0], &pair[1])));
    let function =
        frames.find(|function| !RUNTIME.iter().any(|name| function.starts_with(name)))?;

    // The path of a package and the numbers of closures change between versions.
    let name = function.rsplit('/').next()?;
    Some(name.replace(|letter: char| letter.is_ascii_digit(), ""))
}

fn python_frame(line: &str) -> Option<&str> {
    Some(line.strip_prefix("  File \"")?.rsplit_once(", in ")?.1)
}

fn java_frame(line: &str) -> Option<&str> {
    Some(line.trim_start().strip_prefix("at ")?.split_once('(')?.0)
}

fn go_frame<'a>(line: &'a str, place: &str) -> Option<&'a str> {
    let (function, _) = line.strip_suffix(')')?.rsplit_once('(')?;
    (place.starts_with(char::is_whitespace) && place.contains(".go:")).then_some(function)
}

#[test]
fn only_a_generic_message_gets_the_innermost_function_of_the_program() {
    let go = "goroutine 1 [running]:\npanic({0x1})\n\t/go/panic.go:7\nexample.com/db/v3/wal.(*WAL).cut(0x0)\n\t/db/wal.go:9 +0x1d\nmain.main()\n\t/db/main.go:3";
    let java = "java.util.NoSuchElementException\n\tat java.base/java.util.TreeMap.key(TreeMap.java:1)\n\tat db.Log.last(Log.java:7)";
    let python = "Traceback (most recent call last):\n  File \"a.py\", line 1, in main\n  File \"a.py\", line 5, in load\nKeyError: 7";

    for (message, trace, function) in [
        (
            "panic: runtime error: invalid memory address",
            go,
            Some("wal.(*WAL).cut"),
        ),
        ("panic: the log is torn", go, None),
        (
            "java.util.NoSuchElementException",
            java,
            Some("db.Log.last"),
        ),
        ("KeyError: 7", python, Some("load")),
    ] {
        assert_eq!(
            top_function(message, trace.lines().map(String::from)).as_deref(),
            function
        );
    }
}
