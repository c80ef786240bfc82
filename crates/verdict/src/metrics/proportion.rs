//! Confidence interval of a share.

/// Quantile of the normal distribution for an interval that misses the true share in one of 20 cases.
const Z: f64 = 1.96;

/// Returns the interval in which the true share lies with a probability of about 95 %, if `part` of
/// `whole` trials had a property. Wilson's score interval, which also works for few trials and for
/// shares near 0 and 1. `whole` must not be 0.
///
/// Source: E. B. Wilson, Probable inference, the law of succession, and statistical inference (1927).
pub fn interval(part: usize, whole: usize) -> [f64; 2] {
    let (n, share) = (whole as f64, part as f64 / whole as f64);
    let scale = 1.0 / (1.0 + Z * Z / n);
    let centre = (share + Z * Z / (2.0 * n)) * scale;
    let half = Z * scale * (share * (1.0 - share) / n + Z * Z / (4.0 * n * n)).sqrt();
    [(centre - half).max(0.0), (centre + half).min(1.0)]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Probability of at most `part` successes in `whole` trials.
    fn at_most(part: usize, whole: usize, share: f64) -> f64 {
        let mut term = (1.0 - share).powi(whole as i32);
        let mut sum = term;
        for k in 0..part {
            term *= (whole - k) as f64 / (k + 1) as f64 * share / (1.0 - share);
            sum += term;
        }
        sum
    }

    #[test]
    fn the_interval_has_the_true_share_in_about_19_of_20_cases() {
        let (mut sum, mut count) = (0.0, 0.0);
        for whole in [10, 40usize] {
            for share in (1..20).map(|share| f64::from(share) / 20.0) {
                let mut covered = 0.0;
                for part in 0..=whole {
                    let below = part
                        .checked_sub(1)
                        .map_or(0.0, |p| at_most(p, whole, share));
                    let [low, high] = interval(part, whole);
                    if (low..=high).contains(&share) {
                        covered += at_most(part, whole, share) - below;
                    }
                }
                assert!(covered > 0.9, "{covered} for {share} of {whole}");
                (sum, count) = (sum + covered, count + 1.0);
            }
        }
        assert!((0.93..0.97).contains(&(sum / count)), "{}", sum / count);
        assert_eq!(interval(0, 10)[0], 0.0);
        assert_eq!(interval(10, 10)[1], 1.0);
    }
}
