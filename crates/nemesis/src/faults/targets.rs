//! Choice of the nodes that a fault targets: the leader, one node, some, all, or named nodes.

use super::partition::Split;
use super::prelude::*;

impl View {
    /// Returns the nodes in these roles, as far as the cluster has them.
    pub(super) fn cast(&self, roles: &[Role]) -> Vec<NodeId> {
        let leader = self.leader.or(self.nodes.first().copied());
        let others = || self.nodes.iter().filter(|node| Some(**node) != leader);
        let nodes = |role: &Role| match role {
            // A user who calls a service `n1` means that service.
            Role::Node(node) => self
                .layout
                .nodes_of(&node.to_string())
                .unwrap_or(vec![*node]),
            Role::Leader => Vec::from_iter(leader),
            Role::Follower(number) => Vec::from_iter(others().nth(number - 1).copied()),
            Role::Service(name, number) => {
                let all = self.layout.nodes_of(name).unwrap_or_default();
                number.map_or(all.clone(), |number| {
                    Vec::from_iter(all.get(number - 1).copied())
                })
            }
        };
        roles.iter().flat_map(nodes).collect()
    }
}

impl View {
    /// Returns true if no node claims to lead, so that a fault on the leader hits any node.
    pub(super) fn knows_no_leader(&self) -> bool {
        self.leader.is_none() && self.primaries.is_empty()
    }

    /// Names the victim of a scenario about the leader. Where no node leads, the scenario takes any.
    pub(super) fn leader_in_words(&self) -> &'static str {
        if self.leader.is_some() {
            "the leader"
        } else {
            "one node"
        }
    }
}

const NO_LEADER: &str = "no leader was known";

/// Share of the faults on one node that hit an important follower, if the view prefers those.
const IMPORTANT: f64 = 0.6;

/// Chooses the target nodes, and returns them with the name of their shape.
///
/// The settings can name nodes or a shape. Otherwise a shape is drawn by weight. While no leader is
/// known, `leader` means a random node.
pub(super) fn victims(
    view: &View,
    settings: &Settings,
    weights: &[(Shape, u32)],
    rng: &mut StdRng,
) -> (&'static str, Vec<NodeId>) {
    let size = view.nodes.len();
    let possible: Vec<_> = weights
        .iter()
        .filter(|(shape, _)| match *shape {
            Shape::One => size > 1,
            // A minority must be more than one node, but fewer than half. A single node is the
            // shape `one`.
            Shape::Minority => (size - 1) / 2 > 1,
            Shape::Majority => size > 2,
            _ => true,
        })
        .collect();
    let weight = |shape: Shape, weight: u32| match shape {
        Shape::Leader if view.leader_aware => 3 * weight,
        _ => weight,
    };
    let drawn = possible
        .choose_weighted(rng, |(shape, by)| weight(*shape, *by))
        .map_or(Shape::All, |(shape, _)| *shape);
    let mut shuffled = view.nodes.clone();
    shuffled.shuffle(rng);
    let some = |count: usize| shuffled[..count.clamp(1, size)].to_vec();
    let follows = |node: &&NodeId| Some(**node) != view.leader;
    let any_follower = shuffled.iter().find(follows).unwrap_or(&shuffled[0]);
    let shape = match settings.values.get(TARGETS.name) {
        Some(Value::Shape(shape)) => *shape,
        Some(Value::Roles(roles)) => {
            let named = settings.cast(roles, view);
            if !named.is_empty() {
                return ("named", sorted(&named));
            }
            drawn
        }
        _ => drawn,
    };
    let is_asked = settings.values.contains_key(TARGETS.name);
    let chosen = match shape {
        Shape::Leader => view.leader.map_or_else(|| some(1), |leader| vec![leader]),
        Shape::NextLeader => vec![*view.followers.first().unwrap_or(any_follower)],
        Shape::Laggard => vec![*view.followers.last().unwrap_or(any_follower)],
        Shape::One => match important(view, rng) {
            Some(node) => vec![node],
            None => some(1),
        },
        Shape::Minority => some((size - 1) / 2),
        Shape::Majority => some(size / 2 + 1),
        Shape::Primaries if view.primaries.is_empty() => some(1),
        Shape::Primaries => view.primaries.clone(),
        Shape::All if view.everyone.len() > size && (is_asked || rng.random_bool(0.5)) => {
            view.everyone.clone()
        }
        Shape::All => view.nodes.clone(),
    };

    // A report must not speak of a leader that the database does not have.
    let is_random = matches!(shape, Shape::Leader | Shape::Primaries) && view.knows_no_leader();
    let shape = if is_random && !is_asked {
        Shape::One
    } else {
        shape
    };
    (shape.word(), sorted(&chosen))
}

/// Returns why the requested target cannot be determined now, so that the fault hits another node. `None` if it can,
/// or if any node will do.
pub fn unknown_target(view: &View, settings: &Settings) -> Option<&'static str> {
    if view.nodes.len() == 1 {
        return None;
    }

    match settings.values.get(TARGETS.name) {
        Some(Value::Shape(Shape::NextLeader | Shape::Laggard)) => {
            (view.followers.is_empty()).then_some("no follower reported the position of its log")
        }
        _ => (needs_roles(settings) && view.leader.is_none()).then_some(NO_LEADER),
    }
}

/// Returns true if the settings name the leader or a follower.
pub(super) fn needs_roles(settings: &Settings) -> bool {
    let by_role = [
        Shape::Leader,
        Shape::Primaries,
        Shape::NextLeader,
        Shape::Laggard,
    ];
    let split = settings.spec.text("shape").and_then(Split::named);
    matches!(settings.values.get(TARGETS.name), Some(Value::Shape(shape)) if by_role.contains(shape))
        || split.is_some_and(Split::needs_leader)
        || (settings.roles().iter()).any(|role| matches!(role, Role::Leader | Role::Follower(_)))
}

/// Draws the follower that is likely to lead next, or the one that is the furthest behind. `None` if any
/// node will do.
pub(super) fn important(view: &View, rng: &mut StdRng) -> Option<NodeId> {
    if !view.follower_aware || !rng.random_bool(IMPORTANT) {
        return None;
    }
    let followers = &view.followers;
    match rng.random_bool(0.5) {
        true => followers.first().copied(),
        false => followers.last().copied(),
    }
}

/// Returns the nodes in ascending order, each once.
pub(super) fn sorted(nodes: &[NodeId]) -> Vec<NodeId> {
    let mut sorted = nodes.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    sorted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(nodes: u16) -> View {
        View {
            nodes: (1..=nodes).map(NodeId).collect(),
            leader: Some(NodeId(1)),
            primaries: vec![NodeId(1), NodeId(2)],
            kill_is_power_loss: true,
            ..View::default()
        }
    }

    const WEIGHTS: &[(Shape, u32)] = &[
        (Shape::Leader, 1),
        (Shape::One, 1),
        (Shape::Minority, 1),
        (Shape::Majority, 1),
        (Shape::All, 1),
    ];

    #[test]
    fn victims_are_as_many_as_their_name_says() {
        let mut rng = StdRng::seed_from_u64(1);
        let spec = parsed("kill");
        for nodes in 1..=9_u16 {
            for _ in 0..50 {
                let (shape, chosen) = victims(&view(nodes), &spec, WEIGHTS, &mut rng);
                let half = usize::from(nodes) / 2;
                match shape {
                    "leader" => assert_eq!(chosen, [NodeId(1)]),
                    "one" => assert_eq!(chosen.len(), 1),
                    "minority" => {
                        assert!(chosen.len() > 1 && chosen.len() * 2 < usize::from(nodes))
                    }
                    "majority" => assert!(chosen.len() == half + 1),
                    _ => assert_eq!(chosen.len(), usize::from(nodes)),
                }
            }
        }
    }

    #[test]
    fn a_spec_overrides_chance() {
        let mut rng = StdRng::seed_from_u64(1);
        for (targets, count) in [
            ("all", 5),
            ("primaries", 2),
            ("minority", 2),
            ("n4", 1),
            ("f4", 1),
        ] {
            let spec = parsed(&format!("kill:{targets}"));
            for _ in 0..20 {
                let (_, chosen) = victims(&view(5), &spec, WEIGHTS, &mut rng);
                assert_eq!(chosen.len(), count, "{targets}");
            }
        }
    }

    #[test]
    fn a_target_that_cannot_be_determined_is_announced() {
        let leaderless = View {
            leader: None,
            ..view(3)
        };
        let unknown = |view: &View, spec| unknown_target(view, &parsed(spec));
        for spec in ["kill:leader", "pause:f1+n2", "partition:isolate-leader"] {
            assert_eq!(unknown(&leaderless, spec), Some(NO_LEADER), "{spec}");
            assert_eq!(unknown(&view(3), spec), None, "{spec}");
        }
        for spec in ["kill", "kill:n1", "kill:majority", "partition:halves"] {
            assert_eq!(unknown(&leaderless, spec), None, "{spec}");
        }
        assert!(unknown(&view(3), "kill:laggard").is_some());
        let spec = parsed("kill:laggard");
        let mut rng = StdRng::seed_from_u64(1);
        let hit = (0..50).flat_map(|_| victims(&view(3), &spec, WEIGHTS, &mut rng).1);
        assert_eq!(sorted(&Vec::from_iter(hit)), [NodeId(2), NodeId(3)]);
    }

    #[test]
    fn roles_are_filled_in() {
        let view = View {
            leader: Some(NodeId(2)),
            ..view(3)
        };
        let cut = |text| parsed(&format!("partition:cut={text}")).links(&view);
        assert_eq!(cut("leader>f1,f2>leader").unwrap().0, "n2>n1,n3>n2");
        let links = [(1, 2), (2, 1), (1, 3), (3, 1)].map(|(a, b)| (NodeId(a), NodeId(b)));
        assert_eq!(cut("n1|leader,f2"), Some(("n1|n2,n3".into(), links.into())));
    }

    #[test]
    fn a_follower_aware_nemesis_prefers_the_ends_of_the_list() {
        let aware = View {
            follower_aware: true,
            followers: [4, 2, 3, 5].map(NodeId).into(),
            ..view(5)
        };
        let hits = |targets: &str| {
            let spec = parsed(&format!("kill:{targets}"));
            let mut rng = StdRng::seed_from_u64(1);
            let mut counts = [0; 6];
            for _ in 0..1000 {
                for node in victims(&aware, &spec, WEIGHTS, &mut rng).1 {
                    counts[usize::from(node.0)] += 1;
                }
            }
            counts
        };
        let [_, leader, second, _, first, last] = hits("one");
        assert!(first > 3 * leader && last > 3 * second, "{first} {last}");
        assert_eq!(hits("next-leader"), [0, 0, 0, 0, 1000, 0]);
        assert_eq!(hits("laggard"), [0, 0, 0, 0, 0, 1000]);
    }

    #[test]
    fn a_leader_aware_nemesis_hits_the_leader_more_often() {
        let aware = View {
            leader_aware: true,
            ..view(5)
        };
        let spec = parsed("kill");
        let hits = |view: &View| {
            let mut rng = StdRng::seed_from_u64(1);
            (0..1000)
                .filter(|_| victims(view, &spec, WEIGHTS, &mut rng).0 == "leader")
                .count()
        };
        assert!(hits(&aware) > 2 * hits(&view(5)) - 50);
        assert!(hits(&aware) > hits(&view(5)) + 100);
    }
}
