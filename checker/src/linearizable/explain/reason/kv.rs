//! Reasons for keys with texts: which part of the text is missing, and who wrote it.

use smol_str::SmolStr;

use crate::anomaly::AnomalyKind;
use crate::linearizable::explain::late::Missed;
use crate::linearizable::explain::reason::{CallOf, Case, Explained, Reason, named};
use crate::linearizable::part::AT_FIRST;
use crate::models::Call;
use crate::models::kv::{Kv, Op};
use crate::words::{begin, show};

impl Explained for Kv {
    const MISSING: &'static [AnomalyKind] = &[AnomalyKind::LostText];

    fn catches_up<'a>(missed: &Missed<'a, Self>) -> Option<&'a CallOf<Self>> {
        let has = |get: &CallOf<Kv>, part: &str| {
            get.reply.as_ref().is_some_and(|text| text.contains(part))
        };
        let written = missed.before.iter().filter_map(|call| match &call.op {
            Op::Put(part) | Op::Append(part) => Some(part.as_str()),
            Op::Get => None,
        });
        // A later put may have replaced the earlier parts.
        let lacking = written.rev().find(|part| !has(missed.read, part))?;
        missed.find(|get| has(get, lacking))
    }

    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        let gets = case.certain().filter_map(|(at, call)| match call.op {
            Op::Get => Some((at, call.reply.as_ref()?)),
            _ => None,
        });
        let gets: Vec<(u32, &SmolStr)> = gets.collect();
        let each = |tell: fn(&Case<'_, Self>, u32, &SmolStr) -> Option<String>, name| {
            let text = gets.iter().find_map(|(at, text)| tell(case, *at, text));
            text.map(named(name))
        };
        each(unwritten, AnomalyKind::UnwrittenText)
            .or_else(|| each(missing, AnomalyKind::LostText))
            .or_else(|| each(swapped, AnomalyKind::ReorderedTexts))
            .or_else(|| shorter(case, &gets).map(named(AnomalyKind::StaleRead)))
    }
}

fn text(value: &str) -> String {
    show(&value.into())
}

/// A text that is longer than all that was written by then, or that nobody began to write.
fn unwritten(case: &Case<'_, Kv>, at: u32, reported: &SmolStr) -> Option<String> {
    let end = case.call(at).end;
    let began = case.all().filter(|(_, call)| call.start < end);
    let parts = began.filter_map(|(_, call)| match &call.op {
        Op::Put(part) | Op::Append(part) if !part.is_empty() => Some(part),
        _ => None,
    });
    let parts: Vec<&SmolStr> = parts.collect();
    if reported.is_empty() || parts.iter().any(|part| reported.contains(part.as_str())) {
        return None;
    }
    Some(format!(
        "Nobody had begun to write any part of {} by then.",
        text(reported)
    ))
}

/// A text that lacks a part that was written before, and that no put can have replaced.
fn missing(case: &Case<'_, Kv>, get: u32, reported: &SmolStr) -> Option<String> {
    let get = case.call(get);
    let lost = case.certain().find_map(|(at, call)| {
        let (Op::Put(part) | Op::Append(part)) = &call.op else {
            return None;
        };
        let mut all = case.all();
        let replaced = all.any(|(other, put)| {
            other != at
                && matches!(put.op, Op::Put(_))
                && put.end > call.start
                && put.start < get.end
        });
        (call.end < get.start && !replaced && !reported.contains(part.as_str()))
            .then_some((at, part))
    });
    let (at, part) = lost?;
    Some(format!(
        "That text lacks {}: {}, and no put replaced it.",
        text(part),
        case.had(at, "written it")
    ))
}

/// A text with two parts in another order than they were appended.
fn swapped(case: &Case<'_, Kv>, _: u32, reported: &SmolStr) -> Option<String> {
    let place = |part: &SmolStr| {
        let mut places = reported.match_indices(part.as_str());
        let first = places.next()?.0;
        places.next().is_none().then_some(first)
    };
    let appended = || {
        case.certain().filter_map(|(at, call)| match &call.op {
            Op::Append(part) => Some((at, part, call, place(part)?)),
            _ => None,
        })
    };
    let twice = |part: &SmolStr| {
        let same = case.all().filter(|(_, call)| match &call.op {
            Op::Put(other) | Op::Append(other) => other.contains(part.as_str()),
            Op::Get => false,
        });
        same.count() > 1
    };
    for (first, earlier, one, here) in appended() {
        for (then, later, other, there) in appended() {
            if one.end < other.start && there < here && !twice(earlier) && !twice(later) {
                return Some(format!(
                    "{} had appended {} before {} began to append {}, so it must stand before that.",
                    begin(&case.who(first)),
                    text(earlier),
                    case.who(then),
                    text(later)
                ));
            }
        }
    }
    None
}

/// A later get that lacks what an earlier one found, although there was no put.
fn shorter(case: &Case<'_, Kv>, gets: &[(u32, &SmolStr)]) -> Option<String> {
    let is_put = |call: &Call<Op, SmolStr>| matches!(call.op, Op::Put(_));
    if (case.all()).any(|(_, call)| is_put(call) && call.operation != AT_FIRST) {
        return None;
    }
    for (one, before) in gets {
        for (other, reported) in gets {
            let is_later = case.call(*one).end < case.call(*other).start;
            if is_later && !reported.starts_with(before.as_str()) {
                return Some(format!(
                    "Without a put a text only grows, but {} did not find {}, which {} had found before.",
                    case.who(*other),
                    text(before),
                    case.who(*one)
                ));
            }
        }
    }
    None
}
