//! Builds the command that repeats a run, with every option written out.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use sandbox::isolation::Wanted;
use sandbox::links::LinkBackend;

use crate::databases;
use crate::nemesis::support;
use crate::store::keep::Keep;
use crate::store::plan::{FaultSpec, MaxDown, Plan};
use crate::util::program::{self, quoted, quoted_path};

/// Parts of the command that do not follow from the run's plan.
#[derive(Clone, Debug, Default)]
pub struct RepeatCommand {
    /// Run of `--replay`. Its plan is used, so the command has no flags of the plan.
    pub replay: Option<PathBuf>,
    /// The file of `--schedule`.
    pub schedule: Option<PathBuf>,
    /// Whether `--allow-quorum-loss` was given.
    pub allow_quorum_loss: bool,
    /// Folder in which run folders are created.
    pub out: PathBuf,
    /// Binary of the database under test, if the user named one.
    pub binary: Option<PathBuf>,
    /// Whether the run uses a sandbox.
    pub sandbox: Wanted,
    /// The file of `--slo`.
    pub slo: Option<PathBuf>,
    /// Value of `--keep`, if the user gave one.
    pub keep: Option<Keep>,
    /// Names of the environment variables that the user added. Their values may be secrets, so the
    /// command leaves them out.
    pub variables: Vec<OsString>,
}

impl RepeatCommand {
    /// Returns the command that repeats a run of this plan. It begins with the
    /// program as the user started it.
    pub fn of_run(&self, plan: &Plan) -> String {
        let flags = match &self.replay {
            Some(run) => format!(" --replay {}", quoted_path(run)),
            None => self.of_plan(plan, &format!(" --replication {}", plan.replication)),
        };
        format!("{}{flags}{}", program::name(), self.others(plan))
    }

    /// Returns the command that runs this plan in every replication mode.
    pub fn of_all_modes(&self, plan: &Plan) -> String {
        let flags = match &self.replay {
            Some(run) => format!(" --replay {}", quoted_path(run)),
            None => self.of_plan(plan, ""),
        };
        format!("{} modes{flags}{}", program::name(), self.others(plan))
    }

    /// Returns the flags that produce this plan. Flags without an effect are left out, because the
    /// harness refuses some of them.
    fn of_plan(&self, plan: &Plan, replication: &str) -> String {
        let system = quoted(plan.system.as_ref());
        let mut flags = format!(" --system {system} --workload {}", plan.workload);
        if let Some(name) = &plan.schedule_name {
            let interval = plan.interval.as_secs_f64();
            flags += &format!(" --schedule {name} --interval {interval}");
        } else if let Some(file) = &self.schedule {
            flags += &format!(" --schedule {}", quoted_path(file));
        } else if plan.specs.is_empty() {
            flags += " --nemesis none";
        } else {
            let specs: Vec<String> = plan.specs.iter().map(FaultSpec::to_string).collect();
            flags += &format!(
                " --nemesis {} --cadence {} --interval {}",
                quoted(specs.join(",").as_ref()),
                plan.cadence,
                plan.interval.as_secs_f64()
            );
        }
        if plan.takes_any_effect() && !plan.nemesis.is_empty() {
            flags += " --any-effect";
        }
        if !plan.tested.is_empty() {
            flags += &format!(" --service {}", quoted(plan.tested.join(",").as_ref()));
        }
        if !plan.may_kill.is_empty() {
            flags += &format!(" --may-kill {}", quoted(plan.may_kill.join(",").as_ref()));
        }
        let nodes = match plan.layout().size() {
            size @ ..=9 => format!(" --nodes {size}"),
            // Only a system file can ask for so many.
            _ => String::new(),
        };
        flags += &format!(" --time {}{nodes}", plan.time.as_secs_f64());
        if plan.has_clients() {
            flags += &format!(
                " --concurrency {} --rate {} --keys {}{replication}",
                plan.concurrency, plan.rate, plan.keys
            );
        } else {
            flags += &format!(" --rate {}", plan.rate);
        }
        flags += &format!(" --seed {}", plan.seed);
        flags += &plan.load.flags();
        flags.extend(plan.commands.as_ref().map(|load| load.flags()));
        flags += &plan.limits.flags();
        if support::kills(plan) {
            flags += &format!(" --crash-model {}", plan.crash_model);
        }
        // An episode of a swarm may have no power loss, and the flag would then be refused.
        let is_idle = || {
            databases::named(&plan.system)
                .is_ok_and(|system| !support::disks_lose_power(plan, &*system))
        };
        if !plan.disk_model.is_default() && !is_idle() {
            flags += &format!(" --disk-model {}", plan.disk_model);
        }
        if !plan.bugs.is_empty() {
            flags += &format!(" --bug {}", plan.bugs.join(","));
        }
        match plan.most_down {
            MaxDown::Nodes(most) => flags += &format!(" --max-down {most}"),
            MaxDown::All if self.allow_quorum_loss => flags += " --allow-quorum-loss",
            MaxDown::All | MaxDown::Minority => {}
        }
        if plan.strict {
            flags += " --strict";
        }
        // System files have another default, which depends on the machine.
        if plan.links != LinkBackend::Proxies || databases::built_in_of(plan).is_none() {
            flags += &format!(" --links {}", plan.links.name());
        }
        if plan.stop_on_violation {
            flags += " --stop-on-violation";
        }
        if let Some(binary) = &plan.upgrade_to {
            flags += &format!(" --upgrade-to {}", quoted_path(binary));
        }
        if plan.restart_crashed {
            flags += " --restart-crashed";
        }
        for flag in &plan.node_flags {
            flags += &format!(" --node-flag={}", quoted(flag.as_ref()));
        }
        for (name, value) in &plan.settings {
            flags += &format!(" --setting {}", quoted(format!("{name}={value}").as_ref()));
        }
        if !plan.events {
            flags += " --no-events";
        }
        flags
    }

    /// Returns the flags that are also allowed with `--replay`.
    fn others(&self, plan: &Plan) -> String {
        let mut flags = String::new();
        if self.out != Path::new("results") {
            flags += &format!(" --out {}", quoted_path(&self.out));
        }
        if let Some(binary) = &self.binary {
            flags += &format!(" --binary {}", quoted_path(binary));
        }
        if self.sandbox != Wanted::Auto {
            flags += &format!(" --sandbox {}", self.sandbox.name());
        }
        if let Some(path) = &self.slo {
            flags += &format!(" --slo {}", quoted_path(path));
        }
        if let Some(keep) = self.keep {
            flags += &format!(" --keep {}", keep.name());
        }
        if plan.interrupted_is_unknown {
            flags += " --interrupted-is unknown";
        }
        for name in &self.variables {
            flags += &format!(" --pass-env {}", quoted_path(name.as_ref()));
        }
        flags
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::fixture;
    use crate::store::replication::Replication;

    fn command() -> RepeatCommand {
        RepeatCommand {
            out: "results".into(),
            variables: vec!["TOKEN".into()],
            ..RepeatCommand::default()
        }
    }

    #[test]
    fn each_mode_is_repeated_by_its_own_flag_and_all_by_none() {
        let mut plan = fixture::valid().plan;
        plan.replication = Replication::Async;
        let one = command().of_run(&plan);
        assert!(one.contains(" --replication async "), "{one}");
        let all = command().of_all_modes(&plan);
        assert!(all.contains(" modes --system "), "{all}");
        assert!(!all.contains("--replication"), "{all}");
    }

    #[test]
    fn variables_of_the_user_are_repeated_by_name() {
        let command = command().of_run(&fixture::valid().plan);
        assert!(command.ends_with(" --pass-env 'TOKEN'"), "{command}");
    }

    #[test]
    fn a_replay_has_no_flags_of_the_plan() {
        let command = RepeatCommand {
            replay: Some("results/first".into()),
            ..command()
        };
        let text = command.of_run(&fixture::valid().plan);
        assert!(text.contains(" --replay 'results/first'"), "{text}");
        assert!(!text.contains("--seed"), "{text}");
    }
}
