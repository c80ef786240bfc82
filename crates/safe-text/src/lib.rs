//! Makes text from outside safe to print. It escapes everything that a terminal or a CI system
//! would take for a command.

use std::borrow::Cow;

use serde_json::Value;

/// CI systems treat a line as a command if it contains one of these anywhere.
const COMMANDS: [&str; 3] = ["##[", "##vso[", "##teamcity["];

/// Returns the text as one line without commands. It replaces a line feed by `\n`, an escape
/// character by `\u{1b}`, and two colons at the beginning of the line by `\::`.
pub fn one_line(text: &str) -> Cow<'_, str> {
    // GitHub ignores spaces before a command.
    let begins = text.trim_start().starts_with("::");
    let commands = COMMANDS.iter().any(|command| text.contains(command));
    if !begins && !commands && !text.chars().any(is_obeyed) {
        return text.into();
    }
    let mut shown = String::with_capacity(text.len() + 8);
    for letter in text.chars() {
        match is_obeyed(letter) {
            true => shown.extend(letter.escape_default()),
            false => shown.push(letter),
        }
    }
    for command in COMMANDS {
        shown = shown.replace(command, &command.replacen("##", "#\\#", 1));
    }
    if shown.trim_start().starts_with("::") {
        shown = shown.replacen("::", "\\::", 1);
    }
    shown.into()
}

/// Leaves out the middle of a text with more than `most` characters, and says how much that is.
pub fn shortened(text: &str, most: usize) -> Cow<'_, str> {
    let length = text.chars().count();
    if length <= most {
        return text.into();
    }
    let (kept, gone) = (most / 2, length - most / 2 * 2);
    let [begin, end]: [String; 2] =
        [0, kept + gone].map(|from| text.chars().skip(from).take(kept).collect());
    format!("{begin} [… {gone} of {length} characters left out …] {end}").into()
}

/// Returns a JSON value as one line. It escapes the same characters in JSON's own way, so that a
/// JSON parser restores them.
pub fn json(value: &Value) -> String {
    let text = value.to_string();
    if !text.chars().any(is_obeyed) && !text.contains("##") {
        return text;
    }
    let mut shown = String::with_capacity(text.len() + 8);
    for letter in text.chars() {
        // In valid JSON these characters and `#` appear only in strings. All of them have at most
        // four hexadecimal digits.
        match is_obeyed(letter) || letter == '#' {
            true => shown += &format!("\\u{:04x}", u32::from(letter)),
            false => shown.push(letter),
        }
    }
    shown
}

/// Returns true for characters that move the cursor, end the line, or colour, reverse or hide text.
fn is_obeyed(letter: char) -> bool {
    letter.is_control()
        || matches!(letter,
            '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_terminal_obeys_is_shown() {
        for (text, shown) in [
            ("k1 é 键 😀", "k1 é 键 😀"),
            ("a\u{1b}[2Jb", "a\\u{1b}[2Jb"),
            ("a\n::error::b\r\tc", "a\\n::error::b\\r\\tc"),
            ("n\u{202e}1", "n\\u{202e}1"),
            ("\u{9b}31m", "\\u{9b}31m"),
            ("::error::forged", "\\::error::forged"),
            ("  ::error::forged", "  \\::error::forged"),
            ("a ##[error]b ##vso[task]", "a #\\#[error]b #\\#vso[task]"),
            ("std::io and ## 2", "std::io and ## 2"),
        ] {
            assert_eq!(one_line(text), shown);
        }
    }

    #[test]
    fn json_means_the_same_and_obeys_nothing() {
        let value = serde_json::json!({"key": "a\u{202e}b\u{7f}\n##[error]", "n": [1, -2.5e-9]});
        let text = json(&value);
        assert!(
            !text.chars().any(is_obeyed) && !text.contains("##"),
            "{text}"
        );
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }
}
