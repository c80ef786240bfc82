//! A thread for proxies.
//!
//! Each message waits for its proxy to get a processor. On a busy machine, one thread for all links
//! delays messages more than a thread for each link. `docs/measurements.md` has the cost.

use std::io;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A thread with a runtime of its own. Dropping it ends all tasks of that runtime.
#[derive(Debug)]
pub(super) struct ProxyThread {
    runtime: Handle,
    /// The thread ends when this sender is dropped.
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl ProxyThread {
    /// Starts the thread.
    ///
    /// # Errors
    /// The process has reached its limit of threads or of open files.
    pub(super) fn start() -> io::Result<ProxyThread> {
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
