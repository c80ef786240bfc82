//! The faults `bit-flip` and `wipe`. They kill nodes, spoil their files and start them again.
//!
//! Such a node may refuse to start, so the heal mends its files.

use std::io;
use std::path::Path;
use std::sync::Mutex;

use super::damage::{Damaged, Place, flip, restore};
use super::on_disk;
use super::prelude::*;
use stdx::sync::lock;

/// The fault `bit-flip`.
pub const BIT_FLIP: Fault = Fault {
    facts: &facts::BIT_FLIP,
    includes: &[facts::KILL.name],
    is_exclusive: true,
    ..Fault::of::<Spoiled<BitFlip>>()
};

/// The fault `wipe`.
pub const WIPE: Fault = Fault {
    facts: &facts::WIPE,
    includes: &[facts::KILL.name],
    replaces_disks: true,
    ..Fault::of::<Spoiled<Wipe>>()
};

/// Weights of the nodes whose files are damaged.
pub(super) const SHAPES: [(Shape, u32); 2] = [(Shape::Leader, 40), (Shape::One, 60)];

/// The parameters in which these faults differ.
pub(super) trait Spoil: Parameters {
    /// True if a node that starts with the flipped bits has failed to check them.
    const MUST_REFUSE: bool = false;
    /// True if a node that runs keeps its spoiled files after the heal.
    const STAYS: bool = false;

    /// Draws the parameters, and describes the fault on these nodes.
    fn draw(nodes: &str, rng: &mut StdRng) -> (Self, String);
    /// Explains why the files of a node cannot be spoiled. `None` if they can.
    fn obstacle(_: &Cluster, _: NodeId) -> Option<String> {
        None
    }
    /// Spoils the files of a node that is down. Returns the bits that it has flipped.
    fn spoil(&self, cluster: &Cluster, node: NodeId) -> io::Result<Vec<Damaged>>;
    /// Mends the files, and describes what the node did with them.
    fn mend(cluster: &Cluster, owner: u64, victim: &Victim) -> Healed;
}

/// A node with spoiled files.
#[derive(Clone)]
pub(super) struct Victim {
    pub(super) node: NodeId,
    pub(super) flipped: Vec<Damaged>,
}

impl Victim {
    /// Kills a node for `owner`, and spoils its files.
    pub(super) fn of(
        how: &impl Spoil,
        cluster: &Cluster,
        owner: u64,
        node: NodeId,
    ) -> Result<Victim, String> {
        cluster.processes().kill(owner, node)?;
        cluster.processes().may_end(owner, node);
        cluster.end_crash_points(Some("a fault spoiled the files of a node"));

        let flipped = on_disk(|| how.spoil(cluster, node))
            .map_err(|error| format!("cannot spoil the files of {node}: {error}"))?;
        Ok(Victim { node, flipped })
    }

    /// Waits until the node serves clients (true) or is down (false). Records the bits that it has not noticed.
    pub(super) async fn starts(&self, cluster: &Cluster) -> bool {
        let (node, data) = (self.node, cluster.addresses().node_folder(self.node));
        while cluster.processes().is_running(node) {
            if cluster.deployment().status(node).await.is_some() {
                let is_there = |bit: &&Damaged| on_disk(|| bit.is_there(&data));
                for bit in self.flipped.iter().filter(is_there) {
                    cluster.disks().missed(node, &bit.place.0, bit.place.1);
                }
                return true;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        cluster.processes().look_after(node);
        false
    }

    /// Kills the node, and flips the bits back. Returns false if the node has overwritten or deleted them all.
    pub(super) fn flip_back(&self, cluster: &Cluster, owner: u64) -> Result<bool, String> {
        // A node that is still reading the damaged bytes would end later, and seem to do so without a cause.
        cluster.processes().kill(owner, self.node)?;
        let bits = self.flipped.iter().rev();
        let mend = |data: &Path| bits.filter(|bit| restore(data, bit)).count() > 0;
        Ok(!self.flipped.is_empty() && on_disk(|| cluster.disks().edit_files(self.node, mend)))
    }
}

#[derive(Serialize, Deserialize)]
struct Spoiled<S> {
    #[serde(flatten)]
    how: S,
    #[serde(skip)]
    victims: Mutex<Vec<Victim>>,
}

impl<S: Spoil> Injector for Spoiled<S> {
    type Before = ();

    fn nodes_down(&self, targets: usize) -> usize {
        targets
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = victims(view, settings, &SHAPES, rng);
        let (how, description) = S::draw(&list(&targets), rng);
        Planned {
            shape,
            description,
            targets,
            parameters: Spoiled {
                how,
                victims: Mutex::default(),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        for &node in &fault.targets {
            if let Some(reason) = S::obstacle(cluster, node) {
                fault.failed(reason);
                continue;
            }
            lock(&self.victims).push(Victim::of(&self.how, cluster, fault.id, node)?);
        }
        Ok(())
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let victims = lock(&self.victims).clone();
        for victim in victims {
            cluster.processes().let_start(fault.id, victim.node)?;
            if S::MUST_REFUSE {
                victim.starts(cluster).await;
            }
        }
        std::future::pending().await
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, (): ()) -> Healed {
        let mut effects = Vec::new();
        let victims = lock(&self.victims).clone();
        for victim in &victims {
            if S::STAYS && !cluster.serving().is_stopped() {
                // A refusal right after the heal would count as a crash.
                let limit = cluster.profile().recovers_within;
                let _ = tokio::time::timeout(limit, victim.starts(cluster)).await;
                super::disk_faults::until_it_ends(cluster, fault, victim.node).await?;
            }
            effects.extend(S::mend(cluster, fault.id, victim)?);
        }
        process_faults::revive(cluster, fault)?;
        Ok((!effects.is_empty()).then(|| effects.join("; ")))
    }
}

/// Chooses a byte that the database must check, if it names such bytes. It may lose others without being wrong: its
/// last write looks like one that a crash interrupted.
fn checked_byte(cluster: &Cluster, data: &Path, draw: u64) -> Option<Place> {
    let white_box = cluster.protocols().white_box?;
    let (file, offset) = white_box.corruptible_byte(data, draw)?;
    Some((file.strip_prefix(data).ok()?.to_owned(), offset))
}

#[derive(Serialize, Deserialize)]
pub(super) struct BitFlip {
    pub(super) draw: u32,
}

impl Spoil for BitFlip {
    const MUST_REFUSE: bool = true;

    fn draw(nodes: &str, rng: &mut StdRng) -> (Self, String) {
        let words = format!("a bit on the disk of {nodes} was flipped");
        (BitFlip { draw: rng.random() }, words)
    }

    fn spoil(&self, cluster: &Cluster, node: NodeId) -> io::Result<Vec<Damaged>> {
        cluster.disks().edit_files(node, |data| {
            let place = checked_byte(cluster, data, self.draw.into());
            let flip = |place| flip(data, place, self.draw % 8).map(Damaged::alone);
            place.iter().map(flip).collect()
        })
    }

    fn mend(cluster: &Cluster, owner: u64, victim: &Victim) -> Healed {
        let (node, line) = (victim.node, cluster.processes().last_line(victim.node));
        let was_needed = !victim.flipped.is_empty() && victim.flip_back(cluster, owner)?;
        let line = line.filter(|_| was_needed);
        Ok(line.map(|line| format!("{node} refused to start: {line}")))
    }
}

#[derive(Serialize, Deserialize)]
struct Wipe {}

impl Spoil for Wipe {
    const STAYS: bool = true;

    fn draw(nodes: &str, _: &mut StdRng) -> (Self, String) {
        (Wipe {}, format!("{nodes} got a new disk"))
    }

    fn obstacle(cluster: &Cluster, node: NodeId) -> Option<String> {
        cluster.disks().irreplaceable(node)
    }

    fn spoil(&self, cluster: &Cluster, node: NodeId) -> io::Result<Vec<Damaged>> {
        cluster.disks().of(node).replace().map(|()| Vec::new())
    }

    fn mend(cluster: &Cluster, _: u64, &Victim { node, .. }: &Victim) -> Healed {
        let refusal = process_faults::refusal(cluster, node);
        if refusal.is_some() {
            let restored = cluster.disks().of(node).take_back();
            restored.map_err(|error| format!("the old disk of {node}: {error}"))?;
        }
        Ok(refusal.or(Some(format!("{node} ran with a new disk"))))
    }
}
