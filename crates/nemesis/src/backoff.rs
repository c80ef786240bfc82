//! The time for which TCP may stay silent after a heal.
//!
//! Linux doubles the wait after each retransmission that gets no reply (RFC 6298, 5.5). So after a cut, the next one may
//! come as much later as the cut has lasted. No database has failed to recover before that.

use std::time::Duration;

use records::faults::cuts_ns;
use records::run::cores::LONGEST_BACKOFF;
use records::run::injection::Injection;

/// Returns the time from `now_ns` until TCP has retransmitted on all links that these faults have cut.
pub fn left(injections: &[Injection], now_ns: u64) -> Duration {
    let waits = cuts_ns(injections).filter_map(|cut| {
        let lasted = Duration::from_nanos(cut.end.saturating_sub(cut.start));
        let since = Duration::from_nanos(now_ns.saturating_sub(cut.end));
        lasted.min(LONGEST_BACKOFF).checked_sub(since)
    });
    waits.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::{KILL, LINK_SCENARIO, PARTITION};

    #[test]
    fn a_cut_leaves_a_wait_as_long_as_itself() {
        const SECOND: u64 = 1_000_000_000;
        let seconds = |fault: &str, healed: u64, now: u64| {
            let record = serde_json::json!({
                "id": 0, "fault": fault, "shape": "", "targets": [], "description": "", "parameters": {},
                "planned_ns": [0, 0], "injected_ns": [SECOND, SECOND], "healed_ns": [0, healed * SECOND],
            });
            left(&[serde_json::from_value(record).unwrap()], now * SECOND).as_secs()
        };
        assert_eq!(seconds(PARTITION.name, 29, 31), 26);
        assert_eq!(seconds(LINK_SCENARIO.name, 29, 60), 0);
        assert_eq!(seconds(PARTITION.name, 600, 600), 120);
        assert_eq!(seconds(KILL.name, 29, 31), 0);
    }
}
