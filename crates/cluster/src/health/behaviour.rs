//! Records observations that need no knowledge of the database: the kinds of log lines that nodes have printed, the kinds
//! of faults that were injected, and the durations of restarts and failovers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use crate::Cluster;
use records::node::NodeId;
use records::run::seen::{Function, Kinds, Seen};
use stdx::median::median;
use stdx::sync::lock;

/// Number of words that decide the kind of a log line. Later ones are mostly data.
const WORDS: usize = 14;
/// Most kinds of log lines that a run remembers. Lines with random letters would have no end.
const MOST_LINES: usize = 20_000;

/// Most functions that a swarm remembers. Others count as new each time.
const MOST_FUNCTIONS: usize = 30_000;

/// Event after which a fault often meets code that rarely runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cue {
    /// A node printed a kind of line that no node has printed before.
    NewLine,
    /// An operator began an action on a node.
    Action,
}

/// What the nodes have shown.
#[derive(Debug, Default)]
pub struct Behaviour {
    earlier: Kinds,
    seen: Mutex<Seen>,
    /// Functions of this run and of earlier episodes together.
    functions: Mutex<BTreeMap<String, Function>>,
    /// Last time and node of each cue.
    cues: Mutex<BTreeMap<Cue, (Instant, NodeId)>>,
}

impl Behaviour {
    /// Returns how often a node has crashed at a kind of step, in this run and in earlier episodes.
    pub fn crashes_at(&self, step: &str) -> u32 {
        let count = |kinds: &Kinds| kinds.crashes.get(step).copied().unwrap_or(0);
        count(&self.earlier) + count(&lock(&self.seen).kinds)
    }

    /// Returns the number of crash states of each kind on which earlier episodes have started.
    pub fn tried_states(&self) -> BTreeMap<String, u32> {
        self.earlier.states.clone()
    }

    /// Returns how often a kind of file was damaged in one way, in this run and in earlier episodes.
    pub fn damage_to(&self, key: &str) -> u32 {
        let count = |kinds: &Kinds| kinds.damage.get(key).copied().unwrap_or(0);
        count(&self.earlier) + count(&lock(&self.seen).kinds)
    }

    /// Returns true if this run has done such damage.
    pub fn has_damaged(&self, key: &str) -> bool {
        lock(&self.seen).kinds.damage.contains_key(key)
    }

    /// Returns how often a kind of request has failed in one way, in this run and in earlier episodes.
    pub fn failures_of(&self, request: &str) -> u32 {
        let count = |kinds: &Kinds| kinds.requests.get(request).copied().unwrap_or(0);
        count(&self.earlier) + count(&lock(&self.seen).kinds)
    }

    /// Returns true if this run or an earlier episode has played a sequence with this digest.
    pub fn has_played(&self, digest: u32) -> bool {
        self.earlier.sequences.contains(&digest)
            || lock(&self.seen).kinds.sequences.contains(&digest)
    }

    /// Returns the number of such digests.
    pub fn played(&self) -> usize {
        self.earlier.sequences.len() + lock(&self.seen).kinds.sequences.len()
    }

    /// Returns the most new messages that a situation has had. `None` until a sequence has waited in vain for more.
    pub fn most_messages(&self, situation: &str) -> Option<u32> {
        let own = lock(&self.seen).kinds.messages.get(situation).copied();
        own.max(self.earlier.messages.get(situation).copied())
    }

    /// Returns the functions that threads have reached, in this run and in earlier episodes.
    pub fn functions(&self) -> MutexGuard<'_, BTreeMap<String, Function>> {
        lock(&self.functions)
    }

    /// Changes the record of a function: first that of this run, then that of all episodes.
    pub fn note_function(&self, name: &str, mut change: impl FnMut(&mut Function)) {
        let mut all = self.functions();
        if all.len() < MOST_FUNCTIONS || all.contains_key(name) {
            change(
                lock(&self.seen)
                    .kinds
                    .functions
                    .entry(name.into())
                    .or_default(),
            );
            change(all.entry(name.into()).or_default());
        }
    }

    /// Returns the time that a node usually needs to start again. Zero until one has done so.
    pub fn restart_time(&self) -> Duration {
        let times = lock(&self.seen).restarts_s.clone();
        Duration::from_secs_f64(median(times).unwrap_or(0.0))
    }

    /// Returns the time that a failover has usually taken. `None` until there was one.
    pub fn failover_time(&self) -> Option<Duration> {
        let times = lock(&self.seen).failovers_s.clone();
        median(times).map(Duration::from_secs_f64)
    }

    /// Returns how often the operator's tasks have had an effect in this run.
    pub fn task_effects(&self) -> u32 {
        lock(&self.seen).kinds.tasks.values().sum()
    }

    /// Changes the record of this run.
    pub fn note(&self, change: impl FnOnce(&mut Seen)) {
        change(&mut lock(&self.seen));
    }

    /// Notes a cue.
    pub fn cue(&self, cue: Cue, node: NodeId) {
        lock(&self.cues).insert(cue, (Instant::now(), node));
    }

    /// Returns the node of the last such cue, if that came after `since`.
    pub fn cued(&self, cue: Cue, since: Instant) -> Option<NodeId> {
        let (at, node) = *lock(&self.cues).get(&cue)?;
        (at > since).then_some(node)
    }

    /// Notes a line of a node's log.
    pub fn printed(&self, node: NodeId, line: &[u8]) {
        let kind = kind_of(line);
        let lines = &mut lock(&self.seen).kinds.lines;
        let has_room = lines.len() + self.earlier.lines.len() < MOST_LINES;
        if has_room && !self.earlier.lines.contains(&kind) && lines.insert(kind) {
            self.cue(Cue::NewLine, node);
        }
    }
}

/// Returns a checksum of the first words of a line that have no digit.
fn kind_of(line: &[u8]) -> u32 {
    let words = line.split(|byte| !byte.is_ascii_alphanumeric());
    let words = words.filter(|word| !word.is_empty() && word.iter().all(u8::is_ascii_alphabetic));
    words.take(WORDS).fold(0, crc32c::crc32c_append)
}

impl Cluster {
    /// Sets what the nodes of earlier episodes have shown.
    #[must_use]
    pub fn after_episodes(mut self, mut earlier: Kinds) -> Cluster {
        self.behaviour = Arc::new(Behaviour {
            functions: Mutex::new(std::mem::take(&mut earlier.functions)),
            earlier,
            ..Behaviour::default()
        });
        self
    }

    /// Returns what the nodes show.
    pub fn behaviour(&self) -> &Arc<Behaviour> {
        &self.behaviour
    }

    /// Returns what the nodes have shown in this run.
    pub fn seen(&self) -> Seen {
        let mut seen = lock(&self.behaviour.seen).clone();
        seen.reading_s = self.reading_time().as_secs_f64();
        seen
    }
}

#[test]
fn a_line_is_new_only_if_its_words_are() {
    let mut earlier = Kinds::default();
    earlier.lines.insert(kind_of(b"12:00 n1 elected in term 4"));
    let behaviour = Behaviour {
        earlier,
        ..Behaviour::default()
    };
    let is_new = |line: &str| {
        lock(&behaviour.cues).clear();
        behaviour.printed(NodeId(2), line.as_bytes());
        lock(&behaviour.cues).contains_key(&Cue::NewLine)
    };
    assert!(!is_new("12:07 n2 elected in term 15"));
    assert!(is_new("12:08 n2 got snapshot 00af31 from n1"));
    assert!(!is_new("12:09 n3 got snapshot 9c from n2"));
}
