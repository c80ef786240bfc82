//! The last answers of the nodes that were silent when the wait for a recovery ended.
//!
//! Such a node may still come back, or serve clients although its probe fails. No sentence may then call it silent.

use std::collections::BTreeMap;

use checker::History;
use checker::availability::is_answer;

use crate::failures::Records;
use records::run::cause::Unrecovered;
use records::run::observation::{self, Observation};

/// The last answer of each such node, to a probe or to a client.
#[derive(Default)]
pub(crate) struct LastAnswers {
    /// The nodes that stayed silent, with the time of their last answer, if they ever gave one.
    silent: BTreeMap<String, Option<u64>>,
    /// The nodes that answered at the end of the run, with the time of that answer.
    late: BTreeMap<String, u64>,
}

impl LastAnswers {
    pub(crate) fn of(run: Records<'_>, history: &History) -> LastAnswers {
        let mut answers = LastAnswers::default();
        let Some(ending) = run.ending else {
            return answers;
        };

        // A node that has answered between the time limit and the diagnosis is only in an obstacle.
        let obstacles = ending.obstacles.iter();
        let named = obstacles.filter(|obstacle| obstacle.state == Unrecovered::Silent);
        for node in ending
            .silent
            .iter()
            .chain(named.flat_map(|obstacle| &obstacle.node))
        {
            let (probed_ns, answers_last_probe) = last_status(node, run.observations);
            let served = last_served(node, history);
            let serves_final_read = served.is_some_and(|event| history.columns().is_final(event));
            let last_ns = probed_ns.max(served.map(|event| history.columns().time_ns(event)));

            let is_late = serves_final_read
                || answers_last_probe && probed_ns > Some(ending.main_phase_ended_ns);
            match last_ns {
                Some(last_ns) if is_late => drop(answers.late.insert(node.clone(), last_ns)),
                _ => drop(answers.silent.insert(node.clone(), last_ns)),
            }
        }
        answers
    }

    pub(crate) fn stayed_silent(&self, node: &str) -> bool {
        self.silent.contains_key(node)
    }

    /// Returns the time of the last answer of a node that stayed silent.
    pub(crate) fn last_ns(&self, node: &str) -> Option<u64> {
        *self.silent.get(node)?
    }

    /// Names the nodes that answered after all. `None` if no node did.
    pub(crate) fn late_in_words(&self) -> Option<String> {
        let late = self.late.iter();
        let clauses = Vec::from_iter(
            late.map(|(node, at_ns)| format!("{node} at {:.3} s", *at_ns as f64 / 1e9)),
        );
        (!clauses.is_empty()).then(|| format!("answers came later from {}", clauses.join(", ")))
    }
}

/// Returns the time of a node's last status, and whether the last probe of the run got that status.
fn last_status(name: &str, observations: &[Observation]) -> (Option<u64>, bool) {
    let mut is_last_probe = true;

    for (time_ns, node, status) in observation::probes(observations).rev() {
        if node == name {
            if status.is_some() {
                return (Some(time_ns), is_last_probe);
            }
            is_last_probe = false;
        }
    }
    (None, false)
}

/// Returns the event that completed the last operation which a node has served.
fn last_served(name: &str, history: &History) -> Option<usize> {
    let columns = history.columns();
    let of_node = history.operations().iter().filter(|operation| {
        let node = columns.node(columns.node_event(operation));
        node.is_some_and(|node| node == name)
    });

    let ends = of_node.filter_map(|operation| operation.complete());
    ends.filter(|event| is_answer(columns, *event)).max()
}
