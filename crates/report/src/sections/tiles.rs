//! Tiles with the main figures of a run.

use maud::{Html, html};

use crate::data::Data;
use crate::units;
use records::run::injection::FaultCounts;
use verdict::metrics::operations::Latencies;

/// Returns the tiles that apply to the run. Each has a title, a figure and a short explanation.
pub fn tiles(data: &Data<'_>) -> Html {
    let counts = data.counts;
    let latency =
        |of: fn(Latencies) -> u64| (data.latencies.map(of)).map_or("–".into(), units::duration);
    let faults = FaultCounts::of(&data.run.injections);
    let longest = data.outages.longest();
    let mut tiles = vec![
        (
            "Operations served",
            units::percent(counts.served(), counts.total()),
            format!(
                "{} failed\n{} unknown",
                units::count(counts.fail),
                units::count(counts.info)
            ),
        ),
        (
            "Throughput",
            units::rate(counts.served(), data.samples.length_ns()),
            format!(
                "{} served\nin {}",
                units::count(counts.served()),
                units::duration(data.samples.length_ns())
            ),
        ),
        (
            "Latency, median",
            latency(|latencies| latencies.p50),
            format!(
                "p99 {}\nworst {}",
                latency(|latencies| latencies.p99),
                latency(|latencies| latencies.slowest)
            ),
        ),
    ];
    // A load in a container records no operations.
    if !data.run.plan.has_clients() && data.run.plan.stimulus.commands.is_none() {
        tiles.clear();
    }

    // A command may succeed although nobody served it. And between the steps of a sequence, nobody asks for service.
    if data.run.plan.has_clients()
        && (longest.is_some() || !data.run.plan.stimulus.plays_sequences())
    {
        tiles.push((
            "Longest outage",
            match longest {
                Some(outage) => units::duration(outage.length_ns()),
                None if data.counts.total() == 0 => "–".into(),
                None => format!("< {}", units::round(data.outages.shortest_ns)),
            },
            longest.map_or("nobody waited longer".into(), |outage| {
                format!("nobody was served\nfrom {}", units::moment(outage.from_ns))
            }),
        ));
    }
    tiles.push((
        "Faults that acted",
        format!(
            "{} of {}",
            units::count(faults.with_effect),
            units::count(faults.injected)
        ),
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
                "{elections}\nhighest term {}",
                units::count(leaders.highest_term)
            )
        } else {
            "times that another node began to lead".into()
        };
        tiles.push(("Leader changes", units::count(leaders.changes()), more));
    }

    html! {
        ul.tiles {
            @for (name, value, more) in tiles {
                li { span { (name) } b { (value) } small { (more) } }
            }
        }
    }
}
