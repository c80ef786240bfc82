//! Lets scenarios stop the workload for a while, and prolong it. Observers go on meanwhile.

use std::sync::{Arc, Mutex};

use checker::Event;
use workloads::{Context, Generator, Next};

use cluster::Cluster;
use stdx::sync::lock;

/// Generator that begins nothing while a scenario wants quiet.
pub(super) struct UnlessQuiet {
    pub(super) inner: Box<dyn Generator>,
    pub(super) cluster: Arc<Cluster>,
}

impl Generator for UnlessQuiet {
    fn next(&mut self, context: &Context) -> Next {
        match self.cluster.serving().is_quiet() {
            true => Next::Pending,
            false => self.inner.next(context),
        }
    }

    fn update(&mut self, event: &Event) {
        self.inner.update(event);
    }
}

/// Generator that adds the cluster's observers to another one.
pub(super) struct Observed {
    pub(super) inner: Box<dyn Generator>,
    pub(super) cluster: Arc<Cluster>,
    /// Number of the first worker that observes.
    pub(super) first_observer: usize,
}

impl Generator for Observed {
    fn next(&mut self, context: &Context) -> Next {
        let Some(number) = context.worker.checked_sub(self.first_observer) else {
            return self.inner.next(context);
        };
        let serving = self.cluster.serving();
        let is_quiet = serving.is_quiet();

        let request = serving.observers().next(number, context.time, is_quiet);
        request.map_or(Next::Pending, Next::Invoke)
    }

    fn update(&mut self, event: &Event) {
        self.cluster.serving().observers().update(event);
        self.inner.update(event);
    }
}

/// Generator that works in several phases. The interpreter drops that of each phase, but the next one needs the state.
pub(super) struct Shared<G>(pub(super) Arc<Mutex<G>>);

impl<G: Generator> Generator for Shared<G> {
    fn next(&mut self, context: &Context) -> Next {
        lock(&self.0).next(context)
    }

    fn update(&mut self, event: &Event) {
        lock(&self.0).update(event);
    }
}
