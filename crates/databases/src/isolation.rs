//! Isolation levels of transactions, and what databases document for them.

stdx::word_enum! {
    /// Isolation level, by its name in SQL. The weakest comes first.
    pub enum Isolation {
        /// A statement may see what others have not committed.
        ReadUncommitted = "read-uncommitted",
        /// Each statement sees what is committed when it begins.
        ReadCommitted = "read-committed",
        /// All statements of a transaction see the same state.
        RepeatableRead = "repeatable-read",
        /// Transactions take effect as if they ran one after the other.
        Serializable = "serializable",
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
