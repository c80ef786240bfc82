//! The records of a run in a form that can be changed, and written again quickly.

use std::fs;
use std::path::Path;
use std::rc::Rc;

use serde_json::{Value, json};

use crate::samples::raw::{Raw, number};

/// A line of `history.jsonl` or `observations.jsonl`.
#[derive(Clone)]
pub(super) struct Line {
    pub(super) time_ns: u64,
    /// All fields but the time and the index.
    pub(super) fields: Rc<Value>,
    /// The same as JSON. A run is written 80 times, and most lines never change.
    json: Rc<str>,
}

impl Line {
    pub(super) fn new(time_ns: u64, mut fields: Value) -> Line {
        let object = fields.as_object_mut().expect("an object");
        object.retain(|name, _| !["time", "time_ns", "index"].contains(&name.as_str()));

        Line {
            time_ns,
            json: fields.to_string().into(),
            fields: fields.into(),
        }
    }

    pub(super) fn edit(&mut self, change: impl FnOnce(&mut Value)) {
        let mut fields = Value::clone(&self.fields);
        change(&mut fields);
        *self = Line::new(self.time_ns, fields);
    }

    /// Returns the fields without the brace before them.
    fn rest(&self) -> &str {
        &self.json[1..]
    }
}

#[derive(Clone)]
pub(super) struct Rewritten {
    /// The lines of the original history come first, in their order.
    pub(super) history: Vec<Line>,
    pub(super) observations: Vec<Line>,
    injuries: Vec<Value>,
    pub(super) ending: Value,
    last_process: u64,
}

impl Rewritten {
    pub(super) fn of(raw: &Raw) -> Rewritten {
        let processes = raw.history.iter().map(|event| number(&event["process"]));

        Rewritten {
            history: lines(&raw.history, "time"),
            observations: lines(&raw.observations, "time_ns"),
            injuries: raw.injuries.clone(),
            ending: raw.ending.clone(),
            last_process: processes.max().unwrap_or_default(),
        }
    }

    /// Returns the number of a client that has done nothing yet.
    pub(super) fn new_process(&mut self) -> u64 {
        self.last_process += 1;
        self.last_process
    }

    /// Adds an operation, of a new client unless it names one. `completion` has the fields that differ from those of the invocation.
    pub(super) fn add(&mut self, times_ns: [u64; 2], mut event: Value, completion: &Value) {
        if event["process"].is_null() {
            event["process"] = json!(self.new_process());
        }
        event["type"] = json!("invoke");
        self.history.push(Line::new(times_ns[0], event.clone()));

        for (name, value) in completion.as_object().expect("an object") {
            event[name] = value.clone();
        }
        self.history.push(Line::new(times_ns[1], event));
    }

    /// Adds values to the database's journal of all writes, if the database keeps one.
    pub(super) fn keep_in_journal(&mut self, values: impl IntoIterator<Item = u64>) {
        if let Some(journal) = self.ending["journal"].as_array_mut() {
            journal.extend(values.into_iter().map(Value::from));
        }
    }

    /// Returns the time of the last event of the history.
    pub(super) fn end_ns(&self) -> u64 {
        let times_ns = self.history.iter().map(|line| line.time_ns);
        times_ns.max().expect("a history")
    }

    /// Lets all that came after a moment come later. The faults that were in force then last longer.
    pub(super) fn delay(&mut self, after_ns: u64, by_ns: u64) {
        for line in self.history.iter_mut().chain(&mut self.observations) {
            if line.time_ns > after_ns {
                line.time_ns += by_ns;
            }
            if line.fields.get("until_ns").is_some() {
                line.edit(|step| delay(&mut step["until_ns"], after_ns, by_ns));
            }
        }
        for injury in &mut self.injuries {
            for field in ["planned_ns", "injected_ns", "healed_ns"] {
                delay(&mut injury[field], after_ns, by_ns);
            }
        }

        delay(&mut self.ending["main_phase_ended_ns"], after_ns, by_ns);
        let clues = self.ending.get_mut("clue_lines");
        for clue in clues.and_then(Value::as_array_mut).into_iter().flatten() {
            delay(&mut clue["time_ns"], after_ns, by_ns);
        }
    }

    pub(super) fn write(&self, run: &Path) {
        let mut history = String::new();
        for (index, line) in in_order(&self.history).iter().enumerate() {
            let time_ns = line.time_ns;
            history += &format!("{{\"index\":{index},\"time\":{time_ns},{}\n", line.rest());
        }

        let mut observations = String::new();
        for line in in_order(&self.observations) {
            observations += &format!("{{\"time_ns\":{},{}\n", line.time_ns, line.rest());
        }

        let injuries = String::from_iter(self.injuries.iter().map(|injury| format!("{injury}\n")));

        // A file that is shorter than at the end of the run would count as damaged.
        let mut ending = self.ending.clone();
        for (name, content) in [
            (records::HISTORY, history),
            (records::OBSERVATIONS, observations),
            (records::INJECTIONS, injuries),
        ] {
            ending["files"][name] = json!(content.len());
            fs::write(run.join(name), content).expect("a file");
        }
        super::write_json(&run.join(records::ENDING), &ending);
    }
}

fn lines(records: &[Value], time_field: &str) -> Vec<Line> {
    let all = records.iter();
    Vec::from_iter(all.map(|record| Line::new(number(&record[time_field]), record.clone())))
}

fn in_order(lines: &[Line]) -> Vec<&Line> {
    let mut lines = Vec::from_iter(lines);
    lines.sort_by_key(|line| line.time_ns);
    lines
}

/// Delays a time, or each time of a list.
fn delay(times: &mut Value, after_ns: u64, by_ns: u64) {
    if let Some(list) = times.as_array_mut() {
        for time in list {
            delay(time, after_ns, by_ns);
        }
    } else if number(times) > after_ns {
        *times = json!(number(times) + by_ns);
    }
}
