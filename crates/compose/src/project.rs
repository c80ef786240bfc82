//! Reads the top level of a Compose file, and connects its services.

use std::collections::BTreeSet;
use std::path::Path;

use crate::env_file::{self, Format};
use crate::model::{Condition, Lines, Project, Service, Unapplied};
use crate::source::Result;
use crate::variables::{Context, Variables};
use crate::yaml::{self, Node};
use crate::{extends, service};

/// Most services in a file, with those of inactive profiles.
const MAX_SERVICES: usize = 200;
const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// Reads a Compose file. The variables of `shell` win over those of the file `.env` beside it. `COMPOSE_PROFILES`
/// chooses the profiles.
///
/// # Errors
/// A file is missing or wrong, or has a key that is not supported.
pub fn read(path: &Path, shell: Variables) -> Result<Project> {
    let mut root = yaml::read(path)?;
    let mut context = Context::default();
    context.variables = shell;
    let (dot_env, mut defaults) = (path.with_file_name(".env"), Variables::new());
    if dot_env.is_file() {
        env_file::read(
            &mut context,
            &dot_env,
            Format::Compose,
            &Variables::new(),
            &mut defaults,
        )?;
    }
    defaults.append(&mut context.variables);
    context.variables = defaults;
    let name = name(&mut context, &root)?;
    context.variables.insert(PROJECT_NAME.into(), name.clone());
    context.interpolate(&mut root)?;
    for (key, node) in root.fields()? {
        match key {
            "version" | "name" | "services" | "volumes" | "configs" | "secrets" => {}
            "networks" => networks(&mut context, node)?,
            _ => context.other("", key, node, "")?,
        }
    }
    let active = active(&mut context, &root)?;
    let mut services = Vec::new();
    for (key, node) in &active {
        let (lines, mut service) = service::read(&mut context, &root, key, node)?;
        if service.image.is_empty() {
            service.image = format!("{name}-{}", key.to_lowercase());
        }
        service.networks = network_names(&name, &root, node)?;
        services.push((lines, service));
    }
    for (at, (_, node)) in active.iter().enumerate() {
        connect(&mut context, &mut services, at, node)?;
    }
    services.retain(|(_, service)| service.replicas > 0);
    if services.is_empty() {
        return Err(
            root.wrong("no service would start: add one, or name a profile in COMPOSE_PROFILES")
        );
    }
    if services
        .iter()
        .any(|(_, service)| service.address.is_none())
    {
        warn_of_subnets(&mut context, &root);
    }
    context.used.remove(PROJECT_NAME);
    context
        .unset
        .retain(|name| !context.used.contains_key(name));
    Ok(Project {
        name,
        services,
        ignored: context.ignored,
        unapplied: context.unapplied,
        warnings: context.warnings,
        variables: context.used,
        unset: context.unset,
        from_env_files: context.from_files,
    })
}

fn name(context: &mut Context, root: &Node) -> Result<String> {
    let name = match (context.variables.get(PROJECT_NAME), root.get("name")) {
        (Some(name), _) if !name.is_empty() => name.clone(),
        (_, Some(name)) => context.expand(name.text()?, &name.place, &[], 0)?,
        _ => root
            .place
            .resolve(".")
            .file_name()
            .unwrap_or_default()
            .display()
            .to_string(),
    };
    let name = name.to_lowercase().replace(
        |sign: char| !sign.is_ascii_alphanumeric() && !"_-".contains(sign),
        "",
    );
    Ok(name.trim_start_matches(['_', '-']).into())
}

fn networks(context: &mut Context, all: &Node) -> Result<()> {
    if all.entries()?.len() > 1 {
        context
            .warnings
            .insert("the networks become one, in which all containers reach each other".into());
    }
    for (_, network) in all.entries()? {
        for (key, node) in network.fields()? {
            let harmless = "name driver driver_opts ipam internal external attachable labels enable_ipv4 enable_ipv6";
            context.other("networks.", key, node, harmless)?;
        }
    }
    Ok(())
}

/// Settings such as lists of allowed clients may name a subnet.
fn warn_of_subnets(context: &mut Context, root: &Node) {
    let networks = root
        .get("networks")
        .and_then(|all| all.entries().ok())
        .unwrap_or_default();
    if let Some(subnets) = networks
        .iter()
        .find_map(|(_, network)| network.get("ipam")?.get("config"))
    {
        let unapplied = Unapplied {
            place: subnets.place.clone(),
            consequence: "containers without an ipv4_address are in another subnet",
        };
        context
            .unapplied
            .insert("networks.ipam.config".into(), unapplied);
    }
}

fn network_names(project: &str, root: &Node, service: &Node) -> Result<BTreeSet<String>> {
    let joined = service
        .get("networks")
        .map_or(Ok(Vec::new()), Node::pairs)?;
    let keys = joined
        .iter()
        .map(|(key, _)| key.as_str())
        .chain(joined.is_empty().then_some("default"));

    let mut names = BTreeSet::new();
    for key in keys {
        let field = |name| root.get("networks")?.get(key)?.get(name);
        let external = field("external").filter(|node| !matches!(node.flag(), Ok(false)));
        names.insert(
            match field("name").or(external.and_then(|node| node.get("name"))) {
                Some(name) => name.text()?.into(),
                None if external.is_some() => key.into(),
                None => format!("{project}_{key}"),
            },
        );
    }
    Ok(names)
}

/// Returns the services that have no profile, or a chosen one.
fn active<'a>(context: &mut Context, root: &'a Node) -> Result<Vec<(&'a str, Node)>> {
    let all = root.need("services")?.entries()?;
    if let Some((_, node)) = all.get(MAX_SERVICES) {
        return Err(node.wrong(format!("a file has at most {MAX_SERVICES} services")));
    }
    let chosen = context
        .variables
        .get("COMPOSE_PROFILES")
        .cloned()
        .unwrap_or_default();
    let is_chosen = |profile: &String| {
        chosen
            .split(',')
            .any(|one| ["*", profile].contains(&one.trim()))
    };
    let mut active = Vec::new();
    for (name, node) in all {
        let node = extends::resolve(context, root, node, 0)?;
        let profiles = node.get("profiles").map_or(Ok(Vec::new()), Node::texts)?;
        if profiles.is_empty() || profiles.iter().any(is_chosen) {
            active.push((name.as_str(), node));
        }
    }
    Ok(active)
}

/// Reads `links` and `depends_on` of the service at the index `own`.
fn connect(
    context: &mut Context,
    services: &mut [(Lines, Service)],
    own: usize,
    described: &Node,
) -> Result<()> {
    let mut depend = |node: &Node, name: &str, condition, required: bool, alias: Option<&str>| {
        match services.iter_mut().find(|(_, other)| other.name == name) {
            Some((_, other)) if other.replicas > 0 => {
                other.aliases.extend(alias.map(String::from));
                services[own].1.depends_on.insert(name.into(), condition);
                Ok(())
            }
            None if required => Err(node.wrong(format!(
                "there is no active service '{name}': correct the name, or add its profile to COMPOSE_PROFILES"
            ))),
            _ => Ok(()),
        }
    };
    for link in described.get("links").map_or(&[][..], Node::items) {
        let (name, alias) = link.text()?.split_once(':').unzip();
        depend(
            link,
            name.unwrap_or(link.text()?),
            Condition::Started,
            true,
            alias,
        )?;
    }
    for (name, dependency) in described
        .get("depends_on")
        .map_or(Ok(Vec::new()), Node::pairs)?
    {
        let (mut condition, mut required) = (Condition::Started, true);
        for (key, node) in dependency.fields()? {
            match (key, node.text()?) {
                ("condition", "service_started") => {}
                ("condition", "service_healthy") => condition = Condition::Healthy,
                ("condition", "service_completed_successfully") => condition = Condition::Completed,
                ("condition", _) => {
                    return Err(node.wrong(
                        "choose service_started, service_healthy or service_completed_successfully",
                    ));
                }
                ("required", _) => required = node.flag()?,
                _ => context.other("depends_on.", key, node, "restart")?,
            }
        }
        depend(&dependency, &name, condition, required, None)?;
    }
    Ok(())
}
