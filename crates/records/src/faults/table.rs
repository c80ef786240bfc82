//! One row for each fault, sorted by name.

use super::{Capability, Facts, Family, Hatch, NOT_RUNNING, Power, Reported};

/// All faults.
pub static ALL: &[&Facts] = &[
    &BANDWIDTH,
    &BIT_FLIP,
    &BIT_ROT,
    &CLIENT_PARTITION,
    &CLOCK_RATE,
    &CLOCK_SKEW,
    &CLOCK_STROBE,
    &CORRUPT,
    &CRASH_POINT,
    &DISK_ERROR,
    &DISK_FULL,
    &DISK_SLOW,
    &DISK_STALL,
    &DUPLICATE,
    &EVICT,
    &FAILPOINT,
    &FD_EXHAUSTION,
    &FLAKY,
    &FSYNC_LIES,
    &HALF_OPEN,
    &HANDOVER,
    &HEALTHY_CORE,
    &HOLD,
    &KILL,
    &LATENCY,
    &LINK_SCENARIO,
    &LOSS,
    &MEMBERSHIP,
    &MEMORY,
    &MESSAGES,
    &PARTITION,
    &PAUSE,
    &POWER_LOSS,
    &REORDER,
    &REQUEST_POINT,
    &RESET,
    &ROLLING_RESTART,
    &SCENARIO,
    &SEQUENCE,
    &SLOW_CPU,
    &SWIZZLE,
    &SYNC_ERROR,
    &TERM,
    &WIPE,
];

const USUAL: Facts = Facts {
    name: "",
    about: "",
    needs: Capability::Signals,
    style: (Family::Other, Hatch::Plain),
    least_nodes: (1, ""),
    ends_nodes: false,
    power: Power::Kept,
    is_survivable: true,
    leaves_damage: false,
    changes_members: false,
    tests_service: false,
    sets_traps: false,
    has_targets: true,
    has_shapes: false,
    is_scenario: false,
    directs_clients: false,
    without_effect: None,
    errors: &[],
    reported: None,
};

const IO_ERRORS: &[&str] = &["input/output error", "i/o error"];

const WITH_LINKS: (u16, &str) = (2, "a cluster of one node has no links");

const ON_LINKS: Facts = Facts {
    needs: Capability::Links,
    least_nodes: WITH_LINKS,
    ..USUAL
};

const ON_DISKS: Facts = Facts {
    needs: Capability::Disk,
    ..USUAL
};

const ON_CLOCKS: Facts = Facts {
    needs: Capability::Clocks,
    without_effect: Some("no process of its targets read a wrong time"),
    ..USUAL
};

const ENDING: Facts = Facts {
    ends_nodes: true,
    without_effect: Some("it ended no running node"),
    ..USUAL
};

/// Every operator action of a system file.
pub const ACTION: Facts = Facts {
    name: "",
    about: "an operator action of the system file",
    ..USUAL
};

pub const BANDWIDTH: Facts = Facts {
    name: "bandwidth",
    about: "limit the bytes per second of each connection on links of one, some or all nodes",
    style: (Family::Disturbed, Hatch::Level),
    ..ON_LINKS
};

pub const BIT_FLIP: Facts = Facts {
    name: "bit-flip",
    about: "SIGKILL a node and flip a bit in its log or snapshot; the node must refuse to start until the bit is restored",
    style: (Family::Resource, Hatch::Crossed),
    needs: Capability::Checksums,
    ends_nodes: true,
    ..USUAL
};

pub const BIT_ROT: Facts = Facts {
    name: "bit-rot",
    about: "SIGKILL a node, corrupt one of its files, and force the node into the quorum; it must never serve corrupt data",
    style: (Family::Resource, Hatch::Double),
    needs: Capability::Disk,
    least_nodes: (3, "it needs at least three nodes"),
    without_effect: Some("no file matched, or too few writes followed its bytes"),
    ends_nodes: true,
    leaves_damage: true,
    ..USUAL
};

pub const CLIENT_PARTITION: Facts = Facts {
    name: "client-partition",
    about: "cut clients off from nodes that still reach each other, or drop only the replies to clients",
    style: (Family::Cut, Hatch::Tees),
    needs: Capability::Clients,
    ..USUAL
};

pub const CLOCK_RATE: Facts = Facts {
    name: "clock-rate",
    about: "make the monotonic clock of one, some or all nodes run fast or slow; it never jumps, and keeps its offset",
    style: (Family::Clock, Hatch::Crossed),
    ..ON_CLOCKS
};

pub const CLOCK_SKEW: Facts = Facts {
    name: "clock-skew",
    about: "move the wall clock of one, some or all nodes forward or back until the heal, by default by a second to an hour",
    style: (Family::Clock, Hatch::Dots),
    reported: Some(Reported::ClockOffset),
    ..ON_CLOCKS
};

pub const CLOCK_STROBE: Facts = Facts {
    name: "clock-strobe",
    about: "move the wall clock of one, some or all nodes back and forth, many times a second",
    style: (Family::Clock, Hatch::Zigzag),
    ..ON_CLOCKS
};

pub const CORRUPT: Facts = Facts {
    name: "corrupt",
    about: "flip a bit in individual messages between nodes; the checksum must detect the corruption",
    style: (Family::Disturbed, Hatch::Crossed),
    needs: Capability::Frames,
    ..ON_LINKS
};

pub const CRASH_POINT: Facts = Facts {
    name: "crash-point",
    about: "cut a node's power right before or after one disk call, or fail that call; prefers rare calls, also during recovery",
    style: (Family::Down, Hatch::Upright),
    power: Power::Lost,
    needs: Capability::Disk,
    sets_traps: true,
    without_effect: Some("no such step came while it waited"),
    ends_nodes: true,
    ..USUAL
};

pub const DISK_ERROR: Facts = Facts {
    name: "disk-error",
    about: "fail one write, fsync or read of a node with EIO; a node that exits is restarted when the fault is healed",
    errors: IO_ERRORS,
    style: (Family::Resource, Hatch::Dots),
    ends_nodes: true,
    ..ON_DISKS
};

pub const DISK_FULL: Facts = Facts {
    name: "disk-full",
    about: "fail writes of one, some or all nodes with ENOSPC until the heal",
    errors: &["enospc", "no space left", "disk is full", "disk full"],
    style: (Family::Resource, Hatch::Rising),
    needs: Capability::Files,
    reported: Some(Reported::FullDisk),
    ends_nodes: true,
    ..USUAL
};

pub const DISK_SLOW: Facts = Facts {
    name: "disk-slow",
    about: "delay every read, write and fsync of one, some or all nodes",
    style: (Family::Resource, Hatch::Falling),
    ..ON_DISKS
};

pub const DISK_STALL: Facts = Facts {
    name: "disk-stall",
    about: "block every fsync of one node until the fault is healed; reads and writes still work",
    style: (Family::Resource, Hatch::Tees),
    ..ON_DISKS
};

pub const DUPLICATE: Facts = Facts {
    name: "duplicate",
    about: "deliver individual messages of one, some or all nodes twice",
    style: (Family::Disturbed, Hatch::Upright),
    needs: Capability::Frames,
    ..ON_LINKS
};

pub const EVICT: Facts = Facts {
    name: "evict",
    about: "partition the leader together with some nodes, and ask the leader to remove all other nodes from the cluster",
    style: (Family::Members, Hatch::Crossed),
    power: Power::AsKill,
    needs: Capability::Membership,
    changes_members: true,
    least_nodes: (3, "it needs at least three voters"),
    ends_nodes: true,
    has_targets: false,
    ..USUAL
};

pub const FAILPOINT: Facts = Facts {
    name: "failpoint",
    about: "stop a thread at a function, and then resume it, kill the node, cut its power or partition it; prefers rare functions",
    style: (Family::Down, Hatch::Grid),
    power: Power::AsKill,
    needs: Capability::Tracing,
    without_effect: Some("no thread reached such a function while it waited"),
    ends_nodes: true,
    ..USUAL
};

pub const FD_EXHAUSTION: Facts = Facts {
    name: "fd-exhaustion",
    about: "exhaust the file descriptors of one or some nodes, with a low RLIMIT_NOFILE and idle connections",
    errors: &["emfile", "too many open files"],
    style: (Family::Resource, Hatch::Grid),
    needs: Capability::Limits,
    ends_nodes: true,
    ..USUAL
};

pub const FLAKY: Facts = Facts {
    name: "flaky",
    about: "cut and restore links of one, some or all nodes many times a second; a stream that lost bytes is reset",
    style: (Family::Cut, Hatch::Upright),
    needs: Capability::Links,
    least_nodes: WITH_LINKS,
    ..USUAL
};

pub const FSYNC_LIES: Facts = Facts {
    name: "fsync-lies",
    about: "make fsync succeed without persisting anything, and then cut the power; no database survives this on a majority",
    style: (Family::Resource, Hatch::Zigzag),
    power: Power::Lost,
    is_survivable: false,
    ends_nodes: true,
    ..ON_DISKS
};

pub const HALF_OPEN: Facts = Facts {
    name: "half-open",
    about: "close connections on the accepting side only, while the other side keeps sending; then reset them",
    style: (Family::Cut, Hatch::Level),
    ..ON_LINKS
};

pub const HANDOVER: Facts = Facts {
    name: "handover",
    about: "switch repeatedly between two majorities, and restart the nodes that belong to both at each switch",
    style: (Family::Cut, Hatch::Boxes),
    power: Power::AsKill,
    needs: Capability::Links,
    least_nodes: (3, "fewer than three nodes have only one majority"),
    ends_nodes: true,
    has_targets: false,
    ..USUAL
};

pub const HEALTHY_CORE: Facts = Facts {
    name: "healthy-core",
    about: "keep a quorum healthy while the other nodes have gray failures for many failover times; runs after all other faults",
    style: (Family::Cut, Hatch::Double),
    power: Power::AsKill,
    needs: Capability::Links,
    least_nodes: (3, "with fewer than three nodes, a quorum needs all"),
    without_effect: Some("no quorum was healthy, or the nodes outside it did nothing"),
    tests_service: true,
    ends_nodes: true,
    has_targets: false,
    is_scenario: true,
    ..USUAL
};

pub const HOLD: Facts = Facts {
    name: "hold",
    about: "hold messages back without losing any, and then release them gradually and in order",
    style: (Family::Disturbed, Hatch::Falling),
    ..ON_LINKS
};

pub const KILL: Facts = Facts {
    name: "kill",
    about: "SIGKILL one, some or all nodes, as a power loss or as a process crash (--crash-model), and restart them",
    style: (Family::Down, Hatch::Plain),
    power: Power::AsKill,
    ..ENDING
};

pub const LATENCY: Facts = Facts {
    name: "latency",
    about: "delay messages of one, some or all nodes, with jitter, in order",
    style: (Family::Disturbed, Hatch::Plain),
    ..ON_LINKS
};

pub const LINK_SCENARIO: Facts = Facts {
    name: "link-scenario",
    about: "run a scripted sequence of faults on any cluster, such as delayed messages from a deposed leader",
    style: (Family::Cut, Hatch::Grid),
    power: Power::AsKill,
    needs: Capability::Links,
    least_nodes: (3, "fewer than three nodes have only one majority"),
    sets_traps: true,
    without_effect: Some(
        "the cluster acknowledged no write before it, or no file matched detects_damage_in",
    ),
    ends_nodes: true,
    has_targets: false,
    is_scenario: true,
    ..USUAL
};

pub const LOSS: Facts = Facts {
    name: "loss",
    about: "drop individual messages of one, some or all nodes without breaking connections",
    style: (Family::Disturbed, Hatch::Dots),
    needs: Capability::Frames,
    ..ON_LINKS
};

pub const MEMBERSHIP: Facts = Facts {
    name: "membership",
    about: "remove voters, demote them to learners, or replace all voters, often including the leader; then restore the membership",
    style: (Family::Members, Hatch::Double),
    needs: Capability::Membership,
    changes_members: true,
    least_nodes: (3, "it needs at least three voters"),
    has_targets: false,
    has_shapes: true,
    ..USUAL
};

pub const MEMORY: Facts = Facts {
    name: "memory",
    about: "limit the memory of one or some nodes to just above their current use (RLIMIT_DATA) while clients send large requests",
    errors: &[
        "enomem",
        "cannot allocate memory",
        "out of memory",
        "memoryerror",
        "bad_alloc",
        "memory allocation",
    ],
    style: (Family::Resource, Hatch::Upright),
    needs: Capability::Memory,
    without_effect: Some("no process ran out of memory"),
    ends_nodes: true,
    ..USUAL
};

pub const MESSAGES: Facts = Facts {
    name: "messages",
    about: "drop, delay or duplicate only some types of Raft messages, such as vote replies, appends or a snapshot's last chunk",
    style: (Family::Disturbed, Hatch::Grid),
    needs: Capability::Frames,
    ..ON_LINKS
};

pub const PARTITION: Facts = Facts {
    name: "partition",
    about: "partition the network by dropping packets or resetting connections: isolated leader, halves, ring, bridge, one-way and more",
    style: (Family::Cut, Hatch::Plain),
    needs: Capability::Links,
    without_effect: Some("nothing was sent over the links that it cut"),
    least_nodes: (2, "a cluster of one node has no links to cut"),
    has_targets: false,
    has_shapes: true,
    ..USUAL
};

pub const PAUSE: Facts = Facts {
    name: "pause",
    about: "SIGSTOP one, some or all nodes, as a long stall of the machine or a debugger would; SIGCONT to heal",
    style: (Family::Halted, Hatch::Falling),
    needs: Capability::Signals,
    without_effect: Some(NOT_RUNNING),
    ..USUAL
};

pub const POWER_LOSS: Facts = Facts {
    name: "power-loss",
    about: "SIGKILL one, some or all nodes, and discard their unsynced writes: all, a random subset, or those after a torn write",
    style: (Family::Down, Hatch::Crossed),
    power: Power::Lost,
    needs: Capability::Disk,
    ..ENDING
};

pub const REORDER: Facts = Facts {
    name: "reorder",
    about: "let later messages of one, some or all nodes overtake earlier ones, by up to 40 ms",
    style: (Family::Disturbed, Hatch::Zigzag),
    needs: Capability::Frames,
    ..ON_LINKS
};

pub const REQUEST_POINT: Facts = Facts {
    name: "request-point",
    about: "fail one HTTP request: refuse it, lose its reply, apply it late, or disconnect or kill its caller; prefers rare requests",
    style: (Family::Disturbed, Hatch::Tees),
    needs: Capability::Requests,
    without_effect: Some("no such request came while it waited"),
    ..USUAL
};

pub const RESET: Facts = Facts {
    name: "reset",
    about: "repeatedly reset all connections of one, some or all nodes; new connections still work",
    style: (Family::Cut, Hatch::Crossed),
    needs: Capability::Links,
    least_nodes: WITH_LINKS,
    ..USUAL
};

pub const ROLLING_RESTART: Facts = Facts {
    name: "rolling-restart",
    about: "restart the nodes one by one, as an upgrade does, optionally with other flags",
    style: (Family::Down, Hatch::Rising),
    needs: Capability::Signals,
    ends_nodes: true,
    ..USUAL
};

pub const SCENARIO: Facts = Facts {
    name: "scenario",
    about: "control individual Raft messages to force a hard case, such as a split vote",
    style: (Family::Cut, Hatch::Rising),
    power: Power::AsKill,
    needs: Capability::Frames,
    changes_members: true,
    least_nodes: (3, "fewer than three nodes have only one majority"),
    ends_nodes: true,
    has_targets: false,
    is_scenario: true,
    ..USUAL
};

pub const SEQUENCE: Facts = Facts {
    name: "sequence",
    about: "generate and play short sequences of partitions, crashes, writes and actions on an otherwise idle cluster",
    style: (Family::Down, Hatch::Boxes),
    power: Power::AsKill,
    needs: Capability::Links,
    least_nodes: (3, "fewer than three nodes have only one majority"),
    without_effect: Some("no step blocked a message, stopped a node or completed an action"),
    ends_nodes: true,
    has_targets: false,
    is_scenario: true,
    directs_clients: true,
    ..USUAL
};

pub const SLOW_CPU: Facts = Facts {
    name: "slow-cpu",
    about: "throttle one, some or all nodes by pausing them many times a second",
    style: (Family::Halted, Hatch::Dots),
    needs: Capability::Signals,
    without_effect: Some(NOT_RUNNING),
    ..USUAL
};

pub const SWIZZLE: Facts = Facts {
    name: "swizzle",
    about: "partition, pause or kill nodes one by one, and then bring them back in another order",
    style: (Family::Cut, Hatch::Zigzag),
    needs: Capability::Links,
    least_nodes: (2, "in a cluster of one node there is no order to change"),
    ends_nodes: true,
    ..USUAL
};

pub const SYNC_ERROR: Facts = Facts {
    name: "sync-error",
    about: "fail one fsync or fdatasync with EIO and discard its data; the node must stop, and is then restarted",
    errors: IO_ERRORS,
    style: (Family::Resource, Hatch::Level),
    power: Power::AsKill,
    needs: Capability::Preload,
    ends_nodes: true,
    ..USUAL
};

pub const TERM: Facts = Facts {
    name: "term",
    about: "SIGTERM one, some or all nodes, which must shut down within 5 s, and restart them",
    style: (Family::Down, Hatch::Level),
    ..ENDING
};

pub const WIPE: Facts = Facts {
    name: "wipe",
    about: "SIGKILL a node and restart it with an empty disk; a database that lets the node vote at once can lose writes",
    style: (Family::Resource, Hatch::Boxes),
    needs: Capability::Disk,
    // Without a change of members, the majority that has a write may shrink to a minority.
    is_survivable: false,
    least_nodes: (3, "it needs at least three nodes"),
    ends_nodes: true,
    ..USUAL
};
