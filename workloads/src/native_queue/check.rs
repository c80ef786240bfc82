//! Finds lost, unexpected, duplicate and reordered messages. O(n log n) for n operations.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use checker::{AnomalyKind, Checker, History, Involved, Operation, Outcome, Valid, Verdict};
use serde_json::json;

use super::QUEUE;
use crate::allowances::{Allowances, Allowed, When};
use crate::ledger::Ledger;
use crate::violation::violation;

/// Anomaly of a confirmed message that the drained queue still owes.
pub const LOST: &str = AnomalyKind::LostMessage.name();
/// Anomaly of a message that was delivered although nobody can have published it.
pub const UNEXPECTED: &str = AnomalyKind::UnexpectedMessage.name();
/// Anomaly of a message that was delivered after its acknowledgement, or acknowledged twice.
pub const DUPLICATE: &str = AnomalyKind::DuplicateDelivery.name();
/// Anomaly of a message that was first delivered after one that was published later.
pub const REORDERED: &str = AnomalyKind::ReorderedMessage.name();

/// Most violations of each kind that a verdict explains. Its details list all messages.
const EXPLAINED: usize = 10;

/// Checker of the workload.
pub(super) struct Deliveries {
    pub(super) allowances: Allowances,
    pub(super) lost_after: Duration,
}

/// Numbers of the operations on one message, each list in the order of invocations.
#[derive(Default)]
struct Message {
    publish: Option<usize>,
    deliveries: Vec<usize>,
    /// Acknowledgements that succeeded.
    acks: Vec<usize>,
}

/// A message with an anomaly, what happened to it, and the operations that prove it.
type Finding = (i64, String, Vec<usize>);

struct Queue<'a> {
    operations: &'a [Operation],
    messages: BTreeMap<i64, Message>,
    /// Invocations of the consumes of unknown outcome, in order. Each may have taken one message.
    unknown: Vec<usize>,
    /// Last final consume that found nothing.
    last_empty: Option<usize>,
}

impl<'a> Queue<'a> {
    fn of(history: &'a History) -> Queue<'a> {
        let mut queue = Queue {
            operations: history.operations(),
            messages: BTreeMap::new(),
            unknown: Vec::new(),
            last_empty: None,
        };
        for (number, one) in history.operations().iter().enumerate() {
            let value = history.answer(one).unwrap_or(history.argument(one));
            let message = (value.as_i64()).map(|value| queue.messages.entry(value).or_default());
            match (history.verb(one).as_str(), one.outcome, message) {
                ("publish", _, Some(message)) => message.publish = Some(number),
                ("consume", Outcome::Ok, Some(message)) => message.deliveries.push(number),
                ("ack", Outcome::Ok, Some(message)) => message.acks.push(number),
                ("consume", Outcome::Info, _) => queue.unknown.push(one.invoke()),
                ("consume", Outcome::Ok, None) if history.is_final(one) => {
                    queue.last_empty = Some(number);
                }
                _ => {}
            }
        }
        queue
    }

    fn start(&self, number: usize) -> usize {
        self.operations[number].invoke()
    }

    /// Returns the event at which an operation had certainly taken effect. `usize::MAX` if there is none.
    fn end(&self, number: usize) -> usize {
        let one = &self.operations[number];
        let end = one.complete().filter(|_| one.outcome == Outcome::Ok);
        end.unwrap_or(usize::MAX)
    }

    /// Returns the delivery of a message that ended first.
    fn arrival(&self, message: &Message) -> Option<usize> {
        let deliveries = message.deliveries.iter().copied();
        deliveries.min_by_key(|number| self.end(*number))
    }

    fn lost(&self, value: i64, waited: Duration) -> Option<Finding> {
        let message = self.messages.get(&value)?;
        let what = match message.deliveries.is_empty() {
            true => "was confirmed, but never delivered",
            false => "was delivered and certainly not acknowledged, but never came again",
        };
        let proof = message.publish.iter().chain(message.deliveries.last());
        let proof = proof.chain(&self.last_empty).copied().collect();

        // A database may only have put the delivery off, so the words say how long the drain has waited.
        let waited_s = waited.as_secs();
        let what = format!("{what}, and the queue has delivered nothing for {waited_s} s");
        Some((value, what, proof))
    }

    fn unexpected(&self, value: i64, message: &Message) -> Option<Finding> {
        let arrival = self.arrival(message)?;
        let why = match message.publish {
            None => "nobody published it",
            Some(publish) if self.operations[publish].outcome == Outcome::Fail => {
                "its publish failed"
            }
            Some(publish) if self.start(publish) > self.end(arrival) => "it was published later",
            Some(_) => return None,
        };
        let proof = message.publish.into_iter().chain([arrival]).collect();
        Some((value, format!("was delivered, but {why}"), proof))
    }

    fn duplicate(&self, value: i64, message: &Message) -> Option<Finding> {
        let ack = *message.acks.iter().min_by_key(|ack| self.end(**ack))?;
        let mut deliveries = message.deliveries.iter();
        let (what, second) = match deliveries.find(|one| self.start(**one) > self.end(ack)) {
            Some(again) => ("was delivered again after its acknowledgement", again),
            None => (
                "went to two consumers, and the database took both acknowledgements",
                message.acks.iter().find(|other| **other != ack)?,
            ),
        };
        Some((value, what.into(), vec![ack, *second]))
    }

    /// Finds the messages that were overtaken. A consume of unknown outcome may have taken one in its turn, and
    /// so excuses one.
    fn reordered(&self) -> Vec<Finding> {
        let delivered = (self.messages.iter()).filter_map(|(value, message)| {
            Some((message.publish?, self.arrival(message)?, *value, message))
        });
        let mut delivered: Vec<_> = delivered.collect();
        delivered.sort_unstable_by_key(|(publish, ..)| *publish);
        // For each position: of the messages from there on, the one that arrived first.
        let mut earliest: Vec<usize> = (0..delivered.len()).collect();
        for at in (1..delivered.len()).rev() {
            if self.end(delivered[earliest[at]].1) < self.end(delivered[at - 1].1) {
                earliest[at - 1] = earliest[at];
            }
        }
        let mut overtaken = Vec::new();
        for (publish, _, value, message) in &delivered {
            let later = delivered.partition_point(|one| self.start(one.0) < self.end(*publish));
            let Some((other_publish, arrival, other, _)) =
                earliest.get(later).map(|at| delivered[*at])
            else {
                continue;
            };
            let first = message.deliveries[0];
            if self.start(first) > self.end(arrival) {
                let what = format!(
                    "was confirmed before {other} was published, but first delivered after it"
                );
                let proof = vec![*publish, other_publish, arrival, first];
                overtaken.push((self.end(arrival), (*value, what, proof)));
            }
        }
        overtaken.sort_by_key(|(when, _)| *when);
        let mut excuses = self.unknown.iter().peekable();
        overtaken.retain(|(when, _)| excuses.next_if(|start| *start < when).is_none());
        overtaken.into_iter().map(|(_, finding)| finding).collect()
    }

    /// Returns the time that the operations of a proof span, apart from the one that ended the drain.
    fn period_ns(&self, history: &History, proof: &[usize]) -> RangeInclusive<u64> {
        let own = proof.iter().filter(|at| Some(**at) != self.last_empty);
        let own = own.map(|at| &self.operations[*at]);
        let events = own.flat_map(|one| one.complete().into_iter().chain([one.invoke()]));
        let times = events.map(|event| history.columns().time_ns(event));
        times.clone().min().unwrap_or(0)..=times.max().unwrap_or(0)
    }

    fn each(&self, find: fn(&Self, i64, &Message) -> Option<Finding>) -> Vec<Finding> {
        let messages = self.messages.iter();
        (messages.filter_map(|(value, message)| find(self, *value, message))).collect()
    }

    fn count(&self, counts: impl Fn(&Message) -> bool) -> usize {
        self.messages.values().filter(|one| counts(one)).count()
    }
}

impl Checker for Deliveries {
    fn name(&self) -> &'static str {
        "native-queue"
    }

    fn check(&self, history: &History) -> Verdict {
        let queue = Queue::of(history);
        let mut ledger = Ledger::of(history);
        ledger.queue.longer_wait = self.lost_after;

        let is_drained = ledger.queue.is_drained();
        let mut owed: Vec<i64> = ledger.queue.owed().collect();
        owed.sort_unstable();
        let lost = owed.iter().filter(|_| is_drained);
        let lost = lost
            .filter_map(|value| queue.lost(*value, ledger.queue.wait()))
            .collect();
        let promised = &self.allowances;
        let [unexpected, duplicated] =
            [Queue::unexpected, Queue::duplicate].map(|find| queue.each(find));
        // A timeout alone can give a message to two consumers. Only a forgotten acknowledgement brings it back later.
        let (twice, duplicated): (Vec<Finding>, Vec<Finding>) =
            duplicated.into_iter().partition(|(.., proof)| {
                promised.double_acks > promised.duplicates
                    && history.verb(&queue.operations[proof[1]]) == "ack"
            });
        let kinds = [
            (
                AnomalyKind::LostMessage,
                "lost",
                ("lost_writes", promised.lost_writes),
                lost,
            ),
            (
                AnomalyKind::UnexpectedMessage,
                "unexpected",
                ("", When::Never),
                unexpected,
            ),
            (
                AnomalyKind::DuplicateDelivery,
                "duplicated",
                ("duplicates", promised.duplicates),
                duplicated,
            ),
            (
                AnomalyKind::DuplicateDelivery,
                "twice-acknowledged",
                ("double_acks", promised.double_acks),
                twice,
            ),
            (
                AnomalyKind::ReorderedMessage,
                "reordered",
                ("reordering", promised.reordering),
                queue.reordered(),
            ),
        ];
        let confirmed = queue.count(|one| one.publish.is_some_and(|at| queue.end(at) < usize::MAX));
        let delivered = queue.count(|one| !one.deliveries.is_empty());
        let mut details = json!({
            "confirmed": confirmed,
            "delivered": delivered,
            "redelivered": queue.count(|one| one.deliveries.len() > 1),
            "drained": is_drained,
        });
        let (mut violations, mut counts, mut allowed) = (Vec::new(), Vec::new(), Vec::new());
        for (anomaly, word, (field, when), mut found) in kinds {
            details[word] = found.iter().map(|(value, ..)| *value).collect();
            let all = found.len();
            found.retain(|(.., proof)| !promised.allows(when, queue.period_ns(history, proof)));
            if !found.is_empty() {
                counts.push(format!("{} {word}", found.len()));
            }
            if let count @ 1.. = all - found.len() {
                let entry = Allowed::new(&format!("{word} messages"), count, field, when);
                counts.push(format!("{count} {word}, which {} allows", entry.promise));
                allowed.push(entry);
            }
            let explained = found.into_iter().take(EXPLAINED);
            violations.extend(explained.map(|(value, what, proof)| {
                let proof = proof.into_iter().map(|at| Involved::new(history, at, true));
                let text = format!("message {value} {what}.");
                violation(Some(QUEUE.into()), anomaly, text, proof.collect())
            }));
        }
        details["allowed"] = json!(allowed);
        let (valid, word) = match (violations.is_empty(), is_drained && confirmed > 0) {
            (false, _) => (Valid::No, "Invalid"),
            (true, false) => (Valid::Unknown, "Unknown"),
            (true, true) => (Valid::Yes, "Valid"),
        };
        if !is_drained {
            let owed = owed.len();
            counts.push(format!("the drain is incomplete, with {owed} missing"));
            if let Some(time) = ledger.queue.empty_for() {
                counts.push(format!(
                    "after {} s of an empty queue they may only be late",
                    time.as_secs()
                ));
            }
        } else if owed.is_empty() {
            counts.insert(0, "none lost".into());
        }
        let counts = counts.join("; ");
        Verdict {
            checker: self.name().into(),
            valid,
            summary: format!(
                "{word}: {confirmed} messages were confirmed and {delivered} delivered; {counts}."
            ),
            violations,
            details,
        }
    }
}
