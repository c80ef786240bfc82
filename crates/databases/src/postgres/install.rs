//! Installation of PostgreSQL: where its programs are, how the nodes' folders are created, and how
//! a server starts.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use sandbox::links::LinkBackend;

use crate::prepared::Prepared;
use crate::server_user::ServerUser;
use cluster::network::addresses::RunAddresses;
use cluster::os::servers;
use console::exit::{self, Error};
use records::node::NodeId;
use records::plan::replication::Replication;
use stdx::files;

/// Name of PostgreSQL for the script that installs it, of its server and of its user.
const NAME: &str = "postgres";

/// Returns the folder with the programs: Debian's newest version, or else another that is installed.
pub(super) fn folder() -> Option<PathBuf> {
    let other = || servers::find(&servers::folders(Some(NAME)), NAME);
    servers::debian_postgres().or_else(|| Some(other()?.parent()?.to_path_buf()))
}

/// Explains why PostgreSQL cannot run on this machine. `None` if it can.
pub(super) fn problem() -> Option<String> {
    if folder().is_none() {
        let command = servers::install_command(NAME);
        return Some(format!("PostgreSQL is not installed: {command}"));
    }
    whom().err()
}

/// Returns the user that the servers run as. `None` means the current user. PostgreSQL refuses to
/// run as root, so root starts it as the user `postgres`.
pub(super) fn whom() -> Result<Option<ServerUser>, String> {
    ServerUser::find(NAME)
        .map_err(|problem| format!("{problem}: {}", servers::install_command(NAME)))
}

/// Installation that one run uses.
pub(super) struct Install {
    addresses: Arc<RunAddresses>,
    replication: Replication,
    /// Settings from the command line, such as `--fsync=off`.
    flags: Vec<String>,
    bin: PathBuf,
    user: Option<ServerUser>,
    /// Folder with the data of all nodes, by a path that the servers' user can enter.
    nodes: PathBuf,
}

impl Install {
    pub(super) fn new(
        addresses: &Arc<RunAddresses>,
        replication: Replication,
        flags: Vec<String>,
        binary: PathBuf,
    ) -> Result<Install, Error> {
        let user = whom().map_err(|problem| Error::new(exit::MISSING, problem))?;
        let bin = binary.parent().map(Path::to_path_buf).unwrap_or_default();
        Ok(Install {
            addresses: addresses.clone(),
            replication,
            flags,
            nodes: match &user {
                Some(user) => user.folder_of_nodes(addresses, &[&bin])?,
                None => addresses.folder().join("nodes"),
            },
            bin,
            user,
        })
    }

    /// Returns a node's data folder, by a path that the servers' user can enter.
    fn server_path(&self, node: NodeId) -> PathBuf {
        self.nodes.join(node.to_string())
    }

    /// Returns the number of standbys that must have a write before the primary acknowledges it.
    pub(super) fn acknowledging(&self) -> usize {
        let standbys = self.addresses.nodes().count() - 1;
        match self.replication {
            Replication::Async => 0,
            Replication::SemiSync | Replication::RemoteApply => standbys.min(1),
            // Together with the primary, these standbys are a majority.
            Replication::Majority => standbys.div_ceil(2),
            Replication::Sync => standbys,
        }
    }

    /// Returns the replication mode.
    pub(super) fn replication(&self) -> Replication {
        self.replication
    }

    fn program(&self, name: &str) -> Command {
        let program = self.bin.join(name);
        let mut command = self.addresses.command_at_home(program, &self.nodes, None);
        if let Some(user) = &self.user {
            user.run(&mut command);
        }
        command.current_dir("/");
        command
    }

    /// Creates the data folder of the first node and copies it for the standbys. This is a valid
    /// base backup, because no server is running.
    ///
    /// # Errors
    /// A folder cannot be created or copied. The text has the last line that the program printed.
    pub(super) fn make_nodes(&self) -> Result<(), Error> {
        let fail = |problem: String| Error::new(exit::MISSING, problem);
        let mut nodes = self.addresses.nodes();
        let Some(first) = nodes.next() else {
            return Ok(());
        };

        let data = self.addresses.node_folder(first);
        self.set_up(first).map_err(fail)?;

        for node in nodes {
            let copy = self.addresses.node_folder(node);
            self.empty(&copy).map_err(fail)?;
            files::copy_all(&data, &copy).map_err(|error| records::cannot_write(&copy, &error))?;
            self.follow(node, first).map_err(fail)?;
        }
        Ok(())
    }

    /// Gives a node a new database. The episodes of a swarm copy that of the first, which is much cheaper than `initdb`.
    fn set_up(&self, node: NodeId) -> Result<(), String> {
        let data = self.addresses.node_folder(node);
        self.empty(&data)?;

        let Some(store) = self.addresses.prepared() else {
            return self.initdb(node);
        };
        let named = self.server_path(node).display().to_string();
        let prepared = Prepared::new(store, &data, named, &self.bin.display().to_string());

        let cannot_copy = |error| format!("cannot make {}: {error}", data.display());
        prepared.restore_or(&BTreeMap::new(), || self.initdb(node), cannot_copy)
    }

    /// Creates a database with its tables in the empty folder of a node.
    fn initdb(&self, node: NodeId) -> Result<(), String> {
        let mut initdb = self.program("initdb");
        initdb
            .args([
                "--auth=trust",
                "--username=postgres",
                "--no-sync",
                "--locale=C",
                "--encoding=UTF8",
                // Small log segments keep base backups small.
                "--wal-segsize=1",
                "-D",
            ])
            .arg(self.server_path(node));
        ended_well(&mut initdb)?;
        self.make_tables(&self.server_path(node))?;

        // `samenet` means the server's own networks: the loopback network, or that of packet links.
        let trust = "host all all samenet trust\nhost replication all samenet trust\n";
        append(&self.addresses.node_folder(node).join("pg_hba.conf"), trust)
    }

    /// Creates the tables in PostgreSQL's single-user mode, before any server runs.
    fn make_tables(&self, data: &Path) -> Result<(), String> {
        // Without the template databases, there are half as many files to copy, and to sync after a
        // crash.
        const TABLES: &str = "CREATE TABLE items (key text PRIMARY KEY, value text NOT NULL, \
            alias text GENERATED ALWAYS AS (reverse(key)) STORED, \
            flag boolean GENERATED ALWAYS AS (hashtext(value) % 16 = 0) STORED)\n\
            CREATE INDEX items_alias ON items (alias, flag)\n\
            CREATE TABLE journal (value bigint NOT NULL)\n\
            UPDATE pg_database SET datistemplate = false\n\
            DROP DATABASE template1\n\
            DROP DATABASE template0\n";
        let mut single = self.program("postgres");
        single
            .args(["--single", "-F", "-D"])
            .arg(data)
            .arg("postgres");
        single
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let mut make = || -> std::io::Result<bool> {
            let mut single = single.spawn()?;
            if let Some(mut input) = single.stdin.take() {
                input.write_all(TABLES.as_bytes())?;
            }
            Ok(single.wait()?.success())
        };
        match make() {
            Ok(true) => Ok(()),
            Ok(false) => Err("postgres --single could not make the tables".into()),
            Err(error) => Err(format!("cannot run postgres --single: {error}")),
        }
    }

    /// Creates an empty folder that only the servers' user may enter. Deletes the old one.
    fn empty(&self, data: &Path) -> Result<(), String> {
        let make = || -> std::io::Result<()> {
            fs::create_dir_all(data)?;
            // A disk may be mounted here, so the folder itself cannot be removed.
            for entry in fs::read_dir(data)? {
                let entry = entry?;
                match entry.file_type()?.is_dir() {
                    true => fs::remove_dir_all(entry.path())?,
                    false => fs::remove_file(entry.path())?,
                }
            }
            fs::set_permissions(data, fs::Permissions::from_mode(0o700))?;
            self.user.as_ref().map_or(Ok(()), |user| user.own(data))
        };
        make().map_err(|error| format!("cannot make {}: {error}", data.display()))
    }

    /// Returns the address at which a node reaches a primary. With proxies it is that of the link,
    /// otherwise the primary's own.
    pub(super) fn way(&self, node: NodeId, primary: NodeId) -> SocketAddr {
        match self.addresses.way() {
            LinkBackend::Proxies => self.addresses.link(node, primary),
            LinkBackend::Packets | LinkBackend::None => self.addresses.client(primary),
        }
    }

    /// Returns the same address as a setting for the server.
    pub(super) fn primary_conninfo(&self, node: NodeId, primary: NodeId) -> String {
        let link = self.way(node, primary);
        format!(
            "host={} port={} user=postgres application_name={node} connect_timeout=1 tcp_user_timeout=2000",
            link.ip(),
            link.port()
        )
    }

    /// Turns a stopped node into a standby of `primary`.
    ///
    /// # Errors
    /// A file in the node's folder cannot be written.
    pub(super) fn follow(&self, node: NodeId, primary: NodeId) -> Result<(), String> {
        let data = self.addresses.node_folder(node);
        let line = format!(
            "primary_conninfo = '{}'\n",
            self.primary_conninfo(node, primary)
        );
        append(&data.join("postgresql.auto.conf"), &line)?;
        let signal = data.join("standby.signal");
        fs::write(&signal, "").map_err(|error| format!("{}: {error}", signal.display()))?;
        let owned = self.user.as_ref().map_or(Ok(()), |user| user.own(&signal));
        owned.map_err(|error| error.to_string())
    }

    /// Deletes a node's data and returns the command that copies the data of `primary` to it.
    ///
    /// The command has to be started in the node's network. Call [`Install::follow`] after it has
    /// ended.
    ///
    /// # Errors
    /// The folder cannot be emptied.
    pub(super) fn copy(&self, node: NodeId, primary: NodeId) -> Result<Command, String> {
        self.empty(&self.addresses.node_folder(node))?;
        let link = self.way(node, primary);
        let mut backup = self.program("pg_basebackup");
        backup
            .args([
                "--checkpoint=fast",
                "--wal-method=stream",
                "--no-sync",
                "--no-password",
                "--username=postgres",
            ])
            .args([
                "--host",
                &link.ip().to_string(),
                "--port",
                &link.port().to_string(),
            ])
            .arg("-D")
            .arg(self.server_path(node));
        for stream in [Command::stdin, Command::stdout, Command::stderr] {
            stream(&mut backup, Stdio::null());
        }
        Ok(backup)
    }

    /// Returns the command that starts a server. Its data folder decides whether it is a primary or
    /// a standby.
    pub(super) fn server(&self, node: NodeId) -> Command {
        let address = self.addresses.client(node);
        let peers: Vec<String> = self
            .addresses
            .nodes()
            .map(|node| node.to_string())
            .collect();
        let standbys = match self.acknowledging() {
            0 => String::new(),
            count => format!("ANY {count} ({})", peers.join(", ")),
        };
        let waits = match self.replication {
            Replication::RemoteApply => "remote_apply",
            _ => "on",
        };
        let mut command = self.program("postgres");
        command.arg("-D").arg(self.server_path(node));
        for setting in [
            format!("listen_addresses={}", address.ip()),
            format!("port={}", address.port()),
            format!("synchronous_standby_names={standbys}"),
            format!("synchronous_commit={waits}"),
        ] {
            command.args(["-c", &setting]);
        }
        for setting in [
            "unix_socket_directories=",
            "dynamic_shared_memory_type=mmap",
            "wal_level=replica",
            "max_wal_senders=10",
            "wal_keep_size=256MB",
            "max_wal_size=1GB",
            "shared_buffers=32MB",
            // While a connection waits for standbys, it does not notice the end of its client. So
            // there may be many connections at the same time.
            "max_connections=400",
            "wal_receiver_timeout=1000",
            "wal_sender_timeout=1000",
            "wal_receiver_status_interval=1",
            "wal_retrieve_retry_interval=200",
            "autovacuum=off",
            // Transactions of several steps often meet in a deadlock.
            "deadlock_timeout=50ms",
            // If one of its processes crashed, a server would restart by itself, unseen by the
            // harness. Commits that still waited for standbys would then become visible. With this
            // setting the server ends, and the harness reports it.
            "restart_after_crash=off",
        ] {
            command.args(["-c", setting]);
        }
        command.args(&self.flags);
        command
    }
}

fn append(path: &Path, text: &str) -> Result<(), String> {
    let write = || {
        fs::OpenOptions::new()
            .append(true)
            .open(path)?
            .write_all(text.as_bytes())
    };
    write().map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Runs a program to its end. If it fails, the error has the last line that it printed.
fn ended_well(command: &mut Command) -> Result<(), String> {
    let name = command.get_program().display().to_string();
    let output = command
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("cannot run {name}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    let last = said.lines().last().unwrap_or("without a word");
    Err(format!("{name} {}: {last}", output.status))
}
