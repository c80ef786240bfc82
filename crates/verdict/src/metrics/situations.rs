//! Counts the situations that a run has reached, from its faults, its observations and its history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use checker::{History, Operation};
use workloads::mix;

use crate::metrics::blocks::{self, Block};
use crate::metrics::fault_windows::{self, Window};
use crate::metrics::leaders::{Leaders, Role};
use crate::metrics::operations::{self, Answer, KEEP_ALIVE, Sample, Samples};
use records::faults;
use records::plan::Plan;
use records::result::situations::Situations;
use records::run::injection::Injection;
use records::run::observation::{Harm, Observation};
use records::run::{calls, steps};

/// Most time between an operation and an event that the operation comes right before or right after.
const NEAR_NS: u64 = 1_000_000_000;
/// Number of the first operations of a fault among which the parts of a mix are sought. A heavy load has millions.
const MOST_OPERATIONS: usize = 1_000;
/// Shape of an action that is a repair, and no task.
const PROVOKED: &str = "provoked";

/// Counts the situations of a run whose database had `old_keys`.
pub fn of(
    plan: &Plan,
    history: &History,
    injections: &[Injection],
    observations: &[Observation],
    old_keys: u32,
) -> Situations {
    let samples = Samples::new(history);
    let mut in_force = steps::in_force(injections, observations);
    in_force.retain(|fault| fault.was_drawn() && fault.effect.is_some());

    let pause = Harm::Pause.to_string();
    let pauses = in_force.iter().filter(|fault| fault.fault == pause);
    let pauses = Vec::from_iter(pauses.cloned());
    let mut cuts = blocks::recorded(observations, u64::MAX);
    cuts.retain(|block| block.receiver.is_some());
    let course = Course {
        history,
        leaders: Leaders::seen(observations, u64::MAX).among(&plan.layout().led()),
        pauses: Window::all(&pauses, u64::MAX),
        cuts,
        samples,
    };

    let mut situations = Situations {
        faults: in_force.iter().map(|fault| fault.fault.clone()).collect(),
        pairs: course.pairs(injections, &plan.stimulus.workload),
        leader_pauses_with_lease: course.leader_pauses_with_lease(),
        ..Situations::default()
    };
    if plan.stimulus.load.open_watches {
        situations.catch_ups_with_watch = course.catch_ups_with_watch();
    }

    if injections.iter().all(is_action) {
        situations.commits_without_faults = course.commits(0, u64::MAX).count() as u64;
    }

    for action in in_force
        .iter()
        .filter(|fault| is_action(fault) && fault.shape != PROVOKED)
    {
        let runs = situations.tasks.entry(action.fault.clone()).or_default();
        *runs.entry(old_keys).or_default() += 1;
    }
    situations
}

/// Each name that is not in the table of faults is that of an operator's action.
fn is_action(fault: &Injection) -> bool {
    faults::find(&fault.fault).is_none()
}

/// The timeline of a run's operations, leaders and faults.
struct Course<'a> {
    history: &'a History,
    samples: Samples<'a>,
    leaders: Leaders,
    pauses: Vec<Window<'a>>,
    cuts: Vec<Block<'a>>,
}

impl Course<'_> {
    fn pairs(&self, injections: &[Injection], workload: &str) -> BTreeSet<(String, String)> {
        let mut pairs = BTreeSet::new();
        for window in Window::all(injections, u64::MAX) {
            let injection = window.injection;
            if !injection.was_drawn() || injection.effect.is_none() {
                continue;
            }

            let facts = faults::of(&injection.fault);
            let name = if facts.is_scenario && !facts.directs_clients {
                format!("{}:{}", injection.fault, injection.shape)
            } else {
                injection.fault.clone()
            };

            let until_ns = window.to_ns.saturating_add(NEAR_NS);
            let operations = self.samples.with_operations(window.from_ns, until_ns);
            let workloads: BTreeSet<&str> = operations
                .take(MOST_OPERATIONS)
                .filter_map(|(_, operation)| self.workload_of(operation, workload))
                .collect();
            pairs.extend(workloads.into_iter().map(|met| (name.clone(), met.into())));
        }
        pairs
    }

    fn workload_of<'w>(&self, operation: &Operation, workload: &'w str) -> Option<&'w str> {
        if workload == mix::NAME {
            mix::part_name(self.history, operation)
        } else {
            Some(workload)
        }
    }

    fn leader_pauses_with_lease(&self) -> u64 {
        let mut count = 0;
        for pause in &self.pauses {
            let at_ns = pause.from_ns;
            let Some(leader) = self.leader_at(at_ns) else {
                continue;
            };

            let mut cuts = self.cuts.iter().filter(|cut| cut.time_ns.contains(&at_ns));
            let is_cut = cuts.any(|cut| cut.node == leader || cut.receiver == Some(leader));
            let mut renewals = self.answered(KEEP_ALIVE, at_ns.saturating_sub(NEAR_NS), at_ns);
            count += u64::from(
                pause.injection.targets == [leader] && !is_cut && renewals.next().is_some(),
            );
        }
        count
    }

    fn catch_ups_with_watch(&self) -> u64 {
        let mut count = 0;
        for (node, absences) in self.absences() {
            for absence in fault_windows::joined(absences) {
                let to_ns = absence.end;
                let mut commits = self.commits(absence.start, to_ns);
                let has_missed = commits.any(|commit| commit.end_ns < to_ns);

                let mut watches = self.answered(
                    "watch",
                    to_ns.saturating_sub(NEAR_NS),
                    to_ns.saturating_add(NEAR_NS),
                );
                let is_watched =
                    watches.any(|watch| self.samples.nodes.all[watch.node as usize] == node);
                count += u64::from(has_missed && is_watched);
            }
        }
        count
    }

    /// Returns the periods in which each node was down or paused, or heard nothing from the leader.
    fn absences(&self) -> BTreeMap<&str, Vec<Range<u64>>> {
        let mut all: BTreeMap<&str, Vec<Range<u64>>> = BTreeMap::new();

        for reign in &self.leaders.reigns {
            if reign.role == Role::Down {
                all.entry(&reign.node)
                    .or_default()
                    .push(reign.from_ns..reign.to_ns);
            }
        }
        for pause in &self.pauses {
            for node in &pause.injection.targets {
                all.entry(node)
                    .or_default()
                    .push(pause.from_ns..pause.to_ns);
            }
        }
        for cut in &self.cuts {
            if let Some(node) = cut.receiver
                && self.leader_at(cut.time_ns.end) == Some(cut.node)
            {
                all.entry(node).or_default().push(cut.time_ns.clone());
            }
        }
        all
    }

    /// Returns the newest leader. A replaced leader may still believe that it leads.
    fn leader_at(&self, at_ns: u64) -> Option<&str> {
        let mut reigns = self.leaders.reigns.iter();
        let reign = reigns.rfind(|reign| {
            reign.role == Role::Leader && (reign.from_ns..reign.to_ns).contains(&at_ns)
        })?;
        Some(&reign.node)
    }

    /// Returns the successful operations with this verb that began in a period.
    fn answered(&self, verb: &str, from_ns: u64, to_ns: u64) -> impl Iterator<Item = Sample> {
        let samples = self.samples.invoked_in(from_ns, to_ns);
        samples.filter(move |sample| {
            sample.answer == Answer::Ok && self.samples.verbs.all[sample.verb as usize] == verb
        })
    }

    /// Returns the successful writing operations that began in a period.
    fn commits(&self, from_ns: u64, to_ns: u64) -> impl Iterator<Item = Sample> {
        let all = self.samples.with_operations(from_ns, to_ns);
        all.filter_map(|(sample, operation)| {
            let verb = self.history.verb(operation).as_str();
            let writes = !operations::is_renewal(verb)
                && !calls::is_call(verb)
                && !operations::only_reads(verb, || self.history.argument(operation).to_value());
            (sample.answer == Answer::Ok && writes).then_some(sample)
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixture::sequence::Script;

    fn count(script: &Script, injections: &[Injection]) -> Situations {
        let (history, observations) = script.records();
        let mut plan = Plan::default();
        plan.stimulus.nodes = 3;
        plan.stimulus.workload = "lease".into();
        plan.stimulus.load.open_watches = true;
        of(&plan, &history, injections, &observations, 0)
    }

    fn pause_now(script: &Script, node: &str) -> Injection {
        Injection {
            fault: faults::PAUSE.name.into(),
            targets: vec![node.into()],
            injected_ns: Some([script.now_ns(); 2]),
            healed_ns: Some([script.now_ns() + 1; 2]),
            effect: Some("it stopped".into()),
            ..Injection::default()
        }
    }

    #[test]
    fn a_pause_counts_only_at_a_connected_leader_right_after_a_renewal() {
        let mut script = Script::new(3);
        let mut pauses = vec![pause_now(&script, "n1")];
        script.operation(2, KEEP_ALIVE, json!("a"));
        pauses.extend(["n1", "n2"].map(|node| pause_now(&script, node)));
        script.cut(&[1], true);
        pauses.push(pause_now(&script, "n1"));

        let situations = count(&script, &pauses);
        assert_eq!(situations.leader_pauses_with_lease, 1);
        assert_eq!(situations.pairs, [("pause".into(), "lease".into())].into());
    }

    #[test]
    fn a_catch_up_needs_a_missed_write_and_a_watch_at_the_returning_node() {
        for (verb, watched, expected) in [("write", 2, 1), ("write", 3, 0), ("read", 2, 0)] {
            let mut script = Script::new(3);
            script.cut(&[2], true).operation(1, verb, json!(1));
            script
                .cut(&[2], false)
                .operation(watched, "watch", json!(2));

            let situations = count(&script, &[]);
            assert_eq!(
                situations.catch_ups_with_watch, expected,
                "{verb} {watched}"
            );
            assert_eq!(
                situations.commits_without_faults,
                u64::from(verb == "write")
            );
        }
    }
}
