//! One action from its first call to its undo, and the measurement of its effect.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::deployment::actions::OF_MEMBERS;
use crate::deployment::actions::{Action, Call, Effect, Operator, Restart, Scope, TRANSFER_LEADER};
use crate::deployment::backups::BACKUP;
use crate::deployment::{BoxFuture, Members};
use crate::health::behaviour::Cue;
use crate::{ActionControl, SUPERVISOR};
use console::excerpt::excerpt;
use records::node::NodeId;
use records::run::observation::{ActionOutcome, ActionRun, Observation};
use stdx::clock::nanos;
use stdx::sync::lock;

/// Time between two looks for an effect.
const LOOK: Duration = Duration::from_millis(100);
/// Time that a node gets to end before its restart. Then it is killed.
const ENDS_WITHIN: Duration = Duration::from_secs(5);
/// Length of the longest output that an effect quotes, in characters.
const QUOTED: usize = 60;
/// Length of an action that has not succeeded yet.
const GUESSED_LENGTH: Duration = Duration::from_millis(300);
/// Time that a built-in database gets for a handover.
const HANDS_OVER_WITHIN: Duration = Duration::from_secs(2);

/// Why an action has not worked.
enum Problem {
    Failed(String),
    NoEffect(String),
}

impl Problem {
    fn into_text(self) -> String {
        let (Problem::Failed(text) | Problem::NoEffect(text)) = self;
        text
    }
}

/// What an action changes if it works.
#[derive(Debug, PartialEq)]
enum Reading {
    Leaders(Vec<NodeId>),
    Members(Members),
    Output(String),
}

impl<'a> ActionControl<'a> {
    /// Returns the action with this name, and the means to do it.
    ///
    /// # Errors
    /// The database has none.
    pub fn find(self, name: &str) -> Result<(&'a dyn Operator, &'a Action), String> {
        let operator = self.0.protocols().operator;
        let found = operator.and_then(|operator| Some((operator, operator.actions().get(name)?)));
        found.ok_or_else(|| format!("the system has no action {name}"))
    }

    /// Returns the present values of the placeholders, for a call on `node`.
    pub async fn scope(self, node: NodeId, target: NodeId) -> Scope {
        let leader = self
            .0
            .members()
            .leader_among(&self.0.addresses.layout().peers_of(node));
        Scope {
            node,
            target,
            leader,
            members: self.0.ask_members(leader.unwrap_or(node)).await,
            input: String::new(),
            backup: None,
        }
    }

    /// Returns a future that makes the calls of an action, and notes whether they failed. It needs no cluster, so it
    /// can outlive a caller who does not wait.
    pub(super) fn calls(
        self,
        name: &str,
        mut scope: Scope,
    ) -> BoxFuture<'static, Result<Scope, String>> {
        let (deployment, name) = (self.0.deployment.clone(), name.to_owned());
        let action = self.find(&name).map(|(_, action)| action.clone());
        let changes_cluster = |action: &Action| {
            !action.is_plain() || action.ends_target || action.effect == Some(Effect::Members)
        };
        if OF_MEMBERS.contains(&name.as_str()) || action.as_ref().is_ok_and(changes_cluster) {
            self.0
                .end_crash_points(Some("an action changed the members or ended a node"));
        }

        let failures = self.0.pending.failures.clone();
        let lengths = self.0.pending.lengths.clone();
        let repairs = self.0.pending.repairs.clone();

        lock(&self.0.pending.latest).clone_from(&name);

        let run_began = self.0.began;
        self.0.behaviour.cue(Cue::Action, scope.node);
        Box::pin(async move {
            let action = action?;
            let operator = deployment
                .protocols()
                .operator
                .ok_or("the system has no actions")?;

            let backups = deployment.protocols().backups.filter(|_| name == BACKUP);
            let attempt = backups
                .map(|backups| backups.archive().begin(scope.node, run_began))
                .transpose()
                .map_err(|error| format!("cannot create the directory of the backup: {error}"))?;
            scope.backup = attempt.as_ref().map(|attempt| attempt.backup.number);

            // The run may end before the call does.
            lock(&failures)
                .entry(name.clone())
                .or_insert_with(|| "it has not ended".into());
            let done = async {
                if let Some(input) = &action.input {
                    scope.input = operator.call(&name, input, &scope, action.timeout).await?;
                }
                operator
                    .call(&name, &action.call(), &scope, action.timeout)
                    .await
            };

            let began = Instant::now();
            let done = done.await;
            if done.is_ok() {
                lock(&lengths).insert(name.clone(), began.elapsed());
            }

            if let Some(attempt) = attempt.filter(|_| done.is_ok()) {
                attempt.succeed();
            }
            lock(&repairs).note(&name, done.is_ok());
            match &done {
                Ok(_) => lock(&failures).remove(&name),
                Err(problem) => lock(&failures).insert(name, problem.clone()),
            };
            done.map(|_| scope)
        })
    }

    /// Returns the time that the action which began last is likely to take.
    pub fn expected_length(self) -> Duration {
        let pending = &self.0.pending;
        let name = lock(&pending.latest).clone();
        lock(&pending.lengths)
            .get(&name)
            .copied()
            .unwrap_or(GUESSED_LENGTH)
    }

    /// Ends the calls of actions that are in progress, so that one that hangs does not hold up an interrupted run.
    pub fn stop(self) {
        self.0.pending.stopped.notify_waiters();
    }

    /// Makes the calls of an action, and restarts its node if it asks for that. Fills `scope.input`.
    ///
    /// # Errors
    /// A call or the restart failed.
    pub async fn act(self, name: &str, scope: &mut Scope) -> Result<(), String> {
        *scope = tokio::select! {
            done = self.calls(name, scope.clone()) => done?,
            () = self.0.pending.stopped.notified() => return Err("the run was stopped before it ended".into()),
        };
        match self.find(name)? {
            (
                operator,
                Action {
                    restart: Some(restart),
                    ..
                },
            ) => self.restart(operator, restart, scope).await,
            _ => Ok(()),
        }
    }

    /// Does an action and waits for its effect, which it returns in words.
    ///
    /// # Errors
    /// The action failed, or changed nothing within its time limit.
    pub async fn perform(self, name: &str, scope: &mut Scope) -> Result<String, String> {
        let (_, action) = self.find(name)?;
        let successor = (name == TRANSFER_LEADER && action.has_target()).then_some(scope.target);

        let began = Instant::now();
        let result = self.measure(name, scope).await;
        self.observe(name, scope.node, successor, began, result.as_ref().err());

        result.map_err(Problem::into_text)
    }

    /// Like [`Self::perform`], but leaves no evidence for the check `calm`. On a cluster without load, a correct action
    /// may find nothing to change.
    ///
    /// # Errors
    /// The action failed, or changed nothing within its time limit.
    pub async fn perform_unjudged(self, name: &str, scope: &mut Scope) -> Result<String, String> {
        self.measure(name, scope).await.map_err(Problem::into_text)
    }

    /// Records the end of an action, for the check `calm`.
    fn observe(
        self,
        name: &str,
        node: NodeId,
        successor: Option<NodeId>,
        began: Instant,
        problem: Option<&Problem>,
    ) {
        let peers = self.0.addresses.layout().peers_of(node);
        let leader = self.0.members().leader_among(&peers);

        let outcome = match (problem, leader.zip(successor)) {
            (Some(Problem::Failed(error)), _) => ActionOutcome::Failed(error.clone()),
            (Some(Problem::NoEffect(seen)), _) => ActionOutcome::NoEffect(seen.clone()),
            (None, Some((leader, successor))) if ![successor, node].contains(&leader) => {
                ActionOutcome::NoEffect(format!("{leader} became leader, and not {successor}"))
            }
            (None, _) => ActionOutcome::Worked,
        };
        self.0.observe(&Observation::Action(ActionRun {
            time_ns: self.0.now_ns(),
            duration_ns: nanos(began.elapsed()),
            name: name.into(),
            node: node.to_string(),
            successor: successor.map(|node| node.to_string()),
            outcome,
        }));
    }

    async fn measure(self, name: &str, scope: &mut Scope) -> Result<String, Problem> {
        let (operator, action) = self.find(name).map_err(Problem::Failed)?;
        let effect = (action.effect).or((name == TRANSFER_LEADER).then_some(Effect::Leader));
        let read = async |scope: &Scope| match (&action.probe, effect) {
            (Some(probe), _) => {
                let output = operator.call(name, probe, scope, action.timeout).await;
                output.map(|output| Some(Reading::Output(output)))
            }
            (None, Some(Effect::Leader)) => {
                let group = self.0.addresses.layout().peers_of(scope.node);
                Ok(Some(Reading::Leaders(
                    self.0.members().primaries_among(&group),
                )))
            }
            (None, Some(Effect::Members)) => {
                let members = self.scope(scope.node, scope.target).await.members;
                let members = members.ok_or("no node lists the members")?;
                Ok(Some(Reading::Members(members)))
            }
            (None, None) => Ok(None),
        };
        let ends = self.0.processes().tally(scope.node).ends;
        let before = read(scope).await.map_err(Problem::Failed)?;
        self.act(name, scope).await.map_err(Problem::Failed)?;
        let Some(before) = before else {
            return Ok(format!("succeeded on {}", scope.node));
        };
        let end = Instant::now() + action.timeout;
        loop {
            let now = read(scope).await;
            if let Ok(Some(now)) = &now
                && let Some(change) = before.change_to(now, scope.node)
            {
                return Ok(change);
            }

            // A restart resets counters, so the probe may never change.
            let has_ended = self.0.processes().tally(scope.node).ends > ends;
            if has_ended && action.probe.is_some() && action.restart.is_none() {
                let text = format!("{} ended before the effect showed", scope.node);
                return Err(Problem::Failed(text));
            }

            if Instant::now() >= end {
                let (node, same) = (scope.node, now.err().unwrap_or_else(|| before.unchanged()));
                let time = humantime::format_duration(action.timeout);
                return Err(Problem::NoEffect(format!(
                    "it succeeded on {node}, but after {time} {same}"
                )));
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Runs the undo of an action, if it has one. If that fails although `is_owed`, [`super::tend`] repeats it,
    /// because other faults may be in its way.
    ///
    /// # Errors
    /// The call failed.
    pub async fn undo(self, name: &str, scope: &Scope, is_owed: bool) -> Result<(), String> {
        let (operator, action) = self.find(name)?;
        let Some(undo): Option<&Call> = action.undo.as_ref() else {
            return Ok(());
        };
        let scope = Scope {
            input: scope.input.clone(),
            ..self.scope(scope.node, scope.target).await
        };
        let done = operator.call(name, undo, &scope, action.timeout).await;
        let key = format!("{name} (its undo on {})", scope.node);
        lock(&self.0.pending.repairs).note(&key, done.is_ok());
        match &done {
            Ok(_) => drop(lock(&self.0.pending.failures).remove(&key)),
            Err(problem) if is_owed => {
                lock(&self.0.pending.failures).insert(key, problem.clone());
                lock(&self.0.pending.undos).push((name.to_owned(), scope));
            }
            Err(_) => {}
        }
        done.map(drop)
    }

    /// Returns true if the harness can choose the leader.
    pub fn can_hand_over(self) -> bool {
        self.find(TRANSFER_LEADER).is_ok() || self.0.protocols().administration.is_some()
    }

    /// Asks the leader to hand over to another node, which then leads soon.
    ///
    /// # Errors
    /// The leader refused, or the database has no such request.
    pub async fn hand_over(self, leader: NodeId, to: NodeId) -> Result<(), String> {
        match self.find(TRANSFER_LEADER) {
            Ok(_) => {
                let mut scope = self.scope(leader, to).await;
                self.perform(TRANSFER_LEADER, &mut scope).await.map(drop)
            }
            Err(_) => self.hand_over_built_in(leader, to).await,
        }
    }

    async fn hand_over_built_in(self, leader: NodeId, to: NodeId) -> Result<(), String> {
        let Some(administration) = self.0.protocols().administration else {
            return Err("the harness cannot choose this system's leader".into());
        };
        let members = self.0.members();
        let before = members.leader_and_term();

        let began = Instant::now();
        administration.hand_over(leader, to).await?;
        let has_elected = members
            .elects(&members.led(), before, HANDS_OVER_WITHIN)
            .await;

        let problem = (!has_elected)
            .then(|| Problem::NoEffect(format!("it succeeded on {leader}, but no other node led")));
        self.observe(TRANSFER_LEADER, leader, Some(to), began, problem.as_ref());
        Ok(())
    }

    /// Returns the last failure of an action, unless it has succeeded since.
    pub fn failure_of(self, name: &str) -> Option<String> {
        lock(&self.0.pending.failures).get(name).cloned()
    }

    /// Ends `scope.node` and starts it again. A fault may still hold it down.
    pub(super) async fn restart(
        self,
        operator: &dyn Operator,
        restart: &Restart,
        scope: &Scope,
    ) -> Result<(), String> {
        let node = scope.node;
        operator.start_with(&restart.flags, scope)?;
        let prepared = if restart.empty {
            self.0.processes().kill(SUPERVISOR, node)?;
            // A fault may stall the disk, and its heal must not wait behind this.
            tokio::task::block_in_place(|| {
                (self.0.disks().replace_files(node, clear))
                    .map_err(|error| format!("cannot delete the data of {node}: {error}"))?;
                operator
                    .set_up(node)
                    .inspect(|()| self.0.disks().settle(node))
            })
        } else {
            // Ignore the error: a node that was slow to end has been killed.
            let _ = self.0.processes().term(SUPERVISOR, node, ENDS_WITHIN).await;
            Ok(())
        };
        if restart.empty && prepared.is_ok() {
            self.0.happened(node, "emptied", None);
        }
        self.0.members().restarted(node);
        prepared.and(self.0.processes().let_start(SUPERVISOR, node))
    }
}

impl Reading {
    /// Describes the difference to a later reading at `node`. `None` if there is none.
    fn change_to(&self, now: &Reading, node: NodeId) -> Option<String> {
        match (self, now) {
            (Reading::Leaders(before), Reading::Leaders(now)) => {
                let new = now.iter().find(|node| !before.contains(node))?;
                Some(format!("{new} became leader"))
            }
            (Reading::Members(before), Reading::Members(now)) => {
                let (before, now) = (listed(before), listed(now));
                (before != now).then(|| format!("the members changed from {before} to {now}"))
            }
            (Reading::Output(before), Reading::Output(now)) => (before != now).then(|| {
                let (before, now) = (short(before), short(now));
                format!("the probe of {node} changed from '{before}' to '{now}'")
            }),
            _ => None,
        }
    }

    fn unchanged(&self) -> String {
        match self {
            Reading::Leaders(_) => "no other node led".into(),
            Reading::Members(members) => format!("the members still were {}", listed(members)),
            Reading::Output(output) => format!("its probe still gave '{}'", short(output)),
        }
    }
}

fn listed(members: &Members) -> String {
    let all: BTreeSet<_> = members.voters.union(&members.learners).collect();
    let name = |node: &NodeId| match members.voters.contains(node) {
        true => node.to_string(),
        false => format!("{node} (learner)"),
    };
    all.into_iter().map(name).collect::<Vec<_>>().join(", ")
}

fn short(output: &str) -> String {
    excerpt(output, QUOTED)
}

/// Deletes all that a folder contains.
fn clear(folder: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => std::fs::remove_dir_all(entry.path())?,
            false => std::fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}
