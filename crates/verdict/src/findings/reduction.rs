//! The ways to make a failing plan smaller.
//!
//! Faults go in halves, quarters and so on, as in delta debugging (Zeller and Hildebrandt, "Simplifying and isolating
//! failure-inducing input", 2002).

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::failures::Failure;
use records::faults::schedule;
use records::faults::sequence::{STEPS, Sequence, Smaller};
use records::plan::{MaxDown, ScheduledFault, Stimulus};
use records::result::account::PlayedSequence;
use records::series::record::Freedom;
use stdx::clock::whole_seconds;

/// Time for which clients work before the first fault, and after the last one.
pub(super) const MARGIN: Duration = Duration::from_secs(1);
/// Shortest run. On a fixed database it must still do enough work for a verdict.
const SHORTEST: Duration = Duration::from_secs(2);
/// Number of times that a tripled plan has its fault.
const TRIPLE: u32 = 3;

/// One step towards a smaller plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reduction {
    /// Inject nothing.
    NoFaults,
    /// Begin with an empty database.
    NoOldData,
    /// Keep only this many faults at the end, and begin just before them.
    LastFaults(usize),
    /// Keep only the faults that end nodes.
    OnlyCrashes,
    /// Drop the faults at these positions.
    DropFaults(Range<usize>),
    /// Play a smaller sequence wherever the plan has this one. Both have their endings written out.
    Steps(Sequence, Smaller),
    /// Cut off the time before the first fault and after the last one.
    IdleTime,
    /// Use this many nodes.
    Nodes(u16),
    /// End after half of the time.
    HalfTime,
    /// Give these drawn flags and settings their defaults.
    DropSettings(Vec<String>),
    /// Leave out this driver.
    DropDriver(String),
    /// Run one driver at a time.
    SerialDrivers,
    /// Use one key.
    OneKey,
    /// Use this many clients.
    Clients(usize),
}

impl Reduction {
    /// Returns the reductions of a plan. Those that gain most come first.
    pub fn all(stimulus: &Stimulus, freedom: &Freedom) -> Vec<Reduction> {
        let faults = stimulus.schedule.len();
        let mut all = vec![Reduction::NoOldData, Reduction::OnlyCrashes];

        // A plan ends soon after its failure, so its last faults are the likely cause.
        let few = [1, 3].into_iter().filter(|count| *count < faults);
        all.extend(few.map(Reduction::LastFaults));
        all.push(Reduction::IdleTime);

        let mut part = faults;
        while part > 1 {
            part = part.div_ceil(2);
            let starts = (0..faults).step_by(part);
            all.extend(starts.map(|from| Reduction::DropFaults(from..faults.min(from + part))));
        }

        for sequence in sequences(stimulus).iter().map(Sequence::with_ending) {
            let smaller = sequence.smaller().into_iter();
            all.extend(smaller.map(|smaller| Reduction::Steps(sequence.clone(), smaller)));
        }

        // A cluster of two nodes stops with either of them, so three come first.
        let sizes = [1, 3, 2]
            .into_iter()
            .filter(|size| *size < stimulus.layout().size());
        all.extend(sizes.map(Reduction::Nodes));
        all.push(Reduction::NoFaults);

        // Sequences take their own time, and order their own operations.
        let has_load = !stimulus.plays_sequences();
        all.extend(has_load.then_some(Reduction::HalfTime));

        if !stimulus.redrawn.is_empty() {
            all.push(Reduction::DropSettings(stimulus.redrawn.clone()));
        }
        all.push(Reduction::DropSettings(stimulus.drawn()));
        let settings = stimulus.drawn().into_iter();
        all.extend(settings.map(|setting| Reduction::DropSettings(vec![setting])));
        all.extend(freedom.drivers.iter().cloned().map(Reduction::DropDriver));
        all.push(Reduction::SerialDrivers);

        if stimulus.has_clients() && has_load {
            all.push(Reduction::OneKey);
            all.push(Reduction::Clients(
                2 * usize::from(stimulus.layout().serving()),
            ));
        }
        all
    }

    /// Returns true if the reduction chooses among the faults. It means something else once these have changed.
    pub fn selects_faults(&self) -> bool {
        matches!(
            self,
            Reduction::OnlyCrashes | Reduction::LastFaults(_) | Reduction::DropFaults(_)
        )
    }

    /// Returns true if the reduction changes the steps of a sequence. Those steps are the main result of a finding.
    pub fn changes_steps(&self) -> bool {
        matches!(self, Reduction::Steps(..))
    }

    /// Returns true if both reductions make the same change, perhaps to different sequences.
    pub fn repeats_change_of(&self, earlier: &Reduction) -> bool {
        match (self, earlier) {
            (Reduction::Steps(_, now), Reduction::Steps(_, before)) => now.change == before.change,
            _ => self == earlier && !self.selects_faults(),
        }
    }

    /// Returns a reduction that makes a further change of steps too. `None` if that change no longer applies.
    pub(super) fn and(&self, further: &Reduction) -> Option<Reduction> {
        let (Reduction::Steps(whole, first), Reduction::Steps(_, second)) = (self, further) else {
            return None;
        };

        let mut all = first.sequence.smaller().into_iter();
        let mut both = all.find(|smaller| smaller.change == second.change)?;
        both.change = format!("{}, {}", first.change, second.change);
        Some(Reduction::Steps(whole.clone(), both))
    }

    /// Returns true if the reduction matters less than the controls, and so waits for them.
    pub fn is_detail(&self) -> bool {
        !self.selects_faults()
            && !self.changes_steps()
            && !matches!(
                self,
                Reduction::NoOldData | Reduction::IdleTime | Reduction::Nodes(_)
            )
    }

    /// Returns the smaller plan. `None` if nothing changes, or if the system does not allow it.
    pub fn apply(&self, stimulus: &Stimulus, freedom: &Freedom) -> Option<Stimulus> {
        let mut smaller = stimulus.clone();
        let mut faults = stimulus.schedule.clone();

        match self {
            Reduction::NoFaults => smaller = with_faults(stimulus, Vec::new()),
            Reduction::OnlyCrashes => {
                faults.retain(|fault| fault.spec.facts().ends_nodes);
                smaller = (!faults.is_empty()).then(|| with_faults(stimulus, faults))?;
            }
            Reduction::LastFaults(count) => {
                let last = faults.split_off(faults.len().checked_sub(*count)?);
                smaller = without_idle_time(&with_faults(stimulus, last))?;
            }
            Reduction::DropFaults(positions) => {
                faults.get(positions.clone())?;
                faults.drain(positions.clone());
                smaller = with_faults(stimulus, faults);
            }
            Reduction::Steps(sequence, Smaller { sequence: new, .. }) => {
                smaller = with_steps(stimulus, |old| {
                    (old.with_ending() == *sequence).then(|| new.clone())
                });
            }
            Reduction::IdleTime => {
                let is_worth_it = |short: &Stimulus| short.time + SHORTEST <= stimulus.time;
                smaller = without_idle_time(stimulus).filter(is_worth_it)?;
            }
            Reduction::Nodes(size) => smaller = resized(stimulus, *size, freedom)?,
            Reduction::HalfTime => {
                let keeps_faults = |half: &Stimulus| half.schedule.len() == faults.len();
                smaller = Some(until(stimulus, stimulus.time / 2)).filter(keeps_faults)?;
            }
            Reduction::DropSettings(drawn) => smaller.drop_drawn(drawn),
            Reduction::DropDriver(name) => {
                let skipped = &mut smaller.commands.as_mut()?.skipped;
                let running = freedom
                    .drivers
                    .iter()
                    .filter(|driver| !skipped.contains(driver));
                if running.count() > 1 && !skipped.contains(name) {
                    skipped.push(name.clone());
                }
            }
            Reduction::SerialDrivers => smaller.commands.as_mut()?.at_once = 1,
            Reduction::NoOldData => smaller.load.preload = None,
            Reduction::OneKey => smaller.keys = 1,
            Reduction::Clients(count) => smaller.concurrency = stimulus.concurrency.min(*count),
        }

        (smaller != *stimulus).then_some(smaller)
    }
}

/// Returns the plan with exactly these faults.
pub fn with_faults(stimulus: &Stimulus, faults: Vec<ScheduledFault>) -> Stimulus {
    let mut changed = Stimulus {
        nemesis: schedule::kinds(&faults),
        specs: Vec::new(),
        schedule: faults,
        schedule_name: None,
        most_down: MaxDown::All,
        ..stimulus.clone()
    };

    // Each sequence begins when the one before has ended, and the run ends with the last one.
    if changed.plays_sequences() {
        changed.time = stimulus.time.min(SHORTEST * changed.schedule.len() as u32);
        for fault in &mut changed.schedule {
            fault.at = Duration::ZERO;
        }
    }
    changed
}

/// Returns the sequences of a plan in their order. A sequence that follows itself counts once.
pub fn sequences(stimulus: &Stimulus) -> Vec<Sequence> {
    let faults = stimulus.schedule.iter();
    let mut sequences = Vec::from_iter(faults.filter_map(|fault| Sequence::of_spec(&fault.spec)));
    sequences.dedup();
    sequences
}

/// Returns the plan with each sequence replaced by the result of `change`, if that has a result.
pub(super) fn with_steps(
    stimulus: &Stimulus,
    change: impl Fn(&Sequence) -> Option<Sequence>,
) -> Stimulus {
    let mut changed = stimulus.clone();
    for fault in &mut changed.schedule {
        if let Some(new) = Sequence::of_spec(&fault.spec).and_then(|old| change(&old)) {
            fault.spec = fault.spec.clone().with(STEPS, new.into_setting());
        }
    }
    changed
}

/// Returns the last sequence that began before a failure.
pub fn played_at(failure: &Failure) -> Option<&PlayedSequence> {
    failure.account.as_ref()?.sequence.as_ref()
}

/// Returns the plan with an earlier end, and without the faults that would begin later.
pub fn until(stimulus: &Stimulus, end: Duration) -> Stimulus {
    let time = whole_seconds(end).max(SHORTEST).min(stimulus.time);
    let faults = stimulus.schedule.iter().filter(|fault| fault.at <= time);

    Stimulus {
        time,
        ..with_faults(stimulus, faults.cloned().collect())
    }
}

/// Returns true if the plan's faults name roles, so that a schedule file or another cluster can have them.
pub fn is_by_roles(stimulus: &Stimulus) -> bool {
    stimulus.schedule.iter().all(|fault| fault.drawn.is_none())
}

/// Returns the plan for another cluster size. `None` if the system or the faults do not allow that size.
pub fn resized(stimulus: &Stimulus, size: u16, freedom: &Freedom) -> Option<Stimulus> {
    if !freedom.sizes.as_ref()?.contains(&size) || !is_by_roles(stimulus) {
        return None;
    }

    let layout = stimulus.layout().resized(size);
    let faults: Vec<ScheduledFault> = stimulus
        .schedule
        .iter()
        .filter(|fault| {
            fault
                .spec
                .facts()
                .unsupported_reason(layout.total())
                .is_none()
        })
        .filter_map(|fault| schedule::in_smaller_cluster(fault, &layout))
        .collect();
    if faults.is_empty() && !stimulus.schedule.is_empty() {
        return None;
    }

    let mut resized = with_faults(stimulus, faults);
    resized.resize(size);
    Some(resized)
}

/// Returns a plan that gives a single fault three chances. `None` if the plan has another number of faults.
pub fn tripled(stimulus: &Stimulus) -> Option<Stimulus> {
    let [fault] = &stimulus.schedule[..] else {
        return None;
    };

    let period = whole_seconds(stimulus.time.saturating_sub(fault.at)) + MARGIN;
    let faults = (0..TRIPLE).map(|round| ScheduledFault {
        at: fault.at + period * round,
        ..fault.clone()
    });

    Some(Stimulus {
        time: stimulus.time + period * (TRIPLE - 1),
        ..with_faults(stimulus, faults.collect())
    })
}

/// Returns `None` for a plan without faults.
pub(super) fn without_idle_time(stimulus: &Stimulus) -> Option<Stimulus> {
    let first_start = stimulus.schedule.iter().map(|fault| fault.at).min()?;
    let last_end = stimulus
        .schedule
        .iter()
        .map(|fault| fault.at + fault.lasts)
        .max()?;
    let idle = first_start.saturating_sub(MARGIN);

    let mut early = stimulus.clone();
    for fault in &mut early.schedule {
        fault.at -= idle;
    }
    Some(until(
        &early,
        stimulus.time.min(last_end + MARGIN).saturating_sub(idle),
    ))
}
