//! Common parts of faults that let different groups of nodes work one after the other.

use super::prelude::*;

impl Links {
    /// Cuts all links between these nodes and the others, and restores the links among them.
    pub(super) fn cut_off_from_others(&self, cluster: &Cluster, fault: &Active, side: &[NodeId]) {
        for &link in &self.0 {
            let (from, to) = link;
            let rule = match fault.is_with(side, from) == fault.is_with(side, to) {
                true => Rule::Pass,
                false => Rule::Drop,
            };
            cluster.links().want(fault.id, link, rule);
        }
    }

    /// Ends some nodes, and starts them again on this `side`, which cannot reach the others any more.
    ///
    /// # Errors
    /// A node cannot be ended or started.
    pub(super) async fn restart_on(
        &self,
        cluster: &Cluster,
        fault: &Active,
        nodes: &[NodeId],
        how: How,
        side: &[NodeId],
    ) -> Result<(), String> {
        if how == How::PowerLoss {
            cluster.processes().freeze(nodes);
        }
        for node in nodes {
            process_faults::end(cluster, fault, *node, how, None).await?;
        }
        self.cut_off_from_others(cluster, fault, side);
        for node in nodes {
            cluster.processes().revive(fault.id, *node)?;
        }
        Ok(())
    }
}
