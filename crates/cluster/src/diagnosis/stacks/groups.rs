//! Joins threads with equal stacks, and puts those first that most likely explain a hang.

use std::collections::BTreeMap;

use sandbox::stacks::{Process, Thread};

use records::run::stacks::{Frame, Group, Kind};

/// Most names of one group.
const MOST_NAMES: usize = 4;
/// Parts of the names of functions that wait for a lock, in C, Rust, Go and Java.
const LOCKS: [&str; 8] = [
    "mutex_lock",
    "pthread_rwlock_",
    "lock_contended",
    "read_contended",
    "write_contended",
    "Mutex).Lock",
    "Mutex).RLock",
    "Lock.lock",
];

/// Returns a group for each thread of a process.
pub(super) fn of_process(process: &Process) -> impl Iterator<Item = Group> {
    process.threads.iter().map(
        |Thread {
             sleeps_in, stack, ..
         }| {
            let frames = stack.iter().flat_map(|stack| &stack.frames);
            let frames = frames.map(|frame| Frame {
                function: frame.to_string(),
                place: frame.source.as_ref().unwrap_or(&frame.file).clone(),
            });

            Group {
                kind: Kind::Thread,
                count: 1,
                names: vec![process.title.clone()],
                state: sleeps_in.clone().filter(|_| stack.is_err()),
                frames: frames.collect(),
                is_cut: stack.as_ref().is_ok_and(|stack| !stack.is_complete),
                missing: stack.as_ref().err().copied(),
            }
        },
    )
}

/// Joins equal groups. Threads that wait for a lock come first, then what Go and Java have printed, and then all others.
/// Within each part the order stays, so a main thread leads.
pub(super) fn joined(all: Vec<Group>) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    let mut places = BTreeMap::new();

    for group in all {
        let key = (
            group.kind,
            group.state.clone(),
            group.frames.clone(),
            group.missing,
        );
        let place = *places.entry(key).or_insert(groups.len());
        let Some(known) = groups.get_mut(place) else {
            groups.push(group);
            continue;
        };

        known.count += group.count;
        for name in group.names {
            if known.names.len() < MOST_NAMES && !known.names.contains(&name) {
                known.names.push(name);
            }
        }
    }

    groups.sort_by_key(|group| {
        (
            !is_blocked(group),
            group.kind == Kind::Thread,
            is_housekeeping(group),
        )
    });
    groups
}

fn is_blocked(group: &Group) -> bool {
    let is_lock = |frame: &Frame| LOCKS.iter().any(|lock| frame.function.contains(lock));

    group.state.as_deref() == Some("BLOCKED") || group.frames.iter().any(is_lock)
}

/// Returns true for the threads of a language's runtime, such as its garbage collector.
fn is_housekeeping(group: &Group) -> bool {
    !group.frames.is_empty() && group.frames.iter().all(Frame::is_of_runtime)
}
