//! Decides whether one piece of code has left two files unsynced. They are one bug then.
//!
//! The same line must write both. It must have the same callers, or its function must also create the files. Without
//! stacks, files of one type in one directory count as one. So do files of the same name in different directories,
//! and those that are named after keys.

use std::path::Path;

use sandbox_types::disk::{DiskCall, StackFrame, pattern};

use records::plan::culprits;
use records::run::inspection::CrashCalls;

/// Returns true if the same code writes the files of both patterns.
pub(super) fn writes_both(crash: Option<&CrashCalls>, file: &str, other: &str) -> bool {
    let stack = |file, kind| crash.map_or_default(|crash| last_stack(crash, file, kind));
    let left = stack(file, DiskCall::Write);
    let right = stack(other, DiskCall::Write);

    // Scripts and Java have no stacks.
    if left.is_empty() || right.is_empty() {
        return are_siblings(file.as_ref(), other.as_ref());
    }

    // All files of a program may go through one wrapper of `write`. Its callers tell them apart, unless it also creates
    // the file, and so is the one that must sync it.
    let is_same_function = |one: &StackFrame, other: &StackFrame| {
        one == other || one.function.is_some() && one.function == other.function
    };
    let has_same_callers = left
        .iter()
        .zip(&right)
        .all(|(one, other)| is_same_function(one, other));
    let creation = stack(file, DiskCall::Create);
    let creates_it = creation
        .first()
        .is_some_and(|frame| is_same_function(frame, left[0]));

    left[0] == right[0] && (has_same_callers || creates_it)
}

/// Returns the program's own frames of the last such call on a file, also under its name before a rename.
fn last_stack<'a>(crash: &'a CrashCalls, file: &str, kind: DiskCall) -> Vec<&'a StackFrame> {
    let mut earlier_name = None;

    for call in crash.calls.iter().rev() {
        if earlier_name != Some(&call.path) && !culprits::covers(file, &pattern(call.path.as_ref()))
        {
            continue;
        }
        if call.call == kind && !call.stack.is_empty() {
            return call
                .stack
                .iter()
                .filter(|frame| !frame.is_runtime)
                .collect();
        }
        earlier_name = call.from.as_ref().or(earlier_name);
    }
    Vec::new()
}

/// Returns true for files of one type in one directory. A number, as in `log.*`, is no type.
fn are_siblings(file: &Path, other: &Path) -> bool {
    let has_type = file.extension().is_some_and(|extension| extension != "*");
    has_type && file.extension() == other.extension() && file.parent() == other.parent()
}
