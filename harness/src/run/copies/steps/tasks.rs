//! Runs the maintenance tasks on a recovered copy. A compaction may make use of what the recovery has left behind.

use tracing::debug;

use super::{End, Step, Steps};
use cluster::copies::Origin;
use cluster::deployment::actions::{Action, OF_MEMBERS, On};
use cluster::deployment::backups::BACKUP;
use records::node::NodeId;

impl Steps<'_> {
    /// Returns true if the copy has a task to run.
    pub(super) fn has_tasks(&self) -> bool {
        self.tasks().next().is_some()
    }

    /// Runs each task once, and adds the names of those that have succeeded to `done`.
    pub(super) async fn run_tasks(&self, done: &mut Vec<String>) -> Step {
        let cluster = self.testbed.cluster;
        for (name, node) in self.tasks() {
            let mut scope = cluster.actions().scope(node, node).await;

            // A task may refuse, as it may in any run. The reads after the restart show what it has done to the data.
            match cluster.actions().act(name, &mut scope).await {
                Ok(()) => done.push(name.clone()),
                Err(problem) => debug!("{name} has failed on the copy: {problem}"),
            }
            if cluster.diagnosis().first_crash().is_some() {
                return Err(End::Decided);
            }
        }
        Ok(())
    }

    /// Returns the name of each task, and the node on which the task should run now. A restored backup has no tasks.
    fn tasks(&self) -> impl Iterator<Item = (&String, NodeId)> {
        let cluster = self.testbed.cluster;
        let is_of_crash = matches!(cluster.addresses().origin(), Some(Origin::DataDirectories));
        let operator = cluster.protocols().operator.filter(|_| is_of_crash);

        let actions = operator.into_iter().flat_map(|operator| operator.actions());
        actions.filter_map(|(name, action)| Some((name, self.node_for(name, action)?)))
    }

    /// Returns `None` for an action that is no routine work on one node, or after which the database promises less.
    fn node_for(&self, name: &str, action: &Action) -> Option<NodeId> {
        let cluster = self.testbed.cluster;
        let promises = self.testbed.plan.promised();
        let is_routine = action.is_plain()
            && !action.has_target()
            && name != BACKUP
            && !OF_MEMBERS.contains(&name);
        let keeps_promises =
            !promises.are_void_under(name) && !promises.may_end_under.iter().any(|it| it == name);
        if !is_routine || !keeps_promises {
            return None;
        }

        let layout = cluster.addresses().layout();
        let nodes = layout.nodes_where(|service| service.faults && action.runs_on(service));
        let leaders = cluster.members().primaries_among(&nodes);
        match action.on_or_usual(name) {
            Some(On::Follower) => nodes.into_iter().find(|node| !leaders.contains(node)),
            _ => leaders.first().or(nodes.first()).copied(),
        }
    }
}
