//! Checks a run while it goes on. Reports violations that are already certain.

mod evidence;
mod history;
#[cfg(test)]
mod tests;

use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::sync::watch;

use crate::run::progress::Progress;
use crate::run::stop::Stop;
use cluster::os::host_info;
use evidence::EvidenceCheck;
use history::HistoryCheck;
use records::plan::Plan;
use stdx::sync::lock;
use verdict::checks::{catalogue, whitebox};

/// Shortest pause between two checks.
const EVERY: Duration = Duration::from_millis(250);
/// The same if a shell waits for the violation, and should still find the fault in force.
const BEFORE_SHELL: Duration = Duration::from_millis(20);
/// Pause after a check, as a multiple of the time that the check took. The database needs the CPU time more.
const REST: u32 = 99;

/// Violations that are certain so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Violations {
    /// Number of violations.
    pub violations: u64,
    /// First violation in words.
    pub first: String,
}

impl fmt::Display for Violations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.violations {
            1 => write!(f, "1 violation: {}", self.first),
            many => write!(f, "{many} violations, the first: {}", self.first),
        }
    }
}

/// Latest result of the online check, which the progress display reads.
#[derive(Debug, Default)]
pub struct OnlineFindings(Mutex<Option<Violations>>);

impl OnlineFindings {
    /// Returns the violations so far; `None` if there are none.
    pub fn wrong(&self) -> Option<Violations> {
        lock(&self.0).clone()
    }

    fn record(&self, wrong: Violations) {
        *lock(&self.0) = Some(wrong);
    }
}

/// Checks the files in `folder` as they grow, in a thread that ends with the run. Reports the first
/// violation that is certain. A run that stops at it skips those that may be known. The final verdict comes
/// from the checks after the run, which see the whole history.
pub(super) fn listen(
    folder: &Path,
    plan: &Plan,
    stop: &Stop,
    progress: Arc<Progress>,
) -> Arc<OnlineFindings> {
    let stops = stop.at_any_failure(plan);
    let known = if stops {
        stop.known.clone()
    } else {
        Arc::default()
    };
    let opens_shell = stop.shell.is_some();
    let stop: Weak<watch::Sender<bool>> = Arc::downgrade(&stop.sender);
    let found = Arc::new(OnlineFindings::default());
    let (folder, plan, findings) = (folder.to_owned(), plan.clone(), found.clone());
    // Use a separate thread, because a check occupies a processor for a while.
    std::thread::spawn(move || {
        let mut history = HistoryCheck::new(&folder, &plan).skipping(known.clone());
        let mut evidence = (plan.stimulus.stop_on_evidence
            && whitebox::is_expected(&plan)
            && !known.may_cover(catalogue::WHITE_BOX.name))
        .then(|| EvidenceCheck::new(&folder, plan.stimulus.nodes));
        while let Some(stop) = stop.upgrade() {
            let began = Instant::now();
            let inside = || evidence.as_mut()?.check(host_info::monotonic_ns());
            if let Some(wrong) = history.check().or_else(inside) {
                if findings.wrong().is_none() && !stops {
                    progress.say(&format!("a violation is certain: {}", wrong.first));
                }
                findings.record(wrong);
                if stops {
                    return;
                }
            }
            drop(stop);

            // A run that stops at its first violation is in a hurry, unless it is an episode, which ends soon anyway.
            let is_urgent = stops && (!plan.is_aimed() || evidence.is_some());
            let rest = if is_urgent { 0 } else { REST };
            std::thread::sleep(if opens_shell {
                began.elapsed().clamp(BEFORE_SHELL, EVERY)
            } else {
                EVERY.max(began.elapsed() * rest)
            });
        }
    });
    found
}
