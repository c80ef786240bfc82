//! Reads the keys of one service.

use std::collections::BTreeMap;

use crate::model::{Build, Health, Lines, Restart, Service};
use crate::source::Result;
use crate::variables::{Context, with_values};
use crate::yaml::Node;
use crate::{env_file, mounts, runtime, words};

/// Keys for the outside world, for the engine's bookkeeping, and for limits and privileges, which the sandbox sets itself.
const IGNORED: &str = "label_file logging attach develop platform pull_policy \
    dns dns_opt dns_search cap_add cap_drop privileged security_opt shm_size mem_limit mem_reservation \
    mem_swappiness memswap_limit cpus cpuset cpu_count cpu_percent cpu_period cpu_quota cpu_shares pids_limit \
    oom_kill_disable oom_score_adj";

/// Reads a service, except for the keys that refer to other services.
pub fn read(
    context: &mut Context,
    root: &Node,
    name: &str,
    described: &Node,
) -> Result<(Lines, Service)> {
    let mut lines = line(described);
    let mut service = Service {
        name: name.into(),
        replicas: 1,
        has_ports: described.get("ports").or(described.get("expose")).is_some(),
        environment: env_file::of_service(context, described)?,
        ..Service::default()
    };
    for (key, node) in described.fields()? {
        let mut lines_of_key = lines_of_parts(node);
        match key {
            "environment" | "env_file" | "extends" | "profiles" | "depends_on" | "links" => {}
            "labels" | "annotations" => {
                for (name, value) in node.pairs()? {
                    service
                        .labels
                        .insert(name, value.text().unwrap_or_default().into());
                }
            }
            "ports" | "expose" => {
                service
                    .ports
                    .extend(node.items().iter().filter_map(tcp_port));
                // Nothing is published.
                context.other("", key, node, key)?;
            }
            "image" => service.image = node.text()?.into(),
            "build" => service.build = Some(build(context, node)?),
            "entrypoint" => service.entrypoint = Some(words::of(context, node)?),
            "command" => service.command = Some(words::of(context, node)?),
            "volumes" | "tmpfs" | "configs" | "secrets" => {
                for item in node.items() {
                    let (target, mount) = mounts::read(context, root, key, item)?;
                    lines_of_key.parts.insert(target.clone(), line(item));
                    service.mounts.insert(target, mount);
                }
            }
            "healthcheck" => service.health = health(context, node)?,
            "hostname" => service.hostname = node.filled()?,
            "container_name" => service.container_name = node.filled()?,
            "networks" => networks(context, node, &mut service)?,
            "network_mode" if node.text()? == "bridge" => {}
            "user" => service.user = node.filled()?,
            "working_dir" => service.working_dir = node.filled()?,
            "init" => service.init = node.flag()?,
            "read_only" => service.read_only = node.flag()?,
            "restart" => service.restart = restart(node)?,
            "scale" => service.replicas = node.parse("a number of containers")?,
            "deploy" => deploy(context, node, &mut service)?,
            "stop_signal" => service.stop_signal = node.filled()?,
            "stop_grace_period" => service.stop_grace_period = Some(node.duration()?),
            "group_add" => service.group_add = node.texts()?,
            "post_start" => {
                for item in node.items() {
                    service.post_start.push(runtime::hook(context, item)?);
                }
            }
            "ulimits" => service.ulimits = runtime::ulimits(node)?,
            "sysctls" => service.sysctls = runtime::sysctls(node)?,
            "extra_hosts" => service.extra_hosts = runtime::extra_hosts(node)?,
            "stdin_open" => service.stdin_open |= node.flag()?,
            "tty" => {
                service.stdin_open |= node.flag()?;
                context.other("", key, node, key)?;
            }
            _ => context.other("", key, node, IGNORED)?,
        }
        lines.parts.insert(key.into(), lines_of_key);
    }
    if service.image.is_empty() && service.build.is_none() {
        return Err(described.wrong(format!("give the service '{name}' an 'image' or a 'build'")));
    }
    if service.replicas > 1 && (service.container_name.is_some() || service.address.is_some()) {
        return Err(described.wrong(format!(
            "the replicas of '{name}' cannot share a container_name or an ipv4_address: remove it"
        )));
    }
    Ok((lines, service))
}

fn line(node: &Node) -> Lines {
    Lines {
        place: node.place.clone(),
        parts: BTreeMap::new(),
    }
}

fn lines_of_parts(node: &Node) -> Lines {
    let by_key = node
        .pairs()
        .into_iter()
        .flatten()
        .map(|(key, part)| (key, line(&part)));
    let by_index = node
        .items()
        .iter()
        .enumerate()
        .map(|(index, item)| (index.to_string(), line(item)));
    Lines {
        parts: by_key.chain(by_index).collect(),
        ..line(node)
    }
}

/// Returns the container's side of an entry of `ports` or `expose`.
fn tcp_port(entry: &Node) -> Option<u16> {
    let text = entry.get("target").unwrap_or(entry).text().ok()?;
    let (ports, suffix) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = entry
        .get("protocol")
        .and_then(|node| node.text().ok())
        .unwrap_or(suffix);
    let first = ports.rsplit(':').next()?.split('-').next()?;
    first.parse().ok().filter(|_| protocol == "tcp")
}

fn build(context: &mut Context, described: &Node) -> Result<Build> {
    let source = described.get("context").unwrap_or(described);
    let mut build = Build {
        context: match source.text().unwrap_or(".") {
            url if url.contains("://") || url.starts_with("git@") => url.into(),
            path => source.place.resolve(path),
        },
        ..Build::default()
    };
    for (key, node) in described.fields().into_iter().flatten() {
        match key {
            "context" => {}
            "dockerfile" => build.dockerfile = node.filled()?,
            "dockerfile_inline" => build.inline = node.filled()?,
            "target" => build.target = node.filled()?,
            "network" => build.network = node.filled()?,
            "args" => build.arguments = with_values(&context.assignments(node)?),
            _ => context.other(
                "build.",
                key,
                node,
                "cache_from cache_to labels no_cache platforms pull tags",
            )?,
        }
    }
    Ok(build)
}

fn health(context: &mut Context, described: &Node) -> Result<Health> {
    let mut health = Health::default();
    let shell = |words: &[String]| [&["/bin/sh".into(), "-c".into()], words].concat();
    for (key, node) in described.fields()? {
        match key {
            "test" => {
                let words = node.texts()?;
                let test = match words.first().map(String::as_str) {
                    _ if node.text().is_ok() => shell(&words),
                    Some("CMD-SHELL") => shell(&words[1..]),
                    Some("CMD") => words[1..].to_vec(),
                    Some("NONE") => Vec::new(),
                    _ => return Err(node.wrong("begin this list with CMD, CMD-SHELL or NONE")),
                };
                health.test.get_or_insert(test);
            }
            "disable" if node.flag()? => health.test = Some(Vec::new()),
            "disable" => {}
            "interval" => health.interval = Some(node.duration()?),
            "timeout" => health.timeout = Some(node.duration()?),
            "start_period" => health.start_period = Some(node.duration()?),
            "retries" => health.retries = Some(node.parse("a number")?),
            _ => context.other("healthcheck.", key, node, "start_interval")?,
        }
    }
    Ok(health)
}

fn networks(context: &mut Context, all: &Node, service: &mut Service) -> Result<()> {
    for (_, network) in all.pairs()? {
        for (key, node) in network.fields()? {
            match key {
                "aliases" => service.aliases.extend(node.texts()?),
                "ipv4_address" if service.address.is_some() => {
                    return Err(node
                        .wrong("all containers share one network, so keep only one ipv4_address"));
                }
                "ipv4_address" => service.address = Some(node.parse("an IPv4 address")?),
                _ => context.other("networks.", key, node, "priority gw_priority")?,
            }
        }
    }
    Ok(())
}

fn deploy(context: &mut Context, described: &Node, service: &mut Service) -> Result<()> {
    for (key, node) in described.fields()? {
        match key {
            "replicas" => service.replicas = node.parse("a number of containers")?,
            "restart_policy" => {
                service.restart = Restart::Always;
                for (key, node) in node.fields()? {
                    match key {
                        "condition" => service.restart = restart(node)?,
                        _ => context.other(
                            "deploy.restart_policy.",
                            key,
                            node,
                            "delay max_attempts window",
                        )?,
                    }
                }
            }
            _ => {
                let harmless =
                    "mode resources labels placement endpoint_mode update_config rollback_config";
                context.other("deploy.", key, node, harmless)?;
            }
        }
    }
    Ok(())
}

fn restart(node: &Node) -> Result<Restart> {
    match node.text()?.split(':').next() {
        Some("no" | "none" | "") => Ok(Restart::No),
        Some("on-failure") => Ok(Restart::OnFailure),
        Some("always" | "unless-stopped" | "any") => Ok(Restart::Always),
        _ => Err(node.wrong("choose no, always, on-failure or unless-stopped")),
    }
}
