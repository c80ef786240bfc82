//! The fault `disk-full` makes writes of nodes fail with ENOSPC until the heal.
//!
//! The preloaded library does that for the bundled database, which must go on. For others, the disk below them
//! does it, and they may end: the heal then restarts them.
//!
//! On a full disk, reads, deletes, new empty files, shortening a file, punching holes and writes through memory maps
//! still work. On the harness's disks, `statfs` shows no free blocks, and a write that begins inside a sector of 512
//! bytes and goes beyond it is short: it fills that sector.

use super::counters::on;
use super::disk_faults::{WEIGHTS, last_words};
use super::prelude::*;

/// The fault `disk-full`.
pub const DISK_FULL: Fault = Fault {
    facts: &facts::DISK_FULL,
    is_exclusive: true,
    trace: Trace::Visible,
    ..Fault::of::<DiskFull>()
};

#[derive(Serialize, Deserialize)]
struct DiskFull {}

impl Injector for DiskFull {
    type Before = Readings;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = victims(view, settings, &WEIGHTS, rng);
        Planned {
            shape,
            description: format!("the disk of {} was full", list(&targets)),
            targets,
            parameters: Self {},
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Readings, String> {
        let before = readings(fault, |node| {
            cluster.disks().refused_for_space(fault.id, node)
        });
        for &node in &fault.targets {
            if may_end(cluster) {
                cluster.processes().may_end(fault.id, node);
            }
            cluster.disks().fill(fault.id, node, true);
        }
        Ok(before)
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Readings) -> Healed {
        let (refused, nodes) = grown(fault, &before, |node| {
            cluster.disks().fill(fault.id, node, false);
            cluster.disks().refused_for_space(fault.id, node)
        });
        if may_end(cluster) {
            for &node in &fault.targets {
                last_words(cluster, fault, node).await?;
                cluster.processes().revive(fault.id, node)?;
            }
        }
        Ok((refused > 0).then(|| format!("{refused} writes and syncs refused {}", on(nodes))))
    }
}

/// Returns whether nodes may end on a full disk. Only the bundled database must go on.
fn may_end(cluster: &Cluster) -> bool {
    !cluster.profile().preloads
}
