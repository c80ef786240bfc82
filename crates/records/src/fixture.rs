//! Made-up plans and run directories, for the tests of all crates.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::plan::{Origin, Plan, Stimulus, Target};

/// Five kinds of faults.
pub const FAULTS: &[&str] = &["partition", "kill", "pause", "clock-skew", "disk-full"];

/// Returns the plan of a run of 30 s with [`FAULTS`].
pub fn usual_plan() -> Plan {
    plan(FAULTS, 30)
}

/// Returns the plan of a run on five nodes with these faults.
pub fn plan(faults: &[&str], seconds: u64) -> Plan {
    let nemesis: Vec<String> = faults.iter().map(|f| f.to_string()).collect();
    let flag = if nemesis.is_empty() {
        "none".into()
    } else {
        nemesis.join(",")
    };
    Plan {
        target: Target {
            system: "node".into(),
            ..Target::default()
        },
        contract: Default::default(),
        stimulus: Stimulus {
            workload: "register".into(),
            nemesis,
            nodes: 5,
            concurrency: 10,
            keys: 5,
            time: Duration::from_secs(seconds),
            interval: Duration::from_millis(800),
            seed: 42,
            ..Stimulus::default()
        },
        origin: Origin {
            version: "0.1.0".into(),
            command: format!(
                "cargo run -p harness -- --nemesis {flag} --time {} --seed 42",
                seconds
            ),
            ..Origin::default()
        },
    }
}

/// Writes the folder of a run with this name and this verdict.
pub fn write_run(folder: &Path, name: &str, valid: &str) {
    let run = folder.join(name);
    fs::create_dir(&run).unwrap();
    let plan = r#"{"system": "node", "workload": "register", "nemesis": ["kill", "pause"], "nodes": 3, "seed": 7, "bugs": []}"#;
    fs::write(run.join(crate::PLAN), plan).unwrap();
    if valid != "none" {
        let verdict =
            format!(r#"{{"format": 1, "valid": "{valid}", "exit_code": 1, "verdicts": []}}"#);
        fs::write(run.join(crate::VERDICT), verdict).unwrap();
    }
}
