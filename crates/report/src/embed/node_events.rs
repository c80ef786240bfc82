//! Events of the nodes as columns for the page.

use crate::embed::columns::Column;
use records::run::node_events::{NodeEvent, NodeEventKind};

/// Returns the columns with their names.
pub fn columns(node_events: &[NodeEvent]) -> [(&'static str, Column); 5] {
    let column = |of: fn(&NodeEvent) -> u64| Column::of(node_events, of);
    let mut at = Column::default();
    for node_event in node_events {
        at.push_rise(node_event.at_us);
    }
    [
        ("d_at", at),
        ("d_node", column(|node_event| node_event.node.into())),
        ("d_act", column(|node_event| number(node_event.act))),
        ("d_index", column(|node_event| node_event.index)),
        ("d_term", column(|node_event| node_event.term)),
    ]
}

/// Returns the number of an event type. It is the position in the list `ACTS` of the page's script.
fn number(act: NodeEventKind) -> u64 {
    match act {
        NodeEventKind::Started => 0,
        NodeEventKind::Follows => 1,
        NodeEventKind::Stands => 2,
        NodeEventKind::Leads => 3,
        NodeEventKind::Synced => 4,
        NodeEventKind::Committed => 5,
        NodeEventKind::RolledBack => 6,
    }
}
