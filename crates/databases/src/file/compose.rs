//! Translates a Compose file into the tables of a system file. The user's own tables are laid over them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use compose::{Condition, Lines, Mount, Project, Restart, Service, Storage};
use serde_json::{Value, json};

use super::{image_builds, names, roles, template};
use console::exit::{self, Error};
use console::program::quoted;
use console::stdout;
use records::plan::TimeLimits;

/// Field of a system file that names a Compose file.
pub const FIELD: &str = "compose";
/// Docker's interval and timeout of a health check.
const HEALTH: Duration = Duration::from_secs(30);
/// A longer pause between health checks would look like a slow recovery.
const LONGEST_INTERVAL: Duration = Duration::from_secs(5);
/// Longest time that a system file can state.
const LONGEST: Duration = Duration::from_secs(3600);

/// Returns true if `--system` names a Compose file.
pub fn is_compose(path: &Path) -> bool {
    path.extension()
        .is_some_and(|end| end == "yaml" || end == "yml")
}

/// A Compose file in the words of a system file.
#[derive(Default)]
pub struct Translation {
    /// Pieces of TOML, each with the `FILE:LINE` that it came from.
    pub pieces: Vec<(String, String)>,
    /// Texts for the user.
    pub remarks: Remarks,
}

/// Texts for the user about the reading of a Compose file.
#[derive(Clone, Debug, Default)]
pub struct Remarks {
    /// The Compose file, if there is one.
    pub path: Option<PathBuf>,
    /// Its services, from which their roles are guessed.
    pub services: Arc<[Service]>,
    /// Lines that `check-system` prints.
    pub understood: Vec<String>,
    /// Sentences that each run prints.
    pub notes: Vec<String>,
    /// Sentences that even a quiet run prints.
    pub warnings: Vec<String>,
    /// Names of the variables that the file takes from the shell or from `.env`.
    pub variables: Vec<String>,
    /// Names of the variables that the file uses, but that have no value.
    pub unset: Vec<String>,
}

/// Reads a Compose file with the variables of this process.
///
/// # Errors
/// Exit code 66 if a file is missing, and 65 if one is wrong.
pub fn translate(path: &Path) -> Result<Translation, Error> {
    let shell = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let mut project = compose::read(path, shell.collect()).map_err(|error| match error {
        compose::Error::Missing(text) => Error::new(exit::MISSING, text),
        compose::Error::Wrong(text) => Error::new(exit::DAMAGED, text),
    })?;
    super::compose_secrets::hide(&project);

    let line = |key: &str, value: &Value| format!("\n{key} = {}", toml(value));
    let about = json!(format!("the Compose project {}", project.name));
    let top = [
        line("about", &about),
        line(
            "cluster.starts_within",
            &json!(seconds(start_limit(&project))),
        ),
    ];
    let mut pieces = Vec::from(top.map(|line| (line, path.display().to_string())));
    let mut understood = Vec::new();
    let (places, services): (Vec<_>, Vec<_>) =
        std::mem::take(&mut project.services).into_iter().unzip();
    let groups = roles::groups::of(&services);
    for (lines, service) in places.iter().zip(&services) {
        let mut table = table(&project, service);
        roles::add_fields(&mut table, service, &services, &groups);
        understood.extend(describe(&service.name, &table));
        let table = template::fill_all(table, &|text| {
            template::literal(text).replace(REPLICA, "{id}")
        });
        let key = format!("\nservices.{} = ", toml(&json!(service.name)));
        pieces.push((key, lines.place.to_string()));
        split(&table, lines, &mut pieces);
        if let Some(build) = &service.build {
            image_builds::offer(&service.image, build);
        }
    }
    understood.extend(shared_volumes(&services));

    let warnings = project.unapplied.iter().map(|(key, unapplied)| {
        format!(
            "warning: {}: {key} is ignored, so {}",
            unapplied.place, unapplied.consequence
        )
    });
    let mut notes = Vec::from_iter(project.warnings.iter().cloned());
    if !project.ignored.is_empty() {
        let keys = Vec::from_iter(project.ignored.iter().map(String::as_str)).join(", ");
        notes.push(format!(
            "these keys of {} are ignored: {keys}",
            path.display()
        ));
    }
    Ok(Translation {
        pieces,
        remarks: Remarks {
            path: Some(path.into()),
            services: services.into(),
            understood,
            notes,
            warnings: warnings.collect(),
            variables: project.variables.keys().cloned().collect(),
            unset: project.unset.iter().cloned().collect(),
        },
    })
}

/// Refuses a Compose file without test templates, and shows the system file that gives it a client.
pub fn without_load(path: &Path, service: &str, templates: &str) -> Error {
    let (file, name) = (path.display(), path.file_name().unwrap_or_default());
    let lines = format!(
        "format = 1\n{FIELD} = {name:?}\n\n[client]\nservice = {service:?}\n\
         port = 5432          # the port inside the container\n\
         driver = \"postgres\"  # or another driver, a program, or HTTP requests\n\n"
    );
    lines.lines().for_each(stdout::complain);
    let text = format!(
        "no container of {file} has a test template in {templates} or looks like a load (services.NAME.load = true): adapt the lines above, save them beside it as ordeal.toml, and test that file"
    );
    Error::new(exit::DAMAGED, text)
}

/// Stands for the number of a replica until the user's own braces are escaped. No command or name can contain it.
const REPLICA: &str = "\0";

fn all(project: &Project) -> impl Iterator<Item = &Service> + Clone {
    project.services.iter().map(|(_, service)| service)
}

/// Allows the start as much time as Docker would wait for the slowest health check, beside the usual limit.
fn start_limit(project: &Project) -> Duration {
    let waits = all(project)
        .filter(|one| one.health != compose::Health::default())
        .map(|Service { health, .. }| {
            let tries = health
                .interval
                .unwrap_or(HEALTH)
                .saturating_mul(health.retries.unwrap_or(3));
            tries.saturating_add(health.start_period.unwrap_or_default())
        });
    TimeLimits::default()
        .start()
        .saturating_add(waits.max().unwrap_or_default())
}

fn seconds(time: Duration) -> f64 {
    time.min(LONGEST).as_secs_f64()
}

/// Returns the fields of `[services.NAME]`. Those with their default are null.
fn table(project: &Project, service: &Service) -> Value {
    let health = &service.health;
    let usual_name = format!("{}-{}-{REPLICA}", project.name, service.name);
    let container = service.container_name.as_ref().unwrap_or(&usual_name);
    // A longer name does not resolve in Docker either.
    let aliases = service
        .aliases
        .iter()
        .chain([container])
        .filter(|name| name.len() < 63 && **name != service.name);
    let mounts = |in_memory: bool| {
        let chosen = service
            .mounts
            .iter()
            .filter(|(_, one)| (one.storage == Storage::Tmpfs) == in_memory);
        Some(Vec::from_iter(chosen.map(mount))).filter(|all| !all.is_empty())
    };
    let after = service
        .depends_on
        .iter()
        .map(|(name, condition)| match condition {
            Condition::Started => (name, "started"),
            Condition::Healthy => (name, "ready"),
            Condition::Completed => (name, "completed"),
        });
    let ulimits = service
        .ulimits
        .iter()
        .map(|(name, limit)| (name, json!({"soft": limit.soft, "hard": limit.hard})));
    let hooks = service.post_start.iter().map(|hook| {
        json!({
            "command": hook.command,
            "user": hook.user,
            "working_directory": hook.working_dir,
            "environment": hook.environment,
        })
    });
    let extra_hosts = service
        .extra_hosts
        .iter()
        .map(|(name, address)| format!("{name}={address}"));
    let domains = service
        .networks
        .iter()
        .filter(|name| names::is_host_name(name));
    let yes = |flag: bool| flag.then_some(true);
    json!({
        "image": service.image,
        "nodes": service.replicas,
        "restart": match service.restart {
            Restart::No => None,
            Restart::OnFailure => Some("on-failure"),
            Restart::Always => Some("always"),
        },
        "after": BTreeMap::from_iter(after),
        "hostname": service.hostname,
        "aliases": Vec::from_iter(aliases),
        "addresses": service.address.map(|address| [address]),
        "entrypoint": service.entrypoint,
        "command": service.command,
        "environment": service.environment,
        "user": service.user,
        "working_directory": service.working_dir,
        "init": yes(service.init),
        "read_only": yes(service.read_only),
        "stop_signal": service.stop_signal,
        "stop_within": service.stop_grace_period.map(seconds),
        "group_add": service.group_add,
        "post_start": Vec::from_iter(hooks),
        "ulimits": BTreeMap::from_iter(ulimits),
        "sysctls": service.sysctls,
        "stdin_open": yes(service.stdin_open),
        "extra_hosts": Vec::from_iter(extra_hosts),
        "domains": Vec::from_iter(domains),
        "volumes": mounts(false),
        "tmpfs": mounts(true),
        "ready": health.test,
        "ready_timeout": health.timeout.filter(|time| !time.is_zero()).map(seconds),
        "ready_interval": health.interval.map(|time| seconds(time.min(LONGEST_INTERVAL))),
    })
}

fn mount((target, mount): (&String, &Mount)) -> String {
    let source = match &mount.storage {
        Storage::Anonymous if !mount.options.is_empty() => ":".into(),
        Storage::Anonymous | Storage::Tmpfs => String::new(),
        Storage::Volume(name) => format!("{name}:"),
        Storage::Bind(path) => format!("{}:", path.display()),
    };
    let options = Vec::from_iter(mount.options.iter().map(String::as_str)).join(",");
    format!("{source}{target}:{options}")
        .trim_end_matches(':')
        .into()
}

/// Writes a value as pieces of TOML, so that each part keeps the line of the Compose file that it came from.
fn split(value: &Value, lines: &Lines, pieces: &mut Vec<(String, String)>) {
    let piece = |text: &str, lines: &Lines| (text.to_owned(), lines.place.to_string());

    // Each part has the text before it, and its name in the Compose file.
    let mut parts = Vec::new();
    let [open, close] = match value {
        Value::Object(table) => {
            for (key, part) in table.iter().filter(|(_, part)| !part.is_null()) {
                parts.push((format!("{} = ", toml(&json!(key))), key.clone(), part));
            }
            ["{", "}"]
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                let target = item
                    .as_str()
                    .and_then(|text| text.split(':').take(2).last());
                parts.push((
                    String::new(),
                    target.map_or(index.to_string(), String::from),
                    item,
                ));
            }
            ["[", "]"]
        }
        _ => return pieces.push(piece(&toml(value), lines)),
    };

    pieces.push(piece(open, lines));
    let unknown = Lines {
        place: lines.place.clone(),
        parts: BTreeMap::new(),
    };
    for (index, (before, name, part)) in parts.into_iter().enumerate() {
        let lines = lines.parts.get(&name).unwrap_or(&unknown);
        let comma = if index == 0 { "" } else { ", " };
        pieces.push(piece(&format!("{comma}{before}"), lines));
        split(part, lines, pieces);
    }
    pieces.push(piece(close, lines));
}

/// Writes a text or a number in TOML. JSON's are valid there, except for the character DEL.
pub(super) fn toml(value: &Value) -> String {
    value.to_string().replace('\x7f', "\\u007f")
}

/// Describes each writable volume that several services mount.
fn shared_volumes(services: &[Service]) -> Vec<String> {
    let mut users: BTreeMap<String, BTreeMap<&str, bool>> = BTreeMap::new();
    for service in services {
        for mount in service.mounts.values() {
            let source = match &mount.storage {
                Storage::Volume(name) => name.clone(),
                Storage::Bind(path) if !path.is_file() => path.display().to_string(),
                _ => continue,
            };
            *users
                .entry(source)
                .or_default()
                .entry(&service.name)
                .or_default() |= !mount.options.contains("ro");
        }
    }

    users.retain(|_, users| users.len() > 1 && users.values().any(|may_write| *may_write));
    let describe = |(source, users): (String, BTreeMap<&str, bool>)| {
        let names = Vec::from_iter(users.into_keys()).join(", ");
        format!(
            "volume {source}: shared by {names}; the faults of each reach the files that it writes"
        )
    };
    users.into_iter().map(describe).collect()
}

/// Lists the fields of a service. The values of variables may be passwords, so it leaves them out.
fn describe(name: &str, table: &Value) -> Vec<String> {
    let word = |value: &Value| {
        value.as_str().map_or(value.to_string(), |text| {
            quoted(text.replace(REPLICA, "N").as_ref())
        })
    };
    let fields = table
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(field, value)| {
            let words = match value {
                Value::Null => Vec::new(),
                Value::Object(all) if field == "environment" => all.keys().cloned().collect(),
                Value::Array(hooks) if field == "post_start" => hooks
                    .iter()
                    .map(|hook| hook["command"].to_string())
                    .collect(),
                Value::Object(all) => all
                    .iter()
                    .map(|(name, value)| format!("{name} ({})", word(value)))
                    .collect(),
                Value::Array(all) => all.iter().map(word).collect(),
                other => vec![word(other)],
            };
            (!words.is_empty()).then(|| format!("  {field}: {}", words.join(" ")))
        });
    std::iter::once(format!("service {name}"))
        .chain(fields)
        .collect()
}
