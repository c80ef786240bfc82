//! Tests of the share of sequences and of crash states.

use super::breadth::long_plan;
use super::*;

fn with_sequences() -> Swarm {
    let mut swarm = past_basics();
    swarm.faults.push(faults::SEQUENCE.name.into());
    swarm
}

fn time_of(plans: &[Plan], counts: impl Fn(&Stimulus) -> bool) -> Duration {
    let stimuli = plans.iter().map(|plan| &plan.stimulus);
    stimuli
        .filter(|stimulus| counts(stimulus))
        .map(|stimulus| stimulus.time)
        .sum()
}

#[test]
fn sequences_come_first_and_get_half_of_the_time() {
    let plans = in_a_row(&with_sequences(), 200, &fixture::usual_plan());
    assert!(plans[0].stimulus.plays_sequences());

    let share =
        time_of(&plans, Stimulus::plays_sequences).div_duration_f64(time_of(&plans, |_| true));
    assert!((0.45..0.55).contains(&share), "{share}");

    for plan in plans.iter().filter(|plan| plan.stimulus.plays_sequences()) {
        assert!(crate::sequences::check(plan).is_ok());
        assert!(plan.layout().size() >= 3 && plan.stimulus.load.preload.is_none());
    }
}

#[test]
fn both_kinds_of_episodes_take_turns_on_a_machine_with_room_for_one() {
    let mut swarm = Swarm {
        jobs: None,
        ..with_sequences()
    };
    let mut plans = Vec::new();

    for seed in 0..200 {
        let (_, plan) = begin(&mut swarm, seed, &fixture::usual_plan());
        swarm.sequences.ended(&plan);
        plans.push(plan);
    }

    let share =
        time_of(&plans, Stimulus::plays_sequences).div_duration_f64(time_of(&plans, |_| true));
    assert!((0.45..0.55).contains(&share), "{share}");
}

#[test]
fn an_episode_under_load_that_needs_much_memory_leaves_the_room_for_sequences() {
    let mut swarm = with_sequences();
    let quiet = swarm.plan(0, &fixture::usual_plan());
    assert!(quiet.stimulus.plays_sequences());
    let usage = |memory| Usage {
        time: Duration::from_secs(30),
        cpu_time: Duration::from_secs(3),
        memory,
        overloaded: 0.0,
    };

    swarm.learn(&quiet, Some(Seen::default()), usage(50 << 20));
    let room = swarm.sequences_at_once();
    assert!(room > 1);

    swarm.learn(
        &fixture::usual_plan(),
        Some(Seen::default()),
        usage(1 << 50),
    );
    assert_eq!(swarm.sequences_at_once(), room);

    swarm.learn(&quiet, Some(Seen::default()), usage(1 << 50));
    assert_eq!(swarm.sequences_at_once(), 1);
}

#[test]
fn half_of_the_time_under_load_tests_crash_states() {
    let mut swarm = Swarm {
        saves_states: true,
        ..with_sequences()
    };
    let mut turns = Vec::new();

    for seed in 0..200 {
        let mut plan = swarm.plan(seed, &fixture::usual_plan());
        let theme = swarm.recipe(seed, &plan).unwrap().theme;
        plan.stimulus.crash_states = swarm.is_turn_of_crash_states(None, &plan);
        swarm.begins(theme, &plan, &[]);
        turns.push(plan);
    }

    let with_states = time_of(&turns, |stimulus| stimulus.crash_states);
    let under_load = time_of(&turns, |stimulus| !stimulus.plays_sequences());
    let share = with_states.div_duration_f64(under_load);
    assert!((0.45..0.55).contains(&share), "{share}");
}

#[test]
fn beside_sequences_every_episode_of_catch_ups_tests_crash_states() {
    let mut swarm = Swarm {
        saves_states: true,
        ..with_sequences()
    };

    let mut catch_ups = 0;
    for seed in 0..100 {
        let (theme, plan) = begin(&mut swarm, seed, &fixture::usual_plan());
        if theme == Theme::CatchUps {
            catch_ups += 1;
            assert_eq!(plan.stimulus.specs[0].text("name"), Some("catch-up"));
            assert!(swarm.is_turn_of_crash_states(Some(theme), &plan));
        }
    }
    assert!((2..20).contains(&catch_ups), "{catch_ups}");
}

#[test]
fn the_time_of_sequences_pays_for_no_old_data() {
    let with_old_data = |ended: &Plan| {
        let mut swarm = past_basics();
        let took = Duration::from_secs(3600);
        swarm.profile.old_data.ended(ended, took, None);

        let plans = (0..50).map(|seed| swarm.plan(seed, &long_plan()));
        plans
            .filter(|plan| plan.stimulus.load.preload.is_some())
            .count()
    };
    let quiet = with_sequences().plan(0, &fixture::usual_plan());

    assert_eq!(with_old_data(&quiet), 0);
    assert!(with_old_data(&fixture::usual_plan()) > 0);
}

#[test]
fn beside_sequences_the_faults_of_disks_get_more_of_the_time_under_load() {
    let share_of_disks = |mut swarm: Swarm| {
        let mut themes = Vec::new();
        for seed in 0..300 {
            let (theme, _) = begin(&mut swarm, seed, &fixture::usual_plan());
            themes.extend(Some(theme).filter(|theme| *theme != Theme::Sequences));
        }
        let disks = themes
            .iter()
            .filter(|theme| **theme == Theme::Disks)
            .count();
        disks as f64 / themes.len() as f64
    };

    assert!(share_of_disks(with_sequences()) > 1.5 * share_of_disks(past_basics()));
}

#[test]
fn a_swarm_whose_only_workload_allows_no_other_writes_plays_no_sequences() {
    let plays = |workload: &str| {
        let swarm = Swarm {
            workloads: vec![workload.into()],
            ..with_sequences()
        };
        let mut base = fixture::usual_plan();
        base.stimulus.workload = workload.into();
        base.target.verbs = ["read", "write", "cas"].map(String::from).into();
        swarm.fitted_to(&base).plays_sequences()
    };

    assert!(plays("register") && !plays("transactions"));
}
