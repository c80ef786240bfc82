//! Isolation levels of transactions, and what databases document for them.

/// Isolation level, by its name in SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// A statement may see what others have not committed.
    ReadUncommitted,
    /// Each statement sees what is committed when it begins.
    ReadCommitted,
    /// All statements of a transaction see the same state.
    RepeatableRead,
    /// Transactions take effect as if they ran one after the other.
    Serializable,
}

impl Isolation {
    /// All levels, the weakest first.
    pub const NAMED: [Isolation; 4] = [
        Isolation::ReadUncommitted,
        Isolation::ReadCommitted,
        Isolation::RepeatableRead,
        Isolation::Serializable,
    ];

    /// Returns the name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Isolation::ReadUncommitted => "read-uncommitted",
            Isolation::ReadCommitted => "read-committed",
            Isolation::RepeatableRead => "repeatable-read",
            Isolation::Serializable => "serializable",
        }
    }

    /// Returns the level with this name. `None` if there is none.
    pub fn named(name: &str) -> Option<Isolation> {
        let mut all = Isolation::NAMED.into_iter();
        all.find(|level| level.name() == name)
    }
}

/// Terms on which transactions run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// The level. `None` if the database has only one.
    pub level: Option<Isolation>,
    /// Consistency model that the database documents for this level, by Elle's name. `None` for strict
    /// serializability.
    pub promise: Option<&'static str>,
}
