//! Nights on a store with several flaws: each is one finding, and its entry excuses only that one.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{CLIENT, directory_with, run_in, system_file};

/// Each episode draws one of them. The two panics have the same message, and the two losses the same symptom.
const FLAWS: &str = "['panics-in-read', 'panics-in-write', 'asserts', 'no-sync', 'two-copies']";

const CAMPAIGN: &str = "format = 1
systems = ['db.toml']
workloads = ['register']
faults = ['swarm']
examine = true";

/// Does a night, and returns what it printed and its findings.
fn night(directory: &Path, flags: &str) -> (String, Vec<Value>) {
    let (_, said) = run_in(directory, &format!("campaign night.toml {flags}"));
    println!("{said}");

    let out = flags.split(' ').next_back().unwrap();
    let list = fs::read(directory.join(out).join("findings.json")).unwrap();
    let mut list: Value = serde_json::from_slice(&list).unwrap();

    (
        said,
        std::mem::take(list["findings"].as_array_mut().unwrap()),
    )
}

#[test]
#[ignore = "needs minutes"]
fn five_flaws_are_five_findings_and_each_entry_excuses_only_its_own() {
    let system = format!(
        "{}
settings.flaw = 'none'
vary.flaw = {FLAWS}
cluster.max_nodes = 1
cluster.recovers_within = 3
{CLIENT}",
        system_file("{setting.flaw}")
    );
    let directory = directory_with(&[("db.toml", &system), ("night.toml", CAMPAIGN)]);
    let directory = directory.path();

    let (said, findings) = night(directory, "--budget 10m --out first");
    let entries = Vec::from_iter(said.split("\n[[known]]").skip(1));
    assert_eq!((findings.len(), entries.len()), (5, 5));

    for (number, (entry, finding)) in entries.iter().zip(&findings).enumerate() {
        let (fields, _) = entry.split_once("reason = ").unwrap();
        let known = format!("[[known]]{fields}reason = 'accepted'");
        fs::write(directory.join("night.known.toml"), known).unwrap();

        let out = directory.join(format!("next-{number}"));
        fs::create_dir(&out).unwrap();
        fs::copy(
            directory.join("first/campaign.jsonl"),
            out.join("campaign.jsonl"),
        )
        .unwrap();

        let (_, next) = night(directory, &format!("--budget 90s --out next-{number}"));
        let excused = next.iter().filter(|finding| finding["known"] == true);
        assert_eq!(
            Vec::from_iter(excused.map(|finding| &finding["id"])),
            [&finding["id"]]
        );
        assert_eq!(next.len(), 5);
    }
}
