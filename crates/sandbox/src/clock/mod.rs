//! A private clock for all processes of a node: it can jump or run too fast, and the host's clock stays right.
//!
//! Programs read the time without the kernel, through a small library that the kernel maps into every process:
//! the vDSO. A [`Clock`] intercepts each `exec` and gives the new program a copy of it, whose functions add what
//! the harness wants. This works with static programs too, and needs no privileges.
//!
//! The kernel's timers know only the true time. So the clock also intercepts waits until a point in time, and
//! converts their deadlines.

mod calls;
mod deadline;
mod inject;
mod page;
#[cfg(test)]
mod tests;
mod vdso;
mod waits;

use std::io;
use std::sync::{Arc, Mutex, OnceLock};

use crate::seccomp;
use crate::trace::Turns;
use crate::util::sync::lock;
use deadline::{Clocks, Drift, Step};
use page::{Kind, Page};

/// A clock runs at no less than a twentieth of the true rate.
pub const SLOWEST_PPM: i64 = -950_000;
/// A wall clock moves by no more than a century, so that times fit into 64 bits of nanoseconds.
const FARTHEST_NS: i64 = 100 * 365 * 86_400 * 1_000_000_000;

/// Clock of one node. It outlives the node's processes, which all share its state.
#[derive(Debug)]
pub struct Clock {
    page: Page,
    /// The harness's own copy of the page, which a node cannot damage. The lock allows one change at a time.
    clocks: Mutex<Clocks>,
    /// The first program that the clock did not reach, and the reason.
    missed: OnceLock<String>,
    /// Addresses at which processes lately had the clock's code, the last one first.
    addresses: Mutex<Vec<u64>>,
    pub(crate) turns: Arc<Turns>,
}

impl Clock {
    /// Returns a clock that is right. Pass it to a process in its [`Surroundings`](crate::process::Surroundings).
    ///
    /// # Errors
    /// The kernel gives no memory.
    pub fn new() -> io::Result<Clock> {
        Ok(Clock {
            page: Page::new()?,
            clocks: Mutex::default(),
            missed: OnceLock::new(),
            addresses: Mutex::default(),
            turns: Arc::default(),
        })
    }

    /// Returns the reason why this machine allows no private clocks. `None` if it does.
    pub fn problem() -> Option<String> {
        static PROBLEM: OnceLock<Option<String>> = OnceLock::new();
        let try_out = || {
            let clock = Arc::new(Clock::new().map_err(|error| error.to_string())?);
            seccomp::try_out(vec![clock.clone()])
                .and_then(|()| clock.missed().map_or(Ok(()), |missed| Err(missed.into())))
                .map_err(|reason| format!("private clocks need seccomp and ptrace, but {reason}"))
        };
        PROBLEM.get_or_init(|| try_out().err()).clone()
    }

    /// Sets the difference between the node's wall clock and the true time, in nanoseconds. The clock stands still
    /// at 1970 if it would be earlier.
    pub fn set_offset(&self, nanos: i64) {
        let mut clocks = lock(&self.clocks);
        let from_ns = clocks.drift(Kind::Wall).offset_ns;
        let offset_ns = nanos.clamp(-FARTHEST_NS, FARTHEST_NS);
        if offset_ns == from_ns {
            return;
        }
        let drift = self.page.change(Kind::Wall, |now_ns| {
            let at_ns = now_ns;
            clocks.last_step = Some(Step { at_ns, from_ns });
            Drift {
                offset_ns,
                ..Drift::default()
            }
        });
        clocks.drifts[Kind::Wall as usize] = drift;
    }

    /// Makes the monotonic clocks run faster by `ppm` millionths, or slower if negative. They keep what they have
    /// gained, so they never jump.
    pub fn set_rate(&self, ppm: i64) {
        let mut clocks = lock(&self.clocks);
        let rate = Drift::rate_of(ppm.max(SLOWEST_PPM));
        for kind in Kind::MONOTONIC {
            let drift = &mut clocks.drifts[kind as usize];
            if drift.rate != rate {
                *drift = self.page.change(kind, |now| drift.with_rate(rate, now));
            }
        }
    }

    /// Returns how often the node has read a wall clock that was wrong.
    pub fn skewed_readings(&self) -> u64 {
        self.page.readings(Kind::Wall)
    }

    /// Returns how often the node has read a monotonic clock that ran at a wrong rate.
    pub fn drifting_readings(&self) -> u64 {
        let readings = Kind::MONOTONIC.map(|kind| self.page.readings(kind));
        readings.into_iter().fold(0, u64::wrapping_add)
    }

    /// Returns how much the latest wrong rate had added when the node last read a monotonic clock under it, in
    /// nanoseconds. The node's own readings record it.
    pub fn gain_seen_ns(&self) -> i64 {
        let gains = Kind::MONOTONIC.map(|kind| self.page.gain_seen_ns(kind));
        let largest = gains.into_iter().max_by_key(|gain| gain.unsigned_abs());
        largest.unwrap_or_default()
    }

    /// Returns a clause that names the first program that kept the true time, and the reason.
    pub fn missed(&self) -> Option<&str> {
        self.missed.get().map(String::as_str)
    }
}
