//! Assigns each status to the process that has given it.

use std::collections::BTreeMap;

use records::run::observation::{NodeStatus, Observation};
use records::run::replica::Replica;

/// One status of a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample<'a> {
    pub(super) node: &'a str,
    pub(super) time_ns: u64,
    /// Samples with the same number come from one process. One process may have several numbers.
    pub(super) process: usize,
    pub(super) status: &'a NodeStatus,
    pub(super) replica: &'a Replica,
}

/// State of the process that gives a node's next status.
#[derive(Default)]
enum Next<'a> {
    /// A process has started or ended, perhaps while the request was under way. The reply may be from either side.
    Ambiguous,
    /// It cannot be tied to an earlier status.
    #[default]
    New,
    /// It is that of this sample, unless its incarnation differs.
    Same(Sample<'a>),
}

/// Returns the statuses of `nodes` in their order. The monitor waits for each reply before it asks that node again.
pub(super) fn of<'a>(observations: &'a [Observation], nodes: &[String]) -> Vec<Sample<'a>> {
    let mut samples = Vec::new();
    let mut next: BTreeMap<&str, Next<'a>> = BTreeMap::new();

    for observation in observations {
        if let Observation::Process { node, .. } = observation {
            next.insert(node, Next::Ambiguous);
        }
        let Some((time_ns, node, status)) = observation.probe() else {
            continue;
        };
        if !nodes.contains(node) {
            continue;
        }

        let expected = next.entry(node).or_default();
        let Some(
            status @ NodeStatus {
                replica: Some(replica),
                ..
            },
        ) = status
        else {
            // A supervisor within the node may restart its server. Only an incarnation would show that.
            if !matches!(*expected, Next::Same(last) if last.replica.incarnation.is_some()) {
                *expected = Next::New;
            }
            continue;
        };

        let process = match *expected {
            Next::Same(last) if last.replica.incarnation == replica.incarnation => last.process,
            _ => samples.len(),
        };
        let sample = Sample {
            node,
            time_ns,
            process,
            status,
            replica,
        };
        samples.push(sample);

        *expected = match *expected {
            Next::Ambiguous => Next::New,
            Next::New | Next::Same(_) => Next::Same(sample),
        };
    }
    samples
}
