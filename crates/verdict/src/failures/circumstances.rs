//! The circumstances of a failure, and those without which it does not occur.
//!
//! These rules decide the fields of a known entry at their edges:
//!
//! - `needs`: a fault is over half a second after all faults are healed, all nodes answer, and they have one leader.
//! - `after = "lost-quorum"`: a healthy core that was missing up to one failover time before the write counts too. Sequences have no
//!   healthy core, so any step that was a fault in that time counts.
//! - `files`: for a lost write, the damage must come after that write. Bytes that were written after its acknowledgement count only
//!   if their loss can have destroyed older data, as a torn overwrite can.

use std::collections::{BTreeMap, BTreeSet};

use sandbox_types::disk::{Lost, MOST_DAMAGED, pattern};

use crate::failures::evidence::Evidence;
use crate::failures::scope::{Reach, Scope};
use crate::failures::{CheckFailure, Circumstances, Class, Failure, Records, versions};
use records::result::liveness::Rule;
use records::result::verdict::Figures;
use records::run::host_facts::BUILD;
use records::run::injection::Injection;
use records::run::observation::{self, Harm, Observation};
use records::run::run_end::RunEnd;
use records::run::{steps, upgrade};

/// This fault stops a node for milliseconds at a time, which nobody would call a pause.
const SLOW_CPU: &str = "slow-cpu";

pub(super) fn of(run: Records<'_>, figures: &Figures, failures: &[CheckFailure]) -> Circumstances {
    let in_force = steps::in_force(run.injections, run.observations);
    let run = Records {
        injections: &in_force,
        ..run
    };

    let effective = effective_faults(run, figures);
    let mut faults = &effective | &harmful_faults(run, &Scope::WHOLE_RUN);

    // An outage can keep a scenario from reaching its goal. The scenario has acted all the same.
    for outage in failures
        .iter()
        .filter(|failure| is_outage_or_unrest(failure))
    {
        faults.extend(outage.faults_meanwhile(run).map(|injection| {
            injection
                .part_of
                .as_ref()
                .unwrap_or(&injection.fault)
                .clone()
        }));
    }

    // Under this control, a fault of that name only kills.
    if run.plan.stimulus.milder.keeps_unsynced {
        faults.remove(&Harm::PowerLoss.to_string());
    }

    Circumstances {
        versions: versions_of(run).unwrap_or_default(),
        workload: Some(run.plan.stimulus.workload.clone()),
        nodes: Some(run.plan.layout().size().into()),
        settings: run.plan.settings(),
        faults,
        effective,
        damaged_files: damaged_files(run, &Scope::WHOLE_RUN),
        damaged_elsewhere: Vec::new(),
        failed_sync: follows_failed_sync(run, &Scope::WHOLE_RUN),
        clues: run.ending.map_or_default(|ending| ending.clues.clone()),
        ..Circumstances::of_system(&run.plan.target.system)
    }
}

fn is_outage_or_unrest(failure: &CheckFailure) -> bool {
    matches!(failure.own_evidence(), Some(Evidence::Breach { rule, .. }) if *rule != Rule::CatchesUp)
}

/// Removes the faults, clues and damaged files that lie outside a scope.
fn narrow(circumstances: &mut Circumstances, scope: &Scope, run: Records<'_>) {
    // A name that the records lack stays, because nothing says when it acted.
    let outside = &fault_names(run, &Scope::WHOLE_RUN) - &fault_names(run, scope);
    circumstances.faults.retain(|name| !outside.contains(name));

    let lines = run.ending.map_or(&[][..], |ending| &ending.clue_lines);
    circumstances.clues.retain(|name| {
        let mut own = lines.iter().filter(|clue| clue.name == *name).peekable();
        own.peek().is_none() || own.any(|clue| scope.has_clue(clue))
    });

    circumstances.failed_sync &= follows_failed_sync(run, scope);

    let inside = damaged_files(run, scope);
    let all = damaged_files(run, &Scope::WHOLE_RUN);
    let is_outside = |file: &mut String| !inside.contains(file) && all.contains(file);
    circumstances
        .damaged_elsewhere
        .extend(circumstances.damaged_files.extract_if(.., is_outside));

    let earlier = damaged_files(run, &scope.of_all_nodes());
    circumstances
        .damaged_elsewhere
        .retain(|file| earlier.contains(file));
}

/// Keeps of its circumstances only what can have caused the `own` failures.
pub(super) fn narrow_to_failure(failure: &mut Failure, own: &[&CheckFailure], run: Records<'_>) {
    let in_force = steps::in_force(run.injections, run.observations);
    let run = Records {
        injections: &in_force,
        ..run
    };

    let circumstances = &mut failure.circumstances;
    if let Some(scope) = Scope::of_nodes(&failure.symptom, own, run) {
        narrow(circumstances, &scope, run);
    }
    if let Some(certain_ns) = failure
        .certain_ns
        .filter(|_| failure.symptom.class != Class::Crash)
    {
        narrow(circumstances, &Scope::until(certain_ns), run);
    }

    // Any other failure may come from damage that an early fault has left, so only a write gives the faults a beginning.
    let direct = own.iter().filter(|own| !own.follows);
    if let Some(written_ns) = direct.map(|own| own.written_ns()).min().flatten() {
        let scope = Scope::around_write(written_ns, failure.certain_ns, run);
        let over = &fault_names(run, &Scope::WHOLE_RUN) - &fault_names(run, &scope);
        circumstances.earlier_faults = &over & &circumstances.faults;
    }

    // A log can lose thousands of writes, but to few different power losses.
    let losses = Vec::from_iter(power_losses(run, &Scope::WHOLE_RUN));
    let mut seen = BTreeSet::new();

    for scope in own.iter().flat_map(|own| own.scopes_of_losses()) {
        let within = losses
            .iter()
            .filter(|(time_ns, _)| scope.has_time(*time_ns));
        let damage = within.map(|(time_ns, lost)| (*time_ns, damage_of(lost, *time_ns, &scope)));
        if seen.insert(Vec::from_iter(damage)) {
            circumstances.failed_sync &= follows_failed_sync(run, &scope);
            circumstances
                .damaged_since_writes
                .insert(damaged_files(run, &scope));
        }
    }
    circumstances
        .damaged_since_writes
        .remove(&circumstances.damaged_files);
}

fn effective_faults(run: Records<'_>, figures: &Figures) -> BTreeSet<String> {
    let kinds = figures.faults.iter().filter(|kind| kind.with_effect > 0);
    let injections = run
        .injections
        .iter()
        .filter(|injection| injection.was_drawn() && injection.has_acted());
    let parts = injections.flat_map(Injection::names);

    kinds
        .map(|kind| &kind.fault)
        .chain(parts)
        .cloned()
        .collect()
}

/// Returns the names of the faults within a scope, and what they did.
fn fault_names(run: Records<'_>, scope: &Scope) -> BTreeSet<String> {
    let injections = run
        .injections
        .iter()
        .filter(|injection| scope.has_fault(injection, run));

    let mut names = harmful_faults(run, scope);
    names.extend(injections.flat_map(Injection::names).cloned());
    names
}

/// Returns what was done to the nodes, and the names of the faults that did it.
fn harmful_faults(run: Records<'_>, scope: &Scope) -> BTreeSet<String> {
    // The steps of a sequence share its id.
    let mut injections: BTreeMap<u64, Vec<&Injection>> = BTreeMap::new();
    for injection in run.injections {
        injections.entry(injection.id).or_default().push(injection);
    }

    let mut faults = BTreeSet::new();
    for observation in run.observations {
        let (id, time_ns, node, harms) = match observation {
            Observation::Harm {
                fault,
                time_ns,
                node,
                harm,
            } => (fault, time_ns, node.as_deref(), std::slice::from_ref(harm)),
            Observation::PowerLoss {
                fault,
                time_ns,
                node,
                ..
            } => (
                fault,
                time_ns,
                Some(node.as_str()),
                &[Harm::Kill, Harm::PowerLoss][..],
            ),
            _ => continue,
        };
        let Some(own) = injections.get(id) else {
            continue;
        };
        let last_begun = own.iter().rfind(|step| step.planned_ns[0] <= *time_ns);
        let injection = last_begun.unwrap_or(&own[0]);

        for &harm in harms {
            let reach = scope.reach_of(harm, node, *time_ns, injection, run);

            // To the other nodes, a power loss is only a kill.
            let is_felt = match reach {
                Reach::None => continue,
                Reach::ThroughCluster => injection.fault != Harm::PowerLoss.to_string(),
                Reach::Direct => true,
            };
            let name = injection.part_of.as_ref().unwrap_or(&injection.fault);
            faults.extend(is_felt.then(|| name.clone()));
            faults.extend((injection.fault != SLOW_CPU).then(|| harm.to_string()));
        }
    }
    faults
}

/// Returns the power losses within a scope, each with its time.
fn power_losses<'a>(run: Records<'a>, scope: &Scope) -> impl Iterator<Item = (u64, &'a Lost)> {
    observation::power_losses(run.observations)
        .filter(|(time_ns, node, _)| scope.has(node, *time_ns))
        .map(|(time_ns, _, lost)| (time_ns, lost))
}

/// Returns the patterns of the files whose damage at one power loss can have caused the failure of a scope.
fn damage_of(lost: &Lost, time_ns: u64, scope: &Scope) -> Vec<String> {
    let all = lost.damaged.iter().map(|path| pattern(path.as_ref()));
    Vec::from_iter(all.filter(|files| !scope.precedes_damage(files, lost, time_ns)))
}

fn damaged_files(run: Records<'_>, scope: &Scope) -> Vec<String> {
    let mut all = Vec::new();
    for (time_ns, lost) in power_losses(run, scope) {
        let mut damaged = damage_of(lost, time_ns, scope);
        damaged.retain(|files| !all.contains(files));
        all.extend(damaged);
    }
    all.truncate(MOST_DAMAGED);
    all
}

fn follows_failed_sync(run: Records<'_>, scope: &Scope) -> bool {
    power_losses(run, scope).any(|(_, lost)| has_failed_sync(lost))
}

/// Returns true if a power loss has discarded pages whose sync had failed.
pub(super) fn has_failed_sync(lost: &Lost) -> bool {
    lost.files
        .iter()
        .any(|change| change.lost.is_after_failed_sync())
}

/// Returns the version of the database with which a run has started.
pub(crate) fn first_version(ending: &RunEnd) -> Option<String> {
    let mut facts = ending.environment.iter();
    versions::find(&facts.find(|(label, _)| label == BUILD)?.1)
}

fn versions_of(run: Records<'_>) -> Option<Vec<String>> {
    let upgraded = upgrade::versions(run.injections).map(|both| versions::find(&both.to));
    [first_version(run.ending?)]
        .into_iter()
        .chain(upgraded)
        .collect()
}
