//! Keeps the faults of wall clocks within the skew that a database tolerates.

use std::time::Duration;

use crate::faults::Settings;
use records::faults::Family;
use records::plan::fault_spec::Value;

/// Setting that says how far a fault moves a clock.
const BY: &str = "by";

impl Settings {
    /// Returns how far this fault may move a clock, so that no two clocks differ by more than `skew`. `None` if it
    /// moves none.
    fn largest_move(&self, skew: Duration) -> Option<Duration> {
        let (family, _) = self.fault.style;
        let goes_both_ways = self.fault.has_setting("way") && self.text("way") == "either";
        let largest = if goes_both_ways { skew / 2 } else { skew };
        (family == Family::Clock && self.fault.has_setting(BY)).then_some(largest)
    }

    /// Returns the same fault with moves near the limit of `skew`, unless the user has chosen their size.
    pub fn within(&self, skew: Option<Duration>) -> Settings {
        let mut settings = self.clone();
        if let Some(largest) = skew.and_then(|skew| self.largest_move(skew))
            && !self.spec.settings.contains_key(BY)
        {
            (settings.values).insert(BY, Value::Time(largest / 2..=largest));
        }
        settings
    }

    /// Checks that the size that the user has chosen stays within `skew`.
    ///
    /// # Errors
    /// It does not. The text names the largest size that does.
    pub fn check_skew(&self, skew: Duration) -> Result<(), String> {
        match (
            self.largest_move(skew),
            self.within(Some(skew)).values.get(BY),
        ) {
            (Some(largest), Some(Value::Time(by))) if *by.end() > largest => Err(format!(
                "{} can set two clocks more than {skew:?} apart, which is the clock_skew in [promises]: choose {BY}={}ms or less, or add --strict",
                self.spec,
                largest.as_secs_f64() * 1e3
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    use super::*;
    use crate::faults::Parse as _;
    use records::plan::FaultSpec;

    const SKEW: Duration = Duration::from_millis(400);

    fn settings(text: &str) -> Settings {
        FaultSpec::parse(text).unwrap().check().unwrap()
    }

    #[test]
    fn drawn_moves_stay_within_the_skew_and_larger_ones_are_refused() {
        let mut rng = StdRng::seed_from_u64(1);
        for (text, most_ms) in [
            ("clock-skew", 200),
            ("clock-skew:way=back", 400),
            ("clock-strobe", 400),
        ] {
            let within = settings(text).within(Some(SKEW));
            let largest = (0..200).filter_map(|_| within.time(BY, &mut rng)).max();
            assert!(
                (most_ms * 9 / 10..=most_ms).contains(&largest.unwrap().as_millis()),
                "{text}"
            );
            assert_eq!(settings(text).check_skew(SKEW), Ok(()));
            let check = |ms| settings(&format!("{text}:by=1-{ms}ms")).check_skew(SKEW);
            assert_eq!(check(most_ms), Ok(()));
            assert!(
                check(most_ms + 1)
                    .unwrap_err()
                    .contains(&format!("by={most_ms}ms"))
            );
        }
        assert_eq!(settings("pause").check_skew(SKEW), Ok(()));
    }
}
