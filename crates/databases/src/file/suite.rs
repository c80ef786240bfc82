//! The tables `[commands]` and `[checks]`, and how their programs start.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use images::Name;
use sandbox::container::Entry;
use serde::Deserialize;

use super::check::{self, Mistake, mistake};
use super::commands::Commands;
use super::config::Config;
use super::discovery::{Files as _, Host, Machine, missing_interpreter};
use super::image_files::ImageFiles;
use super::{File, template};
use cluster::deployment::actions::On;
use cluster::deployment::suite::{IN_IMAGES, Suite, Template, TestCommand};
use console::exit::{self, Error};
use console::time::Time;
use records::node::NodeId;
use records::run::calls;
use records::run::calls::TIMEOUT;

/// Placeholders of commands and checks, beside those of a node.
const PLACEHOLDERS: [&str; 4] = ["here", "work", "run", "history"];

/// The table `[commands]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CommandsTable {
    /// Directory that contains the test commands, or one subdirectory for each template (a set of test commands).
    /// Without this field, only the templates inside images run.
    pub directory: Option<PathBuf>,
    /// Service on whose nodes the commands run. `node` means the nodes of the table `[node]`. Without this field, the
    /// commands run where the clients run.
    pub service: Option<String>,
    /// Environment variables of each call.
    environment: BTreeMap<String, String>,
    /// Time limit of the `first_`, `eventually_` and `finally_` commands, and of commands that are still running when
    /// the faults end. The default is 4 minutes.
    timeout: Option<Time<100, 86_400>>,
    /// If `true`, the commands start only after a program has written the record `antithesis_setup`. That is the
    /// default if an image has templates.
    wait_for_setup: Option<bool>,
    /// Command that prints, within 5 s, the version of the library that the commands test. Reports and known failures
    /// then use this version.
    version_command: Vec<String>,
}

/// A table `[checks.NAME]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckTable {
    /// Program and arguments. Exit code 0 means valid, 1 invalid, and any other unknown.
    command: Vec<String>,
    /// Nodes against which the check runs while they are still serving. Without this field, the check runs after all
    /// nodes have stopped.
    on: Option<On>,
    /// Service from which `on` chooses the nodes.
    pub(super) service: Option<String>,
    /// Environment variables.
    #[serde(default)]
    environment: BTreeMap<String, String>,
    /// Time limit of the check. The default is 4 minutes.
    timeout: Option<Time<100, 86_400>>,
}

/// Finds the first mistake in both tables.
pub(super) fn check(config: &Config) -> Result<(), Mistake> {
    let known = |service| {
        [
            check::of_service(config, service),
            PLACEHOLDERS.map(String::from).into(),
        ]
        .concat()
    };
    let mut host = &config.services[0];
    if let Some(name) = &config.commands.service {
        config
            .layout()
            .nodes_of(name)
            .map_err(|problem| mistake("commands.service", problem))?;
        host = config.service_or_led(Some(name));
        if host.image.is_some() {
            return Err(mistake(
                "commands.service",
                format!(
                    "'{name}' runs an image: mount the directory as its volume {IN_IMAGES}/NAME instead"
                ),
            ));
        }
        if host.once {
            return Err(mistake(
                "commands.service",
                format!("'{name}' runs once and ends: choose another service"),
            ));
        }
    }
    check::texts(
        "commands.environment",
        config.commands.environment.values(),
        &known(host),
    )?;
    check::texts(
        "commands.version_command",
        &config.commands.version_command,
        &known(&config.services[0]),
    )?;
    for (name, table) in &config.checks {
        let field = format!("checks.{name}");
        let known = known(match (table.on, &table.service) {
            (Some(_), service) => config.service_or_led(service.as_deref()),
            (None, None) => &config.services[0],
            (None, Some(_)) => {
                return Err(mistake(
                    &format!("{field}.service"),
                    "the check runs after all nodes have stopped: add on = \"all\", or drop the field",
                ));
            }
        });

        check::plain_name(&field, name)?;
        if table.command.is_empty() {
            return Err(mistake(
                &format!("{field}.command"),
                "it is empty: name a program",
            ));
        }
        check::texts(&format!("{field}.command"), &table.command, &known)?;
        check::texts(
            &format!("{field}.environment"),
            table.environment.values(),
            &known,
        )?;
    }
    Ok(())
}

impl File {
    /// Finds the templates of the directory and of all containers. `binary` may replace the image under test.
    pub(super) fn discover(&self, binary: Option<&Path>) -> Result<Vec<Template>, Error> {
        let (config, mut templates) = (&self.config, Vec::new());
        if let Some(crash) = &config.crash {
            return Ok(vec![crash.template(&config.services[0].name)]);
        }
        if let Some(directory) = &config.commands.directory {
            let refuse = |problem: &str| config.places.refuse("commands.directory", problem);
            let directory = self.folder().join(directory);
            let directory = directory.canonicalize().map_err(|error| Error {
                code: exit::MISSING,
                ..refuse(&format!("cannot read {}: {error}", directory.display()))
            })?;
            let named = config.services.iter().filter(|one| {
                config
                    .commands
                    .service
                    .as_ref()
                    .is_some_and(|name| one.is_named(name))
            });
            let host = Host {
                files: &Machine,
                services: named.map(|one| one.name.clone()).collect(),
            };
            host.discover(&directory, &mut templates)
                .map_err(|problem| refuse(&problem))?;
            if templates.is_empty() {
                return Err(refuse(&format!(
                    "{} has no command: add one such as parallel_driver_NAME",
                    directory.display()
                )));
            }
        }
        for (service, role) in config.services.iter().zip(config.layout().services()) {
            let replaced = binary
                .filter(|_| role.is_tested)
                .and_then(Name::unless_program);
            let Some(image) = replaced
                .or(self.image_of(service))
                .filter(|_| !service.once)
            else {
                continue;
            };
            let files = ImageFiles {
                image: super::images::get(&image)?,
                binds: service.binds(&self.folder()),
            };
            if files.names(IN_IMAGES.as_ref()).is_ok() {
                let host = Host {
                    files: &files,
                    services: vec![service.name.clone()],
                };
                (host.discover(IN_IMAGES.as_ref(), &mut templates))
                    .map_err(|problem| config.places.refuse(&service.field("image"), &problem))?;
            }
        }
        Ok(templates)
    }

    /// Refuses a system that nothing puts load on.
    pub(super) fn without_load(&self) -> Error {
        let config = &self.config;
        let service = config.services[0].group();
        if super::compose::is_compose(&self.path) {
            return super::compose::without_load(&self.path, service, IN_IMAGES);
        }
        let problem = format!(
            "nothing puts load on the services, because no image has a test template in {IN_IMAGES}: add the lines [client], service = \"{service}\", driver = \"NAME\" and port = NUMBER to the system file, or the lines [commands] and directory = \"tests\""
        );
        config.places.refuse("client", &problem)
    }
}

/// The commands and checks of one run.
pub(super) struct OwnSuite {
    commands: Arc<Commands>,
    templates: Vec<Template>,
    /// Directory of the system file.
    here: PathBuf,
    /// Working directory of the commands that run on no node.
    work: PathBuf,
}

impl OwnSuite {
    /// Creates the working directory, and checks that all programs can start with the `PATH` that they get.
    ///
    /// # Errors
    /// Exit code 66 if one cannot, and 73 if the directory cannot be created.
    pub(super) fn new(
        file: &File,
        commands: Arc<Commands>,
        templates: &[Template],
    ) -> Result<OwnSuite, Error> {
        let work = commands.addresses.folder().join("nodes").join(calls::HOST);
        if !templates.is_empty() {
            // Commands on a node take their notes as its user.
            let hosts = templates
                .iter()
                .flat_map(|template| &template.commands)
                .flat_map(|command| command.hosts(commands.addresses.layout()));
            let user = hosts.flatten().find_map(|node| commands.user(node, None));
            std::fs::create_dir_all(&work)
                .and_then(|()| user.map_or(Ok(()), |user| user.own(&work)))
                .map_err(|error| records::cannot_write(&work, &error))?;
        }
        let suite = OwnSuite {
            commands,
            templates: templates.into(),
            here: file.folder(),
            work,
        };
        let missing = |problem| Err(Error::new(exit::MISSING, problem));
        for one in templates.iter().flat_map(|one| &one.commands) {
            suite.missing_interpreter(one).map_or(Ok(()), missing)?;
        }
        for (name, table) in &file.config.checks {
            let (field, program) = (
                format!("checks.{name}.command"),
                suite.fill(&table.command[0], None),
            );
            let path = file
                .find(&program)
                .ok_or_else(|| file.lacks(&field, &program))?;
            if !super::discovery::is_executable(&path) {
                return Err(file.config.places.refuse(
                    &field,
                    &format!("{program} is not executable: set its run bit with chmod +x"),
                ));
            }
        }
        Ok(suite)
    }

    fn missing_interpreter(&self, one: &TestCommand) -> Option<String> {
        let (commands, host) = (
            &self.commands,
            one.hosts(self.commands.addresses.layout())[0],
        );
        let call = self.call(&one.path, host);
        let search = call
            .get_envs()
            .find_map(|(name, value)| value.filter(|_| name == "PATH"));
        let Some((node, image)) = host.and_then(|node| Some((node, commands.image(node)?))) else {
            return missing_interpreter(one, &Machine, search?);
        };
        let (service, container) = (commands.described(node), commands.container(node)?);
        let files = ImageFiles {
            image,
            binds: service.binds(&self.here),
        };
        let problem = missing_interpreter(
            one,
            &files,
            search.unwrap_or(container.environment.get("PATH")?.as_ref()),
        )?;
        Some(format!("in the service {}, {problem}", service.name))
    }

    fn fill(&self, text: &str, host: Option<NodeId>) -> String {
        self.fill_for(text, host, host.unwrap_or(NodeId(1)))
    }

    /// Fills in the values of `node`, for a program that runs on `host`.
    fn fill_for(&self, text: &str, host: Option<NodeId>, node: NodeId) -> String {
        let addresses = &self.commands.addresses;
        let shown = |path: &Path| Some(path.display().to_string());
        template::fill(text, |name| match name {
            "here" => shown(&self.here),
            // The user of a node may reach it only by a second path.
            "work" if host.is_some() => shown(&self.commands.nodes.join(calls::HOST)),
            "work" => shown(&self.work),
            "run" => shown(addresses.folder()),
            "history" => shown(&addresses.folder().join(records::HISTORY)),
            "client" if host.is_none() => Some(addresses.client_address(node).to_string()),
            _ if host.is_none() => self.commands.value_for_clients(name, node),
            _ => self.commands.value(name, node, node),
        })
    }

    /// Returns a command that runs on no node, as the user of the harness.
    fn outside(&self, program: &Path, directory: &Path) -> Command {
        let mut command = self.commands.addresses.command(program);
        self.commands.search(NodeId(1)).set_path(&mut command);
        command.current_dir(directory);
        command
    }
}

impl Suite for OwnSuite {
    fn templates(&self) -> &[Template] {
        &self.templates
    }

    fn awaits_setup(&self) -> bool {
        let mut all = self.templates.iter().flat_map(|one| &one.commands);
        let services = self.commands.addresses.layout().services();
        let has_load = services
            .iter()
            .any(|service| service.is_load && service.has_image);
        (self.commands.config.commands.wait_for_setup)
            .unwrap_or_else(|| has_load || all.any(TestCommand::is_of_image))
    }

    fn ends_within(&self) -> Duration {
        self.commands
            .config
            .commands
            .timeout
            .map_or(TIMEOUT, |time| time.0)
    }

    fn has_image(&self, node: NodeId) -> bool {
        self.commands.image(node).is_some()
    }

    fn call(&self, program: &Path, host: Option<NodeId>) -> Command {
        let mut command = match host {
            None => self.outside(program, &self.work),
            Some(node) if self.has_image(node) => self.commands.tool(
                &template::literal(&program.to_string_lossy()),
                &[],
                node,
                Entry::Join,
            ),
            Some(node) => {
                let mut command = self.commands.command(program, &[], node);
                command.current_dir(self.commands.fill("{data}", node));
                command
            }
        };
        let environment = self.commands.config.commands.environment.iter();
        command.envs(environment.map(|(name, value)| (name, self.fill(value, host))));
        command
    }

    fn directory(&self) -> &Path {
        &self.here
    }

    fn about(&self) -> &str {
        &self.commands.config.about
    }

    fn variables(&self, host: Option<NodeId>) -> Vec<String> {
        // A node with a user of its own reaches the run's directory by another path.
        let nodes = self.commands.nodes.display().to_string();

        let environment = self.commands.config.commands.environment.iter();
        environment
            .map(|(name, value)| {
                format!("{name}={}", self.fill(value, host).replace(&nodes, "nodes"))
            })
            .collect()
    }

    fn version_command(&self) -> Option<Command> {
        let words = self.commands.config.commands.version_command.iter();
        let mut words = words.map(|word| self.fill(word, None));

        // A bare name is left to the `PATH` of the commands, which may select a virtual environment.
        let name = words.next()?;
        let program = if name.contains('/') {
            self.here.join(name)
        } else {
            PathBuf::from(name)
        };

        let mut command = self.call(&program, None);
        command.args(words).current_dir(&self.here);
        Some(command)
    }

    fn command_of_node(&self, node: NodeId) -> Command {
        let tested = self.commands.described(node).tested();
        self.commands.plain_command(node, tested)
    }

    fn nodes_of_check(&self, name: &str) -> Option<(On, Vec<NodeId>)> {
        let config = &self.commands.config;
        let table = config.checks.get(name)?;
        let service = table
            .service
            .as_deref()
            .unwrap_or_else(|| config.service_or_led(None).group());

        let layout = self.commands.addresses.layout();
        Some((table.on?, layout.nodes_where(|role| role.is_named(service))))
    }

    fn check(&self, name: &str, node: NodeId) -> Option<(Command, Duration)> {
        let table = self.commands.config.checks.get(name)?;
        let mut words = table
            .command
            .iter()
            .map(|word| self.fill_for(word, None, node));
        let program = self
            .commands
            .search(NodeId(1))
            .find(&self.here, &words.next()?)?;
        let mut command = self.outside(&program, &self.here);
        command.args(words).envs(
            table
                .environment
                .iter()
                .map(|(name, value)| (name, self.fill_for(value, None, node))),
        );
        Some((command, table.timeout.map_or(TIMEOUT, |time| time.0)))
    }
}
