//! Common parts of all faults of links: the choice of links, their rules, and the measured effect.

use sandbox::links::LinkBackend;

use super::prelude::*;
use super::targets::sorted;
use cluster::LinkControl;
use console::counts::counted;

/// A directed link, as sender and receiver.
pub(super) type Link = (NodeId, NodeId);

word_enum! {
    /// Which links of a node a fault hits.
    pub(super) enum Direction {
        Both = "both",
        Out = "out",
        In = "in",
    }
}

/// The setting `direction`: outgoing links of the targets, incoming links, or both.
pub(super) const DIRECTION: Setting =
    Setting::new("direction", Kind::Words(Direction::WORDS), "both")
        .about("the links from the targets, to them, or both");

/// The setting `links`, which names the links themselves instead of target nodes.
pub(super) const LINKS: Setting = Setting::new("links", Kind::Links, "")
    .about("the same, spelled out; the others than the leader are f1, f2 …")
    .otherwise("those of the targets");

/// The links of a fault. Runs store them as pairs of names.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "Vec<[Named; 2]>", into = "Vec<[Named; 2]>")]
pub(super) struct Links(pub(super) Vec<Link>);

impl From<Vec<[Named; 2]>> for Links {
    fn from(pairs: Vec<[Named; 2]>) -> Links {
        Links(pairs.iter().map(|[from, to]| (from.0, to.0)).collect())
    }
}

impl From<Links> for Vec<[Named; 2]> {
    fn from(Links(links): Links) -> Self {
        let pair = |(from, to)| [Named(from), Named(to)];
        links.into_iter().map(pair).collect()
    }
}

impl Links {
    /// Returns the links between `targets` and any other nodes.
    pub(super) fn touching(targets: &[NodeId], nodes: &[NodeId], direction: Direction) -> Links {
        let pairs = nodes
            .iter()
            .flat_map(|from| nodes.iter().map(move |to| (*from, *to)));
        let wanted = |(from, to): &Link| {
            let (out, inward) = (targets.contains(from), targets.contains(to));
            from != to
                && match direction {
                    Direction::Out => out,
                    Direction::In => inward,
                    Direction::Both => out || inward,
                }
        };
        Links(pairs.filter(wanted).collect())
    }

    /// Returns those that begin or end at a node.
    pub(super) fn of(&self, node: NodeId) -> Links {
        let touches = |link: &Link| link.0 == node || link.1 == node;
        Links(self.0.iter().copied().filter(touches).collect())
    }

    /// Sets the rule that the fault applies to the links. [`Rule::Pass`] withdraws it.
    pub(super) fn want(&self, links: LinkControl<'_>, fault: &Active, rule: &Rule) {
        for link in &self.0 {
            links.want(fault.id, *link, rule.clone());
        }
    }

    /// Returns the current counters of the links, for a later [`Links::restore`].
    pub(super) fn crossed(&self, links: LinkControl<'_>) -> Counters {
        links.crossed(&self.0)
    }

    /// Sets a rule on the links. Returns their counters before that.
    pub(super) fn apply(&self, links: LinkControl<'_>, fault: &Active, rule: &Rule) -> Counters {
        let before = self.crossed(links);
        self.want(links, fault, rule);
        before
    }

    /// Withdraws the fault's rule. Returns what the links counted since `before`.
    pub(super) fn restore(
        &self,
        links: LinkControl<'_>,
        fault: &Active,
        before: Counters,
    ) -> Counters {
        self.want(links, fault, &Rule::Pass);
        self.crossed(links) - before
    }
}

/// The parameters of a fault that only sets a [`Rule`] on links.
pub(super) trait Disturbance: Parameters {
    /// Draws how severe the fault is. Also returns a phrase that can follow "the links of n1", such as "held all
    /// messages".
    fn draw(settings: &Settings, rng: &mut StdRng) -> (Self, String);
    /// Returns the rule for the links.
    fn rule(&self) -> Rule;
    /// Describes the measured effect. `None` if there was none.
    fn effect(&self, counters: &Counters) -> Option<String>;
}

/// Returns what the records of all such faults share.
pub(super) const fn on_links<D: Disturbance>() -> Fault {
    Fault {
        trace: Trace::Visible,
        ..Fault::of::<OnLinks<D>>()
    }
}

#[derive(Serialize, Deserialize)]
struct OnLinks<D> {
    links: Links,
    #[serde(flatten)]
    disturbance: D,
}

impl<D: Disturbance> Injector for OnLinks<D> {
    type Before = Counters;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets, links, which) = match settings.links(view) {
            Some((_, links)) => {
                let each = links.iter().map(|(from, to)| format!("{from} to {to}"));
                let which = each.collect::<Vec<_>>().join(", ");
                ("links", senders(&links), Links(links), which)
            }
            None => {
                let (shape, targets) = whose(view, settings, rng);
                let which = match direction(settings) {
                    Direction::Out => format!("from {}", list(&targets)),
                    Direction::In => format!("to {}", list(&targets)),
                    Direction::Both => format!("of {}", list(&targets)),
                };
                let links = Links::touching(&targets, &view.hosts(), direction(settings));
                (shape, targets, links, which)
            }
        };
        let (disturbance, words) = D::draw(settings, rng);
        Planned {
            shape,
            description: format!("the links {which} {words}"),
            targets,
            parameters: OnLinks { links, disturbance },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Counters, String> {
        Ok(self
            .links
            .apply(cluster.links(), fault, &self.disturbance.rule()))
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        let did = self.links.restore(cluster.links(), fault, before);
        let (effect, links) = (self.disturbance.effect(&did), self.links.0.len());
        Ok(effect
            .map(|effect| effect_on(cluster, format!("{effect} on {}", counted(links, "link")))))
    }
}

/// Returns the value of the setting [`DIRECTION`].
pub(super) fn direction(settings: &Settings) -> Direction {
    settings.word(DIRECTION.name).unwrap_or(Direction::Both)
}

/// Returns the nodes at which these links begin, sorted.
pub(super) fn senders(links: &[Link]) -> Vec<NodeId> {
    sorted(&Vec::from_iter(links.iter().map(|(from, _)| *from)))
}

/// Adapts the description of an effect to the type of link. Packet links count packets, while
/// proxies count messages.
pub(super) fn effect_on(cluster: &Cluster, effect: String) -> String {
    match cluster.addresses().way() {
        LinkBackend::Packets => effect.replace("messages", "packets"),
        LinkBackend::Proxies | LinkBackend::None => effect,
    }
}

/// Chooses the nodes whose links the fault disturbs. Returns the target shape and the nodes.
pub(super) fn whose(
    view: &View,
    settings: &Settings,
    rng: &mut StdRng,
) -> (&'static str, Vec<NodeId>) {
    let weights = [
        (Shape::Leader, 45),
        (Shape::One, 20),
        (Shape::Minority, 10),
        (Shape::All, 25),
    ];
    victims(view, settings, &weights, rng)
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::node::CLIENTS;
    use serde_json::json;

    #[test]
    fn links_are_those_that_touch_a_target_in_the_direction_that_is_meant() {
        let nodes = [1, 2, 3].map(NodeId);
        let touching = |direction| Links::touching(&[NodeId(1)], &nodes, direction).0.len();
        assert_eq!(
            [Direction::Out, Direction::In, Direction::Both].map(touching),
            [2, 2, 4]
        );
    }

    #[test]
    fn links_are_kept_in_parameters() {
        let links = Links(vec![(NodeId(1), NodeId(2)), (NodeId(2), CLIENTS)]);
        let stored = json!([["n1", "n2"], ["n2", "clients"]]);
        assert_eq!(json!(links), stored);
        assert_eq!(Links::deserialize(stored).unwrap(), links);
    }
}
