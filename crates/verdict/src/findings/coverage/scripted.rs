//! Made-up coverage for the tests of this crate and of the pages.

use std::sync::Arc;

use super::*;
use crate::findings::{Night, scripted};
use records::series::record::Record;

/// Returns a run in which a build starts and reaches some functions. Those whose names end in `?` may be inlined.
pub fn run(build: &str, functions: &str, reached: &str, second: u32) -> Record {
    run_of(program(build, functions), reached, second)
}

pub fn program(build: &str, functions: &str) -> Program {
    let functions = functions.split_whitespace().map(|name| Function {
        name: name.into(),
        part: name.split('.').next().unwrap().into(),
        bytes: 100,
        is_certain: !name.ends_with('?'),
        ..Function::default()
    });
    Program {
        name: "db".into(),
        build: build.into(),
        functions: functions.collect(),
        folded: 7,
        ..Program::default()
    }
}

pub fn run_of(program: Program, reached: &str, second: u32) -> Record {
    let build = program.build.clone();
    let reached: FirstRuns = reached
        .split_whitespace()
        .map(|name| (name.into(), second))
        .collect();
    let record = Record {
        coverage: Some(Reached {
            until_s: second,
            programs: vec![Packed::new(Arc::new(program))],
            functions: [(build, reached)].into(),
            ..Reached::default()
        }),
        ..scripted::valid()
    };
    serde_json::from_value(serde_json::json!(record)).unwrap()
}

/// Returns the next night, by way of the journal's format.
pub fn after(last: &Night, records: impl IntoIterator<Item = Record>) -> Night {
    let memory = serde_json::from_value(serde_json::json!(last.memory())).unwrap();
    Night::after(memory, &[]).with(records)
}

pub fn with_gap(mut record: Record, name: &str) -> Record {
    let news = record.coverage.get_or_insert_default();
    news.not_measured.insert(NotMeasured {
        name: name.into(),
        reason: "ptrace is forbidden".into(),
    });
    record
}
