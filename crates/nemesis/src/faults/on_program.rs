//! The setting `program`, which aims a fault of processes at one program of its nodes.

use super::prelude::*;

/// The setting `program`.
pub const PROGRAM: Setting = Setting::new("program", Kind::Name, "")
    .about("only this one of a system file's programs")
    .otherwise("all programs");

/// A fault that reaches all programs of its nodes, or only one.
#[derive(Serialize, Deserialize)]
pub(super) struct OnProgram<S> {
    #[serde(flatten)]
    inner: S,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    program: Option<String>,
}

impl<S> OnProgram<S> {
    fn planned(planned: Planned<S>, program: Option<String>) -> Planned<Self> {
        Planned {
            shape: planned.shape,
            targets: planned.targets,
            description: match &program {
                Some(name) => format!("{} (only {name})", planned.description),
                None => planned.description,
            },
            parameters: OnProgram {
                inner: planned.parameters,
                program,
            },
        }
    }
}

impl<S: Injector> Injector for OnProgram<S> {
    type Before = S::Before;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let program = settings.spec.text(PROGRAM.name).map(String::from);
        // The machine keeps its power while other programs run on it.
        let view = View {
            kill_is_power_loss: view.kill_is_power_loss && program.is_none(),
            has_disks: view.has_disks && program.is_none(),
            ..view.clone()
        };
        OnProgram::planned(S::plan(&view, settings, rng), program)
    }

    fn acts_as(&self) -> Vec<&str> {
        self.inner.acts_as()
    }

    fn nodes_down(&self, targets: usize) -> usize {
        self.inner.nodes_down(targets)
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<S::Before, String> {
        if let Some(name) = &self.program {
            cluster.processes().aim_at_program(fault.id, name)?;
        }
        self.inner.inject(cluster, fault).await
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        // A replay may name a program that the file no longer has. It must not hit whole nodes instead.
        if self.program.is_some() && cluster.processes().aim(fault.id).is_none() {
            return Ok(());
        }
        self.inner.act(cluster, fault).await
    }

    fn as_acted(&self, cluster: &Cluster, fault: &Active) -> Option<Planned<Self>> {
        let acted = self.inner.as_acted(cluster, fault)?;
        Some(OnProgram::planned(acted, self.program.clone()))
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: S::Before) -> Healed {
        let effect = self.inner.heal(cluster, fault, before).await?;
        Ok(effect.map(|effect| match &self.program {
            // The effect of a scenario is that on its links.
            Some(name) if super::record(&fault.name).scenarios.is_empty() => {
                format!("{name} on {effect}")
            }
            _ => effect,
        }))
    }
}
