//! Makes text from outside safe to print. The crate `safe-text` does the work, because the harness needs it too.

use std::borrow::Cow;

use serde_json::Value;

/// Returns the text as one line, in which nothing is a command for a terminal or a CI system.
pub fn one_line(text: &str) -> Cow<'_, str> {
    safe_text::one_line(text)
}

/// Leaves out the middle of a text with more than `most` characters, and says how much that is.
pub fn shortened(text: &str, most: usize) -> Cow<'_, str> {
    safe_text::shortened(text, most)
}

/// Returns a JSON value as one line. It escapes the same characters as [`one_line`], in JSON's own way.
pub fn json(value: &Value) -> String {
    safe_text::json(value)
}
