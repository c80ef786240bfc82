//! One timeline of faults, processes, leaders, contradicting operations, and the lines of all logs.
//!
//! The page has a digest as plain HTML, and all rows as packed data for its script.
//!
//! The timeline holds up to 4 MB or 100,000 lines, of 2,000 bytes each at most. From longer logs it keeps the lines
//! around failures and faults.
//!
//! A log line gets the time at which the harness first saw it. That is at most 5 ms after the write (25 ms in episodes,
//! or if failovers are slow). Buffered output appears late. Of long logs, the timeline keeps the lines around failures
//! and faults.

mod digest;
mod events;
#[cfg(test)]
mod tests;

use maud::{Html, html};
use serde_json::json;

use crate::data::Data;
use crate::embed::columns;
use crate::html::byte_length;
use crate::palette::Colour;
use crate::units;
use console::secrets;
use digest::Row;
use events::Event;
use records::run::logs::Log;
use verdict::accounts::lines::excerpt::{self, Excerpt, Wanted};
use verdict::accounts::lines::focus::Focus;
use verdict::accounts::lines::line::{self, Severity};
use verdict::accounts::lines::source;

/// Bytes of all logs together that the page holds, before compression.
const BYTES: u64 = 4_000_000;
/// Most lines of all logs together. The script searches them at each key press.
const LINES: usize = 100_000;
/// Most detections whose surroundings a long log keeps.
const DETECTIONS: usize = 4;
/// Most characters of a line in the digest.
const IN_DIGEST: usize = 400;
/// Bytes that the page holds of the end of a log without stamps.
const END: u64 = 4_000;

/// Returns the section, in at most `room` bytes if the events leave any for the logs.
pub fn section(data: &Data<'_>, room: usize, left_out: &mut Vec<String>) -> Html {
    let events = events::all(data);
    let focus = data.first().and_then(|first| Focus::on(data.run, first));
    let wanted = wanted(data, focus.as_ref(), &events);
    let written = data.run.logs.iter().filter(|log| log.bytes > 0);
    let (stamped, unstamped): (Vec<&Log>, Vec<&Log>) =
        written.partition(|log| log.stamps().next().is_some());
    let ends = ends(&unstamped, left_out);
    let mut budget = BYTES;
    loop {
        let mut missing = Vec::new();
        let logs = read(&stamped, budget, &wanted, &mut missing);
        let lines: usize = logs.iter().map(|(_, one)| one.times_ns.len()).sum();
        if lines <= LINES || budget == 0 {
            let section = html! { (markup(data, focus.as_ref(), &events, &logs)) (ends) };
            if byte_length(&section) <= room || budget == 0 {
                left_out.extend(missing);
                return section;
            }
        }
        budget = if budget > 10_000 { budget / 2 } else { 0 };
    }
}

fn wanted(data: &Data<'_>, focus: Option<&Focus>, events: &[Event]) -> Wanted {
    let detections = || data.detections.iter().take(DETECTIONS);
    let mut failures: Vec<u64> = detections()
        .flat_map(|detection| [detection.at_ns, detection.began_ns()])
        .flatten()
        .collect();
    failures.dedup();
    let first_ns = focus.map_or(0, |focus| focus.moments[0]);
    let mut events: Vec<u64> = events.iter().map(|event| event.time_ns).collect();
    events.sort_by_key(|time_ns| time_ns.abs_diff(first_ns));
    let lines = data
        .detections
        .iter()
        .filter_map(|detection| detection.line.as_ref());
    Wanted {
        failures,
        events,
        causes: lines.map(|line| (line.log.clone(), line.offset)).collect(),
        end_ns: data.end_ns,
    }
}

/// Reads the logs. They share the budget equally, and a short one leaves its rest to the longer ones.
fn read<'a>(
    logs: &[&'a Log],
    mut budget: u64,
    wanted: &Wanted,
    left_out: &mut Vec<String>,
) -> Vec<(&'a Log, Excerpt)> {
    let mut logs = logs.to_vec();
    logs.sort_by_key(|log| log.bytes);
    let mut read = Vec::new();
    for (at, log) in logs.iter().enumerate() {
        let share = budget / (logs.len() - at) as u64;
        budget -= share.min(log.bytes);
        match Excerpt::read(log, share, wanted) {
            Ok(excerpt) => read.push((*log, excerpt)),
            Err(error) => left_out.push(format!("{} cannot be read: {error}.", log.name())),
        }
    }
    read.sort_by_key(|(log, _)| &log.source);
    for (log, excerpt) in &read {
        let (name, bytes) = (log.name(), excerpt.gaps.iter().map(|gap| gap.bytes).sum());
        if bytes > 0 {
            left_out.push(format!(
                "{} of the {} of {name}. The timeline has the lines around failures and faults, and some of every other moment, and it marks each gap.",
                units::bytes(bytes),
                units::bytes(log.bytes)
            ));
        }
        if excerpt.cut > 0 {
            left_out.push(format!(
                "All after the first {} of {} of {name}.",
                units::bytes(excerpt::LONGEST),
                units::counted(excerpt.cut, "long line")
            ));
        }
    }
    read
}

/// Returns the last lines of logs that have no stamps, and so no place on the timeline.
fn ends(logs: &[&Log], left_out: &mut Vec<String>) -> Html {
    if !logs.is_empty() {
        let names: Vec<String> = logs.iter().map(|log| log.name()).collect();
        left_out.push(format!(
            "The timeline has no lines of {}, because the run did not record their times. The page has only the last ones.",
            names.join(", ")
        ));
    }

    html! {
        @for log in logs {
            details.repeat {
                summary { "The end of " code { (log.name()) } ", without times" }
                pre tabindex="0" { (Excerpt::end(log, END).unwrap_or_default().text) }
            }
        }
    }
}

fn markup(
    data: &Data<'_>,
    focus: Option<&Focus>,
    events: &[Event],
    logs: &[(&Log, Excerpt)],
) -> Html {
    let began = logs.iter().find_map(|(log, _)| log.stamps().next()?.utc);
    let began = began.map_or(String::new(), |utc| format!(" Second 0 is {utc}."));
    let rows = focus.map_or(Vec::new(), |focus| digest::rows(data, focus, events, logs));
    let leaders = if data.has_leaders() { ", leaders" } else { "" };
    let about = match focus {
        Some(_) => format!(
            "What led to it: faults, processes{leaders} and operations, with the log lines that are closest, alarming or new."
        ),
        None => format!("Faults, processes{leaders} and the lines of all logs."),
    };

    html! {
        p { (about) (began) }
        div id="rows-place" {
            div id="rows" { ol.rows { @for entry in &rows { (row(data, entry)) } } }
        }
        script type="application/octet-stream" id="timeline-data" { (packed(data, focus, events, logs)) }
    }
}

fn row(data: &Data<'_>, row: &Row<'_>) -> Html {
    let (class, owner, source, words) = match row {
        Row::Event(event) => {
            let only = event.nodes.first().filter(|_| event.nodes.len() == 1);
            let owner = only.map_or("", String::as_str);
            (
                event.kind.class(),
                owner,
                data.names.in_sentence(&event.nodes.join(" ")),
                event.words.clone(),
            )
        }
        Row::Line {
            log,
            text,
            is_cause,
            ..
        } => {
            let class = match Severity::of(text) {
                _ if *is_cause => "line cause",
                Severity::Fatal => "line fatal",
                Severity::Error => "line error",
                Severity::Info => "line",
            };
            let words = units::shortened(text, IN_DIGEST);
            (class, log.source.owner(), source(&data.names, log), words)
        }
    };
    let colour = data
        .node(owner)
        .map(|at| format!("--node:{}", Colour::node(at).css()));

    html! {
        li class=(class) data-us=(row.time_ns() / 1_000) style=[colour] {
            time { (units::moment(row.time_ns())) } b { (source) } span { (words) }
        }
    }
}

/// Returns all rows for the script: one line of JSON, and then the lines of one log after the other.
/// Times are microseconds. Those of a log are differences, which compress better.
fn packed(
    data: &Data<'_>,
    focus: Option<&Focus>,
    events: &[Event],
    logs: &[(&Log, Excerpt)],
) -> String {
    let described = logs.iter().map(|(log, excerpt)| {
        let times = excerpt.times_ns.iter().map(|time_ns| time_ns / 1_000);
        let rises = times.scan(0, |last, time| Some(time - std::mem::replace(last, time)));
        let gaps = excerpt.gaps.iter().map(|gap| {
            let (bytes, until) = (units::bytes(gap.bytes), units::moment(gap.to_ns));
            let words = format!("{bytes} of {} left out, until {until}", log.name());
            json!([gap.after, gap.from_ns / 1_000, words])
        });
        json!({
            "source": source(&data.names, log),
            "owner": log.source.owner(),
            "rises": rises.collect::<Vec<_>>(),
            "gaps": gaps.collect::<Vec<_>>(),
            "causes": digest::causes(data, log, excerpt),
        })
    });
    let events = (events.iter()).map(|event| {
        json!([
            event.time_ns / 1_000,
            event.kind.class(),
            event.nodes,
            event.words
        ])
    });
    let header = json!({
        "end": data.end_ns / 1_000,
        "moment": focus.map_or(0, |focus| focus.moments[0] / 1_000),
        "nodes": data.nodes,
        "names": data.names,
        "fatal": line::FATAL_WORDS,
        "error": line::ERROR_WORDS,
        "events": events.collect::<Vec<_>>(),
        "logs": described.collect::<Vec<_>>(),
    });

    // Nobody can find a secret in packed data later.
    let secrets = secrets::current();
    let mut all = format!("{}\n", secrets.masked_json(&header.to_string()));
    all.extend(
        logs.iter()
            .map(|(_, excerpt)| secrets.masked(&excerpt.text)),
    );
    columns::pack(all.as_bytes())
}
