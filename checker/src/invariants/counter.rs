//! A counter that only has to converge, as in Maelstrom's g-counter and pn-counter.
//!
//! A final read must be the sum of all additions that were acknowledged before it, and of any choice of the
//! others that had begun. Earlier reads may miss any addition, but cannot count one that had not begun.

use crate::anomaly::AnomalyKind;
use crate::history;
use crate::invariants::final_reads::FinalReads;
use crate::invariants::part::{Finding, Outcome, Part, Tally};
use crate::invariants::sums::Sums;
use crate::models::Spoken as _;
use crate::models::counter::{Counter, Op};
use crate::words::count;

/// An operation that did not fail, with the amount that it added or the sum that it read.
#[derive(Clone, Copy)]
struct Counted {
    number: usize,
    begin: usize,
    /// `usize::MAX` if the outcome is unknown.
    end: usize,
    value: i64,
}

/// O(n log n), and for each final read O(n) and the work of [`Sums::of`].
pub(super) fn judge(part: &Part<'_>) -> Result<Outcome, String> {
    let initial = part.history.initial();
    let can = || format!("a counter cannot hold {initial} at first; it can hold a whole number");
    let initial = match initial.is_null() {
        true => 0,
        false => i128::from(initial.as_i64().ok_or_else(can)?),
    };
    let (adds, reads) = parse(part)?;
    let invented = invented(initial, &adds, &reads);
    let finals = FinalReads::of(part);
    let (mut wrong, mut right, mut is_open) = (Vec::new(), 0, false);
    let acknowledged = adds.iter().filter(|add| add.end != usize::MAX);
    let last_end = acknowledged.clone().map(|add| add.end).max();
    let is_final = |read: &&Counted| finals.numbers.binary_search(&read.number).is_ok();
    for read in reads.iter().filter(is_final) {
        // Without a wait, a read among the additions may be stale.
        if !finals.follow_a_wait && Some(read.begin) < last_end {
            continue;
        }
        let due = Due::at(initial, &adds, read);
        match due.allows(read.value.into(), part) {
            Some(true) => right += 1,
            Some(false) => wrong.push((read, due)),
            None => is_open = true,
        }
    }
    let all = count(right + wrong.len() as u64, finals.noun());
    let some_wrong = wrong.first().map(|(read, due)| {
        let is_short =
            i128::from(read.value) < due.bounds()[0] && adds.iter().all(|add| add.value >= 0);
        let anomaly = match (right, is_short) {
            (1.., _) => AnomalyKind::StaleFinalRead,
            (0, true) => AnomalyKind::LostAddition,
            (0, false) => AnomalyKind::WrongSum,
        };
        let finding = Finding {
            anomaly,
            operations: vec![read.number],
            reason: due.describe(),
        };
        (finding, format!("{} of {all}", wrong.len()))
    });
    let invented = invented.of(&count(reads.len() as u64, "read"));
    if let Some(outcome) = Outcome::invalid(invented.into_iter().chain(some_wrong)) {
        return Ok(outcome);
    }
    let last_begin = reads.iter().rfind(is_final).map(|read| read.begin);
    Ok(match () {
        () if is_open && part.meter.is_over() => Outcome::out_of_budget(),
        () if is_open => Outcome::unknown(
            "the additions of unknown outcome can make too many different sums".into(),
        ),
        () if right == 0 || last_begin < last_end => Outcome::unknown(format!(
            "no {} succeeded after the last addition; end the test with a read",
            finals.noun()
        )),
        () => Outcome::valid(format!(
            "the counter converged, with {} in {all}",
            count(acknowledged.count() as u64, "acknowledged addition")
        )),
    })
}

/// Returns the additions and the reads, in the order of their invocations.
fn parse(part: &Part<'_>) -> Result<(Vec<Counted>, Vec<Counted>), String> {
    let (mut adds, mut reads) = (Vec::new(), Vec::new());
    for (number, call) in part.all() {
        if call.operation.outcome == history::Outcome::Fail {
            continue;
        }
        let counted = |value| Counted {
            number,
            begin: call.operation.invoke(),
            end: call
                .answer()
                .and(call.operation.complete())
                .unwrap_or(usize::MAX),
            value,
        };
        match Counter.hear(&call)? {
            Some((Op::Add(amount), _)) => adds.push(counted(amount)),
            Some((Op::Read, Some(sum))) => reads.push(counted(sum)),
            _ => {}
        }
    }
    Ok((adds, reads))
}

/// Finds reads beyond the bounds of the additions that had begun.
fn invented(initial: i128, adds: &[Counted], reads: &[Counted]) -> Tally {
    let mut bounds = vec![[initial; 2]];
    for add in adds {
        let ([low, high], amount) = (bounds[bounds.len() - 1], i128::from(add.value));
        bounds.push([low + amount.min(0), high + amount.max(0)]);
    }
    let mut tally = Tally::default();
    for read in reads {
        let [low, high] = bounds[adds.partition_point(|add| add.begin < read.end)];
        if !(low..=high).contains(&read.value.into()) {
            tally.add(|| Finding {
                anomaly: AnomalyKind::CountedTooMuch,
                operations: vec![read.number],
                reason: format!(
                    "The additions that had begun by then can only make {low} to {high}."
                ),
            });
        }
    }
    tally
}

/// The additions that a final read must count, and those that it may.
struct Due {
    certain: i128,
    optional: Vec<i64>,
}

impl Due {
    fn at(initial: i128, adds: &[Counted], read: &Counted) -> Due {
        let mut due = Due {
            certain: initial,
            optional: Vec::new(),
        };
        for add in adds.iter().take_while(|add| add.begin < read.end) {
            match add.end < read.begin {
                true => due.certain += i128::from(add.value),
                false => due.optional.push(add.value),
            }
        }
        due
    }

    fn bounds(&self) -> [i128; 2] {
        let amounts = self.optional.iter().map(|amount| i128::from(*amount));
        amounts.fold([self.certain; 2], |[low, high], amount| {
            [low + amount.min(0), high + amount.max(0)]
        })
    }

    /// Returns whether a choice of the additions makes this sum. `None` if that is too hard to decide.
    fn allows(&self, sum: i128, part: &Part<'_>) -> Option<bool> {
        let [low, high] = self.bounds();
        match sum {
            _ if !(low..=high).contains(&sum) => Some(false),
            _ if [low, high, self.certain].contains(&sum) => Some(true),
            _ => Some(Sums::of(self.optional.clone(), part.meter)?.contains(sum - self.certain)),
        }
    }

    fn describe(&self) -> String {
        let sum = format!(
            "The additions that were acknowledged before it make {}",
            self.certain
        );
        let [low, high] = self.bounds();
        match self.optional.len() {
            0 => format!("{sum}."),
            open => format!(
                "{sum}. With {} that it may or may not count, the counter can hold {low} to {high}, but no choice gives that reply.",
                count(open as u64, "addition")
            ),
        }
    }
}
