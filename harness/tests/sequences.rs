//! Tests of the fault `sequence` on the built-in store.

use serde_json::Value;

use crate::runner::{NODE, directory_with, read, run};

const SMALL: &str = "--nodes 3 --time 1 --seed 1 --quiet";

fn schedule(steps: &str) -> String {
    format!("[[fault]]\nfault = 'sequence'\nfailover = '300ms'\nsteps = \'\'\'\n{steps}\n\'\'\'")
}

fn node_system() -> String {
    include_str!("../../examples/node.toml").replace("../target/debug/node", NODE)
}

#[test]
fn a_leader_that_is_cut_off_serves_a_stale_read_only_if_reads_are_local() {
    let steps = schedule("cut A # the others go on\nwait for service");
    let system = node_system();
    let local = system.replace("[client]", "[client]\nsettings.reads = 'stale'");
    let files = [
        ("steps.toml", &*steps),
        ("right.toml", &system),
        ("local.toml", &local),
    ];
    let directory = directory_with(&files);
    let flags = |system| format!("{SMALL} --schedule steps.toml --system {system}");

    run(directory.path(), &flags("right.toml")).expect(0, &["played: 1 sequence"]);

    let marked = "first wrong: after step 2 (wait for service), the value read at n";
    run(directory.path(), &flags("local.toml")).expect(1, &["  1  cut n", marked]);

    let page = read(directory.path(), "report.html");
    assert!(page.contains("Cut off leader n") && !page.contains("leader A"));
    assert!(
        page.contains("<b>n1 → n") || page.contains("<b>n2 → n"),
        "no message"
    );
}

#[test]
fn a_message_that_never_comes_leaves_the_run_unknown_although_another_sequence_was_played() {
    let played = "[[fault]]\nfault = 'sequence'\nsteps = ['cut B', 'write at A']\n";
    let steps = played.to_owned() + &schedule("cut B; wait for message 900 from A to C; restart C");
    let directory = directory_with(&[("steps.toml", &steps)]);

    run(directory.path(), &format!("{SMALL} --schedule steps.toml")).expect(
        2,
        &["message 900 from A to C never came", "played: 1 sequence"],
    );
}

#[test]
fn an_action_that_fails_at_a_node_with_a_majority_leaves_the_run_unknown() {
    let steps = schedule("cut B; write at A; run snapshot at A");
    let system = node_system().replace("/v1/admin/snapshot", "/v1/admin/misspelled");
    let directory = directory_with(&[("steps.toml", &steps), ("system.toml", &system)]);

    run(
        directory.path(),
        &format!("{SMALL} --schedule steps.toml --system system.toml"),
    )
    .expect(2, &["snapshot failed at a node with a majority"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_wait_in_given_steps_that_reaches_its_time_limit_leaves_the_run_unknown() {
    let directory = directory_with(&[("steps.toml", &schedule("crash B+C; wait for service"))]);

    run(directory.path(), &format!("{SMALL} --schedule steps.toml"))
        .expect(2, &["'wait for service' reached its time limit"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_given_action_that_succeeds_without_an_effect_leaves_the_run_unknown() {
    let steps = schedule("run transfer-leader at A for B; cut C; write at A");
    let request = "request = \"POST /v1/admin/transfer\"\nbody = '{\"to\":\"{target.name}\"}'";
    let system = node_system().replace(request, "command = ['true', '{target.name}']");
    let directory = directory_with(&[("steps.toml", &steps), ("system.toml", &system)]);

    run(
        directory.path(),
        &format!("{SMALL} --schedule steps.toml --system system.toml"),
    )
    .expect(2, &["transfer-leader failed at a node with a majority"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_sequence_that_ends_before_its_last_step_leaves_the_run_unknown() {
    let steps = schedule("cut B; write at A; heal; wait 30s; pause B") + "\nfor = '3s'";
    let directory = directory_with(&[("steps.toml", &steps)]);

    run(directory.path(), &format!("{SMALL} --schedule steps.toml")).expect(
        2,
        &[
            "its time ended after 3 of 5 steps",
            "1 with a measured effect",
        ],
    );

    let observations = read(directory.path(), "observations.jsonl");
    let records = observations
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let ended = Vec::from_iter(
        records.filter(|record| record["kind"] == "step" && record["until_ns"].is_u64()),
    );
    let cut = ended
        .iter()
        .find(|step| step["acts_as"] == "partition")
        .unwrap();
    let wait = ended.iter().find(|step| step["position"] == 4).unwrap();

    assert_eq!(ended.len(), 4, "{ended:?}");
    assert!(cut["effect"].is_string() && cut["until_ns"].as_u64() < wait["time_ns"].as_u64());
}

#[test]
fn many_writes_to_a_node_that_is_cut_off_leave_clients_for_the_majority() {
    let steps = schedule("cut A; write 300 at A; wait for service");
    let directory = directory_with(&[("steps.toml", &steps), ("system.toml", &node_system())]);

    run(
        directory.path(),
        &format!("{SMALL} --schedule steps.toml --system system.toml"),
    )
    .expect(0, &["played: 1 sequence"]);
}

#[test]
#[ignore = "a live run"]
fn live_writes_change_old_keys_and_the_end_reads_every_write_at_every_node() {
    let steps = schedule("write 30 at A; cut B; write 3 at A; heal");
    let directory = directory_with(&[("steps.toml", &steps)]);
    let flags = format!("{SMALL} --schedule steps.toml");
    run(directory.path(), &flags).expect(0, &["played: 1 sequence"]);

    let history = read(directory.path(), "history.jsonl");
    let events = history
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    let mut asked: Vec<checker::Event> = events.collect();
    asked.retain(|event| event.kind == checker::Kind::Invoke && !event.is_final);
    let count = |f: &str, number: u32| {
        let key = Some(format!("lasting-s{number}").into());
        let on_key = asked.iter().filter(|event| event.key == key);
        on_key.filter(|event| event.f == f).count()
    };

    assert_eq!([count("write", 1), count("delete", 3)], [2, 1]);
    assert!((1..=30).all(|number| count("read", number) >= 4));
}

#[test]
fn a_short_sequence_at_a_low_rate_has_enough_operations() {
    let directory = directory_with(&[("steps.toml", &schedule("cut B; write at A"))]);

    run(
        directory.path(),
        &format!("{SMALL} --rate 60 --schedule steps.toml"),
    )
    .expect(0, &["played: 1 sequence"]);
}

#[test]
fn wrong_steps_are_refused_before_a_node_starts() {
    for (steps, words) in [
        ("cut A; hael", "did you mean 'heal'?"),
        ("cut B+C+D", "the steps name 4 nodes"),
    ] {
        let directory = directory_with(&[("steps.toml", &schedule(steps))]);
        run(directory.path(), &format!("{SMALL} --schedule steps.toml")).expect(64, &[words]);
    }

    let directory = directory_with(&[]);
    run(directory.path(), "--nemesis sequence,kill").expect(64, &["test kill in another run"]);
    run(
        directory.path(),
        "--nemesis sequence --workload transactions",
    )
    .expect(69, &["another --workload"]);
}
