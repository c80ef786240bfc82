//! Chooses which counterexamples of an assertion to keep. A known first one must not hide another cause.

use std::collections::BTreeSet;

use records::result::failure::output::cause_in_details;
use records::result::failure::wording::Host;
use records::run::assertions::Counterexample;

/// Most counterexamples that are kept only because their details have other words.
const MOST_VARIANTS: usize = 16;
/// Most counterexamples that are kept for their node or their cause.
const MOST_CAUSES: usize = 48;

/// What the kept counterexamples of one assertion have shown, each with its node.
#[derive(Default)]
pub(super) struct Examples {
    variants: BTreeSet<(Option<String>, String)>,
    causes: BTreeSet<(Option<String>, String)>,
}

impl Examples {
    /// Returns true if a counterexample shows something new, and notes that.
    pub(super) fn admit(&mut self, example: &Counterexample) -> bool {
        let node = &example.origin.node;
        let words = example
            .details
            .replace(|letter: char| letter.is_ascii_digit(), "");

        let is_new_variant =
            self.variants.len() < MOST_VARIANTS && self.variants.insert((node.clone(), words));
        let is_new_cause = self.causes.len() < MOST_CAUSES
            && self.causes.insert((
                node.clone(),
                cause_in_details(&example.details, Host::UNKNOWN),
            ));
        is_new_variant || is_new_cause
    }
}

#[test]
fn a_flood_of_one_cause_leaves_room_for_another() {
    let mut examples = Examples::default();
    let mut admit = |key: &str, error: &str| {
        let details = serde_json::json!({"key": key, "error": error}).to_string();
        examples.admit(&Counterexample {
            time_ns: 0,
            origin: Default::default(),
            details,
        })
    };

    let kept = (1..100).filter(|length| admit(&"k".repeat(*length), "reset"));
    assert_eq!(kept.count(), MOST_VARIANTS);
    assert!(admit("k", "wrong checksum"));
}
