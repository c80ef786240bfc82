//! The nemesis: it draws faults, records them, injects them, heals them, and measures their effect.
//!
//! | modules | what they hold |
//! |---|---|
//! | `faults` | one module for each fault, and the table `FAULTS` |
//! | this file, `track`, `rounds`, `pacing`, `quiet_periods`, `moments`, `budget` | inject and heal one fault after the other, at chosen moments, with a limit on the nodes that are down |
//! | `sequences` | plays one sequence after another. `faults/sequence` has the generator and the player, and `records` has the steps and their text form |
//! | `needs`, `support` | whether a fault can act on a database and on this machine |
//! | `schedule`, `portable` | faults at fixed times, from a file or from an earlier run |
//! | `operator`, `tasks` | repairs, upgrades and routine actions |
//! | `cores`, `standstills`, `ending` | the healthy core that the faults leave, and the evidence if it serves nobody |
//! | `swarm` | the search: it plans one episode after another |

#![allow(missing_docs, reason = "only the harness uses this crate")]

pub mod backoff;
pub mod budget;
mod cores;
pub mod crash_states;
mod ending;
pub mod faults;
mod moments;
pub mod needs;
pub mod operator;
mod pacing;
pub mod portable;
mod quiet_periods;
mod rounds;
pub mod schedule;
pub mod sequences;
mod standstills;
pub mod support;
pub mod swarm;
mod tasks;
mod track;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use serde_json::{Value, json};
use smol_str::SmolStr;
use tokio::sync::{mpsc, watch};

use crate::budget::Budget;
use crate::faults::Parse as _;
use crate::faults::{Active, Settings, Trace, View};
use crate::moments::Came;
use crate::pacing::Pacing;
use crate::quiet_periods::{QuietPeriods, Wait};
use crate::track::Track;
use cluster::Cluster;
use cluster::deployment::Reports;
use cluster::deployment::actions::Actions;
use console::exit::Error;
use records::Lines;
use records::faults::Family;
use records::node::NodeId;
use records::plan::layout::Layout;
use records::plan::promises::Promises;
use records::plan::{
    Cadence, CrashModel, FaultPlan, FaultSpec, MaxDown, Plan, ScheduledFault, TimeLimits,
};
use records::run::injection::{Injection, LEFT_OUT};
use stdx::sync::lock;

/// Factors for the plan's interval. Each fault, and each pause before a fault, lasts the interval
/// times a random factor from this range.
const SPREAD: std::ops::Range<f64> = 0.2..1.6;
/// Number of tracks at the classic cadence. Each track injects one fault at a time.
const TRACKS: usize = 2;
/// Number of tracks at the fast and the aimed cadence.
const FAST_TRACKS: usize = 4;
/// Time after the end of the faults in which a replayed task may still begin. The clients go on for that long.
const LATE_TASKS: Duration = Duration::from_secs(1);

/// Injector of faults. All tracks share it.
pub struct Nemesis {
    cluster: Arc<Cluster>,
    leader_aware: bool,
    /// Whether faults also aim at important followers, and at the moments after elections.
    is_aimed: bool,
    cadence: Cadence,
    /// Whether the faults follow a schedule, which has no limit on nodes that are down.
    is_scheduled: bool,
    kill_is_power_loss: bool,
    limits: TimeLimits,
    serves_with_majority: bool,
    has_clients: bool,
    /// Skew that the database tolerates, and faults under which its nodes may end.
    promises: Promises,
    most_down: MaxDown,
    /// Flags and settings that the swarm has drawn.
    drawn_values: Vec<String>,
    /// Time at which faults begin, in nanoseconds since the run began.
    began_ns: u64,
    /// Time after which no drawn fault begins.
    faults_end: Instant,
    lines: Lines,
    notes: mpsc::UnboundedSender<Note>,
    next_id: AtomicU64,
    budget: Budget,
    pacing: Pacing,
    /// `None` unless a promise allows anomalies at a failover.
    quiet_periods: Option<std::sync::Mutex<QuietPeriods>>,
    /// Each active fault reads this. A repair or an upgrade that needs a cluster without faults writes it.
    gate: tokio::sync::RwLock<()>,
    /// Held by a replayed task, so that the next one waits for it even if it takes longer than it once did.
    task_turn: tokio::sync::Mutex<()>,
    is_upgrading: std::sync::atomic::AtomicBool,
    /// Number of healed faults.
    healed: AtomicU64,
    active: std::sync::Mutex<Vec<Injection>>,
    done: std::sync::Mutex<Vec<Injection>>,
}

impl Nemesis {
    /// Creates a nemesis that writes each fault to `lines` and reports it to the history through
    /// `notes`. The times of faults count from this call.
    pub fn new(
        plan: &Plan,
        cluster: Arc<Cluster>,
        lines: Lines,
        notes: mpsc::UnboundedSender<Note>,
    ) -> Nemesis {
        Nemesis {
            leader_aware: plan.is_fast(),
            is_aimed: plan.is_aimed(),
            cadence: plan.stimulus.cadence,
            kill_is_power_loss: plan.crash_model() == CrashModel::PowerLoss,
            is_scheduled: !plan.stimulus.schedule.is_empty(),
            limits: plan.limits(),
            has_clients: plan.has_clients(),
            serves_with_majority: plan.serves_with_majority(),
            promises: plan.promised(),
            most_down: plan.stimulus.most_down,
            drawn_values: plan.stimulus.drawn(),
            began_ns: cluster.now_ns(),
            faults_end: Instant::now() + plan.stimulus.time,
            cluster,
            lines,
            notes,
            next_id: AtomicU64::new(0),
            budget: Budget::new(plan.stimulus.most_down, &plan.layout()),
            pacing: Pacing::new(plan),
            quiet_periods: QuietPeriods::of(plan, Instant::now()).map(std::sync::Mutex::new),
            gate: tokio::sync::RwLock::new(()),
            task_turn: tokio::sync::Mutex::new(()),
            is_upgrading: false.into(),
            healed: AtomicU64::new(0),
            active: std::sync::Mutex::default(),
            done: std::sync::Mutex::default(),
        }
    }

    /// Returns descriptions of the faults that are active now, for the progress display.
    pub fn active(&self) -> Vec<String> {
        let active = lock(&self.active);
        active
            .iter()
            .map(|injection| injection.description.clone())
            .collect()
    }

    /// Returns how many faults and steps of scenarios are over, and the term of the leader. If one of them has changed, nodes may now
    /// answer that could not do so before.
    pub fn changes(&self) -> (u64, Option<u64>) {
        let term = self
            .cluster
            .members()
            .leader_and_term()
            .map(|(_, term)| term);
        (
            self.healed.load(Relaxed) + self.cluster.serving().steps(),
            term,
        )
    }

    /// Returns how many faults are healed, and how many of those had an effect.
    pub fn counts(&self) -> (u64, u64) {
        let done = lock(&self.done);
        (
            done.len() as u64,
            done.iter()
                .filter(|injection| injection.effect.is_some())
                .count() as u64,
        )
    }

    /// Returns all healed faults, and those that a hold keeps in force, sorted by id.
    pub fn injections(&self) -> Vec<Injection> {
        let mut done = lock(&self.done).clone();
        if self.cluster.hold().has_begun() {
            done.extend_from_slice(&lock(&self.active));
        }
        done.sort_by_key(|injection| injection.id);
        done
    }

    /// Checks that every fault was written to the file.
    ///
    /// # Errors
    /// Returns an error if a line could not be written.
    pub fn check(&self) -> Result<(), Error> {
        self.lines.check()
    }

    /// Injects faults until `until`, or until `stop` becomes true. All faults are healed when it
    /// returns.
    ///
    /// If the plan has a schedule, the nemesis injects exactly the faults in it. Otherwise it deals
    /// the types of fault to the tracks. Faults of different types can then overlap. Faults of the
    /// same type never do, because they may share a mechanism.
    pub async fn run(self: Arc<Self>, plan: &Plan, until: Instant, stop: watch::Receiver<bool>) {
        self.cluster.serving().begin(Instant::now());

        let cluster = self.cluster.clone();
        let mut stopped = stop.clone();
        let stopping = tokio::spawn(async move {
            if stopped.wait_for(|stop| *stop).await.is_ok() {
                cluster.actions().stop();
                cluster.serving().stop();
            }
        });

        if plan.stimulus.plays_sequences() {
            // Only a panic makes a task fail, and `panics::forbid` ends the run for that.
            let _ =
                tokio::spawn(self.play_sequences(plan.clone(), rng(plan, 0), until, stop)).await;
        } else if plan.stimulus.cadence == Cadence::Deck && plan.stimulus.schedule.is_empty() {
            let _ = tokio::spawn(self.play_rounds(plan.clone(), until, stop)).await;
        } else {
            self.inject_faults(plan, until, stop).await;
        }
        stopping.abort();
    }

    async fn inject_faults(
        self: Arc<Self>,
        plan: &Plan,
        until: Instant,
        stop: watch::Receiver<bool>,
    ) {
        let mut tasks = Vec::new();
        let began = Instant::now();
        for (number, entry) in plan.stimulus.schedule.iter().cloned().enumerate() {
            let rng = rng(plan, number);
            let scheduled = self.clone().follow(entry, rng, began, until, stop.clone());
            tasks.push(tokio::spawn(scheduled));
        }
        let mut tracks = vec![Vec::new(); if plan.is_fast() { FAST_TRACKS } else { TRACKS }];
        let count = tracks.len();
        let specs = plan.stimulus.specs();
        let drawn = specs.iter().filter(|_| plan.stimulus.schedule.is_empty());
        let drawn = drawn.filter_map(|spec| self.settings(spec));
        let (last, drawn): (Vec<_>, Vec<_>) = drawn.partition(|spec| spec.fault.comes_last);
        let for_last =
            plan.stimulus
                .time
                .mul_f64(if last.is_empty() { 0.0 } else { ending::SHARE });

        let (mut of_operator, drawn): (Vec<_>, Vec<_>) = drawn
            .into_iter()
            .partition(|spec| self.is_aimed && self.is_task(spec.name()));
        let task_interval = if of_operator.is_empty() {
            tasks::maintenance_interval(plan)
        } else {
            plan.stimulus.interval
        };
        of_operator.extend(self.maintenance(plan));
        tasks.push(tokio::spawn(self.clone().run_tasks(
            of_operator,
            task_interval,
            rng(plan, count + 1),
            until - for_last,
            stop.clone(),
        )));

        for spec in drawn {
            let position = plan
                .stimulus
                .nemesis
                .iter()
                .position(|name| name == spec.name());
            tracks[position.unwrap_or(0) % count].push(spec);
        }
        for (number, specs) in tracks.into_iter().enumerate() {
            let track = Track::new(self.clone(), plan, specs, rng(plan, number));
            tasks.push(tokio::spawn(track.run(until - for_last, stop.clone())));
        }
        for task in tasks {
            // Only a panic makes a task fail, and `panics::forbid` ends the run for that.
            let _ = task.await;
        }

        self.end_with(&last, &mut rng(plan, count), until, &mut stop.clone())
            .await;
    }

    /// Lets operations count as undisturbed again once the cluster has had the time to recover from its last fault.
    fn note_disturbance(&self) {
        let behaviour = self.cluster.behaviour();
        let failover = behaviour.failover_time().unwrap_or(self.limits.failover());
        let recovery = behaviour.restart_time() + failover + self.limits.operation();

        let active = lock(&self.active);
        let from = active.is_empty().then(|| Instant::now() + recovery);
        self.cluster.serving().set_undisturbed_from(from);
        if let Some(periods) = &self.quiet_periods {
            lock(periods).note(Instant::now(), !active.is_empty());
        }
    }

    /// Waits until a scheduled fault is due, then injects it.
    async fn follow(
        self: Arc<Self>,
        entry: ScheduledFault,
        mut rng: StdRng,
        began: Instant,
        until: Instant,
        mut stop: watch::Receiver<bool>,
    ) {
        let wait = (began + entry.at).saturating_duration_since(Instant::now());
        // A fault that is due in the last moment of the run is still injected.
        sleep(wait, until, &mut stop).await;
        if *stop.borrow() {
            return;
        }

        let recorded = entry
            .drawn
            .as_ref()
            .filter(|_| self.is_task(&entry.spec.fault));
        let _turn = match recorded.filter(|task| faults::takes_turns(task)) {
            Some(task) => {
                let turn = self.task_turn.lock().await;
                self.wait_until_serving(&task.targets, until, &mut stop)
                    .await;
                if Instant::now() > until + LATE_TASKS || *stop.borrow() {
                    return;
                }
                Some(turn)
            }
            None => None,
        };

        if let Some(settings) = self.settings(&entry.spec) {
            self.inject(
                &settings,
                (entry.drawn, Came::default()),
                entry.lasts,
                &mut rng,
                until,
                &mut stop,
            )
            .await;
        }
    }

    /// Returns the settings of a fault. Those of a stored plan may be wrong.
    fn settings(&self, spec: &FaultSpec) -> Option<Settings> {
        spec.check().map_err(|why| self.leave_out(spec, &why)).ok()
    }

    /// Records why a requested fault cannot be injected. The verdict is then unknown at best.
    fn leave_out(&self, spec: &FaultSpec, why: &str) {
        let now = self.cluster.now_ns();
        let record = Injection {
            id: self.next_id.fetch_add(1, Relaxed),
            fault: spec.fault.clone(),
            shape: LEFT_OUT.into(),
            description: format!("{spec} was left out"),
            at_ns: now.saturating_sub(self.began_ns),
            planned_ns: [now; 2],
            error: Some(format!("it was not injected: {why}")),
            ..Injection::default()
        };
        self.write("inject", &record);
        self.close(record);
    }

    /// Draws the group at which a fault aims, and reads its roles. That of the node `near` comes first.
    fn view(
        &self,
        settings: &Settings,
        near: Option<NodeId>,
        rng: &mut StdRng,
    ) -> Result<View, String> {
        let (views, members) = (settings.views(&self.whole())?, self.cluster.members());
        let is_near =
            |view: &&View| views.len() == 1 || near.is_some_and(|node| view.nodes.contains(&node));
        // Most bugs show only when leaders change.
        let weight =
            |view: &View| view.nodes.len() << u8::from(members.led().contains(&view.nodes[0]));
        let drawn = || views.choose_weighted(rng, weight).unwrap_or(&views[0]);
        let view = views.iter().find(is_near).unwrap_or_else(drawn);
        Ok(View {
            leader: members.leader_among(&view.nodes),
            primaries: members.primaries_among(&view.nodes),
            followers: members.followers_among(&view.nodes),
            ..view.clone()
        })
    }

    fn whole(&self) -> View {
        let layout = self.cluster.addresses().layout();
        let mut services = layout.services().to_vec();
        // A service that has done its job is no target any more.
        for service in &mut services {
            let nodes = layout.nodes_where(|one| one.name == service.name);
            service.faults &= !nodes
                .iter()
                .all(|node| self.cluster.processes().has_completed(*node));
        }
        View {
            hides_writes: !self.has_clients,
            lacks_roles: self.cluster.reports() == Reports::Nothing,
            leader_aware: self.leader_aware,
            follower_aware: self.is_aimed,
            kill_is_power_loss: self.kill_is_power_loss,
            actions: (self.cluster.protocols().operator)
                .map_or_else(Actions::new, |operator| operator.actions().clone()),
            lacks_learners: !self.cluster.members().can_demote(),
            limits: self.limits,
            needs_all_nodes: !self.serves_with_majority,
            has_disks: self.cluster.disks().are_mounted(),
            preloads: self.cluster.profile().preloads,
            can_hand_over: self.cluster.actions().can_hand_over(),
            promises: self.promises.clone(),
            is_administered: self.cluster.protocols().white_box.is_some(),
            most_down: self.most_down,
            behaviour: self.cluster.behaviour().clone(),
            drawn_values: self.drawn_values.clone(),
            ..Layout::new(&services, layout.total()).into()
        }
    }

    /// Injects one fault, waits, and heals it. Returns whether it had an effect.
    ///
    /// Draws the fault, unless `drawn` already holds it. Records it before the injection, and again
    /// with its effect after the heal. `came` is the event that it follows.
    async fn inject(
        &self,
        settings: &Settings,
        (drawn, came): (Option<FaultPlan>, Came),
        lasts: Duration,
        rng: &mut StdRng,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> bool {
        let cluster = &self.cluster;
        let came = match self.wait_for_round(settings, lasts, until, stop).await {
            Wait::None => came,
            Wait::Ended => Came::default(),
            Wait::OutOfTime => return false,
        };
        let Some((_turn, mut permission)) = self.turn(settings.name(), until, stop).await else {
            if self.is_scheduled && !*stop.borrow() {
                self.leave_out(
                    &settings.spec,
                    "it waited for a repair or a calm until the run ended",
                );
            }
            return false;
        };
        let id = self.next_id.fetch_add(1, Relaxed);
        let settings = &settings.within(self.promises.clock_skew.map(|skew| skew.0));
        let (mut planned, guessed) = match drawn {
            Some(planned) => (planned, None),
            None => {
                let near = came.nodes.choose(rng).copied();
                let view = self.view(settings, near, rng);
                let Ok(view) = view.map_err(|why| self.leave_out(&settings.spec, &why)) else {
                    return false;
                };
                let aimed = near.and_then(|node| settings.aimed_at(node, &view));
                let settings = aimed.as_ref().unwrap_or(settings);
                match self.within_budget(id, settings, &view, rng) {
                    // The roles in the swarm's own schedules only tell the nodes apart, unless the database has roles.
                    Some(planned) if self.is_aimed && view.lacks_roles => (planned, None),
                    Some(planned) => (planned, faults::unknown_target(&view, settings)),
                    None => return false,
                }
            }
        };

        let must_wait = !self.is_scheduled && self.is_task(settings.name());
        if must_wait && !self.wait_until_serving(&planned.targets, until, stop).await {
            self.budget.release(id);
            return false;
        }

        if let Some(moment) = came.moment {
            planned.description += &format!(" (right after {})", moment.words());
        }
        if let Some(why) = guessed {
            planned.description += &format!(" (a guess: {why})");
        }
        let fault = Active {
            id,
            name: settings.name().into(),
            shape: planned.shape,
            targets: planned.targets,
            lasts,
            outlasts: self.limits.failover()
                * u32::from(self.is_aimed && lasts > self.limits.failover()),
            until: Some(until),
            ..Active::default()
        };
        let begin = cluster.now_ns();
        let mut injection = Injection {
            id,
            fault: fault.name.clone(),
            shape: fault.shape.clone(),
            targets: fault.targets.iter().map(ToString::to_string).collect(),
            description: planned.description,
            acts_as: (settings.fault.injector.acts_as)(&planned.parameters),
            is_local: settings.fault.is_local(),
            parameters: planned.parameters,
            at_ns: begin.saturating_sub(self.began_ns),
            planned_ns: [
                begin,
                begin + u64::try_from(lasts.as_nanos()).unwrap_or(u64::MAX / 2),
            ],
            guessed: guessed.map(Into::into),
            ..Injection::default()
        };
        // The fault must be on record before it acts.
        self.write("inject", &injection);
        lock(&self.active).push(injection.clone());
        self.note_disturbance();
        // Not only the targets: a node may end because it has lost the others, or because their clocks are wrong.
        let may_end = (cluster.addresses().layout()).nodes_where(|service| {
            let allowed = self.promises.of(service).may_end_under;
            injection.names().any(|name| allowed.contains(name))
        });
        may_end
            .iter()
            .for_each(|node| cluster.processes().may_end(id, *node));
        if let Trace::Impairs(kind) = settings.fault.trace {
            for node in &fault.targets {
                cluster.cores().set_impaired(id, *node, kind, true);
            }
        }
        let latest = until + lasts * u32::from(self.plays_to_end(settings));
        let over = Box::pin(async {
            tokio::select! {
                _ = sleep(lasts, latest, stop) => {}
                () = permission.revoked() => {}
            }
        });
        let leader = cluster
            .members()
            .leader()
            .filter(|node| fault.targets.contains(node));
        (settings.fault.injector.play)(cluster, &fault, &mut injection, over).await;
        // That is no violation: a database may rightly refuse a failover that could lose writes.
        let has_outlasted = Duration::from_nanos(cluster.now_ns() - begin) > self.limits.failover();
        if let (Some(leader), Some(effect)) = (leader, &mut injection.effect)
            && self.waits_for_failover(settings)
            && has_outlasted
            && cluster.nodes().len() > 1
            && cluster.members().leader().is_none_or(|now| now == leader)
        {
            let seconds = self.limits.failover().as_secs_f64();
            *effect += &format!("; no node took over from {leader} within {seconds} s");
        }
        if let Some(missed) = cluster.processes().missed_by(id) {
            (injection.effect, injection.error) = (None, Some(missed));
        }
        injection.failure = fault.failure.into_inner();
        if settings.fault.ends_nodes {
            self.pacing.healed();
        }
        let had_effect = self.close(injection);
        self.revive(id, &may_end).await;
        had_effect
    }

    /// Returns true if the end of the run's time does not cut this fault off. The hard case of a scenario comes last, so a
    /// short episode would otherwise waste much of its time.
    fn plays_to_end(&self, settings: &Settings) -> bool {
        settings.fault.comes_last || self.cadence == Cadence::Deck && settings.fault.is_scenario
    }

    /// Records the end of a fault. Returns whether it had an effect.
    fn close(&self, injection: Injection) -> bool {
        self.healed.fetch_add(1, Relaxed);
        self.budget.release(injection.id);
        self.cluster.cores().healed(injection.id);
        lock(&self.active).retain(|other| other.id != injection.id);
        self.note_disturbance();
        self.write("heal", &injection);
        let had_effect = injection.effect.is_some();
        if had_effect && self.is_task(&injection.fault) {
            let name = injection.fault.clone();
            self.cluster
                .behaviour()
                .note(|seen| *seen.kinds.tasks.entry(name).or_default() += 1);
        }
        lock(&self.done).push(injection);
        had_effect
    }

    /// Starts the nodes again that ended under a fault, as the promises allow. A node may learn only from the heal
    /// that it must end, so it has the margin of a failover for that.
    async fn revive(&self, id: u64, nodes: &[NodeId]) {
        if nodes.is_empty() {
            return;
        }
        // A node that cannot start shows in the check of the recovery.
        for node in nodes {
            self.cluster.processes().may_end(id, *node);
            let _ = self.cluster.processes().let_start(id, *node);
        }
        tokio::time::sleep(self.promises.margin()).await;
        for node in nodes {
            let _ = self.cluster.processes().revive(id, *node);
        }
    }

    /// Returns true if the cluster needs long for a failover, and this fault can cause one.
    fn waits_for_failover(&self, settings: &Settings) -> bool {
        let (family, _) = settings.fault.style;
        // A scenario waits for the failover itself.
        settings.fault.scenarios.is_empty()
            && !self.limits.failover().is_zero()
            && matches!(family, Family::Cut | Family::Down | Family::Halted)
    }

    /// Draws a fault that keeps to the limit on nodes that are down, if necessary with fewer
    /// targets. Returns `None` if no target is left.
    fn within_budget(
        &self,
        id: u64,
        settings: &Settings,
        view: &View,
        rng: &mut StdRng,
    ) -> Option<FaultPlan> {
        let (planned, at_once) = settings.plan(view, rng);
        if at_once == 0 {
            return Some(planned);
        }
        let mut wanted = planned.targets.clone();
        wanted.shuffle(rng);
        wanted.sort_by_key(|node| view.leader != Some(*node));
        let given = self.budget.take(id, &wanted, at_once);
        if self.is_scheduled || given.len() == wanted.len() {
            return Some(planned);
        }
        (!given.is_empty()).then(|| settings.on(&given).plan(view, rng).0)
    }

    fn write(&self, f: &str, injection: &Injection) {
        self.lines.append(injection);
        let value = json!({
            "id": injection.id, "fault": injection.fault, "shape": injection.shape,
            "description": injection.description, "effect": injection.effect, "error": injection.error,
        });
        // The interpreter writes the history and outlives every fault. If it is gone, there is no
        // history to add this event to.
        let _ = self.notes.send(Note {
            f: format!("{f}-{}", injection.fault).into(),
            value,
        });
    }
}

/// Returns the random numbers of the track or the scheduled fault with this number.
fn rng(plan: &Plan, number: usize) -> StdRng {
    StdRng::seed_from_u64(plan.stimulus.seed.wrapping_add(0x6e65_6d00 + number as u64))
}

/// Sleeps for `lasts`, but wakes early at `until` or when `stop` becomes true. Returns false in
/// both of these cases.
async fn sleep(lasts: Duration, until: Instant, stop: &mut watch::Receiver<bool>) -> bool {
    let wake = (Instant::now() + lasts).min(until);
    tokio::select! {
        () = tokio::time::sleep_until(wake.into()) => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
    Instant::now() < until && !*stop.borrow()
}

/// An event of the nemesis, for the history.
pub struct Note {
    /// `inject` or `heal`, with the name of the fault: `inject-kill`.
    pub f: SmolStr,
    /// Details as JSON, such as the id, description and effect of the fault.
    pub value: Value,
}
