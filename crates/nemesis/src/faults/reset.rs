//! The fault `reset` resets all connections of links again and again. New connections work.

use super::link_faults::{DIRECTION, direction, whose};
use super::prelude::*;
use console::counts::counted;

/// The fault `reset`.
pub const RESET: Fault = Fault {
    facts: &facts::RESET,
    settings: &[
        TARGETS,
        DIRECTION,
        Setting::new("every", Kind::Time, "50-500ms").about("time between resets"),
    ],
    trace: Trace::Visible,
    ..Fault::of::<Reset>()
};

/// Time for which the links keep the reset rule, so that it reaches every connection.
const MOMENT: Duration = Duration::from_millis(3);

#[derive(Serialize, Deserialize)]
struct Reset {
    links: Links,
    every_ms: Millis,
}

impl Injector for Reset {
    type Before = Counters;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = whose(view, settings, rng);
        let links = Links::touching(&targets, &view.hosts(), direction(settings));
        let every = settings.millis("every", rng);
        Planned {
            shape,
            description: format!(
                "the connections of {} were reset every {:.0} ms",
                list(&targets),
                every.0
            ),
            targets,
            parameters: Self {
                links,
                every_ms: every,
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, _: &Active) -> Result<Counters, String> {
        Ok(self.links.crossed(cluster.links()))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let every = self.every_ms.time();
        loop {
            for (rule, lasts) in [(Rule::Reset, MOMENT), (Rule::Pass, every.max(MOMENT))] {
                self.links.want(cluster.links(), fault, &rule);
                tokio::time::sleep(lasts).await;
            }
        }
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        let did = self.links.restore(cluster.links(), fault, before);
        let links = self.links.0.len();
        let resets = did.resets;
        Ok((resets > 0).then(|| {
            format!(
                "{} reset on {}",
                counted(resets, "connection"),
                counted(links, "link")
            )
        }))
    }
}
