//! Gate between clients and a new primary. It opens when enough standbys have all data of the
//! primary.
//!
//! A commit that waits for standbys is invisible to readers. But it becomes visible if the server
//! restarts, or if a standby that had received it is promoted. Clients could then read it, and it
//! would vanish if that server is lost.
//!
//! So the gate is closed when a node becomes primary or restarts. Once open, it stays open, because
//! new commits become visible only when they are acknowledged.

use crate::postgres::state::{Reign, State};
use crate::postgres::supervisor::States;
use records::node::NodeId;
use records::plan::replication::Replication;

/// Gate for the current primary.
#[derive(Debug, Default)]
pub(super) struct Gate {
    /// Latest period of a node as primary, and the log position that enough standbys must reach.
    /// The position is `None` once they have reached it.
    reign: Option<(Reign, Option<u64>)>,
}

impl Gate {
    /// Updates the gate with the status of all nodes. Returns the period as primary for which
    /// clients are let in. `None` if the gate is closed or the primary does not reply.
    pub(super) fn mind(
        &mut self,
        primary: NodeId,
        states: &States,
        replication: Replication,
        acknowledging: usize,
    ) -> Option<Reign> {
        let (_, leads) = states.iter().find(|(node, _)| *node == primary)?;
        let reign = leads.reign(primary)?;
        let upto = match self.reign {
            Some((known, None)) if known == reign => return Some(reign),
            Some((known, Some(upto))) if known == reign => upto,
            _ => leads.received,
        };
        let has = |state: &State| match replication {
            Replication::RemoteApply => state.applied,
            _ => state.received,
        };
        let standbys = states.iter().filter(|(_, state)| {
            state.standby && state.streams && state.timeline == reign.timeline && has(state) >= upto
        });
        let opens = standbys.count() >= acknowledging;
        self.reign = Some((reign, (!opens).then_some(upto)));
        opens.then_some(reign)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reign_begins_closed_and_opens_once_enough_standbys_have_what_it_began_with() {
        let state = |standby: bool, received: u64, started: u64| State {
            standby,
            streams: standby,
            timeline: 2,
            received,
            applied: received - 1,
            settled: true,
            started,
        };
        let mut gate = Gate::default();
        let mut opens = |leads: State, follower: u64, mode| {
            let states = vec![(NodeId(1), leads), (NodeId(2), state(true, follower, 7))];
            gate.mind(NodeId(1), &states, mode, 1).is_some()
        };
        let first = |received| state(false, received, 3);
        assert!(!opens(first(100), 99, Replication::SemiSync));
        assert!(!opens(first(120), 99, Replication::SemiSync));
        assert!(opens(first(130), 100, Replication::SemiSync));
        // An open gate stays open until the primary restarts.
        assert!(opens(first(150), 99, Replication::SemiSync));
        let second = |received| state(false, received, 4);
        assert!(!opens(second(150), 150, Replication::RemoteApply));
        assert!(opens(second(160), 151, Replication::RemoteApply));
    }
}
