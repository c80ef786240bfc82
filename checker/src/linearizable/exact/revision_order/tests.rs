//! Histories in which many replies are lost at once, as after the failure of a leader.

use super::*;
use crate::models::container::Item;
use crate::models::register::NEVER;
use crate::models::txn::{Compare, Store};

/// Draws a transaction like those of the workload `transactions`. Its conditions hold in `seen`.
fn draw(keys: usize, value: Item, seen: &mut Store, dice: &mut Dice) -> Op {
    let [a, b, c] = [(); 3].map(|()| dice.below(keys) as Item);
    let plain = |then| Op {
        then,
        ..Op::default()
    };
    let gets = [a, b, c].map(Act::Get).to_vec();
    let puts = vec![Act::Get(a), Act::Put(b, value), Act::Put(c, value)];
    let found = seen.carry_out(&plain(gets.clone())).unwrap().got[0];
    let compare = match dice.below(20) {
        0..6 => return plain(gets),
        6..12 => return plain(puts),
        12 => return plain(vec![Act::Delete(a)]),
        13 => return plain(vec![Act::Delete(a), Act::Put(b, value)]),
        14..17 => Compare::Value(a, found.map(|(value, _)| value)),
        _ => Compare::Mod(a, found.map_or(0, |(_, by)| by)),
    };
    Op {
        compares: vec![compare],
        then: puts,
        otherwise: gets,
    }
}

/// Makes a linearizable history with ten outages. Of the transactions without a reply, `happen` percent take effect.
fn history(seed: u64, keys: usize, happen: usize) -> Calls<Txn> {
    let mut dice = Dice(seed << 32);
    let mut store = Txn::default().init();
    let mut seen = store.clone();
    let call = |number: u32| {
        let op = draw(keys, number, &mut seen, &mut dice);
        let must = number % 300 >= 130 || dice.below(10) == 0;
        let reply = (must || dice.below(100) < happen).then(|| store.carry_out(&op).unwrap());
        if must {
            seen = store.clone();
        }
        let time = |step: u32| step * 4096 + number;
        Call {
            operation: number,
            start: time(number + 1 + dice.below(100) as u32),
            end: if must {
                time(number + 101 + dice.below(10) as u32)
            } else {
                NEVER
            },
            must,
            op,
            reply: reply.filter(|_| must),
        }
    };
    (0..3000).map(call).collect()
}

#[test]
#[ignore = "takes seconds"]
fn slow_a_thousand_unknown_outcomes_find_their_places() {
    for keys in [1, 2, 3, 10, 30] {
        for happen in [20, 60, 90, 100] {
            for seed in 0..3 {
                let found = order(&Txn::default(), &history(seed, keys, happen));
                assert!(found.is_some(), "seed {seed}, {keys} keys, {happen} %");
            }
        }
    }
}

#[test]
fn more_revisions_than_transactions_have_no_order() {
    let mut calls = history(1, 3, 20);
    calls.last_mut().unwrap().reply.as_mut().unwrap().revision = u64::MAX;
    assert_eq!(order(&Txn::default(), &calls), None);
}
