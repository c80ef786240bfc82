//! Check of a system file's contents, apart from its syntax.

use std::collections::BTreeSet;

use protocol::padding::LARGEST;

use super::config::{Config, DRIVERS, Leader, Node, Request, SetupOn};
use super::{levels, ports, programs, template};
use console::closest::no_such;
use records::plan::promises::When;

/// Placeholders of the texts about nodes.
const OF_NODES: &[&str] = &[
    "id",
    "name",
    "address",
    "client",
    "client_port",
    "peer",
    "peer_port",
    "advertised_peer",
    "data",
    "shared",
    "peers",
    "clients",
    "first",
    "first_address",
    "binary",
];

/// Placeholders of requests.
pub const OF_REQUESTS: &[&str] = &[
    "key",
    "value",
    "old",
    "new",
    "value_text",
    "old_text",
    "new_text",
];

/// Mistake in a system file.
#[derive(Debug)]
pub struct Mistake {
    /// Path of the field, such as `client.read.path`.
    pub field: String,
    /// Text in that field at which the mistake stands. It helps to find the line.
    pub word: Option<String>,
    /// What is wrong, and what is allowed.
    pub problem: String,
}

/// Creates the mistake of a field.
pub fn mistake(field: &str, problem: impl Into<String>) -> Mistake {
    Mistake {
        field: field.into(),
        word: None,
        problem: problem.into(),
    }
}

/// Finds the first mistake.
///
/// # Errors
/// There is one.
pub fn check(config: &Config) -> Result<(), Mistake> {
    ports::check("ports", &config.ports)?;
    super::settings::check(config)?;
    if let Some(table) = &config.leader {
        leader(config, "leader", table, config.service_or_led(None))?;
    }
    for service in &config.services {
        node(config, service).map_err(|mistake| Mistake {
            field: mistake.field.replacen("node", &service.table, 1),
            ..mistake
        })?;
    }
    let layout = config.layout();
    let set_up = match config.cluster.setup_on {
        SetupOn::Node(node) => config.service_or_led(Some(&layout.service_of(node).name)),
        SetupOn::Leader => config.service_or_led(None),
        SetupOn::Any => &config.services[0],
    };
    texts(
        "cluster.setup",
        config.cluster.setup.iter().flatten(),
        &of_service(config, set_up),
    )?;
    client_settings(
        "client.settings",
        &config.client.settings,
        &of_nodes(config),
    )?;
    promises(config)?;
    super::invariants::check(config)?;
    super::preload::check(config)?;
    super::actions::check(config)?;
    levels::check(&config.client)?;
    super::suite::check(config)?;
    // An image may bring commands along.
    let may_have_commands = config.commands.directory.is_some()
        || config.services.iter().any(|one| one.image.is_some());
    match config.client.is_given() || !may_have_commands {
        true => client(config),
        false => Ok(()),
    }
}

fn client_settings(field: &str, settings: &toml::Table, known: &[String]) -> Result<(), Mistake> {
    settings.iter().try_for_each(|(name, value)| {
        // Other braces may mean something to the client.
        let text = value.as_str().unwrap_or_default();
        let named = template::placeholders(text).filter(|name| name.contains('.'));
        let named: Vec<String> = named.map(|name| format!("{{{name}}}")).collect();
        texts(&format!("{field}.{name}"), &named, known)
    })
}

fn promises(config: &Config) -> Result<(), Mistake> {
    let promises = config.promises.with_implied();
    if promises.conflicts.are_allowed() && config.promises.of_sessions().is_some() {
        return Err(mistake(
            "promises.conflicts",
            "the check of sessions needs writes that are linearizable: drop this promise, or that about sessions",
        ));
    }
    if promises.partial_writes
        && promises.reads.is_linearizable()
        && promises.stale_reads != When::Always
    {
        return Err(mistake(
            "promises.partial_writes",
            "reads would see such a write come and go: add reads = \"read-after-write\" or stale_reads = \"always\"",
        ));
    }
    Ok(())
}

fn leader(config: &Config, field: &str, leader: &Leader, of: &Node) -> Result<(), Mistake> {
    texts(
        &format!("{field}.headers"),
        leader.headers.texts(),
        &of_service(config, of),
    )?;

    let given = [
        ("path", leader.path.is_some()),
        ("role", leader.role.is_some()),
        ("is", !leader.is.is_null()),
    ];
    let only_names =
        field == "leader" && leader.service.is_some() && given.iter().all(|(_, has)| !has);
    match given.iter().find(|(_, has)| !has && !only_names) {
        Some((name, _)) => Err(mistake(field, format!("missing field `{name}`"))),
        None => of.check_port(&format!("{field}.port"), leader.port.as_deref()),
    }
}

/// Returns the placeholders of the first node.
pub fn of_nodes(config: &Config) -> Vec<String> {
    of_service(config, &config.services[0])
}

/// Returns the placeholders of the texts about the nodes of a service, with those that the file itself names.
pub fn of_service(config: &Config, service: &Node) -> Vec<String> {
    let own = |service: &Node| -> Vec<String> {
        let ports = service
            .ports
            .names()
            .into_iter()
            .map(|name| format!("port.{name}"));
        let lists = service.peers.keys().map(|name| format!("peers.{name}"));
        OF_NODES
            .iter()
            .map(ToString::to_string)
            .chain(ports)
            .chain(lists)
            .collect()
    };
    let (mut all, layout) = (own(service), config.layout());
    all.extend(config.settings.keys().map(|name| format!("setting.{name}")));
    let names = config
        .services
        .iter()
        .flat_map(|one| [&*one.name, one.group()]);
    for name in BTreeSet::from_iter(names) {
        for (number, node) in (1..).zip(layout.nodes_of(name).unwrap_or_default()) {
            for part in own(config.service_or_led(Some(&layout.service_of(node).name))) {
                all.extend((number == 1).then(|| format!("service.{name}.{part}")));
                all.push(format!("service.{name}.{number}.{part}"));
            }
        }
    }
    all
}

/// Checks a name that becomes part of placeholders, flags or file names.
pub fn plain_name(field: &str, name: &str) -> Result<(), Mistake> {
    let is_plain = |sign| matches!(sign, 'a'..='z' | '0'..='9' | '_' | '-');
    match (1..=32).contains(&name.len()) && name.chars().all(is_plain) {
        true => Ok(()),
        false => Err(mistake(
            field,
            format!("'{name}' is no name: use 1 to 32 small letters, digits, _ and -"),
        )),
    }
}

/// Checks that the texts of a field have only known placeholders.
pub fn texts<'a>(
    field: &str,
    texts: impl IntoIterator<Item = &'a String>,
    known: &[impl AsRef<str>],
) -> Result<(), Mistake> {
    for text in texts {
        if let Some(name) = template::unknown(text, known) {
            let known: Vec<&str> = known.iter().map(AsRef::as_ref).collect();
            return Err(Mistake {
                field: field.into(),
                word: Some(format!("{{{name}}}")),
                problem: format!(
                    "the placeholder {{{name}}} is unknown: {}",
                    advice(name, &known)
                ),
            });
        }
    }
    Ok(())
}

/// Says what to write in place of an unknown placeholder.
fn advice(name: &str, known: &[&str]) -> String {
    fn service(name: &str) -> Option<(&str, &str)> {
        let rest = name.strip_prefix("service.")?;
        Some(rest.split_once('.').unwrap_or((rest, "")))
    }
    if let Some((wanted, _)) = service(name) {
        let all = known.iter().filter_map(|name| service(name));
        let names = Vec::from_iter(BTreeSet::from_iter(all.clone().map(|(name, _)| name)));
        let own = all.filter(|(name, part)| *name == wanted && !part.starts_with(char::is_numeric));
        let parts: Vec<&str> = own.map(|(_, part)| part).collect();
        return match parts.is_empty() {
            true => no_such("service", wanted, &names),
            false => format!(
                "after service.{wanted}. and perhaps the number of one of its nodes, choose from {}",
                parts.join(", ")
            ),
        };
    }
    // The placeholders of other nodes would make the sentence too long.
    let is_own = |name: &&str| {
        !["service.", "leader.", "target."]
            .iter()
            .any(|other| name.starts_with(other))
    };
    let own: Vec<&str> = known.iter().copied().filter(is_own).collect();
    let more = match known.contains(&"target.id") {
        true => ", or those of a node after leader. or target.",
        false => "",
    };
    let escaped = template::literal(&format!("{{{name}}}"));
    format!(
        "choose from {{{}}}{more}; for the text itself write {escaped}",
        own.join("}, {")
    )
}

/// Checks one service. Its fields are named as those of `[node]`.
fn node(config: &Config, node: &Node) -> Result<(), Mistake> {
    let known = &of_service(config, node)[..];
    ports::check("node.ports", &node.ports)?;
    super::http_ports::check(node)?;
    super::image_fields::check(node, known)?;
    programs::check(node, known)?;
    if let Some(table) = &node.leader {
        leader(config, "node.leader", table, node)?;
    }
    if let Some(settings) = &node.client_settings {
        if config.client.driver.is_none() && config.client.program.is_none() {
            return Err(mistake(
                "node.client_settings",
                "nothing reads them: name a client.driver or a client.program",
            ));
        }
        client_settings("node.client_settings", settings, known)?;
    }
    super::names::check("node.hostname", node.hostname.as_slice())?;
    super::names::check("node.aliases", &node.aliases)?;
    super::names::check("node.domains", &node.domains)?;
    if node.image.is_none() && node.ready.as_ref().is_some_and(Vec::is_empty) {
        return Err(mistake("node.ready", "it is empty: name a program"));
    }
    if node.setup.iter().any(Vec::is_empty) {
        return Err(mistake("node.setup", "a command is empty: name a program"));
    }
    if node.after_start.iter().any(Vec::is_empty) {
        return Err(mistake(
            "node.after_start",
            "a command is empty: name a program",
        ));
    }
    if node.version_flag.is_some() && !node.version_command.is_empty() {
        return Err(mistake(
            "node.version_command",
            "version_flag does the same: drop one of them",
        ));
    }
    texts("node.version_command", &node.version_command, &["binary"])?;
    texts("node.command", &node.command, known)?;
    texts("node.environment", node.environment.values(), known)?;
    texts("node.files", node.files.keys(), known)?;
    texts("node.files", node.files.values(), known)?;
    texts("node.setup", node.setup.iter().flatten(), known)?;
    texts("node.after_start", node.after_start.iter().flatten(), known)?;
    texts("node.ready", node.ready.iter().flatten(), known)?;
    texts("node.peer_arguments", &node.peer_arguments, known)?;
    for (name, list) in &node.peers {
        plain_name(&format!("node.peers.{name}"), name)?;
        texts(&format!("node.peers.{name}.each"), [&list.each], known)?;
    }
    texts("node.peer", [&node.peer], known)
}

fn client(config: &Config) -> Result<(), Mistake> {
    let client = &config.client;
    if !client.is_given() {
        return Err(mistake(
            "client",
            "it is missing: name a client.driver or a client.program, describe client.read and client.write, set client.in_node, or name a commands.directory",
        ));
    }
    let unknown = client
        .driver
        .as_deref()
        .filter(|name| !DRIVERS.contains(name));
    if let Some(name) = unknown {
        return Err(mistake("client.driver", no_such("driver", name, DRIVERS)));
    }
    if client.max_value_size > Some(LARGEST) {
        return Err(mistake(
            "client.max_value_size",
            format!("it is too large: give at most {LARGEST} bytes"),
        ));
    }
    if client.in_node {
        return super::in_node::check(config);
    }
    let ways = [
        client.driver.is_some(),
        client.program.is_some(),
        client.requests().next().is_some(),
    ];
    if ways.iter().filter(|way| **way).count() > 1 {
        return Err(mistake(
            "client",
            "it has more than one of driver, program and requests: choose one",
        ));
    }
    if client.driver.is_some() {
        return Ok(());
    }
    match &client.program {
        Some(program) if program.is_empty() => {
            return Err(mistake(
                "client.program",
                "it is empty: name a program and its arguments",
            ));
        }
        Some(_) => return Ok(()),
        None => {}
    }

    for (verb, described) in client.requests() {
        request(config, verb, described)?;
    }
    for (verb, required) in [("read", &client.read), ("write", &client.write)] {
        if required.is_none() {
            return Err(mistake(
                &format!("client.{verb}"),
                "it is missing: describe the request, or name a client.program or a client.driver",
            ));
        }
    }
    Ok(())
}

fn request(config: &Config, verb: &str, request: &Request) -> Result<(), Mistake> {
    let field = |name: &str| format!("client.{verb}.{name}");
    texts(&field("path"), [&request.path], OF_REQUESTS)?;
    texts(&field("body"), &request.body, OF_REQUESTS)?;

    let settings = config.settings.keys().map(|name| format!("setting.{name}"));
    let of_headers = Vec::from_iter(OF_REQUESTS.iter().map(ToString::to_string).chain(settings));
    texts(&field("headers"), request.headers.texts(), &of_headers)?;

    // Only the placeholders for texts are padded.
    let needed: &[&str] = match verb {
        "write" => &["{value_text}"],
        "cas" => &["{old_text}", "{new_text}"],
        _ => &[],
    };
    let body = request.body.as_deref().unwrap_or_default();
    if config.client.max_value_size > Some(0)
        && let Some(lacked) = needed.iter().find(|name| !body.contains(**name))
    {
        return Err(mistake(
            &field("body"),
            format!("a padded value is a text: use {lacked} here, or drop client.max_value_size"),
        ));
    }

    if verb == "read" && request.value.is_none() {
        return Err(mistake(
            &field("value"),
            "it is missing: point at the value, as in \"/value\"",
        ));
    }
    match reqwest::Method::from_bytes(request.method.as_bytes()) {
        Ok(_) => Ok(()),
        Err(_) => Err(mistake(
            &field("method"),
            format!("'{}' is no HTTP method", request.method),
        )),
    }
}
