//! The fields `ulimits` and `sysctls` of a container: their form, and whether this machine can grant them.

use std::io::ErrorKind;

use sandbox::container::{Ulimit, sysctl};
use sandbox::links::LinkBackend;
use serde::Deserialize;

use super::check::{Mistake, mistake};
use super::commands::Commands;
use super::config::Node;
use crate::util::closest::no_such;
use crate::util::exit::{self, Error};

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
    /// # Errors
    /// Exit code 69 if the kernel refuses a value.
    pub(super) fn try_kernel_settings(&self) -> Result<(), Error> {
        for service in &self.config.services {
            let refuse = |field: &str, problem: String| {
                let refusal = self.config.places.refuse(&service.field(field), &problem);
                Err(Error::new(exit::UNAVAILABLE, refusal.message))
            };

            for limit in service.ulimits() {
                if let Some(ceiling) = limit.ceiling() {
                    let name = limit.name;
                    return refuse(
                        "ulimits",
                        format!(
                            "'{name}' cannot be raised above {ceiling} here: lower it, or start Ordeal with a higher hard limit"
                        ),
                    );
                }
            }

            for (name, value) in &service.sysctls {
                let shares_network =
                    name.starts_with("net.") && self.addresses.way() != LinkBackend::Packets;
                let problem = match sysctl::try_out(name, &value.0).map_err(|error| error.kind()) {
                    Ok(()) if shares_network => {
                        "needs a network for each container: use --links packets"
                    }
                    Ok(()) => continue,
                    Err(ErrorKind::InvalidInput) => "cannot have this value: correct it",
                    Err(_) => "cannot be set for a container on this kernel: correct or remove it",
                };
                return refuse("sysctls", format!("'{name}' {problem}"));
            }
        }
        Ok(())
    }
}
