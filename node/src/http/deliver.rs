//! Replies of any size. The node writes small ones at once, and large ones piece by piece, as the
//! client takes them.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use futures_core::Stream;

use super::Api;
use super::answer::failed;
use super::json::{Content, Json};
use super::room::{Room, Taken};
use crate::replica::Failure;
use std::sync::Arc;

/// Most bytes of a small reply. The memory of small replies is not counted, because each connection
/// has at most one.
const SMALL: usize = 16 << 10;
/// Bytes of a large reply that are written at a time.
const PIECE: usize = 8 << 10;

/// Replies with `body`. `taken` is memory that the caller has already reserved for it. If no memory
/// becomes free in time, the client gets the error `no_room` instead.
pub(super) async fn deliver(
    api: &Api,
    taken: Option<Taken>,
    status: StatusCode,
    body: Json,
    no_room: Failure,
) -> Response {
    let content = Content::default().json(&body);
    drop(body);
    let length = content.length();
    let Some(mut pieces) = Pieces::of(&api.answers, taken, content).await else {
        return failed(no_room);
    };
    let body = match length {
        ..=SMALL => Body::from(pieces.next().unwrap_or_default()),
        _ => Body::from_stream(pieces),
    };
    whole(status, length, body)
}

/// Replies with JSON that is small and already written.
pub(super) fn at_once(status: StatusCode, json: Vec<u8>) -> Response {
    whole(status, json.len(), Body::from(json))
}

fn whole(status: StatusCode, length: usize, body: Body) -> Response {
    const JSON: HeaderValue = HeaderValue::from_static("application/json");
    let mut answer = Response::new(body);
    *answer.status_mut() = status;
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, JSON);
    headers.insert(header::CONTENT_LENGTH, length.into());
    answer
}

/// A reply, or a part of one, on its way to the client.
pub(super) struct Pieces {
    content: Content,
    size: usize,
    _taken: Option<Taken>,
}

impl Pieces {
    /// Reserves memory for `content` if it is large. `None` if no memory becomes free in time.
    pub(super) async fn of(
        room: &Arc<Room>,
        taken: Option<Taken>,
        content: Content,
    ) -> Option<Pieces> {
        let length = content.length();
        if length <= SMALL {
            return Some(Pieces {
                content,
                size: length,
                _taken: None,
            });
        }
        let mut taken = match taken {
            Some(taken) => taken,
            None => room.take(content.own_bytes()).await?,
        };
        taken.fit(&content);
        Some(Pieces {
            content,
            size: PIECE,
            _taken: Some(taken),
        })
    }

    /// Returns the next piece; `None` at the end.
    pub(super) fn next(&mut self) -> Option<Bytes> {
        let piece = self.content.piece(self.size);
        (!piece.is_empty()).then(|| piece.into())
    }
}

impl Stream for Pieces {
    type Item = Result<Bytes, !>;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Poll::Ready(self.next().map(Ok))
    }
}
