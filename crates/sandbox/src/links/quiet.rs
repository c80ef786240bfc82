//! A Unix socket that wakes its thread only for input.
//!
//! Linux reports room to write each time the other side reads from a Unix socket. The runtime's own type always
//! listens for that, so each message would wake its sender once more. `node` has the same type, because the
//! harness shares no code with it.

use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};

/// A connected Unix socket.
pub(super) struct Quiet {
    socket: AsyncFd<UnixStream>,
    /// A second descriptor that waits for room. It exists only while the socket is full.
    while_full: Option<AsyncFd<UnixStream>>,
}

impl Quiet {
    pub(super) fn new(stream: tokio::net::UnixStream) -> io::Result<Quiet> {
        Ok(Quiet {
            socket: register(stream.into_std()?, Interest::READABLE)?,
            while_full: None,
        })
    }
}

#[allow(unsafe_code)]
fn register(socket: UnixStream, interest: Interest) -> io::Result<AsyncFd<UnixStream>> {
    // SAFETY: the socket owns its descriptor, and nothing replaces the socket.
    Ok(unsafe { AsyncFd::register_with_interest(socket, interest) }?)
}

impl AsyncRead for Quiet {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            let mut ready = ready!(self.socket.poll_read_ready(context))?;
            let room = buffer.initialize_unfilled();
            if let Ok(read) = ready.try_io(|socket| socket.get_ref().read(room)) {
                let length = read?;
                // A short read has emptied the socket. This saves the call that would find that out.
                if (1..room.len()).contains(&length) {
                    ready.clear_ready();
                }
                buffer.advance(length);
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl AsyncWrite for Quiet {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            match self.socket.get_ref().write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                written => {
                    self.while_full = None;
                    return Poll::Ready(written);
                }
            }
            match &self.while_full {
                Some(waiter) => ready!(waiter.poll_write_ready(context))?.clear_ready(),
                None => {
                    let second = self.socket.get_ref().try_clone()?;
                    self.while_full = Some(register(second, Interest::WRITABLE)?);
                }
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.socket.get_ref().shutdown(Shutdown::Write))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn more_bytes_than_the_socket_holds_arrive_in_order_before_the_end() {
        let (one, other) = tokio::net::UnixStream::pair().unwrap();
        let (mut writer, mut reader) = (Quiet::new(one).unwrap(), Quiet::new(other).unwrap());
        let sent: Vec<u8> = (0..1_000_000_u32).flat_map(u32::to_le_bytes).collect();
        let mut received = Vec::new();
        let write = async {
            writer.write_all(&sent).await?;
            writer.shutdown().await
        };
        tokio::try_join!(write, reader.read_to_end(&mut received)).unwrap();
        assert!(received == sent && writer.while_full.is_none());
    }
}
