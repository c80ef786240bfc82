//! Disks that the harness mounts below the nodes, if a fault of the run needs them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use sandbox::disk::{Disk, DiskModel, Loss, Lost, Rule, StepKind, Syncs, Trouble};
use sandbox::isolation;
use sandbox::shim::Shim;

use crate::cluster::DiskControl;
use crate::network::addresses::{NodeId, RunAddresses};
use crate::store;
use crate::store::observation::Observation;
use crate::util::exit::{self, Failure};
use crate::util::sync::lock;

/// Disks of all nodes, or none.
#[derive(Default)]
pub struct Disks {
    of: BTreeMap<NodeId, Disk>,
    /// Seed of the choices what a power loss takes.
    seed: u64,
    /// True if a power loss takes no writes.
    pub keeps_unsynced: bool,
    losses: AtomicU64,
    /// Set by [`Disks::keep_first`].
    keeps_first: std::sync::OnceLock<()>,
    /// Changes that nodes have lost, by the owner of the power losses.
    lost: Mutex<BTreeMap<u64, BTreeMap<NodeId, Lost>>>,
    /// Nodes whose syncs hang before a power loss, each with the owner of that.
    hanging: Mutex<BTreeSet<(u64, NodeId)>>,
    unnoticed: Mutex<Vec<String>>,
}

impl Disks {
    /// Mounts a disk over the empty data folder of each node.
    ///
    /// # Errors
    /// Exit code 69 if there is no sandbox, or if this machine allows no such file system.
    pub fn mount(addresses: &RunAddresses, model: DiskModel, seed: u64) -> Result<Disks, Failure> {
        let unavailable = |problem: String| {
            let text = format!("{problem}; choose another --nemesis, or --crash-model process");
            Failure::new(exit::UNAVAILABLE, text)
        };
        if !isolation::entered() {
            let text = "disks of the harness need the sandbox, see `ordeal doctor`";
            return Err(unavailable(text.into()));
        }
        let mut of = BTreeMap::new();
        for node in addresses.nodes() {
            let folder = addresses.node_folder(node);
            std::fs::create_dir_all(&folder)
                .map_err(|error| store::cannot_write(&folder, &error))?;
            let disk = Disk::mount(&folder, model)
                .map_err(|error| unavailable(format!("the disk of {node}: {error}")))?;
            of.insert(node, disk);
        }
        Ok(Disks {
            of,
            seed,
            ..Disks::default()
        })
    }

    /// Returns the handle for the syncs of a node that the harness catches as system calls. `None` without disks.
    pub fn syncs(&self, node: NodeId) -> Option<Syncs> {
        self.of.get(&node).map(Disk::syncs)
    }

    /// Keeps the syncs of all nodes away from the disk below.
    pub fn sync_alone(&self) {
        self.of.values().for_each(Disk::sync_alone);
    }

    /// Lets all disks sort the steps of their nodes into kinds.
    pub fn learn_steps(&self) {
        self.of.values().for_each(Disk::learn_steps);
    }

    /// Returns these kinds. One may come several times.
    pub(super) fn step_kinds(&self) -> impl Iterator<Item = StepKind> {
        self.of.values().flat_map(Disk::step_kinds)
    }

    /// Returns true while the syncs of a node hang before a power loss.
    pub(super) fn hang(&self) -> bool {
        !lock(&self.hanging).is_empty()
    }

    /// Keeps what the nodes have before their first start, for faults that replace a disk.
    ///
    /// # Errors
    /// A file of a node cannot be copied.
    pub fn keep_first(&self) -> Result<(), Failure> {
        let _ = self.keeps_first.set(());
        for (node, disk) in &self.of {
            disk.keep_first().map_err(|error| {
                let text = format!("cannot copy the files of {node}: {error}");
                Failure::new(exit::CANNOT_WRITE, text)
            })?;
        }
        Ok(())
    }
}

impl<'a> DiskControl<'a> {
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
    /// [`Capability::Disk`]: crate::cluster::deployment::Capability::Disk
    pub fn of(self, node: NodeId) -> &'a Disk {
        let disk = self.0.disks.of.get(&node);
        disk.expect("a run with such a fault mounts disks")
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

    /// Changes files of a node, which has been killed, with a function that gets their folder. Other faults may act
    /// on the same disk. They cannot refuse these changes, delay them or take them back.
    pub fn edit_files<T>(self, node: NodeId, change: impl FnOnce(&Path) -> T) -> T {
        match self.0.disks.of.get(&node) {
            Some(disk) => disk.edit(change),
            None => change(&self.0.addresses.node_folder(node)),
        }
    }

    /// Does the same for a function that also deletes or creates files.
    pub fn replace_files<T>(self, node: NodeId, change: impl FnOnce(&Path) -> T) -> T {
        match self.0.disks.of.get(&node) {
            Some(disk) => disk.start_over(change),
            None => change(&self.0.addresses.node_folder(node)),
        }
    }

    /// Takes what a node, which has been killed, had not synced, and records that for `owner`. Without disks that is
    /// nothing. `None` draws how much is lost.
    ///
    /// # Errors
    /// A file of the node cannot be changed.
    pub fn lose_power(self, owner: u64, node: NodeId, loss: Option<Loss>) -> Result<(), String> {
        let Some(disk) = self.0.disks.of.get(&node) else {
            return Ok(());
        };
        if self.0.disks.keeps_unsynced {
            disk.settle();
            // This loses nothing now, but keeps late calls of the dead node from the files.
            return disk
                .lose_power(Loss::All, 0)
                .map(drop)
                .map_err(|error| error.to_string());
        }

        let draw = self.0.disks.seed ^ self.0.disks.losses.fetch_add(1, Relaxed);
        let drawn = [Loss::All, Loss::Some, Loss::Torn][(draw % 3) as usize];
        let lost = disk
            .lose_power(loss.unwrap_or(drawn), draw)
            .map_err(|error| format!("the power loss of {node}: {error}"))?;
        self.0
            .happened(node, "lost power", Some(format!("lost {lost}")));
        self.0.observe(&Observation::PowerLoss {
            time_ns: self.0.now_ns(),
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

    /// Describes which files the power losses of `owner` have changed: `; n1 lost 2 pages of wal`.
    pub fn losses(self, owner: u64) -> String {
        let of_nodes = lock(&self.0.disks.lost).remove(&owner).unwrap_or_default();
        let losers = of_nodes.iter().filter(|(_, lost)| !lost.is_empty());
        String::from_iter(losers.map(|(node, lost)| format!("; {node} lost {lost}")))
    }

    /// Lets no sync of a node return for `owner`, or lets them return again. The disk of the harness does that if the
    /// run has one, and else the preloaded library, if the database loads it.
    pub fn hang(self, owner: u64, node: NodeId, hangs: bool) {
        match hangs {
            true => lock(&self.0.disks.hanging).insert((owner, node)),
            false => lock(&self.0.disks.hanging).remove(&(owner, node)),
        };
        if let Some(disk) = self.0.disks.of.get(&node) {
            let rule = hangs.then_some(Rule {
                trouble: Trouble::Stalls,
                files: None,
            });
            disk.want(owner, rule);
        } else if self.0.deployment.preloads() {
            self.shim(node).set_disk_hangs(hangs);
        }
    }

    /// Makes writes of a node fail with ENOSPC for `owner`, or succeed again. The preloaded library does that if the
    /// database loads it, and else the disk of the harness.
    pub fn fill(self, owner: u64, node: NodeId, full: bool) {
        if self.0.deployment.preloads() {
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
        if self.0.deployment.preloads() {
            let effect = self.shim(node).effect();
            return effect.writes_refused + effect.syncs_refused;
        }
        self.of(node).affected(owner)
    }

    /// Removes all faults of all disks.
    pub(super) fn heal(self) {
        self.0.disks.of.values().for_each(Disk::heal);
    }
}
