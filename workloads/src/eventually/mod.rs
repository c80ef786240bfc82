//! Waits, after the recovery, for what clients rely on to happen eventually. No key is written meanwhile, because a new write
//! could wake a stuck watch.
//!
//! | what the load has left | is done when | time limit |
//! |---|---|---|
//! | a watch | it reaches the last acknowledged revision, or fails | the recovery limit |
//! | a lease | its key is missing at every node | in addition, its time to live |
//! | a lock | a new holder gets it | the same |
//! | a client that has not been served since the last heal | a read succeeds, or its error says that the session has ended | the recovery limit |
//!
//! Only a request that began after its limit can show a miss.

mod outstanding;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use checker::history::MISMATCH;
use checker::{Event, Kind};
use smol_str::SmolStr;

use crate::Load;
use crate::generator::{Context, Generator, Next, Open, Request};
use crate::op::Op;
pub use outstanding::Outstanding;

/// Time after which a node that answers no request is no longer asked.
const PATIENCE: Duration = Duration::from_secs(10);
/// Shortest and longest pause between two rounds.
const PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(2)];
/// Words with which an error reports the end of a session or of its connection.
const ENDED: [&str; 8] = [
    "expired",
    "ended",
    "closed",
    "reset",
    "broken pipe",
    "not found",
    "no such",
    "unknown session",
];

/// Kind of thing that must happen eventually.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// A watch reports the last change.
    Watch,
    /// The key of an abandoned lease disappears.
    Expiry,
    /// An abandoned lock can be taken.
    Lock,
    /// A client that was kept through the faults is served again.
    Session,
}

/// One thing that the database still owes.
#[derive(Clone, Debug)]
pub struct Owed {
    /// Its kind.
    pub duty: Duty,
    /// The operation that tests it.
    pub op: Op,
    /// Revision that a watch must reach.
    pub goal: u64,
    /// End of the last such operation. `None` before the first one.
    pub last: Option<Event>,
    /// Worker whose client has the watch or the session. `None` if any worker can ask.
    worker: Option<usize>,
    node: Option<u16>,
    /// Start of its time limit.
    since: Duration,
    /// Time that it gets beyond the recovery limit.
    ttl: Duration,
}

/// What one reply shows.
enum Sign {
    Done,
    NotYet,
    /// The wait begins again, because a watch has advanced or gets a second try, or because a lock may have a new holder.
    Restart,
    Nothing,
}

impl Owed {
    fn new(duty: Duty, op: Op, since: Duration) -> Owed {
        Owed {
            duty,
            op,
            goal: 0,
            last: None,
            worker: None,
            node: None,
            since,
            ttl: Duration::ZERO,
        }
    }

    /// Returns the name of the node that got its last request.
    pub fn last_node(&self) -> Option<&SmolStr> {
        self.last.as_ref()?.node.as_ref()
    }

    fn take_reply(&mut self, reply: &Event) -> Sign {
        let is_ok = reply.kind == Kind::Ok;
        let error = reply.error.as_deref().unwrap_or_default().to_lowercase();
        let is_first = self.last.replace(reply.clone()).is_none();

        match self.duty {
            Duty::Watch => match resume(&mut self.op, reply) {
                Some(next) if next <= self.goal => Sign::Restart,
                None if is_ok => Sign::NotYet,
                // The client of a new watch may still have a connection that a fault has broken.
                None if is_first && self.worker.is_none() => Sign::Restart,
                _ => Sign::Done,
            },
            Duty::Expiry if !is_ok => Sign::Nothing,
            Duty::Expiry if reply.value.is_null() => Sign::Done,
            Duty::Session if is_ok || ENDED.iter().any(|word| error.contains(word)) => Sign::Done,
            Duty::Lock if is_ok => Sign::Done,
            Duty::Lock if reply.kind == Kind::Info => Sign::Restart,
            Duty::Lock if error != MISMATCH => Sign::Nothing,
            Duty::Expiry | Duty::Session | Duty::Lock => Sign::NotYet,
        }
    }
}

/// Lets a watch continue after the changes in its reply. Returns its next revision if it has advanced.
fn resume(watch: &mut Op, reply: &Event) -> Option<u64> {
    let Op::Watch { from, .. } = watch else {
        return None;
    };
    let last = crate::watch::last_revision(reply)?;

    (last >= *from).then(|| {
        *from = last.saturating_add(1);
        *from
    })
}

/// Generator of the requests that test what is owed. It is done at the end of each round.
pub struct Wait {
    began: Duration,
    limit: Duration,
    /// The rest of this round. Requests for a certain worker come first.
    round: VecDeque<Owed>,
    later: Vec<Owed>,
    /// Each with the start of its request.
    open: Open<(Owed, Duration)>,
    /// Time since which the requests of one kind at one node have got no answer.
    silent: BTreeMap<(Duty, Option<u16>), Duration>,
    /// The highest number of a holder so far.
    last_holder: i64,
    missed: Vec<Owed>,
    undecided: BTreeSet<Duty>,
}

impl Wait {
    /// Begins to wait for what a load has left. `probe` is a read that tests a session, and `healed` is the time of the last
    /// heal. All times are since the run began.
    pub fn new(
        left: Outstanding,
        load: &Load,
        probe: Option<&Op>,
        healed: Duration,
        now: Duration,
    ) -> Wait {
        Wait {
            began: now,
            limit: Duration::MAX,
            round: VecDeque::new(),
            last_holder: left.last_holder,
            later: left.owed(load, probe, healed, now),
            open: Open::default(),
            silent: BTreeMap::new(),
            missed: Vec::new(),
            undecided: BTreeSet::new(),
        }
    }

    /// Returns true if nothing is left for another round.
    pub fn is_over(&self) -> bool {
        self.later.is_empty()
    }

    /// Prepares a round, while no request is open. `limit` is the recovery limit. Returns the pause before the round, or
    /// `None` if the wait is over.
    pub fn next_round(&mut self, now: Duration, limit: Duration) -> Option<Duration> {
        let is_first = self.limit == Duration::MAX;
        self.limit = limit;

        self.later.sort_by_key(|owed| owed.worker.is_none());
        self.round = std::mem::take(&mut self.later).into();

        let pause = (now.saturating_sub(self.began) / 8).clamp(PAUSES[0], PAUSES[1]);
        (!self.round.is_empty()).then_some(pause * u32::from(!is_first))
    }

    /// Returns the nodes at which a session has failed in the last round.
    pub fn nodes_of_failed_sessions(&self) -> BTreeSet<SmolStr> {
        let sessions = self.later.iter().filter(|owed| owed.duty == Duty::Session);
        sessions.filter_map(Owed::last_node).cloned().collect()
    }

    /// Stops waiting for the sessions at a node that does not serve a new client either. The final reads judge that node.
    pub fn excuse_sessions_at(&mut self, node: &SmolStr) {
        self.later
            .retain(|owed| owed.duty != Duty::Session || owed.last_node() != Some(node));
    }

    /// Returns what has not happened within its time limit.
    pub fn missed(&self) -> &[Owed] {
        &self.missed
    }

    /// Returns the kinds of duties that some node gave no answer about.
    pub fn undecided(&self) -> &BTreeSet<Duty> {
        &self.undecided
    }
}

impl Generator for Wait {
    fn next(&mut self, context: &Context) -> Next {
        let fits = |owed: &Owed| owed.worker.is_none_or(|worker| worker == context.worker);
        let position = self.round.iter().position(fits);
        let Some(mut owed) = position.and_then(|position| self.round.remove(position)) else {
            return if self.round.is_empty() {
                Next::Done
            } else {
                Next::Skip
            };
        };

        // The protocol gives each attempt a holder of its own.
        if let Op::Lock { holder, .. } = &mut owed.op {
            self.last_holder += 1;
            *holder = self.last_holder;
        }
        let request = Request {
            op: owed.op.clone(),
            node: owed.node,
        };
        self.open.ask((owed, context.time));
        Next::Invoke(request)
    }

    fn update(&mut self, event: &Event) {
        let Some((mut owed, asked)) = self.open.end(event) else {
            return;
        };
        let place = (owed.duty, owed.node);
        let sign = owed.take_reply(event);
        if !matches!(sign, Sign::Nothing) && event.kind != Kind::Info {
            self.silent.remove(&place);
        } else if asked > *self.silent.entry(place).or_insert(asked) + PATIENCE {
            self.round.retain(|other| (other.duty, other.node) != place);
            self.undecided.insert(owed.duty);
            return;
        }

        match sign {
            Sign::Done => {}
            Sign::NotYet if asked > owed.since + owed.ttl + self.limit => self.missed.push(owed),
            Sign::NotYet | Sign::Nothing => self.later.push(owed),
            Sign::Restart => {
                // The wait must end even if it restarts again and again.
                owed.since = event.time.min(self.began + self.limit);
                self.later.push(owed);
            }
        }
    }
}
