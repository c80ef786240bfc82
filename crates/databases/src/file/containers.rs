//! The container of a node: the fields of its service, laid over the defaults of its image.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, io};

use images::Image;
use sandbox::container::{Container, Entry, Mount, User};
use sandbox::util::files::give;

use super::advertised;
use super::commands::Commands;
use super::image_fields::{Hook, signal};
use super::volumes::{Placed, create_directory};
use cluster::deployment::storage::{Storage, WritableMount};
use cluster::network::name_server;
use cluster::sdk;
use console::exit::{self, Error};
use records::node::NodeId;

/// Value of `{data}` in a container.
pub const DATA: &str = "/ordeal/data";
/// Docker's default.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Docker's grace period.
const STOP_WITHIN: Duration = Duration::from_secs(10);
/// Files in `/etc` that each container gets.
const ETC: [&str; 3] = ["hostname", "hosts", "resolv.conf"];

impl Commands {
    /// Describes the container of a node. `None` if it runs programs of the host.
    pub fn container(&self, node: NodeId) -> Option<Container> {
        let (image, service) = (self.image(node)?, self.described(node));
        let of_image = image
            .config
            .env
            .iter()
            .filter_map(|text| text.split_once('='));
        let mut environment = BTreeMap::from([("PATH".into(), PATH.into())]);
        environment.extend(of_image.map(|(name, value)| (name.into(), value.into())));
        let of_user = self.addresses.variables().pairs().into_iter();
        environment.extend(
            of_user.map(|(name, value)| (name.display().to_string(), value.display().to_string())),
        );
        environment.extend(
            service
                .environment
                .iter()
                .map(|(name, value)| (name.clone(), self.fill(value, node))),
        );
        let directory = service
            .working_directory
            .as_ref()
            .map(|text| self.fill(text, node));
        let stop = service
            .stop_signal
            .as_deref()
            .or(service.stops_by_interrupt.then_some("SIGINT"));
        Some(Container {
            image: image.root.clone(),
            data: self.addresses.node_folder(node),
            state: self.state(node),
            mounts: self.mounts(node),
            read_only: service.read_only,
            host_name: self.host_name(node).unwrap_or(node.to_string()),
            user: service.user.as_ref().unwrap_or(&image.config.user).clone(),
            environment,
            working_directory: directory
                .as_ref()
                .unwrap_or(&image.config.working_dir)
                .into(),
            init: service.init,
            groups: service
                .group_add
                .iter()
                .map(|group| group.0.clone())
                .collect(),
            ulimits: service.granted_ulimits(),
            sysctls: service
                .sysctls
                .iter()
                .filter(|(name, _)| !self.refused_sysctls.contains(*name))
                .map(|(name, value)| (name.clone(), value.0.clone()))
                .collect(),
            stdin_open: service.stdin_open,
            stop_signal: signal(stop.unwrap_or(&image.config.stop_signal)).unwrap_or(libc::SIGTERM),
            stop_within: self.grace_period(node)?,
        })
    }

    /// Returns the time that a node gets for a clean stop.
    pub fn grace_period(&self, node: NodeId) -> Option<Duration> {
        let service = self.described(node);
        let of_container = service.image.as_ref().map(|_| STOP_WITHIN);
        service.stop_within.map(|time| time.0).or(of_container)
    }

    /// Returns the command of a hook, which joins the container of a node.
    pub fn hook(&self, node: NodeId, hook: &Hook) -> Option<Command> {
        let mut container = self.container(node)?;
        if let Some(user) = &hook.user {
            container.user.clone_from(user);
        }
        if let Some(directory) = &hook.working_directory {
            container.working_directory = self.fill(directory, node).into();
        }
        for (name, value) in &hook.environment {
            container
                .environment
                .insert(name.clone(), self.fill(value, node));
        }

        let mut command = container.command(Entry::Join);
        command.args(hook.command.iter().map(|word| self.fill(word, node)));
        Some(command)
    }

    /// Returns the places that the container of a node can write.
    pub fn storage(&self, node: NodeId) -> Option<Storage> {
        let service = self.described(node);
        let disks = [
            self.addresses.node_folder(node),
            self.addresses.folder().join("nodes"),
        ];

        let mut mounts = Vec::new();
        for mount in self.container(node)?.mounts {
            if let Mount::Bind {
                source,
                target,
                read_only: false,
            } = mount
                && let Some(on_disk) = disks.iter().find_map(|disk| source.strip_prefix(disk).ok())
            {
                let entry = format!(":{}", target.display());
                mounts.push(WritableMount {
                    on_disk: on_disk.into(),
                    is_file: source.is_file(),
                    place: self
                        .config
                        .places
                        .of(&service.field("volumes"), Some(&entry)),
                    target,
                });
            }
        }
        Some(Storage {
            mounts,
            root_at_risk: service.root_at_risk,
        })
    }

    fn state(&self, node: NodeId) -> PathBuf {
        self.addresses
            .folder()
            .join(format!("nodes/{node}.container"))
    }

    fn mounts(&self, node: NodeId) -> Vec<Mount> {
        let bind = |source, target| Mount::Bind {
            source,
            target,
            read_only: false,
        };
        let mut all = Vec::from(
            ETC.map(|name| bind(self.state(node).join(name), Path::new("/etc").join(name))),
        );
        all.push(bind(self.outside(DATA.as_ref(), node), DATA.into()));
        all.extend(
            sdk::binds(self.addresses.folder()).map(|(source, target)| bind(source, target.into())),
        );
        all.extend(
            self.volumes
                .iter()
                .filter(|one| one.node == node)
                .map(Placed::mount),
        );
        all.extend(
            self.shared_directories()
                .map(|path| bind(path.clone(), path)),
        );
        let files = self.files(node).filter(|(path, _)| !path.starts_with(DATA));
        all.extend(files.map(|(path, _)| bind(self.outside(&path, node), path)));
        all.extend(self.described(node).tmpfs.iter().map(|text| {
            let text = self.fill(text, node);
            let (target, options) = text.split_once(':').unwrap_or((&text, ""));
            Mount::Tmpfs {
                target: target.into(),
                options: options.into(),
            }
        }));
        all
    }

    /// Returns the entries of `files`, each with its path in the container.
    fn files(&self, node: NodeId) -> impl Iterator<Item = (PathBuf, &String)> {
        let all = self.described(node).files.iter();
        all.map(move |(path, text)| (Path::new(DATA).join(self.fill(path, node)), text))
    }

    /// Returns where such a file is on the node's disk.
    fn outside(&self, inside: &Path, node: NodeId) -> PathBuf {
        let (top, rest) = inside
            .strip_prefix(DATA)
            .map_or(("files", inside), |rest| ("data", rest));
        let mut path = self.addresses.node_folder(node).join(top);
        path.extend(
            rest.components()
                .filter(|part| matches!(part, Component::Normal(_))),
        );
        path
    }

    /// Returns the entry point and the command. As in Docker, another entry point drops the image's command.
    pub(super) fn first_words(&self, node: NodeId, image: &Image) -> Vec<String> {
        let (service, usual) = (self.described(node), &image.config);
        let filled =
            |words: &[String]| Vec::from_iter(words.iter().map(|word| self.fill(word, node)));
        let entry = service.entrypoint.as_deref().map(filled);
        let command =
            match service.tested_command().is_empty() && entry.as_ref().is_none_or(Vec::is_empty) {
                true => usual.cmd.clone(),
                false => filled(service.tested_command()),
            };
        [entry.unwrap_or(usual.entrypoint.clone()), command].concat()
    }

    /// Creates these volumes.
    ///
    /// # Errors
    /// Exit code 73 if their files cannot be copied.
    pub(super) fn create_volumes(&self, wanted: impl Fn(&Placed) -> bool) -> Result<(), Error> {
        let results = self.is_results();
        for volume in self.volumes.iter().filter(|one| wanted(one)) {
            let made = self
                .image(volume.node)
                .map_or(Ok(()), |image| volume.create(&image, &results));
            made.map_err(|problem| Error {
                code: exit::CANNOT_WRITE,
                ..self.refuse(volume.node, "volumes", &problem)
            })?;
        }
        Ok(())
    }

    fn refuse(&self, node: NodeId, field: &str, problem: &str) -> Error {
        self.config
            .places
            .refuse(&self.described(node).field(field), problem)
    }

    /// Creates all that a container mounts.
    ///
    /// # Errors
    /// Exit code 65 if it has no command or no such user, and 73 if a file cannot be written.
    pub(super) fn furnish(
        &self,
        node: NodeId,
        image: &Image,
        container: &Container,
    ) -> Result<(), Error> {
        if self.first_words(node, image).is_empty() {
            return Err(self.refuse(node, "image", "it has no command: give the service one"));
        }
        // An action may have emptied the disk.
        self.create_volumes(|volume| volume.node == node && !volume.exists())?;
        let binds = self.described(node).binds(&self.folder);
        let bound = |path: &str| {
            Some(
                binds
                    .iter()
                    .find(|(_, target)| target == Path::new(path))?
                    .0
                    .clone(),
            )
        };
        let find = |field, groups: &[String]| {
            User::find(&container.user, groups, |path| {
                bound(path).or(image.path(path))
            })
            .map_err(|problem| self.refuse(node, field, &problem))
        };
        let user = find("user", &[]).and_then(|_| find("group_add", &container.groups))?;
        (self.write_files(node, container, &user))
            .map_err(|error| records::cannot_write(&container.data, &error))
    }

    fn write_files(&self, node: NodeId, container: &Container, user: &User) -> io::Result<()> {
        let write = |path: &Path, text: String| {
            path.parent().map_or(Ok(()), create_directory)?;
            fs::write(path, text)?;
            fs::set_permissions(path, fs::Permissions::from_mode(0o644))
        };
        let mut hosts = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n"
            .to_owned()
            + &self.hosts_in(node);
        if advertised::needs_hosts(&self.config, &self.addresses) {
            hosts += &advertised::lines(&self.addresses, node);
        }

        let texts = [
            format!("{}\n", container.host_name),
            hosts,
            format!("nameserver {}\noptions ndots:0\n", name_server::ADDRESS),
        ];
        for (name, text) in ETC.iter().zip(texts) {
            write(&container.state.join(name), text)?;
        }
        let data = self.outside(DATA.as_ref(), node);
        create_directory(&data)?;
        give(&data, user.uid, user.gid)?;
        for (path, text) in self.files(node) {
            let path = self.outside(&path, node);
            write(&path, self.fill(text, node))?;
            let mut made = path.ancestors().take_while(|one| *one != container.data);
            made.try_for_each(|one| give(one, user.uid, user.gid))?;
        }
        Ok(())
    }
}
