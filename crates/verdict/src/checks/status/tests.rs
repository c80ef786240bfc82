//! Tests of the rules for statuses: examples, and random observations against a comparison of all pairs.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::rules::{self, Outcome};
use super::samples;
use records::run::observation::{NodeStatus, Observation};
use records::run::replica::StatusRule;
use stdx::word::Word as _;

/// Creates a status. `fields` has those of the status and of its replica side by side.
fn status(node: &str, fields: Value) -> Observation {
    let mut status = json!({
        "role": "follower", "term": 1, "commit": 0, "applied": 0, "last": 0, "disk_full": false, "followers": [], "replica": fields,
    });
    for (name, value) in fields.as_object().unwrap() {
        status[name] = value.clone();
    }

    Observation::Status {
        time_ns: fields["at"].as_u64().unwrap_or(0),
        node: node.into(),
        status: serde_json::from_value(status).unwrap(),
    }
}

fn silence(node: &str) -> Observation {
    Observation::Status {
        time_ns: 0,
        node: node.into(),
        status: None,
    }
}

fn start(node: &str) -> Observation {
    Observation::Process {
        time_ns: 0,
        node: node.into(),
        event: "started".into(),
        detail: None,
    }
}

fn outcome(rule: StatusRule, observations: &[Observation]) -> Outcome<'_> {
    let nodes = ["n1", "n2"].map(String::from);
    rules::test(rule, &samples::of(observations, &nodes), &nodes)
}

fn broken(observations: &[Observation]) -> String {
    let rules = StatusRule::ALL
        .iter()
        .filter(|rule| matches!(outcome(**rule, observations), Outcome::Broken(_)));
    let names: Vec<String> = rules.map(ToString::to_string).collect();
    names.join(" ")
}

#[test]
fn a_node_may_go_back_only_where_it_may_have_restarted() {
    for (rule, before, after) in [
        ("V02", json!({"vote": "n2"}), json!({})),
        ("V02", json!({"vote": "n2"}), json!({"vote": "n1"})),
        ("V03", json!({"term": 3}), json!({"term": 2})),
        ("V09", json!({"commit": 3}), json!({"commit": 2})),
        ("V10", json!({"applied": 3}), json!({"applied": 2})),
        (
            "V12",
            json!({"applied": 3, "digest": "a"}),
            json!({"applied": 3, "digest": "b"}),
        ),
    ] {
        let before = || status("n1", before.clone());
        let after = || status("n1", after.clone());

        assert_eq!(broken(&[before(), start("n2"), after()]), rule);
        assert_eq!(broken(&[before(), start("n1"), after()]), "");
        assert_eq!(broken(&[before(), silence("n1"), after()]), "");
        assert_eq!(
            broken(&[start("n1"), before(), after()]),
            "",
            "a late reply"
        );
    }
}

#[test]
fn a_third_node_decides_which_digest_is_wrong() {
    let report = |node, at: u64, applied: u64, digest: &str| {
        status(
            node,
            json!({"at": at, "applied": applied, "digest": digest}),
        )
    };
    let mut observations = vec![
        report("n1", 10, 1, "a"),
        report("n2", 11, 1, "a"),
        report("n2", 20, 2, "wrong"),
        report("n1", 21, 2, "b"),
    ];
    let blame = |observations: &[Observation]| {
        let nodes = ["n1", "n2", "n3"].map(String::from);
        match rules::test(
            StatusRule::SameState,
            &samples::of(observations, &nodes),
            &nodes,
        ) {
            Outcome::Broken(breach) => (breach.node.map(String::from), breach.right_ns),
            _ => panic!("the digests differ"),
        }
    };
    assert_eq!(blame(&observations), (None, Some(10)));

    observations.push(report("n3", 22, 2, "b"));
    assert_eq!(blame(&observations), (Some("n2".into()), Some(11)));
}

#[test]
fn only_own_claims_within_a_group_make_two_leaders() {
    let leader = |node| status(node, json!({"role": "leader"}));
    let hearsay = status("n2", json!({"leader": "n2"}));

    assert_eq!(broken(&[leader("n1"), leader("n2")]), "V01");
    assert_eq!(broken(&[leader("n1"), hearsay, leader("n3")]), "");
}

#[test]
fn a_removed_node_may_campaign_until_it_knows_that_its_removal_is_committed() {
    let candidate = |members: Value| {
        broken(&[status(
            "n1",
            json!({"role": "candidate", "commit": 5, "members": members}),
        )])
    };

    assert_eq!(candidate(json!({"voters": ["n2"], "index": 5})), "V29");
    assert_eq!(candidate(json!({"voters": ["n2"], "index": 6})), "");
    assert_eq!(candidate(json!({"voters": ["n2"], "outgoing": ["n1"]})), "");
    assert_eq!(candidate(json!({"voters": ["n2", "8e9e05c5"]})), "");
}

#[test]
fn a_rule_without_its_fields_is_untested() {
    let bare = ["n1", "n2"].map(|node| status(node, json!({"role": "leader", "term": 0})));
    for rule in StatusRule::ALL {
        assert!(matches!(outcome(*rule, &bare), Outcome::Untested), "{rule}");
    }
}

#[test]
fn a_rule_is_kept_only_if_a_status_could_have_broken_it() {
    let at = |node, role, applied| {
        let members = json!({"voters": ["n1", "n2"]});
        status(
            node,
            json!({"role": role, "applied": applied, "commit": 9, "digest": "a", "members": members}),
        )
    };
    let apart = [at("n1", "leader", 1), at("n2", "follower", 2)];
    let level = [at("n1", "leader", 1), at("n2", "candidate", 1)];

    for rule in [
        StatusRule::SameState,
        StatusRule::SameMembers,
        StatusRule::VotersCampaign,
    ] {
        assert!(matches!(outcome(rule, &apart), Outcome::Untested), "{rule}");
        assert!(matches!(outcome(rule, &level), Outcome::Kept), "{rule}");
    }
}

fn random_observation(rng: &mut StdRng, at: usize, has_incarnation: bool) -> Observation {
    let mut pick = |words: &[&'static str]| words[rng.random_range(0..words.len())];
    let node = pick(&["n1", "n1", "n2"]);
    let mut fields = json!({
        "at": at,
        "role": pick(&["leader", "follower", "candidate"]),
        "digest": pick(&["a", "a", "b"]),
        "vote": Some(pick(&["n1", "n2", ""])).filter(|vote| !vote.is_empty()),
        "incarnation": has_incarnation.then_some(pick(&["1", "1", "1", "2"])),
        "members": {"voters": [pick(&["n1", "n1", "n2"])]},
    });
    for number in ["term", "commit", "applied"] {
        fields[number] = json!(rng.random_range(0..3_u64));
    }
    fields["members"]["index"] = json!(rng.random_range(0..3_u64));

    match rng.random_range(0..10) {
        0 => start(node),
        1 => silence(node),
        _ => status(node, fields),
    }
}

fn reply(observation: &Observation) -> Option<(&str, &NodeStatus)> {
    match observation {
        Observation::Status { node, status, .. } => Some((node, status.as_ref()?)),
        _ => None,
    }
}

/// Returns true if the replies at `first` and `last` are certainly of one process.
fn is_one_process(all: &[Observation], first: usize, last: usize) -> bool {
    let incarnation = |status: &NodeStatus| status.replica.as_ref().unwrap().incarnation.clone();
    let (own, began) = reply(&all[first]).unwrap();
    let is_own = |seen: &&Observation| matches!(seen, Observation::Status { node, .. } | Observation::Process { node, .. } if node == own);

    is_own(&&all[last])
        && all[..first].iter().rfind(is_own) != Some(&start(own))
        && all[first..=last]
            .iter()
            .filter(is_own)
            .all(|seen| match reply(seen) {
                Some((_, status)) => incarnation(status) == incarnation(began),
                None => *seen == silence(own) && incarnation(began).is_some(),
            })
}

fn contradict(rule: StatusRule, all: &[Observation], first: usize, last: usize) -> bool {
    let (Some((old_node, old)), Some((node, new))) = (reply(&all[first]), reply(&all[last])) else {
        return false;
    };
    let [was, is] = [old, new].map(|status| status.replica.as_ref().unwrap());
    let [had, has] = [was, is].map(|replica| replica.members.as_ref().unwrap());

    let same_process = is_one_process(all, first, last);
    let same_term = old.term == new.term && new.term > 0;
    let same_index =
        old.applied == new.applied && new.applied > 0 && (same_process || old_node != node);
    let goes_back =
        |from: u64, to: u64| same_process && to < from && (to > 0 || is.incarnation.is_some());

    match rule {
        StatusRule::OneLeader => {
            same_term && old_node != node && old.role.leads() && new.role.leads()
        }
        StatusRule::VoteStays => {
            same_process && same_term && was.vote.is_some() && was.vote != is.vote
        }
        StatusRule::TermGrows => goes_back(old.term, new.term),
        StatusRule::CommitGrows => goes_back(old.commit, new.commit),
        StatusRule::AppliedGrows => goes_back(old.applied, new.applied),
        StatusRule::SameState => same_index && was.digest != is.digest,
        StatusRule::SameMembers => {
            same_index && had.index.max(has.index) <= new.applied && had.voters != has.voters
        }
        StatusRule::VotersCampaign => {
            new.role.as_str() == "candidate"
                && has.index <= new.commit
                && !has.voters.contains(node)
        }
    }
}

#[test]
fn each_rule_finds_the_first_breach_that_a_comparison_of_all_pairs_finds() {
    let mut results = BTreeSet::new();

    for seed in 0..600 {
        let mut rng = StdRng::seed_from_u64(seed);
        let all: Vec<Observation> = (0..10)
            .map(|at| random_observation(&mut rng, at, seed < 300))
            .collect();

        for &rule in StatusRule::ALL {
            let expected = (0..all.len())
                .find(|&last| (0..=last).any(|first| contradict(rule, &all, first, last)));
            let found = match outcome(rule, &all) {
                Outcome::Broken(breach) => {
                    let last = breach.sample.time_ns as usize;
                    let first = breach.earlier.unwrap_or(breach.sample).time_ns as usize;
                    assert!(contradict(rule, &all, first, last), "{rule}, seed {seed}");
                    Some(last)
                }
                Outcome::Kept | Outcome::Untested => None,
            };

            assert_eq!(found, expected, "{rule}, seed {seed}");
            results.insert((rule, found.is_some()));
        }
    }
    assert_eq!(results.len(), 2 * StatusRule::ALL.len());
}
