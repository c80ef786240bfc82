//! fjall's optimistic transactions as a node of Ordeal. `fjall.toml` starts it.

use std::error::Error;
use std::process::ExitCode;

use fjall::{
    KeyspaceCreateOptions, KvSeparationOptions, OptimisticTxDatabase, OptimisticTxKeyspace,
    OptimisticWriteTx, PersistMode, Readable as _,
};
use protocol::padding::{number, pad};
use protocol::{Act, Answer, Failure, Greeting, Library, Request, Step};
use serde_json::{Value, json};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

struct Store {
    database: OptimisticTxDatabase,
    /// They share one journal, but flush at different times. A transaction must be atomic across both.
    keyspaces: [OptimisticTxKeyspace; 2],
    persist: PersistMode,
}

impl Library for Store {
    const VERBS: &[&str] = &["read", "write", "cas", "delete", "txn", "transfer"];
    const FEATURES: &[&str] = &["pads_values"];

    fn open(greeting: &Greeting) -> Result<Store> {
        let persist = match greeting.choice("sync", &["all", "data", "off"])? {
            "all" => PersistMode::SyncAll,
            "data" => PersistMode::SyncData,
            _ => PersistMode::Buffer,
        };
        let memtable_bytes = greeting.text("memtable_bytes", "")?.parse()?;
        let plain = || KeyspaceCreateOptions::default().max_memtable_size(memtable_bytes);
        let with_blobs = || plain().with_kv_separation(Some(KvSeparationOptions::default()));

        let directory = std::env::args().nth(1).ok_or("name a directory")?;
        let database = OptimisticTxDatabase::builder(directory).open()?;
        let keyspaces = [
            database.keyspace("plain", plain)?,
            database.keyspace("blobs", with_blobs)?,
        ];
        Ok(Store {
            database,
            keyspaces,
            persist,
        })
    }

    fn act(&self, request: &Request, value_size: usize) -> Result<Answer> {
        let mut transaction = Transaction {
            store: self,
            inner: self.database.write_tx()?.durability(Some(self.persist)),
            value_size,
        };
        let answer = transaction.act(request)?;

        let committed = transaction.inner.commit()?;
        committed.map_err(|conflict| Failure::NotDone(conflict.to_string()))?;
        Ok(answer)
    }
}

impl Store {
    fn keyspace(&self, key: &str) -> &OptimisticTxKeyspace {
        let sum: usize = key.bytes().map(usize::from).sum();
        &self.keyspaces[sum % self.keyspaces.len()]
    }
}

struct Transaction<'a> {
    store: &'a Store,
    inner: OptimisticWriteTx,
    value_size: usize,
}

impl Transaction<'_> {
    fn act(&mut self, request: &Request) -> Result<Answer> {
        match request {
            Request::Read { key } => return Ok(Answer::Value(self.get(key)?.as_i64())),
            Request::Write { key, value } => self.put(key, &json!(value)),
            Request::Delete { key } => self.inner.remove(self.store.keyspace(key), key.as_str()),
            Request::Cas { key, old, new } => {
                let current = self.get(key)?.as_i64();
                if current != *old {
                    return Ok(Answer::Mismatch(Some(current)));
                }
                self.put(key, &json!(new));
            }
            Request::Transfer { from, to, amount } => {
                for (account, change) in [(from, -amount), (to, *amount)] {
                    let balance = self.get(account)?.as_i64().unwrap_or(0);
                    self.put(account, &json!(balance + change));
                }
            }
            Request::Txn { steps } => {
                let done = steps.iter().map(|step| self.step(step.clone()));
                return Ok(Answer::Txn(done.collect::<Result<_>>()?));
            }
            _ => return Err(Failure::unsupported().into()),
        }
        Ok(Answer::Done)
    }

    fn step(&mut self, Step(act, key, mut value): Step) -> Result<Step> {
        match act {
            Act::R => value = self.get(&key)?,
            Act::W => self.put(&key, &value),
            Act::Append => {
                let mut list = self.get(&key)?.as_array().cloned().unwrap_or_default();
                list.push(value.clone());
                self.put(&key, &list.into());
            }
            Act::Scan => return Err(Failure::unsupported().into()),
        }
        Ok(Step(act, key, value))
    }

    /// Returns a number, a list or null.
    fn get(&self, key: &str) -> Result<Value> {
        let Some(stored) = self.inner.get(self.store.keyspace(key), key)? else {
            return Ok(Value::Null);
        };
        let list = serde_json::from_slice(&stored).map(Value::Array);
        Ok(list.unwrap_or_else(|_| number(key, &stored).into()))
    }

    fn put(&mut self, key: &str, value: &Value) {
        let stored = match value.as_i64() {
            Some(number) => pad(key, number, self.value_size),
            None => value.to_string(),
        };
        self.inner.insert(self.store.keyspace(key), key, stored);
    }
}

fn main() -> ExitCode {
    if std::env::args().any(|argument| argument == "--version") {
        println!("fjall 3.1.13");
        return ExitCode::SUCCESS;
    }
    protocol::serve_in_node::<Store>()
}
