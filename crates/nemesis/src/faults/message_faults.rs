//! The faults `corrupt`, `duplicate`, `loss` and `reorder`. They act on a random share of the messages
//! on a link.

use std::marker::PhantomData;

use sandbox::links::{Impairment, Probability};

use super::link_faults::{DIRECTION, Disturbance, on_links};
use super::prelude::*;
use console::counts::counted;

/// The fault `corrupt` flips one bit in single messages. Frame checksums must detect it.
pub const CORRUPT: Fault = Fault {
    facts: &facts::CORRUPT,
    acts_on_packets: false,
    settings: &settings("1-20%"),
    ..on_links::<Share<Corrupt>>()
};

/// The fault `duplicate` delivers single messages twice.
pub const DUPLICATE: Fault = Fault {
    facts: &facts::DUPLICATE,
    settings: &settings("5-80%"),
    ..on_links::<Share<Duplicate>>()
};

/// The fault `loss` drops single messages. Connections stay open.
pub const LOSS: Fault = Fault {
    facts: &facts::LOSS,
    settings: &settings("5-50%"),
    ..on_links::<Share<Loss>>()
};

/// The fault `reorder` lets later messages overtake earlier ones.
pub const REORDER: Fault = Fault {
    facts: &facts::REORDER,
    settings: &settings("5-50%"),
    ..on_links::<Share<Reorder>>()
};

/// Returns the settings of such a fault. `default` is the share of messages that it affects if the
/// user sets none.
const fn settings(default: &'static str) -> [Setting; 3] {
    let share = Setting::new("share", Kind::Percent, default).about("of all messages");
    [TARGETS, DIRECTION, share]
}

/// Share of the messages that a harm hits.
#[derive(Serialize, Deserialize)]
struct Share<H> {
    share: f64,
    #[serde(skip)]
    harm: PhantomData<H>,
}

/// What happens to a message.
trait Harm: Send + Sync + 'static {
    /// Describes the fault for a percentage of messages. The phrase can follow "the links of n1".
    const WORDS: fn(f64) -> String;
    /// Sets the probability of the harm on a link.
    const SET: fn(&mut Impairment, Probability);
    /// Describes the messages that it has hit.
    const EFFECT: fn(&Counters) -> Option<String>;
}

struct Corrupt;

impl Harm for Corrupt {
    const WORDS: fn(f64) -> String = |share| format!("damaged {share:.1} % of messages");
    const SET: fn(&mut Impairment, Probability) = |link, share| link.corrupt = share;
    const EFFECT: fn(&Counters) -> Option<String> = |did| befell(did.corrupted, "damaged");
}

struct Duplicate;

impl Harm for Duplicate {
    const WORDS: fn(f64) -> String = |share| format!("doubled {share:.0} % of messages");
    const SET: fn(&mut Impairment, Probability) = |link, share| link.duplicate = share;
    const EFFECT: fn(&Counters) -> Option<String> = |did| befell(did.duplicated, "came twice");
}

struct Loss;

impl Harm for Loss {
    const WORDS: fn(f64) -> String = |share| format!("lost {share:.0} % of messages");
    const SET: fn(&mut Impairment, Probability) = |link, share| link.loss = share;
    const EFFECT: fn(&Counters) -> Option<String> = |did| befell(did.dropped.frames, "lost");
}

struct Reorder;

impl Harm for Reorder {
    const WORDS: fn(f64) -> String = |share| format!("let {share:.0} % of messages be overtaken");
    const SET: fn(&mut Impairment, Probability) = |link, share| link.reorder = share;
    const EFFECT: fn(&Counters) -> Option<String> = |did| befell(did.reordered, "overtaken");
}

impl<H: Harm> Disturbance for Share<H> {
    fn draw(settings: &Settings, rng: &mut StdRng) -> (Self, String) {
        let (share, harm) = (settings.share("share", rng), PhantomData);
        (Share { share, harm }, H::WORDS(share * 100.0))
    }

    fn rule(&self) -> Rule {
        let mut impairment = Impairment::default();
        H::SET(&mut impairment, Probability::of(self.share));
        Rule::shape(impairment)
    }

    fn effect(&self, counters: &Counters) -> Option<String> {
        H::EFFECT(counters)
    }
}

/// Describes what happened to a number of messages. `None` if there were none.
pub(super) fn befell(count: u64, what: &str) -> Option<String> {
    (count > 0).then(|| format!("{} {what}", counted(count, "message")))
}
