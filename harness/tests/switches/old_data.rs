//! Old data reveals flaws that an empty store does not have.

use super::{CLIENT, directory_with, run, run_in, system_file};

const FLAGS: &str =
    "--system db.toml --nodes 1 --nemesis none --time 3 --rate 200 --seed 1 --preload 200";

fn file(switches: &str, more: &str) -> String {
    format!(
        "{}\n{CLIENT}\ncluster.recovers_within = 3\n{more}",
        system_file(switches)
    )
}

#[test]
#[ignore = "a live run"]
fn live_a_lost_old_key_is_a_lost_write_also_in_a_later_check() {
    let directory = directory_with(&[("db.toml", &file("evicts", ""))]);

    for flags in [FLAGS, "check results/latest"] {
        let (code, said) = run_in(directory.path(), flags);
        assert_eq!(code, 1, "{said}");
        assert!(said.contains("The key is absent at n1"), "{said}");
    }
    let verdict = std::fs::read_to_string(directory.path().join("results/latest/verdict.json"));
    assert!(verdict.expect("a verdict").contains("\"lost-write\""));
}

#[test]
#[ignore = "a live run"]
fn live_a_command_loads_old_data_and_its_mistake_is_no_lost_write() {
    for (name, expected, text) in [
        ("key-0-", 0, "all 200 old keys are right in the end at n1"),
        ("other-", 2, "preload.command succeeded, but"),
    ] {
        let table = format!(
            "preload.command = ['sh', '-c', 'while read k v; do printf $v >{{data}}/{name}$k; done']"
        );
        let (code, said) = run(&[("db.toml", &file("healthy", &table))], FLAGS);

        assert_eq!(code, expected, "{said}");
        assert!(said.contains(text), "{said}");
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_key_that_only_its_first_read_misses_is_a_stale_read() {
    let (code, said) = run(&[("db.toml", &file("cold-reads", ""))], FLAGS);

    assert_eq!(code, 1, "{said}");
    assert!(said.contains("returned no value"), "{said}");
}

#[test]
#[ignore = "a live run"]
fn live_an_emptied_old_value_is_torn_although_the_workload_pads_nothing() {
    let padding =
        file("empties", "client.max_value_size = 9000").replace("{value}", "{value_text}");
    let (code, said) = run(&[("db.toml", &padding)], FLAGS);

    assert_eq!(code, 1, "{said}");
    assert!(said.contains("torn"), "{said}");
}

#[test]
#[ignore = "a live run"]
fn live_one_lost_key_among_many_is_found_and_a_full_store_is_not_blamed() {
    for (switch, expected, text) in [
        ("skips-a-key,no-sync", 1, "1 wrong key among the 1,000"),
        ("small", 2, "the old data does not fit"),
    ] {
        let flags = FLAGS.replace("--preload 200", "--preload 1000");
        let file = file(switch, "client.timeout = '300ms'");
        let (code, said) = run(&[("db.toml", &file)], &flags);

        assert_eq!(code, expected, "{said}");
        assert!(said.contains(text), "{said}");
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_restarted_node_must_neither_hide_nor_refuse_old_keys() {
    let kill = "fault = [{ at = '1s', for = '100ms', fault = 'kill', targets = 'n3', restart = 'heal', loop = 'no' }]";
    let flags = "--system db.toml --nodes 3 --schedule kill.toml --crash-model process --time 4 --rate 200 --seed 1 --preload 200";

    for (switch, expected, text) in [
        ("serves-early", 1, "a read at n3 returned no value"),
        ("lost-segment", 3, "n3 answers other reads, but keeps"),
    ] {
        let file = file(switch, "node.environment.KEYS = '{shared}'");
        let (code, said) = run(&[("db.toml", &file), ("kill.toml", kill)], flags);

        assert_eq!(code, expected, "{said}");
        assert!(said.contains(text), "{said}");
    }
}
