//! Tiles with the main figures of a run.

use crate::metrics::operations::Latencies;
use crate::report::data::Data;
use crate::report::html::{Html, text};
use crate::report::units;

/// Returns the tiles that apply to the run. Each has a title, a figure and a short explanation.
pub fn tiles(data: &Data<'_>) -> Html {
    let counts = data.counts;
    let share = |part| units::percent(part, counts.total());
    let latency =
        |of: fn(Latencies) -> u64| (data.latencies.map(of)).map_or("–".into(), units::duration);
    let inflicted = data.run.injections.len() as u64;
    let effective = data
        .run
        .injections
        .iter()
        .filter(|injection| injection.effect.is_some());
    let effective = effective.count() as u64;
    let mismatches = match counts.mismatches {
        0 => String::new(),
        mismatches => format!(", {} with a mismatch", units::count(mismatches)),
    };
    let operations = data.run.history.operations().len() as u64;
    let final_reads = match operations.saturating_sub(data.counts.total()) {
        0 => String::new(),
        reads => format!("; without the {} final reads", units::count(reads)),
    };
    let longest = data.outages.longest();
    let mut tiles = vec![
        (
            "Operations ok",
            units::count(counts.ok),
            format!(
                "{} fail ({}), {} info ({}){mismatches}{final_reads}",
                units::count(counts.fail),
                share(counts.fail),
                units::count(counts.info),
                share(counts.info),
            ),
        ),
        (
            "Throughput",
            units::rate(counts.served(), data.samples.length_ns()),
            format!(
                "operations that got an answer, over {}",
                units::duration(data.samples.length_ns())
            ),
        ),
        (
            "Latency, median",
            latency(|latencies| latencies.p50),
            format!(
                "p99 {}, worst {}",
                latency(|latencies| latencies.p99),
                latency(|latencies| latencies.slowest)
            ),
        ),
    ];
    // A load in a container records no operations.
    if !data.run.plan.has_clients() && data.run.plan.stimulus.commands.is_none() {
        tiles.clear();
    }

    // A command may succeed although nobody served it.
    if data.run.plan.has_clients() {
        tiles.push((
            "Longest outage",
            match longest {
                Some(outage) => units::duration(outage.length_ns()),
                None if data.counts.total() == 0 => "–".into(),
                None => format!("< {}", units::round(data.outages.shortest_ns)),
            },
            longest.map_or("nobody waited longer".into(), |outage| {
                format!("nobody was served from {}", units::moment(outage.from_ns))
            }),
        ));
    }
    tiles.push((
        "Faults that acted",
        format!("{} of {}", units::count(effective), units::count(inflicted)),
        match data.faults().join(", ") {
            none if none.is_empty() => "none were asked for".into(),
            kinds => kinds,
        },
    ));
    if data.has_leaders() {
        let leaders = &data.leaders_in_time;
        let more = if data.has_terms() {
            let elections = units::counted(leaders.elections(), "election");
            format!(
                "{elections}, highest term {}",
                units::count(leaders.highest_term)
            )
        } else {
            "times that another node began to lead".into()
        };
        tiles.push(("Leader changes", units::count(leaders.changes()), more));
    }

    let mut out = String::from("<ul class=\"tiles\">\n");
    for (name, value, more) in tiles {
        out.push_str(&format!(
            "<li><span>{}</span><b>{}</b><small>{}</small></li>\n",
            text(name),
            text(value),
            text(more)
        ));
    }
    out.push_str("</ul>\n");
    Html::raw(out)
}
