//! The names of a failure in earlier releases. Users' entries and findings still have these words.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Symptom;

/// An earlier name or symptom of a report. A report has at most one of each kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Alias {
    /// Its `what` in the first release.
    Name(String),
    /// The check that has found it in a copy, and that reports the same failure after a real crash.
    Check(String),
    /// Its symptom in the releases whose keys had no place. Several failures may share it.
    Unplaced(Symptom),
    /// The same, if that quotes a line which the node has survived. An entry for it is about another failure.
    Survived(Symptom),
    /// Its symptom in a release whose keys had places.
    Placed(Symptom),
}

impl Alias {
    /// Returns its symptom, unless it is only a name.
    pub fn symptom_mut(&mut self) -> Option<&mut Symptom> {
        match self {
            Alias::Name(_) | Alias::Check(_) => None,
            Alias::Unplaced(symptom) | Alias::Survived(symptom) | Alias::Placed(symptom) => {
                Some(symptom)
            }
        }
    }
}

/// The fields of a report in which files have its aliases.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    #[serde(skip_serializing_if = "Option::is_none")]
    former: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    check_in_copy: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    former_symptom: Option<Symptom>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_survived_former: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    probed_symptom: Option<Symptom>,
}

pub(super) fn serialize<S: Serializer>(
    aliases: &[Alias],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let mut stored = Stored::default();
    for alias in aliases.iter().cloned() {
        match alias {
            Alias::Name(name) => stored.former = Some(name),
            Alias::Check(check) => stored.check_in_copy = Some(check),
            Alias::Unplaced(symptom) => stored.former_symptom = Some(symptom),
            Alias::Survived(symptom) => {
                stored.former_symptom = Some(symptom);
                stored.has_survived_former = true;
            }
            Alias::Placed(symptom) => stored.probed_symptom = Some(symptom),
        }
    }
    stored.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Alias>, D::Error> {
    let stored = Stored::deserialize(from)?;
    let unplaced = if stored.has_survived_former {
        Alias::Survived
    } else {
        Alias::Unplaced
    };

    let aliases = [
        stored.former.map(Alias::Name),
        stored.check_in_copy.map(Alias::Check),
        stored.former_symptom.map(unplaced),
        stored.probed_symptom.map(Alias::Placed),
    ];
    Ok(aliases.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::result::failure::{Class, Report};

    #[test]
    fn aliases_keep_their_released_fields() {
        let stored = json!({
            "check": "nodes", "what": "torn", "lines": [], "former": "failed", "has_survived_former": true,
            "former_symptom": {"class": "crash", "key": "a"}, "probed_symptom": {"class": "crash", "key": "b"},
        });

        let report = Report::deserialize(&stored).unwrap();

        let crash = |key| Symptom::new(Class::Crash, key);
        assert_eq!(
            report.aliases,
            [
                Alias::Name("failed".into()),
                Alias::Survived(crash("a")),
                Alias::Placed(crash("b"))
            ]
        );
        assert_eq!(json!(report), stored);
    }
}
