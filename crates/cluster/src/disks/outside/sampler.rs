//! Looks again and again for the files outside its disk that a node changes while it serves.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant, SystemTime};

use sandbox::process::OpenFiles;

use super::places::{Place, Places, is_changed};
use super::{OutsideFile, Writer};
use crate::Cluster;
use records::node::NodeId;
use stdx::sync::lock;

/// Shortest pause between two samples.
const SAMPLE_EVERY: Duration = Duration::from_millis(40);
/// Shortest time between two searches of the directories that a node names.
const SEARCH_EVERY: Duration = Duration::from_millis(500);
/// A node that acknowledges no write itself, such as a follower, has finished its start this long after its first answer.
const STARTED_WITHIN: Duration = Duration::from_secs(1);

/// The thread that takes the samples. It ends when this is dropped.
pub struct Sampler {
    _alive: mpsc::Sender<()>,
}

impl Sampler {
    /// Starts the thread, which pauses `rest` times as long as a sample took. A sample can wait for a stalled process, so no
    /// task may take it.
    pub fn start(cluster: &Arc<Cluster>, rest: u32) -> Sampler {
        let (alive, dropped) = mpsc::channel();
        let mut places = Places::of(&cluster.addresses);
        let cluster = Arc::downgrade(cluster);

        std::thread::spawn(move || {
            let mut lives = BTreeMap::new();
            let mut pause = SAMPLE_EVERY;
            while dropped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout)
                && let Some(cluster) = cluster.upgrade()
            {
                let began = Instant::now();
                for node in cluster.nodes() {
                    sample(&cluster, node, &mut lives, &mut places);
                }
                pause = (began.elapsed() * rest).clamp(SAMPLE_EVERY, STARTED_WITHIN);
            }
        });
        Sampler { _alive: alive }
    }
}

/// The time from one start of a node to its end.
struct Life {
    earlier_ends: u64,
    up_since: Instant,
    /// A file that changes before this time may be a lock file or a cache of the start.
    serves_since: Option<SystemTime>,
    searched: Option<Instant>,
}

impl Life {
    fn after(earlier_ends: u64) -> Life {
        Life {
            earlier_ends,
            up_since: Instant::now(),
            serves_since: None,
            searched: None,
        }
    }
}

fn sample(
    cluster: &Cluster,
    node: NodeId,
    lives: &mut BTreeMap<NodeId, Life>,
    places: &mut Places,
) {
    // A container has all its files on its disk.
    if cluster.disks.storage.contains_key(&node) || !cluster.serving.has_begun() {
        return;
    }
    let ends = cluster.member(node).tally.ends;
    if !cluster.processes().is_up(node) {
        lives.remove(&node);
        return;
    }

    let life = lives.entry(node).or_insert_with(|| Life::after(ends));
    if life.earlier_ends != ends {
        *life = Life::after(ends);
    }
    let Some(since) = life.serves_since else {
        let serves = cluster.serving.has_written(&[node], life.up_since)
            || life.up_since.elapsed() > STARTED_WITHIN;
        life.serves_since = serves.then(SystemTime::now);
        return;
    };

    let open = open_files(cluster, node);
    let mut changed = Vec::new();
    for path in open.written.union(&open.mapped) {
        if places.of_file(path) != Place::Ignored && is_changed(path, since) {
            changed.push((path.clone(), Writer::Node));
        }
    }

    // A node that opens a file for each write is seldom caught with the descriptor.
    let is_due = life.searched.is_none_or(|at| at.elapsed() > SEARCH_EVERY);
    if is_due {
        life.searched = Some(Instant::now());
        changed.extend(search(&open, since, places));
    }

    // After a restart during the sample, the changes may be those of the start.
    let mut observed = lock(&cluster.disks.outside);
    if cluster.member(node).tally.ends != ends {
        return;
    }
    for (path, writer) in changed {
        let is_shared = places.of_file(&path) == Place::Shared;
        observed.add(node, path, OutsideFile { writer, is_shared });
    }
    observed.note_maps(&open);
}

fn open_files(cluster: &Cluster, node: NodeId) -> OpenFiles {
    let member = cluster.member(node);
    let commands = member.process.iter().flat_map(|it| it.commands());
    let trees = Vec::from_iter(commands.map(|(_, tree)| tree.clone()));
    drop(member);

    let mut files = OpenFiles::default();
    for tree in trees {
        tree.add_open_files(&mut files);
    }
    files
}

fn search(open: &OpenFiles, since: SystemTime, places: &mut Places) -> Vec<(PathBuf, Writer)> {
    let mut named = Vec::new();
    for path in &open.named {
        if places.of_file(path) != Place::Ignored
            && let Ok(path) = path.canonicalize()
            && !places.is_above_run(&path)
            && !open.directories.contains(&path)
        {
            named.push(path);
        }
    }

    let mut found = Vec::new();
    for path in places.changed_below(named, since) {
        found.push((path, Writer::Likely));
    }
    for path in places.changed_below(open.directories.iter().cloned(), since) {
        found.push((path, Writer::Possible));
    }
    found
}
