//! Snapshot of a run in progress, as words, as one line and as JSON.

use serde::Serialize;

use crate::run::online_check::Violations;

/// Number of operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Operations that succeeded.
    pub ok: u64,
    /// Compare-and-sets that found another value and so changed nothing.
    #[serde(rename = "unequal")]
    pub mismatches: u64,
    /// Operations that failed: they certainly changed nothing.
    pub fail: u64,
    /// Operations of unknown outcome.
    pub info: u64,
}

/// State of a node, as far as it is known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeNow {
    /// Name, such as `n1`.
    pub node: String,
    /// `leader`, `follower` and so on. `down` if its process does not run,
    /// `silent` if it does not reply.
    pub role: String,
    /// Term that the node reported; `None` if it reported none.
    pub term: Option<u64>,
}

/// Snapshot of a run in progress.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ProgressSnapshot {
    /// Time since faults and clients began, in seconds.
    pub passed_s: f64,
    /// Time until the faults end, in seconds.
    pub left_s: f64,
    /// Operations so far.
    pub counts: Counts,
    /// Recent number of successful operations per second.
    pub rate: u64,
    /// Median of their recent latencies in milliseconds, accurate to about 20 %;
    /// `None` if there were none.
    pub p50_ms: Option<f64>,
    /// 99th percentile of the same latencies, in milliseconds.
    pub p99_ms: Option<f64>,
    /// Current leader in words, such as `n2 leads in term 7`.
    pub leader: String,
    /// False if the nodes report no roles, as in a database without a leader.
    pub has_roles: bool,
    /// All nodes.
    pub nodes: Vec<NodeNow>,
    /// Faults that are active now.
    pub faults: Vec<String>,
    /// Number of faults that are over.
    #[serde(rename = "injuries")]
    pub injections: u64,
    /// Number of these faults that had a measured effect.
    #[serde(rename = "injuries_with_effect")]
    pub injections_with_effect: u64,
    /// Violations that are certain so far; `None` if the history is checked only after the run.
    pub violations: Option<Violations>,
    /// Other problems so far, such as a node that ended by itself.
    pub anomalies: Vec<String>,
}

impl ProgressSnapshot {
    /// Returns all violations and other problems so far, in words.
    pub fn wrong(&self) -> Vec<String> {
        let seen = self.violations.iter().filter(|wrong| wrong.violations > 0);
        seen.map(Violations::to_string)
            .chain(self.anomalies.iter().cloned())
            .collect()
    }

    /// Returns the snapshot as one line. The most important facts come first, because a narrow
    /// terminal cuts off the end.
    pub fn line(&self) -> String {
        let Counts {
            ok,
            mismatches,
            fail,
            info,
        } = self.counts;
        let now = match self.faults.as_slice() {
            [] => "no fault".into(),
            faults => faults.join("; "),
        };
        let wrong = match self.wrong().as_slice() {
            [] => String::new(),
            wrong => format!(" | WRONG: {}", wrong.join("; ")),
        };
        // A single node has nobody to lead.
        let leader = if self.nodes.len() == 1 || !self.has_roles {
            String::new()
        } else {
            format!(" | {}", self.leader)
        };

        format!(
            "{:>4.0} s left{leader} | {now} | {} ok/s | ok {ok}, mismatch {mismatches}, fail {fail}, unknown {info} | {} of {} faults had an effect{wrong}",
            self.left_s, self.rate, self.injections_with_effect, self.injections,
        )
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Returns a snapshot that was taken during a partition.
    pub fn moment() -> ProgressSnapshot {
        let node = |number, role: &str, term| NodeNow {
            node: format!("n{number}"),
            role: role.into(),
            term,
        };
        ProgressSnapshot {
            passed_s: 50.0,
            left_s: 250.0,
            counts: Counts {
                ok: 100_000,
                mismatches: 1,
                fail: 2,
                info: 3,
            },
            rate: 950,
            p50_ms: Some(1.2),
            p99_ms: Some(14.0),
            leader: "n2 leads in term 17".into(),
            has_roles: true,
            nodes: vec![
                node(1, "down", None),
                node(2, "leader", Some(17)),
                node(3, "follower", Some(16)),
            ],
            faults: vec!["n2 was cut off from n1, n3, n4 and n5".into()],
            injections: 9,
            injections_with_effect: 8,
            violations: Some(Violations::default()),
            anomalies: Vec::new(),
        }
    }

    #[test]
    fn leader_and_faults_fit_on_a_narrow_terminal() {
        let narrow: String = moment().line().chars().take(79).collect();
        assert!(
            narrow.contains("n2 leads") && narrow.contains("n2 was cut off"),
            "{narrow}"
        );
    }

    #[test]
    fn what_is_wrong_already_is_said() {
        let mut wrong = moment();
        wrong.anomalies = vec!["n3 exited with 101".into()];
        assert!(wrong.line().ends_with("WRONG: n3 exited with 101"));
        wrong.violations = Some(Violations {
            violations: 2,
            first: "stale read on key k1".into(),
        });
        let line = wrong.line();
        let end = "WRONG: 2 violations, the first: stale read on key k1; n3 exited with 101";
        assert!(line.ends_with(end), "{line}");
    }
}
