//! The files of many runs: journals, campaigns, and the results of `recall` and of comparisons.

pub mod campaign;
pub mod dealt;
pub mod exercise;
pub mod journal;
pub mod modes;
pub mod packed;
pub mod reached;
pub mod recall;
pub mod record;
pub mod tried;
