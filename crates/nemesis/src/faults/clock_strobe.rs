//! The fault `clock-strobe` moves the wall clock of nodes back and forth, many times a second.
//!
//! It finds code that takes the difference of two readings and expects it to be positive.

use super::clock_skew::{WEIGHTS, of_clocks, set_right};
use super::prelude::*;

/// The fault `clock-strobe`.
pub const CLOCK_STROBE: Fault = Fault {
    facts: &facts::CLOCK_STROBE,
    settings: &[
        TARGETS,
        Setting::new("by", Kind::Time, "0.05-100s").about("how far the clock moves"),
        Setting::new("every", Kind::Time, "2-50ms").about("how long it stays"),
    ],
    ..of_clocks::<ClockStrobe>()
};

#[derive(Serialize, Deserialize)]
struct ClockStrobe {
    /// Negative if the clock moves back.
    by_ms: f64,
    every_ms: Millis,
}

impl Injector for ClockStrobe {
    type Before = Readings;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = victims(view, settings, &WEIGHTS, rng);
        let by = settings.millis("by", rng).0;
        let every = settings.millis("every", rng);
        let by = if rng.random_bool(0.5) { by } else { -by };
        Planned {
            shape,
            description: format!(
                "the wall clock of {} moved by {:+.1} s and back every {:.0} ms",
                list(&targets),
                by / 1e3,
                every.0
            ),
            targets,
            parameters: Self {
                by_ms: by,
                every_ms: every,
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Readings, String> {
        Ok(readings(fault, |node| {
            cluster.clocks().of(node).skewed_readings()
        }))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let by_ns = self.by_ms * 1e6;
        let every = self.every_ms.time().max(Duration::from_millis(1));
        loop {
            for offset_ns in [by_ns as i64, 0] {
                for &node in &fault.targets {
                    cluster.clocks().of(node).set_offset(offset_ns);
                }
                tokio::time::sleep(every).await;
            }
        }
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Readings) -> Healed {
        set_right(cluster, fault, before)
    }
}
