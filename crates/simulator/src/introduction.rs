//! Introduces nodes to each other when they connect, as the transport of a real node does. A node
//! does not listen to a peer that has lost its disk.

use node::raft::NodeId;
use node::storage::StorageError;

use crate::disk::Disk;
use crate::injection::MILLISECOND;
use crate::network::{Link, MAX_NODES};
use crate::world::{Event, World};

/// Which nodes have introduced themselves to which.
#[derive(Debug, Default)]
pub struct Introductions {
    /// The starts of both nodes between which each link was opened; 0 if it never was.
    open: [[(u64, u64); MAX_NODES]; MAX_NODES],
    /// Number of the disk with which each node, second, was first accepted by each other, first.
    first: [[Option<u64>; MAX_NODES]; MAX_NODES],
}

impl World {
    /// Reports whether the receiver listens to what the sender says on this link. Both decide this
    /// by their records of each other's disk, once for each pair of their processes.
    pub fn listens(&mut self, link: Link) -> bool {
        let (from, to) = link;
        let place = (usize::from(to.0), usize::from(from.0));
        let starts = (self.process(from).boot, self.process(to).boot);
        if self.introductions.open[place.0][place.1] == starts && starts.0 > 0 {
            return true;
        }
        let (Some(sender), Some(receiver)) = (&self.process(from).known, &self.process(to).known)
        else {
            return false;
        };
        if !self.process(to).is_up() {
            // The message is lost, unless the receiver starts before it arrives.
            return !self.process(from).is_stranger();
        }
        // The sender says which disk it knows of the receiver.
        if sender.of(to).is_some_and(|disk| disk != receiver.own()) {
            return false;
        }
        let accepted = receiver.admits(from, sender.own());
        if self.process(to).disk.is_dead() {
            self.fail_in_write(to);
            return false;
        }
        match accepted {
            Ok(true) => {}
            Ok(false) => {
                self.coverage.strangers_refused += 1;
                return false;
            }
            Err(StorageError::Full) => return false,
            Err(StorageError::Broken(error)) => {
                self.broken(to, &error);
                return false;
            }
        }
        let number = self.process(from).disk.number();
        let first = *self.introductions.first[place.0][place.1].get_or_insert(number);
        if first != number && !self.process(to).is_stranger() {
            let what = format!("{to} listens to {from}, which has lost its disk");
            self.object("V03", what);
        }
        self.introductions.open[place.0][place.1] = starts;
        true
    }

    /// Starts a node with an empty disk, as if its data directory was not mounted. Does nothing if
    /// the other nodes would not notice that, or if the change of members hides who is a minority.
    pub fn lose_disk(&mut self, id: NodeId) {
        let known = self.processes.iter().all(|process| {
            let record = process.known.as_ref();
            process.id == id || record.is_some_and(|record| record.of(id).is_some())
        });
        let sound = |process: &crate::process::Process| {
            !process.is_stranger() && process.flipped.is_none() && process.known.is_some()
        };
        if self.scenario.swarm.changes
            || self.processes.len() < 2
            || !known
            || !self.processes.iter().all(sound)
        {
            return;
        }
        self.crash(id);
        let process = self.process_mut(id);
        if process.is_up() {
            return;
        }
        let empty = Disk::another(process.disk.number() + 1);
        process.missing = Some(std::mem::replace(&mut process.disk, empty));
        self.coverage.disks_lost += 1;
        self.say(format_args!("{id} finds an empty disk"));
        self.after(10 * MILLISECOND, Event::Restart(id));
    }

    /// Gives a node its own disk back and starts it again.
    pub fn return_disk(&mut self, id: NodeId) {
        if !self.process(id).is_stranger() {
            return;
        }
        self.crash(id);
        let process = self.process_mut(id);
        if let Some(own) = process.missing.take() {
            process.disk = own;
            process.known = None;
        }
        self.say(format_args!("{id} has its disk back"));
        self.restart(id);
    }
}
