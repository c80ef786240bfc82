//! The verbs of the client protocol, for any [`Store`].

use std::collections::BTreeMap;

use protocol::{Answer, Compared, Effect, Failure, Operation, Request, Step};
use serde_json::json;

use crate::Client;
use crate::http::{Http, Outcome};
use crate::store::{Act, Compare, Got, Lease, Leased, Store, Transaction};

/// Returns the value that a text stands for. A text that no client has written gives a negative number, which no
/// client has written either. So the checks find a database that returns damaged data.
pub fn number(text: &str) -> i64 {
    let damaged = || -1 - i64::from(crc32c::crc32c(text.as_bytes()));
    text.parse().unwrap_or_else(|_| damaged())
}

impl<S: Store> Client<S> {
    pub(crate) async fn execute(&mut self, request: &Request) -> Outcome<Answer> {
        let (store, http) = (&mut self.store, &mut self.http);
        let size = http.greeting.value_size;
        let stored = |value: i64| format!("{value:0size$}");
        Ok(match request {
            Request::Read { key } => {
                let (value, revision) = store.get(http, key).await?.unzip();
                self.revision = revision;
                Answer::Value(value.as_deref().map(number))
            }
            Request::Write { key, value } => {
                self.revision = Some(store.put(http, key, &stored(*value)).await?);
                Answer::Done
            }
            Request::Delete { key } => store.delete(http, key).await.map(|()| Answer::Done)?,
            Request::Cas { key, old, new } => {
                match store.cas(http, key, old.map(stored), stored(*new)).await? {
                    Ok(revision) => {
                        self.revision = Some(revision);
                        Answer::Done
                    }
                    Err(found) => Answer::Mismatch(Some(found.as_deref().map(number))),
                }
            }
            Request::Txn { steps } => {
                let (done, revision) = optimistic(store, http, steps).await?;
                self.revision = revision;
                Answer::Txn(done)
            }
            Request::ConditionalTxn { r#if, then, r#else } => {
                let compare = |protocol::Compare(what, key, number)| match what {
                    Compared::Value => Compare::Value(key, number.map(stored)),
                    Compared::Mod => Compare::Revision(key, number.unwrap_or(0).unsigned_abs()),
                };
                let act = |Operation(effect, key, value)| match effect {
                    Effect::Get => Act::Get(key),
                    Effect::Put => Act::Put(key, value.map(stored).unwrap_or_default()),
                    Effect::Delete => Act::Delete(key),
                };
                let asked = Transaction {
                    compares: r#if.iter().cloned().map(compare).collect(),
                    then: then.iter().cloned().map(act).collect(),
                    otherwise: r#else.iter().cloned().map(act).collect(),
                };
                let ran = store.transact(http, &asked).await?;
                let got = |got: &Got| got.as_ref().map(|(value, at)| (number(value), *at));
                let got: Vec<_> = ran.got.iter().map(got).collect();
                self.revision = Some(ran.revision);
                Answer::Fields(json!({ "succeeded": ran.succeeded, "got": got }))
            }
            Request::Watch { prefix, from } => {
                let changes = store.watch(http, prefix, *from).await?.into_iter();
                let changes =
                    changes.map(|(at, key, value)| (at, key, value.as_deref().map(number)));
                Answer::Fields(json!({ "changes": changes.collect::<Vec<_>>() }))
            }
            Request::Lease { key, act } => {
                let act = match act {
                    protocol::Lease::Grant { ttl_ms } => Lease::Grant { ttl_ms: *ttl_ms },
                    protocol::Lease::Put { lease, value } => {
                        let value = stored(*value);
                        Lease::Put { lease, key, value }
                    }
                    protocol::Lease::KeepAlive { lease } => Lease::KeepAlive(lease),
                    protocol::Lease::Revoke { lease } => Lease::Revoke(lease),
                };
                match store.lease(http, &act).await? {
                    Leased::For(lease, ms) => {
                        Answer::Fields(json!({ "lease": lease, "ttl_ms": ms }))
                    }
                    Leased::Done => Answer::Done,
                    Leased::Missing => Answer::NoLease,
                }
            }
            Request::Status => Answer::Fields(store.status(http).await?),
            Request::Members => Answer::Fields(store.members(http).await?),
            other => store.lock(http, other).await?,
        })
    }
}

/// Runs steps as one transaction: reads all keys, and then writes if none has changed. Also returns the revision.
async fn optimistic(
    store: &mut impl Store,
    http: &mut Http,
    steps: &[Step],
) -> Outcome<(Vec<Step>, Option<u64>)> {
    let mut keys: Vec<&str> = steps.iter().map(|step| step.1.as_str()).collect();
    keys.sort_unstable();
    keys.dedup();
    let got = match keys[..] {
        // The asked node answers a plain read from its own state, so clients also see what is wrong there.
        [key] => store.get(http, key).await.map(|got| vec![got]),
        _ => {
            let gets = Transaction {
                then: keys.iter().map(|key| Act::Get((*key).into())).collect(),
                ..Transaction::default()
            };
            store.transact(http, &gets).await.map(|ran| ran.got)
        }
    };
    let got = got.map_err(|_| Failure::NotDone("the keys could not be read".into()))?;
    let mut revision = match &got[..] {
        [Some((_, revision))] => Some(*revision),
        _ => None,
    };
    let before: BTreeMap<&str, Got> = keys.into_iter().zip(got).collect();
    let (done, changed) = run(steps, &before);
    if !changed.is_empty() {
        let unchanged =
            |(key, got): (&str, Got)| Compare::Revision(key.into(), got.map_or(0, |got| got.1));
        let put = |(key, value): (&str, String)| Act::Put(key.into(), value);
        let commit = Transaction {
            compares: before.into_iter().map(unchanged).collect(),
            then: changed.into_iter().map(put).collect(),
            otherwise: Vec::new(),
        };
        let ran = store.transact(http, &commit).await?;
        if !ran.succeeded {
            return Err(Failure::NotDone("conflict".into()));
        }
        revision = Some(ran.revision);
    }
    Ok((done, revision))
}

/// Returns the steps with what their reads find, and the new values. A list is stored as its elements, each with
/// a comma behind it.
fn run<'a>(
    steps: &'a [Step],
    before: &BTreeMap<&str, Got>,
) -> (Vec<Step>, BTreeMap<&'a str, String>) {
    let (mut done, mut changed) = (steps.to_vec(), BTreeMap::<&str, String>::new());
    for (step, done) in steps.iter().zip(&mut done) {
        let key = step.1.as_str();
        let old = before.get(key).and_then(Option::as_ref);
        let now = changed.get(key).or(old.map(|(value, _)| value)).cloned();
        match (step.0, now) {
            (protocol::Act::W, _) => _ = changed.insert(key, step.2.to_string()),
            (protocol::Act::Append, now) => {
                _ = changed.insert(key, format!("{}{},", now.unwrap_or_default(), step.2))
            }
            (_, Some(list)) if list.contains(',') => {
                done.2 = list.split_terminator(',').map(number).collect()
            }
            (_, value) => done.2 = json!(value.as_deref().map(number)),
        }
    }
    (done, changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_see_what_the_steps_before_them_wrote() {
        let done = json!([
            ["r", "l", [1, 2]],
            ["append", "l", 3],
            ["append", "l", 4],
            ["r", "l", [1, 2, 3, 4]],
            ["r", "r", null],
            ["w", "r", 7],
            ["r", "r", 7],
        ]);
        let mut asked: Vec<Step> = serde_json::from_value(done.clone()).unwrap();
        (asked.iter_mut().filter(|step| step.0 == protocol::Act::R))
            .for_each(|step| step.2 = json!(null));
        let before = [("l", Some(("1,2,".into(), 5))), ("r", None)];
        let (found, changed) = run(&asked, &before.into());
        assert_eq!(json!(found), done);
        assert_eq!(json!(changed), json!({ "l": "1,2,3,4,", "r": "7" }));
        assert!(number("0041") == 41 && number("4\u{1}") < 0);
    }
}
