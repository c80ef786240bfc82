//! Tests of the text form, the sentences and the reductions of sequences.

use super::*;

const EVERY_STEP: &str = "cut B; hold A+leader; reset from B; cut to B; cut from A to B; hold between A and leader; heal; \
    crash B; start all; restart A+B; pause leader; resume all; write at A; write 12 at leader; run snapshot at all; \
    run set-voters at A for A+C; wait for leader; wait for service; wait for catch-up; \
    wait for message 3 from B to A; wait 250ms; load on; also hold from A to B; also cut B; heal from A to B; heal B; load off";

fn parsed(text: &str) -> Sequence {
    text.parse().unwrap()
}

#[test]
fn every_step_is_printed_as_it_was_read() {
    let sequence = parsed(EVERY_STEP);

    assert_eq!(sequence.steps.len(), 27);
    assert_eq!(sequence.to_string(), EVERY_STEP);
    assert_eq!(sequence.least_nodes(), 3);
    assert!(!EVERY_STEP.contains([',', ':', '=']));
}

#[test]
fn lines_comments_and_extra_spaces_change_nothing() {
    let edited = "\r\n  cut   B  # the laggard; it misses the write\r\n\r\n\twait 1.5s;\r\n";
    assert_eq!(parsed(edited).to_string(), "cut B; wait 1500ms");
}

#[test]
fn a_wrong_step_is_named_with_its_right_form() {
    let too_long = "heal;".repeat(201);
    for (text, words) in [
        (
            "cut B; crahs A",
            "step 2 ('crahs A'): did you mean 'crash'?",
        ),
        ("cut n2", "capital letter"),
        ("cut all", "one side"),
        ("also pause B", "'also hold from A to B'"),
        ("heal from A to", "'heal from A to B'"),
        ("load", "'load on'"),
        ("cut from A to A", "no link to itself"),
        ("write 0 at A", "from 1 to 1000"),
        ("run snapshot", "'run ACTION at A'"),
        ("wait 5", "'wait 200ms'"),
        ("wait 2m", "at most 60 s"),
        ("# nothing", "at least one step"),
        (&too_long, "at most 200 steps"),
    ] {
        let problem = text.parse::<Sequence>().unwrap_err();
        assert!(problem.contains(words), "{text}: {problem}");
    }
}

#[test]
fn sentences_name_a_role_at_the_first_mention_of_its_letter() {
    let sequence = parsed("cut B; run snapshot at A; cut A; wait for leader; restart C");

    assert_eq!(
        sequence.sentences(true, &|_, _, _| None),
        [
            "Cut off follower B.",
            "Run snapshot on leader A.",
            "Cut off A instead of B.",
            "Wait until the majority has a leader.",
            "Crash and restart C.",
        ]
    );
}

#[test]
fn sentences_say_which_other_links_stay_blocked() {
    let sequence = parsed("cut A; also hold from B to C; heal to A; cut B");

    assert_eq!(
        sequence.sentences(false, &|_, _, _| None)[1..],
        [
            "Hold back the messages from B to C, and leave the other links as they are.",
            "Restore only the links from the other nodes to A.",
            "Cut off B, and restore all other links.",
        ]
    );
}

#[test]
fn nodes_take_the_place_of_their_roles_but_not_of_other_words() {
    let sequence = parsed("cut leader+B; wait for leader");
    let node_of = |role| Some(if role == Role::Leader { "n1" } else { "n3" }.to_owned());

    let texts = Vec::from_iter(sequence.steps.iter().map(|step| step.text_with(node_of)));
    assert_eq!(texts, ["cut n1+n3", "wait for leader"]);
    let sentences = sequence.sentences(true, &|_, _, role| node_of(role));
    assert_eq!(sentences[0], "Cut off leader n1 and follower n3.");
}

#[test]
fn a_database_without_a_leader_hears_of_none() {
    for sentence in parsed(EVERY_STEP).sentences(false, &|_, _, _| None) {
        assert!(!sentence.contains("leader"), "{sentence}");
        assert!(!sentence.contains("follower"), "{sentence}");
    }
}

#[test]
fn reductions_end_with_exactly_the_needed_steps() {
    let needed = parsed("cut B; write at A; wait for catch-up").steps;
    let fails = |sequence: &Sequence| {
        let mut steps = sequence.steps.iter();
        needed.iter().all(|needed| steps.any(|step| step == needed))
    };

    let mut sequence = parsed(EVERY_STEP);
    while let Some(smaller) = sequence
        .smaller()
        .into_iter()
        .find(|smaller| fails(&smaller.sequence))
    {
        sequence = smaller.sequence;
    }
    assert_eq!(
        sequence.to_string(),
        "cut B; write at A; wait for catch-up; heal"
    );
}

#[test]
fn the_ending_repairs_exactly_the_faults_that_are_left() {
    for (steps, ending) in [
        ("crash B; cut A; pause C", "heal; resume C; start B"),
        ("cut A; heal; crash B+C; start B", "start C"),
        ("pause B; crash B", "start B"),
        ("hold from A; also hold to A; heal from A", "heal"),
        ("hold from A; also cut B; heal B; heal from A", ""),
        ("hold leader; wait for leader; heal leader", "heal"),
        ("pause B; crash C; restart all", "start C"),
        ("crash leader; wait for leader; start leader", "start all"),
        ("pause all; resume all; crash B; restart B", ""),
    ] {
        let whole = parsed(steps).with_ending();

        assert_eq!(whole, parsed(&format!("{steps}; {ending}")));
        assert_eq!(whole.ending(), []);
    }
}

#[test]
fn only_repairs_after_the_failure_are_left_to_the_ending() {
    let sequence = parsed("crash B; cut A; heal; start B");
    let kept = |later_steps| sequence.without_last_repairs(later_steps).steps.len();

    assert_eq!([0, 1, 2, 3].map(kept), [4, 3, 2, 2]);
}

#[test]
fn times_and_larger_numbers_of_writes_do_not_make_a_sequence_new() {
    let digest = parsed("write 5 at A; wait 10ms").digest();

    assert_eq!(parsed("write 9 at A; wait 70ms").digest(), digest);
    assert_ne!(parsed("write at A; wait 10ms").digest(), digest);
    assert_ne!(parsed("write 5 at B; wait 10ms").digest(), digest);
}
