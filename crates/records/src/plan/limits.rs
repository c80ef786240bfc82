//! Time limits of a run.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Limit of an operation, unless a flag or the system file sets one.
const OPERATION: Duration = Duration::from_secs(1);
/// The same for the start. Databases on a Java VM take long.
const START: Duration = Duration::from_secs(60);

/// Number of failovers that fit into the longest outage. Elections can fail several times in a row.
const FAILOVERS_IN_OUTAGE: u32 = 10;
/// Lowest limit of an outage. TCP alone can need seconds to notice that a link works again.
const LEAST_OUTAGE: Duration = Duration::from_secs(10);

/// Limits that a flag or a system file has set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TimeLimits {
    /// Time that a client waits for a reply.
    pub operation: Option<Duration>,
    /// Time that the cluster may take until it is ready.
    pub start: Option<Duration>,
    /// Time that the cluster needs to replace a leader. Zero stands for none.
    pub failover: Option<Duration>,
    /// Time for which a connected majority may serve nobody. `None` if it follows from the run's own failovers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage: Option<Duration>,
    /// Time that a command without faults, or a check, may take. It replaces the limits of the system file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<Duration>,
}

impl TimeLimits {
    /// Returns the time that a client waits for a reply.
    pub fn operation(&self) -> Duration {
        self.operation.unwrap_or(OPERATION)
    }

    /// Returns the time that the cluster may take until it is ready.
    pub fn start(&self) -> Duration {
        self.start.unwrap_or(START)
    }

    /// Returns the time that the cluster needs to replace a leader. Zero if usual faults last long enough.
    pub fn failover(&self) -> Duration {
        self.failover.unwrap_or_default()
    }

    /// Returns true if a failover takes much longer than a restart of most databases.
    pub fn is_slow(&self) -> bool {
        self.failover() >= Duration::from_secs(10)
    }

    /// Stretches the interval of a probe for a slow database. Probes would otherwise take most of its CPU time.
    pub fn stretched(&self, interval: Duration) -> Duration {
        interval.mul_f64((self.failover().as_secs_f64() / 5.0).clamp(1.0, 5.0))
    }

    /// Returns the time for which a connected majority may serve nobody, if a failover takes `measured`.
    pub fn outage_after(&self, measured: Duration) -> Duration {
        let failovers = measured.max(self.failover()) * FAILOVERS_IN_OUTAGE;
        self.outage.unwrap_or(failovers.max(LEAST_OUTAGE))
    }

    /// Takes from `others` the limits that are not set.
    #[must_use]
    pub fn or(self, others: TimeLimits) -> TimeLimits {
        TimeLimits {
            operation: self.operation.or(others.operation),
            start: self.start.or(others.start),
            failover: self.failover.or(others.failover),
            outage: self.outage.or(others.outage),
            command: self.command.or(others.command),
        }
    }

    /// Returns the longer of each two limits.
    #[must_use]
    pub fn longest(self, others: TimeLimits) -> TimeLimits {
        TimeLimits {
            operation: self.operation.max(others.operation),
            start: self.start.max(others.start),
            failover: self.failover.max(others.failover),
            outage: self.outage.max(others.outage),
            command: self.command.max(others.command),
        }
    }

    /// Returns these limits without those that `others` has with the same value.
    #[must_use]
    pub fn without(self, others: TimeLimits) -> TimeLimits {
        let own = |limit: Option<Duration>, other| limit.filter(|_| limit != other);

        TimeLimits {
            operation: own(self.operation, others.operation),
            start: own(self.start, others.start),
            failover: own(self.failover, others.failover),
            outage: own(self.outage, others.outage),
            command: own(self.command, others.command),
        }
    }

    /// Returns the flags that set these limits, each with a space before it.
    pub fn flags(&self) -> String {
        let TimeLimits {
            operation,
            start,
            failover,
            outage,
            command,
        } = *self;

        let all = [
            ("operation-timeout", operation),
            ("starts-within", start),
            ("fails-over-within", failover),
            ("serves-within", outage),
            ("command-timeout", command),
        ];
        (all.into_iter())
            .filter_map(|(flag, limit)| Some(format!(" --{flag} {}", limit?.as_secs_f64())))
            .collect()
    }
}
