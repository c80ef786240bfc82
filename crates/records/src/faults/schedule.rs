//! Changes to the faults of a stored schedule, from which experiments are made.
//!
//! A journal names an experiment only by its number. So these functions must keep refusing what they refuse.

use super::sequence::Sequence;
use super::{FAILPOINT, LINK_SCENARIO, NEW_MEMBERS, PARTITION, PAUSE, PROGRAM, SERVICE, TARGETS};
use crate::plan::ScheduledFault;
use crate::plan::fault_spec::{self, Chosen, FaultSpec, Role, Shape, Value};
use crate::plan::layout::Layout;
use stdx::word::Word as _;

/// The settings that name nodes, each with the separator of its parts.
const WITH_ROLES: [(&str, &str); 3] = [(TARGETS, "+"), ("cut", ","), ("links", ",")];

/// Shapes of a partition that need three nodes of one service.
const SHAPES_OF_THREE: [&str; 5] = [
    "halves",
    "bridge",
    "majorities-ring",
    "minority-third",
    "leader-with-one",
];

/// Returns the names of the faults of a schedule in their order, each once.
pub fn kinds(schedule: &[ScheduledFault]) -> Vec<String> {
    let mut kinds: Vec<String> = Vec::new();
    for entry in schedule {
        if !kinds.contains(&entry.spec.fault) {
            kinds.push(entry.spec.fault.clone());
        }
    }
    kinds
}

/// Returns the fault with a pause in place of its crash. `None` if it does more than to end nodes.
pub fn without_crash(entry: &ScheduledFault) -> Option<ScheduledFault> {
    let fault = entry.spec.facts();
    let mut spec = entry.spec.clone();

    if fault.name == FAILPOINT.name {
        spec = spec.with("then", Chosen::word("resume"));
        spec.settings
            .retain(|name, Chosen(value, _)| name != "phase" || value != "restart");
    } else if fault.ends_nodes && fault.has_targets {
        spec.fault = PAUSE.name.into();
        spec.settings
            .retain(|name, _| [TARGETS, SERVICE, PROGRAM].contains(&name.as_str()));
    } else if fault.ends_nodes {
        return None;
    }

    Some(ScheduledFault {
        spec,
        ..entry.clone()
    })
}

/// Leaves out what names more nodes than this cluster has. Returns `None` if nothing is left of the fault.
pub fn in_smaller_cluster(entry: &ScheduledFault, layout: &Layout) -> Option<ScheduledFault> {
    let mut entry = entry.clone();
    if fits(&entry.spec, layout) {
        return Some(entry);
    }

    for (name, separator) in WITH_ROLES {
        let Some(text) = entry.spec.text(name).map(String::from) else {
            continue;
        };

        let with = |text: &str| entry.spec.clone().with(name, Chosen(text.into(), None));
        let left: Vec<&str> = text
            .split(separator)
            .filter(|part| fits(&with(part), layout))
            .collect();
        if left.is_empty() {
            return None;
        }
        entry.spec = with(&left.join(separator));
    }

    fits(&entry.spec, layout).then_some(entry)
}

/// Returns true if a group of this cluster has all that the fault needs.
fn fits(spec: &FaultSpec, layout: &Layout) -> bool {
    let Some(roles) = roles(spec) else {
        return false;
    };
    let asked = match spec.text(SERVICE) {
        Some(service) => layout.nodes_of(service).unwrap_or_default(),
        None => layout.nodes_where(|service| service.faults),
    };

    layout.groups().iter().any(|group| {
        let size = group
            .nodes
            .iter()
            .filter(|node| asked.contains(node))
            .count() as u16;
        size > 0
            && roles.iter().all(|role| has_role(role, size, layout))
            && suits(spec, size, layout)
    })
}

/// Returns the roles that the settings name. `None` if a setting is malformed, such as a cut that has lost a whole group.
fn roles(spec: &FaultSpec) -> Option<Vec<Role>> {
    let mut roles = Vec::new();

    if let Some(targets) = spec
        .text(TARGETS)
        .filter(|text| Shape::named(text).is_none())
    {
        roles = targets.split('+').map(Role::parse).collect::<Option<_>>()?;
    }
    for text in ["cut", "links"]
        .into_iter()
        .filter_map(|name| spec.text(name))
    {
        if let Value::Cut(groups) | Value::Links(groups) = fault_spec::cut(text).ok()? {
            roles.extend(groups.concat());
        }
    }
    Some(roles)
}

fn has_role(role: &Role, group_size: u16, layout: &Layout) -> bool {
    match role {
        Role::Leader => true,
        Role::Follower(number) => *number < usize::from(group_size),
        Role::Node(node) => (1..=layout.total()).contains(&node.0),
        Role::Service(name, number) => layout
            .nodes_of(name)
            .is_ok_and(|nodes| number.is_none_or(|number| number <= nodes.len())),
    }
}

/// Returns true if the settings make sense in a group of this size. Those that need the system file's actions or promises
/// never do, because a layout does not show them.
fn suits(spec: &FaultSpec, group_size: u16, layout: &Layout) -> bool {
    let is = |setting: &str, value: &str| spec.text(setting) == Some(value);
    let fault = spec.facts();

    // A fault that needs two nodes only needs a link, which may lead to another service.
    let has_link = layout.nodes_where(|service| service.faults).len() > 1;
    let size = if has_link {
        group_size.max(2)
    } else {
        group_size
    };
    if fault.unsupported_reason(size).is_some() {
        return false;
    }

    if let Some(sequence) = Sequence::of_spec(spec) {
        sequence.least_nodes() <= usize::from(group_size)
    } else if fault.name == FAILPOINT.name {
        let needs_peer =
            is("then", PARTITION.name) && !has_link || is("phase", "failover") && group_size < 2;
        !needs_peer && !is("phase", "action") && spec.text("action").is_none_or(str::is_empty)
    } else if fault.name == LINK_SCENARIO.name {
        !is("name", "damaged-copy") && !is("name", NEW_MEMBERS)
    } else if fault.name == PARTITION.name && layout.has_several() {
        group_size >= 3 || !SHAPES_OF_THREE.iter().any(|shape| is("shape", shape))
    } else if fault.name == PARTITION.name {
        !is("shape", "services") && !is("shape", "one-from-service")
    } else {
        spec.fault != "transfer-leader" || layout.size() > 1
    }
}
