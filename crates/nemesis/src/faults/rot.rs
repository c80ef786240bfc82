//! Damages one file of a node, and then lets the cluster need that node. `bit-rot` and `damaged-copy` share these steps.
//!
//! With damage in several files, the best protected one stops the node and hides the others (Ganesan et al., "Redundancy
//! Does Not Imply Fault Tolerance", FAST 2017).
//!
//! The steps are:
//!
//! 1. Only a majority with the node gets the writes.
//! 2. Ordeal kills the node, and damages bytes that four acknowledged writes have followed. Damage to the last records
//!    would look like a torn write. If the node writes several logs of one kind side by side, Ordeal spares those that
//!    got none of these writes.
//! 3. The node restarts in a majority whose other nodes lack those writes.
//! 4. Ordeal kills the node again, and restores the bytes unless it has overwritten them. The file comes back if the
//!    node has set it aside, or has ended without it. The fault ends with this step. It gets a minute for all four,
//!    however short `--interval` is.
//!
//! Files whose paths differ only in numbers are one kind. The kind and the damage that were rarest so far come first,
//! however small the file is. A replay first tries the kind and the damage of its run. Files from `[node.files]` are
//! never damaged.
//!
//! No link is cut if the fault has several targets, if the database needs all nodes, or if `void_under` has
//! `partition`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use sandbox::disk;

use super::bad_node::{BadNode, Sides};
use super::damage::Written;
use super::link_scenario::run_an_action;
use super::prelude::*;
use super::stage::Stage;
use super::values::Files;
use super::{idle_logs, on_disk};
use records::faults::damage::{Damage, DamagePatterns};
use records::result::not_tested::NotTested;
use stdx::sync::lock;

/// Number of acknowledged writes between the choice of bytes and their damage. A power loss may tear the last records of
/// a log, so a database rightly drops them when they are damaged.
const LATER_WRITES: usize = 4;

/// Number of tries to find lasting bytes in the kind of file that is due. A node may replace its snapshot at any moment.
const TRIES: usize = 3;

/// Most files in which bytes are chosen. The later ones stand in if the node replaces the first.
const MOST_CANDIDATES: usize = 32;

/// Most kinds of files that a run names as left alone.
const MOST_NAMED: usize = 40;

/// The damage that a fault may do, and has done. Faults store it as their parameter `rot`.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Rot {
    allowed: DamagePatterns,
    /// Damage of the recorded run. A replay tries that first.
    hits: Vec<Hit>,
    #[serde(skip)]
    done: Arc<Mutex<Vec<Hit>>>,
}

/// Damage to one file.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Hit {
    node: Named,
    pub(super) damage: Damage,
    /// Path of the file without its numbers, such as `wal-*`.
    kind: String,
    /// The pattern that allowed it.
    pub(super) files: Files,
}

/// Damage that is possible unless the node changes these bytes.
struct Candidate {
    hit: Hit,
    bytes: Written,
}

impl Rot {
    pub(super) fn new(allowed: DamagePatterns) -> Rot {
        Rot {
            allowed,
            hits: Vec::new(),
            done: Arc::default(),
        }
    }

    /// Returns the record for a replay, and the first damage. `None` if no file was damaged.
    pub(super) fn as_acted(&self) -> Option<(Rot, Hit)> {
        let hits = lock(&self.done).clone();
        let first = hits.first()?.clone();
        let rot = Rot {
            hits,
            ..self.clone()
        };
        Some((rot, first))
    }

    /// Describes the recorded damage as a clause.
    pub(super) fn in_words(&self) -> String {
        let clause = |hit: &Hit| {
            let what = match hit.damage {
                Damage::Flip => "had a flipped bit",
                Damage::Zero => "had a zeroed block",
                Damage::Cut => "lacked its end",
            };
            format!("the file {} of {} {what}", hit.kind, hit.node.0)
        };

        let clauses: Vec<String> = self.hits.iter().map(clause).collect();
        clauses.join(", and ")
    }

    /// Damages one file of each victim, which the first side must have. The next side then works with them.
    pub(super) async fn play(
        &self,
        stage: &mut Stage<'_>,
        sides: &Sides,
        victims: &[NodeId],
    ) -> Result<(), String> {
        let cluster = stage.cluster;

        let mut candidates = Vec::new();
        for &node in victims {
            candidates.push(self.aged_candidates(stage, &sides.first, node).await);
        }
        if candidates.iter().all(Vec::is_empty) {
            return Ok(());
        }

        // Another fault may have kept those writes from a victim.
        let is_held = |node: &NodeId| {
            !cluster.processes().is_running(*node) || cluster.processes().is_paused(*node)
        };
        if victims.iter().any(is_held) {
            return Ok(());
        }

        stage.fault.provoked();
        stage.kill(victims).await?;

        let mut bad_nodes = Vec::new();
        for (&node, candidates) in victims.iter().zip(&candidates) {
            bad_nodes.extend(self.damage_first(stage, node, candidates)?);
        }
        if !bad_nodes.is_empty() {
            rely_on(stage, &sides.next, bad_nodes).await?;
        }
        stage.start(victims)
    }

    /// Chooses bytes on a running node, and waits for later writes of its side. Empty if none come.
    async fn aged_candidates(
        &self,
        stage: &mut Stage<'_>,
        side: &[NodeId],
        node: NodeId,
    ) -> Vec<Candidate> {
        let cluster = stage.cluster;
        let disk = cluster.disks().of(node);

        let mut candidates = Vec::new();
        for _ in 0..TRIES {
            let choose = |folder: &Path| {
                let files = data_files(cluster, node, folder);
                let count = |key: &str| cluster.behaviour().damage_to(key);
                self.candidates(node, folder, &files, count, &mut stage.rng)
            };
            candidates = on_disk(|| disk.inspect(choose));
            let chosen_at = SystemTime::now();
            if candidates.is_empty() || !writes_follow(stage, side).await {
                return Vec::new();
            }

            let idle = on_disk(|| disk.inspect(|folder| idle_logs::since(folder, chosen_at)));
            let favourite = &candidates[0].bytes;
            let has_aged = !idle.contains(favourite.file())
                && on_disk(|| disk.inspect(|folder| favourite.is_unchanged(folder)));

            candidates.retain(|candidate| !idle.contains(candidate.bytes.file()));
            if has_aged {
                break;
            }
        }
        candidates
    }

    /// Chooses bytes for each kind of file and of damage. Those that `count` finds rarest come first, however small their
    /// files are. `files` are sorted by age, the newest last.
    fn candidates(
        &self,
        node: NodeId,
        folder: &Path,
        files: &[PathBuf],
        count: impl Fn(&str) -> u32,
        rng: &mut StdRng,
    ) -> Vec<Candidate> {
        let mut by_kind: BTreeMap<(String, Damage), Vec<&Path>> = BTreeMap::new();
        for file in files {
            for &damage in Damage::ALL {
                if self.allowed.find(damage, file).is_some() {
                    let kind = disk::pattern(file);
                    by_kind.entry((kind, damage)).or_default().push(file);
                }
            }
        }

        let mut kinds: Vec<_> = by_kind.into_iter().collect();
        kinds.shuffle(rng);
        kinds.sort_by_cached_key(|((kind, damage), _)| {
            let is_same = |hit: &Hit| hit.kind == *kind && hit.damage == *damage;
            (!self.hits.iter().any(is_same), count(&damage.key(kind)))
        });

        let of_kind = |((kind, damage), files): ((String, Damage), Vec<&Path>)| {
            // A node often needs only the newest file of a kind.
            let file = if rng.random_bool(0.5) {
                files.last()?
            } else {
                files.choose(rng)?
            };
            let hit = Hit {
                node: Named(node),
                damage,
                kind,
                files: Files(self.allowed.find(damage, file).cloned()),
            };

            // The node may delete a file while it is read.
            let chosen = Written::in_file(folder, file, damage, rng).ok()?;
            let has_data = !chosen.is_empty();
            has_data.then(|| {
                chosen.into_iter().map(move |bytes| Candidate {
                    hit: hit.clone(),
                    bytes,
                })
            })
        };
        let chosen = kinds.into_iter().filter_map(of_kind);
        chosen.take(MOST_CANDIDATES).flatten().collect()
    }

    /// Damages the first candidate that the node, which is down, has not changed.
    fn damage_first<'a>(
        &self,
        stage: &mut Stage<'a>,
        node: NodeId,
        candidates: &[Candidate],
    ) -> Result<Option<BadNode<'a>>, String> {
        let cluster = stage.cluster;
        let bit = stage.rng.random_range(0..8);

        let mut hit = None;
        let bad = BadNode::damage(stage, node, |folder| {
            let mut all = candidates.iter();
            let kept = all.find(|candidate| candidate.bytes.is_unchanged(folder))?;
            hit = Some(&kept.hit);
            Some(kept.bytes.damage(folder, bit))
        })?;
        let Some(hit) = hit else {
            return Ok(None);
        };

        let key = hit.damage.key(&hit.kind);
        cluster
            .behaviour()
            .note(|seen| *seen.kinds.damage.entry(key).or_default() += 1);
        lock(&self.done).push(hit.clone());
        Ok(bad)
    }
}

/// Waits until the bytes that a side has written so far are not its last records. Returns false if it does not write.
async fn writes_follow(stage: &Stage<'_>, side: &[NodeId]) -> bool {
    // A wait for writes that nobody sees is long enough for many.
    let waits = if stage.props.hides_writes {
        1
    } else {
        LATER_WRITES
    };

    for _ in 0..waits {
        if !stage.serves(side).await {
            return false;
        }
    }
    true
}

/// Starts damaged nodes on a side that needs them. Then mends them, and leaves them down.
async fn rely_on(
    stage: &mut Stage<'_>,
    side: &[NodeId],
    bad_nodes: Vec<BadNode<'_>>,
) -> Result<(), String> {
    let cluster = stage.cluster;

    stage.connect(side);
    for bad in &bad_nodes {
        cluster.processes().let_start(stage.fault.id, bad.node)?;
        stage
            .step_log()
            .release(records::run::observation::Harm::Kill, &[bad.node]);
    }

    for bad in &bad_nodes {
        bad.serves(stage, side).await;
        if let Some(refusal) = process_faults::refusal(cluster, bad.node) {
            stage.fault.note(refusal);
        } else {
            // The repair would hide damage that the node has loaded, unless it stores its state again.
            run_an_action(stage, &[bad.node]).await;
            stage.work(0.3..0.6).await;
        }
    }

    drop(bad_nodes);
    stage.connect_all();
    Ok(())
}

/// Returns the files of a node that have content, the newest last. Its configuration is no data.
fn data_files(cluster: &Cluster, node: NodeId, folder: &Path) -> Vec<PathBuf> {
    let configuration = cluster.node_setup(node).files;
    let is_data = |file: &Path| {
        let is_this = |path: &String| file.ends_with(path.trim_start_matches('/'));
        !configuration.keys().any(is_this) && !cluster.disks().is_housekeeping(node, file)
    };

    let mut files = stdx::files::below(folder).unwrap_or_default();
    files.retain(|(file, metadata)| metadata.len() > 0 && is_data(file));
    files.sort_by_key(|(_, metadata)| metadata.modified().ok());
    files.into_iter().map(|(file, _)| file).collect()
}

/// Names the kinds of files that a run has not damaged, on the nodes that have enough replicas for it.
pub fn left_alone(cluster: &Cluster, promised: &DamagePatterns) -> Vec<NotTested> {
    let layout = cluster.addresses().layout();
    let mut nodes = layout.nodes_where(|service| service.faults && !service.is_load);
    nodes.retain(|node| cluster.disks().are_mounted() && layout.peers_of(*node).len() > 2);

    let of_node = |node: NodeId| {
        let disk = cluster.disks().of(node);
        disk.inspect(|folder| data_files(cluster, node, folder))
    };
    let files: Vec<PathBuf> = on_disk(|| nodes.into_iter().flat_map(of_node).collect());

    let mut gaps = gaps_in(&files, promised);
    gaps.retain(|gap| !gap.is_closed_by(|key| cluster.behaviour().has_damaged(key)));
    gaps
}

/// Returns what a run without any damage leaves untested in these files.
fn gaps_in(files: &[PathBuf], promised: &DamagePatterns) -> Vec<NotTested> {
    let mut kinds: BTreeMap<String, BTreeSet<Damage>> = BTreeMap::new();
    for file in files {
        let is_promised = |damage: &&Damage| promised.find(**damage, file).is_some();
        let detected = kinds.entry(disk::pattern(file)).or_default();
        detected.extend(Damage::ALL.iter().filter(is_promised));
    }

    let mut kinds: Vec<_> = kinds.into_iter().collect();
    kinds.sort_by_key(|(_, detected)| detected.is_empty());

    let mut gaps = Vec::new();
    for (files, detected) in kinds.into_iter().take(MOST_NAMED) {
        let unpromised = |damage| NotTested::UnpromisedDamage {
            files: files.clone(),
            damage,
        };

        if detected.is_empty() {
            gaps.push(unpromised(None));
        } else {
            let others = Damage::ALL.iter().filter(|one| !detected.contains(*one));
            gaps.extend(others.map(|damage| unpromised(Some(*damage))));
            gaps.push(NotTested::Damage { files });
        }
    }

    // A cluster that is too small for damage lists no files.
    if !files.is_empty() {
        let unmatched = promised.unmatched(files).into_iter();
        gaps.extend(unmatched.map(|pattern| NotTested::UnmatchedFiles { pattern }));
    }
    gaps
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const FILES: [(&str, usize); 4] = [("wal-1", 90_000), ("wal-2", 9000), ("vote", 1), ("pid", 5)];

    fn promised() -> DamagePatterns {
        let table =
            json!({"flip": ["wal-*", "vote"], "zero": ["wal-*", "vote"], "cut": ["vote", "typo"]});
        serde_json::from_value(table).unwrap()
    }

    #[test]
    fn all_promised_damage_comes_before_any_repeats_and_a_replay_repeats_its_own() {
        let folder = tempfile::tempdir().unwrap();
        for (name, size) in FILES {
            std::fs::write(folder.path().join(name), vec![7; size]).unwrap();
        }
        let files = FILES.map(|(name, _)| PathBuf::from(name));

        for seed in 0..20 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let mut first = |rot: &Rot, done: &[String]| {
                let count = |key: &str| done.iter().filter(|other| *other == key).count() as u32;
                let mut all = rot.candidates(NodeId(1), folder.path(), &files, count, rng);
                all.remove(0).hit
            };

            let mut done = Vec::new();
            for _ in 0..5 {
                let mut rot = Rot::new(promised());
                let hit = first(&rot, &done);
                done.push(hit.damage.key(&hit.kind));

                rot.hits.push(hit);
                let again = first(&rot, &done);
                assert_eq!(Some(&again.damage.key(&again.kind)), done.last());
            }

            done.sort();
            assert_eq!(
                done.join(", "),
                "cut: vote, flip: vote, flip: wal-*, zero: vote, zero: wal-*"
            );
        }
    }

    #[test]
    fn files_that_were_left_alone_are_named_with_the_reason() {
        let mut gaps = gaps_in(&FILES.map(|(name, _)| PathBuf::from(name)), &promised());
        gaps.retain(|gap| !gap.is_closed_by(|key| key == "zero: wal-*"));

        assert_eq!(
            NotTested::lines(&gaps),
            [
                "a truncation of wal-* (not in detects_damage_in)",
                "damage to vote (no fault hit such a file)",
                "damage to typo (no file matched this pattern at the end of a run)",
                "damage to pid (not in detects_damage_in)",
            ]
        );
    }
}
