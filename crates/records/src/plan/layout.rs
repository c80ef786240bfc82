//! Services of a run, and the nodes that belong to each.
//!
//! Nodes are numbered through all services. Those that clients talk to come first, so a workload needs only their number.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::node::NodeId;
use console::closest::no_such;
use stdx::word::word_enum;

/// Largest number of nodes in a run, over all services.
pub const MOST_NODES: u16 = 20;
/// Name of the service of a database that names none.
pub const ONLY: &str = "node";

word_enum! {
    /// Faults from which a service can be exempt while it gets the others.
    #[derive(PartialOrd, Ord)]
    pub enum FaultClass {
        /// Those that cut or disturb its links.
        Network = "network",
        /// Those that can end it.
        Kill = "kill",
        /// Those that halt it or slow it down.
        Pause = "pause",
    }
}

/// Nodes that run the same command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    /// Its name.
    pub name: String,
    /// Name of the cluster that it forms with other services, or else its own name.
    pub group: String,
    /// Number of its nodes.
    pub nodes: u16,
    /// False if it is exempt from faults.
    pub faults: bool,
    /// Faults that it does not get, although it gets others.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub exempt_from: BTreeSet<FaultClass>,
    /// True if only faults that name it end its nodes, because it runs the test.
    pub spared: bool,
    /// True if its own command is the load.
    pub is_load: bool,
    /// True if its nodes are containers.
    pub has_image: bool,
    /// True if its nodes do a job and end.
    pub once: bool,
    /// True if clients talk to it.
    pub has_clients: bool,
    /// True if "the leader" is one of its group. Other groups may have leaders of their own.
    pub has_leader: bool,
    /// True if `--nodes`, `--binary`, `--upgrade-to` and `--node-flag` apply to it.
    pub is_tested: bool,
    /// Names of the programs of each node, if it has several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<String>,
    /// Fixed port for clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_port: Option<u16>,
    /// Fixed port for peers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_port: Option<u16>,
    /// Fixed address of each node, or none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<Ipv4Addr>,
    /// Its ports that speak HTTP.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub http: Vec<HttpPort>,
}

impl Default for Service {
    fn default() -> Service {
        Service {
            name: ONLY.into(),
            group: ONLY.into(),
            nodes: 1,
            faults: true,
            exempt_from: BTreeSet::new(),
            spared: false,
            is_load: false,
            has_image: false,
            once: false,
            has_clients: true,
            has_leader: true,
            is_tested: true,
            programs: Vec::new(),
            client_port: None,
            peer_port: None,
            addresses: Vec::new(),
            http: Vec::new(),
        }
    }
}

impl Service {
    /// Returns true unless it is exempt from these faults.
    pub fn gets(&self, class: FaultClass) -> bool {
        self.faults && !self.exempt_from.contains(&class)
    }

    /// Returns true if this is its name, or that of its group.
    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || self.group == name
    }
}

/// Nodes that count as one cluster, with a majority and a leader: those of one service, or of several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// Its name.
    pub name: String,
    /// Its nodes.
    pub nodes: Vec<NodeId>,
}

/// All services, in the order of their nodes. There is at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout(Vec<Service>);

impl Default for Layout {
    fn default() -> Layout {
        Layout::single(1)
    }
}

impl Layout {
    /// Returns the layout of a database with one service.
    pub fn single(nodes: u16) -> Layout {
        Layout::new(&[], nodes)
    }

    /// Returns the layout of these services. If there are not several, the only one has this number of nodes.
    pub fn new(services: &[Service], nodes: u16) -> Layout {
        Layout(match services {
            [] | [_] => vec![Service {
                nodes,
                ..services.first().cloned().unwrap_or_default()
            }],
            _ => services.to_vec(),
        })
    }

    /// Returns all services.
    pub fn services(&self) -> &[Service] {
        &self.0
    }

    /// Returns true if there is more than one service.
    pub fn has_several(&self) -> bool {
        self.0.len() > 1
    }

    /// Returns each node with its service.
    pub fn all(&self) -> impl Iterator<Item = (NodeId, &Service)> {
        let each = (self.0.iter()).flat_map(|one| std::iter::repeat_n(one, one.nodes.into()));
        (1..=u16::MAX).map(NodeId).zip(each)
    }

    /// Returns the number of all nodes.
    pub fn total(&self) -> u16 {
        self.count(|_| true)
    }

    /// Returns the number of nodes that clients talk to. They are the first ones.
    pub fn serving(&self) -> u16 {
        self.count(|service| service.has_clients)
    }

    /// Returns the number of nodes that `--nodes` stands for.
    pub fn size(&self) -> u16 {
        self.count(|service| service.is_tested)
    }

    /// Returns true if `--nodes` can choose another size.
    pub fn is_resizable(&self) -> bool {
        let tested: Vec<_> = self.0.iter().filter(|one| one.is_tested).collect();
        matches!(tested[..], [only] if only.addresses.is_empty())
    }

    /// Gives the service under test this number of nodes, if the layout is resizable.
    #[must_use]
    pub fn resized(mut self, size: u16) -> Layout {
        if self.is_resizable() {
            let tested = self.0.iter_mut().filter(|one| one.is_tested);
            tested.for_each(|service| service.nodes = size);
        }
        self
    }

    fn count(&self, is: impl Fn(&Service) -> bool) -> u16 {
        self.nodes_where(is).len() as u16
    }

    /// Returns the nodes of all services with a property.
    pub fn nodes_where(&self, is: impl Fn(&Service) -> bool) -> Vec<NodeId> {
        let chosen = self.all().filter(|(_, service)| is(service));
        chosen.map(|(node, _)| node).collect()
    }

    /// Returns the nodes of the service or group with this name.
    ///
    /// # Errors
    /// There is none. The text names those that exist.
    pub fn nodes_of(&self, name: &str) -> Result<Vec<NodeId>, String> {
        let nodes = self.nodes_where(|service| service.is_named(name));
        if nodes.is_empty() {
            let names = self.0.iter().flat_map(|one| [&*one.name, &*one.group]);
            let names = Vec::from_iter(BTreeSet::from_iter(names));
            return Err(no_such("service", name, &names));
        }
        Ok(nodes)
    }

    /// Returns the service of a node. A number that belongs to no node gets the first service.
    pub fn service_of(&self, node: NodeId) -> &Service {
        let found = self.all().find(|(one, _)| *one == node);
        found.map_or(&self.0[0], |(_, service)| service)
    }

    /// Returns the position of a node within its service, from 0.
    pub fn position(&self, node: NodeId) -> usize {
        let own = &self.service_of(node).name;
        let earlier = (self.all()).filter(|(one, service)| *one < node && service.name == *own);
        earlier.count()
    }

    /// Returns the nodes that form a cluster with this one, and itself.
    pub fn peers_of(&self, node: NodeId) -> Vec<NodeId> {
        let group = &self.service_of(node).group;
        self.nodes_where(|service| service.group == *group)
    }

    /// Returns the nodes among which "the leader" is.
    pub fn led(&self) -> Vec<NodeId> {
        self.nodes_where(|service| service.has_leader)
    }

    /// Returns all groups, without the services that run once.
    pub fn groups(&self) -> Vec<Group> {
        let mut groups: Vec<Group> = Vec::new();
        for (node, service) in self.all().filter(|(_, service)| !service.once) {
            match groups.iter_mut().find(|group| group.name == service.group) {
                Some(group) => group.nodes.push(node),
                None => groups.push(Group {
                    name: service.group.clone(),
                    nodes: vec![node],
                }),
            }
        }
        groups
    }

    /// Returns the name by which its users know a node, and which faults accept: `etcd1`, or `db.2` for a replica.
    /// `None` if that is its number, as for the programs that get `{name}` from a system file.
    pub fn own_name(&self, node: NodeId) -> Option<String> {
        let (_, service) = self.all().find(|(known, _)| *known == node)?;
        if service.name == ONLY && !self.has_several() {
            None
        } else if service.nodes == 1 {
            Some(service.name.clone())
        } else {
            service
                .has_image
                .then(|| format!("{}.{}", service.name, self.position(node) + 1))
        }
    }

    /// Names a node for people: by its own name, or else as `n4 (store)`, or as `n4` if there is one service.
    pub fn label(&self, node: NodeId) -> String {
        match self.own_name(node) {
            Some(name) => name,
            None if self.has_several() => format!("{node} ({})", self.service_of(node).name),
            None => node.to_string(),
        }
    }
}

/// Lists the services: `db: n1, n2; objects: n3 (no faults)`.
impl std::fmt::Display for Layout {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let described = self.0.iter().map(|service| {
            let nodes = self.nodes_where(|one| one.name == service.name);
            let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
            let remark = match (service.once, service.faults) {
                (true, _) => " (runs once)",
                (false, false) => " (no faults)",
                (false, true) => "",
            };
            format!("{}: {}{remark}", service.name, nodes.join(", "))
        });
        f.write_str(&described.collect::<Vec<_>>().join("; "))
    }
}

/// Port of a service that speaks HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HttpPort {
    /// That for clients.
    Client,
    /// That for peers.
    Peer,
    /// The named port at this position, whose number the run chooses.
    Named(u16),
    /// That with this number.
    Fixed(u16),
}
