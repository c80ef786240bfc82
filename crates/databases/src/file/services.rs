//! Services of a system file: their order, what each of them is for, and the names by which they refer to each other.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};

use super::check::{Mistake, mistake};
use super::config::{Config, Node};
use super::template;
use cluster::network::addresses;
use records::plan::layout::{self, FaultClass, Layout, MOST_NODES, ONLY};

/// List of names, or a table that gives each name a value.
#[derive(Clone, Debug, Default)]
pub struct Names<T>(pub Vec<(String, T)>);

impl<T> Names<T> {
    /// Returns the names alone.
    pub fn names(&self) -> Vec<&str> {
        self.0.iter().map(|(name, _)| name.as_str()).collect()
    }
}

impl<'de, T: DeserializeOwned + Default> Deserialize<'de> for Names<T> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Names<T>, D::Error> {
        let all = match toml::Value::deserialize(input)? {
            toml::Value::Table(table) => BTreeMap::deserialize(table).map(Vec::from_iter),
            list => Vec::deserialize(list)
                .map(|names| names.into_iter().map(|name| (name, T::default())).collect()),
        };
        all.map(Names)
            .map_err(|error| D::Error::custom(error.message()))
    }
}

/// Stage of a service for which another one waits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// All its nodes have been started.
    Started,
    /// All are ready. A service that runs once has completed.
    #[default]
    Ready,
    /// All have exited with 0.
    Completed,
}

impl Node {
    /// Returns the name of the cluster that the service belongs to.
    pub fn group(&self) -> &str {
        self.group.as_ref().unwrap_or(&self.name)
    }

    /// Returns true if this is its name, or that of its group.
    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || self.group() == name
    }

    /// Returns the full name of one of its fields.
    pub fn field(&self, name: &str) -> String {
        format!("{}.{name}", self.table)
    }

    fn size(&self) -> u16 {
        (self.nodes).map_or(self.addresses.len().max(1) as u16, |size| size.0)
    }
}

impl Config {
    /// Returns the first service with this name or of this group. Without a name, it is the one with the leader.
    pub fn service_or_led(&self, name: Option<&str>) -> &Node {
        let name = name.or_else(|| self.leader.as_ref()?.service.as_deref());
        let found = name.and_then(|name| self.services.iter().find(|one| one.is_named(name)));
        found.unwrap_or(&self.services[0])
    }

    /// Returns true if clients talk to a service, or would if the file had any.
    pub fn has_clients(&self, service: &Node) -> bool {
        let named = self.client.service.as_deref();
        service.is_named(named.unwrap_or(self.services[0].group()))
    }

    /// Returns the services under test. There is at least one.
    pub fn under_test(&self) -> impl Iterator<Item = &Node> {
        (self.services.iter()).filter(|service| match &self.cluster.tested[..] {
            [] => self.has_clients(service),
            names => names.iter().any(|name| service.is_named(name)),
        })
    }

    /// Returns the first of them. `--binary` replaces its program.
    pub fn tested(&self) -> &Node {
        self.under_test().next().unwrap_or(&self.services[0])
    }

    /// Returns true if a service is among those under test.
    pub fn is_under_test(&self, service: &Node) -> bool {
        self.under_test().any(|tested| tested.name == service.name)
    }

    /// Describes the services for the rest of the harness.
    pub fn layout(&self) -> Layout {
        let described = self.services.iter().map(|one| layout::Service {
            name: one.name.clone(),
            group: one.group().into(),
            nodes: one.size(),
            faults: one.faults && !one.once,
            once: one.once,
            exempt_from: one.exempt_from.clone(),
            spared: one.spared == Some(true),
            is_load: one.load == Some(true),
            has_image: one.image.is_some(),
            has_clients: self.has_clients(one),
            has_leader: one.group() == self.service_or_led(None).group(),
            is_tested: self.is_under_test(one)
                && one.program_name() == self.tested().program_name(),
            programs: one.programs.keys().cloned().collect(),
            client_port: one.client_port.map(NonZeroU16::get),
            peer_port: one.peer_port.map(NonZeroU16::get),
            addresses: one.addresses.clone(),
            http: one.http_ports(),
        });
        Layout::new(&described.collect::<Vec<_>>(), self.services[0].size())
    }

    /// Checks a name of `--may-kill`.
    ///
    /// # Errors
    /// There is no such service, or it gets no kills anyway.
    pub fn check_killable(&self, name: &str) -> Result<(), String> {
        let layout = self.layout();
        if layout
            .nodes_of(name)?
            .iter()
            .any(|node| layout.service_of(*node).gets(FaultClass::Kill))
        {
            Ok(())
        } else {
            Err(format!(
                "'{name}' is a job or exempt from kills: drop it, or see `ordeal check-system` for the line that changes this"
            ))
        }
    }

    /// Checks that the services under test exist, and that one program can replace theirs.
    ///
    /// # Errors
    /// They do not.
    pub fn check_tested(&self) -> Result<(), String> {
        let layout = self.layout();
        for name in &self.cluster.tested {
            let service = layout.service_of(layout.nodes_of(name)?[0]);
            if service.once {
                return Err(format!(
                    "'{name}' runs once and ends: choose another service"
                ));
            }
            if !service.is_tested {
                let first = &self.tested().name;
                return Err(format!(
                    "'{name}' runs another program than {first}: choose one of them"
                ));
            }
        }
        Ok(())
    }
}

/// Turns the tables of a file into its services. Later code sees no difference between `[node]` and `[services]`.
///
/// # Errors
/// A service that is named does not exist, services wait for each other, or they have too many nodes.
pub fn settle(config: &mut Config) -> Result<(), Mistake> {
    gather(config)?;
    check_names(config)?;
    put_clients_first(config)?;
    share(config)?;
    let mut cleared = BTreeSet::new();
    for service in &config.services {
        check_waits(config, &mut vec![service], &mut cleared)?;
    }
    check_size(config)?;
    (config.check_tested()).map_err(|problem| mistake("cluster.tested", problem))
}

fn gather(config: &mut Config) -> Result<(), Mistake> {
    let mut listed = Vec::from_iter(std::mem::take(&mut config.service_tables));
    if config.services.len() + listed.len() > MOST_NODES.into() {
        return Err(mistake(
            "services",
            format!("a file has at most {MOST_NODES} nodes in all: drop some services"),
        ));
    }
    listed.sort_by_key(|(name, _)| config.places.position(&format!("services.{name}"), None));
    for (name, service) in listed {
        super::names::check(&format!("services.{name}"), &[template::literal(&name)])?;
        config.services.push(Node { name, ..service });
    }
    for service in &mut config.services {
        service.table = format!("services.{}", service.name);
        service.hostname.get_or_insert("{name}".into());
    }
    match (config.node_table.take(), config.services.is_empty()) {
        (Some(node), true) => config.services.push(Node {
            name: ONLY.into(),
            table: "node".into(),
            ..node
        }),
        (None, false) => {}
        (Some(_), false) => {
            return Err(mistake(
                "node",
                "the file also has services: make it one of them, as [services.NAME]",
            ));
        }
        (None, true) => {
            return Err(mistake(
                "node",
                "it is missing: describe the servers in [node], or in [services.NAME]",
            ));
        }
    }
    Ok(())
}

/// Checks each field that names a service.
fn check_names(config: &Config) -> Result<(), Mistake> {
    let layout = config.layout();
    let lasts = |field: &str, name: Option<&String>| {
        let Some(name) = name else { return Ok(()) };
        let nodes = layout
            .nodes_of(name)
            .map_err(|problem| mistake(field, problem))?;
        match layout.service_of(nodes[0]).once {
            true => Err(mistake(
                field,
                format!("'{name}' runs once and ends: choose another service"),
            )),
            false => Ok(()),
        }
    };
    lasts("client.service", config.client.service.as_ref())?;
    lasts(
        "leader.service",
        config.leader.as_ref().and_then(|one| one.service.as_ref()),
    )?;
    lasts(
        "backup.service",
        config
            .backup
            .as_ref()
            .and_then(|table| table.service.as_ref()),
    )?;
    lasts("promises.service", config.promises.service.as_ref())?;
    for name in config.promises.services.keys() {
        lasts(&format!("promises.services.{name}"), Some(name))?;
    }
    for (name, check) in &config.checks {
        lasts(&format!("checks.{name}.service"), check.service.as_ref())?;
    }
    for (name, action) in &config.actions {
        lasts(&format!("actions.{name}.service"), action.service.as_ref())?;
    }
    for service in &config.services {
        for name in service.after.names() {
            layout
                .nodes_of(name)
                .map_err(|problem| mistake(&service.field("after"), problem))?;
        }
        let (field, group) = (service.field("group"), service.group());
        let mut others = config.services.iter().filter(|other| other.is_named(group));
        if others.any(|other| other.group() != group || other.once != service.once) {
            return Err(mistake(
                &field,
                format!("'{group}' also names a service of another kind: choose another name"),
            ));
        }
    }
    Ok(())
}

fn put_clients_first(config: &mut Config) -> Result<(), Mistake> {
    let layout = config.layout();
    let groups = layout.groups();
    let groups: Vec<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    if config.client.is_given() && config.client.service.is_none() && groups.len() > 1 {
        let problem = format!(
            "it is missing: name the service that clients talk to, one of {}",
            groups.join(", ")
        );
        return Err(mistake("client.service", problem));
    }
    let lasting = config.services.iter().filter(|one| !one.once);
    let usual = lasting.min_by_key(|one| {
        (
            !one.faults,
            Reverse(layout.nodes_where(|other| other.group == one.group()).len()),
        )
    });
    let usual =
        usual.ok_or_else(|| mistake("services", "all of them run once and end: add a server"))?;
    let first = (config.client.service.clone()).unwrap_or(usual.group().into());
    config.services.sort_by_key(|one| !one.is_named(&first));
    Ok(())
}

/// Gives the services what other tables say about them.
fn share(config: &mut Config) -> Result<(), Mistake> {
    let layout = config.layout();
    let leader = config.leader.clone().filter(|one| one.path.is_some());
    for (service, role) in config.services.iter_mut().zip(layout.services()) {
        service.ports.0.splice(..0, config.ports.0.clone());
        if role.has_clients {
            service.client_port = config.client.port.or(service.client_port);
        }
        if role.has_leader && leader.is_some() {
            service.leader.clone_from(&leader);
        }
        if role.is_tested && config.cluster.nodes.is_some() {
            if service.nodes.is_some() {
                return Err(mistake(
                    "cluster.nodes",
                    format!(
                        "{} says that, too: keep one of them",
                        service.field("nodes")
                    ),
                ));
            }
            service.nodes = config.cluster.nodes;
        }
    }
    Ok(())
}

/// Follows `after` from the last service of a path. No cycle begins at the services that are `cleared`.
fn check_waits<'a>(
    config: &'a Config,
    path: &mut Vec<&'a Node>,
    cleared: &mut BTreeSet<&'a str>,
) -> Result<(), Mistake> {
    let last = path[path.len() - 1];
    for (name, stage) in &last.after.0 {
        let wrong = |problem| {
            Err(Mistake {
                word: Some(name.clone()),
                ..mistake(&last.field("after"), problem)
            })
        };
        for next in config.services.iter().filter(|one| one.is_named(name)) {
            if let Some(at) = path.iter().position(|one| one.name == next.name) {
                let cycle: Vec<&str> = path[at..]
                    .iter()
                    .chain([&next])
                    .map(|one| &*one.name)
                    .collect();
                return wrong(format!(
                    "services wait for each other in a cycle, {}: drop one of these waits",
                    cycle.join(" after ")
                ));
            }
            let may_complete = next.may_complete.unwrap_or(next.image.is_some());
            if *stage == Stage::Completed && !next.once && !may_complete {
                return wrong(format!(
                    "{name} never completes: give it once = true, or wait until it is ready"
                ));
            }
            if !cleared.contains(&*next.name) {
                path.push(next);
                check_waits(config, path, cleared)?;
                path.pop();
            }
        }
    }
    cleared.insert(&last.name);
    Ok(())
}

fn check_size(config: &Config) -> Result<(), Mistake> {
    let (total, mut taken) = (config.layout().total(), BTreeSet::new());
    let largest = config.services.iter().max_by_key(|one| one.size());
    if let Some(largest) = largest.filter(|_| total > MOST_NODES) {
        let problem =
            format!("the services have {total} nodes in all: a run has at most {MOST_NODES}");
        return Err(mistake(&largest.field("nodes"), problem));
    }
    for service in &config.services {
        let wrong = |problem| Err(mistake(&service.field("addresses"), problem));
        if ![0, service.size().into()].contains(&service.addresses.len()) {
            return wrong(format!("give one for each of the {} nodes", service.size()));
        }
        for address in &service.addresses {
            if !addresses::is_assignable(*address) || !taken.insert(address) {
                return wrong(format!(
                    "'{address}' is reserved or taken: choose another address"
                ));
            }
        }
    }
    Ok(())
}
