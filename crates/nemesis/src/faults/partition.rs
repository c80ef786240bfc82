//! The fault `partition` cuts directed links between nodes. The heal restores them.

use super::link_faults::{Link, effect_on, senders};
use super::prelude::*;
use super::targets::{important, sorted};

use console::counts::counted;

/// Probability that a partition resets connections, as a firewall may. Otherwise it drops all
/// messages without notice.
const RESETS: f64 = 0.125;

/// The fault `partition`.
pub const PARTITION: Fault = Fault {
    facts: &facts::PARTITION,
    settings: &[
        Setting::new("shape", Kind::Words(Split::WORDS), "").about("who is cut off from whom"),
        Setting::new("cut", Kind::Cut, "")
            .about("the same, spelled out")
            .otherwise("that of the shape"),
        Setting::new("means", Kind::Words(Means::WORDS), "")
            .about("drop silently, or reset connections"),
    ],
    trace: Trace::Clean,
    admits,
    ..Fault::of::<Partition>()
};

word_enum! {
    /// Shapes of partitions: those of Jepsen and some more.
    pub(super) enum Split {
        IsolateLeader = "isolate-leader",
        IsolateOne = "isolate-one",
        Halves = "halves",
        OneWay = "one-way",
        Bridge = "bridge",
        MajoritiesRing = "majorities-ring",
        MinorityThird = "minority-third",
        Primaries = "primaries",
        LeaderWithOne = "leader-with-one",
        Services = "services",
        OneFromService = "one-from-service",
    }
}

word_enum! {
    /// Whether the ends of a cut link notice it.
    enum Means {
        BlackHole = "black-hole",
        Reset = "reset",
    }
}

impl Split {
    fn needs_services(self) -> bool {
        matches!(self, Self::Services | Self::OneFromService)
    }

    pub(super) fn needs_leader(self) -> bool {
        [Self::IsolateLeader, Self::Primaries, Self::LeaderWithOne].contains(&self)
    }
}

/// Each shape with its weight in the random choice, and the lowest number of nodes for which it makes sense.
const SHAPES: [(Split, u32, usize); 11] = [
    (Split::IsolateLeader, 32, 2),
    (Split::IsolateOne, 10, 2),
    (Split::Halves, 18, 3),
    (Split::OneWay, 14, 2),
    (Split::Bridge, 8, 3),
    (Split::MajoritiesRing, 8, 4),
    (Split::MinorityThird, 4, 4),
    (Split::Primaries, 2, 2),
    (Split::LeaderWithOne, 4, 4),
    (Split::Services, 20, 2),
    (Split::OneFromService, 25, 2),
];

fn admits(settings: &Settings, view: &View) -> Result<(), String> {
    let chosen = settings.word("shape");
    match SHAPES.iter().find(|(shape, ..)| Some(*shape) == chosen) {
        Some((shape, ..)) if shape.needs_services() && view.outside.is_empty() => Err(format!(
            "{shape} needs two services with faults: choose another shape"
        )),
        Some((shape, _, 3..)) if view.nodes.len() < 3 && view.layout.has_several() => Err(format!(
            "{shape} needs a service of three nodes: choose another shape"
        )),
        _ => Ok(()),
    }
}

#[derive(Serialize, Deserialize)]
struct Partition {
    links: Links,
    resets: bool,
}

impl Injector for Partition {
    type Before = Counters;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        // A single node still has its links to other services.
        let size = view.nodes.len().max(2);
        let weight = |shape: Split, weight: u32| match shape {
            Split::IsolateLeader | Split::LeaderWithOne | Split::OneWay if view.leader_aware => {
                3 * weight
            }
            _ if shape.needs_services() && view.outside.is_empty() => 0,
            _ => weight,
        };
        let possible = SHAPES.iter().filter(|(_, _, least)| size >= *least);
        let possible: Vec<_> = possible.collect();
        let drawn = possible
            .choose_weighted(rng, |(shape, by, _)| weight(*shape, *by))
            .map_or(Split::IsolateOne, |(shape, ..)| *shape);
        let mut nodes = view.nodes.clone();
        nodes.shuffle(rng);
        if let Some(node) = important(view, rng) {
            // Most shapes cut off the first nodes.
            nodes.retain(|other| *other != node);
            nodes.insert(0, node);
        }
        let leader = view.leader.unwrap_or(nodes[0]);

        // A report must not speak of a leader that the database does not have.
        let drawn = match drawn {
            Split::IsolateLeader | Split::Primaries if view.knows_no_leader() => Split::IsolateOne,
            Split::LeaderWithOne if view.knows_no_leader() => Split::Halves,
            _ => drawn,
        };
        let shape = settings.word("shape").unwrap_or(drawn);
        // Other services stay with the larger side, or reach both. Only then can a router ask a deposed leader.
        let may_vary = nodes.len() > 1
            && !view.outside.is_empty()
            && settings.word::<Split>("shape").is_none();
        let hosts = match may_vary && rng.random_bool(0.5) {
            true => nodes.clone(),
            false => [&nodes[..], &view.outside].concat(),
        };
        let mut planned = match (settings.links(view), shape) {
            (Some((text, links)), _) => cutting(
                "cut",
                senders(&links),
                format!("links were cut: {text}"),
                &links,
            ),
            (_, Split::IsolateLeader) => isolate(shape, &[leader], &hosts),
            (_, Split::Halves) => split(shape, nodes.len() / 2, &hosts),
            (_, Split::MinorityThird) => split(shape, (nodes.len() / 3).max(1), &hosts),
            (_, Split::OneWay) => {
                one_way(view.leader.filter(|_| rng.random_bool(0.6)), &hosts, rng)
            }
            (_, Split::Bridge) => bridge(&nodes),
            (_, Split::MajoritiesRing) => majorities_ring(&nodes),
            (_, Split::Primaries) if !view.primaries.is_empty() => {
                isolate(shape, &view.primaries, &hosts)
            }
            (_, Split::LeaderWithOne) => leader_with_one(leader, &hosts),
            (_, Split::Services) => from_service(shape, &nodes, view, rng),
            (_, Split::OneFromService) => {
                let one = weighted(&[(leader, 3), (nodes[0], 2)], rng);
                from_service(shape, &[one], view, rng)
            }
            _ => isolate(Split::IsolateOne, &nodes[..1], &hosts),
        };
        planned.targets.sort_unstable();
        planned.parameters.resets = match settings.word::<Means>("means") {
            Some(means) => means == Means::Reset,
            None => rng.random_bool(RESETS),
        };
        if planned.parameters.resets {
            planned.description += ", by resets";
        }
        planned
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Counters, String> {
        let rule = if self.resets { Rule::Reset } else { Rule::Drop };
        Ok(self.links.apply(cluster.links(), fault, &rule))
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        let did = self.links.restore(cluster.links(), fault, before);
        let links = self.links.0.len();
        let on = format!("on {}", counted(links, "link"));
        Ok(if self.resets {
            (did.resets > 0).then(|| format!("{} reset {on}", counted(did.resets, "connection")))
        } else {
            let text = || format!("{} dropped {on}", amount(&did.dropped));
            (did.dropped.bytes > 0).then(|| effect_on(cluster, text()))
        })
    }
}

fn cutting(
    shape: &'static str,
    targets: Vec<NodeId>,
    description: String,
    cut: &[Link],
) -> Planned<Partition> {
    Planned {
        shape,
        targets,
        description,
        parameters: Partition {
            links: Links(cut.to_vec()),
            resets: false,
        },
    }
}

/// Returns the links in both directions between each node of `left` and each of `right`.
pub(super) fn between(left: &[NodeId], right: &[NodeId]) -> Vec<Link> {
    left.iter()
        .flat_map(|a| right.iter().flat_map(move |b| [(*a, *b), (*b, *a)]))
        .collect()
}

fn others(victims: &[NodeId], nodes: &[NodeId]) -> Vec<NodeId> {
    sorted(nodes)
        .into_iter()
        .filter(|other| !victims.contains(other))
        .collect()
}

/// Cuts each node in `victims` off from all other nodes, including the other victims.
fn isolate(shape: Split, victims: &[NodeId], nodes: &[NodeId]) -> Planned<Partition> {
    let mut cut = Vec::new();
    for victim in victims {
        cut.extend(between(&[*victim], &others(&[*victim], nodes)));
    }
    cut.sort_unstable();
    cut.dedup();
    let rest = match victims {
        [victim] => list(&others(&[*victim], nodes)),
        _ => "everybody".into(),
    };
    let description = format!("{} {} cut off from {rest}", list(victims), was(victims));
    cutting(shape.word(), victims.to_vec(), description, &cut)
}

/// Separates the first `count` nodes from the rest.
fn split(shape: Split, count: usize, nodes: &[NodeId]) -> Planned<Partition> {
    let (left, right) = nodes.split_at(count);
    let (left, right) = (sorted(left), sorted(right));
    let description = format!(
        "{} {} cut off from {}",
        list(&left),
        was(&left),
        list(&right)
    );
    cutting(
        shape.word(),
        left.clone(),
        description,
        &between(&left, &right),
    )
}

/// Cuts some nodes off from one other group of services, and leaves their other links alone.
fn from_service(
    shape: Split,
    nodes: &[NodeId],
    view: &View,
    rng: &mut StdRng,
) -> Planned<Partition> {
    let other = *view.outside.choose(rng).expect("it was admitted");
    let mut far = view.layout.peers_of(other);
    far.retain(|node| view.outside.contains(node));
    let mut planned = split(shape, nodes.len(), &[nodes, &far].concat());
    let [own, other] = [nodes[0], other].map(|node| &view.layout.service_of(node).group);
    planned.description += &format!(" ({own} from {other})");
    planned
}

/// Cuts the leader and one follower off from all other nodes.
fn leader_with_one(leader: NodeId, nodes: &[NodeId]) -> Planned<Partition> {
    let follower = nodes.iter().copied().find(|node| *node != leader);
    let pair: Vec<NodeId> = [leader].into_iter().chain(follower).collect();
    let rest = others(&pair, nodes);
    let description = format!("{} saw only each other, not {}", list(&pair), list(&rest));
    cutting(
        Split::LeaderWithOne.word(),
        pair.clone(),
        description,
        &between(&pair, &rest),
    )
}

/// Separates two halves of the cluster. Only one node, the bridge, still reaches both.
fn bridge(nodes: &[NodeId]) -> Planned<Partition> {
    let (bridge, rest) = (nodes[0], &nodes[1..]);
    let (left, right) = rest.split_at(rest.len() / 2);
    let (left, right) = (sorted(left), sorted(right));
    let description = format!(
        "{} could not reach {}, only {bridge} saw both",
        list(&left),
        list(&right)
    );
    cutting(
        Split::Bridge.word(),
        vec![bridge],
        description,
        &between(&left, &right),
    )
}

/// Arranges the nodes in a ring, where each reaches only its near neighbours.
///
/// Every node then reaches a majority, but not necessarily the same one.
fn majorities_ring(nodes: &[NodeId]) -> Planned<Partition> {
    let size = nodes.len();
    let majority = size / 2 + 1;
    let reach = (majority - 1).div_ceil(2);
    let mut cut = Vec::new();
    for (a, from) in nodes.iter().enumerate() {
        for (b, to) in nodes.iter().enumerate() {
            let apart = a.abs_diff(b).min(size - a.abs_diff(b));
            if apart > reach {
                cut.push((*from, *to));
            }
        }
    }
    let ring: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    let description = format!(
        "each node saw only its neighbours on the ring {}",
        ring.join(" - ")
    );
    cutting(
        Split::MajoritiesRing.word(),
        nodes.to_vec(),
        description,
        &cut,
    )
}

/// Cuts the links of one node in one direction: either all that it sends, or all that it receives.
fn one_way(leader: Option<NodeId>, nodes: &[NodeId], rng: &mut StdRng) -> Planned<Partition> {
    let victim = leader.unwrap_or(nodes[0]);
    let rest = others(&[victim], nodes);
    let is_mute = rng.random_bool(0.5);

    let mut cut = between(&[victim], &rest);
    cut.retain(|(from, _)| (*from == victim) == is_mute);
    let description = if is_mute {
        format!("{victim} could receive from {}, but not send", list(&rest))
    } else {
        format!("{victim} could send to {}, but not receive", list(&rest))
    };
    cutting(Split::OneWay.word(), vec![victim], description, &cut)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn cut(planned: &Planned<Partition>) -> BTreeSet<Link> {
        planned.parameters.links.0.iter().copied().collect()
    }

    fn ids(count: u16) -> Vec<NodeId> {
        (1..=count).map(NodeId).collect()
    }

    #[test]
    fn on_the_ring_every_node_sees_a_majority_but_not_all() {
        for size in 4..=9 {
            let cut = cut(&majorities_ring(&ids(size)));
            for me in ids(size) {
                let seen = ids(size)
                    .into_iter()
                    .filter(|other| !cut.contains(&(me, *other)))
                    .count();
                assert!(seen > usize::from(size) / 2, "{me} of {size} sees {seen}");
                assert!(seen < usize::from(size), "{me} of {size} sees all");
            }
        }
    }

    #[test]
    fn a_bridge_sees_all_and_nobody_else_does() {
        let cut = cut(&bridge(&ids(5)));
        assert!(
            cut.iter()
                .all(|(from, to)| *from != NodeId(1) && *to != NodeId(1))
        );
        for me in &ids(5)[1..] {
            assert!(cut.iter().any(|(from, _)| from == me), "{me} sees all");
        }
    }

    #[test]
    fn the_leader_keeps_exactly_one_follower() {
        let cut = cut(&leader_with_one(NodeId(2), &ids(5)));
        let reaches = |me, to: &NodeId| *to != me && !cut.contains(&(me, *to));
        let reached =
            |me| -> Vec<NodeId> { ids(5).into_iter().filter(|to| reaches(me, to)).collect() };
        assert_eq!(reached(NodeId(2)), [NodeId(1)]);
        assert_eq!(reached(NodeId(3)), [NodeId(4), NodeId(5)]);
    }

    #[test]
    fn every_shape_cuts_something_and_is_called_what_it_is() {
        let view = View {
            nodes: ids(5),
            leader: Some(NodeId(1)),
            primaries: vec![NodeId(1), NodeId(4)],
            kill_is_power_loss: false,
            ..View::default()
        };
        for shape in &Split::WORDS[..Split::Services as usize] {
            let spec = parsed(&format!("partition:{shape}:means=reset"));
            let planned = Partition::plan(&view, &spec, &mut StdRng::seed_from_u64(1));
            assert_eq!(planned.shape, *shape);
            assert!(!cut(&planned).is_empty() && planned.parameters.resets);
        }
        assert_eq!(SHAPES.map(|(shape, ..)| shape), Split::ALL);
    }

    #[test]
    fn one_way_cuts_one_direction_only() {
        for seed in 0..10 {
            let cut = cut(&one_way(None, &ids(5), &mut StdRng::seed_from_u64(seed)));
            assert_eq!(cut.len(), 4);
            assert!(cut.iter().all(|(from, to)| !cut.contains(&(*to, *from))));
        }
    }
}
