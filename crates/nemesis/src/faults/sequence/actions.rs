//! The actions of a sequence. An action at a node that is cut off may never return, so each one runs beside the later steps.

use std::sync::Mutex;

use cluster::deployment::actions::{
    ADD_MEMBER, DEMOTE_MEMBER, PROMOTE_MEMBER, REMOVE_MEMBER, SET_VOTERS, TRANSFER_LEADER,
};
use cluster::deployment::{BoxFuture, Change};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use stdx::sync::lock;
use tokio::sync::{mpsc, oneshot};

use super::player::Played;
use crate::faults::prelude::*;
use crate::faults::stage::SUCCEEDED;
use crate::faults::step_log::StepLog;

/// The way to start actions.
pub(super) struct Actions<'a> {
    cluster: &'a Cluster,
    steps: StepLog<'a>,
    played: &'a Mutex<Played>,
    started: mpsc::UnboundedSender<BoxFuture<'a, ()>>,
}

/// The point at which an action counts as done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DoneWhen {
    /// Its command or request has succeeded.
    Succeeded,
    /// Its probe or the nodes' statuses have also shown its effect.
    EffectShown,
}

/// The end of an action, with its error.
pub(super) type Ending = oneshot::Receiver<Result<(), String>>;

impl<'a> Actions<'a> {
    /// Also returns the future in which the actions run. That future never ends.
    pub(super) fn new(
        cluster: &'a Cluster,
        steps: StepLog<'a>,
        played: &'a Mutex<Played>,
    ) -> (Actions<'a>, impl Future<Output = ()> + Send + 'a) {
        let (started, mut arrivals) = mpsc::unbounded_channel();

        let run = async move {
            let mut running = FuturesUnordered::new();
            loop {
                tokio::select! {
                    Some(action) = arrivals.recv() => running.push(action),
                    Some(()) = running.next() => {}
                    else => std::future::pending().await,
                }
            }
        };
        let actions = Actions {
            cluster,
            steps,
            played,
            started,
        };
        (actions, run)
    }

    /// Sends an action to exactly this node, whether it leads or not.
    pub(super) fn start(
        &self,
        name: &'a str,
        node: NodeId,
        targets: Vec<NodeId>,
        done_when: DoneWhen,
    ) -> Ending {
        let Actions {
            cluster,
            steps,
            played,
            ..
        } = *self;
        let (end, ending) = oneshot::channel();

        let mut description = format!("{name} ran on {node}");
        if !targets.is_empty() {
            description += &format!(" for {}", list(&targets));
        }
        let mut involved = targets.clone();
        involved.retain(|target| *target != node);
        involved.insert(0, node);
        let step = steps.begin(Some(name), &involved, description);

        // Only the end of the sequence undoes such an action.
        let has_undo = cluster
            .actions()
            .find(name)
            .is_ok_and(|(_, action)| action.undo.is_some());
        let stays_in_force = has_undo || super::takes_votes(name);

        // Neither receiver is needed any more if a send fails.
        let _ = self.started.send(Box::pin(async move {
            let result = run(cluster, played, name, node, targets, done_when).await;
            steps.note(step, result.clone().map(|()| SUCCEEDED.into()));
            if !stays_in_force {
                steps.end(step);
            }
            match &result {
                Ok(()) => drop(lock(played).completed.insert(name.into())),
                Err(error) => drop(lock(played).errors.insert(name.into(), error.clone())),
            }
            let _ = end.send(result);
        }));
        ending
    }
}

async fn run(
    cluster: &Cluster,
    played: &Mutex<Played>,
    name: &str,
    node: NodeId,
    targets: Vec<NodeId>,
    done_when: DoneWhen,
) -> Result<(), String> {
    let actions = cluster.actions();
    let target = targets.first().copied().unwrap_or(node);

    let changes = match name {
        ADD_MEMBER => targets.into_iter().map(Change::Add).collect(),
        PROMOTE_MEMBER => targets.into_iter().map(Change::Promote).collect(),
        DEMOTE_MEMBER => targets.into_iter().map(Change::Demote).collect(),
        REMOVE_MEMBER => targets.into_iter().map(Change::Remove).collect(),
        SET_VOTERS => vec![Change::Voters(targets)],
        // The built-in store has no table of actions.
        TRANSFER_LEADER if actions.find(name).is_err() => {
            return actions.hand_over(node, target).await;
        }
        _ => {
            let mut scope = actions.scope(node, target).await;
            let result = match done_when {
                DoneWhen::Succeeded => actions.act(name, &mut scope).await,
                DoneWhen::EffectShown => actions.perform_unjudged(name, &mut scope).await.map(drop),
            };

            // An action that has timed out may still have had its effect.
            lock(played)
                .undos
                .push((name.into(), scope, result.is_ok()));
            return result;
        }
    };

    for change in &changes {
        let mut leaving = cluster.members().led();
        match change {
            Change::Remove(target) => leaving.retain(|member| member == target),
            Change::Voters(voters) => leaving.retain(|member| !voters.contains(member)),
            _ => leaving.clear(),
        }

        // Any other change may bring a node back, even if its outcome stays unknown.
        if !matches!(change, Change::Remove(_)) {
            lock(played).removed.clear();
        }
        cluster
            .members()
            .change(node, change, Duration::MAX)
            .await?;
        lock(played).removed.extend(leaving);
    }
    Ok(())
}

/// Reverts the actions that have an undo, the last one first.
pub(super) async fn undo(cluster: &Cluster, played: &Mutex<Played>) {
    let undos = std::mem::take(&mut lock(played).undos);

    for (name, scope, has_succeeded) in undos.into_iter().rev() {
        // The cluster repeats a necessary undo that fails, and the check of the recovery names it.
        let _ = cluster.actions().undo(&name, &scope, has_succeeded).await;
    }
}
