//! Blames no database for reporting the damage that a fault has done to its files.

use checker::{Valid, Verdict};

use crate::nemesis::faults;
use crate::store::injection::Injection;

/// Makes the invalid verdict of an integrity check or a restore unknown, if a fault may explain it.
pub(super) fn doubt(verdict: &mut Verdict, injections: &[Injection]) {
    let has_damaged = |injection: &&Injection| {
        injection.injected_ns.is_some() && faults::record(&injection.fault).leaves_damage
    };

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
    use crate::report::fixture;

    #[test]
    fn only_a_fault_that_damages_files_explains_damage() {
        let mut injections = fixture::invalid().injections.clone();
        let mut after = |fault: &str, valid| {
            injections[0].fault = fault.into();
            let mut verdict = verdict(valid, "a page is damaged".into());
            doubt(&mut verdict, &injections[..1]);
            verdict.valid
        };

        assert_eq!(after("bit-rot", Valid::No), Valid::Unknown);
        assert_eq!(after("bit-rot", Valid::Yes), Valid::Yes);
        assert_eq!(after("power-loss", Valid::No), Valid::No);
    }
}
