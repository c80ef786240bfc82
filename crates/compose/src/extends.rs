//! Lays a service over the one that it extends.

use std::collections::HashMap;

use crate::source::Result;
use crate::variables::Context;
use crate::yaml::{self, Node, Value};

/// Longest chain of services that extend each other.
const MAX_DEPTH: usize = 10;

/// Returns a service of the file `root` with all that it inherits.
pub fn resolve(context: &mut Context, root: &Node, service: &Node, depth: usize) -> Result<Node> {
    let Some(extends) = service.get("extends") else {
        return Ok(service.clone());
    };
    if depth == MAX_DEPTH {
        return Err(extends.wrong(format!(
            "'extends' forms a cycle, or a chain of more than {MAX_DEPTH} services"
        )));
    }
    let mut other = None;
    if let Some(file) = extends.get("file") {
        context.interpolate(other.insert(yaml::read(&file.place.resolve(file.text()?))?))?;
    }
    let root = other.as_ref().unwrap_or(root);
    let name = extends.get("service").unwrap_or(extends).text()?;
    let base = root.need("services")?.get(name);
    let base =
        base.ok_or_else(|| extends.wrong(format!("there is no service '{name}' to extend")))?;
    merge("", &resolve(context, root, base, depth + 1)?, service)
}

fn merge(key: &str, base: &Node, own: &Node) -> Result<Node> {
    let entries = |node: &Node| match (key, &node.value) {
        ("build", Value::Text(_)) => Ok(vec![("context".into(), node.clone())]),
        _ => node.pairs(),
    };
    let value = match (key, &base.value, &own.value) {
        _ if own.replaces => return Ok(own.clone()),
        ("command" | "entrypoint" | "test", ..) => return Ok(own.clone()),
        (_, Value::Map(_), Value::Null) => return Ok(base.clone()),
        ("environment" | "args" | "sysctls" | "depends_on" | "networks" | "build", ..)
        | (_, Value::Map(_), Value::Map(_)) => {
            let mut all = entries(base)?;
            let places: HashMap<_, _> = all.iter().map(|(name, _)| name.clone()).zip(0..).collect();
            for (name, node) in entries(own)? {
                match places.get(&name) {
                    // A variable may have the name of a key.
                    Some(&at) if ["environment", "args"].contains(&key) => all[at] = (name, node),
                    Some(&at) => all[at].1 = merge(&name, &all[at].1, &node)?,
                    None => all.push((name, node)),
                }
            }
            Value::Map(all)
        }
        ("env_file" | "tmpfs", ..) | (_, Value::List(_), Value::List(_)) => {
            Value::List([base.items(), own.items()].concat())
        }
        _ => return Ok(own.clone()),
    };
    Ok(own.with(value))
}
