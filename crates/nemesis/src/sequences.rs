//! Plays one sequence after another. Each sequence waits by itself until the cluster serves, so there are no pauses.

use std::sync::Arc;
use std::time::Instant;

use rand::rngs::StdRng;
use tokio::sync::watch;

use crate::moments::Came;
use crate::{Nemesis, faults, sleep};
use console::exit::{self, Error};
use records::faults::sequence::Sequence;
use records::plan::Plan;
use stdx::sync::lock;

/// Checks that nothing in a plan would disturb its sequences.
///
/// # Errors
/// The plan has other faults: exit code 64. Its workload or its system file does not suit sequences: exit code 69, so that
/// a campaign skips this combination.
pub fn check(plan: &Plan) -> Result<(), Error> {
    let refuse = |code, reason: &str| {
        let name = faults::SEQUENCE.name;
        Err(Error::new(code, format!("the fault {name} {reason}")))
    };

    let mut names = plan.stimulus.nemesis.iter();
    if let Some(other) = names.find(|name| !faults::record(name).directs_clients) {
        let reason = format!("needs a cluster without other faults: test {other} in another run");
        return refuse(exit::USAGE, &reason);
    }

    let reason = if let Err(reason) = plan.ordered_operations() {
        &format!(
            "must read and write keys or publish messages, but {reason}: choose another --workload or another fault"
        )
    } else if plan.target.upgrade_to.is_some() {
        "needs a cluster that no upgrade restarts: drop --upgrade-to"
    } else if plan.stimulus.commands.is_some() {
        "needs a cluster without other load, but the system file has commands: choose another fault"
    } else {
        return Ok(());
    };
    refuse(exit::UNAVAILABLE, reason)
}

impl Nemesis {
    /// Plays the sequences of the schedule, or else generates sequences until `until`. The last sequence may end later.
    pub(super) async fn play_sequences(
        self: Arc<Self>,
        plan: Plan,
        mut rng: StdRng,
        until: Instant,
        mut stop: watch::Receiver<bool>,
    ) {
        let began = Instant::now();

        for entry in &plan.stimulus.schedule {
            let wait = (began + entry.at).saturating_duration_since(Instant::now());
            sleep(wait, until, &mut stop).await;

            let Some(settings) = self.settings(&entry.spec).filter(|_| self.may_play(&stop)) else {
                continue;
            };
            let drawn = (entry.drawn.clone(), Came::default());
            self.inject(
                &settings,
                drawn,
                entry.lasts,
                &mut rng,
                until + entry.lasts,
                &mut stop,
            )
            .await;
        }

        let specs = plan.stimulus.specs();
        let drawn = specs.iter().filter(|_| plan.stimulus.schedule.is_empty());
        let all = Vec::from_iter(drawn.filter_map(|spec| Some((spec, self.settings(spec)?))));

        for (spec, settings) in all.iter().cycle() {
            let lasts = settings.fault.least_time;
            if Instant::now() >= until || !self.may_play(&stop) {
                return;
            }

            let drawn = (None, Came::default());
            let had_effect = self
                .inject(settings, drawn, lasts, &mut rng, until + lasts, &mut stop)
                .await;
            if !self.remember_last_sequence() {
                return;
            }
            self.note_turn(spec, had_effect);
        }
    }

    fn may_play(&self, stop: &watch::Receiver<bool>) -> bool {
        !*stop.borrow() && self.cluster.serving().unrecovered().is_none()
    }

    /// Notes that the last sequence is no longer untried. Returns false if the fault could not be injected.
    fn remember_last_sequence(&self) -> bool {
        let Some(sequence) = lock(&self.done).last().and_then(Sequence::of_injection) else {
            return false;
        };

        let mut digests = sequence.digests_of_pairs(&self.drawn_values);
        digests.insert(sequence.digest());

        let behaviour = self.cluster.behaviour();
        digests.retain(|digest| !behaviour.has_played(*digest));
        behaviour.note(|seen| seen.kinds.sequences.extend(digests));
        true
    }
}
