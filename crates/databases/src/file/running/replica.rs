//! Reads the fields of a status that only the invariants need.

use std::collections::BTreeSet;

use serde_json::Value;

use super::status::number;
use records::run::replica::{Configuration, Replica};

/// Most bytes of a digest or a name, and most names in a list. A run stores every status, so it ignores larger fields.
const LONGEST_TEXT: usize = 256;
const MOST_NAMES: usize = 256;

/// `name_of` turns the database's word for a node into Ordeal's, and returns other words as they are.
pub(super) fn read(answer: &Value, name_of: impl Fn(String) -> String) -> Replica {
    // Raft libraries write "nobody" as 0 or -1.
    let vote = text(&answer["vote"]).filter(|vote| !["0", "-1"].contains(&vote.as_str()));

    Replica {
        incarnation: text(&answer["incarnation"]),
        vote: vote.map(&name_of),
        commit: number(answer, "commit"),
        digest: text(&answer["digest"]),
        members: members(answer, &name_of),
    }
}

fn members(answer: &Value, name_of: &impl Fn(String) -> String) -> Option<Configuration> {
    let names = |field: &str| -> Option<BTreeSet<String>> {
        match &answer[field] {
            Value::Null => Some(BTreeSet::new()),
            Value::Array(names) if names.len() <= MOST_NAMES => {
                names.iter().map(|name| text(name).map(name_of)).collect()
            }
            _ => None,
        }
    };

    Some(Configuration {
        // A node that waits to be added knows no configuration yet.
        voters: names("voters").filter(|voters| !voters.is_empty())?,
        outgoing: names("outgoing")?,
        learners: names("learners")?,
        index: number(answer, "members_index").or_else(|| number(answer, "position"))?,
    })
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::Number(number) => Some(number.to_string()),
        Value::String(text) if (1..=LONGEST_TEXT).contains(&text.len()) => Some(text.clone()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn stored(answer: &Value) -> Value {
        json!(read(answer, |id| format!("n{id}")))
    }

    #[test]
    fn numbers_and_texts_are_read_alike_and_in_any_order() {
        let answer =
            json!({"vote": 2, "commit": "7", "digest": 99, "voters": ["2", 1], "position": 8});
        let members = json!({"voters": ["n1", "n2"], "index": 8});

        assert_eq!(
            stored(&answer),
            json!({"vote": "n2", "commit": 7, "digest": "99", "members": members})
        );
    }

    #[test]
    fn an_empty_or_malformed_field_counts_as_missing() {
        for answer in [
            json!({"vote": 0, "digest": "", "applied": 5}),
            json!({"vote": -1, "digest": "x".repeat(LONGEST_TEXT + 1)}),
            json!({"voters": [1]}),
            json!({"voters": [], "members_index": 1}),
            json!({"voters": [1, {"id": 2}], "members_index": 1}),
            json!({"voters": [1], "outgoing": "2,3", "members_index": 1}),
        ] {
            assert_eq!(stored(&answer), json!({}), "{answer}");
        }
    }
}
