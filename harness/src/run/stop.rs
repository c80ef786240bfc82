//! Ends a run early: when the user interrupts it, at a violation, or if the
//! history cannot be written.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use checker::Valid;
use serde_json::json;
use tokio::sync::watch;

use crate::run::interpreter::Totals;
use crate::run::progress::Progress;
use crate::run::shell::Shell;
use crate::run::sought::Sought;
use crate::signals::Interrupts;
use cluster::os::beat::tick;
use console::exit::RunVerdict;
use console::program;
use records::plan::Plan;
use verdict::failures::Known;

/// Signal that stops the main phase. It also records whether the user caused it.
#[derive(Clone, Default)]
pub struct Stop {
    /// Channel for the signal; its value becomes true when the run must stop.
    pub sender: Arc<watch::Sender<bool>>,
    /// Failures past which `--stop-on-violation` goes on. The rest of the run still needs its evidence.
    pub known: Arc<Known>,
    /// The symptom at which an experiment ends.
    pub sought: Option<Sought>,
    /// The shell that opens at a failure, before the nodes end.
    pub shell: Option<Shell>,
    interrupted: Arc<AtomicBool>,
}

impl Stop {
    /// Creates the signal of a run with these known failures, which may look for a symptom.
    pub fn new(known: Known, sought: Option<Sought>, shell: Option<Shell>) -> Stop {
        Stop {
            known: Arc::new(known),
            sought: sought.filter(|sought| sought.ends_run),
            shell,
            ..Stop::default()
        }
    }

    /// Returns whether each new failure ends the run. One that looks for a symptom goes on until that shows.
    pub fn at_any_failure(&self, plan: &Plan) -> bool {
        plan.stimulus.stop_on_violation && self.sought.is_none()
    }

    /// Returns whether the user interrupted the run. If a violation stopped it, this is false.
    pub fn by_user(&self) -> bool {
        self.interrupted.load(Relaxed)
    }

    /// Waits until the user interrupts the run.
    pub async fn interruption(&self) {
        let _ = self.sender.subscribe().wait_for(|_| self.by_user()).await;
    }
}

/// Handles interrupts. The first SIGINT, SIGTERM or SIGHUP ends the main phase. The second one ends
/// the process, and with it all nodes.
pub async fn on_interrupt(stop: Stop, progress: Arc<Progress>, folder: PathBuf) {
    let Ok(mut interrupts) = Interrupts::new() else {
        return;
    };
    let mut times = 0;
    loop {
        interrupts.next().await;
        times += 1;
        if times > 1 {
            progress.line(&format!(
                "stopped; the history is kept. Check it with {} check {}",
                program::name(),
                program::quoted(folder.as_os_str())
            ));
            progress.verdict(&nothing_judged());
            std::process::exit(RunVerdict::Unknown.exit_code().into());
        }
        progress.line("interrupted: checking what was recorded (interrupt again to stop at once)");
        stop.interrupted.store(true, Relaxed);
        // Unlike `send`, this changes the value even if there is no receiver.
        stop.sender.send_replace(true);
    }
}

/// Returns the verdict that programs get if the user ends a run before it is judged.
pub fn nothing_judged() -> serde_json::Value {
    json!({"valid": Valid::Unknown, "exit_code": RunVerdict::Unknown, "interrupted": true})
}

/// Stops the run if the history cannot be written, because the rest could not be judged.
pub async fn when_unwritable(stop: Arc<watch::Sender<bool>>, totals: Arc<Totals>) {
    while !totals.write_failed.load(Relaxed) {
        tick(Duration::from_millis(200)).await;
    }
    let _ = stop.send(true);
}
