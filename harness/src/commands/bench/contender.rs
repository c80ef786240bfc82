//! A cluster of three nodes that the benchmark measures, with the defaults of its database.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::time::clock_getcpuclockid;
use nix::unistd::Pid;
use sandbox::links::LinkBackend;
use sandbox::process::Process;
use serde_json::Value;
use tokio::time::sleep;

use crate::commands::bench::generator::Target;
use crate::commands::bench::wire::{Grpc, Http1, Wire};
use cluster::network::addresses::RunAddresses;
use cluster::os::memory;
use console::exit::{self, Error, RunVerdict};
use records::node::NodeId;

const NODES: u16 = 3;
/// Longest time that a cluster may take to elect a leader.
const PATIENCE: Duration = Duration::from_secs(30);

/// The database of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The bundled node.
    Node,
    /// etcd.
    Etcd,
}

/// A running cluster. Dropping it kills the nodes.
pub struct Contender {
    /// Name in tables.
    pub name: String,
    kind: Kind,
    addresses: RunAddresses,
    processes: Vec<Process>,
    http: reqwest::Client,
}

impl Contender {
    /// Starts three nodes with their data in `folder`.
    ///
    /// # Errors
    /// A folder cannot be written, or the program not be started.
    pub fn start(
        name: String,
        kind: Kind,
        binary: &Path,
        folder: &Path,
    ) -> Result<Contender, Error> {
        let addresses = RunAddresses::allocate(NODES, folder, LinkBackend::None)?;
        // The nodes start in their own folders, and a bare name would be looked up in the PATH.
        let binary = &std::path::absolute(binary).unwrap_or_else(|_| binary.into());
        let mut processes = Vec::new();
        for node in addresses.nodes() {
            let data = addresses.node_folder(node);
            fs::create_dir_all(&data).map_err(|error| records::cannot_write(&data, &error))?;
            let mut command = addresses.command(binary);
            match kind {
                Kind::Node => node_flags(&mut command, &addresses, node),
                Kind::Etcd => etcd_flags(&mut command, &addresses, node),
            }
            let process = Process::spawn(command, &addresses.log(node));
            processes.push(process.map_err(|error| {
                Error::new(exit::MISSING, format!("{name} does not start: {error}"))
            })?);
        }
        let http = reqwest::Client::builder()
            .no_proxy()
            .timeout(Duration::from_secs(1));
        let http = http
            .build()
            .map_err(|error| Error::new(exit::INTERNAL, error.to_string()))?;
        Ok(Contender {
            name,
            kind,
            addresses,
            processes,
            http,
        })
    }

    /// Waits until a node leads, and returns its address.
    ///
    /// # Errors
    /// A node has ended, or none leads after half a minute.
    pub async fn leader(&self) -> Result<SocketAddr, Error> {
        let failed =
            |why: String| Error::new(RunVerdict::NodeFailed, format!("{}: {why}", self.name));
        let end = Instant::now() + PATIENCE;
        while Instant::now() < end {
            for node in self.addresses.nodes() {
                if self.leads(node).await == Some(true) {
                    return Ok(self.addresses.client(node));
                }
            }
            for process in &self.processes {
                if let Ok(Some(exit)) = process.exit() {
                    return Err(failed(format!("a node has ended: {exit}")));
                }
            }
            sleep(Duration::from_millis(50)).await;
        }
        Err(failed(format!(
            "no node leads after {} s",
            PATIENCE.as_secs()
        )))
    }

    async fn leads(&self, node: NodeId) -> Option<bool> {
        let address = self.addresses.client(node);
        let request = match self.kind {
            Kind::Node => self.http.get(format!("http://{address}/v1/status")),
            Kind::Etcd => self
                .http
                .post(format!("http://{address}/v3/maintenance/status"))
                .body("{}"),
        };
        let body: Value = request.send().await.ok()?.json().await.ok()?;
        Some(match self.kind {
            Kind::Node => body["role"] == "leader",
            Kind::Etcd => {
                body["leader"].is_string() && body["leader"] == body["header"]["member_id"]
            }
        })
    }

    /// Makes all nodes take a snapshot, and waits for it. Only the bundled node can do that.
    ///
    /// # Errors
    /// A node does not answer.
    pub async fn take_snapshots(&self) -> Result<(), String> {
        let ask = |node| {
            let url = format!("http://{}/v1/admin/snapshot", self.addresses.client(node));
            let request = self.http.post(url).timeout(PATIENCE).send();
            async { request.await?.error_for_status().map(drop) }
        };
        let [a, b, c] = [1, 2, 3].map(|node| ask(NodeId(node)));
        let all = tokio::try_join!(a, b, c);
        all.map(drop).map_err(|error| error.to_string())
    }

    /// Returns how clients connect to the node at `address`. Clients of etcd share a connection, as
    /// its own ones do: at most `per_connection` of them.
    pub fn target(&self, address: SocketAddr, per_connection: usize) -> Target<'static> {
        match self.kind {
            Kind::Node => Target {
                address,
                shared_by: 1,
                wire: &|| Box::new(Http1::default()) as Box<dyn Wire>,
            },
            Kind::Etcd => Target {
                address,
                shared_by: per_connection,
                wire: &|| Box::new(Grpc::default()) as Box<dyn Wire>,
            },
        }
    }

    /// Returns the most memory that one node has used so far, in bytes.
    pub fn peak_memory(&self) -> u64 {
        let peaks = self
            .processes
            .iter()
            .filter_map(|process| memory::peak(process.pid()));
        peaks.max().unwrap_or(0)
    }

    /// Returns the CPU time that all nodes have used since they started.
    pub fn cpu(&self) -> Duration {
        let of = |process: &Process| {
            let clock = clock_getcpuclockid(Pid::from_raw(process.pid() as i32)).ok()?;
            clock.now().ok().map(Duration::from)
        };
        self.processes.iter().filter_map(of).sum()
    }
}

fn node_flags(command: &mut Command, addresses: &RunAddresses, node: NodeId) {
    command
        .args(["--id", &node.0.to_string()])
        .args(["--listen-client", &addresses.client(node).to_string()])
        .args(["--listen-peer", &addresses.peer(node).to_string()])
        // As patient as etcd, because other programs may delay the nodes.
        .args(["--election-timeout", "1000-2000ms"])
        .args(["--request-timeout", "5s"])
        .arg("--data-dir")
        .arg(addresses.node_folder(node));
    for peer in addresses.nodes().filter(|peer| *peer != node) {
        command.args(["--peer", &format!("{}={}", peer.0, addresses.peer(peer))]);
    }
}

fn etcd_flags(command: &mut Command, addresses: &RunAddresses, node: NodeId) {
    let client = format!("http://{}", addresses.client(node));
    let peer = |node| format!("http://{}", addresses.peer(node));
    let members: Vec<String> = (addresses.nodes())
        .map(|node| format!("{node}={}", peer(node)))
        .collect();
    command
        .args(["--name", &node.to_string()])
        .args(["--listen-client-urls", &client])
        .args(["--advertise-client-urls", &client])
        .args(["--listen-peer-urls", &peer(node)])
        .args(["--initial-advertise-peer-urls", &peer(node)])
        .args(["--initial-cluster", &members.join(",")])
        .args(["--logger", "zap", "--log-level", "error"])
        .arg("--data-dir")
        .arg(addresses.node_folder(node));
}
