//! Handling of SIGTERM and SIGINT. It has a thread of its own, so that a blocked thread elsewhere
//! cannot keep the node alive.

use std::io;
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, oneshot};

use crate::exit;

/// Time that a node may take to stop by itself. A leader hands over within 0.5 s. A node that needs
/// more time hangs on a disk or a pipe. Ending it is safe, because the data directory is consistent
/// at any moment.
const GRACE: Duration = Duration::from_secs(2);

/// Notifies `stop` at the first signal. Ends the process if it still runs [`GRACE`] later.
///
/// # Errors
/// If the system cannot start a thread or install a signal handler.
pub(crate) async fn watch(stop: Arc<Notify>) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    // A thread that cannot start would drop it within the caller's runtime, which panics.
    let runtime = ManuallyDrop::new(runtime);
    let (ready, begun) = oneshot::channel();
    let watch = move || {
        runtime.block_on(async {
            let signals = signal(SignalKind::terminate())
                .and_then(|terminate| Ok((terminate, signal(SignalKind::interrupt())?)));
            let (mut terminate, mut interrupt) = match signals {
                Ok(signals) => signals,
                Err(error) => return drop(ready.send(Err(error))),
            };
            // Sending fails only if the process ends.
            let _ = ready.send(Ok(()));
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
            stop.notify_one();
            tokio::time::sleep(GRACE).await;
            std::process::exit(exit::OK);
        });
    };
    thread::Builder::new()
        .name("signals".to_owned())
        .spawn(watch)?;
    begun.await.map_err(io::Error::other)?
}
