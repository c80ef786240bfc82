//! `GET /v1/watch` streams changes as server-sent events: in the order of revisions, each exactly
//! once.
//!
//! `GET /v1/watch?prefix=a&from=5` streams server-sent events: one `open`, then a `change` for each
//! command that changed matching keys.
//!
//! ```text
//! event: open
//! data: {"from":5}
//!
//! id: 5
//! event: change
//! data: {"changes":[{"found":true,"key":"alice","revision":5,"value":"7"},{"found":false,"key":"ann","revision":5,"value":null}],"revision":5}
//! ```
//!
//! - Every change from revision `from` on arrives in order, exactly once. Without `from`, the
//!   stream starts at the next revision. To resume at any node, set `from` to the last `id` + 1.
//! - A node streams what it has applied, so a partitioned node sends no changes. An idle stream
//!   gets a keep-alive comment every 15 s.
//! - A node keeps its last 10,000 changes, up to 16 MiB, and only those after the snapshot that it
//!   loaded. A watch that needs older changes gets 410 `compacted`, with the `oldest` available
//!   revision. An open stream that falls that far behind ends with the same error. To recover, list
//!   the keys, and watch from the listing's `revision` + 1.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_core::Stream;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::timeout;

use super::answer::{BadRequest, compacted, failed, with_status};
use super::deliver::Pieces;
use super::extract::{Params, params};
use super::json::{Content, Json};
use super::read::read;
use super::write::found;
use super::{Api, MAX_KEY};
use crate::driver::Request;
use crate::kv::{Answer, Change, Query};
use crate::replica::{Failure, ReadMode};

/// Most watches at a time on one node.
pub const MAX_WATCHES: usize = 1_000;
const RETRY: Duration = Duration::from_millis(50);
/// Time without changes after which a watch sends a sign of life.
const QUIET: Duration = Duration::from_secs(15);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WatchQuery {
    #[serde(default)]
    prefix: String,
    from: Option<u64>,
}

pub(super) async fn watch(State(api): State<Api>, query: Params<WatchQuery>) -> Response {
    let WatchQuery { prefix, from } = match params(query) {
        Ok(query) if query.prefix.len() <= MAX_KEY => query,
        Ok(_) => return BadRequest::Query(format!("prefix has at most {MAX_KEY} bytes")).answer(),
        Err(bad) => return bad.answer(),
    };
    let Ok(permit) = Semaphore::try_acquire_owned(Arc::clone(&api.watches)) else {
        return failed(Failure::Overloaded);
    };
    let revisions = match api.ask(|reply| Request::Subscribe { reply }).await {
        Ok(Some(revisions)) => revisions,
        Ok(None) => return failed(Failure::Unconfirmed),
        Err(failure) => return failed(failure),
    };
    let from = from.unwrap_or(*revisions.borrow() + 1);
    let watcher = Watcher {
        api,
        prefix,
        next: from,
        revisions,
        _permit: permit,
    };
    // Check this before the stream begins, because only then can the reply still have an error
    // status.
    match watcher.changes().await {
        Ok(Answer::Compacted { oldest }) => {
            return with_status(StatusCode::GONE, compacted(oldest));
        }
        Ok(_) => {}
        Err(answer) => return answer,
    }
    let (sender, events) = mpsc::channel(1);
    tokio::spawn(watcher.run(sender));
    let head = [
        (header::CONTENT_TYPE, "text/event-stream"),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    let events = Events {
        current: None,
        events,
    };
    (head, Body::from_stream(events)).into_response()
}

struct Watcher {
    api: Api,
    prefix: String,
    /// The first revision that has not been sent to the client.
    next: u64,
    revisions: watch::Receiver<u64>,
    _permit: OwnedSemaphorePermit,
}

impl Watcher {
    async fn changes(&self) -> Result<Answer, Response> {
        let query = Query::Changes {
            prefix: self.prefix.clone(),
            from: self.next,
        };
        read(&self.api, query, ReadMode::Stale).await
    }

    /// Sends changes until the client leaves, the node stops, or the client is too slow.
    async fn run(mut self, sender: mpsc::Sender<Pieces>) {
        let open = json!({ "from": self.next }).into();
        let mut goes_on = self.tell(&sender, event(None, "open", &open)).await;
        while goes_on {
            let next = self.next;
            let news = self.revisions.wait_for(|&now| now >= next);
            let alive = tokio::select! {
                news = timeout(QUIET, news) => news.map(|news| news.is_ok()),
                () = sender.closed() => Ok(false),
            };
            match alive {
                Ok(true) => {}
                Ok(false) => return,
                Err(_) => {
                    // A comment shows the client that the connection still works.
                    let comment = Content::default().raw(":\n\n");
                    goes_on = self.tell(&sender, comment).await;
                    continue;
                }
            }
            match self.changes().await {
                Ok(Answer::Changes { changes, next }) => {
                    self.next = next;
                    for together in changes.chunk_by(|a, b| a.revision == b.revision) {
                        goes_on = goes_on && self.tell(&sender, message(together)).await;
                    }
                }
                Ok(Answer::Compacted { oldest }) => {
                    let end = event(None, "compacted", &compacted(oldest).into());
                    self.tell(&sender, end).await;
                    return;
                }
                // The node is overloaded, so try again shortly.
                Ok(_) | Err(_) => tokio::time::sleep(RETRY).await,
            }
        }
    }

    /// Sends an event. Returns false if the watch must end: the client has left, or there is no
    /// memory for the event.
    async fn tell(&self, sender: &mpsc::Sender<Pieces>, event: Content) -> bool {
        match Pieces::of(&self.api.answers, None, event).await {
            Some(pieces) => sender.send(pieces).await.is_ok(),
            None => false,
        }
    }
}

/// Returns the event with all changes of one command.
fn message(changes: &[Change]) -> Content {
    let revision = changes.first().map_or(0, |change| change.revision);
    let items = changes.iter().map(|change| {
        let mut item = found(change.value.as_deref());
        item.set("key", change.key.clone());
        item.set("revision", revision);
        item
    });
    let data = Json::object([
        ("revision", revision.into()),
        ("changes", Json::Array(items.collect())),
    ]);
    event(Some(revision), "change", &data)
}

/// Returns a server-sent event. The data must be one line, and JSON from [`Content`] contains no
/// line breaks.
fn event(id: Option<u64>, name: &str, data: &Json) -> Content {
    let id = id.map_or(String::new(), |id| format!("id: {id}\n"));
    Content::default()
        .raw(&format!("{id}event: {name}\ndata: "))
        .json(data)
        .raw("\n\n")
}

struct Events {
    /// The event that is being written.
    current: Option<Pieces>,
    events: mpsc::Receiver<Pieces>,
}

impl Stream for Events {
    type Item = Result<Bytes, !>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(piece) = self.current.as_mut().and_then(Pieces::next) {
                return Poll::Ready(Some(Ok(piece)));
            }
            self.current = ready!(self.events.poll_recv(context));
            if self.current.is_none() {
                return Poll::Ready(None);
            }
        }
    }
}
