//! Named ports (`ports`) and further lists of peers (`[node.peers]`), with their placeholders.

use std::net::SocketAddr;
use std::num::NonZeroU16;

use serde::Deserialize;

use super::check::{Mistake, mistake, plain_name};
use super::config::{Node, separator};
use super::services::Names;
use cluster::network::addresses::{NAMED_PORTS, RunAddresses};
use console::closest::no_such;
use records::node::NodeId;

/// Named ports. The run chooses the numbers that are not fixed.
pub type Ports = Names<Option<NonZeroU16>>;

/// List of nodes for which `{peers.NAME}` stands.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Peers {
    /// Template for each node in the list, such as `{address}:{port.etcd}`.
    pub each: String,
    /// Separator of the nodes. The default is a comma.
    #[serde(default = "separator")]
    pub separator: String,
    /// `true` leaves the node itself out.
    #[serde(default)]
    pub only_others: bool,
}

impl Node {
    /// Returns the address of a node's named port. Without a name, it is the port for clients.
    pub fn address(
        &self,
        addresses: &RunAddresses,
        node: NodeId,
        port: Option<&str>,
    ) -> SocketAddr {
        let at = port.and_then(|port| self.ports.0.iter().position(|(name, _)| name == port));
        at.map_or(addresses.client(node), |at| {
            let chosen = addresses.named_port(node, at as u16);
            self.ports.0[at]
                .1
                .map_or(chosen, |fixed| SocketAddr::new(chosen.ip(), fixed.get()))
        })
    }

    /// Checks that a field names one of `ports`, if it is set.
    pub fn check_port(&self, field: &str, port: Option<&str>) -> Result<(), Mistake> {
        let known = self.ports.names();
        match port.filter(|port| !known.contains(port)) {
            None => Ok(()),
            Some(port) if known.is_empty() => Err(mistake(
                field,
                format!("the file names no ports: add ports = [\"{port}\"] above the first table"),
            )),
            Some(port) => Err(mistake(field, no_such("port", port, &known))),
        }
    }
}

/// Checks the names of ports.
pub fn check(field: &str, ports: &Ports) -> Result<(), Mistake> {
    let names = ports.names();
    if names.len() > NAMED_PORTS {
        let problem = format!("a node has at most {NAMED_PORTS} named ports");
        return Err(mistake(field, problem));
    }
    for (at, name) in names.iter().enumerate() {
        plain_name(field, name)?;
        if names[..at].contains(name) {
            return Err(mistake(field, format!("'{name}' is there twice")));
        }
    }
    Ok(())
}
