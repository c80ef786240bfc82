//! The terminal while a swarm runs: one short line for each finished episode, above a bar with the time left.

use std::io::IsTerminal;
use std::time::Duration;

use crate::run::progress::{self, Progress, Style};
use cluster::os::debug_log;
use console::excerpt::excerpt;
use console::exit::RunVerdict;
use console::stdout;
use console::terminal::{self, Colour};
use records::plan::Plan;
use records::series::record::Record;
use report::counted;
use verdict::failures::{Known, is_of_own_cluster};

/// Most characters of an episode's line.
const LONGEST: usize = 100;
/// Width of the first column, which has the result.
const RESULT: usize = 11;
/// Width of the bar.
const BAR: usize = 20;

/// Printer of a swarm's progress.
pub(crate) struct SwarmProgress {
    progress: Progress,
    /// True for people who have asked for neither less nor more.
    is_brief: bool,
    has_bar: bool,
}

impl SwarmProgress {
    pub(crate) fn new(style: Style) -> SwarmProgress {
        let is_brief = style == Style::People && !debug_log::is_on();
        let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");

        SwarmProgress {
            progress: Progress::new(style),
            is_brief,
            has_bar: is_brief && !is_dumb && std::io::stderr().is_terminal(),
        }
    }

    pub(crate) fn say(&self, line: &str) {
        stdout::erase_status();
        self.progress.say(line);
    }

    /// Prints a line only for `--verbose` and `--json-lines`.
    pub(crate) fn detail(&self, line: &str) {
        if !self.is_brief {
            self.progress.say(line);
        }
    }

    /// Prints the result of an episode.
    pub(crate) fn ended(&self, name: &str, plan: &Plan, record: &Record, known: &Known) {
        if !self.is_brief {
            return self.detail(&format!("{name}: {}", record.result()));
        }

        let (word, colour) = result(record, known);
        let about = if colour == Colour::Good {
            drawn(plan, record)
        } else {
            trouble(plan, record, known)
        };
        let line = format!("[{:>3.0} s] {name}: {about}", record.took_s);

        // Half of a secret would not be masked.
        let width = terminal::width().unwrap_or(LONGEST).min(LONGEST);
        let line = excerpt(&stdout::shown(&line), width.saturating_sub(RESULT + 2));
        stdout::labelled(
            &format!("{word:>RESULT$}"),
            self.has_bar.then_some(colour),
            &line,
        );
    }

    /// Draws the bar again.
    pub(crate) fn tick(&self, worked: Duration, planned: Duration, records: &[Record]) {
        if self.has_bar {
            stdout::status(&status(worked, planned, records));
        }
    }

    /// Parts the episodes from the summary.
    pub(crate) fn finish(&self) {
        if self.is_brief {
            self.say(&"─".repeat(RESULT));
        }
    }
}

/// Returns the result of an episode. It is in capitals if it fails the swarm.
fn result(record: &Record, known: &Known) -> (&'static str, Colour) {
    match record.verdict() {
        RunVerdict::Valid => ("valid", Colour::Good),
        RunVerdict::Unknown if record.has_only_measured() => ("measured", Colour::Good),
        RunVerdict::Unknown => ("unknown", Colour::Doubtful),
        RunVerdict::Aborted(_) => ("ABORTED", Colour::Bad),
        _ if known.excuses(&record.failures) => ("known", Colour::Doubtful),
        RunVerdict::Invalid => ("INVALID", Colour::Bad),
        RunVerdict::NotLive => ("NO RECOVERY", Colour::Bad),
        RunVerdict::NodeFailed => ("NODE FAILED", Colour::Bad),
    }
}

/// Names the first failure that is not known, or else says why the episode was not valid.
fn trouble(plan: &Plan, record: &Record, known: &Known) -> String {
    let failures = record.failures.iter();
    let first = failures.min_by_key(|failure| known.entry(failure).is_some());
    let Some(failure) = first.filter(|_| record.has_failed()) else {
        return format!("{} ({})", record.sentence, faults(plan, record));
    };

    // The episode's faults alone would look like the cause of what only a copy has shown.
    let place = if is_of_own_cluster(failure) {
        faults(plan, record)
    } else {
        "crash state".into()
    };
    format!("{} ({place})", failure.symptom.title())
}

/// Returns `3 nodes, register, LANE/DECK`.
fn drawn(plan: &Plan, record: &Record) -> String {
    let stimulus = &plan.stimulus;
    let mut parts = vec![counted(stimulus.nodes, "node")];
    parts.extend(plan.has_clients().then(|| stimulus.workload.clone()));
    parts.extend(
        stimulus
            .commands
            .as_ref()
            .and_then(|commands| commands.template.clone()),
    );

    parts.push(faults(plan, record));
    parts.join(", ")
}

/// Names the lane and the deck of an episode, which may have dozens of faults. The survey has no deck.
fn faults(plan: &Plan, record: &Record) -> String {
    match &record.dealt {
        Some(dealt) => format!("{}/{}", dealt.name.lane, dealt.name.deck),
        None if plan.stimulus.nemesis.is_empty() => "no faults".into(),
        None => plan.stimulus.nemesis.join(" + "),
    }
}

fn status(worked: Duration, planned: Duration, records: &[Record]) -> String {
    let bar = progress::bar(worked.div_duration_f64(planned), BAR);
    let left = match planned.saturating_sub(worked).as_secs() {
        0 => "finishing".into(),
        seconds => format!(
            "{} left",
            report::round(seconds.saturating_mul(1_000_000_000))
        ),
    };

    let failed = records.iter().filter(|record| record.has_failed()).count();
    format!(
        "{:>RESULT$} {bar} {left}: {} ended, {failed} failed",
        "running",
        records.len()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::run::crash_states::{Crash, CrashState, Moment};
    use verdict::failures::Class;
    use verdict::findings::scripted::{failed, valid};

    #[test]
    fn only_a_failure_of_copies_alone_names_the_crash_state_and_not_the_faults() {
        let mut plan = Plan::default();
        plan.stimulus.nemesis = vec!["partition".into()];
        let mut record = failed(Class::LostWrite, "");
        let line = |record: &Record| trouble(&plan, record, &Known::default());

        assert_eq!(line(&record), "an acknowledged write is lost (partition)");

        let live = record.failures[0].detections[0].clone();
        record.failures[0].detections[0].check = "crash-states".into();
        record.failures[0].circumstances.crash_state = Some(Box::new(CrashState {
            number: 1,
            at_ns: 0,
            crash: Crash::PowerLoss,
            moment: Moment::Reply {
                key: "k1".into(),
                value: Some(1),
                durable_on: 0,
                unsynced: None,
            },
            lost: Default::default(),
            late_nodes: Vec::new(),
            recorded: None,
        }));
        assert_eq!(line(&record), "an acknowledged write is lost (crash state)");

        record.failures[0].detections.push(live);
        assert_eq!(line(&record), "an acknowledged write is lost (partition)");
    }

    #[test]
    fn the_bar_shows_the_time_left_and_stays_full_after_the_planned_end() {
        let records = [valid(), failed(Class::Crash, "torn")];
        let after = |seconds| {
            status(
                Duration::from_secs(seconds),
                Duration::from_secs(300),
                &records,
            )
        };

        assert_eq!(
            after(75),
            "    running █████░░░░░░░░░░░░░░░ 3 min 45 s left: 2 ended, 1 failed"
        );
        assert!(after(400).contains("█ finishing"));
    }
}
