//! Tests of the shrinking of sequences and of a few faults, against databases whose rule for failing is known.

use std::time::Duration;

use super::*;
use crate::findings::reduction::sequences;
use records::faults::sequence::{STEPS, Sequence};
use records::faults::{LINK_SCENARIO, SEQUENCE};
use records::plan::{FaultSpec, ScheduledFault, Stimulus};
use records::result::account::{Account, PlayedSequence};

/// Examines a failed run with these faults. Returns all plans that were tried, and the smallest one.
fn shrink(faults: Vec<FaultSpec>, fails: impl Fn(&Stimulus) -> bool) -> (Vec<Stimulus>, Stimulus) {
    let scheduled = faults
        .into_iter()
        .zip(0..)
        .map(|(spec, number)| ScheduledFault {
            at: Duration::from_secs(3 * number + 1),
            lasts: Duration::from_secs(1),
            spec,
            drawn: None,
        });
    let whole = Stimulus {
        nodes: 3,
        time: Duration::from_secs(20),
        ..with_faults(&crate::fixture::valid().plan.stimulus, scheduled.collect())
    };

    let run = |stimulus: &Stimulus| {
        if fails(stimulus) {
            scripted::loss(stimulus)
        } else {
            valid()
        }
    };
    let mut night = Night::default().with(vec![run(&whole)]);

    let mut tried = Vec::new();
    follow_up(&mut night, &Known::default(), |stimulus| {
        tried.push(stimulus.clone());
        run(stimulus)
    });
    let smallest = night.findings[0].examination.smallest().unwrap();
    (tried, smallest.plan.stimulus.clone())
}

#[test]
fn each_pair_of_four_faults_is_found_before_the_whole_plan_fails_again() {
    let names = ["pause", "partition", "latency", "clock-skew"];

    for (position, first) in names.iter().enumerate() {
        for second in &names[position + 1..] {
            let fails = |stimulus: &Stimulus| {
                let has = |name| {
                    stimulus
                        .schedule
                        .iter()
                        .any(|fault| fault.spec.fault == name)
                };
                has(*first) && has(*second)
            };
            let (tried, smallest) = shrink(names.map(FaultSpec::plain).into(), fails);

            let first_failure = tried.iter().find(|stimulus| fails(stimulus)).unwrap();
            assert_eq!(first_failure.schedule.len(), 2, "{first} and {second}");
            assert!(fails(&smallest) && smallest.schedule.len() == 2);
        }
    }
}

/// Returns the plans that are tried for a failure at 49 s of a run with a scenario every three seconds. No replay fails.
fn replays_of_late_failure(account: Option<Account>) -> Vec<Stimulus> {
    let scenarios = (0..20).map(|number| ScheduledFault {
        at: Duration::from_secs(3 * number),
        lasts: Duration::from_secs(600),
        spec: FaultSpec::plain(LINK_SCENARIO.name),
        drawn: None,
    });
    let mut record = scripted::loss(&Stimulus {
        nodes: 3,
        time: Duration::from_secs(60),
        ..with_faults(&crate::fixture::valid().plan.stimulus, scenarios.collect())
    });
    record.reproducer.as_mut().unwrap().faults_began_ns = Some(0);
    record.failures[0].certain_ns = Some(49_000_000_000);
    record.failures[0].account = account.map(Box::new);

    let mut night = Night::default().with([record]);
    let first = &night.findings[0].examination.experiments()[0];
    assert!(first.number > records::migrate::NUMBERS_OF_LATE_FAILURES);

    let mut tried = Vec::new();
    follow_up(&mut night, &Known::default(), |stimulus| {
        tried.push(stimulus.clone());
        valid()
    });
    tried.dedup();
    tried
}

fn faults_and_seconds(stimulus: &Stimulus) -> (usize, u64) {
    (stimulus.schedule.len(), stimulus.time.as_secs())
}

#[test]
fn a_late_failure_first_gets_its_last_faults_on_a_fresh_cluster_and_then_the_whole_run() {
    let tried = replays_of_late_failure(None);

    assert_eq!(faults_and_seconds(&tried[0]), (3, 9));
    assert_eq!(tried[0].schedule[0].at, Duration::from_secs(1));
    assert_eq!(faults_and_seconds(&tried[1]), (17, 50));
}

#[test]
fn a_suspected_scenario_of_a_long_run_is_first_tried_in_a_short_run() {
    let mut account = crate::fixture::register::account_of(&crate::fixture::invalid());
    account.detection.blame = Default::default();
    account.losses.clear();
    account.faults.truncate(1);
    account.faults[0].name = LINK_SCENARIO.name.into();
    account.faults[0].from_ns = 30_000_000_000;

    let tried = replays_of_late_failure(Some(account));
    assert_eq!(faults_and_seconds(&tried[0]), (1, 8));
}

#[test]
fn sequences_shrink_to_the_needed_steps_even_if_an_earlier_sequence_has_one() {
    let texts = [
        "pause B; resume B",
        "write at A; run snapshot at A; wait 5ms",
        "crash B; start B",
        "cut B; write 9 at A; cut A; wait for service",
    ];
    let specs = texts.map(|text| {
        let steps = text.parse::<Sequence>().unwrap().into_setting();
        FaultSpec::plain(SEQUENCE.name).with(STEPS, steps)
    });
    let played = |stimulus: &Stimulus| {
        let all = sequences(stimulus).into_iter();
        Vec::from_iter(all.map(|sequence| sequence.to_string())).join("; ")
    };

    for needed in ["cut B; cut A", "run snapshot at A; cut A"] {
        let fails = |stimulus: &Stimulus| {
            let text = played(stimulus);
            let mut steps = text.split("; ");
            needed
                .split("; ")
                .all(|wanted| steps.any(|step| step == wanted))
        };

        let (_, smallest) = shrink(specs.to_vec(), fails);
        assert_eq!(played(&smallest), format!("{needed}; heal"));
    }
}

/// Returns a run of a database that fails as soon as it has played the `needed` steps, which Ordeal's ending may supply.
fn run_until(needed: &str, stimulus: &Stimulus) -> Record {
    let Some(sequence) = sequences(stimulus).pop() else {
        return valid();
    };
    let whole = sequence.with_ending().steps;
    let mut rest = whole.iter();
    let needed = needed.parse::<Sequence>().unwrap().steps;
    if !needed.iter().all(|needed| rest.any(|step| step == needed)) {
        return valid();
    }

    let later_steps = sequence
        .steps
        .len()
        .saturating_sub(whole.len() - rest.len());
    let mut record = scripted::loss(stimulus);
    let mut account = crate::fixture::register::account_of(&crate::fixture::invalid());
    account.sequence = Some(PlayedSequence {
        steps: sequence,
        nodes: Default::default(),
        has_leader: true,
        earlier: 0,
        had_ended: false,
        was_playing: true,
        later_steps,
    });
    record.failures[0].account = Some(Box::new(account));
    record
}

/// Examines a sequence in rounds, each of which does all runs that may go on side by side. Returns the result, and the
/// number of rounds and of runs.
fn shrink_in_rounds(steps: &str, needed: &str) -> (Finding, usize, usize) {
    let steps = steps.parse::<Sequence>().unwrap().into_setting();
    let fault = ScheduledFault {
        at: Duration::ZERO,
        lasts: Duration::from_secs(1),
        spec: FaultSpec::plain(SEQUENCE.name).with(STEPS, steps),
        drawn: None,
    };
    let whole = Stimulus {
        nodes: 3,
        ..with_faults(&crate::fixture::valid().plan.stimulus, vec![fault])
    };
    let mut night = Night::default().with([run_until(needed, &whole)]);

    for round in 0..100 {
        let mut running = Vec::new();
        let mut records = Vec::new();
        while let Some(next) = (Agenda {
            night: &night,
            running: &running,
        })
        .experiment(&night.findings[0])
        {
            running.push(next.purpose.clone());
            records.push(Record {
                purpose: next.purpose,
                ..run_until(needed, &next.stimulus)
            });
        }
        if records.is_empty() {
            return (night.findings[0].clone(), round, night.records.len() - 1);
        }

        night = night.with(records);
        let examination = &night.findings[0].examination;
        assert_eq!(examination.repeated(), examination.smallest());
    }
    panic!("the examination never ends");
}

#[test]
fn six_steps_shrink_in_a_few_rounds_and_keep_a_repair_only_if_it_came_before_the_failure() {
    for (steps, needed) in [
        (
            "pause C; resume C; write at A; crash B; wait 5ms; write at B",
            "write at A; crash B; start B",
        ),
        (
            "write at A; pause C; resume C; cut A; wait 5ms; wait for leader",
            "cut A; wait for leader",
        ),
        ("cut A; wait for leader", "cut A; wait for leader"),
    ] {
        let (finding, rounds, runs) = shrink_in_rounds(steps, needed);
        let examination = &finding.examination;
        let result = sequences(&examination.smallest().unwrap().plan.stimulus);

        assert_eq!(result[0].to_string(), needed);
        assert!(examination.needs_every_step());
        assert!(rounds <= 10 && runs <= 32, "{rounds} rounds, {runs} runs");
    }
}
