//! V18, V19: linearizable reads.

use crate::whitebox::tests::*;

#[test]
fn v18_a_read_that_nobody_has_confirmed() {
    let silent = healthy().without(|n, event| {
        n == node(1)
            && matches!(
                event,
                Event::Recv {
                    message: Message::HeartbeatReply { .. },
                    ..
                }
            )
    });
    assert_eq!(violated(&silent), [Invariant::V18]);
    // A reply to a round proves nothing if the round left before the read started.
    let late = silent.then(|s| {
        s.on(1, Event::ReadBegin { id: 6 });
        s.say(2, 1, 1, Message::HeartbeatReply { round: 1 });
        s.on(1, Event::Read { id: 6, applied: 2 });
    });
    assert_eq!(late.judge().violated[&Invariant::V18], 2);
}

#[test]
fn v18_of_a_round_that_leaves_after_a_later_one() {
    let story = |began_before: bool| {
        healthy().then(|s| {
            let heartbeat = |round| Message::Heartbeat { commit: 0, round };
            s.on(1, Event::ReadBegin { id: 6 });
            s.say(1, 3, 1, heartbeat(3));
            s.say(1, 2, 1, heartbeat(2));
            s.on(1, Event::ReadBegin { id: 7 });
            s.say(2, 1, 1, Message::HeartbeatReply { round: 2 });
            let id = if began_before { 6 } else { 7 };
            s.on(1, Event::Read { id, applied: 2 });
        })
    };
    assert_eq!(violated(&story(true)), []);
    caught(&story(false), Invariant::V18);
}

#[test]
fn v18_through_a_follower() {
    let story = |index, round| {
        healthy().then(|s| {
            s.on(2, Event::ReadBegin { id: 8 });
            s.say(2, 1, 1, Message::ReadIndex { id: 40 });
            s.say(
                1,
                2,
                1,
                Message::Heartbeat {
                    commit: 2,
                    round: 2,
                },
            );
            s.say(2, 1, 1, Message::HeartbeatReply { round });
            s.say(
                1,
                2,
                1,
                Message::ReadIndexReply {
                    id: 40,
                    index: Some(index),
                },
            );
            s.on(2, Event::Read { id: 8, applied: 2 });
        })
    };
    assert_eq!(violated(&story(2, 2)), []);
    caught(&story(1, 2), Invariant::V18);
    caught(&story(2, 1), Invariant::V18);
}

#[test]
fn v18_of_the_configuration_that_was_in_effect_when_the_answers_came() {
    let story = |changed_before: bool| {
        healthy().then(|s| {
            let config = || Event::Config {
                entry: id(2, 1),
                members: Members::simple([1, 3, 4, 5]),
            };
            let (commit, round) = (2, 2);
            if changed_before {
                s.on(1, config());
            }
            s.on(2, Event::ReadBegin { id: 8 });
            s.say(2, 1, 1, Message::ReadIndex { id: 40 });
            s.say(1, 2, 1, Message::Heartbeat { commit, round });
            s.say(2, 1, 1, Message::HeartbeatReply { round });
            if !changed_before {
                s.on(1, config());
            }
            let index = Some(2);
            s.say(1, 2, 1, Message::ReadIndexReply { id: 40, index });
        })
    };
    assert_eq!(violated(&story(false)), []);
    caught(&story(true), Invariant::V18);
}

#[test]
fn v19_a_lease_that_shows_the_past() {
    let mut story = healthy();
    for (_, event) in &mut story.0 {
        if let Event::Boot(boot) = event {
            boot.lease_reads = true;
        }
    }
    let read = |applied| {
        story.then(|s| {
            s.on(1, Event::ReadBegin { id: 9 });
            s.on(1, Event::Read { id: 9, applied });
        })
    };
    assert_eq!(violated(&read(2)), []);
    assert_eq!(violated(&read(1)), [Invariant::V19]);
}
