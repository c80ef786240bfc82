//! Collects what client programs say beside their results: the path that a request took, and what a queue holds back.

use std::collections::BTreeMap;

use serde_json::Value;

use records::result::not_tested::NotTested;

/// Most paths of a run, and most characters of a path's name.
const MOST_PATHS: usize = 1000;
const LONGEST_NAME: usize = 100;

/// Remarks of all clients of a run.
#[derive(Default)]
pub struct Remarks {
    /// For each path, true if a request on it has succeeded.
    paths: BTreeMap<String, bool>,
    /// Messages that the queue still had when a consume last found none.
    pub held_messages: Option<u64>,
}

impl Remarks {
    /// Takes the answer to a request with this verb.
    ///
    /// # Errors
    /// The answer breaks the protocol.
    pub fn record(&mut self, verb: &str, answer: &Value) -> Result<(), String> {
        let has_succeeded = answer["type"] == "ok";

        if has_succeeded && verb == "consume" {
            self.held_messages = answer["held"].as_u64();
        }
        if answer["path"].is_null() {
            return Ok(());
        }

        let fits = |name: &&str| {
            (1..=LONGEST_NAME).contains(&name.chars().count())
                && !name.contains(char::is_control)
                && (self.paths.len() < MOST_PATHS || self.paths.contains_key(*name))
        };
        let Some(name) = answer["path"].as_str().filter(fits) else {
            let rule = format!(
                "use at most {MOST_PATHS} names, each one line of 1 to {LONGEST_NAME} characters"
            );
            self.paths
                .insert(format!("with a wrong path: {rule}"), false);
            return Err(format!("the client program gave a wrong path: {rule}"));
        };

        // A mismatch is a proper answer, but has stored nothing.
        *self.paths.entry(name.into()).or_default() |= has_succeeded;
        Ok(())
    }

    /// Returns the paths on which no request succeeded.
    pub fn not_tested(&self) -> Vec<NotTested> {
        let failed = self
            .paths
            .iter()
            .filter(|(_, has_succeeded)| !**has_succeeded);
        failed
            .map(|(name, _)| NotTested::Operation { name: name.clone() })
            .collect()
    }
}

#[test]
fn a_path_is_named_unless_one_request_on_it_succeeded() {
    let mut remarks = Remarks::default();
    let mut record = |path: &str, outcome: &str| {
        remarks.record(
            "write",
            &serde_json::json!({ "path": path, "type": outcome }),
        )
    };

    for (path, outcome) in [("small", "ok"), ("small", "fail"), ("large", "info")] {
        record(path, outcome).unwrap();
    }
    assert_eq!(
        remarks.not_tested(),
        [NotTested::Operation {
            name: "large".into()
        }]
    );
}

#[test]
fn a_wrong_path_is_refused_and_named() {
    let mut remarks = Remarks::default();
    let answer = serde_json::json!({ "path": "two\nlines", "type": "ok" });

    assert!(remarks.record("write", &answer).is_err());
    assert!(remarks.not_tested()[0].to_string().contains("wrong path"));
}
