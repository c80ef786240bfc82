//! Lets scenarios stop the workload for a while, and prolong it.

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
