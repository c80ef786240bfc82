//! Checks the end of a run: whether the cluster recovered, the files are intact, and
//! no node ended by itself.

use checker::History;

use crate::checks::{Output, StoredRun};
use crate::failures::last_answers::LastAnswers;
use crate::failures::{CheckFailure, Class, Records};
use crate::metrics::rivals;
use console::counts::counted;
use records::result::obligations::{NotTested, Obligation, Shortfall, Subject};
use records::run::cause::{self, Cause, Kind, Unrecovered};
use records::run::observation;
use records::run::run_end::RunEnd;

/// Checks that the recovery after the last heal did not fail. [`recovery_observed`] says whether anybody saw it.
pub(super) fn recovery(run: Records<'_>, history: &History) -> Option<Output> {
    let ending = run.ending?;
    let Some(problem) = &ending.not_recovered else {
        return Some(Output::passed(signs_of_recovery(run, ending)));
    };

    let causes = causes(ending, Kind::FailedRecovery);
    if let Some(failure) = &ending.operator_failed {
        let summary = format!(
            "the cluster did not recover ({problem}), but it needed an operator, and {failure}"
        );
        return Some(Output::undecided(cause::explained(summary, &causes)));
    }

    let answers = LastAnswers::of(run, history);
    let mut obstacles = ending.obstacles.iter();
    let summary = if obstacles.any(|obstacle| obstacle.state == Unrecovered::NeedsRemoved) {
        format!("the cluster did not recover by itself after all faults had ended: {problem}")
    } else if let Some(late) = answers.late_in_words() {
        format!(
            "the cluster did not recover in time: at the time limit, the probes showed that {problem}; {late}"
        )
    } else {
        format!("the cluster did not recover after all faults had ended: {problem}")
    };
    let summary = cause::explained(summary, &causes);
    let failures = CheckFailure::failed_recovery(&causes, &summary, &answers, run);
    let mut quotes = cause::quotes(&causes);
    quotes.extend(
        ending
            .obstacles
            .iter()
            .filter_map(|obstacle| obstacle.error.clone()),
    );
    Some(Output::failed(summary, failures).quoting(quotes))
}

/// Answers whether somebody saw how the recovery ended. `load_follows` is true if a call ended after the last heal.
pub(super) fn recovery_observed(
    run: Records<'_>,
    ending: &RunEnd,
    load_follows: bool,
) -> Obligation {
    let subject = Subject::Recovery;
    if let Some(problem) = &ending.not_recovered {
        subject.met(format!("it failed: {problem}"))
    } else if ending.recovery_cut_short {
        subject.unmet(
            Shortfall::Interrupted,
            "the run was interrupted before the time limit of the recovery",
        )
    } else if ending.recovered_after_ns.is_none() {
        subject.unmet(Shortfall::Missing, "recovery was not checked")
    } else if ending.wrote_again == Some(false) {
        let reason = format!(
            "{}, but no write had a definite result after the load and all faults had ended",
            state_of_nodes(run, ending)
        );
        subject.unmet(Shortfall::Chance, reason)
    } else if ending.asked.as_ref().is_some_and(Vec::is_empty) && !load_follows {
        subject.unmet(Shortfall::Missing, "no request reached the servers after the load and all faults had ended: add a health check (`ready`) or an eventually_ command")
    } else {
        subject.met(signs_of_recovery(run, ending))
    }
}

/// Says what the harness was waiting for, if the run ended before the recovery had its time.
pub(super) fn recovery_awaited(run: &StoredRun) -> Option<Obligation> {
    if run
        .ending
        .as_ref()
        .is_some_and(|ending| !ending.recovery_cut_short)
    {
        return None;
    }
    let problem = observation::awaited(&run.observations)?;
    let reason =
        format!("the run was interrupted before the time limit of the recovery, when {problem}");
    Some(Subject::Recovery.unmet(Shortfall::Interrupted, reason))
}

fn signs_of_recovery(run: Records<'_>, ending: &RunEnd) -> String {
    format!(
        "{} {:.2} s after the load and all faults had ended{}",
        state_of_nodes(run, ending),
        ending.recovered_after_ns.unwrap_or_default() as f64 / 1e9,
        ending
            .wrote_again
            .map_or("", |_| "; new writes then succeeded")
    )
}

fn state_of_nodes(run: Records<'_>, ending: &RunEnd) -> String {
    let groups = run.plan.layout().groups();
    let mut claims = groups
        .iter()
        .map(|group| rivals::since(run.observations, &group.nodes, ending.main_phase_ended_ns));
    if let Some(rivals) = claims.find(|rivals| !rivals.is_empty()) {
        return format!(
            "{} claimed to lead at the same time; all nodes answered again",
            rivals.join(" and ")
        );
    }

    let is_of_port = |gap: &NotTested| matches!(gap, NotTested::Answers { .. });
    match ending.asked.as_deref() {
        _ if ending.compares_positions => "one leader, and all nodes caught up".into(),
        _ if ending.not_tested.iter().any(is_of_port) => {
            "all processes ran, and their ports were open again".into()
        }
        None => "all nodes answered again".into(),
        Some([]) => "no node could be asked, but all processes ran".into(),
        Some(asked) => format!(
            "{} answered again, and the other processes ran",
            asked.join(", ")
        ),
    }
}

/// Checks that no node started with a damaged file, and invariant V30: data directories are intact at the end.
/// `None` if none was examined.
pub(super) fn files(ending: &RunEnd) -> Option<Output> {
    let failed = |key, summary: String| {
        let failure = CheckFailure::summarized(Class::Damage, key, &summary);
        Output::failed(summary, vec![failure])
    };

    if let Some(first) = ending.unnoticed.first() {
        let summary = format!(
            "a node started with a damaged file and served clients, so it does not check its files: {first} was changed"
        );
        return Some(failed("unnoticed", summary));
    }

    let damaged = &ending.damaged_directories;
    let output = match damaged.first() {
        None if ending.verified == 0 => return None,
        None => Output::passed(format!(
            "the data directories of {} were intact at the end",
            counted(ending.verified, "node")
        )),
        Some(first) => {
            let nodes = Vec::from_iter(damaged.iter().map(|directory| directory.node.as_str()));
            let first_clause = first.reason.split(['\n', ';']).next().unwrap_or_default();
            let summary = format!(
                "data directories were damaged when the run ended (V30): {}; {} says: {first_clause}",
                nodes.join(", "),
                first.node,
            );
            failed("at the end", summary)
        }
    };
    Some(output)
}

pub(super) fn nodes(run: Records<'_>) -> Option<Output> {
    let ending = run.ending?;
    if ending.node_failures.is_empty() {
        return Some(Output::passed("no node stopped unexpectedly"));
    }

    let causes = causes(ending, Kind::Crash);
    let summary = format!(
        "nodes stopped unexpectedly: {}",
        ending.node_failures.join("; ")
    );
    let mut failures = Vec::from_iter(
        causes
            .iter()
            .filter_map(|cause| CheckFailure::of_node(cause, run)),
    );

    // The end of a node fails the run even if no record says why.
    if failures.is_empty() {
        failures.push(CheckFailure::summarized(
            Class::Crash,
            "a node stopped unexpectedly",
            &summary,
        ));
    }
    Some(Output::failed(summary, failures).quoting(cause::quotes(&causes)))
}

/// Without this check, a run that was cancelled after one second could pass as valid.
pub(super) fn interrupted(run: &StoredRun) -> Option<Output> {
    let summary = "the run was interrupted, so it has tested less than it was asked to";
    let counts = run.ending.as_ref()?.interrupted && run.plan.contract.interrupted_is_unknown;
    counts.then(|| Output::undecided(summary))
}

fn causes(ending: &RunEnd, kind: Kind) -> Vec<Cause> {
    let of_kind = ending.causes.iter().filter(|cause| cause.kind == kind);
    // A node can log its fatal error before the wait for recovery ends, and exit only afterwards.
    let has_crashed = |cause: &Cause| {
        let mut crashes = ending.causes.iter().filter(|one| one.kind == Kind::Crash);
        crashes.find(|crash| cause.line.is_some() && crash.line == cause.line)
    };
    let with_exit = |cause: &Cause| match has_crashed(cause).filter(|_| cause.exit.is_none()) {
        Some(crash) => Cause {
            kind,
            ..crash.clone()
        },
        None => cause.clone(),
    };
    of_kind.map(with_exit).collect()
}
