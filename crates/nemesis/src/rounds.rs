//! The cadence `deck`: the faults take turns in their given order, and each fault gets a round of its own.
//!
//! All faults at once find less, because one fault hides the bugs of another (Groce et al., "Swarm Testing", ISSTA 2012). But
//! a fault often needs a restart or a task beside it. So for each round, one coin flip adds a task of the plan, two add its
//! basic faults, and one lets the fault outlast the timers of the database.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::faults::Settings;
use crate::track::Track;
use crate::{Nemesis, tasks};
use records::faults::BASIC;
use records::plan::{FaultSpec, Plan};

/// Most injections in the round of a fault that has no effect. The cluster may be in another state at the next injection.
const TRIES: usize = 3;
/// Number of intervals that outlast election timeouts and leases.
const OUTLASTING: u32 = 4;

impl Nemesis {
    /// Plays one round after another until the time is over.
    pub(super) async fn play_rounds(
        self: Arc<Self>,
        plan: Plan,
        until: Instant,
        mut stop: watch::Receiver<bool>,
    ) {
        let specs = plan.stimulus.specs();
        let valid = specs
            .iter()
            .filter_map(|spec| Some((self.settings(spec)?, spec)));
        let (cards, specs): (Vec<_>, Vec<_>) = valid.unzip();
        let mut rng = crate::rng(&plan, 0);
        let mut track = Track::new(self.clone(), &plan, Vec::new(), crate::rng(&plan, 1));
        let mut task_took = Duration::ZERO;

        let maintenance = tokio::spawn(self.clone().run_tasks(
            self.maintenance(&plan),
            tasks::maintenance_interval(&plan),
            crate::rng(&plan, 2),
            until,
            stop.clone(),
        ));

        for (card, spec) in cards.iter().zip(&specs).cycle() {
            let played = if self.is_task(card.name()) {
                let interval = plan.stimulus.interval;
                self.run_task(card, interval, &mut task_took, &mut rng, until, &mut stop)
                    .await
            } else {
                let round = Round {
                    nemesis: &self,
                    plan: &plan,
                    cards: &cards,
                    until,
                };
                round.play(card, &mut track, &mut rng, &mut stop).await
            };
            let Some(had_effect) = played else {
                break;
            };

            // A scenario counts its effect at its first step, but a stop may cut it off before its hard case.
            let is_cut_off = card.fault.is_scenario && *stop.borrow();
            let is_left_out = !had_effect && Instant::now() + self.limits.failover() >= until;
            if !is_cut_off && !is_left_out {
                self.note_turn(spec, had_effect);
            }
        }

        // Only a panic makes a task fail, and `panics::forbid` ends the run for that.
        let _ = maintenance.await;
    }

    /// Notes the turn of a fault, so that the swarm knows the position of its deck.
    pub(super) fn note_turn(&self, spec: &FaultSpec, had_effect: bool) {
        self.cluster.behaviour().note(|seen| {
            let plays = seen.cards.entry(spec.to_string()).or_default();
            plays.finished += 1;
            plays.with_effect += u32::from(had_effect);
        });
    }
}

/// The inputs that all rounds of a run share.
struct Round<'a> {
    nemesis: &'a Arc<Nemesis>,
    plan: &'a Plan,
    cards: &'a [Settings],
    until: Instant,
}

impl Round<'_> {
    /// Injects a fault beside its companions. Returns whether the fault had an effect, or `None` if the time of
    /// the faults was over before its first injection.
    async fn play(
        &self,
        card: &Settings,
        track: &mut Track,
        rng: &mut StdRng,
        stop: &mut watch::Receiver<bool>,
    ) -> Option<bool> {
        let fault = card.fault;
        if fault.is_scenario || fault.is_solitary || fault.leaves_damage {
            track.set_operator(false);
            return track.play(card, Duration::ZERO, self.until, stop).await;
        }

        let (end, has_ended) = watch::channel(false);
        let mut companions = JoinSet::new();
        let has_task = self.start_task(&mut companions, &has_ended, rng);
        self.start_basic_faults(card, &mut companions, &has_ended, rng);
        track.set_operator(has_task);

        let outlasts = self.cards.len() > 1 && rng.random();
        let mut least = self.plan.stimulus.interval * OUTLASTING * u32::from(outlasts);
        let mut played = None;
        for _ in 0..TRIES {
            let least = std::mem::take(&mut least);
            played = played.max(track.play(card, least, self.until, stop).await);
            if played == Some(true) {
                break;
            }
        }

        end.send_replace(true);
        companions.join_all().await;
        played
    }

    /// Lets one task of the plan run again and again, on a coin flip. Returns true if a task runs.
    fn start_task(
        &self,
        companions: &mut JoinSet<()>,
        has_ended: &watch::Receiver<bool>,
        rng: &mut StdRng,
    ) -> bool {
        let mut tasks = self.cards.to_vec();
        tasks.retain(|other| self.nemesis.is_task(other.name()));
        let Some(task) = tasks.choose(rng).filter(|_| rng.random()) else {
            return false;
        };

        companions.spawn(self.nemesis.clone().run_tasks(
            vec![task.clone()],
            self.plan.stimulus.interval,
            StdRng::from_rng(rng),
            self.until,
            has_ended.clone(),
        ));
        true
    }

    /// Lets up to two basic faults of the plan come again and again, each on a coin flip.
    fn start_basic_faults(
        &self,
        card: &Settings,
        companions: &mut JoinSet<()>,
        has_ended: &watch::Receiver<bool>,
        rng: &mut StdRng,
    ) {
        // Faults of the same type must not overlap, because they may share a mechanism.
        let mut basics = Vec::new();
        for name in BASIC.into_iter().filter(|name| *name != card.name()) {
            basics.extend(self.cards.iter().find(|other| other.name() == name));
        }
        basics.shuffle(rng);

        for basic in basics.into_iter().take(2) {
            if rng.random() {
                let specs = vec![basic.clone()];
                let own_rng = StdRng::from_rng(rng);
                let mut track = Track::new(self.nemesis.clone(), self.plan, specs, own_rng);
                track.set_operator(false);
                companions.spawn(track.run(self.until, has_ended.clone()));
            }
        }
    }
}
