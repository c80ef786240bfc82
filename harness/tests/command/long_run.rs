//! A long run is judged in less memory than its operations take.

use std::io::BufWriter;

use super::*;

/// Operations of the made-up history. In memory they and their report need about 70 MB.
const OPERATIONS: u64 = 600_000;
/// Bytes of ordinary memory that the harness may have, with the stacks of its threads.
const MEMORY: u64 = 45 << 20;

/// Writes a history in which one client writes each value and reads it. The last read is stale.
fn write_history(path: &Path) -> std::io::Result<()> {
    let mut file = BufWriter::new(fs::File::create(path)?);
    for index in 0..2 * OPERATIONS {
        let (time, key, mut value) = (1000 * index, index / 4 % 100, index / 4);
        let (kind, f) = [
            ("invoke", "write"),
            ("ok", "write"),
            ("invoke", "read"),
            ("ok", "read"),
        ][index as usize % 4];
        if index == 2 * OPERATIONS - 1 {
            value -= 100;
        }
        writeln!(
            file,
            r#"{{"index":{index},"time":{time},"process":0,"type":"{kind}","f":"{f}","key":"k{key}","value":{value},"node":"n1"}}"#
        )?;
    }
    file.flush()
}

#[test]
#[ignore = "takes seconds"]
fn slow_a_long_run_is_judged_within_a_small_limit_of_memory() {
    // The usual folder for temporary files may be in memory.
    let out = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
    let mut short = ordeal();
    short.args("--nemesis none --time 1 --nodes 1 --quiet --out".split(' '));
    short.arg(out.path()).output().expect("the harness starts");
    let folder = out.path().join("long");
    fs::create_dir(&folder).expect("a folder");
    let plan = out.path().join("latest/plan.json");
    fs::copy(plan, folder.join("plan.json")).expect("a plan");
    write_history(&folder.join("history.jsonl")).expect("writable");

    let limited = format!("ulimit -d {}; exec \"$0\" check \"$1\"", MEMORY >> 10);
    let mut check = Command::new("sh");
    check.args(["-c", &limited, HARNESS]);
    let checked = check.arg(&folder).output().expect("the harness starts");
    let said = String::from_utf8_lossy(&checked.stdout) + String::from_utf8_lossy(&checked.stderr);
    assert_eq!(checked.status.code(), Some(1), "{said}");
    assert!(
        said.contains("stale read") && said.contains("k99"),
        "{said}"
    );
    assert!(folder.join("report.html").is_file());
}
