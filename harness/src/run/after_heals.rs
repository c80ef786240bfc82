//! Reads from every node right after heals and elections. A node that comes back or leads with an old or a wrong
//! state is seen then or never, because clients soon overwrite the difference.

use std::sync::Arc;
use std::time::Duration;
use std::vec;

use workloads::{Context, Generator, Load, Next, Request, Workload};

use nemesis::Nemesis;

/// Workloads whose final reads change nothing, so that clients can do them at any time.
const ONLY_READ: [&str; 9] = [
    "register", "append", "wr", "set", "lock", "counter", "lease", "bank", "mix",
];
/// Shortest time between two rounds of reads. Faults can end many times a second.
const EVERY: Duration = Duration::from_millis(200);

/// Returns true if the final reads of a workload change nothing.
pub fn only_read(workload: &dyn Workload) -> bool {
    ONLY_READ.contains(&workload.name())
}

/// Generator that adds reads to another one.
pub struct ReadsAfterHeals {
    inner: Box<dyn Generator>,
    workload: &'static dyn Workload,
    load: Load,
    nemesis: Arc<Nemesis>,
    /// Number of healed faults, and the term, when the last round began.
    seen: (u64, Option<u64>),
    /// Time from which the next round may begin.
    from: Duration,
    /// Reads that are left of this round.
    round: Option<vec::IntoIter<Request>>,
    /// True if the next operation is one of the reads.
    is_turn: bool,
}

impl ReadsAfterHeals {
    /// Adds reads to the operations of `inner`. Returns `inner` alone if the final reads of the workload
    /// also write.
    pub fn around(
        inner: Box<dyn Generator>,
        workload: &'static dyn Workload,
        load: Load,
        nemesis: Arc<Nemesis>,
    ) -> Box<dyn Generator> {
        if !only_read(workload) {
            return inner;
        }
        Box::new(ReadsAfterHeals {
            inner,
            workload,
            load,
            nemesis,
            seen: (0, None),
            from: Duration::ZERO,
            round: None,
            is_turn: false,
        })
    }

    fn read(&mut self, context: &Context) -> Option<Request> {
        if self.round.is_none() && context.time >= self.from {
            let now = self.nemesis.changes();
            if now != self.seen {
                self.seen = now;
                self.from = context.time + EVERY;
                self.round = Some(self.workload.quick_reads(&self.load).into_iter());
            }
        }
        // The other operations go on, because reads alone leave nothing to be seen.
        self.is_turn = !self.is_turn;
        let read = self.round.as_mut().filter(|_| self.is_turn)?.next();
        if read.is_none() {
            self.round = None;
        }
        read
    }
}

impl Generator for ReadsAfterHeals {
    fn next(&mut self, context: &Context) -> Next {
        match self.read(context) {
            Some(read) => Next::Invoke(read),
            None => self.inner.next(context),
        }
    }

    fn update(&mut self, event: &checker::Event) {
        self.inner.update(event);
    }
}
