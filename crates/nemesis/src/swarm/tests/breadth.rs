//! Tests of the order in which themes and kinds of fault come.

use super::*;

pub(super) fn long_plan() -> Plan {
    let mut base = open_plan();
    base.stimulus.time = Duration::from_secs(3600);
    base
}

/// Runs episodes in which each kind has as many effects as `effects` says.
fn night(
    swarm: &mut Swarm,
    seeds: std::ops::Range<u64>,
    base: &Plan,
    effects: fn(&str) -> u64,
) -> Vec<(Theme, Plan)> {
    let mut episodes = Vec::new();
    for seed in seeds {
        let (theme, plan) = begin(swarm, seed, base);
        let figures = plan.stimulus.nemesis.iter().map(|name| FaultFigures {
            fault: name.clone(),
            injections: effects(name),
            with_effect: effects(name),
            ..FaultFigures::default()
        });

        swarm.ended(theme, &plan, &figures.collect::<Vec<_>>());
        episodes.push((theme, plan));
    }
    episodes
}

fn has(plan: &Plan, kind: &str) -> bool {
    plan.stimulus.nemesis.iter().any(|name| name == kind)
}

#[test]
fn the_first_episodes_have_the_basic_faults_and_no_other() {
    for first in (0..200).step_by(10) {
        let mut swarm = surveyed(0.3);
        let mut kinds = BTreeSet::new();

        for seed in first..first + 4 {
            if !swarm.untried_basics().is_empty() {
                let (_, plan) = night(&mut swarm, seed..seed + 1, &long_plan(), |_| 10).remove(0);
                kinds.extend(plan.stimulus.nemesis);
            }
        }
        assert_eq!(kinds, records::faults::BASIC.map(String::from).into());
    }
}

#[test]
fn thirty_five_episodes_have_every_kind() {
    let base = long_plan();
    let fresh = surveyed(0.3);

    for first in (0..2000).step_by(100) {
        let episodes = night(&mut fresh.clone(), first..first + 35, &base, |_| 10);
        let mut missing = fresh.faults.clone();
        missing.retain(|kind| !episodes.iter().any(|(_, plan)| has(plan, kind)));

        assert!(missing.is_empty(), "seed {first}: {missing:?}");
    }
}

#[test]
fn a_failing_disk_meets_restarts_and_no_cut_links() {
    let mut episodes = night(&mut surveyed(0.3), 0..200, &long_plan(), |_| 10);
    episodes.retain(|(theme, plan)| {
        matches!(theme, Theme::Breadth | Theme::Disks) && has(plan, "disk-full")
    });

    assert!(episodes.len() >= 3);
    for (_, plan) in episodes {
        assert!(has(&plan, "kill") || has(&plan, "power-loss"));
        assert!(!has(&plan, "partition") && !has(&plan, "disk-stall"));
        assert!(plan.stimulus.interval <= plan.stimulus.time / 10);
    }
}

#[test]
fn a_kind_that_was_not_injected_comes_more_often_but_not_always() {
    let count = |effects: fn(&str) -> u64| {
        let episodes = night(&mut surveyed(0.3), 0..300, &long_plan(), effects);
        episodes
            .iter()
            .filter(|(_, plan)| has(plan, "memory"))
            .count()
    };
    let usual = count(|_| 10);
    let missed = count(|name| if name == "memory" { 0 } else { 10 });

    assert!(
        (usual + 1..=4 * usual).contains(&missed),
        "{usual}, {missed}"
    );
}

#[test]
fn scenarios_keep_a_quarter_of_the_time() {
    let episodes = night(&mut surveyed(0.3), 0..200, &long_plan(), |_| 10);
    let time = |(_, plan): &(Theme, Plan)| plan.stimulus.time.as_secs_f64();

    let scenarios = episodes
        .iter()
        .filter(|(theme, _)| *theme == Theme::Scenarios);
    let share = scenarios.map(time).sum::<f64>() / episodes.iter().map(time).sum::<f64>();
    assert!((0.25..0.35).contains(&share), "{share}");
}

#[test]
fn the_next_night_begins_with_the_kind_that_the_last_one_left_out() {
    let mut swarm = past_basics();
    let others = swarm.faults.iter().filter(|name| *name != "reset");
    let tried = Tried {
        faults: others.map(|name| (name.clone(), 12)).collect(),
        ..Tried::default()
    };
    swarm.continue_after(&tried);

    let episodes = night(&mut swarm, 0..20, &long_plan(), |_| 10);
    let first = episodes.iter().find(|(theme, _)| *theme == Theme::Breadth);
    assert_eq!(first.unwrap().1.stimulus.nemesis[0], "reset");
}

#[test]
fn a_fault_that_most_episodes_avoid_does_not_catch_up_in_the_others() {
    let base = long_plan();
    let needs = Needs {
        faults: ["crash-point".into()].into(),
        ..Needs::default()
    };
    let mut swarm = surveyed(0.3);
    let usual = in_a_row(&swarm, 300, &base)
        .iter()
        .filter(|plan| has(plan, "crash-point"))
        .count();

    let mut met = 0;
    for seed in 0..300 {
        let mut restricted = swarm.clone();
        restricted.avoid(&needs, seed, &mut base.clone());

        let (theme, plan) = begin(&mut restricted, seed, &base);
        swarm.begins(theme, &plan, &[&needs]);
        met += usize::from(has(&plan, "crash-point"));
    }
    assert!((1..usual / 2).contains(&met), "{met} of {usual}");
}

#[test]
fn only_episodes_that_begin_with_a_copy_get_its_settings() {
    let base = long_plan();
    let mut swarm = past_basics();

    let mut copied = base.clone();
    copied.stimulus.resize(3);
    copied.stimulus.drawn_flags = vec!["--of-copy=1".into()];
    copied.stimulus.load.preload = Some(Preload {
        keys: 100_000,
        value_size: 100,
        seed: 77,
    });
    let effort = Effort {
        write_s: Some(5.0),
        has_copy: true,
        ..Effort::default()
    };
    swarm
        .profile
        .old_data
        .ended(&copied, Duration::from_secs(1000), Some(effort));

    let mut with_copy = 0;
    for seed in 0..100 {
        let drawn = swarm.plan(seed, &base).stimulus;
        let has_copy = drawn.load.preload == copied.stimulus.load.preload;

        assert_eq!(
            drawn.drawn_flags == copied.stimulus.drawn_flags,
            has_copy,
            "seed {seed}"
        );
        with_copy += u32::from(has_copy);
    }
    assert!(with_copy > 0);
}

#[test]
fn an_early_episode_fails_the_calls_of_a_single_node_that_writes_large_values() {
    let plans = in_a_row(&surveyed(0.3), 12, &long_plan());
    let fails_calls = |plan: &&Plan| {
        let mut specs = plan.stimulus.specs.iter();
        specs.any(|spec| spec.fault == "crash-point" && spec.text("means") == Some("error"))
    };

    let stimulus = &plans.iter().find(fails_calls).expect("an episode").stimulus;
    assert_eq!(stimulus.nodes, 1);
    assert_eq!(stimulus.specs.len(), 1);
    assert!(stimulus.load.value_size >= crate::swarm::sizes::SMALL);
}
