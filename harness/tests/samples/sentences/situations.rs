//! Situations in which a verdict has said something false. A run that is recorded again must still have its situation.

use std::collections::BTreeSet;

use super::{Run, faults, nodes, service};
use crate::samples::raw::{SECOND_NS, number};

pub(super) struct Situation {
    /// A clause that can follow "in no run".
    pub(super) what: &'static str,
    pub(super) is_in: fn(&Run) -> bool,
}

pub(super) const ALL: &[Situation] = &[
    Situation {
        what: "does a read return the write before a lost write",
        is_in: has_older_write_in_place_of_lost_write,
    },
    Situation {
        what: "do two nodes roll back the same entry",
        is_in: has_entry_that_two_nodes_dropped,
    },
    Situation {
        what: "does a log get shorter although the database logs no rollbacks",
        is_in: has_unlogged_rollback,
    },
    Situation {
        what: "does one node disagree with two other nodes after a restart",
        is_in: has_wrong_digest_after_restart,
    },
    Situation {
        what: "does a sequence leave no quorum for 10 s, after which a node serves the final reads",
        is_in: has_long_outage_after_sequence,
    },
    Situation {
        what: "does a step of a sequence begin after the failure",
        is_in: has_step_after_failure,
    },
];

fn has_older_write_in_place_of_lost_write(run: &Run) -> bool {
    let mut rows = run.terminal.lines().map(str::trim_start);
    let wrong_reply = rows.find(|row| row.starts_with("! "));
    let Some((_, found)) = wrong_reply.and_then(|row| row.split_once("read → ")) else {
        return false;
    };

    run.page.contains("Invalid: a write that")
        && run.terminal.contains(&format!(" {found}: acknowledged"))
}

fn has_entry_that_two_nodes_dropped(run: &Run) -> bool {
    let dropped = nodes::dropped_entries(&run.raw);
    run.terminal.starts_with("VALID") && BTreeSet::from_iter(&dropped).len() < dropped.len()
}

fn has_unlogged_rollback(run: &Run) -> bool {
    run.raw.observed("transition").next().is_none()
        && run.page.contains("the highest term was")
        && nodes::has_falling_position(&run.raw)
}

fn has_wrong_digest_after_restart(run: &Run) -> bool {
    if !run.terminal.contains("XX status") {
        return false;
    }

    let mut kills = run
        .raw
        .observed("process")
        .filter(|change| change["event"] == "killed");
    kills.any(|kill| {
        let digests = nodes::digests(&run.raw, kill["node"].as_str().expect("a node"));
        let first_wrong = digests.iter().find(|digest| digest.differing.len() > 1);
        first_wrong.is_some_and(|digest| digest.time_ns > number(&kill["time_ns"]))
    })
}

fn has_long_outage_after_sequence(run: &Run) -> bool {
    let mut operations = run.raw.operations.iter();

    !run.raw.steps().is_empty()
        && run.terminal.contains("XX recovery")
        && service::longest_outage(&run.raw).is_some_and(|outage| outage.length_ns > 10 * SECOND_NS)
        && operations.any(|read| read.is_final() && read.is_served())
}

fn has_step_after_failure(run: &Run) -> bool {
    let mut steps = run.raw.steps().into_iter();

    run.terminal.contains("these steps led to the failure")
        && steps.any(|step| {
            !step["position"].is_null() && number(&step["time_ns"]) > faults::failed_by_ns(run)
        })
}
