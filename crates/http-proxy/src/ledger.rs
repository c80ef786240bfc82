//! The state that all connections share: the kinds, the traps, and the last requests.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use hyper::http::request::Parts;
use sandbox::util::sync::lock;
use serde::{Deserialize, Serialize};

use crate::connection::Ends;
use crate::kinds::{Kind, Learned};
use crate::trap::{Means, Request, Trap};

/// Number of requests on the path of a failed one that are reported before it, and after it.
pub const AROUND: usize = 4;
/// Number of the last requests among which the earlier ones are searched.
const RECENT: usize = 4096;
/// Most kinds whose time for a reply is known, and most paths whose next requests are awaited.
const MOST: usize = 2000;
/// Most characters of a reported path.
const LONGEST_PATH: usize = 300;

/// A request that is over. It has no body, and no value of a query or a header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exchange {
    /// Time at which its head arrived.
    pub start_ns: u64,
    /// Time at which the head of the reply arrived, or at which it was given up.
    #[serde(rename = "time_ns")]
    pub end_ns: u64,
    /// Number of the caller.
    pub caller: u16,
    /// Number of the server.
    pub server: u16,
    /// Its path.
    pub path: String,
    /// Its method and path, with the names of its keys and conditions.
    pub request: String,
    /// Status of the server's own reply, if one came.
    pub status: Option<u16>,
    /// The means by which a trap failed it.
    pub means: Option<Means>,
}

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

type Report = Box<dyn Fn(&Exchange) + Send + Sync>;

pub(crate) struct Ledger {
    began: Instant,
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
    /// The last requests that were not reported.
    recent: VecDeque<Exchange>,
    /// Number of requests on each path that are still to be reported.
    awaited: BTreeMap<String, usize>,
}

/// A request in progress. Dropping it records the request, however it has ended.
pub(crate) struct Entry {
    ledger: Arc<Ledger>,
    request: Request,
    start_ns: u64,
    status: Option<u16>,
    pub(crate) trap: Option<Arc<Trap>>,
}

impl Ledger {
    pub(crate) fn new(began: Instant, report: Report) -> Ledger {
        Ledger {
            began,
            report,
            state: Mutex::default(),
        }
    }

    pub(crate) fn arm(&self, owner: u64, trap: Trap) -> Arc<Trap> {
        let trap = Arc::new(trap);
        lock(&self.state).traps.insert(owner, trap.clone());
        trap
    }

    pub(crate) fn trap(&self, owner: u64) -> Option<Arc<Trap>> {
        lock(&self.state).traps.get(&owner).cloned()
    }

    pub(crate) fn remove(&self, owner: u64) {
        let mut state = lock(&self.state);
        if let Some(trap) = state.traps.remove(&owner) {
            trap.release();
        }
        if state.traps.is_empty() {
            state.spared.clear();
        }
    }

    pub(crate) fn count(&self, server: u16, change: impl FnOnce(&mut Traffic)) {
        change(lock(&self.state).traffic.entry(server).or_default());
    }

    pub(crate) fn traffic(&self, servers: &[u16]) -> Traffic {
        let state = lock(&self.state);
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

    /// Sorts a new request into its kind, and offers it to the traps.
    pub(crate) fn open(self: &Arc<Self>, head: &Parts, ends: &Ends) -> Entry {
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
        }
        Entry {
            ledger: self.clone(),
            request,
            start_ns: self.now_ns(),
            status: None,
            trap,
        }
    }

    fn report_around(&self, state: &mut State, path: String) {
        let mut earlier = Vec::new();
        while earlier.len() < AROUND
            && let Some(at) = state.recent.iter().rposition(|other| other.path == path)
        {
            earlier.extend(state.recent.remove(at));
        }
        earlier.iter().rev().for_each(&self.report);

        if state.awaited.len() >= MOST {
            state.awaited.pop_first();
        }
        state.awaited.insert(path, AROUND);
    }

    fn close(&self, exchange: Exchange) {
        let mut state = lock(&self.state);
        let awaited = state.awaited.get_mut(&exchange.path);

        if exchange.means.is_some() {
            (self.report)(&exchange);
        } else if let Some(left) = awaited.filter(|left| **left > 0) {
            *left -= 1;
            (self.report)(&exchange);
        } else {
            if state.recent.len() == RECENT {
                state.recent.pop_front();
            }
            state.recent.push_back(exchange);
        }
    }

    fn now_ns(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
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

        self.ledger.close(Exchange {
            start_ns: self.start_ns,
            end_ns: self.ledger.now_ns(),
            caller: self.request.caller,
            server: self.request.server,
            path: self.request.short_path(),
            request: self.request.words(),
            status: self.status,
            means: sprung
                .filter(|sprung| sprung.has_acted)
                .map(|sprung| sprung.means),
        });
        if let Some(trap) = &self.trap {
            trap.finish();
        }
    }
}
