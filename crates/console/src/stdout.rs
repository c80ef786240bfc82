//! Output for users and programs. It escapes control characters, so names and errors from outside
//! cannot move the cursor or start a new line. It masks secrets.

use std::borrow::Cow;
use std::fmt::Arguments;
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use crate::terminal::{Colour, paint, screen_width, width};
use crate::{program, secrets};

/// Moves to the start of the line, and erases it.
const ERASE: &str = "\r\x1b[K";

/// Most characters in a line of a summary, unless a screen has another width.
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

/// Prints a text on standard output, in lines that fit the screen.
pub fn paragraph(text: &str) {
    let width = screen_width(std::io::stdout()).unwrap_or(LONGEST_LINE);
    erase_status();
    let _ = writeln!(std::io::stdout(), "{}", wrapped(&shown(text), width));
}

/// Does the same on standard error.
pub fn complain_in_paragraph(text: &str) {
    let width = screen_width(std::io::stderr()).unwrap_or(LONGEST_LINE);
    erase_status();
    let _ = writeln!(std::io::stderr(), "{}", wrapped(&shown(text), width));
}

/// Breaks a line between words, and indents its further parts. A word that is too long stays whole, because it may be a path to copy.
pub fn wrapped(line: &str, width: usize) -> String {
    let depth = line.len() - line.trim_start_matches(' ').len();
    let indent = " ".repeat((depth + 4).min(width / 2));

    // Only wide lines have the room to keep clauses together.
    let clause_ends: &[&str] = if width < LONGEST_LINE {
        &[]
    } else {
        &["; ", ", "]
    };

    let mut lines = line[..depth].to_owned();
    let mut rest = &line[depth..];
    let mut room = width.saturating_sub(depth);
    while let Some((limit, first_excess)) = rest.char_indices().nth(room) {
        // The space at a break needs no room.
        let fitting = &rest[..limit + first_excess.len_utf8()];
        let clause_end = clause_ends.iter().find_map(|gap| {
            let end = fitting.rfind(gap)? + 1;
            (end > limit / 3).then_some(end)
        });
        let mut spaces = fitting.rmatch_indices(' ').map(|(at, _)| at);
        let word_end = spaces.find(|at| !begins_with_unit(&rest[at + 1..]));
        let Some(end) = clause_end.or(word_end).or(rest.find(' ')) else {
            break;
        };

        lines.extend([rest[..end].trim_end(), "\n", &indent]);
        rest = rest[end..].trim_start_matches(' ');
        room = width - indent.len();
    }
    lines + rest
}

/// A unit stays in the line of its number.
fn begins_with_unit(text: &str) -> bool {
    let word = text.split([' ', ',', ';', ':', '.', ')']).next();
    matches!(word, Some("s" | "ms" | "%"))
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
    for width in [20, 80, LONGEST_LINE] {
        for word in ["a ", "größe, ", "one clause; "] {
            for count in [0, 1, 9, 10, 39, 40, 79, 80, 500] {
                let text = format!("  {}", word.repeat(count).trim_end());
                let lines = wrapped(&text, width);

                let fits = |line: &str| line.chars().count() <= width;
                assert!(lines.lines().all(fits), "{lines}");
                assert!(lines.split_whitespace().eq(text.split_whitespace()));
                assert_eq!(lines == text, fits(&text));
            }
        }
    }
}

#[test]
fn a_word_that_is_wider_than_the_screen_stays_whole() {
    let lines = wrapped("see results/latest/report.html for more", 12);
    assert_eq!(lines, "see\n    results/latest/report.html\n    for more");
    assert_eq!(wrapped("  a b", 1), "  a\nb");
}

#[test]
fn a_unit_stays_with_its_number() {
    assert_eq!(
        wrapped("it began at 5.7 s, here", 16),
        "it began at\n    5.7 s, here"
    );
}
