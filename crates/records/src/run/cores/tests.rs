//! Tests of quorums and spans, against oracles that try every case.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::faults::half_working::HalfWorking;
use crate::plan::promises::Quorum;

fn names(digits: &str) -> Vec<String> {
    digits.chars().map(String::from).collect()
}

/// Returns all subsets of the nodes 1 to 5.
fn subsets() -> impl Iterator<Item = Vec<String>> + Clone {
    (0..32).map(|bits| {
        let chosen = (0..5).filter(|at| bits >> at & 1 == 1);
        chosen.map(|at| (at + 1).to_string()).collect()
    })
}

fn is_subset(some: &[String], all: &[String]) -> bool {
    some.iter().all(|node| all.contains(node))
}

#[test]
fn a_quorum_is_a_majority_of_every_configuration_that_may_be_in_force() {
    let group = names("12345");

    for possible in subsets().filter(|nodes| !nodes.is_empty()) {
        for certain in subsets().filter(|nodes| is_subset(nodes, &possible)) {
            let is_configuration = |nodes: &Vec<String>| {
                !nodes.is_empty() && is_subset(&certain, nodes) && is_subset(nodes, &possible)
            };
            let voters = Voters {
                certain: certain.clone(),
                possible: possible.clone(),
            };

            for core in subsets() {
                let wins = |nodes: Vec<String>| {
                    2 * nodes.iter().filter(|node| core.contains(node)).count() > nodes.len()
                };
                assert_eq!(
                    is_majority(&group, Some(&voters), |node| core.contains(node)),
                    subsets().filter(is_configuration).all(wins),
                    "{core:?} of {voters:?}"
                );
            }
        }
    }
}

fn duty() -> Duty {
    Duty {
        groups: vec![(names("12345"), Quorum::Majority)],
        recovery: Duration::ZERO,
        cuts_ns: Vec::new(),
    }
}

/// Each period lasts 10 ns, and has the nodes with these digits.
fn periods(all: &[&str]) -> Vec<Period> {
    let period = |(at, digits): (u64, &&str)| Period {
        time_ns: 10 * at,
        connected: names(digits),
        ..Period::default()
    };
    (0..).zip(all).map(period).collect()
}

#[test]
fn a_span_lasts_through_a_flapping_node_but_not_through_a_single_event() {
    let periods = periods(&["12345", "1234", "12345", "1234", "12345", "234"]);
    let spans = |limit_ns, terms: &Terms| {
        let spans =
            Timeline::new(&periods, 60, Duration::from_nanos(limit_ns)).spans(&duty(), terms);
        Vec::from_iter(spans.into_iter().map(|span| span.periods))
    };

    assert_eq!(spans(10, &Terms::all()), [0..1, 1..2, 2..5, 5..6]);
    assert_eq!(spans(10, &Terms::default()).len(), periods.len());
    assert_eq!(spans(9, &Terms::all()).len(), periods.len());
}

#[test]
fn the_spans_are_the_longest_times_in_which_one_quorum_was_healthy() {
    let kinds = [
        HalfWorking::OneWayCut,
        HalfWorking::SlowDisk,
        HalfWorking::Flapping,
    ];
    let mut long = 0;

    for seed in 0..1000 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let cores = ["12345", "1234", "1234", "2345", "123", "345", ""];
        let mut periods = periods(&Vec::from_iter(
            (0..12).map(|_| *cores.choose(rng).unwrap()),
        ));
        for period in &mut periods {
            if rng.random_bool(0.2) {
                period
                    .half_working
                    .insert("5".into(), [kinds[rng.random_range(0..2)]].into());
            }
        }
        let terms = Terms {
            kinds: kinds.into_iter().filter(|_| rng.random_bool(0.8)).collect(),
            latency: false,
        };

        // With this limit, a node flaps from its third move on.
        let moves = |node: &String, at: usize| {
            periods[at - 1].connected.contains(node) != periods[at].connected.contains(node)
        };
        let flaps = |node: &String, at: usize| {
            terms.kinds.contains(&HalfWorking::Flapping)
                && (1..at).filter(|then| moves(node, *then)).count() >= 2
        };
        let goes_on = |at: usize| {
            names("12345")
                .iter()
                .all(|node| !moves(node, at) || flaps(node, at))
        };
        let holds = |first: usize, end: usize| {
            let own = &periods[first..end];
            let stays = |node: &&String| own.iter().all(|period| period.connected.contains(node));

            names("12345").iter().filter(stays).count() >= 3
                && own
                    .iter()
                    .all(|period| period.kinds().is_subset(&terms.kinds))
                && (first + 1..end).all(goes_on)
        };

        let mut wanted = Vec::new();
        for end in 1..=periods.len() {
            let first = (0..end).find(|first| holds(*first, end));
            let is_longest = |first: &usize| end == periods.len() || !holds(*first, end + 1);
            wanted.extend(first.filter(is_longest).map(|first| first..end));
        }

        let spans = Timeline::new(&periods, 120, Duration::from_secs(1)).spans(&duty(), &terms);
        assert_eq!(
            Vec::from_iter(spans.into_iter().map(|span| span.periods)),
            wanted,
            "seed {seed}"
        );
        long += wanted.iter().filter(|span| span.len() > 2).count();
    }
    assert!(long > 200, "{long}");
}
