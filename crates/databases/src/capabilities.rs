//! What a database can do. Faults, workloads, checks, the swarm and the lists ask this, and never for its name.

use std::sync::LazyLock;
use std::time::Duration;

use sandbox::links::LinkBackend;
use workloads::Workload;

use crate::file::Places;
use cluster::deployment::actions::{ADD_MEMBER, Actions, DEMOTE_MEMBER};
use cluster::deployment::suite::Template;
use cluster::deployment::white_box::WhiteBox;
use records::faults::Capability;
use records::plan::TimeLimits;
use records::plan::layout::{Layout, Service};
use records::plan::promises::Promises;
use records::plan::replication::Replication;

/// What a database can do. It is computed once, from the adapter or from the system file and its client.
pub struct Capabilities {
    /// What it has of the things that faults need.
    pub offered: Vec<Capability>,
    /// Why it lacks some of the others, each as a clause.
    pub lacking: Vec<(Capability, String)>,
    /// Verbs of workloads that its clients speak.
    pub verbs: Asked<Vec<String>>,
    /// Techniques that can disturb its links. The first one is the default, if it works on this machine.
    pub links: Vec<LinkBackend>,
    /// Reason why its nodes cannot dial proxies on this machine.
    pub problem_with_proxies: Asked<Option<String>>,
    /// Replication modes that it offers.
    pub replications: Vec<Replication>,
    /// Limits of its guarantees, as its makers document them.
    pub promises: Promises,
    /// What its clients can do beyond their verbs.
    pub features: Asked<Features>,
    /// True if it simulates a power loss by itself, so that a kill needs no disks of the harness.
    pub loses_power: bool,
    /// Lines of the fields of its system file.
    pub places: Places,
    /// Its services, if a system file describes it.
    pub services: Vec<Service>,
    /// Number of nodes under test in runs that name none. `None` leaves it to the command.
    pub usual_nodes: Option<u16>,
    /// Smallest number of nodes.
    pub min_nodes: u16,
    /// Largest number of nodes.
    pub max_nodes: u16,
    /// Names that `--setting` takes.
    pub settings: Vec<String>,
    /// Name and description of each variant that may follow its name.
    pub variants: Vec<(String, String)>,
    /// Names of the programs of a node, if it has several.
    pub programs: Vec<String>,
    /// True if a command loads old data, in place of the clients.
    pub loads_in_bulk: bool,
    /// Time limits that it needs, unless flags set others.
    pub limits: TimeLimits,
    /// Time that it may take to recover after the last heal, beside that of a failover.
    pub recovers_within: Duration,
    /// What an operator can do.
    pub actions: Actions,
    /// True if its system file has the table `[backup]`.
    pub has_backups: bool,
    /// Why no copy can start on its crash states, as a clause.
    pub problem_with_states: Option<&'static str>,
    /// Names of the user's own checks.
    pub checks: Vec<String>,
    /// The user's own commands, after [`super::Database::with_roles`].
    pub templates: Vec<Template>,
    /// True if its nodes can run different programs, as `--upgrade-to` needs.
    pub upgrades: bool,
    /// What the swarm may vary.
    pub varied: Varied,
    /// Its insides, if the harness knows them.
    pub white_box: Option<&'static dyn WhiteBox>,
}

/// What every database can do.
impl Default for Capabilities {
    fn default() -> Capabilities {
        Capabilities {
            offered: vec![Capability::Signals, Capability::Links, Capability::Clients],
            lacking: Vec::new(),
            verbs: known_verbs(&["read", "write", "cas"]),
            problem_with_proxies: Asked::new(Box::new(|| None)),
            links: vec![
                LinkBackend::Proxies,
                LinkBackend::Packets,
                LinkBackend::None,
            ],
            replications: vec![Replication::Majority],
            promises: Promises::default(),
            features: Asked::new(Box::new(Features::default)),
            loses_power: false,
            places: Places::default(),
            services: Vec::new(),
            usual_nodes: None,
            min_nodes: 1,
            max_nodes: u16::MAX,
            settings: Vec::new(),
            variants: Vec::new(),
            programs: Vec::new(),
            loads_in_bulk: false,
            limits: TimeLimits::default(),
            recovers_within: cluster::deployment::RECOVERY_BOUND,
            actions: Actions::new(),
            has_backups: false,
            problem_with_states: Some("they need a system file"),
            checks: Vec::new(),
            templates: Vec::new(),
            upgrades: false,
            varied: Varied::default(),
            white_box: None,
        }
    }
}

impl Capabilities {
    /// Returns the services of a run with this value of `--nodes`.
    pub fn layout(&self, size: u16) -> Layout {
        Layout::new(&self.services, size).resized(size)
    }

    /// Returns true if the database has what a fault needs.
    pub fn has(&self, need: Capability) -> bool {
        match need {
            Capability::Frames | Capability::Checksums => self.white_box.is_some(),
            Capability::Requests => self.services.iter().any(|service| !service.http.is_empty()),
            Capability::Membership if self.actions.contains_key(ADD_MEMBER) => true,
            _ => self.offered.contains(&need),
        }
    }

    /// Returns true if the user's commands or containers put load on the database.
    pub fn has_own_load(&self) -> bool {
        !self.templates.is_empty() || self.services.iter().any(|service| service.is_load)
    }

    /// Returns true if a change of members can make a voter a learner.
    pub fn demotes(&self) -> bool {
        self.actions.is_empty() || self.actions.contains_key(DEMOTE_MEMBER)
    }

    /// Explains, as a clause, why a fault with this need cannot act on the database.
    pub fn why_not(&self, need: Capability) -> String {
        let known = self.lacking.iter().find(|(lacked, _)| *lacked == need);
        match (known, need) {
            (Some((_, why)), _) => why.clone(),
            (None, Capability::Membership) => format!(
                "it needs {need}, which a system file offers with the actions {ADD_MEMBER} and remove-member"
            ),
            (None, Capability::Requests) => format!(
                "it needs {need}, which a system file marks with http = true in the table of a service"
            ),
            (None, Capability::Preload) => {
                "it needs a library that only the built-in store preloads".into()
            }
            (None, _) => format!("it needs {need}"),
        }
    }

    /// Returns true if the clients speak a verb of a workload.
    pub fn speaks(&self, verb: &str) -> bool {
        self.verbs.iter().any(|known| known == verb)
    }

    /// Returns the workloads whose verbs the clients speak.
    pub fn workloads(&self) -> impl Iterator<Item = &'static dyn Workload> {
        let all = workloads::WORKLOADS.iter().copied();
        all.filter(|workload| workload.lacked_verb(&|verb| self.speaks(verb)).is_none())
    }
}

/// Fact about the clients. It is found at the first question, because that may build and start a client program.
pub type Asked<T> = LazyLock<T, Box<dyn FnOnce() -> T + Send>>;

/// What clients can do beyond their verbs. A client program announces each in its first line, by the same name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Features {
    /// They pad values to the size of `--value-size`.
    pub pads_values: bool,
    /// Size of the largest value that the database takes. `None` if neither the client nor the system file states it.
    pub max_value_size: Option<usize>,
    /// They pause inside transactions, for `--txn-pause`.
    pub pauses: bool,
    /// They put each key into the table that it names, for `--tables` and `--keys-per-table`.
    pub has_tables: bool,
    /// They keep a watch open from one request to the next, for `--open-watches`.
    pub keeps_watches: bool,
}

impl Features {
    /// Returns the largest size up to `wanted` to which the clients pad values.
    pub fn fitted_value_size(self, wanted: usize) -> usize {
        if self.pads_values {
            wanted.min(self.max_value_size.unwrap_or(wanted))
        } else {
            0
        }
    }

    /// Every feature.
    pub const ALL: Features = Features {
        pads_values: true,
        max_value_size: None,
        pauses: true,
        has_tables: true,
        keeps_watches: true,
    };
}

/// Returns verbs that are known without a question.
pub fn known_verbs(verbs: &'static [&'static str]) -> Asked<Vec<String>> {
    Asked::new(Box::new(|| verbs.iter().map(ToString::to_string).collect()))
}

/// What the swarm may vary in the nodes. A value that is there twice is drawn twice as often.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Varied {
    /// Flags, such as `--snapshot-count`, with their values.
    pub flags: Vec<(String, Vec<String>)>,
    /// Settings of the system file, with their values.
    pub settings: Vec<(String, Vec<String>)>,
    /// Names of those that a restart of a node may draw again.
    pub at_restarts: Vec<String>,
}
