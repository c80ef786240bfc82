//! Runs of the systems that come with Ordeal, without faults: none may be accused of what it does not promise.

use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::{fs, thread};

use crate::runner::{self, HARNESS, NODE};

/// Clusters at a time. Each spends about half of its time waiting for elections.
const AT_ONCE: usize = 4;

/// Words with which checks say that too little happened.
const TOO_LITTLE: [&str; 4] = ["?? evidence:", "too little", "too few", "nobody read"];

/// Systems that `scripts/install-databases` cannot install. They are tested where they are installed.
const OPTIONAL: [&str; 2] = ["cockroachdb", "tidb"];

/// Systems that get one run only, with these flags. Their clients get every workload with other systems.
const ONCE: &[(&str, &str)] = &[
    ("mongodb-sharded", "--workload append"),
    ("mysql-group", "--workload append"),
    ("mysql-single", "--workload bank"),
    ("nats:stream", "--workload native-queue"),
    ("patroni-etcd", "--workload register"),
    ("patroni", "--workload register"),
    ("postgres-single", "--workload register"),
    ("rabbitmq", "--workload native-queue"),
    ("valkey-cluster", "--workload register"),
];

/// Comments with which a system file names an anomaly of its database, and the flags that avoid it.
const ANOMALY: &str = "# Anomalies without faults: ";
const REMEDY: &str = "# Avoid them with: ";

fn sources(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(folder)
}

/// Harness in a folder of its own, beside the system files and the clients. In the sources it would build
/// each client again with optimizations, which takes many minutes.
struct Installed(tempfile::TempDir);

impl Installed {
    fn new() -> Installed {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is ours");
        // If this process wrote the copy, a child of another test could inherit it open, and it could not start.
        let copied = Command::new("cp").arg(HARNESS).arg(path).status();
        assert!(copied.expect("cp starts").success());
        let clients = fs::read_dir(sources("drivers/target/debug")).expect("drivers are built");
        let clients = clients.flatten().map(|file| file.path());
        let others = [
            sources("systems"),
            NODE.into(),
            env!("CARGO_BIN_EXE_ordeal-client").into(),
        ];
        for file in clients.chain(others) {
            let name = file.file_name().expect("a name");
            if name == "systems" || name.to_string_lossy().starts_with("ordeal-") {
                symlink(&file, path.join(name)).expect("a link");
            }
        }
        Installed(folder)
    }

    /// Returns the exit code of the harness, and all that it prints.
    fn harness(&self, flags: &str) -> (i32, String) {
        let mut command = Command::new(self.0.path().join("harness"));
        command
            .args(flags.split_whitespace())
            .current_dir(self.0.path())
            .stdin(Stdio::null());

        let outcome = runner::finish(&mut command);
        (outcome.code, outcome.said)
    }

    fn names(&self, list: &str) -> Vec<String> {
        let (_, said) = self.harness(&format!("list {list}"));
        let names = said.lines().filter_map(|line| line.split(' ').next());
        names.map(String::from).collect()
    }

    /// Does one run without faults. Returns what is wrong with it.
    fn problem(&self, system: &str, flags: &str) -> Option<String> {
        let mut problem = None;
        let is_alone = system.ends_with("-single") || system == "sqlite";
        let nodes = if is_alone { 1 } else { 3 };
        for seconds in [3, 12, 48] {
            let (code, said) = self.harness(&format!(
                "--system {system} --nodes {nodes} --nemesis none --time {seconds} --rate 120 --keys 3 \
                 --seed 1 --quiet --keep figures {flags} {}",
                remedy(system)
            ));
            println!("{system} {flags} --time {seconds}: exit code {code}");
            problem = Some(format!("{system} {flags}: exit code {code}\n{said}"));
            match code {
                0 => return None,
                // Without a fence, a write that a busy machine delays may outlive its lock.
                1 if flags.contains("unfenced-lock") => return None,
                64 if said.contains("needs the verb") => return None,
                69 if said.contains("isolation") => return None,
                66 if OPTIONAL.contains(&system) => return None,
                // Only a run in which too little happened gets more time.
                2 if TOO_LITTLE.iter().any(|words| said.contains(words)) => {}
                _ => break,
            }
        }
        problem
    }
}

/// Returns the flags with which a system file avoids the anomalies that it names.
fn remedy(system: &str) -> String {
    let file = sources("systems").join(format!("{system}.toml"));
    let text = fs::read_to_string(file).unwrap_or_default();
    let flags = text.lines().find_map(|line| line.strip_prefix(REMEDY));
    assert_eq!(text.contains(ANOMALY), flags.is_some(), "{system}");
    flags.unwrap_or_default().to_owned()
}

#[test]
#[ignore = "needs all databases, and the built drivers"]
fn each_workload_that_a_system_accepts_is_valid_without_faults() {
    let ordeal = Installed::new();
    let workloads = ordeal.names("workloads").into_iter();
    let levels = ["read-committed", "repeatable-read", "serializable"];
    let loads: Vec<String> = (workloads.map(|name| format!("--workload {name}")))
        .chain(levels.map(|level| format!("--workload append --isolation {level}")))
        .collect();
    let systems = ordeal.names("systems");
    assert!(
        systems.len() >= 10 && loads.len() >= 15,
        "{systems:?} {loads:?}"
    );
    // All of them take ten minutes, so only the nightly workflow asks for that.
    let has_every_workload = std::env::var_os("FULL_SIZE").is_some();
    let is_wanted = |(system, load): &(&String, &String)| {
        let once = ONCE.iter().find(|(name, _)| name == system);
        // A variant is checked whenever its file is read.
        let is_due = has_every_workload || load.ends_with(" register");
        once.map_or(is_due && !system.contains(':'), |(_, flags)| flags == load)
    };
    let runs = loads
        .iter()
        .flat_map(|load| systems.iter().map(move |system| (system, load)))
        .filter(is_wanted);
    let (runs, problems) = (Mutex::new(runs), Mutex::new(Vec::new()));
    let next = || runs.lock().expect("no thread panics with it").next();
    thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                while let Some((system, load)) = next() {
                    let problem = ordeal.problem(system, load);
                    problems
                        .lock()
                        .expect("no thread panics with it")
                        .extend(problem);
                }
            });
        }
    });
    let problems = problems.into_inner().expect("no thread has panicked");
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
#[ignore = "needs all databases, and the built drivers"]
fn shipped_backups_are_valid_without_faults() {
    let ordeal = Installed::new();
    for (system, nodes) in [
        ("etcd", 3),
        ("mysql-single", 1),
        ("postgres-single", 1),
        ("redis", 3),
    ] {
        let (code, said) = ordeal.harness(&format!(
            "--system {system} --nodes {nodes} --workload append --nemesis backup --time 10 --rate 100"
        ));
        assert_eq!(code, 0, "{said}");
        assert!(said.contains("backup: restored"), "{said}");
    }
}

#[test]
#[ignore = "needs all databases, and the built drivers"]
fn flags_reach_a_server_behind_a_start_script() {
    let ordeal = Installed::new();
    // The server is a stub that prints its arguments and ends.
    let stub = ordeal.0.path().join("stub");
    fs::write(&stub, "#!/bin/sh\necho \"got $*\"; exit 1\n").expect("a file");
    fs::set_permissions(&stub, fs::Permissions::from_mode(0o755)).expect("it is ours");
    for (system, flags, expected) in [
        (
            "redis",
            "--binary ./stub --node-flag=--a=b=c",
            "redis.conf --a b=c",
        ),
        (
            "zookeeper",
            "--node-flag=-XX:+Nonsense",
            "Unrecognized VM option",
        ),
    ] {
        let (code, said) = ordeal.harness(&format!(
            "--system {system} --nodes 1 --nemesis none --time 1 {flags}"
        ));
        assert_ne!(code, 66, "{said}");
        let logs = fs::read_dir(ordeal.0.path().join("results/latest/nodes"));
        let logs = logs.into_iter().flatten().flatten();
        let log: String = logs
            .flat_map(|log| fs::read_to_string(log.path()))
            .collect();
        assert!(log.contains(expected), "{system} {flags}: {said}{log}");
    }
}
