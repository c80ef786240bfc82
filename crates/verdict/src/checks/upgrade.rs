//! Checks that the upgrade of `--upgrade-to` has reached every node, and lists what it has left out.

use crate::checks::{Output, StoredRun};
use console::counts::counted;
use records::node::NodeId;
use records::result::not_tested::NotTested;
use records::run::observation;
use records::run::upgrade::{self, Kind};

/// Returns the verdict unknown if the upgrade did not finish. `None` if the run had none.
pub(super) fn check(run: &StoredRun) -> Option<Output> {
    let StoredRun {
        plan,
        injections: faults,
        ..
    } = run;
    plan.target.upgrade_to.as_ref()?;
    let layout = plan.layout();
    let tested = layout.services().iter().filter(|one| one.is_tested);
    let of = match layout.has_several() {
        true => format!(
            " of {}",
            Vec::from_iter(tested.map(|one| &*one.name)).join(", ")
        ),
        false => String::new(),
    };
    let rolled_back = successes(run, Kind::Rollback);
    let done = successes(run, Kind::Upgrade).saturating_sub(rolled_back);
    let failure = upgrade::steps(faults).find_map(|(step, _)| step.failure.as_deref());
    let output = match upgrade::versions(faults) {
        Some(versions) if done == usize::from(plan.layout().size()) && failure.is_none() => {
            let (from, to) = (versions.from, versions.to);
            let rollback = match rolled_back {
                0 => String::new(),
                nodes => format!(
                    "; before that, {} went there and back",
                    counted(nodes, "node")
                ),
            };
            Output::passed(format!(
                "every node{of} went from {from} to {to}, and answered again{rollback}"
            ))
        }
        _ => {
            let has_failed = run
                .ending
                .as_ref()
                .is_some_and(|ending| ending.not_recovered.is_some());
            let why = failure.unwrap_or(if has_failed {
                "the cluster did not recover"
            } else {
                "the run ended first; give it more --time"
            });
            let nodes = plan.layout().size();
            Output::undecided(format!(
                "the upgrade did not finish, it reached {done} of {}: {why}",
                counted(nodes, "node")
            ))
        }
    };
    Some(output)
}

fn successes(run: &StoredRun, wanted: Kind) -> usize {
    let steps = upgrade::steps(&run.injections);
    steps
        .filter(|(step, kind)| *kind == wanted && step.effect.is_some())
        .count()
}

/// Returns the parts of an upgrade that the run has left out.
pub(super) fn not_tested(run: &StoredRun) -> Vec<NotTested> {
    let mut untested = Vec::new();
    if run.plan.target.upgrade_to.is_none() {
        return untested;
    }

    if upgrade::steps(&run.injections).all(|(_, kind)| kind != Kind::Rollback) {
        untested.push(NotTested::Rollback);
    }
    if run.plan.layout().size() > 1 && run.has_leader() && !has_new_node_led(run) {
        untested.push(NotTested::NewLeader);
    }
    untested
}

/// Returns true if a node with the new program has led while a node of its group ran the old program.
fn has_new_node_led(run: &StoredRun) -> bool {
    let layout = run.plan.layout();
    let steps = Vec::from_iter(upgrade::steps(&run.injections));

    // A node in the middle of a step runs neither program, and before its first step it is as after a rollback.
    let program_of = |node: &str, time_ns: u64| {
        let last = steps
            .iter()
            .rfind(|(step, _)| step.targets == [node] && step.planned_ns[0] <= time_ns);
        match last {
            Some((step, kind)) => (step.planned_ns[1] <= time_ns).then_some(*kind),
            None => Some(Kind::Rollback),
        }
    };

    let tested = layout.nodes_where(|service| service.is_tested);
    observation::answers(&run.observations).any(|(time_ns, node, status)| {
        if !status.role.leads() || program_of(node, time_ns) != Some(Kind::Upgrade) {
            return false;
        }
        let peers = NodeId::parse(node).map_or(Vec::new(), |node| layout.peers_of(node));
        let mut peers = peers.iter().filter(|peer| tested.contains(peer));
        peers.any(|peer| program_of(&peer.to_string(), time_ns) == Some(Kind::Rollback))
    })
}
