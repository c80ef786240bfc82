//! System file: its fields.
//!
//! `harness/tests/messages/system_file` generates the table of fields and the JSON Schema from the types that read a
//! file. The first paragraph of a field's doc comment is its description in both, and a field without one fails that
//! test. The schema knows single fields. Only Ordeal checks placeholders, and how fields fit together.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;
use std::num::NonZeroU16;
use std::time::Duration;

use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};

use super::backup::BackupTable;
use super::http_ports::Marks;
use super::image_fields::Hook;
use super::install::Install;
use super::kernel_settings::Limit;
use super::levels::Levels;
use super::places::Places;
use super::ports::{Peers, Ports};
use super::programs::Program;
use super::services::{Names, Stage};
use super::settings::{Settings, Text, Vary};
use super::suite::{CheckTable, CommandsTable};
use cluster::deployment::actions::Actions;
use cluster::deployment::code_patterns::CodePatterns;
use cluster::deployment::{RestartPolicy, Rollback, UpgradeOrder};
use cluster::network::headers::Headers;
use console::time::Time;
use log_search::Patterns;
use records::node::NodeId;
use records::plan::TimeLimits;
use records::plan::layout::{FaultClass, MOST_NODES};
use records::plan::promises::Promises;

/// Contents of a system file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Version of the format: `1`.
    pub format: u32,
    /// One sentence about the database, for `ordeal list`.
    #[serde(default)]
    pub about: String,
    /// The database's name for `scripts/install-databases`. Ordeal needs it to find the programs that this script
    /// installs outside `PATH`.
    pub install: Option<Install>,
    /// Names of up to eight extra ports of each node, in addition to the client port and the peer port. Use them as
    /// `{port.NAME}`. To give them fixed numbers, write a table instead of a list.
    #[serde(default)]
    pub ports: Ports,
    /// Values of the placeholders `{setting.NAME}`, which `--setting` changes.
    #[serde(default)]
    pub settings: Settings,
    /// Lists of values from which the swarm picks at random for each episode. A name that begins with a dash is a flag
    /// of the node, and any other name is a setting.
    #[serde(default)]
    pub vary: Vary,
    /// Name and description of each variant. The reader takes them out of the file before it reads the rest.
    #[serde(skip)]
    pub variants: Vec<(String, String)>,
    /// Lines of the fields.
    #[serde(skip)]
    pub places: Places,
    /// Remarks on the Compose file. The reader turns that file into tables before it reads the rest.
    #[serde(skip)]
    pub compose: super::compose::Remarks,
    /// The commands of `ordeal crash`, if the tables were translated from them.
    #[serde(skip)]
    pub crash: Option<super::crash::Translation>,
    /// How a node starts.
    ///
    /// The reader moves it to `services`.
    #[serde(rename = "node")]
    pub node_table: Option<Node>,
    /// The kinds of servers, if the system has several. Use this instead of `node`.
    ///
    /// The reader moves them to `services`.
    #[serde(default, rename = "services")]
    pub service_tables: BTreeMap<String, Node>,
    /// All services, in the order of their nodes. Clients talk to the first.
    #[serde(skip)]
    pub services: Vec<Node>,
    /// Size, setup and time limits of the whole cluster.
    #[serde(default)]
    pub cluster: Cluster,
    /// How clients reach the database. A list is the short form of `client.program`.
    #[serde(default, deserialize_with = "client")]
    pub client: Client,
    /// How to find the leader. Without this table and without the client's verb `status`, faults that target the leader
    /// hit a random node.
    pub leader: Option<Leader>,
    /// A command that preloads data faster than the client can.
    pub preload: Option<super::preload::PreloadTable>,
    /// Commands that an operator would run, by name. Ordeal can inject each action like a fault. At most 32.
    #[serde(default)]
    pub actions: Actions,
    /// How to take a backup, and how to restore it.
    pub(super) backup: Option<BackupTable>,
    /// Your own test commands, which generate load and check the data.
    #[serde(default)]
    pub commands: CommandsTable,
    /// Your own checks, by name.
    #[serde(default)]
    pub checks: BTreeMap<String, CheckTable>,
    /// Log lines with a special meaning. Each string is a regular expression.
    #[serde(default)]
    pub log: Patterns,
    /// Which functions are the database's own code, for coverage and failpoints.
    #[serde(default)]
    pub coverage: CodePatterns,
    /// The guarantees that the database documents.
    #[serde(default)]
    pub promises: Promises,
}

impl Config {
    /// Returns the value of a placeholder such as `setting.reads`. `None` if it names no setting.
    pub fn setting(&self, placeholder: &str) -> Option<String> {
        let name = placeholder.strip_prefix("setting.")?;
        Some(self.settings.get(name)?.0.clone())
    }

    /// Returns the time limits that the file sets.
    pub fn limits(&self) -> TimeLimits {
        TimeLimits {
            command: None,
            operation: self.client.timeout.map(|time| time.0),
            start: self.cluster.starts_within.map(|time| time.0),
            failover: self.cluster.fails_over_within.map(|time| time.0),
            outage: None,
        }
    }
}

/// One service: how its nodes start. All texts may have placeholders.
///
/// The derived `Default` only fills the omitted fields that name no default of their own.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Node {
    /// Name of the service.
    #[serde(skip)]
    pub name: String,
    /// Name of its table, for messages.
    #[serde(skip)]
    pub table: String,
    /// Number of the service's nodes. With several services, the default is 1.
    pub nodes: Option<Size>,
    /// Name of a group of services that form one cluster, with one majority and one leader. You can use this name
    /// wherever a service's name is allowed.
    pub group: Option<String>,
    /// `false` exempts the service from faults.
    #[serde(default = "yes")]
    pub faults: bool,
    /// `true` for a job that runs once, such as a migration. The job must exit with 0 before the load begins, and gets
    /// no faults.
    pub once: bool,
    /// `true` if the service may finish, so that exit code 0 does not count as a crash. This does not apply if a fault
    /// has stopped the node before, or if clients talk to it. For a Compose file, Ordeal guesses the value.
    pub may_complete: Option<bool>,
    /// `true` if the service's own command generates the load and reports assertions.
    pub load: Option<bool>,
    /// `true` if a fault may stop this service only when the fault names it. That is the default for a container that
    /// runs the test commands.
    pub spared: Option<bool>,
    /// Kinds of faults that the service does not get.
    pub exempt_from: BTreeSet<FaultClass>,
    /// Restart policy for a node that exits, as in Docker. The default is `no`. Once the cluster is ready, an exit with
    /// an error still counts as a crash, and the node is restarted at most five times.
    pub restart: RestartPolicy,
    /// Services that must be ready before this service first starts. To wait for another stage than `ready`, write a
    /// table.
    pub after: Names<Stage>,
    /// Host name of a node. It may contain `{id}` and `{name}`. The default is `{name}` for a service, and the
    /// machine's host name in `[node]`.
    pub hostname: Option<String>,
    /// Further names that resolve to a node. They may have `{id}` and `{name}`.
    pub aliases: Vec<String>,
    /// Each name of a node also resolves as `NAME.DOMAIN`.
    pub domains: Vec<String>,
    /// A fixed IPv4 address for each node, outside `10.77.0.0/24`.
    pub addresses: Vec<Ipv4Addr>,
    /// Fixed port for clients.
    pub client_port: Option<NonZeroU16>,
    /// Fixed port for peers.
    pub peer_port: Option<NonZeroU16>,
    /// Further ports of this service. A table gives them fixed numbers.
    ///
    /// The reader adds those that all services have.
    pub ports: Ports,
    /// Ports that speak HTTP, on which `request-point` can make single requests fail: `true` for the client port, or up
    /// to eight port names and numbers. For S3 images that Ordeal recognizes, the S3 port is the default.
    pub http: Option<Marks>,
    /// How to find the leader of this service.
    pub leader: Option<Leader>,
    /// Changes to `client.settings` for this service. With this field, the client also sends the verbs `setup` and
    /// `status` to this service.
    pub client_settings: Option<toml::Table>,
    /// The program under test, if `command` begins with a wrapper such as a shell. `{binary}` is its path, and `--binary`
    /// replaces it.
    pub binary: Option<String>,
    /// Program and arguments. A path is relative to the system file's directory. With an image, the default is the
    /// image's command, unless `entrypoint` is set.
    pub command: Vec<String>,
    /// Up to eight programs by name, instead of `command`. Not available with an image.
    pub programs: BTreeMap<String, Program>,
    /// Name of the program in `programs` that gets `--binary`, `--node-flag` and `peer_arguments`.
    pub tested: Option<String>,
    /// `true` turns `--node-flag=--name=value` into the two arguments `--name` and `value`.
    pub split_flags: bool,
    /// Resource faults that cannot work on this program. For example, Go and Java reserve memory in advance, so
    /// `memory` has no effect on them.
    pub without_faults: Vec<LimitFault>,
    /// User that runs the node and its setup, if Ordeal runs as root. With an image: `USER` or `USER:GROUP`, instead of
    /// the image's user.
    pub user: Option<String>,
    /// Environment variables. With an image, they add to the image's.
    pub environment: BTreeMap<String, String>,
    /// Files to write before the first start: the content for each path below `{data}`.
    pub files: BTreeMap<String, String>,
    /// Commands to run before the first start, such as `initdb`.
    pub setup: Vec<Vec<String>>,
    /// Commands to run after each start, such as one that unseals the store. Each is repeated until it succeeds.
    #[serde(deserialize_with = "commands")]
    pub after_start: Vec<Vec<String>>,
    /// Template for each node in the list `{peers}`. The default is `{peer}`.
    #[serde(default = "each")]
    pub peer: String,
    /// Separator of the nodes in `{peers}`. The default is a comma.
    #[serde(default = "separator")]
    pub peer_separator: String,
    /// Arguments that are added to the command once for each node in `{peers}`, such as `["--peer", "{id}={peer}"]`.
    pub peer_arguments: Vec<String>,
    /// `true` leaves the node itself out of `{peers}`.
    pub only_other_peers: bool,
    /// Further lists of nodes, for `{peers.NAME}`.
    pub peers: BTreeMap<String, Peers>,
    /// Command that succeeds once the node is ready. By default, a node is ready when it answers a read and a write.
    /// With an image, this command replaces `HEALTHCHECK`, and `[]` disables the health check.
    pub ready: Option<Vec<String>>,
    /// Time limit of `ready`. The default is `cluster.starts_within`.
    pub ready_timeout: Option<Time<1>>,
    /// Pause between two tries of `ready`.
    pub ready_interval: Option<Time<0>>,
    /// Flag that makes the program print its version, for reports and known failures. If an interpreter runs your
    /// server as a script, use `version_command` instead.
    pub version_flag: Option<String>,
    /// Command that prints the version, for a program that has no `version_flag`. The only placeholder allowed is
    /// `{binary}`.
    pub version_command: Vec<String>,
    /// Flags that `--node-flag` must not set. With this field, each `--node-flag` must look like `--name` or
    /// `--name=value`.
    pub fixed_flags: Vec<String>,
    /// If `true`, Ordeal runs a copy of the program, so that a rebuild cannot change it during a run. The program must
    /// not depend on other files in its directory.
    pub copy_binary: bool,
    /// `true` if the signal for a clean shutdown is SIGINT instead of SIGTERM.
    pub stops_by_interrupt: bool,
    /// Container image that each node runs, instead of programs on the host.
    pub image: Option<String>,
    /// That image, once a run has begun.
    #[serde(skip)]
    pub unpacked: Option<std::sync::Arc<images::Image>>,
    /// With an image: the entry point, which replaces the image's entry point.
    pub entrypoint: Option<Vec<String>>,
    /// With an image: the working directory, which is created if it is missing.
    pub working_directory: Option<String>,
    /// With an image: `true` runs an init process as PID 1, which reaps orphans and forwards signals.
    pub init: bool,
    /// With an image: `true` makes the root file system read-only, so that only mounts are writable.
    pub read_only: bool,
    /// With an image: the signal that stops PID 1. By default, the image's stop signal, or else SIGTERM.
    pub stop_signal: Option<String>,
    /// Extra time that a node gets for a clean shutdown. With an image: the time from the stop signal to SIGKILL, by
    /// default 10 s.
    pub stop_within: Option<Time<0>>,
    /// With an image: directories in memory, such as `/scratch:size=64m`.
    pub tmpfs: Vec<String>,
    /// With an image: volumes and bind mounts, as `[SOURCE:]TARGET[:OPTIONS]`.
    pub volumes: Vec<String>,
    /// With an image: whether a power loss also discards unsynced writes outside volumes. By default it does, unless
    /// the container keeps data in a volume.
    pub root_at_risk: Option<bool>,
    /// With an image: further groups of the user, by name or number.
    pub group_add: Vec<Text>,
    /// With an image: commands that run in the container after each start. The node is not ready until they have
    /// finished.
    pub post_start: Vec<Hook>,
    /// With an image: resource limits such as `{ memlock = -1, nofile = { soft = 1024, hard = 4096 } }`. A limit above
    /// the machine's hard limit is lowered, with a warning.
    pub ulimits: BTreeMap<String, Limit>,
    /// With an image: kernel parameters for the network or for IPC. A parameter that cannot be set on this machine is
    /// skipped, with a warning.
    pub sysctls: BTreeMap<String, Text>,
    /// With an image: `true` keeps standard input open, so that a shell waits instead of exiting.
    pub stdin_open: bool,
    /// With an image: further entries of `/etc/hosts`, as `NAME=ADDRESS`.
    pub extra_hosts: Vec<String>,
    /// With an image: `false` turns off Ordeal's name server in the container, so that the container can use port 53.
    /// That is the default if the image exposes this port.
    pub name_server: Option<bool>,
}

/// Reads one command, or a list of commands.
fn commands<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Vec<String>>, D::Error> {
    #[derive(Deserialize)]
    #[serde(
        untagged,
        expecting = "give a command as a list of words, such as [\"./unseal\", \"{client}\"], or a list of such commands"
    )]
    enum Commands {
        Several(Vec<Vec<String>>),
        One(Vec<String>),
    }

    Ok(match Commands::deserialize(input)? {
        Commands::Several(commands) => commands,
        Commands::One(command) => vec![command],
    })
}

fn yes() -> bool {
    true
}

/// Fault that lowers a limit of the nodes' processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LimitFault {
    /// The fault `fd-exhaustion`.
    FdExhaustion,
    /// The fault `memory`. Go and Java reserve much more than they use, so a limit does not reach them.
    Memory,
}

/// What the cluster needs as a whole.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Cluster {
    /// Services to which `--nodes`, `--binary`, `--upgrade-to` and `--node-flag` apply. They must all run the same
    /// program. By default, the service that clients talk to, or else the largest service.
    pub tested: Vec<String>,
    /// Number of nodes in runs without `--nodes`. The default is 5. The flag itself accepts only 1 to 9.
    pub nodes: Option<Size>,
    /// Smallest number of nodes that the file works for, also in a swarm.
    pub min_nodes: Option<Size>,
    /// Largest number of nodes that the file works for, also in a swarm.
    pub max_nodes: Option<Size>,
    /// Commands to run once, after all nodes have started. Each is repeated until it succeeds.
    pub setup: Vec<Vec<String>>,
    /// Node whose values the placeholders in `setup` get: a name such as `n1` (the default), `leader`, or `any` to try
    /// each node in turn.
    pub setup_on: SetupOn,
    /// Time within which all nodes must be ready. The default is 60 s.
    pub starts_within: Option<Time<1000>>,
    /// Time that the cluster needs to replace its leader. Half of all partitions, kills and pauses are extended by this
    /// time, so that they cause a failover.
    pub fails_over_within: Option<Time<0>>,
    /// Time to recover after the last heal, in addition to `fails_over_within`. The default is 60 s.
    pub recovers_within: Time<0, { 30 * 86_400 }>,
    /// How network faults are injected in runs without `--links`. The default, `packets`, works even if nodes advertise
    /// their own addresses, but needs the sandbox.
    pub links: Links,
    /// What to blame if the cluster does not start: this system `file` (the default, exit code 69) or the `database`
    /// (exit code 4).
    pub blame_for_failed_start: Blame,
    /// Order in which `--upgrade-to` takes the nodes, if the database prescribes one. The default is `random`.
    pub upgrade_order: UpgradeOrder,
    /// When the database allows a node to go back to the old version: `never` (the default), while the upgrade is
    /// `unfinished`, or `always`. `--upgrade-to` then tests that rollback too.
    pub rollback: Rollback,
}

/// Links that a file prefers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Links {
    /// Packets, where the machine allows them. They also work if nodes advertise their own addresses.
    Packets,
    /// Proxies.
    Proxies,
}

/// What is at fault if a cluster does not start. It decides the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Blame {
    /// The system file, as usually while it is new.
    File,
    /// The database, because the file is known to work.
    Database,
}

/// Number of nodes.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "i64")]
pub struct Size(pub u16);

impl TryFrom<i64> for Size {
    type Error = String;

    fn try_from(nodes: i64) -> Result<Size, String> {
        match u16::try_from(nodes) {
            Ok(nodes @ 1..=MOST_NODES) => Ok(Size(nodes)),
            _ => Err(format!(
                "a cluster has 1 to {MOST_NODES} nodes, not {nodes}"
            )),
        }
    }
}

/// Node that the setup commands of the cluster run against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum SetupOn {
    /// Always this one.
    Node(NodeId),
    /// The node that says that it leads.
    Leader,
    /// One node after the other, until the command succeeds.
    Any,
}

impl TryFrom<String> for SetupOn {
    type Error = String;

    fn try_from(name: String) -> Result<SetupOn, String> {
        match (name.as_str(), NodeId::parse(&name)) {
            ("leader", _) => Ok(SetupOn::Leader),
            ("any", _) => Ok(SetupOn::Any),
            (_, Some(node @ NodeId(1..=MOST_NODES))) => Ok(SetupOn::Node(node)),
            _ => Err(format!(
                "setup_on is '{name}': choose leader, any, or a node from n1 to n{MOST_NODES}"
            )),
        }
    }
}

impl Default for Cluster {
    fn default() -> Cluster {
        Cluster {
            tested: Vec::new(),
            nodes: None,
            min_nodes: None,
            max_nodes: None,
            setup: Vec::new(),
            setup_on: SetupOn::Node(NodeId(1)),
            starts_within: None,
            fails_over_within: None,
            // After a cut, TCP waits ever longer before it tries again.
            recovers_within: Time(Duration::from_secs(60)),
            links: Links::Packets,
            blame_for_failed_start: Blame::File,
            upgrade_order: UpgradeOrder::Random,
            rollback: Rollback::Never,
        }
    }
}

fn each() -> String {
    "{peer}".into()
}

pub(super) fn separator() -> String {
    ",".into()
}

/// How clients reach the database: by a client of Ordeal, by a program, or by HTTP requests.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Client {
    /// Service or group that clients talk to. Required if the system has several services.
    pub service: Option<String>,
    /// Fixed port at which that service listens for clients.
    pub port: Option<NonZeroU16>,
    /// Name of a client that comes with Ordeal, such as `postgres`.
    ///
    /// It is one of [`DRIVERS`].
    pub driver: Option<String>,
    /// Program that speaks the client protocol on its standard input and output.
    pub program: Option<Vec<String>>,
    /// `true` if the node's own program speaks the client protocol, as for a library.
    pub in_node: bool,
    /// Settings that the client gets in the handshake. Values may contain placeholders.
    pub settings: toml::Table,
    /// Nodes that serve clients. The default is `any`.
    pub served_by: ServedBy,
    /// Time limit of an operation. The default is 1 s.
    pub timeout: Option<Time<10>>,
    /// Levels for `--isolation`: `read-uncommitted`, `read-committed`, `repeatable-read` or `serializable`. Not
    /// available if the client consists of HTTP requests.
    pub isolation: Levels,
    /// HTTP request that reads a key.
    pub read: Option<Request>,
    /// HTTP request that writes a key.
    pub write: Option<Request>,
    /// HTTP request that sets a key if it holds an expected value.
    pub cas: Option<Request>,
    /// HTTP request that deletes a key.
    pub delete: Option<Request>,
    /// Size of the largest value that the database accepts, up to 1,000,000 bytes. Ordeal pads values up to this size,
    /// and 0 turns padding off.
    pub max_value_size: Option<usize>,
}

impl Client {
    /// Returns true if the file describes a client.
    pub fn is_given(&self) -> bool {
        self.speaks_protocol() || self.requests().next().is_some()
    }

    /// Returns true if a program answers the requests.
    pub(crate) fn speaks_protocol(&self) -> bool {
        self.driver.is_some() || self.program.is_some() || self.in_node
    }

    /// Returns the HTTP requests that the file describes, each with its verb.
    pub fn requests(&self) -> impl Iterator<Item = (&'static str, &Request)> {
        let all = [
            ("read", &self.read),
            ("write", &self.write),
            ("cas", &self.cas),
            ("delete", &self.delete),
        ];
        all.into_iter()
            .filter_map(|(verb, request)| Some((verb, request.as_ref()?)))
    }
}

/// Nodes that serve clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ServedBy {
    /// Every node answers, or refuses.
    #[default]
    Any,
    /// Only the answers of the leader count.
    Leader,
}

/// Reads the table `[client]`, or its short form: `client = ["python3", "client.py"]`.
fn client<'de, D: Deserializer<'de>>(input: D) -> Result<Client, D::Error> {
    struct TableOrProgram;
    impl<'de> Visitor<'de> for TableOrProgram {
        type Value = Client;

        fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
            to.write_str("a table, or a program with its arguments")
        }

        fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<Client, A::Error> {
            Client::deserialize(MapAccessDeserializer::new(table))
        }

        fn visit_seq<A: SeqAccess<'de>>(self, program: A) -> Result<Client, A::Error> {
            Ok(Client {
                program: Some(Vec::deserialize(SeqAccessDeserializer::new(program))?),
                ..Client::default()
            })
        }
    }
    input.deserialize_any(TableOrProgram)
}

/// One kind of HTTP request, and what its replies mean. Any other reply is an unknown outcome.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// The method. The default is `GET`.
    #[serde(default = "get")]
    pub method: String,
    /// The path. It may contain `{key}`. A write may also use `{value}`, and a `cas` may use `{old}` and `{new}`.
    pub path: String,
    /// The body, which is sent as JSON. It may contain the same placeholders as `path`.
    pub body: Option<String>,
    /// Up to 32 headers. Values may contain the same placeholders as `path`, and `{setting.NAME}`.
    #[serde(default)]
    pub headers: Headers,
    /// Status codes that mean success. The default is `[200]`. If no field lists the status code of a reply, the
    /// operation is indeterminate (`info`).
    #[serde(default = "ok")]
    pub ok: Vec<u16>,
    /// Status codes that mean that the key of a read or a delete is absent.
    #[serde(default)]
    pub absent: Vec<u16>,
    /// Status codes of a `cas` that found another value.
    #[serde(default)]
    pub mismatch: Vec<u16>,
    /// Status codes that mean that the operation did not happen and never will.
    #[serde(default)]
    pub not_done: Vec<u16>,
    /// JSON pointer to the value in the reply of a read. A missing or `null` value means that the key is absent.
    pub value: Option<String>,
    /// JSON pointer to a field in the reply of a `cas` that is `true` on success, and `false` on a mismatch.
    pub swapped: Option<String>,
}

fn get() -> String {
    "GET".into()
}

fn ok() -> Vec<u16> {
    vec![200]
}

/// How to find the leader.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Leader {
    /// Service or group that has the leader. By default, the service that clients talk to.
    pub service: Option<String>,
    /// Name of the port from `ports` that gets the request. By default, the client port.
    pub port: Option<String>,
    /// Path of a `GET` request that every node answers with JSON. Without a path, this table only says which service
    /// has the leader.
    pub path: Option<String>,
    /// Headers of that request, with placeholders.
    pub headers: Headers,
    /// JSON pointer to the node's role.
    pub role: Option<String>,
    /// Value of the role that the leader reports.
    pub is: serde_json::Value,
    /// JSON pointer to the term, if the database has one.
    pub term: Option<String>,
    /// JSON pointer to the node's log position, a number that grows with its log.
    pub position: Option<String>,
    /// JSON pointer to the position up to which the node has applied its log.
    pub applied: Option<String>,
    /// JSON pointer to the leader that the node follows: its `{id}` or its `{name}`.
    pub leader: Option<String>,
    /// Values of the role that a candidate reports.
    pub candidate: Vec<serde_json::Value>,
    /// JSON pointer to the commit index.
    pub commit: Option<String>,
    /// JSON pointer to the node that this node has voted for.
    pub vote: Option<String>,
    /// JSON pointer to a digest of the state at `applied`.
    pub digest: Option<String>,
    /// JSON pointer to the list of voters.
    pub voters: Option<String>,
    /// JSON pointer to the old voters of a joint configuration.
    pub outgoing: Option<String>,
    /// JSON pointer to the list of learners.
    pub learners: Option<String>,
    /// JSON pointer to the log index of the current membership configuration.
    pub members_index: Option<String>,
    /// JSON pointer to a value that changes whenever the server starts.
    pub incarnation: Option<String>,
}

/// Clients that come with Ordeal.
pub const DRIVERS: &[&str] = &[
    "etcd",
    "mongodb",
    "mysql",
    "nats",
    "node",
    "postgres",
    "rabbitmq",
    "redis",
    "s3",
    "zookeeper",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::isolation::Isolation;

    fn read_text(text: &str) -> Result<Config, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("my.toml");
        std::fs::write(&path, text).unwrap();
        super::super::reader::read(&path, None).map_err(|error| error.message)
    }

    const GOOD: &str = r#"
        format = 1
        [node]
        command = ["./server", "--id", "{id}", "--peers", "{peers}"]
        [client.read]
        path = "/{key}"
        value = "/value"
        [client.write]
        method = "PUT"
        path = "/{key}"
        body = '{"value":{value}}'
    "#;

    #[test]
    fn a_mistake_is_named_with_its_file_and_line_or_field() {
        assert!(read_text(GOOD).is_ok());
        let marked = format!("\u{feff}{}", GOOD.replace('\n', "\r\n"));
        assert!(read_text(&marked).is_ok(), "a byte-order mark and CRLF");
        for (from, to, part) in [
            (
                "format = 1",
                "format = 2\nnew_field = 1",
                "my.toml:2: format = 2: this Ordeal reads formats up to 1; upgrade Ordeal",
            ),
            (
                "{id}",
                "{port.rest}",
                "my.toml:4: node.command: the placeholder {port.rest} is unknown",
            ),
            (
                "format = 1",
                "format = 1\nports = ['a', 'a']",
                "my.toml:3: ports: 'a' is there twice",
            ),
            (
                "[node]",
                "ports = ['rest']\nleader = { port = 'rst', path = '/', role = '', is = 1 }\n[node]",
                "my.toml:4: leader.port: there is no port named 'rst'",
            ),
            (
                "[node]",
                "cluster.starts_within = 'soon'\n[node]",
                "my.toml:3: give a time from 1 s to 1 h",
            ),
            (
                "[node]",
                "cluster.setup_on = 'n0'\n[node]",
                "my.toml:3: setup_on is 'n0': choose leader, any",
            ),
            (
                "[client.read]",
                "[node.programs.a]\ncommand = ['a']\n[client.read]",
                "my.toml:4: node.command: the node also has programs",
            ),
            (
                "command =",
                "programs.a.command = ['a']\nprograms.b.command =",
                "node.tested: it is missing: choose the program that gets --binary and --node-flag from a, b",
            ),
            (
                "command =",
                "programs.a.started_by = 'c'\nprograms.b.command =",
                "my.toml:4: node.programs.a.started_by: there is no program with a command named 'c'",
            ),
            (
                "command =",
                "after_start = 'unseal'\ncommand =",
                "my.toml:4: give a command as a list of words",
            ),
            (
                "command =",
                "after_start = [['unseal', '{sharde}/key']]\ncommand =",
                "my.toml:4: node.after_start: the placeholder {sharde} is unknown",
            ),
            (
                "method =",
                "headers.X-Token = '{token}'\nmethod =",
                "my.toml:9: client.write.headers: the placeholder {token} is unknown",
            ),
            (
                "[node]",
                "promises.partial_writes = true\n[node]",
                "my.toml:3: promises.partial_writes: reads would see such a write come and go",
            ),
            ("command =", "comand =", "my.toml:4: unknown field `comand`"),
            (
                "{id}",
                "{ID}",
                "my.toml:4: node.command: the placeholder {ID} is unknown",
            ),
            (
                "/{key}",
                "/{keys}",
                "my.toml:6: client.read.path: the placeholder {keys} is unknown",
            ),
            (
                "value = \"/value\"",
                "",
                "my.toml:5: client.read.value: it is missing",
            ),
            (
                "[client.write]",
                "[client.cas]",
                "client.write: it is missing",
            ),
            (
                "\"PUT\"",
                "\"P T\"",
                "my.toml:9: client.write.method: 'P T' is no HTTP method",
            ),
            (
                "[client.read]",
                "[client]\nmax_value_size = 1000001\n[client.read]",
                "client.max_value_size: it is too large",
            ),
            (
                "[client.read]",
                "[client]\nmax_value_size = 9\n[client.read]",
                "{value_text}",
            ),
            (
                "[client.read]",
                "[client]\nprogram = [\"a\"]\n[client.read]",
                "choose one",
            ),
            (
                "[client.read]",
                "[client]\ndriver = \"rediss\"\n[client.read]",
                "my.toml:6: client.driver: there is no driver named 'rediss'",
            ),
            (
                "[client.read]",
                "[client.isolation.serializable]\npromise = \"serializable\"\n[client.read]",
                "my.toml:5: client.isolation: requests over HTTP have no settings",
            ),
        ] {
            let problem = read_text(&GOOD.replace(from, to)).unwrap_err();
            assert!(problem.contains(part), "{to}: {problem}");
        }
    }

    const LEVELS: &str = r#"
        format = 1
        [node]
        command = ["./server"]
        [client]
        driver = "postgres"
        [client.settings]
        user = "me"
        session = "SET weak"
        [client.isolation.read-committed]
        promise = "PL-2"
        default = true
        [client.isolation.serializable]
        promise = "serializable"
        settings = { session = "SET strong" }
    "#;

    #[test]
    fn each_level_has_its_settings_and_its_promise() {
        let client = read_text(LEVELS).unwrap().client;
        let terms = |level| {
            client
                .terms(level)
                .map(|terms| (terms.level, terms.promise))
        };
        let weak = (Some(Isolation::ReadCommitted), Some("read-committed"));
        assert_eq!(terms(None), Ok(weak), "the default");
        assert_eq!(terms(Some(Isolation::ReadCommitted)), Ok(weak));
        let strong = (Some(Isolation::Serializable), Some("serializable"));
        assert_eq!(terms(Some(Isolation::Serializable)), Ok(strong));
        let problem = terms(Some(Isolation::RepeatableRead)).unwrap_err();
        assert_eq!(
            problem,
            "it has no isolation level repeatable-read: choose from read-committed, serializable"
        );
        let session = |level| {
            client.at(level).settings["session"]
                .as_str()
                .map(String::from)
        };
        assert_eq!(session(None).as_deref(), Some("SET weak"));
        assert_eq!(session(Some("read-committed")).as_deref(), Some("SET weak"));
        assert_eq!(session(Some("serializable")).as_deref(), Some("SET strong"));
        assert_eq!(
            client.at(Some("serializable")).settings["user"].as_str(),
            Some("me")
        );
    }

    #[test]
    fn a_mistake_in_the_levels_is_named() {
        for (from, to, part) in [
            (
                "isolation.read-committed",
                "isolation.read-comitted",
                "my.toml:10: client.isolation.read-comitted: there is no isolation level named 'read-comitted': did you mean 'read-committed'?",
            ),
            (
                "PL-2",
                "PL-9",
                "my.toml:11: client.isolation.read-committed.promise: PL-9 is no consistency model",
            ),
            (
                "settings =",
                "default = true\nsettings =",
                "client.isolation.serializable.default: read-committed is the default, too",
            ),
        ] {
            let problem = read_text(&LEVELS.replace(from, to)).unwrap_err();
            assert!(problem.contains(part), "{to}: {problem}");
        }
    }
}
