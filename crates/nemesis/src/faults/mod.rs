//! All types of fault.
//!
//! To add one, add its facts to `records::faults`, a file in this folder, a `mod` line, and a row in [`FAULTS`].

mod counters;
mod injector;
mod link_faults;
mod message_faults;
mod on_program;
mod process_faults;
mod record;
pub(super) mod services;
mod settings;
mod spec;
mod values;

use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use cluster::deployment::actions::{Actions, OF_MEMBERS};
use cluster::health::behaviour::Behaviour;
use console::closest::no_such;
use records::faults::sequence::Sequence;
use records::node::NodeId;
use records::plan::layout::Layout;
use records::plan::promises::Promises;
use records::plan::{MaxDown, TimeLimits};

mod action;
mod bad_node;
mod bandwidth;
mod bit_rot;
mod client_partition;
mod clock_rate;
mod clock_skew;
mod clock_strobe;
mod crash_point;
mod damage;
mod disk_faults;
mod disk_full;
mod evict;
mod excluded;
mod failpoint;
mod fd_exhaustion;
mod flaky;
mod half_open;
mod handover;
pub mod healthy_core;
mod hold;
mod idle_logs;
mod kill;
mod latency;
mod link_scenario;
mod membership;
mod memory;
mod messages;
mod partition;
mod pause;
mod request_point;
mod reset;
mod rolling_restart;
mod rot;
mod scenario;
mod sequence;
mod sides;
mod slow_cpu;
mod spoiled;
mod stage;
mod step_log;
mod swizzle;
mod sync_error;
mod targets;
mod tolerated;
mod traps;

pub(super) use action::takes_turns;
pub use clock_skew::CLOCK_SKEW;
pub use crash_point::CRASH_POINT;
pub(crate) use disk_faults::DISK_ERROR;
pub use disk_full::DISK_FULL;
pub use failpoint::{FAILPOINT, foreign_address};
pub use handover::HANDOVER;
pub use healthy_core::HEALTHY_CORE;
pub use injector::Active;
pub use kill::{KILL, POWER_LOSS, TERM};
pub(crate) use link_scenario::{CATCH_UP, OF_DISKS};
pub use link_scenario::{LINK_SCENARIO, scenario_fits};
pub use membership::{MEMBERSHIP, Move};
pub use on_program::PROGRAM;
pub use partition::PARTITION;
pub use pause::PAUSE;
pub use record::{Fault, Trace};
pub use records::faults::NEW_MEMBERS;
pub use records::plan::FaultSpec;
pub use request_point::REQUEST_POINT;
pub use rot::left_alone;
pub use scenario::SCENARIO;
pub use sequence::{Crashes, SEQUENCE};
pub(crate) use sequence::{form_cards, grid_cards};
pub use services::SERVICE;
pub use settings::Settings;
pub use spec::{Kind, Parse, Setting, TARGETS, moment};
pub use targets::unknown_target;

/// What the file of almost every fault needs.
mod prelude {
    pub(super) use std::time::Duration;

    pub(super) use rand::rngs::StdRng;
    pub(super) use rand::seq::{IndexedRandom as _, SliceRandom as _};
    pub(super) use rand::{RngExt as _, SeedableRng as _};
    pub(super) use serde::{Deserialize, Serialize};

    pub(super) use super::counters::{Readings, grown, readings};
    pub(super) use super::injector::{Active, Healed, Injector, Parameters, Planned};
    pub(super) use super::link_faults::{Direction, Links};
    pub(super) use super::on_program::{OnProgram, PROGRAM};
    #[cfg(test)]
    pub(super) use super::parsed;
    pub(super) use super::process_faults::{self, How, Tallies};
    pub(super) use super::targets::victims;
    pub(super) use super::values::{Millis, Named};
    pub(super) use super::{Fault, Trace};
    pub(super) use super::{Kind, Setting, Settings, TARGETS, View, list, was, weighted};
    pub(super) use cluster::Cluster;
    pub(super) use records::built_in::frames::amount;
    pub(super) use records::faults as facts;
    pub(super) use records::faults::Capability;
    pub(super) use records::node::NodeId;
    pub(super) use records::plan::CrashModel;
    pub(super) use records::plan::fault_spec::{Role, Shape, Value};
    pub(super) use sandbox::links::{Counters, Rule};
    pub(super) use stdx::word::{Word as _, word_enum};
}

/// Facts about the cluster that a fault may use when it chooses its targets.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// The services.
    pub layout: Layout,
    /// Nodes of the group at which the fault aims. Roles and majorities count among these.
    pub nodes: Vec<NodeId>,
    /// All other nodes, unless they are exempt from faults.
    pub outside: Vec<NodeId>,
    /// Nodes of all groups at which the fault could aim.
    pub everyone: Vec<NodeId>,
    /// The current leader, as far as the harness knows.
    pub leader: Option<NodeId>,
    /// All nodes that claimed to be the leader in their last report, including `leader`.
    pub primaries: Vec<NodeId>,
    /// The other nodes that replied lately, the one with the longest log first. It is likely to lead
    /// next, and the last one is the furthest behind. Empty if their logs cannot be compared.
    pub followers: Vec<NodeId>,
    /// Whether the nodes report no roles, as in a database without a leader.
    pub lacks_roles: bool,
    /// Whether faults should target leaders more often.
    pub leader_aware: bool,
    /// Whether faults on one node should prefer the first and the last of the followers.
    pub follower_aware: bool,
    /// Whether SIGKILL stands for a power loss. Otherwise it stands for a crash of the process.
    pub kill_is_power_loss: bool,
    /// Whether the flags of the run rule such a power loss out.
    pub keeps_power: bool,
    /// What an operator can do.
    pub actions: Actions,
    /// Whether the database cannot make a voter a learner.
    pub lacks_learners: bool,
    /// Time limits of the run.
    pub limits: TimeLimits,
    /// Whether the database may refuse to serve while a node is missing.
    pub needs_all_nodes: bool,
    /// Whether the only load is the user's commands, whose writes the harness cannot see.
    pub hides_writes: bool,
    /// Whether the harness has mounted disks below the nodes.
    pub has_disks: bool,
    /// Whether the nodes load the library that can fill and stall their disks.
    pub preloads: bool,
    /// True if the harness can choose the leader.
    pub can_hand_over: bool,
    /// Limits of the database's guarantees.
    pub promises: Promises,
    /// Whether the harness itself can move the leadership and change the members, without a table of actions.
    pub is_administered: bool,
    /// The user's limit on nodes that are down.
    pub most_down: MaxDown,
    /// The measurements of this run, and the things that it and earlier episodes have tried.
    pub behaviour: Arc<Behaviour>,
    /// Flags and settings that the swarm has drawn.
    pub drawn_values: Vec<String>,
}

/// All faults, sorted by name.
pub static FAULTS: &[Fault] = &[
    bandwidth::BANDWIDTH,
    spoiled::BIT_FLIP,
    bit_rot::BIT_ROT,
    client_partition::CLIENT_PARTITION,
    clock_rate::CLOCK_RATE,
    clock_skew::CLOCK_SKEW,
    clock_strobe::CLOCK_STROBE,
    message_faults::CORRUPT,
    crash_point::CRASH_POINT,
    disk_faults::DISK_ERROR,
    disk_full::DISK_FULL,
    disk_faults::DISK_SLOW,
    disk_faults::DISK_STALL,
    message_faults::DUPLICATE,
    evict::EVICT,
    FAILPOINT,
    fd_exhaustion::FD_EXHAUSTION,
    flaky::FLAKY,
    disk_faults::FSYNC_LIES,
    half_open::HALF_OPEN,
    HANDOVER,
    HEALTHY_CORE,
    hold::HOLD,
    kill::KILL,
    latency::LATENCY,
    link_scenario::LINK_SCENARIO,
    message_faults::LOSS,
    membership::MEMBERSHIP,
    memory::MEMORY,
    messages::MESSAGES,
    partition::PARTITION,
    pause::PAUSE,
    kill::POWER_LOSS,
    message_faults::REORDER,
    REQUEST_POINT,
    reset::RESET,
    rolling_restart::ROLLING_RESTART,
    scenario::SCENARIO,
    SEQUENCE,
    slow_cpu::SLOW_CPU,
    swizzle::SWIZZLE,
    sync_error::SYNC_ERROR,
    kill::TERM,
    spoiled::WIPE,
];

/// Returns the fault with this name, unless an action hides it.
pub fn find(name: &str) -> Option<&'static Fault> {
    FAULTS
        .iter()
        .find(|fault| fault.name == name && !fault.is_hidden())
}

/// Returns the record of a fault. Each name that is not in the table is that of an operator action.
pub fn record(name: &str) -> &'static Fault {
    find(name).unwrap_or(&action::ACTION)
}

/// Checks that a name is that of a fault, or of one of these operator actions.
///
/// # Errors
/// It is not. The text names the closest one.
pub fn check_name(name: &str, actions: &[&str]) -> Result<(), String> {
    let known: Vec<&str> = FAULTS
        .iter()
        .map(|fault| fault.name)
        .chain(actions.iter().copied())
        .collect();
    if known.contains(&name) {
        return Ok(());
    }

    Err(if OF_MEMBERS.contains(&name) {
        format!("{name} is one step of the faults membership and evict: name one of these")
    } else if name.contains(' ') && name.parse::<Sequence>().is_ok() {
        format!(
            "'{name}' is a step of a sequence: separate steps with semicolons, as in 'sequence:cut A; write at A'"
        )
    } else {
        no_such("fault", name, &known)
    })
}

/// Returns all faults under which a database can keep its promises.
pub fn survivable() -> impl Iterator<Item = &'static Fault> {
    FAULTS
        .iter()
        .filter(|fault| fault.is_survivable && !fault.is_hidden())
}

/// Joins the names of nodes: `n1, n2 and n3`.
fn list(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    match names.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        Some((last, _)) => last.clone(),
        None => "nobody".into(),
    }
}

/// Returns `was` for one node, and `were` for several.
fn was(nodes: &[NodeId]) -> &'static str {
    if nodes.len() == 1 { "was" } else { "were" }
}

/// Does work on the files of a node. Another fault may stall their disk, and its heal must not wait behind this
/// work.
fn on_disk<T>(work: impl FnOnce() -> T) -> T {
    tokio::task::block_in_place(work)
}

/// Draws a value by its weight.
fn weighted<T: Copy>(all: &[(T, u32)], rng: &mut StdRng) -> T {
    let drawn = all.choose_weighted(rng, |(_, weight)| *weight);
    drawn.expect("some weight is positive").0
}

/// Parses a valid fault with its settings.
#[cfg(test)]
pub(super) fn parsed(text: &str) -> Settings {
    FaultSpec::parse(text).unwrap().check().unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng as _;
    use records::faults::schedule::in_smaller_cluster;
    use records::plan::ScheduledFault;
    use records::plan::fault_spec::Chosen;

    fn view(nodes: u16) -> View {
        View {
            nodes: (1..=nodes).map(NodeId).collect(),
            leader: Some(NodeId(1)),
            primaries: vec![NodeId(1)],
            kill_is_power_loss: true,
            ..View::default()
        }
    }

    #[test]
    fn every_fault_plans_the_same_from_the_same_seed() {
        for fault in FAULTS {
            let spec = parsed(fault.name);
            for nodes in (1..=9).filter(|nodes| fault.unsupported_reason(*nodes).is_none()) {
                let draw = |seed| spec.plan(&view(nodes), &mut StdRng::seed_from_u64(seed)).0;
                assert_eq!(draw(5), draw(5), "{} at {nodes}", fault.name);
                assert!(!draw(5).targets.is_empty(), "{} at {nodes}", fault.name);
            }
        }
    }

    #[test]
    fn every_fault_hits_whom_it_is_told_to() {
        for fault in FAULTS.iter().filter(|fault| fault.has_setting("targets")) {
            let spec = parsed(&format!("{}:targets=n2+n3", fault.name));
            let (planned, _) = spec.plan(&view(5), &mut StdRng::seed_from_u64(1));
            assert_eq!(planned.targets, [NodeId(2), NodeId(3)], "{}", fault.name);
        }
    }

    #[test]
    fn stored_parameters_are_read_again_and_a_wrong_key_is_refused() {
        for fault in FAULTS {
            let (plan, _) = parsed(fault.name).plan(&view(5), &mut StdRng::seed_from_u64(1));
            let (check, stored) = (fault.injector.check, plan.parameters);
            assert_eq!(check(&stored), Ok(()), "{}", fault.name);
            for key in stored.as_object().unwrap().keys() {
                let mut mistyped = stored.as_object().unwrap().clone();
                let value = mistyped.remove(key).unwrap();
                mistyped.insert(format!("{key}_"), value);
                let problem = check(&mistyped.into()).unwrap_err();
                assert!(problem.contains(key), "{}: {problem}", fault.name);
            }
        }
    }

    #[test]
    fn the_facts_of_each_fault_agree_with_its_settings() {
        let names = FAULTS.iter().map(|fault| fault.name);
        assert!(names.eq(records::faults::ALL.iter().map(|facts| facts.name)));

        for fault in FAULTS.iter().chain([&action::ACTION]) {
            assert_eq!(
                fault.has_targets,
                fault.has_setting(TARGETS.name),
                "{}",
                fault.name
            );
            assert_eq!(
                fault.has_shapes,
                fault.has_setting("shape"),
                "{}",
                fault.name
            );
            assert_eq!(
                fault.is_scenario,
                !fault.scenarios.is_empty(),
                "{}",
                fault.name
            );
            assert_eq!(fault.name == FAILPOINT.name, fault.has_setting("then"));
        }
        assert!(LINK_SCENARIO.scenarios.contains(&NEW_MEMBERS));
    }

    #[test]
    fn a_smaller_cluster_keeps_exactly_the_faults_that_can_aim_at_it() {
        for fault in FAULTS {
            let mut specs = vec![FaultSpec::plain(fault.name)];
            for setting in fault.settings {
                let words = match setting.kind {
                    Kind::Words(words) => words,
                    Kind::Targets => &["leader", "f1", "f2", "n3"],
                    Kind::Cut | Kind::Links => &["leader>f1", "f2>f1"],
                    _ => &[],
                };
                let with = |word: &&str| {
                    specs[0]
                        .clone()
                        .with(setting.name, Chosen((*word).into(), None))
                };
                specs.extend(words.iter().map(with).collect::<Vec<_>>());
            }

            // A bare layout has no HTTP port and no actions, whatever its size.
            specs.retain(|spec| spec.row().needs != records::faults::Capability::Requests);
            specs.retain(|spec| spec.text("form") != Some("members"));
            specs.retain(|spec| spec.text("means") != Some("transfer-leader"));

            for (spec, nodes) in specs
                .iter()
                .flat_map(|spec| [1, 2, 3].map(|nodes| (spec, nodes)))
            {
                let layout = Layout::single(nodes);
                let entry = ScheduledFault {
                    at: Default::default(),
                    lasts: Default::default(),
                    spec: spec.clone(),
                    drawn: None,
                };
                let is_kept = in_smaller_cluster(&entry, &layout).is_some();
                assert_eq!(
                    is_kept,
                    spec.can_aim(&layout.into()),
                    "{spec} on {nodes} nodes"
                );
            }
        }
    }

    #[test]
    fn the_table_is_sorted() {
        assert!(FAULTS.windows(2).all(|pair| pair[0].name < pair[1].name));
    }
}
