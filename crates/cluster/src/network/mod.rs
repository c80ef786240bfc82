//! The addresses of a run, and its name server.

pub mod addresses;
pub mod headers;
mod http_ports;
pub mod name_server;
