//! The resolved contents of a Compose file.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use crate::source::Place;
use crate::variables::Variables;

/// A Compose file with its variables, anchors, profiles and `extends` resolved.
#[derive(Debug)]
pub struct Project {
    /// Name of the project. Names of containers and of built images begin with it.
    pub name: String,
    /// Services that the active profiles start, in the file's order.
    pub services: Vec<(Lines, Service)>,
    /// Keys that have no effect, such as `ports`.
    pub ignored: BTreeSet<String>,
    /// Ignored keys that can change what a container does, such as `cap_add`.
    pub unapplied: BTreeMap<String, Unapplied>,
    /// Likely mistakes that Compose accepts, such as a variable without a value.
    pub warnings: BTreeSet<String>,
    /// The variables of the shell and of `.env` that the file uses.
    pub variables: BTreeMap<String, String>,
    /// Names of the variables that the file uses, but that neither the shell nor `.env` has.
    pub unset: BTreeSet<String>,
    /// The names and values in the files of `env_file`.
    pub from_env_files: Vec<(String, String)>,
}

/// An ignored key that can change what a container does.
#[derive(Debug)]
pub struct Unapplied {
    /// Its first use.
    pub place: Place,
    /// What happens instead, as a clause.
    pub consequence: &'static str,
}

/// Lines of a service, or of one of its keys.
#[derive(Debug)]
pub struct Lines {
    /// The first line.
    pub place: Place,
    /// Lines of its parts: entries by their key, mounts by their target, and hooks by their index.
    pub parts: BTreeMap<String, Lines>,
}

/// Limit of a resource. -1 is no limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ulimit {
    /// The limit that the kernel enforces.
    pub soft: i64,
    /// The highest value to which a program may raise it.
    pub hard: i64,
}

/// Command that runs in a container. `None` leaves a choice to the service.
#[derive(Debug, Default, PartialEq)]
pub struct Hook {
    /// Program and arguments.
    pub command: Vec<String>,
    /// User, with an optional group after a colon.
    pub user: Option<String>,
    /// Working directory.
    pub working_dir: Option<String>,
    /// Further variables.
    pub environment: Variables,
}

/// One service. `None` leaves a choice to the image.
#[derive(Debug, Default, PartialEq)]
pub struct Service {
    /// Its key in `services`.
    pub name: String,
    /// Name of the image, also of one that `build` makes.
    pub image: String,
    /// Recipe of the image.
    pub build: Option<Build>,
    /// Program with its first arguments.
    pub entrypoint: Option<Vec<String>>,
    /// Words after the entry point.
    pub command: Option<Vec<String>>,
    /// Variables of `env_file` and `environment`.
    pub environment: Variables,
    /// Volumes, bind mounts, `tmpfs`, configs and secrets, by their path in the container.
    pub mounts: BTreeMap<String, Mount>,
    /// Services that it waits for.
    pub depends_on: BTreeMap<String, Condition>,
    /// Health check.
    pub health: Health,
    /// Name that the container has for itself.
    pub hostname: Option<String>,
    /// Name of the container, which resolves too.
    pub container_name: Option<String>,
    /// Further names that resolve to it.
    pub aliases: BTreeSet<String>,
    /// True if it publishes or exposes a port.
    pub has_ports: bool,
    /// The TCP ports among them, as the container sees them. Of a range it has the first.
    pub ports: BTreeSet<u16>,
    /// Labels and annotations.
    pub labels: BTreeMap<String, String>,
    /// Fixed address.
    pub address: Option<Ipv4Addr>,
    /// User, with an optional group after a colon.
    pub user: Option<String>,
    /// Working directory.
    pub working_dir: Option<String>,
    /// True if an init process runs as process 1.
    pub init: bool,
    /// True if the root is read-only.
    pub read_only: bool,
    /// Restart policy.
    pub restart: Restart,
    /// Number of containers.
    pub replicas: u16,
    /// Signal that stops it cleanly.
    pub stop_signal: Option<String>,
    /// Time between that signal and SIGKILL.
    pub stop_grace_period: Option<Duration>,
    /// Further groups of the user.
    pub group_add: Vec<String>,
    /// Commands that run after its start.
    pub post_start: Vec<Hook>,
    /// Limits by the name of their resource.
    pub ulimits: BTreeMap<String, Ulimit>,
    /// Kernel settings.
    pub sysctls: BTreeMap<String, String>,
    /// Further names in its `/etc/hosts`, each with an address.
    pub extra_hosts: BTreeSet<(String, String)>,
    /// True if its standard input never ends, because of `stdin_open` or `tty`.
    pub stdin_open: bool,
    /// Names that Docker would give its networks.
    pub networks: BTreeSet<String>,
}

/// Recipe of an image.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Build {
    /// Directory or URL of the context.
    pub context: PathBuf,
    /// Path of the Dockerfile in the context.
    pub dockerfile: Option<String>,
    /// Text of the Dockerfile, in place of a path.
    pub inline: Option<String>,
    /// Stage to build.
    pub target: Option<String>,
    /// Network of the build's steps.
    pub network: Option<String>,
    /// Build arguments.
    pub arguments: Variables,
}

/// Storage that a container sees at a path.
#[derive(Debug, PartialEq)]
pub struct Mount {
    /// Origin of the files.
    pub storage: Storage,
    /// Mount options, such as `ro`, `nocopy` or `size=1m`.
    pub options: BTreeSet<String>,
}

/// Origin of a mount's files.
#[derive(Debug, PartialEq)]
pub enum Storage {
    /// A volume of this container alone.
    Anonymous,
    /// A named volume, which containers can share.
    Volume(String),
    /// A file or directory of the host, by its absolute path.
    Bind(PathBuf),
    /// Memory.
    Tmpfs,
}

/// State of a service that another one waits for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Condition {
    /// It has started.
    Started,
    /// Its health check has passed.
    Healthy,
    /// It has exited with 0.
    Completed,
}

/// Health check. `None` leaves a choice to the image.
#[derive(Debug, Default, PartialEq)]
pub struct Health {
    /// Program and arguments. An empty list turns the check off.
    pub test: Option<Vec<String>>,
    /// Time between two checks.
    pub interval: Option<Duration>,
    /// Time limit of one check.
    pub timeout: Option<Duration>,
    /// Time after a start in which failures do not count.
    pub start_period: Option<Duration>,
    /// Number of failures in a row that make a container unhealthy.
    pub retries: Option<u32>,
}

/// Restart policy.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Restart {
    /// Never.
    #[default]
    No,
    /// After an exit code other than 0.
    OnFailure,
    /// After every exit.
    Always,
}
