//! The fault `bit-rot` damages one file of a node that the cluster then needs.

use sandbox::links::LinkBackend;

use super::PARTITION;
use super::bad_node::Sides;
use super::prelude::*;
use super::rot::Rot;
use super::spoiled::{ScatteredBits, Spoiled};
use super::stage::{self, Props, Stage};
use console::counts::counted;
use records::faults::damage::{self, Damage, DamagePatterns};

/// The fault `bit-rot`.
pub const BIT_ROT: Fault = Fault {
    facts: &facts::BIT_ROT,
    swarm: Weights::USUAL.theme(Theme::Disks, 5),
    settings: &[
        TARGETS,
        Setting::new("files", Kind::Files, "")
            .about("the files to choose from")
            .otherwise("those in detects_damage_in, or else all"),
        Setting::new("damage", Kind::Words(Damage::WORDS), "")
            .about("a flipped bit, a zeroed block or a cut-off end"),
        stage::FAILOVER,
    ],
    // Each step has a limit of its own, and the fault ends with the last one.
    least_time: Duration::from_secs(60),
    admits: |settings, view| allowed(settings, view).map(drop),
    ..Fault::of::<BitRot>()
};

/// Returns the damage that the settings ask for. The promise fills in what they leave open.
fn allowed(settings: &Settings, view: &View) -> Result<DamagePatterns, String> {
    let chosen = settings.word::<Damage>("damage");
    let mut promised = view.promises.detects_damage_in.clone();
    if let Some(damage) = chosen {
        promised.keep_only(damage);
    }

    let files = match settings.files().0 {
        Some(files) => damage::pattern(files.as_str())?,
        None if promised.is_empty() => damage::pattern("*")?,
        None => return Ok(promised),
    };
    Ok(DamagePatterns::default().with(chosen.unwrap_or(Damage::Flip), files))
}

#[derive(Serialize, Deserialize)]
struct BitRot {
    /// A stored run with only these parameters replays as it ran.
    #[serde(flatten)]
    scattered: Spoiled<ScatteredBits>,
    damage: Option<Damage>,
    #[serde(default)]
    failover_ms: Millis,
    rot: Option<Rot>,
    group: Option<Group>,
}

/// The targets and their replicas.
#[derive(Clone, Serialize, Deserialize)]
struct Group {
    nodes: Vec<Named>,
    /// Whether links are cut, so that a majority needs the target.
    splits: bool,
    #[serde(flatten)]
    props: Props,
}

impl Injector for BitRot {
    type Before = ();

    fn nodes_down(&self, targets: usize) -> usize {
        targets
    }

    fn acts_as(&self) -> Vec<&str> {
        if self.group.as_ref().is_some_and(|group| group.splits) {
            vec![PARTITION.name]
        } else {
            Vec::new()
        }
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let planned = Spoiled::<ScatteredBits>::plan(view, settings, rng);

        let mut props = Props::draw(view, rng);
        props.means = CrashModel::Process;
        let group = Group {
            nodes: Named::all(&view.nodes),
            splits: planned.targets.len() == 1
                && !view.needs_all_nodes
                && !view.promises.are_void_under(PARTITION.name),
            props,
        };

        Planned {
            shape: planned.shape,
            description: planned.description,
            targets: planned.targets,
            parameters: BitRot {
                scattered: planned.parameters,
                damage: settings.word("damage"),
                failover_ms: Millis::of(stage::failover(view, settings, rng)),
                rot: Some(Rot::new(allowed(settings, view).unwrap_or_default())),
                group: Some(group),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        if self.group.is_none() {
            self.scattered.inject(cluster, fault).await?;
        }
        Ok(())
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let (Some(rot), Some(group)) = (&self.rot, &self.group) else {
            return self.scattered.act(cluster, fault).await;
        };
        let Some(&victim) = fault.targets.first() else {
            return Ok(());
        };

        let mut stage = Stage::new(cluster, fault, &group.props, self.failover_ms).await;
        stage.widen(group.nodes.iter().map(|node| node.0).collect());
        if group.props.hides_writes {
            stage.cast(stage.leader_now());
        } else if stage.begin_when_served().await.is_none() {
            return Ok(());
        }

        let sides = if group.splits && cluster.addresses().way() != LinkBackend::None {
            let leader = stage.nodes.first().copied();
            let first = stage.majority(|node| u8::from(node != victim && Some(node) != leader));
            fault.provoked();
            Sides::connect_first(&mut stage, first, victim)
        } else {
            Sides {
                first: stage.nodes.clone(),
                next: stage.nodes.clone(),
                shared: victim,
            }
        };
        rot.play(&mut stage, &sides, &fault.targets).await
    }

    fn as_acted(&self, _: &Cluster, fault: &Active) -> Option<Planned<Self>> {
        let (rot, hit) = self.rot.as_ref()?.as_acted()?;

        // A reproducer takes `files` and `damage` as its settings.
        let scattered = Spoiled::new(ScatteredBits {
            draw: self.scattered.how.draw,
            files: hit.files,
        });
        Some(Planned {
            shape: "named",
            targets: fault.targets.clone(),
            description: rot.in_words(),
            parameters: BitRot {
                scattered,
                damage: Some(hit.damage),
                failover_ms: self.failover_ms,
                rot: Some(rot),
                group: self.group.clone(),
            },
        })
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, (): ()) -> Healed {
        let Some(group) = &self.group else {
            return self.scattered.heal(cluster, fault, ()).await;
        };

        group.props.links.want(cluster.links(), fault, &Rule::Pass);
        process_faults::revive(cluster, fault)?;

        let files = fault.counted();
        Ok((files > 0).then(|| format!("{} damaged", counted(files, "file"))))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_settings_go_beyond_a_promise() {
        let both = "detects_damage_in = { flip = ['a'], cut = ['b'] }";
        for (promises, spec, expected) in [
            (both, "bit-rot", json!({"flip": ["a"], "cut": ["b"]})),
            (both, "bit-rot:damage=cut", json!({"cut": ["b"]})),
            (both, "bit-rot:damage=zero", json!({"zero": ["*"]})),
            (both, "bit-rot:files=c", json!(["c"])),
            ("", "bit-rot", json!(["*"])),
        ] {
            let view = View {
                promises: toml::from_str(promises).unwrap(),
                ..View::default()
            };
            assert_eq!(json!(allowed(&parsed(spec), &view).unwrap()), expected);
        }
    }

    #[test]
    fn parameters_of_older_runs_still_scatter_bits() {
        let stored = json!({"draw": 7, "files": "wal-*"});
        assert_eq!((BIT_ROT.injector.check)(&stored), Ok(()));
        assert!(BitRot::deserialize(&stored).unwrap().group.is_none());
    }
}
