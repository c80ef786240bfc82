//! The fault `bandwidth` limits the bytes per second on links.
//!
//! The limit is for each connection on proxies, and for each link on packet links.

use sandbox::links::Impairment;

use super::latency::late;
use super::link_faults::{DIRECTION, Disturbance, on_links};
use super::prelude::*;

/// The fault `bandwidth`.
pub const BANDWIDTH: Fault = Fault {
    facts: &facts::BANDWIDTH,
    settings: &[
        TARGETS,
        DIRECTION,
        Setting::new("rate", Kind::Bytes, "4-64k").about("bytes a second"),
    ],
    ..on_links::<Bandwidth>()
};

#[derive(Serialize, Deserialize)]
struct Bandwidth {
    bytes_per_second: u64,
}

impl Disturbance for Bandwidth {
    fn draw(settings: &Settings, rng: &mut StdRng) -> (Self, String) {
        let rate = settings.bytes("rate", rng).max(1);
        let words = format!("carried {rate} bytes a second");
        (
            Bandwidth {
                bytes_per_second: rate,
            },
            words,
        )
    }

    fn rule(&self) -> Rule {
        Rule::shape(Impairment {
            rate: self.bytes_per_second,
            ..Impairment::default()
        })
    }

    fn effect(&self, counters: &Counters) -> Option<String> {
        late(counters).map(|late| format!("{} bytes passed, {late}", counters.passed.bytes))
    }
}
