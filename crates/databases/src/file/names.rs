//! Host names of nodes, and the `/etc/hosts` and the name server in which all programs of a run find them.

use std::io;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use sandbox::isolation;
use sandbox::links::{LinkBackend, Links, packets};
use tracing::debug;

use super::check::{Mistake, mistake, texts};
use super::commands::Commands;
use super::template;
use cluster::network::name_server::{self, NameServer, Zone};
use console::exit::{self, Error};
use records::node::NodeId;

/// Longest host name that the kernel takes.
const LONGEST: usize = 64;

/// Checks that the names of a field fit into a line of `/etc/hosts`.
pub fn check(field: &str, names: &[String]) -> Result<(), Mistake> {
    texts(field, names, &["id", "name"])?;
    let is_wrong = |name: &&String| !is_host_name(&template::fill(name, |_| Some("n20".into())));
    names.iter().find(is_wrong).map_or(Ok(()), |name| {
        Err(mistake(
            field,
            format!("'{name}' is no host name: use 1 to {LONGEST} letters, digits, dots, _ and -"),
        ))
    })
}

/// Returns true for a name that the kernel takes.
pub fn is_host_name(name: &str) -> bool {
    let is_plain = |sign: char| sign.is_ascii_alphanumeric() || "-_.".contains(sign);
    (1..=LONGEST).contains(&name.len()) && name.chars().all(is_plain)
}

/// Reads an entry of `extra_hosts`.
pub fn extra_host(entry: &str) -> Option<(&str, IpAddr)> {
    let (name, address) = entry
        .split_once('=')
        .filter(|(name, _)| name.split('.').all(is_host_name))?;
    match address {
        "host-gateway" => Some((name, packets::gateway().into())),
        _ => Some((name, address.parse().ok()?)),
    }
}

fn hosts_file(Zone(hosts): Zone) -> String {
    let lines = hosts
        .iter()
        .map(|(address, names)| format!("{address} {}\n", names.join(" ")));
    String::from_iter(lines)
}

impl Commands {
    /// Returns the host name of a node. `None` if it has that of the machine.
    pub fn host_name(&self, node: NodeId) -> Option<String> {
        let name = self.described(node).hostname.as_ref();
        name.filter(|_| isolation::entered())
            .map(|name| self.fill_name(name, node))
    }

    /// In a name, `{id}` counts within the service, even if that is part of a group.
    fn fill_name(&self, name: &str, node: NodeId) -> String {
        let number = self.addresses.layout().position(node) + 1;
        self.fill(&name.replace("{id}", &number.to_string()), node)
    }

    /// Returns a line of `/etc/hosts` for each node.
    pub fn hosts(&self) -> String {
        hosts_file(self.zone())
    }

    /// Returns the same for a container. Its `extra_hosts` hide nodes of the same name.
    pub(super) fn hosts_in(&self, node: NodeId) -> String {
        let mut zone = self.zone();
        let mut extra = String::new();
        for (name, address) in self
            .described(node)
            .extra_hosts
            .iter()
            .filter_map(|entry| extra_host(entry))
        {
            extra += &format!("{address} {name}\n");
            for (_, names) in &mut zone.0 {
                names.retain(|known| known != name);
            }
        }
        hosts_file(zone) + &extra
    }

    /// Gives the network of each container a name server and a default route.
    ///
    /// # Errors
    /// The kernel refuses.
    pub(super) fn prepare_networks(&self, links: &Links) -> io::Result<()> {
        let zone = Arc::new(self.zone());
        let mut wishes_in_shared_network = Vec::new();

        for node in self.addresses.nodes() {
            let Some(image) = self.image(node) else {
                continue;
            };
            let is_port_free = image.config.ports().all(|port| port != name_server::PORT);
            let wants_server = self.described(node).name_server.unwrap_or(is_port_free);

            let Some(network) = links.namespace(node.0) else {
                wishes_in_shared_network.push(wants_server);
                continue;
            };
            packets::add_gateway(&network)?;
            if wants_server {
                packets::within(&network, NameServer::bind)?.spawn(zone.clone())?;
            }
        }

        if wishes_in_shared_network.contains(&true) && !wishes_in_shared_network.contains(&false) {
            NameServer::bind()?.spawn(zone)?;
        }
        Ok(())
    }

    fn zone(&self) -> Zone {
        let chosen = |node| {
            let service = self.described(node);
            let names = service.hostname.iter().chain(&service.aliases);
            let names = names
                .filter(|name| *name != "{name}")
                .map(move |name| self.fill_name(name, node));
            names.chain([service.name.clone()])
        };
        let taken: Vec<String> = self.addresses.nodes().flat_map(chosen).collect();
        let host = |node: NodeId| {
            let number = self.addresses.layout().position(node) + 1;
            // A user may call a service `n1` or `db-1`, and then means that service.
            let usual = [
                node.to_string(),
                format!("{}-{number}", self.described(node).name),
            ];
            let mut names: Vec<String> = usual
                .into_iter()
                .filter(|name| !taken.contains(name))
                .chain(chosen(node))
                .collect();
            // A reverse lookup gives the first name.
            names.sort_by_key(|name| Some(name) != self.host_name(node).as_ref());
            for domain in &self.described(node).domains {
                names.extend(chosen(node).map(|name| format!("{name}.{domain}")));
            }
            match self.addresses.client(node).ip() {
                IpAddr::V4(address) => Some((address, names)),
                IpAddr::V6(_) => None,
            }
        };
        Zone(self.addresses.nodes().filter_map(host).collect())
    }

    /// Lets the names of the nodes resolve, in the whole sandbox.
    ///
    /// # Errors
    /// Exit code 69 if the file chooses names or addresses that this run cannot give. 73 if the file cannot be written.
    pub fn publish_names(&self) -> Result<(), Error> {
        let path = self.addresses.folder().join("nodes/hosts");
        let of_machine = std::fs::read_to_string("/etc/hosts").unwrap_or_default();
        std::fs::write(&path, self.hosts() + &of_machine)
            .and_then(|()| std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)))
            .map_err(|error| records::cannot_write(&path, &error))?;
        let mounted = isolation::use_hosts(&path)
            .inspect_err(|error| debug!("names do not resolve: {error}"));
        for service in &self.config.services {
            let (field, problem) = match &mounted {
                _ if !service.addresses.is_empty()
                    && self.addresses.way() != LinkBackend::Packets =>
                {
                    ("addresses", "it needs --links packets".into())
                }
                Err(error) if !service.aliases.is_empty() => ("aliases", error.to_string()),
                Err(error)
                    if service
                        .hostname
                        .as_ref()
                        .is_some_and(|name| name != "{name}") =>
                {
                    ("hostname", error.to_string())
                }
                _ => continue,
            };
            let problem =
                format!("{problem}: see `ordeal doctor`, or use the placeholder {{address}}");
            let refusal = self.config.places.refuse(&service.field(field), &problem);
            return Err(Error::new(exit::UNAVAILABLE, refusal.message));
        }
        Ok(())
    }
}
