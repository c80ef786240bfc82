//! `ordeal list` and `ordeal doctor` show what a user needs first.

use super::run;

fn printed(arguments: &[&str]) -> String {
    let output = run(arguments);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns the first word of each line.
fn names(list: &str) -> Vec<&str> {
    let lines = list.lines();
    lines.filter_map(|line| line.split(' ').next()).collect()
}

#[test]
fn the_list_of_faults_has_no_action_of_any_database() {
    let list = printed(&["list", "faults"]);
    let (rows, _hints) = list.split_once("\n\n").expect("two paragraphs");

    assert_eq!(names(rows)[1..], names(&printed(&["list", "fault-names"])));
}

#[test]
fn the_list_for_a_database_has_its_faults_and_only_its_actions() {
    let list = printed(&["list", "faults", "--system", "mysql-single"]);

    let names = names(&list);
    assert!(
        names.contains(&"kill") && names.contains(&"rotate-log"),
        "{list}"
    );
    assert!(
        !names.contains(&"bit-flip") && !names.contains(&"vacuum"),
        "{list}"
    );
    assert_eq!(printed(&["list", "faults", "mysql-single"]), list);
}

#[test]
fn doctor_begins_with_a_summary_that_agrees_with_its_details() {
    let said = printed(&["doctor"]);
    let (summary, details) = said.split_once("\n\n").expect("several paragraphs");
    assert!(
        summary.starts_with("Ordeal can run tests on this machine"),
        "{said}"
    );

    let (_, systems) = details
        .split_once("\nSystems:\n")
        .expect("the last section");
    let installed = Vec::from_iter(
        systems
            .lines()
            .filter_map(|line| line.strip_prefix("  ok ")),
    );
    assert!(
        summary.ends_with(&format!("installed: {}.", installed.join(", "))),
        "{said}"
    );
}

#[test]
fn the_list_for_a_system_file_respects_its_number_of_nodes() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("db.toml");
    let text =
        "format = 1\nnode.command = ['sleep', '9']\nclient.driver = 'etcd'\ncluster.nodes = 1";
    std::fs::write(&file, text).expect("a system file");

    let list = printed(&["list", "faults", "--system", &file.to_string_lossy()]);
    let (rows, hint) = list.split_once("\n\n").expect("two paragraphs");
    assert!(
        names(rows).contains(&"kill") && !names(rows).contains(&"partition"),
        "{list}"
    );
    assert!(
        hint.contains("--nodes 1") && hint.contains("partition"),
        "{list}"
    );
}
