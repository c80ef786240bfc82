//! Puts each guess into words, with its reason and the line of a system file that overrules it.

use super::lifetime::{self, Lifetime};
use super::marks::{self, Exemption};
use super::{Config, Node, Role, groups, words};

/// Something that Ordeal assumes about a service.
#[derive(Clone, Debug)]
pub struct Guess {
    /// The assumption, as a clause.
    pub claim: String,
    /// The evidence, as a clause.
    pub reason: String,
    /// Line of a system file that says otherwise.
    pub overruled_by: String,
}

impl Guess {
    fn new(service: &Node, predicate: &str, reason: &str, assignment: &str) -> Guess {
        let name = &service.name;
        let key = if name.contains('.') {
            format!("{name:?}")
        } else {
            name.clone()
        };
        Guess {
            claim: format!("{name} {predicate}"),
            reason: reason.into(),
            overruled_by: format!("services.{key}.{assignment}"),
        }
    }
}

/// Returns the guesses that no system file has overruled.
pub fn explain(config: &Config, roles: &[Role<'_>]) -> Vec<Guess> {
    let groups = groups::of(&config.compose.services);
    let mut guesses = Vec::new();
    guesses.extend(roles.iter().filter_map(|role| group(config, role, &groups)));
    guesses.extend(roles.iter().filter_map(|role| lifetime(config, role)));
    guesses.extend(
        roles
            .iter()
            .filter_map(|role| exemption(config, role.service)),
    );
    guesses.extend(roles.iter().filter_map(load));
    guesses.extend(roles.iter().filter_map(kills));
    guesses
}

fn group(config: &Config, role: &Role<'_>, groups: &[groups::Group<'_>]) -> Option<Guess> {
    let service = role.service;
    if let Some(group) = groups
        .iter()
        .find(|group| group.members.contains(&&*service.name))
    {
        let kept = config
            .services
            .iter()
            .filter(|other| other.group() == group.name && group.members.contains(&&*other.name));
        let kept = Vec::from_iter(kept.map(|member| &*member.name));
        let (first, others) = kept.split_first()?;
        let reasons = Vec::from_iter(group.reasons.iter().copied()).join(", or ");
        return (*first == service.name && !others.is_empty()).then(|| {
            Guess::new(
                service,
                &format!(
                    "forms the cluster {} with {}",
                    group.name,
                    others.join(", ")
                ),
                &format!("they share an image, and {reasons}"),
                &format!("group = {:?}", service.name),
            )
        });
    }

    let own = config
        .composed(service)
        .filter(|_| service.group.is_none() && role.lifetime != Lifetime::Job)?;
    let mut others = config
        .services
        .iter()
        .filter(|other| other.name != service.name && !other.once);
    others.find_map(|other| {
        let composed = config
            .composed(other)
            .filter(|composed| groups::share_image(own, composed))?;
        let difference = groups::difference(own, composed).unwrap_or("name".into());
        Some(Guess::new(
            service,
            &format!("forms no cluster with {}", other.group()),
            &format!("it shares the image, but has another {difference}"),
            &format!("group = {:?}", other.group()),
        ))
    })
}

fn lifetime(config: &Config, role: &Role<'_>) -> Option<Guess> {
    let service = role.service;
    if service.once && lifetime::runs_once(config.composed(service)?, &config.compose.services) {
        return Some(Guess::new(
            service,
            "is a job that ends before the test",
            "another service waits for its end",
            "once = false",
        ));
    }

    let predicate = match role.lifetime {
        Lifetime::Server => "is a server, which must not exit",
        Lifetime::Job => "is a job, which may exit with 0",
        Lifetime::Open => "may exit with 0",
    };
    Some(Guess::new(
        service,
        predicate,
        role.reason?,
        &format!("may_complete = {}", !role.may_complete()),
    ))
}

fn exemption(config: &Config, service: &Node) -> Option<Guess> {
    let composed = config.composed(service)?;
    let (mark, value) = marks::of(composed).next()?;
    let reason = format!("it is marked {mark}={value}");
    match marks::exemption(composed) {
        Exemption::All if !service.faults => Some(Guess::new(
            service,
            "gets no faults",
            &reason,
            "faults = true",
        )),
        Exemption::Only(classes) if !classes.is_empty() && classes == service.exempt_from => {
            Some(Guess::new(
                service,
                "is exempt from some faults",
                &reason,
                "exempt_from = []",
            ))
        }
        _ => None,
    }
}

fn load(role: &Role<'_>) -> Option<Guess> {
    let reason = if words::names_client(&role.service.name) {
        "there is no template, and its name says so"
    } else {
        "there is no template, and it looks least like a server"
    };
    (role.is_load && role.service.load.is_none()).then(|| {
        Guess::new(
            role.service,
            "runs the load by itself",
            reason,
            "load = false",
        )
    })
}

fn kills(role: &Role<'_>) -> Option<Guess> {
    let service = role.service;
    if !role.runs_tests() || !service.faults || service.spared.is_some() {
        None
    } else if role.is_spared {
        let predicate = format!("is not killed without --may-kill {}", service.name);
        Some(Guess::new(
            service,
            &predicate,
            "it runs the test",
            "spared = false",
        ))
    } else {
        Some(Guess::new(
            service,
            "is killed although it runs the test",
            "nothing else could be killed",
            "spared = true",
        ))
    }
}
