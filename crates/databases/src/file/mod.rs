//! Databases that a system file describes, so that they need no change of the harness.

mod actions;
mod advertised;
mod backup;
mod capabilities;
mod check;
mod child;
mod commands;
pub mod compose;
mod compose_secrets;
mod config;
mod containers;
pub mod crash;
pub mod credentials;
mod discovery;
mod driver;
mod flags;
mod http;
mod http_ports;
mod image_builds;
mod image_fields;
mod image_files;
pub mod images;
mod in_node;
mod install;
mod invariants;
mod kernel_settings;
mod levels;
mod linked;
mod names;
mod node_setup;
mod operator;
mod places;
mod ports;
mod preload;
mod program;
mod programs;
mod reader;
mod redraw;
mod remarks;
mod roles;
mod running;
mod services;
mod settings;
mod suite;
mod template;
pub mod variants;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, OnceLock};

use protocol::Greeting;

use self::commands::Commands;
use self::config::{Config, Node};
use self::in_node::ScratchNode;
use self::install::Search;
use self::running::Cluster;
use super::messages::Hello;
use sandbox::isolation::Wanted;

use cluster::deployment::backups::BACKUP;
use cluster::deployment::{Deployer, Deployment};

use crate::isolation::{Isolation, Terms};
use crate::server_user::ServerUser;
use crate::{Capabilities, Database, Executable, VersionCommand};
use cluster::network::addresses::RunAddresses;
use cluster::os::build;
use console::exit::{self, Error};
use records::plan::{CrashCommand, Plan};
use sandbox::util::temporary;
use stdx::sync::lock;

pub use self::places::Places;
pub use self::roles::Guess;

/// Placeholder for the program under test, which may stand for the program of a command.
const BINARY: &str = "{binary}";

/// Database that a system file describes.
pub struct Described {
    /// Name of a file in `systems`, or the path of another file as the user gave it.
    name: String,
    file: Arc<File>,
    capabilities: Capabilities,
}

/// System file that has been read.
struct File {
    path: PathBuf,
    config: Config,
    /// What the clients speak, once somebody has asked.
    hello: OnceLock<Result<Hello, Error>>,
    /// The first value of `--binary`. With `client.in_node`, that program is asked.
    binary: OnceLock<PathBuf>,
}

/// Program of a client, with its arguments.
struct ClientProgram {
    path: PathBuf,
    arguments: Vec<String>,
    environment: BTreeMap<String, String>,
}

impl ClientProgram {
    fn new(path: PathBuf, arguments: Vec<String>) -> ClientProgram {
        ClientProgram {
            path,
            arguments,
            environment: BTreeMap::new(),
        }
    }
}

/// Returns true if `--system` names a file, not a database.
pub fn is_file(system: &str) -> bool {
    path_in(system).is_some()
}

/// Returns the path of the file that a value of `--system` names. `None` if it names a database.
pub fn path_in(system: &str) -> Option<&Path> {
    if CrashCommand::of_system(system).is_some() {
        return None;
    }

    let (name, _) = variants::split(system);
    (name.contains('/') || name.ends_with(".toml") || compose::is_compose(name.as_ref()))
        .then(|| Path::new(name))
}

/// Returns a run's copy of a file of `system`, if that file has changed since.
pub fn outdated_copy(system: &str, run: &Path) -> Option<PathBuf> {
    let of_ordeal = || shipped().remove(variants::split(system).0);
    let path = path_in(system).map(Path::to_owned).or_else(of_ordeal);
    let config = reader::read(path.as_ref()?, None).ok()?;
    copies(&path?, &config, run).find_map(|(file, copy)| {
        // The copy in a finding is masked.
        let today = std::fs::read(file).ok()?;
        let copied = std::fs::read(&copy).ok()?;
        let masked = console::secrets::current().masked_file(&copy, &today);
        (copied != today && copied != *masked).then_some(copy)
    })
}

/// Returns the files that describe a system, each with the path of its copy in a run.
fn copies<'a>(
    path: &'a Path,
    config: &'a Config,
    run: &Path,
) -> impl Iterator<Item = (&'a Path, PathBuf)> {
    let own = (!compose::is_compose(path) && config.crash.is_none())
        .then(|| (path, run.join(records::SYSTEM)));
    let named = config.compose.path.as_deref();
    own.into_iter()
        .chain(named.map(|path| (path, run.join(records::COMPOSE))))
}

/// Returns the system files that come with Ordeal, by name.
pub fn shipped() -> BTreeMap<String, PathBuf> {
    let sources = || build::sources().join("systems");
    let folder = build::installation().map_or_else(sources, |folder| folder.join("systems"));
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
    files
        .filter_map(|file| {
            let path = file.path();
            let name = path.file_name()?.to_str()?.strip_suffix(".toml")?;
            Some((name.to_owned(), path.clone()))
        })
        .collect()
}

/// Reads the system file at `path`, once for each process. `name` is what the user calls it, and may end with a
/// variant.
///
/// # Errors
/// Exit code 66 if the file is missing, 65 if it is wrong.
pub fn load(name: &str, path: &Path) -> Result<Arc<dyn Database>, Error> {
    // A campaign plans many runs of one file, and each question for the verbs starts a client.
    static LOADED: Mutex<BTreeMap<String, Arc<Described>>> = Mutex::new(BTreeMap::new());
    let mut loaded = lock(&LOADED);
    if let Some(known) = loaded.get(name) {
        return Ok(known.clone());
    }
    if is_file(name) {
        credentials::hide(path);
    }
    let described = Described::new(name, path, reader::read(path, variants::split(name).1)?);
    loaded.insert(name.to_owned(), described.clone());
    Ok(described)
}

/// Returns the system that runs the commands of `ordeal crash`.
///
/// # Errors
/// Exit code 66 if the program does not exist.
pub(crate) fn of_crash_command(command: &CrashCommand) -> Result<Arc<dyn Database>, Error> {
    let config = crash::translate(command)?;
    Ok(Described::new(
        &command.to_string(),
        Path::new("ordeal crash"),
        config,
    ))
}

/// Returns the user's programs and scripts that a system names, if it is one of `ordeal crash`.
pub fn files_of_crash_command(system: &str) -> BTreeSet<PathBuf> {
    let config = CrashCommand::of_system(system)
        .and_then(|command| crash::translate(&command.revealed()).ok());
    let translation = config.and_then(|config| config.crash);
    translation.map_or_default(|translation| translation.files)
}

impl Described {
    fn new(name: &str, path: &Path, config: Config) -> Arc<Described> {
        let file = Arc::new(File {
            path: path.to_owned(),
            config,
            hello: OnceLock::new(),
            binary: OnceLock::new(),
        });
        Arc::new(Described {
            name: name.to_owned(),
            capabilities: capabilities::of(&file),
            file,
        })
    }
}

impl File {
    /// Returns the folder of the system file. Relative paths in the file start there.
    fn folder(&self) -> PathBuf {
        let folder = self.path.parent().unwrap_or(Path::new("."));
        let folder = if folder.as_os_str().is_empty() {
            Path::new(".")
        } else {
            folder
        };
        folder.canonicalize().unwrap_or_else(|_| folder.into())
    }

    /// Finds or builds the program of the clients. `None` if they have none of their own.
    ///
    /// # Errors
    /// Exit code 66 if there is no such program.
    fn client(&self) -> Result<Option<ClientProgram>, Error> {
        let client = &self.config.client;
        if let Some(driver) = &client.driver {
            let (path, arguments) = driver::program(driver)?;
            return Ok(Some(ClientProgram::new(path, arguments)));
        }
        let Some((program, arguments)) = client.program.as_ref().and_then(|p| p.split_first())
        else {
            return Ok(None);
        };
        let path = self
            .find(program)
            .ok_or_else(|| self.lacks("client", program))?;
        let arguments = arguments.to_vec();
        Ok(Some(ClientProgram::new(path, arguments)))
    }

    fn find(&self, program: &str) -> Option<PathBuf> {
        Search::new(self.config.install.as_ref(), None).find(&self.folder(), program)
    }

    fn lacks(&self, field: &str, program: &str) -> Error {
        let place = self.config.places.of(field, Some(program));
        let advice = install::advice_for(self.config.install.as_ref(), program);
        let text = format!("{place} names the program '{program}', which does not exist: {advice}");
        Error::new(exit::MISSING, text)
    }

    /// Returns the problem if a command of a service without an image names a program that does not exist.
    fn missing_program(&self, field: &str, service: &Node, words: &[String]) -> Option<String> {
        let program = words.first()?;
        let is_missing =
            service.image.is_none() && !program.contains('{') && self.find(program).is_none();
        is_missing.then(|| self.lacks(field, program).message)
    }

    fn note_binary(&self, binary: Option<&Path>) {
        if let Some(binary) = binary.and_then(|binary| std::path::absolute(binary).ok()) {
            let _ = self.binary.set(binary);
        }
    }

    /// Returns what the clients speak. Starts a client program once to ask it.
    fn hello(&self) -> Result<&Hello, &Error> {
        let asked = self.hello.get_or_init(|| self.ask(&self.config));
        asked.as_ref()
    }

    /// Asks a client program with these settings for its verbs. Requests over HTTP need no program.
    ///
    /// # Errors
    /// Exit code 66 if there is no such program, and 65 if it refuses its settings.
    fn ask(&self, config: &Config) -> Result<Hello, Error> {
        if config.client.in_node {
            let node = ScratchNode::create(self, config)?;
            let field = config.services[0].field("command");
            let hello = self.greet(node.program(), node.settings(), &field)?;
            in_node::maintenance::check(&hello.maintenance)
                .map_err(|problem| config.places.refuse(&field, &problem))?;
            return Ok(hello);
        }

        let Some(program) = self.client()? else {
            return Ok(Hello {
                verbs: config
                    .client
                    .requests()
                    .map(|(verb, _)| verb.into())
                    .collect(),
                features: super::Features {
                    pads_values: config.client.max_value_size.is_some(),
                    ..Default::default()
                },
                maintenance: Vec::new(),
            });
        };
        let settings = serde_json::from_value(settings::of_client(config)).unwrap_or_default();
        self.greet(program, settings, "client.program")
    }

    /// Starts the program that `field` names, and returns its first line.
    fn greet(
        &self,
        program: ClientProgram,
        settings: BTreeMap<String, serde_json::Value>,
        field: &str,
    ) -> Result<Hello, Error> {
        let greeting = Greeting {
            node: "n1".into(),
            nodes: [("n1".into(), "127.0.0.1:1".into())].into(),
            timeout_ms: 1000,
            settings,
            ..Greeting::default()
        };
        ask_verbs(program, self.folder(), greeting).map_err(|missing| {
            let field = if missing.wrong_settings {
                "client.settings"
            } else {
                field
            };
            let file = self
                .config
                .places
                .of(field, places::quoted(&missing.problem));
            let code = if missing.wrong_settings {
                exit::DAMAGED
            } else {
                exit::MISSING
            };
            Error::new(code, format!("{file}: {}", missing.problem))
        })
    }
}

/// Starts a client program outside any run, only to learn its verbs.
fn ask_verbs(
    program: ClientProgram,
    folder: PathBuf,
    greeting: Greeting,
) -> Result<Hello, child::NoGreeting> {
    let cannot = |problem: String| child::NoGreeting {
        problem,
        wrong_settings: false,
    };
    let directory = temporary::directory().map_err(cannot)?;
    let start = child::Start {
        command: Box::new(move || {
            let mut command = Command::new(&program.path);
            command
                .args(&program.arguments)
                .envs(&program.environment)
                .current_dir(&folder);
            command
        }),
        network: None,
        log: directory.path().join("client.log"),
        greeting,
    };
    // The caller may be inside another runtime, so this one needs a thread of its own.
    let asking = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| cannot(error.to_string()))?;
        let running = runtime.block_on(start.run())?;
        Ok(Hello::clone(&running.hello))
    });
    asking
        .join()
        .unwrap_or_else(|_| Err(cannot("the client program could not be asked".into())))
}

impl Database for Described {
    fn name(&self) -> &str {
        &self.name
    }

    fn about(&self) -> &str {
        match self.file.config.about.as_str() {
            "" => "a database that a system file describes",
            about => about,
        }
    }

    fn remarks(&self) -> compose::Remarks {
        self.file.config.compose.clone()
    }

    fn capabilities(&self) -> &Capabilities {
        &self.capabilities
    }

    fn testing(&self, services: &[String]) -> Result<Arc<dyn Database>, String> {
        let mut config = self.file.config.clone();
        config.cluster.tested = services.into();
        config.check_tested()?;
        if config.tested().name != self.file.config.tested().name {
            (config.cluster.min_nodes, config.cluster.max_nodes) = (None, None);
        }
        Ok(Described::new(&self.name, &self.file.path, config))
    }

    fn with_roles(
        &self,
        binary: Option<&Path>,
        may_kill: &[String],
    ) -> Result<Option<Arc<dyn Database>>, Error> {
        let (name, file) = (self.name.clone(), self.file.clone());
        file.note_binary(binary);
        let mut capabilities = capabilities::of(&file);
        // A wrong flag must show before a long pull.
        file.images(binary, None)?;
        for name in may_kill {
            file.config
                .check_killable(name)
                .map_err(|problem| Error::new(exit::USAGE, format!("--may-kill: {problem}")))?;
        }

        if file.backup_tools(binary).is_err() {
            capabilities.actions.remove(BACKUP);
        }
        file.add_maintenance(&mut capabilities.actions);
        capabilities.templates = file.discover(binary)?;
        capabilities.limits.start = file.start_limit(binary)?;
        let roles = file.roles(binary, &capabilities.templates)?;
        roles::drop_commands_of_jobs(&mut capabilities.templates, &roles);
        let has_load = roles.iter().any(|role| role.is_load);
        if capabilities.templates.is_empty() && !file.config.client.is_given() && !has_load {
            return Err(file.without_load());
        }

        for (service, role) in capabilities.services.iter_mut().zip(&roles) {
            service.is_load = role.is_load;
            service.spared = role.is_spared && !may_kill.iter().any(|name| service.is_named(name));
        }
        Ok(Some(Arc::new(Described {
            name,
            file,
            capabilities,
        })))
    }

    fn guesses(&self, binary: Option<&Path>) -> Result<Vec<Guess>, Error> {
        self.file.images(binary, None)?;
        let roles = self.file.roles(binary, &self.file.discover(binary)?)?;
        Ok(roles::explain(&self.file.config, &roles))
    }

    fn images(
        &self,
        binary: Option<&Path>,
        upgrade: Option<&Path>,
    ) -> Result<Vec<::images::Name>, Error> {
        self.file.images(binary, upgrade)
    }

    fn executable(&self) -> Executable {
        let tested = self.file.config.tested();
        if let Some(image) = self.file.image_of(tested) {
            return Executable {
                path: Some(image.to_string().into()),
                version: None,
                is_copied: false,
            };
        }

        let by_flag = tested.version_flag.as_deref().map(VersionCommand::of_flag);
        Executable {
            path: self.file.find(tested.program_name()),
            version: by_flag.or_else(|| VersionCommand::of_words(&tested.version_command)),
            is_copied: tested.copy_binary,
        }
    }

    fn isolation(&self, level: Option<Isolation>, reads_anywhere: bool) -> Result<Terms, String> {
        if reads_anywhere {
            return Err(format!(
                "--read-from does not work with {}: drop it",
                self.name
            ));
        }
        let terms = self.file.config.client.terms(level);
        terms.map_err(|problem| format!("{}: {problem}", self.file.path.display()))
    }

    fn missing(&self) -> Option<String> {
        let of_client = || Some(self.file.hello().err()?.message.clone());
        let of_actions = || {
            self.file.config.actions.iter().find_map(|(name, action)| {
                let service = self.file.config.service_or_led(action.service.as_deref());
                let field = format!("actions.{name}.command");
                self.file
                    .missing_program(&field, service, action.command.as_ref()?)
            })
        };
        self.missing_server()
            .or_else(of_client)
            .or_else(|| self.file.missing_for_backups())
            .or_else(of_actions)
    }

    fn missing_backup_tools(&self, binary: Option<&Path>) -> Option<String> {
        self.file.backup_tools(binary).err()
    }

    fn missing_server(&self) -> Option<String> {
        self.file.config.services.iter().find_map(|service| {
            let mut programs = service.executables();
            if let Some((field, name)) =
                programs.find(|(_, name)| *name != BINARY && self.file.find(name).is_none())
            {
                return Some(self.file.lacks(&service.field(&field), name).message);
            }
            service.users().find_map(|name| {
                let problem = ServerUser::find(name).err()?;
                let field = if service.user.as_deref() == Some(name) {
                    "user"
                } else {
                    "programs"
                };
                Some(format!(
                    "{}: {problem}",
                    self.file
                        .config
                        .places
                        .of(&service.field(field), Some(name))
                ))
            })
        })
    }

    fn check_results(&self, out: &Path, sandbox: Wanted) -> Result<(), Error> {
        let user = self
            .file
            .config
            .services
            .iter()
            .flat_map(Node::users)
            .next()
            .map(ServerUser::find);
        // If there is no such user, `missing` has reported that already.
        let user = user.and_then(Result::ok).flatten();
        user.map_or(Ok(()), |user| user.check(out, sandbox))
    }

    fn check_flag(&self, flag: &str) -> Result<(), String> {
        let tested = || self.file.config.under_test();
        tested().try_for_each(|service| flags::is_free(service, flag))?;
        if !flag.starts_with('-') {
            // The text may be the value of the flag before it, such as a password.
            return Err("a --node-flag does not begin with a dash: write --node-flag=--NAME=VALUE, and see node.split_flags".into());
        }
        tested()
            .try_for_each(flags::reach_program)
            .map_err(|problem| {
                let file = self.file.path.display();
                format!("--node-flag '{flag}' cannot reach the nodes of {file}: {problem}")
            })
    }
}

impl Deployer for Described {
    fn deploy(
        &self,
        addresses: Arc<RunAddresses>,
        plan: &Plan,
        binary: PathBuf,
    ) -> Result<Box<dyn Deployment>, Error> {
        let (planned, services) = (addresses.layout().services(), &self.file.config.services);
        if !planned
            .iter()
            .map(|one| &one.name)
            .eq(services.iter().map(|one| &one.name))
        {
            let problem = format!(
                "the earlier run had other ones ({}): restore the file, or start a new run",
                addresses.layout()
            );
            return Err(self.file.config.places.refuse("services", &problem));
        }
        for (file, copy) in copies(&self.file.path, &self.file.config, addresses.folder()) {
            std::fs::copy(file, &copy).map_err(|error| records::cannot_write(&copy, &error))?;
        }
        self.file.note_binary(Some(&binary));
        let level = plan.contract.isolation.as_deref();
        let mut config = Config {
            client: self.file.config.client.at(level),
            ..Config::clone(&self.file.config)
        };
        self.file
            .fill_backup_tools(&mut config, plan.target.binary.as_deref());
        self.file.add_maintenance(&mut config.actions);
        let chosen = plan.revealed_settings().into_iter();
        config
            .settings
            .extend(chosen.map(|(name, value)| (name, settings::Text(value))));
        if settings::of_client(&config) != settings::of_client(&self.file.config) {
            // So wrong values of a level or of --setting are found before any node starts.
            self.file.ask(&config)?;
        }
        self.file
            .adopt_images(&mut config, addresses.layout(), &binary)?;
        let mut templates = self.file.discover(Some(&binary))?;
        let roles = self.file.roles(Some(&binary), &templates)?;
        roles::drop_commands_of_jobs(&mut templates, &roles);
        for (service, role) in config.services.iter_mut().zip(&roles) {
            service.may_complete = Some(role.may_complete());
        }

        let mut commands = Commands::new(
            addresses.clone(),
            Arc::new(config),
            self.file.folder(),
            // The programs start in the folder of the system file.
            std::path::absolute(&binary).unwrap_or(binary),
            plan.revealed_node_flags(),
        )?;
        commands.redraw = redraw::Redraw::new(&commands.config.vary, &plan.stimulus);
        commands.try_kernel_settings()?;
        let commands = Arc::new(commands);
        let suite = suite::OwnSuite::new(&self.file, commands.clone(), &templates)?;
        // A copy keeps the names of the first cluster.
        if !commands.is_copy() {
            commands.publish_names()?;
        }
        commands.create_shared()?;
        commands.create_volumes(|_| true)?;
        // The others are prepared when their wait is over.
        for node in addresses
            .nodes()
            .filter(|node| commands.described(*node).after.0.is_empty() && !commands.is_restore())
        {
            commands.prepare(node)?;
        }
        let again = |error: &Error| Error::new(error.code, error.message.clone());
        let hello = self.file.hello().map_err(again)?.clone();
        let client = self.file.client()?;
        Ok(Box::new(Cluster::new(
            commands, suite, client, hello, plan,
        )?))
    }
}
