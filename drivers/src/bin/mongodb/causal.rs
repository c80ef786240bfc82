//! One causally consistent session for the whole life of the program.
//!
//! A session of the library belongs to one connection, but reads and writes go to different servers, and a failure replaces
//! all connections. So each request has a session of its own, which continues the earlier ones by their times:
//! <https://www.mongodb.com/docs/manual/core/read-isolation-consistency-recency/#causal-consistency>

use std::sync::Mutex;

use mongodb::bson::Timestamp;
use mongodb::error::Result;
use mongodb::{Client, ClientSession, ClusterTime};

/// The times of the last reply.
static SEEN: Mutex<Option<(ClusterTime, Timestamp)>> = Mutex::new(None);

/// Starts a session. If it is causal, a server first catches up with all that this program has seen.
pub async fn session(client: &Client, is_causal: bool) -> Result<ClientSession> {
    let mut session = client.start_session().causal_consistency(is_causal).await?;

    if let Some((cluster_time, operation_time)) = &*SEEN.lock().expect("no holder panics") {
        session.advance_cluster_time(cluster_time);
        session.advance_operation_time(*operation_time);
    }
    Ok(session)
}

/// Keeps the times of a session for the next ones.
pub fn remember(session: &ClientSession) {
    let mut seen = SEEN.lock().expect("no holder panics");
    let times = session
        .cluster_time()
        .cloned()
        .zip(session.operation_time());

    if times.as_ref().map(|(_, time)| time) > seen.as_ref().map(|(_, time)| time) {
        *seen = times;
    }
}
