//! Flags of `ordeal bench`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

use console::values::{time, whole};

/// Operations that the clients send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Load {
    /// Writes.
    Put,
    /// Linearizable reads.
    Read,
    /// Reads that may be stale.
    Stale,
    /// One write for every four linearizable reads.
    Mix,
}

/// Flags of `ordeal bench`.
#[derive(Clone, Debug, Args)]
pub struct BenchArgs {
    /// What to compare the built-in store with: etcd, or the path of another build of the store.
    #[arg(long, default_value = "etcd", value_name = "etcd|FILE")]
    pub against: PathBuf,
    /// The built-in store's binary [default: an optimized build from this checkout, or the file beside ordeal].
    #[arg(long, value_name = "FILE")]
    pub binary: Option<PathBuf>,
    /// Kinds of load to measure, separated by commas.
    #[arg(
        long,
        default_value = "put,read,stale,mix",
        value_name = "LOADS",
        value_delimiter = ','
    )]
    pub load: Vec<Load>,
    /// Numbers of concurrent clients to measure with, separated by commas.
    #[arg(long, default_value = "1,16,64,256", value_name = "NUMBERS", value_delimiter = ',', value_parser = whole::<usize>(1, 1000))]
    pub clients: Vec<usize>,
    /// Maximum number of etcd clients that share a connection. Each client of the built-in store has its own
    /// connection.
    #[arg(long, default_value = "8", value_name = "N", value_parser = whole::<usize>(1, 100))]
    pub per_connection: usize,
    /// Number of times that each measurement is repeated. The two clusters take turns.
    #[arg(long, default_value = "5", value_parser = whole::<usize>(1, 1000))]
    pub rounds: usize,
    /// Duration of each measurement.
    #[arg(long, default_value = "1", value_name = "TIME", value_parser = time(0.1, 3600.0))]
    pub time: Duration,
    /// Also fill the built-in store with this many megabytes, and measure writes while the store takes a snapshot. 0
    /// skips this measurement.
    #[arg(long, default_value = "58", value_name = "MB", value_parser = whole::<usize>(0, 1000))]
    pub state: usize,
    /// Directory for the results.
    #[arg(long, default_value = "results", value_name = "DIRECTORY")]
    pub out: PathBuf,
}
