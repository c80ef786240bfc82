//! Decides whether the machine has CPU time for another episode.
//!
//! An estimate cannot decide that: episodes on an overloaded machine do less work, so they look cheap, and still more
//! would begin. So beyond one episode for each core, the next one needs CPU time that was measured to be idle.
//!
//! The more overload the latest episodes met, the more idle time it needs. A heavy load waits until the cores for its
//! rate are free, and keeps them until its episode ends.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Swarm;
use super::profile::{BUSY, cores};
use records::plan::Plan;

/// Time from the start of a cluster until its clients show in the measured load.
const LOAD_SHOWS: Duration = Duration::from_millis(1500);
/// Longest start that may use no CPU time, because its nodes wait for their first election.
const QUIET_START: Duration = Duration::from_secs(2);
/// Shortest time between the start of an episode and that of an episode with sequences.
const BETWEEN_SEQUENCES: Duration = Duration::from_millis(200);
/// Share of the machine that all episodes may count on beside a heavy load.
const FULL: f64 = 0.95;
/// Share of overloaded time up to which episodes under load may share a core. With more, checks with a deadline are unknown.
const TOLERATED_OVERLOAD: f64 = 0.3;
/// Weight of the latest episode in the average overload.
const LATEST: f64 = 0.25;

/// The state of the machine, as far as the swarm has caused it.
#[derive(Clone, Debug, Default)]
pub(super) struct Admission {
    /// Cores of each running episode with a heavy load, by its seed.
    reserved: BTreeMap<u64, f64>,
    /// Share of the latest episodes' time in which the machine was overloaded.
    overloaded: f64,
}

impl Admission {
    pub(super) fn begins(&mut self, seed: u64, cores: Option<f64>) {
        self.reserved.extend(cores.map(|cores| (seed, cores)));
    }

    pub(super) fn ended(&mut self, seed: u64) {
        self.reserved.remove(&seed);
    }

    pub(super) fn note_overload(&mut self, share: f64) {
        self.overloaded += LATEST * (share - self.overloaded);
    }
}

impl Swarm {
    /// Returns true if another episode may begin beside `going` ones, the last of which began `since` ago.
    pub fn has_room(&self, going: usize, since: Duration, idle_cpus: f64) -> bool {
        if going == 0 {
            return true;
        }

        // A slow start takes much more CPU time than the rest.
        let stagger = (self.profile.start() / 2).saturating_sub(Duration::from_secs(1));
        if since < stagger {
            return false;
        }
        if self.jobs.is_some() || self.needs_survey() {
            return going < self.at_once();
        }

        // Other runs of a campaign count as episodes under load, and must not pile up in the room for sequences.
        let most = self.sequences_at_once() + self.at_once().max(cores());
        if self.are_sequences_due() && going < most * (self.other_swarms + 1) {
            // The clusters of a swarm would otherwise all start and end at the same moment.
            return since >= BETWEEN_SEQUENCES;
        }
        let going = self.under_load(going);
        if going == 0 {
            return true;
        }

        let has_heavy_load = !self.profile.admission.reserved.is_empty();
        if has_heavy_load && !self.has_cores(going, self.profile.cores_used()) {
            return false;
        }

        let has_own_core = going < self.at_once().min(self.without_lull()) && stagger < QUIET_START;
        has_own_core || self.has_lull(going, since, idle_cpus)
    }

    /// Returns the number of episodes under load that need no idle CPUs.
    fn without_lull(&self) -> usize {
        let own_cores = self.cores_for_load() as usize;
        if self.profile.admission.overloaded > TOLERATED_OVERLOAD {
            return own_cores;
        }

        // Sequences fill every lull, so cheap episodes would never use their share of the CPU time.
        let in_share = (self.cores_for_load() / self.profile.usual_cores) as usize;
        in_share.clamp(own_cores, cores())
    }

    /// Returns false if the plan has a heavy load, which must wait until some of the `going` episodes have ended.
    pub fn has_cores_for(&self, plan: &Plan, going: usize) -> bool {
        let needed = self.profile.capacity.cores_for(plan.stimulus.rate);
        let going = self.under_load(going);

        going == 0
            || plan.stimulus.plays_sequences()
            || self.jobs.is_some()
            || needed.is_none_or(|needed| self.has_cores(going, needed))
    }

    /// Returns how many of the `going` episodes play no sequences.
    fn under_load(&self, going: usize) -> usize {
        going.saturating_sub(self.sequences.running() * (self.other_swarms + 1))
    }

    fn has_cores(&self, going: usize, needed: f64) -> bool {
        let reserved = &self.profile.admission.reserved;
        let of_light = going.saturating_sub(reserved.len()) as f64 * self.profile.cores_used();

        of_light + reserved.values().sum::<f64>() + needed <= self.cores_for_load() * FULL
    }

    fn has_lull(&self, going: usize, since: Duration, idle_cpus: f64) -> bool {
        let profile = &self.profile;
        let overloaded = profile.admission.overloaded;

        // With many idle cores, several episodes may begin before the first one shows.
        let shows = LOAD_SHOWS + profile.start().min(QUIET_START);
        let has_shown = since >= shows.div_f64(idle_cpus.max(1.0));

        // Clusters that wait for timeouts may all wake at the same moment. Recent overload says that they do.
        let most = (2 * self.at_once() + 2) as f64 * (1.0 - overloaded);
        let needed = profile.cores_used().min(1.0) * (0.5 + overloaded);

        // Peaks need a reserve only where they have caused overload.
        let reserve = cores() as f64 * (1.0 - BUSY).min(overloaded / 2.0);

        has_shown
            && going < profile.most_at_once().min(most.round() as usize)
            && needed + reserve <= idle_cpus
    }
}
