//! Patterns of paths. Files that differ only in numbers and random letters play the same part in every run.

use std::path::Path;

/// Shortest name that counts as a hash.
const HASH_DIGITS: usize = 16;
/// Number of random letters that `mkstemp(3)` puts at the end of a name.
const TEMPORARY_LETTERS: usize = 6;

/// Returns a glob pattern that matches the path, and those that differ only in numbers, random letters and secrets.
pub fn pattern(path: &Path) -> String {
    // Secrets go first, because no mask would find one that has lost its digits.
    let path = path.to_string_lossy();
    let text = console::secrets::current().replaced(&path, "*");
    let mut names = Vec::from_iter(text.split('/'));

    // Stores of hashed files spread them over directories such as `ab/cd`.
    if let Some((file, directories)) = names.split_last_mut()
        && file.chars().take_while(char::is_ascii_hexdigit).count() >= HASH_DIGITS
    {
        let inner = directories.iter_mut().rev();
        inner
            .take_while(|name| name.len() <= 3 && is_hex(name))
            .for_each(|name| *name = "*");
    }

    Vec::from_iter(names.into_iter().map(pattern_of_name)).join("/")
}

fn pattern_of_name(name: &str) -> String {
    let is_sign = |letter: char| !letter.is_ascii_alphanumeric();
    let mut out = String::new();
    let mut push = |letter: char| {
        if letter != '*' || !out.ends_with('*') {
            out.push(letter);
        }
    };

    for piece in name.split_inclusive(is_sign) {
        let word = piece.trim_end_matches(is_sign);
        let stem = stem(word);
        stem.chars().for_each(&mut push);
        if stem != word {
            push('*');
        }

        // The others have a meaning in patterns or in `--nemesis`.
        let plain = |sign| if "._-@".contains(sign) { sign } else { '*' };
        piece[word.len()..].chars().map(plain).for_each(&mut push);
    }
    out
}

/// Returns the beginning of a word that is the same in every run. `tmp123` has one, but `00a1ff` and `Xk3b9Q` do not.
fn stem(word: &str) -> &str {
    let letters = word.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let has_inner_digit = letters.contains(|letter: char| letter.is_ascii_digit());
    let has_mixed_case = |text: &str| {
        text.contains(|letter: char| letter.is_ascii_uppercase())
            && text.contains(|letter: char| letter.is_ascii_lowercase())
    };

    if word.strip_prefix("tmp").is_some_and(|rest| {
        rest.len() >= TEMPORARY_LETTERS && (has_inner_digit || has_mixed_case(rest))
    }) {
        return "tmp";
    }

    let is_number = is_hex(letters) && (letters != word || word.len() >= HASH_DIGITS);
    let is_drawn = word.len() == TEMPORARY_LETTERS && has_mixed_case(&word[1..]);
    if is_number || is_drawn || has_inner_digit {
        ""
    } else {
        letters
    }
}

fn is_hex(word: &str) -> bool {
    word.chars().all(|letter| letter.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn numbers_and_random_letters_do_not_make_new_patterns() {
        for (path, wanted) in [
            (
                "member/snap/0000000000000002-00000000000013af.snap",
                "member/snap/*-*.snap",
            ),
            ("member/snap/tmp482910", "member/snap/tmp*"),
            ("pg_wal/00000001000000000000000A", "pg_wal/*"),
            (
                "db/#innodb_redo/#ib_redo12_tmp",
                "db/*innodb_redo/*ib_redo*_tmp",
            ),
            ("nodes.conf.Xk3b9Q", "nodes.conf.*"),
            ("nodes.conf.aKqbZr", "nodes.conf.*"),
            (".tmpAbCdEf", ".tmp*"),
            ("data/ab/3f/ab3f00e1c2d4e5f6a7b8.zst", "data/*/*/*.zst"),
            ("db/postmaster.pid", "db/postmaster.pid"),
            ("version-2/currentEpoch", "version-*/currentEpoch"),
        ] {
            assert_eq!(pattern(Path::new(path)), wanted);
        }
    }

    #[test]
    fn every_path_matches_its_own_pattern() {
        let letters: Vec<char> = "ab9F0*?[]/._- ,:\u{e4}".chars().collect();
        let mut rng = StdRng::seed_from_u64(1);
        for _ in 0..5000 {
            let length = rng.random_range(1..12);
            let path: String = (0..length)
                .map(|_| letters[rng.random_range(0..letters.len())])
                .collect();
            let glob = glob::Pattern::new(&pattern(Path::new(&path))).unwrap();
            assert!(glob.matches(&path), "{path} and {glob}");
        }
    }
}
