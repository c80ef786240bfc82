//! The fault `half-open` ends connections for the accepting side only.
//!
//! The other side keeps sending, as happens after the crash of a firewall between two hosts.

use super::link_faults::{DIRECTION, Disturbance, on_links};
use super::prelude::*;

/// The fault `half-open`.
pub const HALF_OPEN: Fault = Fault {
    facts: &facts::HALF_OPEN,
    settings: &[TARGETS, DIRECTION],
    acts_on_packets: false,
    ..on_links::<HalfOpen>()
};

#[derive(Serialize, Deserialize)]
struct HalfOpen {}

impl Disturbance for HalfOpen {
    fn draw(_settings: &Settings, _rng: &mut StdRng) -> (Self, String) {
        (HalfOpen {}, "were half-open".into())
    }

    fn rule(&self) -> Rule {
        Rule::HalfOpen
    }

    fn effect(&self, counters: &Counters) -> Option<String> {
        (counters.dropped.bytes > 0)
            .then(|| format!("{} sent into dead connections", amount(&counters.dropped)))
    }
}
