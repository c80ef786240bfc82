//! Shows the progress of a run: a dashboard on a terminal, plain lines elsewhere,
//! JSON lines for programs.
//!
//! With `--json-lines`, each line on standard output is a JSON object:
//!
//! | `type` | when | fields |
//! |---|---|---|
//! | `said` | for each message | `text` |
//! | `moment` | every second | `passed_s`, `left_s`, `counts` (`ok`, `unequal`, `fail`, `info`), `rate`, `p50_ms`, `p99_ms`, `leader`, `has_roles`, `nodes` (`node`, `role`, `term`), `faults`, `injuries`, `injuries_with_effect`, `violations`, `anomalies` |
//! | `verdict` | after each run | `valid`, `exit_code`, `interrupted`, `verdicts` (`checker`, `valid`, `summary`), `folder`, `report`; fewer fields if clients never started |
//! | `repeated` | after `--repeat` | `text`, `exit_code`, `interrupted` |
//! | `swarm` | after a swarm | `text`, `exit_code`, `interrupted`, `report` (of the first run that ended with `exit_code`), `without_effect` and `never_injected` (faults and scenarios, with their settings), `decks` (`lane`, `deck`, `clusters`, `cpu_s`, `ordeal_s`, `findings`, `reached`, `without_effect`, `not_reached`), `situations` (the sum of that field in the episodes' figures) |
//! | `modes` | after `ordeal modes` | `exit_code`, `interrupted`, `table`, `page` |

pub mod live_page;
mod snapshot;

mod dashboard;

use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::broadcast;

use crate::run::progress::dashboard::Dashboard;
use cluster::os::debug_log;
use console::{secrets, stdout, terminal};
use stdx::sync::lock;

pub(crate) use crate::run::progress::dashboard::bar;
pub use crate::run::progress::snapshot::{Counts, NodeNow, ProgressSnapshot};

/// Audience and format of the progress display.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Style {
    /// For people, on standard error: a dashboard on a terminal, plain lines elsewhere.
    #[default]
    People,
    /// For people who want only the verdict.
    Quiet,
    /// For programs, on standard output: one JSON object a line. Its `type` is
    /// `said`, `moment` or `verdict`.
    JsonLines,
}

/// Progress display of a run. For people, it writes to standard error, because standard
/// output is for the verdict.
pub struct Progress {
    style: Style,
    terminal: bool,
    shown: Mutex<OnScreen>,
    /// Channel that sends every JSON object to listeners such as the live page.
    listeners: broadcast::Sender<Value>,
    /// All JSON objects so far, for listeners that join later. When there are many,
    /// some snapshots are removed.
    past: Mutex<Vec<Value>>,
    /// Whether there is a live page. A browser may open it at any time.
    served: AtomicBool,
}

#[derive(Default)]
struct OnScreen {
    /// Time of the last progress line, if the output is not a terminal.
    printed: Option<Instant>,
    last_bar: Option<Instant>,
    dashboard: Dashboard,
    /// Number of dashboard lines on the screen. They must be erased before other text is printed.
    lines: usize,
}

/// Shortest time between two progress lines if the output is not a terminal.
const LINE_EVERY: Duration = Duration::from_millis(4900);

/// Shortest time between two drawings of a bar on a terminal.
const BAR_EVERY: Duration = Duration::from_millis(250);

/// Number of stored JSON objects above which every second snapshot is removed.
const REMEMBERED: usize = 1_200;

impl Progress {
    /// Creates a progress display, and checks whether standard error is a terminal.
    pub fn new(style: Style) -> Progress {
        Progress {
            style,
            // The dashboard would erase lines of the debug log.
            terminal: style == Style::People
                && std::io::stderr().is_terminal()
                && !debug_log::is_on(),
            shown: Mutex::default(),
            listeners: broadcast::Sender::new(64),
            past: Mutex::default(),
            served: AtomicBool::new(false),
        }
    }

    /// Records that a live page now shows the run.
    pub fn serve(&self) {
        self.served.store(true, Relaxed);
    }

    /// Returns the audience and format.
    pub fn style(&self) -> Style {
        self.style
    }

    /// Returns whether somebody sees the progress now, or may open the live page later.
    pub fn is_watched(&self) -> bool {
        self.style != Style::Quiet || self.served.load(Relaxed)
    }

    /// Returns how often [`Progress::moment`] should be called.
    pub fn every(&self) -> Duration {
        let watched = self.terminal || self.listeners.receiver_count() > 0;
        Duration::from_millis(match self.style {
            _ if watched => 250,
            Style::JsonLines => 1000,
            // A browser that opens the page should not wait long for the next snapshot.
            Style::Quiet if self.served.load(Relaxed) => 1000,
            _ => 5000,
        })
    }

    /// Prints a line that stays on the screen. In a quiet run, only the live page gets it.
    pub fn say(&self, text: &str) {
        if self.style == Style::Quiet {
            return self.send(json!({"type": "said", "text": text}));
        }
        self.line(text);
    }

    /// Prints a line that stays on the screen, even in a quiet run.
    pub fn line(&self, text: &str) {
        let message = json!({"type": "said", "text": text});
        if self.style == Style::JsonLines {
            stdout::json(&message);
        } else {
            let mut shown = lock(&self.shown);
            let mut stderr = std::io::stderr().lock();
            let clear = away(&mut shown);
            // Ignore an error: standard error may be closed, and the run continues without it.
            let _ = writeln!(stderr, "{clear}{}", stdout::shown(text));
        }
        self.send(message);
    }

    /// Does the same as [`Progress::say`], but on a terminal the next text replaces the line, to leave room for the verdict.
    pub fn say_for_now(&self, text: &str) {
        if self.style == Style::Quiet {
            return self.say(text);
        }
        self.line_for_now(text);
    }

    /// Does that even in a quiet run.
    pub fn line_for_now(&self, text: &str) {
        if !self.terminal {
            return self.line(text);
        }
        let mut shown = lock(&self.shown);
        let _ = write!(std::io::stderr(), "{}", away(&mut shown));
        stdout::status(text);
        drop(shown);
        self.send(json!({"type": "said", "text": text}));
    }

    /// Shows a snapshot of the run.
    pub fn moment(&self, moment: &ProgressSnapshot) {
        let mut message = serde_json::to_value(moment).unwrap_or_default();
        message["type"] = json!("moment");
        match self.style {
            Style::Quiet => {}
            Style::JsonLines => stdout::json(&message),
            Style::People if !self.terminal => {
                // With a live page, snapshots come more often than a log needs them.
                let mut shown = lock(&self.shown);
                if shown.printed.is_none_or(|at| at.elapsed() >= LINE_EVERY) {
                    shown.printed = Some(Instant::now());
                    stdout::complain(&moment.line());
                }
            }
            Style::People => {
                let width = terminal::width().unwrap_or(120).saturating_sub(1);
                let mut shown = lock(&self.shown);
                let clear = away(&mut shown);
                let lines = shown.dashboard.lines(moment, width);
                shown.lines = lines.len();
                let text = lines.join("\n");
                let mut out = std::io::stderr().lock();
                let _ = writeln!(out, "{clear}{}", secrets::current().masked_output(&text));
                let _ = out.flush();
            }
        }
        self.send(message);
    }

    /// Returns true if it is time for the next [`Progress::bar`].
    pub fn is_bar_due(&self) -> bool {
        let every = if self.terminal { BAR_EVERY } else { LINE_EVERY };
        let mut shown = lock(&self.shown);
        let last = shown.last_bar.get_or_insert_with(Instant::now);
        self.style == Style::People && last.elapsed() >= every
    }

    /// Shows which share of a long step is done. On a terminal, the next text replaces the bar.
    pub fn bar(&self, share: f64, text: &str) {
        let mut shown = lock(&self.shown);
        shown.last_bar = Some(Instant::now());
        let line = format!("{} {text}", bar(share, 20));
        if !self.terminal {
            return stdout::complain(&line);
        }

        // A line that wraps could not be erased.
        let width = terminal::width().unwrap_or(120).saturating_sub(1);
        let clear = away(&mut shown);
        shown.lines = 1;
        let _ = writeln!(
            std::io::stderr(),
            "{clear}{}",
            String::from_iter(line.chars().take(width))
        );
    }

    /// Sends the verdict to programs and to the live page. People read it on standard output.
    pub fn verdict(&self, verdict: &Value) {
        stdout::erase_status();
        let mut message = verdict.clone();
        message["type"] = json!("verdict");
        if self.style == Style::JsonLines {
            stdout::json(&message);
        }
        self.send(message);
    }

    /// Returns all JSON objects so far, and a channel for later ones.
    pub fn listen(&self) -> (Vec<Value>, broadcast::Receiver<Value>) {
        let past = lock(&self.past);
        (past.clone(), self.listeners.subscribe())
    }

    fn send(&self, mut message: Value) {
        secrets::current().mask_in(&mut message);

        let mut past = lock(&self.past);
        past.push(message.clone());
        if past.len() > REMEMBERED {
            let mut number = 0;
            past.retain(|message| {
                number += 1;
                message["type"] != "moment" || number % 2 == 0
            });
        }
        // The send fails if there is no listener. That is no error.
        let _ = self.listeners.send(message);
    }
}

/// Finds the run's folder in what a run with `--json-lines` printed. It is in the verdict, which comes
/// last. `None` if there is no verdict.
pub fn folder(output: &str) -> Option<PathBuf> {
    let lines = output.lines().rev();
    let mut messages = lines.filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let verdict = messages.find(|message| message["type"] == "verdict")?;
    Some(verdict["folder"].as_str()?.into())
}

/// Returns the escape codes that erase the dashboard: move up to its first
/// line, then clear all below. It erases a status line itself.
fn away(shown: &mut OnScreen) -> String {
    stdout::erase_status();
    match std::mem::take(&mut shown.lines) {
        0 => String::new(),
        lines => format!("\x1b[{lines}A\r\x1b[J"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_comes_late_hears_what_was_told_and_what_comes() {
        let progress = Progress::new(Style::Quiet);
        progress.say("first");
        progress.moment(&snapshot::tests::moment());
        let (past, mut reported) = progress.listen();
        assert_eq!(past.len(), 2);
        assert_eq!(past[1]["type"], "moment");
        assert_eq!(past[1]["counts"]["ok"], 100_000);
        progress.verdict(&json!({"valid": "no"}));
        assert_eq!(reported.try_recv().unwrap()["type"], "verdict");
    }

    #[test]
    fn a_quiet_run_is_watched_once_a_page_shows_it() {
        let progress = Progress::new(Style::Quiet);
        assert!(!progress.is_watched());
        progress.serve();
        assert!(progress.is_watched());
    }

    #[test]
    fn what_is_remembered_is_bounded_and_keeps_what_was_said() {
        let progress = Progress::new(Style::Quiet);
        progress.say("first");
        for _ in 0..5_000 {
            progress.moment(&snapshot::tests::moment());
        }
        let (past, _) = progress.listen();
        assert!(past.len() <= REMEMBERED, "{}", past.len());
        assert_eq!(past[0]["text"], "first");
    }
}
