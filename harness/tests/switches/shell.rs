//! `--shell-on-failure` shows the cluster as it failed, and nothing that happens in the shell reaches the verdict.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};

use tempfile::TempDir;

use super::{CLIENT, directory_with, system_file};
use crate::runner::{LATEST, Outcome, command, finish};

const PAUSE: &str = "[[fault]]\nat = '0s'\nfor = '50s'\nfault = 'pause'\ntargets = 'n3'";

fn store(switch: &str) -> TempDir {
    let file = format!(
        "{}\n{CLIENT}\ncluster.recovers_within = 2",
        system_file(switch)
    );
    directory_with(&[("db.toml", &file), ("pause.toml", PAUSE)])
}

fn with_shell(store: &TempDir, flags: &str, script: &str) -> Outcome {
    let mut run = command(
        store.path(),
        &format!("--system db.toml --rate 100 {flags}"),
    );
    finish(run.arg(format!("--shell-on-failure={script}")))
}

#[test]
#[ignore = "a live run"]
fn live_the_fault_stays_in_force_and_the_shell_changes_no_verdict() {
    // These nodes do not replicate, so a read is soon wrong.
    let store = store("healthy");
    let script = r#"kill -9 $N1_PIDS; sleep 4; grep State "/proc/$N3_PIDS/status"; ls -d "$N2_DATA" "$N2_LOG""#;
    let outcome = with_shell(&store, "--nodes 3 --schedule pause.toml --time 60", script);
    let said = outcome
        .expect(1, &["still in force: n3", "(stopped)", "nodes/n2.log"])
        .said;
    assert!(
        !said.contains("cannot access") && !said.contains("signal 9"),
        "{said}"
    );

    let run = store.path().join(LATEST);
    let ending = records::run::load::ending(&run).unwrap().unwrap();
    let pause = &records::run::load::injections(&run).unwrap()[0];
    assert_eq!(pause.healed_ns, Some([ending.main_phase_ended_ns; 2]));
    assert!(pause.effect.is_some() && ending.causes.is_empty());
}

#[test]
#[ignore = "a live run"]
fn live_the_shell_says_which_state_it_shows() {
    let flags = "--nodes 1 --nemesis none --time 2";
    for (switch, more, code, state) in [
        ("crashes", "", 4, "when Ordeal noticed the failure"),
        ("deadlocks", "", 3, "from which it has not recovered"),
        ("crashes", "--restart-crashed", 4, "The cluster is held a"),
    ] {
        with_shell(
            &store(switch),
            &format!("{flags} {more}"),
            "echo with $ORDEAL_NODES",
        )
        .expect(code, &[state, "with n1"]);
    }

    let said = with_shell(&store("healthy"), flags, "echo with $ORDEAL_NODES")
        .expect(0, &["no shell opens"])
        .said;
    assert!(!said.contains("with n1"), "{said}");
}

#[test]
#[ignore = "a live run"]
fn live_ctrl_c_ends_a_job_of_the_shell_and_not_the_run() {
    let store = store("crashes");
    let terminal = nix::pty::openpty(None, None).unwrap();
    let flags = "--system db.toml --nodes 1 --nemesis none --shell-on-failure";
    let mut run = command(store.path(), flags);
    let child = run
        .env("SHELL", "sh")
        .stdin(terminal.slave)
        .spawn()
        .unwrap();
    drop(run);

    let mut terminal = File::from(terminal.master);
    for (awaited, keys) in [
        ("(ordeal) $ ", "sh -c 'echo $((6 * 7)); exec sleep 100'\n"),
        ("42", "\x03"),
        ("(ordeal) $ ", "echo $? >status; exit\n"),
    ] {
        let mut shown = Vec::new();
        while !shown.ends_with(awaited.as_bytes()) {
            let mut byte = [0];
            terminal.read_exact(&mut byte).unwrap();
            shown.extend(byte);
        }
        terminal.write_all(keys.as_bytes()).unwrap();
    }

    let said = Outcome::from(child.wait_with_output().unwrap())
        .expect(4, &[])
        .said;
    assert!(!said.contains("interrupted"), "{said}");
    assert_eq!(
        fs::read_to_string(store.path().join("status")).unwrap(),
        "130\n"
    );
}
