//! The fault `link-scenario` leads any replicated database into a hard case, step by step.
//!
//! It parses no messages. It cuts, holds and restores whole links, and waits for what every database shows: a new
//! leader, an acknowledged write, a follower that has caught up.
//!
//! The fault ends with its last step, regardless of `--interval`. If a connected majority acknowledges no writes, an
//! early heal would hide that the cluster is stuck. So the heal then waits out the limit of an outage, even beyond
//! `--time`. With `program`, kills and pauses hit only that program, and no disk fails.
//!
//! `bad-disk` and `damaged-copy` need the harness's disks. `bad-disk` leaves out what the system file's `void_under`
//! excludes as `disk-full` or `disk-error`. `damaged-copy` damages only the files in `detects_damage_in`, because many
//! databases do not promise to detect damage. It takes the steps of `bit-rot`, but the other nodes fall further behind,
//! and its kill may be a power loss. Either scenario has an effect only if it hit a disk.

mod blackout;
mod disks;
mod followers;
mod leaders;
mod members;
mod sequences;

use super::excluded;
use super::link_faults::effect_on;
use super::prelude::*;
use super::rot::Rot;
use super::sequence::play_under_load;

use super::stage::{self, Props, Stage};
use cluster::deployment::actions::ADD_MEMBER;
use disks::Failing;
pub(super) use followers::run_an_action;
use records::plan::MaxDown;
use records::run::observation::Harm;

/// The fault `link-scenario`.
pub const LINK_SCENARIO: Fault = Fault {
    facts: &facts::LINK_SCENARIO,
    includes: &[facts::PARTITION.name],
    settings: &[
        Setting::new("name", Kind::Words(Script::WORDS), "").about("the scenario"),
        stage::FAILOVER,
        PROGRAM,
    ],
    // Each step has a limit of its own, and the fault ends with the last one.
    least_time: Duration::from_secs(600),
    trace: Trace::Clean,
    scenarios: Script::WORDS,
    admits,
    ..Fault::of::<OnProgram<LinkScenario>>()
};

word_enum! {
    /// The scenarios.
    enum Script {
        BadDisk = "bad-disk",
        Blackout = "blackout",
        BrokenTransfer = "broken-transfer",
        CatchUp = "catch-up",
        DamagedCopy = "damaged-copy",
        DeafLeader = "deaf-leader",
        DeafNode = "deaf-node",
        Failover = "failover",
        LateMessages = "late-messages",
        LostNode = "lost-node",
        Majorities = "majorities",
        NewMembers = "new-members",
        PausedLeader = "paused-leader",
        PausedNode = "paused-node",
        Quiet = "quiet",
        Rollback = "rollback",
    }
}

/// The scenario in which a node catches up from far behind.
pub(crate) const CATCH_UP: &str = Script::WORDS[Script::CatchUp as usize];

/// The scenarios that need the harness's disks.
pub(crate) const OF_DISKS: [&str; 2] = [
    Script::WORDS[Script::BadDisk as usize],
    Script::WORDS[Script::DamagedCopy as usize],
];

/// The scenarios that are named after the leader, each with the name under which it hits a database without one.
const TWINS: [(Script, Script); 3] = [
    (Script::DeafLeader, Script::DeafNode),
    (Script::Failover, Script::LostNode),
    (Script::PausedLeader, Script::PausedNode),
];

impl Script {
    /// Returns the name that fits a database with or without roles. The steps are the same.
    fn named_for(self, lacks_roles: bool) -> Script {
        match TWINS
            .iter()
            .find(|twins| self == twins.0 || self == twins.1)
        {
            Some((_, of_node)) if lacks_roles => *of_node,
            Some((of_leader, _)) => *of_leader,
            None => self,
        }
    }

    /// Returns the faults that it cannot do without, beside its cuts.
    fn includes(self) -> &'static [&'static str] {
        match self.named_for(false) {
            Script::BadDisk
            | Script::Blackout
            | Script::BrokenTransfer
            | Script::DamagedCopy
            | Script::Failover
            | Script::Rollback => &[facts::KILL.name],
            Script::PausedLeader => &[facts::PAUSE.name],
            Script::NewMembers => &[facts::MEMBERSHIP.name],
            _ => &[],
        }
    }

    /// Refuses a scenario that would do what the user has excluded.
    fn admit(self, view: &View) -> Result<(), String> {
        if self == Script::Blackout && is_limited(view) {
            return Err("a blackout takes all nodes down: raise --max-down".into());
        }
        excluded::admit_all(self.includes(), view)
    }

    /// Returns the limit for its kills. The scenarios of disks kill one node, and must do so before they go on.
    fn most_down(self, view: &View) -> Option<usize> {
        let may_kill = !view.promises.are_void_under(facts::KILL.name);
        match self {
            Script::BadDisk | Script::DamagedCopy => None,
            _ if !may_kill => Some(0),
            // The scenario has reserved one node of the limit, and other faults may take the rest.
            _ => is_limited(view).then_some(1),
        }
    }
}

/// Returns true if `--max-down` rules out that all nodes are down at once.
fn is_limited(view: &View) -> bool {
    matches!(view.most_down, MaxDown::Nodes(most) if usize::from(most) < view.nodes.len())
}

/// Returns false if such a database gets the scenario under another name.
pub fn scenario_fits(name: &str, lacks_roles: bool) -> bool {
    Script::named(name).is_none_or(|script| script.named_for(lacks_roles) == script)
}

/// Each scenario with its weight in the random choice, and its description, in which `{leader}` names the victim. Those with more
/// variants weigh more.
const SCRIPTS: [(Script, u32, &str); 13] = [
    (
        Script::Blackout,
        5,
        "all nodes went down at once, in the middle of writes",
    ),
    (
        Script::BrokenTransfer,
        2,
        "a node lost its source while it caught up, and restarted",
    ),
    // A run must give the votes back at its end, so it must know beforehand that this one comes.
    (
        Script::NewMembers,
        0,
        "members left and joined, while the cluster split and nodes restarted",
    ),
    (
        Script::BadDisk,
        5,
        "a disk failed, and then the next majority needed its node",
    ),
    (
        Script::CatchUp,
        7,
        "a node fell far behind, caught up, and was then needed for a majority",
    ),
    (
        Script::DamagedCopy,
        5,
        "a file was damaged, and then the next majority needed its node",
    ),
    (
        Script::DeafLeader,
        1,
        "{leader} could send, but not receive",
    ),
    (
        Script::Failover,
        1,
        "{leader} was lost until the others served again",
    ),
    (
        Script::LateMessages,
        5,
        "the others went on without {leader}, whose old messages then arrived late",
    ),
    (
        Script::Majorities,
        5,
        "the connected majority changed several times",
    ),
    (
        Script::PausedLeader,
        4,
        "{leader} was paused until long after the others served again",
    ),
    (Script::Quiet, 2, "a node came back while no client wrote"),
    (
        Script::Rollback,
        4,
        "{leader} got writes while it was cut off, restarted, and was then needed for a majority",
    ),
];

fn admits(settings: &Settings, view: &View) -> Result<(), String> {
    let problem = match settings.word("name") {
        Some(Script::BadDisk | Script::DamagedCopy)
            if settings.spec.text(PROGRAM.name).is_some() =>
        {
            "all programs of a node share its disk: drop the setting program"
        }
        Some(Script::DamagedCopy) if view.promises.detects_damage_in.is_empty() => {
            "the scenario damaged-copy damages only files with checksums: name them in the system file, as detects_damage_in = [\"wal/*\"] in [promises]"
        }
        Some(Script::NewMembers) if !view.actions.contains_key(ADD_MEMBER) => {
            "the scenario new-members needs a system file with the actions add-member and remove-member"
        }
        Some(Script::NewMembers) if view.nodes != view.layout.led() => {
            "the scenario new-members must be free to hit all nodes among which the leader is"
        }
        Some(script) => return script.admit(view),
        None => return Ok(()),
    };
    Err(problem.into())
}

#[derive(Clone, Serialize, Deserialize)]
struct LinkScenario {
    name: Script,
    #[serde(flatten)]
    props: Props,
    failover_ms: Millis,
    /// Time for which a connected majority may serve nobody. `None` if the database needs all nodes.
    outage_ms: Option<Millis>,

    /// Disk failure that `bad-disk` injects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    failing: Option<Failing>,
    /// Damage that `damaged-copy` does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rot: Option<Rot>,
}

impl Injector for LinkScenario {
    type Before = Counters;

    fn nodes_down(&self, _targets: usize) -> usize {
        1
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let failing = Failing::possible(view).choose(rng).copied();
        let promised = &view.promises.detects_damage_in;
        let is_of_program = settings.spec.text(PROGRAM.name).is_some();
        let weight = |(script, weight, _): (Script, u32, &str)| match script {
            _ if script.admit(view).is_err() => (script, 0),
            // Only kills and pauses can single out a program.
            Script::DeafLeader | Script::LateMessages if is_of_program => (script, 0),
            Script::BadDisk if failing.is_none() => (script, 0),
            Script::DamagedCopy if promised.is_empty() || !view.has_disks => (script, 0),
            // These take one failover, and the others up to six. So each gets a like share of a slow database's time.
            Script::DeafLeader | Script::Failover | Script::LateMessages | Script::PausedLeader
                if view.limits.is_slow() =>
            {
                (script, 5 * weight)
            }
            _ => (script, weight),
        };
        let drawn = weighted(&SCRIPTS.map(weight), rng);
        let name = settings.word("name").unwrap_or(drawn);
        let name = name.named_for(view.lacks_roles);
        let failover = stage::failover(view, settings, rng);
        let outage = (!view.needs_all_nodes && !view.hides_writes)
            .then(|| view.limits.outage_after(failover));
        let row = SCRIPTS
            .iter()
            .find(|(script, ..)| *script == name.named_for(false));
        let happened = row
            .map_or("", |(.., words)| words)
            .replace("{leader}", view.leader_in_words());
        let mut props = Props::draw(view, rng);
        props.most_down = name.most_down(view);
        Planned {
            shape: name.word(),
            description: format!("{happened} ({name})"),
            targets: view.nodes.clone(),
            parameters: Self {
                name,
                props,
                failover_ms: Millis::of(failover),
                outage_ms: outage.map(Millis::of),

                failing: failing.filter(|_| name == Script::BadDisk),
                rot: (name == Script::DamagedCopy).then(|| Rot::new(promised.clone())),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, _: &Active) -> Result<Counters, String> {
        Ok(self.props.links.crossed(cluster.links()))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let mut stage = Stage::new(cluster, fault, &self.props, self.failover_ms).await;
        if stage.begin_when_served().await.is_none() {
            return Ok(());
        }
        // Scenarios of disks and of members count their own effect.
        let is_of_disks = matches!(self.name, Script::BadDisk | Script::DamagedCopy);
        if !is_of_disks && self.name != Script::NewMembers {
            fault.count(1);
        }

        if is_of_disks && !cluster.disks().are_mounted() {
            return Err(format!(
                "{} needs the harness's disks: see `ordeal doctor`",
                self.name
            ));
        }
        let steps = match self.name {
            Script::BrokenTransfer => sequences::broken_transfer(&mut stage),
            Script::DeafLeader | Script::DeafNode => sequences::deaf_leader(&mut stage),
            Script::Failover | Script::LostNode => sequences::failover(&mut stage),
            Script::PausedLeader | Script::PausedNode => sequences::paused_leader(&mut stage),
            Script::BadDisk => {
                let failing = self.failing.unwrap_or(Failing::Space);
                return disks::bad_disk(&mut stage, failing).await;
            }
            Script::Blackout => return blackout::blackout(&mut stage).await,
            Script::CatchUp => return followers::catch_up(&mut stage).await,
            Script::DamagedCopy => {
                let rot = self.rot.as_ref().ok_or("the parameter `rot` is missing")?;
                return disks::damaged_copy(&mut stage, rot).await;
            }
            Script::LateMessages => return leaders::late_messages(&mut stage).await,
            Script::Majorities => return leaders::majorities(&mut stage).await,
            Script::NewMembers => return members::new_members(&mut stage).await,
            Script::Quiet => return followers::quiet(&mut stage).await,
            Script::Rollback => return followers::rollback(&mut stage).await,
        };
        play_under_load(stage, &steps).await
    }

    fn as_acted(&self, _: &Cluster, fault: &Active) -> Option<Planned<Self>> {
        let (rot, _) = self.rot.as_ref()?.as_acted()?;
        let damage = rot.in_words();

        Some(Planned {
            shape: self.name.word(),
            targets: fault.targets.clone(),
            description: format!(
                "{damage}, and the next majority needed that node ({})",
                self.name
            ),
            parameters: LinkScenario {
                rot: Some(rot),
                ..self.clone()
            },
        })
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        // A power loss can take seconds, and clients that have stopped meanwhile do not begin again.
        cluster.serving().set_awaited(true);
        let sprung = followers::spring_trap(cluster, fault);
        self.wait_for_service(cluster).await;
        cluster.serving().set_awaited(false);
        sprung?;

        let did = self.props.clear(cluster, fault, before)?;
        let effect = describe_effect(&cluster.harms_of(fault.id), &did);

        Ok((fault.counted() > 0).then(|| effect_on(cluster, effect)))
    }
}

/// Says what the steps of a scenario have done to the nodes and to their links.
fn describe_effect(harms: &[(NodeId, Harm)], links: &Counters) -> String {
    let mut clauses = stage::describe_harms(harms);
    clauses.extend(stage::describe_traffic(links));

    if clauses.is_empty() {
        return "played to its end, and no traffic was dropped or held".into();
    }
    clauses.join(", ")
}

impl LinkScenario {
    async fn wait_for_service(&self, cluster: &Cluster) {
        if cluster.cores().nodes().is_empty() {
            return;
        }

        let patience = 2 * self.failover_ms.time();
        let served = stage::wait_for_service(cluster, patience);
        if self.outage_ms.is_some() {
            served.await;
        } else {
            // No verdict can follow, so a cluster that is slow to serve loses nothing.
            let _ = tokio::time::timeout(patience, served).await;
        }
    }
}

#[test]
fn disks_fail_only_as_far_as_the_promises_allow() {
    use records::plan::promises::Promises;
    let drawn = |has_disks, promises: &str| {
        let view = View {
            nodes: (1..=3).map(NodeId).collect(),
            has_disks,
            promises: toml::from_str::<Promises>(promises).unwrap(),
            ..View::default()
        };
        let (settings, rng) = (parsed("link-scenario"), &mut StdRng::seed_from_u64(1));
        let all = (0..300).map(|_| LinkScenario::plan(&view, &settings, rng).parameters);
        let words = all.filter_map(|one| match one.name {
            Script::BadDisk => Some(one.failing.unwrap().to_string()),
            Script::DamagedCopy => one.rot.map(|_| "damage".into()),
            _ => None,
        });
        Vec::from_iter(std::collections::BTreeSet::<String>::from_iter(words)).join(" ")
    };
    let checked = "detects_damage_in = ['wal/*']";
    assert_eq!(drawn(true, ""), "space sync write");
    assert_eq!(drawn(true, "void_under = ['disk-error']"), "space");
    assert_eq!(drawn(true, checked), "damage space sync write");
    assert_eq!(drawn(false, checked), "");
    for wrong in ["wal/[", "/wal/*", ""] {
        let read = toml::from_str::<Promises>(&format!("detects_damage_in = ['{wrong}']"));
        assert!(read.unwrap_err().message().contains("is no pattern"));
    }
    let check = |text| admits(&parsed(text), &View::default());
    assert!(check("link-scenario:damaged-copy").is_err());
    assert!(check("link-scenario").is_ok());
}

#[test]
fn no_scenario_is_drawn_that_needs_what_the_user_has_excluded() {
    let mut view = View {
        nodes: (1..=3).map(NodeId).collect(),
        ..View::default()
    };
    let drawn = |view: &View| {
        let rng = &mut StdRng::seed_from_u64(1);
        let all = (0..300).map(|_| LinkScenario::plan(view, &parsed("link-scenario"), rng));
        let all = all.map(|one| (one.shape, one.parameters.props.most_down));
        Vec::from_iter(std::collections::BTreeSet::from_iter(all))
    };
    assert!(drawn(&view).contains(&("blackout", None)));

    view.most_down = MaxDown::Nodes(2);
    let limited = drawn(&view);
    assert!(
        limited
            .iter()
            .all(|(name, most)| *name != "blackout" && *most == Some(1))
    );
    assert!(admits(&parsed("link-scenario:blackout"), &view).is_err());

    view.promises.void_under = vec!["kill".into(), "pause".into()];
    let expected = [
        "catch-up",
        "deaf-leader",
        "late-messages",
        "majorities",
        "quiet",
    ];
    assert_eq!(drawn(&view), expected.map(|name| (name, Some(0))));
}

#[test]
fn the_effect_of_a_scenario_has_its_pauses_and_kills() {
    let harms = [
        (NodeId(1), Harm::Pause),
        (NodeId(2), Harm::Kill),
        (NodeId(2), Harm::Partition),
        (NodeId(3), Harm::Kill),
    ];
    let mut links = Counters::default();
    assert_eq!(describe_effect(&harms[..1], &links), "paused n1");

    links.held = 70;
    assert_eq!(
        describe_effect(&harms, &links),
        "killed n2 and n3, paused n1, 70 bytes held"
    );
}

#[test]
fn a_database_without_roles_gets_all_scenarios_but_hears_of_no_leader() {
    let view = View {
        nodes: (1..=3).map(NodeId).collect(),
        lacks_roles: true,
        ..View::default()
    };
    let rng = &mut StdRng::seed_from_u64(1);

    let mut shapes = Vec::new();
    for _ in 0..300 {
        let planned = LinkScenario::plan(&view, &parsed("link-scenario"), rng);
        let words = planned.description;
        for word in ["leader", "failover", "election"] {
            assert!(!words.contains(word), "{words}");
        }
        assert!(scenario_fits(planned.shape, true));
        shapes.push(planned.shape);
    }
    for (_, of_node) in TWINS {
        assert!(shapes.contains(&of_node.word()) && !scenario_fits(of_node.word(), false));
    }
}
