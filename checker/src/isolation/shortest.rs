//! Finds a shortest cycle of a kind by breadth-first search.

use crate::hash::Map;
use crate::isolation::graph::{Edge, Graph};
use crate::isolation::rules::Rule;
use crate::limits::Meter;

/// A step of a cycle. It ends where the next step begins, and the last step ends where the first one
/// begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The transaction that comes first.
    pub from: u32,
    /// Why it comes first. `None` means that it ended before the other one began.
    pub edge: Option<Edge>,
}

/// What a search found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shortest {
    /// The cycle, or nothing.
    pub steps: Vec<Step>,
    /// True if the search was complete: there is no shorter cycle, or none at all.
    pub is_complete: bool,
}

/// Smallest number of transactions in a cycle.
const FEWEST: usize = 2;

/// Searches a graph for cycles that obey a rule.
pub struct Search<'a> {
    graph: &'a Graph,
    rule: Rule,
    meter: &'a Meter<'a>,
    /// For each transaction and state that was reached, the ones before it and the edge between
    /// them. A node stands for a transaction and a state together.
    from: Map<u32, (u32, Edge)>,
    /// For each junction and state that was reached, the first transaction that led to it, or
    /// `TWICE`.
    visits: Map<u32, u32>,
    /// Junctions whose ends belong to the next level, with the node and edge that led to them.
    junctions: Vec<(u32, u32, Edge)>,
    next: Vec<u32>,
    looked_at: u64,
}

/// Marks a junction that two transactions led to. A transaction does not precede itself, though a
/// junction may lead back to it. So a junction is followed twice: the second visit reaches the first
/// transaction.
const TWICE: u32 = u32::MAX;

/// A path that begins at a transaction.
struct Wanted {
    start: u32,
    by_time: bool,
}

impl<'a> Search<'a> {
    /// Prepares a search.
    pub fn new(graph: &'a Graph, rule: Rule, meter: &'a Meter<'a>) -> Search<'a> {
        Search {
            graph,
            rule,
            meter,
            from: Map::default(),
            visits: Map::default(),
            junctions: Vec::new(),
            next: Vec::new(),
            looked_at: 0,
        }
    }

    /// Returns a shortest cycle through one of `starts`. With `by_time` its last step is one of real
    /// time. Takes a breadth-first search from each start, no farther than the shortest cycle so far.
    pub fn shortest(&mut self, starts: &[u32], by_time: bool) -> Shortest {
        let mut steps: Vec<Step> = Vec::new();
        let mut is_complete = true;
        for &start in starts {
            let limit = match steps.len() {
                0 => usize::MAX,
                length => length - 1,
            };
            if limit < FEWEST {
                break;
            }
            is_complete = self.looked_at < self.meter.edges() && !self.meter.is_over();
            if !is_complete {
                break;
            }
            steps = (self.through(&Wanted { start, by_time }, limit)).unwrap_or(steps);
        }
        Shortest { steps, is_complete }
    }

    /// Returns a shortest cycle through a transaction, if it has at most `limit` steps.
    fn through(&mut self, wanted: &Wanted, limit: usize) -> Option<Vec<Step>> {
        let (graph, rule) = (self.graph, self.rule);
        self.from.clear();
        self.visits.clear();
        // A step of real time is the last one, and no path has it.
        let limit = limit - usize::from(wanted.by_time);
        let mut level = vec![wanted.start * rule.states];
        for _ in 0..limit {
            self.next.clear();
            self.junctions.clear();
            for &node in &level {
                let edges = graph.edges(node / rule.states);
                self.looked_at += edges.len() as u64;
                for at in edges {
                    let (to, edge) = graph.edge(at);
                    if let Some(state) = rule.next(node % rule.states, edge)
                        && self.reach(wanted, (node, edge), to, state)
                    {
                        return Some(self.path(wanted, (node, edge), to));
                    }
                }
            }
            while let Some((junction, node, edge)) = self.junctions.pop() {
                let edges = graph.edges(junction / rule.states);
                self.looked_at += edges.len() as u64;
                for at in edges {
                    let (to, _) = graph.edge(at);
                    if self.reach(wanted, (node, edge), to, junction % rule.states) {
                        return Some(self.path(wanted, (node, edge), to));
                    }
                }
            }
            if self.next.is_empty() || self.meter.spent(self.next.len() as u64) {
                return None;
            }
            std::mem::swap(&mut level, &mut self.next);
        }
        None
    }

    /// Takes an edge. Returns true if it completes a cycle.
    fn reach(&mut self, wanted: &Wanted, by: (u32, Edge), to: u32, state: u32) -> bool {
        let (graph, states) = (self.graph, self.rule.states);
        let (reached, before) = (to * states + state, by.0 / states);
        if graph.is_junction(to) {
            let first = self.visits.get(&reached).copied();
            if first != Some(before) && first != Some(TWICE) {
                (self.visits).insert(reached, first.map_or(before, |_| TWICE));
                self.junctions.push((reached, by.0, by.1));
            }
            return false;
        }
        if to == before {
            return false;
        }
        if to == wanted.start {
            return !wanted.by_time && self.rule.closes(state);
        }
        if self.from.contains_key(&reached) {
            return false;
        }
        self.from.insert(reached, by);
        self.next.push(reached);
        wanted.by_time
            && graph.ended[to as usize] < graph.began[wanted.start as usize]
            && self.rule.closes_by_time(state)
    }

    /// Returns the cycle whose last edge leads to `to`.
    fn path(&self, wanted: &Wanted, last: (u32, Edge), to: u32) -> Vec<Step> {
        let mut steps = Vec::new();
        if wanted.by_time {
            steps.push(Step {
                from: to,
                edge: None,
            });
        }
        let mut by = Some(last);
        while let Some((node, edge)) = by {
            steps.push(Step {
                from: node / self.rule.states,
                edge: Some(edge),
            });
            by = self.from.get(&node).copied();
        }
        steps.reverse();
        steps
    }
}
