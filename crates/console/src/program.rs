//! The command that started the harness, so that users can paste the commands that it prints.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::OnceLock;

use os_display::Quotable as _;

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

/// Quotes a word of a printed command, if it needs quotes. Control characters are escaped, so the command stays on one line.
pub fn quoted(word: &OsStr) -> String {
    word.maybe_quote().to_string()
}

/// Quotes a word for a script that any `sh` can run. Debian's does not know the `$'…'` that keeps a printed command on one line.
pub fn quoted_for_sh(word: &OsStr) -> String {
    let word = word.to_string_lossy();
    let quoted = shell_words::quote(&word);
    // That crate leaves braces alone, but bash expands them even if it runs as `sh`.
    if quoted == word && word.contains('{') {
        return format!("'{word}'");
    }
    quoted.into()
}

/// Quotes a path of a printed command, even if it needs no quotes.
pub fn quoted_path(path: &Path) -> String {
    path.quote().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::ffi::OsStrExt as _;
    use std::process::Command;

    #[test]
    fn a_word_for_sh_stays_one_word_in_bash_too() {
        for word in [
            "tags{red,blue}",
            "{1..3}",
            "it's {a,b}",
            "~",
            "~root",
            "a!b",
            "*",
            "",
        ] {
            let script = format!("printf '<%s>' {}", quoted_for_sh(word.as_ref()));
            for shell in ["sh", "bash"] {
                let output = Command::new(shell).args(["-c", &script]).output().unwrap();
                assert_eq!(output.stdout, format!("<{word}>").as_bytes(), "{shell}");
            }
        }
    }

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
            for text in [quoted(word), quoted_path(word.as_ref())] {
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
