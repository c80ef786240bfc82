//! The fault `flaky` cuts and restores links again and again, for some milliseconds each time.

use super::link_faults::{DIRECTION, direction, effect_on, whose};
use super::prelude::*;
use console::counts::counted;

/// The fault `flaky`.
pub const FLAKY: Fault = Fault {
    facts: &facts::FLAKY,
    settings: &[
        TARGETS,
        DIRECTION,
        Setting::new("down", Kind::Time, "20-300ms").about("how long they are cut at most"),
        Setting::new("up", Kind::Time, "20-300ms").about("how long they work at most"),
    ],
    trace: Trace::Visible,
    ..Fault::of::<Flaky>()
};

#[derive(Serialize, Deserialize)]
struct Flaky {
    links: Links,
    down_ms: Millis,
    up_ms: Millis,
    seed: u32,
}

impl Injector for Flaky {
    type Before = Counters;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = whose(view, settings, rng);
        let links = Links::touching(&targets, &view.hosts(), direction(settings));
        Planned {
            shape,
            description: format!("the links of {} came and went", list(&targets)),
            targets,
            parameters: Self {
                links,
                down_ms: settings.millis("down", rng),
                up_ms: settings.millis("up", rng),
                seed: rng.random::<u32>(),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, _: &Active) -> Result<Counters, String> {
        Ok(self.links.crossed(cluster.links()))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let mut rng = StdRng::seed_from_u64(self.seed.into());
        loop {
            for (rule, most) in [(Rule::Drop, self.down_ms), (Rule::Pass, self.up_ms)] {
                self.links.want(cluster.links(), fault, &rule);
                let lasts = most.time().mul_f64(rng.random_range(0.2..=1.0));
                process_faults::pause(lasts.max(Duration::from_millis(1))).await;
            }
            fault.count(1);
        }
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        let did = self.links.restore(cluster.links(), fault, before);
        let links = self.links.0.len();
        Ok((did.dropped.bytes > 0).then(|| {
            let text = format!(
                "{} dropped on {} that came back {}",
                amount(&did.dropped),
                counted(links, "link"),
                counted(fault.counted(), "time")
            );
            effect_on(cluster, text)
        }))
    }
}
