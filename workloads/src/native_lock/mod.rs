//! Workload `native-lock`: clients acquire, renew and release the database's own locks.
//!
//! A holder whose renewal gets no answer goes on, as an application does whose library renews in the background.

mod check;

use std::collections::BTreeMap;
use std::time::Duration;

use checker::history::MISMATCH;
use checker::{Checker, Event, Kind};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use smol_str::format_smolstr;

use crate::allowances::Allowances;
use crate::generator::{Context, Generator, Next, Open, Request};
use crate::op::Op;
use crate::{Load, Terms, Workload};
pub use check::{EXPIRED_HOLDER, OLD_TOKEN, TWO_HOLDERS};

/// Time to live of a lock. etcd grants no less with its default settings.
pub(crate) const TTL_MS: u64 = 2000;
/// Most locks. With more, clients would seldom compete.
const LOCKS: usize = 3;
/// Share of the holders that keep their lock beyond its time to live. The others let it change hands often.
const LONG: f64 = 0.1;
/// Share of the holders that never release their lock, as after a crash of the application. The lock must then expire.
const ABANDONS: f64 = 0.03;

/// Operation of a client on a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockAct {
    /// Takes the lock unless another holder has it. The reply may have a fencing token.
    Acquire {
        /// Time in milliseconds for which the lock lasts without a renewal. The database may grant more.
        ttl_ms: u64,
    },
    /// Begins the time to live again, if the holder still has the lock.
    Renew,
    /// Gives the lock back, if the holder still has it.
    Release,
}

impl LockAct {
    pub(crate) fn verb(self) -> &'static str {
        match self {
            LockAct::Acquire { .. } => "acquire",
            LockAct::Renew => "renew",
            LockAct::Release => "release",
        }
    }

    pub(crate) fn value(self, holder: i64) -> Value {
        match self {
            LockAct::Acquire { ttl_ms } => json!([holder, ttl_ms]),
            LockAct::Renew | LockAct::Release => json!(holder),
        }
    }

    fn of(self, holder: Holder) -> Op {
        Op::Lock {
            key: format_smolstr!("lock{}", holder.lock),
            holder: holder.number,
            act: self,
        }
    }
}

pub(crate) const ACQUIRE: LockAct = LockAct::Acquire { ttl_ms: TTL_MS };

/// Workload in which a lock may have only one holder at a time, and its fencing tokens must grow.
pub struct NativeLock;

impl Workload for NativeLock {
    fn name(&self) -> &'static str {
        "native-lock"
    }

    fn about(&self) -> &'static str {
        "clients take the database's own locks; each may have one holder at a time, and fencing tokens must grow"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["acquire", "renew", "release"]
    }

    fn generator(&self, load: &Load) -> Box<dyn Generator> {
        Box::new(Clients {
            locks: load.keys.clamp(1, LOCKS),
            rng: StdRng::seed_from_u64(load.seed),
            fresh: load.values_above,
            holders: BTreeMap::new(),
            open: Open::default(),
        })
    }

    /// Takes an unused lock at each node, which shows that the node serves again.
    fn final_reads(&self, load: &Load) -> Vec<Request> {
        let request = |node: u16| Request {
            op: ACQUIRE.of(Holder {
                lock: LOCKS + usize::from(node),
                number: 0,
                until: Duration::ZERO,
                has_stalled: false,
            }),
            node: Some(node),
        };
        (1..=load.nodes).map(request).collect()
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        vec![Box::new(check::Exclusion {
            allows_expired_holders: true,
        })]
    }

    fn checkers_allowing(&self, _terms: &Terms, allowances: &Allowances) -> Vec<Box<dyn Checker>> {
        vec![Box::new(check::Exclusion {
            allows_expired_holders: allowances.expired_holders,
        })]
    }
}

#[derive(Clone, Copy)]
struct Holder {
    lock: usize,
    /// Number that no other holder has.
    number: i64,
    /// Time at which it releases the lock.
    until: Duration,
    /// True once a renewal has got no answer.
    has_stalled: bool,
}

struct Clients {
    locks: usize,
    rng: StdRng,
    fresh: i64,
    /// Holders by the number of their worker.
    holders: BTreeMap<usize, Holder>,
    open: Open<(usize, Holder)>,
}

impl Generator for Clients {
    fn next(&mut self, context: &Context) -> Next {
        let held = self.holders.remove(&context.worker);
        let held =
            held.filter(|holder| context.time < holder.until || !self.rng.random_bool(ABANDONS));
        let (act, holder) = match held {
            Some(holder) if context.time < holder.until => (LockAct::Renew, holder),
            Some(holder) => (LockAct::Release, holder),
            None => {
                self.fresh += 1;
                let most_ms = match self.rng.random_bool(LONG) {
                    true => 3 * TTL_MS,
                    false => TTL_MS / 10,
                };
                let holder = Holder {
                    lock: self.rng.random_range(0..self.locks),
                    number: self.fresh,
                    until: context.time + Duration::from_millis(self.rng.random_range(0..most_ms)),
                    has_stalled: false,
                };
                (ACQUIRE, holder)
            }
        };
        self.open.ask((context.worker, holder));
        Next::invoke(act.of(holder))
    }

    fn update(&mut self, event: &Event) {
        let Some((worker, mut holder)) = self.open.end(event) else {
            return;
        };
        let holds = match event.f.as_str() {
            "acquire" => event.kind == Kind::Ok,
            "renew" => event.error.as_deref() != Some(MISMATCH),
            _ => false,
        };
        if event.kind != Kind::Ok && !holder.has_stalled {
            // Most holders would be done before their lock can expire, and few faults would meet one that is not.
            holder.has_stalled = true;
            holder.until = event.time + Duration::from_millis(2 * TTL_MS);
        }
        if holds {
            self.holders.insert(worker, holder);
        }
    }
}
