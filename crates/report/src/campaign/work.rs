//! The work behind a night's result. "Nothing found" is worth only as much as that.

use std::collections::BTreeSet;

use crate::sequence;
use crate::units::{bytes, count, counted};
use records::result::verdict::Figures;
use records::series::record::Record;

/// Time from which a sentence counts in minutes.
const LONG_S: f64 = 120.0;

/// Sums up these runs: `1,200 successful operations, 4 of 5 faults with an effect, 30 s under load, …`. `None` if no client
/// worked.
pub fn work(runs: &[&Record]) -> Option<String> {
    let all = Vec::from_iter(runs.iter().filter_map(|run| run.figures.as_ref()));
    if all.is_empty() {
        return None;
    }

    let served: u64 = all.iter().map(|run| run.ok + run.mismatches).sum();
    let mut parts = vec![counted(served, "successful operation"), faults(&all)];
    parts.extend(sequence::of_figures(all.iter().flat_map(|run| &run.faults)));
    parts.extend(crash_states(&all));
    parts.extend(load(&all));

    Some(parts.join(", ") + &data(&all).unwrap_or_default())
}

/// Returns `None` for runs that did not record the size of their data.
fn data(all: &[&Figures]) -> Option<String> {
    let largest = bytes(all.iter().filter_map(|run| run.data_bytes).max()?);
    let old_keys = || all.iter().filter_map(|run| run.old_keys);

    let old = old_keys()
        .max()
        .map_or("no data was preloaded".into(), |most| {
            format!(
                "{} began with up to {}",
                counted(old_keys().count(), "run"),
                counted(most, "old key")
            )
        });
    Some(format!("; the data of a node grew to {largest}, and {old}"))
}

/// Returns `None` if no run has started on one.
fn crash_states(all: &[&Figures]) -> Option<String> {
    let counts = || all.iter().filter_map(|run| run.crash_states.as_ref());
    let started: usize = counts().map(|counts| counts.started).sum();
    let kinds: BTreeSet<&u32> = counts().flat_map(|counts| &counts.kinds).collect();

    (started > 0).then(|| {
        format!(
            "{} of {}",
            counted(started, "crash state"),
            counted(kinds.len(), "kind")
        )
    })
}

fn faults(all: &[&Figures]) -> String {
    let kinds = || all.iter().flat_map(|run| &run.faults);
    let injected: u64 = kinds().map(|kind| kind.injections).sum();
    if injected == 0 {
        return "no fault".into();
    }

    let with_effect = count(kinds().map(|kind| kind.with_effect).sum());
    format!(
        "{with_effect} of {} with an effect",
        counted(injected, "fault")
    )
}

/// Returns `None` for runs that did not record their time under load.
fn load(all: &[&Figures]) -> Option<String> {
    let loaded_s: f64 = all.iter().map(|run| run.loaded_s).sum();
    if loaded_s <= 0.0 {
        return None;
    }

    let time = if loaded_s < LONG_S {
        format!("{loaded_s:.0} s")
    } else {
        format!("{:.0} min", loaded_s / 60.0)
    };
    let overloaded_s: f64 = all.iter().map(|run| run.overloaded_s).sum();
    let percent = 100.0 * overloaded_s / loaded_s;

    Some(format!(
        "{time} under load; the machine was overloaded for {percent:.0} % of that time"
    ))
}
