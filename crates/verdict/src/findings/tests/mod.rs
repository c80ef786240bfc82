//! Tests of findings and of a night's exit code, on scripted results.

mod causes;
mod gone;
mod identity;
mod inquiry;
mod obligations;
mod shrinking;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::scripted::{
    Database, examined, failed, follow_up, next_night, stimulus, traced, valid, with_unsynced,
};
use super::*;
use crate::failures::{Class, Known};
use crate::findings::scripted;
use console::exit::RunVerdict;
use records::result::obligations::{Shortfall, Subject};
use records::series::record::{Purpose, Record};

const ALL: usize = usize::MAX;

fn unknown(shortfall: Shortfall) -> Record {
    Record {
        reported: RunVerdict::Unknown,
        unmet: Vec::from_iter(Subject::Calls.unmet(shortfall, "").unmet()),
        ..valid()
    }
}

fn states(night: &Night) -> Vec<State> {
    night.findings.iter().map(Finding::state).collect()
}

fn verdict(night: &Night) -> RunVerdict {
    Summary::of(night, &Known::default()).verdict(Tolerance::Half)
}

#[test]
fn any_order_and_any_shards_give_the_summary_of_a_naive_count() {
    let kinds = [
        valid(),
        unknown(Shortfall::Chance),
        unknown(Shortfall::Missing),
        failed(Class::Crash, "torn page"),
        failed(Class::Crash, "bad index"),
        failed(Class::LostWrite, ""),
    ];
    let known = Known::default();
    let lines = |night: &Night| {
        let summary = Summary::of(night, &known);
        let findings = summary
            .findings
            .iter()
            .map(|finding| finding.id.clone() + &summary.heading(finding));
        Vec::from_iter(findings.chain(summary.headline()))
    };

    for seed in 0..300 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let counts = [0.9, 0.7, 0.2, 0.2, 0.2, 0.2]
            .map(|chance| usize::from(rng.random_bool(chance)) * rng.random_range(1..6));
        let mut records = Vec::from_iter(
            kinds
                .iter()
                .zip(counts)
                .flat_map(|(kind, count)| vec![kind.clone(); count]),
        );
        let in_order = Night::default().with(records.clone());

        records.shuffle(rng);
        let mut merged = Night::default();
        for shard in records.chunks(rng.random_range(1..9)) {
            merged.join(Night::default().with(shard.to_vec()));
        }

        let expected = match counts {
            [.., losses] if losses > 0 => RunVerdict::Invalid,
            [.., torn, bad, _] if torn + bad > 0 => RunVerdict::NodeFailed,
            [valid, unproven, 0, ..] if valid >= unproven.max(1) => RunVerdict::Valid,
            _ => RunVerdict::Unknown,
        };
        assert_eq!(
            [verdict(&in_order), verdict(&merged)],
            [expected; 2],
            "{counts:?}"
        );
        assert_eq!(
            merged.findings.len(),
            counts[3..].iter().filter(|count| **count > 0).count()
        );
        assert_eq!(lines(&merged), lines(&in_order), "{counts:?}");
    }
}

#[test]
fn a_valid_survey_does_not_make_up_for_a_missing_or_unknown_episode() {
    let survey = Record {
        purpose: Purpose::Survey,
        ..valid()
    };
    let night = Night::default().with([survey]);
    assert_eq!(verdict(&night), RunVerdict::Unknown);

    let night = night.with([unknown(Shortfall::Chance)]);
    assert_eq!(verdict(&night), RunVerdict::Unknown);
    assert_eq!(verdict(&night.with([valid()])), RunVerdict::Valid);
}

#[test]
fn a_system_without_any_run_makes_the_night_unknown() {
    let mut night = Night::default().with([valid()]);
    night.planned.insert(valid().system);
    assert_eq!(verdict(&night), RunVerdict::Valid);

    night.planned.insert("other.toml".into());
    assert_eq!(verdict(&night), RunVerdict::Unknown);
}

#[test]
fn an_examination_finds_the_fault_the_flag_and_the_needs() {
    let night = Database::broken(1.0, 1).first_night();
    let finding = &night.findings[0];
    let plan = &finding.examination.smallest().unwrap().plan;

    assert_eq!(words::size(plan), "1 fault, 1 node, 2 s");
    assert_eq!(plan.node_flags(), ["--cache=on"]);
    assert_eq!(finding.needs().nodes, Some(1));
    assert_eq!(Vec::from_iter(finding.needs().faults), ["power-loss"]);
    assert_eq!(finding.tonight.seen, 1, "experiments are no sightings");
}

#[test]
fn a_control_gives_its_counts_until_it_has_enough_tries_for_a_need() {
    let sentence = |night: &Night| {
        let mut claims = night.findings[0].examination.claims().iter();
        claims
            .find(|claim| claim.control == Control::NoFaults)
            .unwrap()
            .sentence()
    };

    let mut database = Database::broken(1.0, 1);
    let first = database.first_night();
    assert_eq!(
        sentence(&first),
        "Failed in 5 of 5 tries, but in 0 of 4 tries without a fault."
    );

    let second = database.next_night(&first, ALL);
    assert_eq!(
        sentence(&second),
        "Needs a fault: failed in 0 of 29 tries without faults."
    );
    assert_eq!(database.next_night(&second, ALL).records.len(), 1);
}

#[test]
fn rare_failures_are_shrunk_and_false_needs_are_rare() {
    for chance in [0.1, 0.3, 0.6] {
        let mut small = Rate::default();
        let mut false_needs = Rate::default();

        for seed in 0..40 {
            let night = Database::broken(chance, seed).first_night();
            let examination = &night.findings[0].examination;
            small.count(examination.smallest().unwrap().plan.stimulus.schedule.len() <= 3);

            let needless = examination
                .claims()
                .iter()
                .filter(|claim| [Control::Ext4, Control::Alone].contains(&claim.control));
            needless.for_each(|claim| false_needs.count(claim.shows_need()));
        }
        assert!(small.share() >= 0.7, "{chance}: {small}");
        assert!(false_needs.share() < 0.05, "{chance}: {false_needs}");
    }
}

#[test]
fn a_finding_is_new_then_open_then_gone_then_back() {
    let mut database = Database::broken(0.9, 2);
    let mut night = database.first_night();
    assert_eq!(states(&night), [State::New]);

    for (chance, runs, state, code) in [
        (0.9, ALL, State::Open, RunVerdict::Invalid),
        (0.0, 1, State::Open, RunVerdict::Valid),
        (0.0, ALL, State::Gone, RunVerdict::Valid),
        (0.0, ALL, State::Gone, RunVerdict::Valid),
        (0.9, ALL, State::Back, RunVerdict::Invalid),
        (0.9, ALL, State::Open, RunVerdict::Invalid),
    ] {
        database.chance = chance;
        night = database.next_night(&night, runs);
        assert_eq!((states(&night), verdict(&night)), (vec![state], code));
    }
}

#[test]
fn an_examination_resumes_but_not_on_a_fixed_build() {
    let mut database = Database::broken(1.0, 3);
    let mut night = Night::default().with([database.sighting()]);
    database.follow_up(&mut night, 7);

    let fixed = Database::broken(0.0, 3).next_night(&night, ALL);
    assert_eq!(fixed.findings[0].examination.claims(), []);

    for _ in 0..40 {
        night = database.next_night(&night, 7);
    }
    assert_eq!(night.findings[0].needs().nodes, Some(1));
    assert!(night.findings[0].examination.has_controls());
}

#[test]
fn an_unconfirmed_finding_is_examined_in_a_night_whose_repeat_misses_it() {
    let mut database = Database::broken(0.0, 3);
    let first = Night::default().with([database.sighting()]);
    let mut night = Night::after(first.memory(), &[]);
    let purpose = Purpose::Repeat(night.findings[0].id.clone());
    night.add(Record { purpose, ..valid() });
    assert_eq!(night.findings[0].repeats_wanted(), 0);

    database.chance = 1.0;
    database.follow_up(&mut night, ALL);
    assert!(night.findings[0].examination.has_controls());
    assert_eq!(
        (states(&night), verdict(&night)),
        (vec![State::Open], RunVerdict::Invalid)
    );
}

#[test]
fn no_experiment_has_a_fault_that_began_after_the_failure() {
    for (failed_by_ms, faults) in [(500, 0), (5900, 3), (6900, 3)] {
        let mut sighting = Database::broken(1.0, 1).sighting();
        sighting.reproducer.as_mut().unwrap().failed_by =
            Some(std::time::Duration::from_millis(failed_by_ms));

        let examination = &Night::default().with([sighting]).findings[0].examination;
        let original = &examination.original().unwrap().plan.stimulus;
        assert_eq!(original.schedule.len(), faults);

        // The first guess is a pair of those faults.
        let first = &examination.experiments()[0].case.plan.stimulus;
        assert_eq!(first.schedule.len(), faults.min(2));
    }
}

#[test]
fn a_failure_that_never_reproduces_stays_open() {
    let mut database = Database::broken(0.0, 4);
    let mut night = database.first_night();
    assert_eq!(
        night.findings[0].examination.reproduced(),
        Rate {
            failed: 0,
            tries: 30
        }
    );

    for _ in 0..50 {
        night = database.next_night(&night, ALL);
    }
    assert_eq!(states(&night), [State::Open]);
    let absence = night.findings[0].absence().unwrap();
    assert!(absence.contains("not seen for 50 runs"), "{absence}");
}

#[test]
fn repeats_that_are_unknown_or_fail_otherwise_do_not_make_it_gone() {
    for repeat in [
        unknown(Shortfall::Chance),
        failed(Class::Crash, "another bug"),
    ] {
        let mut night = Night::after(Database::broken(1.0, 5).first_night().memory(), &[]);
        let purpose = Purpose::Repeat(night.findings[0].id.clone());

        night = night.with(vec![Record { purpose, ..repeat }; 50]);
        assert_eq!(night.findings[0].state(), State::Open);
    }
}

#[test]
fn a_sighting_outside_the_needs_is_a_new_finding_before_or_after_the_controls() {
    for runs_before in [0, ALL] {
        let mut database = Database::broken(1.0, 6);
        let mut in_a_cluster = Record {
            reproducer: None,
            ..database.sighting()
        };
        in_a_cluster.failures[0].circumstances.nodes = Some(3);

        let mut night = Night::default().with([database.sighting()]);
        database.follow_up(&mut night, runs_before);
        night.add(in_a_cluster);
        database.follow_up(&mut night, ALL);

        assert_eq!(
            Vec::from_iter(night.findings.iter().map(|finding| finding.tonight.seen)),
            [1, 1]
        );
        assert_ne!(night.findings[0].id, night.findings[1].id);
    }
}

#[test]
fn a_finding_that_one_shard_saw_is_not_gone() {
    let first = Database::broken(1.0, 7).first_night();

    for chances in [[0.0, 1.0], [1.0, 0.0]] {
        let mut merged = Night::default();
        for chance in chances {
            merged.join(Database::broken(chance, 7).next_night(&first, ALL));
        }
        assert_eq!(
            (states(&merged), merged.findings[0].passes),
            (vec![State::Open], 0)
        );
    }
}

#[test]
fn a_run_that_lacked_time_comes_first_in_the_next_night_only() {
    let mut database = Database::broken(0.0, 8);
    let cut_short = Record {
        lacked_time: true,
        reproducer: database.sighting().reproducer,
        ..unknown(Shortfall::Chance)
    };

    let second = database.next_night(&Night::default().with([cut_short]), ALL);
    assert!(matches!(
        second.records[..],
        [Record {
            purpose: Purpose::Retry(_),
            ..
        }]
    ));
    assert!(database.next_night(&second, ALL).records.is_empty());
}

#[test]
fn a_run_that_waited_for_a_recovery_is_named_and_comes_before_all_others() {
    let database = Database::broken(0.0, 8);
    let sighting = database.sighting();
    let cut_short = |seed: u64| {
        let mut reproducer = sighting.reproducer.clone().unwrap();
        reproducer.plan.stimulus.seed = seed;
        reproducer.was_waiting = seed == 1;
        Record {
            seed,
            lacked_time: true,
            awaited: (seed == 1).then(|| "n3 has not caught up".into()),
            reproducer: Some(reproducer),
            ..unknown(Shortfall::Chance)
        }
    };
    let night = Night::default().with((1..9).map(cut_short).chain([sighting.clone()]));
    assert_eq!(
        Summary::of(&night, &Known::default())
            .unfinished_recovery()
            .unwrap(),
        "the time ended while seed 1 waited for a recovery: n3 has not caught up"
    );

    let agenda = super::agenda::Agenda {
        night: &next_night(&night),
        running: &[],
    };
    let first = agenda.first();
    assert_eq!(first[0].purpose, Purpose::Retry(1));
    assert!(matches!(first[1].purpose, Purpose::Repeat(_)));
}

#[test]
fn a_last_command_that_only_ever_lacked_time_keeps_the_night_unknown() {
    let scanned = Record {
        commands_run: vec!["finally_scan".into()],
        ..valid()
    };
    let killed = Subject::Command("finally_scan".into()).unmet(Shortfall::Chance, "");
    let cut_short = Record {
        reported: RunVerdict::Unknown,
        lacked_time: true,
        unmet: Vec::from_iter(killed.unmet()),
        ..scanned.clone()
    };

    let night = Night::default().with([valid(), valid(), cut_short]);
    assert_eq!(verdict(&night), RunVerdict::Unknown);
    assert_eq!(verdict(&night.with([scanned])), RunVerdict::Valid);
}

#[test]
fn valid_repeats_of_shards_add_up() {
    let first = Database::broken(1.0, 9).first_night();
    let mut merged = Night::default();

    for state in [State::Open, State::Gone] {
        merged.join(Database::broken(0.0, 9).next_night(&first, 3));
        assert_eq!(states(&merged), [state]);
    }
}

#[test]
fn only_a_confirmed_finding_that_recurs_and_costs_time_is_avoided() {
    let known = Known::default();
    let mut database = Database::broken(1.0, 1);
    let mut night = Night::default().with([Record {
        took_s: 10.0,
        ..database.sighting()
    }]);
    assert_eq!(night.to_avoid(scripted::SYSTEM, &known), []);

    database.follow_up(&mut night, ALL);
    assert_eq!(night.to_avoid(scripted::SYSTEM, &known), [], "one run");

    night.add(database.sighting());
    let avoided = night.to_avoid(scripted::SYSTEM, &known);
    assert_eq!(avoided[0].needs.nodes, Some(1));
    assert_eq!(night.to_avoid("another", &known), []);

    night.add(Record {
        took_s: 1000.0,
        avoided: vec![avoided[0].id.clone()],
        ..valid()
    });
    assert_eq!(night.to_avoid(scripted::SYSTEM, &known), []);

    let sentence = night.avoidance_of(&night.findings[0], &known).unwrap();
    assert!(
        sentence.ends_with("1 of 3 episodes left out clusters of 1 node or power-loss."),
        "{sentence}"
    );
}

#[test]
fn tried_functions_outlast_shards_and_nights() {
    let shard = |function: &str| {
        let mut record = valid();
        record.tried.functions.insert(function.into(), 4);
        Night::default().with([record])
    };
    let mut night = shard("save");
    night.join(shard("load"));

    for holds in [2, 1, 1] {
        night = Database::broken(0.0, 1).next_night(&night, 0);
        assert_eq!(
            night.tried[scripted::SYSTEM].functions,
            [("load".into(), holds), ("save".into(), holds)].into()
        );
    }
}
