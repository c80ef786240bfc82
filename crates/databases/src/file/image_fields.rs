//! The fields of a service that has an image, and the images that a run needs.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use images::Name;
use nix::sys::signal::Signal;
use serde::Deserialize;

use super::check::{Mistake, mistake, texts};
use super::config::{Config, Node};
use super::images::get;
use super::programs::Program;
use super::volumes::{Volume, is_target};
use super::{File, kernel_settings, names, template};
use console::exit::{self, Error};
use records::plan::TimeLimits;
use records::plan::layout::Layout;

const ONE_COMMAND: &str = "a container has one command: make each program a service of its own";

/// Longest time that an image may ask for its start.
const LONGEST_START: Duration = Duration::from_secs(3000);

/// Entry of `post_start`. By default it has the settings of its container.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hook {
    /// Program and arguments.
    pub command: Vec<String>,
    /// `USER` or `USER:GROUP`.
    pub user: Option<String>,
    /// Working directory, which must exist.
    pub working_directory: Option<String>,
    /// Further variables.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
}

/// A single program may give the command a name, and nothing else.
fn has_one_command(node: &Node) -> bool {
    let bare = Program {
        command: node.tested_command().into(),
        ..Program::default()
    };
    node.programs.len() <= 1 && node.programs.values().all(|one| *one == bare)
}

/// Checks these fields. `known` are the placeholders.
pub fn check(node: &Node, known: &[String]) -> Result<(), Mistake> {
    let given = [
        ("node.entrypoint", node.entrypoint.is_some()),
        ("node.working_directory", node.working_directory.is_some()),
        ("node.init", node.init),
        ("node.read_only", node.read_only),
        ("node.stop_signal", node.stop_signal.is_some()),
        ("node.root_at_risk", node.root_at_risk.is_some()),
        ("node.group_add", !node.group_add.is_empty()),
        ("node.post_start", !node.post_start.is_empty()),
        ("node.ulimits", !node.ulimits.is_empty()),
        ("node.sysctls", !node.sysctls.is_empty()),
        ("node.extra_hosts", !node.extra_hosts.is_empty()),
        ("node.stdin_open", node.stdin_open),
        ("node.name_server", node.name_server.is_some()),
        ("node.tmpfs", !node.tmpfs.is_empty()),
        ("node.volumes", !node.volumes.is_empty()),
    ];
    match (
        node.image.as_deref(),
        given.iter().find(|(_, is_given)| *is_given),
    ) {
        (None, Some((field, _))) => {
            return Err(mistake(
                field,
                "only a container has that: add an image, or drop it",
            ));
        }
        (Some(""), _) => {
            return Err(mistake(
                "node.image",
                "it is empty: write NAME:TAG, or a path",
            ));
        }
        (Some(_), _) if !has_one_command(node) => {
            return Err(mistake("node.programs", ONE_COMMAND));
        }
        _ => {}
    }
    texts("node.entrypoint", node.entrypoint.iter().flatten(), known)?;
    texts("node.working_directory", &node.working_directory, known)?;
    texts("node.volumes", &node.volumes, known)?;
    texts("node.tmpfs", &node.tmpfs, known)?;
    kernel_settings::check(node)?;

    for hook in &node.post_start {
        if hook.command.is_empty() {
            return Err(mistake(
                "node.post_start",
                "a command is empty: name a program",
            ));
        }
        let all = hook
            .command
            .iter()
            .chain(&hook.working_directory)
            .chain(hook.environment.values());
        texts("node.post_start", all, known)?;
    }
    if let Some(entry) = node
        .extra_hosts
        .iter()
        .find(|entry| names::extra_host(entry).is_none())
    {
        return Err(mistake(
            "node.extra_hosts",
            format!("'{entry}' is no host: write NAME=ADDRESS, with an IP address"),
        ));
    }

    let sample = |text| {
        template::fill(text, |name| {
            Some(if name == "data" { "/data" } else { "n1" }.into())
        })
    };
    for text in &node.volumes {
        Volume::read(&sample(text), "".as_ref())
            .map_err(|problem| mistake("node.volumes", problem))?;
    }
    if let Some(path) = node.tmpfs.iter().find(|text| !is_target(&sample(text))) {
        return Err(mistake(
            "node.tmpfs",
            format!("'{path}' is no absolute path: write /PATH or /PATH:OPTIONS"),
        ));
    }
    match node
        .stop_signal
        .as_ref()
        .filter(|name| signal(name).is_none())
    {
        Some(name) => Err(mistake(
            "node.stop_signal",
            format!("'{name}' is no signal: write one such as SIGINT"),
        )),
        None => Ok(()),
    }
}

/// Reads a signal as Docker does: `SIGINT`, `int`, `2` or `SIGRTMIN+3`.
pub fn signal(text: &str) -> Option<i32> {
    let text = text.to_ascii_uppercase();
    let name = text.trim_start_matches("SIG");
    let real_time =
        || Some(libc::SIGRTMIN() + i32::from(name.strip_prefix("RTMIN+")?.parse::<u8>().ok()?));
    let named = format!("SIG{name}")
        .parse::<Signal>()
        .map(|signal| signal as i32);
    let number = named.ok().or(name.parse().ok()).or_else(real_time);
    number.filter(|number| (1..=libc::SIGRTMAX()).contains(number))
}

impl File {
    /// Returns the name of the image that the file gives a service.
    pub(super) fn image_of(&self, service: &Node) -> Option<Name> {
        Some(Name::new(service.image.as_ref()?, &self.folder()))
    }

    /// See [`crate::Database::images`].
    pub(super) fn images(
        &self,
        binary: Option<&Path>,
        upgrade: Option<&Path>,
    ) -> Result<Vec<Name>, Error> {
        let usage = |text: String| Err(Error::new(exit::USAGE, text));
        let (tested, first) = (self.config.tested(), binary.and_then(Name::unless_program));
        let has_image = first.is_some() || tested.image.is_some();
        if has_image && !has_one_command(tested) {
            return usage(format!("--binary names an image, but {ONE_COMMAND}"));
        }
        let mut names = Vec::new();
        for (flag, given) in [("--binary", binary), ("--upgrade-to", upgrade)] {
            match given.map(Name::unless_program) {
                Some(None) if has_image => {
                    return usage(format!(
                        "the nodes run an image, so {flag} needs one: write NAME:TAG, or the path of an archive"
                    ));
                }
                Some(Some(_)) if !has_image => {
                    return usage(format!(
                        "{flag} names an image: name the first one with --binary, too"
                    ));
                }
                name => names.extend(name.flatten()),
            }
        }
        let layout = self.config.layout();
        let services = self.config.services.iter().zip(layout.services());
        let kept = services.filter(|(_, role)| first.is_none() || !role.is_tested);
        names.extend(kept.filter_map(|(service, _)| self.image_of(service)));
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// Returns the time limit of the start. Unless the user has set it, it includes the longest start period of an image.
    ///
    /// # Errors
    /// As for [`get`].
    pub(super) fn start_limit(&self, binary: Option<&Path>) -> Result<Option<Duration>, Error> {
        let mut limit = self.config.limits().start;
        if limit.is_some() && !self.config.places.is_translated("cluster.starts_within") {
            return Ok(limit);
        }

        for name in self.images(binary, None)? {
            let period = get(&name)?.config.start_period().min(LONGEST_START);
            if !period.is_zero() {
                limit = limit.max(Some(TimeLimits::default().start() + period));
            }
        }
        Ok(limit)
    }

    /// Gives each service its image, which `binary` may replace, and the image's health check.
    ///
    /// # Errors
    /// As for [`get`].
    pub(super) fn adopt_images(
        &self,
        config: &mut Config,
        layout: &Layout,
        binary: &Path,
    ) -> Result<(), Error> {
        for (service, role) in config.services.iter_mut().zip(layout.services()) {
            let given = Name::unless_program(binary).filter(|_| role.is_tested);
            let Some(name) = given.or(self.image_of(service)) else {
                continue;
            };
            let image = get(&name)?;
            if service.image.replace(name.to_string()).is_none() {
                // The file was written for programs of the host, with ports that the image knows nothing of.
                service.entrypoint = Some(Vec::new());
            } else if let (None, Some(words)) = (&service.ready, image.config.health()) {
                service.ready = Some(words.iter().map(|word| template::literal(word)).collect());
            }
            service.ready.take_if(|words| words.is_empty());
            service.unpacked = Some(image);
        }
        Ok(())
    }
}
