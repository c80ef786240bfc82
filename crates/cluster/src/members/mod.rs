//! The roles of nodes, changes of the voters, and other operator actions.

pub mod actions;
pub(crate) mod leaders;
pub mod membership;
pub(crate) mod voters;
