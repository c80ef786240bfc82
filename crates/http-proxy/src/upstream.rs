//! The proxy's connection to the real server.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper::http::request::Parts;
use hyper::{Request, Response, StatusCode, header};
use hyper_util::rt::TokioIo;
use sandbox::links::packets;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{Mutex, Notify, watch};

use crate::body::Body;
use crate::wire::{Inserter, Wire};

/// Most headers of a request or a reply. hyper's default of 100 is less than S3 allows for metadata.
pub(crate) const MOST_HEADERS: usize = 1000;
/// Longest wait for `100 Continue`. A server need not send it (RFC 9110, section 10.1.1).
const CONTINUES_WITHIN: Duration = Duration::from_secs(1);

/// Address of a server.
#[derive(Clone, Copy)]
pub(crate) struct Target {
    pub(crate) address: SocketAddr,
    pub(crate) is_diverted: bool,
}

impl Target {
    pub(crate) async fn dial(self) -> io::Result<TcpStream> {
        let socket = TcpSocket::new_v4()?;
        if self.is_diverted {
            packets::exempt(&socket)?;
        }

        let stream = socket.connect(self.address).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Sending,
    /// hyper has all bytes.
    Buffered,
    /// The kernel has had them since then.
    Sent(Instant),
}

/// How far the current request of a connection has come.
#[derive(Clone, Default)]
pub(crate) struct Progress(watch::Sender<Stage>);

impl Progress {
    pub(crate) fn buffered(&self) {
        self.0.send_replace(Stage::Buffered);
    }

    pub(crate) fn flushed(&self) {
        if *self.0.borrow() == Stage::Buffered {
            self.0.send_replace(Stage::Sent(Instant::now()));
        }
    }

    /// Returns the time since the last byte was sent.
    pub(crate) fn since_sent(&self) -> Option<Duration> {
        match *self.0.borrow() {
            Stage::Sent(at) => Some(at.elapsed()),
            Stage::Sending | Stage::Buffered => None,
        }
    }

    /// Waits until the last byte is sent.
    pub(crate) async fn sent(&self) {
        let is_sent = |stage: &Stage| matches!(stage, Stage::Sent(_));
        let _ = self.0.subscribe().wait_for(is_sent).await;
    }
}

/// Sends requests over one connection.
pub(crate) struct Upstream {
    sender: Mutex<SendRequest<Body>>,
    pub(crate) progress: Progress,
    to_server: Inserter,
    /// Gets the interim replies. `None` if no caller waits.
    to_caller: Option<Inserter>,
}

impl Upstream {
    /// Also returns the future that serves the connection. Dropping that closes it.
    pub(crate) async fn over(
        stream: TcpStream,
        to_caller: Option<Inserter>,
    ) -> hyper::Result<(Upstream, impl Future<Output = hyper::Result<()>>)> {
        let progress = Progress::default();
        let (wire, to_server) = Wire::over(stream, Some(progress.clone()));

        let (sender, connection) = Builder::new()
            .preserve_header_case(true)
            .max_headers(MOST_HEADERS)
            .handshake(TokioIo::new(wire))
            .await?;
        let upstream = Upstream {
            sender: Mutex::new(sender),
            progress,
            to_server,
            to_caller,
        };
        Ok((upstream, connection.with_upgrades()))
    }

    /// Waits until the last request is over, and begins the next. Returns the future of its reply.
    pub(crate) async fn begin(
        &self,
        head: Parts,
        mut body: Body,
    ) -> hyper::Result<impl Future<Output = hyper::Result<Response<Incoming>>> + use<>> {
        let mut sender = self.sender.lock().await;
        self.progress.0.send_replace(Stage::Sending);
        sender.ready().await?;
        body.progress = Some(self.progress.clone());
        body.inserter = Some(self.to_server.clone());

        let waits = expects_continue(&head) && !body.is_end_stream();
        let mut request = Request::from_parts(head, body);
        pass_interim_replies(&mut request, waits, self.to_caller.clone());
        Ok(sender.send_request(request))
    }
}

pub(crate) fn expects_continue(head: &Parts) -> bool {
    let expected = head.headers.get(header::EXPECT);
    expected.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"))
}

/// A caller that `waits` gets its `100 Continue` from hyper, at the first read of its body. So that read waits for the server.
fn pass_interim_replies(request: &mut Request<Body>, waits: bool, to_caller: Option<Inserter>) {
    let continues = Arc::new(Notify::new());
    let signal = continues.clone();

    hyper::ext::on_informational(request, move |reply| {
        if waits && reply.status() == StatusCode::CONTINUE {
            signal.notify_one();
        } else if let Some(to_caller) = &to_caller {
            to_caller.interim(reply.status(), reply.headers());
        }
    });
    if waits {
        request.body_mut().gate = Some(Box::pin(async move {
            let _ = tokio::time::timeout(CONTINUES_WITHIN, continues.notified()).await;
        }));
    }
}
