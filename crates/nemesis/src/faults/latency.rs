//! The fault `latency` delays all messages on links. The delay varies, but messages stay in order.

use sandbox::links::Impairment;

use super::link_faults::{DIRECTION, Disturbance, LINKS, on_links};
use super::prelude::*;
use console::counts::counted;

/// The fault `latency`.
pub const LATENCY: Fault = Fault {
    facts: &facts::LATENCY,
    settings: &[
        TARGETS,
        DIRECTION,
        LINKS,
        Setting::new("delay", Kind::Time, "5-200ms").about("how late everything comes"),
        Setting::new("jitter", Kind::Time, "0-100ms").about("up to how much later still"),
    ],
    ..on_links::<Latency>()
};

#[derive(Serialize, Deserialize)]
struct Latency {
    delay_ms: Millis,
    jitter_ms: Millis,
}

impl Disturbance for Latency {
    fn draw(settings: &Settings, rng: &mut StdRng) -> (Self, String) {
        let delay_ms = settings.millis("delay", rng);
        let jitter_ms = settings.millis("jitter", rng);
        let (least, most) = (delay_ms.0, delay_ms.0 + jitter_ms.0);
        let [least, most] = [least, most].map(|millis| format!("{millis:.0}"));
        let words = if least == most {
            format!("were slower by {least} ms")
        } else {
            format!("were slower by {least} to {most} ms")
        };

        (
            Latency {
                delay_ms,
                jitter_ms,
            },
            words,
        )
    }

    fn rule(&self) -> Rule {
        Rule::shape(Impairment {
            delay: self.delay_ms.time(),
            jitter: self.jitter_ms.time(),
            ..Impairment::default()
        })
    }

    fn effect(&self, counters: &Counters) -> Option<String> {
        late(counters)
    }
}

/// Describes how many messages were delayed, and their mean delay. `None` if there were none.
pub(super) fn late(counters: &Counters) -> Option<String> {
    let mean = counters.delay_ns as f64 / counters.delayed.max(1) as f64 / 1e6;
    (counters.delayed > 0).then(|| {
        format!(
            "{} late by {mean:.1} ms on average",
            counted(counters.delayed, "message")
        )
    })
}
