//! Draws one episode from its recipe. Its times follow from the [`super::Profile`], if the swarm has measured one.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::breadth::needs_whole_cluster;
use super::theme::{MOST_PROGRAMS, Turn};
use super::{Swarm, interval, varied, weight};
use crate::faults::Parse as _;
use crate::faults::healthy_core::core_time;
use crate::faults::{
    CATCH_UP, CLOCK_SKEW, CRASH_POINT, FAILPOINT, Fault, HANDOVER, HEALTHY_CORE, KILL,
    LINK_SCENARIO, NEW_MEMBERS, PAUSE, PROGRAM, REQUEST_POINT, SCENARIO, SERVICE, View,
};
use crate::{ending, schedule};
use cluster::deployment::recipe::{Load, Recipe, Theme, one};
use records::plan::fault_spec::{Chosen, Shape};
use records::plan::{FaultSpec, MaxDown, Plan, Stimulus};
use stdx::clock::whole_seconds;

/// Share of the faults that reach only one of several programs. As many stay with one of several services.
const ONLY_ONE: f64 = 0.5;

/// Schedules that are drawn more often than others. In a single episode, `amnesia` shows most writes that a database
/// acknowledges too early, and `corruption` most damage that it does not notice.
const SCHEDULES: [(&str, u32); 2] = [("amnesia", 5), ("corruption", 2)];

/// Share of the episodes with changes of members that follow a scenario.
const SCRIPTED_CHANGES: f64 = 0.6;

/// Share of the episodes of scenarios that also have wrong clocks.
const SKEWED: f64 = 0.25;

/// Share of the episodes with other faults that end with a healthy core.
const ENDS_WITH_CORE: f64 = 0.4;

/// Faults per second, over all kinds.
const PACES: [f64; 8] = [0.33, 1.0, 2.0, 2.0, 3.0, 4.0, 6.0, 10.0];

/// Failover for which the times of named schedules and the paces are right.
const FITTING: Duration = Duration::from_millis(300);
/// Time of a failover for the survey, unless the system file names one.
const GUESSED: Duration = Duration::from_secs(2);
/// Time of the survey, beside the failover that the system file names. Its fault goes on until the cluster serves again.
const SURVEY: Duration = Duration::from_secs(2);
/// Time limit of an operation in some episodes of a fast database. Clients that wait for the old leader are then free
/// in time to meet the new one.
const IMPATIENT: Duration = Duration::from_millis(400);

/// Most time limits of operations that fit into one failover.
const PATIENT: u32 = 6;

/// Returns the fault that every episode of a theme has.
pub(super) fn main_fault(theme: Theme) -> Option<&'static Fault> {
    match theme {
        Theme::Scenarios | Theme::CatchUps => Some(&LINK_SCENARIO),
        Theme::Frames => Some(&SCENARIO),
        Theme::CrashPoints | Theme::Errors => Some(&CRASH_POINT),
        Theme::Failpoints => Some(&FAILPOINT),
        Theme::Handovers => Some(&HANDOVER),
        Theme::Cores => Some(&HEALTHY_CORE),
        Theme::Requests => Some(&REQUEST_POINT),
        _ => None,
    }
}

/// Lets a fault on the leader hit a random node, as it would anyway in a database without a leader.
fn aim_at_any_node(spec: &mut FaultSpec) {
    if spec.text("targets") == Some("leader") {
        spec.settings
            .insert("targets".into(), Chosen::shape(Shape::One));
    }
    if spec.text("shape") == Some("isolate-leader") {
        spec.settings
            .insert("shape".into(), Chosen::word("isolate-one"));
    }
}

impl Swarm {
    pub(super) fn has(&self, fault: &Fault) -> bool {
        !fault.is_hidden() && self.faults.iter().any(|name| name == fault.name)
    }

    pub(super) fn view_of(&self, plan: &Plan) -> View {
        View {
            layout: plan.layout(),
            ..self.view.clone()
        }
    }

    fn usual_size(&self) -> u16 {
        let of_cluster = self.sizes.iter().find(|size| **size > 2);
        *of_cluster.unwrap_or(&self.sizes[0])
    }

    /// Plans the first episode, which measures the database: it takes its leader, and restarts a node.
    pub(super) fn survey(&self, plan: &mut Plan) -> Load {
        plan.stimulus.resize(self.usual_size());
        let failover = plan.limits().failover().max(GUESSED);
        let view = self.view_of(plan);
        let mut scenario = FaultSpec::plain(LINK_SCENARIO.name)
            .with("name", Chosen::word("failover"))
            .with("failover", Chosen::time(failover));
        if let Some(led) = view
            .layout
            .led()
            .first()
            .filter(|_| view.layout.has_several())
        {
            scenario = scenario.with(
                SERVICE.name,
                Chosen::word(&view.layout.service_of(*led).group),
            );
        }
        let kill = FaultSpec::plain(KILL.name)
            .with("targets", Chosen::shape(Shape::Leader))
            .with("restart", Chosen::word("at-once"));
        let others = [PAUSE.name, REQUEST_POINT.name].map(FaultSpec::plain);
        let mut specs = [scenario, kill].into_iter().chain(others);
        plan.stimulus.set_specs(Vec::from_iter(
            specs.find(|spec| self.has(spec.row()) && spec.can_aim(&view)),
        ));
        (plan.stimulus.time, plan.stimulus.interval) =
            (SURVEY + plan.limits().failover(), SURVEY / 5);
        plan.stimulus.load.measures_peak = plan.has_clients() && !self.given.contains("rate");
        Load {
            clients: (8 * usize::from(plan.layout().serving())).clamp(8, MOST_PROGRAMS),
            rate: 120.0,
            keys: 5,
            ..Load::default()
        }
    }

    /// Draws an episode into the plan, with the settings of a `copied` one. Returns a load for it.
    pub(super) fn draw(
        &self,
        recipe: Recipe,
        copied: Option<&Stimulus>,
        plan: &mut Plan,
        rng: &mut StdRng,
    ) -> Load {
        let turn = Turn::of(plan.stimulus.seed);
        let theme = recipe.theme;
        let longest = plan.stimulus.time;
        if matches!(theme, Theme::Sequences | Theme::CatchUps) {
            self.draw_values_for_fast_failovers(plan, rng);
        } else {
            varied::draw(&self.varied, plan, rng);
        }
        if let Some(copied) = copied {
            plan.stimulus.drawn_flags.clone_from(&copied.drawn_flags);
            plan.stimulus
                .drawn_settings
                .clone_from(&copied.drawn_settings);
        }
        if let Some(white_box) = self.white_box {
            let mut flags = white_box.draw_flags(theme, &plan.node_flags(), rng);
            flags.retain(|flag| !plan.target.node_flags.contains(flag));
            plan.stimulus.drawn_flags = flags;
        }
        let failover = self.fit_limits(plan, rng);
        plan.stimulus.resize(self.size(recipe, rng));
        if self.measures() && plan.layout().size() == 1 && !self.untried_basics().is_empty() {
            // A partition needs a cluster.
            plan.stimulus.resize(self.usual_size());
        }
        if self.measures() {
            let mut length = match theme {
                Theme::Scenarios | Theme::CatchUps | Theme::Members | Theme::Cores => {
                    self.profile.length_for_scenarios(failover)
                }
                Theme::Sequences => self.length_for_sequences(failover),
                Theme::Load => self.profile.length(Duration::ZERO),
                Theme::Tasks => self.profile.length_for_tasks(failover),
                Theme::InterruptedTasks => self
                    .profile
                    .length_for_tasks(failover)
                    .max(self.profile.length(failover)),
                Theme::Requests => self.profile.length_for_requests(),
                _ => self.profile.length(failover),
            };
            // One failpoint follows the other, so a single node needs this long to use the CPU time of a cluster.
            if theme == Theme::Failpoints
                && plan.stimulus.nodes == 1
                && self.sizes.iter().any(|size| *size > 2)
            {
                length *= 3;
            }
            plan.stimulus.time = self.episode.unwrap_or(length).min(plan.stimulus.time);
        }
        if theme == Theme::Sequences {
            return self.draw_sequences(failover, plan, rng);
        }

        let often = |name| weight(recipe.workloads, name).unwrap_or(1);
        let workload = turn.by_weight(&self.drawn_workloads(), often);
        plan.stimulus.workload = workload.unwrap_or(&plan.stimulus.workload).into();
        let is_scheduled =
            theme == Theme::Schedule || recipe.scheduled > 0.0 && rng.random_bool(recipe.scheduled);
        match self.scenarios_of(theme, plan, rng) {
            Some(_) if theme == Theme::Cores => {
                plan.stimulus.set_specs(vec![self.core(failover, plan)])
            }
            Some(spec) => self.draw_scenarios(spec, failover, plan, rng),
            None if theme == Theme::Load => {}
            None if theme == Theme::Errors => self.draw_errors(plan),
            None if theme == Theme::Tasks => self.draw_tasks(plan, rng),
            None if theme == Theme::InterruptedTasks => {
                self.draw_interrupted_tasks(failover, plan, rng)
            }
            None if theme == Theme::Actions => {
                self.draw_actions(self.next_actions(), failover, plan)
            }
            None if self.goes_by_effect(theme)
                && self.draw_least_tried(theme, failover, plan, rng).is_some() =>
            {
                self.lengthen_for_steps(longest, plan)
            }
            None if is_scheduled && self.draw_schedule(failover, plan, rng).is_some() => {}
            None => self.draw_paced_faults(theme, failover, plan, rng),
        }
        if rng.random_bool(ENDS_WITH_CORE)
            && !self.goes_by_effect(theme)
            && !matches!(
                theme,
                Theme::Tasks | Theme::InterruptedTasks | Theme::Errors | Theme::CatchUps
            )
        {
            self.end_with_core(failover, longest, plan);
        }

        let load = (recipe.load)(plan.layout().serving().into(), &plan.stimulus.workload, rng);
        self.fit_load(load, theme, plan, rng)
    }

    /// Gives a fault with several steps the time to come many times.
    fn lengthen_for_steps(&self, longest: Duration, plan: &mut Plan) {
        let stimulus = &mut plan.stimulus;
        let has_steps = stimulus
            .specs
            .iter()
            .any(|spec| needs_whole_cluster(spec.row()));

        if has_steps && self.episode.is_none() {
            stimulus.time = (2 * stimulus.time).min(longest);
        }
    }

    /// Returns the fault `healthy-core`, with the times of this database.
    fn core(&self, failover: Duration, plan: &Plan) -> FaultSpec {
        let known = self.white_box.map(|own| own.failover(&plan.node_flags()));
        let failover = whole_millis(known.unwrap_or(failover));
        FaultSpec::plain(HEALTHY_CORE.name).with("failover", Chosen::time(failover))
    }

    /// Lets an episode end with a healthy core, in whatever state its other faults have left the cluster.
    fn end_with_core(&self, failover: Duration, longest: Duration, plan: &mut Plan) {
        let core = self.core(failover, plan);
        let mut specs = plan.stimulus.specs.clone();

        // The built-in store is known to stand still without its protections.
        let is_hopeless = self.white_box.is_some() && plan.serves_through().is_none();
        let has_other_faults =
            !specs.is_empty() && specs.iter().all(|spec| spec.fault != core.fault);
        if is_hopeless
            || !has_other_faults
            || !self.has(&HEALTHY_CORE)
            || !core.can_aim(&self.view_of(plan))
        {
            return;
        }

        // The other faults keep their time. The last cores outlast the plan, and the budget must have room for that.
        if self.measures() && self.episode.is_none() {
            let time = whole_seconds(plan.stimulus.time.div_f64(1.0 - ending::SHARE));
            if time + 2 * core_time(failover) > longest {
                return;
            }
            plan.stimulus.time = time;
        }

        specs.push(core);
        plan.stimulus.set_specs(specs);
    }

    /// Fits the time limits of a plan to the database. Returns the time of a failover.
    fn fit_limits(&self, plan: &mut Plan, rng: &mut StdRng) -> Duration {
        let Some(failover) = self.profile.failover(plan) else {
            return plan.limits().failover().max(FITTING);
        };
        // While one shard fails over, the others serve, so the clients measure too little.
        let failover = failover.max(plan.limits().failover() / 2);

        let mut limits = plan.limits();
        let outage = whole_seconds(limits.outage_after(failover));
        limits.outage.get_or_insert(outage);
        if failover > GUESSED {
            limits
                .failover
                .get_or_insert(whole_seconds(failover.mul_f64(1.3)));
        }
        if rng.random_bool(0.5) && failover < 2 * IMPATIENT {
            limits.operation.get_or_insert(IMPATIENT);
        }
        // A client that gives up connects again, while its old session still waits. That soon takes all connections.
        if failover / PATIENT > limits.operation() {
            limits
                .operation
                .get_or_insert(whole_seconds(failover / PATIENT));
        }

        plan.stimulus.fitted_limits = limits.without(plan.contract.limits);
        failover
    }

    fn size(&self, recipe: Recipe, rng: &mut StdRng) -> u16 {
        let is_alone = recipe.alone > 0.0 && rng.random_bool(recipe.alone);
        let often = |size: u16| match (size, recipe.theme) {
            (2, Theme::Members | Theme::Messages | Theme::Frames | Theme::Cores) => 0,
            (..=2, Theme::Sequences | Theme::CatchUps) => 0,
            // The smallest cluster costs least, and its majority depends on each remaining node.
            (3, Theme::Sequences | Theme::CatchUps) => 2,
            // Even sizes are rare, and have scenarios of their own.
            (4, Theme::Frames) => 3,
            _ => usize::from((size == 1) == is_alone),
        };
        let sizes = Vec::from_iter(self.sizes.iter().flat_map(|size| vec![*size; often(*size)]));
        let any = self.sizes.iter().find(|size| **size > 1);
        *sizes.choose(rng).or(any).unwrap_or(&self.sizes[0])
    }

    /// Returns the scenarios of an episode. `None` if it has other faults.
    fn scenarios_of(&self, theme: Theme, plan: &Plan, rng: &mut StdRng) -> Option<FaultSpec> {
        if theme == Theme::Members && self.measures() && self.has(&LINK_SCENARIO) {
            let spec = FaultSpec::plain(LINK_SCENARIO.name).with("name", Chosen::word(NEW_MEMBERS));
            return (spec.can_aim(&self.view_of(plan)) && rng.random_bool(SCRIPTED_CHANGES))
                .then_some(spec);
        }
        if theme == Theme::CatchUps {
            return Some(FaultSpec::plain(LINK_SCENARIO.name).with("name", Chosen::word(CATCH_UP)));
        }

        main_fault(theme)
            .filter(|fault| !fault.scenarios.is_empty())
            .map(|fault| FaultSpec::plain(fault.name))
    }

    fn draw_scenarios(
        &self,
        spec: FaultSpec,
        failover: Duration,
        plan: &mut Plan,
        rng: &mut StdRng,
    ) {
        let (spec, pause) = match self.white_box {
            Some(own) => (own.fit(spec, &plan.node_flags(), rng), Duration::ZERO),
            None => (spec.with("failover", Chosen::time(failover)), failover / 4),
        };
        let mut specs = vec![spec];
        if self.measures() {
            self.narrow(&mut specs, &self.view_of(plan), rng);
        }

        // Most other faults would keep the cluster from following a scenario. Consensus needs no wall clock.
        if self.has(&CLOCK_SKEW) && rng.random_bool(SKEWED) {
            specs.push(FaultSpec::plain(CLOCK_SKEW.name));
        }
        plan.stimulus.set_specs(specs);
        plan.stimulus.interval = whole_millis(pause);
    }

    /// Lets the plan follow a named schedule. `None` if none can act, or if the user has chosen the pace.
    fn draw_schedule(&self, failover: Duration, plan: &mut Plan, rng: &mut StdRng) -> Option<()> {
        let factor = failover.div_duration_f64(FITTING) * rng.random_range(0.7..1.5);
        let scale = ((factor * 100.0).round() / 100.0).clamp(0.05, 600.0);
        let is_free = ["interval", "cadence", "max-down"].map(|flag| !self.given.contains(flag));
        let fitted = |named: &schedule::Named| {
            let mut faults = named
                .faults(&self.view_of(plan), plan.stimulus.time, scale)
                .ok()?;
            if self.profile.lacks_roles {
                if named.name.contains("leader") {
                    return None;
                }
                faults
                    .iter_mut()
                    .for_each(|fault| aim_at_any_node(&mut fault.spec));
            }
            let acts = is_free == [true; 3] && faults.iter().all(|one| self.has(one.spec.row()));
            acts.then_some((named.name, faults))
        };

        // Each comes before any repeats. A white box has enough episodes for its favourites.
        let mut all: Vec<_> = schedule::NAMED.iter().filter_map(fitted).collect();
        if self.measures() {
            let least = all.iter().map(|(name, _)| self.effects.score(name)).min()?;
            all.retain(|(name, _)| self.effects.score(name) == least);
        }
        let (name, faults) = all
            .choose_weighted(rng, |(name, _)| weight(&SCHEDULES, name).unwrap_or(1))
            .ok()?;

        (plan.stimulus.nemesis, plan.stimulus.specs) = (schedule::kinds(faults), Vec::new());
        (plan.stimulus.schedule, plan.stimulus.schedule_name) =
            (faults.clone(), Some(name.to_string()));
        // `--schedule` lifts the default limit, and the command that repeats the episode has that flag.
        (plan.stimulus.most_down, plan.stimulus.interval) =
            (MaxDown::All, Duration::from_secs_f64(scale));
        Some(())
    }

    /// Lets some of the faults stay with one program or one service.
    pub(super) fn narrow(&self, specs: &mut [FaultSpec], view: &View, rng: &mut StdRng) {
        // To name a spared service would let faults end its nodes.
        let layout = &view.layout;
        let is_free = |name: &String| {
            layout.has_several()
                && layout
                    .nodes_where(|service| service.spared && service.is_named(name))
                    .is_empty()
        };
        let groups = Vec::from_iter(
            layout
                .groups()
                .into_iter()
                .map(|group| group.name)
                .filter(is_free),
        );

        for spec in specs {
            for (setting, names) in [(PROGRAM, &self.programs), (SERVICE, &groups)] {
                if spec.row().has_setting(setting.name)
                    && let Some(name) = names.choose(rng)
                    && let narrow = spec.clone().with(setting.name, Chosen::word(name))
                    && rng.random_bool(ONLY_ONE)
                    && narrow.can_aim(view)
                {
                    *spec = narrow;
                }
            }
        }
    }

    /// Lets operator actions take turns, without any other fault that could keep them from working.
    fn draw_actions(&self, actions: &[String], failover: Duration, plan: &mut Plan) {
        // An action may need a second node.
        let largest = self
            .sizes
            .iter()
            .copied()
            .max()
            .filter(|_| plan.stimulus.nodes == 1);
        plan.stimulus.resize(largest.unwrap_or(plan.stimulus.nodes));

        plan.stimulus
            .set_specs(actions.iter().map(|name| FaultSpec::plain(name)).collect());
        plan.stimulus.interval = whole_millis((2 * failover).min(plan.stimulus.time / 5));
    }

    /// Lets errors follow each other, with no other fault. Crash states then show whether the data of a failed call is on the disk.
    fn draw_errors(&self, plan: &mut Plan) {
        let errors = FaultSpec::plain(CRASH_POINT.name).with("means", Chosen::word("error"));
        plan.stimulus.set_specs(vec![errors]);

        let interval = self.profile.restart().max(FITTING);
        plan.stimulus.interval = whole_millis(interval.min(plan.stimulus.time / 5));
    }

    /// Returns the factor by which this database needs longer intervals than a fast one.
    pub(super) fn slowdown(&self, failover: Duration) -> f64 {
        // Slow databases also get faults that end before a failover. Each second one lasts longer anyway.
        let slowness = (failover.max(self.profile.restart())).div_duration_f64(FITTING);
        slowness.min((2.0 * slowness).sqrt()).max(1.0)
    }

    fn draw_paced_faults(
        &self,
        theme: Theme,
        failover: Duration,
        plan: &mut Plan,
        rng: &mut StdRng,
    ) {
        let view = self.view_of(plan);
        let mut specs = self.faults(theme, &view, rng);
        if let Some(main) = main_fault(theme) {
            // The others make the nodes take rare steps.
            specs.retain(|spec| spec.fault != main.name);
            specs.truncate(match theme {
                // Each would interrupt the failover that another one has begun.
                _ if plan.limits().is_slow() => one([0, 0, 1], rng),
                // It provokes failovers, restarts and actions itself.
                Theme::Failpoints => one([0, 0, 1], rng),
                // A retry must get through to meet its own write.
                Theme::Requests => one([0, 0, 0, 1], rng),
                _ => rng.random_range(0..=2),
            });
            specs.insert(0, FaultSpec::plain(main.name));
        }
        self.narrow(&mut specs, &view, rng);

        let interval = interval(one(PACES, rng), specs.len()).mul_f64(self.slowdown(failover));
        // A failpoint waits by itself until the cluster serves, and a request point for its request.
        let needs_pause = !matches!(theme, Theme::Failpoints | Theme::Requests) || specs.len() > 1;
        plan.stimulus.interval =
            whole_millis(interval.min(plan.stimulus.time / 5) * u32::from(needs_pause));
        plan.stimulus.set_specs(specs);
    }
}

/// Rounds a time to what `--interval` takes.
pub(super) fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis((time.as_millis() as u64).clamp(50, 600_000))
}
