//! Facts about the built-in store `node` that the readers of a run need.

pub mod frames;

use std::sync::LazyLock;

use crate::faults::half_working::Kinds;
use crate::plan::Plan;

/// Its name for `--system`.
pub const NAME: &str = "node";

/// With one of these flags, a single half-working node can keep the others from serving.
const WITHOUT_PROTECTION: [&str; 3] = [
    "--pre-vote=false",
    "--check-quorum=false",
    "--stickiness=false",
];

/// One planted bug.
pub struct PlantedBug {
    /// Name of the bug, as `--bug` takes it.
    pub name: &'static str,
    /// Number of the bug in the catalogue of historical bugs.
    pub id: &'static str,
    /// Class of the bug, such as `election`, `commit`, `read-path` or `wal`.
    pub class: &'static str,
    /// Public report of the same bug in a real system.
    pub source: &'static str,
    /// Faulty behaviour, in one sentence.
    pub about: &'static str,
}

/// All planted bugs, sorted by name. A test of the node compares its own list with the same file.
pub static BUGS: LazyLock<Vec<PlantedBug>> = LazyLock::new(|| {
    let rows = include_str!("../../../../node/planted-bugs.csv")
        .lines()
        .skip(1);
    rows.filter_map(|row| {
        let mut fields = row.split('|');
        Some(PlantedBug {
            name: fields.next()?,
            id: fields.next()?,
            class: fields.next()?,
            source: fields.next()?,
            about: fields.next()?,
        })
    })
    .collect()
});

/// Returns true if the store need not keep serving with this flag.
pub fn voids_liveness(flag: &str) -> bool {
    WITHOUT_PROTECTION.contains(&flag)
}

impl Plan {
    /// Returns true if the run tests the built-in store, whose insides Ordeal knows.
    pub fn is_white_box(&self) -> bool {
        self.target.system == NAME
    }

    /// Returns the promise `serves_through` that counts in the run. It does not hold where the swarm has turned a protection off.
    pub fn serves_through(&self) -> Option<Kinds> {
        let mut drawn = self.stimulus.drawn_flags.iter();
        if self.is_white_box() && drawn.any(|flag| voids_liveness(flag)) {
            return None;
        }
        self.promised().serves_through
    }
}
