//! Ends a piece of work at the first panic of any thread or task.
//!
//! A runtime keeps a task's panic until someone joins the task, and goes on. A run that has lost a
//! fault, a monitor or a disk in this way could still end valid.

use std::panic;
use std::sync::LazyLock;

use tokio::sync::watch;

use console::exit::{self, Error};

/// Message of the latest panic. Its first use installs the hook that fills it.
static LATEST: LazyLock<watch::Sender<String>> = LazyLock::new(|| {
    let (latest, print) = (watch::Sender::default(), panic::take_hook());
    let sender = latest.clone();
    panic::set_hook(Box::new(move |panic| {
        print(panic);
        sender.send_replace(panic.to_string().replace('\n', " "));
    }));
    latest
});

/// Does the work, and drops it as soon as anything in this process panics.
///
/// # Errors
/// The work fails, or something panics: exit code 70.
pub async fn forbid<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let mut latest = LATEST.subscribe();
    let done = tokio::select! {
        biased;
        _ = latest.changed() => None,
        done = work => Some(done),
    };
    match done {
        Some(done) if !latest.has_changed().unwrap_or(true) => done,
        _ => {
            let panic = latest.borrow();
            let text = format!(
                "a bug in the harness ended the run without a verdict: it {}",
                *panic
            );
            Err(Error::new(exit::INTERNAL, text))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_of_a_task_that_nobody_joins_ends_the_work() {
        let work = async {
            drop(tokio::spawn(async { panic!("a fault broke") }));
            std::future::pending::<Result<(), Error>>().await
        };
        assert_eq!(forbid(work).await.unwrap_err().code, exit::INTERNAL);
    }
}
