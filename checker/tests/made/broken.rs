//! Makes a reply of a valid history provably wrong. The proof follows from the history alone,
//! without a judge.

use std::collections::HashMap;

use checker::Kind;
use checker::models::ModelKind;
use serde_json::{Value, json};

use super::Op;

/// Maximum number of candidates to try.
const TRIED: usize = 400;

/// Changes a reply near the middle, or two replies of a container. Returns false if it finds no
/// change that is certainly wrong.
pub fn break_one(kind: ModelKind, all: &mut [Op]) -> bool {
    let answers = |f: &[&str]| -> Vec<usize> {
        let middle = all.len() / 2;
        (middle..all.len())
            .filter(|at| f.contains(&all[*at].f) && all[*at].kind == Some(Kind::Ok))
            .take(TRIED)
            .collect()
    };
    match kind {
        ModelKind::Register => stale(all, &answers(&["read"])),
        ModelKind::Queue => swap(all, &answers(&["dequeue"]), "enqueue", |x, y, _| {
            x.end < y.start
        }),
        ModelKind::Stack => swap(all, &answers(&["pop"]), "push", |x, y, first| {
            y.end < x.start && x.end < first.start
        }),
        ModelKind::PriorityQueue => {
            swap(all, &answers(&["delete-min"]), "insert", |x, y, first| {
                let smaller = x.argument.as_u64() < y.argument.as_u64();
                smaller && x.end < first.start && y.end < first.start
            })
        }
        ModelKind::Counter => too_little(all, &answers(&["read"])),
        ModelKind::Set | ModelKind::Log => lacking(all, &answers(&["read"])),
        ModelKind::Lock => both_hold(all),
        ModelKind::Kv => shortened(all, &answers(&["get"])),
        _ => false,
    }
}

/// Changes a read, so that it returns a value that was certainly overwritten. No other write may
/// have written the same value again. If there is no such read, a read returns a value that was
/// never written.
fn stale(all: &mut [Op], reads: &[usize]) -> bool {
    let installs = |op: &Op| match op.f {
        "write" => Some(op.argument.clone()),
        "cas" => Some(op.argument[1].clone()),
        _ => None,
    };
    for &at in reads {
        let read = &all[at];
        let same = |op: &&Op| op.key == read.key && op.kind != Some(Kind::Fail);
        let before = all[..at].iter().rev().take(1000).filter(same);
        let written: Vec<&Op> = before
            .filter(|op| op.f == "write" && op.kind == Some(Kind::Ok) && op.end < read.start)
            .collect();
        // The write that started last overwrites all writes that ended before it.
        let Some(hides) = written.iter().map(|op| op.start).max() else {
            continue;
        };
        for old in written.iter().take(20).map(|op| &op.argument) {
            let mut writers =
                (all.iter().filter(same)).filter(|op| installs(op).as_ref() == Some(old));
            if writers.all(|op| op.start > read.end || op.kind == Some(Kind::Ok) && op.end < hides)
            {
                all[at].answer = old.clone();
                return true;
            }
        }
    }
    let Some(&at) = reads.first() else {
        return false;
    };
    all[at].answer = json!(-1);
    true
}

/// Swaps the replies of two takes, the first of which ended before the second started. `wrong`
/// decides whether the swap is certainly wrong. Its arguments are the puts of both elements and the
/// first take.
fn swap(all: &mut [Op], takes: &[usize], put: &str, wrong: impl Fn(&Op, &Op, &Op) -> bool) -> bool {
    let put = |op: &&Op| op.f == put && op.kind == Some(Kind::Ok);
    let puts: HashMap<String, &Op> = (all.iter().filter(put))
        .map(|op| (op.argument.to_string(), op))
        .collect();
    let put_of = |at: usize| puts.get(&all[at].answer.to_string());
    let mut pairs = (takes.iter().enumerate())
        .flat_map(|(at, first)| takes[at + 1..].iter().map(move |second| (*first, *second)));
    let found = pairs.find(|(first, second)| {
        let (Some(x), Some(y)) = (put_of(*first), put_of(*second)) else {
            return false;
        };
        let (first, second) = (&all[*first], &all[*second]);
        first.key == second.key && first.end < second.start && wrong(x, y, first)
    });
    let Some((first, second)) = found else {
        return false;
    };
    let got = std::mem::take(&mut all[first].answer);
    all[first].answer = std::mem::replace(&mut all[second].answer, got);
    true
}

/// Changes a get so that it lacks the last part of a text that an earlier get has shown. Each part was
/// written once, so that shorter text cannot come back.
fn shortened(all: &mut [Op], gets: &[usize]) -> bool {
    let shorter = |op: &Op| {
        let text = op.answer.as_str()?.strip_suffix('.')?;
        Some(json!(text[..=text.rfind('.')?]))
    };
    let mut pairs = (gets.iter().enumerate())
        .flat_map(|(at, first)| gets[at + 1..].iter().map(move |second| (*first, *second)));
    let found = pairs.find_map(|(first, second)| {
        let (first, second) = (&all[first], (second, &all[second]));
        let is_later = first.key == second.1.key && first.end < second.1.start;
        shorter(first)
            .filter(|_| is_later)
            .map(|text| (second.0, text))
    });
    let Some((at, text)) = found else {
        return false;
    };
    all[at].answer = text;
    true
}

/// Changes a read to less than the sum that was certainly added.
fn too_little(all: &mut [Op], reads: &[usize]) -> bool {
    let Some(&at) = reads.first() else {
        return false;
    };
    let (key, start) = (all[at].key, all[at].start);
    let added = (all.iter())
        .filter(|op| op.key == key && op.f == "add" && op.kind == Some(Kind::Ok) && op.end < start);
    let sum: u64 = added.filter_map(|op| op.argument.as_u64()).sum();
    all[at].answer = json!(sum.saturating_sub(1));
    sum > 0
}

/// Removes an element from a read, although the element was certainly added before.
fn lacking(all: &mut [Op], reads: &[usize]) -> bool {
    for &at in reads {
        let (key, start) = (all[at].key, all[at].start);
        let mut added = (all.iter().rev()).filter(|op| {
            let adds = op.f == "add" || op.f == "append";
            op.key == key && adds && op.kind == Some(Kind::Ok) && op.end < start
        });
        let Some(element) = added.next().map(|op| op.argument.clone()) else {
            continue;
        };
        let Value::Array(list) = &mut all[at].answer else {
            continue;
        };
        list.retain(|other| *other != element);
        return true;
    }
    false
}

/// Makes a failed acquire succeed while another client holds the lock. No release, not even one of
/// unknown outcome, can have freed the lock by then.
fn both_hold(all: &mut [Op]) -> bool {
    // The first release of each key without a certain effect. No later acquire is provably wrong.
    let mut doubt = HashMap::new();
    for op in all.iter().rev() {
        if op.f == "release" && op.kind != Some(Kind::Ok) {
            doubt.insert(op.key, op.start);
        }
    }
    for at in (0..=all.len() / 2).rev() {
        let late = &all[at];
        let is_in_doubt = doubt.get(&late.key).is_some_and(|start| *start < late.end);
        if late.f != "acquire" || late.kind != Some(Kind::Fail) || is_in_doubt {
            continue;
        }
        let around = || all.iter().filter(|op| op.key == late.key);
        let holds = around()
            .filter(|op| op.f == "acquire" && op.kind == Some(Kind::Ok) && op.end < late.start)
            .max_by_key(|op| op.start);
        let Some(holds) = holds else { continue };
        let free = |op: &Op| op.end > holds.start && op.start < late.end;
        if !around().any(|op| op.f == "release" && free(op)) {
            all[at].kind = Some(Kind::Ok);
            all[at].answer = Value::Null;
            return true;
        }
    }
    false
}
