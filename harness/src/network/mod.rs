//! Services, nodes and addresses of a run.

pub mod addresses;
pub mod frames;
pub mod layout;
pub mod name_server;
