//! Feeds failed states to the triage, as an examination does.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use sandbox_types::disk::crash::{CallKind, CrashCall, Fate};
use sandbox_types::disk::io_error::AfterError;
use sandbox_types::disk::lost::Lost;

use super::*;
use records::run::crash_states::{Moment, Recorded};
use verdict::failures::Class;

const LIMIT: Duration = Duration::from_secs(30);

fn signature(keys: &[&str]) -> Signature {
    let symptoms = keys.iter().map(|key| Symptom::new(Class::Command, *key));
    Signature {
        symptoms: symptoms.collect(),
        crash: Crash::PowerLoss,
        is_after_error: false,
        has_crashed: true,
        is_known: false,
    }
}

fn known(keys: &[&str]) -> Signature {
    Signature {
        is_known: true,
        ..signature(keys)
    }
}

/// Returns a power loss that has damaged one file, and whose cause names another or the same. No name stands for no cause.
fn state(damaged: &str, blamed: Option<&str>) -> CrashState {
    let cause = blamed.map_or(CrashCause::NotFound, |file| CrashCause::FailedSync {
        sync: CrashCall {
            call: CallKind::Fsync,
            node: None,
            subject: file.into(),
            to: None,
            bytes: None,
            printed: None,
            times: 1,
            before_us: 0,
            fate: Fate::Kept,
        },
    });
    let lost = Lost {
        damaged: vec![damaged.into()],
        ..Lost::default()
    };

    CrashState {
        number: 1,
        at_ns: 0,
        crash: Crash::PowerLoss,
        moment: Moment::Reply {
            key: String::new(),
            value: None,
            durable_on: 0,
            unsynced: None,
        },
        lost: [("n1".into(), lost)].into(),
        late_nodes: Vec::new(),
        recorded: Some(Recorded {
            kind: String::new(),
            point: None,
            calls: Vec::new(),
            cause: Some(cause),
            first_crash: None,
            is_of_program: true,
            has_nothing_at_stake: false,
            difference: Vec::new(),
            after_error: None,
        }),
    }
}

#[derive(Debug, PartialEq)]
enum Taken {
    Counted,
    Searched,
    Kept,
}

fn take(triage: &mut Triage, failed: &Signature, state: &CrashState) -> Taken {
    if !triage.needs_search(failed, state) {
        return Taken::Counted;
    }
    triage.begin_search(failed, state);
    if triage.keep(failed, state) {
        Taken::Kept
    } else {
        Taken::Searched
    }
}

#[test]
fn one_symptom_is_kept_once_for_each_cause_within_four_searches() {
    let mut triage = Triage::new(LIMIT);
    for (damaged, blamed, expected) in [
        ("1.log", Some("1.log"), Taken::Kept),
        ("2.log", Some("2.log"), Taken::Counted),
        ("notes", Some("3.log"), Taken::Searched),
        ("index", None, Taken::Searched),
        ("table", Some("table"), Taken::Kept),
        ("other", Some("other"), Taken::Counted),
    ] {
        let taken = take(&mut triage, &signature(&["lost"]), &state(damaged, blamed));
        assert_eq!(taken, expected, "{damaged}");
    }
}

#[test]
fn after_long_searches_only_a_new_symptom_or_kind_of_crash_gets_a_search() {
    let mut triage = Triage::new(LIMIT);
    let both = signature(&["lost", "torn"]);
    take(&mut triage, &both, &state("log", Some("log")));
    triage.search_time = LIMIT;
    assert!(!triage.has_kill_like(&both));

    let kill = Signature {
        crash: Crash::Kill,
        ..both.clone()
    };
    for (failed, expected) in [
        (&signature(&["torn"]), Taken::Counted),
        (&signature(&["torn", "stuck"]), Taken::Kept),
        (&kill, Taken::Kept),
    ] {
        let taken = take(&mut triage, failed, &state("table", Some("table")));
        assert_eq!(taken, expected, "{failed:?}");
    }
    assert!(triage.has_kill_like(&both));
}

#[test]
fn an_error_is_not_blamed_for_what_a_crash_alone_does() {
    let mut after_error = state("log", Some("log"));
    after_error.recorded.as_mut().unwrap().after_error = Some(AfterError {
        error: IoError::Read { number: 1 },
        ending: "exited with 0".into(),
        is_final: false,
    });

    for (has_crashed, expected) in [(true, Taken::Counted), (false, Taken::Kept)] {
        let mut triage = Triage::new(LIMIT);
        take(&mut triage, &signature(&["lost"]), &state("log", None));
        let failed = Signature {
            is_after_error: true,
            has_crashed,
            ..signature(&["lost"])
        };
        assert_eq!(take(&mut triage, &failed, &after_error), expected);
    }
}

#[test]
fn no_order_and_no_number_of_known_failures_hides_a_new_one() {
    const FILES: [&str; 3] = ["log", "table", "index"];

    for seed in 0..50 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut triage = Triage::new(LIMIT);
        let mut new = BTreeSet::new();

        for _ in 0..200 {
            let is_known = rng.random_bool(0.9);
            let key = rng.random_range(0..if is_known { 40 } else { 4 });
            let key = key.to_string();
            let failed = if is_known {
                known(&[&key])
            } else {
                new.insert(key.clone());
                signature(&[&key])
            };

            let file = FILES[rng.random_range(0..FILES.len())];
            let blamed = rng.random_bool(0.8).then_some(file);
            take(&mut triage, &failed, &state(file, blamed));
        }

        let (known, others): (Vec<_>, Vec<_>) = triage.kept().partition(|kept| kept.is_known);
        let kept = others.iter().map(|kept| kept.symptoms[0].key.clone());
        assert_eq!(BTreeSet::from_iter(kept), new, "seed {seed}");
        assert_eq!(known.len(), MOST_KEPT, "seed {seed}");
        assert!(!triage.is_full(), "seed {seed}");
    }
}
