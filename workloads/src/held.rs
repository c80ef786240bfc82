//! Judges leases by what clients saw: a lease that was granted or renewed must last for its time to live.
//!
//! Only operations with a known outcome prove anything. A lease that lasts too long is no mistake, because
//! a new leader gives each lease its whole time again. Where replies name log entries, these show when the leader
//! changed, and the lease must last from then on.

use std::collections::BTreeMap;

use checker::{
    AnomalyKind, Checker, History, Involved, Operation, Outcome, Valid, Verdict, Violation,
};
use serde_json::{Value, json};
use smol_str::SmolStr;

use crate::op::NO_LEASE;
use crate::violation::violation;

/// Checker for keys that have a lease each, which no other key has.
pub(crate) struct Held;

/// Share of the time to live that a lease must last. The rest leaves room for clocks that run too fast,
/// by a tenth and a little more.
const CERTAIN: f64 = 0.8;

/// Maximum number of violations that the verdict explains.
const EXPLAINED: usize = 10;

/// Operation that proves something about a lease.
#[derive(Clone, Copy)]
struct Proof {
    /// Number of the operation.
    operation: usize,
    /// Event of its invocation.
    began: usize,
    /// Event of its completion.
    ended: usize,
}

/// Everything that happened to a key and its lease.
#[derive(Default)]
struct Story {
    /// Grants and renewals, each with the time in nanoseconds until which the lease must last.
    given: Vec<(Proof, u64)>,
    /// Successful put of the key, and its value.
    put: Option<(Proof, i64)>,
    /// Successful reads of the key, and what they found.
    reads: Vec<(Proof, Option<i64>)>,
    /// Replies that there is no such lease.
    unknown: Vec<Proof>,
    /// Event after which a revocation may have ended the lease.
    may_be_revoked: Option<usize>,
    /// Successful revocation.
    revoked: Option<Proof>,
}

/// A lease that is still there under a new leader, which gave it its whole time again.
struct Prolonged {
    /// Read that found the key under the new leader.
    read: Proof,
    /// Last known operation of an earlier leader. The new one took over after it had begun.
    before: usize,
    /// Time in nanoseconds until which the lease must last.
    until_ns: u64,
}

/// When leaders changed, as the log entries in replies show it.
#[derive(Default)]
struct Leaders {
    /// Ends of the operations with a log entry, each with the highest term until then.
    terms: Vec<(usize, u64)>,
    /// For each term the latest invocation in this term or an earlier one, with its operation.
    latest: BTreeMap<u64, (usize, usize)>,
}

impl Leaders {
    fn of(history: &History) -> Leaders {
        let mut leaders = Leaders::default();
        for (number, operation) in history.operations().iter().enumerate() {
            let ended = operation
                .complete()
                .filter(|_| operation.outcome == Outcome::Ok);
            let entry = ended.and_then(|ended| history.columns().to_entry(ended));
            let term = entry.and_then(|entry| entry.split_once('@')?.1.parse().ok());
            if let (Some(ended), Some(term)) = (ended, term) {
                leaders.terms.push((ended, term));
                let latest = leaders.latest.entry(term).or_default();
                *latest = (operation.invoke(), number).max(*latest);
            }
        }
        leaders.terms.sort_unstable();
        let mut highest = 0;
        for (_, term) in &mut leaders.terms {
            highest = highest.max(*term);
            *term = highest;
        }
        let mut last = (0, 0);
        for latest in leaders.latest.values_mut() {
            last = last.max(*latest);
            *latest = last;
        }
        leaders
    }

    /// Returns the last operation that began under an earlier leader than the one that is known to lead at this
    /// event. An entry of an earlier term can only be committed if it was there before the new leader.
    fn before(&self, event: usize) -> Option<usize> {
        let known = self.terms.partition_point(|(ended, _)| *ended < event);
        let (_, term) = self.terms[..known].last()?;
        let (_, (_, operation)) = self.latest.range(..term).next_back()?;
        Some(*operation)
    }
}

/// Mistake that the database made with a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wrong {
    /// It had ended although its time to live was not over.
    Early,
    /// It had ended although a new leader had given it its whole time again.
    Cut,
    /// It was there after it had ended.
    Back,
    /// Its key had a value that nobody put.
    Invented,
}

impl Wrong {
    fn kind(self) -> AnomalyKind {
        match self {
            Wrong::Early | Wrong::Cut => AnomalyKind::LeaseEndedEarly,
            Wrong::Back => AnomalyKind::LeaseCameBack,
            Wrong::Invented => AnomalyKind::InventedValue,
        }
    }
}

/// Two operations that contradict each other, in the order in which the explanation names them.
struct Contradiction {
    wrong: Wrong,
    first: usize,
    second: usize,
    /// Last known operation of the leader before, for [`Wrong::Cut`].
    before: Option<usize>,
}

/// Returns what happened to each key.
fn stories(history: &History) -> BTreeMap<SmolStr, Story> {
    let columns = history.columns();
    let mut stories: BTreeMap<SmolStr, Story> = BTreeMap::new();
    for (number, operation) in history.operations().iter().enumerate() {
        let Some(key) = history.key(operation) else {
            continue;
        };
        let story = stories.entry(key.clone()).or_default();
        let (verb, began) = (history.verb(operation).as_str(), operation.invoke());
        if verb == "revoke" && operation.outcome != Outcome::Fail {
            story.may_be_revoked.get_or_insert(began);
        }
        let Some(ended) = operation.complete() else {
            continue;
        };
        let proof = Proof {
            operation: number,
            began,
            ended,
        };
        match (operation.outcome, verb) {
            (Outcome::Ok, "grant" | "keep-alive") => {
                let ttl_ms = ttl_ms(history, operation).unwrap_or(0);
                story
                    .given
                    .push((proof, columns.time_ns(began) + certain_ns(ttl_ms)));
            }
            (Outcome::Ok, "put") => {
                let value = history.value(operation)[0].as_i64();
                story.put = value.map(|value| (proof, value));
            }
            (Outcome::Ok, "read") => {
                let value = history.answer(operation).and_then(|value| value.as_i64());
                story.reads.push((proof, value));
            }
            (Outcome::Ok, "revoke") => story.revoked = Some(proof),
            (Outcome::Fail, _) if columns.error(ended).is_some_and(|why| why == NO_LEASE) => {
                story.unknown.push(proof);
            }
            _ => {}
        }
    }
    stories
}

/// Returns the time that a lease must last, in nanoseconds.
fn certain_ns(ttl_ms: u64) -> u64 {
    (ttl_ms as f64 * CERTAIN * 1e6) as u64
}

/// Returns the time to live in the reply to a grant or a renewal.
fn ttl_ms(history: &History, operation: &Operation) -> Option<u64> {
    history.answer(operation)?.to_value()[1].as_u64()
}

impl Story {
    /// Returns the operations that show that the lease had ended, in the order of their ends.
    fn gone(&self) -> Vec<Proof> {
        // Before the put is acknowledged, the key may be missing.
        let there = self.put.map(|(put, _)| put.ended);
        let missed = self.reads.iter().filter(|(read, value)| {
            value.is_none() && there.is_some_and(|there| there < read.began)
        });
        let missed = missed.map(|(read, _)| *read);
        let mut gone: Vec<Proof> = missed.chain(self.unknown.iter().copied()).collect();
        gone.sort_unstable_by_key(|proof| proof.ended);
        gone
    }

    /// Returns the last time that a new leader gave the lease. `None` if no change of the leader is known.
    fn prolonged(&self, history: &History, leaders: &Leaders) -> Option<Prolonged> {
        let (granted, _) = self.given.first()?;
        let ttl_ms = ttl_ms(history, &history.operations()[granted.operation])?;
        let found = self.reads.iter().filter(|(_, value)| value.is_some());
        let prolonged = found.filter_map(|(read, _)| {
            let before = leaders.before(read.began)?;
            let began = history.operations()[before].invoke();
            Some(Prolonged {
                read: *read,
                before,
                until_ns: history.columns().time_ns(began) + certain_ns(ttl_ms),
            })
        });
        prolonged.max_by_key(|prolonged| prolonged.until_ns)
    }

    /// Returns the first contradiction. O(operations × renewals).
    fn wrong(&self, history: &History, leaders: &Leaders) -> Option<Contradiction> {
        let contradiction = |wrong, first: Proof, second: Proof| Contradiction {
            wrong,
            first: first.operation,
            second: second.operation,
            before: None,
        };
        let gone = self.gone();
        let prolonged = match gone.is_empty() {
            true => None,
            false => self.prolonged(history, leaders),
        };
        for end in &gone {
            if self.may_be_revoked.is_some_and(|began| began < end.ended) {
                break;
            }
            // A renewal that overlaps with this operation counts, too: no renewal succeeds after the end.
            let given = self
                .given
                .iter()
                .filter(|(given, _)| given.began < end.ended);
            let last = given.max_by_key(|(_, until_ns)| *until_ns);
            if let Some((given, until_ns)) = last
                && history.columns().time_ns(end.ended) < *until_ns
            {
                return Some(contradiction(Wrong::Early, *given, *end));
            }
            if let Some(prolonged) = &prolonged
                && prolonged.read.began < end.ended
                && history.columns().time_ns(end.ended) < prolonged.until_ns
            {
                return Some(Contradiction {
                    before: Some(prolonged.before),
                    ..contradiction(Wrong::Cut, prolonged.read, *end)
                });
            }
        }
        let end = gone.first().copied().into_iter().chain(self.revoked);
        let found = self.reads.iter().filter(|(_, value)| value.is_some());
        if let Some(end) = end.min_by_key(|end| end.ended) {
            let given = self.given.iter().map(|(given, _)| *given);
            let put = self.put.map(|(put, _)| put);
            let there = found.clone().map(|(read, _)| *read).chain(given).chain(put);
            if let Some(there) = there
                .filter(|there| there.began > end.ended)
                .min_by_key(|there| there.began)
            {
                return Some(contradiction(Wrong::Back, end, there));
            }
        }
        let (put, value) = self.put?;
        let mut found = found;
        let other = found.find(|(_, found)| *found != Some(value));
        other.map(|(read, _)| contradiction(Wrong::Invented, put, *read))
    }

    /// Returns the number of reads that show that the lease lasted.
    fn confirmed(&self, history: &History) -> usize {
        let until_ns = self.given.iter().map(|(_, until_ns)| *until_ns).max();
        let until_ns = until_ns.unwrap_or(0);
        let is_found = |(read, value): &&(Proof, Option<i64>)| {
            value.is_some() && history.columns().time_ns(read.ended) < until_ns
        };
        self.reads.iter().filter(is_found).count()
    }
}

/// Describes an operation with its result.
fn words(history: &History, number: usize) -> String {
    let operation = &history.operations()[number];
    let argument = history.argument(operation).to_value();
    let reply = match operation.outcome {
        Outcome::Ok => history.answer(operation).map(|reply| reply.to_value()),
        _ => None,
    };
    let reply = reply.unwrap_or_default();
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        Value::Null => "no value".into(),
        other => other.to_string(),
    };
    let verb = history.verb(operation).as_str();
    match (verb, operation.outcome) {
        ("grant", Outcome::Ok) => {
            format!("grant → lease {} for {} ms", text(&reply[0]), reply[1])
        }
        ("keep-alive", Outcome::Ok) => {
            format!("keep-alive lease {} → {} ms", text(&argument), reply[1])
        }
        ("put", Outcome::Ok) => {
            format!("put {} with lease {}", argument[0], text(&argument[1]))
        }
        ("put", _) => format!("put with lease {} → {NO_LEASE}", text(&argument[1])),
        ("revoke", Outcome::Ok) => format!("revoke lease {}", text(&argument)),
        ("read", _) => format!("read → {}", text(&reply)),
        _ => format!("{verb} lease {} → {NO_LEASE}", text(&argument)),
    }
}

fn explain(history: &History, key: &SmolStr, found: &Contradiction) -> Violation {
    let involved = |number: usize| Involved {
        words: Some(words(history, number)),
        ..Involved::new(history, number, true)
    };
    let (first, second) = (involved(found.first), involved(found.second));
    let before = found.before.map(involved);
    let who = |one: &Involved| match &one.node {
        Some(node) => format!("client {} at {node}", one.process),
        None => format!("client {}", one.process),
    };
    let did = |one: &Involved| {
        let is_ok = one.outcome == "ok";
        let did = match one.f.as_str() {
            "read" if one.value.is_null() => format!("did not find {key}"),
            "read" => format!("found {key}"),
            "grant" if is_ok => format!("was granted the lease of {key}"),
            "keep-alive" if is_ok => format!("renewed the lease of {key}"),
            "revoke" if is_ok => format!("revoked the lease of {key}"),
            "put" if is_ok => format!("put {key} with its lease"),
            _ => format!("got the reply that the lease of {key} does not exist"),
        };
        format!("{} {did}", who(one))
    };
    let explanation = match found.wrong {
        Wrong::Early => {
            let ttl_ms = ttl_ms(history, &history.operations()[found.first]).unwrap_or(0);
            let passed_ns = second.end_ns.unwrap_or(0).saturating_sub(first.start_ns);
            let passed_ms = passed_ns.div_ceil(1_000_000);
            format!(
                "{} for {ttl_ms} ms. At most {passed_ms} ms later {}.",
                did(&first),
                did(&second)
            )
        }
        Wrong::Cut => {
            let began_ns = before.as_ref().map_or(0, |before| before.start_ns);
            let passed_ns = second.end_ns.unwrap_or(0).saturating_sub(began_ns);
            format!(
                "{} under a new leader, which gives each lease its whole time again. At most {} ms after it took over {}.",
                did(&first),
                passed_ns.div_ceil(1_000_000),
                did(&second)
            )
        }
        Wrong::Back => format!("{}. Later {}.", did(&first), did(&second)),
        Wrong::Invented => format!(
            "{} and the value {}, but {} read {}.",
            did(&first),
            first.value[0],
            who(&second),
            second.value
        ),
    };
    let operations = before.into_iter().chain([first, second]).collect();
    let anomaly = found.wrong.kind();
    violation(Some(key.clone()), anomaly, explanation, operations)
}

impl Checker for Held {
    fn name(&self) -> &'static str {
        "lease"
    }

    fn check(&self, history: &History) -> Verdict {
        let stories = stories(history);
        let leases = stories.values().filter(|story| !story.given.is_empty());
        let leases = leases.count();
        let confirmed = stories.values().map(|story| story.confirmed(history));
        let confirmed: usize = confirmed.sum();
        let found = stories.iter();
        let leaders = Leaders::of(history);
        let found = found.filter_map(|(key, story)| Some((key, story.wrong(history, &leaders)?)));
        let mut found: Vec<(&SmolStr, Contradiction)> = found.collect();
        found.sort_by_key(|(_, found)| found.second);
        let (valid, summary) = match (found.first(), confirmed) {
            (Some((_, first)), _) => {
                let (wrong, first) = (found.len(), first.wrong.kind());
                let text = format!("Invalid: {wrong} of {leases} leases are wrong ({first}).");
                (Valid::No, text)
            }
            (None, 0) => (
                Valid::Unknown,
                "Unknown: nobody read a key while its lease had to last.".into(),
            ),
            _ => (
                Valid::Yes,
                format!("Valid: none of {leases} leases ended early or came back."),
            ),
        };
        let explained = found.iter().take(EXPLAINED);
        let explained = explained.map(|(key, found)| explain(history, key, found));
        Verdict {
            checker: self.name().into(),
            valid,
            summary,
            violations: explained.collect(),
            details: json!({ "leases": leases, "confirmed": confirmed }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checker::{Event, Kind, Process};

    use super::*;

    /// An operation on one key: verb, argument, reply, and the milliseconds at which it begins and ends. The reply
    /// is the error of an operation that failed, and `None` if the outcome is unknown.
    type Step = (
        &'static str,
        Value,
        Option<Result<Value, &'static str>>,
        [u64; 2],
    );

    fn judge(steps: &[Step]) -> Verdict {
        Held.check(&History::new(events(steps)).expect("the events fit together"))
    }

    fn events(steps: &[Step]) -> Vec<Event> {
        let mut events = Vec::new();
        for (client, (verb, argument, reply, [began, ended])) in (0..).zip(steps) {
            let event = |ms: u64, kind, value: &Value| Event {
                time: Duration::from_millis(ms),
                key: Some("k0-0".into()),
                node: Some("n1".into()),
                ..Event::new(0, Process::Client(client), kind, verb, value.clone())
            };
            events.push(event(*began, Kind::Invoke, argument));
            events.push(match reply {
                Some(Ok(reply)) => event(*ended, Kind::Ok, reply),
                Some(Err(error)) => Event {
                    error: Some((*error).into()),
                    ..event(*ended, Kind::Fail, argument)
                },
                None => event(*ended, Kind::Info, argument),
            });
        }
        events.sort_by_key(|event| event.time);
        for (index, event) in (0..).zip(&mut events) {
            event.index = index;
        }
        events
    }

    /// A lease of a second, granted at 10 ms, and a put of its key.
    fn begin() -> Vec<Step> {
        vec![
            ("grant", json!(1000), Some(Ok(json!(["7", 1000]))), [10, 12]),
            ("put", json!([5, "7"]), Some(Ok(json!([5, "7"]))), [14, 16]),
            ("read", Value::Null, Some(Ok(json!(5))), [18, 20]),
        ]
    }

    fn after_begin(steps: Vec<Step>) -> Verdict {
        judge(&[begin(), steps].concat())
    }

    fn read(found: Option<i64>, at: [u64; 2]) -> Step {
        ("read", Value::Null, Some(Ok(json!(found))), at)
    }

    fn keep_alive(reply: Option<Result<Value, &'static str>>, at: [u64; 2]) -> Step {
        ("keep-alive", json!("7"), reply, at)
    }

    #[test]
    fn a_key_must_be_there_for_most_of_its_time_to_live() {
        let verdict = after_begin(vec![read(None, [700, 809])]);
        assert_eq!(verdict.valid, Valid::No);
        assert_eq!(
            verdict.violations[0].explanation,
            "Client 0 at n1 was granted the lease of k0-0 for 1000 ms. At most 799 ms later client 3 at n1 did not find k0-0."
        );
        let words = verdict.violations[0].operations.iter();
        let words: Vec<_> = words.filter_map(|one| one.words.as_deref()).collect();
        assert_eq!(words, ["grant → lease 7 for 1000 ms", "read → no value"]);
        let late = after_begin(vec![read(None, [700, 810])]);
        assert_eq!(late.valid, Valid::Yes, "{}", late.summary);
    }

    #[test]
    fn a_renewal_gives_the_whole_time_again_unless_its_outcome_is_unknown() {
        let renewed = || Some(Ok(json!(["7", 1000])));
        let wrong = after_begin(vec![
            keep_alive(renewed(), [600, 610]),
            read(None, [1300, 1310]),
        ]);
        assert_eq!(wrong.valid, Valid::No);
        let unknown = after_begin(vec![keep_alive(None, [600, 610]), read(None, [1300, 1310])]);
        assert_eq!(unknown.valid, Valid::Yes, "{}", unknown.summary);
    }

    #[test]
    fn a_renewal_that_finds_no_lease_counts_as_its_end_and_other_errors_do_not() {
        let gone = after_begin(vec![keep_alive(Some(Err(NO_LEASE)), [100, 110])]);
        assert_eq!(gone.valid, Valid::No);
        let refused = after_begin(vec![keep_alive(Some(Err("no-leader")), [100, 110])]);
        assert_eq!(refused.valid, Valid::Yes, "{}", refused.summary);
    }

    #[test]
    fn a_revocation_ends_a_lease_also_if_its_reply_is_lost() {
        for reply in [Some(Ok(json!("7"))), None] {
            let revoke = ("revoke", json!("7"), reply, [100, 110]);
            let verdict = after_begin(vec![revoke, read(None, [200, 210])]);
            assert_eq!(verdict.valid, Valid::Yes, "{}", verdict.summary);
        }
        let refused = ("revoke", json!("7"), Some(Err("no-leader")), [100, 110]);
        let verdict = after_begin(vec![refused, read(None, [200, 210])]);
        assert_eq!(verdict.valid, Valid::No);
    }

    #[test]
    fn a_key_that_was_gone_never_comes_back() {
        let verdict = after_begin(vec![read(None, [1300, 1310]), read(Some(5), [1320, 1330])]);
        assert_eq!(verdict.violations[0].anomaly, "lease that came back");
        // The second read may have come first.
        let overlap = after_begin(vec![read(None, [1300, 1310]), read(Some(5), [1305, 1330])]);
        assert_eq!(overlap.valid, Valid::Yes, "{}", overlap.summary);
    }

    /// Grants a lease of a second, and shows the key again after another operation in `term`. At 1250 ms it is missing.
    fn under_a_new_leader(term: &str) -> Verdict {
        let mut events = events(
            &[
                begin(),
                vec![
                    keep_alive(Some(Err("no-leader")), [700, 710]),
                    (
                        "grant",
                        json!(1000),
                        Some(Ok(json!(["8", 1000]))),
                        [720, 730],
                    ),
                    (
                        "grant",
                        json!(1000),
                        Some(Ok(json!(["9", 1000]))),
                        [900, 910],
                    ),
                    read(Some(5), [920, 930]),
                    read(None, [1240, 1250]),
                ],
            ]
            .concat(),
        );
        for event in &mut events {
            let at = event.time.as_millis();
            if event.kind == Kind::Ok && event.f == "grant" {
                event.entry = Some(if at == 910 { term } else { "5@1" }.into());
            }
            // The other leases have keys of their own.
            if event.f == "grant" && at > 700 {
                event.key = Some("k1-0".into());
            }
        }
        Held.check(&History::new(events).expect("the events fit together"))
    }

    #[test]
    fn a_new_leader_gives_the_whole_time_again() {
        let same = under_a_new_leader("6@1");
        assert_eq!(same.valid, Valid::Yes, "{}", same.summary);
        let new = under_a_new_leader("6@2");
        assert_eq!(new.valid, Valid::No);
        assert_eq!(
            new.violations[0].explanation,
            "Client 6 at n1 found k0-0 under a new leader, which gives each lease its whole time again. At most 530 ms after it took over client 7 at n1 did not find k0-0."
        );
    }

    #[test]
    fn a_key_may_be_missing_until_its_put_is_acknowledged() {
        let grant = begin().swap_remove(0);
        let put = |reply| ("put", json!([5, "7"]), reply, [14, 30]);
        let found = || read(Some(5), [40, 50]);
        let early = judge(&[
            grant.clone(),
            put(Some(Ok(json!([5, "7"])))),
            read(None, [20, 25]),
            found(),
        ]);
        assert_eq!(early.valid, Valid::Yes, "{}", early.summary);
        let unknown = judge(&[grant, put(None), read(None, [60, 70]), found()]);
        assert_eq!(unknown.valid, Valid::Yes, "{}", unknown.summary);
    }

    #[test]
    fn a_key_has_the_value_that_was_put() {
        let verdict = after_begin(vec![read(Some(6), [30, 40])]);
        assert_eq!(verdict.violations[0].anomaly, "value that nobody put");
    }
}
