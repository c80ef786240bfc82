//! The command that started the harness, so that users can paste the commands that it prints.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::OnceLock;

static NAME: OnceLock<String> = OnceLock::new();

/// Sets what [`name`] returns. A harness that another one started uses the name of that one. Does
/// nothing after the first call of [`name`].
pub fn inherit_name(name: String) {
    let _ = NAME.set(name);
}

/// Returns the beginning of a command line for this program: `cargo run -p harness --`, or the
/// program's name as the user typed it.
pub fn name() -> &'static str {
    NAME.get_or_init(|| match started_by_cargo() {
        true => "cargo run -p harness --".into(),
        false => std::env::args_os()
            .next()
            .map_or("ordeal".into(), |typed| quoted(&typed)),
    })
}

/// Replaces `ordeal …` in a text by the command that works here.
pub fn advice(text: &str) -> String {
    text.replace("`ordeal ", &format!("`{} ", name()))
}

/// Returns true if `cargo run` started this process. Cargo then sets `CARGO_PKG_NAME`. Children of
/// this process inherit the variable, so it counts only if the parent does not have it.
fn started_by_cargo() -> bool {
    const MARK: &str = "CARGO_PKG_NAME";
    let package = std::env::var_os(MARK);
    if package.as_deref() != Some(OsStr::new("harness")) {
        return false;
    }
    let parent = format!("/proc/{}/environ", std::os::unix::process::parent_id());
    let theirs = std::fs::read(parent).unwrap_or_default();
    let marked = |variable: &[u8]| variable.starts_with(format!("{MARK}=").as_bytes());
    !theirs.split(|byte| *byte == 0).any(marked)
}

/// Quotes a word for a shell, if it needs quotes.
pub fn quoted(word: &OsStr) -> String {
    plain(word).map_or_else(|| in_quotes(word), String::from)
}

/// Quotes a word for a script that any `sh` can run. Debian's does not know the `$'…'` that keeps a printed command on one line.
pub fn quoted_for_sh(word: &OsStr) -> String {
    plain(word).map_or_else(|| in_single_quotes(&word.to_string_lossy()), String::from)
}

/// Quotes a path for a shell, even if it needs no quotes.
pub fn quoted_path(path: &Path) -> String {
    in_quotes(path.as_os_str())
}

/// Returns a word that needs no quotes.
fn plain(word: &OsStr) -> Option<&str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./=:,+@%".contains(&byte);

    word.to_str()
        .filter(|text| !text.is_empty() && text.bytes().all(is_plain))
}

fn in_single_quotes(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

fn in_quotes(word: &OsStr) -> String {
    match word.to_str() {
        Some(text) if safe_text::one_line(text) == text => in_single_quotes(text),
        // Plain single quotes would print control characters, such as a line feed, as they are.
        _ => {
            let letters = word.as_bytes().iter().map(|byte| match byte {
                b'\'' | b'\\' => format!("\\{}", char::from(*byte)),
                b' '..=b'~' => char::from(*byte).into(),
                byte => format!("\\x{byte:02x}"),
            });
            format!("$'{}'", letters.collect::<String>())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_shell_reads_back_what_was_quoted() {
        let odd: [&[u8]; 7] = [
            b"results",
            b"",
            b"a b",
            b"it's $(x) `y` \\z;",
            b"a\n::error::b\x1b[2J\\'",
            b"\xff\xfe1",
            "n\u{202e}é".as_bytes(),
        ];
        for word in odd.map(OsStr::from_bytes) {
            for text in [quoted(word), in_quotes(word)] {
                assert!(!text.contains(['\n', '\x1b', '\u{202e}']), "{text:?}");
                let script = format!("printf %s {text}");
                let Ok(read) = Command::new("bash").args(["-c", &script]).output() else {
                    return;
                };
                assert_eq!(read.stdout, word.as_bytes(), "{text}");
            }
        }
    }
}
