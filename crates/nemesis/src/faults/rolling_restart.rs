//! The fault `rolling-restart` restarts one node after the other, with changed flags if requested.
//!
//! It ends the next node only after the previous one replies again.

use super::prelude::*;

/// The fault `rolling-restart`.
pub const ROLLING_RESTART: Fault = Fault {
    facts: &facts::ROLLING_RESTART,
    includes: &[facts::TERM.name],
    settings: &[
        TARGETS,
        Setting::new("how", Kind::Words(Signal::WORDS), "term").about("the signal that ends them"),
        Setting::new("down", Kind::Time, "5-200ms").about("how long each stays down"),
        Setting::new("gap", Kind::Time, "0-200ms").about("pause once one answers"),
        Setting::new("flags", Kind::Text, "")
            .about("flags that are added until the heal")
            .otherwise("none"),
    ],
    trace: Trace::Visible,
    ..Fault::of::<RollingRestart>()
};

/// Time limit for a restarted node to reply. After that the next node has its turn.
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

word_enum! {
    /// Signal that ends the nodes.
    enum Signal {
        Term = "term",
        Kill = "kill",
    }
}

#[derive(Serialize, Deserialize)]
struct RollingRestart {
    turns: Vec<Named>,
    how: Signal,
    flags: Vec<String>,
    down_ms: Millis,
    gap_ms: Millis,
}

impl Injector for RollingRestart {
    type Before = Tallies;

    fn nodes_down(&self, targets: usize) -> usize {
        targets.min(1)
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = victims(view, settings, &[(Shape::All, 1)], rng);
        let mut turns = targets.clone();
        turns.shuffle(rng);
        let how = settings.word("how").unwrap_or(Signal::Term);
        let flags = settings.text("flags").split_whitespace();
        let flags: Vec<String> = flags.map(String::from).collect();
        let with = if flags.is_empty() {
            String::new()
        } else {
            format!(" with {}", flags.join(" "))
        };
        Planned {
            shape,
            description: format!("{} restarted one after the other{with}", list(&turns)),
            targets,
            parameters: Self {
                turns: Named::all(&turns),
                how,
                flags,
                down_ms: settings.millis("down", rng),
                gap_ms: settings.millis("gap", rng),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Tallies, String> {
        Ok(process_faults::before(cluster, fault))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        loop {
            for &Named(node) in &self.turns {
                process_faults::take_down(cluster, fault.id, node, self.how.how()).await?;
                cluster.processes().add_flags(node, self.flags.clone());
                process_faults::pause(self.down_ms.time()).await;
                cluster.processes().revive(fault.id, node)?;
                answers(cluster, node).await;
                process_faults::pause(self.gap_ms.time()).await;
            }
        }
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Tallies) -> Healed {
        if !self.flags.is_empty() {
            for &node in &fault.targets {
                cluster.processes().add_flags(node, Vec::new());
                process_faults::take_down(cluster, fault.id, node, self.how.how()).await?;
                cluster.processes().revive(fault.id, node)?;
                answers(cluster, node).await;
            }
        }
        process_faults::heal(cluster, fault, &before).await
    }
}

impl Signal {
    fn how(self) -> How {
        match self {
            Signal::Term => How::Term,
            Signal::Kill => How::Kill,
        }
    }
}

/// Waits until the node replies, at most for [`ANSWERS_WITHIN`].
async fn answers(cluster: &Cluster, node: NodeId) {
    let answered = async {
        while cluster.deployment().status(node).await.is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let _ = tokio::time::timeout(ANSWERS_WITHIN, answered).await;
}
