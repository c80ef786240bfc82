//! Judges histories with known verdicts: small files in every format, and long generated histories.
//!
//! The name of a file in `specimens` begins with its verdict, followed by the object. The endings:
//! `.jsonl` for JSON lines, `.json` for an array as Jepsen writes it, `.edn` and `.txt` for EDN, and
//! `.log` for lines of Jepsen's console.

use std::path::Path;

use crate::made;
use crate::made::Family;
use checker::limits::NO_END;
use checker::linearizable::objects::Objects;
use checker::linearizable::{Linearizable, Meter};
use checker::models::ModelKind;
use checker::{Checker, History, Valid, history};

/// Maximum number of operations that a counterexample may need. A wrong sum needs every addition near it.
const LARGEST: usize = 20;

/// Judges a history with and without an explanation, and checks the size of the counterexamples.
fn expect(name: &str, history: &History, kind: ModelKind, valid: Valid) {
    let Linearizable { limits, minimum } = Linearizable::default();
    let checker = Objects {
        kind,
        limits,
        minimum,
    };
    let answer = checker.check(history);
    assert_eq!(answer.valid, valid, "{name}: {}", answer.summary);
    let alone = checker.answer_within(history, &Meter::new(NO_END));
    assert_eq!(alone, Ok(valid), "{name}");
    for violation in &answer.violations {
        let essential = violation.operations.iter().filter(|o| o.essential);
        let essential = essential.count();
        assert!((1..=LARGEST).contains(&essential), "{name}: {violation:#?}");
    }
}

#[test]
fn every_file_has_the_verdict_that_its_name_begins_with() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("specimens");
    let mut judged = 0;
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        let Some((verdict @ ("valid" | "invalid"), rest)) = name.split_once('-') else {
            continue;
        };
        let recorded = history::open(&path, None).unwrap();
        assert!(!recorded.truncated, "{name}");
        let kind = ModelKind::recognise(&recorded.history);
        let object = rest.split('.').next().unwrap();
        let object = if object == "strings" { "kv" } else { object };
        assert_eq!(Ok(kind), object.parse(), "{name}");
        let valid = match verdict {
            "valid" => Valid::Yes,
            _ => Valid::No,
        };
        expect(name, &recorded.history, kind, valid);
        judged += 1;
    }
    assert!(judged >= 10, "only {judged} files were judged");
}

/// Numbers of clients, each with the number of unknown outcomes in a thousand.
const CROWDS: [(u64, u64); 4] = [(5, 0), (10, 10), (20, 0), (50, 10)];

#[test]
#[ignore = "takes seconds"]
fn slow_every_made_up_history_has_the_expected_verdict() {
    for name in made::NAMES {
        for (clients, unknown) in CROWDS {
            // With many clients and unknown outcomes, these histories are too hard for any judge.
            let clients = match name {
                "regs" | "counter" => clients.min(20 - unknown),
                _ => clients,
            };
            for (seed, broken) in
                (1..=crate::size(1, 3)).flat_map(|seed| [(seed, false), (seed, true)])
            {
                let family = Family {
                    name,
                    operations: 1000,
                    clients,
                    keys: 1,
                    unknown,
                    broken,
                };
                // In some histories of a lock, no single changed reply is provably wrong.
                let Ok(history) = family.drawn(seed) else {
                    assert!(name == "lock" && broken, "{family}, seed {seed}");
                    continue;
                };
                let valid = if broken { Valid::No } else { Valid::Yes };
                let name = format!("{family}, seed {seed}");
                expect(&name, &history, family.kind(), valid);
            }
        }
    }
}
