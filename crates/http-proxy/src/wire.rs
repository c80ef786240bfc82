//! A socket below hyper. It also writes what hyper would drop: interim replies, and trailers that nobody has asked for.
//!
//! hyper flushes a socket only when its own buffer is empty. So bytes that are inserted at a flush split nothing.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use hyper::{HeaderMap, StatusCode};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

use crate::upstream::Progress;

/// End of a chunked body without trailers.
const LAST_CHUNK: &[u8] = b"0\r\n\r\n";
/// Most insertions that wait for a caller who does not read.
const MOST_WAITING: usize = 64;

enum Insertion {
    Interim(Bytes),
    /// Stands in for the next [`LAST_CHUNK`].
    Ending(Bytes),
    /// Is answered when all before it is written.
    Mark(oneshot::Sender<()>),
}

/// Inserts bytes between those that hyper writes to a [`Wire`].
#[derive(Clone)]
pub(crate) struct Inserter(mpsc::Sender<Insertion>);

impl Inserter {
    /// Sends a reply such as `102 Processing`.
    pub(crate) fn interim(&self, status: StatusCode, headers: &HeaderMap) {
        let reason = status.canonical_reason().unwrap_or_default();
        let head = encode(&format!("HTTP/1.1 {} {reason}", status.as_str()), headers);
        let _ = self.0.try_send(Insertion::Interim(head));
    }

    /// Gives trailers to the current body, which must end next.
    pub(crate) async fn trailers(self, trailers: HeaderMap) {
        let _ = self.0.send(Insertion::Ending(encode("0", &trailers))).await;
        self.settled().await;
    }

    /// Waits until hyper's next bytes can overtake no insertion.
    pub(crate) async fn settled(&self) {
        if self.0.capacity() == MOST_WAITING {
            return;
        }

        let (mark, reached) = oneshot::channel();
        let _ = self.0.send(Insertion::Mark(mark)).await;
        let _ = reached.await;
    }
}

fn encode(first_line: &str, fields: &HeaderMap) -> Bytes {
    let mut bytes = format!("{first_line}\r\n").into_bytes();
    for (name, value) in fields {
        bytes.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }
    bytes.extend(b"\r\n");
    bytes.into()
}

/// Socket of a caller or of a server.
pub(crate) struct Wire {
    stream: TcpStream,
    /// Learns when hyper has emptied its buffer.
    progress: Option<Progress>,
    insertions: mpsc::Receiver<Insertion>,
    ending: Option<Bytes>,
    /// Rest of the insertion that is being written.
    unsent: Bytes,
}

impl Wire {
    pub(crate) fn over(stream: TcpStream, progress: Option<Progress>) -> (Wire, Inserter) {
        let (inserter, insertions) = mpsc::channel(MOST_WAITING);
        let wire = Wire {
            stream,
            progress,
            insertions,
            ending: None,
            unsent: Bytes::new(),
        };
        (wire, Inserter(inserter))
    }

    fn poll_unsent(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            let written = ready!(Pin::new(&mut self.stream).poll_write(context, &self.unsent))?;
            self.unsent.advance(written);
        }
        Poll::Ready(Ok(()))
    }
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
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_unsent(context))?;

        // A reply in HTTP/1.0 has no chunks, and so no place for trailers.
        let next = slices.iter().flat_map(|slice| slice.iter());
        if let Some(ending) = self.ending.take()
            && next.take(LAST_CHUNK.len()).eq(LAST_CHUNK)
        {
            self.unsent = ending;
            return Poll::Ready(Ok(LAST_CHUNK.len()));
        }
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unsent(context))?;
        while let Poll::Ready(Some(insertion)) = self.insertions.poll_recv(context) {
            match insertion {
                Insertion::Interim(head) => self.unsent = head,
                Insertion::Ending(ending) => self.ending = Some(ending),
                Insertion::Mark(mark) => _ = mark.send(()),
            }
            ready!(self.poll_unsent(context))?;
        }

        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        if let Some(progress) = &self.progress {
            progress.flushed();
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
