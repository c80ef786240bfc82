//! A proxy for HTTP/1 that learns the kinds of requests, and fails single ones.
//!
//! ```text
//! caller ─► entrance ─► connection ─► relay ─► the real server
//!                                       │
//!                     kinds ◄── ledger ◄┴─► trap
//! ```
//!
//! Each connection of a caller has its own one to the server, and both end together. Heads keep all their fields, `Host`
//! too, so signatures hold. Bodies stream. Other protocols, such as TLS, pass as bytes.
//!
//! Callers and servers have numbers, as the ends of links do.

mod body;
mod connection;
mod kinds;
mod ledger;
mod relay;
mod trap;
mod upstream;
mod wire;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use sandbox::util::sync::lock;
use tokio::sync::oneshot;

use crate::ledger::Ledger;

pub use crate::kinds::{Kind, NONE};
pub use crate::ledger::{AROUND, Exchange, Traffic};
pub use crate::relay::LONGEST_HELD;
pub use crate::trap::{Action, Means, Request, Sprung, Trap};

/// Listener in front of a server.
#[derive(Debug)]
pub struct Entrance {
    /// The listener.
    pub listener: TcpListener,
    /// Number of the server.
    pub server: u16,
    /// How connections come to it.
    pub way: Way,
}

/// How connections come to an entrance.
#[derive(Clone, Debug)]
pub enum Way {
    /// One caller dials it in place of the server.
    Dialled {
        /// Number of that caller.
        caller: u16,
        /// Address of the server.
        target: SocketAddr,
    },
    /// The kernel diverts them, see [`sandbox::links::packets::divert`].
    Diverted {
        /// Number of the caller at each address. All others have the number 0.
        callers: BTreeMap<IpAddr, u16>,
    },
}

/// The proxies of one run. Dropping this ends them and their connections.
pub struct Proxy {
    ledger: Arc<Ledger>,
    /// Each thread ends when its sender is dropped.
    threads: Mutex<Vec<oneshot::Sender<()>>>,
}

impl Proxy {
    /// Creates a proxy without entrances. `report` gets each request that a trap has taken, and its neighbours on the same
    /// path. Their times count from `began`.
    ///
    /// `program_at` names the program of a caller that has a connection from a port. It may be slow: the proxy asks only
    /// around a failed request, and once for a connection.
    pub fn new(
        began: Instant,
        program_at: impl Fn(u16, u16) -> Option<String> + Send + Sync + 'static,
        report: impl Fn(&Exchange) + Send + Sync + 'static,
    ) -> Proxy {
        Proxy {
            ledger: Arc::new(Ledger::new(began, Box::new(program_at), Box::new(report))),
            threads: Mutex::default(),
        }
    }

    /// Serves entrances on a new thread. It dials their servers in the network of the calling thread.
    ///
    /// # Errors
    /// The thread cannot start.
    pub fn serve(&self, entrances: Vec<Entrance>) -> io::Result<()> {
        let (stop, stopped) = oneshot::channel();
        let (report, started) = std::sync::mpsc::channel();
        let ledger = self.ledger.clone();

        let start = move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            for entrance in entrances {
                let _entered = runtime.enter();
                runtime.spawn(connection::accept(entrance, ledger.clone())?);
            }
            io::Result::Ok(runtime)
        };
        // Only the new thread owns the runtime, because an async caller must not drop one.
        let run = move || match start() {
            Ok(runtime) => {
                let _ = report.send(Ok(()));
                let _ = runtime.block_on(stopped);
            }
            Err(error) => drop(report.send(Err(error))),
        };

        std::thread::Builder::new().name("http".into()).spawn(run)?;
        lock(&self.threads).push(stop);
        started.recv().map_err(io::Error::other)?
    }
}
