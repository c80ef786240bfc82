//! One line of a log: its plain text, how alarming it sounds, and its shape.

use std::hash::{DefaultHasher, Hasher as _};

/// Words of a line that reports the end of a program, or damage.
pub const FATAL_WORDS: [&str; 9] = [
    "panic",
    "fatal",
    "assert",
    "exception",
    "traceback",
    "crash",
    "corrupt",
    "no space",
    "segmentation",
];
/// Words of a line that reports a problem.
pub const ERROR_WORDS: [&str; 8] = [
    "error",
    "[err]",
    "warn",
    "[wrn]",
    "fail",
    "cannot",
    "could not",
    "unable",
];

/// Words of the complaints that any fault causes.
const CONNECTION_WORDS: &str = "connect stream dial unreachable timeout timed deadline heartbeat";

/// Returns true if a line may only say that a peer or a client is out of reach.
pub fn is_about_connection(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    CONNECTION_WORDS.split(' ').any(|word| line.contains(word))
}

/// Returns a line as plain text. It drops the terminal's escape sequences and blanks at the end.
/// Other control characters and invalid UTF-8 become U+FFFD.
pub fn plain(bytes: &[u8]) -> String {
    let bytes = console::terminal::without_controls(bytes);
    let text = String::from_utf8_lossy(&bytes);
    let text = text.trim_end();
    if text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        return text.into();
    }
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '\t' => out.push(letter),
            '\r' => out.push(' '),
            // These change the direction of text, so they could disguise a line.
            '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => out.push('\u{fffd}'),
            letter if letter.is_control() => out.push('\u{fffd}'),
            letter => out.push(letter),
        }
    }
    out.truncate(out.trim_end().len());
    out
}

/// How alarming a line sounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// It has none of the words.
    Info,
    /// It has a word of [`ERROR_WORDS`].
    Error,
    /// It has a word of [`FATAL_WORDS`].
    Fatal,
}

impl Severity {
    /// Judges a line by its words.
    pub fn of(line: &str) -> Severity {
        let line = line.to_ascii_lowercase();
        let has = |words: &[&str]| words.iter().any(|word| line.contains(word));
        match (has(&FATAL_WORDS), has(&ERROR_WORDS)) {
            (true, _) => Severity::Fatal,
            (false, true) => Severity::Error,
            (false, false) => Severity::Info,
        }
    }
}

/// Returns a number that is the same for lines of one message. It ignores words with digits, which
/// are times, counts and names, and all after the first dozen other words.
pub fn shape(line: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    let words = line.as_bytes().split(|byte| !byte.is_ascii_alphanumeric());
    let words = words.filter(|word| word.len() > 1 && !word.iter().any(u8::is_ascii_digit));
    words.take(12).for_each(|word| hasher.write(word));
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_go_and_broken_text_stays_readable() {
        assert_eq!(plain(b"\x1b[1;31mred\x1b[0m\ttab \x1b[K\r\n"), "red\ttab");
        assert_eq!(plain(b"a\xff\0b\x1b"), "a\u{fffd}\u{fffd}b\u{fffd}");
        assert_eq!(plain("größe\u{202e}".as_bytes()), "größe\u{fffd}");
    }

    #[test]
    fn lines_of_one_message_have_one_shape() {
        let lost = |at: &str, peer: &str| shape(&format!("{at} lost the connection to {peer}"));
        assert_eq!(lost("12:00:01", "8e9e05c5"), lost("12:00:59", "91bc3c39"));
        assert_ne!(lost("1", "2"), shape("1 made a connection to 2"));
    }
}
