//! Faults that are wanted of a disk, and how many calls they have affected.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use glob::Pattern;

use super::tree::Id;
use crate::util::sync::lock;
use disk_model::{PAGE, SECTOR};

/// Call of a program that a fault can affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// Reading a file.
    Read,
    /// Writing to a file, or reserving space for it.
    Write,
    /// Setting the length of a file, or punching a hole into it. A hole takes no space, so a full disk allows that.
    Free,
    /// Writing of a page that a program has changed through a memory map. The kernel does that later, and keeps an
    /// error for the next process that syncs or closes the file.
    WriteBack,
    /// Syncing a file or a folder.
    Sync,
}

/// What goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// A little room is left: the first write that needs new blocks is short, and later ones fail with ENOSPC. A write within
    /// a partly used sector succeeds. So do write-backs: a file system reserves their space when the page is changed.
    Full,
    /// One call fails with EIO: the first of this kind after so many others. The place of a failed read stays unreadable,
    /// because the kernel would otherwise repeat the read and hide the error.
    Fails(Call, u64),
    /// Every call takes this much longer.
    Slow(Duration),
    /// Syncs do not return before the heal.
    Stalls,
    /// Syncs return at once, and make nothing durable.
    Lies,
}

/// Fault of a disk.
#[derive(Clone, Debug)]
pub struct Rule {
    /// What goes wrong.
    pub trouble: Trouble,
    /// Files to which it happens, by their path in the data folder. `None` for all.
    pub files: Option<Pattern>,
}

/// The bytes that a call reads or writes.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) file: Id,
    pub(super) bytes: Range<u64>,
}

/// A rule, with the first call that it has failed or shortened.
#[derive(Debug)]
struct Active {
    rule: Rule,
    first_hit: Option<Place>,
}

/// What happens to one call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Fate {
    /// Time by which it is delayed.
    pub(super) delay: Duration,
    /// True if it waits until no rule stalls it any more.
    pub(super) stalled: bool,
    /// Error with which it fails.
    pub(super) error: Option<i32>,
    /// Bytes that a write stores in place of that error.
    pub(super) room: u64,
    /// True if it only pretends to sync.
    pub(super) lies: bool,
}

impl Fate {
    /// Returns the error with which the call fails.
    pub(super) fn result(self) -> io::Result<()> {
        (self.error).map_or(Ok(()), |error| Err(io::Error::from_raw_os_error(error)))
    }

    /// Returns how many bytes of a write reach the file. A write to a full disk may be short, as `write(2)` allows.
    pub(super) fn written(self, length: usize) -> io::Result<usize> {
        match self.error {
            Some(libc::ENOSPC) if self.room > 0 => Ok(self.room as usize),
            _ => self.result().map(|()| length),
        }
    }

    /// Returns whether the call has to wait.
    pub(super) fn holds_up(self) -> bool {
        self.stalled || !self.delay.is_zero()
    }
}

impl Rule {
    fn hits(&self, paths: &[impl AsRef<Path>]) -> bool {
        let matches = |files: &Pattern| paths.iter().any(|path| files.matches_path(path.as_ref()));
        self.files.as_ref().is_none_or(matches)
    }
}

impl Active {
    /// Returns how many of these bytes fit on a full disk.
    fn room(&self, bytes: &Range<u64>) -> u64 {
        let middle_page = bytes.start.midpoint(bytes.end).next_multiple_of(PAGE);
        let end = if self.first_hit.is_none() && middle_page < bytes.end {
            middle_page
        } else {
            bytes.start.next_multiple_of(SECTOR)
        };
        end.min(bytes.end) - bytes.start
    }

    fn has_failed_at(&self, place: Option<&Place>) -> bool {
        let both = self.first_hit.as_ref().zip(place);
        both.is_some_and(|(hit, place)| {
            hit.file == place.file && place.bytes.contains(&hit.bytes.start)
        })
    }
}

/// Rules of one disk, by owner.
#[derive(Debug, Default)]
pub(super) struct Rules {
    /// False while there is no rule, so that healthy calls cost nothing.
    some: AtomicBool,
    rules: Mutex<BTreeMap<u64, Active>>,
    affected: Mutex<BTreeMap<u64, u64>>,
}

impl Rules {
    pub(super) fn want(&self, owner: u64, rule: Option<Rule>) {
        let mut rules = lock(&self.rules);
        match rule {
            Some(rule) => rules.insert(
                owner,
                Active {
                    rule,
                    first_hit: None,
                },
            ),
            None => rules.remove(&owner),
        };
        self.some.store(!rules.is_empty(), Relaxed);
    }

    pub(super) fn clear(&self) {
        lock(&self.rules).clear();
        self.some.store(false, Relaxed);
    }

    pub(super) fn affected(&self, owner: u64) -> u64 {
        lock(&self.affected).get(&owner).copied().unwrap_or(0)
    }

    /// Returns whether there is any rule.
    pub(super) fn any(&self) -> bool {
        self.some.load(Relaxed)
    }

    /// Returns whether a rule waits for a read to fail it.
    pub(super) fn fails_reads(&self) -> bool {
        let fails =
            |Active { rule, .. }: &Active| matches!(rule.trouble, Trouble::Fails(Call::Read, _));
        self.any() && lock(&self.rules).values().any(fails)
    }

    /// Returns whether the disk is full for all files.
    pub(super) fn is_full(&self) -> bool {
        lock(&self.rules)
            .values()
            .any(|Active { rule, .. }| rule.trouble == Trouble::Full && rule.files.is_none())
    }

    /// Decides about one call to the files with these paths, and counts it for each rule that affects it.
    pub(super) fn decide(&self, call: Call, paths: &[impl AsRef<Path>]) -> Fate {
        self.decide_at(call, paths, None)
    }

    /// Does the same for a call that may read or write at this place.
    pub(super) fn decide_at(
        &self,
        call: Call,
        paths: &[impl AsRef<Path>],
        place: Option<Place>,
    ) -> Fate {
        let mut fate = Fate::default();
        let mut rules = lock(&self.rules);
        for (owner, active) in rules.iter_mut() {
            if !active.rule.hits(paths) {
                continue;
            }
            let room = place.as_ref().map_or(0, |place| active.room(&place.bytes));
            let fits = place
                .as_ref()
                .is_some_and(|place| place.bytes.start + room == place.bytes.end);
            let is_unreadable = call == Call::Read && active.has_failed_at(place.as_ref());

            match &mut active.rule.trouble {
                Trouble::Full if call == Call::Write && !fits => {
                    fate.error = Some(libc::ENOSPC);
                    fate.room = room;
                }
                Trouble::Fails(Call::Read, _) if is_unreadable => {
                    fate.error = Some(libc::EIO);
                    continue;
                }
                Trouble::Fails(kind, left)
                    if *kind == call
                        || *kind == Call::Write && matches!(call, Call::WriteBack | Call::Free) =>
                {
                    *left = left.wrapping_sub(1);
                    if *left != u64::MAX {
                        continue;
                    }
                    fate.error = Some(libc::EIO);
                }
                Trouble::Slow(by) => fate.delay += *by,
                Trouble::Stalls if call == Call::Sync => fate.stalled = true,
                Trouble::Lies if call == Call::Sync => fate.lies = true,
                _ => continue,
            }
            active.first_hit = active.first_hit.take().or(place.clone());
            *lock(&self.affected).entry(*owner).or_default() += 1;
        }
        fate
    }

    /// Returns whether a sync of this file stalls, and counts it for each rule that stalls it.
    pub(super) fn begins_to_stall(&self, path: &Path) -> bool {
        let mut stalls = false;
        for (owner, Active { rule, .. }) in lock(&self.rules).iter() {
            if rule.trouble == Trouble::Stalls && rule.hits(&[path]) {
                *lock(&self.affected).entry(*owner).or_default() += 1;
                stalls = true;
            }
        }
        stalls
    }

    /// Returns whether a rule that fails syncs, or lets them lie, applies to these files.
    pub(super) fn spoils_syncs(&self, paths: &[impl AsRef<Path>]) -> bool {
        lock(&self.rules).values().any(|Active { rule, .. }| {
            matches!(rule.trouble, Trouble::Lies | Trouble::Fails(Call::Sync, _))
                && rule.hits(paths)
        })
    }

    /// Returns whether a sync of these files still stalls.
    pub(super) fn stalls(&self, paths: &[impl AsRef<Path>]) -> bool {
        let stalls =
            |Active { rule, .. }: &Active| rule.trouble == Trouble::Stalls && rule.hits(paths);
        lock(&self.rules).values().any(stalls)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(trouble: Trouble, files: Option<&str>) -> Option<Rule> {
        let files = files.map(|files| Pattern::new(files).unwrap());
        Some(Rule { trouble, files })
    }

    #[test]
    fn a_rule_affects_its_calls_and_files_only() {
        let rules = Rules::default();
        rules.want(1, rule(Trouble::Full, Some("wal/*")));
        rules.want(2, rule(Trouble::Slow(Duration::from_millis(5)), None));
        let fate = rules.decide(Call::Write, &["wal/1"]);
        assert_eq!(
            (fate.error, fate.delay.as_millis()),
            (Some(libc::ENOSPC), 5)
        );
        assert_eq!(rules.decide(Call::Write, &["db"]).error, None);
        assert_eq!(rules.decide(Call::Read, &["wal/1"]).error, None);
        assert_eq!((rules.affected(1), rules.affected(2)), (1, 3));
        rules.want(2, None);
        assert!(rules.any());
        rules.clear();
        assert!(!rules.any());
        assert_eq!(rules.affected(1), 1, "counts outlive the rule");
    }

    #[test]
    fn one_call_fails_and_no_other() {
        let rules = Rules::default();
        rules.want(1, rule(Trouble::Fails(Call::Sync, 2), None));
        let fails = |_| rules.decide(Call::Sync, &["f"]).error.is_some();
        let failed: Vec<bool> = (0..5).map(fails).collect();
        assert_eq!(failed, [false, false, true, false, false]);
        assert_eq!(rules.affected(1), 1);
    }
}
