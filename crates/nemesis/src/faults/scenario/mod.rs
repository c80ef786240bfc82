//! The fault `scenario` steers a cluster, message by message, into a situation that consensus must survive.
//!
//! Most mistakes in elections and logs reach a client only if five or six rare events follow each other. Random
//! faults almost never do that. A scenario waits for each event, and then allows only what leads to the next one. It
//! loses, delays and repeats messages and restarts nodes, but never invents a message.
//!
//! Set `timeout` (`150ms`) to the nodes' shortest election timeout. A scenario aborts without an effect if an expected
//! event takes more than six timeouts, or if the fault is healed first. Outside schedules, a scenario gets at least
//! 6 s. Other faults and `--pre-vote=false` often cause aborts.
//!
//! Use many clients, because most get stuck at cut-off nodes. `scripts/scenarios` runs each scenario against a planted
//! bug.

mod disks;
mod elections;
mod logs;
mod members;
mod roles;
mod wiring;

use super::membership::restored;
use super::prelude::*;
use super::stage::{self, Props, Stage};
use cluster::deployment::BoxFuture;
use roles::{Played, Stopped};

/// The fault `scenario`.
pub const SCENARIO: Fault = Fault {
    facts: &facts::SCENARIO,
    is_exclusive: true,
    settings: &[
        Setting::new("name", Kind::Words(&NAMES), "").about("the scenario"),
        Setting::new("timeout", Kind::Time, "150ms")
            .about("the shortest election timeout of the nodes, from which all waits follow"),
    ],
    acts_on_packets: false,
    least_time: AT_MOST,
    scenarios: &NAMES,
    ..Fault::of::<Scenario>()
};

/// Time that a scenario gets. The fault ends with the scenario's last step, usually after a second.
const AT_MOST: Duration = Duration::from_secs(6);

/// One scenario.
struct Script {
    name: &'static str,
    /// Weight in the random choice. Scenarios with more variants have more.
    weight: u32,
    /// Description for the report.
    happened: &'static str,
    play: for<'a> fn(&'a Stage<'a>, &'a mut StdRng) -> BoxFuture<'a, Played>,
}

const SCRIPTS: [Script; 8] = [
    Script {
        name: "damaged-copy",
        weight: 3,
        happened: "a file was damaged on the node that two majorities share",
        play: |stage, rng| Box::pin(disks::damaged_copy(stage, rng)),
    },
    Script {
        name: "figure-8",
        weight: 1,
        happened: "a leader came back and copied old entries, and then its rival came back",
        play: |stage, rng| Box::pin(logs::figure_8(stage, rng)),
    },
    Script {
        name: "last-sync",
        weight: 4,
        happened: "the node that two majorities share lost power between two syncs",
        play: |stage, rng| Box::pin(disks::last_sync(stage, rng)),
    },
    Script {
        name: "late-acks",
        weight: 2,
        happened: "a leader got acknowledgements only after it had repeated its entries",
        play: |stage, rng| Box::pin(logs::late_acks(stage, rng)),
    },
    Script {
        name: "long-tail",
        weight: 3,
        happened: "a leader with many uncommitted entries met its successor",
        play: |stage, rng| Box::pin(logs::long_tail(stage, rng)),
    },
    Script {
        name: "rival-changes",
        weight: 3,
        happened: "an operator removed members on both sides of a partition",
        play: |stage, rng| Box::pin(members::rival_changes(stage, rng)),
    },
    Script {
        name: "split-vote",
        weight: 5,
        happened: "two candidates needed the same voter",
        play: |stage, rng| Box::pin(elections::split_vote(stage, rng)),
    },
    Script {
        name: "stale-leader",
        weight: 2,
        happened: "a leader was replaced before it could notice",
        play: |stage, rng| Box::pin(elections::stale_leader(stage, rng)),
    },
];

const NAMES: [&str; SCRIPTS.len()] = {
    let mut names = [""; SCRIPTS.len()];
    let mut at = 0;
    while at < names.len() {
        names[at] = SCRIPTS[at].name;
        at += 1;
    }
    names
};

fn find(name: &str) -> Option<&'static Script> {
    SCRIPTS.iter().find(|script| script.name == name)
}

#[derive(Serialize, Deserialize)]
struct Scenario {
    #[serde(flatten)]
    props: Props,
    timeout_ms: Millis,
}

impl Injector for Scenario {
    type Before = Counters;

    fn nodes_down(&self, targets: usize) -> usize {
        2 - targets % 2
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let drawn = SCRIPTS.choose_weighted(rng, |script| script.weight);
        let script =
            find(settings.text("name")).unwrap_or(drawn.expect("all weights are positive"));
        Planned {
            shape: script.name,
            description: format!("{} ({})", script.happened, script.name),
            targets: view.nodes.clone(),
            parameters: Self {
                props: Props::draw(view, rng),
                timeout_ms: settings.millis("timeout", rng),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, _: &Active) -> Result<Counters, String> {
        Ok(self.props.links.crossed(cluster.links()))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let name = &fault.shape;
        let script = find(name).ok_or_else(|| format!("Ordeal has no scenario {name}"))?;
        let mut stage = Stage::new(cluster, fault, &self.props, self.timeout_ms).await;
        stage.begin_when_caught_up().await;
        let mut rng = StdRng::from_rng(&mut stage.rng);
        match (script.play)(&stage, &mut rng).await {
            Ok(()) => fault.count(1),
            Err(Stopped::OffScript) => {}
            Err(Stopped::Failed(error)) => return Err(error),
        }
        Ok(())
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        for &node in &fault.targets {
            disks::heal(cluster, fault, node)?;
        }
        let dropped = self.props.clear(cluster, fault, before)?.dropped;
        let missing = match fault.shape.as_str() {
            "rival-changes" => restored(cluster).await.1,
            _ => String::new(),
        };

        let mut clauses = stage::describe_harms(&cluster.harms_of(fault.id));
        clauses.push(format!("{} dropped{missing}", amount(&dropped)));
        let effect = format!("played to its end, {}", clauses.join(", "));
        Ok((fault.counted() > 0 && dropped.bytes > 0).then_some(effect))
    }
}
