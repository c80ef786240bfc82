//! Last sections of the page: the plan, the machine, stalls of the harness, raw files, and the data
//! that the page leaves out.

use maud::{Html, ToHtml, html};

use crate::data::Data;
use crate::html::Table;
use crate::units;
use records::run::observation::Observation;

/// Maximum number of stalls in the table.
const STALLS: usize = 20;

/// Returns the section about the plan, the machine, stalls and files.
pub fn setup(data: &Data<'_>) -> Html {
    html! { (plan(data)) (environment(data)) (stalls(data)) (files(data)) }
}

fn plan(data: &Data<'_>) -> Html {
    let plan = &data.run.plan;
    let ns = |time: std::time::Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    let list = |names: &[String]| match names {
        [] => "none".to_string(),
        names => names.join(", "),
    };
    let rate = match plan.stimulus.rate {
        rate if rate > 0.0 => {
            units::with_separators(&format!("at most {rate} operations a second"))
        }
        _ => "as fast as clients can".to_string(),
    };
    let is_loss = |seen: &Observation| matches!(seen, Observation::PowerLoss { .. });
    let disk_model = match data.run.observations.iter().any(is_loss) {
        true => plan.disk_model().to_string(),
        false => "no disk of the harness lost power".into(),
    };
    let mut rows = vec![
        ("System", plan.target.system.clone()),
        ("Workload", plan.stimulus.workload.clone()),
        ("Nemesis", list(&plan.stimulus.nemesis)),
        (
            "Nodes",
            match plan.layout() {
                layout if layout.has_several() => layout.to_string(),
                _ => plan.stimulus.nodes.to_string(),
            },
        ),
    ];
    if plan.has_clients() {
        rows.extend([
            (
                "Concurrency",
                units::counted(plan.stimulus.concurrency as u64, "client"),
            ),
            ("Keys", units::count(plan.stimulus.keys as u64)),
            ("Replication", plan.target.replication.to_string()),
        ]);
    }
    rows.extend([
        ("Rate", rate),
        ("Time", units::duration(ns(plan.stimulus.time))),
        (
            "Interval of faults (mean)",
            units::duration(ns(plan.stimulus.interval)),
        ),
        ("Seed", plan.stimulus.seed.to_string()),
        ("Crash model", plan.crash_model().to_string()),
        ("Disk model", disk_model),
        ("Planted bugs", list(&plan.target.bugs)),
        ("Version", plan.origin.version.clone()),
        ("Exit code", data.run.verdict.exit_code().to_string()),
    ]);

    let mut table = Table::new("The plan", &["Setting", "Value"]);
    for (name, value) in rows {
        table.push(&[&name, &value]);
    }
    table.to_html()
}

fn environment(data: &Data<'_>) -> Html {
    if data.run.environment.is_empty() {
        return Html::default();
    }
    let mut table = Table::new("The machine and the run", &["Fact", "Value"]);
    for (name, value) in &data.run.environment {
        table.push(&[name, value]);
    }
    table.to_html()
}

fn stalls(data: &Data<'_>) -> Html {
    let mut stalls: Vec<(u64, u64)> = data.stalls().collect();
    if stalls.is_empty() {
        return html! { p { "The harness itself was never kept waiting by the machine (no stall was recorded)." } };
    }
    stalls.sort_by_key(|(from, to)| std::cmp::Reverse(to - from));
    let sum = stalls.iter().map(|(from, to)| to - from).sum();
    let mut table = Table::new(
        format!(
            "Stalls of the harness: {} in {}. The longest {}:",
            units::duration(sum),
            units::counted(stalls.len() as u64, "stall"),
            stalls.len().min(STALLS)
        ),
        &["#From", "#Length"],
    );
    for (from_ns, to_ns) in stalls.iter().take(STALLS) {
        table.push(&[&units::moment(*from_ns), &units::duration(to_ns - from_ns)]);
    }
    table.to_html()
}

fn files(data: &Data<'_>) -> Html {
    let mut files = vec![
        ("plan.json".to_string(), "the plan"),
        ("history.jsonl".to_string(), "every event, one a line"),
        (
            "injuries.jsonl".to_string(),
            "every fault, before and after",
        ),
        (
            "observations.jsonl".to_string(),
            "what the harness saw of nodes and of itself",
        ),
        ("verdict.json".to_string(), "what the checkers said"),
        ("plots".to_string(), "the still plots, each a picture"),
    ];
    let logs = data.run.logs.iter();
    files.extend(logs.map(|log| (log.name(), "what a program printed")));
    for node in &data.nodes {
        if data.run.judgement.is_some() {
            let path = format!("nodes/{node}.events.jsonl");
            files.push((path, "evidence of what a node did"));
        }
    }

    html! {
        h3 { "Raw files" }
        ul.files {
            @for (path, what) in files { li { a href=(path) { code { (path) } } " " (what) } }
        }
    }
}

/// Returns the section about the data that the page leaves out. `sentences` describe this data.
pub fn left_out(sentences: &[String]) -> Html {
    html! {
        section id="left-out" aria-labelledby="left-out-title" {
            h2 id="left-out-title" { "What was left out" }
            @if sentences.is_empty() {
                p { "Nothing: every operation, fault and observation is drawn or counted here." }
            } @else {
                ul { @for sentence in sentences { li { (sentence) } } }
            }
        }
    }
}
