//! Disks that the harness mounts below the nodes, if a fault of the run needs them.

pub(crate) mod callers;
pub(crate) mod damage;
pub(crate) mod inspection;
pub mod outside;
pub mod recording;
pub(crate) mod snapshot;
pub mod start_script;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use sandbox::disk::{Disk, DiskHandle, DiskModel, Loss, Lost, Rule, Syncs, Trouble, pattern};
use sandbox::isolation;
use sandbox::shim::Shim;

use crate::DiskControl;
use crate::deployment::Deployment;
use crate::deployment::storage::Storage;
use crate::disks::inspection::Inspector;
use crate::network::addresses::RunAddresses;
use console::exit::{self, Error};
use records::faults::half_working::HalfWorking;
use records::node::NodeId;
use records::plan::{MilderCrashes, Plan, Spared};
use records::result::not_tested::NotTested;
use records::run::calls;
use records::run::observation::{Harm, Observation};
use stdx::sync::lock;

/// Disks of all nodes, or none.
#[derive(Default)]
pub struct Disks {
    of: BTreeMap<NodeId, Disk>,
    /// Disk of the volumes that several containers mount. Faults reach it through those of the nodes.
    shared: Option<Disk>,
    /// Disk of the working directory of the user's commands. No fault reaches it, but a recording needs its changes.
    work: Option<Disk>,
    /// For a copy: the directory in which its nodes find their disks, which is that of the first cluster.
    pub(crate) seen_in: Option<std::path::PathBuf>,
    model: DiskModel,
    /// Places that each container can write.
    storage: BTreeMap<NodeId, Storage>,
    /// Data that a fault did not reach.
    not_tested: Mutex<BTreeSet<NotTested>>,
    /// Faults that reached none of a node's data, each with the reason.
    in_vain: Mutex<BTreeMap<u64, String>>,
    /// Seed of the choices what a power loss takes.
    seed: u64,
    /// What a power loss leaves alone in a control.
    pub milder: MilderCrashes,
    pub(crate) inspector: Inspector,
    /// Nodes that have had their first start.
    launched: Mutex<BTreeSet<NodeId>>,
    outside: Mutex<outside::Observed>,
    losses: AtomicU64,
    /// Set by [`Disks::keep_first`].
    keeps_first: std::sync::OnceLock<()>,
    /// Changes that nodes have lost, by the owner of the power losses.
    lost: Mutex<BTreeMap<u64, BTreeMap<NodeId, Lost>>>,
    unnoticed: Mutex<Vec<String>>,
}

impl Disks {
    /// Mounts a disk over the empty data folder of each node.
    ///
    /// # Errors
    /// Exit code 69 if there is no sandbox, or if this machine allows no such file system.
    pub fn mount(addresses: &RunAddresses, plan: &Plan) -> Result<Disks, Error> {
        let model = plan.disk_model();
        let unavailable = |problem: String| {
            let text = format!("{problem}; choose another --nemesis, or --crash-model process");
            Error::new(exit::UNAVAILABLE, text)
        };
        if !isolation::entered() {
            let text = "disks of the harness need the sandbox, see `ordeal doctor`";
            return Err(unavailable(text.into()));
        }
        let mount = |name: &str| {
            let folder = addresses.folder().join("nodes").join(name);
            std::fs::create_dir_all(&folder)
                .map_err(|error| records::cannot_write(&folder, &error))?;
            Disk::mount(&folder, model)
                .map_err(|error| unavailable(format!("the disk of {name}: {error}")))
        };
        let mut of = BTreeMap::new();
        for node in addresses.nodes() {
            of.insert(node, mount(&node.to_string())?);
        }
        let records_work = plan.stimulus.crash_states && plan.stimulus.commands.is_some();

        Ok(Disks {
            of,
            work: records_work.then(|| mount(calls::HOST)).transpose()?,
            model,
            seed: plan.stimulus.seed,
            ..Disks::default()
        })
    }

    /// Extends the disks to the volumes of containers, which must exist by now.
    ///
    /// # Errors
    /// Exit code 69 if no further disk can be mounted.
    pub(crate) fn with_containers(
        mut self,
        addresses: &RunAddresses,
        deployment: &dyn Deployment,
    ) -> Result<Disks, Error> {
        let hosts = deployment.protocols().hosts;
        for (node, disk) in &self.of {
            if let Some(storage) = hosts.and_then(|hosts| hosts.storage(*node)) {
                disk.watch_volumes();
                self.storage.insert(*node, storage);
            }
        }

        let directory = addresses.shared_volumes();
        if !self.storage.is_empty() && directory.is_dir() {
            let users: Vec<&Disk> = self.of.values().collect();
            let shared = Disk::mount_shared(&directory, self.model, &users).map_err(|error| {
                Error::new(
                    exit::UNAVAILABLE,
                    format!("the disk of the shared volumes: {error}"),
                )
            })?;
            self.shared = Some(shared);
        }
        Ok(self)
    }

    /// Returns the disks that a recording has, in its order.
    pub(crate) fn recorded(&self) -> Vec<&Disk> {
        self.of.values().chain(&self.work).collect()
    }

    /// Returns the handle for the syncs of a node that the harness catches as system calls. `None` without disks.
    pub fn syncs(&self, node: NodeId) -> Option<Syncs> {
        let mut syncs = self.of.get(&node)?.syncs();
        // A copy gets no faults, and has no tracer that would repeat an interrupted call.
        syncs.can_stall = self.seen_in.is_none();
        Some(match &self.seen_in {
            Some(directory) => syncs.seen_at(directory.join(node.to_string())),
            None => syncs,
        })
    }

    /// Lets all disks sort the steps of their nodes into kinds.
    pub fn learn_steps(&self) {
        self.of.values().for_each(Disk::learn_steps);
    }

    /// Keeps what the nodes have before their first start, for faults that replace a disk.
    ///
    /// # Errors
    /// A file of a node cannot be copied.
    pub fn keep_first(&self) -> Result<(), Error> {
        let _ = self.keeps_first.set(());
        for (node, disk) in &self.of {
            disk.keep_first().map_err(|error| {
                let text = format!("cannot copy the files of {node}: {error}");
                Error::new(exit::CANNOT_WRITE, text)
            })?;
        }
        Ok(())
    }
}

impl<'a> DiskControl<'a> {
    /// See [`Disks::syncs`].
    pub fn syncs(self, node: NodeId) -> Option<Syncs> {
        self.0.disks.syncs(node)
    }

    /// Returns the control page of the node's preloaded library, which changes its disk.
    pub fn shim(self, node: NodeId) -> &'a Shim {
        &self.0.shims[&node]
    }

    /// Notes that a node serves clients although a byte is damaged that it must check.
    pub fn missed(self, node: NodeId, file: &Path, offset: u64) {
        let name = file.file_name().unwrap_or_default().display();
        lock(&self.0.disks.unnoticed).push(format!("{node}: byte {offset} of {name}"));
    }

    /// Describes all such bytes.
    pub fn unnoticed(self) -> Vec<String> {
        lock(&self.0.disks.unnoticed).clone()
    }

    /// Treats the files of a node that was set up after the others as those with which it began.
    ///
    /// # Errors
    /// They cannot be copied.
    pub fn set_up_late(self, node: NodeId) -> Result<(), String> {
        self.settle(node);
        let disk =
            (self.0.disks.of.get(&node)).filter(|_| self.0.disks.keeps_first.get().is_some());
        (disk.map_or(Ok(()), Disk::keep_first))
            .map_err(|error| format!("cannot copy the files of {node}: {error}"))
    }

    /// Returns the disk of a node.
    ///
    /// # Panics
    /// The run has no disks. Only faults that need [`Capability::Disk`] may call this.
    ///
    /// [`Capability::Disk`]: records::faults::Capability::Disk
    pub fn of(self, node: NodeId) -> &'a Disk {
        let disk = self.0.disks.of.get(&node);
        disk.expect("a run with such a fault mounts disks")
    }

    /// Returns the disk that has the output of the commands. `None` unless that output is recorded.
    pub fn of_output(self) -> Option<&'a Disk> {
        self.0.disks.work.as_ref()
    }

    /// Returns true if the harness has mounted disks below the nodes.
    pub fn are_mounted(self) -> bool {
        !self.0.disks.of.is_empty()
    }

    /// Makes all that a node has written so far durable. Does nothing without disks.
    pub fn settle(self, node: NodeId) {
        if let Some(disk) = self.0.disks.of.get(&node) {
            disk.settle();
        }
    }

    /// Ends the setup of a node, right before its first start. Only the model `posix` tests the files of a setup. Returns false
    /// if the node has started before.
    pub(crate) fn begin_first_start(self, node: NodeId) -> bool {
        let is_first = lock(&self.0.disks.launched).insert(node);
        if is_first && self.0.disks.model != DiskModel::Posix {
            self.settle(node);
        }
        is_first
    }

    /// Ends the first start of a node. A power loss can still discard the files that the node has left unsynced.
    ///
    /// The first start of a container includes its setup, which is the entry script of its image. Those files become durable as
    /// the files of any setup do, so the model `posix` spares only what a container has outside its volumes. Old data stands
    /// for a long life of the node, so everything is durable after it.
    pub fn set_up_done(self, node: NodeId, has_old_data: bool) {
        let Some(disk) = self.0.disks.of.get(&node) else {
            return;
        };
        disk.end_first_start();

        let storage = self.0.disks.storage.get(&node);
        if self.0.disks.model != DiskModel::Posix {
            if has_old_data || storage.is_some() {
                disk.settle();
            }
        } else if let Some(storage) = storage.filter(|it| it.root_at_risk != Some(true)) {
            disk.settle_where(|path| storage.is_outside_volumes(path));
        }
    }

    /// Does that again for all containers. The setup record may come while their entry scripts still create the database,
    /// and then only the first command waits for them.
    pub fn first_command_done(self) {
        for node in self.0.disks.storage.keys() {
            self.set_up_done(*node, false);
        }
    }

    /// Changes files of a node, which has been killed, with a function that gets their folder. Other faults may act
    /// on the same disk. They cannot refuse these changes, delay them or take them back.
    ///
    /// A caller that damages files must first end or suspend the crash points.
    pub fn edit_files<T>(self, node: NodeId, change: impl FnOnce(&Path) -> T) -> T {
        match self.0.disks.of.get(&node) {
            Some(disk) => disk.edit(change),
            None => change(&self.0.addresses.node_folder(node)),
        }
    }

    /// Does the same for a function that deletes them. The node also loses the files that it has created in shared volumes.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub fn replace_files(
        self,
        node: NodeId,
        change: impl FnOnce(&Path) -> std::io::Result<()>,
    ) -> std::io::Result<()> {
        self.0
            .end_crash_points(Some("a fault replaced the files of a node"));
        let disk = self.0.disks.of.get(&node);
        let _no_command_starts = self.0.addresses.tools().end_with(node, disk)?;

        match disk {
            Some(disk) => disk.clear_shared().and_then(|()| disk.start_over(change)),
            None => change(&self.0.addresses.node_folder(node)),
        }
    }

    /// Takes what a node, which has been killed, had not synced, and records that for `owner`. Without disks that is
    /// nothing. `None` draws how much is lost.
    ///
    /// # Errors
    /// A file of the node cannot be changed.
    pub fn lose_power(self, owner: u64, node: NodeId, loss: Option<Loss>) -> Result<(), String> {
        let milder = &self.0.disks.milder;
        if !milder.keeps_unsynced {
            self.0.record_harm(owner, node, Harm::PowerLoss);
        }

        let disk = self.0.disks.of.get(&node);
        let _no_command_starts = (self.0.addresses.tools().end_with(node, disk))
            .map_err(|error| format!("cannot kill a command on {node}: {error}"))?;

        let Some(disk) = disk else {
            return Ok(());
        };
        if milder.keeps_unsynced {
            disk.settle();
            // This loses nothing now, but keeps late calls of the dead node from the files.
            return self
                .recording_crash(node, || disk.lose_power(Loss::All, 0))
                .map(drop)
                .map_err(|error| error.to_string());
        }
        self.watch_outside_after_power_loss(node);
        let spared = self.spare_housekeeping(owner, node).unwrap_or_default();
        spare(&disk.handle(), milder);
        let loss = milder.never_tears.then_some(Loss::All).or(loss);

        let draw = self.0.disks.seed ^ self.0.disks.losses.fetch_add(1, Relaxed);
        let drawn = [Loss::All, Loss::Some, Loss::Torn][(draw % 3) as usize];
        let began_ns = self.0.now_ns();
        let mut lost = self
            .recording_crash(node, || disk.lose_power(loss.unwrap_or(drawn), draw))
            .map_err(|error| format!("the power loss of {node}: {error}"))?;
        self.0
            .happened(node, "lost power", Some(format!("lost {lost}{spared}")));

        // The ages count back from the time of the record, and must not be too short.
        let time_ns = self.0.now_ns();
        for age_ns in lost.written_within_ns.values_mut() {
            *age_ns += time_ns - began_ns;
        }
        self.0.observe(&Observation::PowerLoss {
            time_ns,
            node: node.to_string(),
            fault: owner,
            lost: lost.clone(),
        });
        let mut all = lock(&self.0.disks.lost);
        all.entry(owner)
            .or_default()
            .entry(node)
            .or_default()
            .add(lost);
        Ok(())
    }

    /// Prepares the power loss of a container, and records the data that it will miss. Returns a clause about the unsynced
    /// files that it spares.
    fn spare_housekeeping(self, owner: u64, node: NodeId) -> Option<String> {
        let storage = self.0.disks.storage.get(&node)?;
        let written = self.of(node).written();

        let mut concurrent = written.concurrent.iter();
        let missed = concurrent.find_map(|path| {
            self.out_of_reach(node, path, "another container writes the same files")
        });
        if let Some(reason) = missed.filter(|_| !storage.has_own_data(&written)) {
            lock(&self.0.disks.in_vain).insert(owner, reason);
        }

        let spared = self.of(node).settle_where(storage.spared(&written));
        if let Some(place) = spared.iter().find_map(|path| storage.possible_data(path)) {
            lock(&self.0.disks.not_tested).insert(NotTested::Data {
        service: self.0.addresses.layout().service_of(node).name.clone(),
        path: place.to_string_lossy().escape_debug().to_string(),
        reason: "power losses spared unsynced files outside the volumes; root_at_risk = true takes them".into(),
    });
        }

        let (first, others) = spared.split_first()?;
        let more = if others.is_empty() {
            String::new()
        } else {
            format!(" and {} more", others.len())
        };
        Some(format!(
            "; spared {}{more} (root_at_risk)",
            first.to_string_lossy().escape_debug()
        ))
    }

    /// Records that a fault cannot reach a shared file, and returns a sentence about it. `None` if the file is no data.
    fn out_of_reach(self, node: NodeId, path: &Path, cause: &str) -> Option<String> {
        let mount = self.0.disks.storage.get(&node)?.mount_of(path)?;
        let service = self.0.addresses.layout().service_of(node).name.clone();
        let path = mount.target.display().to_string();
        let reason = format!(
            "{cause} in this shared volume: give the service its own at {}",
            mount.place
        );

        let sentence = format!("it cannot reach {path} of {service}, because {reason}");
        lock(&self.0.disks.not_tested).insert(NotTested::Data {
            service,
            path,
            reason,
        });
        Some(sentence)
    }

    /// Returns true for a file of a container that is neither in a volume nor likely to be data.
    pub fn is_housekeeping(self, node: NodeId, path: &Path) -> bool {
        self.0.disks.storage.get(&node).is_some_and(|storage| {
            storage.is_outside_volumes(path) && storage.possible_data(path).is_none()
        })
    }

    /// Explains why a node cannot get a new disk. `None` if it can.
    pub fn irreplaceable(self, node: NodeId) -> Option<String> {
        let path = self.of(node).irreplaceable()?;
        self.out_of_reach(node, &path, "a wipe cannot restore the files that were put")
    }

    /// Explains why the power losses of `owner` have reached none of a node's data. `None` if they have reached some.
    pub fn was_in_vain(self, owner: u64) -> Option<String> {
        lock(&self.0.disks.in_vain).remove(&owner)
    }

    /// Returns the data that faults did not reach.
    pub fn not_tested(self) -> Vec<NotTested> {
        lock(&self.0.disks.not_tested).iter().cloned().collect()
    }

    /// Describes which files the power losses of `owner` have changed: `; n1 lost 2 pages of wal`.
    pub fn losses(self, owner: u64) -> String {
        let of_nodes = lock(&self.0.disks.lost).remove(&owner).unwrap_or_default();
        let losers = of_nodes.iter().filter(|(_, lost)| !lost.is_empty());
        String::from_iter(losers.map(|(node, lost)| format!("; {node} lost {lost}")))
    }

    /// Lets no sync of a node return for `owner`, or lets them return again. The disk of the harness does that if the
    /// run has one, and else the preloaded library, if the database loads it.
    pub fn hang(self, owner: u64, node: NodeId, hangs: bool) {
        if hangs && (self.are_mounted() || self.0.profile().preloads) {
            self.0.record_harm(owner, node, Harm::DiskStall);
        }
        (self.0.cores).set_impaired(owner, node, HalfWorking::StalledDisk, hangs);
        if let Some(disk) = self.0.disks.of.get(&node) {
            let rule = hangs.then_some(Rule {
                trouble: Trouble::Stalls,
                files: None,
            });
            disk.want(owner, rule);
        } else if self.0.profile().preloads {
            self.shim(node).set_disk_hangs(hangs);
        }
    }

    /// Makes writes of a node fail with ENOSPC for `owner`, or succeed again. The preloaded library does that if the
    /// database loads it, and else the disk of the harness.
    pub fn fill(self, owner: u64, node: NodeId, full: bool) {
        if full {
            self.0.record_harm(owner, node, Harm::DiskFull);
        }
        (self.0.cores).set_impaired(owner, node, HalfWorking::FullDisk, full);
        if self.0.profile().preloads {
            return self.shim(node).set_disk_full(full);
        }
        let rule = full.then_some(Rule {
            trouble: Trouble::Full,
            files: None,
        });
        self.of(node).want(owner, rule);
    }

    /// Returns how many calls of a node [`Self::fill`] has refused so far.
    pub fn refused_for_space(self, owner: u64, node: NodeId) -> u64 {
        if self.0.profile().preloads {
            let effect = self.shim(node).effect();
            return effect.writes_refused + effect.syncs_refused;
        }
        self.of(node).affected(owner)
    }

    /// Removes all faults of all disks.
    pub(crate) fn heal(self) {
        self.0.disks.of.values().for_each(Disk::heal);
    }
}

/// Makes durable what an experiment keeps from power losses.
fn spare(disk: &DiskHandle, milder: &MilderCrashes) {
    if milder.spared != Spared::Nothing {
        disk.spare(|path| milder.spared.has(&pattern(path)));
    }
    if milder.spared_names != Spared::Nothing {
        disk.spare_names(|path| milder.spared_names.has(&pattern(path)));
    }
}
