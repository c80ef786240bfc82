//! Tests that a finding is gone only with evidence.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{ALL, states};
use crate::failures::{Class, Failure};
use crate::findings::scripted::{Database, failed, valid};
use crate::findings::{Answer, Night, Rate, SavedStateAnswer, State};
use records::run::build::Build;
use records::series::exercise::{Doubt, EarlyEnd, Exercise};
use records::series::record::{Purpose, Record};

/// Returns true if one of 90 nights calls an unfixed bug gone. Only its repeats meet it, and each night has a new build.
fn is_ever_gone(share: f64, seed: u64) -> bool {
    let rng = &mut StdRng::seed_from_u64(!seed);
    let mut database = Database::broken(share, seed);
    database.has_one_chance = true;

    // The budget may end the examination at any moment, also after a lucky reduction.
    let mut night = Night::default().with([database.sighting()]);
    database.follow_up(&mut night, rng.random_range(1..100));

    let mut loss = database.sighting();
    loss.reproducer = None;
    for number in 1..=90 {
        night = Night::after(night.memory(), &[]);

        while night.findings[0].repeats_wanted() > 0 {
            let result = if rng.random_bool(share) {
                loss.clone()
            } else {
                valid()
            };
            night.add(Record {
                purpose: Purpose::Repeat(night.findings[0].id.clone()),
                build: Some(Build {
                    named: number,
                    ..Build::default()
                }),
                ..result
            });
        }
        if states(&night) == [State::Gone] {
            return true;
        }
    }
    false
}

#[test]
fn an_unfixed_bug_is_gone_within_90_nights_in_under_5_percent() {
    let bugs = if std::env::var_os("FULL_SIZE").is_some() {
        1000
    } else {
        60
    };

    for share in [0.1, 0.5, 0.9] {
        let mut gone = Rate::default();
        (0..bugs).for_each(|seed| gone.count(is_ever_gone(share, seed)));

        println!(
            "rate {share}: {} of {bugs} unfixed bugs were called gone",
            gone.failed
        );
        assert!(gone.share() < 0.05, "{share}: {gone}");
    }
}

#[test]
fn a_fixed_bug_that_always_showed_is_gone_in_one_night() {
    let mut database = Database::broken(1.0, 1);
    let mut night = database.first_night();

    for _ in 0..20 {
        let mut fixed = Database::broken(0.0, 1);
        fixed.build = 1000;
        let fixed = fixed.next_night(&night, 12);
        assert_eq!(states(&fixed), [State::Gone]);

        night = database.next_night(&night, 1);
    }
}

#[test]
fn nothing_is_gone_in_the_build_of_its_last_sighting() {
    let mut database = Database::broken(1.0, 2);
    let mut night = database.first_night();
    database.chance = 0.0;

    for _ in 0..5 {
        night = database.same_build_again(&night, 10);
        assert_eq!(states(&night), [State::Open]);
    }

    // The passes of the old build do not count for the new one.
    night = database.next_night(&night, 1);
    assert_eq!(states(&night), [State::Open]);
    night = database.same_build_again(&night, ALL);
    assert_eq!(states(&night), [State::Gone]);

    database.build = 0;
    assert_eq!(
        states(&database.same_build_again(&night, 10)),
        [State::Open]
    );
}

fn random_exercise(rng: &mut StdRng) -> Exercise {
    let mut some = |names: [&str; 2]| {
        let chosen = names.into_iter().filter(|_| rng.random_bool(0.8));
        BTreeSet::from_iter(chosen.map(String::from))
    };
    let commands = some(["parallel_driver_a", "finally_b"]);
    let checks = some(["lost-write", "other"]);
    let faults = some(["power-loss", "pause"]);

    Exercise {
        faults: faults
            .into_iter()
            .map(|name| (name, rng.random_range(1..3)))
            .collect(),
        commands,
        checks,
        ..Exercise::default()
    }
}

#[test]
fn a_repeat_counts_exactly_if_it_did_all_that_every_failing_run_did() {
    let first = Database::broken(1.0, 3).first_night();
    let purpose = Purpose::Repeat(first.findings[0].id.clone());
    let with = |exercise: &Exercise, result| Record {
        purpose: purpose.clone(),
        exercise: Some(exercise.clone()),
        ..result
    };

    let mut counted = Rate::default();
    for seed in 0..300 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let failing = Vec::from_iter((0..rng.random_range(1..4)).map(|_| random_exercise(rng)));
        let repeat = random_exercise(rng);

        let losses = failing
            .iter()
            .map(|exercise| with(exercise, failed(Class::LostWrite, "")));
        let night = Night::after(first.memory(), &[]).with(losses);
        let passes = matches!(
            night.findings[0].answer(&with(&repeat, valid())),
            Answer::Passed
        );

        let one_did_as_little = |amount: &dyn Fn(&Exercise) -> u32| {
            failing.iter().any(|run| amount(run) <= amount(&repeat))
        };
        let has_faults = ["power-loss", "pause"]
            .map(|name| one_did_as_little(&|run| run.faults.get(name).copied().unwrap_or(0)));
        let has_commands = ["parallel_driver_a", "finally_b"]
            .map(|name| one_did_as_little(&|run| run.commands.contains(name).into()));
        let expected = has_faults == [true; 2]
            && has_commands == [true; 2]
            && repeat.checks.contains("lost-write");

        assert_eq!(passes, expected, "{failing:?} {repeat:?}");
        counted.count(passes);
    }
    assert!((0.2..0.8).contains(&counted.share()), "{counted}");
}

#[test]
fn a_finding_that_needs_a_busy_machine_is_not_gone_on_an_idle_one() {
    let mut database = Database::broken(1.0, 4);
    database.needs_crowd = true;
    let first = database.first_night();
    let finding = &first.findings[0];

    let beside = |crowd: f64| Record {
        purpose: Purpose::Repeat(finding.id.clone()),
        exercise: Some(Exercise {
            crowd,
            checks: ["lost-write".into()].into(),
            ..Exercise::default()
        }),
        ..valid()
    };
    assert!(matches!(
        finding.answer(&beside(1.0)),
        Answer::Inconclusive(Doubt::IdleMachine)
    ));
    assert!(matches!(finding.answer(&beside(4.0)), Answer::Passed));
}

#[test]
fn the_user_can_say_that_a_build_with_the_same_digests_has_changed() {
    let mut database = Database::broken(1.0, 5);
    let first = database.first_night();
    database.chance = 0.0;

    let mut night = Night::after(first.memory(), &[]);
    while night.findings[0].repeats_wanted() > 0 {
        night.add(Record {
            purpose: Purpose::Repeat(night.findings[0].id.clone()),
            build: Some(Build {
                is_assumed_changed: true,
                ..Build::default()
            }),
            ..valid()
        });
    }
    assert_eq!(states(&night), [State::Gone]);

    // The next night needs no flag.
    assert_eq!(
        states(&database.same_build_again(&night, 10)),
        [State::Gone]
    );
}

fn in_crash_state(class: Class, key: &str) -> Failure {
    let mut failure = Failure::example(class, key);
    failure.circumstances.crash_state = Some(Box::new(super::identity::crash_state()));
    failure
}

/// Returns a night whose first finding is a lost write in a crash state. A crash in another state came with it.
fn night_with_two_failed_states() -> Night {
    Night::default().with([Record {
        failures: vec![
            in_crash_state(Class::LostWrite, ""),
            in_crash_state(Class::Crash, "no log"),
        ],
        ..failed(Class::LostWrite, "")
    }])
}

#[test]
fn a_replay_that_another_failure_has_ended_proves_nothing() {
    let night = night_with_two_failed_states();

    for (ended_early, passes) in [
        (None, true),
        (Some(EarlyEnd::CrashStates), false),
        (Some(EarlyEnd::Run), false),
    ] {
        let replay = Record {
            failures: vec![in_crash_state(Class::Crash, "no log")],
            exercise: Some(Exercise {
                checks: ["lost-write".into()].into(),
                ended_early,
                ..Exercise::default()
            }),
            ..failed(Class::Crash, "no log")
        };

        match night.findings[0].answer(&replay) {
            Answer::Passed => assert!(passes),
            Answer::Inconclusive(Doubt::OtherFailure(_)) => assert!(!passes),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_saved_state_shows_a_finding_only_by_the_same_failure() {
    let night = night_with_two_failed_states();
    let finding = &night.findings[0];
    let loss = [in_crash_state(Class::LostWrite, "")];
    assert_eq!(
        SavedStateAnswer::of(&loss, |failure| finding.shows(failure)),
        SavedStateAnswer::StillThere
    );

    let missing_package = [in_crash_state(Class::Crash, "No module named codec")];
    assert!(matches!(
        SavedStateAnswer::of(&missing_package, |failure| finding.shows(failure)),
        SavedStateAnswer::OtherFailure(_)
    ));

    let of_old_history = [Failure::example(Class::LostWrite, "")];
    assert_eq!(
        SavedStateAnswer::of(&of_old_history, |failure| finding.shows(failure)),
        SavedStateAnswer::NoFailure
    );
}
