//! Runs the commands of `[checks]` on a finished run.
//!
//! The run stores their results. `ordeal check` repeats none of them, because a stored run must not execute anything.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use checker::Valid;
use sandbox::process::{ProcessTree, Surroundings};

use super::LOOK_EVERY;
use super::output::Output;
use crate::cluster::sdk::{Sdk, Writer};
use crate::cluster::suite::Suite;
use crate::run::progress::Progress;
use crate::store::calls::CheckResult;
use crate::store::plan::Plan;

/// Runs the checks of the plan, one after the other.
pub fn run_all(
    suite: &dyn Suite,
    sdk: &Sdk,
    plan: &Plan,
    run: &Path,
    progress: &Progress,
) -> BTreeMap<String, CheckResult> {
    let result = |name: &String| {
        let (command, limit) = suite.check(name)?;
        let limit = plan.limits().command.unwrap_or(limit);
        progress.say(&format!("running the check {name}"));
        let result = execute(name, command, limit, sdk, run).unwrap_or_else(|error| CheckResult {
            valid: Valid::Unknown,
            ended: "did not start".into(),
            output: error.to_string(),
        });
        Some((name.clone(), result))
    };
    plan.contract.checks.iter().filter_map(result).collect()
}

fn execute(
    name: &str,
    mut command: Command,
    limit: Duration,
    sdk: &Sdk,
    run: &Path,
) -> io::Result<CheckResult> {
    let label = format!("check {name}");
    let mut output = Output::create(run, 0, &label)?;

    // A check may share its code with the commands, and so report through an SDK.
    let writer = Writer {
        node: None,
        has_image: false,
        call: Some((&label, sdk.seed_of(&label))),
    };
    sdk.equip(&mut command, &writer)?;

    let began = Instant::now();
    let tree = ProcessTree::spawn(Surroundings::default(), command, &output.path)?;
    while tree.exit_of_first().is_none() && began.elapsed() < limit {
        std::thread::sleep(LOOK_EVERY);
        output.read();
    }
    let exit = tree.exit_of_first();
    drop(tree);
    let valid = match exit.as_ref().and_then(|exit| exit.code()) {
        Some(0) => Valid::Yes,
        Some(1) => Valid::No,
        _ => Valid::Unknown,
    };
    let limit = humantime::format_duration(limit);
    let late = format!("did not end within {limit} (--command-timeout) and was killed");
    let ended = exit.map_or(late, |exit| exit.status_only());
    let output = output.finish((valid != Valid::Yes).then_some(&ended));
    Ok(CheckResult {
        valid,
        ended,
        output,
    })
}
