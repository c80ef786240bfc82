//! Figures of a run, each computed once: latency, outages, leaders and the times of faults.

pub(crate) mod blocks;
pub mod by_kind;
pub mod fault_windows;
pub mod leaders;
pub mod mann_whitney;
pub mod names;
pub mod operations;
pub mod outages;
pub mod pauses;
pub mod proportion;
pub mod rivals;
pub mod rollbacks;
pub(crate) mod situations;
pub mod summary;
