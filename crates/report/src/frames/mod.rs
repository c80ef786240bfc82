//! The frames of a failure: each step with the state that followed it. All outputs share this summary, and a page adds the rest.
//!
//! If the table is too long or too wide for the screen, the terminal keeps the steps around the first wrong frame, and the nodes
//! to which the most has happened.

pub(crate) mod page;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::document::{Block, Column, Fact, Mark, Style, Table};
use crate::story::clipped;
use crate::units::moment;
use records::result::account::{Account, Condition, FirstWrong, Frame, Frames, Part};

/// Most characters in a line of the terminal's table, which is indented by five.
const WIDEST: usize = 95;
/// Most characters of a step's name, and of a value, in a summary.
const LONGEST_NAME: usize = 40;
const LONGEST_VALUE: usize = 16;
/// Number of the last characters of a digest that a summary shows.
const OF_DIGEST: usize = 4;
/// Number of the columns before those of the nodes.
const BEFORE_NODES: usize = 3;

/// The room that an output has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Short,
    Long,
}

/// A frame, and what has changed since the frame that is shown before it.
struct Row<'a> {
    frame: &'a Frame,
    /// The parts of each node that have changed.
    changed: Vec<Vec<Part>>,
    /// `Some` for the first wrong frame.
    wrong: Option<&'a FirstWrong>,
    /// The part that turns wrong. Every summary shows it.
    watched: Option<Part>,
    /// The key of the wrong read.
    key: Option<&'a str>,
}

fn rows(frames: &Frames) -> Vec<Row<'_>> {
    let wrong = frames.first_wrong.as_ref();
    let key = wrong.and_then(|wrong| {
        let frame = frames.list.iter().find(|it| it.number == wrong.frame)?;
        frame.nodes[wrong.node?].value(Part::Key)
    });
    let mut known = BTreeMap::new();

    let mut rows = Vec::new();
    for frame in &frames.list {
        let mut changed = Vec::new();
        for (node, state) in frame.nodes.iter().enumerate() {
            let mut parts = Vec::from_iter(state.parts.keys().copied().chain([Part::Process]));
            parts.retain(|part| {
                let value = state.value(*part);
                known.insert((node, *part), value) != Some(value) && !rows.is_empty()
            });
            changed.push(parts);
        }
        rows.push(Row {
            frame,
            changed,
            wrong: wrong.filter(|wrong| wrong.frame == frame.number),
            watched: wrong.and_then(|wrong| wrong.part),
            key,
        });
    }
    rows
}

impl Row<'_> {
    fn has_changed(&self, node: usize, part: Part) -> bool {
        self.changed[node].contains(&part)
    }

    fn is_wrong(&self, node: usize, part: Part) -> bool {
        (self.wrong).is_some_and(|wrong| wrong.node == Some(node) && wrong.part == Some(part))
    }

    /// Returns the main parts of a node's state, each in a word or two.
    fn summary(&self, node: usize, form: Form) -> Vec<(Part, String)> {
        let state = &self.frame.nodes[node];
        let mut parts = vec![Part::Process, Part::Role, Part::Term, Part::Position];
        parts.extend(self.watched.filter(|part| match part {
            // Other writes, and reads of other keys, say nothing about the wrong reply.
            Part::Read if form == Form::Long => state.value(Part::Key) == self.key,
            Part::Read | Part::Write => self.is_wrong(node, *part),
            _ => !parts.contains(part),
        }));

        // The last status of a node that does not answer is no longer its state.
        if ![Condition::Up, Condition::CutOff].contains(&state.condition) {
            parts.retain(|part| !part.is_of_status());
        }
        let is_news = self.has_changed(node, Part::Process) || state.parts.is_empty();
        if state.condition == Condition::Up && !is_news {
            parts.remove(0);
        }

        let with_words = |part| Some((part, in_words(part, state.value(part)?, form)));
        parts.into_iter().filter_map(with_words).collect()
    }

    /// Returns the same as a cell. Most cells have only what has changed.
    fn cell(&self, node: usize, form: Form, is_first: bool) -> String {
        let is_whole = is_first
            || self
                .wrong
                .is_some_and(|it| it.node.is_none_or(|it| it == node));
        let mut summary = self.summary(node, form);
        summary.retain(|(part, words)| {
            let is_compared = self.wrong.is_some() && Some(*part) == self.watched;
            let is_usual = ["up", "follower"].contains(&words.as_str());
            self.has_changed(node, *part) || (is_whole || is_compared) && !is_usual
        });
        if summary.len() > 1 {
            summary.retain(|(_, words)| words != "up");
        }

        let words = Vec::from_iter(summary.into_iter().map(|(_, words)| words));
        words.join(if form == Form::Short { " " } else { ", " })
    }
}

fn in_words(part: Part, value: &str, form: Form) -> String {
    let label = match (part, form) {
        (Part::Role, Form::Short) => return value.replace("pre-candidate", "pre-cand."),
        (Part::Process | Part::Role, _) => "",
        (Part::Term, Form::Short) => "t",
        (Part::Position, Form::Short) => "@",
        (Part::Position, Form::Long) => "log ",
        (Part::Commit, _) => "commit ",
        (Part::Applied, _) => "applied ",
        (Part::Read, _) => "read ",
        (Part::Write, _) => {
            return value
                .rsplit(": ")
                .next()
                .map_or_default(|end| format!("write {end}"));
        }
        (Part::Digest, _) => {
            let skipped = value.chars().count().saturating_sub(OF_DIGEST);
            let end = String::from_iter(value.chars().skip(skipped));
            let dots = if skipped > 0 { "…" } else { "" };
            return format!("digest {dots}{end}");
        }
        _ => &format!("{part} "),
    };
    format!("{label}{}", clipped(value, LONGEST_VALUE))
}

/// Says which node went wrong, at which step, and in which part of its state.
pub(crate) fn first_wrong(frames: &Frames) -> Option<Fact> {
    let wrong = frames.first_wrong.as_ref()?;
    let frame = frames.list.iter().find(|it| it.number == wrong.frame)?;

    let step = match frame.number {
        0 => "the state before step 1".into(),
        number => format!(
            "after step {number} ({})",
            clipped(&frame.name, 2 * LONGEST_NAME)
        ),
    };
    let node = wrong.node.map(|node| &frames.nodes[node]);
    let what = match (&wrong.reason, node, wrong.part) {
        (Some(reason), ..) => format!(", {reason}"),
        (None, Some(node), Some(Part::Read)) => format!(", the value read at {node}"),
        (None, Some(node), Some(Part::Write)) => format!(", the reply of {node} to a write"),
        (None, Some(node), Some(part)) => format!(", the {part} of {node}"),
        (None, Some(node), None) => format!(", on {node}"),
        (None, None, Some(part)) => format!(", the {part}"),
        (None, None, None) => String::new(),
    };
    let remark = wrong.remark.as_ref().map_or_default(|it| format!(" {it}."));
    Some(Fact::new("First wrong", format!("{step}{what}.{remark}")))
}

/// Says which steps the frames show. It has no punctuation at its end.
fn introduction(account: &Account, frames: &Frames) -> String {
    let mut words = match (&account.sequence, &frames.part_of) {
        (Some(played), Some(_)) => crate::sequence::introduction(played),
        (None, Some(scenario)) => format!("These steps of a {scenario} led to the failure"),
        (_, None) => "The last faults before the failure".into(),
    };

    let shown = frames.list.iter().filter(|frame| frame.number > 0).count();
    if shown < frames.steps() {
        words += &format!(", {shown} of {} shown", frames.steps());
    }
    words
}

fn table(account: &Account, frames: &Frames, form: Form) -> Table {
    let columns = [
        ("", Style::Number),
        ("time", Style::Number),
        ("step", Style::Decisive),
    ];
    let mut table = Table::new(&introduction(account, frames), &columns);
    table.needs_headings = true;
    table.columns.extend(frames.nodes.iter().map(|node| Column {
        heading: node.clone(),
        style: Style::Text,
    }));

    for row in rows(frames) {
        let frame = row.frame;
        let number = Some(frame.number).filter(|number| *number > 0);
        let step = match (form, &frame.error) {
            (Form::Short, _) => clipped(&frame.name, LONGEST_NAME),
            (Form::Long, None) => frame.sentence.clone(),
            (Form::Long, Some(error)) => format!("{} ({error})", frame.sentence),
        };

        let time = (form == Form::Long).then(|| moment(frame.from_ns));
        let mut cells = vec![
            number.map_or_default(|it| it.to_string()),
            time.unwrap_or_default(),
            step,
        ];
        let nodes = 0..frames.nodes.len();
        cells.extend(nodes.map(|node| row.cell(node, form, table.rows.is_empty())));
        let mark = row.wrong.map_or(Mark::Plain, |_| Mark::Wrong);
        table.rows.push((mark, cells));
    }
    table
}

/// Returns the frames for `report.md`.
pub(crate) fn in_full(account: &Account) -> Vec<Block> {
    if account.frames.is_empty() {
        return Vec::new();
    }
    let legend = r#"A cell shows what has changed on its node, except in the first row, and for the wrong node in the bold row. "log" is the last index of the log."#;
    vec![
        Block::Table(table(account, &account.frames, Form::Long)),
        Block::Note(legend.into()),
    ]
}

/// Returns at most so many frames for a terminal, and the first wrong state.
pub(crate) fn in_short(account: &Account, most: usize) -> Vec<Block> {
    let frames = account.frames.clone().abridged(most);
    let mut table = table(account, &frames, Form::Short);

    let mut states = frames.list.iter().flat_map(|frame| &frame.nodes);
    if states.any(|it| it.value(Part::Term).or(it.value(Part::Position)).is_some()) {
        table.caption += " (t: term, @: log index)";
    }

    // The nodes to which the least has happened give way first.
    let wrong_node = frames.first_wrong.as_ref().and_then(|wrong| wrong.node);
    let mut spare = Vec::from_iter((0..frames.nodes.len()).filter(|it| Some(*it) != wrong_node));
    spare.sort_by_key(|node| {
        let length: usize = table
            .rows
            .iter()
            .map(|(_, it)| it[BEFORE_NODES + node].len())
            .sum();
        std::cmp::Reverse(length)
    });
    let mut left_out = Vec::new();
    while table
        .aligned()
        .iter()
        .any(|line| line.chars().count() > WIDEST)
        && let Some(node) = spare.pop()
    {
        table
            .rows
            .iter_mut()
            .for_each(|(_, it)| it[BEFORE_NODES + node].clear());
        left_out.push(node);
    }
    if !left_out.is_empty() {
        left_out.sort_unstable();
        let names = Vec::from_iter(left_out.iter().map(|node| frames.nodes[*node].as_str()));
        table.caption += &format!(", without {}", names.join(", "));
    }

    let wrong = Vec::from_iter(first_wrong(&frames));
    vec![Block::Table(table), Block::Facts(wrong)]
}
