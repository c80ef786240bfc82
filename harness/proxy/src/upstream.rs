//! The proxy's connection to the real server.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use hyper::body::Incoming;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper::http::request::Parts;
use hyper::{Request, Response, StatusCode, header};
use hyper_util::rt::TokioIo;
use sandbox::links::packets;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{Mutex, Notify, watch};

use crate::body::Body;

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

    fn flushed(&self) {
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
}

impl Upstream {
    /// Also returns the future that serves the connection. Dropping that closes it.
    pub(crate) async fn over(
        stream: TcpStream,
    ) -> hyper::Result<(Upstream, impl Future<Output = hyper::Result<()>>)> {
        let progress = Progress::default();
        let wire = Wire {
            stream,
            progress: progress.clone(),
        };

        let (sender, connection) = Builder::new()
            .preserve_header_case(true)
            .max_headers(MOST_HEADERS)
            .handshake(TokioIo::new(wire))
            .await?;
        let sender = Mutex::new(sender);
        Ok((Upstream { sender, progress }, connection.with_upgrades()))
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

        let waits = expects_continue(&head);
        let mut request = Request::from_parts(head, body);
        if waits {
            await_continue(&mut request);
        }
        Ok(sender.send_request(request))
    }
}

pub(crate) fn expects_continue(head: &Parts) -> bool {
    let expected = head.headers.get(header::EXPECT);
    expected.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"))
}

/// Leaves it to the server whether the caller sends its body. hyper says `100 Continue` at the first read.
fn await_continue(request: &mut Request<Body>) {
    let continues = Arc::new(Notify::new());
    let signal = continues.clone();

    hyper::ext::on_informational(request, move |reply| {
        if reply.status() == StatusCode::CONTINUE {
            signal.notify_one();
        }
    });
    request.body_mut().gate = Some(Box::pin(async move {
        let _ = tokio::time::timeout(CONTINUES_WITHIN, continues.notified()).await;
    }));
}

/// Socket that notes when hyper has emptied its buffer.
struct Wire {
    stream: TcpStream,
    progress: Progress,
}

impl AsyncRead for Wire {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Wire {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.progress.flushed();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
