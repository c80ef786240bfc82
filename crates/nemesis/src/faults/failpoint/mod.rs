//! The fault `failpoint` holds one thread of a node at a function while its other threads run on. Then it lets the thread
//! go, or ends the node, or cuts it off.
//!
//! A busy kernel could delay that thread just as long, so a failure is the database's own. As with a crash point, nobody
//! has to name the place: the fault learns the functions from the running program, and records the one that it took.
//!
//! The fault learns which functions each phase and action reaches, also from earlier episodes. It prefers those that
//! were seldom reached and seldom held. The verdict names the function, and a replay or a shrunk schedule waits for the
//! same one. A fault waits for 5 s, or longer with a long `--interval`. If no thread comes, it has no effect, whatever
//! it has provoked. The seed decides among the functions that threads reach.
//!
//! Randomly picked failpoints wait in the program's own code. Some also look at its libraries, except for common codecs
//! and web frameworks. Inlined functions, runtimes and allocators are always left out, as far as their names show them.
//! For `void_under`, `may_end_under` and the `needs` of known failures, a failpoint counts as a `pause`, and as the
//! other faults that it includes.
//!
//! A random `hold` is at least 10 ms. It is at most 150 ms before a crash, and otherwise at most 2 s more than
//! `fails_over_within`. After `then`, a dead node restarts at once, and a cut lasts until the other nodes serve.

mod choice;
mod play;

use std::sync::OnceLock;

use super::kill::POWER_LOSS;
use super::prelude::*;
use super::{KILL, PARTITION, PAUSE};
use cluster::deployment::actions;
use console::closest::no_such;
use console::pattern::Pattern;
use play::Play;
use records::plan::Stimulus;

/// The fault `failpoint`.
pub const FAILPOINT: Fault = Fault {
    facts: &facts::FAILPOINT,
    includes: &[facts::PAUSE.name],
    settings: &[
        TARGETS,
        FUNCTION,
        Setting::new("then", Kind::Words(Then::WORDS), "").about("what follows the hold"),
        Setting::new("hold", Kind::Time, "").about("how long the thread waits"),
        Setting::new("phase", Kind::Words(Phase::WORDS), "").about("what the fault provokes first"),
        Setting::new("action", Kind::Name, "").about("the action of that phase"),
    ],
    least_time: Duration::from_secs(5),
    admits,
    ..Fault::of::<Failpoint>()
};

const FUNCTION: Setting =
    Setting::new("function", Kind::Pattern, "").about("a part of the function's name");

/// Longest drawn hold before a crash, in milliseconds. With more time, background work makes up for the held thread.
const BEFORE_CRASH_MS: f64 = 150.0;
/// Longest drawn hold otherwise, beyond the time of a failover that the system file names.
const LONGEST_MS: f64 = 2000.0;
const SHORTEST_MS: f64 = 10.0;
/// Share of the failpoints that also choose among the functions of libraries.
const IN_LIBRARIES: f64 = 0.2;

word_enum! {
    /// The step after the hold.
    enum Then {
        Resume = "resume",
        Kill = "kill",
        PowerLoss = "power-loss",
        Partition = "partition",
    }
}

impl Then {
    fn fault(self) -> &'static Fault {
        match self {
            Then::Resume => &PAUSE,
            Then::Kill => &KILL,
            Then::PowerLoss => &POWER_LOSS,
            Then::Partition => &PARTITION,
        }
    }
}

word_enum! {
    /// The work of the nodes while the fault waits for a function.
    enum Phase {
        Load = "load",
        Background = "background",
        Failover = "failover",
        Restart = "restart",
        Action = "action",
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Point {
    function: Option<Pattern>,
    then: Then,
    hold_ms: Millis,
    phase: Phase,
    action: Option<String>,
    in_libraries: bool,
    /// Seed of the choices that wait for the running program.
    #[serde(default)]
    seed: u32,
    /// Nodes among which the leader is.
    group: Vec<Named>,
    /// Nodes from which a cut parts another one.
    hosts: Vec<Named>,
}

#[derive(Serialize, Deserialize)]
struct Failpoint {
    #[serde(flatten)]
    point: Point,
    #[serde(skip)]
    play: OnceLock<Play>,
}

impl From<Point> for Failpoint {
    fn from(point: Point) -> Failpoint {
        Failpoint {
            point,
            play: OnceLock::new(),
        }
    }
}

/// Returns the actions that a failpoint can run. They leave nothing to undo, because its node may die in the middle.
fn plain_actions(view: &View) -> Vec<&str> {
    let is_plain = |name: &&str| {
        let action = &view.actions[*name];
        action.is_plain()
            && (view.nodes.len() > 1 || !action.has_target())
            && view
                .nodes
                .iter()
                .all(|node| action.runs_on(view.layout.service_of(*node)))
    };
    actions::faults(&view.actions).filter(is_plain).collect()
}

fn admits(settings: &Settings, view: &View) -> Result<(), String> {
    let (then, phase, action, known) = (
        settings.word("then"),
        settings.word("phase"),
        settings.text("action"),
        plain_actions(view),
    );
    Err(if then == Some(Then::PowerLoss) && view.keeps_power {
        "then=power-loss needs --crash-model power-loss".into()
    } else if then == Some(Then::Partition) && view.hosts().len() < 2
        || phase == Some(Phase::Failover) && view.nodes.len() < 2
    {
        "a single node has no links and no failover: give more --nodes".into()
    } else if known.is_empty() && (phase == Some(Phase::Action) || !action.is_empty()) {
        "it needs an action without undo, restart or when: add one to the system file".into()
    } else if !action.is_empty() && !known.contains(&action) {
        let unknown = no_such("action", action, &known);
        format!("{unknown} (a failpoint runs only actions without undo, restart or when)")
    } else if !action.is_empty() && phase.is_some_and(|phase| phase != Phase::Action) {
        "an action belongs to phase=action: drop one of the two settings".into()
    } else {
        return Ok(());
    })
}

/// Returns a sentence if a failpoint waits at an address in a program for another processor.
pub fn foreign_address(stimulus: &Stimulus) -> Option<String> {
    let scheduled = stimulus.schedule.iter();
    let specs = stimulus
        .specs
        .iter()
        .chain(scheduled.clone().map(|fault| &fault.spec));
    let asked = specs.filter_map(|spec| spec.text(FUNCTION.name));
    let recorded =
        scheduled.filter_map(|fault| fault.drawn.as_ref()?.parameters[FUNCTION.name].as_str());

    asked
        .chain(recorded)
        .find_map(sandbox::failpoint::address::problem)
}

impl Point {
    fn draw(view: &View, settings: &Settings, rng: &mut StdRng) -> Point {
        let is_promised = |name: &str| !view.promises.are_void_under(name);
        let weight = |weight: u32, fault: &Fault, can_act: bool| {
            weight * u32::from(can_act && is_promised(fault.name))
        };
        let thens = [
            (Then::Resume, 3),
            (Then::Kill, weight(2, &KILL, true)),
            (
                Then::PowerLoss,
                weight(3, &POWER_LOSS, view.kill_is_power_loss),
            ),
            (Then::Partition, weight(2, &PARTITION, view.nodes.len() > 1)),
        ];
        let then = settings.word("then").unwrap_or(weighted(&thens, rng));
        let function = settings.pattern(FUNCTION.name);
        let mut actions = plain_actions(view);
        actions.retain(|name| is_promised(name));
        let phases = [
            (Phase::Load, 8),
            (Phase::Background, 1),
            (Phase::Failover, weight(4, &PARTITION, view.nodes.len() > 2)),
            (Phase::Restart, weight(2, &KILL, true)),
            (Phase::Action, 2 * u32::from(!actions.is_empty())),
        ];
        let action = Some(settings.text("action")).filter(|name| !name.is_empty());
        let implied = action
            .map(|_| Phase::Action)
            .or(function.as_ref().map(|_| Phase::Load));
        let phase = settings
            .word("phase")
            .or(implied)
            .unwrap_or(weighted(&phases, rng));
        let longest_ms = match then {
            Then::Kill | Then::PowerLoss => BEFORE_CRASH_MS,
            Then::Resume | Then::Partition => LONGEST_MS + Millis::of(view.limits.failover()).0,
        };
        // Each order of magnitude has the same chance.
        let drawn = Millis(
            rng.random_range(SHORTEST_MS.ln()..longest_ms.ln())
                .exp()
                .round(),
        );
        Point {
            function,
            then,
            hold_ms: settings.time("hold", rng).map_or(drawn, Millis::of),
            phase,
            action: action
                .or(actions.choose(rng).copied())
                .filter(|_| phase == Phase::Action)
                .map(String::from),
            in_libraries: rng.random_bool(IN_LIBRARIES),
            seed: rng.random(),
            group: Named::all(&view.nodes),
            hosts: Named::all(&view.hosts()),
        }
    }

    /// Returns what the fault provokes, in words: `a restart`.
    fn event(&self) -> Option<String> {
        match self.phase {
            Phase::Load | Phase::Background => None,
            Phase::Failover | Phase::Restart => Some(format!("a {}", self.phase)),
            Phase::Action => self
                .action
                .as_ref()
                .map(|name| format!("the action {name}")),
        }
    }

    fn during(&self) -> String {
        self.event()
            .map_or_else(String::new, |event| format!(" in {event}"))
    }
}

impl Injector for Failpoint {
    type Before = ();

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let point = Point::draw(view, settings, rng);
        let weights: &[(Shape, u32)] = match (point.phase, &point.function) {
            (Phase::Restart, _) => &[(Shape::Leader, 1), (Shape::One, 3)],
            (Phase::Load, None) => &[(Shape::Leader, 1), (Shape::One, 1)],
            // Nobody knows beforehand which node will reach it.
            _ => &[(Shape::All, 1)],
        };
        let (shape, targets) = victims(view, settings, weights, rng);
        Planned {
            shape,
            description: format!("a failpoint waited on {}{}", list(&targets), point.during()),
            targets,
            parameters: point.into(),
        }
    }

    fn nodes_down(&self, targets: usize) -> usize {
        if self.point.phase == Phase::Restart {
            targets
        } else {
            1
        }
    }

    fn acts_as(&self) -> Vec<&str> {
        let provoked = match self.point.phase {
            Phase::Failover => Some(PARTITION.name),
            Phase::Restart => Some(KILL.name),
            _ => self.point.action.as_deref(),
        };
        [PAUSE.name, self.point.then.fault().name]
            .into_iter()
            .chain(provoked)
            .collect()
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        self.play
            .get_or_init(|| Play::new(&self.point, cluster))
            .prepare(cluster, fault)
            .await
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        self.play
            .get()
            .ok_or("it was not injected")?
            .act(cluster, fault)
            .await
    }

    fn as_acted(&self, _: &Cluster, _: &Active) -> Option<Planned<Self>> {
        let hit = self.play.get()?.choice.disarm()?;
        let (node, function, during) = (hit.node, &hit.function, self.point.during());
        let then = match self.point.then {
            Then::Resume => "",
            Then::Kill => ", and was then killed",
            Then::PowerLoss => ", and then lost power",
            Then::Partition => ", and was then cut off",
        };
        let exactly = format!("^{}$", regex::escape(function)).try_into().ok()?;
        Some(Planned {
            shape: "named",
            targets: vec![node],
            description: format!("{node} had a thread held at \"{function}\"{during}{then}"),
            parameters: Point {
                function: Some(exactly),
                ..self.point.clone()
            }
            .into(),
        })
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, (): ()) -> Healed {
        self.play
            .get()
            .ok_or("it was not injected")?
            .heal(cluster, fault)
            .await
    }
}

#[test]
fn it_draws_nothing_that_voids_the_promises() {
    let drawn = |promises: &str| {
        let view = View {
            nodes: (1..=3).map(NodeId).collect(),
            kill_is_power_loss: true,
            promises: toml::from_str(promises).unwrap(),
            ..View::default()
        };
        let rng = &mut StdRng::seed_from_u64(1);
        let all = Vec::from_iter(
            (0..200).map(|_| Failpoint::plan(&view, &parsed("failpoint"), rng).parameters),
        );
        Vec::from_iter(std::collections::BTreeSet::from_iter(
            all.iter().flat_map(Failpoint::acts_as),
        ))
        .join(" ")
    };
    assert_eq!(drawn(""), "kill partition pause power-loss");
    assert_eq!(
        drawn("void_under = ['partition', 'power-loss']"),
        "kill pause"
    );
}
