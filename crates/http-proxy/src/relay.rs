//! The way of one request: to the server and back, or into a trap.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hyper::body::{Body as _, Incoming};
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::upgrade::OnUpgrade;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::io::copy_bidirectional;
use tokio::time::timeout;

use crate::body::Body;
use crate::connection::Connection;
use crate::ledger::Entry;
use crate::trap::{Means, Trap};
use crate::upstream::{Target, Upstream, expects_continue};

/// Most bytes of a body that is held to be sent late. A longer one is sent at once, and its reply is lost.
pub const LONGEST_HELD: usize = 16 << 20;
/// Longest wait for the end of a reply that the caller does not get.
const ENDS_WITHIN: Duration = Duration::from_secs(2);
/// Time for a reply that is assumed of a new kind of request.
const GUESSED: Duration = Duration::from_millis(5);
/// Longest time from the last byte of a request to a hang-up.
const LONGEST_LINGER: Duration = Duration::from_secs(1);

/// The caller's connection ends without a reply. That ends the one to the server, too.
#[derive(Debug)]
pub(crate) struct Closed;

impl fmt::Display for Closed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the connection ends without a reply")
    }
}

impl std::error::Error for Closed {}

impl From<hyper::Error> for Closed {
    fn from(_: hyper::Error) -> Closed {
        Closed
    }
}

type Reply = Result<Response<Body>, Closed>;

/// A request that has not been sent on.
struct Call {
    head: Parts,
    body: Body,
    entry: Entry,
}

pub(crate) async fn relay(connection: Arc<Connection>, request: Request<Incoming>) -> Reply {
    let reply = answer(&connection, request).await;
    connection.to_caller.settled().await;

    let mut reply = reply?;
    reply.body_mut().inserter = Some(connection.to_caller.clone());
    Ok(reply)
}

async fn answer(connection: &Connection, request: Request<Incoming>) -> Reply {
    let (head, body) = request.into_parts();
    let call = Call {
        entry: connection.ledger.open(&head, &connection.ends),
        body: Body::of(body),
        head,
    };
    let Some(trap) = call.entry.trap.clone() else {
        return pass(connection, call).await;
    };

    let upstream = &connection.upstream;
    match trap.action.means {
        Means::Refuse => refuse(call, &trap).await,
        Means::ErrorAfter | Means::LoseReply | Means::KillAfter => {
            hide_reply(upstream, call, &trap).await
        }
        Means::Late => delay(connection, call, trap).await,
        Means::HangUpBefore | Means::HangUpAfter => hang_up(upstream, call, &trap).await,
        Means::KillBefore => {
            trap.await_kill().await;
            trap.note(|sprung| sprung.has_acted = true);
            Err(Closed)
        }
    }
}

/// Sends a request, and waits for the head of the reply.
async fn ask(upstream: &Upstream, call: Call) -> Result<(Response<Incoming>, Entry), Closed> {
    let mut entry = call.entry;
    let reply = upstream.begin(call.head, call.body).await?.await?;

    entry.answered(reply.status().as_u16(), upstream.progress.since_sent());
    Ok((reply, entry))
}

async fn pass(connection: &Connection, mut call: Call) -> Reply {
    let of_caller = call.head.extensions.remove::<OnUpgrade>();
    connection.upgrades.store(of_caller.is_some(), Relaxed);
    let (mut reply, _) = ask(&connection.upstream, call).await?;

    match of_caller.zip(reply.extensions_mut().remove::<OnUpgrade>()) {
        Some((of_caller, of_server)) => drop(tokio::spawn(tunnel(of_caller, of_server))),
        None => connection.upgrades.store(false, Relaxed),
    }
    Ok(reply.map(Body::of))
}

/// Copies the bytes of the protocol that follows an upgrade, such as WebSocket.
async fn tunnel(of_caller: OnUpgrade, of_server: OnUpgrade) {
    if let Ok((caller, server)) = tokio::try_join!(of_caller, of_server) {
        let _ = copy_bidirectional(&mut TokioIo::new(caller), &mut TokioIo::new(server)).await;
    }
}

async fn refuse(call: Call, trap: &Trap) -> Reply {
    // A caller that still writes would get a reset, and never read the status.
    if !expects_continue(&call.head) {
        call.body.discard().await;
    }

    trap.note(|sprung| sprung.has_acted = true);
    Ok(error(StatusCode::SERVICE_UNAVAILABLE, is_s3(&call.head)))
}

/// Lets the server answer, and keeps that from the caller.
async fn hide_reply(upstream: &Upstream, call: Call, trap: &Trap) -> Reply {
    let is_s3 = is_s3(&call.head);
    let is_safe = call.head.method.is_safe();
    let (reply, _entry) = ask(upstream, call).await?;
    let reply = reply.map(Body::of);
    if trap.is_released() {
        return Ok(reply);
    }

    // S3 sends the status of a copy or of a completed upload before it has done the work.
    trap.note(|sprung| sprung.has_acted = true);
    if !is_safe {
        let _ = timeout(ENDS_WITHIN, reply.into_body().discard()).await;
    }

    match trap.action.means {
        Means::ErrorAfter => Ok(error(StatusCode::INTERNAL_SERVER_ERROR, is_s3)),
        Means::KillAfter => {
            trap.await_kill().await;
            Err(Closed)
        }
        _ => Err(Closed),
    }
}

/// Makes the caller give up, and sends its request later. Its own timeout may be longer than the run.
async fn delay(connection: &Connection, mut call: Call, trap: Arc<Trap>) -> Reply {
    if !call.body.hold(LONGEST_HELD).await? {
        trap.note(|sprung| sprung.means = Means::LoseReply);
        return hide_reply(&connection.upstream, call, &trap).await;
    }

    trap.note(|sprung| sprung.has_acted = true);
    let target = connection.ends.target;
    tokio::spawn(async move {
        let _ = timeout(trap.action.delay, trap.released()).await;
        deliver(target, call).await
    });
    Err(Closed)
}

/// Sends a request that nobody waits for, over a connection of its own.
async fn deliver(target: Target, call: Call) -> Result<(), Closed> {
    let stream = target.dial().await.map_err(|_| Closed)?;
    let (upstream, connection) = Upstream::over(stream, None).await?;
    let connection = tokio::spawn(connection);

    let (reply, _entry) = ask(&upstream, call).await?;
    let _ = timeout(ENDS_WITHIN, Body::of(reply.into_body()).discard()).await;
    connection.abort();
    Ok(())
}

/// Ends both connections in the middle of the body, or while the server works.
async fn hang_up(upstream: &Upstream, mut call: Call, trap: &Trap) -> Reply {
    let progress = trap.action.progress;
    let mut linger = Duration::ZERO;

    if trap.action.means == Means::HangUpAfter {
        let usual = call.entry.usual_time().unwrap_or(GUESSED);
        linger = usual.min(LONGEST_LINGER).mul_f64(progress);
    } else if call.body.is_end_stream() {
        // Its head would be the whole request.
        trap.note(|sprung| sprung.has_acted = true);
        return Err(Closed);
    } else {
        call.body.cut_at(progress);
    }

    let reply = upstream.begin(call.head, call.body).await?;
    let moment = async {
        upstream.progress.sent().await;
        if !linger.is_zero() {
            // tokio's timers count milliseconds, and many servers need less than one.
            let _ = tokio::task::spawn_blocking(move || std::thread::sleep(linger)).await;
        }
    };
    tokio::select! {
        biased;
        reply = reply => call.entry.answered(reply?.status().as_u16(), None),
        () = moment => {}
    }

    trap.note(|sprung| sprung.has_acted = true);
    Err(Closed)
}

fn is_s3(head: &Parts) -> bool {
    let is_signed_url = head
        .uri
        .query()
        .is_some_and(|query| query.contains("X-Amz-"));
    let mut names = head.headers.keys();
    is_signed_url || names.any(|name| name.as_str().starts_with("x-amz-"))
}

/// Returns a reply of the proxy itself. Libraries for S3 decide by the code in its body whether they try again.
fn error(status: StatusCode, is_s3: bool) -> Response<Body> {
    const MESSAGE: &str = "Ordeal has failed this request";
    let code = match status {
        StatusCode::SERVICE_UNAVAILABLE => "ServiceUnavailable",
        _ => "InternalError",
    };
    let (format, text) = if is_s3 {
        let fields = format!("<Code>{code}</Code><Message>{MESSAGE}</Message>");
        let text = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error>{fields}</Error>");
        ("application/xml", text)
    } else {
        ("text/plain", format!("{MESSAGE}\n"))
    };

    let length = text.len();
    let mut reply = Response::new(Body::of_text(text));
    *reply.status_mut() = status;
    reply.headers_mut().extend([
        (header::CONTENT_TYPE, HeaderValue::from_static(format)),
        (header::CONTENT_LENGTH, length.into()),
        (header::CONNECTION, HeaderValue::from_static("close")),
    ]);
    reply
}
