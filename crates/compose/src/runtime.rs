//! Reads `ulimits`, `sysctls`, `extra_hosts` and `post_start` of a service.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::{Hook, Ulimit};
use crate::source::Result;
use crate::variables::{Context, with_values};
use crate::words;
use crate::yaml::{Node, Value};

pub fn ulimits(all: &Node) -> Result<BTreeMap<String, Ulimit>> {
    let mut limits = BTreeMap::new();
    for (name, limit) in all.fields()? {
        let value = |key| match limit.value {
            Value::Map(_) => limit.need(key)?.parse("a number"),
            _ => limit.parse("a number"),
        };
        limits.insert(
            name.into(),
            Ulimit {
                soft: value("soft")?,
                hard: value("hard")?,
            },
        );
    }
    Ok(limits)
}

pub fn sysctls(all: &Node) -> Result<BTreeMap<String, String>> {
    let pairs = all.pairs()?.into_iter();
    pairs
        .map(|(name, value)| Ok((name, value.text()?.into())))
        .collect()
}

/// Returns each name with each of its addresses.
pub fn extra_hosts(all: &Node) -> Result<BTreeSet<(String, String)>> {
    let mut hosts = BTreeSet::new();
    for (key, node) in all.pairs()? {
        let (name, addresses) = match key.split_once(':') {
            _ if !node.is_null() => (key.as_str(), node.texts()?.join(",")),
            Some((name, address)) => (name, address.into()),
            None => return Err(node.wrong(format!("write the host '{key}' as NAME=ADDRESS"))),
        };
        for address in addresses.split(',') {
            hosts.insert((name.into(), address.trim_matches(['[', ']']).into()));
        }
    }
    Ok(hosts)
}

pub fn hook(context: &mut Context, described: &Node) -> Result<Hook> {
    let mut hook = Hook {
        command: words::of(context, described.need("command")?)?,
        ..Hook::default()
    };
    for (key, node) in described.fields()? {
        match key {
            "command" => {}
            "user" => hook.user = node.filled()?,
            "working_dir" => hook.working_dir = node.filled()?,
            "environment" => hook.environment = with_values(&context.assignments(node)?),
            _ => context.other("post_start.", key, node, "privileged")?,
        }
    }
    Ok(hook)
}
