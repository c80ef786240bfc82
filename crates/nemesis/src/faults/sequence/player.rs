//! Plays the steps of a sequence on a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Instant;

use cluster::deployment::Reports;
use cluster::deployment::actions::{
    DEMOTE_MEMBER, OF_MEMBERS, REMOVE_MEMBER, SET_VOTERS, Scope, TRANSFER_LEADER,
};
use console::counts::counted;
use records::faults::sequence::{
    Control, Event, Form, Letter, Links, Means, Role, Roles, Sequence, Step,
};
use records::run::observation::Harm;
use sandbox::links::{LinkId, MessageWatch};
use stdx::sync::lock;
use tokio::time::timeout_at;

use super::actions::{Actions, DoneWhen, Ending};
use super::cast::Cast;
use super::clients::Clients;
use crate::faults::link_faults::Link;
use crate::faults::prelude::*;
use crate::faults::stage::Stage;
use cluster::health::orders;

/// Time for which a step waits for a node that reaches no majority, in failovers. The request must arrive before the
/// node notices the fault.
const BRIEFLY: f64 = 0.05;
/// Lower limit of that time.
const AT_LEAST: Duration = Duration::from_millis(10);
/// Time for which a step waits for a node that should answer, in failovers.
const PATIENTLY: f64 = 2.0;
/// Time between two looks at the statuses after a step.
const LOOK_FOR_STATUSES: Duration = Duration::from_millis(3);
/// Time in which a watch learns the sizes of heartbeats, in failovers.
const BASELINE: f64 = 0.4;
/// Time for which a whole cluster may refuse a change of members. etcd demands that its members have been connected for
/// five seconds (`HealthInterval` in its source).
const MEMBERS_SETTLE: Duration = Duration::from_secs(6);

/// The results of a sequence. They outlive the player, which an interrupt can end at any step.
#[derive(Default)]
pub(super) struct Played {
    pub(super) cast: BTreeMap<Letter, NodeId>,
    /// True if the cluster was not ready, so that no step was taken.
    pub(super) skipped: bool,
    /// True while a step lets the run's workload run.
    pub(super) is_loaded: bool,
    /// Number of steps that have run to their end.
    pub(super) taken: usize,
    /// The nodes whose removal was acknowledged, since the last request that could add a node.
    pub(super) removed: BTreeSet<NodeId>,
    /// Names of the actions that have succeeded.
    pub(super) completed: BTreeSet<String>,
    /// Each action that may need its undo, and whether the action has succeeded.
    pub(super) undos: Vec<(String, Scope, bool)>,
    /// Number of new messages during the last wait for one.
    pub(super) messages: Option<u32>,
    /// True if an awaited message never came.
    pub(super) has_waited_in_vain: bool,
    /// Names of the actions that went to a node without a fault, and so must succeed at least once.
    expected: BTreeSet<String>,
    /// The last error of each action that has failed.
    pub(super) errors: BTreeMap<String, String>,
    /// Why the sequence has not tested what its steps say.
    gap: Option<String>,
}

impl Played {
    /// Returns the reason why the sequence has not tested what its steps say. `None` if it has tested that.
    pub(super) fn first_gap(&self) -> Option<String> {
        let failed = self
            .expected
            .difference(&self.completed)
            .next()
            .map(|name| {
                let error = self
                    .errors
                    .get(name)
                    .map_or("it has not ended", String::as_str);
                format!("{name} failed at a node with a majority: {error}")
            });
        self.gap.clone().or(failed)
    }
}

/// The operations of the clients during a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    /// Only the operations that the steps order.
    Ordered,
    /// The operations of the run's workload.
    Workload,
}

/// A sequence in progress.
pub(super) struct Player<'a> {
    pub(super) load: Load,
    /// True if the steps were given. Their author relies on each step, while the generator only guesses what can happen.
    pub(super) is_given: bool,
    pub(super) began: Instant,
    pub(super) stage: Stage<'a>,
    pub(super) cast: Cast<'a>,
    pub(super) clients: Clients<'a>,
    pub(super) played: &'a Mutex<Played>,
    actions: Actions<'a>,
    pub(super) open_actions: Vec<Ending>,
    /// `None` unless a step waits for a message.
    pub(super) watch: Option<MessageWatch>,
    /// Time at which a whole cluster lost all messages of its leader, until the next fault.
    pub(super) lost_leader: Option<Instant>,
    /// True once the steps have begun, if one of them can take the vote of a node.
    pub(super) changes_members: bool,
}

/// Plays a sequence. With ordered operations, it then heals its faults, and waits until the cluster serves.
///
/// # Errors
/// A node cannot be killed, paused or started.
pub(super) async fn play<'a>(
    stage: Stage<'a>,
    sequence: &'a Sequence,
    form: Form,
    load: Load,
    played: &'a Mutex<Played>,
) -> Result<(), String> {
    let cluster = stage.cluster;
    let (actions, run_actions) = Actions::new(cluster, stage.step_log(), played);

    let mut player = Player {
        load,
        is_given: form == Form::Given,
        began: Instant::now(),
        cast: Cast::new(cluster, stage.nodes.clone()),
        stage,
        clients: Clients::new(cluster),
        played,
        actions,
        open_actions: Vec::new(),
        watch: None,
        lost_leader: None,
        changes_members: false,
    };
    let play = async {
        match load {
            Load::Ordered => player.play_with_ending(&sequence.steps).await,
            Load::Workload => player.take_steps(&sequence.steps).await,
        }
    };
    tokio::select! {
        result = play => result,
        () = run_actions => unreachable!("the future of the actions never ends"),
    }
}

impl<'a> Player<'a> {
    async fn play_with_ending(&mut self, steps: &'a [Step]) -> Result<(), String> {
        self.stage.cluster.links().record_messages();
        self.prepare_observers(steps).await;
        if !self.agrees(self.began, Duration::ZERO).await {
            lock(self.played).skipped = true;
            self.note_gap("the cluster was not ready for the sequence".into());
            return Ok(());
        }
        self.changes_members = steps.iter().any(super::changes_members);
        self.stage.cast(self.stage.leader_now());
        self.cast = Cast::new(self.stage.cluster, self.stage.nodes.clone());

        self.take_steps(steps).await?;
        self.watch = None;
        self.stage.cluster.serving().observers().end_steps();
        self.stage.step_log().set_position(None);
        if self.has_failed_to_recover() {
            return Ok(());
        }
        self.stage.cluster.hold().wait_for_check().await;
        self.end().await
    }

    fn has_failed_to_recover(&self) -> bool {
        self.stage.cluster.serving().unrecovered().is_some()
    }

    async fn take_steps(&mut self, steps: &'a [Step]) -> Result<(), String> {
        if steps.iter().any(Step::waits_for_message) {
            let links = &self.stage.props.links.0;
            self.suspend_renewals(true);
            self.watch = Some(self.stage.cluster.links().watch_messages(links));
            tokio::time::sleep(self.stage.unit.mul_f64(BASELINE)).await;
            self.suspend_renewals(false);
        }

        for (position, step) in steps.iter().enumerate() {
            // Nobody has read the text of a scenario's steps.
            if self.load == Load::Ordered {
                self.stage.step_log().set_position(Some(position + 1));
            }

            if self.load == Load::Workload && *step == Step::Wait(Event::Service) {
                // Any further step could hide that the majority is stuck.
                if !self.stage.serves(&self.serving_side()).await {
                    break;
                }
                continue;
            }

            let before = position.checked_sub(1).map(|before| &steps[before]);
            self.take_step(before, step, steps.get(position + 1))
                .await?;
            lock(self.played).cast.clone_from(&self.cast.letters);
            lock(self.played).taken = position + 1;

            if self.watch.is_some() && !steps[position..].iter().any(Step::waits_for_message) {
                self.watch = None;
                self.observe_silent();
            }

            // A further step could free the stuck node before Ordeal has collected the evidence.
            if self.has_failed_to_recover() {
                break;
            }
        }
        Ok(())
    }

    /// Returns the nodes that should acknowledge writes. Of a pair of nodes, that is the first leader's standby.
    fn serving_side(&self) -> Vec<NodeId> {
        let majority = self.cast.majority();
        if 2 * majority.len() > self.stage.nodes.len() {
            majority
        } else {
            self.stage.others(self.stage.nodes[0])
        }
    }

    async fn take_step(
        &mut self,
        before: Option<&Step>,
        step: &'a Step,
        next: Option<&Step>,
    ) -> Result<(), String> {
        // The step may cause the awaited message at once. But the links hold their messages during a step after a wait.
        let is_held = before.is_some_and(Step::waits_for_message) && !step.waits_for_message();
        let is_trigger = next.is_some_and(Step::waits_for_message) && !step.waits_for_message();
        if step.waits_for_message() && before.is_none_or(Step::waits_for_message) {
            self.await_message(Some(step));
        } else if is_trigger && !is_held {
            self.name_roles_of(step);
            self.await_message(next);
        }

        if !matches!(step, Step::Write { .. } | Step::Load { .. } | Step::Wait(_)) {
            self.clients.note_fault();
        }

        let is_hurried = is_trigger || is_held;
        let repairs = matches!(
            step,
            Step::Heal
                | Step::Release(_)
                | Step::Block(..)
                | Step::Process(Control::Start | Control::Resume, _)
        );
        if repairs && !is_hurried && before.is_some() {
            self.stage.cluster.hold().wait_for_check().await;
        }
        match step {
            Step::Block(means, links) => self.block(*means, links, BTreeMap::new()),
            Step::AlsoBlock(means, links) => self.block(*means, links, self.cast.blocked.clone()),
            Step::Heal => self.heal_links(),
            Step::Release(links) => self.release(links),
            Step::Load { is_on } => self.set_load(*is_on),
            Step::Process(control, roles) => self.control(*control, roles).await?,
            Step::Write { count, node } => self.write(*count, *node, is_hurried).await,
            Step::Run {
                action,
                nodes,
                targets,
            } => self.run(action, nodes, targets.as_ref(), is_hurried).await,
            Step::Wait(event) => self.wait_for(*event).await,
        }

        if is_held && is_trigger {
            self.await_message(next);
        } else if let Some(watch) = self.watch.as_ref().filter(|_| is_held) {
            watch.release();
        }

        // Reads would be messages too, and would delay the step that must follow a message at once.
        if !is_trigger && !step.waits_for_message() {
            self.read_everywhere().await;
        }
        Ok(())
    }

    /// Gives the letters of a step their nodes, so that the next step cannot give them to other nodes.
    fn name_roles_of(&mut self, step: &Step) {
        for role in step.roles() {
            self.cast.node(role);
        }
    }

    /// Lets the watch count towards the message for which a step waits. A new letter goes to the node that gets there first.
    fn await_message(&self, wait: Option<&Step>) {
        let (Some(watch), Some(Step::Wait(Event::Message { number, from, to }))) =
            (&self.watch, wait)
        else {
            return;
        };

        let mut links = Vec::new();
        for sender in self.cast.candidates(*from) {
            for receiver in self.cast.candidates(*to) {
                links.push(LinkId {
                    from: sender.0,
                    to: receiver.0,
                });
            }
        }
        self.suspend_renewals(true);
        watch.release();
        watch.stop_at(*number, &links);
    }

    async fn write(&mut self, count: u32, node: Role, is_hurried: bool) {
        let node = self.cast.node(node);
        let deadline = self.deadline(&[node], is_hurried);
        let steps = self.stage.step_log();
        let step = steps.begin(
            None,
            &[node],
            format!(
                "clients were asked for {} at {node}",
                counted(count, "write")
            ),
        );

        let mut answer = self.clients.write(node, count, deadline).await;
        if self.cast.is_hindered(node) && !is_hurried {
            let sent = count - self.clients.give_up_unsent(count);
            let lack = format!(
                "only {sent} of {count} writes were sent to {node}, because all clients were waiting"
            );

            if sent < count.min(orders::SPARE_WRITERS) && self.is_given {
                self.note_gap(format!("{lack}: raise --concurrency"));
            }
            if sent < count {
                answer = Err(lack);
            }
        }
        steps.end_with(
            step,
            answer.map(|()| "the last write was acknowledged".into()),
        );
    }

    /// Blocks links beside those in `kept`, and restores all others.
    fn block(&mut self, means: Means, links: &Links, kept: BTreeMap<Link, Rule>) {
        let is_one_way = matches!(links, Links::From(_) | Links::To(_) | Links::OneWay(..));
        let rule = match means {
            Means::Cut if is_one_way => self.stage.one_way_cut(),
            Means::Cut => Rule::Drop,
            Means::Hold => Rule::Hold(Duration::ZERO),
            Means::Reset => Rule::Reset,
        };

        let leader = self.cast.node(Role::Leader);
        let was_whole = self.cast.is_whole();
        let links = self.cast.links(links, &self.stage.props.links.0);
        self.cast.blocked = kept;
        self.cast
            .blocked
            .extend(links.into_iter().map(|link| (link, rule.clone())));
        self.wire();

        // The other nodes notice a reset at once, which would make failovers seem faster than they are.
        let is_clean_loss = was_whole
            && means != Means::Reset
            && self.cast.is_hindered(leader)
            && self.cast.has_clean_majority();
        self.lost_leader = is_clean_loss.then(Instant::now);
    }

    pub(super) fn heal_links(&mut self) {
        self.cast.blocked.clear();
        self.lost_leader = None;
        self.wire();
    }

    fn release(&mut self, links: &Links) {
        let links = self.cast.links(links, &self.stage.props.links.0);
        self.cast.blocked.retain(|link, _| !links.contains(link));
        self.lost_leader = None;
        self.wire();
    }

    fn wire(&self) {
        let blocked = &self.cast.blocked;
        self.stage
            .wire(|from, to| blocked.get(&(from, to)).cloned().unwrap_or_default());
    }

    pub(super) fn is_loaded(&self) -> bool {
        lock(self.played).is_loaded
    }

    pub(super) fn set_load(&self, is_on: bool) {
        let steps = self.stage.step_log();
        let state = if is_on { "started" } else { "stopped" };
        steps.end(steps.begin(None, &[], format!("the workload was {state}")));

        lock(self.played).is_loaded = is_on;
        self.stage.cluster.set_quiet(!is_on);
    }

    async fn control(&mut self, control: Control, roles: &Roles) -> Result<(), String> {
        let processes = self.stage.cluster.processes();
        let mut nodes = self.cast.nodes(roles);
        self.lost_leader = None;

        // The other nodes stay down, because a later step means to start them.
        if control == Control::Restart && *roles == Roles::All {
            nodes.retain(|node| !self.cast.is_down(*node));
        }
        if matches!(control, Control::Crash | Control::Restart) {
            self.stage.kill_at_once(&nodes).await?;
        }

        match control {
            Control::Crash => self.cast.crashed.extend(&nodes),
            Control::Start | Control::Restart => {
                self.cast.crashed.retain(|node| !nodes.contains(node));
                self.start(&nodes)?;
            }
            Control::Pause => self.stage.pause(&nodes)?,
            Control::Resume => {
                self.stage.step_log().note_repair(&nodes, "resumed");
                self.stage.resume(&nodes);
            }
        }

        for node in nodes {
            if !self.cast.is_down(node) && !processes.is_paused(node) {
                self.cast.stopped.remove(&node);
            } else {
                self.cast.stopped.insert(node);
            }
        }
        Ok(())
    }

    /// Starts those of these nodes that are down.
    pub(super) fn start(&self, nodes: &[NodeId]) -> Result<(), String> {
        let steps = self.stage.step_log();
        steps.note_repair(nodes, "started");

        for &node in nodes {
            // A node may still end because of this fault, if the promises say so.
            self.stage
                .cluster
                .processes()
                .let_start(self.stage.fault.id, node)?;
        }
        steps.release(Harm::Kill, nodes);
        Ok(())
    }

    async fn run(
        &mut self,
        action: &'a str,
        nodes: &Roles,
        targets: Option<&Roles>,
        is_hurried: bool,
    ) {
        let nodes = self.cast.nodes(nodes);
        let targets = targets.map_or_else(Vec::new, |roles| self.cast.nodes(roles));

        // A task needs no other node than a majority. But the next step may be meant to interrupt the task.
        let is_task =
            action != TRANSFER_LEADER && !OF_MEMBERS.contains(&action) && targets.is_empty();
        let is_served = self.cast.has_clean_majority()
            && nodes.iter().any(|node| !self.cast.is_hindered(*node));

        // Under a fault, a refusal may be the very thing that the sequence tests.
        let has_no_fault = self.stage.cluster.harms_of(self.stage.fault.id).is_empty();
        let is_expected = !is_hurried && (is_task && is_served || self.is_given && has_no_fault);
        if is_expected {
            lock(self.played).expected.insert(action.into());
        }

        // A generated action often has nothing to change, and would wait for its effect until its time limit.
        let done_when = if is_expected && self.is_given {
            DoneWhen::EffectShown
        } else {
            DoneWhen::Succeeded
        };

        let must_work = has_no_fault && !lock(self.played).completed.contains(action);
        let began = Instant::now();

        while let Some(error) = self
            .try_action(action, &nodes, &targets, is_hurried, done_when)
            .await
        {
            if !must_work {
                return;
            }
            if !self.may_be_early(action, &nodes) || began.elapsed() > MEMBERS_SETTLE {
                return self.note_gap(format!("{action} failed before any fault: {error}"));
            }
            tokio::time::sleep(MEMBERS_SETTLE / 20).await;
        }
    }

    /// Returns true if the database may accept a refused change of members later.
    ///
    /// Time does not help a request at a follower, a list of voters that the database cannot reach in one change, or a
    /// removal that an earlier change of this sequence may have made obsolete.
    fn may_be_early(&self, action: &str, nodes: &[NodeId]) -> bool {
        let follows_change = OF_MEMBERS
            .iter()
            .any(|name| lock(self.played).completed.contains(*name));
        let may_be_obsolete = follows_change && [DEMOTE_MEMBER, REMOVE_MEMBER].contains(&action);

        OF_MEMBERS.contains(&action)
            && action != SET_VOTERS
            && !may_be_obsolete
            && nodes.contains(&self.cast.leader())
    }

    /// Returns the last error, if the action has failed at a node before its deadline.
    async fn try_action(
        &mut self,
        action: &'a str,
        nodes: &[NodeId],
        targets: &[NodeId],
        is_hurried: bool,
        done_when: DoneWhen,
    ) -> Option<String> {
        let mut endings = Vec::new();
        for &node in nodes {
            let involved = [&[node], targets].concat();
            let ending = self.actions.start(action, node, targets.into(), done_when);
            endings.push((ending, self.deadline(&involved, is_hurried)));
        }

        let mut errors = Vec::new();
        for (mut ending, deadline) in endings {
            match timeout_at(deadline.into(), &mut ending).await {
                Ok(Ok(Err(error))) => errors.push(error),
                Ok(_) => {}
                Err(_) => self.open_actions.push(ending),
            }
        }
        errors.pop()
    }

    pub(super) async fn read_everywhere(&mut self) {
        let cluster = self.stage.cluster;
        if self.load == Load::Workload {
            return cluster.serving().stepped();
        }
        if self.is_loaded() {
            cluster.serving().stepped();
        }

        self.observe_silent();
        let deadline = Instant::now() + self.briefly();
        let nodes = self.running_with_clients();
        self.clients.read_newest(&nodes, deadline).await;
        self.refresh_statuses().await;
    }

    pub(super) fn running_with_clients(&self) -> Vec<NodeId> {
        let cluster = self.stage.cluster;
        let mut nodes = self.stage.nodes.clone();
        nodes.retain(|node| {
            cluster.addresses().layout().service_of(*node).has_clients
                && cluster.processes().is_running(*node)
        });
        nodes
    }

    /// Waits briefly for a new status of each node that is up. Most steps are shorter than the time between two regular
    /// statuses, and a report shows the state after each step.
    async fn refresh_statuses(&self) {
        let cluster = self.stage.cluster;
        let mut nodes = self.stage.nodes.clone();
        nodes.retain(|node| {
            cluster.processes().is_up(*node) && cluster.reports_of(*node) != Reports::Nothing
        });

        let asked = Instant::now();
        cluster.members().ask_now();
        while cluster.members().statuses_among(&nodes, asked).len() < nodes.len()
            && asked.elapsed() < self.briefly()
        {
            tokio::time::sleep(LOOK_FOR_STATUSES).await;
        }
    }

    /// Returns the time until which a step waits for a request that needs these nodes.
    fn deadline(&self, nodes: &[NodeId], is_hurried: bool) -> Instant {
        let now = Instant::now();
        if is_hurried {
            now
        } else if nodes.iter().any(|node| self.cast.is_hindered(*node)) {
            now + self.briefly()
        } else {
            now + self.stage.unit.mul_f64(PATIENTLY)
        }
    }

    pub(super) fn briefly(&self) -> Duration {
        self.stage.unit.mul_f64(BRIEFLY).max(AT_LEAST)
    }

    pub(super) fn note_gap(&self, gap: String) {
        lock(self.played).gap.get_or_insert(gap);
    }
}
