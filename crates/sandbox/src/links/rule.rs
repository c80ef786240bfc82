//! Rules that decide what a link does with bytes: pass, impair, hold, drop or reset. A healthy link
//! has the rule `Pass`.

use std::sync::Arc;
use std::time::Duration;

pub use sandbox_types::links::{KINDS, Kinds};

use crate::links::impairment::{Impairment, Probability};

/// The wanted state of a directed link. It is a state, not a command: setting it twice has no
/// further effect. [`Rule::Pass`] heals the link, whatever its rule was.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Rule {
    /// All bytes pass.
    #[default]
    Pass,
    /// Bytes arrive late or slowly. Frames get lost, duplicated, reordered or corrupted. Each frame
    /// is affected as a whole, so connections need no reset at the heal.
    Shaped(Arc<[Impairment]>),
    /// No bytes pass, and none are lost. When the rule changes, the held frames leave in order,
    /// each after a random pause. The value is the mean pause. The pauses change how messages of
    /// different links interleave.
    Hold(Duration),
    /// The accepting side sees the end of the connection, but the side that dialled does not. The
    /// proxy drops what that side sends. It accepts new connections and drops their bytes, too.
    /// When the rule changes, it resets all of them, except new ones that have sent nothing.
    HalfOpen,
    /// A black hole: the proxy drops bytes and the ends of connections without notice. It accepts
    /// new connections and drops their bytes, too. When the rule changes, it resets every
    /// connection that lost something.
    Drop,
    /// The proxy resets all connections at once, and new ones as soon as it has accepted them.
    Reset,
}

impl Rule {
    /// Creates a rule with one impairment.
    pub fn shape(shape: Impairment) -> Rule {
        Rule::Shaped([shape].into())
    }

    /// Creates a rule for links of packets that loses all data, while TCP goes on in the other direction.
    pub fn lose_data() -> Rule {
        Rule::shape(Impairment {
            loss: Probability::ALL,
            spares_empty_packets: true,
            ..Impairment::default()
        })
    }

    /// Creates a rule for links of packets that resets each connection as soon as it has data. TCP then cannot deliver
    /// that data after the heal.
    pub fn reset_data() -> Rule {
        Rule::shape(Impairment {
            reset: Probability::ALL,
            spares_empty_packets: true,
            ..Impairment::default()
        })
    }

    /// Returns true if no data passes.
    pub fn cuts(&self) -> bool {
        matches!(self, Rule::Hold(_) | Rule::Drop | Rule::Reset)
            || [Rule::lose_data(), Rule::reset_data()].contains(self)
    }

    /// Combines two rules. Impairments add up. Otherwise the harsher rule wins.
    #[must_use]
    pub fn and(self, other: Rule) -> Rule {
        match (self, other) {
            (Rule::Shaped(one), Rule::Shaped(other)) => {
                Rule::Shaped(one.iter().chain(other.iter()).copied().collect())
            }
            (one, other) if one.harshness() >= other.harshness() => one,
            (_, other) => other,
        }
    }

    fn harshness(&self) -> u8 {
        match self {
            Rule::Pass => 0,
            Rule::Shaped(_) => 1,
            Rule::Hold(_) => 2,
            Rule::HalfOpen => 3,
            Rule::Drop => 4,
            Rule::Reset => 5,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_rules_the_harsher_one_counts_and_disturbances_add_up() {
        let loss = Impairment::dropping(Kinds::of(&[6]));
        let both = Rule::shape(loss).and(Rule::shape(Impairment::default()));
        assert_eq!(both, Rule::Shaped([loss, Impairment::default()].into()));
        let hold = Rule::Hold(Duration::from_millis(3));
        assert_eq!(both.clone().and(hold.clone()), hold);
        assert_eq!(Rule::Drop.and(hold), Rule::Drop);
        assert_eq!(Rule::Pass.and(both.clone()), both);
    }

    #[test]
    fn a_set_holds_what_was_put_in() {
        let set = Kinds::of(&[6, 200]).and(Kinds::of(&[8]));
        assert!(set.contains(6) && set.contains(8));
        assert!(!set.contains(7) && !set.contains(200));
    }
}
