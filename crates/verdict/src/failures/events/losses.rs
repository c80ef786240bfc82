//! Decides which anomalies a lost write explains.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::failures::anomalies::Loss;
use crate::failures::evidence::Evidence;
use crate::failures::{CheckFailure, Class, Records, Symptom};
use records::run::observation;

/// The moments at which a run has lost writes, or may have.
struct Losses {
    /// Keys of the lost writes, by the event that acknowledged them.
    writes: BTreeMap<u64, Option<String>>,
    restarts_ns: Vec<u64>,
    /// Power losses that took something from a node that serves clients, each with its time.
    power_losses: Vec<(u64, String)>,
    /// Smallest majority of those nodes.
    majority: usize,
}

/// What can tie a wrong reply to a lost write.
struct Anomaly {
    loss: Loss,
    /// Events that completed its essential operations.
    events: Vec<u64>,
    /// Key or object that they work on.
    object: Option<String>,
    /// The period in which a loss of data would explain it.
    time_ns: Option<RangeInclusive<u64>>,
}

impl Anomaly {
    /// Returns `None` unless a failure consists of wrong replies.
    fn of(failure: &CheckFailure) -> Option<Anomaly> {
        match failure.own_evidence()? {
            Evidence::History(contradiction) => {
                let essential = contradiction.proof.facts.essential();
                Some(Anomaly {
                    loss: contradiction.loss(),
                    events: essential
                        .filter_map(|operation| operation.complete)
                        .collect(),
                    object: contradiction.proof.key.as_deref().map(String::from),
                    time_ns: contradiction.span_ns.clone(),
                })
            }
            Evidence::OldKey(old) => Some(Anomaly {
                loss: Loss::shown_by(Some(old.anomaly)),
                events: Vec::new(),
                object: Some(old.key.clone()),
                time_ns: old.span_ns(failure.time),
            }),
            _ => None,
        }
    }
}

/// Gives the symptom of a lost write to each anomaly that one explains.
pub(super) fn join(failures: &mut [CheckFailure], run: Records<'_>) {
    let mut losses = Losses {
        writes: BTreeMap::new(),
        restarts_ns: restarts_of_all_ns(run),
        power_losses: power_losses(run),
        majority: usize::from(run.plan.layout().serving()) / 2 + 1,
    };
    let mut most_direct = Loss::Impossible;
    let mut only_across_losses = true;
    for failure in failures.iter() {
        let Some(anomaly) = Anomaly::of(failure) else {
            continue;
        };
        losses.add_writes(failure, &anomaly);
        most_direct = most_direct.min(anomaly.loss);
        only_across_losses &= losses.may_have_come_within(&anomaly);
    }

    // Many workloads overwrite a lost write before a check can name it. But if the database contradicts only what it
    // had said before all its nodes were down, or before a majority lost data, then it has forgotten that.
    let has_forgotten = most_direct == Loss::Possible && only_across_losses;
    if !most_direct.is_certain() && !has_forgotten {
        return;
    }

    for failure in failures {
        let Some(anomaly) = Anomaly::of(failure) else {
            continue;
        };
        let Anomaly {
            loss,
            events,
            object,
            ..
        } = &anomaly;

        let has_lost_write = events.iter().any(|event| losses.writes.contains_key(event));
        let spans_restart = losses.may_have_come_within(&anomaly);
        let is_explained = match loss {
            Loss::Missing | Loss::Undone => true,
            Loss::Possible => {
                has_lost_write
                    || spans_restart
                    || losses.bear_on(&anomaly, object.as_deref(), events)
                    || losses.left_hole_in(object.as_deref(), events)
            }
            Loss::Unlikely => has_lost_write || spans_restart,
            Loss::Impossible => has_lost_write,
        };

        if is_explained {
            failure.follows = *loss > most_direct;

            failure.symptom = Symptom::only(Class::LostWrite);
        }
    }
}

impl Losses {
    /// Adds the writes that a failure shows to be lost for certain.
    fn add_writes(&mut self, failure: &CheckFailure, anomaly: &Anomaly) {
        // The later operations only reveal a loss, and may reveal other bugs too.
        if anomaly.loss.is_certain()
            && let Some(write) = anomaly.events.iter().min()
        {
            self.writes.insert(*write, anomaly.object.clone());
        }

        for write in failure
            .contradiction()
            .iter()
            .flat_map(|found| &found.lost_writes)
        {
            self.writes.insert(write.event, Some(write.key.clone()));
        }
    }

    /// Returns true if the cluster can have forgotten a write between the operations of an anomaly.
    fn may_have_come_within(&self, anomaly: &Anomaly) -> bool {
        let is_within = |at_ns| {
            anomaly
                .time_ns
                .as_ref()
                .is_some_and(|time| time.contains(at_ns))
        };
        let losses = self
            .power_losses
            .iter()
            .filter(|(at_ns, _)| is_within(at_ns));
        let nodes = BTreeSet::from_iter(losses.map(|(_, node)| node));

        nodes.len() >= self.majority || self.has_restart_within(anomaly)
    }

    fn has_restart_within(&self, anomaly: &Anomaly) -> bool {
        anomaly.time_ns.as_ref().is_some_and(|time| {
            self.restarts_ns
                .iter()
                .any(|restart| time.contains(restart))
        })
    }

    /// Returns true if its object lost a write in the part of the history that an anomaly rests on.
    fn bear_on(&self, anomaly: &Anomaly, object: Option<&str>, events: &[u64]) -> bool {
        let (Some(first), Some(last), Some(time_ns)) =
            (events.iter().min(), events.iter().max(), &anomaly.time_ns)
        else {
            return false;
        };

        // Transactions and watches span keys, and name none.
        let is_own = |(_, key): (&u64, &Option<String>)| {
            let key = key.as_deref().filter(|key| !key.is_empty());
            key.zip(object).is_none_or(|(key, object)| key == object)
        };
        if first < last {
            return self.writes.range(first..last).any(is_own);
        }

        // A single operation, such as the read of a sum, contradicts all that came before it.
        self.writes.range(..last).any(is_own)
            || self
                .restarts_ns
                .iter()
                .any(|restart| restart < time_ns.end())
    }

    /// Returns true if an object has lost a part before these events. The queue `k3` consists of keys such as `k3-7`.
    fn left_hole_in(&self, object: Option<&str>, events: &[u64]) -> bool {
        let (Some(object), Some(last)) = (object, events.iter().max()) else {
            return false;
        };

        let mut keys = self
            .writes
            .range(..last)
            .filter_map(|(_, key)| key.as_deref());
        keys.any(|key| {
            key.strip_prefix(object)
                .is_some_and(|part| part.starts_with('-'))
        })
    }
}

fn serving_nodes(run: Records<'_>) -> BTreeSet<String> {
    let layout = run.plan.layout();
    let serving = layout.all().take(layout.serving().into());

    serving.map(|(node, _)| node.to_string()).collect()
}

fn power_losses(run: Records<'_>) -> Vec<(u64, String)> {
    let serving = serving_nodes(run);

    observation::power_losses(run.observations)
        .filter(|(_, node, lost)| !lost.is_empty() && serving.contains(*node))
        .map(|(time_ns, node, _)| (time_ns, node.to_owned()))
        .collect()
}

/// Returns the times at which a node started after all nodes that serve clients had been down.
fn restarts_of_all_ns(run: Records<'_>) -> Vec<u64> {
    let serving = serving_nodes(run);

    let mut down = BTreeSet::new();
    let mut restarts_ns = Vec::new();
    for (time_ns, node, is_up) in observation::starts_and_ends(run.observations) {
        if !serving.contains(node) {
            continue;
        }

        if !is_up {
            down.insert(node);
        } else if down.remove(node) && down.len() + 1 == serving.len() {
            restarts_ns.push(time_ns);
        }
    }
    restarts_ns
}
