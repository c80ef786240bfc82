//! Lists the incidents of a run, the simplest explanation first.
//!
//! One defect often fails several checks. The order is: failed assertions, lost writes, named anomalies such as stale reads,
//! other contradictions (the smallest first), broken invariants that no client saw, crashes, and a failed recovery. Within
//! a rank, the earliest comes first. Writes that are gone at the end keep the order of their check.

use std::collections::BTreeMap;

use checker::Verdict;

use crate::failures::evidence::Evidence;
use crate::failures::{Failure, Records, Symptom, anomalies, scope};
use records::result::account::{Incident, Kind};
use records::result::node_names::NodeNames;
use records::run::crash_states::CrashState;

/// Most incidents of one check, unless a failure needs a further one.
const MOST: usize = 100;

/// Kinds of explanations, from the simplest on. An earlier kind often causes the later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Simplicity {
    /// The user has put it into words.
    Assertion,
    /// This one says how many writes are lost, and the others are its consequences.
    GoneAtTheEnd,
    LostWrite,
    /// Only the nodes' own records show the loss.
    LostEntry,
    /// A reply is wrong in a way that has a name, such as a stale read.
    Named,
    /// This many operations fit no order.
    Tangle(usize),
    /// No client saw it.
    Unseen,
    /// The check names no moment and no node.
    Summarized,
}

/// Returns the incidents in their order, and for each symptom the position of the one that shows it best.
pub(super) fn list(
    failures: &[Failure],
    verdicts: &[Verdict],
    run: Records<'_>,
) -> (Vec<Incident>, BTreeMap<Symptom, usize>) {
    let names = NodeNames::new(&run.plan.layout());
    let with_evidence = failures
        .iter()
        .filter(|failure| !matches!(failure.evidence, Evidence::OtherCheck));
    let mut ranked =
        Vec::from_iter(with_evidence.map(|failure| (failure, failure.incident(&names))));
    ranked.sort_by_cached_key(|(failure, incident)| rank(failure, incident, run));

    let mut incidents: Vec<Incident> = Vec::new();
    let mut best = BTreeMap::new();
    for (failure, mut incident) in ranked {
        let is_best = !failure.follows && !best.contains_key(&failure.symptom);
        let mut of_check = incidents
            .iter()
            .filter(|other| other.check == failure.check);
        if !is_best && of_check.clone().count() >= MOST {
            continue;
        }

        let violation = failure.violation();
        let verdict = verdicts.iter().find(|verdict| incident.is_of(verdict));
        incident.violation = verdict
            .zip(violation.as_ref())
            .and_then(|(verdict, own)| verdict.violations.iter().position(|listed| listed == own));

        // A check lists one violation of each cause, and a node that starts again mostly fails in the same way.
        let is_repeat = violation.is_some() && incident.violation.is_none()
            || of_check.any(|other| {
                (other.violation, &other.node_id) == (incident.violation, &incident.node_id)
                    && (incident.kind != Kind::Other || other.at_ns == incident.at_ns)
                    && state_of_program(other) == state_of_program(&incident)
            });

        if is_best {
            let twin = incidents.iter().position(|other| *other == incident);
            best.insert(failure.symptom.clone(), twin.unwrap_or(incidents.len()));
            incidents.extend(twin.is_none().then_some(incident));
        } else if !is_repeat {
            incidents.push(incident);
        }
    }
    (incidents, best)
}

fn state_of_program(incident: &Incident) -> Option<&CrashState> {
    let state = incident.crash_state.as_deref();
    state.filter(|state| state.is_of_program())
}

/// The worst exit code comes first, and consequences after causes. Then come the simplest, and then the earliest. Among the
/// states of a program, a plain kill is the simplest, because no fsync fixes that failure.
fn rank(failure: &Failure, incident: &Incident, run: Records<'_>) -> impl Ord + use<> {
    let healed_ns = run.ending.map(|ending| ending.main_phase_ended_ns);

    let times_ns = match incident.kind {
        // Nodes fall silent together. The first one that logged a reason is the likely cause.
        Kind::NoRecovery => [
            incident
                .line
                .as_ref()
                .and_then(|line| scope::logged_ns(line, run)),
            incident.at_ns,
        ],
        // A loss that a client met while the faults went on says more than one that only the final reads show.
        Kind::Gone { .. } => [
            incident.certain_ns.filter(|at_ns| Some(*at_ns) < healed_ns),
            None,
        ],
        _ => [None, incident.began_ns()],
    };

    (
        failure.symptom.rank(),
        failure.follows,
        simplicity(failure, &incident.kind),
        state_of_program(incident).map(CrashState::severity),
        times_ns.map(|time_ns| time_ns.unwrap_or(u64::MAX)),
    )
}

fn simplicity(failure: &Failure, kind: &Kind) -> Simplicity {
    let proof = failure.proof();
    let essential = proof.map_or(0, |proof| proof.essential().count());
    let anomaly = proof.and_then(|proof| proof.anomaly);

    match kind {
        Kind::Crash | Kind::FailedStart | Kind::NoRecovery | Kind::Logged => Simplicity::Named,
        Kind::Other => Simplicity::Summarized,
        Kind::Gone { .. } => Simplicity::GoneAtTheEnd,
        _ if matches!(failure.evidence, Evidence::Assertion { .. }) => Simplicity::Assertion,
        Kind::Undone(_) if essential == 0 => Simplicity::LostEntry,
        Kind::Undone(_) => Simplicity::LostWrite,
        _ if essential == 0 => Simplicity::Unseen,
        Kind::NoOrder => Simplicity::Tangle(essential),
        _ if anomaly.is_some_and(anomalies::is_cycle) => Simplicity::Tangle(essential),
        _ => Simplicity::Named,
    }
}
