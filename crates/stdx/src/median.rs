//! The median of measured figures.

/// Returns the median; of an even number of values the upper one. `None` without values. O(n log n).
pub fn median(values: impl IntoIterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}
