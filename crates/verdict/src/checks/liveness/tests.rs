//! Tests of the rules on made-up runs of three nodes. All times are in tenths of a second.

use checker::{Event, History, Kind, Process, Valid};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::*;
use crate::fixture;
use records::faults::half_working::HalfWorking::{self, OneWayCut, SlowDisk};
use records::run::cores::Voters;
use records::run::observation::ActionOutcome;
use records::run::old_data::Preload;
use records::run::role::NodeRole;
use records::run::run_end::RunEnd;

const TENTH: u64 = 100_000_000;
const END: u64 = 600;
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Gives the outcome of an operation with a verb that begins at a time.
type Outcomes = Box<dyn Fn(u64, &str) -> Kind>;

/// A run of one minute, with a limit of 10 s for an outage.
struct Story {
    periods: Vec<Period>,
    serves_through: Option<Vec<HalfWorking>>,
    outcome: Outcomes,
    /// Whether the operation at a time is a write.
    writes: fn(u64) -> bool,
    /// True if clients ask only the leader.
    asks_leader: bool,
    /// Time that each answer takes beyond a tenth of a second.
    delay_ns: u64,
    /// Limit of a recovery.
    recovery: u64,
    preload: Option<Preload>,
    /// The leader and its term.
    leader: fn(u64) -> (&'static str, u64),
    /// Position of a node.
    position: fn(u64, &str) -> u64,
    /// Entries in its log beyond that.
    unapplied: fn(u64, &str) -> u64,
    others: Vec<Observation>,
}

fn key_at(at: u64) -> &'static str {
    ["a", "b", "c", "d", "e"][(at / 2 % 5) as usize]
}

fn node_at(at: u64) -> &'static str {
    NODES[(at / 2 % 3) as usize]
}

fn period(at: u64, core: &[&str], kind: Option<HalfWorking>) -> Period {
    let outside = NODES.iter().filter(|node| !core.contains(node));
    Period {
        time_ns: at * TENTH,
        connected: core.iter().map(ToString::to_string).collect(),
        half_working: (outside.filter_map(|node| Some((node.to_string(), [kind?].into()))))
            .collect(),
        ..Period::default()
    }
}

/// Returns outcomes by which the writes from 20 s to 40 s end in this way, and all else succeeds.
fn writes_end(kind: Kind) -> Outcomes {
    Box::new(move |at, verb| {
        if (200..400).contains(&at) && verb == "write" {
            kind
        } else {
            Kind::Ok
        }
    })
}

fn outputs(run: &StoredRun) -> Vec<Output> {
    [outages(run), calm(run)].into_iter().flatten().collect()
}

/// Asserts the result of the first check that speaks about a run, and the excuse of its gravest breach.
macro_rules! assert_excused {
    ($run:expr, $valid:ident, $excuse:pat) => {
        let output = outputs(&$run).remove(0);
        let found = (output.verdict().valid, output.failures()[0].excuse.as_ref());
        assert!(matches!(found, (Valid::$valid, Some($excuse))), "{found:?}");
    };
}

impl Story {
    /// Returns a run in which all is well.
    fn calm() -> Story {
        Story {
            periods: vec![period(0, &NODES, None)],
            serves_through: Some(vec![OneWayCut]),
            outcome: Box::new(|_, _| Kind::Ok),
            writes: |at| at % 4 == 0,
            asks_leader: false,
            delay_ns: 0,
            recovery: 0,
            preload: None,
            leader: |_| ("n1", 1),
            position: |at, _| at + 1,
            unapplied: |_, _| 0,
            others: Vec::new(),
        }
    }

    /// Returns a run that stands still from 20 s to 40 s, while the leader has a fault.
    fn stuck_under(kind: HalfWorking) -> Story {
        let mut story = Story::calm();
        story.periods.extend([
            period(200, &NODES[1..], Some(kind)),
            period(400, &NODES, None),
        ]);
        story.outcome = Box::new(|at, _| {
            if (200..400).contains(&at) {
                Kind::Info
            } else {
                Kind::Ok
            }
        });
        story.position = |at, _| at.min(200) + at.saturating_sub(400) + 1;
        story
    }

    /// Returns a run without faults that refuses some operations from 20 s to 40 s.
    fn refusing(is_refused: fn(u64, &str) -> bool) -> Story {
        let outcome = move |at, verb: &str| {
            if (200..400).contains(&at) && is_refused(at, verb) {
                Kind::Fail
            } else {
                Kind::Ok
            }
        };
        Story {
            outcome: Box::new(outcome),
            ..Story::calm()
        }
    }

    fn history(&self) -> History {
        let mut events = Vec::new();
        for (number, at) in (0..).zip((0..END).step_by(2)) {
            let verb = if (self.writes)(at) { "write" } else { "read" };
            let node = if self.asks_leader {
                (self.leader)(at).0
            } else {
                node_at(at)
            };

            for (kind, at) in [(Kind::Invoke, at), ((self.outcome)(at, verb), at + 1)] {
                events.push(Event {
                    time: Duration::from_nanos(at * TENTH + self.delay_ns * (at % 2)),
                    key: Some(key_at(at).into()),
                    node: Some(node.into()),
                    ..Event::new(
                        events.len() as u64,
                        Process::Client(number),
                        kind,
                        verb,
                        Value::Null,
                    )
                });
            }
        }
        History::new(events).unwrap()
    }

    fn status(&self, at: u64, node: &str) -> Observation {
        let (leader, term) = (self.leader)(at);
        let position = (self.position)(at, node);

        Observation::Status {
            time_ns: at * TENTH,
            node: node.into(),
            status: Some(NodeStatus {
                role: if node == leader {
                    NodeRole::Leader
                } else {
                    NodeRole::Follower
                },
                term,
                leader: Some(leader.into()),
                commit: position,
                applied: position,
                last: position + (self.unapplied)(at, node),
                clock_offset_ms: None,
                disk_full: false,
                followers: Vec::new(),
                replica: None,
            }),
        }
    }

    fn run(&self) -> StoredRun {
        let mut plan = fixture::empty().plan;
        plan.stimulus.nodes = 3;
        plan.stimulus.load.preload = self.preload;
        plan.contract.promises.serves_through =
            (self.serves_through.clone()).map(|kinds| kinds.into_iter().collect());

        let periods = self.periods.iter().cloned().chain([period(END, &[], None)]);
        let mut observations = Vec::from_iter(periods.map(Observation::Majority));
        observations.extend((0..END).flat_map(|at| NODES.map(|node| self.status(at, node))));
        observations.extend(self.others.clone());
        observations.sort_by_key(observation::time_ns);

        StoredRun {
            plan,
            history: self.history(),
            torn: false,
            injections: Vec::new(),
            observations,
            ending: Some(RunEnd {
                recovers_within_ns: self.recovery * TENTH,
                ..RunEnd::default()
            }),
            messages: Default::default(),
        }
    }

    /// Returns the results of both checks, each as `ok: SUMMARY`, `??: SUMMARY` or `XX: SUMMARY`.
    fn said(&self) -> String {
        let line = |output: &Output| {
            let mark = match output.verdict().valid {
                Valid::Yes => "ok",
                Valid::Unknown => "??",
                Valid::No => "XX",
            };
            format!("{mark}: {}\n", output.summary)
        };
        outputs(&self.run()).iter().map(line).collect()
    }

    #[track_caller]
    fn expect(&self, beginning: &str) {
        let said = self.said();
        assert!(
            said.starts_with(beginning) && said.is_empty() == beginning.is_empty(),
            "{said}"
        );
    }
}

#[test]
fn the_promise_decides_whether_a_standstill_is_an_outage() {
    Story::calm().expect("");
    Story::stuck_under(OneWayCut).expect(
        "XX: the cluster stood still for 19.9 s under one-way-cut: it served no request from 20.0 s to 39.9 s, although n2, n3 \
         were up and connected, and n1 still claimed to lead",
    );
    Story::stuck_under(SlowDisk).expect("ok: the cluster stood still for 19.9 s under slow-disk");

    let mut story = Story::stuck_under(OneWayCut);
    story.serves_through = None;
    story.expect("ok: the cluster stood still for 19.9 s under one-way-cut");

    story.outcome = Story::calm().outcome;
    story.expect(
        "ok: a healthy quorum was never unavailable for too long; the limit is 10.0 s; the cluster stayed available under one-way-cut",
    );
}

#[test]
fn reads_alone_are_no_service() {
    let mut story = Story::stuck_under(OneWayCut);
    story.outcome = writes_end(Kind::Fail);

    let said = story.said();
    assert!(
        said.starts_with("XX") && said.contains("acknowledged no write"),
        "{said}"
    );
}

#[test]
fn a_majority_that_owes_no_service_is_not_tested_and_gets_no_praise() {
    use records::plan::promises::Quorum;

    let with = |quorum| {
        let mut run = Story::stuck_under(OneWayCut).run();
        run.plan.contract.promises.serves_with = quorum;
        run.plan.contract.limits.outage = Some(Duration::from_secs(10));
        run
    };

    let all = with(Quorum::All);
    assert!(outages(&all).is_none());
    assert_eq!(
        not_tested(&all).unwrap().to_string(),
        "outages while a node was missing (serves_with in [promises] demands no service then)"
    );

    let all_but_one = with(Quorum::AllButOne);
    assert_eq!(outages(&all_but_one).unwrap().valid(), checker::Valid::No);
    assert_eq!(not_tested(&all_but_one), None);
}

#[test]
fn a_starved_machine_and_a_slow_database_are_no_outage() {
    let mut starved = Story::stuck_under(OneWayCut);
    starved.others.push(Observation::Overload {
        time_ns: 360 * TENTH,
        duration_ns: 120 * TENTH,
    });
    assert_excused!(starved.run(), Unknown, Excuse::Starved { .. });

    let mut replicates = Story::stuck_under(OneWayCut);
    replicates.position = Story::calm().position;
    assert_excused!(replicates.run(), Unknown, Excuse::SlowProgress { .. });

    let mut beside_full_disk = Story::stuck_under(HalfWorking::FullDisk);
    beside_full_disk.serves_through = Some(vec![HalfWorking::FullDisk]);
    beside_full_disk.position = Story::calm().position;
    beside_full_disk.expect("XX: the cluster stood still");
    beside_full_disk.leader = |_| ("n2", 1);
    assert_excused!(beside_full_disk.run(), Unknown, Excuse::SlowProgress { .. });

    let mut turns_most_away = Story::stuck_under(OneWayCut);
    turns_most_away.position = Story::calm().position;
    turns_most_away.outcome = writes_end(Kind::Fail);
    turns_most_away.expect("XX: the cluster stood still");
    turns_most_away.outcome = Box::new(|at, verb| match writes_end(Kind::Fail)(at, verb) {
        Kind::Fail if at % 40 == 0 => Kind::Info,
        outcome => outcome,
    });
    assert_excused!(turns_most_away.run(), Unknown, Excuse::SlowProgress { .. });

    let mut answers_late = Story::stuck_under(OneWayCut);
    answers_late
        .others
        .extend([270, 340].map(|at| Observation::SlowRead {
            time_ns: at * TENTH,
            duration_ns: 30 * TENTH,
        }));
    assert_excused!(answers_late.run(), Unknown, Excuse::SlowProgress { .. });

    let mut has_no_position = Story::stuck_under(OneWayCut);
    has_no_position.position = |_, _| 0;
    has_no_position.expect("XX: the cluster stood still");
    has_no_position.outcome = writes_end(Kind::Info);
    assert_excused!(has_no_position.run(), Unknown, Excuse::SlowWrites { .. });

    answers_late.outcome = writes_end(Kind::Fail);
    answers_late.expect("XX: the cluster stood still");
}

#[test]
fn a_new_core_has_time_to_recover_until_it_has_caught_up() {
    let mut story = Story::stuck_under(OneWayCut);
    story.recovery = 600;
    story.periods[0] = period(0, &[], None);
    story.periods[1].time_ns = 150 * TENTH;
    story.expect("XX: the cluster stood still for 19.9 s");

    story.position = |at, node| if node == "n3" { 1 } else { at.min(200) + 1 };
    assert_excused!(story.run(), Yes, Excuse::TimeToRecover { .. });
}

#[test]
fn a_node_that_lags_gets_time_to_fetch_old_data() {
    let old_keys = |keys| {
        Some(Preload {
            keys,
            value_size: 100,
            seed: 1,
        })
    };
    let mut story = Story::stuck_under(OneWayCut);
    story.periods[0] = period(0, &[], None);
    story.leader = |_| ("n2", 1);
    story.position = |at, node| if node == "n3" && at < 400 { 1 } else { 200 };

    story.preload = old_keys(300_000);
    assert_excused!(story.run(), Yes, Excuse::TimeToRecover { .. });

    story.preload = old_keys(1000);
    story.expect("XX: the cluster stood still");

    story.periods[1].has_latency = true;
    assert_excused!(story.run(), Unknown, Excuse::SlowTransfer);

    story.position = |_, _| 200;
    story.expect("XX: the cluster stood still");
}

#[test]
fn a_growing_log_is_progress_only_while_it_lacks_the_backlog_of_a_new_leader() {
    let mut story = Story::stuck_under(OneWayCut);
    story.leader = |at| if at < 200 { ("n1", 1) } else { ("n2", 2) };

    story.unapplied = |at, node| if node == "n2" { 200 + at } else { at };
    assert_excused!(story.run(), Unknown, Excuse::SlowProgress { .. });

    // The follower has the backlog after 2 s, and still nothing is committed.
    story.unapplied = |at, node| if node == "n2" { 20 + at } else { at };
    story.expect("XX: the cluster stood still");

    // The follower drops what it has fetched, again and again.
    story.unapplied = |at, node| if node == "n2" { 200 + at } else { at % 10 };
    story.expect("XX: the cluster stood still");
}

#[test]
fn a_time_without_writes_is_no_standstill() {
    let mut story = Story::calm();
    story.outcome = writes_end(Kind::Fail);
    story.expect("XX: the cluster stood still");

    story.writes = |at| at % 4 == 0 && !(240..360).contains(&at);
    story.expect("");
}

#[test]
fn writes_count_at_a_leader_that_stays_outside() {
    let mut story = Story::stuck_under(OneWayCut);
    story.outcome = writes_end(Kind::Info);
    story.asks_leader = true;

    story.expect("XX: the cluster stood still");
}

#[test]
fn a_core_owes_service_only_with_a_quorum_of_each_configuration() {
    let with_voters = |certain: &[&str]| {
        let mut story = Story::stuck_under(OneWayCut);
        story.periods[1].voters = Some(Voters {
            certain: certain.iter().map(ToString::to_string).collect(),
            possible: NODES.map(String::from).to_vec(),
        });
        story
    };

    with_voters(&["n2", "n3"]).expect("XX: the cluster stood still");
    with_voters(&["n1", "n2"]).expect("");
}

/// The oracle asks for each 12 s whether the same core had only promised faults, and nobody was served.
#[test]
#[ignore = "takes seconds"]
fn slow_an_outage_is_exactly_a_long_standstill_of_one_core_under_promised_faults() {
    const STEP: u64 = 30;
    let mut outages = 0;

    for seed in 0..300 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut story = Story::calm();
        story.position = |_, _| 1;
        story.periods.clear();

        let mut at = 0;
        while at < END {
            let core = *[&NODES[..], &NODES[1..], &NODES[1..], &NODES[..2], &[]]
                .choose(rng)
                .unwrap();
            let kind = *[None, Some(OneWayCut), Some(SlowDisk)].choose(rng).unwrap();
            story
                .periods
                .push(period(at, core, kind.filter(|_| !core.is_empty())));
            at += STEP * rng.random_range(1..7);
        }
        let first = STEP * rng.random_range(0..12);
        let gap = first..first + STEP * rng.random_range(1..12);

        let is_outage = |from: u64| {
            let period_at = |at: u64| {
                story
                    .periods
                    .iter()
                    .rfind(|period| period.time_ns <= at * TENTH)
                    .unwrap()
            };
            let core = &period_at(from).connected;
            let is_owed = |at: u64| {
                period_at(at).connected == *core && !period_at(at).kinds().contains(&SlowDisk)
            };
            !core.is_empty()
                && (from..from + 4 * STEP).all(|at| at < END && gap.contains(&at) && is_owed(at))
        };
        let wanted = (0..END).step_by(STEP as usize).any(is_outage);

        story.outcome = Box::new(move |at, _| {
            if gap.contains(&at) {
                Kind::Info
            } else {
                Kind::Ok
            }
        });
        assert_eq!(
            story.said().starts_with("XX"),
            wanted,
            "seed {seed}: {}",
            story.said()
        );
        outages += u32::from(wanted);
    }
    assert!((30..270).contains(&outages), "{outages}");
}

#[test]
fn a_leader_must_stay_unless_the_machine_is_to_blame() {
    let mut story = Story::calm();
    story.leader = |at| (NODES[(at / 200) as usize], at / 200 + 1);
    story.expect("");

    story.leader = |at| (NODES[(at / 50 % 3) as usize], at / 50 + 1);
    story.expect("XX: the healthy quorum lost its leader 11 times from 4.9 s to 55.0 s, although n1, n2, n3 were up and connected");

    story.serves_through = None;
    story.expect("ok: the healthy quorum lost its leader 11 times");

    story.serves_through = Some(Vec::new());
    story.others.extend((1..12).map(|loss| Observation::Stall {
        time_ns: (50 * loss - 1) * TENTH,
        duration_ns: 2 * TENTH,
    }));
    assert_excused!(story.run(), Unknown, Excuse::LateNodes { elections: 11 });

    story.others = vec![Observation::Overload {
        time_ns: END * TENTH,
        duration_ns: END * TENTH,
    }];
    assert_excused!(story.run(), Unknown, Excuse::LateNodes { elections: 11 });

    story.others = vec![Observation::Crowded {
        time_ns: END * TENTH,
        duration_ns: END * TENTH,
    }];
    assert_excused!(story.run(), Unknown, Excuse::LateNodes { elections: 11 });
}

#[test]
fn a_starting_node_that_is_cut_off_again_and_again_flaps() {
    let links = [["n1", "n2"], ["n1", "n3"], ["n2", "n1"], ["n3", "n1"]];
    let without_n1 = |at: u64| Period {
        down: vec!["n1".into()],
        cut_links: (links.iter().filter(|_| at % 50 == 25))
            .map(|link| link.map(String::from))
            .collect(),
        ..period(at, &NODES[1..], None)
    };

    let mut story = Story::calm();
    story.periods = (0..END).step_by(25).map(without_n1).collect();
    story.leader = |at| ("n2", at / 50 + 1);
    story.expect(
        "XX: the healthy quorum lost its leader 11 times from 4.9 s to 55.0 s, although n2, n3",
    );

    for period in &mut story.periods {
        period.starting = period.down.clone();
    }
    let breach = "the healthy quorum lost its leader 10 times from 9.9 s to 55.0 s under flapping";
    assert!(story.said().contains(&format!("ok: {breach}")));

    story.serves_through = Some(vec![HalfWorking::Flapping]);
    assert!(story.said().contains(&format!("XX: {breach}")));
}

#[test]
fn a_node_must_catch_up_but_may_be_slow() {
    let mut story = Story::calm();
    story.position = |at, node| if node == "n3" { at / 50 + 1 } else { at + 1 };
    story.expect("");

    story.position = |at, node| {
        if node == "n3" {
            at.min(200) + 1
        } else {
            at + 1
        }
    };
    story.expect("XX: n3 did not catch up for 39.7 s: it stayed at position 201");

    story.periods.push(period(200, &NODES[..2], None));
    story.expect("");
}

#[test]
fn an_action_must_not_fail_again_and_again() {
    let tries_of = |successor: Option<&str>, have_worked: &[bool]| {
        let mut story = Story::calm();
        story
            .others
            .extend((1..).zip(have_worked).map(|(number, has_worked)| {
                let failure = ActionOutcome::NoEffect("n1 still leads".into());
                Observation::Action(ActionRun {
                    time_ns: 50 * number * TENTH,
                    duration_ns: 10 * TENTH,
                    name: "switchover".into(),
                    node: "n1".into(),
                    successor: successor.map(String::from),
                    outcome: if *has_worked {
                        ActionOutcome::Worked
                    } else {
                        failure
                    },
                })
            }));
        story
    };

    // A probe that never changes may be a mistake in the system file.
    tries_of(None, &[false; 4]).expect("");
    tries_of(None, &[true, false, false, false]).expect("XX: the action switchover did not do");

    let with_tries = |have_worked| tries_of(Some("n2"), have_worked);
    with_tries(&[false; 3]).expect("XX: the action switchover did not do");
    with_tries(&[false, false, true, false, false]).expect("");
    with_tries(&[true, false, false, false]).expect(
        "XX: the action switchover did not do what it says 3 times in a row from 9.0 s to 20.0 s, and worked in 1 of 4 tries",
    );
}

#[test]
fn service_is_measured_for_each_node_key_and_kind() {
    for (mut story, words) in [
        (
            Story::refusing(|_, verb| verb == "read"),
            "the core served no read in 50 tries",
        ),
        (
            Story::refusing(|at, _| node_at(at) == "n3"),
            "n3 served no operation in",
        ),
        (
            Story::refusing(|at, _| key_at(at) != "a"),
            "the core served no operation on the key",
        ),
        (
            Story::refusing(|at, verb| node_at(at) == "n3" && verb == "write"),
            "n3 served no write in",
        ),
        (
            Story::refusing(|at, verb| key_at(at) == "a" && verb == "read"),
            "no read on the key a",
        ),
    ] {
        story.expect("XX: a part of the service stood still");
        assert!(story.said().contains(words), "{}", story.said());

        story.delay_ns = TENTH / 2;
        assert_excused!(story.run(), Unknown, Excuse::SlowErrors { .. });

        story.serves_through = None;
        assert_excused!(story.run(), Yes, Excuse::NotPromised);
    }
}

#[test]
fn followers_may_refuse_by_design() {
    for refused in [&["write"][..], &["read", "write"]] {
        let mut story = Story::calm();
        story.leader = |at| (NODES[(at / 200) as usize], at / 200 + 1);

        let leader = story.leader;
        story.outcome = Box::new(move |at, verb| {
            if node_at(at) != leader(at).0 && refused.contains(&verb) {
                Kind::Fail
            } else {
                Kind::Ok
            }
        });
        story.expect("");
    }
}

#[test]
fn a_node_may_refuse_while_it_recovers_lacks_a_vote_or_misses_the_leader() {
    let refusing = || Story::refusing(|at, _| node_at(at) == "n3");

    let mut restarted = refusing();
    restarted
        .periods
        .extend([period(150, &NODES[..2], None), period(200, &NODES, None)]);
    restarted.expect("XX: a part");
    restarted.recovery = 150;
    assert_excused!(restarted.run(), Yes, Excuse::TimeToRecover { .. });

    let mut behind = refusing();
    behind.position = |at, node| if node == "n3" { at / 2 } else { at };
    assert_excused!(behind.run(), Unknown, Excuse::CatchingUp { .. });

    let mut learner = refusing();
    let voters = vec!["n1".to_owned(), "n2".to_owned()];
    learner.periods[0].voters = Some(Voters {
        certain: voters.clone(),
        possible: voters,
    });
    learner.expect("");

    let mut cut = refusing();
    cut.periods = Story::stuck_under(OneWayCut).periods;
    cut.expect("ok: a healthy quorum was never unavailable for too long");
    cut.leader = |_| ("n2", 1);
    cut.expect("XX: a part");
}

#[test]
fn random_errors_single_out_no_part() {
    for seed in 0..30 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let share = rng.random_range(0.3..0.99);
        let fails: Vec<bool> = (0..END)
            .map(|at| at > 150 && rng.random_bool(share))
            .collect();

        let mut story = Story::calm();
        story.outcome = Box::new(move |at, _| {
            if fails[at as usize] {
                Kind::Fail
            } else {
                Kind::Ok
            }
        });
        assert!(
            !story.said().contains("a part"),
            "seed {seed}: {}",
            story.said()
        );
    }
}

#[test]
fn a_standstill_soon_after_a_restart_is_named() {
    let mut story = Story::refusing(|_, _| true);
    story
        .periods
        .extend([period(150, &[], None), period(160, &NODES, None)]);
    story.position = |_, _| 0;
    story.recovery = 600;

    assert_excused!(story.run(), Yes, Excuse::TimeToRecover { .. });
}

#[test]
fn a_leader_that_answers_only_at_the_end_has_not_stayed() {
    let mut run = Story::stuck_under(OneWayCut).run();
    run.observations.retain(|seen| {
        !matches!(seen, Observation::Status { node, time_ns, .. } if node == "n1" && *time_ns < 395 * TENTH)
    });

    let periods = periods(&run);
    let found = Evidence::of(&run, &periods).unwrap().whole_standstills();
    assert!(!found[0].breach.words.contains("claimed"));
}

#[test]
fn a_standstill_with_too_few_clients_leaves_the_promise_unjudged() {
    let with_clients = |story: Story, clients| {
        let mut run = story.run();
        run.plan.stimulus.concurrency = clients;
        run
    };

    assert_excused!(
        with_clients(Story::stuck_under(OneWayCut), 4),
        Unknown,
        Excuse::TooFewClients { needed: 5 }
    );
    let enough = outputs(&with_clients(Story::stuck_under(OneWayCut), 5));
    assert_eq!(enough[0].verdict().valid, Valid::No);
    assert!(outputs(&with_clients(Story::calm(), 4)).is_empty());
}

#[test]
fn only_an_action_during_which_the_service_stopped_leaves_the_run_valid() {
    let with_action = |from: u64, to: u64| {
        let mut story = Story::stuck_under(OneWayCut);
        story.others.push(Observation::Action(ActionRun {
            time_ns: to * TENTH,
            duration_ns: (to - from) * TENTH,
            name: "defragment".into(),
            node: "n2".into(),
            successor: None,
            outcome: ActionOutcome::Worked,
        }));
        story
    };

    assert_excused!(
        with_action(200, 350).run(),
        Yes,
        Excuse::StoppedByAction { .. }
    );
    assert_excused!(
        with_action(250, 400).run(),
        Unknown,
        Excuse::DuringAction { .. }
    );
    with_action(200, 250).expect("XX: the cluster stood still");
}
