//! Blames no database for reporting the damage that a fault has done to its files.

use checker::{Valid, Verdict};

use records::faults;
use records::injection::Injection;

/// Makes the invalid verdict of an integrity check or a restore unknown, if a fault may explain it.
///
/// `node` is the one on which the check failed. Damage to another one explains nothing, because it must not spread.
pub(super) fn doubt(verdict: &mut Verdict, node: Option<&str>, injections: &[Injection]) {
    let has_damaged = |injection: &&Injection| faults::may_have_damaged(injection, node);

    if verdict.valid == Valid::No
        && let Some(injection) = injections.iter().find(has_damaged)
    {
        verdict.valid = Valid::Unknown;
        verdict.violations.clear();
        verdict.summary = format!("{} may explain this: {}", injection.fault, verdict.summary);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::verdict;
    use crate::fixture;

    #[test]
    fn only_a_fault_that_damages_files_explains_damage() {
        let mut injections = fixture::invalid().injections.clone();
        let mut after = |fault: &str, valid| {
            injections[0].fault = fault.into();
            let mut verdict = verdict(valid, "a page is damaged".into());
            doubt(&mut verdict, None, &injections[..1]);
            verdict.valid
        };

        assert_eq!(after("bit-rot", Valid::No), Valid::Unknown);
        assert_eq!(after("bit-rot", Valid::Yes), Valid::Yes);
        assert_eq!(after("power-loss", Valid::No), Valid::No);
    }

    #[test]
    fn damage_explains_nothing_on_another_node_or_without_an_effect() {
        let after = |node, effect: Option<&str>| {
            let hit =
                serde_json::json!({"node": "n2", "damage": "flip", "kind": "a", "files": "*"});
            let injection = Injection {
                parameters: serde_json::json!({"rot": {"allowed": ["*"], "hits": [hit]}}),
                effect: effect.map(String::from),
                ..Injection::default()
            };

            let mut verdict = verdict(Valid::No, "a page is damaged".into());
            doubt(&mut verdict, node, &[injection]);
            verdict.valid
        };

        assert_eq!(after(Some("n2"), Some("damaged")), Valid::Unknown);
        assert_eq!(after(None, Some("damaged")), Valid::Unknown);
        assert_eq!(after(Some("n1"), Some("damaged")), Valid::No);
        assert_eq!(after(Some("n2"), None), Valid::No);
    }
}
