//! Simulated links between nodes. Each direction of a link can be slow, lossy, cut or held by
//! itself.

use node::raft::NodeId;
use node::transport::Outgoing;

use crate::rng::Rng;
use crate::swarm::Swarm;

/// Upper limit of node numbers, which stay below it. It is the size of tables by node number.
pub const MAX_NODES: usize = 8;

/// Link in one direction: sender and receiver.
pub type Link = (NodeId, NodeId);

/// Disturbance of some messages while a fault lasts.
#[derive(Clone, Debug)]
pub struct Rule {
    /// Message kinds that the rule applies to, as a bit set of their numbers on the wire.
    pub kinds: u32,
    /// Percentage of these messages that the rule disturbs.
    pub percent: u64,
    /// Percentage of the disturbed messages that are lost.
    pub loss: u64,
    /// Percentage of the disturbed messages that arrive twice.
    pub twice: u64,
    /// Minimum and maximum of the additional delay, in microseconds.
    pub late: (u64, u64),
}

/// State of all links.
#[derive(Debug, Default)]
pub struct Network {
    /// Whether all messages take equally long.
    pub in_step: bool,
    /// Links that each fault cuts, with the fault's number.
    cuts: Vec<(usize, Vec<Link>)>,
    /// Links that each fault holds, with the fault's number. Their messages arrive when the hold
    /// ends.
    holds: Vec<(usize, Vec<Link>)>,
    rules: Vec<(usize, Rule)>,
    /// Number of faults that cut each link. `hold` has the number of faults that hold it.
    cut: [[u16; MAX_NODES]; MAX_NODES],
    hold: [[u16; MAX_NODES]; MAX_NODES],
    /// Arrival time of the latest message on each link, in nanoseconds of the run.
    last: [[u64; MAX_NODES]; MAX_NODES],
}

/// Decision about a message that a node sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The message never arrives.
    Lost,
    /// The message arrives when no fault holds the link any more.
    Held,
    /// The message arrives at this time, in nanoseconds of the run. `Some` has the time of a second
    /// arrival.
    Arrives(u64, Option<u64>),
}

fn at((from, to): Link) -> (usize, usize) {
    (usize::from(from.0), usize::from(to.0))
}

impl Network {
    /// Cuts links on behalf of a fault.
    pub fn cut(&mut self, injection: usize, links: Vec<Link>) {
        for link in &links {
            let (from, to) = at(*link);
            self.cut[from][to] += 1;
        }
        self.cuts.push((injection, links));
    }

    /// Holds links on behalf of a fault.
    pub fn hold(&mut self, injection: usize, links: Vec<Link>) {
        for link in &links {
            let (from, to) = at(*link);
            self.hold[from][to] += 1;
        }
        self.holds.push((injection, links));
    }

    /// Adds a rule on behalf of a fault.
    pub fn rule(&mut self, injection: usize, rule: Rule) {
        self.rules.push((injection, rule));
    }

    /// Ends the rules of one fault, but not its cuts and holds.
    pub fn end_rule(&mut self, injection: usize) {
        self.rules.retain(|(number, _)| *number != injection);
    }

    /// Ends the cuts, holds and rules of one fault, or of all faults if `None`.
    pub fn heal(&mut self, injection: Option<usize>) {
        let ours = |number: usize| injection.is_none_or(|injection| injection == number);
        let undo = |list: &mut Vec<(usize, Vec<Link>)>,
                    matrix: &mut [[u16; MAX_NODES]; MAX_NODES]| {
            list.retain(|(number, links)| {
                if ours(*number) {
                    for link in links {
                        let (from, to) = at(*link);
                        matrix[from][to] -= 1;
                    }
                }
                !ours(*number)
            });
        };
        undo(&mut self.cuts, &mut self.cut);
        undo(&mut self.holds, &mut self.hold);
        self.rules.retain(|(number, _)| !ours(*number));
    }

    /// Reports whether a fault cuts the link, so that messages are lost.
    pub fn is_cut(&self, link: Link) -> bool {
        let (from, to) = at(link);
        self.cut[from][to] > 0
    }

    /// Reports whether a fault holds the link, so that messages wait.
    pub fn is_held(&self, link: Link) -> bool {
        let (from, to) = at(link);
        self.hold[from][to] > 0
    }

    /// Decides what happens to a message of this kind that is sent at `now`.
    pub fn fate(&mut self, now: u64, link: Link, kind: u8, swarm: &Swarm, rng: &mut Rng) -> Fate {
        if self.is_cut(link) {
            return Fate::Lost;
        }
        if self.in_step {
            return Fate::Arrives(now + swarm.latency.0 * 1000, None);
        }
        let mut delay = rng.between(swarm.latency.0, swarm.latency.1);
        let mut again = None;
        for (_, rule) in &self.rules {
            if rule.kinds >> kind & 1 == 0 || !rng.chance(rule.percent) {
                continue;
            }
            if rng.chance(rule.loss) {
                return Fate::Lost;
            }
            delay += rng.between(rule.late.0, rule.late.1);
            if rng.chance(rule.twice) {
                again = Some(delay + rng.between(100, 100_000));
            }
        }
        if self.is_held(link) {
            return Fate::Held;
        }
        let mut arrives = now + delay * 1000;
        if swarm.in_order {
            // A stream keeps the order: a late message delays all later ones, and none arrives
            // twice.
            let (from, to) = at(link);
            arrives = arrives.max(self.last[from][to]);
            self.last[from][to] = arrives;
            again = None;
        } else if rng.chance(2) {
            again = Some(delay + rng.between(100, 100_000));
        }
        Fate::Arrives(arrives, again.map(|delay| now + delay * 1000))
    }
}

/// Returns the number of the message's kind on the wire.
pub fn kind(outgoing: &Outgoing) -> u8 {
    match outgoing {
        Outgoing::Raft(message) => message.body.kind(),
        Outgoing::Forward { .. } => node::transport::wire::FORWARD,
        Outgoing::ForwardReply { .. } => node::transport::wire::FORWARD_REPLY,
    }
}
