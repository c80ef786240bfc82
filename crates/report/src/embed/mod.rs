//! Data for the interactive plots. The page contains a JSON header and packed columns of
//! operations, messages and node events.
//!
//! A row for each client appears when at most 300 operations are in view. Message arrows appear when at most 1,200
//! messages are in view, and only for the built-in store with proxies. The report lists its keyboard and mouse
//! controls.

mod node_events;
mod sampling;

pub(super) mod columns;
mod messages;
mod operations;
mod series;

use maud::{Html, html};
use serde::Serialize;
use serde_json::{Value, json};

use crate::data::Data;
use crate::embed::columns::Column;
use crate::embed::operations::{Op, Operations};
use crate::fault_groups::FaultGroup;
use crate::palette::Colour;
use crate::{fault_styles, plots, units};
use console::secrets;
use records::result::failure::{Detection, Proof};
use records::run::upgrade;
use verdict::accounts::focus;
use verdict::metrics::leaders::Role;
use verdict::metrics::operations::Answer;
use verdict::metrics::rollbacks;

/// Maximum size in bytes of the operations' descriptions, before compression.
const WORDS: usize = 6_000_000;

/// Version of the layout of header and columns. The page's script rejects all other versions.
const FORMAT: u32 = 2;

#[derive(Serialize)]
struct Fault<'a> {
    id: u64,
    kind: &'a str,
    shape: &'a str,
    colour: String,
    pattern: &'static str,
    from: u64,
    to: u64,
    words: &'a str,
    effect: Option<String>,
    targets: &'a [String],
}

/// Returns the page's element with the data, and sentences about the data that was left out.
pub fn embed(data: &Data<'_>) -> (Html, Vec<String>) {
    let mut left_out = Vec::new();
    let operations = Operations::new(&data.run.history);
    let end_ns = ((0..operations.len()).map(|at| operations.get(at).end_ns))
        .max()
        .unwrap_or(0)
        .max(data.end_ns);
    let violations = focus::reported(data.detections);
    let windows: Vec<(u64, u64)> = (violations.iter())
        .filter_map(|(detection, proof)| Some(focus::around(proof, data.run.moment_ns(detection)?)))
        .collect();
    let choice = sampling::choose(operations.len(), |at| operations.get(at), &windows, end_ns);
    let mut packed: Vec<(&str, Column)> = [
        "start", "latency", "verb", "node", "key", "process", "answer", "error", "invoke", "weight",
    ]
    .map(|name| (name, Column::default()))
    .into();
    for chosen in &choice.chosen {
        let op = operations.get(chosen.at);
        let numbers = [
            op.start_ns / 1_000,
            // Start and end are rounded to microseconds first, so that the end matches the time of
            // its event.
            op.end_ns / 1_000 - op.start_ns / 1_000,
            u64::from(op.verb),
            u64::from(op.node),
            u64::from(op.key),
            op.process,
            answer(&op),
            u64::from(op.error),
            op.invoke,
            u64::from(chosen.weight),
        ];
        for ((name, column), number) in packed.iter_mut().zip(numbers) {
            match *name {
                "start" | "invoke" => column.push_rise(number),
                _ => column.push(number),
            }
        }
    }
    let said = messages::choose(&data.run.messages, &windows, &data.outages);
    left_out.extend(said.left_out.clone());
    packed.extend(said.columns());
    packed.extend(node_events::columns(&data.run.node_events));
    if data.run.messages.missed > 0 {
        left_out.push(format!(
            "{} between nodes came too fast to be written down.",
            units::counted(data.run.messages.missed, "message")
        ));
    }
    if !data.run.node_events.is_empty() {
        left_out.push("What nodes synced and committed is drawn around anomalies only: nodes/*.events.jsonl has it all.".into());
    }
    let (words, unreported) = words(data, &choice.chosen);
    left_out.extend(choice.left_out.clone());
    if unreported > 0 {
        left_out.push(format!(
            "Values of {} in the interactive plots: history.jsonl has them.",
            units::counted(unreported, "operation")
        ));
    }
    let lengths: Vec<(&str, usize)> = (packed.iter())
        .map(|(name, column)| (*name, column.bytes().len()))
        .chain([("words", words.len())])
        .collect();
    let header = json!({
        "format": FORMAT,
        "end": end_ns / 1_000,
        "total": operations.len(),
        "embedded": choice.chosen.len(),
        "left_out": choice.left_out,
        "stretch": choice.stretch_ns / 1_000,
        "verbs": operations.verbs.all,
        "nodes": operations.nodes.all,
        "cluster": data.nodes,
        "names": data.names,
        "labels": Vec::from_iter(data.nodes.iter().map(|node| data.label(node))),
        "tested": Vec::from_iter(data.run.plan.layout().all().map(|(_, service)| service.is_tested)),
        "keys": operations.keys.all,
        "errors": operations.errors.all,
        "faults": faults(data),
        "groups": FaultGroup::rows(data).iter().map(|group| (group.kind, group.shape)).collect::<Vec<_>>(),
        "mostShaded": plots::MOST_SHADED,
        "stalls": micros(data.stalls()),
        "outages": micros(data.outages.all.iter().map(|o| (o.from_ns, o.to_ns))),
        "reigns": (data.leaders.reigns.iter()).map(|reign| json!([
            reign.node,
            match reign.role { Role::Leader => "leader", Role::Candidate => "candidate", Role::Down => "down" },
            reign.term, reign.from_ns / 1_000, reign.to_ns / 1_000,
        ])).collect::<Vec<_>>(),
        "rollbacks": (data.rollbacks.all.iter()).map(|rollback| json!([
            rollback.node, rollback.time_ns / 1_000, rollbacks::ranges(&rollback.entries),
        ])).collect::<Vec<_>>(),
        "upgrade": upgrade::versions(&data.run.injections).map(|versions| json!({
            "from": versions.from, "to": versions.to,
            "at": (data.nodes.iter()).map(|node| {
                let switches_ns = upgrade::switches_ns(node, &data.run.injections, &data.run.observations);
                Vec::from_iter(switches_ns.iter().map(|time_ns| time_ns / 1_000))
            }).collect::<Vec<_>>(),
        })),
        "series": series::AllSeries::new(data),
        "violations": violations.iter().map(|(detection, proof)| reported(data, detection, proof)).collect::<Vec<_>>(),
        "messages": said.chosen.len(),
        "nodeEvents": data.run.node_events.len(),
        "kinds": records::run::messages::kinds(),
        "messages_left_out": said.left_out,
        "columns": lengths,
    });
    // Converting a JSON value to text cannot fail.
    let header = header.to_string();

    // Nobody can find a secret in packed data later.
    let secrets = secrets::current();
    let header = secrets.masked_json(&header);
    let words = secrets.masked(&words);
    let mut bytes = Vec::with_capacity(header.len() + 16 * choice.chosen.len() + words.len());
    bytes.extend((header.len() as u32).to_le_bytes());
    bytes.extend(header.as_bytes());
    for (_, column) in &packed {
        bytes.extend(column.bytes());
    }
    bytes.extend(words.as_bytes());
    let element =
        html! { script type="application/octet-stream" id="data" { (columns::pack(&bytes)) } };
    (element, left_out)
}

fn answer(op: &Op) -> u64 {
    let answer = match op.answer {
        Answer::Ok => 0,
        Answer::Mismatch => 1,
        Answer::Fail => 2,
        Answer::Info => 3,
    };
    if op.is_final { answer + 4 } else { answer }
}

fn micros(stretches: impl Iterator<Item = (u64, u64)>) -> Vec<(u64, u64)> {
    stretches
        .map(|(from, to)| (from / 1_000, to / 1_000))
        .collect()
}

fn faults<'a>(data: &Data<'a>) -> Vec<Fault<'a>> {
    let each = data.windows.iter().map(|window| Fault {
        id: window.injection.id,
        kind: &window.injection.fault,
        shape: &window.injection.shape,
        colour: Colour::fault(&window.injection.fault).css(),
        pattern: fault_styles::pattern(&window.injection.fault),
        from: window.from_ns / 1_000,
        to: window.to_ns / 1_000,
        words: &window.injection.description,
        effect: fault_styles::effect(window.injection),
        targets: &window.injection.targets,
    });
    each.collect()
}

fn reported(data: &Data<'_>, detection: &Detection, proof: &Proof) -> Value {
    let moment_ns = data.run.moment_ns(detection);
    json!({
        "name": detection.what,
        "key": detection.key,
        "words": crate::account::words::explanation(detection),
        "at": moment_ns.map(|ns| ns / 1_000),
        "from": moment_ns.map(|ns| focus::first_ns(proof, ns) / 1_000),
        "operations": (proof.operations.iter())
            .map(|o| json!([o.invoke, o.essential, proof.is_last(o)]))
            .collect::<Vec<_>>(),
    })
}

/// Returns the descriptions of the selected operations, one per line, and the number of operations
/// without one. After [`WORDS`] bytes, the lines stay empty.
fn words(data: &Data<'_>, chosen: &[sampling::Chosen]) -> (String, u64) {
    let history = &data.run.history;
    let mut out = String::new();
    let mut unreported = 0;
    for (at, chosen) in chosen.iter().enumerate() {
        if at > 0 {
            out.push('\n');
        }
        if out.len() < WORDS {
            let operation = &history.operations()[chosen.at];
            out.push_str(&operations::words(history, operation));
        } else {
            unreported += 1;
        }
    }
    (out, unreported)
}
