//! Runs the wait after the recovery against stores in which each watch, lease, lock and session has a time of its own. The
//! oracle compares those times with the limits.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use checker::history::MISMATCH;
use checker::{Event, Kind, Process};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use workloads::eventually::{Duty, Outstanding, Wait};
use workloads::native_lock::LockAct;
use workloads::{
    Act, ConditionalTxn, Context, Generator as _, LeaseAct, Load, Next, Op, Request, Transaction,
};

const NODES: u16 = 3;
const WORKERS: usize = 6;
const LIMIT: Duration = Duration::from_secs(15);
const TTL_MS: u64 = 20_000;
const LAST_REVISION: u64 = 9;

/// A duty, and its worker, node or lock.
type Thing = (Duty, usize);
type Reply = Result<Value, &'static str>;

struct Store {
    /// Time after the end of the load from which each thing is done.
    delays: BTreeMap<Thing, Duration>,
    /// True if watches and sessions end with an error, instead of working again.
    reports_ends: bool,
    /// Node that answers no read of a lease's key.
    mute: Option<u16>,
}

fn limit(duty: Duty) -> Duration {
    match duty {
        Duty::Watch | Duty::Session => LIMIT,
        Duty::Expiry | Duty::Lock => LIMIT + Duration::from_millis(TTL_MS),
    }
}

impl Store {
    fn new(rng: &mut StdRng) -> Store {
        let things = [
            (Duty::Watch, 0),
            (Duty::Watch, 1),
            (Duty::Session, 2),
            (Duty::Expiry, 1),
            (Duty::Expiry, 2),
            (Duty::Expiry, 3),
            (Duty::Lock, 0),
        ];

        // The last round may begin a pause after the limit, so no time is that close behind it.
        let delays = things.map(|thing| {
            let limit = limit(thing.0);
            let choices = [
                Duration::ZERO,
                limit / 2,
                limit,
                limit + Duration::from_secs(3),
                Duration::MAX,
            ];
            (thing, *choices.choose(rng).expect("there are choices"))
        });
        Store {
            delays: delays.into(),
            reports_ends: rng.random_bool(0.5),
            mute: rng.random_bool(0.2).then_some(3),
        }
    }

    fn reply(&self, worker: usize, request: &Request, now: Duration) -> Reply {
        let is_done = |thing: Thing| now >= self.delays[&thing];

        match &request.op {
            Op::Watch { .. } if !is_done((Duty::Watch, worker)) => Ok(json!([])),
            Op::Watch { .. } if self.reports_ends => Err("compacted"),
            Op::Watch { .. } => Ok(json!([[LAST_REVISION, "k0", 1]])),
            Op::Read { key } if key == "probe" && !is_done((Duty::Session, worker)) => {
                Err("timed out")
            }
            Op::Read { key } if key == "probe" && self.reports_ends => Err("Session expired"),
            Op::Read { key } if key != "abandoned" => Ok(Value::Null),
            Op::Read { .. } if request.node == self.mute => Err("not the leader"),
            Op::Read { .. } => {
                let node = request.node.expect("each node is asked");
                Ok(json!((!is_done((Duty::Expiry, node.into()))).then_some(1)))
            }
            Op::Lock { .. } if is_done((Duty::Lock, 0)) => Ok(Value::Null),
            Op::Lock { .. } => Err(MISMATCH),
            other => panic!("the wait must write no key: {other:?}"),
        }
    }

    fn naive_misses(&self) -> Vec<Duty> {
        let is_mute =
            |thing: &Thing| Some(*thing) == self.mute.map(|node| (Duty::Expiry, node.into()));
        let late = self
            .delays
            .iter()
            .filter(|(thing, delay)| **delay > limit(thing.0) && !is_mute(thing));
        late.map(|((duty, _), _)| *duty).collect()
    }
}

fn events(worker: usize, op: &Op, reply: Reply, time: Duration) -> [Event; 2] {
    let event = |kind, value| Event {
        time,
        key: op.key().cloned(),
        node: Some("n1".into()),
        ..Event::new(0, Process::Client(worker as u64), kind, op.f(), value)
    };

    let end = match reply {
        Ok(value) => event(Kind::Ok, value),
        Err(error) => Event {
            error: Some(error.into()),
            ..event(
                if op.may_change() && error == "timed out" {
                    Kind::Info
                } else {
                    Kind::Fail
                },
                op.value(),
            )
        },
    };
    [event(Kind::Invoke, op.value()), end]
}

/// Plays a load that leaves one of each thing, and some things that are done already.
fn outstanding() -> Outstanding {
    let watch = || Op::Watch {
        prefix: "k".into(),
        from: 2,
    };
    let put = |key: &str| {
        ConditionalTxn(Transaction {
            then: vec![Act::Put(key.into(), 1)],
            ..Transaction::default()
        })
    };
    let lease = |key: &str, act| Op::Lease {
        key: key.into(),
        act,
    };
    let renewal = || LeaseAct::KeepAlive { lease: "7".into() };
    let acquire = Op::Lock {
        key: "lock0".into(),
        holder: 4,
        act: LockAct::Acquire { ttl_ms: TTL_MS },
    };

    let mut load = vec![
        (0, watch(), Ok(json!([]))),
        (1, watch(), Ok(json!([[LAST_REVISION - 1, "k1", 1]]))),
        (5, watch(), Ok(json!([[LAST_REVISION, "k0", 1]]))),
        (2, Op::Read { key: "k0".into() }, Err("timed out")),
        (3, put("k0"), Ok(json!([true, LAST_REVISION, [null]]))),
        (
            3,
            put("unwatched"),
            Ok(json!([true, LAST_REVISION + 1, [null]])),
        ),
    ];
    for key in ["abandoned", "expired"] {
        load.extend([
            (
                4,
                lease(key, LeaseAct::Grant { ttl_ms: 500 }),
                Ok(json!(["7", TTL_MS])),
            ),
            (
                4,
                lease(
                    key,
                    LeaseAct::Put {
                        lease: "7".into(),
                        value: 1,
                    },
                ),
                Ok(json!([1, "7"])),
            ),
            (4, lease(key, renewal()), Ok(json!(["7", TTL_MS]))),
        ]);
    }
    load.push((4, acquire, Ok(Value::Null)));

    let mut outstanding = Outstanding::default();
    for (worker, op, reply) in load {
        let events = events(worker, &op, reply, Duration::ZERO);
        outstanding.ask(worker, &Request { op, node: None }, Duration::ZERO);
        events.iter().for_each(|event| outstanding.record(event));
    }
    outstanding
}

fn wait_for(store: &Store, rng: &mut StdRng) -> Wait {
    let load = Load {
        nodes: NODES,
        open_watches: true,
        ..Load::USUAL
    };
    let probe = Op::Read {
        key: "probe".into(),
    };
    let mut now = Duration::ZERO;
    let mut wait = Wait::new(outstanding(), &load, Some(&probe), now, now);
    let mut holders = BTreeSet::from([4]);

    while let Some(pause) = wait.next_round(now, LIMIT) {
        now += pause;
        let mut free = VecDeque::from_iter(0..WORKERS);
        free.make_contiguous().shuffle(rng);

        loop {
            let worker = free[0];
            free.rotate_left(1);
            let request = match wait.next(&Context { time: now, worker }) {
                Next::Invoke(request) => request,
                Next::Skip => continue,
                Next::Pending | Next::Done => break,
            };
            if let Op::Lock { holder, .. } = request.op {
                assert!(holders.insert(holder), "each attempt has a new holder");
            }

            let reply = store.reply(worker, &request, now);
            now += Duration::from_millis(rng.random_range(0..20));
            events(worker, &request.op, reply, now)
                .iter()
                .for_each(|event| wait.update(event));
        }
    }
    wait
}

#[test]
fn exactly_the_things_that_outlast_their_limits_are_missed() {
    for seed in 0..crate::size(200, 5000) {
        let mut rng = StdRng::seed_from_u64(seed);
        let store = Store::new(&mut rng);
        let wait = wait_for(&store, &mut rng);

        let mut missed = Vec::from_iter(wait.missed().iter().map(|owed| owed.duty));
        missed.sort();
        assert_eq!(
            missed,
            store.naive_misses(),
            "seed {seed}: {:?}",
            store.delays
        );
        assert_eq!(
            wait.undecided().contains(&Duty::Expiry),
            store.mute.is_some(),
            "seed {seed}"
        );
    }
}
