//! The fault `bit-rot` damages one file of a node that the cluster then needs.

use sandbox::links::LinkBackend;

use super::PARTITION;
use super::bad_node::Sides;
use super::prelude::*;
use super::rot::Rot;
use super::spoiled::SHAPES;
use super::stage::{self, Props, Stage};
use super::values::Files;
use console::counts::counted;
use records::faults::damage::{self, Damage, DamagePatterns};

/// The fault `bit-rot`.
pub const BIT_ROT: Fault = Fault {
    facts: &facts::BIT_ROT,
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
    files: Files,
    damage: Option<Damage>,
    failover_ms: Millis,
    rot: Rot,
    group: Group,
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
        if self.group.splits {
            vec![PARTITION.name]
        } else {
            Vec::new()
        }
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let (shape, targets) = victims(view, settings, &SHAPES, rng);

        let mut props = Props::draw(view, rng);
        props.means = CrashModel::Process;
        let group = Group {
            nodes: Named::all(&view.nodes),
            splits: targets.len() == 1
                && !view.needs_all_nodes
                && !view.promises.are_void_under(PARTITION.name),
            props,
        };

        Planned {
            shape,
            description: format!("a file of {} was to be damaged", list(&targets)),
            targets,
            parameters: BitRot {
                files: settings.files(),
                damage: settings.word("damage"),
                failover_ms: Millis::of(stage::failover(view, settings, rng)),
                rot: Rot::new(allowed(settings, view).unwrap_or_default()),
                group,
            },
        }
    }

    async fn inject(&self, _: &Cluster, _: &Active) -> Result<(), String> {
        Ok(())
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let group = &self.group;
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
        self.rot.play(&mut stage, &sides, &fault.targets).await
    }

    fn as_acted(&self, _: &Cluster, fault: &Active) -> Option<Planned<Self>> {
        let (rot, hit) = self.rot.as_acted()?;

        Some(Planned {
            shape: "named",
            targets: fault.targets.clone(),
            description: rot.in_words(),
            parameters: BitRot {
                // A reproducer takes `files` and `damage` as its settings.
                files: hit.files,
                damage: Some(hit.damage),
                failover_ms: self.failover_ms,
                rot,
                group: self.group.clone(),
            },
        })
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, (): ()) -> Healed {
        self.group
            .props
            .links
            .want(cluster.links(), fault, &Rule::Pass);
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
    fn a_replay_accepts_every_stored_form_of_damage() {
        let group =
            json!({"nodes": ["n1"], "splits": false, "draw": 7, "means": "process", "links": []});
        let rot = json!({"allowed": ["*"], "hits": []});

        for (fault, parameters, expected) in [
            (
                "bit-rot",
                json!({"draw": 7, "files": "wal-*"}),
                "bit-rot:damage=flip:files=wal-*:targets=n1",
            ),
            (
                "bit-rot",
                json!({"draw": 7, "files": "", "damage": null, "failover_ms": 5.0, "rot": rot, "group": group}),
                "bit-rot",
            ),
            (
                "link-scenario",
                json!({"name": "damaged-copy", "draw": 7, "means": "process", "links": [], "failover_ms": 5.0, "outage_ms": null, "files": ["wal-*"]}),
                "link-scenario",
            ),
        ] {
            let run = tempfile::tempdir().unwrap();
            let line = json!({
                "id": 0, "fault": fault, "shape": "one", "targets": ["n1"], "description": "", "parameters": parameters,
                "planned_ns": [0, 1], "injected_ns": [0, 1],
            });
            std::fs::write(run.path().join(records::INJECTIONS), format!("{line}\n")).unwrap();

            let entry = crate::schedule::replay(run.path()).unwrap().remove(0);
            assert_eq!(entry.spec.to_string(), expected);
            if let Some(drawn) = entry.drawn {
                assert!(drawn.parameters["rot"].is_object(), "{fault}");
            } else {
                assert_eq!(entry.lasts, BIT_ROT.least_time);
            }
        }
    }
}
