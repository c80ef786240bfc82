//! The fault `client-partition` cuts clients off from nodes that still reach each other.
//!
//! Requests, answers, or both are dropped or held back, or their connections end.

use sandbox::links::{Impairment, Probability};

use super::link_faults::{DIRECTION, Link, whose};
use super::prelude::*;
use console::counts::counted;
use records::node::CLIENTS;

/// The fault `client-partition`.
pub const CLIENT_PARTITION: Fault = Fault {
    facts: &facts::CLIENT_PARTITION,
    settings: &[
        TARGETS,
        Setting {
            about: "out: answers are lost; in: requests are lost; or both",
            default: "",
            ..DIRECTION
        },
        Setting::new("means", Kind::Words(Means::WORDS), "").about("drop bytes, reset connections, hold bytes until the heal, or break connections in half of their messages"),
    ],
    trace: Trace::Visible,
    ..Fault::of::<ClientPartition>()
};

word_enum! {
    /// Ways to disturb the traffic of clients.
    enum Means {
        BlackHole = "black-hole",
        Reset = "reset",
        Hold = "hold",
        Break = "break",
    }
}

/// Weights of these ways in the random choice.
const MEANS: [(Means, u32); 4] = [
    (Means::BlackHole, 50),
    (Means::Reset, 20),
    (Means::Hold, 15),
    (Means::Break, 15),
];
/// Share of the messages that end their connection, for `break`. The others pass, so that a client
/// that repeats its request succeeds.
const BROKEN: f64 = 0.5;
/// Mean pause between held messages when the heal releases them.
const GAP: Duration = Duration::from_millis(3);

#[derive(Serialize, Deserialize)]
struct ClientPartition {
    links: Links,
    means: Means,
}

impl Injector for ClientPartition {
    type Before = Counters;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = whose(view, settings, rng);
        let drawn = [
            (Direction::Both, 40),
            (Direction::Out, 40),
            (Direction::In, 20),
        ];
        let direction = settings.word("direction").unwrap_or(weighted(&drawn, rng));
        let means = settings.word("means").unwrap_or(weighted(&MEANS, rng));
        let whom = list(&targets);
        let did = match (means, direction) {
            (Means::Reset, _) => format!("connections of clients to {whom} were reset"),
            (Means::Hold, Direction::Out) => format!("answers of {whom} to clients were held back"),
            (Means::Hold, Direction::In) => format!("requests of clients to {whom} were held back"),
            (Means::Hold, _) => format!("traffic between clients and {whom} was held back"),
            (Means::Break, _) => {
                format!("connections of clients to {whom} broke in the middle of messages")
            }
            (_, Direction::Out) => format!("answers of {whom} to clients were lost"),
            (_, Direction::In) => format!("requests of clients to {whom} were lost"),
            _ => format!("clients were cut off from {whom}"),
        };
        let links = targets.iter().flat_map(|node| {
            let (asked, answered) = ((CLIENTS, *node), (*node, CLIENTS));
            let both = [
                (asked, direction != Direction::Out),
                (answered, direction != Direction::In),
            ];
            both.into_iter().filter(|(_, is)| *is).map(|(link, _)| link)
        });
        let links: Vec<Link> = links.collect();
        Planned {
            shape,
            description: did,
            parameters: Self {
                links: Links(links),
                means,
            },
            targets,
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Counters, String> {
        let rule = match self.means {
            Means::Reset => Rule::Reset,
            Means::Hold => Rule::Hold(GAP),
            Means::Break => Rule::shape(Impairment {
                reset: Probability::of(BROKEN),
                ..Impairment::default()
            }),
            Means::BlackHole => Rule::Drop,
        };
        Ok(self.links.apply(cluster.links(), fault, &rule))
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        let did = self.links.restore(cluster.links(), fault, before);
        let links = self.links.0.len();
        let on = format!("on {} of clients", counted(links, "link"));
        let (dropped, resets, held) = (did.dropped.bytes, did.resets, did.held);
        Ok(match self.means {
            Means::Reset | Means::Break => {
                (resets > 0).then(|| format!("{} reset {on}", counted(resets, "connection")))
            }
            Means::Hold => (held > 0).then(|| format!("{held} bytes held and then released {on}")),
            Means::BlackHole => (dropped > 0).then(|| format!("{dropped} bytes dropped {on}")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(spec: &str) -> Vec<Link> {
        let view = View {
            nodes: [1, 2, 3].map(NodeId).to_vec(),
            leader: Some(NodeId(2)),
            primaries: vec![NodeId(2)],
            kill_is_power_loss: false,
            ..View::default()
        };
        let planned = ClientPartition::plan(&view, &parsed(spec), &mut StdRng::seed_from_u64(1));
        planned.parameters.links.0
    }

    #[test]
    fn answers_requests_or_both_are_cut_and_nothing_between_nodes() {
        let (to, from) = ((CLIENTS, NodeId(2)), (NodeId(2), CLIENTS));
        assert_eq!(links("client-partition:leader:direction=out"), [from]);
        assert_eq!(links("client-partition:leader:direction=in"), [to]);
        assert_eq!(links("client-partition:n2:direction=both"), [to, from]);
        assert_eq!(links("client-partition:all:direction=both").len(), 6);
    }
}
