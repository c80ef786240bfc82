//! The settings of a fault as typed values, from which the fault draws its parameters.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::faults::link_faults::Link;
use crate::faults::values::{Files, Millis};
use crate::faults::{Fault, PROGRAM, SERVICE, TARGETS, View, partition};
use console::pattern::Pattern;
use records::faults::sequence::{STEPS, Sequence};
use records::node::NodeId;
use records::plan::fault_spec::{Role, Value};
use records::plan::{FaultPlan, FaultSpec};
use stdx::word::Word;

/// A fault with valid settings, and with the defaults of those that the user left out. [`FaultSpec::check`] makes it.
///
/// To ask for a setting that the record does not have is a bug, and panics.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Record of the fault.
    pub fault: &'static Fault,
    /// What the user wrote.
    pub spec: FaultSpec,
    pub(super) values: BTreeMap<&'static str, Value>,
}

impl Settings {
    /// Returns the name of the fault.
    pub fn name(&self) -> &str {
        &self.spec.fault
    }

    /// Draws the fault. Also returns how many nodes it has down at the same time.
    pub fn plan(&self, view: &View, rng: &mut StdRng) -> (FaultPlan, usize) {
        (self.fault.injector.plan)(view, self, rng)
    }

    /// Returns the same fault on these nodes.
    pub fn on(&self, nodes: &[NodeId]) -> Settings {
        let mut aimed = self.clone();
        let targets = Value::Roles(nodes.iter().copied().map(Role::Node).collect());
        aimed.values.insert(TARGETS.name, targets);
        aimed
    }

    /// Returns the fault with this node as its target, if it can have a target and the user has chosen nothing.
    pub fn aimed_at(&self, node: NodeId, view: &View) -> Option<Settings> {
        let narrows = |name: &String| [PROGRAM.name, SERVICE.name].contains(&name.as_str());
        if !view.nodes.contains(&node) || !self.spec.settings.keys().all(narrows) {
            return None;
        }
        if self.fault.has_setting(TARGETS.name) {
            return Some(self.on(&[node]));
        }
        let others = view.hosts().into_iter().filter(|other| *other != node);
        let others: Vec<Role> = others.map(Role::Node).collect();
        (self.fault.has_setting("cut") && !others.is_empty()).then(|| {
            let mut aimed = self.clone();
            let cut = vec![vec![Role::Node(node)], others];
            aimed.values.insert("cut", Value::Cut(cut));
            aimed
        })
    }

    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        assert!(self.fault.has_setting(name), "{} has no {name}", self.spec);
        self.values.get(name)
    }

    /// Draws a time. `None` if the setting is open or a word.
    pub(super) fn time(&self, name: &str, rng: &mut StdRng) -> Option<Duration> {
        match self.get(name)? {
            Value::Time(range) => Some(draw_time(range, rng)),
            _ => None,
        }
    }

    /// Draws a time from a setting that has a default.
    pub(super) fn millis(&self, name: &str, rng: &mut StdRng) -> Millis {
        Millis::of(self.time(name, rng).expect("it has a default"))
    }

    /// Draws a probability from 0 to 1, from a percentage that has a default.
    pub(super) fn share(&self, name: &str, rng: &mut StdRng) -> f64 {
        match self.get(name) {
            Some(Value::Percent(range)) => rng.random_range(range.clone()) / 100.0,
            _ => panic!("{name} of {} is no percentage", self.spec),
        }
    }

    /// Draws a number of bytes from a setting that has a default.
    pub(super) fn bytes(&self, name: &str, rng: &mut StdRng) -> u64 {
        match self.get(name) {
            Some(Value::Bytes(range)) => rng.random_range(range.clone()),
            _ => panic!("{name} of {} is no number of bytes", self.spec),
        }
    }

    /// Returns a number. `None` if the setting is open.
    pub(super) fn number(&self, name: &str) -> Option<u32> {
        match self.get(name)? {
            Value::Number(number) => Some(*number),
            _ => None,
        }
    }

    /// Returns the steps of a sequence. `None` if the fault generates them.
    pub(super) fn steps(&self) -> Option<&Sequence> {
        match self.get(STEPS)? {
            Value::Steps(sequence) => Some(sequence),
            _ => None,
        }
    }

    /// Returns the text of a setting. It is empty if the setting is open.
    pub(super) fn text(&self, name: &str) -> &str {
        match self.get(name) {
            Some(Value::Text(text)) => text,
            _ => "",
        }
    }

    /// Returns the chosen word. `None` if the setting is open.
    pub(super) fn word<W: Word>(&self, name: &str) -> Option<W> {
        W::named(self.text(name))
    }

    /// Returns a regular expression. `None` if the setting is open.
    pub(super) fn pattern(&self, name: &str) -> Option<Pattern> {
        match self.get(name)? {
            Value::Pattern(pattern) => Some(pattern.clone()),
            _ => None,
        }
    }

    /// Returns the files that the fault hits.
    pub(super) fn files(&self) -> Files {
        match self.get("files") {
            Some(Value::Files(files)) => files.clone(),
            _ => Files::default(),
        }
    }

    /// Returns the links that the user has spelled out, if any, also as a text with nodes in place of roles.
    pub(super) fn links(&self, view: &View) -> Option<(String, Vec<Link>)> {
        let names = |roles: &Vec<Role>| {
            Vec::from_iter(view.cast(roles).iter().map(NodeId::to_string)).join(",")
        };
        self.values.values().find_map(|value| match value {
            Value::Cut(groups) => {
                let rest = |at: usize| view.cast(&groups[at + 1..].concat());
                let cut = |at: usize| partition::between(&view.cast(&groups[at]), &rest(at));
                let links = (0..groups.len()).flat_map(cut);
                Some((
                    Vec::from_iter(groups.iter().map(names)).join("|"),
                    links.collect(),
                ))
            }
            Value::Links(pairs) => {
                let both = |pair: &Vec<Role>| {
                    partition::between(&view.cast(&pair[..1]), &view.cast(&pair[1..]))
                };
                let links: Vec<Link> = pairs.iter().flat_map(both).step_by(2).collect();
                let each = links.iter().map(|(from, to)| format!("{from}>{to}"));
                Some((Vec::from_iter(each).join(","), links))
            }
            _ => None,
        })
    }

    /// Returns all roles that the settings name.
    pub(super) fn roles(&self) -> Vec<Role> {
        let roles = |value: &Value| match value {
            Value::Roles(roles) => roles.clone(),
            Value::Cut(groups) | Value::Links(groups) => groups.concat(),
            _ => Vec::new(),
        };
        self.values.values().flat_map(roles).collect()
    }
}

pub(super) fn draw_time(range: &RangeInclusive<Duration>, rng: &mut StdRng) -> Duration {
    let (least, most) = (range.start().as_secs_f64(), range.end().as_secs_f64());
    Duration::from_secs_f64(rng.random_range(least..=most))
}
