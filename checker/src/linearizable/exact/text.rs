//! Exact and near-linear check for a key with a text that clients replace and extend, if nobody writes
//! the same part twice.
//!
//! A get shows the whole text: the part of the last put, and the parts that were appended to it, in
//! their order. So it also shows which write followed directly on which. That makes the last part the
//! value of a register: a put writes its part, an append that a get shows is a compare-and-set from the
//! part before it to its own part, and a get reads the last part of its text. An append that no get
//! shows can follow any write, so it is a write too. The calls are linearizable iff those of the
//! register are, and [`zones`] decides that.
//!
//! No part may begin with another one. Then a text can be divided into parts in one way only.

use smol_str::SmolStr;

use crate::anomaly::AnomalyKind;
use crate::hash::Map;
use crate::linearizable::exact::Exact;
use crate::linearizable::register::zones::{self, Zones};
use crate::models::Call;
use crate::models::kv::Op;
use crate::models::register::{Action, INITIAL, Interned, Step};
use crate::models::register_clusters::Contradiction;

/// Judges puts, appends and gets. O(n log n + m) for n calls whose gets return m bytes in total.
pub fn judge(calls: &[Call<Op, SmolStr>]) -> Exact {
    let emptied = match emptied(calls) {
        Ok(emptied) => emptied,
        Err(()) => return Exact::NotForThis,
    };
    let Some(parts) = Parts::of(calls) else {
        return Exact::NotForThis;
    };
    let mut texts = Texts::new(&parts);
    // For each get the last part of its text.
    let mut found = vec![None; calls.len()];
    for (at, call) in calls
        .iter()
        .enumerate()
        .filter(|(_, call)| call.op == Op::Get)
    {
        match &call.reply {
            Some(text) => match texts.last(text, at as u32) {
                Ok(part) => found[at] = Some(part),
                Err(wrong) => return wrong,
            },
            // A get that shows nothing has no place in the order, which must be complete.
            None if call.must => return Exact::NotForThis,
            None => {}
        }
    }
    let (mut steps, mut places) = (Vec::new(), Vec::new());
    for (at, call) in (0..).zip(calls) {
        let action = match &call.op {
            _ if emptied == Some(at) => continue,
            Op::Get => match found[at as usize] {
                Some(part) => Action::Read(part),
                None => continue,
            },
            Op::Put(part) => Action::Write(parts.number(part)),
            Op::Append(part) => {
                let part = parts.number(part);
                match texts.before[part as usize] {
                    Some((before, _)) => Action::Cas(before, part),
                    None => Action::Write(part),
                }
            }
        };
        places.push(at);
        steps.push(Step {
            operation: call.operation,
            start: call.start,
            end: call.end,
            must: call.must,
            action,
        });
    }
    match zones::judge(&steps, parts.sorted.len() + 1) {
        Zones::Linearizable(order) => {
            let order = order.into_iter().map(|step| places[step as usize]);
            Exact::Linearizable(Some(emptied.into_iter().chain(order).collect()))
        }
        Zones::Contradiction(found) => Exact::Wrong {
            calls: texts.members(&found, &steps, &places),
            name: AnomalyKind::NotLinearizable,
        },
        Zones::NotDistinct | Zones::Undecided => Exact::NotForThis,
    }
}

/// Returns the put that empties the text before all other calls begin. Test suites often begin so.
///
/// # Errors
/// Several calls can have left the text empty, so an empty reply does not identify one of them.
fn emptied(calls: &[Call<Op, SmolStr>]) -> Result<Option<u32>, ()> {
    let is_empty = |op: &Op| matches!(op, Op::Put(part) | Op::Append(part) if part.is_empty());
    let mut empty = (0..).zip(calls).filter(|(_, call)| is_empty(&call.op));
    let Some((at, first)) = empty.next() else {
        return Ok(None);
    };
    let is_first = |(other, call): (u32, &Call<Op, SmolStr>)| other == at || call.start > first.end;
    let is_alone = first.must && matches!(first.op, Op::Put(_)) && empty.next().is_none();
    match is_alone && (0..).zip(calls).all(is_first) {
        true => Ok(Some(at)),
        false => Err(()),
    }
}

/// All parts that were written. The number of a part is one more than its position.
struct Parts<'a> {
    /// The parts in order, and whether a put wrote them.
    sorted: Vec<(&'a str, bool)>,
}

impl<'a> Parts<'a> {
    /// Returns `None` if a part is there twice or begins with another one.
    fn of(calls: &'a [Call<Op, SmolStr>]) -> Option<Parts<'a>> {
        let part = |call: &'a Call<Op, SmolStr>| match &call.op {
            Op::Put(part) => Some((part.as_str(), true)),
            Op::Append(part) => Some((part.as_str(), false)),
            Op::Get => None,
        };
        let parts = calls.iter().filter_map(part);
        let mut sorted: Vec<(&str, bool)> = parts.filter(|(part, _)| !part.is_empty()).collect();
        sorted.sort_unstable();
        let is_unclear = |pair: &[(&str, bool)]| pair[1].0.starts_with(pair[0].0);
        (!sorted.windows(2).any(is_unclear)).then_some(Parts { sorted })
    }

    fn number(&self, part: &str) -> Interned {
        self.sorted.partition_point(|(other, _)| *other <= part) as Interned
    }

    /// Returns the part that a text begins with. No other part can lie between it and the text.
    fn first(&self, text: &str) -> Option<Interned> {
        let number = self.number(text);
        let (part, _) = self.sorted.get((number as usize).checked_sub(1)?)?;
        text.starts_with(part).then_some(number)
    }

    fn get(&self, number: Interned) -> (&'a str, bool) {
        self.sorted[number as usize - 1]
    }
}

/// The order of the parts, as the gets show it.
struct Texts<'a> {
    parts: &'a Parts<'a>,
    /// For each append that a get shows: the part before its own, and the get.
    before: Vec<Option<(Interned, u32)>>,
    /// The longest text that begins with each put, and the longest one without a put.
    longest: Map<Interned, Longest<'a>>,
    /// For each part the put that its text begins with.
    put: Vec<Interned>,
}

#[derive(Default)]
struct Longest<'a> {
    text: &'a str,
    /// Length of the text up to the end of each part, and the part.
    ends: Vec<(usize, Interned)>,
    /// The get that returned it.
    get: u32,
}

impl<'a> Texts<'a> {
    fn new(parts: &'a Parts<'a>) -> Texts<'a> {
        Texts {
            parts,
            before: vec![None; parts.sorted.len() + 1],
            longest: Map::default(),
            put: vec![INITIAL; parts.sorted.len() + 1],
        }
    }

    /// Returns the last part of the text that a get returned.
    ///
    /// # Errors
    /// The text has parts that nobody wrote, or contradicts that of another get.
    fn last(&mut self, text: &'a SmolStr, get: u32) -> Result<Interned, Exact> {
        let text = text.as_str();
        let unwritten = || Exact::Wrong {
            calls: vec![get],
            name: AnomalyKind::UnwrittenText,
        };
        if text.is_empty() {
            return Ok(INITIAL);
        }
        let first = self.parts.first(text).ok_or_else(unwritten)?;
        let (part, is_put) = self.parts.get(first);
        let put = if is_put { first } else { INITIAL };
        let longest = self.longest.entry(put).or_insert_with(|| Longest {
            text: if is_put { part } else { "" },
            ends: vec![(if is_put { part.len() } else { 0 }, put)],
            get,
        });
        if longest.text.starts_with(text) {
            let at = longest
                .ends
                .binary_search_by_key(&text.len(), |(end, _)| *end);
            return at.map(|at| longest.ends[at].1).map_err(|_| unwritten());
        }
        let contradicts = |other: u32| Exact::Wrong {
            calls: vec![other, get],
            name: AnomalyKind::ContradictingReads,
        };
        if !text.starts_with(longest.text) {
            return Err(contradicts(longest.get));
        }
        let (mut end, mut last) = longest.ends.last().copied().unwrap_or_default();
        while end < text.len() {
            let next = self.parts.first(&text[end..]).ok_or_else(unwritten)?;
            let (part, is_put) = self.parts.get(next);
            if is_put {
                return Err(unwritten());
            }
            if let Some((_, other)) = self.before[next as usize].replace((last, get)) {
                return Err(match other == get {
                    true => unwritten(),
                    false => contradicts(other),
                });
            }
            self.put[next as usize] = put;
            (end, last) = (end + part.len(), next);
            longest.ends.push((end, last));
        }
        (longest.text, longest.get) = (text, get);
        Ok(last)
    }

    /// Returns the calls of a contradiction, with the gets that show the order of its appends.
    fn members(&self, found: &Contradiction, steps: &[Step], places: &[u32]) -> Vec<u32> {
        let mut members = Vec::new();
        for step in found.members() {
            members.push(places[step as usize]);
            if let Action::Cas(_, part) = steps[step as usize].action {
                let longest = self.longest.get(&self.put[part as usize]);
                members.extend(longest.map(|longest| longest.get));
            }
        }
        members.sort_unstable();
        members.dedup();
        members
    }
}
