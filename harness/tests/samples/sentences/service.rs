//! Sentences about the service that clients got: the share of served operations, and outages.

use std::ops::Range;

use super::{BOTH, Kind, PAGE, Run, Sentence, TERMINAL};
use crate::samples::raw::{Operation, Raw, number};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        pattern: r"(?<percent>[\d.]+) % of #all# operations were served",
        places: TERMINAL,
        is_true: share_was_served,
    },
    Kind {
        pattern: r"the longest outage was <length>, from <from>",
        places: TERMINAL,
        is_true: outage_is_the_longest,
    },
    Kind {
        pattern: r"^Longest outage <length> nobody was served\sfrom <from>",
        places: PAGE,
        is_true: outage_is_the_longest,
    },
    Kind {
        pattern: r"^Longest outage < <limit> nobody waited longer",
        places: PAGE,
        is_true: nobody_waited_longer,
    },
    Kind {
        pattern: r"it served no request from <from> to <to>",
        places: BOTH,
        is_true: nobody_was_served,
    },
];

/// Returns the operations of the clients, without the calls of commands and all that follows the load.
fn load(raw: &Raw) -> Vec<&Operation> {
    let mut events = raw.history.iter();
    let end = events.position(|event| event["f"] == "end-of-load");

    let mut load = Vec::from_iter(&raw.operations);
    load.retain(|operation| end.is_none_or(|end| operation.events[0] < end));
    load.retain(|operation| {
        !operation.is_final() && operation.invocation["value"]["call"].is_null()
    });
    load
}

fn share_was_served(run: &Run, sentence: &Sentence<'_>) -> bool {
    let load = load(&run.raw);
    let served = load
        .iter()
        .filter(|operation| operation.is_served())
        .count();
    let percent = format!("{:.2}", 100.0 * served as f64 / load.len() as f64);

    sentence.count("all") == load.len() && sentence.text("percent") == percent
}

/// A time in which clients waited, and none was served.
pub(super) struct Outage {
    from_ns: u64,
    /// Without the time in which Ordeal got no CPU, or had stopped the clients.
    pub(super) length_ns: u64,
}

pub(super) fn longest_outage(raw: &Raw) -> Option<Outage> {
    let load = load(raw);
    let served = load.iter().filter(|operation| operation.is_served());

    let mut edges_ns = vec![0];
    edges_ns.extend(served.map(|operation| operation.end_ns));
    edges_ns.extend(load.iter().map(|operation| operation.end_ns).max());
    edges_ns.sort_unstable();

    let mut pauses_ns = Vec::new();
    for pause in raw.observed("stall").chain(raw.observed("quiet")) {
        let end_ns = number(&pause["time_ns"]);
        pauses_ns.push(end_ns.saturating_sub(number(&pause["duration_ns"]))..end_ns);
    }
    pauses_ns.sort_by_key(|pause| pause.start);

    let mut outages = Vec::new();
    for &[last_ns, next_ns] in edges_ns.array_windows() {
        let Some(waiting) = load.iter().find(|operation| operation.end_ns > last_ns) else {
            continue;
        };
        let from_ns = waiting.start_ns.clamp(last_ns, next_ns);
        outages.push(Outage {
            from_ns,
            length_ns: length_without(from_ns..next_ns, &pauses_ns),
        });
    }
    outages.into_iter().max_by_key(|outage| outage.length_ns)
}

/// The pauses are in the order of their starts, and may overlap.
fn length_without(mut time_ns: Range<u64>, pauses_ns: &[Range<u64>]) -> u64 {
    let mut length_ns = 0;
    for pause in pauses_ns {
        length_ns += pause.start.min(time_ns.end).saturating_sub(time_ns.start);
        time_ns.start = time_ns.start.max(pause.end);
    }
    length_ns + time_ns.end.saturating_sub(time_ns.start)
}

fn outage_is_the_longest(run: &Run, sentence: &Sentence<'_>) -> bool {
    longest_outage(&run.raw).is_some_and(|longest| {
        sentence.time("length").is(longest.length_ns) && sentence.time("from").is(longest.from_ns)
    })
}

fn nobody_waited_longer(run: &Run, sentence: &Sentence<'_>) -> bool {
    let limit_ns = sentence.time("limit").latest_ns();
    longest_outage(&run.raw).is_none_or(|longest| longest.length_ns <= limit_ns)
}

fn nobody_was_served(run: &Run, sentence: &Sentence<'_>) -> bool {
    let time_ns = sentence.time("from").latest_ns()..sentence.time("to").earliest_ns();
    let mut ended = load(&run.raw);
    ended.retain(|operation| time_ns.contains(&operation.end_ns));

    !ended.is_empty() && !ended.iter().any(|operation| operation.is_served())
}
