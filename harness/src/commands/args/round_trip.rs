//! Tests that a plan survives its two written forms: the flags of its command, and `plan.json`.

use std::ffi::OsString;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::read_run;
use crate::run::options::RunOptions;
use crate::series;
use nemesis::swarm::Usage;
use records::plan::{CrashModel, Plan};
use records::run::seen::Seen;

/// Choices of a user, of which each case takes some.
const OWN_FLAGS: [&str; 15] = [
    "--crash-model process",
    "--node-flag=--election-timeout=400-900ms",
    "--operation-timeout 2.5s",
    "--serves-within 12.5s",
    "--fails-over-within 1500ms",
    "--skew 0.99",
    "--reads 30",
    "--keys 7",
    "--concurrency 11",
    "--rate 123.5",
    "--no-events",
    "--stop-on-violation",
    "--interrupted-is verdict",
    "--replication async",
    "--preload 500",
];
const FAULTS: [&str; 6] = [
    "--nemesis swarm",
    "--nemesis swarm --workload append",
    "--nemesis kill,partition --cadence fast --max-down 2",
    "--nemesis kill:leader,pause --cadence aimed --any-effect --restart-crashed",
    "--nemesis kill --allow-quorum-loss --interval 0.3 --nodes 3",
    "--schedule amnesia --time 20",
];

fn parsed(flags: &str) -> RunOptions {
    let words = shell_words::split(flags)
        .unwrap()
        .into_iter()
        .map(OsString::from);
    read_run(words).unwrap_or_else(|error| panic!("{flags}: {error}"))
}

fn drawn_plans() -> impl Iterator<Item = Plan> {
    (0..60).map(|seed| {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut flags = Vec::from_iter(OWN_FLAGS.into_iter().filter(|_| rng.random_bool(0.3)));
        flags.extend(FAULTS.choose(rng));

        episode(&flags.join(" "), seed)
    })
}

/// Returns the plan of a run. For a swarm, that is an episode after the survey, and the seed decides about its deck.
fn episode(flags: &str, seed: u64) -> Plan {
    let mut options = parsed(flags);

    if let Some(swarm) = &mut options.swarm {
        let seen = Seen {
            start_s: 0.5,
            ..Seen::default()
        };
        swarm.learn(&options.plan, Some(seen), Usage::default());

        for earlier in 0..seed % 20 {
            let plan = swarm.plan(earlier, &options.plan);
            swarm.begins(&swarm.next_deck().unwrap(), &plan);
        }
    }
    *options.seeded(seed).plan
}

/// Returns the values that act in a run. A command makes every choice the user's.
fn acting(plan: &Plan) -> Value {
    let mut plan = plan.clone();
    plan.stimulus.stop_on_evidence = false;
    plan.contract.crash_model = nemesis::support::crash_model(&plan);

    let mut stored = json!(plan);
    stored["drawn"] = Value::Null;
    stored
}

#[test]
fn the_flags_of_a_plan_give_the_same_plan() {
    for plan in drawn_plans() {
        let command = &plan.origin.command;
        let flags = &command[command.find("--system").unwrap()..];

        assert_eq!(acting(&parsed(flags).plan), acting(&plan), "{flags}");
    }
}

#[test]
fn a_stored_plan_still_knows_who_chose_what() {
    for plan in drawn_plans() {
        assert_eq!(serde_json::from_value::<Plan>(json!(plan)).unwrap(), plan);
    }
}

#[test]
fn a_repeat_has_the_old_draws_and_todays_choices() {
    let earlier = episode("--nemesis swarm --strict --replication async", 0);
    let [first, second, ..] = &earlier.stimulus.drawn_flags[..] else {
        panic!("too few draws: {earlier:?}");
    };

    let today = parsed(&format!(
        "--nemesis swarm --crash-model process --node-flag={first}"
    ));
    let repeat = series::options_for(&earlier.stimulus, &today).unwrap().plan;

    assert_eq!(repeat.crash_model(), CrashModel::Process);
    assert_eq!(repeat.contract, today.plan.contract);
    assert_eq!(repeat.target, today.plan.target);
    assert!(!repeat.stimulus.drawn_flags.contains(first));
    assert!(repeat.stimulus.drawn_flags.contains(second));
}
