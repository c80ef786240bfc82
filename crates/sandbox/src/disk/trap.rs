//! Traps, which stop a disk at one exact step of its program.

use std::fmt;
use std::sync::Mutex;

use tokio::sync::Notify;

use super::steps::Step;
use crate::util::sync::lock;
use crate::util::word::word_enum;

word_enum! {
    /// What happens at the step.
    pub enum Means {
        /// The disk stops, and the call never happens.
        Before = "before",
        /// The call returns, and then the disk stops.
        After = "after",
        /// The call fails with EIO, and the disk goes on.
        Error = "error",
    }
}

/// The place at which a trap has sprung.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sprung {
    /// Number under which the disk was armed.
    pub disk: u16,
    /// The step that the trap waited for.
    pub wanted: Step,
    /// The step at which it acted. It is a later one if the trap skips some.
    pub at: Step,
    /// Number of steps from the one to the other.
    pub skip: u32,
    /// What it did there.
    pub means: Means,
}

/// Most steps of a kind that counts as rare.
const RARE: u32 = 5;

impl Sprung {
    /// Returns the step and the number of steps after it that name this place best. A rare step begins a sequence that
    /// repeats. After a frequent one, other threads decide what comes next, so only the step itself can be met again.
    pub fn place(&self) -> (&Step, u32) {
        match self.wanted.times <= RARE && self.at.times > RARE {
            true => (&self.wanted, self.skip),
            false => (&self.at, 0),
        }
    }
}

/// Trap on one or several disks. It springs once, on the disk that first has a wanted step.
pub struct Trap {
    wants: Box<dyn Fn(&Step) -> bool + Send + Sync>,
    skip: u32,
    means: Means,
    state: Mutex<State>,
    sprung: Notify,
}

#[derive(Debug)]
enum State {
    Waits,
    /// This disk had the wanted step. So many more steps may pass.
    Counts(u16, Step, u32),
    Sprung(Sprung),
    Disarmed,
}

/// What a trap does to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Passage {
    Free,
    Fails,
    /// The disk has stopped. The call waits for the end of its process.
    Held,
}

impl fmt::Debug for Trap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Trap({:?})", self.state)
    }
}

impl Trap {
    /// Creates a trap that acts `skip` steps after the first wanted one.
    pub fn new(
        wants: impl Fn(&Step) -> bool + Send + Sync + 'static,
        skip: u32,
        means: Means,
    ) -> Trap {
        Trap {
            wants: Box::new(wants),
            skip,
            means,
            state: Mutex::new(State::Waits),
            sprung: Notify::new(),
        }
    }

    /// Waits until it springs.
    pub async fn springs(&self) -> Sprung {
        loop {
            if let State::Sprung(sprung) = &*lock(&self.state) {
                return sprung.clone();
            }
            self.sprung.notified().await;
        }
    }

    /// Returns true if it has sprung.
    pub fn has_sprung(&self) -> bool {
        matches!(*lock(&self.state), State::Sprung(_))
    }

    /// Returns true if it has stopped the disk with this number.
    pub(super) fn has_stopped(&self, disk: u16) -> bool {
        matches!(&*lock(&self.state), State::Sprung(sprung) if sprung.disk == disk && sprung.means != Means::Error)
    }

    /// Keeps it from springing. Returns the place if it has sprung already.
    pub fn disarm(&self) -> Option<Sprung> {
        match &mut *lock(&self.state) {
            State::Sprung(sprung) => Some(sprung.clone()),
            state => {
                *state = State::Disarmed;
                None
            }
        }
    }

    /// Decides about a step of the disk with this number.
    pub(super) fn pass(&self, disk: u16, step: &Step) -> Passage {
        let mut state = lock(&self.state);
        if matches!(*state, State::Waits) && (self.wants)(step) {
            *state = State::Counts(disk, step.clone(), self.skip);
        }
        match &mut *state {
            State::Counts(own, wanted, 0) if *own == disk => {
                let (wanted, at) = (wanted.clone(), step.clone());
                *state = State::Sprung(Sprung {
                    disk,
                    wanted,
                    at,
                    skip: self.skip,
                    means: self.means,
                });
                self.sprung.notify_one();
                match self.means {
                    Means::Before => Passage::Held,
                    Means::After => Passage::Free,
                    Means::Error => Passage::Fails,
                }
            }
            State::Counts(own, _, left) if *own == disk => {
                *left -= 1;
                Passage::Free
            }
            State::Sprung(sprung) if sprung.disk == disk && self.means != Means::Error => {
                Passage::Held
            }
            _ => Passage::Free,
        }
    }
}

#[test]
fn a_trap_springs_once_and_stops_only_its_disk() {
    use super::steps::{DiskCall, Learned};
    let passages = |skip, means| {
        let trap = Trap::new(|step| step.kind.call == DiskCall::Rename, skip, means);
        let mut learned = Learned::default();
        let calls = [
            (1, DiskCall::Write),
            (1, DiskCall::Rename),
            (2, DiskCall::Rename),
            (1, DiskCall::Sync),
            (1, DiskCall::Rename),
        ];
        let letters = calls.map(|(disk, call)| {
            match trap.pass(disk, &learned.step(call, "a".into(), None)) {
                Passage::Free => '.',
                Passage::Fails => 'E',
                Passage::Held => 'H',
            }
        });
        (
            String::from_iter(letters),
            trap.disarm().map(|sprung| sprung.at.kind.call),
        )
    };
    assert_eq!(
        passages(0, Means::Before),
        (".H.HH".into(), Some(DiskCall::Rename))
    );
    assert_eq!(
        passages(0, Means::After),
        ("...HH".into(), Some(DiskCall::Rename))
    );
    assert_eq!(
        passages(1, Means::Error),
        ("...E.".into(), Some(DiskCall::Sync))
    );
    assert_eq!(passages(3, Means::Before), (".....".into(), None));
}

#[test]
fn only_a_rare_step_names_a_frequent_one_after_it() {
    use super::steps::{DiskCall, Learned};
    let place = |wanted, at| {
        let step = |call, times| Step {
            times,
            ..Learned::default().step(call, "a".into(), None)
        };
        let sprung = Sprung {
            disk: 1,
            wanted: step(DiskCall::Rename, wanted),
            at: step(DiskCall::Write, at),
            skip: 3,
            means: Means::After,
        };
        (sprung.place().0.kind.call, sprung.place().1)
    };
    assert_eq!(place(1, 500), (DiskCall::Rename, 3));
    assert_eq!(place(50, 500), (DiskCall::Write, 0));
    assert_eq!(place(1, 1), (DiskCall::Write, 0));
}
