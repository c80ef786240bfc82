//! Follows a load, to know what its clients still wait for when the load ends.

use std::collections::BTreeMap;
use std::time::Duration;

use checker::history::MISMATCH;
use checker::{Event, Kind};
use smol_str::SmolStr;

use super::{Duty, Owed, resume};
use crate::Load;
use crate::generator::{Open, Request};
use crate::native_lock::LockAct;
use crate::op::{Act, ConditionalTxn, NO_LEASE, Op, Transaction};

/// The watches, leases, locks and sessions of a load.
#[derive(Default)]
pub struct Outstanding {
    open: Open<Call>,
    /// For each watching worker, the request that continues its watch.
    watches: BTreeMap<usize, Request>,
    /// The last acknowledged put of each key that conditional transactions write.
    puts: BTreeMap<SmolStr, Put>,
    /// Time to live of the lease of each key, in milliseconds.
    leases: BTreeMap<SmolStr, u64>,
    /// Time to live of each lock, in milliseconds.
    locks: BTreeMap<SmolStr, u64>,
    /// The highest number of a holder.
    pub(super) last_holder: i64,
    /// For each worker, the start of the last operation of its own client. `None` if that operation got no answer.
    sessions: BTreeMap<usize, Option<Duration>>,
}

struct Call {
    worker: usize,
    request: Request,
    began: Duration,
}

#[derive(Clone, Copy, Default)]
struct Put {
    ended: Duration,
    revision: u64,
}

impl Outstanding {
    /// Notes the request that the load has just given to a worker.
    pub fn ask(&mut self, worker: usize, request: &Request, now: Duration) {
        self.open.ask(Call {
            worker,
            request: request.clone(),
            began: now,
        });
    }

    /// Notes an event of the load.
    pub fn record(&mut self, event: &Event) {
        let Some(mut call) = self.open.end(event) else {
            return;
        };
        let error = event.error.as_deref();
        let is_answer = event.kind == Kind::Ok || matches!(error, Some(MISMATCH | NO_LEASE));

        match &call.request.op {
            Op::Watch { .. } => {
                resume(&mut call.request.op, event);
                self.watches.insert(call.worker, call.request);
                return;
            }
            ConditionalTxn(asked) if is_answer => self.record_puts(asked, call.began, event),
            Op::Lease { key, .. } => {
                // Only a grant and a renewal name the time to live.
                if let Some(granted_ms) = event.value[1].as_u64() {
                    self.leases.insert(key.clone(), granted_ms);
                }
            }
            Op::Lock {
                key,
                holder,
                act: LockAct::Acquire { ttl_ms },
            } => {
                self.locks.insert(key.clone(), *ttl_ms);
                self.last_holder = self.last_holder.max(*holder);
            }
            _ => {}
        }

        if call.request.node.is_none() {
            self.sessions
                .insert(call.worker, is_answer.then_some(call.began));
        }
    }

    fn record_puts(&mut self, asked: &Transaction, began: Duration, reply: &Event) {
        let new = Put {
            ended: reply.time,
            revision: reply.value[1].as_u64().unwrap_or(0),
        };

        for act in asked.carried_out(reply.value[0] == true) {
            if let Act::Put(key, _) = act {
                // A later put can have a lower revision if a failover has lost writes.
                let last = self.puts.entry(key.clone()).or_default();
                if last.ended < began || last.revision < new.revision {
                    *last = new;
                }
            }
        }
    }

    /// Returns the revision that a watch must reach. A write from before the last heal counts only if there is no later
    /// write, because the database may be allowed to lose it.
    fn goal(&self, prefix: &str, healed: Duration) -> Option<u64> {
        let watched = self.puts.iter().filter(|(key, _)| key.starts_with(prefix));
        let (_, last) = watched.max_by_key(|(_, put)| (put.ended >= healed, put.revision))?;
        Some(last.revision)
    }

    /// Lists what is owed from `now` on. `probe` is a read that tests a session.
    pub(super) fn owed(
        self,
        load: &Load,
        probe: Option<&Op>,
        healed: Duration,
        now: Duration,
    ) -> Vec<Owed> {
        let mut owed = self.owed_changes(load, healed, now);

        for (key, ttl_ms) in self.leases {
            owed.extend((1..=load.nodes).map(|node| Owed {
                node: Some(node),
                ttl: Duration::from_millis(ttl_ms),
                ..Owed::new(Duty::Expiry, Op::Read { key: key.clone() }, now)
            }));
        }

        for (key, ttl_ms) in self.locks {
            let holder = self.last_holder;
            let act = LockAct::Acquire { ttl_ms };
            owed.push(Owed {
                ttl: Duration::from_millis(ttl_ms),
                ..Owed::new(Duty::Lock, Op::Lock { key, holder, act }, now)
            });
        }

        for (worker, served) in self.sessions {
            if let Some(probe) = probe.filter(|_| served < Some(healed)) {
                owed.push(Owed {
                    worker: Some(worker),
                    ..Owed::new(Duty::Session, probe.clone(), now)
                });
            }
        }
        owed
    }

    fn owed_changes(&self, load: &Load, healed: Duration, now: Duration) -> Vec<Owed> {
        let mut owed = Vec::new();
        let mut goals = BTreeMap::new();

        for (worker, request) in &self.watches {
            if let Op::Watch { prefix, from } = &request.op
                && let Some(goal) = self.goal(prefix, healed)
            {
                goals.insert(prefix, goal);
                if *from <= goal {
                    owed.push(Owed {
                        worker: Some(*worker),
                        node: request.node,
                        goal,
                        ..Owed::new(Duty::Watch, request.op.clone(), now)
                    });
                }
            }
        }

        // A watcher that moves on hides a node whose watches are silent. A client with an open watch cannot begin another.
        for (prefix, goal) in goals.into_iter().filter(|_| !load.open_watches) {
            let watch = Op::Watch {
                prefix: prefix.clone(),
                from: goal,
            };
            owed.extend((1..=load.nodes).map(|node| Owed {
                node: Some(node),
                goal,
                ..Owed::new(Duty::Watch, watch.clone(), now)
            }));
        }
        owed
    }
}
