//! The placeholder `{advertised_peer}`: one address by which all nodes know a node.
//!
//! Some databases refuse members that disagree about each other's addresses. But with proxies, each node must dial
//! links of its own. So the address has a host name, and each node has an `/etc/hosts` in which that name leads to its
//! own link. The port of a link names its target.

use std::path::PathBuf;
use std::process::Command;

use sandbox::links::LinkBackend;

use super::config::Config;
use crate::hosts;
use cluster::network::addresses::RunAddresses;
use console::exit::{self, Error};
use records::node::NodeId;

const PLACEHOLDER: &str = "{advertised_peer}";

/// Returns true if the file names the peers of a node by the placeholder.
pub fn is_used(config: &Config) -> bool {
    config.services.iter().any(|node| {
        let lists = node.peers.values().map(|list| &list.each);
        let mut texts = node
            .texts()
            .chain(&node.peer_arguments)
            .chain(lists)
            .chain([&node.peer]);
        texts.any(|text| text.contains(PLACEHOLDER) || text.contains(".advertised_peer}"))
    })
}

/// Returns true if the nodes of this run need an `/etc/hosts` of their own.
pub fn needs_hosts(config: &Config, addresses: &RunAddresses) -> bool {
    addresses.way() == LinkBackend::Proxies && is_used(config)
}

/// Returns the value of the placeholder.
pub fn address(addresses: &RunAddresses, node: NodeId) -> String {
    match addresses.way() {
        LinkBackend::Proxies => format!("{node}.ordeal:{}", addresses.link(node, node).port()),
        LinkBackend::Packets | LinkBackend::None => addresses.peer(node).to_string(),
    }
}

fn file(addresses: &RunAddresses, node: NodeId) -> PathBuf {
    addresses.folder().join(format!("nodes/{node}.hosts"))
}

/// Returns the lines of `/etc/hosts` that lead a node to its links.
pub fn lines(addresses: &RunAddresses, node: NodeId) -> String {
    let line = |peer| format!("{} {peer}.ordeal\n", addresses.link(node, peer).ip());
    addresses.nodes().map(line).collect()
}

/// Returns the lines that lead to the nodes themselves, for a cluster that runs without the harness and its links.
pub(super) fn direct_lines(addresses: &RunAddresses) -> String {
    let lines = addresses
        .nodes()
        .map(|node| format!("{} {node}.ordeal\n", addresses.client(node).ip()));
    lines.collect()
}

/// Writes the `/etc/hosts` of a node. `names` has the lines that all nodes share.
///
/// # Errors
/// Exit code 69 if the node runs as another user, who may not mount it. 73 if it cannot be written.
pub fn write_hosts(
    addresses: &RunAddresses,
    node: NodeId,
    has_user: bool,
    names: &str,
) -> Result<(), Error> {
    if has_user {
        let text = format!(
            "with proxies, {PLACEHOLDER} does not work for nodes that run as node.user: use --links packets"
        );
        return Err(Error::new(exit::UNAVAILABLE, text));
    }
    let lines = lines(addresses, node);
    let path = file(addresses, node);
    std::fs::write(&path, format!("127.0.0.1 localhost\n{lines}{names}"))
        .map_err(|error| records::cannot_write(&path, &error))
}

/// Makes a command of a node see that file.
pub fn give_hosts(command: &mut Command, addresses: &RunAddresses, node: NodeId) {
    hosts::give(command, &file(addresses, node)).expect("a run's directory holds no zero byte");
}
