//! Judges histories: could a correct database have given these replies to its clients?
//!
//! The library opens no socket, spawns no process and reads no clock.
//!
//! ```
//! use checker::{AnomalyKind, Checker, Valid, history::jsonl, linearizable::Linearizable};
//!
//! let lines = r#"{"process":0,"type":"invoke","f":"write","key":"x","value":1}
//! {"process":0,"type":"ok","f":"write","key":"x","value":1}
//! {"process":1,"type":"invoke","f":"read","key":"x","value":null}
//! {"process":1,"type":"ok","f":"read","key":"x","value":null}
//! "#;
//! let recorded = jsonl::read("history.jsonl", lines.as_bytes())?;
//! let verdict = Linearizable::default().check(&recorded.history);
//! assert_eq!(verdict.valid, Valid::No);
//! assert_eq!(verdict.violations[0].anomaly, "stale read");
//! assert_eq!(verdict.violations[0].kind(), Some(AnomalyKind::StaleRead));
//! # Ok::<(), jsonl::ReadError>(())
//! ```
//!
//! These calls are stable:
//!
//! | call | use |
//! |---|---|
//! | `history::open`, `History::new`, `history::Recorder` | read a history, build one from events, or record one as it happens |
//! | `linearizable::Linearizable::check`, `linearizable::objects::Objects::check` | a verdict on registers (`Linearizable`) or on any built-in model (`Objects`) |
//! | `linearizable::objects::Objects::answer_within` | only yes, no or unknown; faster, because it explains nothing |
//! | `…::check_with_budget(history, factor)` | a verdict with `factor` times the usual limits of the search |
//! | `…::check_within(history, &Meter::new(&stop))` | a verdict within a budget. Your function `stop` says when to give up; `Meter::with_threads` allows threads |
//! | `invariants::Invariants::of(invariant).check` | a verdict on a weaker promise |
//! | `Violation::kind` | what is wrong, as an `AnomalyKind` |
//! | `online::Online` | takes events during a run, and reports each violation as soon as it is certain |
//! | `promises::Promises::of` | how stale reads were, and which session guarantees held |
//! | `linearizable::general::search`, `linearizable::general::certifies` | check a model of your own; verify an order independently |
//!
//! # Modules
//!
//! A module imports only from lower modules, in the order that `harness/tests/tidy/order.rs` lists. These are the largest:
//!
//! | module | what it holds |
//! |---|---|
//! | `history/input` | turns the bytes of a file into text |
//! | `history/formats` | one event parser for each format |
//! | `history/rules` | validation for all formats: field names, order, processes, keys |
//! | `invariants` | checks objects that promise less than linearizability, without searching for an order |
//! | `linearizable/search` | searches that work for any model |
//! | `linearizable/register` | faster engines for registers |
//! | `linearizable/exact` | near-linear algorithms, one for each data type |
//! | `linearizable/minimize` | reduces an invalid history to a few operations |
//! | `linearizable/explain` | names anomalies and describes them in words |
//! | `isolation` | builds the dependency graph of transactions, and searches it for cycles |
//! | `isolation/proof` | verifies each cycle against the history, without using the graph |
//! | `isolation/orders` | tries the possible orders of writes, where the reads do not reveal the order |

mod anomaly;
pub mod availability;
mod coverage;
pub mod enough;
pub mod explain;
mod hash;
pub mod history;
pub mod invariants;
pub mod isolation;
pub mod limits;
pub mod linearizable;
pub mod models;
pub mod online;
mod packed;
pub mod parallel;
pub mod promises;
pub mod sequential;
pub mod stats;
pub mod terminal;
pub mod verdict;
pub mod whitebox;
mod words;

pub use anomaly::AnomalyKind;
pub use history::{Event, History, Kind, Malformed, Operation, Outcome, Process};
pub use verdict::{Checker, Involved, NO_EVENT, Undecided, Valid, Verdict, Violation};
