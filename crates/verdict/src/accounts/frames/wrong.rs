//! Finds the first frame that is wrong. A failure often shows only some steps after the bug has acted.
//!
//! The earliest of these signs counts. None of them decides a verdict.
//!
//! | sign | frame |
//! |---|---|
//! | a broken invariant, whichever failure it belongs to | that of its status or its event |
//! | a leader has committed an entry that half of its voters lack | that of the new commit index |
//! | a cluster that does not serve or recover has a silent node, a stale term, no leader, or a node that stays behind | the first in which that has lasted for a second |
//! | a crash | that of the log line which says why |
//! | any other failure | that of the wrong reply |

use super::states::States;
use crate::accounts::scene::position;
use crate::accounts::{Run, lines, operations};
use crate::checks::catalogue::OUTAGES;
use console::excerpt::shortened;
use records::node::NodeId;
use records::result::account::{Condition, FirstWrong, Frame, Kind, Outcome, Part};
use records::result::failure::Detection;
use records::run::observation::NodeStatus;

/// Time for which a correct cluster may look stuck after a step.
const SETTLES_NS: u64 = 1_000_000_000;
/// Time within which the reply to a request for a status arrives.
const REPLY_NS: u64 = 20_000_000;
/// Most characters of a check's explanation.
const LONGEST: usize = 250;

/// The records in which the signs are searched.
struct Search<'a> {
    run: &'a Run,
    states: &'a States<'a>,
    frames: &'a [Frame],
}

pub(super) fn first(
    run: &Run,
    detection: &Detection,
    states: &States<'_>,
    frames: &[Frame],
) -> Option<FirstWrong> {
    let search = Search {
        run,
        states,
        frames,
    };

    // Of several signs in one frame, the earlier one in this list is nearer to the bug.
    let mut signs = Vec::new();
    for [before, frame] in frames.array_windows() {
        for node in 0..frame.nodes.len() {
            signs.extend(search.commit_without_quorum(node, before, frame));
        }
    }
    signs.extend(search.broken_invariant(detection));
    if detection.kind == Kind::NoRecovery || detection.check == OUTAGES.name {
        signs.extend(search.standstill(detection));
    } else if detection.kind == Kind::Crash {
        signs.extend(search.crash(detection));
    } else {
        signs.extend(search.failure(detection));
    }

    let first = signs.into_iter().min_by_key(|sign| sign.frame)?;
    Some(FirstWrong {
        remark: search.remark(&first),
        ..first
    })
}

fn sign(frame: &Frame, node: Option<usize>, part: Part, reason: String) -> Option<FirstWrong> {
    Some(FirstWrong {
        frame: frame.number,
        node,
        part: Some(part),
        reason: Some(reason),
        remark: None,
    })
}

/// Returns the part of a node's state that an invariant is about. Its name begins with its number.
fn part_of(invariant: &str) -> Option<Part> {
    Some(match invariant.get(..3)? {
        "V01" | "V29" => Part::Role,
        "V02" | "V03" | "V24" | "V27" | "V28" => Part::Term,
        "V04" | "V05" | "V06" => Part::Position,
        "V07" | "V08" | "V09" => Part::Commit,
        "V10" | "V11" => Part::Applied,
        "V12" => Part::Digest,
        "V17" => Part::Voters,
        "V18" | "V19" => Part::Read,
        _ => return None,
    })
}

impl Search<'_> {
    fn frame_at(&self, at_ns: u64) -> Option<&Frame> {
        self.frames.iter().find(|frame| at_ns <= frame.to_ns)
    }

    fn names(&self, nodes: &[usize]) -> String {
        Vec::from_iter(nodes.iter().map(|node| self.states.names[*node].as_str())).join(" and ")
    }

    /// Returns the other nodes of a node's group that answer and reach it at the end of a frame, with their statuses.
    fn partners(&self, node: usize, frame: &Frame) -> Vec<(usize, &NodeStatus)> {
        let peers = self.run.plan.layout().peers_of(NodeId(node as u16 + 1));
        let mut peers = Vec::from_iter(peers.iter().map(|peer| usize::from(peer.0) - 1));
        peers.retain(|peer| {
            *peer != node
                && !frame.cut_links.contains(&[node, *peer])
                && !frame.cut_links.contains(&[*peer, node])
        });

        let with_status = |peer| Some((peer, self.states.status(peer, frame)?));
        peers.into_iter().filter_map(with_status).collect()
    }

    fn failure(&self, detection: &Detection) -> Option<FirstWrong> {
        let frame = self.frame_at(detection.certain_ns?)?;
        let reply = detection.wrong.as_ref();
        let reply = reply.and_then(|wrong| operations::invoked_by(self.run, wrong.invoke));
        let node = reply.as_ref().and_then(|reply| reply.node.as_deref());
        let node = node.or(detection.node_id.as_deref()).and_then(position);

        let node = node.filter(|node| *node < frame.nodes.len());

        let part = match (&detection.kind, &detection.wrong) {
            (Kind::Invariant(name), _) => part_of(name),
            (Kind::OwnTest(_), _) | (_, None) => None,
            (_, Some(wrong)) if wrong.outcome == Outcome::Answered => Some(Part::Read),
            (_, Some(_)) => Some(Part::Write),
        };
        let reason = match (&detection.kind, node, part) {
            (Kind::Invariant(_), Some(node), Some(Part::Read)) => Some(format!(
                "{} answered a read that it should not have answered",
                self.names(&[node])
            )),
            (Kind::Invariant(_), Some(node), Some(part)) => Some(format!(
                "{} broke an invariant about its {part}",
                self.names(&[node])
            )),
            _ => None,
        };
        Some(FirstWrong {
            frame: frame.number,
            node,
            part,
            reason,
            remark: None,
        })
    }

    /// Returns the first broken invariant, unless that is the failure itself.
    fn broken_invariant(&self, own: &Detection) -> Option<FirstWrong> {
        let all = self.run.failures.iter().flat_map(|it| &it.detections);
        let during = self.frames.first()?.from_ns..=self.frames.last()?.to_ns;
        let first = all
            .filter(|other| matches!(other.kind, Kind::Invariant(_)))
            .filter(|other| other.certain_ns.is_some_and(|at| during.contains(&at)))
            .min_by_key(|other| other.certain_ns)?;
        if first.kind == own.kind && first.certain_ns == own.certain_ns {
            return None;
        }

        let explanation = first.explanation.as_deref().unwrap_or(&first.what);
        let reason = self.run.names().in_sentence(explanation.lines().next()?);
        Some(FirstWrong {
            reason: Some(shortened(reason.trim_end_matches('.'), LONGEST)),
            ..self.failure(first)?
        })
    }

    fn commit_without_quorum(
        &self,
        leader: usize,
        before: &Frame,
        frame: &Frame,
    ) -> Option<FirstWrong> {
        let (at_ns, status) = *self.states.statuses(leader, frame.to_ns).last()?;
        let replica = status.replica.as_ref().filter(|_| status.role.leads())?;
        let commit = replica.commit?;

        // An earlier entry may have been committed by other voters.
        let members = replica.members.as_ref().filter(|it| it.index <= commit)?;
        if commit <= self.states.status(leader, before)?.commit {
            return None;
        }

        // A voter that is away acknowledges nothing. So it lacks the entry if its own log, or that of the leader, has ended
        // before the entry since then. The first reply after a cut may show the state from before the cut.
        let mut lacking = Vec::from_iter(members.voters.iter().filter_map(|it| position(it)));
        lacking.retain(|voter| {
            let is_other_node = *voter != leader && *voter < frame.nodes.len();
            let since_ns = is_other_node.then(|| self.states.away_since_ns(*voter, leader, at_ns));
            let Some(since_ns) = since_ns.flatten() else {
                return false;
            };
            // A leader may sync its own log after its followers.
            let newest = self.states.statuses(*voter, frame.to_ns).last();
            if newest.is_some_and(|(_, own)| own.term == status.term && own.last >= commit) {
                return false;
            }
            [*voter, leader].into_iter().any(|node| {
                let mut pairs = self.states.statuses(node, frame.to_ns).array_windows();
                pairs.any(|[(asked_ns, _), (replied_ns, reply)]| {
                    (*asked_ns >= since_ns || *replied_ns >= since_ns + REPLY_NS)
                        && reply.last < commit
                })
            })
        });
        if 2 * lacking.len() < members.voters.len() {
            return None;
        }

        let reason = format!(
            "{} committed entry {commit} without a majority of its {} voters: {} did not have that entry",
            self.names(&[leader]),
            members.voters.len(),
            self.names(&lacking)
        );
        sign(frame, Some(leader), Part::Commit, reason)
    }

    /// A node may print its stack for a long time before it ends.
    fn crash(&self, detection: &Detection) -> Option<FirstWrong> {
        let node =
            position(detection.node_id.as_ref()?).filter(|it| *it < self.states.names.len())?;
        let ended_ns = detection.certain_ns?;
        let logged_ns = lines::logged_ns(self.run, detection);
        let frame = self.frame_at(logged_ns.map_or(ended_ns, |at_ns| at_ns.min(ended_ns)))?;

        sign(
            frame,
            Some(node),
            Part::Process,
            format!("{} crashed", self.names(&[node])),
        )
    }

    /// Says that a node led without a majority of its voters, or that it failed with a longer log than its leader.
    fn remark(&self, wrong: &FirstWrong) -> Option<String> {
        let node = wrong.node?;
        let frame = self.frames.iter().find(|it| it.number == wrong.frame)?;
        let (_, own) = self.states.statuses(node, frame.to_ns).last()?;
        let partners = self.partners(node, frame);

        if wrong.part == Some(Part::Process) {
            let (leader, shorter) = partners
                .iter()
                .find(|(_, it)| it.role.leads() && it.last < own.last)?;
            return Some(format!(
                "Its log had ended at {}, beyond that of leader {} at {}",
                own.last,
                self.names(&[*leader]),
                shorter.last
            ));
        }

        let members = own.replica.as_ref()?.members.as_ref()?;
        let votes = |node: &usize| members.voters.iter().any(|it| position(it) == Some(*node));
        let reached = partners.iter().map(|(partner, _)| *partner).chain([node]);
        let (voters, others): (Vec<_>, Vec<_>) = reached.partition(votes);
        if !own.role.leads() || 2 * voters.len() > members.voters.len() {
            return None;
        }

        let mut remark = format!(
            "It led, but had only {} of its {} voters on its side",
            voters.len(),
            members.voters.len()
        );
        if !others.is_empty() {
            remark += &format!(", and {} without a vote", self.names(&others));
        }
        Some(remark)
    }

    /// Returns the frame from which a cluster was stuck in the way in which Ordeal has waited longest for it.
    fn standstill(&self, detection: &Detection) -> Option<FirstWrong> {
        // The wait for a recovery follows the last heal. Only the repairs of a sequence may come later still.
        let since_ns = match detection.kind {
            Kind::NoRecovery => self.frames.iter().rfind(|it| !it.is_repair)?.from_ns,
            _ => detection.at_ns?,
        };
        let waited = |frame: &Frame| frame.to_ns.saturating_sub(frame.from_ns.max(since_ns));
        let longest = (0..self.frames.len()).max_by_key(|at| waited(&self.frames[*at]))?;

        let last = &self.frames[longest];
        let Some(stuck) = self.obstacle(last) else {
            return Some(FirstWrong {
                frame: last.number,
                ..self.failure(detection)?
            });
        };
        let value = |frame: &Frame| {
            let state = &frame.nodes[stuck.node?];
            state.value(stuck.part?).map(String::from)
        };

        let mut alike = Vec::new();
        for frame in self.frames[..=longest].iter().rev() {
            match self.obstacle(frame) {
                Some(it)
                    if (it.node, it.part) == (stuck.node, stuck.part)
                        && value(frame) == value(last) =>
                {
                    alike.push((frame, it));
                }
                _ => break,
            }
        }
        let settled_ns = alike.last()?.0.from_ns + SETTLES_NS;
        let first = alike.iter().rfind(|(frame, _)| frame.to_ns >= settled_ns);
        Some(first.map_or(stuck, |(_, sign)| sign.clone()))
    }

    /// Returns the first thing that keeps the cluster of a frame from serving.
    fn obstacle(&self, frame: &Frame) -> Option<FirstWrong> {
        let is_silent = |node: &usize| {
            // A status can also be missing because Ordeal was ending the node.
            let mut silent = self.run.silent_nodes.iter();
            [Condition::Starting, Condition::Silent].contains(&frame.nodes[*node].condition)
                && silent.any(|name| position(name) == Some(*node))
        };
        if let Some(node) = (0..frame.nodes.len()).find(is_silent) {
            let reason = format!("{} runs, but does not answer", self.names(&[node]));
            return sign(frame, Some(node), Part::Process, reason);
        }

        let mut up = Vec::new();
        for (node, state) in frame.nodes.iter().enumerate() {
            if state.condition == Condition::Up && self.states.has_roles {
                up.extend(self.states.status(node, frame).map(|it| (node, it)));
            }
        }

        for &(node, own) in &up {
            let mut partners = self.partners(node, frame).into_iter();
            if let Some((other, newer)) = partners.find(|(_, it)| (1..it.term).contains(&own.term))
            {
                let reason = format!(
                    "{} stays in term {}, although it reaches {}, which is in term {}",
                    self.names(&[node]),
                    own.term,
                    self.names(&[other]),
                    newer.term
                );
                return sign(frame, Some(node), Part::Term, reason);
            }
        }

        match up[..] {
            [] => return None,
            _ if up.iter().any(|(_, status)| status.role.leads()) => {}
            [(node, _)] => {
                let reason = format!("{} does not become leader", self.names(&[node]));
                return sign(frame, Some(node), Part::Role, reason);
            }
            _ => {
                return sign(
                    frame,
                    None,
                    Part::Role,
                    "no connected node becomes leader".into(),
                );
            }
        }

        up.iter().find_map(|&(node, own)| {
            let (leader, ahead) = (self.partners(node, frame).into_iter())
                .find(|(_, it)| it.role.leads() && it.progress() > own.progress())?;
            let part = if own.applied > 0 {
                Part::Applied
            } else {
                Part::Position
            };
            let reason = format!(
                "{} stays at {}, although its leader {} is at {}",
                self.names(&[node]),
                own.progress(),
                self.names(&[leader]),
                ahead.progress()
            );
            sign(frame, Some(node), part, reason)
        })
    }
}
