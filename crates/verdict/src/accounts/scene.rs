//! Finds who led, who was down or paused, and which links were cut around a failure.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use crate::accounts::Run;
use crate::metrics::blocks::{self, Block};
use crate::metrics::leaders::{Leaders, Role};
use records::node::NodeId;
use records::result::account::{Account, Cut, NodeState, Scene, State};
use records::result::failure::Detection;
use records::run::observation::{self, core_periods};

/// Most states of an account.
const MOST_STATES: usize = 40;
/// Most cuts of an account.
const MOST_CUTS: usize = 12;
/// A fault cuts and heals its links one after the other. A busy machine may take this long for one step.
const STEP_NS: u64 = 150_000_000;

impl Block<'_> {
    /// Returns the positions of its sender and its receiver. `None` for a pause.
    pub(super) fn link(&self) -> Option<[usize; 2]> {
        Some([position(self.node)?, position(self.receiver?)?])
    }
}

/// Returns the names that readers see, for all nodes.
pub(super) fn nodes(run: &Run) -> Vec<String> {
    let names = run.names();
    let layout = run.plan.layout();
    Vec::from_iter(
        layout
            .all()
            .map(|(node, _)| names.of(&node.to_string()).to_owned()),
    )
}

/// Returns the position of a node such as `n2` among all nodes.
pub(super) fn position(node: &str) -> Option<usize> {
    usize::from(NodeId::parse(node)?.0).checked_sub(1)
}

/// Returns all pauses and cuts of a run.
pub(super) fn blocks(run: &Run) -> Vec<Block<'_>> {
    let last_heal_ns = run.main_phase_ended_ns.unwrap_or(u64::MAX);
    let recorded = blocks::recorded(&run.observations, last_heal_ns);
    if recorded.is_empty() {
        return blocks_outside_cores(run);
    }
    recorded
}

/// Returns the time of a run's last record.
pub(super) fn end_ns(run: &Run) -> u64 {
    let columns = run.history.columns();
    let last_event_ns = columns
        .len()
        .checked_sub(1)
        .map(|last| columns.time_ns(last));

    let observed_ns = run.observations.iter().map(observation::time_ns);
    observed_ns.chain(last_event_ns).max().unwrap_or(0)
}

/// Returns the scene for the period of an account.
pub(super) fn of(run: &Run, account: &Account, detection: &Detection) -> Scene {
    let period = account.period_ns();

    let mut blocks = blocks(run);
    blocks.retain(|block| meets(&block.time_ns, &period));

    let mut states = states(run, &blocks);
    states.retain(|state| meets(&(state.from_ns..state.to_ns), &period));
    let mut cuts = cuts(&blocks);
    cuts.retain(|cut| meets(&(cut.from_ns..cut.to_ns), &period));
    let is_partial = states.len() > MOST_STATES || cuts.len() > MOST_CUTS;

    states.sort_by_key(|state| account.distance_ns(state.from_ns, state.to_ns));
    states.truncate(MOST_STATES);
    cuts.sort_by_key(|cut| account.distance_ns(cut.from_ns, cut.to_ns));
    cuts.truncate(MOST_CUTS);
    cuts.sort_by_key(|cut| cut.from_ns);

    Scene {
        nodes: nodes(run),
        states,
        cuts,
        is_partial,
        cycle: detection
            .proof
            .as_ref()
            .map_or(Vec::new(), |proof| proof.cycle.clone()),
        end_ns: account.scene.end_ns,
    }
}

fn meets(time_ns: &Range<u64>, period_ns: &RangeInclusive<u64>) -> bool {
    time_ns.start <= *period_ns.end() && *period_ns.start() < time_ns.end
}

fn states(run: &Run, blocks: &[Block<'_>]) -> Vec<NodeState> {
    let names = run.names();
    let roles = Leaders::new(&run.observations, &run.node_events, u64::MAX);
    let mut states = Vec::new();
    let mut add = |node: &str, state, from_ns, to_ns| {
        states.push(NodeState {
            node: names.of(node).into(),
            state,
            from_ns,
            to_ns,
        });
    };

    // A node may follow another between two claims in one term, so they stay apart.
    for claim in roles
        .reigns
        .iter()
        .filter(|reign| reign.role == Role::Leader)
    {
        let term = (claim.term > 0).then_some(claim.term);
        add(&claim.node, State::Leads(term), claim.from_ns, claim.to_ns);
    }

    let downs = || roles.reigns.iter().filter(|reign| reign.role == Role::Down);
    for down in downs() {
        add(&down.node, State::Down, down.from_ns, down.to_ns);
    }

    for pause in blocks.iter().filter(|block| block.receiver.is_none()) {
        // A pause ends with its process.
        let end =
            downs().find(|down| down.node == pause.node && pause.time_ns.contains(&down.from_ns));
        let killed_ns = end.map(|down| down.from_ns);
        add(
            pause.node,
            State::Paused,
            pause.time_ns.start,
            killed_ns.unwrap_or(pause.time_ns.end),
        );
    }
    states
}

/// A stored run may have pauses and cuts only for the times at which a healthy core was left.
fn blocks_outside_cores(run: &Run) -> Vec<Block<'_>> {
    let mut blocks = Vec::new();
    let mut end_ns = u64::MAX;

    for period in core_periods(&run.observations).rev() {
        let pauses = period.paused.iter().map(|node| (node, None));
        let links = period
            .cut_links
            .iter()
            .map(|[from, to]| (from, Some(to.as_str())));
        for (node, receiver) in pauses.chain(links) {
            blocks.push(Block {
                node,
                receiver,
                time_ns: period.time_ns..end_ns,
            });
        }
        end_ns = period.time_ns;
    }
    blocks
}

/// Joins the cuts of single links into periods in which the same links were cut.
fn cuts(blocks: &[Block<'_>]) -> Vec<Cut> {
    let of_links = blocks.iter().filter(|block| block.receiver.is_some());
    let changes_ns: BTreeSet<u64> = of_links
        .flat_map(|block| [block.time_ns.start, block.time_ns.end])
        .collect();

    let mut cuts: Vec<Cut> = Vec::new();
    for (&from_ns, &to_ns) in changes_ns.iter().zip(changes_ns.iter().skip(1)) {
        let active = blocks
            .iter()
            .filter(|block| block.time_ns.contains(&from_ns));
        let links: BTreeSet<[usize; 2]> = active.filter_map(Block::link).collect();
        let links: Vec<[usize; 2]> = links.into_iter().collect();
        match cuts.last_mut() {
            Some(last) if last.links == links => last.to_ns = to_ns,
            _ => cuts.push(Cut {
                links,
                from_ns,
                to_ns,
            }),
        }
    }

    let is_step = |position: usize, cut: &Cut| {
        let mut neighbours = [position.wrapping_sub(1), position + 1]
            .into_iter()
            .filter_map(|next| cuts.get(next));
        cut.to_ns - cut.from_ns < STEP_NS
            && neighbours.any(|whole| cut.links.iter().all(|link| whole.links.contains(link)))
    };
    let lasting = cuts
        .iter()
        .enumerate()
        .filter(|(position, cut)| !cut.links.is_empty() && !is_step(*position, cut));
    lasting.map(|(_, cut)| cut.clone()).collect()
}

#[test]
fn links_that_are_cut_one_by_one_make_one_cut_until_the_partition_changes() {
    const MS: u64 = 1_000_000;
    let block = |node, receiver, from_ms: u64, to_ms: u64| Block {
        node,
        receiver: Some(receiver),
        time_ns: from_ms * MS..to_ms * MS,
    };

    let cuts = cuts(&[
        block("n1", "n2", 100, 500),
        block("n2", "n1", 101, 300),
        block("n1", "n2", 700, 800),
    ]);
    let found: Vec<_> = cuts
        .iter()
        .map(|cut| (cut.from_ns / MS, cut.to_ns / MS, cut.links.len()))
        .collect();
    assert_eq!(found, [(101, 300, 2), (300, 500, 1), (700, 800, 1)]);
}
