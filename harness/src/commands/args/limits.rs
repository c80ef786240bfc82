//! Flags about time limits.

use std::time::Duration;

use clap::Args;

use console::values::time;
use records::plan::TimeLimits;

/// Flags that replace the time limits of a system file.
#[derive(Clone, Debug, Args)]
pub struct LimitArgs {
    /// Time that a client waits for a reply [default: as in the system file, or 1s].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(0.01, 3600.0), hide_short_help = true)]
    operation_timeout: Option<Duration>,
    /// Time limit for the cluster to become ready after its first start [default: as in the system file, or 60s].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(1.0, 3600.0), hide_short_help = true)]
    starts_within: Option<Duration>,
    /// Time that the cluster needs to replace its leader. Half of all partitions, kills and pauses are extended by this
    /// time [default: as in the system file, or 0].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(0.0, 3600.0), hide_short_help = true)]
    fails_over_within: Option<Duration>,
    /// Fail the run if clients get no service for this long although a majority of the nodes is healthy and connected
    /// [default: ten times the measured failover time, and at least 10s].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(1.0, 86_400.0), hide_short_help = true)]
    serves_within: Option<Duration>,
    /// Time limit for each command in the system file's [checks] table, and for each test command while no fault is
    /// active [default: as in the system file, or 4m].
    #[arg(long, value_name = "TIME", allow_negative_numbers = true, value_parser = time(0.1, 86_400.0), hide_short_help = true)]
    command_timeout: Option<Duration>,
}

impl LimitArgs {
    /// Returns the limits that the user gave.
    pub fn given(&self) -> TimeLimits {
        TimeLimits {
            operation: self.operation_timeout,
            start: self.starts_within,
            failover: self.fails_over_within,
            outage: self.serves_within,
            command: self.command_timeout,
        }
    }
}
