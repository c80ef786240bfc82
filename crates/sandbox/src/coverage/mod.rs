//! Which functions of a program have run. The tracers of many runs write to one folder, and a [`Ledger`] reads it.

mod hits;
pub(crate) mod ledger;

use std::fmt;

use serde::{Deserialize, Serialize};

pub(crate) use hits::Hits;
pub use ledger::{Ledger, News};
pub use sandbox_types::coverage::{Function, Program, Rule, is_address};
pub(crate) use sandbox_types::coverage::{IN_FILE, OR};

/// A program that ran without breakpoints. None of its functions is known to be unreached.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Gap {
    /// Name of its file.
    pub program: String,
    /// Why it had none.
    pub reason: Reason,
}

/// Why a program is not measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// It is Java, Erlang, Python or the like.
    VirtualMachine,
    /// The machine forbids ptrace, or forbids it for this process.
    NoPtrace,
    /// It has a sanitizer, or uses ptrace.
    TracesItself,
    /// The user has turned tracing off.
    Declined,
    /// Its file shows no function of its own.
    NoFunctions,
    /// A process began before its tracer was ready, or its hits could not be stored.
    Missed,
    /// The tracer has withheld a SIGTRAP that may have been fatal only because of a breakpoint.
    UsesTrap,
}

impl fmt::Display for Reason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Reason::VirtualMachine => "it is an interpreter or a language's virtual machine (coverage.own can name its native libraries)",
            Reason::NoPtrace => "this machine forbids tracing it with ptrace",
            Reason::TracesItself => "it has a sanitizer or uses ptrace itself",
            Reason::Declined => "the system file sets log.crash_stacks = false",
            Reason::NoFunctions => "its file shows no function of its own",
            Reason::Missed => "the tracer missed a part of a run",
Reason::UsesTrap => "it got a SIGTRAP of its own, which the tracer withheld (test it with --no-coverage)",
        })
    }
}
