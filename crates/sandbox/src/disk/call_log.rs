//! The last calls of a node to its disk, and the few among them that explain a crash.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

pub use sandbox_types::disk::{LoggedCall, Outcome, StackFrame, WHOLE_DISK};

use super::lost::text;
use super::patterns::pattern;
use super::steps::DiskCall;
use crate::util::sync::lock;

/// Calls that a disk remembers.
const MOST_CALLS: usize = 32_768;
/// Calls on one file that an excerpt has. Writes in a row count as one.
const MOST_OF_FILE: usize = 6;
/// Other files whose syncs an excerpt has between two calls.
const MOST_SYNCED: usize = 2;
/// First calls on any new file that get a stack. A later rename may give it a traced name.
const FIRST_CALLS: u8 = 3;
/// New files that a tracer keeps in mind.
const MOST_NEW_FILES: usize = 1000;

/// The pattern with which a tracer gets the calls on all files.
pub const ALL_FILES: &str = "**";

/// Functions that made a call, the innermost first. They are known only after the call has returned.
pub type Callers = Arc<OnceLock<Vec<StackFrame>>>;

/// A call as the log keeps it.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) call: DiskCall,
    pub(super) path: PathBuf,
    pub(super) from: Option<PathBuf>,
    pub(super) bytes: Option<Range<u64>>,
    pub(super) outcome: Outcome,
    pub(super) thread: u32,
    pub(super) callers: Option<Callers>,
    at: Instant,
}

impl Entry {
    pub(super) fn new(call: DiskCall, path: PathBuf, thread: u32) -> Entry {
        let outcome = match call {
            DiskCall::Sync => Outcome::Unfinished,
            _ => Outcome::Done,
        };

        Entry {
            call,
            path,
            from: None,
            bytes: None,
            outcome,
            thread,
            callers: None,
            at: Instant::now(),
        }
    }

    fn is_open_sync_of(&self, thread: u32) -> bool {
        self.thread == thread && self.call == DiskCall::Sync && self.outcome == Outcome::Unfinished
    }

    fn logged(&self, crash: Instant, is_own: bool) -> LoggedCall {
        let stack = self.callers.as_ref().and_then(|callers| callers.get());
        let is_root = self.path == Path::new("");

        LoggedCall {
            call: self.call,
            path: if is_root {
                ".".into()
            } else {
                text(&self.path)
            },
            from: self.from.as_deref().map(text),
            bytes: self.bytes.clone(),
            times: 1,
            before_us: crash.saturating_duration_since(self.at).as_micros() as u64,
            outcome: self.outcome,
            is_own,
            is_at_crash_point: false,
            stack: stack.cloned().unwrap_or_default(),
        }
    }
}

/// Gets a thread that waits for the disk, with its call and the path of its file.
type Take = dyn Fn(u32, DiskCall, &Path) -> Callers + Send + Sync;

/// Takes the stacks of the calls on chosen files.
pub(super) struct Tracer {
    patterns: Vec<String>,
    take: Box<Take>,
    /// New files, each with the number of further calls that get a stack.
    new_files: Mutex<HashMap<PathBuf, u8>>,
}

impl fmt::Debug for Tracer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tracer({:?})", self.patterns)
    }
}

impl Tracer {
    pub(super) fn new(
        patterns: Vec<String>,
        take: impl Fn(u32, DiskCall, &Path) -> Callers + Send + Sync + 'static,
    ) -> Tracer {
        Tracer {
            patterns,
            take: Box::new(take),
            new_files: Default::default(),
        }
    }

    /// Begins to take the stack of a call that still waits for the disk. `None` if nobody needs it.
    pub(super) fn trace(&self, entry: &Entry) -> Option<Callers> {
        let is_wanted = self.patterns == [ALL_FILES]
            || self.is_new(entry)
            || self.patterns.contains(&pattern(&entry.path));

        // A held call never returns, and the kernel's own writes have no thread.
        let has_thread = entry.outcome != Outcome::Held && entry.thread != 0;
        (is_wanted && has_thread).then(|| (self.take)(entry.thread, entry.call, &entry.path))
    }

    fn is_new(&self, entry: &Entry) -> bool {
        let mut new_files = lock(&self.new_files);
        if entry.call == DiskCall::Create {
            if new_files.len() >= MOST_NEW_FILES {
                new_files.clear();
            }
            new_files.insert(entry.path.clone(), FIRST_CALLS);
        }

        let Some(left) = new_files.get_mut(&entry.path).filter(|left| **left > 0) else {
            return false;
        };
        *left -= 1;
        true
    }
}

/// The calls since the last power loss, the oldest first. A clone shares them, so it is quick.
#[derive(Clone, Debug, Default)]
pub(super) struct CallLog(VecDeque<Arc<Entry>>);

/// Calls of an excerpt, by their positions in the log.
type Chosen = BTreeMap<usize, LoggedCall>;

impl CallLog {
    pub(super) fn push(&mut self, entry: Entry) {
        if self.0.len() == MOST_CALLS {
            self.0.pop_front();
        }
        self.0.push_back(Arc::new(entry));
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.0.iter().map(Arc::as_ref)
    }

    /// Notes that the last sync of a thread has made its file durable.
    pub(super) fn finish_sync(&mut self, thread: u32) {
        if let Some(sync) = self
            .0
            .iter_mut()
            .rfind(|entry| entry.is_open_sync_of(thread))
        {
            Arc::make_mut(sync).outcome = Outcome::Done;
        }
    }

    /// Removes the last sync of a thread, which has waited outside the disk, and will come again.
    pub(super) fn withdraw_sync(&mut self, thread: u32) {
        if let Some(sync) = self
            .0
            .iter()
            .rposition(|entry| entry.is_open_sync_of(thread))
        {
            self.0.remove(sync);
        }
    }

    /// Returns the last calls on these files, also under their earlier names, and the syncs of other files between them.
    ///
    /// With `is_trapped`, it also has the calls on either side of the crash point, and the earlier ones on their files.
    pub(super) fn excerpt(
        &self,
        files: &[PathBuf],
        is_trapped: bool,
        crash: Instant,
    ) -> Vec<LoggedCall> {
        let around = is_trapped.then(|| self.around_crash_point());
        let around = Vec::from_iter(around.into_iter().flatten().flatten());

        let mut chosen = Chosen::new();
        let trapped_files = around.iter().map(|position| &self.0[*position].path);
        for file in files.iter().chain(trapped_files) {
            self.choose_calls_on(file.clone(), crash, &mut chosen);
        }
        for position in around {
            let call = || self.0[position].logged(crash, true);
            chosen
                .entry(position)
                .or_insert_with(call)
                .is_at_crash_point = true;
        }

        let starts = Vec::from_iter(chosen.keys().copied());
        let ends = starts.iter().skip(1).copied().chain([self.0.len()]);
        for (start, end) in starts.iter().zip(ends) {
            self.choose_syncs(start + 1..end, crash, &mut chosen);
        }

        // Other threads may go on for a moment, but the crash comes before the held call.
        let mut calls = Vec::from_iter(chosen.into_values());
        calls.sort_by_key(|call| call.outcome == Outcome::Held);
        calls
    }

    /// Returns the positions of the first held call, and of the call of its thread before it.
    fn around_crash_point(&self) -> [Option<usize>; 2] {
        let is_held = |entry: &Entry| entry.outcome == Outcome::Held;
        let held = self.entries().position(is_held);
        let mut earlier = self.0.range(..held.unwrap_or(self.0.len()));

        let last = earlier.len().checked_sub(1);
        let own =
            held.and_then(|held| earlier.rposition(|entry| entry.thread == self.0[held].thread));
        [own.or(last), held]
    }

    fn choose_calls_on(&self, file: PathBuf, crash: Instant, chosen: &mut Chosen) {
        let mut names = vec![file];
        let mut calls: Vec<(usize, LoggedCall)> = Vec::new();

        for (position, entry) in self.0.iter().enumerate().rev() {
            if entry.outcome == Outcome::Held || !names.contains(&entry.path) {
                continue;
            }

            let call = entry.logged(crash, true);
            if calls
                .last_mut()
                .is_some_and(|(_, later)| merge(&call, later))
            {
                continue;
            }
            if calls.len() == MOST_OF_FILE {
                // A name can be lost long after the call that made it.
                let mut all = self.0.iter().enumerate();
                let named = all.rfind(|(_, entry)| {
                    entry.call.changes_name()
                        && entry.outcome == Outcome::Done
                        && entry.path == names[0]
                });
                calls.extend(named.map(|(position, entry)| (position, entry.logged(crash, true))));
                break;
            }
            names.extend(entry.from.clone());
            calls.push((position, call));
        }
        chosen.extend(calls);
    }

    /// Chooses among the syncs at these positions. One of a directory above a chosen file says most.
    fn choose_syncs(&self, positions: Range<usize>, crash: Instant, chosen: &mut Chosen) {
        let mut synced: HashMap<&Path, (usize, u32)> = HashMap::new();
        for (position, entry) in positions.clone().zip(self.0.range(positions)) {
            if entry.call == DiskCall::Sync && entry.outcome == Outcome::Done {
                let (last, times) = synced.entry(&entry.path).or_default();
                *last = position;
                *times += 1;
            }
        }

        let covers_chosen = |path: &Path| {
            let mut own = chosen.values().filter(|call| call.is_own);
            path == Path::new(WHOLE_DISK) || own.any(|call| Path::new(&call.path).starts_with(path))
        };
        let mut synced = Vec::from_iter(synced);
        synced.sort_by_cached_key(|(path, (last, _))| (!covers_chosen(path), *last));

        for (_, (position, times)) in synced.into_iter().take(MOST_SYNCED) {
            let sync = self.0[position].logged(crash, false);
            chosen.insert(position, LoggedCall { times, ..sync });
        }
    }
}

/// Counts a write as part of the next one on its file. Returns false for other calls.
fn merge(earlier: &LoggedCall, later: &mut LoggedCall) -> bool {
    let is_write =
        |call: &LoggedCall| call.call == DiskCall::Write && call.outcome == Outcome::Done;
    if !is_write(earlier) || !is_write(later) || earlier.path != later.path {
        return false;
    }

    if let (Some(added), Some(bytes)) = (&earlier.bytes, &mut later.bytes) {
        *bytes = bytes.start.min(added.start)..bytes.end.max(added.end);
    }
    later.times += 1;
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::sync_counts::{self, SyncCounts};

    /// Reads calls such as `rename tmp meta`. One that ends with `!` is held, and a sync with `?` does not finish.
    fn log(calls: &[&str]) -> CallLog {
        use crate::util::word::Word as _;

        let mut log = CallLog::default();
        for line in calls {
            let words = Vec::from_iter(line.trim_end_matches(['!', '?']).split(' '));
            let call = DiskCall::named(words[0]).unwrap();

            let mut entry = Entry::new(call, words[words.len() - 1].into(), 1);
            entry.from = (words.len() == 3).then(|| words[1].into());
            if line.ends_with('!') {
                entry.outcome = Outcome::Held;
            }
            log.push(entry);

            if call == DiskCall::Sync && !line.ends_with('?') {
                log.finish_sync(1);
            }
        }
        log
    }

    fn excerpt(log: &CallLog, files: &[PathBuf], is_trapped: bool) -> Vec<String> {
        let calls = log.excerpt(files, is_trapped, Instant::now()).into_iter();
        Vec::from_iter(calls.map(|call| format!("{call} x{} {:?}", call.times, call.outcome)))
    }

    #[test]
    fn syncs_count_for_all_files_of_a_pattern() {
        for (calls, expected) in [
            ("write s-1, write s-1, sync s-1, write s-2", [1, 2, 1]),
            ("sync s-1, write s-1, sync s-1?, sync other", [0, 0, 1]),
            ("write s-1, write s-2, write other, sync *", [2, 2, 0]),
            ("write s-1, write s-1, write t, rename t s-1", [0, 0, 1]),
            ("write s-1, delete s-1", [0, 0, 0]),
        ] {
            let log = log(&Vec::from_iter(calls.split(", ")));
            let mut by_pattern = BTreeMap::from([("s-*".into(), SyncCounts::default())]);
            sync_counts::add(log.entries(), &mut by_pattern);

            let counts = by_pattern["s-*"];
            let found = [counts.syncs, counts.synced, counts.unsynced];
            assert_eq!(found, expected, "{calls}");
        }
    }

    #[test]
    fn an_excerpt_follows_a_rename_and_has_the_syncs_between() {
        let log = log(&[
            "sync wal",
            "create d/tmp",
            "write d/tmp",
            "write wal",
            "write d/tmp",
            "rename d/tmp d/meta",
            "sync wal",
            "sync other",
            "sync wal",
            "sync d",
            "sync d/meta?",
        ]);

        assert_eq!(
            excerpt(&log, &["d/meta".into()], false),
            [
                "create d/tmp x1 Done",
                "write d/tmp x2 Done",
                "rename d/tmp to d/meta x1 Done",
                "sync other x1 Done",
                "sync d x1 Done",
                "sync d/meta x1 Unfinished",
            ]
        );
    }

    #[test]
    fn an_excerpt_of_a_crash_point_has_the_calls_on_either_side() {
        let log = log(&["write wal", "create pid", "write pid!", "write wal!"]);

        assert_eq!(
            excerpt(&log, &[], true),
            ["create pid x1 Done", "write pid x1 Held"]
        );
    }

    #[test]
    fn the_log_and_an_excerpt_are_bounded() {
        let log = log(&["write wal", "sync wal"].repeat(MOST_CALLS));

        assert_eq!(log.0.len(), MOST_CALLS);
        assert_eq!(excerpt(&log, &["wal".into()], false).len(), MOST_OF_FILE);
    }
}
