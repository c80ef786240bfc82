//! Calls of the user's commands as processes. One that runs on a node shares its network, clock and disk, and pauses and dies
//! with it.

use std::io;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};

use sandbox::process::{ProcessTree, Surroundings};

use crate::ProcessControl;
use records::node::{CLIENTS, NodeId};
use stdx::sync::lock;

/// Processes whose end is not that of their host.
pub struct Guest {
    /// The processes.
    pub tree: ProcessTree,
    /// Name and number of its call, as in the log of the commands.
    pub(crate) call: Option<String>,
    has_lost_host: AtomicBool,
    is_expendable: AtomicBool,
    was_killed_at_request: AtomicBool,
}

impl Guest {
    /// Returns true if its node has ended since it started.
    pub fn has_lost_host(&self) -> bool {
        self.has_lost_host.load(Relaxed)
    }

    /// Says whether the test must tolerate its death anyway.
    pub fn set_expendable(&self, is_expendable: bool) {
        self.is_expendable.store(is_expendable, Relaxed);
    }

    /// Returns true if the test must tolerate its death anyway.
    pub fn is_expendable(&self) -> bool {
        self.is_expendable.load(Relaxed)
    }

    /// Kills it for a fault that holds one of its requests.
    ///
    /// # Errors
    /// A process hangs in the kernel.
    pub fn kill_at_request(&self) -> io::Result<()> {
        self.was_killed_at_request.store(true, Relaxed);
        self.tree.kill().map(drop)
    }

    /// Returns true after [`Guest::kill_at_request`].
    pub fn was_killed_at_request(&self) -> bool {
        self.was_killed_at_request.load(Relaxed)
    }

    pub(crate) fn end_with_host(&self) -> io::Result<()> {
        self.has_lost_host.store(true, Relaxed);
        self.tree.kill().map(drop)
    }
}

/// The guests of a run, each with its node.
#[derive(Default)]
pub(crate) struct Guests(Mutex<Vec<(Option<NodeId>, Weak<Guest>)>>);

impl Guests {
    /// See [`ProcessControl::guest_at`].
    pub(crate) fn at(&self, node: Option<NodeId>, port: u16) -> Option<Arc<Guest>> {
        let guests = lock(&self.0).clone();
        let there = guests.iter().filter(|(host, _)| *host == node);
        there
            .filter_map(|(_, guest)| guest.upgrade())
            .find(|guest| guest.tree.has_port(port))
    }
}

impl ProcessControl<'_> {
    /// Returns true while a fault may make the programs of a node fail, such as a disk that returns errors.
    pub fn is_impaired(self, node: NodeId) -> bool {
        !self.0.member(node).may_end_by.is_empty()
    }

    /// Returns the command on a node, or else among the clients, that has a connection from this port.
    pub fn guest_at(self, node: Option<NodeId>, port: u16) -> Option<Arc<Guest>> {
        self.0.guests.at(node, port)
    }

    /// Starts a command on a node, or else among the clients. Returns `None` if the node is down or paused.
    ///
    /// # Errors
    /// The command cannot be started.
    pub fn host(
        self,
        node: Option<NodeId>,
        command: Command,
        call: Option<&str>,
        log: &Path,
    ) -> io::Result<Option<Arc<Guest>>> {
        let spawn = |surroundings| {
            let tree = ProcessTree::spawn(surroundings, command, log)?;
            tree.outlive_first();
            let guest = Arc::new(Guest {
                tree,
                call: call.map(String::from),
                has_lost_host: AtomicBool::new(false),
                is_expendable: AtomicBool::new(false),
                was_killed_at_request: AtomicBool::new(false),
            });

            let mut guests = lock(&self.0.guests.0);
            guests.retain(|(_, earlier)| earlier.strong_count() > 0);
            guests.push((node, Arc::downgrade(&guest)));
            io::Result::Ok(guest)
        };
        let Some(node) = node else {
            let network = self.0.links.namespace(CLIENTS.0);
            return spawn(Surroundings {
                network,
                ..Surroundings::default()
            })
            .map(Some);
        };
        let mut member = self.0.member(node);
        if !member.is_running() || member.stopped_since.is_some() {
            return Ok(None);
        }
        let guest = spawn(Surroundings {
            gate: self.gate_for_guest(node),
            ..self.surroundings(node)
        })?;
        member
            .process
            .iter_mut()
            .for_each(|processes| processes.receive(guest.clone()));
        Ok(Some(guest))
    }
}
