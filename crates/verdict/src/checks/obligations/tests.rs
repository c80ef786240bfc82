//! Tests of the rule that makes the verdict.

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::failures::{Class, Symptom};
use crate::fixture;
use records::result::excuse::Excuse;
use records::run::run_end::RunEnd;

fn run() -> StoredRun {
    let mut plan = fixture::calm().plan;
    plan.stimulus.nemesis = vec!["kill".into(), "pause".into()];
    plan.contract.checks = vec!["ledger".into()];

    StoredRun {
        plan,
        history: Default::default(),
        torn: false,
        injections: Vec::new(),
        observations: Vec::new(),
        ending: Some(RunEnd {
            commands: vec!["first_a".into(), "finally_a".into()],
            ..RunEnd::default()
        }),
        messages: Default::default(),
    }
}

fn result(name: &str, valid: Valid) -> Output {
    let summary = format!("{name} says so");
    let output = match valid {
        Valid::Yes => Output::passed(summary),
        Valid::Unknown => Output::undecided(summary),
        Valid::No => Output::failed(summary, vec![failure(Class::Anomaly)]),
    };
    output.by(name)
}

fn failure(class: Class) -> CheckFailure {
    CheckFailure::summarized(class, "", "")
}

#[test]
fn a_run_is_valid_only_if_each_obligation_has_evidence_and_no_objection() {
    let run = run();
    let subjects = required(&run.plan, &run.ending.as_ref().unwrap().commands);

    for seed in 0..500 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut answers = Vec::new();
        let mut lacking = Vec::new();
        for subject in &subjects {
            let has_evidence = rng.random_bool(0.97);
            let has_objection = rng.random_bool(0.03);
            answers.extend(has_evidence.then(|| subject.clone().met("seen")));
            answers.extend(
                has_objection.then(|| subject.clone().unmet(Shortfall::Chance, "too short")),
            );
            lacking.extend((!has_evidence || has_objection).then(|| subject.clone()));
        }
        answers.shuffle(&mut rng);
        let has_failed = rng.random_bool(0.2);
        let mut verdicts = vec![result("recovery", Valid::Yes).verdict()];
        verdicts.extend(has_failed.then(|| result("kept", Valid::No).verdict()));
        let failures = has_failed.then(|| failure(Class::LostWrite));

        let decision = decide(&run, failures.as_slice(), answers);
        show(&decision.obligations, &mut verdicts, &[]);

        let expected = match (has_failed, lacking.len()) {
            (true, _) => RunVerdict::Invalid,
            (false, 0) => RunVerdict::Valid,
            (false, _) => RunVerdict::Unknown,
        };
        assert_eq!(decision.verdict, expected, "{seed}");
        let unmet = decision.obligations.iter().filter_map(Obligation::unmet);
        assert_eq!(
            Vec::from_iter(unmet.map(|unmet| unmet.subject)),
            lacking,
            "{seed}"
        );
        assert_eq!(
            verdicts.iter().map(|verdict| verdict.valid).max(),
            Some(decision.valid),
            "{seed}"
        );

        let stored = serde_json::to_string(&decision.obligations).unwrap();
        assert_eq!(
            serde_json::from_str::<Vec<Obligation>>(&stored).unwrap(),
            decision.obligations
        );
    }
}

#[test]
fn the_replay_of_a_crash_state_needs_no_load_but_the_result_of_its_copy() {
    let verdict = |replays_state: bool, lacking: Subject| {
        let mut run = run();
        let ending = run.ending.as_mut().unwrap();
        ending.replays_state = replays_state;

        let subjects = required(&run.plan, &ending.commands).into_iter();
        let mut answers = Vec::from_iter(subjects.map(|subject| subject.met("seen")));
        answers.push(lacking.unmet(Shortfall::Chance, "too short"));
        decide(&run, &[], answers).verdict
    };
    let of_copy = Subject::Check(catalogue::CRASH_STATES.name.into());

    assert_eq!(verdict(false, Subject::Operations), RunVerdict::Unknown);
    assert_eq!(verdict(true, Subject::Operations), RunVerdict::Valid);
    assert_eq!(verdict(true, of_copy), RunVerdict::Unknown);
}

#[test]
fn only_a_failed_recovery_excuses_the_checks_that_need_a_cluster() {
    let forgivable = |failed: &str| {
        let mut verdicts = vec![result(failed, Valid::No)];
        verdicts.extend(["kept", "ledger", "assertions"].map(|name| result(name, Valid::Unknown)));
        let failure = failure(Class::NoRecovery).by(failed);

        let answers = of_checks(&run(), &verdicts, &[]);
        let obligations = decide(&run(), &[failure], answers).obligations;
        let unmet = obligations.iter().filter_map(Obligation::unmet);
        Vec::from_iter(
            unmet
                .filter(Unmet::is_forgivable)
                .map(|unmet| unmet.subject),
        )
    };

    assert_eq!(forgivable("commands"), []);
    assert_eq!(
        forgivable("recovery"),
        [
            Subject::FinalReads,
            Subject::Check("workload".into()),
            Subject::LoadMetFaults,
            Subject::Command("finally_a".into()),
            Subject::Check("ledger".into()),
            Subject::Check("kept".into()),
        ]
    );
}

#[test]
fn a_doubt_beside_a_failure_stays_unmet_and_a_promise_does_not() {
    let unmet = |excuse| {
        let excused = Excused {
            check: "outages".into(),
            symptom: Symptom::only(Class::Outage),
            excuse,
        };
        let answers = of_checks(&run(), &[result("outages", Valid::No)], &[excused]);
        answers
            .iter()
            .find_map(Obligation::unmet)
            .map(|unmet| unmet.shortfall)
    };

    assert_eq!(unmet(Excuse::SlowTransfer), Some(Shortfall::Chance));
    assert_eq!(unmet(Excuse::NotPromised), None);
}
