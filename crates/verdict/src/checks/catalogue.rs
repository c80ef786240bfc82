//! Catalogue of all checks. A row has a check's name, the class of its failures, the files that it needs, and its function.

use crate::checks::{
    Input, Output, assertions, backup, calls, clients, convergence, crash_states, fatal_lines,
    faults, forbidden_lines, kept, liveness, machine, old_data, promises, revisions, rollback,
    run_end, slo, status, upgrade,
};
use crate::failures::Class;
use checker::Valid;
use console::exit::RunVerdict;
use records::result::checks::CheckVerdict;

/// Comes before the name of a check of Ordeal if a user's check has that name. Those have no colon.
const QUALIFIER: &str = "ordeal:";
/// The [`label`] of [`MINIMUM_WORK`].
pub const EVIDENCE: &str = "evidence";

/// Entry of the catalogue.
#[derive(Clone, Copy, Debug)]
pub struct Check {
    /// Name in `verdict.json`.
    pub name: &'static str,
    /// Description for the manual.
    pub about: &'static str,
    /// Class of most of its failures. `None` if it can only find that a run proves too little.
    pub class: Option<Class>,
    /// Files of the run that the check needs. If one is incomplete, the result is unknown.
    pub rests_on: &'static [&'static str],
    /// Returns no result if the check does not apply. A result without a name gets that of the row, so a row can also
    /// stand for several checks whose names only the run knows.
    pub(super) run: fn(&Input<'_>) -> Vec<Output>,
}

impl Check {
    /// Returns the worst verdict that it can give a run.
    pub fn worst_verdict(&self) -> RunVerdict {
        self.class.map_or(RunVerdict::Unknown, Class::verdict)
    }

    /// Returns the name under which a result of this row appears, in a run whose user has the checks `own`.
    pub(super) fn name_of(&self, output: &Output, own: &[String]) -> String {
        match output.check.as_str() {
            name if self.name == OWN.name => name.into(),
            "" => name_beside(self.name, own),
            name => name_beside(name, own),
        }
    }
}

/// Defines the checks. Their comments are also the manual's table.
macro_rules! checks {
    ($($(#[doc = $about:literal])+ $check:ident = $name:literal, $class:expr, [$($file:ident),*], $run:expr;)*) => {
        $($(#[doc = $about])+
        pub const $check: Check = Check {
            name: $name,
            about: concat!($($about),+),
            class: $class,
            rests_on: &[$(records::$file),*],
            run: |input| input.apply($run),
        };)*
        /// All checks, in the order in which they run.
        pub const ALL: &[Check] = &[$($check),*];
    };
}

checks! {
    /// Stands for the checks of the workload, which have their own names.
    WORKLOAD = "workload", Some(Class::Anomaly), [HISTORY, ENDING], clients::workload;
    /// Checks that no command and no server broke an assertion, and that all records could be read.
    ASSERTIONS = "assertions", Some(Class::Assertion), [ASSERTIONS], |on| assertions::check(&on.assertions, &on.run.injections, on.gap.as_deref(), on.records.host());
    /// Checks that no call of the user's commands failed or hung, and that a driver and the last commands finished.
    COMMANDS = "commands", Some(Class::Command), [HISTORY, ENDING], calls::commands;
    /// Stands for the commands of the table `checks`, which have their own names.
    OWN = "own-checks", Some(Class::Command), [ENDING], calls::checks;
    /// Checks that every acknowledged write was kept. Verdicts call it `durability`.
    KEPT = "kept", Some(Class::LostWrite), [HISTORY, ENDING], kept::check;
    /// Checks that the keys of `--preload` are right at every node that answers, during the run and at its end.
    OLD_DATA = "old-data", Some(Class::LostWrite), [HISTORY, INJECTIONS, OBSERVATIONS, ENDING], old_data::check;
    /// Checks that all nodes gave the same answers in the end, if reads may be stale.
    CONVERGENCE = "convergence", Some(Class::Anomaly), [HISTORY, ENDING], convergence::check;
    /// Checks that the revisions in the replies contradict neither the order of writes nor each other.
    REVISIONS = "revisions", Some(Class::Anomaly), [HISTORY, ENDING], |on| revisions::check_allowing(on.losses, &on.run.history);
    /// Checks that no node rolled back a log entry after its acknowledgement to a client.
    ROLLBACK = "rollback", Some(Class::LostWrite), [HISTORY, OBSERVATIONS, ENDING], rollback::check;
    /// Counts the anomalies that the promises of the database have allowed.
    PROMISES = "promises", None, [HISTORY, INJECTIONS, OBSERVATIONS], promises::count;
    /// Names an unmet obligation for which no other check speaks. Verdicts call it `evidence`.
    MINIMUM_WORK = "enough", None, [HISTORY, ENDING], |_| None::<Output>;
    /// Checks that the cluster recovered after the last heal, and took writes again.
    RECOVERY = "recovery", Some(Class::NoRecovery), [ENDING], |on| run_end::recovery(on.records, &on.run.history);
    /// Checks that a healthy core served clients, beside clean faults and the half-working ones that `serves_through` names.
    OUTAGES = "outages", Some(Class::Outage), [HISTORY, OBSERVATIONS, ENDING], |on| liveness::outages(on.run).filter(|_| on.gap.is_none());
    /// Checks that a healthy core kept its leader, that its nodes caught up, and that actions worked in it.
    CALM = "calm", Some(Class::Calm), [HISTORY, OBSERVATIONS, ENDING], |on| liveness::calm(on.run).filter(|_| on.gap.is_none());
    /// Checks that no node ended by itself.
    NODES = "nodes", Some(Class::Crash), [ENDING], |on| run_end::nodes(on.records);
    /// Checks that no node logged the report of a sanitizer, or a line of `[log] never`. It appears only if one did.
    LOG_LINES = "log-lines", Some(Class::Logged), [], |on| forbidden_lines::check(on.records);
    /// Counts the distinct lines that nodes logged at the level fatal or critical, and quotes the first. It appears only if there is one, and never fails.
    FATAL_LINES = "fatal-lines", None, [], |on| fatal_lines::count(&on.run.ending.as_ref()?.fatal_lines);
    /// Checks that all faults were injected and healed as planned.
    FAULTS = "faults", None, [INJECTIONS, ENDING], |on| faults::check(&on.run.plan, &on.run.injections);
    /// Checks that the upgrade of `--upgrade-to` reached every node.
    UPGRADE = "upgrade", None, [INJECTIONS], |on| upgrade::check(on.run);
    /// Reports when clients were served, and checks that some were.
    AVAILABILITY = "availability", None, [HISTORY, ENDING], clients::availability;
    /// Checks that the nodes' statuses kept the `invariants` that the system file promises.
    STATUS = "status", Some(Class::Invariant), [OBSERVATIONS], status::check;
    /// Checks that the nodes kept the invariants of the protocol. It reports missing evidence itself. Verdicts call it `invariants`.
    WHITE_BOX = "white-box", Some(Class::Invariant), [], |on| Some((on.inside)()?.safety.clone());
    /// Checks that the nodes kept the rules without which a cluster can get stuck. It appears only if they did not.
    PROGRESS = "progress", Some(Class::Stuck), [], |on| (on.inside)()?.progress.clone();
    /// Checks that the data directories were intact at the end.
    FILES = "files", Some(Class::Damage), [ENDING], |on| run_end::files(on.run.ending.as_ref()?);
    /// Checks that restored backups start, and have the earlier writes in whole transactions.
    BACKUP = "backup", Some(Class::Backup), [HISTORY, INJECTIONS, OBSERVATIONS, BACKUPS, ENDING], backup::check;
    /// Checks that copies which start on crash states pass the checks that follow a real crash.
    CRASH_STATES = "crash-states", Some(Class::LostWrite), [HISTORY, INJECTIONS, OBSERVATIONS, CRASH_STATES, ENDING], crash_states::check;
    /// Checks that clients got the service that `--slo` demands.
    SERVICE_LEVEL = "service-level", Some(Class::ServiceLevel), [SLO, HISTORY, INJECTIONS, ENDING], slo::check;
    /// Checks that the harness itself had enough file descriptors and disk space, and that its kills acted.
    HARNESS = "harness", None, [], |on| machine::Trouble::of(on.run).check();
    /// Checks that the run was not interrupted, unless the user chose `--interrupted-is verdict`.
    INTERRUPTED = "interrupted", None, [], |on| run_end::interrupted(on.run);
}

/// Returns true if the check with this name rests on nothing but what clients saw: it belongs to a workload, or checks
/// the revisions in their replies.
pub fn is_of_clients(name: &str) -> bool {
    [WORKLOAD.name, CONVERGENCE.name, REVISIONS.name].contains(&named(name).name)
}

/// Returns true if the check with this name works for every database: it needs only what clients saw, and whether
/// the nodes run and answer.
pub fn is_from_outside(name: &str) -> bool {
    is_of_clients(name) || [NODES.name, OUTAGES.name, CALM.name, RECOVERY.name].contains(&name)
}

/// Returns true if a check needs the operations of a workload. The exit code of a command says too little for it.
pub(super) fn needs_clients(check: &Check) -> bool {
    [
        KEPT,
        REVISIONS,
        ROLLBACK,
        PROMISES,
        OUTAGES,
        CALM,
        AVAILABILITY,
    ]
    .iter()
    .any(|one| one.name == check.name)
}

/// Returns true if a row is unknown when too little happened, a search reached its limit, or an excuse left doubt. In all others, an unknown
/// result may hide a failure.
pub(super) fn is_unknown_by_chance(name: &str) -> bool {
    [
        WORKLOAD,
        OLD_DATA,
        OUTAGES,
        CALM,
        LOG_LINES,
        FAULTS,
        UPGRADE,
        AVAILABILITY,
        BACKUP,
        CRASH_STATES,
        SERVICE_LEVEL,
        INTERRUPTED,
    ]
    .iter()
    .any(|check| check.name == name)
}

/// Returns true if a row may be unable to decide unless the cluster has recovered.
pub(super) fn needs_recovery(name: &str) -> bool {
    [
        WORKLOAD,
        KEPT,
        OLD_DATA,
        CONVERGENCE,
        ROLLBACK,
        OUTAGES,
        CALM,
        FAULTS,
        UPGRADE,
    ]
    .iter()
    .any(|check| check.name == name)
}

/// Returns true if the user has named the anomalies of a check, so that their words mean nothing to Ordeal.
pub fn is_users_own(verdict: &CheckVerdict) -> bool {
    [ASSERTIONS.name, COMMANDS.name].contains(&verdict.checker.as_str())
}

/// Returns what people read in place of the name of a check, in a run whose user has the checks `own`. Stored files and known entries
/// depend on the names, so the label of a failed check has its name too.
pub fn label(verdict: &CheckVerdict, own: &[String]) -> String {
    const TERMS: [(&str, &str); 3] = [
        (KEPT.name, "durability"),
        (MINIMUM_WORK.name, EVIDENCE),
        (WHITE_BOX.name, "invariants"),
    ];

    let name = &verdict.checker;
    match TERMS.iter().find(|(known, _)| known == name) {
        Some((_, term)) if own.iter().any(|own| own == name || own == term) => name.clone(),
        Some((_, term)) if verdict.valid == Valid::No => format!("{name} ({term})"),
        Some((_, term)) => (*term).into(),
        None => name.clone(),
    }
}

/// Returns true for a result that only reports figures or log lines, so that its check has neither passed nor failed.
pub fn only_reports(verdict: &CheckVerdict) -> bool {
    verdict.valid == Valid::Yes
        && [AVAILABILITY.name, FATAL_LINES.name].contains(&verdict.checker.as_str())
}

/// Finds a check by name. A name without a row counts as a check of the workload.
pub fn named(name: &str) -> Check {
    let name = name.strip_prefix(QUALIFIER).unwrap_or(name);
    let known = ALL.iter().copied().find(|check| check.name == name);
    known.unwrap_or(WORKLOAD)
}

/// Finds a check by name, in a run whose user has the checks `own`.
pub(super) fn of(name: &str, own: &[String]) -> Check {
    if own.iter().any(|own| own == name) {
        OWN
    } else {
        named(name)
    }
}

/// Returns the name that a check of Ordeal has in a run whose user has the checks `own`.
pub fn name_beside(name: &str, own: &[String]) -> String {
    if own.iter().any(|own| own == name) {
        format!("{QUALIFIER}{name}")
    } else {
        name.into()
    }
}
