//! Kinds of damage to a file, and the files that may get each: the promise `detects_damage_in`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use glob::Pattern;
use serde::{Deserialize, Serialize};

use console::closest::no_such;
use stdx::word::{Word as _, word_enum};

word_enum! {
    /// A kind of damage to one file.
    #[derive(PartialOrd, Ord)]
    pub enum Damage {
        /// One bit flips.
        Flip = "flip",
        /// One block becomes zeros.
        Zero = "zero",
        /// The file loses its end.
        Cut = "cut",
    }
}

impl Damage {
    /// Returns the name under which a search counts this damage to a kind of file: `flip: wal-*`.
    pub fn key(self, kind: &str) -> String {
        format!("{self}: {kind}")
    }
}

/// Patterns of files for each kind of damage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Stored", into = "Stored")]
pub struct DamagePatterns(BTreeMap<Damage, Vec<Pattern>>);

#[derive(Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "write a list of patterns such as [\"wal/*\"], or a table of such lists with the keys flip, zero and cut"
)]
enum Stored {
    /// A checksum alone promises no more: zeros or a missing end may look like the end of a log.
    Flips(Vec<String>),
    ByDamage(BTreeMap<String, Vec<String>>),
}

impl DamagePatterns {
    /// Returns true if no file may get any damage.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds files for one kind of damage.
    pub fn with(mut self, damage: Damage, files: Pattern) -> DamagePatterns {
        self.0.entry(damage).or_default().push(files);
        self
    }

    /// Drops all other kinds of damage.
    pub fn keep_only(&mut self, damage: Damage) {
        self.0.retain(|other, _| *other == damage);
    }

    /// Returns the pattern that allows this damage to a file.
    pub fn find(&self, damage: Damage, file: &Path) -> Option<&Pattern> {
        let patterns = self.0.get(&damage)?;
        patterns.iter().find(|files| files.matches_path(file))
    }

    /// Returns the patterns that match none of these files.
    pub fn unmatched(&self, files: &[PathBuf]) -> BTreeSet<String> {
        let matches_none =
            |pattern: &&Pattern| !files.iter().any(|file| pattern.matches_path(file));
        self.0
            .values()
            .flatten()
            .filter(matches_none)
            .map(Pattern::to_string)
            .collect()
    }
}

impl TryFrom<Stored> for DamagePatterns {
    type Error = String;

    fn try_from(stored: Stored) -> Result<DamagePatterns, String> {
        let table = match stored {
            Stored::Flips(texts) => BTreeMap::from([(Damage::Flip.to_string(), texts)]),
            Stored::ByDamage(table) => table,
        };

        let mut all = DamagePatterns::default();
        for (name, texts) in &table {
            let damage = Damage::named(name)
                .ok_or_else(|| no_such("kind of damage", name, Damage::WORDS))?;
            for text in texts {
                all = all.with(damage, pattern(text)?);
            }
        }
        Ok(all)
    }
}

impl From<DamagePatterns> for Stored {
    fn from(DamagePatterns(all): DamagePatterns) -> Stored {
        let texts = |patterns: &[Pattern]| -> Vec<String> {
            patterns.iter().map(Pattern::to_string).collect()
        };

        match all.get(&Damage::Flip) {
            Some(patterns) if all.len() == 1 => Stored::Flips(texts(patterns)),
            _ => Stored::ByDamage(
                all.iter()
                    .map(|(damage, patterns)| (damage.to_string(), texts(patterns)))
                    .collect(),
            ),
        }
    }
}

/// Parses a pattern for paths in the data directory.
pub fn pattern(text: &str) -> Result<Pattern, String> {
    let relative = text.trim_start_matches("{data}/").trim_start_matches("./");
    match Pattern::new(relative) {
        Ok(pattern) if !relative.is_empty() && !relative.starts_with('/') => Ok(pattern),
        _ => Err(format!(
            "\"{text}\" is no pattern for paths in the data directory: write one such as \"wal/*\""
        )),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_list_promises_only_flips_and_both_forms_are_stored_as_written() {
        for (written, promised) in [
            (json!(["wal/*"]), Damage::Flip),
            (json!({"flip": ["table"], "cut": ["wal/*"]}), Damage::Cut),
        ] {
            let patterns = DamagePatterns::deserialize(&written).unwrap();
            for &damage in Damage::ALL {
                let found = patterns.find(damage, Path::new("wal/1"));
                assert_eq!(found.is_some(), damage == promised);
            }
            assert_eq!(json!(patterns), written);
        }
    }

    #[test]
    fn a_pattern_may_begin_with_the_data_directory() {
        for text in ["./wal-*", "{data}/wal-*"] {
            assert!(pattern(text).unwrap().matches("wal-1"), "{text}");
        }
    }

    #[test]
    fn a_wrong_promise_is_refused_with_advice() {
        for (written, advice) in [
            (json!("wal/*"), "write a list"),
            (json!({"zeros": ["wal/*"]}), "'zero'"),
            (json!({"cut": ["/wal"]}), "is no pattern"),
        ] {
            let error = DamagePatterns::deserialize(&written).unwrap_err();
            assert!(error.to_string().contains(advice), "{error}");
        }
    }
}
