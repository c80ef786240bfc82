//! The fault `messages` drops, delays or duplicates messages of some kinds only.
//!
//! An example of a kind is the reply to a vote request. All other messages pass unchanged.

use sandbox::links::{Impairment, Probability};

use super::latency::late;
use super::link_faults::{DIRECTION, Disturbance, on_links};
use super::message_faults::befell;
use super::prelude::*;

use super::values::Frames;

/// The fault `messages`.
pub const MESSAGES: Fault = Fault {
    facts: &facts::MESSAGES,
    settings: &[
        TARGETS,
        DIRECTION,
        Setting::new("kinds", Kind::Frames, "").about("which kinds, joined by +"),
        Setting::new("what", Kind::Words(What::WORDS), "").about("what happens to them"),
        Setting::new("share", Kind::Percent, "30-100%")
            .about("of those messages, where dropped or doubled"),
        Setting::new("delay", Kind::Time, "20-400ms").about("how late they come, where delayed"),
        Setting::new("piece", Kind::Words(Piece::WORDS), "any")
            .about("of snapshots: every piece or the last one only"),
    ],
    acts_on_packets: false,
    ..on_links::<Messages>()
};

/// Kinds of message to draw from if the user chooses none. Votes are there more often, because they are rare and
/// decide most.
const KINDS: [&str; 12] = [
    "vote",
    "vote",
    "vote-reply",
    "vote-reply",
    "vote-reply",
    "append",
    "append-reply",
    "heartbeat",
    "heartbeat-reply",
    "read-index+read-index-reply",
    "snapshot",
    "timeout-now",
];

word_enum! {
    /// What happens to the messages.
    enum What {
        Drop = "drop",
        Delay = "delay",
        Double = "double",
    }
}

word_enum! {
    /// Which pieces of a snapshot the fault hits.
    enum Piece {
        Any = "any",
        Last = "last",
    }
}

#[derive(Serialize, Deserialize)]
struct Messages {
    kinds: Frames,
    what: What,
    share: f64,
    delay_ms: Millis,
    last_piece_only: bool,
}

impl Disturbance for Messages {
    fn draw(settings: &Settings, rng: &mut StdRng) -> (Self, String) {
        let drawn_kinds = *KINDS.choose(rng).unwrap_or(&"append");
        let drawn_what = *What::ALL.choose(rng).unwrap_or(&What::Drop);
        let share = settings.share("share", rng);
        let delay = settings.millis("delay", rng);
        let kinds = match settings.get("kinds") {
            Some(Value::Frames(chosen)) => chosen.clone(),
            _ => Frames::try_from(drawn_kinds.to_owned()).expect("these kinds exist"),
        };
        let what = settings.word("what").unwrap_or(drawn_what);
        let last = settings.word("piece") == Some(Piece::Last);
        let which = if last {
            format!("last {} pieces", kinds.names)
        } else {
            format!("{} messages", kinds.names)
        };
        let words = match what {
            What::Delay => format!("delayed {which} by {:.0} ms", delay.0),
            What::Double => format!("doubled {:.0} % of {which}", share * 100.0),
            What::Drop => format!("dropped {:.0} % of {which}", share * 100.0),
        };
        let parameters = Messages {
            kinds,
            what,
            share,
            delay_ms: delay,
            last_piece_only: last,
        };
        (parameters, words)
    }

    fn rule(&self) -> Rule {
        let share = Probability::of(self.share);
        let mut shape = Impairment {
            kinds: Some(self.kinds.kinds),
            only_if: self
                .last_piece_only
                .then_some(records::built_in::frames::is_last_piece),
            ..Impairment::default()
        };
        match self.what {
            What::Delay => shape.delay = self.delay_ms.time(),
            What::Double => shape.duplicate = share,
            What::Drop => shape.loss = share,
        }
        Rule::shape(shape)
    }

    fn effect(&self, counters: &Counters) -> Option<String> {
        match self.what {
            What::Delay => late(counters),
            What::Double => befell(counters.duplicated, "came twice"),
            What::Drop => befell(counters.dropped.frames, "dropped"),
        }
    }
}
