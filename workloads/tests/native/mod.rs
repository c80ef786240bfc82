//! Runs the workloads of a database's own queue and lock against models with and without mistakes, and compares
//! their checks with naive ones.

mod lock;
mod queue;

use std::collections::VecDeque;
use std::time::Duration;

use checker::history::MISMATCH;
use checker::{Event, History, Kind, Process, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use workloads::final_reads::FinalReads;
use workloads::ledger::Ledger;
use workloads::{Context, Generator, Load, Next, Op, Workload};

const WORKERS: usize = 5;

/// What a model did with an operation.
enum Did {
    Done,
    Found(Option<i64>),
    Mismatch,
    /// The request hangs, as at a paused node.
    Nothing,
}

trait Model {
    fn apply(&mut self, op: &Op, now: Duration, rng: &mut StdRng) -> Did;
}

struct Run<M> {
    model: M,
    rng: StdRng,
    now: Duration,
    events: Vec<Event>,
    processes: [u64; WORKERS],
    /// Share of the requests that are refused, that are lost, and whose reply is lost.
    faults: f64,
    is_final: bool,
}

impl<M: Model> Run<M> {
    /// Runs the main phase with faults, and the final one without.
    fn history(workload: &dyn Workload, model: M, faults: f64, seed: u64) -> History {
        let mut run = Run {
            model,
            rng: StdRng::seed_from_u64(seed),
            now: Duration::ZERO,
            events: Vec::new(),
            processes: [0, 1, 2, 3, 4],
            faults,
            is_final: false,
        };
        let load = Load {
            seed,
            ..Load::USUAL
        };
        run.phase(&mut *workload.generator(&load), 800);
        let mut ledger = Ledger::default();
        run.events.iter().for_each(|event| ledger.record(event));
        let named = workload.final_reads(&load);
        let mut last = FinalReads::new(ledger, named, load.nodes, Duration::ZERO);
        (run.faults, run.is_final) = (0.0, true);
        loop {
            run.phase(&mut last, usize::MAX);
            match last.next_round(run.now) {
                Some(pause) => run.now += pause,
                None => return History::new(run.events).expect("a history"),
            }
        }
    }

    /// Gives free workers their turns in the order of the harness, and ends open operations in any order.
    fn phase(&mut self, generator: &mut dyn Generator, mut left: usize) {
        let mut free: VecDeque<usize> = (0..WORKERS).collect();
        type Ending = Option<(Kind, Did)>;
        let mut open: Vec<(usize, Op, Ending)> = Vec::new();
        while left > 0 || !open.is_empty() {
            self.now += Duration::from_millis(self.rng.random_range(1..20));
            if left > 0 && !free.is_empty() && (open.is_empty() || self.rng.random_bool(0.4)) {
                let (time, worker) = (self.now, free[0]);
                match generator.next(&Context { time, worker }) {
                    Next::Invoke(request) => {
                        free.pop_front();
                        left -= 1;
                        self.record(generator, worker, &request.op, Kind::Invoke, Did::Done);
                        open.push((worker, request.op, None));
                    }
                    Next::Pending => assert!(!open.is_empty(), "it would wait for ever"),
                    Next::Skip => free.rotate_left(1),
                    Next::Done => left = 0,
                }
                continue;
            }
            match open.swap_remove(self.rng.random_range(0..open.len())) {
                (worker, op, None) => {
                    let end = self.apply(&op);
                    open.push((worker, op, Some(end)));
                }
                (worker, op, Some((kind, did))) => {
                    self.record(generator, worker, &op, kind, did);
                    free.push_back(worker);
                }
            }
        }
    }

    fn apply(&mut self, op: &Op) -> (Kind, Did) {
        for kind in [Kind::Fail, Kind::Info] {
            if self.rng.random_bool(self.faults) {
                return (kind, Did::Done);
            }
        }
        match self.model.apply(op, self.now, &mut self.rng) {
            _ if self.rng.random_bool(self.faults) => (Kind::Info, Did::Done),
            Did::Nothing => (Kind::Info, Did::Done),
            Did::Mismatch => (Kind::Fail, Did::Mismatch),
            did => (Kind::Ok, did),
        }
    }

    fn record(&mut self, to: &mut dyn Generator, worker: usize, op: &Op, kind: Kind, did: Did) {
        let value: Value = match did {
            Did::Found(found) => json!(found),
            _ => op.value(),
        };
        let process = Process::Client(self.processes[worker]);
        let event = Event {
            time: self.now,
            key: op.key().cloned(),
            error: matches!(did, Did::Mismatch).then(|| MISMATCH.into()),
            is_final: self.is_final,
            ..Event::new(self.events.len() as u64, process, kind, op.f(), value)
        };
        to.update(&event);
        self.events.push(event);
        self.processes[worker] += u64::from(kind == Kind::Info) * WORKERS as u64;
    }
}

/// Returns the invocation and the end of each operation.
fn pairs(history: &History) -> Vec<(Event, Event)> {
    let pair = |one| Some((history.invocation(one), history.completion(one)?));
    history.operations().iter().filter_map(pair).collect()
}

fn has(verdict: &Verdict, anomaly: &str) -> bool {
    verdict.violations.iter().any(|one| one.anomaly == anomaly)
}
