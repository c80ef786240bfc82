//! Tests of which faults, clues and files count among the circumstances of a crash or a hang.

use super::*;
use crate::failures::evidence::Evidence;
use crate::failures::last_answers::LastAnswers;
use records::run::cause::Cause;
use records::run::run_end::Clue;

const SECOND: u64 = 1_000_000_000;

/// Records of three nodes that answer once a second, until n1 fails at second 30.
struct Recorded {
    injections: Vec<Injection>,
    observations: Vec<Observation>,
    clues: Vec<Clue>,
}

impl Recorded {
    fn new(leader: &str) -> Recorded {
        let mut recorded = Recorded {
            injections: Vec::new(),
            observations: Vec::new(),
            clues: Vec::new(),
        };

        for second in 0..60 {
            for node in ["n1", "n2", "n3"] {
                let role = if node == leader { "leader" } else { "follower" };
                let status = json!({
                    "role": role, "term": 1, "commit": 0, "applied": 0, "last": 0, "disk_full": false, "followers": [],
                });
                let status = (node != "n1" || second < 30).then_some(status);
                recorded.observe(json!({ "kind": "status", "time_ns": second * SECOND, "node": node, "status": status }));
            }
        }
        recorded
    }

    fn observe(&mut self, observation: Value) {
        self.observations
            .push(serde_json::from_value(observation).unwrap());
    }

    /// Adds a fault that lasts for a second. Those that are named like a harm do that harm to all their nodes.
    fn with(mut self, fault: &str, nodes: &[&str], second: u64) -> Recorded {
        let id = self.injections.len() as u64;
        let time_ns = second * SECOND;
        self.injections.push(Injection {
            id,
            fault: fault.into(),
            targets: vec![nodes[0].into()],
            injected_ns: Some([time_ns; 2]),
            healed_ns: Some([time_ns + SECOND; 2]),
            effect: Some("some".into()),
            is_local: !matches!(fault, "partition" | "latency"),
            ..Injection::default()
        });

        for node in nodes {
            if fault == "power-loss" {
                let lost = json!({ "pages": 1, "names": 0, "files": [], "unlisted": 0, "damaged": ["wal"] });
                self.observe(json!({ "kind": "power-loss", "time_ns": time_ns, "fault": id, "node": node, "lost": lost }));
            }
            if !matches!(fault, "clock-skew" | "latency") {
                self.observe(json!({ "kind": "harm", "time_ns": time_ns, "fault": id, "node": node, "harm": fault }));
            }
        }
        self
    }

    fn logging(mut self, node: &str, second: u64) -> Recorded {
        self.clues.push(Clue {
            name: "gap".into(),
            node: node.into(),
            time_ns: Some(second * SECOND),
        });
        self
    }

    /// Returns the faults, clues and files of the crash of n1, and those of its hang.
    fn circumstances(&self) -> [String; 2] {
        let mut plan = PLAN.clone();
        plan.stimulus.nodes = 3;
        let mut ending = RunEnd {
            not_recovered: Some("n1 did not answer".into()),
            main_phase_ended_ns: 60 * SECOND,
            silent: vec!["n1".into()],
            obstacles: vec![Obstacle {
                state: Unrecovered::Silent,
                node: Some("n1".into()),
                error: None,
            }],
            ..RunEnd::default()
        };
        ending.set_clues(self.clues.clone());

        let run = Records {
            directory: Path::new("none"),
            plan: &plan,
            ending: Some(&ending),
            injections: &self.injections,
            observations: &self.observations,
        };
        let cause = json!({ "kind": "crash", "node": "n1", "time_ns": 30 * SECOND, "exit": "exited with 2", "end": {"status": {"code": 2}} });
        let cause: Cause = serde_json::from_value(cause).unwrap();
        let crash = Vec::from_iter(CheckFailure::of_node(&cause, run));

        [
            crash,
            CheckFailure::failed_recovery(
                &[],
                "",
                &LastAnswers::of(run, &checker::History::default()),
                run,
            ),
        ]
        .map(|failures| {
            let failure = crate::failures::events_so_far(failures, run).remove(0);
            let Circumstances {
                faults,
                clues,
                damaged_files,
                ..
            } = failure.circumstances;

            Vec::from_iter(faults.into_iter().chain(clues).chain(damaged_files)).join(" ")
        })
    }
}

#[test]
fn a_fault_counts_if_it_came_before_and_reached_the_node() {
    for (leader, fault, nodes, second, expected) in [
        ("n3", "clock-skew", &["n1"][..], 10, "clock-skew"),
        ("n3", "clock-skew", &["n1"], 35, ""),
        ("n3", "clock-skew", &["n3"], 10, ""),
        ("n3", "disk-full", &["n3"], 29, ""),
        ("n3", "latency", &["n2"], 10, "latency"),
        ("n3", "power-loss", &["n1"], 10, "kill power-loss wal"),
        ("n3", "power-loss", &["n1"], 35, ""),
        ("n3", "power-loss", &["n3"], 10, "kill"),
        ("n3", "kill", &["n3"], 10, "kill"),
        ("n3", "kill", &["n2"], 10, ""),
        ("n3", "kill", &["n2"], 28, "kill"),
        ("n1", "kill", &["n2"], 10, "kill"),
        ("", "partition", &["n2", "n1"], 10, "partition"),
        ("", "partition", &["n2", "n3"], 10, ""),
    ] {
        let found = Recorded::new(leader)
            .with(fault, nodes, second)
            .circumstances();
        assert_eq!(
            found, [expected; 2],
            "{fault} of {nodes:?} at {second} under {leader}"
        );
    }
}

#[test]
fn a_step_of_a_sequence_counts_only_if_it_came_before() {
    let mut recorded = Recorded::new("n3");
    recorded.injections.push(Injection {
        fault: "sequence".into(),
        injected_ns: Some([10 * SECOND; 2]),
        healed_ns: Some([50 * SECOND; 2]),
        effect: Some("some".into()),
        acts_as: ["partition", "pause", "compact"].map(String::from).into(),
        ..Injection::default()
    });
    for (number, name, second) in [(1, "partition", 10), (2, "pause", 40)] {
        let time_ns = second * SECOND;
        recorded.observe(json!({
            "kind": "step", "fault": 0, "number": number, "acts_as": name, "nodes": ["n1"],
            "time_ns": time_ns, "until_ns": time_ns + SECOND, "effect": "some",
        }));
        recorded.observe(
            json!({ "kind": "harm", "time_ns": time_ns, "fault": 0, "node": "n1", "harm": name }),
        );
    }

    assert_eq!(recorded.circumstances(), ["partition sequence"; 2]);
}

#[test]
fn a_fault_that_was_over_before_a_write_does_not_explain_its_loss() {
    let entry = |fields: &str| {
        let entry = "[[known]]\nclass = 'lost-write'\nneeds = ['kill']\nreason = 'known'";
        Known::from_text(format!("{entry}\n{fields}"))
    };

    // n1 is silent from second 30 on, so the cluster is not whole again after the last of these kills.
    for (killed, written, is_over) in [
        (10, 20, true),
        (10, 11, false),
        (22, 20, false),
        (35, 40, false),
    ] {
        let recorded = Recorded::new("n3").with("kill", &["n2"], killed);
        let run = Records {
            directory: Path::new("none"),
            plan: &PLAN,
            ending: None,
            injections: &recorded.injections,
            observations: &recorded.observations,
        };
        let mut found = anomalies("kept", &[(LOST_WRITE, 1)]);
        let Evidence::History(loss) = &mut found[0].evidence else {
            panic!("{found:?}");
        };
        loss.loss_ns = Some(written * SECOND..=50 * SECOND);
        found[0].time = Interval::at(Some(50 * SECOND));

        let failure = events_so_far(found, run).remove(0);
        assert_eq!(
            entry("").entry(&failure).is_none(),
            is_over,
            "{killed} {written}"
        );
        assert_eq!(entry("").why_not_covered(&failure).is_some(), is_over);
        assert!(entry("delayed = true").entry(&failure).is_some());

        let offered = entry_for(&failure, &Needs::default());
        assert_eq!(offered.contains("delayed = true"), is_over, "{offered}");
    }
}

#[test]
fn a_clue_counts_on_the_node_itself_and_later_only_for_a_hang() {
    for (node, second, expected) in [
        ("n1", 10, ["gap", "gap"]),
        ("n1", 40, ["", "gap"]),
        ("n2", 10, ["", ""]),
    ] {
        assert_eq!(
            Recorded::new("n3").logging(node, second).circumstances(),
            expected
        );
    }
}
