//! The fault `slow-cpu` stops and continues nodes many times a second.
//!
//! The nodes behave as if other processes had taken most of the processor.

use super::prelude::*;
use console::counts::counted;
use records::faults::half_working::HalfWorking;

/// The fault `slow-cpu`.
pub const SLOW_CPU: Fault = Fault {
    facts: &facts::SLOW_CPU,
    settings: &[
        TARGETS,
        Setting::new("runs", Kind::Percent, "5-50%").about("the share of time in which they run"),
        Setting::new("period", Kind::Time, "20-120ms").about("one stop and one run together"),
        PROGRAM,
    ],
    trace: Trace::Impairs(HalfWorking::SlowCpu),
    ..Fault::of::<OnProgram<SlowCpu>>()
};

#[derive(Serialize, Deserialize)]
struct SlowCpu {
    runs_ms: Millis,
    stands_ms: Millis,
}

impl Injector for SlowCpu {
    type Before = Tallies;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let weights = [
            (Shape::Leader, 40),
            (Shape::One, 20),
            (Shape::Minority, 10),
            (Shape::All, 30),
        ];
        let (shape, targets) = victims(view, settings, &weights, rng);
        let share = settings.share("runs", rng);
        let period = settings.time("period", rng).expect("it has a default");
        let (runs, stands) = (period.mul_f64(share), period.mul_f64(1.0 - share));
        Planned {
            shape,
            description: format!(
                "{} had {:.0} % of a processor",
                list(&targets),
                share * 100.0
            ),
            targets,
            parameters: Self {
                runs_ms: Millis::of(runs),
                stands_ms: Millis::of(stands),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Tallies, String> {
        Ok(process_faults::before(cluster, fault))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        slow_down(
            cluster,
            fault.id,
            &fault.targets,
            self.runs_ms.time(),
            self.stands_ms.time(),
        )
        .await
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Tallies) -> Healed {
        cluster.processes().resume(fault.id, &fault.targets);
        let tallies = process_faults::since(cluster, &before);
        let stops: u64 = tallies.iter().map(|tally| tally.stops).sum();
        let longest = tallies.iter().map(|t| t.stopped_ns).max().unwrap_or(0);
        let (count, seconds) = (tallies.len(), longest as f64 / 1e9);
        Ok((stops > 0).then(|| {
            format!(
                "{} stopped for {seconds:.2} s in {}",
                counted(count, "node"),
                counted(stops, "slice")
            )
        }))
    }
}

/// Stops and continues nodes in turn. Returns only with an error.
pub(super) async fn slow_down(
    cluster: &Cluster,
    owner: u64,
    nodes: &[NodeId],
    runs: Duration,
    stands: Duration,
) -> Result<(), String> {
    loop {
        for &node in nodes {
            cluster.processes().pause(owner, node)?;
        }
        process_faults::pause(stands).await;

        cluster.processes().resume(owner, nodes);
        process_faults::pause(runs.max(Duration::from_millis(1))).await;
    }
}
