//! Workload `lease`: clients hold keys with leases. Some renew them, and some let them end.
//!
//! Each key gets one lease and one value, and nobody uses it again after its lease has ended. So a
//! missing key means that its lease has ended, and no key may ever come back.
//!
//! | anomaly | what happened |
//! |---|---|
//! | lease that ended early | Before 80 % of the granted time to live was over, the key was missing, or a renewal found no lease. |
//! | lease that came back | A missing or revoked key or lease reappeared. |
//! | value that nobody put | A read found a value that no client wrote. |
//!
//! - The time to live counts from when the client sent its grant or renewal. The built-in store must also restart it at
//!   each leader change.
//! - If the reply to a revocation was lost, the lease may end at any time.
//! - Late expiry is allowed during the load, because a new leader restarts the time to live. After the recovery, each
//!   lease must [end](crate::eventually).
//!
//! Some holders renew at 90 to 120 % of the time to live. Such a renewal may find no lease, but if it succeeds, the key must still exist.

use std::time::Duration;

use checker::{Checker, Event, Kind};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use smol_str::{SmolStr, format_smolstr};

use crate::draw::Keys;
use crate::generator::{Context, Generator, Next, Request, read_everywhere};
use crate::held::Held;
use crate::op::{LeaseAct, NO_LEASE, Op};
use crate::{Load, Terms, Workload};

/// Workload in which each lease must last for its time to live after its last renewal.
pub struct Lease;

/// Number of leases at a time for each key of the settings. A lease lives for seconds, and each change of the leader
/// should meet many.
const AT_ONCE: usize = 3;

/// Times to live that holders ask for, in milliseconds. They are short, so that many leases end in a run.
pub const TTLS_MS: [u64; 3] = [500, 1000, 2000];

/// Maximum number of times that a holder tries to renew its lease before it stops.
const RENEWALS: u32 = 10;

/// Number of holders among which an operation looks for one that is due. Otherwise a light load would renew leases too late.
const DRAWS: usize = 6;

/// Share of the holders that revoke their lease. All others let it end.
const REVOKES: f64 = 0.2;

/// Share of the holders whose last renewal comes just when their lease expires.
const LATE: f64 = 0.3;

/// Share of the reads that look for a key whose lease ended earlier.
const EARLIER: f64 = 0.1;

fn key(number: usize, generation: u32) -> SmolStr {
    format_smolstr!("k{number}-{generation}")
}

/// Returns the number and the generation of a key.
fn place(key: &str) -> Option<(usize, u32)> {
    let (number, generation) = key.strip_prefix('k')?.split_once('-')?;
    Some((number.parse().ok()?, generation.parse().ok()?))
}

impl Workload for Lease {
    fn name(&self) -> &'static str {
        "lease"
    }

    fn about(&self) -> &'static str {
        "clients hold keys with leases; no lease may end before its time to live is over, or come back"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["read", "lease"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Clients {
            keys: Keys::new(settings),
            rng: StdRng::seed_from_u64(settings.seed),
            fresh: settings.values_above,
            holders: (0..settings.keys * AT_ONCE)
                .map(|_| Holder::default())
                .collect(),
        })
    }

    /// Reads keys of the first generation, whose leases ended long ago.
    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        let firsts = (0..settings.keys).map(|number| key(number * AT_ONCE, 0));
        read_everywhere(firsts, settings)
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Held)]
    }
}

/// Client that wants to hold a key. Any worker can act for it, so its requests go to all nodes.
#[derive(Default)]
struct Holder {
    /// Number of keys that it has given up.
    generation: u32,
    state: State,
}

#[derive(Default)]
enum State {
    /// It has no lease.
    #[default]
    Free,
    /// It waits for the reply to a grant, a put or a revocation.
    Waits,
    /// It has a lease with this name and time to live, but no key.
    Granted(SmolStr, Duration),
    /// It waits for the reply to its put.
    Puts(Tenure),
    Holds(Tenure),
}

/// A key that a client holds.
struct Tenure {
    lease: SmolStr,
    ttl: Duration,
    /// Time of the next renewal, or of the revocation if none is left.
    next: Duration,
    renewals: u32,
    revokes: bool,
    is_late: bool,
}

impl Tenure {
    fn renews_late_next(&self) -> bool {
        self.is_late && self.renewals == 1
    }

    /// Chooses when the holder acts again. Some renew early, and some shortly before or after the end.
    fn pause(&mut self, now: Duration, rng: &mut StdRng) {
        let shares = if self.renews_late_next() {
            0.9..1.2
        } else {
            0.2..0.8
        };
        self.next = now + self.ttl.mul_f64(rng.random_range(shares));
    }
}

impl Holder {
    fn is_due(&self, now: Duration) -> bool {
        match &self.state {
            State::Granted(..) => true,
            State::Holds(tenure) => now >= tenure.next && tenure.renewals > 0,
            State::Free | State::Waits | State::Puts(_) => false,
        }
    }

    fn give_up(&mut self) {
        self.generation += 1;
        self.state = State::Free;
    }
}

struct Clients {
    keys: Keys,
    rng: StdRng,
    fresh: i64,
    holders: Vec<Holder>,
}

impl Generator for Clients {
    fn next(&mut self, context: &Context) -> Next {
        let now = context.time;
        let drawn = [(); DRAWS]
            .map(|()| self.keys.draw(&mut self.rng) * AT_ONCE + self.rng.random_range(0..AT_ONCE));
        let number = drawn
            .into_iter()
            .find(|number| self.holders[*number].is_due(now))
            .unwrap_or(drawn[0]);

        let holder = &mut self.holders[number];
        let act = match &mut holder.state {
            State::Free => {
                let ttl_ms = TTLS_MS[self.rng.random_range(0..TTLS_MS.len())];
                holder.state = State::Waits;
                Some(LeaseAct::Grant { ttl_ms })
            }
            State::Granted(lease, ttl) => {
                self.fresh += 1;
                let (lease, ttl) = (lease.clone(), *ttl);
                let mut tenure = Tenure {
                    lease: lease.clone(),
                    ttl,
                    next: now,
                    renewals: self.rng.random_range(0..=RENEWALS),
                    revokes: self.rng.random_bool(REVOKES),
                    is_late: self.rng.random_bool(LATE),
                };
                // A short run must meet some late renewals too.
                if tenure.is_late {
                    tenure.renewals = 1 + tenure.renewals % 2;
                }
                tenure.pause(now, &mut self.rng);
                holder.state = State::Puts(tenure);
                let value = self.fresh;
                Some(LeaseAct::Put { lease, value })
            }
            State::Holds(tenure) if now >= tenure.next && tenure.renewals > 0 => {
                tenure.renewals -= 1;
                tenure.pause(now, &mut self.rng);
                let lease = tenure.lease.clone();
                Some(LeaseAct::KeepAlive { lease })
            }
            State::Holds(tenure) if now >= tenure.next && tenure.revokes => {
                let lease = std::mem::take(&mut tenure.lease);
                holder.state = State::Waits;
                Some(LeaseAct::Revoke { lease })
            }
            State::Holds(_) | State::Puts(_) | State::Waits => None,
        };
        let is_there = matches!(holder.state, State::Holds(_)) && !self.rng.random_bool(EARLIER);
        let generation = match act.is_some() || is_there {
            true => holder.generation,
            false => self.rng.random_range(0..holder.generation.max(1)),
        };
        let key = key(number, generation);
        let op = match act {
            Some(act) => Op::Lease { key, act },
            None => Op::Read { key },
        };
        Next::invoke(op)
    }

    fn update(&mut self, event: &Event) {
        let place = event.key.as_ref().and_then(|key| place(key));
        let Some((number, generation)) = place.filter(|_| event.kind != Kind::Invoke) else {
            return;
        };
        let holder = self.holders.get_mut(number);
        let Some(holder) = holder.filter(|holder| holder.generation == generation) else {
            return;
        };
        let is_ok = event.kind == Kind::Ok;
        match event.f.as_str() {
            "grant" => match granted(event) {
                Some((lease, ttl)) => holder.state = State::Granted(lease, ttl),
                None => holder.give_up(),
            },
            "put" => match std::mem::take(&mut holder.state) {
                State::Puts(tenure) if is_ok => holder.state = State::Holds(tenure),
                _ => holder.give_up(),
            },
            "revoke" => holder.give_up(),
            "keep-alive" if event.error.as_deref() == Some(NO_LEASE) => holder.give_up(),
            // A late holder renews even if others have seen that its key is gone.
            "read" if is_ok && event.value.is_null() => {
                if matches!(&holder.state, State::Holds(tenure) if !tenure.renews_late_next()) {
                    holder.give_up();
                }
            }
            _ => {}
        }
    }
}

/// Returns the name and the time to live of a lease from the reply to a grant. `None` if it was not granted.
pub(crate) fn granted(event: &Event) -> Option<(SmolStr, Duration)> {
    let reply = event.value.as_array().filter(|_| event.kind == Kind::Ok)?;
    let ttl = Duration::from_millis(reply.get(1)?.as_u64()?);
    Some((reply[0].as_str()?.into(), ttl))
}
