//! Records the steps of a sequence or a scenario: what each did, to which nodes, for how long, and with which effect.

use std::collections::BTreeSet;
use std::mem::discriminant;

use records::run::observation::{Harm, Observation};
use records::run::steps::StepRecord;
use stdx::sync::lock;

use super::link_faults::Link;
use super::prelude::*;

/// The steps of one injected fault that are still in force.
#[derive(Default)]
pub struct OpenSteps {
    count: u32,
    /// Position of the sequence's current step.
    position: Option<usize>,
    /// True during a step that stands for all smaller steps within it.
    is_enclosed: bool,
    open: Vec<OpenStep>,
}

impl OpenSteps {
    /// Lets the latest step that has killed a node speak of a power loss. A step ends all its nodes in the same way.
    fn note_power_loss(&mut self, node: NodeId) {
        let mut latest_first = self.open.iter_mut().rev();
        if let Some(step) =
            latest_first.find(|step| step.killed.contains(&node) && step.held.contains(&node))
        {
            step.record.description = format!("{} lost power", list(&step.held));
            step.record.effect = Some(format!("cut the power of {}", list(&step.killed)));
        }
    }
}

struct OpenStep {
    record: StepRecord,
    /// The nodes that the step still keeps down, paused or stalled.
    held: Vec<NodeId>,
    /// The nodes that were running until the step killed them.
    killed: Vec<NodeId>,
    /// The links that the step disturbs, with their counters at its start.
    links: Option<(Vec<Link>, Counters)>,
}

/// Identifies a step that has begun.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct StepNumber(Option<u32>);

/// The recorder of one injected fault's steps. It records nothing for a plain fault, whose own record says it all.
#[derive(Clone, Copy)]
pub(super) struct StepLog<'a> {
    cluster: &'a Cluster,
    fault: &'a Active,
}

impl<'a> StepLog<'a> {
    pub(super) fn new(cluster: &'a Cluster, fault: &'a Active) -> StepLog<'a> {
        StepLog { cluster, fault }
    }

    /// Assigns the following records to this step of a sequence.
    pub(super) fn set_position(self, position: Option<usize>) {
        lock(&self.fault.steps).position = position;
    }

    /// Records a step before it acts. The step stays in force until it is ended or released, or until the heal.
    pub(super) fn begin(
        self,
        acts_as: Option<&str>,
        nodes: &[NodeId],
        description: String,
    ) -> StepNumber {
        let mut steps = lock(&self.fault.steps);
        if steps.is_enclosed || !facts::of(&self.fault.name).is_scenario {
            return StepNumber(None);
        }

        steps.count += 1;
        let record = StepRecord {
            time_ns: self.cluster.now_ns(),
            fault: self.fault.id,
            number: steps.count,
            position: steps.position,
            acts_as: acts_as.map(String::from),
            changes_members: acts_as.is_some_and(super::sequence::takes_votes),
            nodes: nodes.iter().map(ToString::to_string).collect(),
            description,
            ..StepRecord::default()
        };
        self.cluster.observe(&Observation::Step(record.clone()));

        steps.open.push(OpenStep {
            record,
            held: nodes.into(),
            killed: Vec::new(),
            links: None,
        });
        StepNumber(Some(steps.count))
    }

    /// Records a harm to nodes, such as a kill. `state` follows "n2 was". The step ends when all nodes are released.
    pub(super) fn begin_harm(self, harm: Harm, nodes: &[NodeId], state: &str) -> StepNumber {
        if nodes.is_empty() {
            return StepNumber(None);
        }
        let description = format!("{} {} {state}", list(nodes), was(nodes));
        self.begin(Some(harm.word()), nodes, description)
    }

    /// Records the kill of nodes, of which some may be down already.
    pub(super) fn begin_kill(self, nodes: &[NodeId]) {
        let mut running = nodes.to_vec();
        running.retain(|node| self.cluster.processes().is_running(*node));

        if running.is_empty() {
            self.begin_harm(Harm::Kill, nodes, "kept down");
        } else {
            let step = self.begin_harm(Harm::Kill, nodes, "killed");
            self.note(step, Ok(format!("killed {}", list(&running))));
            self.change(step, |open| open.killed = running);
        }

        // These harms end with the process.
        self.release(Harm::Pause, nodes);
        self.release(Harm::DiskStall, nodes);
    }

    /// Corrects the words of a kill, if the node has lost power as well. Under a control that keeps unsynced writes, it has not.
    pub(super) fn note_power_loss(self, node: NodeId) {
        let harms = self.cluster.harms_of(self.fault.id);
        if harms.contains(&(node, Harm::PowerLoss)) {
            lock(&self.fault.steps).note_power_loss(node);
        }
    }

    /// Records a step that ends a harm to nodes. `state` follows "n2 was".
    pub(super) fn note_repair(self, nodes: &[NodeId], state: &str) {
        if !nodes.is_empty() {
            self.end(self.begin(
                None,
                nodes,
                format!("{} {} {state}", list(nodes), was(nodes)),
            ));
        }
    }

    /// Records a request for other members. Its outcome may stay unknown, so the step is in force until the heal.
    pub(super) fn begin_change_of_members(self, nodes: &[NodeId], description: String) {
        let step = self.begin(Some(facts::MEMBERSHIP.name), nodes, description);
        self.note(step, Ok("the change was requested".into()));
    }

    /// Begins a step that consists of many small ones, such as a link that flaps. Those get no records until the step ends.
    pub(super) fn begin_enclosing(
        self,
        acts_as: &str,
        nodes: &[NodeId],
        description: String,
    ) -> StepNumber {
        self.end_all();
        let step = self.begin(Some(acts_as), nodes, description);
        lock(&self.fault.steps).is_enclosed = true;
        step
    }

    /// Records the new rules of all links. They replace those of the step before.
    pub(super) fn set_links(self, rules: &[(Link, Rule)]) {
        let had_rules = self.end_where(|step| step.links.is_some());

        let disturbed = rules.iter().filter(|(_, rule)| *rule != Rule::Pass);
        let links = Vec::from_iter(disturbed.clone().map(|(link, _)| *link));
        let Some((_, rule)) = disturbed.clone().max_by_key(|(_, rule)| rule.cuts()) else {
            if had_rules || lock(&self.fault.steps).position.is_some() {
                self.end(self.begin(None, &[], "all links were restored".into()));
            }
            return;
        };

        let mut cuts = disturbed.filter(|(_, other)| other.cuts());
        let has_several_means = cuts.any(|(_, other)| discriminant(other) != discriminant(rule));
        let (acts_as, verb) = match rule {
            _ if has_several_means => (facts::PARTITION.name, "blocked"),
            Rule::Hold(_) => (facts::PARTITION.name, "held"),
            Rule::Reset => (facts::PARTITION.name, "reset"),
            _ if rule.cuts() => (facts::PARTITION.name, "cut"),
            _ => (self.fault.name.as_str(), "disturbed"),
        };
        let (nodes, place) = place_of(&links, rules);
        let step = self.begin(
            Some(acts_as),
            &nodes,
            format!("the links {place} were {verb}"),
        );

        let before = self.cluster.links().crossed(&links);
        self.change(step, |open| open.links = Some((links, before)));
    }

    /// Notes the effect or the error of a step.
    pub(super) fn note(self, step: StepNumber, outcome: Result<String, String>) {
        self.change(step, |open| match outcome {
            Ok(effect) => open.record.effect = Some(effect),
            Err(error) => open.record.error = Some(error),
        });
    }

    pub(super) fn end(self, step: StepNumber) {
        self.end_where(|open| Some(open.record.number) == step.0);
    }

    /// Notes the outcome of a step, and ends the step.
    pub(super) fn end_with(self, step: StepNumber, outcome: Result<String, String>) {
        self.note(step, outcome);
        self.end(step);
    }

    /// Notes that a harm no longer holds these nodes.
    pub(super) fn release(self, harm: Harm, nodes: &[NodeId]) {
        self.end_where(|step| {
            let is_of_harm = step.record.acts_as.as_deref() == Some(harm.word());
            if is_of_harm {
                step.held.retain(|node| !nodes.contains(node));
            }
            is_of_harm && step.held.is_empty()
        });
    }

    /// Ends all steps, because all that they did is undone.
    pub(super) fn end_all(self) {
        self.end_where(|_| true);
        lock(&self.fault.steps).is_enclosed = false;
    }

    fn change(self, step: StepNumber, change: impl FnOnce(&mut OpenStep)) {
        let mut steps = lock(&self.fault.steps);
        let mut all = steps.open.iter_mut();
        if let Some(open) = all.find(|open| Some(open.record.number) == step.0) {
            change(open);
        }
    }

    /// Writes the complete records of the chosen steps. Returns true if there were any.
    fn end_where(self, is_over: impl FnMut(&mut OpenStep) -> bool) -> bool {
        let ended = Vec::from_iter(lock(&self.fault.steps).open.extract_if(.., is_over));
        let has_ended = !ended.is_empty();

        for OpenStep {
            mut record, links, ..
        } in ended
        {
            if let Some((links, before)) = links {
                let counted = self.cluster.links().crossed(&links) - before;
                let clauses = super::stage::describe_traffic(&counted);
                record.effect = (!clauses.is_empty()).then(|| clauses.join(", "));
            }
            if record.acts_as.is_some() && record.effect.is_some() {
                self.fault.provoked();
            }
            record.until_ns = Some(self.cluster.now_ns());
            self.cluster.observe(&Observation::Step(record));
        }
        has_ended
    }
}

/// Returns the nodes that some links concern, and words for those links, such as `between n2 and the other nodes`.
fn place_of(links: &[Link], all: &[(Link, Rule)]) -> (Vec<NodeId>, String) {
    let links = BTreeSet::from_iter(links.iter().copied());
    let nodes = BTreeSet::from_iter(all.iter().flat_map(|((from, to), _)| [*from, *to]));

    // The smallest group that is still connected in itself is the side that a reader calls cut off.
    let side_of = |node: &NodeId| {
        let is_connected =
            |other: &NodeId| !links.contains(&(*node, *other)) && !links.contains(&(*other, *node));
        Vec::from_iter(nodes.iter().copied().filter(is_connected))
    };
    let side = nodes
        .iter()
        .map(side_of)
        .min_by_key(Vec::len)
        .unwrap_or_default();

    let crossing = |from_side: bool| {
        let all = all.iter().map(|(link, _)| *link);
        BTreeSet::from_iter(all.filter(|(from, to)| {
            side.contains(from) == from_side && side.contains(to) != from_side
        }))
    };
    let outgoing = crossing(true);
    let incoming = crossing(false);

    let names = list(&side);
    let place = if links == &outgoing | &incoming {
        format!("between {names} and the other nodes")
    } else if links == outgoing {
        format!("from {names} to the other nodes")
    } else if links == incoming {
        format!("from the other nodes to {names}")
    } else {
        let ends = BTreeSet::from_iter(links.iter().flat_map(|(from, to)| [*from, *to]));
        let each = Vec::from_iter(links.iter().map(|(from, to)| format!("{from}→{to}")));
        return (Vec::from_iter(ends), each.join(", "));
    };
    (side, place)
}

#[test]
fn a_kill_that_takes_the_power_is_recorded_as_a_power_loss() {
    let kill = |nodes: &[NodeId]| OpenStep {
        record: StepRecord {
            description: format!("{} {} killed", list(nodes), was(nodes)),
            ..StepRecord::default()
        },
        held: nodes.into(),
        killed: nodes.into(),
        links: None,
    };
    let mut steps = OpenSteps {
        open: vec![kill(&[NodeId(1), NodeId(2)]), kill(&[NodeId(3)])],
        ..OpenSteps::default()
    };
    steps.note_power_loss(NodeId(1));

    let record = &steps.open[0].record;
    assert_eq!(record.description, "n1 and n2 lost power");
    assert_eq!(record.effect.as_deref(), Some("cut the power of n1 and n2"));
    assert_eq!(steps.open[1].record.description, "n3 was killed");
}

#[test]
fn links_are_named_by_the_side_that_they_separate() {
    let pairs = (1..=3).flat_map(|from| (1..=3).map(move |to| (NodeId(from), NodeId(to))));
    let all = Vec::from_iter(
        pairs
            .filter(|(from, to)| from != to)
            .map(|link| (link, Rule::Pass)),
    );
    let place = |links: &[(u16, u16)]| {
        let links = Vec::from_iter(links.iter().map(|(from, to)| (NodeId(*from), NodeId(*to))));
        let (nodes, place) = place_of(&links, &all);
        format!("{}: {place}", list(&nodes))
    };

    assert_eq!(
        place(&[(2, 1), (2, 3), (1, 2), (3, 2)]),
        "n2: between n2 and the other nodes"
    );
    assert_eq!(place(&[(2, 1), (2, 3)]), "n2: from n2 to the other nodes");
    assert_eq!(place(&[(1, 3), (2, 3)]), "n3: from the other nodes to n3");
    assert_eq!(place(&[(1, 2)]), "n1 and n2: n1→n2");
}
