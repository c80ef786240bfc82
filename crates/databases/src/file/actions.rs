//! Checks the tables `[actions.NAME]`, and claims their names.

use super::check::{self, Mistake, mistake};
use super::config::{Config, Node};
use cluster::deployment::actions::{
    ADD_MEMBER, Action, Call, Effect, OF_MEMBERS, On, REMOVE_MEMBER, SET_VOTERS, TRANSFER_LEADER,
};
use records::faults::names;

/// Highest number of actions in a file.
const MOST: usize = 32;

/// Finds the first mistake.
///
/// # Errors
/// There is one.
pub fn check(config: &Config) -> Result<(), Mistake> {
    if config.actions.len() > MOST {
        return Err(mistake(
            "actions",
            format!("a file has at most {MOST} actions"),
        ));
    }
    for (name, action) in &config.actions {
        let field = |part: &str| format!("actions.{name}{part}");
        check::plain_name(&field(""), name)?;
        let service = config.service_or_led(action.service.as_deref());
        let mut of_node = check::of_service(config, service);
        of_node.push("member".into());
        let of_role = |role: &str| {
            let own = of_node
                .iter()
                .filter(|name| !name.starts_with("peers") && !name.starts_with("service."));
            own.map(|name| format!("{role}.{name}")).collect::<Vec<_>>()
        };
        let lists = ["members", "voters"].map(String::from).into();
        let mut known = [of_node.clone(), lists, of_role("leader"), of_role("target")].concat();
        if let Some(input) = &action.input {
            call(service, &field(".input"), input, &known)?;
            known.push("input".into());
        }
        call(service, &field(""), &action.call(), &known)?;
        if let Some(undo) = &action.undo {
            call(service, &field(".undo"), undo, &known)?;
        }
        // A probe runs before the input, and a member may join long after its request.
        known.retain(|name| name != "input");
        if let Some(probe) = &action.probe {
            call(service, &field(".probe"), probe, &known)?;
        }
        let flags = action.restart.iter().flat_map(|restart| &restart.flags);
        check::texts(&field(".restart"), flags, &known)?;
        if let Some((part, problem)) = contradiction(config, name, action) {
            return Err(mistake(&field(part), problem));
        }
    }

    names::claim(config.actions.keys());
    Ok(())
}

/// Finds a field of an action that could have no effect, and says why.
fn contradiction(config: &Config, name: &str, action: &Action) -> Option<(&'static str, String)> {
    let of_members = OF_MEMBERS.contains(&name);
    let lacks = |other: &str| !config.actions.contains_key(other);
    if let Some(other) = [ADD_MEMBER, REMOVE_MEMBER]
        .into_iter()
        .find(|other| lacks(other))
        && of_members
    {
        return Some((
            "",
            format!("changes of members also need [actions.{other}]: add it"),
        ));
    }
    let is_known = of_members || name == TRANSFER_LEADER;
    let is_measured = !of_members && action.when.is_none();
    let measures_itself =
        "the harness measures this action by itself, and undoes it never: drop the field";
    let group = |name| config.service_or_led(name).group();
    let rules = [
        (
            is_known && group(action.service.as_deref()) != group(None),
            ".service",
            "actions on members and leaders belong to the service that has the leader: name it in leader.service",
        ),
        (
            action.when.is_some() && is_known,
            ".when",
            "a repair needs a name of its own: rename the action",
        ),
        (
            is_known && action.on.is_some_and(|on| on != On::Leader),
            ".on",
            "this action runs on the leader: drop the field",
        ),
        (
            action.when.is_some() && matches!(action.on, Some(On::Leader | On::Follower)),
            ".on",
            "a repair runs where it is needed: choose any or all",
        ),
        (
            !is_measured && action.effect.is_some(),
            ".effect",
            measures_itself,
        ),
        (
            !is_measured && action.probe.is_some(),
            ".probe",
            measures_itself,
        ),
        (
            !is_measured && action.undo.is_some(),
            ".undo",
            measures_itself,
        ),
        (
            action.effect.is_some() && action.probe.is_some(),
            ".probe",
            "the action has effect and probe: choose one",
        ),
        (
            action.ends_target && name != REMOVE_MEMBER,
            ".ends_target",
            "only remove-member has this field: drop it",
        ),
        (
            is_known && name != ADD_MEMBER && action.restart.is_some(),
            ".restart",
            "of the actions on members and leaders only add-member restarts a node: drop the field",
        ),
        (
            is_known && name != SET_VOTERS && !action.has_target(),
            "",
            "it does not say which node is meant: use a placeholder such as {target.name}",
        ),
        (
            (action.effect == Some(Effect::Members) || of_members) && config.client.read.is_some(),
            "",
            "it needs the verb members, which requests over HTTP lack: name a client.program",
        ),
    ];
    let (_, part, problem) = rules.into_iter().find(|(is_broken, ..)| *is_broken)?;
    Some((part, problem.into()))
}

fn call(service: &Node, field: &str, call: &Call, known: &[String]) -> Result<(), Mistake> {
    let wrong = |part: &str, problem: &str| Err(mistake(&format!("{field}{part}"), problem));
    match (&call.command, &call.request) {
        (Some(_), Some(_)) => return wrong("", "it has a command and a request: choose one"),
        (None, None) => return wrong("", "it does nothing: give it a command or a request"),
        (Some(command), None) if command.is_empty() => {
            return wrong(".command", "it is empty: name a program and its arguments");
        }
        (Some(_), None) if call.body.is_some() || call.port.is_some() => {
            return wrong("", "body and port belong to a request: drop them");
        }
        (Some(_), None) if call.headers.texts().next().is_some() => {
            return wrong(".headers", "they belong to a request: drop them");
        }
        (Some(_), None) => {}
        (None, Some(request)) => {
            let (method, path) = request.split_once(' ').unwrap_or_default();
            if reqwest::Method::from_bytes(method.as_bytes()).is_err() || !path.starts_with('/') {
                return wrong(
                    ".request",
                    "give a method and a path, as in \"POST /compact\"",
                );
            }
        }
    }
    service.check_port(&format!("{field}.port"), call.port.as_deref())?;
    check::texts(field, call.texts(), known)
}
