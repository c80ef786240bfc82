//! Runs the workload `watch` against a store in memory, and takes single deletes out of its watches.

use checker::{AnomalyKind, Event, History, Kind};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};
use workloads::Workload as _;
use workloads::watch::Watch;

use crate::memory::World;
use crate::memory::database::Mistake;

fn changes(event: &Event) -> &[Value] {
    let changes = event
        .value
        .as_array()
        .filter(|_| event.f == "watch" && event.kind == Kind::Ok);
    changes.map_or(&[], Vec::as_slice)
}

/// Returns true if some reply shows that this delete happened at its revision.
fn is_proven(events: &[Event], delete: &Value) -> bool {
    let is_acknowledged =
        |event: &Event| event.f == "txn" && event.kind == Kind::Ok && event.value[1] == delete[0];
    events
        .iter()
        .any(|event| is_acknowledged(event) || changes(event).contains(delete))
}

#[test]
fn a_missing_delete_is_found_if_and_only_if_another_reply_proves_it() {
    for seed in 0..crate::size(20, 500) {
        let world = World {
            lost: 0.3,
            operations: 300,
            ..World::new(Mistake::None, seed)
        };
        let history = world.run(&Watch);
        assert_eq!(
            Watch.checkers()[0].check(&history).violations,
            [],
            "seed {seed}"
        );
        let mut events = Vec::from_iter(history.events());

        // Without a later change, the watch has only ended sooner.
        let mut deletes = Vec::new();
        for (at, event) in events.iter().enumerate() {
            let before_last = changes(event).iter().enumerate().rev().skip(1);
            deletes.extend(
                before_last
                    .filter(|(_, change)| change[2].is_null())
                    .map(|(position, _)| (at, position)),
            );
        }
        let &(at, position) = deletes
            .choose(&mut StdRng::seed_from_u64(seed))
            .expect("watches report deletes");

        let mut rest = changes(&events[at]).to_vec();
        let delete = rest.remove(position);
        events[at].value = json!(rest);
        let from = events[..at]
            .iter()
            .rfind(|event| event.process == events[at].process);
        let is_first = from.is_some_and(|invocation| invocation.value == delete[0]);
        let kind = if is_first {
            AnomalyKind::MissedFirstDelete
        } else {
            AnomalyKind::MissedChange
        };
        let wanted = is_proven(&events, &delete).then_some(kind);

        let verdict =
            Watch.checkers()[0].check(&History::new(events).expect("the events fit together"));
        assert_eq!(
            verdict
                .violations
                .first()
                .and_then(|violation| violation.kind()),
            wanted,
            "seed {seed}"
        );
    }
}
