//! Builds the [`Account`] of a detection: what else the files of its run show about that time. No verdict rests on it.
//!
//! ```text
//! detection ─► account ─► terminal, report.html, card, report.md
//! ```

mod core;
mod faults;
mod first_miss;
pub mod focus;
pub mod frames;
mod held;
mod leaders;
pub mod lines;
pub mod losses;
mod mention;
mod naming;
mod notes;
mod operations;
mod own_words;
mod requests;
mod run;
mod scene;
mod sequence;
pub mod stacks;
mod suspect;
mod transactions;
mod winner;
mod wrong_reply;

use std::collections::BTreeSet;

use crate::failures::Failure;
use crate::metrics::fault_windows::Window;
use console::secrets;
use records::result::account::{
    Account, Fault, Load, OfFailure, OtherSuspect, ProcessChange, Scene, Setup,
};
use records::result::failure::Detection;
use records::run::host_facts;
use records::run::observation;

pub use run::Run;

/// Most faults of an account.
const MOST_FAULTS: usize = 10;
/// Most frames of an account. The page of a run has more.
const MOST_FRAMES: usize = 24;
/// Most suspects of further occurrences in an account.
const MOST_OTHER_SUSPECTS: usize = 2;
/// Most kinds of operations in an account.
const MOST_VERBS: usize = 20;
/// Most starts and ends of nodes in an account.
const MOST_PROCESSES: usize = 10;

/// Returns the account of one detection.
pub fn of(run: &Run, detection: &Detection) -> Account {
    let certain_ns = detection.certain_ns.unwrap_or(u64::MAX);

    let (before, later): (Vec<_>, Vec<_>) = faults::windows(run)
        .into_iter()
        .partition(|window| window.from_ns <= certain_ns);
    let faults = nearest_faults(
        run,
        &before,
        detection.began_ns().unwrap_or(certain_ns),
        detection.blame.linked(),
    );

    let (lines, quoted_line) = lines::decisive_lines(run, detection);

    let operations = operations::around(run, detection);

    let mut account = Account {
        // `verdict.json` has the proof, and a journal needs none.
        detection: Detection {
            proof: None,
            rank: None,
            lines: None,
            shown: None,
            site: None,
            ..detection.clone()
        },
        lost_write: operations::lost_write(run, detection, &operations),
        operations,
        earlier_faults: before.len() - faults.len(),
        later_faults: later.len(),
        next_fault: later.first().map(|window| faults::describe(run, window)),
        sequence: sequence::before(run, detection).map(|(_, played)| played),
        frames: frames::of(run, detection).abridged(MOST_FRAMES),
        processes: processes(run, &faults, certain_ns),
        faults,
        losses: losses::before(run, detection),
        requests: requests::suspects(run, detection),
        leaders: leaders::around(run, detection),
        core: core::during(run, detection),
        scene: Scene {
            end_ns: scene::end_ns(run),
            ..Scene::default()
        },
        lines,
        quoted_line,
        other_suspects: other_suspects(run, detection),
        stacks: stacks::of_detection(run, detection),
        held: held::guarantees(run, detection),
        setup: setup(run),
    };

    for own in [&mut account.detection.wrong, &mut account.detection.missed]
        .into_iter()
        .flatten()
    {
        if let Some(short) = account
            .operations
            .iter()
            .find(|short| short.invoke == own.invoke)
        {
            own.words.clone_from(&short.words);
        }
    }
    account.scene = scene::of(run, &account, detection);

    // Markdown escapes some letters, after which nobody could find a secret.
    secrets::current().mask_in(&mut account);
    account
}

/// Returns the account of each failure of a run.
pub fn of_failures(run: &Run) -> Vec<OfFailure> {
    let account = |failure: &Failure| {
        Some(OfFailure {
            account: of(run, run.detections.get(failure.rank()?)?),
            symptom: failure.symptom.clone(),
        })
    };
    run.failures.iter().filter_map(account).collect()
}

/// Returns the suspects of the other lost writes, or of the same anomaly elsewhere. One headline counts them all.
fn other_suspects(run: &Run, detection: &Detection) -> Vec<OtherSuspect> {
    let is_same_failure = |other: &&Detection| {
        let are_losses = other.lost_write().is_some() && detection.lost_write().is_some();
        are_losses || other.kind == detection.kind && other.key.is_some()
    };

    let mut suspects: Vec<OtherSuspect> = Vec::new();
    for other in run.detections.iter().filter(is_same_failure) {
        let Some(fault) = other.fault() else {
            continue;
        };

        // A further fault of the same kind adds nothing.
        let known = suspects.iter().map(|suspect| &suspect.fault);
        let is_new = known
            .chain(detection.fault())
            .all(|known| known.name != fault.name);
        if is_new && suspects.len() < MOST_OTHER_SUSPECTS {
            suspects.push(OtherSuspect {
                key: other.key.clone(),
                fault: fault.clone(),
            });
        }
    }
    suspects
}

/// Returns the faults that are nearest to a moment, and those with a link in any case.
fn nearest_faults(run: &Run, windows: &[Window<'_>], at_ns: u64, linked: &[Fault]) -> Vec<Fault> {
    let distance = |fault: &Fault| {
        let since_end = at_ns.saturating_sub(fault.to_ns.unwrap_or(u64::MAX));
        since_end.max(fault.from_ns.saturating_sub(at_ns))
    };

    let mut faults = Vec::from_iter(windows.iter().map(|window| faults::describe(run, window)));
    faults.sort_by_key(|fault| (!linked.contains(fault), distance(fault)));
    faults.truncate(MOST_FAULTS);
    faults.sort_by_key(|fault| fault.from_ns);
    faults
}

/// Returns the last starts and ends of nodes during these faults and after them.
fn processes(run: &Run, faults: &[Fault], certain_ns: u64) -> Vec<ProcessChange> {
    let Some(first) = faults.first() else {
        return Vec::new();
    };
    let names = run.names();

    let all = observation::starts_and_ends(&run.observations);
    let mut changes: Vec<ProcessChange> = all
        .rev()
        .filter(|(at_ns, ..)| (first.from_ns..certain_ns).contains(at_ns))
        .take(MOST_PROCESSES)
        .map(|(at_ns, node, is_up)| ProcessChange {
            at_ns,
            node: names.of(node).into(),
            is_up,
        })
        .collect();
    changes.reverse();
    changes
}

fn setup(run: &Run) -> Setup {
    let operations = run.history.operations();
    let first = operations.first();
    let verbs: BTreeSet<&str> = operations
        .iter()
        .map(|operation| transactions::sent_verb(&run.plan, &run.history, operation))
        .collect();

    let mut nodes = run.setups.clone();
    for setup in &mut nodes {
        setup.node = run.names().of(&setup.node).into();
    }

    Setup {
        reads: run.plan.promised().reads,
        build: run.fact(host_facts::BUILD),
        kernel: run.fact(host_facts::KERNEL),
        load: Load::of(&run.plan),
        verbs: verbs
            .into_iter()
            .take(MOST_VERBS)
            .map(String::from)
            .collect(),
        load_began_ns: first.map(|operation| run.history.columns().time_ns(operation.invoke())),
        nodes,
        commands: run.command_setup.clone(),
    }
}
