//! Tests of the frames, and of each sign of the first wrong frame.

use serde_json::{Value, json};

use super::{messages, of};
use crate::fixture::register::vanished_key;
use crate::fixture::sequence::{Script, stale_read};
use records::result::account::{Condition, Frames, Kind, Part};
use records::result::failure::Detection;

fn frames(script: &Script) -> Frames {
    let run = script.run();
    of(&run, &run.detections[0])
}

/// Returns the frame, the node and the part that are wrong first.
fn marked(frames: &Frames) -> (usize, Option<&str>, Option<Part>) {
    let wrong = frames.first_wrong.as_ref().unwrap();
    let node = wrong.node.map(|node| frames.nodes[node].as_str());
    (wrong.frame, node, wrong.part)
}

/// Ends a script with a step in which n3 misses the last write.
fn with_stale_read(script: &mut Script) -> Frames {
    script.step("wait 10ms").operation(1, "write", json!(9));
    frames(script.operation(3, "read", Value::Null))
}

#[test]
fn each_step_before_the_failure_has_the_state_that_followed_it() {
    let frames = frames(&stale_read(3, 4));

    let names = Vec::from_iter(frames.list.iter().map(|frame| frame.name.as_str()));
    assert_eq!(names, ["before", "cut n2", "write at n1", "wait 100ms"]);
    assert_eq!(marked(&frames), (3, Some("n2"), Some(Part::Read)));

    let [before, cut, write, read] = &frames.list[..] else {
        unreachable!()
    };
    assert_eq!(cut.sentence, "Cut off follower n2");
    assert_eq!((before.cut_links.len(), cut.cut_links.len()), (0, 4));
    assert_eq!(cut.nodes[1].condition, Condition::CutOff);
    assert_eq!(cut.nodes[0].value(Part::Position), Some("1"));
    assert_eq!(write.nodes[0].value(Part::Position), Some("2"));
    assert_eq!(
        write.nodes[0].value(Part::Write),
        Some("write 1 (k): acknowledged")
    );
    assert_eq!(read.nodes[1].value(Part::Read), Some("no value"));
    assert!(read.is_stale(0) && !write.is_stale(0));
}

#[test]
fn a_single_fault_has_a_frame_and_so_has_its_heal_but_a_later_fault_has_none() {
    let names = |paused_at| {
        let run = vanished_key(paused_at);
        let frames = of(&run, &run.detections[0]);
        Vec::from_iter(frames.list.into_iter().map(|frame| frame.name))
    };

    assert_eq!(names(15), ["before", "pause", "end of pause"]);
    assert_eq!(names(30), [""; 0]);
}

#[test]
fn a_commit_is_wrong_only_if_half_of_the_voters_cannot_have_the_entry() {
    for (side, expected) in [
        (&[1, 4, 5][..], (2, Some("n1"), Some(Part::Commit))),
        (&[1, 2], (3, Some("n3"), Some(Part::Read))),
    ] {
        let mut script = Script::new(5);
        script.step("cut A").cut(side, true).all_at(1).all_at(1);
        script.step("write at A").status(1, "leader", [1, 2, 2]);

        assert_eq!(marked(&with_stale_read(&mut script)), expected);
    }
}

#[test]
fn a_leader_without_a_majority_of_its_voters_is_pointed_out() {
    let remark = |side: &[u16]| {
        let mut script = Script::new(5);
        script
            .step("cut A")
            .cut(side, true)
            .operation(3, "write", json!(1));
        let frames = frames(script.operation(1, "read", Value::Null));
        frames.first_wrong.unwrap().remark
    };

    let expected =
        "It led, but had only 1 of its 3 voters on its side, and n4 and n5 without a vote";
    assert_eq!(remark(&[1, 4, 5]).as_deref(), Some(expected));
    assert_eq!(remark(&[1, 2]), None);
}

#[test]
fn a_crash_of_a_node_with_a_long_log_names_both_logs() {
    let mut script = Script::new(3);
    script.step("cut B").status(2, "follower", [1, 1, 13]);
    script.step("heal").status(1, "leader", [2, 5, 5]);

    let crash = Detection {
        kind: Kind::Crash,
        node_id: Some("n2".into()),
        certain_ns: Some(script.now_ns()),
        ..Detection::default()
    };
    let frames = of(&script.run(), &crash);
    assert_eq!(marked(&frames), (2, Some("n2"), Some(Part::Process)));

    let remark = frames.first_wrong.unwrap().remark.unwrap();
    assert!(remark.ends_with("at 13, beyond that of leader n1 at 5"));
}

#[test]
fn a_stuck_cluster_is_wrong_from_the_step_in_which_a_term_stays_behind() {
    let mut script = Script::new(3);
    script.step("cut A").cut(&[1], true);
    script.status(2, "pre-candidate", [3, 1, 1]);
    script.step("wait for leader").wait(2_000);
    script.step("wait for service").wait(9_000);
    script.status(3, "pre-candidate", [1, 1, 1]);

    let stuck = Detection {
        kind: Kind::NoRecovery,
        certain_ns: Some(script.now_ns()),
        ..Detection::default()
    };
    let frames = of(&script.run(), &stuck);
    assert_eq!(marked(&frames), (2, Some("n3"), Some(Part::Term)));
}

#[test]
fn a_short_list_keeps_the_wrong_frame_and_the_last() {
    let mut frames = frames(&stale_read(3, 40));
    frames.first_wrong.as_mut().unwrap().frame = 10;

    let numbers = frames.abridged(5).list.into_iter().map(|it| it.number);
    assert_eq!(Vec::from_iter(numbers), [7, 8, 9, 10, 39]);
}

#[test]
fn heartbeats_are_left_out_but_not_an_acknowledgement_of_their_size() {
    let mut script = stale_read(3, 4);
    for _ in 0..4 {
        script.message(1, 2, 20).message(2, 1, 10).wait(80);
    }
    script
        .message(1, 2, 300)
        .message(2, 1, 10)
        .message(2, 1, 10);

    let run = script.run();
    let kept = messages::during(&run, &of(&run, &run.detections[0])).unwrap();
    assert_eq!(
        Vec::from_iter(kept.iter().map(|it| it.bytes)),
        [101, 300, 10]
    );
}
