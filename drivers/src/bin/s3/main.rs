//! Client of object stores that speak S3. Each key is an object, and each element of a set an object below `KEY/`.
//!
//! | verb | requests |
//! |---|---|
//! | `read`, `delete` | `GetObject`, `DeleteObject` |
//! | `write` | `PutObject`, or a multipart upload |
//! | `cas` | `GetObject` for the ETag, then a write with `If-Match`; for an absent key only a write with `If-None-Match` |
//! | `add`, `list` | `PutObject`, `ListObjectsV2` |
//! | `scan` | `ListObjectsV2` with `start-after`. The rows have only names |
//!
//! A write is *not done* if the request that would make it visible was never sent, or if its condition failed:
//! <https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-writes.html>. After any other error, a 503 too,
//! some replicas may have it.

mod conditions;
mod content;
mod http;
mod store;

use std::process::ExitCode;

use drivers::{Answer, Driver, Failure, Greeting, Request, serve};
use protocol::TORN;
use serde_json::{Value, json};

use crate::conditions::{Support, WRONG_ETAG};
use crate::content::{Shape, Sizes};
use crate::store::{Condition, Store, Written};

const SETTINGS: [&str; 7] = [
    "access_key",
    "secret_key",
    "region",
    "bucket",
    "conditional_writes",
    "multipart",
    "max_size",
];

/// The harness reads and writes this key all the time, to see whether a node answers.
const PROBE: &str = "ordeal-probe";

struct S3 {
    /// Object for [`PROBE`]. Each node has its own, so that the probes do not wait for each other's locks.
    probe: String,
    store: Store,
    sizes: Sizes,
    has_conditions: bool,
    /// `None` until the first compare-and-set.
    support: Option<Support>,
}

/// Object as a read found it.
struct Found {
    value: i64,
    etag: Option<String>,
}

impl Driver for S3 {
    const VERBS: &[&str] = &[
        "read", "write", "cas", "delete", "add", "list", "scan", "setup",
    ];

    fn new(greeting: &Greeting) -> Result<S3, String> {
        greeting.only(&SETTINGS)?;

        Ok(S3 {
            probe: format!("{PROBE}-{}", greeting.node),
            store: Store::new(greeting)?,
            sizes: Sizes {
                least: greeting.value_size,
                most: max_size(greeting)?,
                has_multipart: switch(greeting, "multipart")?,
            },
            has_conditions: switch(greeting, "conditional_writes")?,
            support: None,
        })
    }

    fn verbs(&self) -> Vec<&'static str> {
        let all = S3::VERBS.iter().copied();
        all.filter(|verb| self.has_conditions || *verb != "cas")
            .collect()
    }

    fn features(&self) -> Vec<&'static str> {
        vec!["pads_values"]
    }

    fn path_taken(&self) -> Option<&'static str> {
        self.store.path
    }

    async fn act(&mut self, request: &Request) -> Result<Answer, Failure> {
        self.store.path = None;

        match request {
            Request::Read { key } => {
                let name = if key == PROBE { &self.probe } else { key };
                let found = self.read(&name.clone()).await?;
                Ok(Answer::Value(found.map(|found| found.value)))
            }
            Request::Write { key, value } if key == PROBE => {
                let name = self.probe.clone();
                self.write(&name, *value, Shape::SMALLEST, None).await
            }
            Request::Write { key, value } => {
                let shape = self.sizes.shape(key, *value);
                self.write(key, *value, shape, None).await
            }
            Request::Cas { key, old, new } => self.compare_and_set(key, *old, *new).await,
            Request::Delete { key } => self.store.delete(key).await.map(|()| Answer::Done),
            Request::Add { key, value } => {
                let name = format!("{key}/{value}");
                self.write(&name, *value, Shape::SMALLEST, None).await
            }
            Request::List { key } => self.list(key).await,
            Request::Scan { from, to } => {
                let names = self.store.scan(from, to).await?.into_iter();
                Ok(Answer::Rows(names.map(|name| (name, None)).collect()))
            }
            Request::Setup => {
                let result = self.set_up().await;
                // Its uploads are meant to be refused, so they show no working path.
                self.store.path = None;
                result.map(|()| Answer::Done)
            }
            _ => Err(Failure::unsupported()),
        }
    }
}

impl S3 {
    async fn read(&mut self, key: &str) -> Result<Option<Found>, Failure> {
        let Some(object) = self.store.get(key).await? else {
            return Ok(None);
        };

        let value = content::value_in(key, &object.bytes);
        if value.is_err() && !object.is_whole {
            return Err(Failure::NotDone("the reply broke off".into()));
        }

        let value = value.unwrap_or_else(|damage| {
            eprintln!("the object {key} is torn or mixed: {damage}");
            TORN
        });
        Ok(Some(Found {
            value,
            etag: object.etag,
        }))
    }

    async fn write(
        &mut self,
        key: &str,
        value: i64,
        shape: Shape,
        condition: Option<&Condition>,
    ) -> Result<Answer, Failure> {
        let bytes = content::of(key, value, shape.size);

        Ok(
            match self.store.put(key, bytes, shape.upload, condition).await? {
                Written::Done => Answer::Done,
                Written::Refused => Answer::Mismatch(None),
            },
        )
    }

    /// No value is written twice to a key, so an object with the same ETag still has the same value.
    async fn compare_and_set(
        &mut self,
        key: &str,
        old: Option<i64>,
        new: i64,
    ) -> Result<Answer, Failure> {
        let support = match self.support {
            Some(support) => support,
            None => *self.support.insert(Support::load(&mut self.store).await?),
        };
        let mut shape = self.sizes.shape(key, new);
        shape.upload = support.upload_for(shape.upload)?;

        let condition = match old {
            None => Condition::Absent,
            Some(old) => match self.read(key).await? {
                Some(Found { value, etag }) if value == old => {
                    let no_etag = || Failure::NotDone("the server sent no ETag".into());
                    Condition::Unchanged(etag.ok_or_else(no_etag)?)
                }
                // The server must refuse it, or only races would test a false If-Match.
                Some(Found { value, .. }) => {
                    let wrong = Condition::Unchanged(WRONG_ETAG.into());
                    return Ok(match self.write(key, new, shape, Some(&wrong)).await? {
                        Answer::Mismatch(_) => Answer::Mismatch(Some(Some(value))),
                        accepted => accepted,
                    });
                }
                None => return Ok(Answer::Mismatch(Some(None))),
            },
        };
        self.write(key, new, shape, Some(&condition)).await
    }

    async fn list(&mut self, key: &str) -> Result<Answer, Failure> {
        let prefix = format!("{key}/");
        let names = self.store.list(&prefix).await?;

        let element = |name: &String| {
            let number = name
                .strip_prefix(&prefix)
                .and_then(|rest| rest.parse().ok());
            number.unwrap_or_else(|| {
                eprintln!("the listing of {prefix} has {name:?}, which nobody wrote");
                TORN
            })
        };
        let elements: Vec<i64> = names.iter().map(element).collect();
        Ok(Answer::Fields(json!({ "value": elements })))
    }

    async fn set_up(&mut self) -> Result<(), Failure> {
        self.store.create_bucket().await?;

        if self.has_conditions {
            let support = Support::probe(&mut self.store, self.sizes.has_multipart).await?;
            support.save(&mut self.store).await?;
        }
        Ok(())
    }
}

/// Returns a setting as text. A placeholder such as `{setting.size}` can give nothing else.
fn as_text(greeting: &Greeting, name: &str) -> Option<String> {
    greeting.settings.get(name).map(|value| match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    })
}

fn switch(greeting: &Greeting, name: &str) -> Result<bool, String> {
    as_text(greeting, name).map_or(Ok(true), |text| {
        text.parse()
            .map_err(|_| format!("client.settings.{name} is '{text}': choose true or false"))
    })
}

fn max_size(greeting: &Greeting) -> Result<usize, String> {
    let Some(text) = as_text(greeting, "max_size") else {
        return Ok(content::LARGEST);
    };

    let allowed = content::SMALLEST..=content::LARGEST;
    let size = text.parse().ok().filter(|size| allowed.contains(size));
    size.ok_or_else(|| {
        format!(
            "client.settings.max_size is '{text}': give a number of bytes from {} to {}",
            allowed.start(),
            allowed.end()
        )
    })
}

fn main() -> ExitCode {
    serve::<S3>()
}
