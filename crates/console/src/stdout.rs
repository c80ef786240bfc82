//! Output for users and programs. It escapes control characters, so names and errors from outside
//! cannot move the cursor or start a new line. It masks secrets.

use std::borrow::Cow;
use std::fmt::Arguments;
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use crate::terminal::{Colour, paint, width};
use crate::{program, secrets};

/// Moves to the start of the line, and erases it.
const ERASE: &str = "\r\x1b[K";

/// Most characters in a line of a summary.
pub const LONGEST_LINE: usize = 160;

/// True while the last line of the terminal is a [`status`].
static HAS_STATUS: AtomicBool = AtomicBool::new(false);

/// Prints one line on standard output, with the arguments of `println!`. It ignores a closed
/// output, such as a pipe to `head`.
#[macro_export]
macro_rules! print_line {
    ($($words:tt)*) => { $crate::stdout::line(format_args!($($words)*)) };
}
pub use print_line;

/// Prints a line on standard output. The macro `print_line` calls this.
pub fn line(words: Arguments<'_>) {
    erase_status();
    let _ = writeln!(std::io::stdout(), "{}", shown(&words.to_string()));
}

/// Prints a text on standard output, in lines of at most [`LONGEST_LINE`] characters.
pub fn paragraph(text: &str) {
    erase_status();
    let _ = writeln!(std::io::stdout(), "{}", wrapped(&shown(text)));
}

/// Does the same on standard error.
pub fn complain_in_paragraph(text: &str) {
    erase_status();
    let _ = writeln!(std::io::stderr(), "{}", wrapped(&shown(text)));
}

/// Breaks a line, if possible between clauses, and indents its further parts.
fn wrapped(line: &str) -> String {
    let depth = line.len() - line.trim_start_matches(' ').len();
    let indent = " ".repeat(depth.min(LONGEST_LINE / 2) + 4);

    let mut lines = String::new();
    let mut rest = line;
    let mut room = LONGEST_LINE;
    while let Some((limit, _)) = rest.char_indices().nth(room) {
        let fitting = &rest[..limit];
        let gap = ["; ", ", ", " "].into_iter().find_map(|gap| {
            let end = fitting.rfind(gap)? + gap.len();
            (end > limit / 3).then_some(end)
        });

        let (first, later) = rest.split_at(gap.unwrap_or(limit));
        lines.extend([first.trim_end(), "\n", &indent]);
        rest = later;
        room = LONGEST_LINE - indent.len();
    }
    lines + rest
}

/// Prints one line on standard error.
pub fn complain(text: &str) {
    erase_status();
    let _ = writeln!(std::io::stderr(), "{}", shown(text));
}

/// Prints one line on standard error, after a label of our own.
pub fn labelled(label: &str, colour: Option<Colour>, text: &str) {
    let label = colour.map_or(label.into(), |colour| paint(label, colour));
    erase_status();
    let _ = writeln!(std::io::stderr(), "{label} {}", shown(text));
}

/// Shows a line that the next line replaces. Standard error must be a terminal.
pub fn status(text: &str) {
    // A line that wraps could not be erased.
    let line: String = shown(text)
        .chars()
        .take(width().unwrap_or(80) - 1)
        .collect();
    HAS_STATUS.store(true, Ordering::Relaxed);
    let _ = write!(std::io::stderr(), "{ERASE}{line}");
}

/// Erases the [`status`], if there is one.
pub fn erase_status() {
    if HAS_STATUS.swap(false, Ordering::Relaxed) {
        let _ = write!(std::io::stderr(), "{ERASE}");
    }
}

/// Prints a JSON object as one line on standard output.
pub fn json(value: &Value) {
    let line = safe_text::json(value);
    let _ = writeln!(
        std::io::stdout(),
        "{}",
        secrets::current().masked_json(&line)
    );
}

/// Makes a line safe for a terminal. In advice it also replaces `ordeal …` by the command that
/// works here.
pub fn shown(text: &str) -> Cow<'_, str> {
    let masked = secrets::current().masked_output(text);

    if masked.contains("`ordeal ") {
        safe_text::one_line(&program::advice(&masked))
            .into_owned()
            .into()
    } else {
        safe_text::one_line(&masked).into_owned().into()
    }
}

#[test]
fn a_wrapped_text_keeps_its_words_in_short_lines() {
    for word in ["a ", "größe, ", "one clause; ", "値"] {
        for count in [0, 1, 80, 81, 160, 161, 500] {
            let text = format!("  {}", word.repeat(count));
            let lines = wrapped(&text);

            assert!(
                lines
                    .lines()
                    .all(|line| line.chars().count() <= LONGEST_LINE),
                "{lines}"
            );
            assert_eq!(lines.replace([' ', '\n'], ""), text.replace(' ', ""));
            assert_eq!(lines == text, text.chars().count() <= LONGEST_LINE);
        }
    }
}
