//! The files that the checks write: `verdict.json` and `accounts.json`.

pub mod account;
pub mod checks;
pub mod excuse;
pub mod failure;
pub mod library;
pub mod liveness;
pub mod node_names;
pub mod not_tested;
pub mod obligations;
pub mod situations;
pub mod summary;
pub mod verdict;
