//! Operations as numbers and short descriptions for the interactive plots.

use checker::availability::main_end_ns;
use checker::{History, Operation, Outcome, Process, explain};
use serde_json::Value;

use verdict::metrics::names::Names;
use verdict::metrics::operations::Answer;

/// Maximum length of an operation's description in characters.
const LONGEST: usize = 120;

/// One operation. Times are nanoseconds since the run began. Names are stored as positions in the
/// lists of [`Operations`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Op {
    /// Time of the invocation.
    pub start_ns: u64,
    /// Time of the completion. If there was none, the end of the main phase, or of the history for
    /// a final read.
    pub end_ns: u64,
    /// Outcome.
    pub answer: Answer,
    /// Verb, such as `read`.
    pub verb: u32,
    /// Node that received the operation.
    pub node: u32,
    /// Key of the operation.
    pub key: u32,
    /// Number of the process, which is a logical client.
    pub process: u64,
    /// Error message, as its position in the list of errors counted from 1. 0 if there was no
    /// error.
    pub error: u32,
    /// True for a final read. Final reads run after all faults are healed.
    pub is_final: bool,
    /// Index of the invocation in the history.
    pub invoke: u64,
}

impl Op {
    /// Returns the time from invocation to completion, in nanoseconds.
    pub fn latency_ns(&self) -> u64 {
        self.end_ns - self.start_ns
    }
}

/// All operations of clients, including final reads, in the order of their invocations. Each [`Op`] is
/// made when it is needed, because a long run has millions.
#[derive(Debug)]
pub struct Operations<'a> {
    history: &'a History,
    /// Names of the verbs.
    pub verbs: Names<'a>,
    /// Names of the nodes that received operations.
    pub nodes: Names<'a>,
    /// Names of the keys.
    pub keys: Names<'a>,
    /// Error messages.
    pub errors: Names<'a>,
    /// End of the main phase, in nanoseconds since the run began. An operation without a reply counts as
    /// open until then. The final reads come later and do not extend it.
    main_end_ns: u64,
    /// Time of the last event.
    end_ns: u64,
}

impl<'a> Operations<'a> {
    /// Collects the names in a history. O(operations).
    pub fn new(history: &'a History) -> Operations<'a> {
        let columns = history.columns();
        let [mut verbs, mut nodes, mut keys, mut errors] = [(); 4].map(|()| Names::default());
        for operation in history.operations() {
            let invoke = operation.invoke();
            verbs.add(columns.verb_number(invoke), || Some(columns.verb(invoke)));
            let served = columns.node_event(operation);
            nodes.add(columns.node_number(served), || columns.node(served));
            keys.add(columns.key_number(invoke), || columns.key(invoke));
            if let Some(event) = operation.complete()
                && let Some(error) = columns.error_number(event)
            {
                errors.add(error, || columns.error(event));
            }
        }
        let end = columns.len().checked_sub(1);
        Operations {
            history,
            verbs,
            nodes,
            keys,
            errors,
            main_end_ns: main_end_ns(columns),
            end_ns: end.map_or(0, |event| columns.time_ns(event)),
        }
    }

    /// Returns the number of operations.
    pub fn len(&self) -> usize {
        self.history.operations().len()
    }

    /// Returns the operation at a position in the history's list.
    pub fn get(&self, number: usize) -> Op {
        let columns = self.history.columns();
        let operation = &self.history.operations()[number];
        let (invoke, complete) = (operation.invoke(), operation.complete());
        let is_final = columns.is_final(invoke);
        let open_to = if is_final {
            self.end_ns
        } else {
            self.main_end_ns
        };
        let start_ns = columns.time_ns(invoke);
        // All names were added.
        let position = |names: &Names<'_>, text: u32| names.position(text).unwrap_or(0);
        Op {
            start_ns,
            end_ns: complete.map_or(open_to.max(start_ns), |event| columns.time_ns(event)),
            answer: Answer::of(self.history, operation),
            verb: position(&self.verbs, columns.verb_number(invoke)),
            node: position(
                &self.nodes,
                columns.node_number(columns.node_event(operation)),
            ),
            key: position(&self.keys, columns.key_number(invoke)),
            process: match columns.process(invoke) {
                Process::Client(process) => process,
                Process::Nemesis => 0,
            },
            error: complete
                .and_then(|event| columns.error_number(event))
                .map_or(0, |error| 1 + position(&self.errors, error)),
            is_final,
            invoke: invoke as u64,
        }
    }
}

/// Returns argument and result of an operation on one line, without the verb: `→ 3`, `5` or
/// `3 to 5, found 4`.
pub fn words(history: &History, operation: &Operation) -> String {
    let invocation = history.invocation(operation);
    let answer = history.completion(operation);
    let asked = &invocation.value;
    let ok = operation.outcome == Outcome::Ok;
    let transaction = explain::transaction(history, operation);
    let mut words = match (asked, invocation.f.as_str()) {
        _ if transaction.is_some() => transaction.unwrap_or_default(),
        (Value::Array(pair), "cas") if pair.len() == 2 => {
            format!("{} to {}", value(&pair[0]), value(&pair[1]))
        }
        (Value::Null, _) => match &answer {
            Some(event) if ok => format!("→ {}", value(&event.value)),
            _ => String::new(),
        },
        (asked, _) => match &answer {
            Some(event) if ok && event.value != *asked && event.value != Value::Null => {
                format!("{} → {}", value(asked), value(&event.value))
            }
            _ => value(asked),
        },
    };
    if let Some(found) = answer.as_ref().and_then(|event| event.current.as_ref()) {
        words.push_str(&format!(", found {}", value(found)));
    }
    if let Some(entry) = answer.as_ref().and_then(|event| event.entry.as_ref()) {
        words.push_str(&format!(" [{entry}]"));
    }
    let mut words: String = (words.chars())
        .map(|letter| if letter.is_control() { ' ' } else { letter })
        .take(LONGEST + 1)
        .collect();
    if words.chars().count() > LONGEST {
        words.pop();
        words.push('…');
    }
    words
}

fn value(value: &Value) -> String {
    match value {
        Value::Null => "no value".into(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::fixture;

    #[test]
    fn operations_are_those_of_the_history_in_words() {
        let run = fixture::invalid();
        let operations = Operations::new(&run.history);
        assert_eq!(operations.len(), run.history.operations().len());
        assert_eq!(operations.verbs.all.len(), 3);
        assert!(operations.keys.all.contains(&"k3"));
        let read = (run.history.operations().iter())
            .find(|o| run.history.invocation(o).f == "read" && o.outcome == Outcome::Ok);
        let read = words(&run.history, read.expect("a read"));
        assert!(read.starts_with("→ "), "{read}");
        let write = (run.history.operations().iter())
            .find(|o| run.history.invocation(o).f == "write" && o.outcome == Outcome::Ok);
        let write = words(&run.history, write.expect("a write"));
        assert!(write.ends_with("@1000]"), "{write}");
    }
}
