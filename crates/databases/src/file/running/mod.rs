//! Cluster that a system file describes: its clients, and what the harness learns about its nodes.

mod after_start;
mod deployment;
mod exchanges;
mod hooks;
mod journal;
mod order;
mod readiness;
mod replica;
mod restore;
mod setup;
mod status;
mod step;
mod to_leader;

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::os::fd::OwnedFd;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::{Duration, Instant};

use serde_json::Value;
use workloads::Op;
use workloads::native_lock::LockAct;
use workloads::native_queue::QueueAct;

use super::remarks::Remarks;
use crate::file::child::Start;
use crate::file::commands::Commands;
use crate::file::config::{ServedBy, SetupOn};
use crate::file::http::Http;
use crate::file::in_node::{Caller, Endpoint};
use crate::file::linked::LinkedDriver;
use crate::file::operator::FileOperator;
use crate::file::program::Program;
use crate::file::running::status::Roles;
use crate::file::running::step::Step;
use crate::file::suite::OwnSuite;
use crate::file::{ClientProgram, template};
use crate::http::http_from;
use crate::messages::Hello;
use cluster::deployment::backups::Archive;
use cluster::deployment::{Client, Error, Library as _, Probes as _, Reports};
use console::exit;
use records::node::NodeId;
use records::plan::Plan;
use records::plan::TimeLimits;
use records::plan::client_load::ClientLoad;
use records::run::backups;
use records::run::copies::Outcome;
use records::run::observation::NodeStatus;
use stdx::sync::lock;

/// Key with which the harness checks whether a node answers. No workload uses it.
const PROBE: &str = "ordeal-probe";
/// Such a check gets the time limit of an operation, divided by this.
const PROBE_SHARE: u32 = 2;

/// Running cluster. Its clones share all state.
#[derive(Clone)]
pub struct Cluster {
    commands: Arc<Commands>,
    operator: Arc<FileOperator>,
    suite: Arc<OwnSuite>,
    /// Program of the clients. `None` if they have none of their own.
    client: Option<Arc<ClientProgram>>,
    /// What the clients announce.
    hello: Arc<Hello>,
    limits: TimeLimits,
    load: Arc<ClientLoad>,
    /// Size up to which some values of a library are larger than the load's. 0 if all values have the same size.
    largest_value: usize,
    /// Roles by the name of their group.
    roles: Arc<Mutex<BTreeMap<String, Roles>>>,
    /// Processes and networks of the nodes. They own this deployment.
    hosts: Arc<OnceLock<Weak<cluster::Cluster>>>,
    /// Network of client programs. Set before the first client starts.
    network: Arc<OnceLock<Option<Arc<OwnedFd>>>>,
    http: reqwest::Client,
    probes: BTreeMap<NodeId, Arc<Probe>>,
    /// Error of a setup, or of the start of a node that had to wait.
    failed_start: Arc<OnceLock<String>>,
    /// True if the nodes begin with the files of a cluster that was set up.
    skips_setup: Arc<AtomicBool>,
    /// When the client program began to fail, and its last mistake.
    mistake: Arc<Mutex<Option<(Instant, String)>>>,
    remarks: Arc<Mutex<Remarks>>,
    archive: Arc<Archive>,
    failed_restore: Arc<OnceLock<Outcome>>,
}

/// State of the checks of one node.
#[derive(Default)]
struct Probe {
    starts: hooks::Starts,
    /// Used only with `client.in_node`.
    endpoint: Arc<Endpoint>,
    after_start: after_start::AfterStart,
    client: tokio::sync::Mutex<Option<Connection>>,
    /// Client that asks for the members. With the other one, the node would seem silent meanwhile.
    for_members: tokio::sync::Mutex<Option<Connection>>,
    /// True if the port has been open and the command `ready` has succeeded.
    is_ready: AtomicBool,
    /// True if a port that its container exposes has been open.
    has_listened: AtomicBool,
    /// Time and error of the last failure of that command.
    not_ready: Mutex<Option<(Instant, String)>>,
    /// When the port for clients last accepted a new connection.
    accepted: Mutex<Option<Instant>>,
    /// Set when the setup of the node's group is done.
    set_up: OnceLock<()>,
    /// Step at which that setup waits.
    setting_up: Mutex<Option<Step>>,
    /// Set when the node has answered a read and a write.
    served: OnceLock<()>,
    /// Step that the last check did not pass.
    step: Mutex<Option<Step>>,
}

/// Client of one node.
enum Connection {
    Http(Http),
    Program(Box<Program>),
}

impl Deref for Connection {
    type Target = dyn Client;

    fn deref(&self) -> &Self::Target {
        match self {
            Connection::Http(http) => http,
            Connection::Program(program) => &**program,
        }
    }
}

impl DerefMut for Connection {
    fn deref_mut(&mut self) -> &mut Self::Target {
        match self {
            Connection::Http(http) => http,
            Connection::Program(program) => &mut **program,
        }
    }
}

impl Cluster {
    /// Creates the cluster and starts nothing. `hello` is that of the client program.
    ///
    /// # Errors
    /// The file needs a node or a leader that the run lacks: exit code 65. No HTTP client can be
    /// created: exit code 70.
    pub(super) fn new(
        commands: Arc<Commands>,
        suite: OwnSuite,
        client: Option<ClientProgram>,
        hello: Hello,
        plan: &Plan,
    ) -> Result<Cluster, exit::Error> {
        let limits = plan.limits();
        let load = plan.stimulus.load.clone();

        // A value above an unknown limit could make a correct library fail.
        let limit = commands
            .config
            .client
            .max_value_size
            .or(hello.features.max_value_size);
        let largest_value = limit.filter(|_| plan.stimulus.crash_states && load.value_size > 0);

        let nodes = commands.addresses.nodes();
        let probes: BTreeMap<NodeId, Arc<Probe>> =
            nodes.map(|node| (node, Arc::default())).collect();
        let endpoints = probes
            .iter()
            .map(|(node, probe)| (*node, probe.endpoint.clone()));
        let operator = FileOperator {
            commands: commands.clone(),
            endpoints: endpoints.collect(),
        };

        let cluster = Cluster {
            http: http_from(None, limits.operation() / PROBE_SHARE)?,
            probes,
            hello: Arc::new(hello),
            archive: Arc::new(Archive::new(
                commands
                    .addresses
                    .folder()
                    .join("nodes")
                    .join(backups::DIRECTORY),
            )),
            failed_restore: Arc::default(),
            limits,
            load: Arc::new(load),
            largest_value: largest_value.unwrap_or(0),
            operator: Arc::new(operator),
            commands,
            suite: Arc::new(suite),
            client: client.map(Arc::new),
            network: Arc::default(),
            roles: Arc::default(),
            hosts: Arc::default(),
            failed_start: Arc::default(),
            skips_setup: Arc::default(),
            mistake: Arc::default(),
            remarks: Arc::default(),
        };
        let needs_roles = |field| {
            (
                field,
                format!(
                    "{field} = \"leader\" needs to know who leads: add the table [leader], or let the client speak status (for SQL, client.settings.status)"
                ),
            )
        };
        let config = &cluster.commands.config;
        let led = cluster.commands.addresses.layout().led();
        let knows_leader = led
            .first()
            .is_some_and(|node| cluster.reports_of(*node) != Reports::Nothing);
        let (field, problem) = match config.cluster.setup_on {
            SetupOn::Node(node) if !cluster.probes.contains_key(&node) => ("cluster.setup_on",
                format!("cluster.setup_on names {node}: choose another node, or give more --nodes")),
            SetupOn::Leader if !knows_leader => needs_roles("cluster.setup_on"),
            _ if cluster.is_served_by_leader() && !cluster.knows_roles(NodeId(1)) => needs_roles("client.served_by"),
            _ if config.leader.is_some() && !knows_leader => ("leader.service",
                "leader.service names a service whose roles are unknown: add path, role and is, or give the service client_settings".into()),
            _ => return Ok(cluster),
        };
        Err(exit::Error::new(
            exit::DAMAGED,
            format!("{}: {problem}", config.places.of(field, None)),
        ))
    }

    fn hosts(&self) -> Result<Arc<cluster::Cluster>, Step> {
        self.hosts
            .get()
            .and_then(Weak::upgrade)
            .ok_or(Step::Process)
    }

    /// Returns true if the workload's clients talk to a node.
    fn has_clients(&self, node: NodeId) -> bool {
        let Commands {
            addresses, config, ..
        } = &*self.commands;
        config.client.is_given() && addresses.layout().service_of(node).has_clients
    }

    /// Returns true if the harness checks a node with a client.
    fn is_asked(&self, node: NodeId) -> bool {
        self.has_clients(node) || self.commands.described(node).client_settings.is_some()
    }

    fn speaks(&self, verb: &str) -> bool {
        self.hello.verbs.iter().any(|known| known == verb)
    }

    fn is_served_by_leader(&self) -> bool {
        self.commands.config.client.served_by == ServedBy::Leader
    }

    /// Creates the client with which the harness checks a node.
    fn prober(&self, node: NodeId) -> Connection {
        self.connection(node, self.limits.operation() / PROBE_SHARE, false, true)
    }

    /// Creates a client. Those of the harness itself are outside the clients' network, so that faults
    /// do not reach them.
    fn connection(
        &self,
        node: NodeId,
        timeout: Duration,
        follows_leader: bool,
        of_harness: bool,
    ) -> Connection {
        let Commands {
            addresses, config, ..
        } = &*self.commands;
        if self.is_embedded_in(node) {
            let caller = Caller::new(
                self.probes[&node].endpoint.clone(),
                self.value_size(of_harness),
            )
            .with_large_values(self.largest_value);
            let program = Program::in_node(caller, node, timeout).sharing(self.remarks.clone());
            return Connection::Program(Box::new(program));
        }

        let Some(client) = &self.client else {
            let http = Http::new(addresses, config, node, timeout, follows_leader, of_harness);
            return Connection::Http(http.padding(self.value_size(of_harness)));
        };
        let greeting = self.greeting(node, timeout, follows_leader, of_harness);
        let log = addresses.folder().join("nodes/clients.log");

        if let Some(name) = self.linked_driver() {
            let from = addresses.workers().filter(|_| !of_harness);
            let driver = LinkedDriver::new(name, greeting, from, log);
            let program = Program::linked(driver, node, timeout).sharing(self.remarks.clone());
            return Connection::Program(Box::new(program));
        }

        let (commands, program) = (self.commands.clone(), client.path.clone());
        let arguments = client.arguments.clone();
        let start = Start {
            command: Box::new(move || {
                let mut command = commands.addresses.command(&program);
                command.args(&arguments).current_dir(&commands.folder);
                command
            }),
            network: match of_harness {
                true => None,
                false => self.network.get().cloned().flatten(),
            },
            log,
            greeting,
        };
        Connection::Program(Box::new(
            Program::new(start, node, timeout).sharing(self.remarks.clone()),
        ))
    }

    /// Returns the name of the file's driver, if that runs inside the harness.
    fn linked_driver(&self) -> Option<&str> {
        let driver = self.commands.config.client.driver.as_deref();
        driver.filter(|name| clients::DRIVERS.contains(name))
    }

    /// Returns the first line for a program that speaks the client protocol.
    fn greeting(
        &self,
        node: NodeId,
        timeout: Duration,
        follows_leader: bool,
        of_harness: bool,
    ) -> protocol::Greeting {
        let Commands {
            addresses, config, ..
        } = &*self.commands;
        let address = |node: NodeId| match of_harness {
            true => addresses.client(node),
            false => addresses.client_address(node),
        };
        let nodes = (addresses.alternatives(node).into_iter())
            .map(|node| (node.to_string(), address(node).to_string()));
        let mut settings = config.client.settings.clone();
        settings.extend(
            self.commands
                .described(node)
                .client_settings
                .clone()
                .unwrap_or_default(),
        );
        let settings = serde_json::to_value(settings).unwrap_or_default();
        let value = |name: &str| {
            if of_harness {
                self.commands.value(name, node, node)
            } else {
                self.commands.value_for_clients(name, node)
            }
        };
        let settings = template::fill_all(settings, &|text| template::fill(text, value));
        protocol::Greeting {
            node: node.to_string(),
            nodes: nodes.collect(),
            timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            follows_leader,
            settings: serde_json::from_value(settings).unwrap_or_default(),
            value_size: self.value_size(of_harness),
            txn_pause_ms: self.load.txn_pause_ms.unwrap_or_default(),
            open_watches: self.load.open_watches,
            ..Default::default()
        }
    }

    fn value_size(&self, of_harness: bool) -> usize {
        // Probes are frequent, and have little time.
        if of_harness { 0 } else { self.load.value_size }
    }

    /// Notes whether the client program works.
    fn note(&self, client: &Connection) {
        let broken = match client {
            Connection::Program(program) => program.broken(),
            Connection::Http(_) => None,
        };
        let mut mistake = lock(&self.mistake);
        *mistake = broken.map(|text| {
            let since = mistake
                .as_ref()
                .map_or_else(Instant::now, |(since, _)| *since);
            (since, text.to_owned())
        });
    }

    /// Checks that the node answers a read, and a write with success or a refusal: a standby refuses
    /// all writes.
    async fn answers(&self, client: &mut Connection) -> Result<(), Step> {
        if !self.speaks("read") {
            return self.answers_without_keys(client).await;
        }
        let write = Op::Write {
            key: PROBE.into(),
            value: 1,
        };
        // Workloads with conditional transactions account for every revision of the store.
        let write = (!self.speaks("conditional-txn")).then_some(write);
        // On a shared store, these commits would compete with those of the workload.
        let write = write.filter(|_| !self.commands.config.client.in_node);
        // A dump has this key too, and its insert would fail.
        let write = write.filter(|_| !self.commands.is_copy());
        for op in [Op::Read { key: PROBE.into() }].into_iter().chain(write) {
            let result = client.invoke(&op).await;
            self.note(client);
            match (&op, result) {
                (_, Err(error @ Error::Indefinite(_))) | (Op::Read { .. }, Err(error)) => {
                    return Err(Step::of_probe(op.f(), error, client));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that the node answers a client that has only a queue, locks, sets or transactions.
    async fn answers_without_keys(&self, client: &mut Connection) -> Result<(), Step> {
        let key = PROBE.into();
        let op = if self.speaks("status") {
            return self.status_by_client(client).await.map(drop);
        } else if self.speaks("consume") {
            let act = QueueAct::Consume;
            Op::Queue { key, act }
        } else if self.speaks("txn") || self.speaks("list") {
            workloads::ReadWriteTxn(vec![workloads::Step::Read(key)])
        } else {
            // "Another one has it" is an answer, too.
            let (holder, act) = (0, LockAct::Acquire { ttl_ms: 1000 });
            Op::Lock { key, holder, act }
        };
        let result = client.invoke(&op).await;
        self.note(client);

        // A program without transactions gets that read as `list`.
        let verb = match op.f() {
            "txn" if !self.speaks("txn") => "list",
            verb => verb,
        };
        result
            .map(drop)
            .map_err(|error| Step::of_probe(verb, error, client))
    }

    /// Takes a node through the steps of its start, and then asks for its status.
    async fn check(
        &self,
        node: NodeId,
        probe: &Probe,
        client: &mut Option<Connection>,
    ) -> Result<NodeStatus, Step> {
        let hosts = self.hosts()?;
        if !hosts.processes().has_started(node) {
            return Err(self.awaited(&hosts, node).unwrap_or(Step::Process));
        }
        if self.commands.described(node).once {
            return Err(Step::End);
        }
        // The kernel accepts connections for a paused process.
        if !self.is_asked(node)
            && (!hosts.processes().is_running(node) || hosts.processes().is_paused(node))
        {
            return Err(Step::Process);
        }
        if self.awaits_hooks(node) {
            return Err(Step::Hooks(self.place_of_hooks(node)));
        }
        let is_set_up = probe.set_up.get().is_some();
        let after_start = self.is_past_start(node);
        // The setup and `after_start` may wait for each other, so a message needs the errors of both.
        if let Err(Step::AfterStart(own)) = &after_start
            && let Some(setup @ Step::Setup(..)) =
                lock(&probe.setting_up).as_ref().filter(|_| !is_set_up)
        {
            return Err(Step::AfterStart(format!("{own}; and for {setup}")));
        }
        after_start?;
        // A refused connection is a certain failure of an operation, but no answer.
        self.listens(node).await?;
        let setup = || lock(&probe.setting_up).clone().unwrap_or(Step::Process);
        // `ready` may look for the result of the setup. But the setup may need a node that waits for this one.
        if !is_set_up
            && hosts
                .nodes()
                .iter()
                .all(|node| hosts.processes().has_started(*node))
        {
            return Err(setup());
        }
        self.is_ready(node, probe).await?;
        if !is_set_up {
            return Err(setup());
        }
        if !self.is_asked(node) {
            return match &self.commands.described(node).leader {
                Some(leader) => self.status_by_http(node, leader).await,
                None => Ok(status::status("member", &Value::Null)),
            };
        }
        let client = client.get_or_insert_with(|| self.prober(node));
        if !self.knows_roles(node) {
            self.answers(client).await?;
            return Ok(status::status("member", &Value::Null));
        }
        if self.has_clients(node) && probe.served.get().is_none() {
            if self.is_served_by_leader() {
                let status = self.status_of(client).await?;
                if !status.role.leads() {
                    return Ok(status);
                }
            }
            self.answers(client).await?;
            let _ = probe.served.set(());
        }
        self.status_of(client).await
    }
}
