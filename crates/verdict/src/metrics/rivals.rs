//! Finds nodes that claim to lead at the same time.

use std::collections::{BTreeMap, BTreeSet};

use records::node::NodeId;
use records::run::observation::{self, Observation};

/// Returns the nodes of a group whose claims to lead overlap, from `from_ns` on.
///
/// Nodes are asked one after the other, so after a handover the last answers of both leaders say that they lead. An
/// overlap is certain only if a node says so before and after another one.
pub fn since(observations: &[Observation], group: &[NodeId], from_ns: u64) -> Vec<String> {
    let group = Vec::from_iter(group.iter().map(NodeId::to_string));
    // The position of each node's last claim, and of the last one of those that have not given up since.
    let mut last_claims = BTreeMap::new();
    let mut standing_claims = BTreeMap::new();
    let mut rivals = BTreeSet::new();

    for (position, (time_ns, node, status)) in observation::probes(observations).enumerate() {
        if time_ns < from_ns || !group.contains(node) {
            continue;
        }
        if !status.is_some_and(|status| status.role.leads()) {
            standing_claims.remove(node);
            continue;
        }

        if let Some(previous) = standing_claims.insert(node, position) {
            for (other, _) in last_claims.iter().filter(|(_, claim)| **claim > previous) {
                rivals.extend([node, *other]);
            }
        }
        last_claims.insert(node, position);
    }
    rivals.into_iter().cloned().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each answer is the number of a node, and a `+` if it leads.
    fn rivals(answers: &str) -> String {
        let observations = Vec::from_iter((0..).zip(answers.split(' ')).map(|(time_ns, answer)| {
            let role = if answer.ends_with('+') { "leader" } else { "follower" };
            let status = json!({"role": role, "term": 0, "commit": 0, "applied": 0, "last": 0, "disk_full": false, "followers": []});

            Observation::Status {
                time_ns,
                node: format!("n{}", &answer[..1]),
                status: serde_json::from_value(status).unwrap(),
            }
        }));
        since(&observations, &[NodeId(1), NodeId(2)], 1).join(" ")
    }

    #[test]
    fn only_a_claim_between_two_claims_of_another_member_is_a_rival() {
        assert_eq!(rivals("2 1+ 2+ 1+"), "n1 n2");
        assert_eq!(rivals("2 1+ 2+ 2 1+"), "n1 n2");
        assert_eq!(rivals("2 1+ 2+ 1 2+ 2 1+"), "");
        assert_eq!(rivals("2 1+ 3+ 1+"), "");
        assert_eq!(rivals("1+ 2+ 1+"), "");
    }
}
