//! The files that the harness writes while a run goes on. The checks read only these and the plan.
//!
//! `docs/reference/run-files.md` lists the files that users read. These are the others:
//!
//! | file | content |
//! |---|---|
//! | `ending.json` | input of the checks, such as `main_phase_ended_ns`, `recovered_after_ns`, the reason `not_recovered`, `node_failures`, and the `template` and `commands` that ran |
//! | `build.json` | digests of what was tested, which decide whether a finding can be gone. `files` has the digest of each library and script, by its path |
//! | `accounts.json` | the account of each failure; missing if the run has none |
//! | `messages.jsonl` | the built-in store's messages, in batches: `from`, `to`, and the lists `kind`, `bytes`, `term` and `t` (µs), the last two as differences; `dropped` positions, `late` pairs of position and µs, the count `missed` |
//! | `stacks.txt`, `stacks.jsonl` | the stacks of nodes that hung or crashed, for people and for programs |
//! | `disk-calls.jsonl` | for each power loss that discarded something, and each crash point: the `node`, up to four `files`, what they `lost`, and their last `calls` |
//! | `inspection.json`, `proof/` | what a run found out that inspected a finding's cause |
//! | `debug.log`, `slo.json` | the log of `-v`; the limits of `--slo` |
//! | `images.json` | `name`, `id` and the registry's `digest` of each image |
//! | `compose.yaml` | a copy of the Compose file |
//! | `bin/` | the programs that ran, as hard links where possible |
//! | `nodes/n1.log.times` | the log's length in `bytes` at each `time_ns` |
//! | `nodes/n1.events.jsonl` | the evidence of `node`: sequence number `s`, monotonic time `t`, event `e` |
//! | `assertions.jsonl` | the counts of each assertion, and the malformed records. A later line replaces an earlier one. |
//! | `sdk/n1/`, `sdk/commands/` | `$ANTITHESIS_OUTPUT_DIR` of each host |
//! | `nodes/n1.shim` | shared memory that steers the library that Ordeal preloads into the node |

pub mod assertions;
pub mod backups;
pub mod build;
pub mod calls;
pub mod cause;
pub mod copies;
pub mod cores;
pub mod crash_states;
pub mod evidence;
pub mod history;
pub mod host_facts;
pub mod injection;
pub mod inspection;
pub mod load;
pub mod logs;
pub mod masks;
pub mod messages;
pub mod node_events;
pub mod observation;
pub mod old_data;
pub mod replica;
pub mod role;
pub mod run_end;
pub mod seen;
pub mod stacks;
pub mod steps;
pub mod upgrade;
