//! The fields `ulimits` and `sysctls` of a container: their form, and whether this machine can grant them.

use std::io::ErrorKind;

use sandbox::container::{Ulimit, sysctl};
use sandbox::links::LinkBackend;
use serde::Deserialize;

use super::check::{Mistake, mistake};
use super::commands::Commands;
use super::config::Node;
use console::closest::no_such;
use console::exit::{self, Error};
use console::stdout;

/// Entry of `ulimits`. A negative number is no limit.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a number, or a table with the numbers soft and hard"
)]
pub enum Limit {
    /// The soft and the hard limit.
    Both(i64),
    /// Two different ones.
    Each { soft: i64, hard: i64 },
}

impl Node {
    /// Returns the limits of its containers.
    pub(super) fn ulimits(&self) -> Vec<Ulimit> {
        let convert = |(name, limit): (&String, &Limit)| {
            let values = match *limit {
                Limit::Both(value) => [value, value],
                Limit::Each { soft, hard } => [soft, hard],
            };
            let [soft, hard] = values.map(|value| u64::try_from(value).unwrap_or(u64::MAX));
            Ulimit {
                name: name.clone(),
                soft,
                hard,
            }
        };
        self.ulimits.iter().map(convert).collect()
    }

    /// Returns the same limits, as far as this machine grants them.
    pub(super) fn granted_ulimits(&self) -> Vec<Ulimit> {
        let mut limits = self.ulimits();
        for limit in &mut limits {
            limit.hard = limit.ceiling().unwrap_or(limit.hard);
            limit.soft = limit.soft.min(limit.hard);
        }
        limits
    }
}

/// Checks the form of both fields.
pub fn check(node: &Node) -> Result<(), Mistake> {
    for Ulimit { name, soft, hard } in node.ulimits() {
        if !Ulimit::names().contains(&name.as_str()) {
            return Err(mistake(
                "node.ulimits",
                no_such("limit", &name, &Ulimit::names()),
            ));
        }
        if soft > hard {
            return Err(mistake(
                "node.ulimits",
                format!("the soft limit of '{name}' is above the hard one: lower it"),
            ));
        }
    }

    if let Some(name) = node
        .sysctls
        .keys()
        .find(|name| !sysctl::is_namespaced(name))
    {
        let problem = format!(
            "'{name}' would change the whole machine: remove it, and set it there with sysctl"
        );
        return Err(mistake("node.sysctls", problem));
    }
    Ok(())
}

impl Commands {
    /// Tries both fields of all services. In a container's start, a refusal would look like a crash.
    ///
    /// Docker's daemon can grant more than a user, and most servers do without. So a shortfall gets only a warning.
    ///
    /// # Errors
    /// Exit code 69 if a value is wrong on any machine.
    pub(super) fn try_kernel_settings(&mut self) -> Result<(), Error> {
        for service in &self.config.services {
            let placed = |field: &str, problem: String| {
                self.config
                    .places
                    .refuse(&service.field(field), &problem)
                    .message
            };

            for limit in service.ulimits() {
                if let Some(ceiling) = limit.ceiling() {
                    let problem = format!(
                        "'{}' cannot be raised above {ceiling} here, so the container gets that; for more, start Ordeal with a higher hard limit",
                        limit.name
                    );
                    stdout::complain(&placed("ulimits", problem));
                }
            }

            for (name, value) in &service.sysctls {
                let shares_network =
                    name.starts_with("net.") && self.addresses.way() != LinkBackend::Packets;
                let problem = match sysctl::try_out(name, &value.0).map_err(|error| error.kind()) {
                    Ok(()) if shares_network => "needs --links packets",
                    Ok(()) => continue,
                    Err(ErrorKind::InvalidInput) => {
                        let problem = format!("'{name}' cannot have this value: correct it");
                        return Err(Error::new(exit::UNAVAILABLE, placed("sysctls", problem)));
                    }
                    Err(_) => "cannot be set for a container on this kernel",
                };

                stdout::complain(&placed(
                    "sysctls",
                    format!("'{name}' {problem}, so it is left out"),
                ));
                self.refused_sysctls.insert(name.clone());
            }
        }
        Ok(())
    }
}
