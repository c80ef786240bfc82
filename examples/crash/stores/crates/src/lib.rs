//! One workload for several Rust stores. Commit N writes the key `order-N`, and then sets the key `last` to N.

mod stores;

pub use stores::open;

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The key that holds the number of the last commit.
pub const LAST: &str = "last";

/// The guarantee that a store gives for a crash.
#[derive(Clone, Copy, PartialEq)]
pub enum Promise {
    /// A commit is durable, and its keys change together.
    Transactions,
    /// A write is durable, and each key has its old or its new value.
    AtomicWrites,
    /// A key may be lost, but a read never returns a wrong value.
    Integrity,
}

pub trait Store {
    fn promise(&self) -> Promise;
    /// Writes the entries in order, as durably as the store can.
    fn put(&self, entries: &[(&str, &[u8])]) -> Result<()>;
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>>;
}

pub fn key(order: usize) -> String {
    format!("order-{order}")
}

/// Most values span several sectors or pages, so that a write can tear.
pub fn value(order: usize) -> Vec<u8> {
    format!("order {order};")
        .repeat(100 + order % 3 * 300)
        .into_bytes()
}

pub fn commit(store: &dyn Store, order: usize) -> Result<()> {
    store.put(&[
        (&key(order), &value(order)),
        (LAST, order.to_string().as_bytes()),
    ])
}
