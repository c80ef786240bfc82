//! What the client needs of a key-value store with revisions. Values are texts here.
//!
//! Revisions count as in the protocol: an empty store has revision 1.

use protocol::{Answer, Failure, Greeting, Lease, Request};
use serde_json::Value;

use crate::http::{Http, Outcome};

/// Verbs of every store, and then the four that only etcd has.
#[rustfmt::skip]
pub const VERBS: &[&str] = &[
    "read", "write", "cas", "delete", "txn", "conditional-txn", "watch", "lease", "status", "members",
    "acquire", "renew", "release", "scan",
];

/// Value of a key, and the revision that wrote it. `None` if the key is absent.
pub type Got = Option<(String, u64)>;

/// Change that a watch saw: revision, key and new value.
pub type Change = (u64, String, Option<String>);

/// Key that a scan found: its name and its value.
pub type Pair = (String, String);

/// The first key of a range, and the first key behind the range.
pub type Bounds = (String, String);

/// Condition of a transaction.
pub enum Compare {
    /// The key holds this value. `None` if it is absent.
    Value(String, Option<String>),
    /// This revision was the last one that wrote the key. 0 if it is absent.
    Revision(String, u64),
    /// No key of the range was written after this revision. Only a store with [`Store::scan`] gets it.
    NotAfter(Bounds, u64),
}

/// Operation of a transaction.
pub enum Act {
    Get(String),
    Put(String, String),
    Delete(String),
}

/// Transaction that runs `then` if all compares hold, and else `otherwise`.
#[derive(Default)]
pub struct Transaction {
    pub compares: Vec<Compare>,
    pub then: Vec<Act>,
    pub otherwise: Vec<Act>,
}

/// Reply to a transaction.
#[derive(Debug, PartialEq, Eq)]
pub struct Ran {
    pub succeeded: bool,
    /// Revision of the store afterwards.
    pub revision: u64,
    /// Results of the gets.
    pub got: Vec<Got>,
}

impl Transaction {
    /// Reads the results of the gets with `got`. `None` unless each operation that ran has a result.
    pub fn gets(
        &self,
        succeeded: bool,
        results: &Value,
        got: impl Fn(&Value) -> Option<Got>,
    ) -> Option<Vec<Got>> {
        let acts = if succeeded {
            &self.then
        } else {
            &self.otherwise
        };
        let results = items(results);
        let gets = acts.iter().zip(results);
        let gets = gets.filter(|(act, _)| matches!(act, Act::Get(_)));
        let gets = gets.map(|(_, result)| got(result));
        (results.len() == acts.len()).then(|| gets.collect())?
    }
}

/// Reply to an operation on a lease.
#[derive(Debug, PartialEq, Eq)]
pub enum Leased {
    /// The lease with this name has this many milliseconds to live.
    For(String, u64),
    Done,
    /// The lease has ended, or never existed.
    Missing,
}

/// Returns the items of a list. Servers may leave out an empty one.
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Key-value store with revisions, transactions, watches and leases.
#[allow(async_fn_in_trait, reason = "only this crate implements and calls it")]
pub trait Store: Sized {
    /// Commands for operators, as a message lists them.
    const COMMANDS: &str;
    /// Verbs that the store's client speaks.
    const VERBS: &[&str];

    /// Checks the settings. It does not connect.
    fn new(greeting: &Greeting) -> Result<Self, String>;
    /// Prepares for the calls that make up this request.
    fn begin(&mut self, _: &Request) {}
    async fn get(&mut self, http: &mut Http, key: &str) -> Outcome<Got>;
    /// Returns the revision of the write.
    async fn put(&mut self, http: &mut Http, key: &str, value: &str) -> Outcome<u64>;
    async fn delete(&mut self, http: &mut Http, key: &str) -> Outcome<()>;
    /// Returns the revision of the write, or else the value that the key held.
    async fn cas(
        &mut self,
        http: &mut Http,
        key: &str,
        old: Option<String>,
        new: String,
    ) -> Outcome<Result<u64, Option<String>>>;
    async fn transact(&mut self, http: &mut Http, asked: &Transaction) -> Outcome<Ran>;
    /// Reads ranges at one revision. Returns that revision, and the keys of each range in the store's order.
    async fn scan(&mut self, _: &mut Http, _: &[Bounds]) -> Outcome<(u64, Vec<Vec<Pair>>)> {
        Err(Failure::unsupported())
    }
    async fn watch(&mut self, http: &mut Http, prefix: &str, from: u64) -> Outcome<Vec<Change>>;
    /// Only a put uses the key.
    async fn lease(&mut self, http: &mut Http, key: &str, asked: &Lease) -> Outcome<Leased>;
    /// Executes `acquire`, `renew` or `release`.
    async fn lock(&mut self, _: &mut Http, _: &Request) -> Outcome<Answer> {
        Err(Failure::unsupported())
    }
    /// Returns the fields of the answer to `status`.
    async fn status(&mut self, http: &mut Http) -> Outcome<Value>;
    /// Returns the fields of the answer to `members`.
    async fn members(&mut self, http: &mut Http) -> Outcome<Value>;
    /// Runs a command of an operator, and returns the server's reply. `None` if there is no such command.
    async fn operate(http: &mut Http, command: &[&str]) -> Outcome<Option<Value>>;
}
