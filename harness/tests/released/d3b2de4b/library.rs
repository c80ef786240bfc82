// A program written against the libraries as commit d3b2de4b documented them. It must go on compiling and passing.
use checker::history::jsonl;
use checker::linearizable::Linearizable;
use checker::{AnomalyKind, Checker, Valid};
use workloads::allowances::{Allowances, Reads, When};

fn main() {
    let lines = r#"{"process":0,"type":"invoke","f":"write","key":"x","value":1}
{"process":0,"type":"ok","f":"write","key":"x","value":1}
{"process":1,"type":"invoke","f":"read","key":"x","value":null}
{"process":1,"type":"ok","f":"read","key":"x","value":null}
"#;
    let history = jsonl::read("history.jsonl", lines.as_bytes()).expect("it is well formed").history;
    let verdict = Linearizable::default().check(&history);
    assert_eq!(verdict.violations[0].anomaly, "stale read");
    assert_eq!(verdict.violations[0].kind(), Some(AnomalyKind::StaleRead));

    let checkers = workloads::find("register").expect("it is built in").checkers();
    assert!(checkers.iter().any(|checker| checker.check(&history).valid == Valid::No));
    assert!(workloads::VERBS.contains(&"read"));

    let allowances = Allowances {
        reads: Reads::ReadAfterWrite,
        partial_writes: true,
        failovers: vec![10..20],
        ..Allowances::default()
    };
    assert!(allowances.allows(When::AtFailover, 15..=30));
}
