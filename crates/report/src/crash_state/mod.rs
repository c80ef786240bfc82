//! A failure that a copy has shown on a crash state. The terminal, the pages and `report.md` describe it in one order: the
//! simulated crash, what the copy showed, the cause, the last calls, and the command that replays the state.

pub(crate) mod html;
pub(crate) mod terminal;
#[cfg(test)]
mod tests;

use std::path::Path;

use sandbox_types::disk::FileSystem;
use sandbox_types::disk::crash::{CallKind, CrashCause, Fate};
use sandbox_types::disk::lost::Change;

use crate::account;
use crate::document::{Block, Fact, Mark, Style, Table};
use crate::story::capitalized;
use crate::units::moment;
use console::program;
use records::result::failure::Detection;
use records::run::crash_states::{Crash, CrashState, CrashStatesFile, RECORDS};

/// Caption of the lines in which a dump is wrong.
const DIFFERENCE: &str = "The difference from the dump at the last acknowledgement";

/// The beginning of the note that may end the summary of a check `crash-states` that has passed.
const FIRST_START: &str = "A note on the first start";

/// A detection of a copy, with its state.
#[derive(Clone, Copy)]
pub(crate) struct FailedCopy<'a> {
    detection: &'a Detection,
    pub(crate) state: &'a CrashState,
}

impl<'a> FailedCopy<'a> {
    /// Returns `None` for a detection of the run's own cluster.
    pub(crate) fn of(detection: &'a Detection) -> Option<FailedCopy<'a>> {
        let state = detection.crash_state.as_deref()?;
        Some(FailedCopy { detection, state })
    }

    /// Returns `after a simulated kill, a copy does not start`.
    pub(crate) fn clause(self) -> String {
        if self.state.is_of_program() {
            return format!("after {}, the check fails", simulated(self.state));
        }

        let flaw = self.detection.copy_flaw.as_ref();
        let period = if self.state.has_nothing_at_stake() {
            " in the first start"
        } else {
            ""
        };
        format!(
            "after {}{period}, a copy {}",
            simulated(self.state),
            flaw.map_or("fails", |flaw| flaw.kind.words())
        )
    }

    /// Names the files of its cause, if the cause of another copy differs at most in the numbers in those names.
    pub(crate) fn files_with_cause_of(self, other: FailedCopy<'_>) -> Option<String> {
        let cause = self.state.cause()?;
        cause.is_like(other.state.cause()?).then(|| cause.files())
    }

    /// Returns the evidence of the copy's checks, without a full stop.
    pub(crate) fn evidence(self) -> &'a str {
        // Without a flaw, one text has the crash and the evidence.
        let text = match &self.detection.copy_flaw {
            Some(flaw) => &flaw.evidence,
            None => self.detection.explanation.as_deref().unwrap_or_default(),
        };
        text.trim_end_matches('.')
    }

    /// Says in a sentence what the copy showed, for a reader who has just read about the crash.
    pub(crate) fn result(self) -> String {
        match &self.detection.copy_flaw {
            Some(flaw) if !self.state.is_of_program() => {
                format!("The copy {}: {}.", flaw.kind.words(), self.evidence())
            }
            _ => format!("{}.", capitalized(self.evidence())),
        }
    }

    /// Describes the crash and what the copy showed. `more` are further facts, such as the cause.
    pub(crate) fn description(self, more: Vec<Fact>) -> Vec<Block> {
        let mut facts = vec![
            Fact::new("Simulated crash", capitalized(&crashes(self.state)) + "."),
            Fact::new("Result", self.result()),
        ];
        facts.extend(more);

        let mut blocks = vec![Block::Facts(facts)];
        blocks.extend(difference(self.state));
        blocks.push(Block::Note(self.method().into()));
        blocks
    }

    /// Says to readers who do not know Ordeal that nothing has really crashed.
    fn method(self) -> &'static str {
        if self.state.after_error().is_some() {
            "Ordeal injected this error, built the files that it would have left, and ran the check on them."
        } else if self.state.is_of_program() {
            "The program ran once, without a crash. Ordeal built the files that this crash would have left, and ran the check on them."
        } else {
            "Ordeal built the files that this crash would have left, and started a copy of the cluster on them. \
             The nodes of the run itself did not have this crash."
        }
    }
}

/// Returns `a simulated kill`, or `two simulated crashes`.
pub(crate) fn simulated(state: &CrashState) -> &'static str {
    match state.crash {
        _ if !state.has_crashed() => "an I/O error",
        Crash::Kill if state.after_error().is_some() => "an I/O error and a simulated kill",
        Crash::PowerLoss if state.after_error().is_some() => {
            "an I/O error and a simulated power loss"
        }
        _ if state.crashes().count() > 1 => "two simulated crashes",
        Crash::Kill => "a simulated kill",
        Crash::PowerLoss => "a simulated power loss",
    }
}

/// Describes each crash of a state with its crash point: `a kill at 1.204 s, right after the fsync of log on n1`.
pub(crate) fn crashes(state: &CrashState) -> String {
    if state.after_error().is_some() {
        return state.to_string();
    }

    // The crash point names one node, so a reader could take that node for the only victim.
    let mut nodes = state.calls().iter().filter_map(|call| call.node.as_ref());
    let has_several = nodes
        .next()
        .is_some_and(|first| nodes.any(|node| node != first));
    let victims = if has_several { " of all nodes" } else { "" };

    let mut words = String::new();
    for (position, crash) in state.crashes().enumerate() {
        let kind = crash.crash;
        let point = crash.point_in_words();
        words += &if position == 0 {
            format!("{kind}{victims} at {}, {point}", moment(crash.at_ns))
        } else {
            format!("; then a restart on those files, and {kind} {point}")
        };
    }
    words
}

/// Lists the file systems that can lose all changes that the cause needs. `None` if no cause or no file system is known.
fn possible_on(state: &CrashState) -> Option<String> {
    let losses = state.crashes().flat_map(|crash| crash.lost.values());
    let changes = Vec::from_iter(losses.flat_map(|lost| &lost.files));

    let mut common = changes.first()?.file_systems.clone();
    for change in &changes {
        common.retain(|file_system| change.file_systems.contains(file_system));
    }
    if !has_cause(state) || common.is_empty() {
        return None;
    }

    // The search has proved one loss of data, and has not tried the forms in which other file systems lose the same data.
    let loses_data = changes
        .iter()
        .any(|it| matches!(it.lost, Change::Data { .. }));
    let mut words = account::words::file_systems(&common);
    if loses_data && common.len() < FileSystem::ALL.len() {
        words += ", and other file systems can lose the same data in other ways";
    }
    Some(words)
}

/// Returns true if copies on similar states have proved why the state fails.
pub(crate) fn has_cause(state: &CrashState) -> bool {
    state
        .cause()
        .is_some_and(|cause| *cause != CrashCause::NotFound)
}

/// Returns sentences that can follow `The cause: `. Without a proof they say so, and name what the crash has discarded.
pub(crate) fn cause(state: &CrashState) -> String {
    let mut words = state
        .cause_sentences()
        .unwrap_or_else(|| "Ordeal has not searched for it.".into());
    if let Some(discarded) = state.discarded().filter(|_| !has_cause(state)) {
        words += &format!(" In this state, {discarded}.");
    }
    if let Some(file_systems) = possible_on(state) {
        words += &format!(" This loss can occur on {file_systems}.");
    }
    words
}

/// Returns the lines in which the dump of a state is wrong, below a caption. Empty for any other failure.
pub(crate) fn difference(state: &CrashState) -> Vec<Block> {
    match state.difference() {
        [] => Vec::new(),
        lines => vec![
            Block::Paragraph(format!("{DIFFERENCE}:")),
            Block::Quotation(lines.join("\n")),
        ],
    }
}

/// Returns the last calls before the crash, and whether each call survived the crash. A state without a recording has none.
pub(crate) fn calls(state: &CrashState) -> Block {
    let caption = if state.has_crashed() {
        "The last calls before the crash"
    } else {
        "The last calls that succeeded"
    };
    let columns = [
        ("Time", Style::Number),
        ("Node", Style::Text),
        ("In the files", Style::Decisive),
        ("Call", Style::Text),
    ];

    let mut table = Table::new(caption, &columns);
    for call in state.calls() {
        let before_ms = call.before_us as f64 / 1e3;
        let sign = if before_ms < 0.05 { "" } else { "-" };
        let node = call.node.clone().filter(|_| !state.is_of_program());
        // No crash takes a reply back.
        let is_on_disk = !matches!(call.call, CallKind::Reply | CallKind::Output);
        let fate = if is_on_disk { call.fate.words() } else { "" };

        let mark = if call.fate == Fate::Kept {
            Mark::Plain
        } else {
            Mark::Wrong
        };
        let time = format!("{sign}{before_ms:.1} ms");
        table.rows.push((
            mark,
            vec![
                time,
                node.unwrap_or_default(),
                fate.into(),
                call.to_string(),
            ],
        ));
    }
    Block::Table(table)
}

/// Returns the command that starts a copy on a state, if the `directory` of a run or a finding still has that state.
pub(crate) fn replay_command(state: &CrashState, directory: &Path) -> Option<String> {
    let files = directory.join(state.files());
    let record = files.join(RECORDS).join(records::CRASH_STATES);
    let file: CrashStatesFile = records::read_json(&record).ok()?;

    // A finding may keep the state of another run under the same number.
    let is_same = file.copies.first()?.state.at_ns == state.at_ns;
    is_same.then(|| command_for(&files))
}

/// Returns the command that replays the state in the directory `files`.
pub(crate) fn command_for(files: &Path) -> String {
    format!(
        "{} --replay {}",
        program::name(),
        program::quoted_path(files)
    )
}

/// The coverage of the crash states of a run without a failure.
pub(crate) struct Coverage<'a> {
    /// The clauses of the check's summary. There is at least one.
    pub(crate) clauses: Vec<&'a str>,
    /// The sentences about a failure before any write was acknowledged.
    pub(crate) first_start: Option<&'a str>,
}

impl<'a> Coverage<'a> {
    /// Breaks up the summary of a check `crash-states` that has passed, which is too long for one line.
    pub(crate) fn of(summary: &'a str) -> Coverage<'a> {
        let note_at = summary.find(FIRST_START);
        let (covered, note) = summary.split_at(note_at.unwrap_or(summary.len()));

        Coverage {
            clauses: covered.trim_end_matches(['.', ' ']).split("; ").collect(),
            first_start: note_at.map(|_| note),
        }
    }
}
