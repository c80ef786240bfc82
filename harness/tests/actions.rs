//! Tests of operator actions and upgrades, on the built-in store as `examples/node.toml` describes it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::left_out::left_out;
use crate::runner::{self, HARNESS, Outcome};
use serde_json::Value;
use tempfile::TempDir;

const THREE_NODES: &str = "--system db.toml --nodes 3 --rate 200 --seed 1 --quiet";

/// A changed copy of the example, in a folder of its own.
struct System(TempDir);

fn node() -> PathBuf {
    Path::new(HARNESS).with_file_name("node")
}

impl System {
    /// `None` if the store is not built.
    fn new(change: impl Fn(String) -> String) -> Option<System> {
        if !node().exists() {
            left_out("the store is not built: use cargo test --workspace");
            return None;
        }
        let text = include_str!("../../examples/node.toml");
        let text = text.replace("../target/debug/node", &node().to_string_lossy());
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join("db.toml"), change(text)).expect("a file");
        Some(System(folder))
    }

    /// Runs the harness, demands an exit code, and returns what it printed.
    fn harness(&self, flags: &str, code: i32) -> String {
        runner::run(self.0.path(), flags).expect(code, &[]).said
    }

    fn run(&self, flags: &str, code: i32) -> String {
        self.harness(&format!("{THREE_NODES} {flags}"), code)
    }

    #[track_caller]
    fn stored(&self, name: &str, flags: &str) -> Outcome {
        runner::stored(self.0.path(), name, flags)
    }

    fn read(&self, name: &str) -> String {
        runner::read(self.0.path(), name)
    }

    /// Returns the measured effects of the faults with this name in the last run.
    fn effects(&self, name: &str) -> Vec<String> {
        let lines = self.read("injuries.jsonl");
        let faults = lines
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
        let effect = |fault: Value| Some(fault["effect"].as_str()?.to_owned());
        faults
            .filter(|fault| fault["fault"] == name)
            .filter_map(effect)
            .collect()
    }
}

#[test]
fn actions_are_faults_with_measured_effects_while_the_nodes_are_upgraded() {
    let Some(system) = System::new(|text| text) else {
        return;
    };
    let new = format!(
        "#!/bin/sh\necho the new program >&2\nexec '{}' \"$@\"\n",
        node().display()
    );
    fs::write(system.0.path().join("new"), new).expect("a file");
    let made = Command::new("chmod")
        .args(["+x", "new"])
        .current_dir(&system.0)
        .status();
    assert!(made.expect("chmod starts").success());
    let faults = "--nemesis transfer-leader,snapshot,membership --interval 0.3";
    system.run(&format!("{faults} --time 8 --upgrade-to new"), 0);
    assert!(system.effects("transfer-leader")[0].ends_with("became leader"));
    assert!(system.effects("snapshot")[0].contains("changed from"));
    assert!(system.effects("membership")[0].contains(" committed"));
    let steps = system.effects("upgrade");
    assert_eq!(
        steps
            .iter()
            .filter(|effect| effect.contains("answered again"))
            .count(),
        3
    );
    for node in ["n1", "n2", "n3"] {
        assert!(
            system
                .read(&format!("nodes/{node}.log"))
                .contains("the new program")
        );
    }
    assert!(system.read("report.html").contains("<h3>Version</h3>"));
}

#[test]
fn stored_an_upgrade_that_cannot_finish_is_refused_or_named() {
    let Some(system) = System::new(|text| text) else {
        return;
    };
    let said = system.run("--upgrade-to gone", 66);
    assert!(said.contains("gone does not exist"), "{said}");
    assert!(!system.0.path().join("results").exists());

    let flags = format!("{THREE_NODES} --nemesis none --time 2 --upgrade-to /bin/false");
    system
        .stored("unfinished-upgrade", &flags)
        .expect(4, &["n2 was upgraded to /bin/false"])
        .expect_failures(&["crash: exited with 1"]);
    let verdict = crate::runner::read(system.0.path(), "verdict.json");
    assert!(verdict.contains("the upgrade did not finish, it reached 0 of 3 nodes"));
}

#[test]
#[ignore = "a live run"]
fn live_a_failed_action_is_quoted_leaves_nothing_running_and_is_no_violation() {
    let actions = r#"
        [actions.fails]
        command = ["sh", "-c", "echo no such $0; exit 3", "{target.name}"]
        [actions.hangs]
        command = ["sh", "-c", "setsid sh -c 'sleep 1; touch survived' & sleep 60"]
        timeout = "0.2s"
        [actions.idle]
        command = ["true"]
        probe = { command = ["echo", "same"] }
        timeout = "0.2s"
        [actions.marks]
        input = { command = ["echo", "mark-7."], pattern = '(mark-\d)' }
        command = ["touch", "{input}"]
        undo = { command = ["mv", "{input}", "undone"] }
    "#;
    let Some(system) = System::new(|text| text + actions) else {
        return;
    };
    let said = system.run(
        "--nemesis fails,hangs,idle,marks --interval 0.2 --time 4",
        2,
    );
    for part in [
        "exited with 3: no such n",
        "did not end within 200ms",
        "its probe still gave 'same'",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let exists = |name: &str| system.0.path().join(name).exists();
    assert!(exists("undone") && !exists("mark-7") && !exists("survived"));
}

#[test]
#[ignore = "a live run"]
fn live_damage_that_a_task_prints_fails_the_run() {
    let tables = r#"
        [actions.scrub]
        command = ["sh", "-c", "echo page 7 is $0; seq 9", "corrupt"]
        [actions.quiet]
        command = ["true", "is corrupt"]
    "#;
    let Some(system) = System::new(|text| format!("log.never = ['is corrupt']\n{text}{tables}"))
    else {
        return;
    };

    let said = system.run("--nemesis scrub,quiet --interval 0.2 --time 2", 4);
    assert!(
        said.contains("the action scrub printed: page 7 is corrupt"),
        "{said}"
    );
    assert!(!system.read("ending.json").contains("quiet printed"));
}

#[test]
#[ignore = "a live run"]
fn live_a_check_with_on_asks_each_running_node_until_it_decides() {
    let check = r#"
        [checks.scan]
        on = "all"
        command = ["bash", "-c", """
            mkdir tried 2>/dev/null && exit 2
            : </dev/tcp/{address}/{client_port} || exit 2
            echo bad page
            [ {name} != n3 ]"""]
    "#;
    let Some(system) = System::new(|text| text + check) else {
        return;
    };

    let said = system.run("--nemesis none --time 1", 1);
    assert!(said.contains("on n3: bad page"), "{said}");
    assert_eq!(
        system
            .read("nodes/commands.log")
            .matches("bad page")
            .count(),
        3
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_repair_ends_a_total_outage_and_its_failure_is_not_blamed_on_the_database() {
    // After its first start, a node waits for the operator.
    let waits = r#"command = ["sh", "-c", "until [ ! -e {data}.ran ] || rm {data}.go; do sleep 0.1; done 2>/dev/null; touch {data}.ran; exec \"$0\" \"$@\"","#;
    let with = |repair: &'static str| {
        System::new(move |text| {
            text.replacen("command = [", waits, 1)
                .replacen("version_flag", "# ", 1)
                .replacen("[cluster]\nrecovers_within = \"15s\"", "", 1)
                + "[actions.bootstrap]\nwhen = 'total-outage'\nafter = '0.3s'\non = 'all'\n"
                + repair
        })
    };
    let Some(system) = with("command = ['touch', '{data}.go']") else {
        return;
    };
    system.run("--nemesis bootstrap --interval 1 --time 3", 0);
    let effects = system.effects("bootstrap");
    assert!(
        effects.iter().any(|effect| effect.contains("served again")),
        "{effects:?}"
    );
    let system = with("command = ['false']\n[cluster]\nrecovers_within = 2").expect("it is built");
    let said = system.run("--nemesis bootstrap --interval 1 --time 2", 2);
    assert!(
        said.contains("the action bootstrap failed: 'false"),
        "{said}"
    );
}

#[test]
fn each_mistake_in_an_action_is_named_with_its_line() {
    for (table, part) in [
        ("[actions.x]", "actions.x: it does nothing"),
        (
            "[actions.swarm]\ncommand = ['true']",
            "actions.swarm: all, none, swarm and upgrade have a meaning",
        ),
        ("[actions.x]\nrequest = '/path'", "give a method and a path"),
        (
            "[actions.x]\ncommand = ['{target.nme}']",
            "{target.nme} is unknown",
        ),
        ("[actions.x]\ncommand = ['{input}']", "{input} is unknown"),
        (
            "[actions.x]\non = 'boss'",
            "expected one of `leader`, `follower`",
        ),
        (
            "[actions.x]\ntimeout = '2h'",
            "give a time from 0.1 s to 600 s",
        ),
        (
            "[actions.x]\nprobe = { pattern = '(' }",
            "is no regular expression",
        ),
        (
            "[actions.x]\nends_target = true\ncommand = ['true']",
            "only remove-member",
        ),
    ] {
        let Some(system) = System::new(|text| text + table) else {
            return;
        };
        let said = system.run("--time 1", 65);
        let (_, after) = said.split_once("db.toml:").expect("the file is named");
        let line: usize = after
            .split(':')
            .next()
            .and_then(|line| line.parse().ok())
            .expect("a line");
        let before = include_str!("../../examples/node.toml").lines().count();
        assert!(line > before && said.contains(part), "{table}: {said}");
    }
}

/// Returns a system whose command is a shell script, with the releases `old` and `new`. Both are equal scripts.
fn behind(script: &str) -> Option<System> {
    let node = node().display().to_string();
    let command = format!("sh\", \"-c\", '{script} \"$@\"', \"sh");
    let system = System::new(|text| {
        text.replace(&node, &command)
            .replacen("\n[node]\n", "\n[node]\nbinary = './old'\n", 1)
    })?;
    for name in ["old", "new"] {
        let path = system.0.path().join(name);
        fs::write(&path, format!("#!/bin/sh\nexec '{node}' \"$@\"\n")).expect("a file");
        fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o755))
            .expect("it is ours");
    }
    Some(system)
}

const ALONE: &str = "--system db.toml --nodes 1 --concurrency 9 --seed 1 --quiet --time 3";

#[test]
#[ignore = "a live run"]
fn live_a_named_program_counts_only_if_the_node_runs_it() {
    let (upgrade, copy) = (
        "--upgrade-to new",
        "cp {binary} {data}.copy; exec {data}.copy",
    );
    let native = format!("--binary {}", node().display());
    for (script, flags, code) in [
        ("{binary} --version; exec ./old", upgrade, 2),
        ("exec ./old", "--binary new", 2),
        ("{binary}", upgrade, 0),
        (copy, upgrade, 0),
        (copy, &native, 0),
    ] {
        let Some(system) = behind(script) else { return };
        let said = system.harness(&format!("{ALONE} --nemesis none {flags}"), code);
        assert_eq!(
            said.contains("n1 does not run the program"),
            code == 2,
            "{said}"
        );
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_schedule_kills_a_paused_node() {
    let Some(system) = System::new(|text| text) else {
        return;
    };
    let schedule = "fault = [{at = '100ms', for = '600ms', fault = 'pause'}, {at = '300ms', for = '300ms', fault = 'kill', hang = '0ms'}]";
    fs::write(system.0.path().join("s.toml"), schedule).expect("a file");
    system.harness(
        &format!("{ALONE} --schedule s.toml --crash-model process"),
        0,
    );
    assert_eq!(system.effects("kill").len(), 1);
}

#[test]
fn stored_a_requested_fault_that_never_acts_makes_the_run_unknown() {
    let more = "\n[actions.broken]\ncommand = ['false']\n[actions.repair]\ncommand = ['true']\nwhen = 'no-leader'\n";
    let Some(system) = System::new(|text| text + more) else {
        return;
    };
    let alone = format!("{ALONE} --rate 200");

    let flags = format!("{alone} --nemesis pause,broken --cadence aimed");
    system
        .stored("fault-without-effect", &flags)
        .expect(2, &["never had a measured effect"]);

    // A repair is provoked only while all nodes answer.
    let schedule = "fault = [{at = '500ms', for = '9s', fault = 'pause'}, {at = '1500ms', for = '1s', fault = 'repair'}]";
    fs::write(system.0.path().join("s.toml"), schedule).expect("a file");
    let flags = format!("{alone} --schedule s.toml");
    system
        .stored("fault-that-waited", &flags)
        .expect(2, &["it was not injected: it waited"]);

    let schedule = "fault = [{at = '0ms', for = '100ms', fault = 'pause'}, \
        {at = '200ms', for = '1s', fault = 'kill', restart = 'heal', hang = '0ms'}, {at = '700ms', for = '100ms', fault = 'pause'}]";
    fs::write(system.0.path().join("s.toml"), schedule).expect("a file");
    let flags = format!("{alone} --schedule s.toml --crash-model process");
    system
        .stored("fault-without-target", &flags)
        .expect(2, &["as planned: pause 2 (none of its"]);
}
