//! PostgreSQL cluster: a primary, streaming standbys, and a supervisor that replaces a lost
//! primary.
//!
//! Standbys connect to the primary through their links. So the log that the primary streams crosses
//! the link from it to them. Clients read and write at the primary. At the end, when there are no
//! more writes, they read from every node.
//!
//! Ordeal sets `restart_after_crash=off`. Otherwise a server could restart unnoticed, and expose commits that standbys
//! have not yet acknowledged.

mod write_gate;

mod install;
mod outcome;
mod rejoin;
mod sqlstate;
mod state;
mod steps;
mod supervisor;
mod tasks;
mod wire;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol::padding::{self, pad};
use sandbox::isolation::Wanted;
use workloads::{Op, ReadWriteTxn, Reply, Step};

use crate::isolation::{Isolation, Terms};
use crate::postgres::install::Install;
use crate::postgres::outcome::after;
use crate::postgres::state::Reign;
use crate::postgres::supervisor::Supervisor;
use crate::postgres::wire::{Answer, Session};
use crate::{
    Asked, Capabilities, Database, Executable, Features, Varied, VersionCommand, known_verbs,
};
use cluster::deployment::programs::Program;
use cluster::deployment::{
    AppliedLogs, BoxFuture, Client, Deployer, Deployment, Error, Journal, NodeProfile, Pinning,
    Protocols, Supervision,
};
use cluster::network::addresses::RunAddresses;
use console::exit;
use records::faults::Capability;
use records::node::NodeId;
use records::plan::Plan;
use records::plan::replication::Replication;
use records::run::observation::NodeStatus;
use records::run::run_end::AppliedLog;
use stdx::sync::lock;
use stdx::word::Word as _;

/// Time limit for a status query. After that the node counts as silent.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
/// Time limit for reading the journal at the end.
const JOURNAL_WITHIN: Duration = Duration::from_secs(10);
/// Time limit for a client's connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Settings without which the harness could not reach or judge the servers.
const OWN: [&str; 5] = [
    "listen_addresses",
    "port",
    "restart_after_crash",
    "synchronous_commit",
    "synchronous_standby_names",
];

/// Values for the swarm. The small ones make checkpoints, evictions and writes of the log frequent.
/// `wal_keep_size` stays large, so that a standby can still catch up.
const VARIED: [(&str, [&str; 2]); 3] = [
    ("--max-wal-size", ["2MB", "1GB"]),
    ("--shared-buffers", ["2MB", "32MB"]),
    ("--wal-buffers", ["32kB", "-1"]),
];

/// Entry of PostgreSQL in the table of databases.
pub struct Postgres(Capabilities);

impl Postgres {
    pub fn new() -> Postgres {
        let why = "the built-in adapter sets no limits, but a system file for PostgreSQL does";
        Postgres(Capabilities {
            lacking: [Capability::Limits, Capability::Memory]
                .map(|need| (need, why.into()))
                .into(),
            verbs: known_verbs(&["read", "write", "cas", "delete", "txn", "transfer", "scan"]),
            features: Asked::new(Box::new(|| Features {
                pads_values: true,
                max_value_size: Some(padding::LARGEST),
                ..Features::default()
            })),
            replications: Replication::NAMED.into(),
            varied: Varied {
                flags: VARIED
                    .map(|(name, values)| (name.to_owned(), values.map(String::from).to_vec()))
                    .into(),
                ..Varied::default()
            },
            actions: tasks::TASKS.clone(),
            ..Capabilities::default()
        })
    }
}

impl Database for Postgres {
    fn name(&self) -> &'static str {
        "postgres"
    }

    fn about(&self) -> &'static str {
        "PostgreSQL 13 or newer, as installed: a primary, streaming standbys, and a supervisor that fences and promotes"
    }

    fn capabilities(&self) -> &Capabilities {
        &self.0
    }

    fn executable(&self) -> Executable {
        Executable {
            path: install::folder().map(|folder| folder.join("postgres")),
            version: Some(VersionCommand::of_flag("--version")),
            // The program looks for its libraries and messages in folders next to its own.
            is_copied: false,
        }
    }

    fn missing_server(&self) -> Option<String> {
        install::problem()
    }

    fn check_results(&self, out: &Path, sandbox: Wanted) -> Result<(), exit::Error> {
        // If root has no such user, `missing` has reported that already.
        let user = install::whom().ok().flatten();
        user.map_or(Ok(()), |user| user.check(out, sandbox))
    }

    /// PostgreSQL's default is read committed. It implements repeatable read as snapshot isolation
    /// ([documentation](https://www.postgresql.org/docs/current/transaction-iso.html)).
    fn isolation(&self, level: Option<Isolation>, reads_anywhere: bool) -> Result<Terms, String> {
        let level = level.unwrap_or(Isolation::ReadCommitted);
        if reads_anywhere && level == Isolation::Serializable {
            return Err("standbys of PostgreSQL have no serializable transactions: drop --read-from, or choose another --isolation".into());
        }
        let promise = match level {
            Isolation::ReadUncommitted | Isolation::ReadCommitted => "read-committed",
            Isolation::RepeatableRead => "snapshot-isolation",
            Isolation::Serializable => "serializable",
        };
        Ok(Terms {
            level: Some(level),
            promise: Some(promise),
        })
    }

    fn check_flag(&self, flag: &str) -> Result<(), String> {
        let name = (flag.strip_prefix("--")).and_then(|flag| Some(flag.split_once('=')?.0));
        match name.map(|name| name.replace('-', "_")) {
            None => Err(format!(
                "--node-flag '{flag}' is no setting of PostgreSQL: write it as --node-flag=--fsync=off"
            )),
            Some(name) if OWN.contains(&name.as_str()) => Err(format!(
                "--node-flag '{flag}': the harness sets {name} itself"
            )),
            Some(_) => Ok(()),
        }
    }
}

impl Deployer for Postgres {
    fn deploy(
        &self,
        addresses: Arc<RunAddresses>,
        plan: &Plan,
        binary: PathBuf,
    ) -> Result<Box<dyn Deployment>, exit::Error> {
        let install = Install::new(
            &addresses,
            plan.target.replication,
            plan.revealed_node_flags(),
            binary,
        )?;
        install.make_nodes()?;
        let shared = Arc::new(Shared {
            primary: AtomicU16::new(1),
            open: Mutex::default(),
            quiet: AtomicBool::new(false),
            addresses: addresses.clone(),
        });
        let level = plan
            .contract
            .isolation
            .as_deref()
            .and_then(Isolation::named);
        Ok(Box::new(Cluster {
            install: Arc::new(install),
            shared,
            level: match level.unwrap_or(Isolation::ReadCommitted) {
                Isolation::ReadUncommitted => "READ UNCOMMITTED",
                Isolation::ReadCommitted => "READ COMMITTED",
                Isolation::RepeatableRead => "REPEATABLE READ",
                Isolation::Serializable => "SERIALIZABLE",
            },
            reads_anywhere: plan.contract.reads_anywhere,
            value_size: plan.stimulus.load.value_size,
            statuses: addresses
                .nodes()
                .map(|_| tokio::sync::Mutex::new(None))
                .collect(),
        }))
    }
}

/// State of the cluster that clients and the supervisor share.
struct Shared {
    /// Number of the node that the supervisor made primary.
    primary: AtomicU16,
    /// Primary that clients may use, and since when it leads. `None` while they have to wait.
    open: Mutex<Option<Reign>>,
    /// True when there are no more writes. Every standby can then answer reads.
    quiet: AtomicBool,
    addresses: Arc<RunAddresses>,
}

impl Shared {
    fn primary(&self) -> NodeId {
        NodeId(self.primary.load(Ordering::Relaxed))
    }

    fn open(&self, reign: Option<Reign>) {
        *lock(&self.open) = reign;
    }

    fn reign(&self) -> Option<Reign> {
        *lock(&self.open)
    }

    /// Opens a session of a worker.
    async fn connect(&self, node: NodeId) -> Result<Session, Error> {
        let address = self.addresses.client_address(node);
        let opened = Session::open_from(self.addresses.workers(), address, CONNECT_TIMEOUT).await;
        opened.map_err(after)
    }
}

struct Cluster {
    install: Arc<Install>,
    shared: Arc<Shared>,
    /// Isolation level of transactions, in SQL.
    level: &'static str,
    reads_anywhere: bool,
    value_size: usize,
    /// Session with each node, for status queries.
    statuses: Vec<tokio::sync::Mutex<Option<Session>>>,
}

impl Cluster {
    fn connection(&self, home: NodeId, value_size: usize) -> Box<dyn Client> {
        Box::new(Connection {
            shared: self.shared.clone(),
            home,
            level: self.level,
            reads_anywhere: self.reads_anywhere,
            value_size,
            open: None,
            reader: None,
            asked: None,
        })
    }
}

impl Deployment for Cluster {
    fn command(&self, node: NodeId, _program: Option<&str>, flags: &[String]) -> Command {
        let mut command = self.install.server(node);
        command.args(flags);
        command
    }

    fn status(&self, node: NodeId) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let mut session = self.statuses.get(usize::from(node.0) - 1)?.lock().await;
            let address = self.shared.addresses.client(node);
            let asked = state::ask(&mut session, address, STATUS_TIMEOUT).await?;
            let primary = self.shared.primary();
            Some(asked.status(node, primary))
        })
    }

    fn client(&self, pinning: Pinning, _timeout: Duration) -> Box<dyn Client> {
        self.connection(pinning.first(), self.value_size)
    }

    fn loader(&self, first: NodeId, _timeout: Duration, value_size: usize) -> Box<dyn Client> {
        self.connection(first, value_size)
    }

    fn node_profile(&self, node: NodeId) -> NodeProfile {
        NodeProfile {
            // SIGTERM would wait for all clients to leave.
            programs: vec![Program::only(true)],
            // A server has only one port, for clients and standbys.
            peer: Some(self.shared.addresses.client(node)),
            ..NodeProfile::default()
        }
    }

    fn protocols(&self) -> Protocols<'_> {
        Protocols {
            applied_logs: Some(self),
            journal: Some(self),
            operator: Some(self),
            supervision: Some(self),
            ..Protocols::default()
        }
    }
}

impl AppliedLogs for Cluster {
    fn applied_log(&self, node: NodeId) -> BoxFuture<'_, Option<AppliedLog>> {
        Box::pin(async move {
            let status = self.status(node).await?;
            // Every promotion starts a new timeline. Its position does not matter here, because no
            // reply names a position in the log.
            Some(AppliedLog {
                node: node.to_string(),
                applied: format!("{}@{}", status.applied, status.term),
                terms: (1..=status.term)
                    .map(|term| format!("{term}@{term}"))
                    .collect(),
            })
        })
    }
}

impl Journal for Cluster {
    fn read(&self) -> BoxFuture<'_, Result<Vec<i64>, String>> {
        Box::pin(async move {
            let read = tokio::time::timeout(JOURNAL_WITHIN, read_journal(&self.shared));
            read.await.map_err(|_| "its journal was not read in time")?
        })
    }
}

impl Supervision for Cluster {
    fn supervise(&self, cluster: Arc<cluster::Cluster>) -> BoxFuture<'static, ()> {
        let supervisor = Supervisor::new(cluster, self.install.clone(), self.shared.clone());
        Box::pin(supervisor.run())
    }

    fn on_writes_finished(&self) {
        self.shared.quiet.store(true, Ordering::Relaxed);
    }
}

/// Reads all values in the journal of the primary.
async fn read_journal(shared: &Shared) -> Result<Vec<i64>, String> {
    let primary = shared.primary();
    let failed = |error: wire::Error| format!("{primary}'s journal: {error:?}");
    let address = shared.addresses.client(primary);
    let session = Session::open(address, CONNECT_TIMEOUT).await;
    let mut session = session.map_err(failed)?;
    if state::reign(&mut session, primary).await.is_none() {
        return Err(format!("{primary} is not yet primary"));
    }
    let answer = session.query("SELECT value FROM journal").await;
    let rows = answer.map_err(failed)?.rows;
    let value = |row: &Vec<Option<String>>| row.first()?.as_deref()?.parse().ok();
    let values: Option<Vec<i64>> = rows.iter().map(value).collect();
    values.ok_or_else(|| format!("{primary}'s journal makes no sense"))
}

/// Session of one worker. It asks the primary that is open to clients. When there are no more
/// writes, it asks its own node.
struct Connection {
    shared: Arc<Shared>,
    home: NodeId,
    level: &'static str,
    reads_anywhere: bool,
    value_size: usize,
    open: Option<(NodeId, Session)>,
    /// Session with the home node, for transactions that only read.
    reader: Option<Session>,
    /// Node that got the last operation.
    asked: Option<NodeId>,
}

impl Connection {
    async fn session(&mut self) -> Result<(NodeId, Session), Error> {
        let quiet = self.shared.quiet.load(Ordering::Relaxed);
        // A session with the primary does not show what a standby has.
        let open = self.open.take();
        if let Some(open) = open.filter(|(node, _)| !quiet || *node == self.home) {
            self.asked = Some(open.0);
            return Ok(open);
        }
        let none = |why: &str| Error::Definite(why.into());
        let reign = self.shared.reign();
        let node = match (quiet, reign) {
            (true, _) => self.home,
            (false, Some(reign)) => reign.node,
            (false, None) => return Err(none("no primary is open to clients")),
        };
        self.asked = Some(node);
        let mut session = self.shared.connect(node).await?;
        if quiet {
            return Ok((node, session));
        }
        let asked = tokio::time::timeout(CONNECT_TIMEOUT, state::reign(&mut session, node));
        if asked.await == Ok(reign) {
            Ok((node, session))
        } else {
            Err(none("the primary does not answer, or is another"))
        }
    }
}

impl Connection {
    /// Runs an operation of several statements.
    async fn transaction(&mut self, op: &Op) -> Result<Reply, Error> {
        if self.reads_anywhere && !op.may_change() {
            self.asked = Some(self.home);
            let mut session = self.reader().await?;
            let (result, is_usable) =
                steps::run(&mut session, self.level, op, self.value_size).await;
            self.reader = is_usable.then_some(session);
            return result;
        }
        let (node, mut session) = self.session().await?;
        // Standbys have no serializable transactions. Without writes, the levels do not differ.
        let level = match self.shared.quiet.load(Ordering::Relaxed) {
            true => "REPEATABLE READ",
            false => self.level,
        };
        let (result, is_usable) = steps::run(&mut session, level, op, self.value_size).await;
        self.open = is_usable.then_some((node, session));
        result
    }

    async fn reader(&mut self) -> Result<Session, Error> {
        if let Some(open) = self.reader.take() {
            return Ok(open);
        }
        self.shared.connect(self.home).await
    }
}

impl Client for Connection {
    fn invoke<'a>(&'a mut self, op: &'a Op) -> BoxFuture<'a, Result<Reply, Error>> {
        Box::pin(async move {
            self.asked = None;
            if matches!(op, ReadWriteTxn(_) | Op::Transfer { .. }) {
                return self.transaction(op).await;
            }
            let sql = sql(op, self.value_size).ok_or_else(|| {
                Error::Definite(format!("clients of PostgreSQL do not support {}", op.f()))
            })?;
            // Take the session out while it is in use. If this future is dropped before the reply,
            // the session is dropped too.
            let (node, mut session) = self.session().await?;
            match session.query(&sql).await {
                Ok(answer) => {
                    self.open = Some((node, session));
                    reply(op, &answer)
                }
                Err(error) => Err(after(error)),
            }
        })
    }

    fn answered_by(&self) -> Option<NodeId> {
        self.asked
    }

    fn node(&self) -> NodeId {
        let open = self.open.as_ref().map(|(node, _)| *node);
        let next = || {
            let quiet = self.shared.quiet.load(Ordering::Relaxed);
            let reign = self.shared.reign().filter(|_| !quiet);
            reign.map_or(self.home, |reign| reign.node)
        };
        open.unwrap_or_else(next)
    }

    fn reader(&self) -> NodeId {
        match self.reads_anywhere {
            true => self.home,
            false => self.node(),
        }
    }
}

/// Returns true if the key needs no quoting.
fn is_plain(key: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
    key.chars().all(is_plain)
}

/// Returns an operation as one SQL statement. The same transaction adds every written value to the
/// journal.
fn sql(op: &Op, size: usize) -> Option<String> {
    if let Op::Scan(range) = op {
        return steps::sql(&Step::Scan(range.clone()), size);
    }
    let key = op.key()?;
    if !is_plain(key) {
        return None;
    }

    match *op {
        Op::Read { .. } => steps::sql(&Step::Read(key.clone()), size),
        Op::Write { value, .. } => steps::sql(&Step::Write(key.clone(), value), size),
        // The row in the journal makes the commit wait for the standbys, also if the key is absent. No workload writes 0.
        Op::Delete { .. } => Some(format!(
            "WITH gone AS (DELETE FROM items WHERE key = '{key}') INSERT INTO journal VALUES (0)"
        )),
        Op::Cas { old, new, .. } => {
            let stored = pad(key, new, size);
            let swap = match old.map(|old| pad(key, old, size)) {
                Some(old) => format!(
                    "UPDATE items SET value = '{stored}' WHERE key = '{key}' AND value = '{old}'"
                ),
                None => format!(
                    "INSERT INTO items VALUES ('{key}', '{stored}') ON CONFLICT (key) DO NOTHING"
                ),
            };
            Some(format!(
                "WITH swapped AS ({swap} RETURNING key) INSERT INTO journal SELECT {new} FROM swapped"
            ))
        }
        _ => None,
    }
}

fn reply(op: &Op, answer: &Answer) -> Result<Reply, Error> {
    // The primary committed the write, but the wait for the standbys was cut short. That is not an
    // acknowledgement.
    if let Some(notice) = &answer.notice {
        return Err(Error::Indefinite(notice.clone()));
    }
    let strange = || Error::Indefinite(format!("an unexpected answer: {answer:?}"));
    match (op, answer.tag.as_str()) {
        (Op::Read { key }, _) => match answer.rows.as_slice() {
            [] => Ok(Reply::Value(None)),
            [row] => {
                let text = row.first().and_then(Option::as_ref).ok_or_else(strange)?;
                Ok(Reply::Value(Some(clients::number(key, text.as_bytes()))))
            }
            _ => Err(strange()),
        },
        (Op::Scan(_), _) => steps::rows(answer).map(Reply::Rows).ok_or_else(strange),
        (_, "INSERT 0 1") => Ok(Reply::Done { entry: None }),
        (Op::Cas { .. }, "INSERT 0 0") => Ok(Reply::Mismatch { current: None }),
        _ => Err(strange()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_read_and_an_unfinished_wait_for_standbys_is_no_acknowledgement() {
        let write = Op::Write {
            key: "k1".into(),
            value: 5,
        };
        let cas = Op::Cas {
            key: "k1".into(),
            old: Some(1),
            new: 2,
        };
        let tag = |tag: &str| Answer {
            tag: tag.into(),
            ..Answer::default()
        };
        let done = Ok(Reply::Done { entry: None });
        assert_eq!(reply(&write, &tag("INSERT 0 1")), done);
        assert_eq!(reply(&cas, &tag("INSERT 0 1")), done);
        let mismatch = Ok(Reply::Mismatch { current: None });
        assert_eq!(reply(&cas, &tag("INSERT 0 0")), mismatch);
        assert!(reply(&write, &tag("INSERT 0 0")).is_err());
        let cut = Answer {
            notice: Some("canceling wait for synchronous replication".into()),
            ..tag("INSERT 0 1")
        };
        assert!(matches!(reply(&write, &cut), Err(Error::Indefinite(_))));
        let read = Op::Read { key: "k1".into() };
        let rows = |rows: &[&str]| Answer {
            rows: rows.iter().map(|v| vec![Some(v.to_string())]).collect(),
            ..tag("SELECT 1")
        };
        assert_eq!(reply(&read, &rows(&["41"])), Ok(Reply::Value(Some(41))));
        assert_eq!(reply(&read, &rows(&[])), Ok(Reply::Value(None)));
        assert_eq!(
            reply(&read, &rows(&["x"])),
            Ok(Reply::Value(Some(protocol::TORN)))
        );
    }

    #[test]
    fn keys_that_could_be_more_than_a_key_are_not_asked_for() {
        let read = |key: &str| sql(&Op::Read { key: key.into() }, 0);
        assert!(read("k1").is_some());
        assert!(read("k'; DROP TABLE items").is_none());
    }
}
