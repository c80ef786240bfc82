//! Translates a Compose file into the tables of a system file. The user's own tables are laid over them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use compose::{Condition, Mount, Project, Restart, Service, Storage};
use serde_json::{Value, json};

use super::{image_builds, roles, template};
use crate::store::plan::TimeLimits;
use crate::util::exit::{self, Failure};
use crate::util::program::quoted;
use crate::util::stdout;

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
    /// Lines of TOML, each with the `FILE:LINE` that it came from.
    pub lines: Vec<(String, String)>,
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
}

/// Reads a Compose file with the variables of this process.
///
/// # Errors
/// Exit code 66 if a file is missing, and 65 if one is wrong.
pub fn translate(path: &Path) -> Result<Translation, Failure> {
    let shell = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let mut project = compose::read(path, shell.collect()).map_err(|error| match error {
        compose::Error::Missing(text) => Failure::new(exit::MISSING, text),
        compose::Error::Wrong(text) => Failure::new(exit::DAMAGED, text),
    })?;

    let line = |key: &str, value: &Value| format!("{key} = {}", toml(value));
    let about = json!(format!("the Compose project {}", project.name));
    let top = [
        line("about", &about),
        line(
            "cluster.starts_within",
            &json!(seconds(start_limit(&project))),
        ),
    ];
    let mut lines = Vec::from(top.map(|line| (line, path.display().to_string())));
    let mut understood = Vec::new();
    let (places, services): (Vec<_>, Vec<_>) =
        std::mem::take(&mut project.services).into_iter().unzip();
    let groups = roles::groups::of(&services);
    for (place, service) in places.iter().zip(&services) {
        let mut table = table(&project, service);
        roles::add_fields(&mut table, service, &services, &groups);
        understood.extend(describe(&service.name, &table));
        let table = template::fill_all(table, &|text| {
            template::literal(text).replace(REPLICA, "{id}")
        });
        lines.push((
            line(&format!("services.{}", toml(&json!(service.name))), &table),
            place.to_string(),
        ));
        if let Some(build) = &service.build {
            image_builds::offer(&service.image, build);
        }
    }
    let mut notes = Vec::from_iter(project.warnings.iter().cloned());
    if !project.ignored.is_empty() {
        let keys = Vec::from_iter(project.ignored.iter().map(String::as_str)).join(", ");
        notes.push(format!(
            "these keys of {} are ignored: {keys}",
            path.display()
        ));
    }
    Ok(Translation {
        lines,
        remarks: Remarks {
            path: Some(path.into()),
            services: services.into(),
            understood,
            notes,
        },
    })
}

/// Refuses a Compose file without test templates, and shows the system file that gives it a client.
pub fn without_load(path: &Path, service: &str, templates: &str) -> Failure {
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
    Failure::new(exit::DAMAGED, text)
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

/// Writes a value as one line of TOML. JSON's texts and numbers are valid there, except for the character DEL.
fn toml(value: &Value) -> String {
    match value {
        Value::Object(table) => {
            let given = table.iter().filter(|(_, value)| !value.is_null());
            let fields =
                given.map(|(name, value)| format!("{} = {}", toml(&json!(name)), toml(value)));
            format!("{{ {} }}", Vec::from_iter(fields).join(", "))
        }
        other => other.to_string().replace('\x7f', "\\u007f"),
    }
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
