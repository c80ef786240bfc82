//! Built-in store `node`, which the harness asks through the HTTP API, as any other client would.
//!
//! So that a short run has many snapshots, a node takes one every 1,000 entries, keeps 100 entries, and has segments of
//! 256 KiB. Its request timeout is 600 ms. Elections use the server's defaults.

mod corruptible;

mod client;
mod insides;
mod planted_bugs;
mod scenario_flags;
mod varied;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use reqwest::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::http::http_from;
use crate::messages;
use crate::node::client::InProcess;
use crate::{Asked, Capabilities, Database, Executable, Features, VersionCommand, known_verbs};
use cluster::deployment::{
    Administration, AppliedLogs, BoxFuture, Change, Client, Deployer, Deployment, Members,
    Membership, Pinning, Profile, Protocols, Reconfiguration,
};
use cluster::network::addresses::RunAddresses;
use console::exit::Error;
use log_search::Patterns;
use records::faults::Capability;
use records::faults::damage::DamagePatterns;
use records::faults::half_working::HalfWorking;
use records::node::NodeId;
use records::plan::promises::Promises;
use records::plan::replication::Replication;
use records::plan::{CrashModel, Plan};
use records::run::evidence;
use records::run::observation::{FollowerStatus, NodeStatus};
use records::run::replica::{Configuration, Replica};
use records::run::role::NodeRole;
use records::run::run_end::AppliedLog;
use stdx::sync::lock;
use stdx::word::Word as _;

pub(super) use insides::Insides;

/// Time limit for a status request. After that the node counts as silent.
const STATUS_TIMEOUT: Duration = Duration::from_millis(250);

/// Time limit for a change of members. It is longer than the node itself waits for the change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(1);

/// Default flags of the nodes. `--node-flag` overrides them.
///
/// - A short request timeout: if a node is cut off, its clients soon get the reply "outcome
///   unknown" and ask again.
/// - Small segments and frequent snapshots: the log is replaced every few seconds.
/// - Few entries kept after a snapshot: a node that was cut off, paused or down needs a snapshot to
///   catch up.
const DEFAULTS: [&str; 4] = [
    "--request-timeout=600ms",
    "--segment-size=262144",
    "--snapshot-every=1000",
    "--keep-entries=100",
];

/// Flags that only the harness sets: addresses, identities, files, and settings for which the
/// harness has flags of its own.
const OWN: [&str; 11] = [
    "--id",
    "--cluster",
    "--seed",
    "--data-dir",
    "--listen-client",
    "--listen-peer",
    "--peer",
    "--disk",
    "--replication",
    "--bug",
    "--events",
];

fn name_of(flag: &str) -> &str {
    flag.split('=').next().unwrap_or(flag)
}

fn check(flag: &str) -> Result<(), String> {
    let name = name_of(flag);
    if name.len() < 3 || !name.starts_with("--") || flag.contains(['\'', ' ']) {
        return Err(format!(
            "--node-flag '{flag}' is no flag: write it as --node-flag=--snapshot-every=20"
        ));
    }
    match OWN.contains(&name) {
        true => Err(format!(
            "--node-flag '{flag}': the harness sets {name} itself"
        )),
        false => Ok(()),
    }
}

/// Entry of `node` in the table of databases.
pub struct Node(Capabilities);

impl Node {
    pub fn new() -> Node {
        let mut capabilities = Capabilities {
            verbs: known_verbs(&[
                "read",
                "write",
                "cas",
                "delete",
                "txn",
                "conditional-txn",
                "watch",
                "lease",
            ]),
            replications: Replication::ALL.into(),
            features: Asked::new(Box::new(|| Features {
                pads_values: true,
                max_value_size: Some(clients::MAX_VALUE_SIZE),
                ..Features::default()
            })),
            loses_power: true,
            white_box: Some(&Insides),
            upgrades: true,
            promises: Promises {
                serves_through: Some(HalfWorking::ALL.iter().copied().collect()),
                detects_damage_in: detected_damage(),
                ..Promises::default()
            },
            ..Capabilities::default()
        };
        capabilities.offered.extend([
            Capability::Limits,
            Capability::Memory,
            Capability::Membership,
            Capability::Preload,
            Capability::Files,
        ]);
        Node(capabilities)
    }
}

impl Database for Node {
    fn name(&self) -> &'static str {
        "node"
    }

    fn about(&self) -> &'static str {
        "this workspace's own key-value server: Raft over a write-ahead log"
    }

    fn capabilities(&self) -> &Capabilities {
        &self.0
    }

    fn executable(&self) -> Executable {
        Executable {
            path: None,
            version: Some(VersionCommand::of_flag("--version")),
            is_copied: true,
        }
    }

    fn check_flag(&self, flag: &str) -> Result<(), String> {
        check(flag)
    }
}

impl Deployer for Node {
    fn deploy(
        &self,
        addresses: Arc<RunAddresses>,
        plan: &Plan,
        binary: PathBuf,
    ) -> Result<Box<dyn Deployment>, Error> {
        Ok(Box::new(Cluster {
            addresses,
            binary,
            upgraded: Mutex::default(),
            plan: plan.clone(),
            flags: plan.revealed_node_flags(),
            http: http_from(None, STATUS_TIMEOUT)?,
        }))
    }
}

struct Cluster {
    addresses: Arc<RunAddresses>,
    binary: PathBuf,
    /// Program of each node that was upgraded.
    upgraded: Mutex<BTreeMap<NodeId, PathBuf>>,
    plan: Plan,
    /// The plan's node flags, with credentials in place of their placeholders.
    flags: Vec<String>,
    http: reqwest::Client,
}

impl Cluster {
    /// Requests `/v1/{what}` from a node. `None` if there was no usable reply in time.
    async fn get<T: DeserializeOwned>(&self, node: NodeId, what: &str) -> Option<T> {
        let url = format!("http://{}/v1/{what}", self.addresses.client(node));
        self.http.get(url).send().await.ok()?.json().await.ok()
    }
}

impl Deployment for Cluster {
    fn command(&self, node: NodeId, _program: Option<&str>, flags: &[String]) -> Command {
        let addresses = &self.addresses;
        let seed = self.plan.stimulus.seed ^ u64::from(node.0);
        let is_lossy = self.plan.crash_model() == CrashModel::PowerLoss;
        let upgraded = lock(&self.upgraded).get(&node).cloned();
        let mut command = addresses.command(upgraded.as_ref().unwrap_or(&self.binary));
        command
            .args(["--id", &node.0.to_string()])
            .args(["--cluster", "ordeal"])
            .args(["--seed", &seed.to_string()])
            .arg("--data-dir")
            .arg(addresses.node_folder(node))
            .args(["--listen-client", &addresses.client(node).to_string()])
            .args(["--listen-peer", &addresses.peer(node).to_string()])
            .args(["--replication", self.plan.target.replication.name()])
            .args(["--disk", if is_lossy { "lossy" } else { "direct" }]);
        for peer in addresses.nodes().filter(|peer| *peer != node) {
            command.args([
                "--peer",
                &format!("{}={}", peer.0, addresses.link(node, peer)),
            ]);
        }
        let defaults = DEFAULTS.iter().filter(|default| {
            let given = |flag: &String| name_of(flag) == name_of(default);
            !self.flags.iter().any(given)
        });
        command.args(defaults).args(&self.flags);
        for bug in &self.plan.target.bugs {
            command.args(["--bug", bug]);
        }
        if self.plan.target.events {
            let file = evidence::file(addresses.folder(), node.0);
            command.arg("--events").arg(file);
        }
        command.args(flags);
        command
    }

    fn status(&self, node: NodeId) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move { self.get::<StatusBody>(node, "status").await.map(Into::into) })
    }

    fn client(&self, pinning: Pinning, timeout: Duration) -> Box<dyn Client> {
        self.connect(pinning, timeout, self.plan.stimulus.load.value_size)
    }

    fn loader(&self, first: NodeId, timeout: Duration, value_size: usize) -> Box<dyn Client> {
        self.connect(Pinning::FollowsLeader(first), timeout, value_size)
    }

    fn profile(&self) -> Profile {
        Profile {
            preloads: true,
            // Each of its panics prints a trace.
            log_patterns: Patterns {
                crash_stacks: Some(false),
                ..Patterns::default()
            },
            ..Profile::default()
        }
    }

    fn protocols(&self) -> Protocols<'_> {
        Protocols {
            administration: Some(self),
            applied_logs: Some(self),
            membership: Some(self),
            reconfiguration: Some(self),
            white_box: Some(&Insides),
            ..Protocols::default()
        }
    }
}

impl Administration for Cluster {
    fn change_members<'a>(
        &'a self,
        node: NodeId,
        change: &'a Change,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let body = match change {
                Change::Add(node) => json!({ "add": node.to_string() }),
                Change::Promote(node) => json!({ "promote": node.to_string() }),
                Change::Demote(node) => json!({ "demote": node.to_string() }),
                Change::Remove(node) => json!({ "remove": node.to_string() }),
                Change::Voters(nodes) => {
                    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
                    json!({ "voters": names })
                }
            };
            self.post(node, "membership", &body).await
        })
    }

    fn hand_over(&self, leader: NodeId, to: NodeId) -> BoxFuture<'_, Result<(), String>> {
        let body = json!({ "to": to.to_string() });
        Box::pin(async move { self.post(leader, "transfer", &body).await })
    }
}

impl AppliedLogs for Cluster {
    fn applied_log(&self, node: NodeId) -> BoxFuture<'_, Option<AppliedLog>> {
        Box::pin(async move {
            let LogBody { applied, terms } = self.get(node, "log").await?;
            Some(AppliedLog {
                node: node.to_string(),
                applied,
                terms,
            })
        })
    }
}

impl Membership for Cluster {
    fn members(&self, node: NodeId) -> BoxFuture<'_, Option<Members>> {
        Box::pin(async move {
            let mut body: Value = self.get(node, "admin/membership").await?;
            body["settled"] = json!(body["committed"].as_bool()? && body["joint"] == false);
            messages::members(&body)
        })
    }
}

impl Reconfiguration for Cluster {
    fn use_binary(&self, node: NodeId, binary: Option<&Path>, _data: &Path) -> std::io::Result<()> {
        lock(&self.upgraded).insert(node, binary.unwrap_or(&self.binary).into());
        Ok(())
    }
}

impl Cluster {
    fn connect(&self, pinning: Pinning, timeout: Duration, value_size: usize) -> Box<dyn Client> {
        let store = match pinning {
            Pinning::Pinned(_) => clients::Node::default(),
            Pinning::FollowsLeader(_) => clients::Node::of_leader(),
            Pinning::InSession(_) => clients::Node::roaming(),
        };

        let addresses = &self.addresses;
        let named = |node: NodeId| (node.to_string(), addresses.client_address(node).to_string());
        let greeting = protocol::Greeting {
            node: pinning.first().to_string(),
            nodes: addresses.nodes().map(named).collect(),
            timeout_ms: timeout.as_millis() as u64,
            follows_leader: matches!(pinning, Pinning::FollowsLeader(_)),
            value_size,
            ..Default::default()
        };
        let client = clients::Client::of(store, greeting, addresses.workers());
        Box::new(InProcess {
            client: client.expect("the same client was built once before"),
            revision: None,
        })
    }

    fn admin(&self, node: NodeId, route: &str) -> String {
        format!("http://{}/v1/admin/{route}", self.addresses.client(node))
    }

    /// Sends a request to a route for administrators.
    async fn post(&self, node: NodeId, route: &str, body: &Value) -> Result<(), String> {
        let request = self.http.post(self.admin(node, route)).json(body);
        match request.timeout(CHANGE_TIMEOUT).send().await {
            Ok(answer) if answer.status() == StatusCode::OK => Ok(()),
            Ok(answer) => Err(answer.text().await.unwrap_or_default()),
            Err(error) => Err(error.to_string()),
        }
    }
}

/// Body of `GET /v1/log`.
#[derive(Deserialize)]
struct LogBody {
    applied: String,
    terms: Vec<String>,
}

/// Body of `GET /v1/status`, as far as the harness reads it.
#[derive(Deserialize)]
struct StatusBody {
    role: NodeRole,
    term: u64,
    leader: Option<String>,
    commit: u64,
    applied: u64,
    last: u64,
    #[serde(default)]
    disk_full: bool,
    clock_ms: Option<f64>,
    #[serde(default)]
    followers: Vec<FollowerStatus>,
    content: Option<String>,
    membership: Option<Configuration>,
}

impl From<StatusBody> for NodeStatus {
    fn from(body: StatusBody) -> NodeStatus {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs_f64()
            * 1e3;
        NodeStatus {
            role: body.role,
            term: body.term,
            leader: body.leader,
            commit: body.commit,
            applied: body.applied,
            last: body.last,
            clock_offset_ms: body.clock_ms.map(|theirs| theirs - now),
            disk_full: body.disk_full,
            followers: body.followers,
            replica: Some(Box::new(Replica {
                commit: Some(body.commit),
                digest: body.content,
                // A node that waits to be added knows no configuration yet.
                members: body.membership.filter(|members| !members.voters.is_empty()),
                ..Replica::default()
            })),
        }
    }
}

/// Returns the promise `detects_damage_in`. A segment that is cut off after its header looks like a new one.
fn detected_damage() -> DamagePatterns {
    let table = json!({
        "flip": ["wal-*", "snapshot-*", "hard-state", "peers"],
        "zero": ["wal-*", "snapshot-*", "hard-state", "peers"],
        "cut": ["snapshot-*", "hard-state", "peers"],
    });
    serde_json::from_value(table).expect("the patterns are valid")
}
