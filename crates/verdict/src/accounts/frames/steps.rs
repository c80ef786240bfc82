//! Chooses the steps that get frames: those of the last sequence, or else the last faults with their heals.

use std::collections::BTreeMap;

use crate::accounts::{Run, faults, sequence};
use console::excerpt::shortened;
use records::faults::sequence::{Role, Step};
use records::result::account::{Frame, Frames, PlayedSequence};
use records::result::failure::Detection;
use records::run::injection::Injection;
use records::run::observation;
use records::run::steps::{self, StepRecord};

/// Number of the last single faults that get frames. The suspect and all later faults get frames too.
const LAST_FAULTS: usize = 3;
/// Most characters of a step's sentence, and of its error.
const LONGEST: usize = 300;
/// A repair that begins this soon after another repair, or a heal this soon before the next step, shares that frame.
const AT_ONCE_NS: u64 = 50_000_000;
/// Time before the first step that belongs to the first frame.
const LEAD_IN_NS: u64 = 200_000_000;
/// Longest time for which the last frame goes on after the failure.
const AFTERMATH_NS: u64 = 200_000_000;
/// Time within which the end of a crashed process is recorded.
const RECORDED_WITHIN_NS: u64 = 1_000_000;

/// Returns frames without states. The run's last record has the time `end_ns`.
pub(super) fn before(run: &Run, detection: &Detection, end_ns: u64) -> Frames {
    let recorded = steps::by_fault(&run.observations);
    let mut failed_ns = detection.certain_ns.unwrap_or(end_ns);

    let (part_of, mut list) = if let Some((whole, played)) = sequence::before(run, detection)
        && let Some(records) = recorded.get(&whole.id)
    {
        failed_ns = sequence::failed_ns(detection).min(end_ns);
        let list = of_sequence(run, whole, &played, records.values().copied());
        (Some(whole.fault.clone()), list)
    } else {
        of_faults(run, detection, &recorded, failed_ns)
    };

    // The reads and the statuses that follow a step of a sequence belong to its frame, even if they come after the failure.
    let next = list.iter().find(|frame| frame.from_ns > failed_ns);
    let mut to_ns = match next.filter(|next| next.number > 0 || next.is_repair) {
        Some(next) => next.from_ns.min(failed_ns + AFTERMATH_NS),
        None => failed_ns.saturating_add(RECORDED_WITHIN_NS),
    };

    list.retain(|frame| frame.from_ns <= failed_ns);
    let Some(first) = list.first() else {
        return Frames::default();
    };
    let from_ns = first.from_ns.saturating_sub(LEAD_IN_NS);
    list.insert(0, frame(from_ns, "before", "Before the first step"));

    for frame in list.iter_mut().rev() {
        frame.to_ns = to_ns.saturating_sub(1);
        to_ns = frame.from_ns;
    }
    for next in 1..list.len() {
        list[next].number = list[next].number.max(list[next - 1].number + 1);
    }

    Frames {
        part_of,
        list,
        ..Frames::default()
    }
}

fn frame(from_ns: u64, name: &str, sentence: &str) -> Frame {
    Frame {
        name: shortened(name, LONGEST),
        sentence: shortened(sentence, LONGEST),
        from_ns,
        ..Frame::default()
    }
}

/// Returns a frame for each step that has begun, and for the repairs at the end.
fn of_sequence<'a>(
    run: &Run,
    whole: &Injection,
    played: &PlayedSequence,
    records: impl Iterator<Item = &'a StepRecord>,
) -> Vec<Frame> {
    let names = run.names();
    let (of_steps, repairs): (Vec<_>, Vec<_>) =
        records.partition(|record| record.position.is_some());

    // The role `leader` stood for the node of the step's record that has no letter in that step.
    let node_of = |position: usize, step: &Step, role: Role| {
        if role != Role::Leader {
            return played.node_of(role);
        }

        // The record of such a step also has the nodes of the blocks that stay in force.
        if matches!(step, Step::AlsoBlock(..) | Step::Release(_)) {
            return None;
        }
        let lettered = Vec::from_iter(step.roles().into_iter().map(|role| played.node_of(role)));
        let record = of_steps.iter().find(|it| it.position == Some(position))?;
        let mut nodes = record.nodes.iter().map(|node| names.of(node).to_owned());
        nodes.find(|node| !lettered.contains(&Some(node.clone())))
    };
    let sentences = played.steps.sentences(played.has_leader, &node_of);

    let mut list = Vec::new();
    for own in of_steps.chunk_by(|record, next| record.position == next.position) {
        let number = own[0].position.unwrap_or_default();
        let Some(step) = played.steps.steps.get(number.wrapping_sub(1)) else {
            continue;
        };

        // A restart has two records, and an action has a record for each try.
        let error = own[own.len() - 1].error.as_deref();
        let name = step.text_with(|role| node_of(number, step, role));
        let sentence = sentences[number - 1].trim_end_matches('.');
        list.push(Frame {
            number,
            error: error.map(|error| shortened(error, LONGEST)),
            ..frame(own[0].time_ns, &name, sentence)
        });
    }

    for own in repairs.chunk_by(|record, next| next.time_ns < record.time_ns + AT_ONCE_NS) {
        let clauses = own.iter().map(|it| names.in_sentence(&it.description));
        let clauses = Vec::from_iter(clauses).join(", ");
        let sentence = format!("At the end of the sequence, {clauses}");
        list.push(Frame {
            is_repair: true,
            ..frame(own[0].time_ns, &format!("end: {clauses}"), &sentence)
        });
    }
    if let Some([_, healed_ns]) = whole.healed_ns.filter(|_| played.had_ended) {
        let sentence = "After the sequence, the workload ran";
        list.push(frame(healed_ns, "end: the workload ran", sentence));
    }
    list
}

/// Returns a frame for the start and for the heal of each of the last faults, and the name of their scenario.
fn of_faults(
    run: &Run,
    detection: &Detection,
    recorded: &BTreeMap<u64, BTreeMap<u32, &StepRecord>>,
    failed_ns: u64,
) -> (Option<String>, Vec<Frame>) {
    let names = run.names();
    let mut windows = faults::windows(run);
    windows.retain(|window| window.from_ns <= failed_ns);
    let Some(last) = windows.last().map(|window| window.injection) else {
        return (None, Vec::new());
    };

    let of_last = windows.iter().position(|it| it.injection.id == last.id);
    let usual = of_last.filter(|_| last.part_of.is_some());
    let usual = usual.unwrap_or(windows.len().saturating_sub(LAST_FAULTS));
    let linked = detection.blame.linked();
    let suspect = linked.first().map_or(usual, |suspect| {
        windows.partition_point(|window| window.from_ns < suspect.from_ns)
    });
    let shown = &windows[usual.min(suspect)..];

    let mut starts = Vec::new();
    let mut heals = Vec::new();
    for fault in shown.iter().map(|window| window.injection) {
        let targets = Vec::from_iter(fault.targets.iter().map(|node| names.of(node)));
        let name = format!("{} {}", fault.fault, targets.join("+"));
        let name = name.trim_end();
        let from_ns = fault.injected_ns.unwrap_or(fault.planned_ns)[0];
        starts.push(frame(from_ns, name, &fault.words()));

        if let Some(healed_ns) = heal_began_ns(run, fault) {
            let sentence = format!("The fault ended: {}", fault.words());
            heals.push(frame(healed_ns, &format!("end of {name}"), &sentence));
        }
    }

    // The harmless steps of a scenario are no faults.
    let of_scenario = recorded
        .get(&last.id)
        .into_iter()
        .flat_map(|it| it.values());
    for record in of_scenario.filter(|record| record.acts_as.is_none()) {
        let words = names.in_sentence(&record.description);
        starts.push(frame(record.time_ns, &words, &words));
    }

    heals.retain(|heal| {
        let soon = heal.from_ns..heal.from_ns + AT_ONCE_NS;
        !starts.iter().any(|start| soon.contains(&start.from_ns))
    });
    starts.extend(heals);
    starts.sort_by_key(|frame| frame.from_ns);

    let is_one_scenario = shown.iter().all(|window| window.injection.id == last.id);
    (last.part_of.clone().filter(|_| is_one_scenario), starts)
}

/// The record of a scenario's kill ends only after its node has started again.
fn heal_began_ns(run: &Run, fault: &Injection) -> Option<u64> {
    let [healed_ns, _] = fault.healed_ns?;
    if fault.part_of.is_none() {
        return Some(healed_ns);
    }

    let just_before = healed_ns
        .saturating_sub(AT_ONCE_NS)
        .max(fault.planned_ns[0])..healed_ns;
    let mut changes = observation::starts_and_ends(&run.observations);
    let start = changes.find(|(at_ns, _, is_up)| *is_up && just_before.contains(at_ns));
    Some(start.map_or(healed_ns, |(at_ns, ..)| at_ns))
}
