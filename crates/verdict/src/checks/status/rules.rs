//! Finds the first status that breaks a rule. Later ones mostly repeat it.
//!
//! A status may show what is not synced yet, so no rule compares a node with itself across a restart. A term or an index
//! of 0 counts as not reported, unless an incarnation proves that the process has had a higher one.
//!
//! - Ordeal compares only nodes of the same service or group. `promises.service` limits the check to one.
//! - If no status could have broken an invariant, the verdict lists it as not tested, and says what was missing. `V12`
//!   and `V17` need two nodes at one applied index, and `V29` needs a candidate.
//! - If `leader.is` names a role, a reply without a role does not count.
//! - `V29` skips a status with an unknown name among the voters. Ordeal ignores a text of more than 256 bytes, and a
//!   list of more than 256 names.

use std::collections::{BTreeMap, BTreeSet};

use super::samples::Sample;
use records::run::replica::{Configuration, StatusRule};
use records::run::role::NodeRole;

/// Result of a rule for the statuses of one group.
pub(super) enum Outcome<'a> {
    /// None could have broken it.
    Untested,
    Kept,
    Broken(Breach<'a>),
}

/// Proof that a rule is broken.
pub(super) struct Breach<'a> {
    pub(super) what: String,
    pub(super) sample: Sample<'a>,
    /// The status that it contradicts, unless it contradicts itself.
    pub(super) earlier: Option<Sample<'a>>,
    /// The node that is wrong. `None` if two nodes contradict each other, and no third node decides between them.
    pub(super) node: Option<&'a str>,
    /// The last time at which that node, or else both, were known to be right.
    pub(super) right_ns: Option<u64>,
}

/// Tests one rule on the samples of the group `nodes`.
pub(super) fn test<'a>(rule: StatusRule, samples: &[Sample<'a>], nodes: &[String]) -> Outcome<'a> {
    match rule {
        StatusRule::OneLeader => one_leader(samples),
        StatusRule::VoteStays => vote_stays(samples),
        StatusRule::TermGrows => grows(samples, "term", |sample| sample.status.term),
        StatusRule::CommitGrows => grows(samples, "commit index", |sample| {
            sample.replica.commit.unwrap_or(0)
        }),
        StatusRule::AppliedGrows => grows(samples, "applied index", |sample| sample.status.applied),
        StatusRule::SameState => agree(
            samples,
            |sample| sample.replica.digest.as_deref(),
            |digest| format!("the digest {digest:?}"),
        ),
        StatusRule::SameMembers => agree(samples, applied_members, describe),
        StatusRule::VotersCampaign => voters_campaign(samples, nodes),
    }
}

fn broken<'a>(what: String, earlier: Option<Sample<'a>>, sample: Sample<'a>) -> Outcome<'a> {
    Outcome::Broken(Breach {
        what,
        sample,
        earlier,
        node: Some(sample.node),
        right_ns: earlier
            .filter(|earlier| earlier.node == sample.node)
            .map(|earlier| earlier.time_ns),
    })
}

/// A follower may report a new term with its old leader, so only a node's claim about itself counts.
fn one_leader<'a>(samples: &[Sample<'a>]) -> Outcome<'a> {
    let mut outcome = Outcome::Untested;
    let mut leaders = BTreeMap::new();

    for &sample in samples {
        let term = sample.status.term;
        if term == 0 || !sample.status.role.leads() {
            continue;
        }

        let first = *leaders.entry(term).or_insert(sample);
        if first.node != sample.node {
            let what = format!("{} and {} both led in term {term}", first.node, sample.node);
            return broken(what, Some(first), sample);
        }
        outcome = Outcome::Kept;
    }
    outcome
}

fn vote_stays<'a>(samples: &[Sample<'a>]) -> Outcome<'a> {
    let mut outcome = Outcome::Untested;
    let mut votes: BTreeMap<(usize, u64), (&str, Sample<'a>)> = BTreeMap::new();

    for &sample in samples.iter().filter(|sample| sample.status.term > 0) {
        let term = sample.status.term;
        let vote = sample.replica.vote.as_deref();

        if let Some(&(given, earlier)) = votes.get(&(sample.process, term))
            && vote != Some(given)
        {
            let then = vote.map_or("had no vote".into(), |other| {
                format!("voted for {}", other.escape_debug())
            });
            let what = format!(
                "{} voted for {} in term {term}, and then {then} in that term",
                sample.node,
                given.escape_debug()
            );
            return broken(what, Some(earlier), sample);
        }

        if let Some(vote) = vote {
            votes.insert((sample.process, term), (vote, sample));
            outcome = Outcome::Kept;
        }
    }
    outcome
}

fn grows<'a>(samples: &[Sample<'a>], name: &str, number: fn(Sample<'a>) -> u64) -> Outcome<'a> {
    let mut outcome = Outcome::Untested;
    let mut latest = BTreeMap::new();

    for &sample in samples {
        let is_reported = number(sample) > 0;
        if !is_reported && sample.replica.incarnation.is_none() {
            continue;
        }

        if let Some(earlier) = latest.insert(sample.process, sample)
            && number(sample) < number(earlier)
        {
            let what = format!(
                "the {name} of {} went back from {} to {} without a restart",
                sample.node,
                number(earlier),
                number(sample)
            );
            return broken(what, Some(earlier), sample);
        }
        if is_reported {
            outcome = Outcome::Kept;
        }
    }
    outcome
}

/// Tests that a value depends only on the applied index.
fn agree<'a, V: Copy + Eq>(
    samples: &[Sample<'a>],
    value_of: fn(Sample<'a>) -> Option<V>,
    words: fn(V) -> String,
) -> Outcome<'a> {
    let mut outcome = Outcome::Untested;
    // For each applied index, the first sample of each process.
    let mut by_index: BTreeMap<u64, Vec<(V, Sample<'a>)>> = BTreeMap::new();

    for &sample in samples.iter().filter(|sample| sample.status.applied > 0) {
        let Some(value) = value_of(sample) else {
            continue;
        };
        let applied = sample.status.applied;
        let seen = by_index.entry(applied).or_default();

        let contradiction = seen.iter().find(|(other, earlier)| {
            *other != value && (earlier.node != sample.node || earlier.process == sample.process)
        });
        if let Some(&(other, earlier)) = contradiction {
            let what = format!(
                "at the applied index {applied}, {} had {}, but {} had {}",
                earlier.node,
                words(other),
                sample.node,
                words(value)
            );
            if earlier.node == sample.node {
                return broken(what, Some(earlier), sample);
            }
            return Outcome::Broken(disagreement(what, [earlier, sample], samples, value_of));
        }

        if seen
            .iter()
            .all(|(_, earlier)| earlier.process != sample.process)
        {
            seen.push((value, sample));
        }
        if seen.iter().any(|(_, other)| other.node != sample.node) {
            outcome = Outcome::Kept;
        }
    }
    outcome
}

/// Describes two nodes with different values at one applied index. The node that reported last need not be the wrong one.
fn disagreement<'a, V: Copy + Eq>(
    mut what: String,
    [earlier, sample]: [Sample<'a>; 2],
    samples: &[Sample<'a>],
    value_of: fn(Sample<'a>) -> Option<V>,
) -> Breach<'a> {
    // For each applied index, the last report of each node.
    let mut by_index: BTreeMap<u64, BTreeMap<&str, (V, u64)>> = BTreeMap::new();
    for &other in samples.iter().filter(|other| other.status.applied > 0) {
        if let Some(value) = value_of(other) {
            by_index
                .entry(other.status.applied)
                .or_default()
                .insert(other.node, (value, other.time_ns));
        }
    }

    let applied = sample.status.applied;
    let mut suspects = vec![earlier.node, sample.node];
    let outvoted = Vec::from_iter(suspects.iter().copied().filter(|node| {
        let mut later = by_index.range(applied..);
        later.any(|(_, reports)| {
            reports.values().any(|(value, _)| {
                let voters = reports.values().filter(|(other, _)| other == value);
                voters.count() > 1 && reports.get(node).is_some_and(|(own, _)| own != value)
            })
        })
    }));
    if let [node] = outvoted[..] {
        what += &format!("; {node} disagrees with at least two other nodes");
        suspects = outvoted;
    }

    // A report is right if another node has confirmed it.
    let mut right_ns = u64::MAX;
    for node in &suspects {
        let confirmed = samples.iter().rfind(|own| {
            let reports = by_index.get(&own.status.applied).into_iter().flatten();
            let mut others = reports.filter(|(other, _)| *other != node);
            own.node == *node
                && own.time_ns < sample.time_ns
                && others.any(|(_, (value, _))| Some(*value) == value_of(**own))
        });
        right_ns = right_ns.min(confirmed.map_or(0, |own| own.time_ns));
    }

    Breach {
        what,
        sample,
        earlier: Some(earlier),
        node: (suspects.len() == 1).then_some(suspects[0]),
        right_ns: Some(right_ns),
    }
}

/// Voters, outgoing voters and learners.
type Lists<'a> = [&'a BTreeSet<String>; 3];

fn lists(members: &Configuration) -> Lists<'_> {
    [&members.voters, &members.outgoing, &members.learners]
}

/// A configuration takes effect once it is in the log. So it may be newer than the applied index, and may yet be rolled back.
fn applied_members(sample: Sample<'_>) -> Option<Lists<'_>> {
    let members = sample.replica.members.as_ref()?;
    (members.index <= sample.status.applied).then(|| lists(members))
}

fn describe(lists: Lists<'_>) -> String {
    let mut parts = Vec::new();
    for (kind, names) in ["voters", "outgoing voters", "learners"]
        .into_iter()
        .zip(lists)
    {
        if !names.is_empty() {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            parts.push(format!("the {kind} {}", names.join(" ").escape_debug()));
        }
    }
    parts.join(" and ")
}

/// A removed node must still campaign while its removal may be uncommitted (Raft dissertation, 4.2.2).
fn voters_campaign<'a>(samples: &[Sample<'a>], nodes: &[String]) -> Outcome<'a> {
    let mut outcome = Outcome::Untested;

    for &sample in samples {
        let Some(members) = &sample.replica.members else {
            continue;
        };
        let voters = || members.voters.iter().chain(&members.outgoing);

        // A name that Ordeal does not know may be the candidate's own.
        let are_known = voters().all(|voter| nodes.contains(voter));
        if !are_known || sample.replica.commit < Some(members.index) {
            continue;
        }

        let campaigns = matches!(
            sample.status.role,
            NodeRole::Candidate | NodeRole::PreCandidate
        );
        if !campaigns {
            continue;
        }

        if !voters().any(|voter| voter == sample.node) {
            let what = format!(
                "{} campaigned, although its committed configuration had {}",
                sample.node,
                describe(lists(members))
            );
            return broken(what, None, sample);
        }
        outcome = Outcome::Kept;
    }
    outcome
}
