//! Chooses the instants to save, and the order in which copies start on them.
//!
//! The kind of a step includes an earlier step on the same disk. A write to the log is common, but the first one after the
//! rename of a snapshot is rare, and leaves other files.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use sandbox::disk::DiskCall;

use records::node::NodeId;

/// Number of instants of one kind that a run saves at most.
const FIRST_FEW: u32 = 3;
/// Most kinds that a run counts.
const MOST_KINDS: usize = 5_000;
/// Share of the room that is free from the start. The rest comes over time, because rare steps come late.
const AT_FIRST: f64 = 0.3;
/// Kinds that were saved or tried before get one part in so many of the room.
const PARTS_OF_ROOM: usize = 4;

/// The place of an instant among those of its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rank {
    is_reply: bool,
    /// Number of states of its kind on which earlier runs have started.
    tried: u32,
    /// Number of instants of its kind that this run has saved before it.
    earlier: u32,
}

impl Rank {
    /// Returns the number of states of its kind that come before it.
    pub(super) fn tries(self) -> u32 {
        self.tried.saturating_add(self.earlier)
    }
}

#[derive(Clone, Copy, Default)]
struct Count {
    seen: u32,
    /// Instants that had their chance, whether they were saved or not.
    drawn: u32,
    saved: u32,
}

/// The steps of one disk that decide the kind of its next one.
#[derive(Default)]
struct RecentSteps {
    last: Option<String>,
    /// The last creation, rename or delete, and the different steps since.
    name_change: Option<(String, BTreeSet<String>)>,
}

impl RecentSteps {
    /// Notes a step, and returns its kind. The first one has none, or it would always seem to be the rarest.
    ///
    /// Other threads often write between a change of a name and the steps that depend on it. So the first step of each sort
    /// follows that change, and only its repeats follow the step right before them.
    fn kind_of(&mut self, call: DiskCall, files: &str) -> Option<String> {
        let step = format!("{call} {files}");
        let mut earlier = self.last.replace(step.clone());

        if let Some((change, since)) = &mut self.name_change
            && since.len() < MOST_KINDS
            && since.insert(step.clone())
        {
            earlier = Some(change.clone());
        }
        if call.changes_name() {
            self.name_change = Some((step.clone(), BTreeSet::new()));
        }

        Some(format!("{step} after {}", earlier?))
    }
}

#[derive(Default)]
pub(super) struct Choice {
    /// Number of states of each kind on which earlier runs have started.
    tried: BTreeMap<String, u32>,
    counts: BTreeMap<String, Count>,
    recent: BTreeMap<NodeId, RecentSteps>,
    /// Number of steps that the whole run may save, and has saved.
    room: usize,
    used: usize,
    /// Those of the saved steps whose kind was not new.
    repeats: usize,
    /// The saved states fill this share of their space. Files grow, so a count of steps cannot limit the bytes.
    pub(super) filled: f64,
    /// The start and the length of the run.
    time: Option<(Instant, Duration)>,
    seed: u64,
    is_single: bool,
}

impl Choice {
    pub(super) fn new(
        tried: BTreeMap<String, u32>,
        room: usize,
        time: Duration,
        seed: u64,
        is_single: bool,
    ) -> Choice {
        Choice {
            tried,
            room,
            time: Some((Instant::now(), time)),
            seed,
            is_single,
            ..Choice::default()
        }
    }

    /// Returns the full name of a kind. Replicas hide what one node has lost, so the tries on a cluster say nothing about a single node.
    pub(super) fn qualified(&self, kind: &str) -> String {
        let size = if self.is_single {
            ", on a single node"
        } else {
            ""
        };
        format!("{kind}{size}")
    }

    /// Notes a step on files of a pattern. Returns its kind and rank if it is to be saved.
    pub(super) fn step(
        &mut self,
        node: NodeId,
        call: DiskCall,
        files: &str,
    ) -> Option<(String, Rank)> {
        let kind = self.recent.entry(node).or_default().kind_of(call, files)?;
        let kind = self.qualified(&kind);

        let is_saved = self.counts.get(&kind).is_some_and(|count| count.saved > 0);
        let is_repeat = is_saved || self.tried.contains_key(&kind);

        let rank = self.draw(&kind, false, self.has_room(is_repeat))?;
        self.used += 1;
        self.repeats += usize::from(is_repeat);
        Some((kind, rank))
    }

    /// Notes a reply that came too early. Returns its rank if it is to be saved. These are few, so they need no room.
    pub(super) fn reply(&mut self, kind: &str) -> Option<Rank> {
        self.draw(kind, true, true)
    }

    /// Gives a chance back, because the instant had passed before the disks could save it.
    pub(super) fn missed(&mut self, kind: &str) {
        if let Some(count) = self.counts.get_mut(kind) {
            count.drawn -= 1;
            count.saved -= 1;
        }
    }

    fn draw(&mut self, kind: &str, is_reply: bool, has_room: bool) -> Option<Rank> {
        if self.counts.len() >= MOST_KINDS && !self.counts.contains_key(kind) {
            return None;
        }
        let count = self.counts.entry(kind.into()).or_default();
        count.seen = count.seen.saturating_add(1);
        if count.drawn >= FIRST_FEW || !has_room {
            return None;
        }
        count.drawn += 1;

        // The more often a kind was tried, the less of a swarm's time it gets.
        let tried = self.tried.get(kind).copied().unwrap_or(0);
        let salt = u64::from(crc32c::crc32c(kind.as_bytes())) << 32 | u64::from(count.drawn);
        if !StdRng::seed_from_u64(self.seed ^ salt).random_ratio(1, tried.saturating_add(1)) {
            return None;
        }

        let earlier = count.saved;
        count.saved += 1;
        Some(Rank {
            is_reply,
            tried,
            earlier,
        })
    }

    fn has_room(&self, is_repeat: bool) -> bool {
        let share = self.share_now();
        let room = (self.room as f64 * share).ceil() as usize;

        // A repeat must leave room for a kind that has not come yet.
        let may_repeat = self.repeats < room.div_ceil(PARTS_OF_ROOM) && self.filled < share / 2.0;
        self.used < room && self.filled < share && (may_repeat || !is_repeat)
    }

    fn share_now(&self) -> f64 {
        let Some((began, time)) = self.time else {
            return 1.0;
        };
        let elapsed = began.elapsed().div_duration_f64(time).min(1.0);
        AT_FIRST + (1.0 - AT_FIRST) * elapsed
    }

    /// Returns a key by which the least tried kinds come first. Among those, early replies lead, and then the rarest steps.
    pub(super) fn order(&self, kind: &str, rank: Rank) -> (u32, bool, u32) {
        let seen = self.counts.get(kind).map_or(0, |count| count.seen);
        let tries = if rank.is_reply {
            rank.tried
        } else {
            rank.tries()
        };
        (tries, !rank.is_reply, seen)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_room(room: usize) -> Choice {
        Choice {
            room,
            ..Choice::default()
        }
    }

    fn commit(choice: &mut Choice) -> Vec<(String, Rank)> {
        let calls = [DiskCall::Write, DiskCall::Sync].into_iter();
        calls
            .filter_map(|call| choice.step(NodeId(1), call, "wal"))
            .collect()
    }

    #[test]
    fn a_common_step_is_saved_again_after_a_rare_one_and_comes_first() {
        let mut choice = with_room(100);
        let mut saved: Vec<_> = (0..50).flat_map(|_| commit(&mut choice)).collect();
        assert_eq!(saved.len(), 2 * FIRST_FEW as usize);

        choice.step(NodeId(1), DiskCall::Rename, "snap");
        choice.step(NodeId(1), DiskCall::Write, "db");
        saved.extend(commit(&mut choice));

        saved.sort_by_key(|(kind, rank)| choice.order(kind, *rank));
        assert_eq!(saved[0].0, "write wal after rename snap");
        assert_eq!(saved[1].0, "sync wal after rename snap");
        assert!(commit(&mut choice).is_empty());
    }

    #[test]
    fn repeats_leave_most_of_the_room_to_new_kinds() {
        let mut choice = with_room(8);
        let commits = (0..50).flat_map(|_| commit(&mut choice));
        let repeats = commits.filter(|(_, rank)| rank.tries() > 0).count();

        let create = |number| choice.step(NodeId(2), DiskCall::Create, &format!("file-{number}"));
        assert_eq!((repeats, (0..50).filter_map(create).count()), (2, 4));
    }

    #[test]
    fn large_states_leave_space_for_the_end_of_a_run() {
        let hour = Duration::from_secs(3600);
        let mut choice = Choice::new(BTreeMap::new(), 100, hour, 0, false);
        commit(&mut choice);

        choice.filled = 0.5;
        assert!(commit(&mut choice).is_empty());

        // At the end, that much leaves space for a new kind, but not for a repeat.
        choice.time = None;
        let kinds = Vec::from_iter(commit(&mut choice).into_iter().map(|(kind, _)| kind));
        assert_eq!(kinds, ["write wal after sync wal"]);
    }

    #[test]
    fn a_kind_that_earlier_runs_have_tried_is_saved_less_often() {
        let saved = |tried: u32| -> usize {
            let in_run = |seed| {
                let mut choice = with_room(100);
                choice.seed = seed;
                choice.tried.insert("early".into(), tried);
                (0..10).filter_map(|_| choice.reply("early")).count()
            };
            (0..100).map(in_run).sum()
        };

        assert_eq!(saved(0), 100 * FIRST_FEW as usize);
        assert!((10..60).contains(&saved(9)), "{}", saved(9));
    }

    #[test]
    fn a_missed_instant_costs_no_chance() {
        let mut choice = with_room(0);
        for _ in 0..10 {
            assert_eq!(choice.reply("early").map(Rank::tries), Some(0));
            choice.missed("early");
        }
    }
}
