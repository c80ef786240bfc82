//! What the database of a system file can do, by the file and by the verbs that its client announces.

use std::collections::BTreeSet;
use std::sync::Arc;

use sandbox::links::LinkBackend;

use super::File;
use super::config::{LimitFault, Links};
use crate::messages::Hello;
use crate::{Asked, Capabilities, Features};
use records::faults::Capability;
use records::plan::layout::MOST_NODES;
use records::plan::promises::{Promises, ScanView};

/// Drivers whose scans are no snapshots: a listing of S3 has pages, and a cursor of MongoDB yields to writes.
const SCAN_PER_KEY: [&str; 2] = ["mongodb", "s3"];

/// Computes the capabilities. The client is not asked yet.
pub(super) fn of(file: &Arc<File>) -> Capabilities {
    let (config, layout) = (&file.config, file.config.layout());
    let hit = || config.services.iter().filter(|one| one.faults && !one.once);
    let size = layout.size();
    // Nodes that share nothing would contradict each other.
    let is_alone = config.client.in_node && layout.total() == 1;
    let (least, most) = match layout.is_resizable() {
        true => (
            config.cluster.min_nodes.map_or(1, |size| size.0),
            config
                .cluster
                .max_nodes
                .map_or(if is_alone { 1 } else { u16::MAX }, |size| size.0),
        ),
        false => (size, size),
    };
    let has_size = config.client.in_node || layout.has_several() || config.tested().nodes.is_some();
    let (lacking, limits): (Vec<_>, _) = [LimitFault::FdExhaustion, LimitFault::Memory]
        .into_iter()
        .partition(|fault| hit().any(|one| one.without_faults.contains(fault)));
    let need = |fault| match fault {
        LimitFault::FdExhaustion => Capability::Limits,
        LimitFault::Memory => Capability::Memory,
    };
    let mut offered = Capabilities::default().offered;
    offered.extend(limits.into_iter().map(need));
    let why = "its system file names this fault in node.without_faults";
    let mut lacking: Vec<(Capability, String)> = lacking
        .into_iter()
        .map(|fault| (need(fault), why.into()))
        .collect();
    if config.client.in_node {
        offered.retain(|capability| *capability != Capability::Clients);
        lacking.push((
            Capability::Clients,
            "with client.in_node, no network lies between clients and nodes".into(),
        ));
    }
    let (speaks, offers) = (file.clone(), file.clone());
    let (usual, other) = match file.config.cluster.links {
        Links::Packets => (LinkBackend::Packets, LinkBackend::Proxies),
        Links::Proxies => (LinkBackend::Proxies, LinkBackend::Packets),
    };
    let needs_hosts = super::advertised::is_used(&file.config);
    Capabilities {
        loads_in_bulk: file.config.preload.is_some(),
        offered,
        problem_with_proxies: Asked::new(Box::new(move || {
            needs_hosts.then(crate::hosts::problem)?
        })),
        lacking,
        programs: Vec::from_iter(BTreeSet::from_iter(
            hit().flat_map(|one| one.programs.keys().cloned()),
        )),
        limits: file.config.limits(),
        recovers_within: config.cluster.recovers_within.0,
        verbs: Asked::new(Box::new(move || announced(&speaks).verbs)),
        features: Asked::new(Box::new(move || features(&offers))),
        links: vec![usual, other, LinkBackend::None],
        services: layout.services().into(),
        places: config.places.clone(),
        usual_nodes: has_size.then_some(size),
        min_nodes: least,
        max_nodes: most.min(MOST_NODES + size - layout.total()),
        settings: file.config.settings.keys().cloned().collect(),
        variants: file.config.variants.clone(),
        varied: super::settings::varied(&file.config.vary),
        actions: file.config.actions.clone(),
        has_backups: config.backup.is_some(),
        problem_with_states: problem_with_states(config),
        checks: config.checks.keys().cloned().collect(),
        upgrades: true,
        promises: promises(config),
        ..Capabilities::default()
    }
}

/// Returns the promises of the file, with what its driver implies.
fn promises(config: &super::Config) -> Promises {
    let driver = config.client.driver.as_deref();
    let mut promises = config.promises.clone();

    if driver.is_some_and(|driver| SCAN_PER_KEY.contains(&driver)) {
        promises.scans.get_or_insert(ScanView::PerKey);
    }
    promises
}

fn problem_with_states(config: &super::Config) -> Option<&'static str> {
    if config
        .services
        .iter()
        .any(|service| service.image.is_some())
    {
        Some("copies do not start on the files of containers")
    } else if config.services.iter().any(|service| service.once) {
        Some("a copy would repeat the services that run once")
    } else if config.actions.values().any(|action| action.when.is_some()) {
        Some("the cluster may need a repair after a crash of all nodes")
    } else if config.places.mentions("{shared}") {
        Some("the directory {shared} is on no node's disk")
    } else {
        None
    }
}

/// Returns the features of the clients. The file's limit for values overrules theirs.
fn features(file: &File) -> Features {
    let own = announced(file).features;
    let max_value_size = file.config.client.max_value_size.or(own.max_value_size);
    Features {
        pads_values: own.pads_values && max_value_size != Some(0),
        max_value_size,
        ..own
    }
}

/// Returns what the clients announce.
fn announced(file: &File) -> Hello {
    // `missing` reports a client that cannot be asked. That says more than a refusal of the workload.
    file.hello().cloned().unwrap_or_else(|_| Hello {
        verbs: workloads::VERBS.map(String::from).into(),
        features: Features::ALL,
        maintenance: Vec::new(),
    })
}
