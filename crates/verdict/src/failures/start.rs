//! Tells a crash at the start from a start that failed because of the system file or a busy machine.

use std::path::Path;

use nix::sys::signal::Signal;

use crate::failures::detection::Source;
use crate::failures::{Class, Detection, incidents};
use records::run::cause::{Cause, Sign};

/// Signals that a program brings on itself. Others, such as SIGKILL, may come from the machine.
const FATAL_SIGNALS: [Signal; 6] = [
    Signal::SIGSEGV,
    Signal::SIGABRT,
    Signal::SIGBUS,
    Signal::SIGILL,
    Signal::SIGFPE,
    Signal::SIGTRAP,
];

impl Detection {
    /// Describes why a node did not start. `summary` stands in if nothing says that.
    pub fn failed_start(cause: &Cause, summary: &str, directory: &Path) -> Detection {
        let Some(mut detection) = Detection::cause(cause, directory) else {
            let unexplained = Detection::summarized(Class::Crash, summary, summary);
            return Detection {
                incident: incidents::of_cause(cause),
                ..unexplained
            };
        };

        if is_crash(cause) {
            detection.source = Source::Panic;
        }
        detection
    }
}

fn is_crash(cause: &Cause) -> bool {
    let sign = cause.line.as_ref().map(|line| line.sign);
    let Some(end) = &cause.end else {
        // A node may survive a line that matches a pattern of the system file.
        return sign == Some(Sign::Panic);
    };

    let signal = end.status.signal();
    let is_fatal = signal.is_some_and(|signal| FATAL_SIGNALS.contains(&signal));

    is_fatal || sign >= Some(Sign::Panic)
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::run::cause::{End, Kind, LogLine, Status};

    fn cause(status: Option<Status>, sign: Sign) -> Cause {
        Cause {
            kind: Kind::FailedStart,
            node: "n1".into(),
            time_ns: 0,
            exit: None,
            end: status.map(|status| End {
                program: None,
                status,
            }),
            waits_for: None,
            former: None,
            probed: None,
            site: Default::default(),
            line: Some(LogLine {
                log: "nodes/n1.log".into(),
                offset: 0,
                number: 1,
                text: String::new(),
                message: String::new(),
                place: Vec::new(),
                function: None,
                sign,
            }),
        }
    }

    #[test]
    fn only_a_panic_or_a_fatal_signal_makes_a_failed_start_a_crash() {
        for (status, sign, expected) in [
            (Some(Status::Code(2)), Sign::Panic, true),
            (Some(Status::Code(2)), Sign::Pattern, true),
            (Some(Status::Signal(11)), Sign::LastLine, true),
            (Some(Status::Code(134)), Sign::LastLine, true),
            (None, Sign::Panic, true),
            (Some(Status::Code(1)), Sign::Fatal, false),
            (Some(Status::Code(11)), Sign::Error, false),
            (Some(Status::Signal(9)), Sign::LastLine, false),
            (None, Sign::Pattern, false),
        ] {
            assert_eq!(
                is_crash(&cause(status, sign)),
                expected,
                "{status:?} {sign:?}"
            );
        }
    }
}
