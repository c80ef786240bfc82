//! Writes in a session of `node`. A write with an unknown outcome is sent again, and the cluster must apply it once.

use std::time::Duration;

use protocol::Failure;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{ask, outcome};
use crate::http::{Http, Outcome};

/// Time for which an attempt waits for its reply, if the next one goes to the same node.
const ATTEMPT: Duration = Duration::from_millis(250);
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(20);
/// Error code for a session that has ended or never existed.
const NO_SESSION: &str = "no-session";

#[derive(Default)]
pub struct Session {
    /// `None` until it is open, and after it has ended.
    id: Option<u64>,
    /// Number of the last write.
    sequence: u64,
    /// True if each attempt goes to the next node.
    pub roams: bool,
}

impl Session {
    pub fn roaming() -> Session {
        Session {
            roams: true,
            ..Session::default()
        }
    }

    /// Sends a write until it has a result, or the operation's time is over.
    pub async fn write(
        &mut self,
        http: &mut Http,
        method: Method,
        path: &str,
        body: &Value,
    ) -> Outcome<Value> {
        let mut patience = ATTEMPT;
        if self.roams {
            patience = http.limit;
            http.until += patience;
        }
        while self.id.is_none() {
            let opened = timeout(http.limit, ask(http, Method::POST, "session", json!({}))).await;
            self.id = opened.ok().and_then(|body| body.ok()?["session"].as_u64());
            if self.id.is_none() && !(self.roams && self.pause(http).await) {
                return Err(Failure::NotDone("no session could be opened".into()));
            }
        }
        self.sequence += 1;
        let mut is_first = true;
        loop {
            let request = http.request(method.clone(), &format!("/v1/{path}"), body);
            let request = request
                .header("x-session", self.id.unwrap_or_default())
                .header("x-sequence", self.sequence);
            let sent = timeout(patience, http.send(request)).await;
            let sent = sent.unwrap_or_else(|_| Err(Failure::Unknown("timed out".into())));
            match sent
                .and_then(outcome)
                .map_err(|one| self.after(one, is_first))
            {
                Err(Failure::Unknown(_)) if self.id.is_some() && self.pause(http).await => {
                    is_first = false
                }
                result => return result,
            }
        }
    }

    /// Returns what the failure of one attempt means for the write.
    fn after(&mut self, failure: Failure, is_first: bool) -> Failure {
        let is_refused = matches!(failure, Failure::NotDone(_));
        let (Failure::NotDone(why) | Failure::Unknown(why)) = failure;
        self.id.take_if(|_| why == NO_SESSION);
        // A refusal says nothing about an earlier attempt, but `no-lease` is the result of applying the write.
        match is_first && (is_refused || why == NO_SESSION) || why == "no-lease" {
            true => Failure::NotDone(why),
            false => Failure::Unknown(why),
        }
    }

    /// Waits for the next attempt. Returns false if no time is left for one.
    async fn pause(&self, http: &mut Http) -> bool {
        if http.left() <= 2 * PAUSE {
            return false;
        }
        if self.roams {
            http.greeting.move_on();
        }
        sleep(PAUSE).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_certain_only_where_no_earlier_attempt_may_have_happened() {
        for (failure, is_certain) in [
            (Failure::NotDone("no-leader".into()), [true, false]),
            (Failure::NotDone("no-lease".into()), [true, true]),
            (Failure::Unknown(NO_SESSION.into()), [true, false]),
            (Failure::Unknown("timed-out".into()), [false, false]),
        ] {
            let after = |is_first| Session::default().after(failure.clone(), is_first);
            let found = [true, false].map(|first| matches!(after(first), Failure::NotDone(_)));
            assert_eq!(found, is_certain, "{failure:?}");
        }
    }
}
