//! Plans one episode: its cluster, its length and its hand of cards. The times follow from the [`super::Profile`].

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};

use super::lanes::{Data, Load, Nodes, Row};
use super::{Swarm, cards, one, varied};
use crate::crash_states;
use crate::faults::Parse as _;
use crate::faults::{
    Crashes, DISK_ERROR, KILL, LINK_SCENARIO, OF_DISKS, PAUSE, REQUEST_POINT, SERVICE,
};
use cluster::deployment::backups::BACKUP;
use records::faults::BASIC;
use records::plan::fault_spec::{Chosen, Shape};
use records::plan::{FaultSpec, Plan};
use stdx::clock::whole_seconds;
use stdx::word::Word as _;

/// Failover of a fast database, and the usual time between its faults.
const FAST_FAILOVER: Duration = Duration::from_millis(300);
/// Time of the survey, and of a failover until the survey has measured it. A longer failover is a slow failover.
const SURVEY: Duration = Duration::from_secs(2);
/// Time limit of an operation in half of the episodes of a fast database. Clients that wait for the old leader are then free
/// in time to meet the new leader.
const IMPATIENT: Duration = Duration::from_millis(400);
/// Time of a restart from which most sequences do without crashes.
const SLOW_RESTART: Duration = Duration::from_millis(700);
/// Time up to which clusters live longer and longer. Most checks judge only at the end, so a longer life delays a finding.
const LONGEST: Duration = Duration::from_secs(60);

impl Swarm {
    /// Plans the first episode, which measures the database: it takes the leader away, and restarts a node.
    pub(super) fn plan_survey(&self, plan: &mut Plan) {
        plan.stimulus.resize(self.usual_size());
        let view = self.view_of(plan);

        let failover = plan.limits().failover().max(SURVEY);
        let mut scenario = FaultSpec::plain(LINK_SCENARIO.name)
            .with("name", Chosen::word("failover"))
            .with("failover", Chosen::time(failover));
        if let Some(led) = view.layout.led().first()
            && view.layout.has_several()
        {
            let group = &view.layout.service_of(*led).group;
            scenario = scenario.with(SERVICE.name, Chosen::word(group));
        }
        let kill = FaultSpec::plain(KILL.name)
            .with("targets", Chosen::shape(Shape::Leader))
            .with("restart", Chosen::word("at-once"));
        let others = [PAUSE.name, REQUEST_POINT.name].map(FaultSpec::plain);

        let mut specs = [scenario, kill].into_iter().chain(others);
        let first = specs.find(|spec| self.has(spec.row()) && spec.can_aim(&view));
        plan.stimulus.set_specs(Vec::from_iter(first));
        plan.stimulus.time = SURVEY + plan.limits().failover();
        plan.stimulus.interval = SURVEY / 5;

        plan.stimulus.load.measures_peak = plan.has_clients() && !self.given.contains("rate");
        self.put_survey_load(plan);
        self.add_crash_states(plan);
    }

    /// Plans an episode of a deck. The plan comes with the longest possible time.
    pub(super) fn plan_episode(&self, row: Row, plan: &mut Plan, rng: &mut StdRng) {
        let longest = plan.stimulus.time;
        self.pick_cluster(row, plan, rng);

        let failover = self.fit_limits(plan, rng);
        plan.stimulus.time = self.length(row, failover, longest, rng).min(longest);
        plan.stimulus.interval = self.interval(row, failover, plan.stimulus.time, rng);

        self.deal_hand(row, failover, plan, rng);
        self.pick_load(row, plan, rng);
        self.pick_old_data(row, longest, plan, rng);
        if row.deck.tests_crash_states {
            self.add_crash_states(plan);
        }
    }

    fn usual_size(&self) -> u16 {
        let of_cluster = self.sizes.iter().find(|size| **size > 2);
        *of_cluster.unwrap_or(&self.sizes[0])
    }

    /// Picks the size of the cluster, and the flags and settings of its nodes.
    fn pick_cluster(&self, row: Row, plan: &mut Plan, rng: &mut StdRng) {
        if self.old_data.adopt_cluster_of_copy(row, plan) {
            return;
        }

        let number = self.clusters_of(row);

        // Tiny buffers or a slow kind of index would leave a heavy load few operations, so its first cluster has the defaults.
        if let Some(turn) = number.checked_sub((row.deck.load == Load::Heavy).into()) {
            varied::pick(&self.varied, turn, plan, rng);
        }
        if let Some(white_box) = self.white_box {
            let faults = Vec::from_iter(self.decks[row.key()].iter().map(FaultSpec::facts));
            let mut flags = white_box.draw_flags(&faults, &plan.node_flags(), rng);
            flags.retain(|flag| !plan.target.node_flags.contains(flag));
            plan.stimulus.drawn_flags = flags;
        }

        let is_alone = match row.deck.nodes {
            Nodes::Several => false,
            Nodes::One => true,
            Nodes::Either => number == 0 || number > 1 && rng.random(),
        };
        let mut sizes = self.sizes.clone();
        if is_alone && sizes.contains(&1) {
            sizes = vec![1];
        } else {
            // The usual cluster costs least, and its majority depends on each remaining node.
            let is_usual = number == 0 || rng.random();
            sizes.retain(|size| *size > 2 && !is_usual);
        }
        let size = sizes.choose(rng).copied();
        plan.stimulus.resize(size.unwrap_or(self.usual_size()));
    }

    /// Fits the time limits of a plan to the database. Returns the time of a failover.
    fn fit_limits(&self, plan: &mut Plan, rng: &mut StdRng) -> Duration {
        let known = self.white_box.map(|own| own.failover(&plan.node_flags()));
        let Some(failover) = known.or(self.profile.failover()) else {
            return plan.limits().failover().max(FAST_FAILOVER);
        };
        // While one shard fails over, the others serve, so the clients measure too little.
        let failover = failover.max(plan.limits().failover() / 2);

        let mut limits = plan.limits();
        let outage = whole_seconds(limits.outage_after(failover));
        limits.outage.get_or_insert(outage);
        if failover > SURVEY {
            let with_margin = whole_seconds(failover.mul_f64(1.3));
            limits.failover.get_or_insert(with_margin);
        }
        if rng.random() && failover < 2 * IMPATIENT {
            limits.operation.get_or_insert(IMPATIENT);
        }

        // A client that gives up connects again, while its old session still waits. That soon takes all connections.
        let patient = failover / 6;
        if patient > limits.operation() {
            limits.operation.get_or_insert(whole_seconds(patient));
        }

        plan.stimulus.fitted_limits = limits.without(plan.contract.limits);
        failover
    }

    /// Returns the length of an episode. The first clusters of a deck are short, so that every deck soon has a verdict and a
    /// measured cost. Half of the later clusters stay short too, because each new cluster has a first start and other settings.
    fn length(&self, row: Row, failover: Duration, left: Duration, rng: &mut StdRng) -> Duration {
        if let Some(given) = self.episode {
            return given;
        }

        let recovery = failover.max(self.profile.restart());
        let has_faults = row.deck.load != Load::Heavy;
        let mut shortest = self.profile.shortest(recovery * u32::from(has_faults));

        // Many keys take long to load, to read and to check, however short the episode is.
        if row.deck.data == Data::ManyKeys {
            let share = self.time_for(row.lane, left);
            shortest = shortest.max(LONGEST.min(share / 2));
        }

        // A quiet cluster costs little, so a start and a verdict cost as much as many sequences.
        if row.deck.load == Load::Ordered {
            shortest = shortest.max(LONGEST / 3);
        }

        let grown = shortest.saturating_mul(1 + self.clusters_of(row));
        whole_seconds((grown.min(LONGEST) / one([1, 2], rng)).max(shortest))
    }

    /// Returns the time scale of the faults.
    fn interval(&self, row: Row, failover: Duration, time: Duration, rng: &mut StdRng) -> Duration {
        if row.deck.is_back_to_back {
            return whole_millis(Duration::ZERO);
        }

        // Slow databases also get faults that end before a failover. Every second fault lasts longer anyway.
        let slowest = failover.max(self.profile.restart());
        let slowness = slowest.div_duration_f64(FAST_FAILOVER);
        let factor = slowness.min((2.0 * slowness).sqrt()).max(1.0);
        whole_millis((FAST_FAILOVER.mul_f64(factor) / one([1, 2], rng)).min(time / 10))
    }

    /// Deals more cards than the episode is likely to play. The others go back into the deck.
    fn deal_hand(&self, row: Row, failover: Duration, plan: &mut Plan, rng: &mut StdRng) {
        let count = plan.stimulus.time.div_duration_f64(2 * failover) as usize;
        let fit = |card| self.fit_card(card, failover);
        let mut hand = self.deal(row, count.max(BASIC.len()), fit, plan, rng);

        if row.deck.has_companions {
            let view = self.view_of(plan);
            let mut tasks = cards::tasks(self, &view);
            // A backup costs a second cluster after the run.
            tasks.retain(|task| task.fault != BACKUP);
            tasks.shuffle(rng);
            tasks.truncate(2);

            // The run mounts its disks only for a fault that always needs them.
            let mut scenarios = hand.iter().filter_map(|card| card.text("name"));
            let needs_disks = scenarios.any(|name| OF_DISKS.contains(&name));
            let for_disks = needs_disks.then(|| FaultSpec::plain(DISK_ERROR.name));

            let basics = BASIC.map(FaultSpec::plain).into_iter();
            for companion in basics.chain(tasks).chain(for_disks) {
                let can_act = self.faults.contains(&companion.fault) && companion.can_aim(&view);
                if can_act && !hand.contains(&companion) {
                    hand.push(companion);
                }
            }
        }
        plan.stimulus.set_specs(hand);

        // The disks that simulate power losses cost CPU time at each write.
        if row.deck.load == Load::Ordered && !self.given.contains("crash-model") {
            plan.stimulus.milder.kills_keep_power |= rng.random::<bool>();
        }
    }

    /// Gives a card the times of this database.
    fn fit_card(&self, mut card: FaultSpec, failover: Duration) -> FaultSpec {
        let fault = card.row();
        if fault.has_setting("failover") {
            card = card.with("failover", Chosen::time(whole_millis(failover)));
        }
        // A failover takes about two election timeouts.
        if fault.is_scenario && fault.has_setting("timeout") {
            card = card.with("timeout", Chosen::time(failover / 2));
        }

        if fault.directs_clients && !self.has(&KILL) {
            card.with("crashes", Chosen::word(Crashes::No.word()))
        } else if fault.directs_clients && self.profile.restart() > SLOW_RESTART {
            card.with("crashes", Chosen::word(Crashes::Rare.word()))
        } else {
            card
        }
    }

    fn add_crash_states(&self, plan: &mut Plan) {
        if self.saves_states && crash_states::obstacle(plan).is_none() {
            crash_states::add_to(plan, &self.features);
        }
    }
}

/// Rounds a time to what `--interval` takes.
fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis((time.as_millis() as u64).clamp(50, 600_000))
}
