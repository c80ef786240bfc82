//! The state that all connections share: the kinds, the traps, and the last requests.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use hyper::http::request::Parts;
use sandbox::util::sync::lock;
pub use sandbox_types::http::{AROUND, Exchange};

use crate::Proxy;
use crate::connection::Ends;
use crate::kinds::{Kind, Learned};
use crate::trap::{Request, Trap};

/// Number of the last requests among which the earlier ones are searched.
const RECENT: usize = 4096;
/// Most kinds whose time for a reply is known, and most paths whose next requests are awaited.
const MOST: usize = 2000;
/// Most retries that are awaited, and most requests of rivals that may come before one.
const MOST_RIVALS: usize = 64;
/// Most characters of a reported path.
const LONGEST_PATH: usize = 300;

/// Counts of the traffic from callers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Number of requests of HTTP/1.
    pub requests: u64,
    /// Number of connections with TLS.
    pub tls: u64,
    /// Number of connections with HTTP/2.
    pub http2: u64,
    /// Number of connections with any other protocol.
    pub other: u64,
}

type ProgramAt = Box<dyn Fn(u16, u16) -> Option<String> + Send + Sync>;
type Report = Box<dyn Fn(&Exchange) + Send + Sync>;

pub(crate) struct Ledger {
    began: Instant,
    program_at: ProgramAt,
    report: Report,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    learned: Learned,
    traps: BTreeMap<u64, Arc<Trap>>,
    /// Owners whose traps let the next request on a path pass.
    spared: BTreeMap<String, Vec<u64>>,
    traffic: BTreeMap<u16, Traffic>,
    /// Moving average of the time from a request's last byte to its reply.
    reply_times: BTreeMap<Kind, Duration>,
    /// The last requests that were not reported, each with its connection while that is open.
    recent: VecDeque<(Exchange, Weak<Ends>)>,
    /// Number of requests on each path that are still to be reported.
    awaited: BTreeMap<String, usize>,
    retries: VecDeque<Retry>,
}

/// The awaited retry of a failed request. While its caller backs off, rivals may use up the reports on its path.
struct Retry {
    request: String,
    caller: u16,
    program: Option<String>,
    /// Number of the same requests that other programs of that caller have sent since.
    rivals: usize,
}

/// A request in progress. Dropping it records the request, however it has ended.
pub(crate) struct Entry {
    ledger: Arc<Ledger>,
    ends: Arc<Ends>,
    request: Request,
    start_ns: u64,
    status: Option<u16>,
    pub(crate) trap: Option<Arc<Trap>>,
}

impl Ledger {
    pub(crate) fn new(began: Instant, program_at: ProgramAt, report: Report) -> Ledger {
        Ledger {
            began,
            program_at,
            report,
            state: Mutex::default(),
        }
    }

    pub(crate) fn count(&self, server: u16, change: impl FnOnce(&mut Traffic)) {
        change(lock(&self.state).traffic.entry(server).or_default());
    }

    /// Sorts a new request into its kind, and offers it to the traps.
    pub(crate) fn open(self: &Arc<Self>, head: &Parts, ends: &Arc<Ends>) -> Entry {
        let mut state = lock(&self.state);
        state.traffic.entry(ends.server).or_default().requests += 1;

        let request = Request {
            kind: state.learned.kind(head),
            path: head.uri.path().into(),
            caller: ends.caller,
            caller_port: ends.caller_port,
            server: ends.server,
        };
        let trap = state.offer(&request);

        // The retry may be over before the request itself.
        if trap.is_some() {
            self.report_around(&mut state, request.short_path());

            if state.retries.len() == MOST_RIVALS {
                state.retries.pop_front();
            }
            state.retries.push_back(Retry {
                request: request.words(),
                caller: ends.caller,
                program: self.program_of(ends),
                rivals: 0,
            });
        }
        Entry {
            ledger: self.clone(),
            ends: ends.clone(),
            request,
            start_ns: self.now_ns(),
            status: None,
            trap,
        }
    }

    fn report_around(&self, state: &mut State, path: String) {
        let mut earlier = Vec::new();
        while earlier.len() < AROUND
            && let Some(at) = state
                .recent
                .iter()
                .rposition(|(other, _)| other.path == path)
        {
            earlier.extend(state.recent.remove(at));
        }
        for (mut exchange, ends) in earlier.into_iter().rev() {
            // The port of a closed connection may belong to another program by now.
            if let Some(ends) = ends.upgrade() {
                exchange.program = self.program_of(&ends);
            }
            (self.report)(&exchange);
        }

        if state.awaited.len() >= MOST {
            state.awaited.pop_first();
        }
        state.awaited.insert(path, AROUND);
    }

    fn program_of(&self, ends: &Ends) -> Option<String> {
        let ask = || (self.program_at)(ends.caller, ends.caller_port);
        ends.program.get_or_init(ask).clone()
    }

    /// Returns true if a request is one of the next on the path of a failed one, or its retry. It is then awaited no more.
    fn take_awaited(&self, state: &mut State, exchange: &Exchange, ends: &Ends) -> bool {
        let mut is_awaited = false;
        if let Some(left) = state.awaited.get_mut(&exchange.path) {
            is_awaited = *left > 0;
            *left = left.saturating_sub(1);
        }

        state.retries.retain_mut(|retry| {
            if retry.request != exchange.request || retry.caller != exchange.caller {
                return true;
            }
            if retry.program == self.program_of(ends) {
                is_awaited = true;
                return false;
            }
            retry.rivals += 1;
            retry.rivals < MOST_RIVALS
        });
        is_awaited
    }

    fn close(&self, mut exchange: Exchange, ends: &Arc<Ends>) {
        let mut state = lock(&self.state);

        if exchange.means.is_some() || self.take_awaited(&mut state, &exchange, ends) {
            exchange.program = self.program_of(ends);
            (self.report)(&exchange);
        } else {
            if state.recent.len() == RECENT {
                state.recent.pop_front();
            }
            state.recent.push_back((exchange, Arc::downgrade(ends)));
        }
    }

    fn now_ns(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}

impl Proxy {
    /// Sets the trap of an owner, such as an injected fault.
    pub fn arm(&self, owner: u64, trap: Trap) -> Arc<Trap> {
        let trap = Arc::new(trap);
        lock(&self.ledger.state).traps.insert(owner, trap.clone());
        trap
    }

    /// Returns the trap of an owner.
    pub fn trap(&self, owner: u64) -> Option<Arc<Trap>> {
        lock(&self.ledger.state).traps.get(&owner).cloned()
    }

    /// Removes the trap of an owner, and releases its request.
    pub fn remove(&self, owner: u64) {
        let mut state = lock(&self.ledger.state);
        if let Some(trap) = state.traps.remove(&owner) {
            trap.release();
        }
        if state.traps.is_empty() {
            state.spared.clear();
        }
    }

    /// Returns what callers have sent to these servers so far.
    pub fn traffic(&self, servers: &[u16]) -> Traffic {
        let state = lock(&self.ledger.state);
        let each = servers
            .iter()
            .filter_map(|server| state.traffic.get(server));
        each.fold(Traffic::default(), |sum, more| Traffic {
            requests: sum.requests + more.requests,
            tls: sum.tls + more.tls,
            http2: sum.http2 + more.http2,
            other: sum.other + more.other,
        })
    }
}

impl State {
    /// Returns the trap that takes a request.
    ///
    /// Traps that wait together leave each other's retries alone. They pile up in a replay whose callers are late, and would
    /// then fail one request again and again, until its caller backs off for the rest of the run.
    fn offer(&mut self, request: &Request) -> Option<Arc<Trap>> {
        let spared = self.spared.remove(&request.path).unwrap_or_default();
        let mut offered = self
            .traps
            .iter()
            .filter(|(owner, _)| !spared.contains(owner));
        let (_, trap) = offered.find(|(_, trap)| trap.takes(request))?;

        let waiting = self.traps.keys().copied().collect();
        self.spared.insert(request.path.clone(), waiting);
        Some(trap.clone())
    }
}

impl Request {
    fn short_path(&self) -> String {
        self.path.chars().take(LONGEST_PATH).collect()
    }

    /// Returns its method and path, with the names of its keys and conditions.
    pub fn words(&self) -> String {
        self.kind.with_path(&self.short_path())
    }
}

impl Entry {
    /// Notes the server's reply. `took` is the time since the request's last byte, if that was sent.
    pub(crate) fn answered(&mut self, status: u16, took: Option<Duration>) {
        self.status = Some(status);
        if let Some(trap) = &self.trap {
            trap.note(|sprung| sprung.status = Some(status));
        }

        let Some(took) = took else { return };
        let times = &mut lock(&self.ledger.state).reply_times;
        if let Some(usual) = times.get_mut(&self.request.kind) {
            *usual = (*usual * 3 + took) / 4;
        } else if times.len() < MOST {
            times.insert(self.request.kind.clone(), took);
        }
    }

    /// Returns the time that the server has lately needed for requests of this kind.
    pub(crate) fn usual_time(&self) -> Option<Duration> {
        let state = lock(&self.ledger.state);
        state.reply_times.get(&self.request.kind).copied()
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let sprung = self.trap.as_ref().and_then(|trap| trap.sprung());

        let exchange = Exchange {
            start_ns: self.start_ns,
            end_ns: self.ledger.now_ns(),
            caller: self.request.caller,
            program: self.ends.program.get().cloned().flatten(),
            server: self.request.server,
            path: self.request.short_path(),
            request: self.request.words(),
            status: self.status,
            means: sprung
                .filter(|sprung| sprung.has_acted)
                .map(|sprung| sprung.means),
        };
        self.ledger.close(exchange, &self.ends);

        if let Some(trap) = &self.trap {
            trap.finish();
        }
    }
}
