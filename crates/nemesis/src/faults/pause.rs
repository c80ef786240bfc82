//! The fault `pause` stops nodes with SIGSTOP. The heal continues them with SIGCONT.

use super::prelude::*;
use console::counts::counted;

/// The fault `pause`.
pub const PAUSE: Fault = Fault {
    facts: &facts::PAUSE,
    trace: Trace::Clean,
    settings: &[TARGETS, PROGRAM],
    ..Fault::of::<OnProgram<Pause>>()
};

#[derive(Serialize, Deserialize)]
struct Pause {}

impl Injector for Pause {
    /// Number of nodes that it stopped, and the time.
    type Before = (usize, u64);

    fn nodes_down(&self, targets: usize) -> usize {
        targets
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        // After a pause of all nodes, all election timers expire together.
        let weights = [
            (Shape::Leader, 45),
            (Shape::One, 15),
            (Shape::Minority, 10),
            (Shape::Majority, 15),
            (Shape::All, 15),
        ];
        let (shape, targets) = victims(view, settings, &weights, rng);
        Planned {
            shape,
            description: format!("{} {} stopped", list(&targets), was(&targets)),
            targets,
            parameters: Self {},
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<(usize, u64), String> {
        let mut stopped = 0;
        for &node in &fault.targets {
            stopped += usize::from(cluster.processes().pause(fault.id, node)?);
        }
        Ok((stopped, cluster.now_ns()))
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: (usize, u64)) -> Healed {
        let (stopped, at) = before;
        cluster.processes().resume(fault.id, &fault.targets);
        let seconds = (cluster.now_ns().saturating_sub(at)) as f64 / 1e9;
        Ok((stopped > 0).then(|| {
            format!(
                "{stopped} of {} stopped for {seconds:.2} s",
                counted(cluster.size(), "node")
            )
        }))
    }
}
