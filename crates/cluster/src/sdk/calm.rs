//! Calms: times without faults, which programs ask for with `$ANTITHESIS_STOP_FAULTS SECONDS`.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::sync::watch;

/// Longest calm that one request gets, in seconds.
const LONGEST_S: f64 = 86_400.0;

/// Gate for faults. Its value is true while a calm is wanted, and each active fault holds one of its receivers.
#[derive(Clone, Default)]
pub struct Calm(watch::Sender<bool>);

/// Permission for one fault. A calm begins when all permissions are dropped.
pub struct Permission(watch::Receiver<bool>);

impl Permission {
    /// Waits until a calm is wanted, for which the fault must end.
    pub async fn revoked(&mut self) {
        let _ = self.0.wait_for(|is_wanted| *is_wanted).await;
    }
}

impl Calm {
    /// Lets a fault begin. `None` during a calm.
    pub fn permit(&self) -> Option<Permission> {
        let receiver = self.0.subscribe();
        let is_wanted = *receiver.borrow();
        (!is_wanted).then_some(Permission(receiver))
    }

    /// Answers the requests, which are files named by their seconds. `until` is the end of the present calm.
    pub(super) fn serve(&self, requests: &Path, until: &mut Instant) {
        let requests = Vec::from_iter(fs::read_dir(requests).into_iter().flatten().flatten());
        let is_wanted = !requests.is_empty() || Instant::now() < *until;
        self.0
            .send_if_modified(|was| std::mem::replace(was, is_wanted) != is_wanted);
        for request in requests.iter().filter(|_| self.0.receiver_count() == 0) {
            let seconds: f64 = request.file_name().to_string_lossy().parse().unwrap_or(0.0);
            let length = Duration::try_from_secs_f64(seconds.min(LONGEST_S)).unwrap_or_default();
            let _ = fs::remove_file(request.path());
            *until = (*until).max(Instant::now() + length);
        }
    }
}
