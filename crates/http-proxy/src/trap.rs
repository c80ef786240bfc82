//! Traps, which fail one request.

use std::sync::Mutex;
use std::time::Duration;

use sandbox::util::sync::lock;
use tokio::sync::watch;

pub use sandbox_types::http::Means;

use crate::kinds::Kind;

/// The means of a trap, and its moment.
#[derive(Clone, Copy, Debug)]
pub struct Action {
    /// Its means.
    pub means: Means,
    /// Moment of a hang-up, from 0 to 1: the share of the body that is sent, or of the server's usual time for a reply.
    pub progress: f64,
    /// Time for which a late request is held.
    pub delay: Duration,
}

/// A request whose head has arrived.
#[derive(Clone, Debug)]
pub struct Request {
    /// Its kind.
    pub kind: Kind,
    /// Its path, without the query.
    pub path: String,
    /// Number of the caller.
    pub caller: u16,
    /// Port from which it calls.
    pub caller_port: u16,
    /// Number of the server.
    pub server: u16,
}

/// The request that a trap has taken, and what has become of it so far.
#[derive(Clone, Debug)]
pub struct Sprung {
    /// The request.
    pub request: Request,
    /// The means that acts. It differs from the planned one if that is impossible.
    pub means: Means,
    /// Status of the server's own reply, if one came.
    pub status: Option<u16>,
    /// False if it has done nothing to the request, for example because the server never answered.
    pub has_acted: bool,
}

#[derive(Clone, Debug, Default)]
struct State {
    sprung: Option<Sprung>,
    is_disarmed: bool,
    awaits_kill: bool,
    has_killed: bool,
    is_released: bool,
    is_done: bool,
}

type Wants = Box<dyn FnMut(&Request) -> bool + Send>;

/// Trap that takes the first request which it wants.
pub struct Trap {
    wants: Mutex<Wants>,
    pub(crate) action: Action,
    state: watch::Sender<State>,
}

impl Trap {
    /// Creates a trap. `wants` sees each request until it returns true.
    pub fn new(wants: impl FnMut(&Request) -> bool + Send + 'static, action: Action) -> Trap {
        Trap {
            wants: Mutex::new(Box::new(wants)),
            action,
            state: watch::Sender::default(),
        }
    }

    /// Waits until its request is over, or is held at the moment for a kill. Returns the request in the second case, which
    /// [`Trap::go_on`] ends.
    pub async fn victim(&self) -> Option<Request> {
        let state = self.until(|state| state.awaits_kill || state.is_done).await;
        let sprung = state.sprung.filter(|_| !state.is_done)?;
        Some(sprung.request)
    }

    /// Waits until its request is over.
    pub async fn done(&self) {
        self.until(|state| state.is_done).await;
    }

    /// Notes whether the caller is dead, and lets its request go on.
    pub fn go_on(&self, has_killed: bool) {
        self.state.send_modify(|state| {
            state.has_killed = has_killed;
            state.is_released = true;
        });
    }

    /// Ends all waits: a late request is sent now, and one that it has not touched yet passes.
    pub fn release(&self) {
        self.state.send_modify(|state| state.is_released = true);
    }

    /// Keeps it from springing. Returns its request if it has sprung already.
    pub fn disarm(&self) -> Option<Sprung> {
        self.state.send_modify(|state| state.is_disarmed = true);
        self.sprung()
    }

    pub(crate) fn sprung(&self) -> Option<Sprung> {
        let state = self.state.borrow();
        let mut sprung = state.sprung.clone()?;
        if state.has_killed {
            sprung.has_acted = true;
        } else {
            sprung.means = sprung.means.without_kill();
        }
        Some(sprung)
    }

    /// Returns true if it takes this request.
    pub(crate) fn takes(&self, request: &Request) -> bool {
        self.state.send_if_modified(|state| {
            let waits = state.sprung.is_none() && !state.is_disarmed;
            let takes = waits && lock(&self.wants)(request);
            if takes {
                state.sprung = Some(Sprung {
                    request: request.clone(),
                    means: self.action.means,
                    status: None,
                    has_acted: false,
                });
            }
            takes
        })
    }

    pub(crate) fn note(&self, change: impl FnOnce(&mut Sprung)) {
        self.state
            .send_modify(|state| state.sprung.as_mut().map_or((), change));
    }

    pub(crate) fn is_released(&self) -> bool {
        self.state.borrow().is_released
    }

    pub(crate) async fn released(&self) {
        self.until(|state| state.is_released).await;
    }

    /// Holds the request until the owner has had its chance to kill the caller.
    pub(crate) async fn await_kill(&self) {
        self.state.send_modify(|state| state.awaits_kill = true);
        self.released().await;
    }

    pub(crate) fn finish(&self) {
        self.state.send_modify(|state| state.is_done = true);
    }

    async fn until(&self, is_so: impl FnMut(&State) -> bool) -> State {
        let mut changes = self.state.subscribe();
        let state = changes.wait_for(is_so).await;
        state.expect("the trap has the sender").clone()
    }
}
