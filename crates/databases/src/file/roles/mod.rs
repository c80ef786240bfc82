//! The role of each container: member of a cluster, server, job, or part of the test.
//!
//! A Compose file states none of this, so it is guessed. A field of a system file overrules each guess.

mod explain;
pub(super) mod groups;
mod lifetime;
mod marks;
#[cfg(test)]
mod tests;
mod words;

use std::path::Path;

use compose::Service;
use images::Name;
use serde_json::{Value, json};

use self::groups::Group;
use self::lifetime::Lifetime;
use self::marks::Exemption;
use super::File;
use super::config::{Config, Node};
use super::services::Stage;
use cluster::deployment::suite::Template;
use console::exit::Error;
use records::plan::layout::FaultClass;

pub use self::explain::{Guess, explain};

/// Adds to `[services.NAME]` the guesses that need no image.
pub fn add_fields(table: &mut Value, service: &Service, all: &[Service], groups: &[Group<'_>]) {
    if let Some(group) = groups
        .iter()
        .find(|group| group.members.contains(&&*service.name))
    {
        table["group"] = json!(group.name);
    }
    if lifetime::runs_once(service, all) {
        table["once"] = json!(true);
    }
    match marks::exemption(service) {
        Exemption::All => table["faults"] = json!(false),
        Exemption::Only(classes) => table["exempt_from"] = json!(classes),
    }
}

/// Role of a service, once its image is known.
pub struct Role<'a> {
    pub service: &'a Node,
    lifetime: Lifetime,
    /// Evidence for the lifetime. `None` if it is no guess.
    reason: Option<&'static str>,
    has_template: bool,
    /// True if its own command is the load.
    pub is_load: bool,
    /// True if only faults that name it end it.
    pub is_spared: bool,
}

impl<'a> Role<'a> {
    pub fn new(config: &Config, service: &'a Node, image: &images::Config) -> Role<'a> {
        let mut waits = config.services.iter().flat_map(|other| &other.after.0);
        let is_awaited =
            waits.any(|(name, stage)| service.is_named(name) && *stage == Stage::Completed);

        let (lifetime, reason) = match (service.may_complete, config.composed(service)) {
            _ if service.once || is_awaited => (Lifetime::Job, None),
            _ if config.client.is_given() && config.has_clients(service) => {
                (Lifetime::Server, None)
            }
            (Some(true), _) => (Lifetime::Open, None),
            (Some(false), _) | (None, None) => (Lifetime::Server, None),
            (None, Some(composed)) => {
                let has_peers = config
                    .services
                    .iter()
                    .filter(|other| other.group() == service.group())
                    .count()
                    > 1
                    || composed.replicas > 1;
                let (lifetime, reason) =
                    lifetime::of(composed, &config.compose.services, image, has_peers);
                (lifetime, Some(reason))
            }
        };
        Role {
            service,
            lifetime,
            reason,
            has_template: false,
            is_load: service.load == Some(true),
            is_spared: false,
        }
    }

    /// Returns true if exit code 0 is no crash.
    pub fn may_complete(&self) -> bool {
        self.lifetime != Lifetime::Server
    }

    fn runs_tests(&self) -> bool {
        self.has_template || self.is_load
    }

    /// Ranks a service by how much it looks like a client, from 0 for a server.
    fn client_rank(&self) -> u8 {
        2 * u8::from(words::names_client(&self.service.name)) + u8::from(self.may_complete())
    }
}

impl Config {
    /// Returns a service as the Compose file has it.
    pub(super) fn composed(&self, service: &Node) -> Option<&Service> {
        self.compose
            .services
            .iter()
            .find(|composed| composed.name == service.name)
    }
}

impl File {
    /// Returns the role of each service, in their order. `binary` may replace the image under test.
    ///
    /// # Errors
    /// An image cannot be had.
    pub(super) fn roles(
        &self,
        binary: Option<&Path>,
        templates: &[Template],
    ) -> Result<Vec<Role<'_>>, Error> {
        let config = &self.config;
        let mut roles = Vec::new();
        for (service, planned) in config.services.iter().zip(config.layout().services()) {
            let replaced = binary
                .filter(|_| planned.is_tested)
                .and_then(Name::unless_program);
            let image = match replaced.or(self.image_of(service)) {
                Some(name) => super::images::get(&name)?.config.clone(),
                None => images::Config::default(),
            };
            let mut commands = templates.iter().flat_map(|template| &template.commands);
            roles.push(Role {
                has_template: commands.any(|command| {
                    command.is_of_image() && command.services.contains(&service.name)
                }),
                ..Role::new(config, service, &image)
            });
        }

        if templates.is_empty()
            && !config.client.is_given()
            && !roles.iter().any(|role| role.is_load)
        {
            choose_load(config, &mut roles);
        }
        choose_spared(&mut roles);
        Ok(roles)
    }
}

/// Takes the containers that look most like clients for the load.
fn choose_load(config: &Config, roles: &mut [Role<'_>]) {
    let has_server = roles.iter().any(|role| !role.may_complete());
    let rank = |role: &Role<'_>| {
        let composed = config
            .composed(role.service)
            .filter(|_| role.service.load.is_none())?;
        let is_needed = config
            .compose
            .services
            .iter()
            .any(|other| other.depends_on.contains_key(&composed.name));
        let is_directed =
            words::command_line(composed).next().is_some() || !composed.depends_on.is_empty();

        match role.lifetime {
            Lifetime::Job => None,
            _ if words::names_load(&composed.name) => Some(2),
            Lifetime::Server => None,
            Lifetime::Open if words::names_client(&composed.name) => Some(2),
            Lifetime::Open if is_needed || words::names_tool(&composed.name) => None,
            Lifetime::Open if is_directed => Some(1),
            Lifetime::Open => has_server.then_some(0),
        }
    };

    let best = roles.iter().filter_map(rank).max();
    for role in roles {
        role.is_load = best.is_some() && rank(role) == best;
    }
}

/// Spares the containers that run the test, because they keep its notes. But some container must be the database.
fn choose_spared(roles: &mut [Role<'_>]) {
    let is_target = |role: &Role<'_>| {
        role.service.faults
            && role.lifetime != Lifetime::Job
            && !role.service.exempt_from.contains(&FaultClass::Kill)
    };
    let has_other_target = roles
        .iter()
        .any(|role| is_target(role) && !role.service.spared.unwrap_or(role.runs_tests()));
    let lowest_rank = roles
        .iter()
        .filter(|role| is_target(role))
        .map(Role::client_rank)
        .min();
    // The client of an exempt server is still no database.
    let has_only_clients = roles
        .iter()
        .all(|role| role.lifetime == Lifetime::Job || words::names_client(&role.service.name));

    for role in roles {
        let is_database = !has_other_target
            && is_target(role)
            && Some(role.client_rank()) == lowest_rank
            && (has_only_clients || !words::names_client(&role.service.name));
        role.is_spared = role
            .service
            .spared
            .unwrap_or(role.runs_tests() && !is_database);
    }
}

/// Drops a job's copy of each command that a lasting container has too. The job would end in the middle of a call.
pub fn drop_commands_of_jobs(templates: &mut [Template], roles: &[Role<'_>]) {
    let is_job = |services: &[String]| {
        roles
            .iter()
            .any(|role| role.lifetime == Lifetime::Job && services.contains(&role.service.name))
    };
    for template in templates {
        let lasting = template
            .commands
            .iter()
            .filter(|command| !is_job(&command.services));
        let lasting = Vec::from_iter(lasting.map(|command| command.name.clone()));
        template
            .commands
            .retain(|command| !is_job(&command.services) || !lasting.contains(&command.name));
    }
}
