//! Where and when each fault had a measured effect.

use std::collections::{BTreeMap, BTreeSet};

use sandbox_types::disk::Lost;

use crate::accounts::mention::Mention;
use crate::accounts::suspect::interval::Interval;
use crate::accounts::{Run, losses};
use crate::metrics::fault_windows::Window;
use records::faults::{self, Capability, DamagedFile, Facts, Family};
use records::run::observation::{self, Harm, Observation};
use stdx::word::Word as _;

/// A fault with a measured effect.
pub(super) struct Effect<'a> {
    pub(super) window: Window<'a>,
    /// The nodes on which it acted, each with the end of its effect there. Empty if it acted on the whole cluster.
    nodes: BTreeMap<&'a str, u64>,
    records: Records<'a>,
}

/// The recorded effects of one fault.
#[derive(Default)]
struct Records<'a> {
    harms: Vec<(&'a str, Harm)>,
    /// The sender and the receiver of each link that it cut.
    cuts: BTreeSet<[&'a str; 2]>,
    losses: Vec<Loss<'a>>,
    /// The files that it corrupted, each with its node.
    corrupted: Vec<(&'a str, DamagedFile<'a>)>,
}

/// The node on which a fault has damaged a file, and the time.
pub(super) struct Damage<'a> {
    pub(super) node: &'a str,
    pub(super) at_ns: u64,
    /// How the line of the log names the file.
    pub(super) mention: Mention,
}

/// A power loss that took something.
struct Loss<'a> {
    at_ns: u64,
    node: &'a str,
    lost: &'a Lost,
}

/// Returns those of the faults that had a measured effect.
pub(super) fn measured<'a>(run: &'a Run, windows: &[Window<'a>]) -> Vec<Effect<'a>> {
    let observed = observations_by_fault(run);
    let process_changes: Vec<(u64, &str, bool)> =
        observation::starts_and_ends(&run.observations).collect();

    let mut effects = Vec::new();
    for window in windows {
        let injection = window.injection;
        let facts = faults::of(&injection.fault);
        let own = observed.get(&injection.id).map_or(&[][..], Vec::as_slice);
        let mut records = Records::of(window, own);
        records.corrupted = corrupted_files(run, window, &records.harms);

        // The heal measures the effect. A scenario that misses its goal has none, but its steps have acted.
        let counts_harms = facts.is_scenario || injection.healed_ns.is_none();
        let has_harmed = counts_harms && !records.harms.is_empty();

        // An upgrade or a repair that fails has no effect either, but it may have restarted its node.
        let has_restarted = injection.is_by_operator()
            && process_changes.iter().any(|(at_ns, node, _)| {
                window.meets(*at_ns, *at_ns) && injection.targets.iter().any(|own| own == node)
            });
        if !injection.has_acted() && !has_harmed && !has_restarted {
            continue;
        }

        // A node that restarts at once is free of its kill long before the heal.
        let ends_at_restart = facts.style.0 == Family::Down && !injection.has_provoked;
        let end_ns = |node: &str| {
            let last_change = process_changes
                .iter()
                .rfind(|(at_ns, changed, _)| *changed == node && window.meets(*at_ns, *at_ns));
            match last_change {
                Some((started_ns, _, true)) if ends_at_restart => *started_ns,
                _ => window.to_ns,
            }
        };

        let nodes = reached_nodes(window, facts, &records);
        effects.push(Effect {
            window: *window,
            nodes: nodes.into_iter().map(|node| (node, end_ns(node))).collect(),
            records,
        });
    }
    effects
}

fn observations_by_fault(run: &Run) -> BTreeMap<u64, Vec<&Observation>> {
    let mut all: BTreeMap<u64, Vec<&Observation>> = BTreeMap::new();

    for observation in &run.observations {
        if let Observation::Harm { fault, .. }
        | Observation::Block { fault, .. }
        | Observation::PowerLoss { fault, .. } = observation
        {
            all.entry(*fault).or_default().push(observation);
        }
    }
    all
}

impl<'a> Records<'a> {
    /// Collects the observations of a fault. A step gets those of its sequence that have its kind and its time.
    fn of(window: &Window<'_>, observations: &[&'a Observation]) -> Records<'a> {
        let injection = window.injection;
        let is_own = |harm: Harm, time_ns: u64| {
            injection.part_of.is_none()
                || injection.fault == harm.word() && window.meets(time_ns, time_ns)
        };

        let mut records = Records::default();
        for observation in observations {
            match observation {
                Observation::Harm {
                    time_ns,
                    harm,
                    node: Some(node),
                    ..
                } if is_own(*harm, *time_ns) => {
                    records.harms.push((node, *harm));
                }
                Observation::Block {
                    time_ns,
                    node,
                    receiver: Some(receiver),
                    is_blocked: true,
                    ..
                } if is_own(Harm::Partition, *time_ns) => {
                    records.cuts.insert([node, receiver]);
                }
                Observation::PowerLoss {
                    time_ns,
                    node,
                    lost,
                    ..
                } if !lost.is_empty() && is_own(Harm::Kill, *time_ns) => {
                    records.losses.push(Loss {
                        at_ns: *time_ns,
                        node,
                        lost,
                    });
                }
                _ => {}
            }
        }
        records
    }
}

/// Returns the files that a fault has corrupted. Such a fault first kills the node.
fn corrupted_files<'a>(
    run: &Run,
    window: &Window<'a>,
    harms: &[(&'a str, Harm)],
) -> Vec<(&'a str, DamagedFile<'a>)> {
    let injections = std::slice::from_ref(window.injection);

    let mut corrupted = Vec::new();
    for (node, _) in harms.iter().filter(|(_, harm)| *harm == Harm::Kill) {
        let files = faults::damaged_files(node, injections, &run.observations);
        corrupted.extend(files.into_iter().map(|file| (*node, file)));
    }
    corrupted
}

/// Returns the nodes on which a fault acted. None stand for the whole cluster.
fn reached_nodes<'a>(window: &Window<'a>, facts: &Facts, records: &Records<'a>) -> Vec<&'a str> {
    // Such a fault is aimed at the server, but its callers feel it.
    if facts.needs == Capability::Requests {
        return Vec::new();
    }

    // The targets of a scenario are only candidates. But a cut harms both ends of each link, so that the isolation
    // of one node would reach them all.
    let targets = &window.injection.targets;
    let is_target = |node: &str| targets.iter().any(|target| target == node);
    let harmed: Vec<&str> = records
        .harms
        .iter()
        .filter(|(node, harm)| *harm != Harm::Partition || is_target(node))
        .map(|(node, _)| *node)
        .collect();

    if harmed.is_empty() || window.injection.part_of.is_some() {
        targets.iter().map(String::as_str).collect()
    } else {
        harmed
    }
}

impl Effect<'_> {
    /// Returns true if it acted anywhere during the interval.
    pub(super) fn meets(&self, interval: &Interval) -> bool {
        let end_ns = self.nodes.values().copied().max();

        self.window.from_ns <= interval.to_ns
            && interval.from_ns <= end_ns.unwrap_or(self.window.to_ns)
    }

    /// Returns true if it acted on a node of the interval during it, or cut a link between two of them.
    pub(super) fn reaches(&self, interval: &Interval) -> bool {
        let is_on_node = self.nodes.is_empty()
            || self
                .nodes
                .iter()
                .any(|(node, end_ns)| interval.has_node(node) && interval.from_ns <= *end_ns);
        let mut cuts = self.records.cuts.iter();
        let separates = cuts.any(|ends| ends.iter().all(|node| interval.has_node(node)));

        self.meets(interval) && (is_on_node || separates)
    }

    /// Returns true if it acted on this node at any time.
    pub(super) fn is_on(&self, node: &str) -> bool {
        self.nodes.is_empty() || self.nodes.contains_key(node)
    }

    /// Returns true if it took unsynced changes from any node during the interval.
    pub(super) fn took_data(&self, interval: &Interval) -> bool {
        let mut losses = self.records.losses.iter();
        losses.any(|loss| interval.contains(loss.at_ns))
    }

    /// Returns true if it is the fault behind a request that was hit at this time.
    pub(super) fn has_hit_request(&self, at_ns: u64) -> bool {
        faults::of(&self.window.injection.fault).needs == Capability::Requests
            && self.window.meets(at_ns, at_ns)
    }

    /// Returns true if a line of a log has the error that it causes, or names a file that it changed on a node of the interval.
    pub(super) fn explains(&self, line: &str, interval: &Interval) -> bool {
        let lowercase = line.to_lowercase();
        let names = self.window.injection.names();
        let mut errors = names.flat_map(|name| faults::of(name).errors);

        errors.any(|error| lowercase.contains(error))
            || self
                .damage_named_in(line)
                .iter()
                .filter(|damage| damage.mention == Mention::File)
                .any(|damage| interval.has_node(damage.node) && interval.contains(damage.at_ns))
    }

    /// Returns where and when it has damaged a file that a line of a log names.
    pub(super) fn damage_named_in(&self, line: &str) -> Vec<Damage<'_>> {
        let mut found = Vec::new();

        for loss in &self.records.losses {
            let changes = loss.lost.files.iter();
            let mentions = changes.filter_map(|change| losses::mention(change, line));
            if let Some(mention) = mentions.max() {
                found.push(Damage {
                    node: loss.node,
                    at_ns: loss.at_ns,
                    mention,
                });
            }
        }

        for (node, file) in &self.records.corrupted {
            if file.is_named_in(line) {
                // A kind with a wildcard equals no word, and is no ordinary word either.
                let name = file.kind.rsplit('/').next().unwrap_or_default();
                found.push(Damage {
                    node,
                    at_ns: file.time_ns.start,
                    mention: Mention::of(name, line).unwrap_or(Mention::File),
                });
            }
        }
        found
    }
}
