//! Output for users and programs. It escapes control characters, so names and errors from outside
//! cannot move the cursor or start a new line. It masks secrets.

use std::borrow::Cow;
use std::fmt::Arguments;
use std::io::Write as _;

use checker::terminal;
use serde_json::Value;

use crate::util::{program, secrets};

/// Prints one line on standard output, with the arguments of `println!`. It ignores a closed
/// output, such as a pipe to `head`.
macro_rules! print_line {
    ($($words:tt)*) => { $crate::util::stdout::line(format_args!($($words)*)) };
}

pub(crate) use print_line;

/// Prints a line on standard output. The macro `print_line` calls this.
pub fn line(words: Arguments<'_>) {
    let _ = writeln!(std::io::stdout(), "{}", shown(&words.to_string()));
}

/// Prints one line on standard error.
pub fn complain(text: &str) {
    let _ = writeln!(std::io::stderr(), "{}", shown(text));
}

/// Prints a JSON object as one line on standard output.
pub fn json(value: &Value) {
    let line = terminal::json(value);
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
        terminal::one_line(&program::advice(&masked))
            .into_owned()
            .into()
    } else {
        terminal::one_line(&masked).into_owned().into()
    }
}
