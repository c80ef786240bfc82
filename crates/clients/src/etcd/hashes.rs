//! Compares the data of all members at one revision, as `etcdctl endpoint hashkv` lets an operator do.
//!
//! Before 3.6 the JSON gateway cannot reach that call. So this asks the peer port, as members do: see `etcdserver/corrupt.go`.

use std::hash::{DefaultHasher, Hasher as _};

use reqwest::Method;
use serde_json::json;

use super::{code, post, revision};
use crate::http::{Http, Outcome};
use crate::store::items;

/// Keys in one reply. Some releases of the gateway refuse replies above 4 MB.
const PAGE_KEYS: u32 = 20_000;

/// Connections to both ports of a member.
pub(crate) struct Member {
    pub(crate) client: Http,
    pub(crate) peer: Http,
}

/// One hash for each member.
pub(crate) struct Hashes {
    pub(crate) revision: u64,
    /// The data that they cover.
    pub(crate) subject: &'static str,
    pub(crate) values: Vec<u64>,
}

/// Returns the hashes at the newest revision that all members have.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn read(members: &mut [Member]) -> Outcome<Hashes> {
    let mut common = u64::MAX;
    for member in members.iter_mut() {
        let range = json!({ "key": code("k"), "serializable": true });
        common = common.min(revision(
            &post(&mut member.client, "kv/range", range).await?,
        )?);
    }

    let (subject, values) = match of_histories(members, common).await {
        Some(values) => ("keys and values", values),
        None => ("keys and their revisions", of_keys(members, common).await?),
    };
    Ok(Hashes {
        revision: common,
        subject,
        values,
    })
}

/// Returns `None` if etcd has no comparable hashes: before 3.4.4, right at a compaction, or after different compactions.
async fn of_histories(members: &mut [Member], revision: u64) -> Option<Vec<u64>> {
    let request = json!({ "revision": revision });
    let mut hashes = Vec::new();
    let mut compactions = Vec::new();

    for member in members {
        let (_, reply) = member
            .peer
            .ask(Method::GET, "/members/hashkv", &request)
            .await
            .ok()?;
        hashes.push(reply["hash"].as_u64()?);
        compactions.push(reply["compact_revision"].as_i64());
    }

    compactions.dedup();
    (compactions.len() == 1).then_some(hashes)
}

async fn of_keys(members: &mut [Member], revision: u64) -> Outcome<Vec<u64>> {
    let mut hashes = Vec::new();
    for member in members {
        hashes.push(hash_keys(&mut member.client, revision).await?);
    }
    Ok(hashes)
}

async fn hash_keys(http: &mut Http, revision: u64) -> Outcome<u64> {
    let mut range = json!({
        "key": code([0]), "range_end": code([0]), "revision": revision.to_string(),
        "keys_only": true, "serializable": true, "limit": PAGE_KEYS,
    });

    let mut hasher = DefaultHasher::new();
    loop {
        let page = post(http, "kv/range", range.clone()).await?;
        hasher.write(page["kvs"].to_string().as_bytes());

        match items(&page["kvs"]).last() {
            Some(last) if page["more"] == true => range["key"] = last["key"].clone(),
            _ => return Ok(hasher.finish()),
        }
    }
}
