//! Checks the evidence of the nodes while it grows.

use std::path::Path;

use checker::whitebox::Judge;
use checker::whitebox::lines::Merged;

use super::Violations;
use records::run::evidence;
use stdx::whole_lines::WholeLines;

/// Age in nanoseconds from which events are judged. By then other nodes have usually written their earlier events.
const SETTLED_NS: u64 = 200_000_000;

/// The white-box check on the evidence so far.
pub(super) struct EvidenceCheck<'a> {
    folder: &'a Path,
    nodes: u16,
    events: Merged<WholeLines>,
    judge: Judge,
}

impl<'a> EvidenceCheck<'a> {
    pub(super) fn new(folder: &'a Path, nodes: u16) -> EvidenceCheck<'a> {
        let files = (1..=nodes).map(|node| WholeLines::of(evidence::file(folder, node)));
        EvidenceCheck {
            folder,
            nodes,
            events: Merged::new(files),
            judge: Judge::new(),
        }
    }

    /// Judges the new events, and returns all violations of safety. `now_ns` is the machine's monotonic clock.
    pub(super) fn check(&mut self, now_ns: u64) -> Option<Violations> {
        let until_ns = now_ns.saturating_sub(SETTLED_NS);
        self.judge_until(until_ns)?;
        // A paused node writes its last events late, so the judge may have got them out of order. A second judge
        // reads everything in the order of time.
        *self = EvidenceCheck::new(self.folder, self.nodes);
        self.judge_until(until_ns)
    }

    fn judge_until(&mut self, until_ns: u64) -> Option<Violations> {
        for (place, event) in self.events.until(until_ns) {
            self.judge.observe(place, &event);
        }
        // Only the check after the run knows what damaged evidence still proves.
        if !self.events.failures().is_empty() {
            return None;
        }
        let broken = self.judge.violations().iter().map(|one| one.invariant);
        let mut broken = broken.filter(|invariant| !invariant.is_of_liveness());
        let first = broken.next()?;
        Some(Violations {
            violations: 1 + broken.count() as u64,
            first: format!("a node broke {first} ({})", first.statement()),
        })
    }
}
