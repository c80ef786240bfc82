//! The part of a plan that names the database under test. The user chooses it, so a repeat takes today's.

use std::collections::BTreeMap;
use std::path::PathBuf;

use sandbox_types::links::LinkBackend;

use crate::plan::replication::Replication;

/// The database under test, as the user has set it up.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Target {
    /// Name of the database, such as `node`, or its system file with a variant.
    pub system: String,
    /// Program with which the nodes begin, if the user named one.
    pub binary: Option<PathBuf>,
    /// Program that replaces that of each node during the run.
    pub upgrade_to: Option<PathBuf>,
    /// Names of the bugs that are planted in it.
    pub bugs: Vec<String>,
    /// Replication mode: it decides when the database acknowledges a write.
    pub replication: Replication,
    /// The user's flags for every node. They override the defaults of the harness, and drawn flags.
    pub node_flags: Vec<String>,
    /// The user's values for settings of the system file, by name.
    pub settings: BTreeMap<String, String>,
    /// Services under test, if the user named any.
    pub tested: Vec<String>,
    /// Value of `--may-kill`.
    pub may_kill: Vec<String>,
    /// Verbs that its clients speak.
    pub verbs: Vec<String>,
    /// Technique by which the links between nodes can be disturbed.
    pub links: LinkBackend,
    /// True if the nodes record evidence for the white-box check.
    pub events: bool,
    /// Environment variables of all programs that the run starts. `HOME` is relative to the run's directory.
    ///
    /// The value is `None` if the user gave it, because it may be a secret. It is also `None` if
    /// each program gets a different value.
    pub environment: BTreeMap<String, Option<String>>,
    /// Names of the variables that its Compose file has taken from the shell or from `.env`. A replay needs them again.
    pub compose_variables: Vec<String>,
}
