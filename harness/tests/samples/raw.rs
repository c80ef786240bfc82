//! Reads the files of a run as plain JSON. The oracles use no type of the harness, so that they share no mistake with it.

use std::collections::HashMap;
use std::fs;
use std::ops::Range;
use std::path::Path;

use serde_json::Value;

pub(super) const MILLISECOND_NS: u64 = 1_000_000;
pub(super) const SECOND_NS: u64 = 1_000_000_000;

/// The records of one run.
pub(super) struct Raw {
    pub(super) plan: Value,
    /// `null` if the run has no such file.
    pub(super) ending: Value,
    pub(super) history: Vec<Value>,
    pub(super) observations: Vec<Value>,
    /// The last line of each injected fault.
    pub(super) injuries: Vec<Value>,
    /// The clients' operations, in the order of their starts.
    pub(super) operations: Vec<Operation>,
}

/// A request of a client.
pub(super) struct Operation {
    /// Positions of its events in the history.
    pub(super) events: Vec<usize>,
    pub(super) invocation: Value,
    /// `null` if the history ends before it.
    pub(super) completion: Value,
    pub(super) start_ns: u64,
    pub(super) end_ns: u64,
}

/// An injected fault, or a step of a sequence or a scenario.
pub(super) struct Fault<'a> {
    pub(super) name: &'a str,
    pub(super) description: &'a str,
    pub(super) time_ns: Range<u64>,
    pub(super) has_effect: bool,
}

impl Raw {
    pub(super) fn read(run: &Path) -> Raw {
        let history = lines(&run.join("history.jsonl"));
        let injuries = lines(&run.join("injuries.jsonl"));

        Raw {
            plan: json(&run.join("plan.json")),
            ending: json(&run.join("ending.json")),
            observations: lines(&run.join("observations.jsonl")),
            injuries: last_lines(&injuries, &["id"]).cloned().collect(),
            operations: operations(&history),
            history,
        }
    }

    pub(super) fn observed(&self, kind: &str) -> impl DoubleEndedIterator<Item = &Value> {
        let all = self.observations.iter();
        all.filter(move |observation| observation["kind"] == kind)
    }

    /// Returns the statuses with which a node has answered, each with its time.
    pub(super) fn statuses(&self, node: &str) -> Vec<(u64, &Value)> {
        let mut statuses = Vec::new();
        for probe in self.observed("status") {
            if probe["node"] == node && !probe["status"].is_null() {
                statuses.push((number(&probe["time_ns"]), &probe["status"]));
            }
        }
        statuses
    }

    /// Returns the last line of each recorded step.
    pub(super) fn steps(&self) -> Vec<&Value> {
        Vec::from_iter(last_lines(self.observed("step"), &["fault", "number"]))
    }

    /// Returns the faults. A fault with recorded steps is replaced by those of its steps that do harm.
    pub(super) fn faults(&self) -> Vec<Fault<'_>> {
        let steps = self.steps();

        let mut faults = Vec::new();
        for injury in &self.injuries {
            if steps.iter().all(|step| step["fault"] != injury["id"]) {
                let began_ns = injury["injected_ns"][0].as_u64();
                let healed_ns = injury["healed_ns"][1].as_u64();
                faults.push(Fault {
                    name: text(&injury["fault"]),
                    description: text(&injury["description"]),
                    time_ns: began_ns.unwrap_or(number(&injury["planned_ns"][0]))
                        ..healed_ns.unwrap_or(u64::MAX),
                    has_effect: !injury["effect"].is_null(),
                });
            }
        }
        for step in steps.iter().filter(|step| !step["acts_as"].is_null()) {
            faults.push(Fault {
                name: text(&step["acts_as"]),
                description: text(&step["description"]),
                time_ns: number(&step["time_ns"])..step["until_ns"].as_u64().unwrap_or(u64::MAX),
                has_effect: !step["effect"].is_null(),
            });
        }
        faults
    }

    /// Returns the time at which the load and all faults had ended.
    pub(super) fn healed_ns(&self) -> u64 {
        number(&self.ending["main_phase_ended_ns"])
    }
}

impl Operation {
    /// Returns the node that answered, or else the node that was asked.
    pub(super) fn node(&self) -> &str {
        let answered = self.completion["node"].as_str();
        answered.unwrap_or(text(&self.invocation["node"]))
    }

    pub(super) fn is_ok(&self) -> bool {
        self.completion["type"] == "ok"
    }

    /// A compare-and-set that has found another value is served too, and so is a refused lock or lease.
    pub(super) fn is_served(&self) -> bool {
        let error = &self.completion["error"];
        self.is_ok() || error == "mismatch" || error == "no such lease"
    }

    pub(super) fn is_final(&self) -> bool {
        self.invocation["final"] == true
    }
}

/// Returns 0 for a field that is absent.
pub(super) fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}

/// Returns the empty text for a field that is absent.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns no items for a field that is absent.
pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns how far a status says that its node has got, or 0.
pub(super) fn position(status: &Value) -> u64 {
    match number(&status["applied"]) {
        0 => number(&status["last"]),
        applied => applied,
    }
}

fn json(path: &Path) -> Value {
    fs::read(path).map_or(Value::Null, |bytes| {
        serde_json::from_slice(&bytes).expect("JSON")
    })
}

fn lines(path: &Path) -> Vec<Value> {
    let content = fs::read_to_string(path).unwrap_or_default();
    let lines = content.lines();
    Vec::from_iter(lines.map(|line| line.parse().expect("JSON")))
}

/// Drops each line that a later line with the same values of these fields replaces.
fn last_lines<'a>(
    lines: impl IntoIterator<Item = &'a Value>,
    fields: &[&str],
) -> impl Iterator<Item = &'a Value> {
    let mut kept: Vec<&Value> = Vec::new();
    for line in lines {
        kept.retain(|earlier| fields.iter().any(|field| earlier[field] != line[field]));
        kept.push(line);
    }
    kept.into_iter()
}

fn operations(history: &[Value]) -> Vec<Operation> {
    let mut operations: Vec<Operation> = Vec::new();
    let mut open = HashMap::new();

    for (position, event) in history.iter().enumerate() {
        let Some(process) = event["process"].as_u64() else {
            continue;
        };
        let time_ns = number(&event["time"]);

        if event["type"] == "invoke" {
            open.insert(process, operations.len());
            operations.push(Operation {
                events: vec![position],
                invocation: event.clone(),
                completion: Value::Null,
                start_ns: time_ns,
                end_ns: time_ns,
            });
        } else {
            let operation = &mut operations[open[&process]];
            operation.events.push(position);
            operation.completion = event.clone();
            operation.end_ns = time_ns;
        }
    }
    operations
}
