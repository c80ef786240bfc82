//! Sentences about nodes: their answers, crashes, positions, digests and rollbacks.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{BOTH, Kind, PAGE, Run, Sentence, TERMINAL};
use crate::samples::raw::{Raw, list, number, position, text};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        pattern: r"after all faults had ended: (?:in [\w-]+, )?(?<nodes>[\w-]+(?:, [\w-]+)*) did not answer",
        places: BOTH,
        is_true: nodes_stayed_silent,
    },
    Kind {
        pattern: r"{node} answered for the last time at <at>",
        places: BOTH,
        is_true: answer_was_the_last,
    },
    Kind {
        pattern: r"{node} has not caught up with {leader}: it is at position #own# of #leaders#",
        places: BOTH,
        is_true: node_stayed_behind,
    },
    Kind {
        pattern: r"{node} crashed at <at>",
        places: TERMINAL,
        is_true: node_exited,
    },
    Kind {
        pattern: r"{node} claimed to lead in term #term# from <from>",
        places: BOTH,
        is_true: node_claimed_to_lead,
    },
    Kind {
        pattern: r"different states at one applied index at <at> on {node}(?:; no suspect: from <from>)?",
        places: TERMINAL,
        is_true: digest_was_wrong,
    },
    Kind {
        pattern: r"#count# (?:log )?entr(?:y was|ies were) rolled back(?:[,.]|$)",
        places: BOTH,
        is_true: entries_were_rolled_back,
    },
    Kind {
        pattern: r"no entry was rolled back",
        places: PAGE,
        is_true: nothing_was_rolled_back,
    },
    Kind {
        pattern: r"No log entry was rolled back",
        places: PAGE,
        is_true: nothing_was_rolled_back,
    },
];

/// Returns the times at which a node answered a probe or served a client.
fn answers_ns(raw: &Raw, node: &str) -> Vec<u64> {
    let mut served = Vec::from_iter(&raw.operations);
    served.retain(|operation| operation.is_served() && operation.node() == node);

    let probed_ns = raw.statuses(node).into_iter().map(|(at_ns, _)| at_ns);
    Vec::from_iter(probed_ns.chain(served.iter().map(|operation| operation.end_ns)))
}

/// A node may fall silent during the wait, so only the last probe and the final reads count.
fn nodes_stayed_silent(run: &Run, sentence: &Sentence<'_>) -> bool {
    sentence.nodes("nodes").iter().all(|node| {
        let last_probe = run
            .raw
            .observed("status")
            .rfind(|probe| probe["node"] == *node);
        let mut final_reads = run.raw.operations.iter().filter(|read| read.is_final());

        last_probe.is_none_or(|probe| probe["status"].is_null())
            && !final_reads.any(|read| read.is_served() && read.node() == node)
    })
}

fn answer_was_the_last(run: &Run, sentence: &Sentence<'_>) -> bool {
    let last_ns = answers_ns(&run.raw, &sentence.node("node"))
        .into_iter()
        .max();
    last_ns.is_some_and(|last_ns| sentence.time("at").is(last_ns))
}

fn node_stayed_behind(run: &Run, sentence: &Sentence<'_>) -> bool {
    let own = run.raw.statuses(&sentence.node("node"));
    let leaders = run.raw.statuses(&sentence.node("leader"));
    let goal = sentence.count("leaders") as u64;

    own.last()
        .is_some_and(|(_, status)| position(status) == sentence.count("own") as u64)
        && leaders
            .iter()
            .any(|(_, status)| status["role"] == "leader" && position(status) >= goal)
}

fn node_exited(run: &Run, sentence: &Sentence<'_>) -> bool {
    let node = sentence.node("node");

    run.raw.observed("process").any(|change| {
        change["node"] == node
            && change["event"] == "exited"
            && sentence.time("at").is(number(&change["time_ns"]))
    })
}

fn node_claimed_to_lead(run: &Run, sentence: &Sentence<'_>) -> bool {
    let node = sentence.node("node");

    // A claim is a status, or a line of the node's log.
    run.raw.observations.iter().any(|seen| {
        let claim = seen.get("status").unwrap_or(seen);
        seen["node"] == node
            && claim["role"] == "leader"
            && claim["term"] == sentence.count("term")
            && sentence.time("from").is(number(&seen["time_ns"]))
    })
}

/// Returns a node's digests, each with its time and with the number of other nodes that agree and that differ.
pub(super) fn digests(raw: &Raw, node: &str) -> Vec<Digest> {
    let mut digests = Vec::new();
    for (time_ns, status) in raw.statuses(node) {
        let own = &status["replica"]["digest"];
        let mut digest = Digest {
            time_ns,
            agreeing: BTreeSet::new(),
            differing: BTreeSet::new(),
        };

        for probe in raw.observed("status") {
            let other = &probe["status"]["replica"]["digest"];
            if own.is_null() || other.is_null() || probe["status"]["applied"] != status["applied"] {
                continue;
            }
            let name = text(&probe["node"]).to_owned();
            if other != own {
                digest.differing.insert(name);
            } else if name != node {
                digest.agreeing.insert(name);
            }
        }
        digests.push(digest);
    }
    digests
}

/// One digest of a node, and the nodes that reported a digest for the same applied index.
pub(super) struct Digest {
    pub(super) time_ns: u64,
    pub(super) agreeing: BTreeSet<String>,
    pub(super) differing: BTreeSet<String>,
}

/// The named node must not be one of a majority, and the search for a suspect must go back to its last right digest.
fn digest_was_wrong(run: &Run, sentence: &Sentence<'_>) -> bool {
    let digests = digests(&run.raw, &sentence.node("node"));
    let mut alone = digests.iter().filter(|digest| digest.agreeing.is_empty());
    let is_wrong = alone.any(|digest| !digest.differing.is_empty());

    let at_ns = sentence.time("at").latest_ns();
    let last_right = digests
        .iter()
        .rfind(|digest| digest.time_ns <= at_ns && !digest.agreeing.is_empty());
    let right_ns = last_right.map_or(0, |digest| digest.time_ns);

    is_wrong && (!sentence.has("from") || sentence.time("from").earliest_ns() <= right_ns)
}

/// Returns each entry once for each time that a node has dropped it.
pub(super) fn dropped_entries(raw: &Raw) -> Vec<&str> {
    let entries = raw
        .observed("rolled-back")
        .flat_map(|seen| list(&seen["entries"]));
    Vec::from_iter(entries.map(text))
}

fn entries_were_rolled_back(run: &Run, sentence: &Sentence<'_>) -> bool {
    BTreeSet::from_iter(dropped_entries(&run.raw)).len() == sentence.count("count")
}

fn nothing_was_rolled_back(run: &Run, _: &Sentence<'_>) -> bool {
    dropped_entries(&run.raw).is_empty() && !has_falling_position(&run.raw)
}

/// Returns true if the log of a node got shorter without a restart.
pub(super) fn has_falling_position(raw: &Raw) -> bool {
    let nodes = BTreeSet::from_iter(raw.observed("status").map(|probe| text(&probe["node"])));

    nodes.into_iter().any(|node| {
        let starts = Vec::from_iter(raw.observed("process").filter(|seen| seen["node"] == node));
        raw.statuses(node).array_windows().any(|[before, after]| {
            number(&after.1["last"]) < number(&before.1["last"])
                && !starts
                    .iter()
                    .any(|start| is_between(start, before.0, after.0))
        })
    })
}

fn is_between(observation: &Value, from_ns: u64, to_ns: u64) -> bool {
    (from_ns..=to_ns).contains(&number(&observation["time_ns"]))
}
