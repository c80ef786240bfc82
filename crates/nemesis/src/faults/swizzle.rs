//! The fault `swizzle` takes nodes away one by one, then brings them back in another order.
//!
//! It repeats this until the heal. The idea is from FoundationDB.

use super::link_faults::effect_on;
use super::prelude::*;

/// The fault `swizzle`.
pub const SWIZZLE: Fault = Fault {
    facts: &facts::SWIZZLE,
    settings: &[
        TARGETS,
        Setting::new("how", Kind::Words(Way::WORDS), "").about("what is done to each"),
        Setting::new("step", Kind::Time, "30-300ms").about("time between one and the next"),
    ],
    trace: Trace::Visible,
    ..Fault::of::<Swizzle>()
};

word_enum! {
    /// How a node is taken away.
    enum Way {
        Cut = "cut",
        Stop = "stop",
        Kill = "kill",
    }
}

impl Way {
    fn plain_fault(self) -> &'static str {
        match self {
            Way::Cut => facts::PARTITION.name,
            Way::Stop => facts::PAUSE.name,
            Way::Kill => facts::KILL.name,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Swizzle {
    how: Way,
    away: Vec<Named>,
    back: Vec<Named>,
    step_ms: Millis,
    links: Links,
}

impl Injector for Swizzle {
    type Before = (Tallies, Counters);

    fn nodes_down(&self, targets: usize) -> usize {
        match self.how {
            Way::Stop | Way::Kill => targets,
            Way::Cut => 0,
        }
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let weights = [
            (Shape::Minority, 20),
            (Shape::Majority, 40),
            (Shape::All, 40),
        ];
        let (shape, targets) = victims(view, settings, &weights, rng);
        let mut ways = Way::ALL.to_vec();
        ways.retain(|way| !view.promises.are_void_under(way.plain_fault()));
        let drawn = *ways.choose(rng).unwrap_or(&Way::Cut);
        let how = settings.word("how").unwrap_or(drawn);
        let mut turns = [targets.clone(), targets.clone()];
        turns.iter_mut().for_each(|turns| turns.shuffle(rng));
        let [away, back] = turns.map(|turns| Named::all(&turns));
        let word = match how {
            Way::Stop => "stopped",
            Way::Kill => "killed",
            Way::Cut => "cut off",
        };
        Planned {
            shape,
            description: match &targets[..] {
                [only] => format!("{only} was {word} and brought back, again and again"),
                _ => format!(
                    "{} were {word} one by one, then brought back in another order",
                    list(&targets)
                ),
            },
            parameters: Self {
                how,
                away,
                back,
                step_ms: settings.millis("step", rng),
                links: Links::touching(&targets, &view.hosts(), Direction::Both),
            },
            targets,
        }
    }

    async fn inject(
        &self,
        cluster: &Cluster,
        fault: &Active,
    ) -> Result<(Tallies, Counters), String> {
        let tallies = process_faults::before(cluster, fault);
        Ok((tallies, self.links.crossed(cluster.links())))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let step = self.step_ms.time();
        loop {
            for (turns, away) in [(&self.away, true), (&self.back, false)] {
                for &Named(node) in turns {
                    one(cluster, fault, self, node, away)?;
                    tokio::time::sleep(step).await;
                }
            }
        }
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: (Tallies, Counters)) -> Healed {
        for &node in &fault.targets {
            one(cluster, fault, self, node, false)?;
        }
        let (tallies, crossed) = before;
        let tallies = process_faults::since(cluster, &tallies);
        let dropped = (self.links.crossed(cluster.links()) - crossed).dropped;
        let stops: u64 = tallies.iter().map(|tally| tally.stops).sum();
        let stopped: u64 = tallies.iter().map(|tally| tally.stopped_ns).sum();
        Ok(match self.how {
            Way::Kill => process_faults::effect(cluster, &tallies),
            Way::Stop => {
                (stops > 0).then(|| format!("{stops} stops, {:.2} s in all", stopped as f64 / 1e9))
            }
            Way::Cut => (dropped.bytes > 0)
                .then(|| effect_on(cluster, format!("{} dropped", amount(&dropped)))),
        })
    }
}

/// Takes a node away, or brings it back.
///
/// A node that was cut off gets all its links back, even those to nodes that are still away.
fn one(
    cluster: &Cluster,
    fault: &Active,
    swizzle: &Swizzle,
    node: NodeId,
    away: bool,
) -> Result<(), String> {
    match (swizzle.how, away) {
        (Way::Kill, true) => cluster.processes().kill(fault.id, node).map(drop),
        (Way::Kill, false) => cluster.processes().revive(fault.id, node),
        (Way::Stop, true) => cluster.processes().pause(fault.id, node).map(drop),
        (Way::Stop, false) => {
            cluster.processes().resume(fault.id, &[node]);
            Ok(())
        }
        (Way::Cut, _) => {
            let rule = if away { Rule::Drop } else { Rule::Pass };
            swizzle.links.of(node).want(cluster.links(), fault, &rule);
            Ok(())
        }
    }
}
