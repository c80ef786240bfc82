//! Workloads `lock` and `unfenced-lock`: clients take a lock by compare-and-set, and then change a
//! file that it protects.
//!
//! A holder has the lock for a limited time. After that others may take it, because the holder may
//! have died. So a write that a paused node delivers late meets a file that somebody else changes.
//! Only a fence stops it: the file refuses a write if it has changed since the holder read it.

use std::collections::BTreeMap;
use std::time::Duration;

use checker::models::ModelKind;
use checker::{Checker, Event, History, Kind};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use smol_str::{SmolStr, format_smolstr};

use crate::conditions::FalseConditions;
use crate::counter::{Now, UNIQUE, now};
use crate::draw::Keys;
use crate::generator::{Context, Generator, Next, Open, Request, read_everywhere};
use crate::op::Op;
use crate::translate::{AsObject, Translated, translate};
use crate::{Load, Terms, Workload};

/// Time after which others may take a lock that was not released.
const LEASE: Duration = Duration::from_secs(1);

/// Workload in which each holder of a lock adds one to a file. No addition may be lost.
pub struct Lock {
    /// True if the file refuses the writes of former holders.
    pub is_fenced: bool,
}

fn lock(number: usize) -> SmolStr {
    format_smolstr!("k{number}-lock")
}

fn file(number: usize) -> SmolStr {
    format_smolstr!("k{number}-file")
}

impl Workload for Lock {
    fn name(&self) -> &'static str {
        match self.is_fenced {
            true => "lock",
            false => "unfenced-lock",
        }
    }

    fn about(&self) -> &'static str {
        match self.is_fenced {
            true => "clients change files that locks and fences protect; no change may be lost",
            false => {
                "the same without fences, which no database can make safe: expect invalid runs under pause"
            }
        }
    }

    fn verbs(&self) -> &'static [&'static str] {
        match self.is_fenced {
            true => &["read", "cas"],
            false => &["read", "write", "cas"],
        }
    }

    fn invalid_is_right(&self) -> Option<&'static str> {
        let why = "a write that arrives late, as under pause, overwrites what the next holder of the lock wrote";
        (!self.is_fenced).then_some(why)
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Clients {
            is_fenced: self.is_fenced,
            keys: Keys::new(settings),
            rng: StdRng::seed_from_u64(settings.seed),
            fresh: settings.values_above,
            false_conditions: FalseConditions::default(),
            locks: BTreeMap::new(),
            holders: BTreeMap::new(),
            open: Open::default(),
        })
    }

    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        read_everywhere((0..settings.keys).map(file), settings)
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        vec![Box::new(AsObject {
            name: "lock",
            kind: ModelKind::Counter,
            as_object,
        })]
    }
}

/// Translates each change of a file into the addition of one. What happens to the locks does not matter.
fn as_object(history: &History) -> Result<History, String> {
    translate(history, |operation| {
        let key = history.key(operation)?;
        let key = Some(key.strip_suffix("-file")?.into());
        let value = history.answer(operation).and_then(|value| value.as_i64());
        let (f, argument, answer) = match history.verb(operation).as_str() {
            "read" => ("read", Value::Null, json!(value.unwrap_or(0) / UNIQUE)),
            _ => ("add", json!(1), json!(1)),
        };
        Some(Translated {
            f,
            key,
            argument,
            answer,
        })
    })
}

/// Client that holds a lock.
#[derive(Clone, Copy)]
struct Holder {
    lock: usize,
    /// Value of the lock, which no other holder ever gives it.
    token: i64,
    /// Time at which it asked for the lock.
    since: Duration,
    task: Task,
}

/// What a holder does next.
#[derive(Clone, Copy)]
enum Task {
    ReadFile,
    /// Writes the file, which had this value.
    WriteFile(Option<i64>),
    Release,
}

/// Why a worker runs an operation.
enum Reason {
    /// It asks for a lock, and holds it if that succeeds. `None` if it only looks at it.
    Wants(usize, Option<Holder>),
    Holds(usize, Holder),
}

struct Clients {
    is_fenced: bool,
    keys: Keys,
    rng: StdRng,
    fresh: i64,
    false_conditions: FalseConditions,
    /// Last known value of each lock, and when it was first seen.
    locks: BTreeMap<SmolStr, (Option<i64>, Duration)>,
    /// Holders by the number of their worker.
    holders: BTreeMap<usize, Holder>,
    open: Open<Reason>,
}

impl Clients {
    /// Returns a value whose number is by `steps` larger than that of `old`.
    fn after(&mut self, old: Option<i64>, steps: i64) -> i64 {
        self.fresh += 1;
        (old.map_or(0, |old| old / UNIQUE) + steps) * UNIQUE + self.fresh
    }

    fn work(&mut self, holder: &Holder) -> Op {
        let (key, lock) = (file(holder.lock), lock(holder.lock));
        match holder.task {
            Task::ReadFile => Op::Read { key },
            Task::WriteFile(old) if self.is_fenced => Op::Cas {
                key,
                old,
                new: self.after(old, 1),
            },
            Task::WriteFile(old) => Op::Write {
                key,
                value: self.after(old, 1),
            },
            Task::Release => Op::Cas {
                key: lock,
                old: Some(holder.token),
                new: self.after(Some(holder.token), 1),
            },
        }
    }

    /// Tries to take a lock, or looks at it if somebody else has it.
    fn ask(&mut self, now: Duration) -> (Op, Option<Holder>) {
        if let Some((key, old)) = self.false_conditions.due() {
            let new = self.after(old, 1);
            return (Op::Cas { key, old, new }, None);
        }

        let number = self.keys.draw(&mut self.rng);
        let key = lock(number);
        let known = self.locks.get(&key).copied();
        // The number of a value is odd while somebody holds the lock.
        let steps = known.and_then(|(value, since)| {
            let is_held = value.is_some_and(|value| value / UNIQUE % 2 != 0);
            match is_held {
                false => Some(1),
                true => (now > since + LEASE).then_some(2),
            }
        });
        let (Some((old, _)), Some(steps)) = (known, steps) else {
            return (Op::Read { key }, None);
        };
        let token = self.after(old, steps);
        let holder = Holder {
            lock: number,
            token,
            since: now,
            task: Task::ReadFile,
        };
        let op = Op::Cas {
            key,
            old,
            new: token,
        };
        (op, Some(holder))
    }
}

impl Generator for Clients {
    fn next(&mut self, context: &Context) -> Next {
        let (now, worker) = (context.time, context.worker);
        // A careful holder stops early, so that a quick write cannot come too late.
        let holder = self.holders.remove(&worker);
        let holder = holder.filter(|holder| now < holder.since + LEASE / 2);
        let op = match holder {
            Some(holder) => {
                self.open.ask(Reason::Holds(worker, holder));
                self.work(&holder)
            }
            None => {
                let (op, holder) = self.ask(now);
                self.open.ask(Reason::Wants(worker, holder));
                op
            }
        };
        Next::invoke(op)
    }

    fn update(&mut self, event: &Event) {
        self.false_conditions.update(event);

        if event.kind != Kind::Invoke
            && let Some(key) = event.key.as_ref().filter(|key| key.ends_with("-lock"))
        {
            match now(event) {
                Now::Is(value) => {
                    let known = self.locks.get(key).filter(|(known, _)| *known == value);
                    let since = known.map_or(event.time, |(_, since)| *since);
                    self.locks.insert(key.clone(), (value, since));
                }
                Now::Unclear => {
                    self.locks.remove(key);
                }
                Now::AsBefore => {}
            }
        }
        let is_done = event.kind == Kind::Ok;
        match self.open.end(event) {
            Some(Reason::Wants(worker, Some(holder))) if is_done => {
                self.holders.insert(worker, holder);
            }
            Some(Reason::Holds(worker, holder)) if is_done => {
                let task = match holder.task {
                    Task::ReadFile => Task::WriteFile(event.value.as_i64()),
                    Task::WriteFile(_) => Task::Release,
                    Task::Release => return,
                };
                self.holders.insert(worker, Holder { task, ..holder });
            }
            _ => {}
        }
    }
}
