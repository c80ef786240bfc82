//! The frames on a page. Each is a row that unfolds, so only the lines of the logs need the page's script.

use maud::{Html, html};
use stdx::word::Word as _;

use super::{Form, Row, introduction, rows};
use crate::units::{self, count, counted, moment};
use crate::{Run, story};
use records::result::account::{Account, Frame, Frames, Part};
use records::run::messages::Message;
use verdict::accounts::frames::messages;

/// Number of the frames on each side of the first wrong frame that are not folded away.
const NEAR: usize = 12;
/// Most messages of one frame, and of all frames together.
const MOST_MESSAGES: (usize, usize) = (100, 3_000);

/// The traffic between the nodes. Only a run's page shows the traffic, because a journal keeps neither logs nor messages.
struct Traffic {
    /// `None` if the run has not recorded them.
    messages: Option<Vec<Message>>,
    most_per_frame: usize,
}

/// Returns the frames that an account has kept.
pub(crate) fn of_account(account: &Account) -> Html {
    list(account, &account.frames, None)
}

/// Returns all frames of a run's failure, with their log lines and messages.
pub(crate) fn of_run(run: &Run, account: &Account) -> Html {
    let first = run.detections.first();
    let frames = first.map_or_default(|first| verdict::accounts::frames::of(run, first));
    let traffic = Traffic {
        messages: messages::during(run, &frames),
        most_per_frame: (MOST_MESSAGES.1 / frames.list.len().max(1)).min(MOST_MESSAGES.0),
    };
    list(account, &frames, Some(&traffic))
}

fn list(account: &Account, frames: &Frames, traffic: Option<&Traffic>) -> Html {
    if frames.is_empty() {
        return html! {};
    }
    let rows = rows(frames);
    let focus = rows.partition_point(|row| row.frame.number < frames.focus());
    let (earlier, rest) = rows.split_at(focus.saturating_sub(NEAR));
    let (near, later) = rest.split_at(rest.len().min(focus - earlier.len() + NEAR + 1));

    let unfolding = |rows: &[Row<'_>]| html! { @for row in rows { (frame(frames, row, traffic)) } };
    let folded = |rows: &[Row<'_>], side: &str| {
        html! {
            @if !rows.is_empty() {
                details.fold { summary { (counted(rows.len(), &format!("{side} frame"))) } (unfolding(rows)) }
            }
        }
    };

    html! {
        p.prose { (introduction(account, frames)) ":" }
        div.frames style={ "--nodes:" (frames.nodes.len()) } {
            div.names aria-hidden="true" { span { "Step" } @for node in &frames.nodes { span { (node) } } }
            (folded(earlier, "earlier"))
            (unfolding(near))
            (folded(later, "later"))
        }
        p.note {
            "Each row has the state that followed its step. " mark { "Marked" } " values have changed, and "
            mark.wrong { "red" } " is the first wrong state. Select a row for its details."
            @if let Some(remark) = account.sequence.as_ref().and_then(crate::sequence::later_steps) { " " (remark) }
        }
    }
}

fn frame(frames: &Frames, row: &Row<'_>, traffic: Option<&Traffic>) -> Html {
    let frame = row.frame;
    // Only one frame of a run is open at a time. The cards of a campaign stay short.
    let group = traffic.map(|_| "frame");

    html! {
        details.frame.wrong[row.wrong.is_some()] name=[group] open[row.wrong.is_some() && group.is_some()]
            data-from=(frame.from_ns / 1_000) data-to=(frame.to_ns / 1_000) {
            summary {
                span.step { @if frame.number > 0 { b { (frame.number) } " " } (frame.sentence) }
                @for (node, name) in frames.nodes.iter().enumerate() {
                    span.node.wrong[row.wrong.is_some_and(|wrong| wrong.node == Some(node))] {
                        b { (name) " " }
                        @for (part, words) in row.summary(node, Form::Long) { (value(row, node, part, &words)) " " }
                    }
                }
            }
            p.note {
                "From " (moment(frame.from_ns)) " to " (moment(frame.to_ns)) "."
                @if let Some(error) = &frame.error { " The step ended with: " (error) "." }
                @if (0..frame.nodes.len()).any(|node| frame.is_stale(node)) { " Values in italics are from before this step." }
            }
            div.state { (state(frames, row)) (links(frames, frame)) }
            @if let Some(traffic) = traffic {
                div.traffic {
                    div.lines {}
                    div { (sent(frames, frame, traffic)) }
                }
            }
        }
    }
}

fn value(row: &Row<'_>, node: usize, part: Part, words: &str) -> Html {
    html! {
        @if row.is_wrong(node, part) { mark.wrong { (words) } }
        @else if row.has_changed(node, part) { mark { (words) } }
        @else { span.stale[row.frame.is_stale(node) && part.is_of_status()] { (words) } }
    }
}

/// Returns a table with all parts of all nodes.
fn state(frames: &Frames, row: &Row<'_>) -> Html {
    let nodes = &row.frame.nodes;
    let mut parts = Part::ALL.to_vec();
    parts.retain(|part| nodes.iter().any(|node| node.value(*part).is_some()));

    html! {
        div.scroll tabindex="0" role="group" aria-label="State of the nodes" {
            table {
                thead { tr { td {} @for name in &frames.nodes { th scope="col" { (name) } } } }
                tbody {
                    tr { th scope="row" { "last status" } @for node in nodes { td { (node.status_ns.map_or_default(moment)) } } }
                    @for part in parts {
                        tr {
                            th scope="row" { (part.word()) }
                            @for (node, state) in nodes.iter().enumerate() {
                                td {
                                    @if let Some(words) = state.value(part) { (value(row, node, part, words)) }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn links(frames: &Frames, frame: &Frame) -> Html {
    html! {
        figure {
            @if frame.cut_links.is_empty() {
                figcaption { "No link is cut." }
            } @else {
                (story::links(&frame.cut_links, &frames.nodes))
                figcaption { "Dotted links are cut. An arrow shows the only direction that works." }
            }
        }
    }
}

fn sent(frames: &Frames, frame: &Frame, traffic: &Traffic) -> Html {
    let Some(all) = &traffic.messages else {
        return html! { p.note { "The run has no record of the messages between nodes at this time." } };
    };
    let first = all.partition_point(|message| message.at_us < frame.from_ns / 1_000);
    let end = all.partition_point(|message| message.at_us <= frame.to_ns / 1_000);
    let own = &all[first..end.max(first)];
    let name = |node: u16| frames.nodes.get(usize::from(node).wrapping_sub(1));

    html! {
        p.note {
            (counted(own.len(), "message")) " besides heartbeats"
            @if own.len() > traffic.most_per_frame { ", the first " (count(traffic.most_per_frame as u64)) }
        }
        ol.rows.messages tabindex="0" {
            @for message in own.iter().take(traffic.most_per_frame) {
                li.gap[message.dropped] {
                    time { (moment(message.at_us * 1_000)) }
                    b { (name(message.from).map_or("", String::as_str)) " → " (name(message.to).map_or("", String::as_str)) }
                    span {
                        @if let Some(kind) = message.kind_name() { (kind) " in term " (message.term) ", " }
                        (units::bytes(message.bytes))
                        @if message.dropped { ", dropped" }
                    }
                }
            }
        }
    }
}
