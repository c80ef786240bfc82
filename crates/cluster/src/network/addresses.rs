//! Addresses and folders of a run. Each run has its own ones, so runs never disturb each other.

use std::ffi::OsStr;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, OnceLock};

use rand::RngExt as _;
use sandbox::failpoint::{Role, Watch};
use sandbox::isolation;
use sandbox::links::{LinkBackend, packets};
use sandbox::process::Gate;

use crate::network::http_ports::HttpRoute;
use crate::os::environment::{self, Variables};
use crate::os::{orphans, temporary};
use crate::tools::Tools;
use console::exit::{self, Error};
use records::node::{CLIENTS, NodeId};
use records::plan::layout::Layout;
use records::run::crash_states::Place;

/// Ports for runs. They lie below the ports that the system uses for outgoing connections.
const PORTS: std::ops::Range<u16> = 20_000..32_000;
/// Number of ports that a run reserves. The proxies of a large run take a few more, at addresses of their own.
const PORTS_OF_A_RUN: u16 = 16;
/// Number of further ports that a node can have. They are the last of the run, at the node's own address.
pub const NAMED_PORTS: usize = 8;
/// Host number of the address that marks the subnet as taken while the run lasts.
const MARK: u8 = 254;
/// The proxies of node i listen at host number 100 + i.
const PROXIES: u8 = 100;

/// The saved files on which a copy starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The backup with this number. The nodes are set up, and the command `restore` fills them.
    Backup(u32),
    /// The data directories of nodes that have run.
    DataDirectories,
}

/// The addresses and folders of one run. The subnet stays reserved until this is dropped.
#[derive(Debug)]
pub struct RunAddresses {
    subnet: [u8; 2],
    way: LinkBackend,
    /// Port at which nodes listen for clients. The next port is for peers. The ones after that are
    /// for the proxies of links.
    port: u16,
    layout: Layout,
    folder: PathBuf,
    /// True if clients reach nodes through links of their own.
    client_links: bool,
    http_routes: Vec<HttpRoute>,
    /// Environment variables that the user adds for nodes and helper programs.
    variables: Variables,
    /// Folder in which the episodes of a swarm share the results of slow setups.
    prepared: Option<PathBuf>,
    /// Directory with the temporary directories of the programs.
    temporary: Option<PathBuf>,
    /// `None` for the run's own cluster.
    origin: Option<Origin>,
    /// The directory in which programs find the data of the nodes.
    visible_nodes: PathBuf,
    /// Measures the coverage of tools, which may be the program under test.
    watch_of_tools: Arc<OnceLock<Watch>>,
    tools: Arc<Tools>,
    _marks: Vec<TcpListener>,
}

impl RunAddresses {
    /// Reserves a free subnet 127.x.y.0/24 for the run in `folder`. With links of packets it uses
    /// the switch's own network instead.
    ///
    /// # Errors
    /// All of 1000 random subnets are taken.
    pub fn allocate(nodes: u16, folder: &Path, way: LinkBackend) -> Result<RunAddresses, Error> {
        let (subnet, port, marks) = if way == LinkBackend::Packets {
            // The sandbox contains no other run.
            ([0, 0], PORTS.start, Vec::new())
        } else {
            reserve_any()?
        };

        Ok(RunAddresses {
            subnet,
            way,
            port,
            layout: Layout::single(nodes),
            folder: folder.to_path_buf(),
            client_links: false,
            http_routes: Vec::new(),
            variables: Variables::default(),
            prepared: None,
            temporary: None,
            origin: None,
            visible_nodes: folder.join("nodes"),
            watch_of_tools: Arc::default(),
            tools: Arc::new(Tools::new(folder)),
            _marks: marks,
        })
    }

    /// Returns the same addresses for a copy in `folder`. No fault reaches its clients.
    pub(crate) fn for_copy(&self, folder: &Path, origin: Origin) -> RunAddresses {
        // In the sandbox its data covers that of the first cluster.
        let shown_in = if isolation::entered() {
            &self.folder
        } else {
            folder
        };

        RunAddresses {
            layout: self.layout.clone(),
            folder: folder.into(),
            client_links: false,
            http_routes: Vec::new(),
            variables: self.variables.clone(),
            prepared: self.prepared.clone(),
            temporary: self.temporary.clone(),
            origin: Some(origin),
            visible_nodes: shown_in.join("nodes"),
            watch_of_tools: self.watch_of_tools.clone(),
            tools: Arc::new(Tools::new(folder)),
            _marks: Vec::new(),
            ..*self
        }
    }

    /// Returns the files on which a copy starts. `None` for the run's own cluster.
    pub fn origin(&self) -> Option<Origin> {
        self.origin
    }

    /// Returns the directory in which programs find the data of the nodes.
    pub fn visible_nodes(&self) -> &Path {
        &self.visible_nodes
    }

    /// Returns the subnet and the first port.
    pub(crate) fn place(&self) -> ([u8; 2], u16) {
        (self.subnet, self.port)
    }

    /// Takes the addresses of an earlier run, which its files may name.
    ///
    /// # Errors
    /// Exit code 69 if they are in use.
    pub fn moved_to(mut self, place: &Place) -> Result<RunAddresses, Error> {
        if self.way != LinkBackend::Packets {
            self._marks = reserve(place.subnet, place.port).map_err(|error| {
                let text = format!("the addresses of the saved state are not free ({error}): wait until the other replay has ended");
                Error::new(exit::UNAVAILABLE, text)
            })?;
            (self.subnet, self.port) = (place.subnet, place.port);
        }
        Ok(self)
    }

    /// Divides the nodes into services.
    #[must_use]
    pub fn with_layout(mut self, layout: Layout) -> RunAddresses {
        self.layout = layout;
        self
    }

    /// Returns the services and their nodes.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Adds links between clients and nodes, so that faults can cut them.
    #[must_use]
    pub fn with_client_links(mut self, wanted: bool) -> RunAddresses {
        self.client_links = wanted;
        self
    }

    /// Gives callers other addresses for the HTTP ports, at which a proxy will answer. Packet links need none.
    ///
    /// # Errors
    /// Exit code 69 if no port or descriptor is free.
    pub fn with_http_routes(mut self, wanted: bool) -> Result<RunAddresses, Error> {
        if wanted && self.way != LinkBackend::Packets {
            self.http_routes = self.bind_http_routes().map_err(|error| {
                let text = format!("cannot listen in front of the HTTP ports: {error}; raise `ulimit -n`, or use fewer --nodes");
                Error::new(exit::UNAVAILABLE, text)
            })?;
        }
        Ok(self)
    }

    /// Returns those addresses.
    pub fn http_routes(&self) -> &[HttpRoute] {
        &self.http_routes
    }

    /// Adds the user's environment variables for all programs of this run.
    #[must_use]
    pub fn with_variables(mut self, variables: Variables) -> RunAddresses {
        self.variables = variables;
        self
    }

    /// Adds the folder in which the episodes of a swarm share the results of slow setups.
    #[must_use]
    pub fn with_prepared(mut self, folder: Option<PathBuf>) -> RunAddresses {
        self.prepared = folder;
        self
    }

    /// Returns that folder. `None` if this run shares nothing.
    pub fn prepared(&self) -> Option<&Path> {
        self.prepared.as_deref()
    }

    /// Adds the directory with the temporary directories of the programs.
    #[must_use]
    pub fn with_temporary(mut self, directory: Option<&Path>) -> RunAddresses {
        self.temporary = directory.map(Path::to_owned);
        self
    }

    /// Creates the command for a program of the run. Everything that a run starts must use it. The
    /// program gets the run's environment instead of the user's, and the mark by which
    /// `ordeal heal` finds it.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        self.command_at_home(program, &self.folder.join(environment::HOME), None)
    }

    /// Does the same with another path to the home folder, for a user who cannot reach it by the
    /// normal one. A program of a node gets the temporary directory of that node.
    pub fn command_at_home(
        &self,
        program: impl AsRef<OsStr>,
        home: &Path,
        node: Option<NodeId>,
    ) -> Command {
        let name = node.map_or(temporary::SHARED.into(), |node| node.to_string());
        let temporary = self.temporary.as_ref().map(|all| all.join(name));

        let mut command = Command::new(program);
        command
            .env_clear()
            .envs(self.variables.environment(home, temporary.as_deref()));
        orphans::tag_command(&mut command);
        command
    }

    /// Returns the commands that the run calls beside its nodes.
    pub fn tools(&self) -> &Arc<Tools> {
        &self.tools
    }

    pub(crate) fn measure_tools(&self, watch: Watch) {
        self.watch_of_tools.get_or_init(|| watch);
    }

    /// Returns the gate for a tool, if the run measures coverage.
    pub fn gate_for_tool(&self, command: &Command) -> Option<Gate> {
        // A daemon that it leaves in a container becomes a part of the node, whose own tracer must be free to take it.
        if sandbox::container::is_runtime(command) {
            return None;
        }
        self.watch_of_tools.get()?.gate(Role::Guest).ok()
    }

    /// Returns the variables that the user adds to the run.
    pub fn variables(&self) -> &Variables {
        &self.variables
    }

    /// Returns true if clients reach nodes through links of their own.
    pub fn has_client_links(&self) -> bool {
        self.client_links
    }

    /// Returns what carries messages between nodes.
    pub fn way(&self) -> LinkBackend {
        self.way
    }

    /// Returns the local address from which workers must connect. `None` if any address will do.
    pub fn workers(&self) -> Option<IpAddr> {
        (self.way == LinkBackend::Packets).then(|| packets::clients().into())
    }

    /// Returns the IDs of all nodes.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.layout.total()).map(NodeId)
    }

    /// Returns the next of [`Self::alternatives`]. After the last node comes the first.
    pub fn after(&self, node: NodeId) -> NodeId {
        let all = self.alternatives(node);
        *all.iter().find(|next| **next > node).unwrap_or(&all[0])
    }

    /// Returns the nodes among which a client of this node may choose.
    pub fn alternatives(&self, node: NodeId) -> Vec<NodeId> {
        let own = self.layout.service_of(node);
        (self.layout)
            .nodes_where(|one| one.group == own.group && one.has_clients == own.has_clients)
    }

    /// Returns the run's folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the node's own folder, with its data and other files.
    pub fn node_folder(&self, node: NodeId) -> PathBuf {
        self.folder.join("nodes").join(node.to_string())
    }

    /// Returns the directory of the volumes that belong to no single node.
    pub fn shared_volumes(&self) -> PathBuf {
        self.folder.join("nodes").join(sandbox::container::VOLUMES)
    }

    /// Returns the path of the file with the node's output.
    pub fn log(&self, node: NodeId) -> PathBuf {
        self.folder.join("nodes").join(format!("{node}.log"))
    }

    /// Returns the address at which workers reach the node: the proxy of their link or of their
    /// requests, or the node itself.
    pub fn client_address(&self, node: NodeId) -> SocketAddr {
        if self.client_links && self.way == LinkBackend::Proxies {
            self.link(CLIENTS, node)
        } else {
            self.dialled_by(CLIENTS, self.client(node))
        }
    }

    /// Returns the address at which the node listens for clients. The harness itself always uses
    /// this one.
    pub fn client(&self, node: NodeId) -> SocketAddr {
        let fixed = self.layout.service_of(node).client_port;
        SocketAddr::new(self.address(node), fixed.unwrap_or(self.port))
    }

    /// Returns the address that a node has with links of packets.
    pub fn on_switch(&self, node: NodeId) -> Ipv4Addr {
        let fixed = &self.layout.service_of(node).addresses;
        (fixed.get(self.layout.position(node)).copied()).unwrap_or(packets::address(node.0))
    }

    fn address(&self, node: NodeId) -> IpAddr {
        match self.way {
            LinkBackend::Packets => self.on_switch(node).into(),
            LinkBackend::Proxies | LinkBackend::None => address(self.subnet, node.0 as u8),
        }
    }

    /// Returns the address at which the node listens for its peers.
    pub fn peer(&self, node: NodeId) -> SocketAddr {
        let fixed = self.layout.service_of(node).peer_port;
        SocketAddr::new(self.address(node), fixed.unwrap_or(self.port + 1))
    }

    /// Returns the address of a further port of the node. `number` is below [`NAMED_PORTS`].
    pub fn named_port(&self, node: NodeId, number: u16) -> SocketAddr {
        SocketAddr::new(self.address(node), self.port + PORTS_OF_A_RUN - 1 - number)
    }

    /// Returns the address that `from` dials to reach `to`: the proxy of the directed link, or `to`
    /// itself if there is no proxy.
    pub fn link(&self, from: NodeId, to: NodeId) -> SocketAddr {
        if self.way != LinkBackend::Proxies {
            return self.peer(to);
        }
        SocketAddr::new(
            address(self.subnet, PROXIES + from.0 as u8),
            self.port + 1 + to.0,
        )
    }
}

/// Reserves a random subnet that is free. Returns the subnet, its first port, and the sockets that mark both as taken.
fn reserve_any() -> Result<([u8; 2], u16, Vec<TcpListener>), Error> {
    for _ in 0..1000 {
        let subnet = [64 + rand::random::<u8>() % 64, rand::random::<u8>()];
        let port = rand::rng().random_range(PORTS) / PORTS_OF_A_RUN * PORTS_OF_A_RUN;
        if let Ok(marks) = reserve(subnet, port) {
            return Ok((subnet, port, marks));
        }
    }
    Err(Error::new(
        exit::UNAVAILABLE,
        "no free loopback addresses among 127.64-127.x.y: stop other runs, or check that 127.0.0.0/8 is up",
    ))
}

/// Binds all ports of a run at one address. So it also detects a program that listens at one of them on every address.
fn reserve(subnet: [u8; 2], first: u16) -> std::io::Result<Vec<TcpListener>> {
    let bind = |port| TcpListener::bind(SocketAddr::new(address(subnet, MARK), port));
    (first..first.saturating_add(PORTS_OF_A_RUN))
        .map(bind)
        .collect()
}

fn address(subnet: [u8; 2], host: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(127, subnet[0], subnet[1], host))
}

/// Returns true if a system file may give a node this address.
pub fn is_assignable(address: Ipv4Addr) -> bool {
    let [first, .., last] = address.octets();
    let is_of_switch = address.octets()[..3] == packets::clients().octets()[..3];
    (1..224).contains(&first) && (1..255).contains(&last) && !address.is_loopback() && !is_of_switch
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn two_runs_never_share_an_address() {
        let (a, b) = (
            RunAddresses::allocate(9, Path::new("a"), LinkBackend::Proxies).unwrap(),
            RunAddresses::allocate(9, Path::new("b"), LinkBackend::Proxies).unwrap(),
        );
        let all = |addresses: &RunAddresses| -> Vec<SocketAddr> {
            let pairs = addresses
                .nodes()
                .flat_map(|i| addresses.nodes().map(move |j| (i, j)));
            let links = pairs.map(|(i, j)| addresses.link(i, j));
            addresses
                .nodes()
                .flat_map(|n| {
                    [
                        addresses.client(n),
                        addresses.peer(n),
                        addresses.link(CLIENTS, n),
                    ]
                })
                .chain(links)
                .collect()
        };
        let both: Vec<SocketAddr> = all(&a).into_iter().chain(all(&b)).collect();
        let distinct: BTreeSet<&SocketAddr> = both.iter().collect();
        assert_eq!(both.len(), distinct.len());
    }

    #[test]
    fn a_program_of_the_run_gets_nothing_of_the_users_environment() {
        // Cargo sets some variables for this test.
        assert!(std::env::vars_os().any(|(name, _)| name == "CARGO_MANIFEST_DIR"));
        let addresses = RunAddresses::allocate(1, Path::new("/run"), LinkBackend::Proxies).unwrap();
        let output = addresses.command("env").output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let names: BTreeSet<&str> = text
            .lines()
            .filter_map(|line| Some(line.split_once('=')?.0))
            .collect();
        let own = ["HOME", "LANG", "ORDEAL_HARNESS", "PATH", "TZ"];
        assert_eq!(names, BTreeSet::from(own));
        assert!(text.contains("HOME=/run/nodes\n"), "{text}");
    }
}
