//! Counts of what happened in the runs. They show whether a simulation tested anything.

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Counts of situations that should occur in some runs.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Coverage { $($(#[$doc])* pub $name: u64,)* }

        impl Coverage {
            /// Adds another run's counts.
            pub fn add(&mut self, other: &Coverage) {
                $(self.$name += other.$name;)*
            }

            /// Returns all counts with their names.
            pub fn all(&self) -> Vec<(&'static str, u64)> {
                vec![$((stringify!($name), self.$name),)*]
            }
        }
    };
}

counters! {
    /// Elections won.
    leaders,
    /// Leaders that stepped down without a higher term, for example because they lost contact with
    /// a majority.
    check_quorum_step_downs,
    /// Committed entries.
    committed,
    /// Entries that a leader of a later term committed.
    committed_of_earlier_terms,
    /// Entries that a node dropped because the leader had others.
    rolled_back,
    /// Dropped entries that were already on the node's disk.
    rolled_back_from_disk,
    /// Appends that a follower refused, with a hint where its log may match.
    conflicts,
    /// Refused appends whose hint skips a whole term.
    conflicts_skipping_a_term,
    /// Refused pre-votes.
    pre_votes_refused,
    /// Refused votes.
    votes_refused,
    /// Messages with which a leader hands over its leadership.
    transfers,
    /// Snapshots that nodes took of their own state.
    snapshots_taken,
    /// Snapshots that nodes installed from a leader.
    snapshots_installed,
    /// Snapshot chunks other than the first.
    later_pieces,
    /// Snapshot replies that ask the leader to start again from the first byte.
    transfers_begun_anew,
    /// Power losses.
    power_losses,
    /// Power losses during a write.
    power_losses_in_a_write,
    /// Power losses during the start of a node.
    power_losses_in_a_start,
    /// Unsynced sectors that a power loss discarded.
    sectors_lost,
    /// Unsynced sectors that survived a power loss.
    sectors_kept,
    /// Power losses that undid unsynced changes of a directory.
    names_lost,
    /// Bytes that starting nodes cut from the torn end of a log.
    torn_bytes,
    /// Starts of nodes that had a snapshot.
    starts_from_a_snapshot,
    /// Processes that were killed or asked to stop.
    kills,
    /// Pauses of processes.
    pauses,
    /// I/O errors that made a node end.
    disk_errors,
    /// Disk operations that failed for lack of space.
    refused_for_space,
    /// Flipped bits on disks.
    bits_flipped,
    /// Nodes that started with an empty disk in place of their own.
    disks_lost,
    /// Attempts of such nodes to speak to the others, which did not listen.
    strangers_refused,
    /// Starts that a node refused because of a flipped bit.
    damage_refused,
    /// Messages that the network lost.
    messages_lost,
    /// Messages that the network delivered twice.
    messages_twice,
    /// Acknowledged writes.
    writes_acknowledged,
    /// Lost writes that had been acknowledged. Only some replication modes may lose them.
    writes_lost,
    /// Answered reads.
    reads_answered,
    /// Reads that a node answered while it was not the leader.
    reads_at_followers,
    /// Reads that a node answered while it held a leader lease.
    reads_on_a_lease,
    /// Writes whose outcome the client does not know.
    unknown_outcomes,
    /// Repeated commands that a node recognised and answered without applying them again.
    repeats_recognised,
    /// Recognised repeats of commands that were first applied in an earlier term.
    repeats_recognised_by_another_leader,
    /// Requests that a node forwarded to the leader.
    forwards,
    /// Client leases that were granted or kept alive.
    leases_kept_alive,
    /// Client leases that had ended when the client tried to keep them alive.
    leases_ended,
    /// Turns of nodes in a joint configuration, which needs two majorities.
    turns_in_a_joint_configuration,
    /// Turns of nodes that were learners: members without a vote.
    turns_of_learners,
    /// Changes of a clock's rate, and jumps of a clock.
    clock_faults,
    /// Histories that the checker found valid.
    judged,
    /// Histories that were not judged: the mode may lose acknowledged writes, and leadership
    /// changed.
    not_promised,
    /// Histories that the checker could not decide.
    undecided,
    /// Events that nodes recorded as evidence.
    evidence,
    /// Messages between nodes.
    messages,
    /// Events that the simulator handled.
    events,
}
