//! Finds objects that seem to hold something before the first event, because a client read it before
//! anybody can have written it.

use std::collections::HashMap;

use checker::history::jsonl::Recorded;
use checker::history::{Datum, Operation};
use checker::isolation::initial::FirstValue;
use checker::linearizable::Meter;
use checker::linearizable::objects::Objects;
use checker::models::ModelKind;
use checker::{History, Kind, Outcome, Valid};

/// A value that was read although nobody had written it.
#[derive(Debug, PartialEq, Eq)]
pub struct First {
    /// Event in which it was read.
    pub event: usize,
    /// The value, as `--initial` takes it.
    pub value: String,
}

/// Most reads for which the writers of their value are searched.
const ASKED: usize = 100;

/// State of one key at some point of the history.
#[derive(Default)]
struct Seen {
    /// True once an operation has begun that can change the object.
    is_touched: bool,
    /// Event at which the first change was certain.
    changed: Option<usize>,
}

/// Returns the first value that an object seems to hold from the start. O(events).
///
/// A register can have held the value until the first write had ended. Of other objects, only a read
/// before the first change shows what they held at first.
pub fn first(history: &History, kind: ModelKind) -> Option<First> {
    let reads: &[&str] = match kind {
        ModelKind::Register => &["read", "cas"],
        ModelKind::Kv => &["get"],
        ModelKind::Counter | ModelKind::Set | ModelKind::Log => &["read"],
        _ => return None,
    };
    let columns = history.columns();
    let mut keys: HashMap<u32, Seen> = HashMap::new();
    let mut ended: Vec<(usize, &Operation)> = Vec::new();
    let all = history.operations().iter();
    ended.extend(all.filter_map(|one| Some((one.complete()?, one))));
    ended.sort_unstable_by_key(|(event, _)| *event);
    let mut begins = history.operations().iter().peekable();
    let mut asked = 0;
    for (event, operation) in ended {
        let key = |one: &Operation| columns.key_number(one.invoke());
        let changes = |one: &Operation| {
            one.outcome != Outcome::Fail && !["read", "get"].contains(&history.verb(one).as_str())
        };
        while let Some(next) = begins.next_if(|next| next.invoke() < event) {
            // A compare-and-set changes nothing before it has found what it expects.
            let is_first = std::ptr::eq(next, operation) && history.verb(next) == "cas";
            keys.entry(key(next)).or_default().is_touched |= changes(next) && !is_first;
        }
        if operation.outcome != Outcome::Ok || columns.kind(event) != Kind::Ok {
            continue;
        }
        let seen = keys.entry(key(operation)).or_default();
        if reads.contains(&history.verb(operation).as_str()) {
            let can_be = match kind {
                ModelKind::Register => seen.changed.is_none_or(|since| since > operation.invoke()),
                _ => !seen.is_touched,
            };
            let reply = match history.verb(operation).as_str() {
                "cas" => history.argument(operation).pair().map(|[old, _]| old),
                _ => history.answer(operation),
            };
            let reply = reply.filter(|reply| can_be && !is_empty(*reply, kind));
            if let Some(reply) = reply {
                asked += 1;
                if !is_written(history, operation, reply, event) {
                    let value = reply.to_string();
                    return Some(First { event, value });
                }
            }
            if asked > ASKED {
                return None;
            }
        }
        if changes(operation) {
            seen.changed.get_or_insert(event);
        }
    }
    None
}

/// Asks what the objects held at first, if the history is right only for objects that were not empty,
/// and its first reads suggest that.
pub fn question(
    recorded: &mut Recorded,
    objects: &Objects,
    stop: &(dyn Fn() -> bool + Sync),
) -> Option<String> {
    let first = first(&recorded.history, objects.kind)?;
    recorded.history.begin_with(&first.value).ok()?;
    let answer = objects.answer_within(&recorded.history, &Meter::new(stop));
    // This cannot fail.
    let _ = recorded.history.begin_with("null");
    if answer != Ok(Valid::Yes) {
        return None;
    }
    let line = recorded.line(first.event).unwrap_or(1);
    Some(ask(&format!("line {line}"), &first.value))
}

/// Asks what the registers of transactions held at first. `line` is that of the read, if it is known.
pub fn question_on_transactions(first: &FirstValue, line: Option<usize>) -> String {
    let place = line.map_or_else(
        || format!("event {}", first.event),
        |line| format!("line {line}"),
    );
    match first.is_common {
        true => ask(&place, &first.value),
        false => format!(
            "Unknown: {place} read {} before anybody wrote it, and other keys began with other values. If they were there from the start, begin the history with a transaction that writes them. If not, it is invalid: add --initial null.",
            first.value
        ),
    }
}

fn ask(place: &str, value: &str) -> String {
    let quoted = shell_words::quote(value);
    format!(
        "Unknown: {place} read {value} before anybody wrote it. If that was there from the start, the history is valid: add --initial {quoted}. If not, it is invalid: add --initial null."
    )
}

/// Returns true for what an object holds if nobody has put anything in.
fn is_empty(reply: Datum<'_>, kind: ModelKind) -> bool {
    let is_nothing = reply.as_i64() == Some(0)
        || reply.as_str().is_some_and(|text| text.is_empty())
        || reply.list().is_some_and(|mut all| all.next().is_none());
    reply.is_null() || kind != ModelKind::Register && is_nothing
}

/// Returns true if an operation that began before `end` can have written the value to the key of
/// `reader`. One that failed says nothing about the first value. But if a write is refused while a
/// read returns its value, the read saw that write; a compare-and-set fails in any correct run.
fn is_written(history: &History, reader: &Operation, value: Datum<'_>, end: usize) -> bool {
    let begun = history.operations().iter();
    let is_seen =
        |one: &Operation| history.verb(one) != "cas" && one.complete() > Some(reader.invoke());
    let begun = (begun.take_while(|one| one.invoke() < end))
        .filter(|one| one.outcome != Outcome::Fail || is_seen(one));
    let mut writers = begun.filter(|one| {
        let [own, other] = [reader, one].map(|one| history.key(one));
        own.is_none() || other.is_none() || own == other
    });
    writers.any(|one| {
        let argument = history.argument(one);
        let written = match history.verb(one).as_str() {
            "cas" => argument.pair().map(|[_, new]| new),
            _ => Some(argument),
        };
        !std::ptr::eq(one, reader) && written.is_some_and(|written| written.is(value.cell()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(kind: ModelKind, lines: &str) -> Option<String> {
        let recorded = checker::history::read("text", lines.as_bytes(), None).unwrap();
        first(&recorded.history, kind).map(|first| first.value)
    }

    #[test]
    fn only_what_nobody_can_have_written_was_there_at_first() {
        let read = |reply: &str| {
            format!(
                "{{:process 1 :type :invoke :f :read}}{{:process 1 :type :ok :f :read :value {reply}}}"
            )
        };
        let write = "{:process 0 :type :invoke :f :write :value 3}";
        let wrote = "{:process 0 :type :ok :f :write :value 3}";
        let register = |text: String| of(ModelKind::Register, &text);
        assert_eq!(register(read("5")).as_deref(), Some("5"));
        assert_eq!(register(read("nil")), None);
        // The write can come after the read.
        assert_eq!(
            register([write, &read("5"), wrote].concat()).as_deref(),
            Some("5")
        );
        assert_eq!(register([write, &read("3"), wrote].concat()), None);
        assert_eq!(register([write, wrote, &read("5")].concat()), None);
        let cas = "{:process 0 :type :invoke :f :cas :value [0 3]}{:process 0 :type :ok :f :cas :value [0 3]}";
        assert_eq!(register(cas.into()).as_deref(), Some("0"));
        let failed = |f: &str, value: &str| {
            format!(
                "{{:process 0 :type :invoke :f :{f} :value {value}}}{{:process 0 :type :fail :f :{f} :value {value}}}"
            )
        };
        assert_eq!(
            register(failed("cas", "[1 4]") + &read("4")).as_deref(),
            Some("4")
        );
        assert_eq!(
            of(ModelKind::Counter, &(failed("add", "2") + &read("9"))).as_deref(),
            Some("9")
        );
        assert_eq!(
            register(failed("write", "4") + &read("4")).as_deref(),
            Some("4")
        );
        let during = read("4").replace("}{", &format!("}}{}{{", failed("write", "4")));
        assert_eq!(register(during), None);
        let add = "{:process 0 :type :invoke :f :add :value 3}";
        let counter = |text: String| of(ModelKind::Counter, &text);
        assert_eq!(counter(read("5")).as_deref(), Some("5"));
        assert_eq!(counter(read("0")), None);
        assert_eq!(counter([add, &read("5")].concat()), None);
    }
}
