//! `verify STORE` checks that the store kept its promise for the orders in `$ORDEAL_OUTPUT`, and accepts a new commit.

use stores::{LAST, Promise, Result, Store, commit, key, value};

fn main() -> Result<()> {
    let name = std::env::args().nth(1).ok_or("usage: verify STORE")?;
    let acknowledged = std::fs::read_to_string(std::env::var("ORDEAL_OUTPUT")?)?
        .lines()
        .count();
    let store = stores::open(&name)?;
    let last = last_order(&*store)?;
    let durable = store.promise() != Promise::Integrity;
    // One more order than was printed may have been in progress.
    for order in 1..=acknowledged + 1 {
        let stored = has_order(&*store, order)?;
        if durable && order <= acknowledged && !(stored && order <= last) {
            return Err(format!("order {order} is lost").into());
        }
        if store.promise() == Promise::Transactions && stored != (order <= last) {
            return Err(format!("only a part of commit {order} is there").into());
        }
    }
    let next = acknowledged + 1;
    commit(&*store, next)?;
    if !has_order(&*store, next)? || last_order(&*store)? != next {
        return Err("a commit after the crash cannot be read".into());
    }
    Ok(())
}

fn last_order(store: &dyn Store) -> Result<usize> {
    match store.get(LAST)? {
        Some(number) => Ok(String::from_utf8(number)?.parse()?),
        None => Ok(0),
    }
}

fn has_order(store: &dyn Store, order: usize) -> Result<bool> {
    match store.get(&key(order))? {
        Some(stored) if stored != value(order) => {
            Err(format!("order {order} has a wrong value").into())
        }
        stored => Ok(stored.is_some()),
    }
}
