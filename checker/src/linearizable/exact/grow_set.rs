//! Exact and near-linear check for sets that only grow and whose reads return all elements.
//!
//! Because the set only grows, of any two reads one returns a subset of the other. Sorted by size,
//! the reads form groups with equal results. In every linearization a smaller result comes before a
//! larger one. The first add of an element comes after the last group without it and before the
//! first group with it.
//!
//! This fixes the order in layers. A layer consists of one group of reads. Before them come the
//! adds of the elements that no earlier group returned. The last layer has the adds of elements
//! that no read returned. Adds in one layer do not affect each other, nor do reads, so they go in
//! the order of their starts. A linearization exists iff this order keeps real time: no call ends
//! before the start of a call that must come earlier. A running maximum of the starts shows this.
//!
//! Of several adds of one element, the one that started first counts as the first. If another add
//! could be first, this one could be too, since both must come after the last group without the
//! element. The other adds change nothing. Such an add fits iff it ends after the start of every
//! call in the earlier layers. Any legal order of the other calls has room for an add that begins
//! later than the first one. An add of unknown outcome is left out if no read returned its element.

use crate::anomaly::AnomalyKind;
use crate::hash::Map;
use crate::linearizable::exact::Exact;
use crate::models::Call;
use crate::models::container::Item;
use crate::models::set::{Op, Reply};

/// Judges adds and reads. O((n + m) log n) for n calls whose reads return m elements in total.
pub fn judge(calls: &[Call<Op, Reply>]) -> Exact {
    let mut reads: Vec<(&[Item], u32)> = Vec::new();
    let mut adds: Map<Item, Vec<u32>> = Map::default();
    for (at, call) in (0..).zip(calls) {
        match (&call.op, &call.reply) {
            (Op::Add(item), _) => adds.entry(*item).or_default().push(at),
            (Op::Read, Some(Reply::All(all))) => reads.push((all, at)),
            (Op::Read, _) => {}
            _ => return Exact::NotForThis,
        }
    }
    let wrong = |name, calls: &[u32]| Exact::Wrong {
        calls: calls.to_vec(),
        name,
    };
    reads.sort_unstable_by_key(|(all, at)| (all.len(), *all, *at));
    let mut layer_of: Map<Item, usize> = Map::default();
    let mut layers: Vec<Layer> = Vec::new();
    for (at, &(all, call)) in reads.iter().enumerate() {
        if all.windows(2).any(|pair| pair[0] == pair[1]) {
            return wrong(AnomalyKind::ElementReadTwice, &[call]);
        }
        let before = at.checked_sub(1).map_or(&[][..], |before| reads[before].0);
        if at > 0 && all == before {
            if let Some(layer) = layers.last_mut() {
                layer.reads.push(call);
            }
            continue;
        }
        let mut rest = before.iter().peekable();
        for item in all {
            if rest.next_if_eq(&item).is_none() {
                layer_of.insert(*item, layers.len());
                if !adds.contains_key(item) {
                    return wrong(AnomalyKind::ReadOfUnaddedElement, &[call]);
                }
            }
        }
        if rest.next().is_some() {
            return wrong(AnomalyKind::ContradictingReads, &[reads[at - 1].1, call]);
        }
        layers.push(Layer {
            adds: Vec::new(),
            reads: vec![call],
        });
    }
    layers.push(Layer::default());
    // Repeated adds in each layer. They change nothing.
    let mut again: Vec<Vec<u32>> = vec![Vec::new(); layers.len()];
    for (item, adds) in adds {
        let seen = layer_of.get(&item).copied();
        let layer = seen.unwrap_or(layers.len() - 1);
        let certain = |at: &u32| seen.is_some() || calls[*at as usize].must;
        let mut adds = adds.into_iter().filter(certain);
        layers[layer].adds.extend(adds.next());
        again[layer].extend(adds.filter(|at| calls[*at as usize].must));
    }
    let (mut order, mut latest) = (Vec::new(), (0, 0));
    for (layer, mut again) in layers.iter_mut().zip(again) {
        again.sort_unstable();
        let late = again.iter().find(|at| calls[**at as usize].end < latest.0);
        if let Some(&at) = late {
            return out_of_order(calls, &reads, at, latest.1);
        }
        layer.adds.sort_unstable();
        layer.reads.sort_unstable();
        for &at in layer.adds.iter().chain(&layer.reads) {
            let call = &calls[at as usize];
            if call.end < latest.0 {
                return out_of_order(calls, &reads, at, latest.1);
            }
            latest = latest.max((call.start, at));
            order.push(at);
        }
        // The order lacks the repeated adds. This mark shows that it is incomplete, so the result
        // omits it.
        if !again.is_empty() {
            order.push(u32::MAX);
        }
    }
    let complete = !order.contains(&u32::MAX);
    Exact::Linearizable(complete.then_some(order))
}

#[derive(Default)]
struct Layer {
    adds: Vec<u32>,
    reads: Vec<u32>,
}

/// Names the contradiction between two calls: `ended` must come after `began`, but it ended before
/// `began` started.
fn out_of_order(
    calls: &[Call<Op, Reply>],
    reads: &[(&[Item], u32)],
    ended: u32,
    began: u32,
) -> Exact {
    let of = |at: u32| calls[at as usize].op;
    let mut involved = vec![ended, began];
    let name = match (of(ended), of(began)) {
        (Op::Add(_), Op::Read) => AnomalyKind::LostElement,
        (Op::Read, Op::Add(_)) => AnomalyKind::FutureValue,
        (Op::Add(missing), Op::Add(reported)) => {
            let has = |all: &[Item], item: &Item| all.binary_search(item).is_ok();
            let between = reads
                .iter()
                .find(|(all, _)| has(all, &reported) && !has(all, &missing));
            involved.extend(between.map(|(_, at)| *at));
            AnomalyKind::LateElement
        }
        _ => AnomalyKind::StaleRead,
    };
    Exact::Wrong {
        calls: involved,
        name,
    }
}
