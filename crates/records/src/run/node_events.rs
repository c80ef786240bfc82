//! Events of the nodes, read from their evidence files for the report.
//!
//! Role changes are always included. Syncs and commits are included only for the periods that the
//! report shows in detail.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use checker::whitebox::lines::Line;
use checker::whitebox::{Event, File as Place, Id, Node, Place as Position, Role};

use crate::run::evidence;

/// Type of a node's event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeEventKind {
    /// The node's process started.
    Started,
    /// The node became a follower.
    Follows,
    /// The node became a candidate. It asks for votes, or asks whether it could win an election.
    Stands,
    /// The node became leader.
    Leads,
    /// All entries up to this one are on the node's disk.
    Synced,
    /// All entries up to this one are committed, as far as the node knows.
    Committed,
    /// The node dropped this entry and all later ones, because the leader has others in their
    /// place.
    RolledBack,
}

/// One event of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeEvent {
    /// Time in microseconds since the run began.
    pub at_us: u64,
    /// Number of the node: 1 is `n1`.
    pub node: u16,
    /// Type of the event.
    pub act: NodeEventKind,
    /// Index of the log entry. 0 if the event concerns no entry.
    pub index: u64,
    /// Term of the log entry. For a role change, the node's term.
    pub term: u64,
}

/// Number of events after which a node's syncs and commits are left out. Role changes are always
/// included.
const MOST: usize = 20_000;

/// Reads the nodes' evidence from a run's folder and returns the events in the order of time.
/// O(bytes).
///
/// `began_ns` is the machine's monotonic clock when the run began. Syncs and commits are read only
/// inside `stretches`, which are nanoseconds since the run began. This function skips damaged
/// lines, because the white-box check reports them.
pub fn read(folder: &Path, nodes: u16, began_ns: u64, stretches: &[(u64, u64)]) -> Vec<NodeEvent> {
    let wanted = |ns| {
        let mut stretches = stretches.iter();
        stretches.any(|(from, to)| (*from..=*to).contains(&ns))
    };
    let read = |node| {
        let file = File::open(evidence::file(folder, node)).ok()?;
        let reader = BufReader::with_capacity(1 << 18, file);
        Some(of_node(reader, node, began_ns, wanted))
    };
    // The files are long, and independent of each other.
    let mut node_events: Vec<NodeEvent> = std::thread::scope(|scope| {
        let threads: Vec<_> = (1..=nodes)
            .map(|node| scope.spawn(move || read(node)))
            .collect();
        let read = threads.into_iter().filter_map(|thread| thread.join().ok()?);
        read.flatten().collect()
    });
    node_events.sort_by_key(|node_event| (node_event.at_us, node_event.node));
    node_events
}

/// Returns true for the events that the report always shows.
pub fn is_turn(event: &Event) -> bool {
    matches!(
        event,
        Event::Start { .. } | Event::Role { .. } | Event::RolledBack { .. }
    )
}

/// Returns the same as [`read`] without `stretches`, from the events for which [`is_turn`] is true.
/// So the evidence need not be read again.
pub fn of_turns(turns: &[(Position, Event)], began_ns: u64) -> Vec<NodeEvent> {
    let mut readers: BTreeMap<Node, Reader> = BTreeMap::new();
    let mut node_events = Vec::new();
    for (position, event) in turns {
        let reader = readers.entry(position.node).or_default();
        let node_event = reader.node_event(event);
        node_events.extend(node_event.map(|(act, id)| NodeEvent {
            at_us: position.at_ns.saturating_sub(began_ns) / 1_000,
            node: position.node.0,
            act,
            index: id.index,
            term: id.term,
        }));
    }
    node_events.sort_by_key(|node_event| (node_event.at_us, node_event.node));
    node_events
}

fn of_node(
    mut from: impl BufRead,
    node: u16,
    began_ns: u64,
    wanted: impl Fn(u64) -> bool,
) -> Vec<NodeEvent> {
    let mut node_events = Vec::new();
    let mut reader = Reader::default();
    let mut line = Vec::new();
    loop {
        line.clear();
        if !matches!(from.read_until(b'\n', &mut line), Ok(1..)) {
            break;
        }
        // Most lines are not needed. Reading their beginning is enough to skip them.
        let Some((at_ns, name)) = Line::head(&line) else {
            continue;
        };
        let since_ns = at_ns.saturating_sub(began_ns);
        let seen = match name {
            b"start" | b"role" | b"rolled-back" => true,
            b"append" | b"synced" | b"commit" => node_events.len() < MOST && wanted(since_ns),
            _ => false,
        };
        if !seen {
            continue;
        }
        let Ok(line) = Line::parse(&line) else {
            continue;
        };
        if let Some((act, id)) = reader.node_event(&line.event) {
            node_events.push(NodeEvent {
                at_us: since_ns / 1_000,
                node,
                act,
                index: id.index,
                term: id.term,
            });
        }
    }
    node_events
}

/// State that the reader keeps from line to line.
#[derive(Default)]
struct Reader {
    role: Option<(Role, u64)>,
    /// Writes that are not synced yet: the file, the number of the write, and its last entry.
    written: Vec<(Place, u64, Id)>,
}

impl Reader {
    fn node_event(&mut self, event: &Event) -> Option<(NodeEventKind, Id)> {
        match event {
            Event::Start { .. } => {
                *self = Reader::default();
                Some((NodeEventKind::Started, Id::default()))
            }
            Event::Role { role, term, .. } => {
                // A node also logs its role when it learns who the leader is. That is no change of
                // its own role.
                let changed = self.role.replace((*role, *term)) != Some((*role, *term));
                let act = match role {
                    Role::Follower => NodeEventKind::Follows,
                    Role::PreCandidate | Role::Candidate => NodeEventKind::Stands,
                    Role::Leader => NodeEventKind::Leads,
                };
                changed.then_some((act, Id::new(0, *term)))
            }
            Event::Append {
                write,
                file,
                entries,
            } => {
                let last = entries.last()?.id;
                self.written.push((*file, *write, last));
                None
            }
            Event::Synced { file, write } => {
                let reached =
                    |written: &(Place, u64, Id)| written.0 == *file && written.1 <= *write;
                let last = self
                    .written
                    .iter()
                    .rev()
                    .find(|written| reached(written))?
                    .2;
                self.written.retain(|written| !reached(written));
                Some((NodeEventKind::Synced, last))
            }
            Event::Commit { last } => Some((NodeEventKind::Committed, *last)),
            Event::RolledBack { entries } => Some((NodeEventKind::RolledBack, *entries.first()?)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use checker::whitebox::lines::Merged;

    use super::*;

    #[test]
    fn what_the_judge_hands_on_gives_the_same_events_as_the_files() {
        let evidence = r#"{"s":1,"t":1000000,"e":{"start":{"node":1}}}
{"s":2,"t":2000000,"e":{"role":{"role":"leader","term":1,"leader":1}}}
{"s":3,"t":2500000,"e":{"commit":{"last":[6,1]}}}
{"s":4,"t":3000000,"e":{"role":{"role":"leader","term":1,"leader":1}}}
{"s":5,"t":4000000,"e":{"rolled-back":{"entries":[[7,1],[8,1]]}}}
{"s":1,"t":5000000,"e":{"start":{"node":1}}}
{"s":2,"t":6000000,"e":{"role":{"role":"leader","term":1,"leader":1}}}
"#;
        let merged = Merged::new([evidence.as_bytes()]);
        let turns: Vec<_> = merged.filter(|(_, event)| is_turn(event)).collect();
        let events = of_turns(&turns, 500_000);
        assert_eq!(events.len(), 5);
        assert_eq!(events, of_node(evidence.as_bytes(), 1, 500_000, |_| false));
    }

    #[test]
    fn roles_are_told_always_and_what_reached_the_disk_where_it_is_wanted() {
        let evidence = r#"{"s":1,"t":1000000,"e":{"start":{"node":2}}}
{"s":2,"t":2000000,"e":{"role":{"role":"follower","term":1,"leader":null}}}
{"s":3,"t":3000000,"e":{"role":{"role":"follower","term":1,"leader":1}}}
{"s":4,"t":4000000,"e":{"append":{"write":7,"file":{"wal":1},"entries":[[5,1,99],[6,1,98]]}}}
{"s":5,"t":5000000,"e":{"synced":{"file":"hard-state","write":8}}}
{"s":6,"t":6000000,"e":{"synced":{"file":{"wal":1},"write":7}}}
{"s":7,"t":7000000,"e":{"commit":{"last":[6,1]}}}
torn
{"s":8,"t":9000000,"e":{"commit":{"last":[7,1]}}}
{"s":9,"t":9500000,"e":{"role":{"role":"leader","term":2,"leader":2}}}
"#;
        let reported: Vec<(u64, NodeEventKind, u64, u64)> =
            of_node(evidence.as_bytes(), 2, 1_000_000, |ns| ns <= 6_000_000)
                .iter()
                .map(|node_event| {
                    (
                        node_event.at_us,
                        node_event.act,
                        node_event.index,
                        node_event.term,
                    )
                })
                .collect();
        assert_eq!(
            reported,
            [
                (0, NodeEventKind::Started, 0, 0),
                (1_000, NodeEventKind::Follows, 0, 1),
                (5_000, NodeEventKind::Synced, 6, 1),
                (6_000, NodeEventKind::Committed, 6, 1),
                (8_500, NodeEventKind::Leads, 0, 2),
            ]
        );
    }
}
