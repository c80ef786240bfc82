//! Answers the system calls that a private clock intercepts.

use std::io;
use std::sync::Arc;

use super::{Clock, inject, waits};
use crate::seccomp::{Call, Interceptor, Job, Pattern};

impl Interceptor for Clock {
    fn patterns(&self) -> Vec<Pattern> {
        [inject::patterns(), waits::patterns()].concat()
    }

    fn answer(self: Arc<Self>, call: Call) -> Option<Job> {
        let work: fn(&Clock, Call) = match inject::is_exec(&call) {
            // The tracer of this call waits for the answer.
            true if inject::opens_page(&call) => {
                return Some(Box::new(move || call.reply_with_file(self.page.file())));
            }
            true => inject::follow,
            false if waits::ends_frame(&call) => |_: &Clock, call| drop(waits::end_frame(call)),
            false if waits::may_be_wrong(&self, &call) => convert,
            false => return None,
        };
        Some(Box::new(move || {
            self.turns.clone().run(Box::new(move || work(&self, call)))
        }))
    }
}

/// Converts a wait. After an error the kernel gets it as it is, and reports a wrong argument itself.
fn convert(clock: &Clock, call: Call) {
    let thread = call.thread;
    if let Err(error) = waits::convert(clock, call)
        && error.kind() == io::ErrorKind::PermissionDenied
    {
        let program = name(thread);
        let _ = (clock.missed).set(format!(
            "waits of {program} kept the true time: ptrace was refused ({error})"
        ));
    }
}

pub(super) fn name(thread: i32) -> String {
    crate::trace::name_of(nix::unistd::Pid::from_raw(thread))
}
