//! Hosts on one machine: processes, namespaces, links, disks and clocks, and the means to break them.
//!
//! | type | makes | and breaks it with |
//! |---|---|---|
//! | [`process::ProcessTree`] | a command and all its descendants, in [`process::Surroundings`] | `kill`, `ask_to_end`, `pause`, `limit` |
//! | [`links::Links`] | directed links, as proxies or as a packet switch | `want` and a [`links::Rule`] |
//! | [`disk::Disk`] | a file system over a directory | `lose_power`, `want` and a [`disk::Rule`], `arm` and a [`disk::Trap`] |
//! | [`clock::Clock`] | a private clock | `set_offset`, `set_rate` |
//! | [`failpoint::Failpoints`] | breakpoints in running programs | `arm`, which holds one thread at a function |
//! | [`shim::Shim`] | a preloaded library, for machines without FUSE | `set_disk_full`, `set_sync_error` |
//!
//! [`isolation::act`] runs a function in namespaces, so that nothing outlives it. [`container`] gives a command a root of its
//! own. [`stacks::Stacks`] shows where threads are, and [`coverage`] where they have been. Each function named `problem` says why this machine lacks a feature. Rules
//! and pauses have an owner, which is any number, so overlapping faults end independently.
//!
//! Three programs greet a server and write two files. One has its link cut, and then all lose power:
//!
//! ```
//! use sandbox::disk::{Disk, DiskModel, Loss};
//! use sandbox::links::{LinkId, Links, Route, Rule};
//! use sandbox::process::{ProcessTree, Surroundings};
//! use std::{fs, net::TcpListener, process::Command};
//!
//! # if sandbox::disk::problem().is_some() {
//! #     assert!(std::env::var_os("NOTHING_LEFT_OUT").is_none(), "the example needs FUSE");
//! #     return Ok(eprintln!("LEFT OUT: the example needs FUSE"));
//! # }
//! let (data, logs) = (tempfile::tempdir()?, tempfile::tempdir()?);
//! let disk = Disk::mount(data.path(), DiskModel::default())?;
//! let server = TcpListener::bind("127.0.0.1:0")?;
//! let (listen, target) = ("127.0.0.1:0".parse()?, server.local_addr()?);
//! let links = Links::start(&[1, 2, 3].map(|from| Route { id: LinkId { from, to: 0 }, listen, target }))?;
//! let (owner, from, to) = (1, 3, 0);
//! links.want(owner, from, to, Rule::Drop);
//!
//! let mut programs = Vec::new();
//! for n in 1..=3 {
//!     let port = links.address(n, 0).unwrap().port();
//!     let script = format!("echo a >kept{n}; sync kept{n}; echo b >lost{n}; echo hi >/dev/tcp/127.0.0.1/{port}; sleep 60");
//!     let mut command = Command::new("bash");
//!     command.args(["-c", &script]).current_dir(data.path());
//!     programs.push(ProcessTree::spawn(Surroundings::default(), command, &logs.path().join("log"))?);
//! }
//! let total = || links.counters().total();
//! while total().passed.bytes + total().dropped.bytes < 9 {
//!     assert_eq!(programs[0].exit()?, None);
//!     std::thread::sleep(std::time::Duration::from_millis(10));
//! }
//! assert_eq!(total().dropped.bytes, 3);
//!
//! programs.iter().try_for_each(|program| program.kill().map(drop))?;
//! disk.lose_power(Loss::All, 1)?;
//! let read = |name| fs::read_to_string(data.path().join(name)).unwrap_or_default();
//! assert_eq!([read("kept1"), read("lost1")], ["a\n", ""]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Modules
//!
//! A module imports only from lower modules, in the order that `harness/tests/tidy/order.rs` lists.
//!
//! | module | what it holds |
//! |---|---|
//! | `isolation`, `process`, `container` | namespaces, process trees and containers |
//! | `links` | proxies, or a packet switch, between the nodes |
//! | `disk`, `shim` | the FUSE disk, which passes its calls on to `recording`, and the preloaded library for machines without FUSE |
//! | `processor`, `seccomp`, `trace`, `clock` | intercept system calls and instructions, and give each node its own clock |
//! | `symbols`, `functions`, `coverage`, `stacks`, `failpoint` | find the functions of a program, and stop or observe threads in them |
//!
//! The harness's binary embeds the preloaded library, because Cargo installs no libraries. `build.rs` builds the library, and the
//! harness writes a copy into each run's directory.

pub mod clock;
pub mod container;
pub mod coverage;
pub mod descriptors;
pub mod disk;
mod executable;
pub mod failpoint;
mod functions;
pub mod isolation;
pub mod links;
pub mod process;
mod processor;
pub mod seccomp;
pub mod shim;
pub mod stacks;
mod symbols;
mod trace;
#[doc(hidden)]
pub mod util;
