//! The stores, each with its default settings and in the current directory.

use std::io::{ErrorKind, Write};
use std::path::Path;

use crate::{Promise, Result, Store};

/// The name of jammdb's bucket and of Persy's index.
const TABLE: &str = "orders";

/// Opens the store of this name, and creates the store if it does not exist.
pub fn open(name: &str) -> Result<Box<dyn Store>> {
    Ok(match name {
        "atomicwrites" => Box::new(AtomicFiles),
        "cacache" => Box::new(Cacache),
        "jammdb" => Box::new(jammdb::DB::open("db")?),
        "persy" => Box::new(open_persy()?),
        "sled" => Box::new(sled::open("db")?),
        _ => return Err("name a store: atomicwrites, cacache, jammdb, persy or sled".into()),
    })
}

struct AtomicFiles;

impl Store for AtomicFiles {
    fn promise(&self) -> Promise {
        Promise::AtomicWrites
    }

    fn put(&self, entries: &[(&str, &[u8])]) -> Result<()> {
        for (key, value) in entries {
            atomicwrites::AtomicFile::new(key, atomicwrites::AllowOverwrite)
                .write(|file| file.write_all(value))?;
        }
        Ok(())
    }

    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        match std::fs::read(key) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => Ok(Some(read?)),
        }
    }
}

struct Cacache;

impl Store for Cacache {
    fn promise(&self) -> Promise {
        Promise::Integrity
    }

    fn put(&self, entries: &[(&str, &[u8])]) -> Result<()> {
        for (key, value) in entries {
            cacache::write_sync("db", key, value)?;
        }
        Ok(())
    }

    /// The cache reports damage as an error, which its user treats as a miss.
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(cacache::read_sync("db", key).ok())
    }
}

impl Store for jammdb::DB {
    fn promise(&self) -> Promise {
        Promise::Transactions
    }

    fn put(&self, entries: &[(&str, &[u8])]) -> Result<()> {
        let transaction = self.tx(true)?;
        let bucket = transaction.get_or_create_bucket(TABLE)?;
        for (key, value) in entries {
            bucket.put(key.to_string(), value.to_vec())?;
        }
        Ok(transaction.commit()?)
    }

    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        let transaction = self.tx(false)?;
        match transaction.get_bucket(TABLE) {
            Err(jammdb::Error::BucketMissing) => Ok(None),
            bucket => Ok(bucket?.get_kv(key).map(|pair| pair.value().to_vec())),
        }
    }
}

fn open_persy() -> Result<persy::Persy> {
    if !Path::new("db").exists() {
        persy::Persy::create("db")?;
    }
    let db = persy::Persy::open("db", persy::Config::new())?;
    if !db.exists_index(TABLE)? {
        let mut transaction = db.begin()?;
        transaction.create_index::<String, persy::ByteVec>(TABLE, persy::ValueMode::Replace)?;
        transaction.prepare()?.commit()?;
    }
    Ok(db)
}

impl Store for persy::Persy {
    fn promise(&self) -> Promise {
        Promise::Transactions
    }

    fn put(&self, entries: &[(&str, &[u8])]) -> Result<()> {
        let mut transaction = self.begin()?;
        for (key, value) in entries {
            transaction.put(TABLE, key.to_string(), persy::ByteVec::new(value.to_vec()))?;
        }
        Ok(transaction.prepare()?.commit()?)
    }

    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        let value = self.one::<String, persy::ByteVec>(TABLE, &key.to_string())?;
        Ok(value.map(|value| value.to_vec()))
    }
}

impl Store for sled::Db {
    fn promise(&self) -> Promise {
        Promise::Transactions
    }

    fn put(&self, entries: &[(&str, &[u8])]) -> Result<()> {
        let mut batch = sled::Batch::default();
        for (key, value) in entries {
            batch.insert(*key, *value);
        }
        self.apply_batch(batch)?;
        self.flush()?;
        Ok(())
    }

    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(sled::Tree::get(self, key)?.map(|value| value.to_vec()))
    }
}
