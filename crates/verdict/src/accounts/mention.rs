//! Decides whether a line of a log names a file. Many files have names such as `log` or `data`, which are also ordinary words.

use std::sync::LazyLock;

use regex::Regex;

use crate::checks::DAMAGE;
use records::result::failure::wording;

/// A number with fewer digits is more often a count than the name of a file.
const LONG_NUMBER: usize = 5;

/// Text after which a word is the name of a file.
static BEFORE_FILE: LazyLock<Regex> =
    LazyLock::new(|| wording::ascii(r"(?i)(?:/|\bfile[ =:\x22]+|\bopen(?:ing)? (?:the )?)$"));
/// Text before which a word is the name of a file.
static AFTER_FILE: LazyLock<Regex> = LazyLock::new(|| {
    wording::ascii(r"(?i)^(?: file\b|:? (?:is |was )?(?:empty|missing|too short|no such file))")
});

/// How a line names a file, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mention {
    /// It has the name, but perhaps as an ordinary word.
    Word,
    /// It means the file.
    File,
}

impl Mention {
    /// Returns how a line mentions the file with this name. Only a whole name counts: `17.sst` is not `7.sst`.
    pub fn of(name: &str, line: &str) -> Option<Mention> {
        if name.is_empty() {
            return None;
        }

        line.match_indices(name)
            .filter_map(|(at, _)| Mention::between(&line[..at], name, &line[at + name.len()..]))
            .max()
    }

    fn between(before: &str, name: &str, after: &str) -> Option<Mention> {
        if continues_name(before.chars().rev()) || continues_name(after.chars()) {
            return None;
        }

        // The directory in the path of another file is not the subject of the line.
        let is_directory = after.starts_with('/');
        if name.chars().all(|letter| letter.is_ascii_digit()) {
            let is_file = name.len() >= LONG_NUMBER || before.ends_with('/') && !is_directory;
            return is_file.then_some(Mention::File);
        }
        if !is_ordinary_word(name) {
            return Some(Mention::File);
        }

        let speaks_of_file = is_quoted(before, after)
            || BEFORE_FILE.is_match(before)
            || AFTER_FILE.is_match(after)
            || DAMAGE.is_match(before)
            || DAMAGE.is_match(after);
        Some(if speaks_of_file && !is_directory {
            Mention::File
        } else {
            Mention::Word
        })
    }
}

/// Returns true if these characters beside a name make it part of a longer name. A full stop alone does not.
fn continues_name(mut beside: impl Iterator<Item = char>) -> bool {
    beside
        .find(|letter| *letter != '.')
        .is_some_and(|letter| letter.is_alphanumeric() || "_-".contains(letter))
}

/// Returns true for a quoted word within a sentence. The keys and values of a log in JSON do not count.
fn is_quoted(before: &str, after: &str) -> bool {
    const QUOTES: [char; 3] = ['"', '\'', '`'];

    let sentence = before
        .strip_suffix(QUOTES)
        .and_then(|before| before.strip_suffix(' '));
    sentence.is_some_and(|sentence| sentence.ends_with(char::is_alphabetic))
        && after.starts_with(QUOTES)
}

/// Returns true for `data` and `Data`, but not for `LOG` or `wal.0`.
fn is_ordinary_word(name: &str) -> bool {
    name.chars().all(char::is_alphabetic) && name.chars().skip(1).all(char::is_lowercase)
}

#[cfg(test)]
mod tests {
    use super::Mention::{self, File, Word};

    #[test]
    fn only_a_whole_name_counts() {
        for (name, line, expected) in [
            ("7.sst", "cannot read db/7.sst: too short", Some(File)),
            ("7.sst", "cannot read 7.sst.", Some(File)),
            ("7.sst", "17.sst is from the future", None),
            ("7.sst", "7.sst.tmp exists", None),
            ("7.sst", "17.sst overlaps 7.sst", Some(File)),
            ("a+b", "cannot read a+b", Some(File)),
            ("LOG", "FATAL LOG has no header", Some(File)),
            ("log", "the logical clock has jumped", None),
            ("log", "wal.log is corrupt", None),
        ] {
            assert_eq!(Mention::of(name, line), expected, "{line}");
        }
    }

    #[test]
    fn an_ordinary_word_or_a_number_needs_a_sign_that_it_means_the_file() {
        for (name, line, expected) in [
            ("data", "the data has a time in the future", Some(Word)),
            ("data", r#"{"msg":"late","data":1}"#, Some(Word)),
            ("index", "the index went back", Some(Word)),
            ("data", "/var/data/8.sst is corrupt", Some(Word)),
            ("data", "cannot read /var/db/data", Some(File)),
            ("log", "the log is corrupt", Some(File)),
            ("log", "the log is empty", Some(File)),
            ("log", "cannot parse \"log\"", Some(File)),
            ("journal", "cannot open the journal", Some(File)),
            ("7", "corrupt record at 7", None),
            ("7", "cannot read base/7", Some(File)),
            ("000007", "cannot read 000007", Some(File)),
        ] {
            assert_eq!(Mention::of(name, line), expected, "{line}");
        }
    }
}
