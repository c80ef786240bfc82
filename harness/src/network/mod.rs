//! Services, nodes and addresses of a run.

pub mod addresses;
pub mod frames;
pub mod http_ports;
pub mod layout;
pub mod name_server;
