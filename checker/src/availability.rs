//! Measures how well the clients were served: by second, by node, the longest gap, and the time
//! from each heal to the first served operation.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::history::{Columns, History, Kind, MISMATCH, Operation};
use crate::verdict::{Checker, Valid, Verdict};

/// Checker that measures the service. The verdict is valid if at least one operation was served,
/// and unknown otherwise. It is never invalid.
#[derive(Clone, Debug, Default)]
pub struct Availability {
    /// Times of the heals, since the start of the run.
    pub heals: Vec<Duration>,
}

/// Measurements of [`Availability`]. [`Verdict::details`] has them as JSON. Times are nanoseconds
/// since the start of the run.
///
/// An operation counts as *served* if the database did its work. So it ended ok, or it was a
/// compare-and-set that failed because of the value. It belongs to the second of its invocation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Service {
    /// Number of invoked operations.
    pub invoked: u64,
    /// Number of served operations.
    pub served: u64,
    /// Longest period in which a client waited and no operation was served. `None` if no operation
    /// was invoked.
    pub longest_gap: Option<Gap>,
    /// Service in each second of the run. Seconds without an invocation are left out.
    pub seconds: Vec<Second>,
    /// Service of each node, sorted by name. Empty if the history names no nodes.
    pub nodes: Vec<NodeService>,
    /// Recovery after each heal, in the order of [`Availability::heals`].
    pub heals: Vec<Recovery>,
}

/// A period in which at least one client waited and no operation was served. It starts at a served
/// completion, or at the next invocation if no client is waiting then. It ends at the next served
/// completion, or when the last operation ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// Start of the gap in nanoseconds since the start of the run.
    pub start_ns: u64,
    /// Length of the gap in nanoseconds.
    pub length_ns: u64,
}

/// Service in one second of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Second {
    /// Number of the second, from 0.
    pub second: u64,
    /// Number of operations invoked in this second.
    pub invoked: u64,
    /// Number of these operations that were served, in this second or later.
    pub served: u64,
}

/// Service of one node, measured by the clients that sent operations to it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeService {
    /// Name of the node.
    pub node: SmolStr,
    /// Number of invoked operations.
    pub invoked: u64,
    /// Number of served operations.
    pub served: u64,
    /// Longest period in which a client waited for this node and no operation was served.
    pub longest_gap: Option<Gap>,
    /// Service in each second of the run.
    pub seconds: Vec<Second>,
}

/// Time from a heal to the first served operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// Time of the heal in nanoseconds since the start of the run.
    pub heal_ns: u64,
    /// Nanoseconds from the heal to the first served completion, counting only operations invoked
    /// after the heal. `None` if there was none.
    pub first_served_after_ns: Option<u64>,
}

impl Service {
    /// Returns the share of served operations, from 0 to 1, or `None` if no operation was invoked.
    pub fn fraction(&self) -> Option<f64> {
        (self.invoked > 0).then(|| self.served as f64 / self.invoked as f64)
    }
}

/// Returns true if the operation succeeded, or if it was a compare-and-set that failed because of
/// the value.
pub fn is_served(history: &History, operation: &Operation) -> bool {
    let complete = operation.complete();
    complete.is_some_and(|event| is_answer(history.columns(), event))
}

/// Returns true if this event completes an operation that was served.
#[inline]
pub fn is_answer(columns: &Columns, event: usize) -> bool {
    let refused_by_value = || {
        let error = columns.error(event);
        let is_mismatch = error.is_none_or(|error| error == MISMATCH);
        columns.verb(event) == "cas" && (columns.current(event).is_some() || is_mismatch)
    };
    match columns.kind(event) {
        Kind::Ok => true,
        Kind::Fail => refused_by_value(),
        Kind::Invoke | Kind::Info => false,
    }
}

/// Returns the time of the last event that does not belong to a final read, in nanoseconds since the run began.
pub fn main_end_ns(columns: &Columns) -> u64 {
    let last = (0..columns.len()).rfind(|event| !columns.is_final(*event));
    last.map_or(0, |event| columns.time_ns(event))
}

/// Measures the service. Leaves out final reads, because no client works in the time before them.
/// O(operations · (nodes + log operations)).
pub fn measure(history: &History, heals: &[Duration]) -> Service {
    let columns = history.columns();
    let clients = Clients {
        history,
        last_ns: main_end_ns(columns),
    };
    let operations = || {
        let all = history.operations().iter();
        all.filter(|operation| !columns.is_final(operation.invoke()))
    };
    // Few nodes have many operations, so their names are compared by number.
    let mut nodes: BTreeMap<u32, &SmolStr> = BTreeMap::new();
    for operation in operations() {
        let event = columns.node_event(operation);
        if let Some(node) = columns.node(event) {
            nodes.entry(columns.node_number(event)).or_insert(node);
        }
    }
    let mut nodes: Vec<(&SmolStr, u32)> = nodes.into_iter().map(|(at, node)| (node, at)).collect();
    nodes.sort_unstable();
    let of_node = |(name, number): (&SmolStr, u32)| {
        let asked =
            |operation: &&Operation| columns.node_number(columns.node_event(operation)) == number;
        let tally = clients.tally(operations().filter(asked));
        NodeService {
            node: name.clone(),
            invoked: tally.invoked,
            served: tally.served,
            longest_gap: tally.longest_gap,
            seconds: tally.seconds,
        }
    };
    let all = clients.tally(operations());
    Service {
        invoked: all.invoked,
        served: all.served,
        longest_gap: all.longest_gap,
        seconds: all.seconds,
        nodes: nodes.into_iter().map(of_node).collect(),
        heals: clients.recoveries(operations().rev(), heals),
    }
}

/// Service of some operations.
#[derive(Default)]
struct Tally {
    invoked: u64,
    served: u64,
    longest_gap: Option<Gap>,
    seconds: Vec<Second>,
}

/// Operations of a history, with the times at which clients waited for them.
#[derive(Clone, Copy)]
struct Clients<'a> {
    history: &'a History,
    /// End of operations that never completed.
    last_ns: u64,
}

impl Clients<'_> {
    fn start_ns(self, operation: &Operation) -> u64 {
        self.history.columns().time_ns(operation.invoke())
    }

    fn end_ns(self, operation: &Operation) -> u64 {
        let complete = operation.complete();
        complete.map_or(self.last_ns, |event| self.history.columns().time_ns(event))
    }

    /// Measures the service of some operations, which are in the order of their invocations.
    fn tally<'a>(self, operations: impl Iterator<Item = &'a Operation> + Clone) -> Tally {
        let mut tally = Tally::default();
        // The completions of served operations. An event takes less memory than its time.
        let mut answers: Vec<u32> = Vec::new();
        let mut latest_ns = 0;
        for operation in operations.clone() {
            let served = is_served(self.history, operation);
            tally.invoked += 1;
            tally.served += u64::from(served);
            latest_ns = self.end_ns(operation).max(latest_ns);
            let complete = operation.complete().filter(|_| served);
            answers.extend(complete.map(|event| event as u32));
            let second = self.start_ns(operation) / 1_000_000_000;
            if tally
                .seconds
                .last()
                .is_none_or(|last| last.second != second)
            {
                tally.seconds.push(Second {
                    second,
                    ..Second::default()
                });
            }
            if let Some(last) = tally.seconds.last_mut() {
                last.invoked += 1;
                last.served += u64::from(served);
            }
        }
        answers.sort_unstable();
        let time_ns = |event: &u32| self.history.columns().time_ns(*event as usize);
        let answered = answers.iter().map(time_ns).chain([latest_ns]);
        tally.longest_gap = self.longest_gap(operations, answered);
        tally
    }

    /// Finds the longest time in which a client waited and none was served. `answered` has the times of
    /// the served completions in order, and at last the end of the last operation.
    fn longest_gap<'a>(
        self,
        operations: impl Iterator<Item = &'a Operation>,
        answered: impl Iterator<Item = u64>,
    ) -> Option<Gap> {
        let mut coming = operations.peekable();
        let mut since = self.start_ns(coming.peek()?);
        let mut longest = Gap {
            start_ns: since,
            length_ns: 0,
        };
        // The latest end of all operations that were invoked until `since`.
        let mut open_until = 0;
        for done in answered {
            while let Some(operation) = coming.next_if(|next| self.start_ns(next) <= since) {
                open_until = self.end_ns(operation).max(open_until);
            }
            let start_ns = match coming.peek() {
                _ if open_until > since => since,
                Some(next) => self.start_ns(next),
                None => break,
            };
            let length_ns = done.saturating_sub(start_ns);
            if length_ns > longest.length_ns {
                longest = Gap {
                    start_ns,
                    length_ns,
                };
            }
            since = done;
        }
        Some(longest)
    }

    /// Computes the recovery after each heal. The operations come in the reverse order of their
    /// invocations.
    fn recoveries<'a>(
        self,
        operations: impl Iterator<Item = &'a Operation>,
        heals: &[Duration],
    ) -> Vec<Recovery> {
        let mut recoveries: Vec<Recovery> = (heals.iter())
            .map(|heal| Recovery {
                heal_ns: ns(*heal),
                first_served_after_ns: None,
            })
            .collect();
        let mut latest_first: Vec<&mut Recovery> = recoveries.iter_mut().collect();
        latest_first.sort_by_key(|recovery| std::cmp::Reverse(recovery.heal_ns));
        let mut served = operations
            .filter(|operation| is_served(self.history, operation))
            .peekable();
        // The earliest completion of the operations so far.
        let mut earliest = None;
        for recovery in latest_first {
            while let Some(next) = served.next_if(|next| self.start_ns(next) >= recovery.heal_ns) {
                let done = self.end_ns(next);
                earliest = Some(earliest.map_or(done, |earliest: u64| earliest.min(done)));
            }
            recovery.first_served_after_ns = earliest.map(|done| done - recovery.heal_ns);
        }
        recoveries
    }
}

fn ns(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

impl Checker for Availability {
    fn name(&self) -> &'static str {
        "availability"
    }

    fn check(&self, history: &History) -> Verdict {
        let service = measure(history, &self.heals);
        let seconds = |ns: u64| ns as f64 / 1e9;
        let summary = match (service.fraction(), service.longest_gap) {
            (Some(fraction), Some(gap)) if service.served > 0 => format!(
                "{:.2} % of {} operations were served; the longest gap in service was {:.3} s, from {:.3} s.",
                fraction * 100.0,
                service.invoked,
                seconds(gap.length_ns),
                seconds(gap.start_ns)
            ),
            (Some(_), _) => format!(
                "Unknown: none of {} operations was served.",
                service.invoked
            ),
            _ => "Unknown: no operation was invoked.".into(),
        };
        Verdict {
            checker: self.name().into(),
            valid: if service.served > 0 {
                Valid::Yes
            } else {
                Valid::Unknown
            },
            summary,
            violations: Vec::new(),
            details: serde_json::to_value(&service).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::jsonl::read;

    /// Measures a history of compare-and-sets. Each line has process, type, time in milliseconds,
    /// node and error.
    fn check(lines: &[(u64, &str, u64, &str, &str)], heals: &[u64]) -> Service {
        let mut text = String::new();
        for (process, kind, ms, node, error) in lines {
            let error = if error.is_empty() {
                String::new()
            } else {
                format!(",\"error\":\"{error}\"")
            };
            text += &format!(
                "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"cas\",\"value\":[1,2],\"time\":{},\"node\":\"{node}\"{error}}}\n",
                ms * 1_000_000
            );
        }
        let heals: Vec<Duration> = heals.iter().map(|ms| Duration::from_millis(*ms)).collect();
        measure(&read("test", text.as_bytes()).unwrap().history, &heals)
    }

    #[test]
    fn an_operation_that_failed_by_its_value_was_served_and_one_that_was_refused_was_not() {
        let service = check(
            &[
                (0, "invoke", 0, "n1", ""),
                (0, "fail", 1, "n1", "mismatch"),
                (0, "invoke", 2, "n1", ""),
                (0, "fail", 3, "n1", "connection refused"),
                (0, "invoke", 4, "n2", ""),
                (0, "info", 1500, "n2", "timeout"),
            ],
            &[],
        );
        assert_eq!((service.invoked, service.served), (3, 1));
        assert_eq!(
            service
                .nodes
                .iter()
                .map(|node| node.served)
                .collect::<Vec<_>>(),
            [1, 0]
        );
        assert_eq!(
            service.seconds,
            [Second {
                second: 0,
                invoked: 3,
                served: 1
            }]
        );
        assert_eq!(
            service.longest_gap,
            Some(Gap {
                start_ns: 2_000_000,
                length_ns: 1_498_000_000
            })
        );
    }

    #[test]
    fn a_time_in_which_nobody_asked_is_no_gap() {
        let service = check(
            &[
                (0, "invoke", 0, "n1", ""),
                (0, "ok", 10, "n1", ""),
                (0, "invoke", 5000, "n1", ""),
                (0, "ok", 5030, "n1", ""),
            ],
            &[],
        );
        let gap = service.longest_gap.unwrap();
        assert_eq!((gap.start_ns, gap.length_ns), (5_000_000_000, 30_000_000));
    }

    #[test]
    fn recovery_counts_from_the_heal_to_the_first_that_was_asked_after_it() {
        let service = check(
            &[
                (0, "invoke", 0, "n1", ""),
                (1, "invoke", 20, "n1", ""),
                (2, "invoke", 30, "n1", ""),
                (0, "ok", 40, "n1", ""),
                (2, "ok", 50, "n1", ""),
                (1, "ok", 90, "n1", ""),
            ],
            &[10, 25, 60],
        );
        let after: Vec<_> = service
            .heals
            .iter()
            .map(|heal| heal.first_served_after_ns)
            .collect();
        assert_eq!(after, [Some(40_000_000), Some(25_000_000), None]);
    }

    #[test]
    fn nothing_served_is_unknown() {
        let verdict = Availability::default().check(&History::default());
        assert_eq!(verdict.valid, Valid::Unknown);
        assert_eq!(verdict.summary, "Unknown: no operation was invoked.");
    }
}
