//! Judges a run from its files, and many runs from their journal. It starts no process.
//!
//! ```text
//! checks ─► failures ─► excuses ─► the verdict and its exit code
//!              └─► accounts, findings
//! ```
//!
//! A module imports only from the modules above it in this table. `harness/tests/tidy/order.rs` enforces that order, so add
//! each new module there.
//!
//! | module | what it holds |
//! |---|---|
//! | `metrics` | the figures of a run: latencies, outages, leaders and the times of faults |
//! | `scratch`, `keep`, `repeats` | decide when a check spills to a file, which files stay after it, and how a run compares with others of its plan |
//! | `failures` | the type `CheckFailure` with its evidence, and its constructors in `kinds`. Joins those into the failures of a run, and decides which failures are the same, and which a known entry excuses |
//! | `checks` | checks that need more than the history; `catalogue` lists them all. `copies` joins a copy to the first run's history, and gives that run the ordinary checks. The submodule `obligations` makes the verdict |
//! | `findings` | findings, their experiments and their states, as a pure function of the records of runs. The submodule `coverage` sums up the reached functions in the same way |
//! | `accounts` | gathers what else a run shows about a failure: nearby operations, suspects, leaders, log lines and stacks. `frames` joins each step with the state that followed it, and finds the first wrong frame |
//! | `record` | reads a finished run into its line of a journal |
//!
//! # Who decides what
//!
//! | question | the only place that answers it |
//! |---|---|
//! | Which `CheckFailure` is a violation of the libraries `checker` and `workloads`? | `checks/clients.rs` and `records::result::library` |
//! | Which detections of one run are one event? | `failures/events` |
//! | Are two different keys the same failure? | `failures/identity.rs`; `findings/identity.rs` adds what a finding needs |
//! | Does an `Excuse` leave the run valid, or unknown? | `failures/excuse.rs` |
//! | What does an overloaded machine excuse? | `checks/overload.rs` |
//! | What does a class of failure mean for the verdict? | `Class::verdict` in `records` |
//! | What is the verdict of a run? | `checks/obligations`: `decide` from the remaining failures and the plan's obligations, and `decide_failed_start` if the cluster did not start |
//! | What must a night show? | `findings/obligations.rs` |
//!
//! The known entries have no say in events or identities. An anomaly that the database's promises allow is no failure, and its check
//! only counts it.
//!
//! A verdict and its keys follow from the run's files. The one other input is the values of the user's secrets, which no file may
//! store: a key has `N` in their place only in a process that knows them.
//!
//! Some checks need the whole history at once, so the checks of a long run keep their heap in a scratch file (see the crate `spill`).
//! Their resident memory stays bounded if they read their data mostly sequentially.

#![allow(missing_docs, reason = "only the harness uses this crate")]

pub mod accounts;
pub mod checks;
pub mod failures;
pub mod findings;
#[doc(hidden)]
pub mod fixture;
pub mod keep;
pub mod metrics;
pub mod record;
pub mod repeats;
pub mod scratch;
