//! Changes the records of a valid run into those that a database with one bug would have left.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use super::manual;
use super::rewritten::{Line, Rewritten};
use crate::samples::raw::{MILLISECOND_NS, Operation, Raw, SECOND_NS, number, position, text};

/// A key and values that no workload uses.
const KEY: &str = "planted";
const OLD_VALUE: u64 = 777_000_001;
const NEW_VALUE: u64 = 777_000_002;
/// Length of a planted operation that succeeds.
const OPERATION_NS: u64 = 1_000;
/// Number of times that each client and each probe tries during an outage or a wait.
const TRIES: u64 = 8;
/// Longer than the final reads wait for a missing message.
const DRAIN_NS: u64 = 300 * SECOND_NS;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Failure {
    /// In a queue, a confirmed message never comes.
    LostWrite,
    /// In a queue, a consumer gets a message that was acknowledged before.
    StaleRead,
    /// No node serves a client for much longer than the limit.
    Outage,
    /// One node gets no further, or answers no more, until the time limit of the recovery.
    StuckNode,
}

impl Failure {
    pub(super) const ALL: [Failure; 4] = [
        Failure::LostWrite,
        Failure::StaleRead,
        Failure::Outage,
        Failure::StuckNode,
    ];

    pub(super) fn plural(self) -> &'static str {
        match self {
            Failure::LostWrite => "lost writes",
            Failure::StaleRead => "stale reads",
            Failure::Outage => "outages",
            Failure::StuckNode => "stuck nodes",
        }
    }

    /// Returns the class that its symptom must have.
    pub(super) fn class(self) -> &'static str {
        match self {
            Failure::LostWrite => "lost-write",
            Failure::StaleRead => "anomaly",
            Failure::Outage => "outage",
            Failure::StuckNode => "no-recovery",
        }
    }
}

/// What the client of a stale read has to do with the write that it misses.
#[derive(Clone, Copy)]
pub(super) enum Reader {
    IsNew,
    HasWritten,
    HasRead,
}

impl Reader {
    pub(super) const ALL: [Reader; 3] = [Reader::IsNew, Reader::HasWritten, Reader::HasRead];
}

/// A failure, and its place in a run.
pub(super) struct Planting<'a> {
    pub(super) failure: Failure,
    /// The operation after whose end the failure begins.
    pub(super) after: &'a Operation,
    /// True if a read finds an older value in place of the planted write, and false if it finds no value.
    pub(super) has_old_value: bool,
    pub(super) reader: Reader,
}

impl Planting<'_> {
    pub(super) fn apply(&self, raw: &Raw, records: &mut Rewritten, rng: &mut StdRng) {
        let moment_ns = self.after.end_ns;
        let old_value = self.has_old_value.then_some(OLD_VALUE);
        let mut clients = Clients {
            records,
            node: self.after.node(),
            process: None,
            now_ns: moment_ns,
        };

        match self.failure {
            Failure::LostWrite if manual::is_queue(raw) => lose_message(raw, clients),
            Failure::StaleRead if manual::is_queue(raw) => deliver_again(raw, clients),
            Failure::LostWrite => {
                clients.write(old_value.into_iter().chain([NEW_VALUE]));
                clients.records.keep_in_journal(old_value);
                clients.read_at_the_end(raw, &json!(old_value));
            }
            Failure::StaleRead => {
                let values = old_value.into_iter().chain([NEW_VALUE]);
                let read = json!({"f": "read", "key": KEY, "value": null});

                clients.begin_session();
                clients.write(values.clone());
                clients.records.keep_in_journal(values);

                match self.reader {
                    Reader::IsNew => clients.begin_session(),
                    Reader::HasWritten => {}
                    Reader::HasRead => {
                        clients.begin_session();
                        clients.succeed(read.clone(), &json!(NEW_VALUE));
                    }
                }
                clients.succeed(read, &json!(old_value));
                clients.read_at_the_end(raw, &json!(NEW_VALUE));
            }
            Failure::Outage => stand_still(raw, records, moment_ns),
            Failure::StuckNode => get_stuck(raw, records, moment_ns, rng),
        }
    }
}

/// Adds operations at one node, each after the end of the operation before.
struct Clients<'a> {
    records: &'a mut Rewritten,
    node: &'a str,
    /// `None` if each operation has a new client.
    process: Option<u64>,
    now_ns: u64,
}

impl<'a> Clients<'a> {
    /// Gives the next operations to one new client.
    fn begin_session(&mut self) {
        self.process = Some(self.records.new_process());
    }

    fn succeed(&mut self, mut request: Value, answer: &Value) {
        let times_ns = [self.now_ns + 1, self.now_ns + OPERATION_NS];
        request["node"] = json!(self.node);
        request["process"] = json!(self.process);

        let completion = json!({"type": "ok", "value": answer});
        self.records.add(times_ns, request, &completion);
        self.now_ns = times_ns[1];
    }

    fn write(&mut self, values: impl Iterator<Item = u64>) {
        for value in values {
            let write = json!({"f": "write", "key": KEY, "value": value});
            self.succeed(write, &json!(value));
        }
    }

    fn read_at_the_end(&mut self, raw: &'a Raw, answer: &Value) {
        self.now_ns = self.records.end_ns();
        self.process = None;

        for node in nodes_of_final_reads(raw) {
            self.node = node;
            let read = json!({"f": "read", "key": KEY, "value": null, "final": true});
            self.succeed(read, answer);
        }
    }
}

fn nodes_of_final_reads(raw: &Raw) -> BTreeSet<&str> {
    let all = raw.operations.iter();
    let served = all.filter(|operation| operation.is_final() && operation.is_served());
    served.map(Operation::node).collect()
}

/// Returns a read of the run's first key, or the like for a queue.
fn read(raw: &Raw) -> Value {
    let verb = if manual::is_queue(raw) {
        "consume"
    } else {
        "read"
    };
    json!({"f": verb, "key": raw.operations[0].invocation["key"], "value": null})
}

fn lose_message(raw: &Raw, mut clients: Clients<'_>) {
    let mut consume = read(raw);
    let publish = json!({"f": "publish", "key": consume["key"], "value": NEW_VALUE});
    clients.succeed(publish, &json!(NEW_VALUE));

    // The drain waits for the message in vain.
    consume["final"] = json!(true);
    for wait_ns in [0, DRAIN_NS] {
        clients.now_ns = clients.records.end_ns() + wait_ns;
        clients.succeed(consume.clone(), &Value::Null);
    }
    let drain = &mut clients.records.ending["drain"];
    drain["missing_messages"] = json!(1);
    drain["held_messages"] = json!(0);
}

fn deliver_again(raw: &Raw, mut clients: Clients<'_>) {
    let all = raw.operations.iter();
    let acks = all.filter(|operation| operation.invocation["f"] == "ack" && operation.is_ok());
    let first = acks.min_by_key(|ack| ack.end_ns).expect("an ack");

    clients.now_ns = clients.now_ns.max(first.end_ns);
    clients.succeed(read(raw), &first.invocation["value"]);
}

fn stand_still(raw: &Raw, records: &mut Rewritten, from_ns: u64) {
    let length_ns = manual::intolerable_outage_ns(raw);
    freeze(records, from_ns, length_ns);

    let nodes = BTreeSet::from_iter(raw.operations.iter().map(Operation::node));
    let mut nodes = nodes.iter().cycle();
    let refusal = json!({"type": "fail", "error": "unavailable"});
    for start_ns in tries_ns(from_ns, length_ns) {
        for _ in 0..number(&raw.plan["concurrency"]) {
            let mut request = read(raw);
            request["node"] = json!(nodes.next());
            records.add([start_ns, start_ns + MILLISECOND_NS], request, &refusal);
        }
    }
}

/// Inserts a time in which nothing happens, and in which each node repeats its last answer to a probe.
fn freeze(records: &mut Rewritten, from_ns: u64, length_ns: u64) {
    let mut last_probes = BTreeMap::new();
    for line in &records.observations {
        if line.time_ns <= from_ns && line.fields["kind"] == "status" {
            last_probes.insert(text(&line.fields["node"]), line);
        }
    }
    let last_probes = Vec::from_iter(last_probes.into_values().cloned());

    records.delay(from_ns, length_ns);
    for time_ns in tries_ns(from_ns, length_ns) {
        for mut probe in last_probes.iter().cloned() {
            probe.time_ns = time_ns;
            records.observations.push(probe);
        }
    }
}

/// Returns moments from just after the start of a time until just before its end.
fn tries_ns(from_ns: u64, length_ns: u64) -> impl Iterator<Item = u64> {
    let step_ns = (length_ns - 2 * MILLISECOND_NS) / (TRIES - 1);
    (0..TRIES).map(move |number| from_ns + 1 + number * step_ns)
}

fn get_stuck(raw: &Raw, records: &mut Rewritten, from_ns: u64, rng: &mut StdRng) {
    let probes = raw.observed("status");
    let nodes = Vec::from_iter(BTreeSet::from_iter(
        probes.map(|probe| text(&probe["node"])),
    ));
    let node = nodes[rng.random_range(0..nodes.len())];

    let (state, problem) = match lag(raw, node, from_ns).filter(|_| rng.random_bool(0.75)) {
        Some(lag) => ("a node stays behind", lag.plant(records, node, from_ns)),
        None => (
            "a node does not answer",
            silence(raw, records, node, from_ns),
        ),
    };

    let limit_ns = number(&raw.ending["recovers_within_ns"]);
    freeze(records, raw.healed_ns(), limit_ns);

    let ending = &mut records.ending;
    ending["recovered_after_ns"] = Value::Null;
    ending["wrote_again"] = Value::Null;
    ending["not_recovered"] = json!(problem);
    ending["obstacles"] = json!([{"state": state, "node": node}]);
}

/// The position at which a follower stays, and the position that its leader reaches.
struct Lag<'a> {
    position: u64,
    leader: &'a str,
    leaders_position: u64,
}

/// Returns `None` if the node leads later, or if no position would show that it stays behind.
fn lag<'a>(raw: &'a Raw, node: &str, from_ns: u64) -> Option<Lag<'a>> {
    let statuses = raw.statuses(node);
    let (before, after) =
        statuses.split_at(statuses.partition_point(|(at_ns, _)| *at_ns <= from_ns));
    let follows = after.iter().all(|(_, status)| status["role"] != "leader");

    let mut probes = raw.observed("status");
    let leader = probes.rfind(|probe| probe["status"]["role"] == "leader")?;
    let lag = Lag {
        position: position(before.last()?.1),
        leader: text(&leader["node"]),
        leaders_position: position(&leader["status"]),
    };

    let is_compared = raw.ending["compares_positions"] == true;
    (follows && is_compared && lag.position < lag.leaders_position).then_some(lag)
}

impl Lag<'_> {
    /// Returns the problem in the words of `ending.json`.
    fn plant(&self, records: &mut Rewritten, node: &str, from_ns: u64) -> String {
        for probe in later_answers(records, node, from_ns) {
            probe.edit(|probe| {
                for field in ["commit", "applied", "last"] {
                    let value = &mut probe["status"][field];
                    *value = json!(number(value).min(self.position));
                }
                probe["status"]["replica"] = Value::Null;
            });
        }

        format!(
            "{node} has not caught up with {}: it is at position {} of {}",
            self.leader, self.position, self.leaders_position
        )
    }
}

/// Returns the problem in the words of `ending.json`.
fn silence(raw: &Raw, records: &mut Rewritten, node: &str, from_ns: u64) -> String {
    for probe in later_answers(records, node, from_ns) {
        probe.edit(|probe| probe["status"] = Value::Null);
    }

    for operation in &raw.operations {
        if operation.node() != node || operation.end_ns <= from_ns || !operation.is_served() {
            continue;
        }

        // A client does nothing more after an unknown outcome, so the operation moves to a new client.
        let process = records.new_process();
        let mut event = operation.invocation.clone();
        event["process"] = json!(process);
        records.history[operation.events[0]] = Line::new(operation.start_ns, event.clone());

        event["type"] = json!("info");
        event["error"] = json!("timeout");
        records.history[operation.events[1]] = Line::new(operation.end_ns, event);
    }

    records.ending["silent"] = json!([node]);
    format!("{node} did not answer")
}

fn later_answers<'a>(
    records: &'a mut Rewritten,
    node: &str,
    from_ns: u64,
) -> impl Iterator<Item = &'a mut Line> {
    records.observations.iter_mut().filter(move |line| {
        line.time_ns > from_ns && line.fields["node"] == node && line.fields["status"].is_object()
    })
}
