//! The terminal's width, colours and control sequences.

use std::borrow::Cow;
use std::io::IsTerminal;
use std::os::fd::{AsFd, AsRawFd as _};
use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::pattern::compile;

/// The control sequences of a terminal, by ECMA-48 and ECMA-35.
const CONTROLS: [&str; 5] = [
    // Control sequences, as for colours.
    r"(?:\x1b\[|\xc2\x9b)[0-?]*[ -/]*[@-~]",
    // Control strings, as for titles and links.
    r"\x1b[\]PX^_][^\x07\x1b\n]*(?:\x07|\x1b\\)",
    // Other escape sequences, as for character sets.
    r"\x1b[ -/]*[0-~]",
    // The bell, and the shifts between character sets.
    r"[\x07\x0e\x0f]",
    // A character that the next one overwrites.
    r"[ -~]?\x08",
];

/// Returns text without the sequences that control a terminal. One that moves to the first column becomes a carriage return.
pub fn without_controls(text: &[u8]) -> Cow<'_, [u8]> {
    static ANY: LazyLock<Regex> =
        LazyLock::new(|| compile(&CONTROLS.join("|")).expect("the tests use the expression"));

    let is_control = |byte: &u8| matches!(byte, 0x07 | 0x08 | 0x0e | 0x0f | 0x1b | 0x9b);
    if !text.iter().any(is_control) {
        return text.into();
    }

    ANY.replace_all(text, |found: &regex::bytes::Captures<'_>| match &found[0] {
        b"\x1b[G" | b"\x1b[0G" | b"\x1b[1G" => "\r",
        _ => "",
    })
}

/// Returns the width in columns of the terminal on standard error. `None` if it is not a terminal.
pub fn width() -> Option<usize> {
    width_of(std::io::stderr())
}

/// Returns the width at which to wrap the text on a stream: `COLUMNS`, or else that of its terminal. `None` stands for a log or a
/// pipe, in which scripts search for whole sentences.
pub fn screen_width(stream: impl AsFd) -> Option<usize> {
    let columns = std::env::var("COLUMNS").unwrap_or_default();
    let given = columns.parse().ok().filter(|columns| *columns > 0);
    given.or_else(|| width_of(stream))
}

fn width_of(stream: impl AsFd) -> Option<usize> {
    nix::ioctl_read_bad!(window_size, libc::TIOCGWINSZ, libc::winsize);
    let mut size = libc::winsize {
        ws_row: 0,
        ws_col: 0,
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    // SAFETY: the kernel writes one `winsize` through the pointer, which is valid during the call.
    #[allow(unsafe_code)]
    let asked = unsafe { window_size(stream.as_fd().as_raw_fd(), &mut size) };
    asked
        .ok()
        .map(|_| usize::from(size.ws_col))
        .filter(|columns| *columns > 0)
}

/// Colours a text, if standard output is a terminal and `NO_COLOR` is not set.
pub fn paint(text: &str, colour: Colour) -> String {
    if !std::io::stdout().is_terminal() || std::env::var_os("NO_COLOR").is_some() {
        return text.into();
    }
    let code = match colour {
        Colour::Good => 32,
        Colour::Bad => 31,
        Colour::Doubtful => 33,
    };
    format!("\x1b[1;{code}m{text}\x1b[0m")
}

/// The meaning of a text, which decides its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Colour {
    /// Green, for valid.
    Good,
    /// Red, for invalid.
    Bad,
    /// Yellow, for unknown.
    Doubtful,
}

#[test]
fn control_sequences_go_and_text_stays() {
    for (printed, shown) in [
        (
            "\x1b[38:5:1mred\x1b(B\x1b[m, \x1b[?25l\x1b[1 qok\x0f",
            "red, ok",
        ),
        (
            "\x1b]8;;file:///a\x1b\\link\x1b]8;;\x07 \x1b7x\x1b8",
            "link x",
        ),
        ("B\x08Bo\x08old, |\x08/\x08done", "Bold, done"),
        ("10%\x1b[2K\x1b[1Gdone", "10%\rdone"),
        ("\u{9b}31mgröße ›\tě\x1b", "größe ›\tě\x1b"),
    ] {
        assert_eq!(without_controls(printed.as_bytes()), shown.as_bytes());
    }
}
