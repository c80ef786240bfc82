//! The recipes of the themes, and the turns in which workloads come, so that even a short swarm has all frequent ones.
//!
//! The themes that can act share the time of the episodes under load:
//!
//! | database | most of the time | the rest |
//! |---|---|---|
//! | a cluster | scenarios, and faults of disks | an operator's tasks, membership, healthy cores, the least tried faults, failpoints, crash points, I/O errors, failovers, handovers, named schedules, heavy load |
//! | a single server | an operator's tasks, and faults of disks | I/O errors, crash points, heavy load, the least tried faults, failpoints, kills |
//!
//! Beside sequences, faults of disks get the largest share, then catch-ups with their crash states, and other scenarios less.
//! If HTTP requests pass the proxy,
//! failing them gets the largest share. The built-in `node` has fewer themes, and its scenarios get almost half of the time.
//!
//! Within its theme, an episode picks:
//!
//! - **Faults**: one to four kinds, at the cadence `aimed`. The swarm never picks `wipe`, `fsync-lies`, or faults that
//!   the system file lists in `void_under`. Some faults and scenarios hit only one program of a node, or one service.
//!   Only the service under test changes its size.
//! - **The end**: apart from those for tasks and the least tried faults, two of five episodes end with a healthy core,
//!   which must serve in whatever state the other faults have left.
//! - **Pace**: from one fault in three seconds to ten a second, or slower for a slow database. After a crash, most
//!   faults wait until clients are served again.
//! - **Load**: the workload, the number of clients and keys, the rate, and the shape of the load. Most episodes run
//!   `mix`, and the others one hot workload, never `bank` or `unfenced-lock`. They carry lasting writes. Some begin
//!   with old data.
//! - **Commands**: the template, which drivers run and how many, and one last command. Without a client there are no
//!   scenarios.
//! - **Disk faults and failpoints** often run on a one-node cluster, where no replica can hide a loss.
//! - **Crashed nodes** are restarted, because a node's lost data shows only when the node serves clients.

use rand::rngs::StdRng;
use workloads::mix;

use super::{sizes, tasks};
use cluster::deployment::recipe::{self, Recipe, Theme, one};

/// Number of turns. Every number up to 16 divides it, and so do 20, 24, 28 and 32. So no cycle is cut short at its end.
const TURNS: u64 = 720_720 * 16;

/// Number of turns after which a choice by weight begins elsewhere.
const ROUND: usize = 32;

/// Workloads that come more often than others. In a mix, each fault meets all verbs. But a race within one verb needs all
/// clients on few keys, so some episodes have one workload.
const WORKLOADS: [(&str, u32); 5] = [
    (mix::NAME, 60),
    ("register", 10),
    ("append", 6),
    ("delete", 3),
    ("scan", 3),
];
/// The same for episodes without faults, which search for mistakes in the isolation of transactions.
const WITHOUT_FAULTS: [(&str, u32); 5] = [
    ("append", 24),
    ("phantom", 8),
    ("wr", 4),
    ("register", 4),
    ("mix", 4),
];
/// The same for catch-ups, which need many writes for little CPU time.
const DURING_CATCH_UPS: [(&str, u32); 2] = [("register", 40), (mix::NAME, 20)];
/// Most clients of a database whose clients are processes. Servers often accept only a hundred connections.
pub(super) const MOST_PROGRAMS: usize = 40;

/// Returns the usual recipe for a theme.
pub(super) fn usual(theme: Theme) -> Recipe {
    let with_faults = Recipe {
        theme,
        workloads: &WORKLOADS,
        alone: match theme {
            Theme::CrashPoints | Theme::Failpoints | Theme::Load => 0.5,
            Theme::Errors => 1.0,
            // Damage needs other nodes.
            Theme::Disks => 0.25,
            _ => 0.0,
        },
        scheduled: 0.0,
        load: load_under_faults,
    };
    let heavy = Recipe {
        workloads: &WITHOUT_FAULTS,
        load: |nodes, _, rng| recipe::Load {
            clients: one([10, 20, 30], rng),
            rate: if nodes > 1 { 1000.0 } else { 2000.0 },
            keys: one([2, 5, 10], rng),
            ..Default::default()
        },
        ..with_faults
    };

    match theme {
        Theme::Load => heavy,
        // A later write to the same page would save the data of a failed sync, so a record must span a whole page.
        Theme::Errors => Recipe {
            load: |nodes, workload, rng| recipe::Load {
                value_size: sizes::BEYOND_PAGE,
                ..load_under_faults(nodes, workload, rng)
            },
            ..with_faults
        },
        // A node needs a snapshot only if it has missed more writes than the log keeps.
        Theme::CatchUps => Recipe {
            workloads: &DURING_CATCH_UPS,
            load: |nodes, workload, rng| recipe::Load {
                rate: if workload == mix::NAME { 120.0 } else { 300.0 },
                reads: Some(10),
                ..load_under_faults(nodes, workload, rng)
            },
            ..with_faults
        },
        Theme::Tasks => tasks::busy(with_faults),
        _ => with_faults,
    }
}

/// Draws a light load, because more episodes find more than more operations do.
fn load_under_faults(nodes: usize, workload: &str, rng: &mut StdRng) -> recipe::Load {
    if workload == mix::NAME {
        return recipe::Load {
            // Each part needs clients at each node, and gets only a share of the rate for its keys.
            clients: (10 * nodes).clamp(15, MOST_PROGRAMS),
            rate: one([80.0, 120.0, 200.0], rng),
            keys: one([2, 2, 2, 4], rng),
            ..recipe::Load::varied(rng)
        };
    }

    recipe::Load {
        clients: (nodes * one([4, 8, 12], rng)).clamp(8, MOST_PROGRAMS),
        rate: one([60.0, 100.0, 150.0, 300.0], rng),
        // A stale read needs a hot key. A damaged value must wait for its reader, so it needs a cold one.
        keys: one([1, 2, 5, 20], rng),
        ..recipe::Load::varied(rng)
    }
}

/// Returns the seed of an episode. The first one has that of the swarm, and each has the turn after that of the one before.
pub fn seed(of_swarm: u64, number: u32) -> u64 {
    of_swarm.wrapping_add(u64::from(number) * (TURNS + 1))
}

/// Place of an episode in the cycles.
#[derive(Clone, Copy, Debug)]
pub(super) struct Turn(usize);

impl Turn {
    pub(super) fn of(seed: u64) -> Turn {
        Turn((seed % TURNS) as usize)
    }

    /// Returns the element of a cycle whose turn it is. The cycle begins elsewhere in each round, so that it does not repeat
    /// in step with the themes.
    pub(super) fn in_shifting_cycle<T>(self, cycle: &[T]) -> Option<&T> {
        let round = self.0.checked_div(cycle.len())?;
        let shift = (round as f64 * std::f64::consts::SQRT_2).fract() * cycle.len() as f64;
        cycle.get((self.0 + shift as usize) % cycle.len())
    }

    /// Chooses by weight. Steps of the golden ratio give each choice its share within few turns.
    pub(super) fn by_weight<T: Copy>(self, all: &[T], weight: impl Fn(T) -> u32) -> Option<T> {
        let sum: u32 = all.iter().copied().map(&weight).sum();

        // A whole cycle of such steps is close to a simple fraction, so a theme would meet few choices. Each cycle has a step of its own.
        let in_cycle = (self.0 % ROUND) as f64 * 0.618_033_988_749_895;
        let of_cycle = (self.0 / ROUND) as f64 * std::f64::consts::SQRT_2;

        let mut left = (in_cycle + of_cycle).fract() * f64::from(sum);
        all.iter().copied().find(|one| {
            left -= f64::from(weight(*one));
            left < 0.0
        })
    }
}

#[test]
fn each_turn_of_the_cycle_meets_each_workload_within_twenty_cycles() {
    let workloads = Vec::from_iter(0..11);

    for first in 0..ROUND {
        let turns = (0..20).map(|cycle| Turn(first + cycle * ROUND));
        let met = std::collections::BTreeSet::from_iter(
            turns.map(|turn| turn.by_weight(&workloads, |_| 1)),
        );
        assert_eq!(met.len(), workloads.len());
    }
}
