//! Settings of a run that workloads need.

use checker::isolation::Model;

use crate::scan::ScanView;

/// Terms on which a history is judged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// Consistency model that the database documents for its transactions. `None` for the strongest.
    pub promise: Option<Model>,
    /// True if the command line names that model, so that no promise may weaken it.
    pub is_model_named: bool,
    /// True if reads may return what was true earlier, as standbys do.
    pub may_be_old: bool,
    /// True if others write to the database, too.
    pub is_shared: bool,
    /// What a scan outside a transaction sees.
    pub scans: ScanView,
}

/// Settings of a run that the generators follow.
#[derive(Clone, Debug, PartialEq)]
pub struct Load {
    /// Number of nodes in the cluster. Nodes are numbered from 1.
    pub nodes: u16,
    /// Number of keys that clients use.
    pub keys: usize,
    /// Seed for all random choices.
    pub seed: u64,
    /// Exponent of Zipf's law: clients choose the key with number n in proportion to 1/n to this
    /// power. 0 chooses all keys equally often.
    pub skew: f64,
    /// Share of the operations that only read, from 0 to 1. `None` leaves it to the workload.
    pub reads: Option<f64>,
    /// Clients write larger values only. Workloads that run together need distinct values.
    pub values_above: i64,
    /// Verbs that the clients of the database speak. Only the workload `mix` needs them.
    pub verbs: Vec<String>,
    /// Shape of the transactions of `append` and `wr`.
    pub shape: Shape,
    /// True if clients keep their watches open, so that a watcher stays at its node.
    pub open_watches: bool,
}

/// Shape of transactions. `None` leaves a number to the workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// Most steps of a transaction.
    pub length: Option<u32>,
    /// Number of writes after which a new key replaces a key.
    pub writes_per_key: Option<u32>,
    /// Number of tables that are in use at a time.
    pub tables: Option<u32>,
    /// Number of keys after which a new table replaces a table.
    pub keys_per_table: Option<u32>,
}

impl Shape {
    /// The shape without flags.
    pub const USUAL: Shape = Shape {
        length: None,
        writes_per_key: None,
        tables: None,
        keys_per_table: None,
    };
}

impl Load {
    /// Returns true if the clients of the database speak a verb.
    pub fn speaks(&self, verb: &str) -> bool {
        self.verbs.iter().any(|known| known == verb)
    }

    /// Load of a run without flags, with the seed 0.
    pub const USUAL: Load = Load {
        nodes: 5,
        keys: 10,
        seed: 0,
        skew: 0.0,
        reads: None,
        values_above: 0,
        verbs: Vec::new(),
        shape: Shape::USUAL,
        open_watches: false,
    };
}

impl Default for Load {
    fn default() -> Load {
        Load::USUAL
    }
}

#[cfg(test)]
impl Load {
    /// Load of the tests.
    pub(crate) const SAMPLE: Load = Load {
        nodes: 3,
        keys: 5,
        seed: 7,
        skew: 0.0,
        reads: None,
        values_above: 0,
        verbs: Vec::new(),
        shape: Shape::USUAL,
        open_watches: false,
    };
}
