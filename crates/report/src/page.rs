//! Assembly of the report's page from head, sections and footer.

use checker::Valid;
use maud::{Html, html};

use crate::data::Data;
use crate::html::{byte_length, is_empty};
use crate::small_page::frame;
use crate::{embed, plots, program, sections, timeline};
use records::plan::CrashCommand;

/// Size that the page stays below, in bytes. The logs get what the other parts leave.
const LIMIT: usize = 8_000_000;
/// Bytes that are kept free for the title, the links to the sections, and the sentences about the logs.
const SPARE: usize = 100_000;

const STYLE: &str = include_str!("style.css");

/// Parts of the page's script, in the order in which they are joined. The script loads nothing.
const SCRIPT: [&str; 11] = [
    include_str!("script/data.js"),
    include_str!("script/view.js"),
    include_str!("script/plot.js"),
    include_str!("script/panels.js"),
    include_str!("script/lanes.js"),
    include_str!("script/spacetime.js"),
    include_str!("script/details.js"),
    include_str!("script/timeline.js"),
    include_str!("script/frames.js"),
    include_str!("script/input.js"),
    include_str!("script/main.js"),
];

/// Returns the whole page.
pub fn page(data: &Data<'_>) -> String {
    if let Some(command) = CrashCommand::of_system(&data.run.plan.target.system) {
        return program::page(data, &command);
    }

    std::thread::scope(|scope| {
        // Packing the data takes about as long as drawing the plots.
        let embedded = scope.spawn(|| embed::embed(data));
        assemble(data, || match embedded.join() {
            Ok(embedded) => embedded,
            Err(panic) => std::panic::resume_unwind(panic),
        })
    })
}

/// Joins the parts. `embedded` returns the element with the data, and sentences about what it leaves
/// out.
fn assemble(data: &Data<'_>, embedded: impl FnOnce() -> (Html, Vec<String>)) -> String {
    let mut left_out = Vec::new();
    let tone = match data.run.valid {
        Valid::Yes => "valid",
        Valid::Unknown => "unknown",
        Valid::No => "invalid",
    };
    let wrong = match data.detections.is_empty() {
        false => "What is wrong",
        true => "Lost writes",
    };
    let verdict = sections::verdict(data);
    let mut named: Vec<(&str, &str, Html)> = [
        (
            "anomaly",
            wrong,
            Some(sections::anomaly(data, &mut left_out)).filter(|section| !is_empty(section)),
        ),
        (
            "assertions",
            "Assertions",
            sections::assertions(data, &mut left_out),
        ),
        ("commands", "Commands", sections::commands(data)),
        ("faults", "Faults", sections::faults(data, &mut left_out)),
        (
            "time",
            "Over time",
            sections::over_time(data, &mut left_out),
        ),
        (
            "log",
            "Leaders and logs",
            sections::log(data, &mut left_out),
        ),
        (
            "inside",
            "Inside the nodes",
            sections::whitebox(data, &mut left_out),
        ),
        ("sometimes", "Coverage points", sections::sometimes(data)),
        ("clients", "Clients", sections::clients(data, &mut left_out)),
    ]
    .into_iter()
    .filter_map(|(id, title, content)| Some((id, title, content?)))
    .chain([(
        "setup",
        "Configuration and raw files",
        sections::setup(data),
    )])
    .collect();
    let (embedded, unreported) = embedded();
    left_out.extend(unreported);
    let definitions = plots::definitions(data);
    let parts = named.iter().map(|(_, _, content)| content);
    let parts = parts.chain([&verdict, &embedded, &definitions]);
    let texts = (SCRIPT.into_iter().chain([STYLE])).chain(left_out.iter().map(String::as_str));
    let used = parts
        .map(byte_length)
        .chain(texts.map(str::len))
        .sum::<usize>()
        + SPARE;
    let timeline = timeline::section(data, LIMIT.saturating_sub(used), &mut left_out);
    // After a failure a reader needs it first. Otherwise it belongs to the plots.
    let place = match data.detections.is_empty() {
        false => 0,
        true => named
            .iter()
            .position(|(id, ..)| *id == "time")
            .map_or(0, |at| at + 1),
    };
    named.insert(place, ("timeline", "Timeline", timeline));

    let body = html! {
        body class=(tone) {
            (definitions)
            main {
                header { (verdict) }
                nav aria-label="Sections" {
                    ul { @for (id, title, _) in &named { li { a href={ "#" (id) } { (title) } } } }
                }
                @for (id, title, content) in &named {
                    section id=(id) aria-labelledby={ (id) "-title" } { h2 id={ (id) "-title" } { (title) } (content) }
                }
                (sections::left_out(&left_out))
            }
            footer { "Made by Ordeal " (data.run.plan.origin.version) " from the files of this run's directory." }
            (embedded)
            script { (Html::from_already_escaped(format!("(() => {{\n'use strict';\n{}}})();", SCRIPT.concat()))) }
        }
    };
    frame(&title(data), "", body)
}

fn title(data: &Data<'_>) -> String {
    let plan = &data.run.plan;
    let faults = match plan.stimulus.nemesis.join(",") {
        faults if faults.is_empty() => "none".to_string(),
        faults => faults,
    };
    format!(
        "{}: {} {} {faults} seed {}",
        sections::headline(data),
        plan.target.system,
        plan.stimulus.workload,
        plan.stimulus.seed
    )
}
