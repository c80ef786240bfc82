//! The sequence that a run played when it failed.

use crate::accounts::Run;
use records::faults::sequence::{CAST, SKIPPED, STEPS, Sequence};
use records::result::account::PlayedSequence;
use records::result::failure::Detection;
use records::run::injection::Injection;
use records::run::{observation, steps};

/// Returns the time after which no step can be the cause of a detection.
pub(super) fn failed_ns(detection: &Detection) -> u64 {
    detection.certain_ns.or(detection.at_ns).unwrap_or(u64::MAX)
}

/// Returns the last sequence that began before a detection was certain, with its fault. `None` if there was none.
pub(super) fn before<'a>(
    run: &'a Run,
    detection: &Detection,
) -> Option<(&'a Injection, PlayedSequence)> {
    let failed_ns = failed_ns(detection);

    let recorded = steps::by_fault(&run.observations);
    let mut begun = begun_until(&run.injections, failed_ns);

    // A sequence first waits until the cluster serves, and the failure may be older than its first step.
    begun.retain(|sequence| {
        let first = recorded
            .get(&sequence.id)
            .and_then(|steps| steps.values().next());
        first.is_none_or(|first| first.time_ns <= failed_ns)
    });
    let (last, earlier) = begun.split_last()?;

    // Other checks than those of replies may judge at the end of the run, whenever the cluster has failed.
    let had_ended =
        detection.wrong.is_some() && last.healed_ns.is_some_and(|[_, end_ns]| end_ns < failed_ns);

    let names = run.names();
    let cast = last.parameters[CAST].as_object().into_iter().flatten();
    let nodes =
        cast.filter_map(|(letter, node)| Some((letter.clone(), names.of(node.as_str()?).into())));

    let steps = Sequence::of_injection(last)?;
    let later_steps = recorded.get(&last.id).map_or(0, |own| {
        let begun = own.values().filter(|step| step.time_ns <= failed_ns);
        let last_position = begun.filter_map(|step| step.position).max();
        steps.steps.len().saturating_sub(last_position.unwrap_or(0))
    });

    let played = PlayedSequence {
        steps,
        later_steps,
        nodes: nodes.collect(),
        has_leader: observation::has_leader(&run.observations),
        had_ended,
        was_playing: failed_ns < last.healed_ns.map_or(u64::MAX, |[_, end_ns]| end_ns),
        earlier: earlier.iter().filter(|earlier| earlier.was_drawn()).count(),
    };
    Some((last, played))
}

/// Returns the sequences that had begun at a moment, without the operator's repairs between them. A sequence that was
/// skipped only met the damage of an earlier sequence.
fn begun_until(injections: &[Injection], moment_ns: u64) -> Vec<&Injection> {
    let has_begun = |injection: &&Injection| {
        injection.planned_ns[0] <= moment_ns
            && injection.parameters[STEPS].is_string()
            && injection.parameters[SKIPPED] != true
    };
    injections.iter().filter(has_begun).collect()
}

#[test]
fn neither_a_skipped_sequence_nor_a_repair_is_blamed() {
    let sequence = |id, is_skipped| Injection {
        id,
        planned_ns: [10 * id; 2],
        parameters: serde_json::json!({ STEPS: "cut A", SKIPPED: is_skipped }),
        ..Injection::default()
    };
    let repair = Injection::default();
    let injections = [
        sequence(0, false),
        repair,
        sequence(1, true),
        sequence(2, false),
    ];

    assert_eq!(begun_until(&injections, 15), [&injections[0]]);
}
