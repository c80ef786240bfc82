//! The verbs of the client protocol, for any [`Store`].

use std::collections::BTreeMap;

use protocol::padding::{MARK, pad};
use protocol::{Answer, Compared, Effect, Failure, Operation, Request, Step};
use serde_json::json;

use crate::Client;
use crate::decoder::Decoder;
use crate::http::{Http, Outcome};
use crate::scans;
use crate::store::{Act, Compare, Got, Leased, Store, Transaction};

impl<S: Store> Client<S> {
    pub(crate) async fn execute(&mut self, request: &Request) -> Outcome<Answer> {
        let (store, http) = (&mut self.store, &mut self.http);
        let size = http.greeting.value_size;
        let decoder = &self.decoder;
        let stored = |key: &str, value: Option<i64>| value.map(|value| pad(key, value, size));
        let read =
            |key: &str, text: Option<String>| text.map(|text| decoder.number(key, text.as_bytes()));

        Ok(match request {
            Request::Read { key } => {
                let (value, revision) = store.get(http, key).await?.unzip();
                self.revision = revision;
                Answer::Value(read(key, value))
            }
            Request::Write { key, value } => {
                self.revision = Some(store.put(http, key, &pad(key, *value, size)).await?);
                Answer::Done
            }
            Request::Delete { key } => store.delete(http, key).await.map(|()| Answer::Done)?,
            Request::Cas { key, old, new } => {
                match store
                    .cas(http, key, stored(key, *old), pad(key, *new, size))
                    .await?
                {
                    Ok(revision) => {
                        self.revision = Some(revision);
                        Answer::Done
                    }
                    Err(found) => Answer::Mismatch(Some(read(key, found))),
                }
            }
            Request::Scan { from, to } => {
                let (_, found) = store.scan(http, &[(from.clone(), to.clone())]).await?;
                Answer::Rows(scans::rows(&found.concat(), decoder))
            }
            Request::Txn { steps } => {
                let (done, revision) = if steps.iter().any(|step| step.0 == protocol::Act::Scan) {
                    scans::transaction(store, http, steps, decoder).await?
                } else {
                    optimistic(store, http, steps, decoder).await?
                };
                self.revision = revision;
                Answer::Txn(done)
            }
            Request::ConditionalTxn { r#if, then, r#else } => {
                let compare = |protocol::Compare(what, key, number)| match what {
                    Compared::Value => Compare::Value(key.clone(), stored(&key, number)),
                    Compared::Mod => Compare::Revision(key, number.unwrap_or(0).unsigned_abs()),
                };
                let act = |Operation(effect, key, value)| match effect {
                    Effect::Get => Act::Get(key),
                    Effect::Put => Act::Put(key.clone(), stored(&key, value).unwrap_or_default()),
                    Effect::Delete => Act::Delete(key),
                };
                let asked = Transaction {
                    compares: r#if.iter().cloned().map(compare).collect(),
                    then: then.iter().cloned().map(act).collect(),
                    otherwise: r#else.iter().cloned().map(act).collect(),
                };
                let ran = store.transact(http, &asked).await?;
                let done = if ran.succeeded { then } else { r#else };
                let gets = done.iter().filter(|operation| operation.0 == Effect::Get);
                let got: Vec<_> = gets
                    .zip(ran.got)
                    .map(|(get, got)| {
                        got.map(|(text, at)| (decoder.number(&get.1, text.as_bytes()), at))
                    })
                    .collect();
                self.revision = Some(ran.revision);
                Answer::Fields(json!({ "succeeded": ran.succeeded, "got": got }))
            }
            Request::Watch { prefix, from } => {
                let changes = store.watch(http, prefix, *from).await?.into_iter();
                let changes = changes.map(|(at, key, value)| (at, key.clone(), read(&key, value)));
                Answer::Fields(json!({ "changes": changes.collect::<Vec<_>>() }))
            }
            Request::Lease { key, act } => match store.lease(http, key, act).await? {
                Leased::For(lease, ms) => Answer::Fields(json!({ "lease": lease, "ttl_ms": ms })),
                Leased::Done => Answer::Done,
                Leased::Missing => Answer::NoLease,
            },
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
    decoder: &Decoder,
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
    let (done, changed) = run(steps, &before, http.greeting.value_size, decoder);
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
    value_size: usize,
    decoder: &Decoder,
) -> (Vec<Step>, BTreeMap<&'a str, String>) {
    let (mut done, mut changed) = (steps.to_vec(), BTreeMap::<&str, String>::new());
    for (step, done) in steps.iter().zip(&mut done) {
        let key = step.1.as_str();
        let number = |text: &str| decoder.number(key, text.as_bytes());
        let old = before.get(key).and_then(Option::as_ref);
        let now = changed.get(key).or(old.map(|(value, _)| value)).cloned();
        match (step.0, now) {
            (protocol::Act::W, _) => {
                _ = changed.insert(
                    key,
                    pad(key, step.2.as_i64().unwrap_or_default(), value_size),
                )
            }
            (protocol::Act::Append, now) => {
                _ = changed.insert(key, format!("{}{},", now.unwrap_or_default(), step.2))
            }
            (_, Some(list)) if list.contains(',') && !list.starts_with(MARK) => {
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
        let (found, changed) = run(&asked, &before.into(), 40, &Decoder::Silent);
        assert_eq!(json!(found), done);
        assert_eq!(
            json!(changed),
            json!({ "l": "1,2,3,4,", "r": pad("r", 7, 40) })
        );
    }
}
