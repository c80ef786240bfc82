//! Tests of clock faults on a database that a system file starts through scripts.

use std::fs;
use std::path::Path;

use crate::runner::{NODE, run};

/// The server is a child of the script, and so is a loop that logs the time.
const START: &str = r#"
while :; do echo "seconds $(date +%s)"; sleep 0.05; done &
"$@"
"#;

const SCHEDULE: &str = r#"
[[fault]]
at = "200ms"
for = "1s"
fault = "clock-skew"
targets = "n1"
by = "10h"
way = "back"

[[fault]]
at = "200ms"
for = "1s"
fault = "clock-rate"
targets = "n1"
percent = "30%"
way = "fast"
"#;

#[test]
fn clock_faults_reach_all_that_a_start_script_starts() {
    let folder = tempfile::tempdir().expect("a folder");
    let at = |name: &str| folder.path().join(name);
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/node-http.toml");
    let example = fs::read_to_string(example).expect("the example");
    let command = format!("\"sh\", {:?}, {NODE:?}", at("start.sh"));
    let system = example.replace("\"../target/debug/node\"", &command);
    assert_ne!(system, example, "the example starts another program");
    for (name, text) in [
        ("store.toml", &*system),
        ("start.sh", START),
        ("schedule.toml", SCHEDULE),
    ] {
        fs::write(at(name), text).expect("a file");
    }
    for sandbox in ["auto", "off"] {
        let flags = "--system store.toml --schedule schedule.toml --out runs --nodes 1 --time 2";
        let flags = format!("{flags} --rate 200 --quiet --sandbox {sandbox}");
        // A fault without a measured effect would make the verdict unknown.
        run(folder.path(), &flags).expect(0, &[]);
        let log = fs::read_to_string(at("runs/latest/nodes/n1.log")).expect("the log");
        let seconds = |line: &str| line.strip_prefix("seconds ")?.parse::<i64>().ok();
        let seconds: Vec<i64> = log.lines().filter_map(seconds).collect();
        let hours = |pair: &[i64]| ((pair[1] - pair[0]) as f64 / 3600.0).round() as i64;
        let jumps = seconds.windows(2).map(hours).filter(|hours| *hours != 0);
        assert_eq!(jumps.collect::<Vec<_>>(), [-10, 10], "{log}");
    }
}
