//! The clients of one cluster, and the interpreter that records their operations.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

use checker::Event;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use workloads::eventually::Outstanding;
use workloads::ledger::Ledger;
use workloads::ordered::Ordered;
use workloads::{Context, Generator, Next};

use super::{TAIL, Testbed};
use crate::run::interpreter::{CallEvent, Interpreter, Phase, Totals};
use crate::run::pacing::Shared;
use crate::run::readers::Readers;
use crate::run::worker::{self, Done, Job};
use cluster::deployment::Pinning;
use cluster::health::orders::{READERS_PER_NODE, SPARE_WRITERS};
use console::exit::{self, Error};
use nemesis::Note;
use records::node::NodeId;
use records::run::history::Recorder;
use stdx::sync::lock;

/// When the operations of a load begin.
#[derive(Clone, Copy)]
pub(in crate::run) enum Pace {
    /// As soon as a client is free.
    Unlimited,
    /// At most at the rate of the plan. Operations that are too late are skipped.
    ClosedLoop,
    /// At the times that this rate sets. Operations that are too late wait for a client.
    OpenLoop,
}

/// Clients at work.
pub(in crate::run) struct Clients {
    /// The interpreter ends when this is dropped.
    phases: mpsc::UnboundedSender<Phase>,
    notes: mpsc::UnboundedSender<Note>,
    call_events: mpsc::UnboundedSender<CallEvent>,
    interpreter: JoinHandle<Recorder>,
    totals: Arc<Totals>,
    ledger: Arc<Mutex<Ledger>>,
    outstanding: Arc<Mutex<Outstanding>>,
    /// It keeps its state from one phase to the next.
    load: OnceLock<Arc<Mutex<Followed>>>,
    stopped: watch::Receiver<bool>,
    /// Operations in a second that the plan asks for.
    rate: f64,
    /// Number of the events in the history that this one continues.
    earlier_events: u64,
}

/// Generator that shows events to another one with their indices in the whole history.
struct Continued {
    inner: Box<dyn Generator>,
    /// Takes the writes among those events. Final reads have none.
    ledger: Option<Arc<Mutex<Ledger>>>,
    earlier_events: u64,
}

impl Generator for Continued {
    fn next(&mut self, context: &Context) -> Next {
        self.inner.next(context)
    }

    fn update(&mut self, event: &Event) {
        let event = Event {
            index: event.index + self.earlier_events,
            ..event.clone()
        };
        if let Some(ledger) = &self.ledger {
            lock(ledger).record(&event);
        }
        self.inner.update(&event);
    }
}

/// Generator that notes the writes, watches, leases, locks and sessions of another one.
struct Followed {
    inner: Box<dyn Generator>,
    ledger: Arc<Mutex<Ledger>>,
    outstanding: Arc<Mutex<Outstanding>>,
}

impl Generator for Followed {
    fn next(&mut self, context: &Context) -> Next {
        let next = self.inner.next(context);
        if let Next::Invoke(request) = &next {
            lock(&self.outstanding).ask(context.worker, request, context.time);
        }
        next
    }

    fn update(&mut self, event: &Event) {
        lock(&self.ledger).record(event);
        lock(&self.outstanding).record(event);
        self.inner.update(event);
    }
}

impl Clients {
    /// Starts the clients on `runtime`, and creates the history. `ledger` has the writes that the cluster owes already.
    /// The ledger orders the operations of a copy after the `earlier_events` of the history that the copy continues.
    ///
    /// # Errors
    /// The history cannot be created: exit code 73.
    pub(in crate::run) async fn start(
        testbed: Testbed<'_>,
        ledger: Ledger,
        earlier_events: u64,
        runtime: &Handle,
    ) -> Result<Clients, Error> {
        let Testbed { plan, cluster, .. } = testbed;
        let (done, done_in) = mpsc::unbounded_channel();
        let workers = start_workers(testbed, runtime, done).await;

        let recorder = Recorder::create(testbed.directory)?;
        let totals = Arc::new(Totals::default());
        let interpreter = Interpreter::new(plan, cluster, recorder, workers, totals.clone());

        let (phases, phases_in) = mpsc::unbounded_channel();
        let (notes, notes_in) = mpsc::unbounded_channel();
        let (call_events, calls_in) = mpsc::unbounded_channel();
        let orders = match plan.ordered_operations() {
            Ok(kind) => cluster.serving().orders.subscribe(kind),
            Err(_) => mpsc::unbounded_channel().1,
        };
        Ok(Clients {
            phases,
            notes,
            call_events,
            interpreter: runtime
                .spawn(interpreter.run(done_in, notes_in, calls_in, orders, phases_in)),
            totals,
            ledger: Arc::new(Mutex::new(ledger)),
            outstanding: Arc::default(),
            load: OnceLock::new(),
            stopped: testbed.stop.sender.subscribe(),
            rate: plan.stimulus.rate,
            earlier_events,
        })
    }

    /// Returns the channel on which the nemesis enters its faults into the history.
    pub(in crate::run) fn notes(&self) -> mpsc::UnboundedSender<Note> {
        self.notes.clone()
    }

    /// Returns the same for the calls of the user's commands.
    pub(in crate::run) fn call_events(&self) -> mpsc::UnboundedSender<CallEvent> {
        self.call_events.clone()
    }

    pub(in crate::run) fn totals(&self) -> &Arc<Totals> {
        &self.totals
    }

    /// Returns the writes that the final reads must find.
    pub(in crate::run) fn ledger(&self) -> &Mutex<Ledger> {
        &self.ledger
    }

    /// Returns what the clients of the load still wait for, and forgets it.
    pub(in crate::run) fn take_outstanding(&self) -> Outstanding {
        std::mem::take(&mut *lock(&self.outstanding))
    }

    /// Sets the source of the load, once. Its writes enter the ledger.
    pub(in crate::run) fn set_load(&self, generator: Box<dyn Generator>) {
        let load = Followed {
            inner: generator,
            ledger: self.ledger.clone(),
            outstanding: self.outstanding.clone(),
        };
        self.load.get_or_init(|| Arc::new(Mutex::new(load)));
    }

    /// Returns true if a load is set, and nothing has stopped it.
    pub(in crate::run) fn has_load(&self) -> bool {
        self.load.get().is_some() && !*self.stopped.borrow()
    }

    /// Lets the load go on until a time. Returns when no operation is open.
    pub(in crate::run) async fn run_load(&self, until: Instant, pace: Pace) {
        let _ = self.start_load(Some(until), pace, None).await;
    }

    /// Lets the load go on for the time [`TAIL`], at the rate of the plan.
    pub(in crate::run) async fn run_tail(&self) {
        self.run_load(Instant::now() + TAIL, Pace::ClosedLoop).await;
    }

    /// Lets the load go on for as long as `work` takes. Returns when no operation is open.
    pub(in crate::run) async fn run_load_during(&self, pace: Pace, work: impl Future<Output = ()>) {
        let (over, is_over) = watch::channel(false);
        let is_finished = self.start_load(None, pace, Some(is_over));

        work.await;
        over.send_replace(true);
        let _ = is_finished.await;
    }

    /// Begins a phase of the load, if a load is set. The returned channel closes when no operation of the phase is open.
    /// The phase ends at `until`, when `is_over` becomes true, or when the run must stop.
    fn start_load(
        &self,
        until: Option<Instant>,
        pace: Pace,
        is_over: Option<watch::Receiver<bool>>,
    ) -> oneshot::Receiver<()> {
        let Some(load) = self.load.get() else {
            return oneshot::channel().1;
        };
        let generator = Box::new(Shared(load.clone()));
        let stops = Vec::from_iter(is_over.into_iter().chain([self.stopped.clone()]));
        self.begin(generator, until, stops, pace, false)
    }

    /// Executes all operations of a generator as final reads, without a rate limit.
    pub(in crate::run) async fn run_final_reads(&self, generator: Box<dyn Generator>) {
        self.run_to_end(generator, true).await;
    }

    /// Executes all operations of a generator without a rate limit. Its writes enter the ledger.
    pub(in crate::run) async fn run_all(&self, generator: Box<dyn Generator>) {
        self.run_to_end(generator, false).await;
    }

    async fn run_to_end(&self, generator: Box<dyn Generator>, is_final: bool) {
        let generator = Box::new(Continued {
            inner: generator,
            ledger: (!is_final).then(|| self.ledger.clone()),
            earlier_events: self.earlier_events,
        });
        let _ = self
            .begin(generator, None, Vec::new(), Pace::Unlimited, is_final)
            .await;
    }

    /// Hands a phase to the interpreter. The result is ready when that phase is over, and no operation is open.
    fn begin(
        &self,
        generator: Box<dyn Generator>,
        until: Option<Instant>,
        stops: Vec<watch::Receiver<bool>>,
        pace: Pace,
        is_final: bool,
    ) -> oneshot::Receiver<()> {
        let rate = match pace {
            Pace::Unlimited => 0.0,
            Pace::ClosedLoop | Pace::OpenLoop => self.rate,
        };

        let (finished, is_finished) = oneshot::channel();
        let _ = self.phases.send(Phase {
            generator,
            until,
            stops,
            rate,
            is_open: matches!(pace, Pace::OpenLoop),
            is_final,
            finished,
        });
        is_finished
    }

    /// Ends the interpreter, and returns its recorder.
    ///
    /// # Errors
    /// The interpreter has panicked: exit code 70.
    pub(in crate::run) async fn finish(self) -> Result<Recorder, Error> {
        drop(self.phases);
        self.interpreter
            .await
            .map_err(|error| Error::new(exit::INTERNAL, format!("the interpreter failed: {error}")))
    }
}

/// Returns the job channel of each worker, and the way in which it chooses nodes. The workers of the load come first, then the
/// observers, and then the workers for the orders of sequences.
async fn start_workers(
    testbed: Testbed<'_>,
    runtime: &Handle,
    done: mpsc::UnboundedSender<Done>,
) -> Vec<(mpsc::UnboundedSender<Job>, Pinning)> {
    let Testbed { plan, cluster, .. } = testbed;
    if !plan.has_clients() {
        return Vec::new();
    }
    let timeout = plan.limits().operation();
    let nodes = plan.for_workload().nodes;

    let usual = (0..plan.stimulus.concurrency).map(|number| worker::pinning(number, nodes));
    let mut pinnings = Vec::from_iter(usual);
    let has_orders = plan.stimulus.plays_sequences();
    if has_orders && matches!(plan.ordered_operations(), Ok(Ordered::Keys(_))) {
        let of_nodes = (1..=nodes).map(|node| Pinning::Pinned(NodeId(node)));
        pinnings.extend(of_nodes.flat_map(|pinning| [pinning; READERS_PER_NODE]));
    }

    let mut clients = Vec::new();
    for pinning in pinnings {
        let _within = runtime.enter();
        clients.push((pinning, Some(cluster.deployment().client(pinning, timeout))));
    }

    // All clients prepare themselves already. This only waits for the last one.
    for client in clients.iter_mut().flat_map(|(_, client)| client) {
        client.prepare().await;
    }

    // Each request of an observer names its node, and the worker starts a client for that node.
    let observers = (0..cluster.serving().observers().count())
        .map(|_| (Pinning::FollowsLeader(NodeId(1)), None));
    let first_observer = plan.stimulus.concurrency;
    clients.splice(first_observer..first_observer, observers);

    // Most sequences never need these workers, so they start a client only for their first write.
    if has_orders {
        clients.extend((0..SPARE_WRITERS).map(|_| (Pinning::FollowsLeader(NodeId(1)), None)));
    }

    let readers = Arc::new(Readers::default());
    let mut workers = Vec::new();
    for (number, (pinning, client)) in clients.into_iter().enumerate() {
        let (jobs, jobs_in) = mpsc::unbounded_channel();
        workers.push((jobs, pinning));
        runtime.spawn(worker::run(
            number,
            pinning,
            (client, readers.clone()),
            cluster.clone(),
            timeout,
            jobs_in,
            done.clone(),
        ));
    }
    workers
}
