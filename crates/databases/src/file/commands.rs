//! Commands of a system file: how they are filled in for each node, and how they start.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use images::{Image, Name};
use sandbox::container::Entry;
use sandbox::isolation;
use sandbox::links::LinkBackend;
use tracing::debug;

use super::config::{Config, Node};
use super::install::Search;
use super::programs::Program;
use super::redraw::Redraw;
use super::volumes::Placed;
use super::{BINARY, advertised, containers, driver, template};
use crate::prepared::Prepared;
use crate::server_user::ServerUser;
use cluster::network::addresses::Origin;
use cluster::network::addresses::RunAddresses;
use cluster::os::debug_log;
use cluster::os::environment::ask_for_backtraces;
use cluster::tools::{Output, Tool};
use console::exit::{self, Error};
use log_search::BACKTRACES;
use records::node::{CLIENTS, NodeId};
use records::run::backups;
use stdx::sync::lock;

/// Number of last lines of a failed command that a message quotes.
const LINES: usize = 5;

/// Name of the directory `{shared}`, beside those of the nodes.
const SHARED: &str = "shared";

/// Everything that the commands of one run need.
pub struct Commands {
    /// Addresses and folders of the run.
    pub addresses: Arc<RunAddresses>,
    /// Contents of the system file.
    pub config: Arc<Config>,
    /// Folder of the system file.
    pub folder: PathBuf,
    binary: PathBuf,
    /// Volumes of all containers.
    pub(super) volumes: Vec<Placed>,
    /// Flags that the user adds to each node's command.
    flags: Vec<String>,
    /// Users by name. There are none unless root runs the harness.
    users: BTreeMap<String, ServerUser>,
    /// Folder with the data of all nodes, by a path that the servers' user can enter.
    pub(super) nodes: PathBuf,
    /// Names of the `sysctls` that this machine cannot set.
    pub(super) refused_sysctls: BTreeSet<String>,
    /// What an upgrade or an action has changed in the start of each node.
    changed: Mutex<BTreeMap<NodeId, Changed>>,
    pub(super) redraw: Redraw,
}

/// Changes of the start of one node.
#[derive(Clone, Default)]
struct Changed {
    binary: Option<PathBuf>,
    image: Option<Arc<Image>>,
    flags: Vec<String>,
}

/// Returns a tool that runs on a node.
pub(super) fn tool_on(node: NodeId, name: &str) -> Tool {
    Tool {
        name: name.into(),
        node: Some(node),
    }
}

impl Commands {
    /// Finds the user and the folder that the nodes need.
    ///
    /// # Errors
    /// Exit code 66 if there is no such user, or if the user may not enter the folder.
    pub fn new(
        addresses: Arc<RunAddresses>,
        config: Arc<Config>,
        folder: PathBuf,
        binary: PathBuf,
        flags: Vec<String>,
    ) -> Result<Commands, Error> {
        let mut users = BTreeMap::new();
        for name in config.services.iter().flat_map(Node::users) {
            let user = ServerUser::find(name).map_err(|why| Error::new(exit::MISSING, why))?;
            users.extend(user.map(|user| (name.to_owned(), user)));
        }
        let nodes = match users.values().next() {
            Some(user) => user.folder_of_nodes(&addresses, &[&folder, &binary])?,
            None => addresses.visible_nodes().into(),
        };
        addresses.tools().set_up(&config.log, &nodes);

        // The system files of an installed Ordeal are in the home of root. Their programs need nothing there.
        let enters = users.values().all(|user| user.enters(&folder));
        let mut commands = Commands {
            addresses,
            config,
            folder: if enters { &folder } else { &nodes }.clone(),
            volumes: Vec::new(),
            binary,
            flags,
            users,
            nodes,
            refused_sysctls: BTreeSet::new(),
            changed: Mutex::default(),
            redraw: Redraw::default(),
        };
        commands.volumes = (commands.place_volumes(&folder))
            .map_err(|problem| Error::new(exit::DAMAGED, problem))?;
        Ok(commands)
    }

    /// Returns the directory `{shared}`, if the file uses it. Containers have it at the same path.
    pub(super) fn shared(&self) -> Option<PathBuf> {
        let is_used = self.config.places.mentions("{shared}");
        is_used.then(|| self.nodes.join(SHARED))
    }

    /// Returns that directory and the one of the backups, as far as the file uses them.
    pub(super) fn shared_directories(&self) -> impl Iterator<Item = PathBuf> {
        let of_backups = self
            .config
            .backup
            .as_ref()
            .map(|_| self.nodes.join(backups::DIRECTORY));
        self.shared().into_iter().chain(of_backups)
    }

    /// Creates those directories. They are on no node's disk, so no fault reaches them.
    ///
    /// # Errors
    /// Exit code 73.
    pub(super) fn create_shared(&self) -> Result<(), Error> {
        // Each service may have a user of its own.
        self.shared_directories().try_for_each(|shared| {
            std::fs::create_dir_all(&shared)
                .and_then(|()| std::fs::set_permissions(&shared, Permissions::from_mode(0o777)))
                .map_err(|error| records::cannot_write(&shared, &error))
        })
    }

    /// Returns the value of `{backup}`.
    pub(super) fn backup_path(&self, number: u32) -> String {
        format!("{}/{}/{number}", self.nodes.display(), backups::DIRECTORY)
    }

    /// Returns the number of the backup that the cluster was made for.
    pub(super) fn restored_backup(&self) -> Option<u32> {
        match self.addresses.origin()? {
            Origin::Backup(number) => Some(number),
            Origin::DataDirectories => None,
        }
    }

    pub(super) fn is_restore(&self) -> bool {
        self.restored_backup().is_some()
    }

    pub(super) fn is_copy(&self) -> bool {
        self.addresses.origin().is_some()
    }

    /// Returns the image that a node runs now, if it has one.
    pub fn image(&self, node: NodeId) -> Option<Arc<Image>> {
        (self.changed(node).image).or_else(|| self.described(node).unpacked.clone())
    }

    /// Returns the TCP ports that the image or the Compose file of a node names. It need not listen at any of them.
    pub fn exposed_ports(&self, node: NodeId) -> Vec<u16> {
        let composed = self.config.composed(self.described(node));
        let mut ports = composed.map_or_default(|service| service.ports.clone());
        ports.extend(
            self.image(node)
                .iter()
                .flat_map(|image| image.config.ports()),
        );
        Vec::from_iter(ports)
    }

    /// Returns the service of a node, as the file describes it.
    pub fn described(&self, node: NodeId) -> &Node {
        let name = &self.addresses.layout().service_of(node).name;
        let found = self.config.services.iter().find(|one| one.name == *name);
        found.expect("the plan has been compared with the file")
    }

    pub(super) fn is_tested(&self, node: NodeId) -> bool {
        self.addresses.layout().service_of(node).is_tested
    }

    /// Sets flags that the command of a node gets after all others.
    pub fn add_flags(&self, node: NodeId, flags: Vec<String>) {
        lock(&self.changed).entry(node).or_default().flags = flags;
    }

    /// Replaces the program under test of a node, also in its files below `data`. `None` is its first program.
    ///
    /// # Errors
    /// Such a file cannot be written.
    pub fn use_binary(
        &self,
        node: NodeId,
        binary: Option<&Path>,
        data: &Path,
    ) -> std::io::Result<()> {
        if let Some(name) = binary.and_then(Name::unless_program) {
            let image = super::images::get(&name).map_err(std::io::Error::other)?;
            lock(&self.changed).entry(node).or_default().image = Some(image);
            return Ok(());
        }
        if lock(&self.changed)
            .entry(node)
            .or_default()
            .image
            .take()
            .is_some()
        {
            return Ok(());
        }
        lock(&self.changed).entry(node).or_default().binary = binary.map(Into::into);
        let mut files =
            (self.described(node).files.iter()).filter(|(_, text)| text.contains(BINARY));
        files.try_for_each(|(path, text)| {
            let path = PathBuf::from(self.fill(path, node));
            let inside = path.strip_prefix(self.nodes.join(node.to_string()));
            std::fs::write(data.join(inside.unwrap_or(&path)), self.fill(text, node))
        })
    }

    pub(super) fn search(&self, node: NodeId) -> Search {
        // The files beside the program of `ordeal crash` are no tools of a server, and must not hide those of the machine.
        let has_tools = self.image(node).is_none() && self.config.crash.is_none();
        let tested = has_tools.then(|| self.binary(node));
        Search::new(self.config.install.as_ref(), tested.as_deref())
    }

    fn changed(&self, node: NodeId) -> Changed {
        lock(&self.changed).get(&node).cloned().unwrap_or_default()
    }

    fn binary(&self, node: NodeId) -> PathBuf {
        if let Some(image) = self.image(node) {
            let (service, usual) = (self.described(node), &image.config);
            let entry = service.entrypoint.as_ref().unwrap_or(&usual.entrypoint);
            let words = service
                .binary
                .iter()
                .chain(entry)
                .chain(service.tested_command())
                .chain(&usual.cmd);
            return words.take(1).collect();
        }
        if !self.is_tested(node) {
            let name = self.described(node).program_name();
            let found = Search::new(self.config.install.as_ref(), None).find(&self.folder, name);
            return found.unwrap_or_else(|| name.into());
        }
        (self.changed(node).binary).unwrap_or_else(|| self.binary.clone())
    }

    /// Fills the placeholders of a text for one node.
    pub fn fill(&self, text: &str, node: NodeId) -> String {
        template::fill(text, |name| self.value(name, node, node))
    }

    /// Returns a placeholder's value for `node`, as `viewer` sees it: with proxies, each node reaches
    /// its peers at other addresses. `None` if there is no such placeholder.
    pub fn value(&self, name: &str, viewer: NodeId, node: NodeId) -> Option<String> {
        self.value_for(viewer, name, viewer, node)
    }

    /// Returns the same for clients, and for commands that run where they do.
    pub fn value_for_clients(&self, name: &str, node: NodeId) -> Option<String> {
        self.value_for(CLIENTS, name, node, node)
    }

    /// Returns the same with the HTTP ports at the addresses that `caller` dials.
    fn value_for(
        &self,
        caller: NodeId,
        name: &str,
        viewer: NodeId,
        node: NodeId,
    ) -> Option<String> {
        let (addresses, service) = (&self.addresses, self.described(node));
        let peers = addresses.layout().peers_of(node);
        let list = |each: &str, only_others: bool, separator: &str| {
            let listed = peers.iter().filter(|peer| !only_others || **peer != viewer);
            Vec::from_iter(listed.map(|peer| self.of_peer(each, viewer, *peer))).join(separator)
        };
        let peer = match viewer == node {
            true => addresses.peer(node),
            false => addresses.link(viewer, node),
        };
        let client = |node| addresses.dialled_by(caller, addresses.client(node));
        Some(match name {
            "id" => (peers.iter().position(|peer| *peer == node)? + 1).to_string(),
            "name" => node.to_string(),
            "address" => addresses.client(node).ip().to_string(),
            "client" => client(node).to_string(),
            "client_port" => client(node).port().to_string(),
            "peer" => peer.to_string(),
            "peer_port" => peer.port().to_string(),
            "advertised_peer" => advertised::address(addresses, node),
            "data" if service.image.is_some() => containers::DATA.into(),
            "data" => self.nodes.join(node.to_string()).display().to_string(),
            "shared" => self.nodes.join(SHARED).display().to_string(),
            "binary" => self.binary(node).display().to_string(),
            "first" => self.value("peer", viewer, peers[0])?,
            "first_address" => self.value("address", viewer, peers[0])?,
            "peers" => list(
                &service.peer,
                service.only_other_peers,
                &service.peer_separator,
            ),
            "clients" => {
                Vec::from_iter(peers.iter().map(|peer| client(*peer).to_string())).join(",")
            }
            _ => match name.split_once('.')? {
                ("setting", name) => {
                    let planned = &self.config.settings.get(name)?.0;
                    self.redraw.value(name, node).unwrap_or(planned).into()
                }
                ("port", port) => addresses
                    .dialled_by(caller, service.address(addresses, node, Some(port)))
                    .port()
                    .to_string(),
                ("peers", name) => {
                    let named = service.peers.get(name)?;
                    list(&named.each, named.only_others, &named.separator)
                }
                ("service", rest) => {
                    // The name of a service may have dots, too.
                    let (nodes, part) = rest.rmatch_indices('.').find_map(|(at, _)| {
                        Some((
                            addresses.layout().nodes_of(&rest[..at]).ok()?,
                            &rest[at + 1..],
                        ))
                    })?;
                    let numbered = part.split_once('.').and_then(|(number, part)| {
                        Some((number.parse::<usize>().ok()?.checked_sub(1)?, part))
                    });
                    let (at, part) = numbered.unwrap_or((0, part));
                    self.value_for(caller, part, viewer, *nodes.get(at)?)?
                }
                _ => return None,
            },
        })
    }

    /// Returns the nodes that a node knows of.
    pub fn peers(&self, viewer: NodeId, only_others: bool) -> impl Iterator<Item = NodeId> {
        let all = self.addresses.layout().peers_of(viewer).into_iter();
        all.filter(move |peer| !only_others || *peer != viewer)
    }

    /// Fills a text about one peer, as `viewer` reaches it. A list within a list is empty, because it might never end.
    pub fn of_peer(&self, text: &str, viewer: NodeId, peer: NodeId) -> String {
        let is_list = |name: &str| {
            name.starts_with("peers") || name.starts_with("service.") && name.contains(".peers")
        };
        template::fill(text, |name| match is_list(name) {
            true => Some(String::new()),
            false => self.value(name, viewer, peer),
        })
    }

    /// Creates a command that the file names for a node. With an image it runs in the container, unless its program is
    /// Ordeal's client, or lies beside the system file and is no health check.
    pub fn tool(&self, program: &str, arguments: &[String], node: NodeId, entry: Entry) -> Command {
        let is_health = self
            .described(node)
            .ready
            .iter()
            .any(|words| words[0] == program);
        let is_beside =
            program.starts_with('.') && !is_health && self.folder.join(program).is_file();
        let Some(mut container) = self
            .container(node)
            .filter(|_| !driver::is_shipped(program) && !is_beside)
        else {
            return self.command(&self.path(program, node), arguments, node);
        };
        // If this command starts the container, it does so outside the node's network, and must not wait for input.
        container
            .sysctls
            .retain(|name, _| !name.starts_with("net."));
        container.stdin_open = false;
        let mut command = container.command(entry);
        command
            .arg(self.fill(program, node))
            .args(arguments.iter().map(|word| self.fill(word, node)));
        command
    }

    /// Creates a command that starts in the folder of the system file.
    pub fn command(&self, program: &Path, arguments: &[String], node: NodeId) -> Command {
        self.command_of(None, program, arguments, node)
    }

    /// Does the same with the user and the environment of one of the node's programs.
    fn command_of(
        &self,
        own: Option<&Program>,
        program: &Path,
        arguments: &[String],
        node: NodeId,
    ) -> Command {
        let mut command = self
            .addresses
            .command_at_home(program, &self.nodes, Some(node));
        self.search(node).set_path(&mut command);
        if let Some(user) = self.user(node, own) {
            user.run(&mut command);
        }
        if self.image(node).is_none() && advertised::needs_hosts(&self.config, &self.addresses) {
            advertised::give_hosts(&mut command, &self.addresses, node);
        }
        let more = own.into_iter().flat_map(|own| &own.environment);
        let environment = self.described(node).environment.iter().chain(more);
        command
            .args(arguments.iter().map(|argument| self.fill(argument, node)))
            .envs(environment.map(|(name, value)| (name, self.fill(value, node))))
            .current_dir(&self.folder);
        command
    }

    /// Returns the command that starts the program with this name, or else the node. The program under
    /// test also gets the user's flags, and then `added`.
    pub fn program(&self, node: NodeId, name: Option<&str>, added: &[String]) -> Command {
        let mut command = match self.image(node).zip(self.container(node)) {
            Some((image, mut container)) => {
                for (name, value) in BACKTRACES {
                    container
                        .environment
                        .entry(name.into())
                        .or_insert(value.into());
                }
                let mut command = container.command(Entry::Start);
                command.args(self.first_words(node, &image));
                command
            }
            None => {
                let mut command = self.plain_command(node, name);
                ask_for_backtraces(&mut command);
                command
            }
        };

        command.args(self.arguments(node, name, added));
        command
    }

    /// Returns the command of a program outside a container, as the file has it.
    pub(super) fn plain_command(&self, node: NodeId, name: Option<&str>) -> Command {
        let described = self.described(node);
        let words = described.command_of(name);
        let program = match described.binary {
            None if name == described.tested() => self.binary(node),
            _ => self.path(&words[0], node),
        };

        let own = name.and_then(|name| described.programs.get(name));
        self.command_of(own, &program, &words[1..], node)
    }

    /// Returns the arguments that follow that command. Only the program under test has any.
    pub(super) fn arguments(
        &self,
        node: NodeId,
        name: Option<&str>,
        added: &[String],
    ) -> Vec<String> {
        let described = self.described(node);
        let mut arguments = Vec::new();
        if name != described.tested() {
            return arguments;
        }

        for peer in self.peers(node, described.only_other_peers) {
            let texts = described.peer_arguments.iter();
            arguments.extend(texts.map(|text| self.of_peer(text, node, peer)));
        }

        let parts = if described.split_flags { 2 } else { 1 };
        let flags = self.redraw.flags(&self.flags, node);
        let flags = flags.iter().filter(|_| self.is_tested(node)).chain(added);
        arguments.extend(
            flags
                .flat_map(|flag| flag.splitn(parts, '='))
                .map(String::from),
        );
        arguments.extend(self.changed(node).flags);
        arguments
    }

    /// Returns the user of a program, or else that of the node.
    pub(super) fn user(&self, node: NodeId, program: Option<&Program>) -> Option<&ServerUser> {
        let own = program.and_then(|program| program.user.as_ref());
        self.users.get(own.or(self.described(node).user.as_ref())?)
    }

    /// Finds a program that a command of this node names.
    pub fn path(&self, program: &str, node: NodeId) -> PathBuf {
        if program == BINARY {
            return self.binary(node);
        }
        self.search(node)
            .find(&self.folder, program)
            .unwrap_or_else(|| program.into())
    }

    /// Writes a node's files and runs its setup commands.
    ///
    /// # Errors
    /// A file cannot be written: exit code 73. A command fails: exit code 66.
    pub fn prepare(&self, node: NodeId) -> Result<(), Error> {
        if let Some((image, container)) = self.image(node).zip(self.container(node)) {
            self.furnish(node, &image, &container)?;
            return self.run_setup(node);
        }
        let data = self.addresses.node_folder(node);
        let cannot = |path: &Path, error| records::cannot_write(path, &error);
        let own = |path: &Path| {
            let owned = self.user(node, None).map_or(Ok(()), |user| user.own(path));
            owned.map_err(|error| cannot(path, error))
        };
        std::fs::create_dir_all(&data).map_err(|error| cannot(&data, error))?;
        own(&data)?;
        if advertised::needs_hosts(&self.config, &self.addresses) {
            advertised::write_hosts(
                &self.addresses,
                node,
                self.described(node)
                    .users()
                    .any(|name| self.users.contains_key(name)),
                &self.hosts(),
            )?;
        }
        if self.addresses.origin() == Some(Origin::DataDirectories) {
            return Ok(());
        }

        for (name, program) in &self.described(node).programs {
            // It may not write to the node's folder.
            if program.user.is_some() {
                let folder = data.join(name);
                let made = std::fs::create_dir_all(&folder);
                let own = |()| {
                    self.user(node, Some(program))
                        .map_or(Ok(()), |user| user.own(&folder))
                };
                made.and_then(own).map_err(|error| cannot(&folder, error))?;
            }
        }
        let mut written = BTreeMap::new();
        for (path, text) in &self.described(node).files {
            let path = data.join(self.fill(path, node));
            if let Some(folder) = path.parent().filter(|folder| !folder.is_dir()) {
                std::fs::create_dir_all(folder).map_err(|error| cannot(folder, error))?;
                own(folder)?;
            }
            let text = self.fill(text, node);
            std::fs::write(&path, &text).map_err(|error| cannot(&path, error))?;
            own(&path)?;
            written.insert(path, text);
        }

        let set_up = || self.run_setup(node);
        match self.prepared(node, &written) {
            Some(prepared) => prepared.restore_or(&written, set_up, |error| cannot(&data, error)),
            None => set_up(),
        }
    }

    fn run_setup(&self, node: NodeId) -> Result<(), Error> {
        for command in &self.described(node).setup {
            self.execute(command, node, Entry::Start)
                .map_err(|problem| {
                    Error::new(
                        exit::MISSING,
                        format!("the setup command of {node} {problem}"),
                    )
                })?;
        }
        Ok(())
    }

    /// Returns the place where episodes share the result of a node's setup. `None` if they do not.
    fn prepared(&self, node: NodeId, written: &BTreeMap<PathBuf, String>) -> Option<Prepared> {
        let described = self.described(node);
        if !described.after.0.is_empty() || self.shared().is_some() {
            // Its setup may depend on other nodes, or change them.
            return None;
        }
        if self.addresses.way() != LinkBackend::Packets {
            // Only with packets do the nodes have the same addresses in each run.
            return None;
        }

        let texts = (described.setup.iter().flatten()).chain(described.environment.values());
        let filled: Vec<String> = texts.map(|text| self.fill(text, node)).collect();
        let inputs = format!("{node} {filled:?} {:?}", written.values());
        let (data, named) = (
            self.addresses.node_folder(node),
            self.value("data", node, node)?,
        );
        Some(Prepared::new(
            self.addresses.prepared()?,
            &data,
            named,
            &inputs,
        ))
    }

    /// Runs a command of the system file to its end, outside the node's network.
    ///
    /// # Errors
    /// It fails. The text has the command and its last lines.
    pub fn execute(&self, command: &[String], node: NodeId, entry: Entry) -> Result<(), String> {
        let Some((program, arguments)) = command.split_first() else {
            return Ok(());
        };
        let filled = self.tool(program, arguments, node, entry);
        let name = self.host_name(node);
        debug!("{node} command: {}", debug_log::command_line(&filled));

        let tool = tool_on(node, "a setup command");
        let mut output = Output::new(self.addresses.tools(), tool);
        let problem = match isolation::as_host(name.as_deref(), || output.wait_for(filled)) {
            Ok(status) if status.success() => {
                debug!("{node} command: {program} succeeded");
                return Ok(());
            }
            Ok(status) => {
                let last = output.finish().last_lines(LINES);
                format!("ended with {status}: {}", last.join("; "))
            }
            Err(error) => format!("cannot start: {error}"),
        };
        debug!("{node} command: {program} {problem}");
        Err(format!("'{}' {problem}", command.join(" ")))
    }
}
