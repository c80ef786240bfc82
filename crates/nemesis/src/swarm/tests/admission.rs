//! Tests of the number of episodes at a time.

use super::*;
use crate::swarm::profile::cores;

const LONG_AGO: Duration = Duration::from_secs(60);

/// Returns a swarm whose episodes need a quarter of a core, and whose peak of 3,000 a second took the whole machine.
fn cheap() -> (Swarm, Plan) {
    let mut swarm = Swarm {
        white_box: None,
        episode: None,
        jobs: None,
        ..swarm()
    };
    let seen = Seen {
        peak_rate: Some(3000.0),
        peak_cpu_s: Some(cores() as f64),
        ..Seen::default()
    };
    let usage = Usage {
        time: Duration::from_secs(8),
        cpu_time: Duration::from_secs(2 + cores() as u64),
        ..Usage::default()
    };

    let plan = fixture::usual_plan();
    swarm.learn(&plan, Some(seen), usage);
    (swarm, plan)
}

#[test]
fn more_episodes_than_cores_need_idle_cpus_and_no_recent_overload() {
    let (mut swarm, _) = cheap();
    let idle = cores() as f64;

    assert!(swarm.at_once() > cores());
    assert!(!swarm.has_room(cores(), LONG_AGO, 0.0));
    assert!(swarm.has_room(cores(), LONG_AGO, idle));

    (0..10).for_each(|_| swarm.profile.admission.note_overload(1.0));
    assert!(!swarm.has_room(cores(), LONG_AGO, idle));
    assert!(swarm.has_room(cores() - 1, LONG_AGO, 0.0));
}

#[test]
fn a_heavy_load_waits_for_its_cores_and_keeps_them() {
    let (mut swarm, mut plan) = cheap();
    let many = 2 * cores();
    let idle = cores() as f64;

    plan.stimulus.rate = swarm.profile.capacity.well_below(5000.0);
    assert!(swarm.has_cores_for(&plan, many));

    plan.stimulus.rate = swarm.profile.capacity.near_peak(0.0);
    assert!(!swarm.has_cores_for(&plan, many) && swarm.has_cores_for(&plan, 1));

    swarm.begins(Theme::Load, &plan, &[]);
    assert!(!swarm.has_room(many, LONG_AGO, idle));
    assert!(swarm.has_cores_for(&plan, 1), "a second one fits");

    swarm.ended(Theme::Load, &plan, &[]);
    assert!(swarm.has_room(many, LONG_AGO, idle));
}
