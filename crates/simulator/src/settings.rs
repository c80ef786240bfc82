//! Settings of a cluster that a seed draws, and their values (`node/swarm.csv`). The harness draws from the
//! same table, so that real processes get the clusters that find bugs here.

use std::collections::BTreeMap;
use std::sync::LazyLock;

static TABLE: LazyLock<BTreeMap<&'static str, Vec<u64>>> = LazyLock::new(|| {
    let rows = include_str!("../../../node/swarm.csv").lines().skip(1);
    let rows = rows.filter_map(|row| row.split_once('|'));
    rows.map(|(name, values)| {
        let values = values.split(' ').map(|value| value.trim_end_matches('%'));
        (
            name,
            values.filter_map(|value| value.parse().ok()).collect(),
        )
    })
    .collect()
});

/// Returns the values of a setting. One that is there twice is drawn twice as often. A chance is its
/// percentage.
///
/// # Panics
/// The table lacks the setting.
pub fn values(name: &str) -> &'static [u64] {
    TABLE
        .get(name)
        .expect("the table has every setting that is drawn")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_is_a_number() {
        let rows = include_str!("../../../node/swarm.csv").lines().skip(1);
        for row in rows {
            let (name, all) = row.split_once('|').unwrap();
            assert_eq!(values(name).len(), all.split(' ').count(), "{row}");
        }
    }
}
