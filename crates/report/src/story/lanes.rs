//! Chooses what the picture shows, and in which lane.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::account::{request_words, words};
use crate::crash_state::has_cause;
use crate::fault_styles;
use crate::story::text::clipped;
use crate::story::wording;
use crate::units::counted;
use records::faults::Family;
use records::result::account::{
    Account, Cut, Fault, Kind, NodeState, Outcome, Request, Role, State,
};

/// Most faults that are drawn.
const MOST_FAULTS: usize = 4;
/// Most cuts that get a diagram.
const MOST_DIAGRAMS: usize = 2;
/// A larger cluster has lanes only for the nodes that take part, and no diagrams.
const MOST_NODES: usize = 7;
/// Most characters of a label.
const LONGEST_LABEL: usize = 220;
/// Time in which a fault cuts or heals all its links.
const CUTS_WITHIN_NS: u64 = 250_000_000;

/// Lanes that belong to no node.
const NETWORK: &str = "network";
const CLUSTER: &str = "cluster";

/// The meaning of a mark, the most important first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MarkKind {
    Failure,
    Proof,
    Suspect,
    Cut,
    Fault,
}

/// Something that happened, with its label.
pub(super) struct Mark<'a> {
    pub(super) kind: MarkKind,
    pub(super) from_ns: u64,
    pub(super) to_ns: u64,
    pub(super) label: String,
    /// The links to draw beside the label.
    pub(super) diagram: Option<&'a Cut>,
}

#[derive(Default)]
pub(super) struct Lane<'a> {
    pub(super) name: &'a str,
    /// Position of its node in the cluster.
    pub(super) node: Option<usize>,
    pub(super) states: Vec<NodeState>,
    /// The cuts in which its node is on the smaller side.
    pub(super) cuts: Vec<&'a Cut>,
    pub(super) marks: Vec<Mark<'a>>,
}

pub(super) struct Lanes<'a> {
    account: &'a Account,
    pub(super) all: Vec<Lane<'a>>,
    /// The things that are not drawn.
    pub(super) left_out: Vec<String>,
}

impl<'a> Lanes<'a> {
    pub(super) fn of(account: &'a Account) -> Lanes<'a> {
        let mut lanes = Lanes {
            account,
            all: Vec::new(),
            left_out: Vec::new(),
        };
        for (position, name) in account.scene.nodes.iter().enumerate() {
            lanes.lane(name).node = Some(position);
        }

        lanes.add_states();
        lanes.add_cuts();
        lanes.add_faults();
        lanes.add_requests();
        lanes.add_proof();
        lanes.add_crash_state();
        lanes.add_failure();

        if account.scene.nodes.len() > MOST_NODES {
            lanes.drop_bystanders();
        }
        lanes.all.sort_by_key(|lane| {
            (
                lane.name != NETWORK,
                lane.node.is_none(),
                lane.node,
                lane.name,
            )
        });
        lanes
    }

    fn lane(&mut self, name: &'a str) -> &mut Lane<'a> {
        let known = self.all.iter().position(|lane| lane.name == name);
        let position = known.unwrap_or_else(|| {
            self.all.push(Lane {
                name,
                ..Lane::default()
            });
            self.all.len() - 1
        });
        &mut self.all[position]
    }

    fn mark(
        &mut self,
        lane: Option<&'a str>,
        kind: MarkKind,
        [from_ns, to_ns]: [u64; 2],
        label: &str,
    ) {
        let label = clipped(label, LONGEST_LABEL);
        let mark = Mark {
            kind,
            from_ns,
            to_ns,
            label,
            diagram: None,
        };
        self.lane(lane.unwrap_or(CLUSTER)).marks.push(mark);
    }

    fn add_states(&mut self) {
        let account = self.account;
        for state in &account.scene.states {
            self.lane(&state.node).states.push(state.clone());
        }
        if account.scene.is_partial {
            self.left_out
                .push("states and cuts far from the failure".into());
        }

        // An account need not have a scene.
        for leader in account
            .leaders
            .iter()
            .flatten()
            .filter(|_| account.scene.nodes.is_empty())
        {
            self.lane(&leader.node).states.push(NodeState {
                node: leader.node.clone(),
                state: State::Leads(leader.term),
                from_ns: leader.from_ns,
                to_ns: leader.to_ns.unwrap_or(u64::MAX),
            });
        }
    }

    fn add_cuts(&mut self) {
        let account = self.account;
        let nodes = &account.scene.nodes;
        let is_sound = |cut: &&Cut| cut.links.iter().flatten().all(|node| *node < nodes.len());
        let mut cuts: Vec<&Cut> = account.scene.cuts.iter().filter(is_sound).collect();
        cuts.sort_by_key(|cut| account.distance_ns(cut.from_ns, cut.to_ns));

        let mut described = BTreeSet::new();
        for cut in cuts {
            let sides = sides(cut);
            for node in sides.iter().flat_map(|side| &side.nodes) {
                self.lane(&nodes[*node]).cuts.push(cut);
            }

            if described.len() < MOST_DIAGRAMS && described.insert(&cut.links) {
                let clauses: Vec<String> = sides.iter().map(|side| side.words(nodes)).collect();
                self.lane(NETWORK).marks.push(Mark {
                    kind: MarkKind::Cut,
                    from_ns: cut.from_ns,
                    to_ns: cut.to_ns,
                    label: clipped(&clauses.join("; "), LONGEST_LABEL),
                    diagram: (nodes.len() <= MOST_NODES).then_some(cut),
                });
            }
        }
    }

    fn add_faults(&mut self) {
        let account = self.account;
        let period = account.period_ns();
        let blamed = account.detection.fault();
        let end_ns = |fault: &Fault| fault.to_ns.unwrap_or(u64::MAX);

        let is_drawn_otherwise = |fault: &Fault| {
            is_shown_by(&account.scene.cuts, fault, *period.end())
                || account.suspect_request().is_some() && Some(fault) == blamed
        };
        let mut faults: Vec<&Fault> = account.faults.iter().collect();
        faults.retain(|fault| {
            fault.meets(*period.start(), *period.end()) && !is_drawn_otherwise(fault)
        });
        faults.sort_by_key(|fault| {
            (
                !account.detection.blame.linked().contains(fault),
                fault.was_idle(),
                account.distance_ns(fault.from_ns, end_ns(fault)),
            )
        });
        if faults.len() > MOST_FAULTS {
            self.left_out.push("faults further from the failure".into());
        }

        for fault in faults.into_iter().take(MOST_FAULTS) {
            let kind = if Some(fault) == blamed {
                MarkKind::Suspect
            } else {
                MarkKind::Fault
            };
            let time_ns = [fault.from_ns, end_ns(fault)];

            if (1..=2).contains(&fault.targets.len()) {
                for target in &fault.targets {
                    self.mark(Some(target), kind, time_ns, &fault.name);
                }
                continue;
            }

            let label = if fault.is_by_role() {
                let label = format!("{}: {}", fault.name, fault.words);
                clipped(&label, LONGEST_LABEL / 2)
            } else if fault.targets.is_empty() {
                fault.name.clone()
            } else {
                format!("{} on {}", fault.name, fault.targets.join(", "))
            };
            self.mark(None, kind, time_ns, &label);
        }

        for loss in account
            .suspect_losses()
            .filter(|loss| period.contains(&loss.at_ns))
        {
            let label = format!(
                "power loss discarded {}",
                wording::taken(&account.detection, loss)
            );
            let kind = if blamed.is_some() {
                MarkKind::Suspect
            } else {
                MarkKind::Fault
            };
            self.mark(Some(&loss.node), kind, [loss.at_ns; 2], &label);
        }
    }

    fn add_requests(&mut self) {
        let Some(failed) = self.account.suspect_request() else {
            return;
        };
        let hit = &failed.request;
        let label = format!("{}: {}", hit.words, request_words::outcome(hit));
        self.mark(Some(&hit.server), MarkKind::Suspect, [hit.at_ns; 2], &label);

        // Clients share one address, so the next such request need not be a retry.
        let is_alike = |later: &&Request| {
            later.words == hit.words && later.caller == hit.caller && later.call == hit.call
        };
        let mut alike: Vec<&Request> = failed.later.iter().filter(is_alike).collect();
        alike.dedup_by_key(|later| later.status);
        for (which, next) in ["the next such request", "a later one"]
            .into_iter()
            .zip(alike)
        {
            let label = format!("{which}: {}", request_words::outcome(next));
            self.mark(Some(&next.server), MarkKind::Proof, [next.at_ns; 2], &label);
        }
    }

    fn add_proof(&mut self) {
        let account = self.account;
        let proof = account.proof();

        for operation in &proof {
            // No member of a cycle is more wrong than the others.
            let is_wrong = operation.role == Role::Wrong || !account.scene.cycle.is_empty();
            let label = match (&account.detection.kind, operation.outcome) {
                (Kind::OwnTest(name), _) => name.clone(),
                _ if !account.scene.cycle.is_empty() => operation.words.clone(),
                (Kind::Gone { .. }, _) if is_wrong => {
                    format!("{}: the earlier write is missing", operation.words)
                }
                (_, Outcome::Answered | Outcome::Acknowledged) if is_wrong => {
                    format!("{}: {}", operation.words, words::name(&account.detection))
                }
                _ => words::with_outcome(operation),
            };

            let kind = if is_wrong {
                MarkKind::Failure
            } else {
                MarkKind::Proof
            };
            let time_ns = [operation.start_ns, operation.end_ns.unwrap_or(u64::MAX)];
            self.mark(operation.node.as_deref(), kind, time_ns, &label);
        }

        let mut involved = account
            .operations
            .iter()
            .filter(|operation| operation.role != Role::Context);
        if involved.any(|operation| !proof.contains(&operation)) {
            self.left_out.push("further operations of the proof".into());
        }
    }

    /// Marks the simulated crash of a state, and what it has discarded on each node.
    fn add_crash_state(&mut self) {
        let Some(state) = self.account.detection.crash_state.as_deref() else {
            return;
        };
        let instant_ns = [state.at_ns; 2];

        for (position, crash) in state.crashes().enumerate() {
            let order = if position == 0 {
                ""
            } else {
                "after a restart, "
            };
            let label = format!("{order}{} {}", crash.crash, crash.point_in_words());
            self.mark(crash.node(), MarkKind::Proof, instant_ns, &label);

            // The proved cause names the few changes that matter.
            for (node, lost) in crash.lost.iter().filter(|_| !has_cause(state)) {
                let label = format!("the power loss would discard {lost}");
                self.mark(Some(node), MarkKind::Suspect, instant_ns, &label);
            }
        }
    }

    /// Marks a failure that no operation shows.
    fn add_failure(&mut self) {
        let detection = &self.account.detection;
        if detection.wrong.is_some() {
            return;
        }

        let end_ns = *self.account.period_ns().end();
        let from_ns = detection.at_ns.unwrap_or(end_ns);
        let node = detection.node.as_deref();
        let (node, from_ns, label) = match &detection.kind {
            _ if detection.crash_state.is_some() => (None, from_ns, words::clause(detection)),
            Kind::Gone { .. } | Kind::Undone(_) => {
                (None, end_ns, "at the end, the write is missing".into())
            }
            Kind::NoRecovery if node.is_some() => {
                (node, from_ns, "no recovery after its last answer".into())
            }
            Kind::NoRecovery => (node, from_ns, "no recovery after the last fault".into()),
            Kind::Other => (
                node,
                from_ns,
                wording::headline(self.account, None, LONGEST_LABEL / 2),
            ),
            _ => (node, from_ns, words::name(detection)),
        };
        self.mark(node, MarkKind::Failure, [from_ns, end_ns], &label);
    }

    fn drop_bystanders(&mut self) {
        let count = self.all.len();
        self.all.sort_by_key(|lane| {
            (
                lane.marks.is_empty(),
                lane.states.is_empty() && lane.cuts.is_empty(),
            )
        });

        let marked = self
            .all
            .iter()
            .filter(|lane| !lane.marks.is_empty())
            .count();
        self.all.truncate(marked.max(MOST_NODES));
        if self.all.len() < count {
            self.left_out
                .push(counted(count - self.all.len(), "other node"));
        }
    }
}

/// Returns true if cuts show a fault from its start on, and until its end or `until_ns`. Other cuts in its time may be
/// those of another fault, and a link that flaps records only its first ones.
fn is_shown_by(cuts: &[Cut], fault: &Fault, until_ns: u64) -> bool {
    let end_ns = fault.to_ns.unwrap_or(u64::MAX).min(until_ns);
    let within = || {
        cuts.iter()
            .filter(|cut| fault.meets(cut.from_ns, cut.from_ns))
    };

    fault_styles::family(&fault.name) == Family::Cut
        && within().any(|cut| cut.from_ns - fault.from_ns <= CUTS_WITHIN_NS)
        && within().any(|cut| end_ns.saturating_sub(cut.to_ns) <= CUTS_WITHIN_NS)
}

/// Nodes that have lost the same links.
struct Side {
    nodes: Vec<usize>,
    unreached: BTreeSet<usize>,
    unheard: BTreeSet<usize>,
}

/// Describes a cut by few nodes: it takes the one with the most cut links, until no link is left.
fn sides(cut: &Cut) -> Vec<Side> {
    let mut links = cut.links.clone();
    let mut sides: Vec<Side> = Vec::new();

    loop {
        let ends: BTreeSet<usize> = links.iter().flatten().copied().collect();
        let degree = |node: &usize| links.iter().filter(|link| link.contains(node)).count();
        let Some(node) = ends.into_iter().min_by_key(|node| Reverse(degree(node))) else {
            return sides;
        };

        let unreached = links
            .iter()
            .filter(|[from, _]| *from == node)
            .map(|[_, to]| *to)
            .collect();
        let unheard = links
            .iter()
            .filter(|[_, to]| *to == node)
            .map(|[from, _]| *from)
            .collect();
        links.retain(|link| !link.contains(&node));

        match sides
            .iter_mut()
            .find(|side| side.unreached == unreached && side.unheard == unheard)
        {
            Some(side) => side.nodes.push(node),
            None => sides.push(Side {
                nodes: vec![node],
                unreached,
                unheard,
            }),
        }
    }
}

impl Side {
    fn words(&self, names: &[String]) -> String {
        let list = |nodes: Vec<&usize>| {
            nodes
                .iter()
                .map(|node| names[**node].as_str())
                .collect::<Vec<_>>()
                .join(", ")
        };
        let ways = [
            ("cut off from", &self.unreached & &self.unheard),
            ("cannot send to", &self.unreached - &self.unheard),
            ("cannot hear", &self.unheard - &self.unreached),
        ];

        let ways = ways.iter().filter(|(_, peers)| !peers.is_empty());
        let clauses: Vec<String> = ways
            .map(|(way, peers)| format!("{way} {}", list(peers.iter().collect())))
            .collect();
        format!(
            "{} {}",
            list(self.nodes.iter().collect()),
            clauses.join(" and ")
        )
    }
}
