//! Damage that only a task, a restored node or its check reports.

use super::{CLIENT, run, system_file};

const BACKUP: &str = "backup.take = ['sh', '-c', 'cp {data}/key-* {backup}']
backup.restore = ['sh', '-c', 'cp {backup}/* {data} && touch {data}/restored']";

/// Returns the exit code, and the output in one line.
fn run_with(switch: &str, fault: &str, lines: &str) -> (i32, String) {
    let file = format!(
        "{}\n{CLIENT}\ncluster.recovers_within = 3\nlog.never = ['the index is damaged']\n{lines}",
        system_file(switch)
    );
    let flags = format!(
        "--system db.toml --nodes 1 --nemesis {fault} --interval 0.5 --time 3 --rate 50 --seed 1"
    );

    let (code, said) = run(&[("db.toml", &file)], &flags);
    (code, Vec::from_iter(said.split_whitespace()).join(" "))
}

#[test]
#[ignore = "a live run"]
fn live_a_restored_node_must_neither_report_damage_nor_end() {
    for (switch, expected, words) in [
        ("healthy", 0, "is missing"),
        ("unsound-copy", 1, "a backup makes a node report a bug"),
        (
            "fatal-copy",
            1,
            "n1 exited with 1: fatal: the index is damaged",
        ),
    ] {
        let (code, said) = run_with(switch, "backup", BACKUP);
        assert!(code == expected && said.contains(words), "{code}: {said}");
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_check_of_integrity_also_runs_on_a_restored_backup() {
    for (script, expected, words) in [
        ("true", 0, "verify passed"),
        ("! ls {data}/restored", 1, "a backup fails a check"),
        (
            "! ls {data}/restored || exit 2",
            2,
            "the check verify exited with 2",
        ),
    ] {
        let check = format!("checks.verify = {{ on = 'all', command = ['sh', '-c', '{script}'] }}");
        let (code, said) = run_with("healthy", "backup", &format!("{BACKUP}\n{check}"));
        assert!(code == expected && said.contains(words), "{code}: {said}");
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_task_reports_damage_also_in_colours_or_at_length() {
    for command in [
        r"['printf', 'the index is \033[31mdamaged\033[0m']",
        "['sh', '-c', 'yes the index is damaged | head -n 100000']",
    ] {
        let (code, said) = run_with(
            "healthy",
            "scan",
            &format!("actions.scan.command = {command}"),
        );
        assert!(
            code == 4 && said.contains("the action scan printed"),
            "{code}: {said}"
        );
    }
}
