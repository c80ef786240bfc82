//! Interface between a run and the database under test.
//!
//! A [`Deployment`] starts nodes and creates clients. Fixed facts about it are plain data, in a [`Profile`]. All else is
//! optional: a small trait among the [`Protocols`], which its user asks for.

pub mod actions;
pub mod backups;
mod client;
pub mod code_patterns;
mod profile;
pub mod programs;
mod protocols;
mod queries;
pub mod storage;
pub mod suite;
pub mod white_box;

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use crate::network::addresses::RunAddresses;
use console::exit;
use records::node::NodeId;
use records::plan::Plan;
use records::run::observation::NodeStatus;

pub use client::{Client, Error, Pinning};
pub use profile::{
    Lifecycle, NodeProfile, Profile, RECOVERY_BOUND, RestartPolicy, Rollback, UpgradeOrder,
};
pub use protocols::{
    Administration, AppliedLogs, BulkLoad, Change, Exchange, Hosts, Journal, Library, Members,
    Membership, Probes, Protocols, Reconfiguration, Remarks, Reports, SavedFiles, Supervision,
    Witness,
};

/// Boxed future, as a method of a trait object can return it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Creates the deployments of a database: one for a run, and one for each of its copies.
pub trait Deployer: Send + Sync {
    /// Creates a deployment. `binary` is the program that the run uses.
    fn deploy(
        &self,
        addresses: Arc<RunAddresses>,
        plan: &Plan,
        binary: PathBuf,
    ) -> Result<Box<dyn Deployment>, exit::Error>;
}

/// Database under test in one cluster: it starts nodes and creates clients.
pub trait Deployment: Send + Sync {
    /// Returns the command for one start of a program of a node, with the flags that a fault adds.
    fn command(&self, node: NodeId, program: Option<&str>, flags: &[String]) -> Command;

    /// Asks a node for its status. `None` if it did not reply in time.
    fn status(&self, node: NodeId) -> BoxFuture<'_, Option<NodeStatus>>;

    /// Creates a client. `timeout` limits each operation.
    fn client(&self, pinning: Pinning, timeout: Duration) -> Box<dyn Client>;

    /// Creates a client for old data. It follows the leader, pads to its own `value_size`, and never pauses.
    fn loader(&self, first: NodeId, timeout: Duration, value_size: usize) -> Box<dyn Client>;

    /// Returns the facts that hold for the whole run.
    fn profile(&self) -> Profile {
        Profile::default()
    }

    /// Returns the facts about one node.
    fn node_profile(&self, _node: NodeId) -> NodeProfile {
        NodeProfile::default()
    }

    /// Returns what else the database offers.
    fn protocols(&self) -> Protocols<'_> {
        Protocols::default()
    }
}
