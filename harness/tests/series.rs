//! Tests of series of runs: they continue after a kill, do each run once, and leave nothing running.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant, SystemTime};

use crate::runner::ordeal;

fn harness(arguments: &str, out: &Path) -> Command {
    let mut command = ordeal();
    command.args(arguments.split(' ')).arg("--out").arg(out);
    command
}

fn said(output: &Output) -> [String; 2] {
    [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned())
}

/// Waits until `condition` is true.
fn wait(what: &str, condition: impl Fn() -> bool) {
    let patience = Instant::now() + Duration::from_secs(240);
    while !condition() {
        assert!(Instant::now() < patience, "never happened: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Returns the run folders below `folder`, sorted by name.
fn runs(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut runs: Vec<PathBuf> = folders.map(|entry| entry.path()).collect();
    runs.retain(|run| !run.ends_with("findings") && !run.ends_with(".ordeal-coverage"));
    runs.sort();
    runs
}

/// Returns when the verdict of a finished run was written, and its length.
fn facts(run: &Path) -> (SystemTime, u64) {
    let verdict = fs::metadata(run.join("verdict.json")).expect("a verdict");
    (verdict.modified().expect("a time"), verdict.len())
}

/// Starts a command, and kills the harness as soon as clients work in the second of its runs. Returns
/// the runs that had ended.
fn killed_in_the_second_run(arguments: &str, out: &Path) -> Vec<PathBuf> {
    let mut child = harness(arguments, out).spawn().expect("it starts");
    let judged = |run: &PathBuf| run.join("verdict.json").exists();
    let at_work = |run: &PathBuf| run.join("history.jsonl").exists() && !judged(run);
    wait("the second run", || {
        let runs = runs(out);
        runs.iter().any(judged) && runs.iter().any(at_work)
    });
    child.kill().expect("it lives");
    child.wait().expect("it ends");
    runs(out).into_iter().filter(judged).collect()
}

#[test]
#[ignore = "a live run"]
fn live_a_killed_table_goes_on_where_it_stopped() {
    let out = tempfile::tempdir().expect("a folder");
    let arguments = "table --nemesis kill,pause,term --time 1 --nodes 2";
    let mut child = harness(arguments, out.path()).spawn().expect("it starts");
    let of = |fault: &str| runs(&out.path().join("node").join(fault));
    // The second run must have begun when the kill comes.
    wait("the second run", || {
        of("pause")
            .iter()
            .any(|run| run.join("history.jsonl").exists())
    });
    child.kill().expect("it lives");
    child.wait().expect("it ends");
    let [first] = &of("kill")[..] else {
        panic!("{:?}", of("kill"))
    };
    let broken_off = of("pause");
    let before = facts(first);

    let output = harness(arguments, out.path()).output().expect("it starts");
    let [table, progress] = said(&output);
    assert!(progress.contains("stopped after 1 of 3 runs"), "{progress}");
    assert!(matches!(output.status.code(), Some(0 | 2)), "{progress}");
    for fault in ["kill", "pause", "term"] {
        let row = format!("| node | {fault} | ");
        assert_eq!(table.matches(&row).count(), 1, "{table}");
        assert_eq!(of(fault).len(), 1, "{fault} is there once");
    }
    assert_eq!(facts(first), before, "a finished run is unchanged");
    assert_ne!(of("pause"), broken_off);
    let files = fs::read_dir(out.path()).expect("a folder").flatten();
    let mut names: Vec<String> = files
        .map(|file| file.file_name().to_string_lossy().into_owned())
        .collect();
    names.sort();
    let [text, runs] = &names[..] else {
        panic!("the table is complete, so its journal is gone: {names:?}")
    };
    assert!(text.ends_with("-table.md") && runs == "node", "{names:?}");
    let text = fs::read_to_string(out.path().join(text)).expect("a table");
    let verdict = text.split("](").nth(1).expect("a link to a report");
    let report = verdict.split(')').next().expect("its end");
    assert!(out.path().join(report).is_file(), "{report} is missing");
}

#[test]
fn killed_repeats_go_on_where_they_stopped() {
    let out = tempfile::tempdir().expect("a folder");
    let arguments = "--repeat 3 --seed 1 --nemesis pause --time 1 --nodes 2 --quiet";
    let ended = killed_in_the_second_run(arguments, out.path());
    let before: Vec<_> = ended.iter().map(|run| facts(run)).collect();

    let output = harness(arguments, out.path()).output().expect("it starts");
    let [result, progress] = said(&output);
    assert!(
        result.contains("the same plan 3 times"),
        "{result}{progress}"
    );
    let all = runs(out.path());
    assert_eq!(all.len(), 3, "{all:?}");
    assert_eq!(&all[..ended.len()], ended);
    let after: Vec<_> = ended.iter().map(|run| facts(run)).collect();
    assert_eq!(after, before, "finished runs are unchanged");
    let left = fs::read_dir(out.path()).expect("a folder").count();
    assert_eq!(left, 4, "three runs and latest");
}

/// Writes a campaign of six short runs.
fn campaign(folder: &Path) -> PathBuf {
    let file = folder.join("short.toml");
    let text = "format = 1\nfaults = [\"kill\", \"pause\", \"none\"]\nrounds = 2\n\
        [run]\ntime = 1\nnodes = 2\nrate = 200\n";
    fs::write(&file, text).expect("writable");
    file
}

/// Returns the names of all runs in the journal of a campaign, each as often as it has ended.
fn ended(out: &Path) -> Vec<String> {
    let journal = fs::read_to_string(out.join("campaign.jsonl")).expect("a journal");
    let lines = journal
        .lines()
        .map(|line| serde_json::from_str(line).expect("JSON"));
    let name = |line: serde_json::Value| line["ended"]["run"].as_str().map(String::from);
    let mut names: Vec<String> = lines.filter_map(name).collect();
    names.sort();
    names
}

#[test]
#[ignore = "a live run"]
fn live_a_killed_campaign_goes_on_and_does_each_run_once() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path().join("runs");
    let arguments = format!("campaign {} --jobs 1", campaign(folder.path()).display());
    let finished = killed_in_the_second_run(&arguments, &out);
    let before: Vec<_> = finished.iter().map(|run| facts(run)).collect();

    let child = harness(&arguments, &out).spawn().expect("it starts");
    let journal = || fs::read_to_string(out.join("campaign.jsonl")).unwrap_or_default();
    wait("the lock", || journal().matches("\"process\"").count() == 2);
    let refused = harness(&arguments, &out).output().expect("it starts");
    let said_why = format!("process {} already does runs in", child.id());
    assert_eq!(refused.status.code(), Some(69));
    assert!(said(&refused)[1].contains(&said_why), "{refused:?}");

    let output = child.wait_with_output().expect("it ends");
    let [result, progress] = said(&output);
    assert!(matches!(output.status.code(), Some(0 | 2)), "{progress}");
    assert!(progress.contains("goes on there"), "{progress}");
    assert!(result.starts_with("6 runs in "), "{result}");
    let after: Vec<_> = finished.iter().map(|run| facts(run)).collect();
    assert_eq!(after, before, "finished runs are unchanged");
    let names = ended(&out);
    let mut unique = names.clone();
    unique.dedup();
    assert_eq!((names.len(), unique.len(), runs(&out).len()), (6, 6, 6));
    let page = fs::read_to_string(out.join("index.html")).expect("a page");
    for run in runs(&out) {
        let name = run
            .file_name()
            .expect("a name")
            .to_string_lossy()
            .into_owned();
        let is_valid = fs::read_to_string(run.join("verdict.json"))
            .is_ok_and(|text| text.contains("\"exit_code\": 0"));
        assert_ne!(page.contains(&name), is_valid, "only the others are listed");
    }
}

#[test]
#[ignore = "a live run"]
fn live_parts_of_a_campaign_are_merged_and_a_failed_plan_runs_again_first() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = campaign(folder.path());
    // No database answers that fast, so each run breaks the service level.
    let slo = folder.path().join("slo.json");
    fs::write(&slo, "{\"p99_ms\": 0.000001}").expect("writable");
    let text = fs::read_to_string(&file).expect("readable") + "slo = \"slo.json\"\n";
    fs::write(&file, text).expect("writable");
    let parts = ["1", "2"].map(|part| {
        let out = folder.path().join(part);
        let arguments = format!("campaign {} --shard {part}/2", file.display());
        let output = harness(&arguments, &out).output().expect("it starts");
        assert_eq!(output.status.code(), Some(3), "{:?}", said(&output));
        assert_eq!(runs(&out).len(), 3);
        out.display().to_string()
    });
    let merged = folder.path().join("merged");
    let output = harness(&format!("merge {}", parts.join(" ")), &merged).output();
    let output = output.expect("it starts");
    assert_eq!(output.status.code(), Some(3), "{:?}", said(&output));
    assert!(
        said(&output)[0].starts_with("6 runs of 2 parts: "),
        "{output:?}"
    );
    assert_eq!((ended(&merged).len(), runs(&merged).len()), (6, 6));
    let again = harness(&format!("merge {}", parts[0]), &merged).output();
    assert_eq!(again.expect("it starts").status.code(), Some(64));

    // The next campaign continues in the merged folder.
    let arguments = format!("campaign {} --jobs 1 --budget 17", file.display());
    let output = harness(&arguments, &merged).output().expect("it starts");
    let [_, progress] = said(&output);
    assert!(
        progress.contains("it first replays 1 plan of earlier nights"),
        "{progress}"
    );
    let first = progress.lines().find(|line| line.starts_with("1. "));
    assert!(first.expect("a run").contains(" again: "), "{progress}");
}

/// Returns the plan of a run without the parts that every run has for itself.
fn plan(run: &Path) -> serde_json::Value {
    let text = fs::read_to_string(run.join("plan.json")).expect("a plan");
    let mut plan: serde_json::Value = serde_json::from_str(&text).expect("JSON");

    // A command makes the swarm's draws the user's choices.
    for field in ["command", "drawn"] {
        plan.as_object_mut().expect("an object").remove(field);
    }
    plan
}

#[test]
fn each_episode_of_a_swarm_is_a_run_that_its_command_repeats() {
    let out = tempfile::tempdir().expect("a folder");
    let arguments = "--nemesis swarm --seed 3 --time 2 --episode 1 --jobs 1 --json-lines";
    let output = harness(arguments, out.path()).output().expect("it starts");
    let [result, progress] = said(&output);
    assert!(
        result.contains("the swarm ran 2 times"),
        "{result}{progress}"
    );
    let [first, second] = &runs(out.path())[..] else {
        panic!("{:?}", runs(out.path()))
    };
    assert_ne!(plan(first)["node_flags"], plan(second)["node_flags"]);

    let text = fs::read_to_string(first.join("plan.json")).expect("a plan");
    let whole: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    let command = whole["command"].as_str().expect("a command");
    // The command begins with the program as it was started.
    let again = Command::new("sh")
        .args(["-c", command])
        .output()
        .expect("a shell");
    assert!(
        again.status.code().is_some_and(|code| code < 64),
        "{again:?}"
    );
    let all = runs(out.path());
    assert_eq!(all.len(), 3, "{all:?}");
    let third = all.iter().find(|run| *run != first && *run != second);
    assert_eq!(plan(third.expect("a new run")), plan(first));
}

#[test]
#[ignore = "a live run"]
fn live_a_swarm_prints_a_short_line_for_each_episode_and_the_rest_if_verbose() {
    let out = tempfile::tempdir().expect("a folder");
    let swarm = |flags: &str| {
        let arguments = format!(
            "--nemesis swarm --nodes 3 --rate 100 --seed 3 --time 1 --episode 1 --jobs 1{flags}"
        );
        said(&harness(&arguments, out.path()).output().expect("it starts"))
    };

    let [result, progress] = swarm("");
    let lines: Vec<&str> = progress
        .lines()
        .filter(|line| line.contains("episode 1"))
        .collect();
    assert!(
        matches!(lines[..], [line] if line.chars().count() <= 100),
        "{progress}"
    );
    assert!(
        !progress.contains(['\r', '\x1b']),
        "a log gets no bar: {progress}"
    );
    assert!(result.contains("more on the page"), "{result}");

    let [result, progress] = swarm(" --verbose");
    assert!(progress.contains("operations a second"), "{progress}");

    let names = result
        .lines()
        .find_map(|line| line.strip_prefix("not reached: "));
    let page = fs::read_to_string(out.path().join("index.html")).expect("a page");
    for name in names
        .expect("a list")
        .split([',', ' '])
        .filter(|name| !name.is_empty())
    {
        assert!(
            page.contains(&format!("<code>{name}</code>")),
            "{name}: {result}"
        );
    }
}
