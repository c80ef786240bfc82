//! Tests of the clients against real servers.

#[cfg(feature = "mongodb")]
mod mongodb;
#[cfg(feature = "mysql")]
mod mysql;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(feature = "pull")]
mod pull;
#[cfg(feature = "redis")]
mod redis;
mod shared;
#[cfg(feature = "zookeeper")]
mod zookeeper;
