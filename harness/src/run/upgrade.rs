//! Preparation of `--upgrade-to`: names the old and the new program.

use std::path::Path;

use nemesis::operator::Upgrade;
use records::plan::Plan;
use records::run::upgrade::Versions;

/// Describes the upgrade from one program to another. `version` asks a program for its version. If that does not
/// tell them apart, their paths do.
pub(super) fn of(
    plan: &Plan,
    old: &Path,
    new: &Path,
    version: impl Fn(&Path) -> Option<String>,
) -> Upgrade {
    let (from, to) = match (version(old), version(new)) {
        (Some(from), Some(to)) if short(&from) != short(&to) => (short(&from), short(&to)),
        (Some(from), Some(to)) if from != to => (from, to),
        _ => (old.display().to_string(), new.display().to_string()),
    };
    Upgrade {
        binary: new.into(),
        old: (!super::images::is_one(new)).then(|| old.into()),
        versions: Versions { from, to },
        seed: plan.stimulus.seed,
        changes_members: plan.changes_members(),
    }
}

/// Drops what follows the number in a line of `--version`, such as the compiler.
fn short(line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    let is_number =
        |word: &&str| word.contains('.') && word.contains(|sign: char| sign.is_ascii_digit());
    let last = words.iter().position(is_number);
    words[..last.map_or(words.len(), |last| last + 1)].join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_get_the_shortest_names_that_differ() {
        for (old, new, name) in [
            ("db v=9.0.3 sha=1", "db v=9.1.0 sha=2", "db v=9.1.0"),
            ("db v=9.0.3 sha=1", "db v=9.0.3 sha=2", "db v=9.0.3 sha=2"),
            ("db v=9.0.3", "db v=9.0.3", "new"),
        ] {
            let version =
                |path: &Path| Some(if path == Path::new("old") { old } else { new }.to_owned());
            assert_eq!(
                of(&Plan::default(), "old".as_ref(), "new".as_ref(), version)
                    .versions
                    .to,
                name
            );
        }
    }
}
