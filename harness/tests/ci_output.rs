//! Test of the output for CI: the JUnit file, the annotations, the summary and the exit code.

use std::fs;

use crate::left_out::left_out;
use crate::runner::{HARNESS, ordeal};

#[test]
fn an_unknown_run_is_skipped_and_can_count_as_ok() {
    let out = tempfile::tempdir().expect("a folder");
    let [junit, summary] = ["junit.xml", "summary.md"].map(|name| out.path().join(name));
    // So few operations prove nothing.
    let run = "--nemesis none --time 1 --nodes 1 --rate 10 --quiet --github --label commit=1a2b";
    let mut command = ordeal();
    command.args(run.split(' ')).arg("--out").arg(out.path());
    command.arg("--junit").arg(&junit);
    command.env("GITHUB_STEP_SUMMARY", &summary);
    let output = command.output().expect("it starts");
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    let said = String::from_utf8_lossy(&output.stdout);
    let annotation = "::warning title=unknown%3A node register none%2C seed ";
    assert!(
        said.lines().any(|line| line.starts_with(annotation)),
        "{said}"
    );

    let cases = fs::read_to_string(&junit).expect("a file");
    let count = |what: &str| cases.matches(what).count();
    assert!(count("<testcase ") > 1, "{cases}");
    assert_eq!(count("<testcase "), count("<skipped "), "{cases}");
    let report = fs::read_to_string(out.path().join("latest/report.html")).expect("a report");
    assert!(report.contains("commit: 1a2b"));

    let output = command
        .args(["--unknown-is", "ok"])
        .output()
        .expect("it starts");
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let summary = fs::read_to_string(&summary).expect("a summary");
    assert_eq!(
        summary.matches("0 valid, 0 failed, 1 unknown").count(),
        2,
        "{summary}"
    );
}

#[test]
fn a_command_that_cannot_start_replaces_the_last_result() {
    let out = tempfile::tempdir().expect("a folder");
    let file = "format = 1\n[node]\ncommand = [\"false\", \"{client}\"]\n\
        [client.read]\npath = \"/{key}\"\nvalue = \"/v\"\n[client.write]\npath = \"/{key}/{value}\"\n";
    fs::write(out.path().join("ends.toml"), file).expect("a file");
    for flags in [
        "--nemesis no-such-fault",
        "--system missing.toml",
        "--known missing.toml",
        "campaign missing.toml",
        "--system ends.toml --nodes 1 --nemesis none",
        "--system ends.toml --nodes 1 --nemesis none --repeat 2",
    ] {
        let junit = out.path().join("junit.xml");
        fs::write(&junit, r#"<testsuites name="ordeal"/>"#).expect("a file");
        let mut command = ordeal();
        command.args(flags.split(' ')).current_dir(out.path());
        command.args(["--github", "--junit=junit.xml"]);
        let output = command.output().expect("it starts");
        let cases = fs::read_to_string(&junit).expect("a file");
        assert!(cases.contains("<failure "), "{flags}: {cases}");
        assert!(!cases.contains("it was killed"), "{flags}: {cases}");
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("::error "), "{flags}: {output:?}");
    }
}

#[test]
fn a_misspelt_fault_of_a_known_entry_gets_a_warning_and_an_action_does_not() {
    let out = tempfile::tempdir().expect("a folder");
    let write = |name: &str, text: &str| fs::write(out.path().join(name), text).expect("a file");
    write(
        "ends.toml",
        "format = 1\n[node]\ncommand = ['false', '{client}']\n[actions.kill-sessions]\ncommand = ['true']\n\
         [client.read]\npath = '/{key}'\nvalue = '/v'\n[client.write]\npath = '/{key}/{value}'\n",
    );
    write(
        "known.toml",
        "format = 1\n[[known]]\nclass = 'lost-write'\nreason = 'ours'\n\
         needs = ['kill', 'kill-sessions', 'upgrade']\nunless = ['powerloss', 'full-disk']\n\
         [[known]]\nsystem = 'other'\nclass = 'lost-write'\nreason = 'theirs'\nneeds = ['vacuum']\n",
    );
    write(
        "night.toml",
        "format = 1\nsystems = ['ends.toml']\nworkloads = ['register']\nfaults = ['none']\nrounds = 1\n[run]\nnodes = 1\ntime = 1\n",
    );

    for flags in [
        "--system ends.toml --nodes 1 --nemesis none",
        "campaign night.toml",
    ] {
        let mut command = ordeal();
        command.args(flags.split(' ')).arg("--known=known.toml");
        let output = command.current_dir(out.path()).output().expect("it starts");

        let said = String::from_utf8_lossy(&output.stderr);
        let warning = "known.toml:2: warning: this entry names 'powerloss', which is no fault of its system: did you mean 'power-loss'?";
        assert!(said.contains(warning), "{flags}: {said}");
        assert_eq!(said.matches("is no fault").count(), 2, "{flags}: {said}");
    }
}

/// A client without a database: reads always find a value that nobody wrote.
const INVENTS: &str = r#"read _; echo '{"protocol":1,"verbs":["read","write","cas"]}'; n=0
while read request; do n=$((n+1)); case $request in
    *'"read"'*) echo "{\"id\":$n,\"type\":\"ok\",\"value\":-1}" ;;
    *) echo "{\"id\":$n,\"type\":\"fail\"}" ;;
esac; done"#;

#[test]
#[ignore = "a live run"]
fn live_a_campaign_is_green_with_known_failures_and_red_with_a_new_one() {
    let node = std::path::Path::new(HARNESS).with_file_name("node");
    if !node.exists() {
        return left_out("the store is not built: use cargo test --workspace");
    }
    let out = tempfile::tempdir().expect("a folder");
    let write = |name: &str, text: &str| fs::write(out.path().join(name), text).expect("a file");
    let read = |name: &str| fs::read_to_string(out.path().join(name)).expect("a file");
    // The store only listens. The client answers by itself.
    let system = |crash: &str| {
        let start = format!(
            "{} --id 1 --cluster x --data-dir {{data}} --listen-client {{client}} --listen-peer {{peer}} & {crash} wait",
            node.display()
        );
        let client = "[client]\nprogram = [\"sh\", \"client.sh\"]";
        // The final reads wait this long for writes that the client never stores.
        let cluster = "[cluster]\nrecovers_within = 5";
        write(
            "db.toml",
            &format!(
                "format = 1\n[node]\ncommand = [\"sh\", \"-c\", '{start}']\n{client}\n{cluster}\n"
            ),
        );
    };
    write("client.sh", INVENTS);
    write(
        "night.toml",
        "format = 1\nsystems = [\"db.toml\"]\nworkloads = [\"register\"]\nfaults = [\"none\"]\n\
         rounds = 2\njobs = 2\n[run]\ntime = 2\nnodes = 1\nrate = 50\nconcurrency = 2\nreads = 100\n",
    );
    let campaign = |folder: &str| {
        let mut command = ordeal();
        command.args([
            "campaign",
            "night.toml",
            "--junit",
            "junit.xml",
            "--out",
            folder,
        ]);
        let output = command.current_dir(out.path()).output().expect("it starts");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        (output.status.code(), said)
    };
    system("");
    let (code, said) = campaign("first");
    assert_eq!(code, Some(1), "{said}");
    let entries = &said[said.find("[[known]]").expect(&said)..];
    let fixed = "[[known]]\ncheck = \"set\"\nwhat = \"x\"\nfaults = []\nreason = \"<old>\"\n";
    let entries = entries.replace("reason = \"\"", "reason = \"it invents\"");
    write("night.known.toml", &format!("{fixed}{entries}"));

    let (code, said) = campaign("second");
    assert_eq!(code, Some(0), "{said}");
    assert!(
        said.contains("night.known.toml:1: this known failure did not occur"),
        "{said}"
    );
    assert!(!read("junit.xml").contains("<failure "));
    let page = read("second/index.html");
    assert!(page.contains("it invents") && page.contains("&lt;old&gt;"));

    system(
        "until [ -s {data}/../../history.jsonl ]; do sleep 0.1; done; echo \"panic: page $$ is torn\"; exit 2;",
    );
    let (code, said) = campaign("third");
    assert_ne!(code, Some(0), "{said}");
    let crash = "new, in 2 runs: a node crashes: page N is torn";
    assert!(
        said.contains(crash) && said.contains("runs: 1 new"),
        "{said}"
    );
    assert!(read("junit.xml").contains(crash));
}
