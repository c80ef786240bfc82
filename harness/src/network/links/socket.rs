//! The sockets of a proxy. Every database can use TCP. `node` prefers Unix sockets, which cost less; their names are
//! in `docs/node-internals.md`.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

use crate::network::links::quiet::Quiet;

/// The side of a [`Stream`] that reads.
pub(super) type ReadHalf<'a> = Box<dyn AsyncRead + Send + Sync + Unpin + 'a>;
/// The side of a [`Stream`] that writes.
pub(super) type WriteHalf<'a> = Box<dyn AsyncWrite + Send + Unpin + 'a>;

/// Accepts connections of both kinds.
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    tcp: TcpListener,
    unix: UnixListener,
}

impl Listener {
    pub(super) async fn bind(address: SocketAddr) -> io::Result<Listener> {
        let tcp = TcpListener::bind(address).await?;
        let address = tcp.local_addr()?;
        let unix = UnixListener::bind(format!("\0ordeal/proxy/{address}"))?;
        Ok(Listener { address, tcp, unix })
    }

    pub(super) async fn accept(&self) -> io::Result<Stream> {
        tokio::select! {
            accepted = self.tcp.accept() => Ok(Stream::tcp(accepted?.0)),
            accepted = self.unix.accept() => Quiet::new(accepted?.0).map(Stream::Unix),
        }
    }
}

/// A connection between a proxy and a node.
pub(super) enum Stream {
    Tcp(TcpStream),
    Unix(Quiet),
}

impl Stream {
    /// Connects to a node, by its Unix socket if it has one.
    pub(super) async fn connect(target: SocketAddr) -> io::Result<Stream> {
        match UnixStream::connect(format!("\0ordeal/node/{target}")).await {
            Ok(stream) => Quiet::new(stream).map(Stream::Unix),
            Err(_) => TcpStream::connect(target).await.map(Stream::tcp),
        }
    }

    fn tcp(stream: TcpStream) -> Stream {
        // Frames are small, and their receiver waits for them.
        let _ = stream.set_nodelay(true);
        Stream::Tcp(stream)
    }

    pub(super) fn split(&mut self) -> (ReadHalf<'_>, WriteHalf<'_>) {
        match self {
            Stream::Tcp(stream) => {
                let (read, write) = stream.split();
                (Box::new(read), Box::new(write))
            }
            Stream::Unix(stream) => {
                let (read, write) = tokio::io::split(stream);
                (Box::new(read), Box::new(write))
            }
        }
    }

    /// Breaks the connection. A Unix socket has no reset, so it only closes.
    pub(super) fn reset(self) {
        if let Stream::Tcp(stream) = self {
            // With this option, closing the socket sends RST. If the option fails, the connection
            // is already dead.
            let _ = stream.set_zero_linger();
        }
    }
}
