//! etcd's own locks. Each holder has a lease, and the lock ends with it.

use std::time::Duration;

use protocol::{Answer, Failure, Lease};
use serde_json::{Value, json};

use super::{Etcd, code, post, revision};
use crate::http::{Http, Outcome};
use crate::store::{Leased, Store as _};

/// Time that a client waits for a lock. etcd has no request that only tries.
const WAITS: Duration = Duration::from_millis(200);

/// Lock that the client has got.
#[derive(Clone)]
pub struct Held {
    holder: i64,
    lease: String,
    /// Key that exists while the holder has the lock, as the gateway encodes it.
    key: Value,
}

impl Etcd {
    pub(super) async fn acquire(
        &mut self,
        http: &mut Http,
        key: &str,
        holder: i64,
        ttl_ms: u64,
    ) -> Outcome<Answer> {
        let lease = match self.lease(http, key, &Lease::Grant { ttl_ms }).await {
            Ok(Leased::For(lease, _)) => lease,
            _ => return Err(Failure::NotDone("no lease was granted".into())),
        };
        let name = code(key);
        let locking = post(http, "lock/lock", json!({ "name": name, "lease": lease }));
        let Ok(reply) = tokio::time::timeout(WAITS, locking).await else {
            // Without its lease the request cannot get the lock later.
            self.lease(http, key, &Lease::Revoke { lease }).await?;
            return Ok(Answer::Mismatch(None));
        };
        let reply = reply?;
        let token = revision(&reply)?;
        let key = reply["key"].clone();
        self.held = Some(Held { holder, lease, key });
        Ok(Answer::Fields(json!({ "token": token })))
    }

    pub(super) async fn renew_or_release(
        &mut self,
        http: &mut Http,
        holder: i64,
        renews: bool,
    ) -> Outcome<Answer> {
        let held = self.held.clone().filter(|held| held.holder == holder);
        let held = held.ok_or_else(|| Failure::NotDone("the client has no such lock".into()))?;
        let act = match renews {
            true => Lease::KeepAlive { lease: held.lease },
            false => {
                post(http, "lock/unlock", json!({ "key": held.key })).await?;
                Lease::Revoke { lease: held.lease }
            }
        };
        Ok(match self.lease(http, "", &act).await? {
            Leased::Missing => Answer::Mismatch(None),
            _ => Answer::Done,
        })
    }
}
