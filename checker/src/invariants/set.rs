//! A set that only grows and only has to converge, as in Maelstrom's g-set and broadcast.
//!
//! An element is *known* once an add of it was acknowledged or a read returned it. A final read must have each
//! element that was known when it began. Earlier reads may be stale. No read may invent an element.

use crate::anomaly::AnomalyKind;
use crate::history::{self, Datum};
use crate::invariants::final_reads::FinalReads;
use crate::invariants::part::{Finding, Outcome, Part, Tally};
use crate::models::container::Items;
use crate::words::{count, show};

/// An acknowledged element may go unread without making the verdict unknown, if there are at most this many,
/// or at most one in a hundred. Without a wait for convergence, some adds always end after the last read began.
const UNREAD: u64 = 10;

/// Everything that the history says about one element.
struct Element<'a> {
    value: Datum<'a>,
    /// Time at which the first add began that did not fail. A time is an event plus one.
    offered: Option<usize>,
    has_failed_add: bool,
    is_acknowledged: bool,
    /// Time from which the element is known, and the operation that shows it.
    known: Option<(usize, Option<usize>)>,
    /// The read that began last of those that have the element.
    last_read: Option<usize>,
    /// Number of final reads that have it, of those that began after it was known.
    final_reads: usize,
}

#[derive(Default)]
struct Elements<'a> {
    items: Items,
    all: Vec<Element<'a>>,
}

impl<'a> Elements<'a> {
    fn get(&mut self, value: Datum<'a>) -> &mut Element<'a> {
        let at = self.items.number(value) as usize;
        if at == self.all.len() {
            self.all.push(Element {
                value,
                offered: None,
                has_failed_add: false,
                is_acknowledged: false,
                known: None,
                last_read: None,
                final_reads: 0,
            });
        }
        &mut self.all[at]
    }
}

impl Element<'_> {
    fn know(&mut self, time: usize, by: Option<usize>) {
        self.known = Some(self.known.map_or((time, by), |known| known.min((time, by))));
    }

    fn name(&self) -> String {
        show(&self.value.to_value())
    }

    /// Explains a read that has the element before anybody can have added it.
    fn invented(&self, read: usize) -> Finding {
        let name = self.name();
        let reason = match self.has_failed_add {
            true => format!("The add of {name} failed, so it must not take effect."),
            false => format!("Nobody had begun to add {name} by then."),
        };
        Finding {
            anomaly: AnomalyKind::ReadOfUnaddedElement,
            operations: vec![read],
            reason,
        }
    }
}

/// O(n log n + m) for n operations whose reads return m elements in all.
pub(super) fn judge(part: &Part<'_>) -> Result<Outcome, String> {
    let mut elements = Elements::default();
    let reads = adds(part, &mut elements)?;
    let finals = FinalReads::of(part);
    let begin = |number: usize| part.operation(number).invoke() + 1;
    let end = |number: usize| {
        part.operation(number)
            .complete()
            .map_or(usize::MAX, |event| event + 1)
    };
    let members = |number: usize| {
        let reply = part.history.answer(part.operation(number));
        reply.and_then(Datum::list).into_iter().flatten()
    };
    for &read in &reads {
        members(read).for_each(|value| elements.get(value).know(end(read), Some(read)));
    }
    let mut known: Vec<usize> = (elements
        .all
        .iter()
        .filter(|element| element.offered.is_some()))
    .filter_map(|element| Some(element.known?.0))
    .collect();
    known.sort_unstable();
    let (mut invented, mut stale, mut repeating) = (Tally::default(), 0, 0);
    for &read in &reads {
        let is_final = finals.numbers.binary_search(&read).is_ok();
        let (mut has_known, mut repeats, mut strange) = (0, false, None);
        for value in members(read) {
            let element = elements.get(value);
            if element.last_read.replace(read) == Some(read) {
                repeats = true;
            } else if element.offered.is_none_or(|since| since > end(read)) {
                strange = strange.or(Some(value));
            } else if element.known.is_some_and(|(since, _)| since < begin(read)) {
                has_known += 1;
                element.final_reads += usize::from(is_final);
            }
        }
        if let Some(value) = strange {
            invented.add(|| elements.get(value).invented(read));
        }
        stale += u64::from(has_known < known.partition_point(|since| *since < begin(read)));
        repeating += u64::from(repeats);
    }
    let [mut lost, mut late] = [(); 2].map(|()| Tally::default());
    let (mut checked, mut unread) = (0, 0);
    for element in elements
        .all
        .iter()
        .filter(|element| element.offered.is_some())
    {
        let Some((since, by)) = element.known else {
            continue;
        };
        let due = &finals.numbers[finals.numbers.partition_point(|read| begin(*read) < since)..];
        checked += u64::from(!due.is_empty());
        unread +=
            u64::from(due.is_empty() && element.is_acknowledged && element.last_read.is_none());
        if element.final_reads == due.len() {
            continue;
        }
        let example = |anomaly, others: &str| {
            let mut due = due.iter().copied();
            let lacks = |read: &usize| !members(*read).any(|value| value.is(element.value.cell()));
            Finding {
                anomaly,
                operations: by.into_iter().chain(due.rfind(lacks)).collect(),
                reason: format!("The {} lacks {}{others}.", finals.noun(), element.name()),
            }
        };
        match element.last_read >= finals.numbers.first().copied() {
            true => late.add(|| {
                example(
                    AnomalyKind::StaleFinalRead,
                    ", although another read has it: the replicas did not converge",
                )
            }),
            false => lost.add(|| example(AnomalyKind::LostElement, ", and no later read has it")),
        }
    }
    let all = count(checked, "element");
    let found = [
        lost.of(&all),
        late.of(&all),
        invented.of(&count(reads.len() as u64, "read")),
    ];
    if let Some(outcome) = Outcome::invalid(found.into_iter().flatten()) {
        return Ok(outcome);
    }
    let noun = finals.noun();
    if checked == 0 {
        return Ok(Outcome::unknown(format!(
            "no {noun} succeeded after an element was added"
        )));
    }
    let unread_ones = format!("no read covers {}", count(unread, "acknowledged element"));
    if unread > UNREAD.max(checked / 100) {
        return Ok(Outcome::unknown(format!(
            "{unread_ones}; end the test with a read"
        )));
    }
    let mut sentence = format!(
        "the set converged, with {all} in {}; {} of {} stale",
        count(finals.numbers.len() as u64, noun),
        stale,
        count(reads.len() as u64, "read")
    );
    if repeating > 0 {
        sentence += &format!(", {repeating} with an element twice");
    }
    if unread > 0 {
        sentence += &format!("; {unread_ones}");
    }
    Ok(Outcome::valid(sentence))
}

/// Notes the first content and all adds. Returns the reads that succeeded.
fn adds<'a>(part: &Part<'a>, elements: &mut Elements<'a>) -> Result<Vec<usize>, String> {
    let initial = part.history.initial();
    if !initial.is_null() {
        let can =
            || format!("a set cannot hold {initial} at first; it can hold a list of elements");
        for value in initial.list().ok_or_else(can)? {
            let element = elements.get(value);
            element.offered = Some(0);
            element.know(0, None);
        }
    }
    let mut reads = Vec::new();
    for (number, call) in part.all() {
        let operation = call.operation;
        match (call.verb(), call.answer()) {
            ("read", None) => {}
            ("read", Some(reply)) if reply.is_null() || reply.list().is_some() => {
                reads.push(number)
            }
            ("read", Some(_)) => return call.wrong_value("a list of elements"),
            ("add" | "broadcast", _) if operation.outcome == history::Outcome::Fail => {
                elements.get(call.argument()).has_failed_add = true;
            }
            ("add" | "broadcast", reply) => {
                let element = elements.get(call.argument());
                element.offered.get_or_insert(operation.invoke() + 1);
                if let Some(event) = reply.and(operation.complete()) {
                    element.is_acknowledged = true;
                    element.know(event + 1, Some(number));
                }
            }
            _ => return call.unknown_verb("a set that converges knows add, broadcast and read"),
        }
    }
    Ok(reads)
}
