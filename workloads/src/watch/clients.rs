//! The clients of the workload `watch`: writers, and watchers that resume where it is hardest.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use checker::{Event, Kind};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use smol_str::{SmolStr, format_smolstr};

use super::{BRIEF, FIRST, PREFIX, last_revision};
use crate::Load;
use crate::draw::Keys;
use crate::generator::{Context, Generator, Next, Open, Request};
use crate::op::{Act, ConditionalTxn, Op, Transaction};

/// Of so many workers, one watches, once each node has a watcher.
const WATCHES: usize = 5;

/// Number of failures in a row after which a worker gives up the changes that it has missed. Databases keep
/// old changes only for some time.
const FAILURES: u32 = 3;

/// Share of the transactions that create or delete a brief key.
const OF_BRIEF_KEYS: f64 = 0.5;

/// Share of the answers after which a watcher asks for the same revisions again, as a client does that has not saved its
/// position. Only a watcher that is behind can meet a compaction.
const REWINDS: f64 = 0.5;

pub(super) struct Clients {
    nodes: u16,
    /// True if watches stay open, so that a watcher neither moves to another node nor goes back.
    stay: bool,
    keys: Keys,
    rng: StdRng,
    fresh: i64,
    /// For each worker its watch. `None` if it writes.
    watchers: BTreeMap<usize, Option<Watcher>>,
    /// Newest revision in a reply.
    newest: u64,
    /// The brief keys that no open transaction uses, and whose state is known.
    idle: VecDeque<BriefKey>,
    brief_keys: u64,
    open: Open<Call>,
}

enum Call {
    Watch { worker: usize, from: u64 },
    Write(Option<BriefKey>),
}

/// A key that is put and deleted in turn.
struct BriefKey {
    name: SmolStr,
    exists: bool,
}

struct Watcher {
    node: u16,
    /// Revision at which it resumes.
    from: u64,
    /// Number of failures in a row.
    failures: u32,
    has_rewound: bool,
    /// The oldest revision that the database still has is in this range, or is its end. It is empty unless the watcher
    /// searches for that revision, which is the compacted one.
    search: Range<u64>,
}

impl Watcher {
    fn next_revision(&self) -> u64 {
        if self.search.is_empty() {
            self.from
        } else {
            self.search.start.midpoint(self.search.end - 1)
        }
    }

    fn fail(&mut self, from: u64, newest: u64, can_go_back: bool) {
        if !self.search.is_empty() {
            self.search.start = from + 1;
            return;
        }

        self.failures += 1;
        if self.failures == FAILURES {
            self.failures = 0;
            self.from = newest + 1;
            if can_go_back {
                self.search = from + 1..self.from;
            }
        }
    }

    fn succeed(&mut self, from: u64, last: Option<u64>, may_rewind: bool) {
        self.failures = 0;
        if !self.search.is_empty() {
            self.search.end = from;
        }

        self.has_rewound = may_rewind && !self.has_rewound;
        self.from = match last {
            Some(last) if !self.has_rewound => last + 1,
            _ => from,
        };
    }
}

impl Clients {
    pub(super) fn new(load: &Load) -> Clients {
        Clients {
            nodes: load.nodes,
            stay: load.open_watches,
            keys: Keys::new(load),
            rng: StdRng::seed_from_u64(load.seed),
            fresh: load.values_above,
            watchers: BTreeMap::new(),
            newest: FIRST,
            idle: VecDeque::new(),
            brief_keys: 0,
            open: Open::default(),
        }
    }

    /// Returns the watch of a worker. A fault may hit any node, so even few clients watch them all.
    fn watcher(&mut self, worker: usize) -> Option<&Watcher> {
        if !self.watchers.contains_key(&worker) {
            let nodes = usize::from(self.nodes.max(1));
            let watchers = self.watchers.values().flatten().count();
            let spacing = if watchers < nodes { 2 } else { WATCHES };

            let watcher = (self.watchers.len() >= watchers * spacing).then_some(Watcher {
                node: (watchers % nodes) as u16 + 1,
                from: FIRST,
                failures: 0,
                has_rewound: false,
                search: 0..0,
            });
            self.watchers.insert(worker, watcher);
        }
        self.watchers[&worker].as_ref()
    }

    fn put(&mut self, key: SmolStr) -> Act {
        self.fresh += 1;
        Act::Put(key, self.fresh)
    }

    fn write(&mut self) -> Vec<Act> {
        if !self.rng.random_bool(OF_BRIEF_KEYS) {
            self.open.ask(Call::Write(None));
            let count = self.rng.random_range(1..=3);
            let keys = BTreeSet::from_iter((0..count).map(|_| self.keys.draw(&mut self.rng)));
            return keys
                .into_iter()
                .map(|number| self.put(format_smolstr!("k{number}")))
                .collect();
        }

        let key = self.idle.pop_front().unwrap_or_else(|| {
            self.brief_keys += 1;
            BriefKey {
                name: format_smolstr!("{BRIEF}{}", self.brief_keys),
                exists: false,
            }
        });
        // The get shows whether the delete has changed anything.
        let acts = if key.exists {
            vec![Act::Get(key.name.clone()), Act::Delete(key.name.clone())]
        } else {
            vec![self.put(key.name.clone())]
        };
        self.open.ask(Call::Write(Some(key)));
        acts
    }
}

impl Generator for Clients {
    fn next(&mut self, context: &Context) -> Next {
        let worker = context.worker;
        let watch = self
            .watcher(worker)
            .map(|watcher| (watcher.node, watcher.next_revision()));
        let Some((node, from)) = watch else {
            let op = ConditionalTxn(Transaction::unconditional(self.write()));
            return Next::invoke(op);
        };

        self.open.ask(Call::Watch { worker, from });
        let node = if self.stay {
            Some(node)
        } else {
            let moves = self.rng.random_bool(0.2);
            moves.then(|| self.rng.random_range(1..=self.nodes))
        };
        let prefix = PREFIX.into();
        Next::Invoke(Request {
            op: Op::Watch { prefix, from },
            node,
        })
    }

    fn update(&mut self, event: &Event) {
        let is_ok = event.kind == Kind::Ok;
        if is_ok && event.f == "txn" {
            self.newest = self.newest.max(event.value[1].as_u64().unwrap_or_default());
        }

        match self.open.end(event) {
            // After an unknown outcome the key is left alone, so that a late delete cannot remove a later value.
            Some(Call::Write(Some(mut key))) if event.kind != Kind::Info => {
                key.exists ^= is_ok;
                self.idle.push_back(key);
            }
            Some(Call::Watch { worker, from }) => {
                let Some(Some(watcher)) = self.watchers.get_mut(&worker) else {
                    return;
                };
                if is_ok {
                    let last = last_revision(event);
                    watcher.succeed(from, last, !self.stay && self.rng.random_bool(REWINDS));
                } else {
                    watcher.fail(from, self.newest, !self.stay);
                }
            }
            Some(Call::Write(_)) | None => {}
        }
    }
}

#[test]
fn a_watcher_that_is_behind_a_compaction_resumes_at_exactly_the_compacted_revision() {
    for compacted in 11..=100 {
        let mut watcher = Watcher {
            node: 1,
            from: 10,
            failures: 0,
            has_rewound: false,
            search: 0..0,
        };

        let mut accepted = Vec::new();
        for _ in 0..FAILURES + 8 {
            let from = watcher.next_revision();
            if from < compacted {
                watcher.fail(from, 100, true);
            } else {
                accepted.push(from);
                watcher.succeed(from, Some(100), false);
            }
        }
        assert!(accepted.contains(&compacted), "{compacted}: {accepted:?}");
        assert_eq!(watcher.next_revision(), 101);
    }
}
