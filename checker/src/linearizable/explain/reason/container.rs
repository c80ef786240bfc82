//! Reasons for queues, stacks and priority queues: which element was in, and who had put it in.

use crate::anomaly::AnomalyKind;
use crate::linearizable::exact::Judged;
use crate::linearizable::explain::reason::{Case, Explained, Reason};
use crate::models::container::{Item, Items, Op};
use crate::models::priority_queue::{self, PriorityQueue};
use crate::models::queue::Queue;
use crate::models::stack::Stack;
use crate::words::begin;

/// Which of two elements must be taken first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    /// The one that was put in first.
    First,
    /// The one that was put in last.
    Last,
    /// The smaller one.
    Smallest,
}

/// A call of any container: what it put in, or what it took out.
#[derive(Clone, Copy)]
struct Action<T> {
    at: u32,
    start: u32,
    end: u32,
    is_certain: bool,
    what: What<T>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum What<T> {
    Put(T),
    Took(T),
    FoundNothing,
    /// Nobody knows what it took.
    Unknown,
}

impl Explained for Queue {
    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        let named = |item: Item| name(case, &case.model.items, item);
        reason(case, |call| what(&call.op, call.reply), named, Order::First)
    }
}

impl Explained for Stack {
    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        let named = |item: Item| name(case, &case.model.items, item);
        reason(case, |call| what(&call.op, call.reply), named, Order::Last)
    }
}

impl Explained for PriorityQueue {
    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        let what = |call: &crate::models::Call<priority_queue::Op, Option<i64>>| match call.op {
            priority_queue::Op::Put(number) => What::Put(number),
            priority_queue::Op::Take => took(call.reply),
        };
        reason(case, what, |number| number.to_string(), Order::Smallest)
    }
}

fn what(op: &Op, reply: Option<Option<Item>>) -> What<Item> {
    match op {
        Op::Put(item) => What::Put(*item),
        Op::Take => took(reply),
    }
}

fn took<T>(reply: Option<Option<T>>) -> What<T> {
    match reply {
        None => What::Unknown,
        Some(None) => What::FoundNothing,
        Some(Some(item)) => What::Took(item),
    }
}

fn name<M: Judged>(case: &Case<'_, M>, items: &Items, item: Item) -> String {
    let items = std::cell::RefCell::new(items.clone());
    case.element(|value| items.borrow_mut().number(value) == item)
}

fn reason<M: Judged, T: Copy + Ord>(
    case: &Case<'_, M>,
    what: impl Fn(&crate::models::Call<M::Op, M::Reply>) -> What<T>,
    name: impl Fn(T) -> String,
    order: Order,
) -> Option<Reason> {
    let all = case.all().map(|(at, call)| Action {
        at,
        start: call.start,
        end: call.end,
        is_certain: call.must,
        what: what(call),
    });
    let all: Vec<Action<T>> = all.collect();
    let listed = case.listed.iter().map(|at| all[*at as usize]);
    let listed: Vec<Action<T>> = listed.filter(|action| action.is_certain).collect();
    let puts = |item: T, until: u32| -> Vec<u32> {
        let same = all.iter().filter(|action| action.what == What::Put(item));
        same.filter(|action| action.start < until)
            .map(|action| action.at)
            .collect()
    };
    let takes = |item: T| {
        let same = listed
            .iter()
            .filter(move |action| action.what == What::Took(item));
        same.collect::<Vec<_>>()
    };
    // Something was taken that was not there, or not so often.
    for action in &listed {
        let What::Took(item) = action.what else {
            continue;
        };
        let until = takes(item).iter().map(|take| take.end).max()?;
        let (all, taken) = (puts(item, until), takes(item).len());
        let name = name(item);
        match all.len() {
            0 => {
                let text = format!("Nobody had begun to put {name} in by then.");
                return Some((AnomalyKind::TookNeverPut, text));
            }
            some if some < taken => {
                let times = |number: usize| match number {
                    1 => "once".to_string(),
                    2 => "twice".into(),
                    many => format!("{many} times"),
                };
                let text = format!(
                    "{} was taken out {}, but put in only {}: there was only {}.",
                    begin(&name),
                    times(taken),
                    times(some),
                    case.nouns(&all)
                );
                return Some((AnomalyKind::TakenTwice, text));
            }
            _ => {}
        }
    }
    // An element that was in from the end of its put until after `until`.
    let stays = |put: &Action<T>, since: u32, until: u32| {
        let What::Put(item) = put.what else {
            return false;
        };
        let mut all = all.iter();
        let is_gone = all.any(|take| {
            (take.what == What::Took(item) || take.what == What::Unknown) && take.start < until
        });
        put.is_certain && put.end < since && !is_gone
    };
    let ins = || {
        listed
            .iter()
            .filter(|action| matches!(action.what, What::Put(_)))
    };
    let of = |action: &Action<T>| match action.what {
        What::Put(item) | What::Took(item) => name(item),
        _ => "something".into(),
    };
    for take in &listed {
        match take.what {
            What::FoundNothing => {
                if let Some(put) = ins().find(|put| stays(put, take.start, take.end)) {
                    let text = format!(
                        "But {} was in: {}, and nobody had begun to take it out.",
                        of(put),
                        case.had(put.at, "put it in")
                    );
                    return Some((AnomalyKind::FalselyEmpty, text));
                }
            }
            What::Took(item) => {
                let own = puts(item, u32::MAX);
                let [own] = own[..] else { continue };
                let own = &all[own as usize];
                let goes_first = |put: &&Action<T>| match (order, put.what) {
                    (Order::First, _) => put.end < own.start && stays(put, own.start, take.end),
                    // It lies on top, and stays there.
                    (Order::Last, _) => own.end < put.start && stays(put, take.start, take.end),
                    (Order::Smallest, What::Put(other)) => {
                        other < item && stays(put, take.start.max(own.start), take.end)
                    }
                    _ => false,
                };
                if let Some(put) = ins().filter(|put| put.at != own.at).find(goes_first) {
                    let (anomaly, why) = match order {
                        Order::First => (AnomalyKind::NotFifo, "was put in before"),
                        Order::Last => (AnomalyKind::NotLifo, "was put on top of"),
                        Order::Smallest => (AnomalyKind::NotSmallestFirst, "is smaller than"),
                    };
                    let text = format!(
                        "But {} {why} {}, so it had to be taken out first: {}, and nobody had begun to do so.",
                        of(put),
                        name(item),
                        case.had(put.at, "put it in")
                    );
                    return Some((anomaly, text));
                }
            }
            _ => {}
        }
    }
    None
}
