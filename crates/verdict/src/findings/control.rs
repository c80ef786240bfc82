//! Controls: a failing plan with one thing changed. They show what a failure needs.

use sandbox_types::disk::DiskModel;
use serde::{Deserialize, Serialize};

use crate::failures::{Circumstances, Needs};
use crate::findings::rate::{CHANCE, Rate};
use crate::findings::reduction::{is_by_roles, resized, with_faults};
use records::faults::schedule;
use records::faults::{KILL, POWER_LOSS, TERM};
use records::plan::{Plan, Stimulus};
use records::series::record::Freedom;

/// Faults that take unsynced writes.
const POWER_LOSSES: [&str; 1] = [POWER_LOSS.name];
/// Faults that end a node's process.
const CRASHES: [&str; 3] = [KILL.name, POWER_LOSS.name, TERM.name];

/// The thing that a control changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Control {
    /// A killed process in place of each power loss.
    KilledProcess,
    /// No faults.
    NoFaults,
    /// An empty database at the start.
    NoOldData,
    /// Three nodes in place of one.
    ThreeNodes,
    /// A pause in place of each crash.
    NoCrash,
    /// Power losses under ext4's model.
    Ext4,
    /// No other run on the machine.
    Alone,
}

impl Control {
    /// All controls, the most telling first.
    pub const ALL: [Control; 7] = [
        Control::KilledProcess,
        Control::NoFaults,
        Control::NoOldData,
        Control::ThreeNodes,
        Control::NoCrash,
        Control::Ext4,
        Control::Alone,
    ];

    /// Returns the control's stimulus. `None` if it does not apply to a plan that failed in these circumstances.
    pub fn stimulus(
        self,
        plan: &Plan,
        failed: &Circumstances,
        freedom: &Freedom,
    ) -> Option<Stimulus> {
        let had = |faults: &[&str]| faults.iter().any(|fault| failed.faults.contains(*fault));
        let can_be_ext4 = freedom.has_disk_model && plan.disk_model() != DiskModel::Ext4;

        let original = &plan.stimulus;
        let mut changed = original.clone();
        match self {
            Control::Alone => return Some(changed),
            Control::NoFaults => changed = with_faults(original, Vec::new()),
            Control::NoOldData => changed.load.preload = None,
            Control::ThreeNodes if plan.layout().size() == 1 => {
                changed = resized(original, 3, freedom)?
            }
            Control::KilledProcess if had(&POWER_LOSSES) => changed.milder.keeps_unsynced = true,
            Control::Ext4 if had(&POWER_LOSSES) && can_be_ext4 => {
                changed.milder.disk_model = Some(DiskModel::Ext4)
            }
            Control::NoCrash if had(&CRASHES) && is_by_roles(original) => {
                let paused = original.schedule.iter().map(schedule::without_crash);
                changed = with_faults(original, paused.collect::<Option<_>>()?);
            }
            _ => return None,
        }

        // A saved state is a crash too.
        changed.crash_states &= !matches!(self, Control::NoFaults | Control::NoCrash);
        (changed != *original).then_some(changed)
    }

    /// Describes the change: `without faults`.
    pub fn condition(self) -> &'static str {
        match self {
            Control::KilledProcess => "with a killed process in place of a power loss",
            Control::NoFaults => "without faults",
            Control::NoOldData => "without old data",
            Control::ThreeNodes => "with three nodes",
            Control::NoCrash => "with a pause in place of a crash",
            Control::Ext4 => "under ext4's disk model",
            Control::Alone => "alone on the machine",
        }
    }

    /// Returns true if it takes faults away, or a part of their harm.
    pub fn is_about_faults(self) -> bool {
        !matches!(
            self,
            Control::NoOldData | Control::ThreeNodes | Control::Alone
        )
    }

    /// Describes the change briefly: `without a fault`.
    fn short_condition(self) -> &'static str {
        match self {
            Control::KilledProcess => "without a power loss",
            Control::NoFaults => "without a fault",
            Control::NoCrash => "without a crash",
            Control::Alone => "on an idle machine",
            Control::NoOldData | Control::ThreeNodes | Control::Ext4 => self.condition(),
        }
    }

    /// Returns what it means if the control passes, and what it means if it fails.
    fn meanings(self) -> [&'static str; 2] {
        match self {
            Control::KilledProcess => ["Needs a power loss", "Does not depend on the disk model"],
            Control::NoFaults => ["Needs a fault", "Needs no fault"],
            Control::NoOldData => ["Needs old data", "Needs no old data"],
            Control::ThreeNodes => ["Needs one node", "Also hits a cluster"],
            Control::NoCrash => ["Needs a crash", "Needs no crash"],
            Control::Ext4 => [
                "Needs a file system weaker than ext4",
                "ext4 does not prevent it",
            ],
            Control::Alone => ["Needs a busy machine", "Needs no busy machine"],
        }
    }
}

/// The result of a control.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Claim {
    /// The control.
    pub control: Control,
    /// Its failures among the runs that had a verdict.
    pub rate: Rate,
    /// Failures of the unchanged plan.
    pub baseline: Rate,
}

impl Claim {
    /// Returns true if the counts show that the failure is much rarer without what the control took away.
    pub fn shows_need(&self) -> bool {
        self.rate.failed == 0 && self.baseline.chance_of(self.rate.tries) < CHANCE
    }

    /// Returns true if the control has passed so often that the failure may be said to need what it took away.
    pub fn is_conclusive(&self) -> bool {
        self.shows_need() && self.rate.tries >= self.baseline.passes_for_need()
    }

    /// Returns true if this result also answers another control, so that its runs would be wasted.
    pub(super) fn settles(&self, other: Control) -> bool {
        let has_failed = self.rate.failed > 0;

        match (self.control, other) {
            // If no unsynced write must be lost, no disk model can prevent the failure.
            (Control::KilledProcess | Control::NoCrash, Control::Ext4) => has_failed,
            // A pause keeps all that a killed process keeps, and more.
            (Control::KilledProcess, Control::NoCrash) => self.shows_need(),
            (Control::NoFaults, _) => has_failed && other.is_about_faults(),
            _ => false,
        }
    }

    /// Adds the need that the control has shown, if a known entry can express it.
    pub fn narrow(&self, needs: &mut Needs) {
        match self.control {
            _ if !self.shows_need() => {}
            Control::ThreeNodes => needs.nodes = Some(1),
            Control::KilledProcess => needs.faults = POWER_LOSSES.map(String::from).into(),
            Control::NoCrash if needs.faults.is_empty() => {
                needs.faults = CRASHES.map(String::from).into();
            }
            _ => {}
        }
    }

    /// Returns the claim with its counts: `Needs a fault: failed in 0 of 29 tries without faults.`
    pub fn sentence(&self) -> String {
        if self.rate.tries == 0 {
            return format!("Every run {} was inconclusive.", self.control.condition());
        }

        if self.shows_need() && !self.is_conclusive() {
            return self.as_absent();
        }

        let [needed, not_needed] = self.control.meanings();
        let meaning = if self.rate.failed > 0 {
            not_needed
        } else if self.shows_need() {
            needed
        } else {
            "Too few verdicts to decide"
        };

        format!(
            "{meaning}: failed in {} {}.",
            self.rate,
            self.control.condition()
        )
    }

    fn as_absent(&self) -> String {
        let Rate { failed, tries } = self.baseline;
        let mut sentence = format!(
            "Failed in {failed} of {tries} tries, but in 0 of {} tries {}.",
            self.rate.tries,
            self.control.short_condition()
        );

        // Idle here means only that Ordeal ran nothing else.
        if self.control == Control::Alone {
            sentence += " Those tries ran alone on the machine.";
        }
        sentence
    }
}
