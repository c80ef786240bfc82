//! The threads of proxies.
//!
//! Each message waits for its proxy to get a processor. On a busy machine, one thread for all links
//! delays messages more than a thread for each link.

use std::io;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use crate::descriptors;

/// Maximum number of threads: one for each link between five nodes. More links share them.
pub(super) const MAX_THREADS: usize = 20;
/// The limit on open files allows one thread for this many. A thread takes four, and so leaves
/// nearly all to connections.
const FILES_FOR_A_THREAD: u64 = 128;
/// Open files that a run needs at least, for itself and for each link.
const FILES_OF_A_RUN: u64 = 64;
const FILES_OF_A_LINK: u64 = 5;

/// Starts the threads for the proxies of `links` links.
///
/// # Errors
/// The limit on open files is too low for these links, or a thread cannot start. The text says what
/// to do.
pub(super) fn start_for(links: usize) -> io::Result<Vec<ProxyThread>> {
    let limit = descriptors::limit();
    let needed = FILES_OF_A_RUN + FILES_OF_A_LINK * links as u64;
    if limit < needed {
        return Err(io::Error::other(format!(
            "a run with {links} links needs more than {needed} open files, but the limit is {limit}: raise it with `ulimit -n`, or use fewer --nodes"
        )));
    }
    let allowed = (limit / FILES_FOR_A_THREAD).clamp(1, MAX_THREADS as u64);
    let threads = (0..links.min(allowed as usize)).map(|_| ProxyThread::start());
    threads.collect::<io::Result<_>>().map_err(|error| {
        io::Error::other(format!(
            "cannot start a thread for the proxies: {error}; raise `ulimit -u`, or use fewer --nodes"
        ))
    })
}

/// A thread with a runtime of its own. Dropping it ends all tasks of that runtime.
#[derive(Debug)]
pub(super) struct ProxyThread {
    runtime: Handle,
    /// The thread ends when this sender is dropped.
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl ProxyThread {
    fn start() -> io::Result<ProxyThread> {
        let (stop, stopped) = oneshot::channel();
        let (report, started) = mpsc::channel();
        // Only the new thread owns the runtime, because an async caller must not drop one.
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                let _ = report.send(Ok(runtime.handle().clone()));
                let _ = runtime.block_on(stopped);
            }
            Err(error) => drop(report.send(Err(error))),
        };
        let thread = thread::Builder::new().name("links".to_owned()).spawn(run)?;
        Ok(ProxyThread {
            runtime: started.recv().map_err(io::Error::other)??,
            running: Some((stop, thread)),
        })
    }

    /// Returns the thread's runtime.
    pub(super) fn runtime(&self) -> &Handle {
        &self.runtime
    }
}

impl Drop for ProxyThread {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            // A panic has already printed its message.
            let _ = thread.join();
        }
    }
}
