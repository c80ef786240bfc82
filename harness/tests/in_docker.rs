//! Ordeal inside a Docker container: with the default restrictions, and with the remedies that `doctor` names.

use std::path::Path;
use std::process::Command;
use std::sync::Once;

use crate::runner::{HARNESS, ordeal};

const IMAGE: &str = "ordeal-test-host";

/// Runs the harness in a container that sees this machine's programs, read-only. Returns its exit code and output.
fn inside(flags: &str, arguments: &str) -> (i32, String) {
    static IMPORTED: Once = Once::new();
    IMPORTED.call_once(|| {
        let files = "bin sbin lib lib64 tmp etc/passwd etc/group";
        let import = format!("tar -cC / --no-recursion {files} | docker import - {IMAGE}");
        assert!(
            Command::new("sh")
                .args(["-c", &import])
                .status()
                .unwrap()
                .success()
        );
    });
    let mut docker = Command::new("docker");
    docker.args([
        "run",
        "--rm",
        "--network=none",
        "--tmpfs=/tmp:exec",
        "--workdir=/tmp",
    ]);
    let own = [env!("CARGO_MANIFEST_DIR"), HARNESS].map(|path| Path::new(path).parent().unwrap());
    for directory in ["/usr", "/opt", "/etc/alternatives"]
        .map(Path::new)
        .iter()
        .chain(&own)
    {
        docker.arg(format!("--volume={0}:{0}:ro", directory.display()));
    }
    docker.args(flags.split_whitespace()).args([IMAGE, HARNESS]);
    let output = docker.args(arguments.split(' ')).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into();
    (output.status.code().unwrap(), text)
}

fn expect(code: i32, flags: &str, arguments: &str) {
    let (found, text) = inside(flags, &format!("{arguments} --nodes 3 --rate 100 --seed 1"));
    assert_eq!(found, code, "{flags} {arguments}: {text}");
}

#[test]
#[ignore = "needs Docker and etcd"]
fn a_default_container_runs_the_faults_that_doctor_lists() {
    let (_, doctor) = inside("", "doctor");
    assert!(doctor.contains("ok etcd\n"), "{doctor}");
    expect(0, "", "--system etcd --time 8");
    for (fault, code) in [
        ("kill", 0),
        ("clock-skew", 0),
        ("partition", 69),
        ("disk-full", 69),
    ] {
        let prefix = format!("  ok {fault}: on ");
        let systems = doctor.lines().find_map(|line| line.strip_prefix(&prefix));
        let is_listed =
            systems.is_some_and(|list| list.starts_with("all") != list.contains("etcd"));
        assert_eq!(is_listed, code == 0, "{fault}: {doctor}");
        expect(
            code,
            "",
            &format!("--system etcd --nemesis {fault} --time 6"),
        );
    }
}

#[test]
#[ignore = "needs Docker and etcd"]
fn the_remedies_of_doctor_bring_the_other_faults() {
    // The host decides whether a plain user may open /dev/fuse.
    for (user, faults) in [
        ("--user=0", "partition,power-loss"),
        ("--user=nobody", "partition"),
    ] {
        let (_, doctor) = inside(user, "doctor");
        let (_, rest) = doctor
            .split_once("start the container with ")
            .expect(&doctor);
        for remedy in [rest.split([';', '\n']).next().unwrap(), "--privileged"] {
            let run =
                format!("--system etcd --links packets --nemesis {faults} --interval 5 --time 20");
            expect(0, &format!("{user} {remedy}"), &run);
        }
    }
}

#[test]
#[ignore = "needs Docker and RabbitMQ"]
fn rabbitmq_runs_in_a_default_container() {
    // To refuse this workload, the harness builds the client. The container could not do that.
    let refused = ordeal()
        .args(["--system", "rabbitmq", "--workload", "bank"])
        .output();
    assert_eq!(refused.unwrap().status.code(), Some(64));
    expect(
        0,
        "",
        "--system rabbitmq --nemesis term:targets=n1 --interval 15s --time 45",
    );
}
