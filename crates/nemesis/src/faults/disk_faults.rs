//! The faults `disk-error`, `disk-slow`, `disk-stall` and `fsync-lies`. They act on the disk that the harness
//! mounts below a node, so they work with any program.

use std::time::Instant;

use sandbox::disk::{self, Loss, Trouble};

use super::counters::on;
use super::prelude::*;
use super::values::Files;
use records::faults::half_working::HalfWorking;

/// What may happen to the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Nodes {
    /// They keep running.
    Live,
    /// They may end because of the fault. The heal restarts them.
    MayEnd,
    /// They lose power at the heal, and restart.
    LosePower,
}

/// The parameters in which these faults differ.
trait OfDisk: Parameters {
    const NODES: Nodes = Nodes::Live;
    /// Weights of the target shapes.
    const TARGETS: &[(Shape, u32)] = &WEIGHTS;
    /// What happened to the calls that are counted.
    const BEFELL: &str;

    /// Draws the parameters. Returns them with a phrase that can follow "the disk of n1".
    fn draw(settings: &Settings, rng: &mut StdRng) -> (Self, String);
    fn trouble(&self) -> Trouble;
}

/// Returns what the records of all these faults share.
const fn on_disks<D: OfDisk>() -> Fault {
    Fault {
        settings: &[TARGETS, FILES],
        ..Fault::of::<OnDisks<D>>()
    }
}

/// Weights of the target shapes, for faults that may hit any number of disks.
pub(super) const WEIGHTS: [(Shape, u32); 5] = [
    (Shape::Leader, 40),
    (Shape::One, 20),
    (Shape::Minority, 15),
    (Shape::Majority, 15),
    (Shape::All, 10),
];

const FILES: Setting = Setting::new("files", Kind::Files, "")
    .about("which files it hits")
    .otherwise("all");

word_enum! {
    /// The call that fails.
    enum Call {
        Write = "write",
        Sync = "sync",
        Read = "read",
    }
}

/// The fault `disk-error` fails one call with EIO.
pub const DISK_ERROR: Fault = Fault {
    facts: &facts::DISK_ERROR,
    settings: &[
        TARGETS,
        Setting::new("call", Kind::Words(Call::WORDS), "").about("what fails"),
        FILES,
    ],
    ..on_disks::<Fails>()
};

#[derive(Serialize, Deserialize)]
struct Fails {
    call: Call,
    after: u32,
}

impl OfDisk for Fails {
    const NODES: Nodes = Nodes::MayEnd;
    const TARGETS: &[(Shape, u32)] = &[(Shape::Leader, 50), (Shape::One, 50)];
    const BEFELL: &str = "failed";

    fn draw(settings: &Settings, rng: &mut StdRng) -> (Self, String) {
        let drawn = *Call::ALL.choose(rng).unwrap_or(&Call::Write);
        let call = settings.word("call").unwrap_or(drawn);

        // Many databases read their files only at a start, and with a few large requests.
        let most = if call == Call::Read {
            weighted(&[(0, 2), (2, 1), (19, 1)], rng)
        } else {
            19
        };
        let after = rng.random_range(0..=most);
        (Fails { call, after }, format!("failed one {call}"))
    }

    fn trouble(&self) -> Trouble {
        let call = match self.call {
            Call::Write => disk::Call::Write,
            Call::Sync => disk::Call::Sync,
            Call::Read => disk::Call::Read,
        };
        Trouble::Fails(call, self.after.into())
    }
}

/// The fault `disk-slow` delays every call.
pub const DISK_SLOW: Fault = Fault {
    facts: &facts::DISK_SLOW,
    settings: &[
        TARGETS,
        Setting::new("delay", Kind::Time, "1-50ms").about("how much longer a call takes"),
        FILES,
    ],
    trace: Trace::Impairs(HalfWorking::SlowDisk),
    ..on_disks::<Slow>()
};

#[derive(Serialize, Deserialize)]
struct Slow {
    delay_ms: Millis,
}

impl OfDisk for Slow {
    const BEFELL: &str = "delayed";

    fn draw(settings: &Settings, rng: &mut StdRng) -> (Self, String) {
        let delay_ms = settings.millis("delay", rng);
        let words = format!("was slower by {:.0} ms a call", delay_ms.0);
        (Slow { delay_ms }, words)
    }

    fn trouble(&self) -> Trouble {
        Trouble::Slow(self.delay_ms.time())
    }
}

/// The fault `disk-stall` lets no sync return.
pub const DISK_STALL: Fault = Fault {
    facts: &facts::DISK_STALL,
    trace: Trace::Impairs(HalfWorking::StalledDisk),
    ..on_disks::<Stalls>()
};

#[derive(Serialize, Deserialize)]
struct Stalls {}

impl OfDisk for Stalls {
    const TARGETS: &[(Shape, u32)] = &[(Shape::Leader, 60), (Shape::One, 40)];
    const BEFELL: &str = "stalled";

    fn draw(_: &Settings, _: &mut StdRng) -> (Self, String) {
        (Stalls {}, "finished no sync".into())
    }

    fn trouble(&self) -> Trouble {
        Trouble::Stalls
    }
}

/// The fault `fsync-lies` reports syncs as done that are not.
pub const FSYNC_LIES: Fault = Fault {
    facts: &facts::FSYNC_LIES,
    ..on_disks::<Lies>()
};

#[derive(Serialize, Deserialize)]
struct Lies {}

impl OfDisk for Lies {
    const NODES: Nodes = Nodes::LosePower;
    const BEFELL: &str = "without effect";

    fn draw(_: &Settings, _: &mut StdRng) -> (Self, String) {
        let words = "acknowledged fsyncs without writing the data, and then lost power";
        (Lies {}, words.into())
    }

    fn trouble(&self) -> Trouble {
        Trouble::Lies
    }
}

/// Time for a program to end after its disk has failed. MongoDB writes a long report first.
const LAST_WORDS: Duration = Duration::from_secs(2);

/// Time between two looks at the log of such a program.
const LOOK_AT_LOG: Duration = Duration::from_millis(400);

/// Waits for a node that the fault has hit to end. Without that, an end right after the heal would count as a
/// failure of the node.
pub(super) async fn last_words(
    cluster: &Cluster,
    fault: &Active,
    node: NodeId,
) -> Result<(), String> {
    if cluster.disks().of(node).affected(fault.id) > 0 {
        until_it_ends(cluster, fault, node).await?;
    }
    Ok(())
}

/// Gives a node whose disk has failed the time to end. A server that starts slowly also takes long to print its stack.
/// A paused node cannot end, so pauses by other faults do not count.
pub(super) async fn until_it_ends(
    cluster: &Cluster,
    fault: &Active,
    node: NodeId,
) -> Result<(), String> {
    let paused = || Duration::from_nanos(cluster.processes().tally(node).stopped_ns);
    let (healed, paused_before) = (Instant::now(), paused());
    let limit = LAST_WORDS + cluster.behaviour().restart_time();
    let mut next_look = healed + LOOK_AT_LOG;
    while cluster.processes().is_running(node)
        && healed.elapsed() + paused_before < limit + paused()
    {
        // A node that waits for its operator will not end, and its writes after the restart are worth more than its refusals.
        if Instant::now() >= next_look {
            if cluster.diagnosis().needs_restart(node) {
                break;
            }
            next_look += LOOK_AT_LOG;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    kill_if_it_asks(cluster, fault, node)
}

/// Kills a node, and waits until it has recovered or has ended again.
async fn restart(cluster: &Cluster, fault: &Active, node: NodeId) -> Result<(), String> {
    let processes = cluster.processes();
    if !processes.is_running(node) {
        return Ok(());
    }
    process_faults::end(cluster, fault, node, How::kill(CrashModel::Process), None).await?;
    processes.let_start(fault.id, node)?;

    let deadline = Instant::now() + LAST_WORDS + cluster.behaviour().restart_time();
    while processes.is_running(node) && !processes.is_up(node) && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Kills a node that runs on although its log asks for a restart, as its operator would do. The heal revives it.
pub(super) fn kill_if_it_asks(
    cluster: &Cluster,
    fault: &Active,
    node: NodeId,
) -> Result<(), String> {
    if cluster.processes().is_running(node) && cluster.diagnosis().needs_restart(node) {
        cluster.processes().kill(fault.id, node)?;
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct OnDisks<D> {
    #[serde(default, skip_serializing_if = "Files::are_all")]
    files: Files,
    /// True if a node that has not met the fault restarts under it, because it may read its files only at a start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    restarts: bool,
    #[serde(flatten)]
    disk: D,
}

impl<D: OfDisk> Injector for OnDisks<D> {
    type Before = Readings;

    fn nodes_down(&self, targets: usize) -> usize {
        match D::NODES {
            Nodes::Live => 0,
            Nodes::MayEnd | Nodes::LosePower => targets,
        }
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = victims(view, settings, D::TARGETS, rng);
        let ((disk, words), files) = (D::draw(settings, rng), settings.files());
        let restarts = matches!(disk.trouble(), Trouble::Fails(disk::Call::Read, _))
            && !view.promises.are_void_under(facts::KILL.name);

        Planned {
            shape,
            description: format!("the disk of {} {words}", list(&targets)),
            targets,
            parameters: OnDisks {
                files,
                restarts,
                disk,
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Readings, String> {
        let rule = disk::Rule {
            trouble: self.disk.trouble(),
            files: self.files.0.clone(),
        };
        let before = readings(fault, |node| cluster.disks().of(node).affected(fault.id));
        for &node in &fault.targets {
            if D::NODES == Nodes::MayEnd {
                cluster.processes().may_end(fault.id, node);
            }
            cluster.disks().of(node).want(fault.id, Some(rule.clone()));
        }
        Ok(before)
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Readings) -> Healed {
        for &node in &fault.targets {
            if self.restarts && cluster.disks().of(node).affected(fault.id) == 0 {
                restart(cluster, fault, node).await?;
            }
            if D::NODES == Nodes::LosePower {
                cluster.processes().kill(fault.id, node)?;
                cluster
                    .disks()
                    .lose_power(fault.id, node, Some(Loss::All))?;
            }
            cluster.disks().of(node).want(fault.id, None);
            if D::NODES == Nodes::MayEnd {
                last_words(cluster, fault, node).await?;
            }
            if D::NODES != Nodes::Live {
                cluster.processes().revive(fault.id, node)?;
            }
        }
        let count = |node| cluster.disks().of(node).affected(fault.id);
        let (calls, nodes) = grown(fault, &before, count);
        let calls_were = if calls == 1 { "call" } else { "calls" };
        Ok((calls > 0).then(|| {
            let befell = D::BEFELL;
            format!("{calls} {calls_were} {befell} {}", on(nodes))
        }))
    }
}
