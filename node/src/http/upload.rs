//! Bodies of requests, with limits on their size, their duration and their total memory.

use std::fmt::Display;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use axum::body::{Bytes, HttpBody};
use axum::extract::{FromRequest, Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};

use super::answer::{BadRequest, failed};
use super::{Api, MAX_BODY};
use crate::replica::Failure;

/// Longest time for a body to arrive.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest pause in a body while other requests wait for memory.
pub const SHORT_BODY_TIMEOUT: Duration = Duration::from_millis(500);
/// Most bytes of a small body. The memory of small bodies is not counted, because each connection
/// has at most one.
pub(super) const SMALL: usize = 16 << 10;

/// Passes a request on once there is memory for its body. Holds that memory until the reply is
/// ready.
pub(super) async fn admit(State(api): State<Api>, request: Request, next: Next) -> Response {
    let declared = request.body().size_hint().upper();
    let bytes = declared.map_or(MAX_BODY, |bytes| {
        usize::try_from(bytes).unwrap_or(usize::MAX)
    });
    if bytes <= SMALL {
        return next.run(request).await;
    }
    if bytes > MAX_BODY {
        return too_large().answer();
    }
    match api.uploads.take(bytes).await {
        Some(_taken) => next.run(request).await,
        None => failed(Failure::Overloaded),
    }
}

/// A complete body with the headers of its request, or the reason why there is none.
pub(super) struct Body(Result<(HeaderMap, Vec<u8>), BadRequest>);

impl FromRequest<Api> for Body {
    type Rejection = !;

    async fn from_request(request: Request, api: &Api) -> Result<Body, !> {
        let (head, body) = request.into_parts();
        Ok(Body::read(head.headers, body, api).await)
    }
}

async fn collect<B>(mut body: B, api: &Api) -> Result<Vec<u8>, BadRequest>
where
    B: HttpBody<Data = Bytes, Error: Display> + Unpin,
{
    let late = |why: String| BadRequest::Body(StatusCode::REQUEST_TIMEOUT, why);
    let end = Instant::now() + BODY_TIMEOUT;
    let mut bytes = Vec::new();
    loop {
        let left = end.saturating_duration_since(Instant::now());
        let next = poll_fn(|context| Pin::new(&mut body).poll_frame(context));
        match timeout(left.min(SHORT_BODY_TIMEOUT), next).await {
            Ok(None) => return Ok(bytes),
            Ok(Some(Ok(frame))) => {
                // Other frames have trailers, which mean nothing here.
                let piece = frame.into_data().unwrap_or_default();
                if bytes.len() + piece.len() > MAX_BODY {
                    return Err(too_large());
                }
                bytes.extend_from_slice(&piece);
            }
            Ok(Some(Err(error))) => {
                let why = format!("the body did not arrive: {error}");
                return Err(BadRequest::Body(StatusCode::BAD_REQUEST, why));
            }
            Err(_) if Instant::now() >= end => {
                return Err(late(format!(
                    "the body did not arrive within {BODY_TIMEOUT:?}"
                )));
            }
            Err(_) if api.uploads.is_short() => {
                return Err(late(format!(
                    "the body stood still for {SHORT_BODY_TIMEOUT:?} while others waited for its place"
                )));
            }
            Err(_) => {}
        }
    }
}

fn too_large() -> BadRequest {
    let why = format!("a body has at most {MAX_BODY} bytes");
    BadRequest::Body(StatusCode::PAYLOAD_TOO_LARGE, why)
}

impl Body {
    /// Reads a whole body.
    pub(super) async fn read<B>(headers: HeaderMap, body: B, api: &Api) -> Body
    where
        B: HttpBody<Data = Bytes, Error: Display> + Unpin,
    {
        Body(collect(body, api).await.map(|bytes| (headers, bytes)))
    }

    pub(super) fn json<T: DeserializeOwned>(self) -> Result<T, BadRequest> {
        let (headers, body) = self.0?;
        if let Some(found) = headers.get(header::CONTENT_TYPE) {
            let found = String::from_utf8_lossy(found.as_bytes());
            let kind = found.split(';').next().unwrap_or_default().trim();
            if !kind.eq_ignore_ascii_case("application/json") {
                return Err(BadRequest::ContentType(found.into_owned()));
            }
        }
        serde_json::from_slice(&body)
            .map_err(|error| BadRequest::Json(format!("the body is not what is expected: {error}")))
    }
}
