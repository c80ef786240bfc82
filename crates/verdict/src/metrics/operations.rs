//! Operations of a run as small records, in the order in which they started. All figures are
//! computed from them.

use checker::availability::{self, main_end_ns};
use checker::history::MISMATCH;
use checker::{History, Operation, Outcome, Process};
use serde_json::Value;
use workloads::NO_LEASE;

use crate::metrics::names::Names;
use records::run::calls;
use records::run::history::{END_OF_LOAD, OPEN_LOOP};

/// Verb that renews a lease.
pub const KEEP_ALIVE: &str = "keep-alive";

/// Returns true if a verb renews a lease or a lock. A leader may do that without a quorum.
pub fn is_renewal(verb: &str) -> bool {
    [KEEP_ALIVE, "renew"].contains(&verb)
}

/// Steps of transactions that change something.
const WRITING_STEPS: [&str; 6] = ["append", "w", "put", "delete", "attach", "revoke"];

/// Returns true if an operation with this verb changes nothing. Only for a transaction, its `steps` decide.
pub fn only_reads(verb: &str, steps: impl FnOnce() -> Value) -> bool {
    match verb {
        "read" | "scan" | "watch" => true,
        "txn" => {
            let steps = steps();
            !WRITING_STEPS.iter().any(|step| mentions(&steps, step))
        }
        _ => false,
    }
}

/// Returns true if the steps of a transaction have this word, such as a key.
pub fn mentions(value: &Value, word: &str) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| mentions(item, word)),
        other => other == word,
    }
}

/// Returns true if this event is a proper reply. That includes the refusal of a lock that is taken, or of a lease that has ended.
fn is_answer(history: &History, event: usize) -> bool {
    let columns = history.columns();
    availability::is_answer(columns, event)
        || matches!(
            columns.error(event).map(|error| error.as_str()),
            Some(MISMATCH | NO_LEASE)
        )
}

/// Outcome of an operation, from the client's point of view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Answer {
    /// The operation happened.
    #[default]
    Ok,
    /// A compare-and-set found another value, or a lock or lease was refused. It did not happen, but the node replied, so
    /// it was available.
    Mismatch,
    /// The operation certainly did not happen.
    Fail,
    /// It is unknown whether the operation happened.
    Info,
}

impl Answer {
    /// Returns the outcome of an operation.
    pub fn of(history: &History, operation: &Operation) -> Answer {
        let is_served = |end| is_answer(history, end);
        match operation.outcome {
            Outcome::Ok => Answer::Ok,
            Outcome::Fail if operation.complete().is_some_and(is_served) => Answer::Mismatch,
            Outcome::Fail => Answer::Fail,
            Outcome::Info => Answer::Info,
        }
    }

    /// Returns true if the client got a proper reply.
    pub fn served(self) -> bool {
        matches!(self, Answer::Ok | Answer::Mismatch)
    }
}

/// One operation. Times are nanoseconds since the run began.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// Start of the operation.
    pub start_ns: u64,
    /// Time at which it should have started. Only in an open loop it differs from the start.
    pub due_ns: u64,
    /// End of the operation. If it never completed, the end of the history.
    pub end_ns: u64,
    /// Outcome of the operation.
    pub answer: Answer,
    /// Type of the operation, as a position in [`Samples::verbs`].
    pub verb: u32,
    /// Node that answered, or else the one that the client asked, as a position in [`Samples::nodes`].
    pub node: u32,
}

impl Sample {
    /// Returns the time from the intended start to the end, in nanoseconds.
    pub fn latency_ns(&self) -> u64 {
        self.end_ns - self.due_ns
    }
}

/// Moment and rate of an open loop.
#[derive(Clone, Copy, Debug)]
struct OpenLoop {
    from_ns: u64,
    /// Operations in a second.
    rate: f64,
}

impl OpenLoop {
    /// Returns `None` if the run had no open loop.
    fn of(history: &History) -> Option<OpenLoop> {
        let columns = history.columns();
        let is_begin = |event: &usize| {
            columns.process(*event) == Process::Nemesis && columns.verb(*event) == OPEN_LOOP
        };
        // Only faults can come before it.
        let begin = (0..columns.len().min(1000)).find(is_begin)?;
        Some(OpenLoop {
            from_ns: columns.time_ns(begin),
            rate: columns.value(begin).to_value()["rate"].as_f64()?,
        })
    }

    /// Returns the time at which an operation should have started.
    fn due_ns(self, number: usize) -> u64 {
        self.from_ns + (number as f64 * 1e9 / self.rate) as u64
    }
}

/// Returns the position of the event [`END_OF_LOAD`], if the history has one.
fn end_of_load(history: &History) -> Option<usize> {
    let columns = history.columns();
    (0..columns.len()).rfind(|event| {
        columns.process(*event) == Process::Nemesis && columns.verb(*event) == END_OF_LOAD
    })
}

/// Returns the operations up to the last one of the load.
pub fn until_end_of_load(history: &History) -> &[Operation] {
    let end = end_of_load(history).unwrap_or(usize::MAX);
    let operations = history.operations();
    let last = operations
        .iter()
        .rposition(|operation| operation.invoke() < end && !history.is_final(operation));
    &operations[..last.map_or(0, |last| last + 1)]
}

/// All operations of the load, without the final reads. Each [`Sample`] is made when it is needed, because a
/// long run has millions.
#[derive(Debug)]
pub struct Samples<'a> {
    history: &'a History,
    /// Operations up to the last one of the load, in the order in which they started.
    operations: &'a [Operation],
    /// Types of operations, sorted by name.
    pub verbs: Names<'a>,
    /// Names of the nodes, sorted by length first, so that `n2` comes before `n10`.
    pub nodes: Names<'a>,
    open_loop: Option<OpenLoop>,
    /// Positions of the calls of commands in an open loop, which has no times for them.
    calls: Vec<usize>,
    /// Whether the operations of a type count, by its position in `verbs`.
    counts: Vec<bool>,
    /// The earliest served completion among the operations from each multiple of [`CHUNK`] on.
    soonest_ns: Vec<Option<u64>>,
    /// Start of the first operation. The time before it belongs to the start of the cluster.
    pub begin_ns: u64,
    /// Time of the last event of the load.
    pub end_ns: u64,
}

impl<'a> Samples<'a> {
    /// Finds the operations in a history. O(operations).
    pub fn new(history: &'a History) -> Samples<'a> {
        Samples::only(history, |_| true)
    }

    /// Finds the operations of some types. O(operations).
    pub fn only(history: &'a History, wanted: impl Fn(&str) -> bool) -> Samples<'a> {
        let columns = history.columns();
        // The final reads follow a pause without clients. The checks use them, but they do not
        // count as service.
        let is_final = |operation: &Operation| columns.is_final(operation.invoke());
        let operations = until_end_of_load(history);
        let [mut verbs, mut nodes] = [Names::default(), Names::default()];
        for operation in operations.iter().filter(|operation| !is_final(operation)) {
            let invoke = operation.invoke();
            verbs.add(columns.verb_number(invoke), || Some(columns.verb(invoke)));
            let served = columns.node_event(operation);
            nodes.add(columns.node_number(served), || columns.node(served));
        }
        verbs.sort_by_key(|name| name);
        nodes.sort_by_key(|name| (name.len(), name));
        let open_loop = OpenLoop::of(history);
        let has_calls = open_loop.is_some() && verbs.all.iter().any(|verb| calls::is_call(verb));
        let all = 0..if has_calls { operations.len() } else { 0 };
        let mut samples = Samples {
            calls: all
                .filter(|at| calls::is_call(columns.verb(operations[*at].invoke())))
                .collect(),
            history,
            operations,
            counts: verbs.all.iter().map(|verb| wanted(verb)).collect(),
            verbs,
            nodes,
            open_loop,
            soonest_ns: vec![None; operations.len().div_ceil(CHUNK)],
            begin_ns: operations
                .first()
                .map_or(0, |first| columns.time_ns(first.invoke())),
            end_ns: match end_of_load(history) {
                Some(end) => columns.time_ns(end.saturating_sub(1)),
                None => main_end_ns(columns),
            },
        };
        let mut later = None;
        for chunk in (0..samples.soonest_ns.len()).rev() {
            let to = ((chunk + 1) * CHUNK).min(operations.len());
            later = soonest(later, samples.between(chunk * CHUNK, to));
            samples.soonest_ns[chunk] = later;
        }
        samples
    }

    /// Returns the time for which clients worked.
    pub fn length_ns(&self) -> u64 {
        self.end_ns.saturating_sub(self.begin_ns)
    }

    /// Returns an operation by its position in the history's list. `None` if it does not count.
    #[inline]
    pub fn get(&self, number: usize) -> Option<Sample> {
        let columns = self.history.columns();
        let operation = &self.operations[number];
        let invoke = operation.invoke();
        if columns.is_final(invoke) {
            return None;
        }
        let verb = self.verbs.position(columns.verb_number(invoke))?;
        let node = self
            .nodes
            .position(columns.node_number(columns.node_event(operation)))?;
        let start_ns = columns.time_ns(invoke);
        let due_ns = |open_loop: OpenLoop| match self.calls.binary_search(&number) {
            Ok(_) => start_ns,
            Err(earlier) => open_loop.due_ns(number - earlier).min(start_ns),
        };
        self.counts[verb as usize].then(|| Sample {
            start_ns,
            due_ns: self.open_loop.map_or(start_ns, due_ns),
            end_ns: (operation.complete()).map_or(self.end_ns, |event| columns.time_ns(event)),
            answer: Answer::of(self.history, operation),
            verb,
            node,
        })
    }

    /// Returns the operations in the order in which they started.
    pub fn iter(&self) -> impl Iterator<Item = Sample> + Clone + '_ {
        self.between(0, self.operations.len())
    }

    /// Returns the operations that started in `[from_ns, to_ns)`.
    pub fn invoked_in(
        &self,
        from_ns: u64,
        to_ns: u64,
    ) -> impl Iterator<Item = Sample> + Clone + '_ {
        self.between(self.first_from(from_ns), self.first_from(to_ns))
    }

    /// Does the same, and adds each operation as the history has it.
    pub fn with_operations(
        &self,
        from_ns: u64,
        to_ns: u64,
    ) -> impl Iterator<Item = (Sample, &'a Operation)> + '_ {
        let numbers = self.first_from(from_ns)..self.first_from(to_ns);
        numbers.filter_map(|number| Some((self.get(number)?, &self.operations[number])))
    }

    fn between(&self, from: usize, to: usize) -> impl Iterator<Item = Sample> + Clone + '_ {
        (from..to).filter_map(|number| self.get(number))
    }

    /// Returns the position of the first operation that started at `ns` or later. O(log operations).
    fn first_from(&self, ns: u64) -> usize {
        let columns = self.history.columns();
        (self.operations).partition_point(|operation| columns.time_ns(operation.invoke()) < ns)
    }

    /// Returns the times at which served operations completed, in order.
    pub fn served_ns(&self) -> impl Iterator<Item = u64> + Clone + '_ {
        let columns = self.history.columns();
        let counts = |event: &usize| {
            let verb = self.verbs.position(columns.verb_number(*event));
            !columns.is_final(*event)
                && columns.process(*event) != Process::Nemesis
                && is_answer(self.history, *event)
                && verb.is_some_and(|verb| self.counts[verb as usize])
        };
        let served = (0..columns.len()).filter(counts);
        served
            .map(|event| columns.time_ns(event))
            .take_while(|time_ns| *time_ns <= self.end_ns)
    }

    /// Returns the time of the first served completion among operations that started at `ns` or
    /// later. O(log operations).
    pub fn served_after(&self, ns: u64) -> Option<u64> {
        let from = self.first_from(ns);
        let chunk = from.div_ceil(CHUNK);
        let later = self.soonest_ns.get(chunk).copied().flatten();
        let to = (chunk * CHUNK).min(self.operations.len());
        soonest(later, self.between(from, to))
    }
}

/// Number of operations between two places for which [`Samples`] remembers the next completion.
const CHUNK: usize = 256;

/// Returns the earliest of a time and the completions of served operations.
fn soonest(time_ns: Option<u64>, samples: impl Iterator<Item = Sample>) -> Option<u64> {
    let served = samples.filter(|sample| sample.answer.served());
    served.map(|sample| sample.end_ns).chain(time_ns).min()
}

/// Number of operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Operations that happened.
    pub ok: u64,
    /// Compare-and-sets that found another value.
    pub mismatches: u64,
    /// Operations that did not happen for another reason.
    pub fail: u64,
    /// Operations with an unknown outcome.
    pub info: u64,
}

impl Counts {
    /// Counts one operation.
    pub fn add(&mut self, answer: Answer) {
        match answer {
            Answer::Ok => self.ok += 1,
            Answer::Mismatch => self.mismatches += 1,
            Answer::Fail => self.fail += 1,
            Answer::Info => self.info += 1,
        }
    }

    /// Returns the number of all operations.
    pub fn total(&self) -> u64 {
        self.served() + self.fail + self.info
    }

    /// Returns the number of served operations.
    pub fn served(&self) -> u64 {
        self.ok + self.mismatches
    }
}

impl FromIterator<Sample> for Counts {
    fn from_iter<I: IntoIterator<Item = Sample>>(samples: I) -> Counts {
        let mut counts = Counts::default();
        for sample in samples {
            counts.add(sample.answer);
        }
        counts
    }
}

/// Returns the latencies of served operations in nanoseconds, sorted.
pub fn latencies(samples: impl IntoIterator<Item = Sample>) -> Vec<u64> {
    let mut sorted = unsorted_latencies(samples);
    sorted.sort_unstable();
    sorted
}

fn unsorted_latencies(samples: impl IntoIterator<Item = Sample>) -> Vec<u64> {
    let served = (samples.into_iter()).filter(|sample| sample.answer.served());
    served.map(|sample| sample.latency_ns()).collect()
}

/// Quantiles of the latencies of served operations, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub struct Latencies {
    /// Shortest latency.
    pub fastest: u64,
    /// Median.
    pub p50: u64,
    /// 99th percentile.
    pub p99: u64,
    /// Longest latency.
    pub slowest: u64,
}

impl Latencies {
    /// Returns `None` if no operation was served. O(n).
    pub fn of(samples: impl IntoIterator<Item = Sample>) -> Option<Latencies> {
        let mut all = unsorted_latencies(samples);
        let mut select = |q| rank(all.len(), q).map(|rank| *all.select_nth_unstable(rank).1);
        Some(Latencies {
            fastest: select(0.0)?,
            p50: select(0.5)?,
            p99: select(0.99)?,
            slowest: select(1.0)?,
        })
    }
}

/// Returns the nearest-rank quantile of sorted values. `None` if there are no values.
pub fn quantile(sorted: &[u64], q: f64) -> Option<u64> {
    rank(sorted.len(), q).map(|rank| sorted[rank])
}

/// Returns the position of a quantile among `count` sorted values.
fn rank(count: usize, q: f64) -> Option<usize> {
    let rank = (q * count as f64).ceil().max(1.0) as usize;
    rank.min(count).checked_sub(1)
}

#[cfg(test)]
mod tests {
    use checker::{Event, Kind};

    use super::*;

    #[test]
    fn a_refused_lock_or_lease_was_served() {
        for (error, is_served) in [(MISMATCH, true), (NO_LEASE, true), ("timed out", false)] {
            let client = Process::Client(0);
            let invocation = Event::new(0, client, Kind::Invoke, "renew", Value::Null);
            let refusal = Event {
                error: Some(error.into()),
                ..Event::new(1, client, Kind::Fail, "renew", Value::Null)
            };

            let history = History::new([invocation, refusal]).unwrap();
            let answer = Answer::of(&history, &history.operations()[0]);
            assert_eq!(answer.served(), is_served, "{error}");
        }
    }

    #[test]
    fn quantiles_are_values_that_were_measured() {
        let sorted: Vec<u64> = (1..=100).collect();
        assert_eq!(quantile(&sorted, 0.5), Some(50));
        assert_eq!(quantile(&sorted, 0.99), Some(99));
        assert_eq!(quantile(&sorted, 1.0), Some(100));
        assert_eq!(quantile(&sorted, 0.0), Some(1));
        assert_eq!(quantile(&[7], 0.99), Some(7));
        assert_eq!(quantile(&[], 0.99), None);
    }
}
