//! The steps of a shrunk plan, with all that Ordeal does after them.

use records::faults::sequence::{Sequence, Step};
use records::plan::Plan;
use verdict::findings::{Finding, played_at};

/// Returns the lines that list each sequence of the finding's smallest plan, as a replay plays it.
pub(super) fn lines(finding: &Finding, plan: &Plan) -> Vec<String> {
    let played = played_at(finding.example());
    let faults = plan.stimulus.schedule.iter();
    let sequences = Vec::from_iter(faults.filter_map(|fault| Sequence::of_spec(&fault.spec)));

    let mut lines = Vec::new();
    for copies in sequences.chunk_by(Sequence::eq) {
        let sequence = &copies[0];
        lines.extend(report::sequence::numbered(sequence, played));
        lines.push(format!("steps: {sequence}"));
        lines.push(format!("afterwards, Ordeal {}", ending(sequence)));

        if copies.len() > 1 {
            lines.push(format!("the run does all of this {} times", copies.len()));
        }
    }

    if played.is_some_and(|played| played.had_ended) {
        lines.push("the failure shows only in the workload that follows".into());
    }
    lines.push(if finding.examination.needs_every_step() {
        "every step is needed: with fewer steps, the failure is absent or rarer".into()
    } else {
        "some steps may not be needed, because experiments are missing".into()
    });
    lines
}

/// Says what Ordeal does after the last step, as a clause without its subject.
fn ending(sequence: &Sequence) -> String {
    let mut text = String::new();

    let steps = sequence.ending();
    if !steps.is_empty() {
        text += &format!("ends the faults ({}), ", Sequence { steps });
    }
    if sequence
        .steps
        .iter()
        .any(|step| matches!(step, Step::Run { .. }))
    {
        text += "runs the undo of each action that has one, restores any changed members, ";
    }
    text + "lets the nodes catch up, reads at every node, and writes once"
}
