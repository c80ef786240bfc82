//! Operator actions: what a system file says about them, and how they reach the database.

use std::collections::BTreeMap;
use std::time::Duration;

use regex::bytes::{Regex, RegexBuilder};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use crate::deployment::{BoxFuture, Members};
use crate::network::headers::Headers;
use console::values;
use records::node::NodeId;
use records::plan::layout::Service;

/// Action that makes its target the leader.
pub const TRANSFER_LEADER: &str = "transfer-leader";
/// Action that adds its target: as a learner if there is [`PROMOTE_MEMBER`], and else as a voter.
pub const ADD_MEMBER: &str = "add-member";
/// Action that lets a learner vote.
pub const PROMOTE_MEMBER: &str = "promote-member";
/// Action that makes a voter a learner.
pub const DEMOTE_MEMBER: &str = "demote-member";
/// Action that removes its target.
pub const REMOVE_MEMBER: &str = "remove-member";
/// Action that replaces all voters at once.
pub const SET_VOTERS: &str = "set-voters";
/// Actions that are steps of the faults `membership` and `evict`, and no faults by themselves.
pub const OF_MEMBERS: [&str; 5] = [
    ADD_MEMBER,
    PROMOTE_MEMBER,
    DEMOTE_MEMBER,
    REMOVE_MEMBER,
    SET_VOTERS,
];

/// Actions of a database, by name.
pub type Actions = BTreeMap<String, Action>;

/// Returns the names of the actions that are faults by themselves.
pub fn faults(actions: &Actions) -> impl Iterator<Item = &str> {
    let names = actions.keys().map(String::as_str);
    names.filter(|name| !OF_MEMBERS.contains(name))
}

/// One table `[actions.NAME]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Action {
    /// One sentence for `ordeal list`.
    pub about: Option<String>,
    /// Service or group that the action runs on. By default, the service that has the leader.
    pub service: Option<String>,
    /// Nodes that the action runs on. The default is `any`. With `all`, it runs on one node after another.
    pub on: Option<On>,
    /// Program and arguments. The command runs with the nodes' user and environment, and network faults do not affect
    /// it.
    pub command: Option<Vec<String>>,
    /// Method and path of an HTTP request, in place of a command: `POST /compact`. Status 200 to 299 is success.
    pub request: Option<String>,
    /// JSON body of the request.
    pub body: Option<String>,
    /// Headers of the request.
    #[serde(default)]
    pub headers: Headers,
    /// Name of the port from `ports` that gets the request. By default, the client port.
    pub port: Option<String>,
    /// Time limit of each call, and of the wait for the effect. The default is 10 s.
    #[serde(default = "seconds::<10>", deserialize_with = "time")]
    pub timeout: Duration,
    /// What must change if the action has worked: another node becomes `leader`, or the `members` change. Without this
    /// field and without `probe`, every successful call counts as an effect.
    pub effect: Option<Effect>,
    /// Command or request whose output must change if the action has worked.
    pub probe: Option<Call>,
    /// Command or request that runs before the action. The action can use its output as `{input}`.
    pub input: Option<Call>,
    /// Command or request that reverts the action at the heal. Ordeal retries it if it fails.
    pub undo: Option<Call>,
    /// Restarts the node after the action. For `add-member`, it restarts the target.
    pub restart: Option<Restart>,
    /// For `remove-member`: `true` if the removed member may exit.
    #[serde(default)]
    pub ends_target: bool,
    /// Makes the action a repair, which Ordeal runs automatically when this condition holds.
    pub when: Option<Trouble>,
    /// How long the condition in `when` must hold before the repair runs. The default is 3 s.
    #[serde(default = "seconds::<3>", deserialize_with = "time")]
    pub after: Duration,
    /// Task of a library that the action asks for, in place of a command. The library announces it in its handshake.
    #[serde(skip)]
    pub maintenance: Option<String>,
}

impl Action {
    /// Returns true if it is routine work, and no repair.
    pub fn is_task(&self) -> bool {
        self.when.is_none()
    }

    /// Returns true if it is no repair and leaves nothing to undo, so that another fault can run it as one of its steps.
    pub fn is_plain(&self) -> bool {
        self.when.is_none() && self.undo.is_none() && self.restart.is_none()
    }

    /// Returns the call that does the action.
    pub fn call(&self) -> Call {
        Call {
            command: self.command.clone(),
            request: self.request.clone(),
            body: self.body.clone(),
            headers: self.headers.clone(),
            port: self.port.clone(),
            pattern: None,
            maintenance: self.maintenance.clone(),
        }
    }

    /// Returns the nodes that the action with this name runs on. `None` if any will do.
    pub fn on_or_usual(&self, name: &str) -> Option<On> {
        self.on.or((name == TRANSFER_LEADER).then_some(On::Leader))
    }

    /// Returns true if it runs on the nodes of this service.
    pub fn runs_on(&self, service: &Service) -> bool {
        (self.service.as_ref()).map_or(service.has_leader, |name| service.is_named(name))
    }

    /// Returns true if the action names a second node.
    pub fn has_target(&self) -> bool {
        self.call().texts().any(|text| text.contains("{target."))
            || (self.input.iter().flat_map(Call::texts)).any(|text| text.contains("{target."))
    }
}

/// Nodes that an action runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum On {
    /// The node that leads at that moment.
    Leader,
    /// One that does not.
    Follower,
    /// One node.
    Any,
    /// One node after the other.
    All,
}

/// Change of the cluster that the harness can see by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// A node leads that did not.
    Leader,
    /// The list of members differs.
    Members,
}

/// State from which a database comes back only with help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trouble {
    /// Every node has ended since it last served, and nobody leads although all run again.
    TotalOutage,
    /// Nobody leads although all nodes run.
    NoLeader,
    /// Somebody leads, but a node that runs gives no status.
    NodeOut,
}

/// Start of a node after an action.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Restart {
    /// `true` wipes the node's data, writes `files` again and repeats `setup`.
    pub empty: bool,
    /// Extra flags for each start of the node, until the node has answered for the first time.
    pub flags: Vec<String>,
}

/// Command or HTTP request. All texts may have placeholders.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Call {
    /// Program and arguments.
    pub command: Option<Vec<String>>,
    /// Method and path of an HTTP request, in place of a command.
    pub request: Option<String>,
    /// Body of the request.
    pub body: Option<String>,
    /// Headers of the request.
    #[serde(default)]
    pub headers: Headers,
    /// Name of the port from `ports` that gets the request. By default, the client port.
    pub port: Option<String>,
    /// Regular expression that extracts the relevant part of the output: its first capture group, or else the whole
    /// match.
    #[serde(default, deserialize_with = "pattern")]
    pub pattern: Option<Regex>,
    /// See [`Action::maintenance`].
    #[serde(skip)]
    pub maintenance: Option<String>,
}

impl Call {
    /// Returns the texts that may have placeholders.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        let words = self.command.iter().flatten();
        words
            .chain(&self.request)
            .chain(&self.body)
            .chain(self.headers.texts())
    }
}

fn seconds<const N: u64>() -> Duration {
    Duration::from_secs(N)
}

fn time<'de, D: Deserializer<'de>>(input: D) -> Result<Duration, D::Error> {
    let text = match toml::Value::deserialize(input)? {
        toml::Value::String(text) => text,
        toml::Value::Integer(seconds) => seconds.to_string(),
        other => other.as_float().unwrap_or_default().to_string(),
    };
    values::time(0.1, 600.0)(&text).map_err(D::Error::custom)
}

fn pattern<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Regex>, D::Error> {
    let text = String::deserialize(input)?;
    let regex = RegexBuilder::new(&text).unicode(false).build();
    regex.map(Some).map_err(|error| {
        let error = error.to_string();
        let why = error.lines().last().unwrap_or_default();
        let why = why.trim_start_matches("error: ");
        D::Error::custom(format!("'{text}' is no regular expression: {why}"))
    })
}

/// Values of the placeholders of one call.
#[derive(Clone, Debug)]
pub struct Scope {
    /// Node that the call runs on.
    pub node: NodeId,
    /// Other node that the action is about.
    pub target: NodeId,
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The members, if the database lists them. For [`SET_VOTERS`] the voters are the wanted ones.
    pub members: Option<Members>,
    /// Output of [`Action::input`].
    pub input: String,
    /// Number of the backup that the call takes.
    pub backup: Option<u32>,
}

/// Means by which the harness does the actions of a database.
pub trait Operator: Send + Sync {
    /// Returns the actions.
    fn actions(&self) -> &Actions;
    /// Makes a call of the action `name`, and returns its output. Nothing of it runs on when the future ends or is dropped.
    ///
    /// # Errors
    /// It failed, or took longer than `within`. The text has the call and its last lines.
    fn call(
        &self,
        name: &str,
        call: &Call,
        scope: &Scope,
        within: Duration,
    ) -> BoxFuture<'static, Result<String, String>>;
    /// Sets flags that the command of `scope.node` gets from now on.
    ///
    /// # Errors
    /// A placeholder has no value.
    fn start_with(&self, flags: &[String], scope: &Scope) -> Result<(), String>;
    /// Prepares the empty data folder of a node as before its first start.
    ///
    /// # Errors
    /// A file cannot be written, or a setup command fails.
    fn set_up(&self, node: NodeId) -> Result<(), String>;
}
