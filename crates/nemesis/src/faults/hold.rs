//! The fault `hold` keeps all messages back, and releases them gradually at the heal.
//!
//! Messages stay in order on each link, but those of different links are interleaved in a new way.
//! So old messages arrive intact in a cluster that has moved on. Faults that drop messages never
//! cause this. An example of a bug that it finds is etcd issue 20418.

use super::link_faults::{DIRECTION, Disturbance, LINKS, on_links};
use super::prelude::*;

/// The fault `hold`.
pub const HOLD: Fault = Fault {
    facts: &facts::HOLD,
    settings: &[
        TARGETS,
        DIRECTION,
        LINKS,
        Setting::new("gap", Kind::Time, "1-5ms")
            .about("mean pause between messages that are released"),
    ],
    ..on_links::<Hold>()
};

#[derive(Serialize, Deserialize)]
struct Hold {
    gap_ms: Millis,
}

impl Disturbance for Hold {
    fn draw(settings: &Settings, rng: &mut StdRng) -> (Self, String) {
        let gap_ms = settings.millis("gap", rng);
        (Hold { gap_ms }, "held all messages".into())
    }

    fn rule(&self) -> Rule {
        Rule::Hold(self.gap_ms.time())
    }

    fn effect(&self, counters: &Counters) -> Option<String> {
        (counters.held > 0).then(|| format!("{} bytes held and then released", counters.held))
    }
}
