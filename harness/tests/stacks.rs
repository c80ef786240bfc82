//! Tests that a run shows where a node hangs or crashes, and that an experiment ends at its symptom.

use std::fs;
use std::path::Path;
use std::process::Command;

use records::run::load;
use records::run::stacks::{self, Dump, Occasion};
use sandbox::failpoint::Failpoints;

use crate::left_out::left_out;
use crate::switches::{CLIENT, directory_with, run_in, system_file};

const RESTART: &str = "[[fault]]\nat = '300ms'\nfor = '100ms'\nfault = 'kill'\ntargets = 'n1'\n";
const FLAGS: &str =
    "--system db.toml --nodes 1 --crash-model process --concurrency 2 --keys 2 --rate 50 --seed 1";

/// Restarts the only node of a system. Returns the directory, the exit code and the output. `None` without ptrace.
fn restart(system: &str, flags: &str) -> Option<(tempfile::TempDir, i32, String)> {
    if let Some(problem) = Failpoints::problem() {
        left_out(&problem);
        return None;
    }

    let directory = directory_with(&[("db.toml", system), ("kill.toml", RESTART)]);
    let (code, said) = run_in(
        directory.path(),
        &format!("{FLAGS} --schedule kill.toml {flags}"),
    );
    Some((directory, code, said))
}

fn store(switch: &str) -> String {
    format!(
        "{}\ncluster.recovers_within = 2\n{CLIENT}",
        system_file(switch)
    )
}

fn only_dump(run: &Path) -> Dump {
    let mut dumps = stacks::read(run);
    assert_eq!(dumps.len(), 1, "{dumps:?}");
    dumps.remove(0)
}

#[test]
fn a_node_that_does_not_come_back_shows_where_it_waits() {
    let Some((directory, code, said)) = restart(&store("stays-down"), "--time 1") else {
        return;
    };
    assert!(
        code == 3 && said.contains("park < store::hang < store::serve"),
        "{said}"
    );

    let run = directory.path().join("results/latest");
    assert_eq!(only_dump(&run).occasion, Occasion::FailedRecovery);
    let text = fs::read_to_string(run.join(stacks::TEXT)).expect("the stacks");
    let page = fs::read_to_string(run.join("report.html")).expect("a report");
    assert!(page.contains("store::hang (store)"));
    assert!(
        text.contains("store::hang (store)\n    store::serve"),
        "{text}"
    );
}

#[test]
#[ignore = "a live run"]
fn live_an_experiment_ends_at_its_crash_and_has_the_stack() {
    let Some((directory, code, said)) =
        restart(&store("crashes"), "--time 600 --stop-on-violation")
    else {
        return;
    };
    assert_eq!(code, 4, "{said}");
    let original = directory.path().join("results/latest");
    assert!(
        only_dump(&original)
            .to_string()
            .contains("store::Store::show_flaws")
    );

    // Only the symptom may end the experiments.
    let plan = original.join("plan.json");
    let text = fs::read_to_string(&plan).expect("a plan");
    let mut stored: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    stored["stop_on_violation"] = false.into();
    fs::write(plan, stored.to_string()).expect("a file");

    let (_, said) = run_in(
        directory.path(),
        "shrink results/latest --budget 10s --out small",
    );
    let run = directory.path().join("small/latest");
    let ending = load::ending(&run).ok().flatten().expect(&said);
    assert!(
        ending.stopped_by_violation && !ending.reads_every_key,
        "{said}"
    );

    let report = fs::read_to_string(directory.path().join("small/report.md")).expect("a report");
    assert!(report.contains("store::Store::show_flaws"), "{report}");

    let dump = only_dump(&run);
    assert_eq!(dump.occasion, Occasion::Crash(nix::libc::SIGABRT));
    assert!(
        dump.to_string().contains("store::Store::show_flaws"),
        "{dump}"
    );
}

/// Runs a server in C whose `main` ends with `body`. Returns the exit code and the output.
fn run_c(directory: &Path, body: &str, argument: &str) -> (i32, String) {
    let source = format!(
        "#include <stdio.h>\n#include <unistd.h>\nint *volatile page;\nint main(int count, char **words) {{ usleep(500000); {body} }}"
    );
    fs::write(directory.join("db.c"), source).expect("a file");
    let script = "cc db.c -o db && mkdir -p tests && cp /bin/true tests/parallel_driver_write && touch known.toml";
    let built = Command::new("sh")
        .args(["-c", script])
        .current_dir(directory)
        .status();
    assert!(built.expect("a shell").success());

    let system = format!(
        "format = 1\nnode.command = ['./db', '{argument}']\ncommands.directory = 'tests'\nlog.never = ['differs']\n\
 cluster = {{ nodes = 1, max_nodes = 1, recovers_within = 1 }}"
    );
    fs::write(directory.join("db.toml"), system).expect("a file");
    run_in(
        directory,
        "--system db.toml --nemesis none --time 1 --rate 20 --known known.toml",
    )
}

fn accept_offer(directory: &Path, said: &str) {
    let offer = said
        .split_once("[[known]]")
        .and_then(|(_, rest)| rest.split_once("reason = "));
    let entry = format!("[[known]]{}reason = 'accepted'", offer.expect(said).0);
    fs::write(directory.join("known.toml"), entry).expect("a file");
}

#[test]
#[ignore = "a live run"]
fn live_an_entry_for_a_silent_crash_excuses_another_line_only_in_another_build() {
    if let Some(problem) = Failpoints::problem() {
        return left_out(&problem);
    }
    let directory = tempfile::tempdir().expect("a directory");
    let directory = directory.path();
    let body = "if (words[1][0] == 'a') *page = 1; else *page = 2;";

    let (_, said) = run_c(directory, body, "a");
    assert!(
        said.contains("(SIGSEGV), in main") && said.contains("is broad"),
        "{said}"
    );
    accept_offer(directory, &said);

    let (code, said) = run_c(directory, body, "b");
    assert_eq!(code, 4, "{said}");
    let (code, said) = run_c(directory, &format!("getpid(); {body}"), "a");
    assert!(code != 4 && said.contains("accepted"), "{said}");
}

#[test]
#[ignore = "a live run"]
fn live_a_forbidden_line_fails_the_run_until_an_entry_excuses_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let body = r#"fprintf(stderr, "WARN digest %s differs\n", words[1]); for (;;) pause();"#;

    let (code, said) = run_c(directory.path(), body, "7");
    assert!(
        code == 4 && said.contains("digest 7 differs (nodes/n1.log:1)"),
        "{said}"
    );
    accept_offer(directory.path(), &said);

    let (code, said) = run_c(directory.path(), body, "8");
    assert!(code != 4 && said.contains("accepted"), "{said}");
}

mod real {
    use super::*;

    #[test]
    #[ignore = "needs etcd"]
    fn go_prints_its_goroutines_and_its_exit_is_no_crash() {
        // After the restart the node is an etcd that waits for a second member.
        let etcd = "exec etcd --name a --data-dir {data}/etcd --listen-client-urls http://{address}:7001 \
            --advertise-client-urls http://{address}:7001 --listen-peer-urls http://{address}:7002 \
            --initial-advertise-peer-urls http://{address}:7002 --initial-cluster a=http://{address}:7002,b=http://{address}:7003";
        let command = format!(
            "['sh', '-c', 'mkdir {{data}}/started 2>/dev/null && exec $0; {etcd}', '{{binary}}']"
        );
        let system = store("").replace("['built/root/bin/store']", &command)
            + "\nnode.binary = 'built/root/bin/store'\nlog.clues.dump = 'goroutine'";

        let (directory, code, said) = restart(&system, "--time 1").expect("ptrace");
        assert!(code == 3 && !said.contains("XX nodes"), "{said}");

        let run = directory.path().join("results/latest");
        let ending = load::ending(&run).ok().flatten().expect("an end");
        assert!(
            ending.node_failures.is_empty() && ending.clues.is_empty(),
            "{ending:?}"
        );
        let dump = only_dump(&run).to_string();
        assert!(
            dump.contains("1 goroutine of etcd") && dump.contains("etcdmain.startEtcd"),
            "{dump}"
        );
    }
}
