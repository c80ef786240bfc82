//! Reads the JSON records of Antithesis's SDKs, and counts them for each assertion.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::sdk::examples::Examples;
use console::excerpt::excerpt;
use console::exit::Error;
use records::Lines;
use records::run::assertions::{Assertion, Claim, Counterexample, Line, Malformed, Origin};

/// Largest number of different assertions in a run.
const MOST_ASSERTIONS: usize = 10_000;
/// Characters that are kept of a message, a file name or a malformed record.
const LONGEST_TEXT: usize = 300;
/// Characters that are kept of the details.
const LONGEST_DETAILS: usize = 4000;
/// Number of malformed records that are quoted.
const QUOTED: usize = 5;

/// Other keys are events, guidance and versions, which decide nothing.
#[derive(Deserialize)]
struct Record {
    antithesis_assert: Option<Assert>,
    antithesis_setup: Option<Value>,
}

#[derive(Deserialize)]
struct Assert {
    assert_type: AssertType,
    message: String,
    /// False if the record only declares the assertion.
    hit: bool,
    must_hit: bool,
    condition: Option<bool>,
    #[serde(default)]
    location: Value,
    details: Option<Box<RawValue>>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

/// Mends what the SDKs write although JSON does not allow it: `NaN` and `Infinity` in Python, `nan` and `inf` in C++, and
/// control characters in strings.
fn mended(text: &str) -> String {
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#""(?:[^"\\]|\\.)*"|([-+]?(?i-u:nan|inf(?:inity)?))"#).expect("a valid pattern")
    });
    let mend = |token: &Captures<'_>| match token.get(1) {
        Some(number) => format!("\"{}\"", number.as_str()),
        None => token[0].replace(char::is_control, " "),
    };
    TOKEN.replace_all(text, mend).into_owned()
}

fn parse(text: &str) -> Result<Record, String> {
    if !text.starts_with('{') {
        return Err("it is no JSON object".into());
    }
    serde_json::from_str(text)
        .or_else(|error| serde_json::from_str(&mended(text)).or(Err(error)))
        .map_err(|error| error.to_string().replace(" at line 1 ", " at "))
}

/// Counts of a run. All that decides a verdict is in the file at once, so it survives a kill of the harness.
pub(super) struct Tally {
    file: Lines,
    assertions: BTreeMap<(Claim, String), Assertion>,
    examples: BTreeMap<(Claim, String), Examples>,
    malformed: Malformed,
    /// True after the setup record.
    pub(super) is_set_up: bool,
    /// True while counterexamples prove nothing.
    pub(super) is_in_doubt: bool,
    /// Message of the first such counterexample.
    pub(super) doubted: Option<String>,
    /// The assertions that were broken, in order.
    pub(super) broken: Vec<Assertion>,
}

impl Tally {
    pub(super) fn new(file: Lines) -> Tally {
        Tally {
            file,
            assertions: BTreeMap::new(),
            examples: BTreeMap::new(),
            malformed: Malformed::default(),
            is_set_up: false,
            is_in_doubt: false,
            doubted: None,
            broken: Vec::new(),
        }
    }

    /// Counts a line. `may_be_torn` is true if a kill may have cut it off, which is no mistake of its writer.
    pub(super) fn add(&mut self, line: &str, may_be_torn: bool, origin: &Origin, time_ns: u64) {
        let text = line.trim_start_matches('\u{feff}').trim();
        let counted = parse(text).and_then(|record| {
            self.is_set_up |=
                (record.antithesis_setup).is_some_and(|setup| setup["status"] == "complete");
            (record.antithesis_assert).map_or(Ok(()), |one| self.count(&one, origin, time_ns))
        });
        if let (Err(problem), false) = (counted, text.is_empty() || may_be_torn) {
            let [text, problem] = [text, &problem].map(|text| excerpt(text, LONGEST_TEXT));
            self.refuse(origin, &format!("`{text}` ({problem})"));
        }
    }

    /// Notes that records are missing. The clause says whose, and why.
    pub(super) fn lose(&self, clause: String) {
        self.file.append(&Line::Lost(clause));
    }

    /// Counts something that cannot be read.
    pub(super) fn refuse(&mut self, origin: &Origin, what: &str) {
        self.malformed.count += 1;
        if self.malformed.quoted.len() < QUOTED {
            self.malformed.quoted.push(format!("{origin} wrote {what}"));
            self.file.append(&Line::Malformed(self.malformed.clone()));
        }
    }

    fn count(&mut self, record: &Assert, origin: &Origin, time_ns: u64) -> Result<(), String> {
        let (claim, holds) = match (record.assert_type, record.must_hit) {
            (AssertType::Always, true) => (Claim::Always, record.condition),
            (AssertType::Always, false) => (Claim::AlwaysOrUnreachable, record.condition),
            (AssertType::Sometimes, _) => (Claim::Sometimes, record.condition),
            (AssertType::Reachability, true) => (Claim::Reachable, Some(true)),
            (AssertType::Reachability, false) => (Claim::Unreachable, Some(false)),
        };
        let holds = (record
            .hit
            .then_some(holds.ok_or("missing field `condition`")))
        .transpose()?;
        let breaks = claim.is_invariant() && holds == Some(false);
        let key = (claim, excerpt(&record.message, LONGEST_TEXT));
        if breaks && self.is_in_doubt {
            self.doubted.get_or_insert(key.1);
            return Ok(());
        }
        let is_new = !self.assertions.contains_key(&key);
        // The limit must not turn an invalid run into an unknown one.
        if is_new && self.assertions.len() >= MOST_ASSERTIONS && !(breaks && self.broken.is_empty())
        {
            return Err(format!(
                "a run has at most {MOST_ASSERTIONS} messages: move data into the details"
            ));
        }
        let location = || match (
            record.location["file"].as_str(),
            record.location["begin_line"].as_u64(),
        ) {
            (None | Some(""), _) => String::new(),
            (Some(file), None) => excerpt(file, LONGEST_TEXT),
            (Some(file), Some(line)) => format!("{}:{line}", excerpt(file, LONGEST_TEXT)),
        };
        let one = self
            .assertions
            .entry(key)
            .or_insert_with_key(|(_, message)| Assertion {
                claim,
                message: message.clone(),
                location: location(),
                is_undeclared: record.hit,
                held: 0,
                missed: 0,
                failure: None,
                further: Vec::new(),
            });
        if one.location.is_empty() {
            one.location = location();
        }
        let is_declared_late = !record.hit && std::mem::take(&mut one.is_undeclared);
        let is_first = holds.is_some_and(|holds| {
            let count = if holds {
                &mut one.held
            } else {
                &mut one.missed
            };
            *count += 1;
            *count == 1
        });

        let example = breaks.then(|| Counterexample {
            time_ns,
            origin: origin.clone(),
            details: excerpt(
                record.details.as_deref().map_or("", RawValue::get),
                LONGEST_DETAILS,
            ),
        });
        let example = example.filter(|example| {
            self.examples
                .entry((claim, one.message.clone()))
                .or_default()
                .admit(example)
        });
        let is_kept = example.is_some();

        if one.failure.is_some() {
            one.further.extend(example);
        } else if is_kept {
            one.location = location();
            one.failure = example;
            self.broken.push(one.clone());
        }
        if is_new || is_first || is_declared_late || is_kept {
            self.file.append(&Line::Assertion(one.clone()));
        }
        Ok(())
    }

    /// Writes the last counts.
    pub(super) fn finish(&self) -> Result<(), Error> {
        let changed = self
            .assertions
            .values()
            .filter(|one| one.held > 1 || one.missed > 1);
        changed.for_each(|one| self.file.append(&Line::Assertion(one.clone())));
        if self.malformed.count > QUOTED as u64 {
            self.file.append(&Line::Malformed(self.malformed.clone()));
        }
        self.file.check()
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};
    use serde_json::json;

    use super::*;
    use records::run::assertions::Assertions;

    fn read(lines: impl IntoIterator<Item = String>) -> Assertions {
        let run = tempfile::tempdir().unwrap();
        let mut tally = Tally::new(Lines::create(run.path().join(records::ASSERTIONS)).unwrap());
        for (time_ns, line) in (0..).zip(lines) {
            tally.add(&line, false, &Origin::default(), time_ns);
        }
        tally.finish().unwrap();
        Assertions::read(run.path()).unwrap()
    }

    fn record(message: &str, kind: &str, [must_hit, hit, condition]: [bool; 3]) -> String {
        let fields = json!({"message": message, "assert_type": kind, "must_hit": must_hit, "hit": hit, "condition": condition});
        json!({ "antithesis_assert": fields }).to_string()
    }

    #[test]
    fn counts_agree_with_a_search_through_all_records() {
        let kinds = [
            ("always", true),
            ("always", false),
            ("reachability", false),
            ("sometimes", true),
            ("reachability", true),
        ];
        for seed in 0..200 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let all: Vec<(usize, bool, bool)> = (0..seed % 30)
                .map(|_| (rng.random_range(0..5), rng.random(), rng.random()))
                .collect();
            let line = |(at, hit, holds): &(usize, _, _)| {
                record("m", kinds[*at].0, [kinds[*at].1, *hit, *holds])
            };
            let found = read(all.iter().map(line)).assertions;
            for at in 0..5 {
                let one = found.iter().find(|one| one.claim as usize == at);
                assert_eq!(one.is_some(), all.iter().any(|record| record.0 == at));
                let Some(one) = one else { continue };
                let is_hit = |record: &(usize, bool, bool)| record.0 == at && record.1;
                let first = all
                    .iter()
                    .position(|r| is_hit(r) && (at == 2 || at < 2 && !r.2));
                let is_reached =
                    at == 1 || at == 2 || all.iter().any(|r| is_hit(r) && (at != 3 || r.2));
                assert_eq!(
                    one.failure.as_ref().map(|first| first.time_ns as usize),
                    first,
                    "{seed}"
                );
                assert_eq!(one.is_unreached(), !is_reached, "{seed}");
                assert_eq!(
                    one.held + one.missed,
                    all.iter().filter(|r| is_hit(r)).count() as u64
                );
            }
        }
    }

    #[test]
    fn only_malformed_records_are_refused() {
        let fine = [
            "",
            " \r",
            "{\"info\":[nan,-nan,inf,-inf,NaN,\"a\t:nan\"]}",
            "\u{feff}{\"event\": 1}\r",
            r#"{"event": {"a": NaN, "b": [-Infinity, "\ud800"]}}"#,
        ];
        assert_eq!(read(fine.map(String::from)).malformed.count, 0);
        let vague = record("m", "always", [true; 3]).replace("condition", "other");
        let wrong = [
            "[]",
            "7",
            "{",
            "{}{}",
            r#"{"antithesis_assert": {}}"#,
            &vague,
            &record("m", "never", [true; 3]),
        ];
        let found = read(wrong.map(String::from)).malformed;
        assert_eq!((found.count, found.quoted.len()), (7, QUOTED));
    }

    #[test]
    fn a_failure_counts_beyond_the_limit_of_messages() {
        let line = |at: usize| {
            record(
                &at.to_string(),
                "always",
                [true, true, at <= MOST_ASSERTIONS],
            )
        };
        let found = read((0..MOST_ASSERTIONS + 2).map(line));
        assert!(found.assertions[0].failure.is_some() && found.malformed.count == 1);
    }
}
