//! The fault `clock-rate` makes the monotonic clock of nodes run slightly fast or slow.
//!
//! The clock never jumps. After the heal it runs at the true rate, but keeps what it gained or
//! lost.

use std::collections::BTreeMap;

use sandbox::clock::SLOWEST_PPM;

use super::clock_skew::{WEIGHTS, of_clocks, with_missed};
use super::prelude::*;

/// The fault `clock-rate`.
pub const CLOCK_RATE: Fault = Fault {
    facts: &facts::CLOCK_RATE,
    settings: &[
        TARGETS,
        // With this default, a fast and a slow clock differ by less than 10 percent. Leases
        // of `node` allow for that much.
        Setting::new("percent", Kind::Percent, "1-4%")
            .about("by how much, drawn for each node; at most 95 % slower"),
        Setting::new("way", Kind::Words(Way::WORDS), "either").about("whether it gains or loses"),
    ],
    ..of_clocks::<ClockRate>()
};

word_enum! {
    /// Whether a clock gains or loses.
    enum Way {
        Fast = "fast",
        Slow = "slow",
        Either = "either",
    }
}

#[derive(Serialize, Deserialize)]
struct ClockRate {
    rates_ppm: BTreeMap<Named, i64>,
}

impl Injector for ClockRate {
    type Before = Readings;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = victims(view, settings, &WEIGHTS, rng);
        let mut rates = BTreeMap::new();
        let mut each = Vec::new();
        for node in &targets {
            let ppm = (settings.share("percent", rng) * 1e6).round() as i64;
            let fast = match settings.word("way") {
                Some(Way::Fast) => true,
                Some(Way::Slow) => false,
                _ => rng.random_bool(0.5),
            };
            let ppm = if fast { ppm } else { SLOWEST_PPM.max(-ppm) };
            each.push(format!("that of {node} by {:+.1} %", ppm as f64 / 1e4));
            rates.insert(Named(*node), ppm);
        }
        Planned {
            shape,
            description: format!(
                "the monotonic clock ran at a wrong rate: {}",
                each.join(", ")
            ),
            targets,
            parameters: Self { rates_ppm: rates },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Readings, String> {
        let before = readings(fault, |node| cluster.clocks().of(node).drifting_readings());
        for (&Named(node), &ppm) in &self.rates_ppm {
            cluster.clocks().of(node).set_rate(ppm);
        }
        Ok(before)
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Readings) -> Healed {
        let mut gained = Vec::new();
        for &node in &fault.targets {
            let clock = cluster.clocks().of(node);
            clock.set_rate(0);
            let before = before.get(&node).copied();
            if before.is_some_and(|before| clock.drifting_readings() != before) {
                let ms = clock.gain_seen_ns() as f64 / 1e6;
                gained.push(format!("{ms:+.1} ms on {node}"));
            }
        }
        let effect = (!gained.is_empty()).then(|| format!("clocks gained {}", gained.join(", ")));
        with_missed(cluster, fault, effect)
    }
}
