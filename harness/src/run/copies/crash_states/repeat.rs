//! Chooses the step that the script of a failed state repeats.

use checker::{Event, Kind, Valid};
use workloads::{Op, ReadWriteTxn, ledger};

use cluster::disks::start_script::{Repeat, Step};
use records::node::NodeId;
use records::run::calls;
use records::run::copies::{CopyResult, Outcome};
use records::run::crash_states::StartedState;
use verdict::checks::copies::Judgement;

/// Most keys that a script reads.
const MOST_READS: usize = 20;

pub(super) fn of(StartedState { state, result }: &StartedState, judgement: &Judgement) -> Repeat {
    let (step, node) = failed_command(result)
        .or_else(|| failed_check(result))
        .or_else(|| wrong_reads(result, judgement))
        .unwrap_or((Step::Start, None));

    let of_cause = result.cause.as_ref().map(|cause| cause.node.as_str());
    let mut names = [of_cause, node, state.node()].into_iter().flatten();
    Repeat {
        node: names.find_map(NodeId::parse).unwrap_or(NodeId(1)),
        step,
        failure: judgement
            .words()
            .or(judgement.doubt.clone())
            .unwrap_or_default(),
        late_nodes: super::late_nodes(state),
    }
}

/// A step, and the name of the node at which the copy took it.
type Found<'a> = Option<(Step, Option<&'a str>)>;

/// The calls of a copy end with the call that fails, hangs or breaks an assertion.
fn failed_command(result: &CopyResult) -> Found<'_> {
    let run = result.run.as_ref()?;
    let last = run.events.iter().rfind(|event| calls::is_call(&event.f))?;

    let has_failed =
        matches!(last.kind, Kind::Fail | Kind::Info) || !run.broken_assertions.is_empty();
    has_failed.then(|| (Step::Command(last.f.to_string()), last.node.as_deref()))
}

fn failed_check(result: &CopyResult) -> Found<'_> {
    let (name, check) = result
        .checks
        .iter()
        .find(|(_, check)| check.valid == Valid::No)?;
    Some((Step::Check(name.clone()), check.node.as_deref()))
}

/// Takes the reads of the keys that the failure names. If it names none, any read may have met the damage.
fn wrong_reads<'a>(result: &'a CopyResult, judgement: &Judgement) -> Found<'a> {
    let mut wanted = judgement.keys();
    if let Outcome::Unreadable { key, .. } = &result.outcome {
        wanted.push(key);
    }

    let mut reads: Vec<(&Event, Vec<&str>)> = Vec::new();
    for event in &result.run.as_ref()?.events {
        let keys = Vec::from_iter(ledger::reads(event, event).into_iter().map(|(key, _)| key));
        let is_new = !keys.is_empty() && reads.iter().all(|(_, earlier)| *earlier != keys);
        if event.kind == Kind::Invoke && event.is_final && is_new {
            reads.push((event, keys));
        }
    }

    let is_wanted = |(_, keys): &(&Event, Vec<&str>)| keys.iter().any(|key| wanted.contains(key));
    if reads.iter().any(is_wanted) {
        reads.retain(is_wanted);
    }
    let node = reads.first()?.0.node.as_deref();
    let operations = reads
        .iter()
        .take(MOST_READS)
        .map(|(event, keys)| operation(event, keys));
    Some((Step::Reads(operations.collect()), node))
}

fn operation(invocation: &Event, keys: &[&str]) -> Op {
    match keys {
        [key] if invocation.f == "read" => Op::Read { key: (*key).into() },
        _ => ReadWriteTxn(
            keys.iter()
                .map(|key| workloads::Step::Read((*key).into()))
                .collect(),
        ),
    }
}
