//! Builds the command that repeats a run, with every option written out.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use sandbox::isolation::Wanted;
use sandbox::links::LinkBackend;

use console::program::{self, quoted, quoted_path};
use nemesis::support;
use records::plan::{Contract, CrashCommand, FaultSpec, MaxDown, Plan, Stimulus, Target};
use verdict::keep::Keep;

/// Parts of the command that do not follow from the run's plan.
#[derive(Clone, Debug, Default)]
pub struct RepeatCommand {
    /// Run of `--replay`. Its plan is used, so the command has no flags of the plan.
    pub replay: Option<PathBuf>,
    /// True if the user has changed the settings or the nodes' flags of that run.
    pub changes_nodes: bool,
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
    /// Value of `--jobs` of `ordeal crash`.
    pub jobs: Option<u16>,
    /// True if `ordeal crash` has had no `--time`. With that flag, it would not go on until each kind is tested.
    pub omits_time: bool,
}

impl RepeatCommand {
    /// Returns the command that repeats a run of this plan. It begins with the
    /// program as the user started it.
    pub fn of_run(&self, plan: &Plan) -> String {
        if self.replay.is_none()
            && let Some(command) = CrashCommand::of_system(&plan.target.system)
        {
            let mut limits = String::new();
            if !self.omits_time {
                limits += &format!(" --time {}", plan.stimulus.time.as_secs_f64());
            }
            limits.extend(self.jobs.map(|jobs| format!(" --jobs {jobs}")));

            return format!(
                "{} crash{limits} --seed {}{}{} {}",
                program::name(),
                plan.stimulus.seed,
                of_contract(plan),
                self.others(plan),
                command.flags()
            );
        }

        format!(
            "{}{}{}",
            program::name(),
            self.of_plan(plan, true),
            self.others(plan)
        )
    }

    /// Returns the command that runs this plan in every replication mode.
    pub fn of_all_modes(&self, plan: &Plan) -> String {
        format!(
            "{} modes{}{}",
            program::name(),
            self.of_plan(plan, false),
            self.others(plan)
        )
    }

    /// Returns the flags that produce this plan. Flags without an effect are left out, because the
    /// harness refuses some of them.
    pub(crate) fn of_plan(&self, plan: &Plan, has_mode: bool) -> String {
        if let Some(run) = &self.replay {
            let changes = self.changes_nodes.then(|| of_nodes(plan));
            return format!(
                " --replay {}{}",
                quoted_path(run),
                changes.unwrap_or_default()
            );
        }

        let system = quoted(plan.target.system.as_ref());
        format!(
            " --system {system}{}{}{}",
            self.of_stimulus(plan),
            of_contract(plan),
            of_target(plan, has_mode)
        )
    }

    // Here and below no pattern has `..`, so that the compiler reports a field without a flag.
    fn of_stimulus(&self, plan: &Plan) -> String {
        let Stimulus {
            seed,
            time,
            workload,
            concurrency,
            rate,
            keys,
            load,
            nemesis,
            specs,
            schedule_name,
            cadence,
            interval,
            most_down,
            crash_states,
            restart_crashed,
            redrawn,
            stop_on_violation,
            // Methods of the plan give these.
            nodes: _,
            services: _,
            commands: _,
            needs_each_fault: _,
            // These share their flags with the target or the contract.
            drawn_flags: _,
            drawn_settings: _,
            fitted_limits: _,
            milder: _,
            // A file or a name stands for it.
            schedule: _,
            // Only a swarm sets it, and it changes no verdict.
            stop_on_evidence: _,
            // Only an examination sets it.
            traced_files: _,
        } = &plan.stimulus;

        let mut flags = format!(" --workload {workload}");
        // `as_secs_f64` rounds twice, and would print 1.668 s as 1.6680000000000001.
        let interval = interval.as_nanos() as f64 / 1e9;
        if let Some(name) = schedule_name {
            flags += &format!(" --schedule {name} --interval {interval}");
        } else if let Some(file) = &self.schedule {
            flags += &format!(" --schedule {}", quoted_path(file));
            flags.extend(plan.is_aimed().then_some(" --cadence aimed"));
        } else if specs.is_empty() {
            flags += " --nemesis none";
        } else {
            let specs = Vec::from_iter(specs.iter().map(FaultSpec::to_string));
            let specs = quoted(specs.join(",").as_ref());
            flags += &format!(" --nemesis {specs} --cadence {cadence} --interval {interval}");
        }
        if plan.takes_any_effect() && !nemesis.is_empty() {
            flags += " --any-effect";
        }

        // Only a system file can ask for more nodes.
        flags += &format!(" --time {}", time.as_secs_f64());
        if let size @ ..=9 = plan.layout().size() {
            flags += &format!(" --nodes {size}");
        }

        if plan.has_clients() {
            flags += &format!(" --concurrency {concurrency} --rate {rate} --keys {keys}");
        } else {
            flags += &format!(" --rate {rate}");
        }
        flags += &format!(" --seed {seed}{}", load.flags());
        flags.extend(plan.commands().map(|load| load.flags()));

        match most_down {
            MaxDown::Nodes(most) => flags += &format!(" --max-down {most}"),
            MaxDown::All if self.allow_quorum_loss => flags += " --allow-quorum-loss",
            MaxDown::All | MaxDown::Minority => {}
        }
        flags.extend(stop_on_violation.then_some(" --stop-on-violation"));
        flags.extend(crash_states.then_some(" --crash-states"));
        flags.extend(restart_crashed.then_some(" --restart-crashed"));
        if !redrawn.is_empty() {
            flags += &format!(" --vary-at-restart={}", quoted(redrawn.join(",").as_ref()));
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
        if !plan.contract.interrupted_is_unknown {
            flags += " --interrupted-is verdict";
        }
        for name in &self.variables {
            flags += &format!(" --pass-env {}", quoted_path(name.as_ref()));
        }
        flags
    }
}

fn of_contract(plan: &Plan) -> String {
    let Contract {
        strict,
        isolation,
        reads_anywhere,
        consistency_model,
        // Methods of the plan give the values that act.
        crash_model: _,
        disk_model: _,
        limits: _,
        skipped_commands: _,
        // The system file has these.
        promises: _,
        documented_model: _,
        checks: _,
        // A replay has this flag too.
        interrupted_is_unknown: _,
    } = &plan.contract;

    let mut flags = plan.limits().flags();
    flags.extend(
        isolation
            .as_ref()
            .map(|level| format!(" --isolation {level}")),
    );
    flags.extend(
        consistency_model
            .as_ref()
            .map(|model| format!(" --consistency-model {model}")),
    );
    flags.extend(reads_anywhere.then_some(" --read-from any"));
    flags.extend(strict.then_some(" --strict"));

    if support::kills(plan) {
        flags += &format!(" --crash-model {}", plan.crash_model());
    }

    // An episode of a swarm may have no power loss, and the flag would then be refused.
    let is_idle = || {
        databases::named(&plan.target.system)
            .is_ok_and(|system| !support::disks_lose_power(plan, &*system))
    };
    if !plan.disk_model().is_default() && !is_idle() {
        flags += &format!(" --disk-model {}", plan.disk_model());
    }
    flags
}

fn of_nodes(plan: &Plan) -> String {
    let mut flags = String::new();
    for flag in plan.node_flags() {
        flags += &format!(" --node-flag={}", quoted(flag.as_ref()));
    }
    for (name, value) in plan.settings() {
        flags += &format!(" --setting {}", quoted(format!("{name}={value}").as_ref()));
    }
    flags
}

fn of_target(plan: &Plan, has_mode: bool) -> String {
    let Target {
        upgrade_to,
        bugs,
        replication,
        tested,
        may_kill,
        links,
        events,
        // It begins the command.
        system: _,
        // Methods of the plan add the drawn ones.
        node_flags: _,
        settings: _,
        // The system file has them.
        verbs: _,
        compose_variables: _,
        // A replay has these flags too.
        binary: _,
        environment: _,
    } = &plan.target;

    let mut flags = String::new();
    // A system file has only the default mode, and its database may have no leader at all.
    if has_mode && plan.has_clients() && databases::built_in_of(plan).is_some() {
        flags += &format!(" --replication {replication}");
    }
    if !bugs.is_empty() {
        flags += &format!(" --bug {}", bugs.join(","));
    }
    for (flag, services) in [("service", tested), ("may-kill", may_kill)] {
        if !services.is_empty() {
            flags += &format!(" --{flag} {}", quoted(services.join(",").as_ref()));
        }
    }

    // System files have another default, which depends on the machine.
    if *links != LinkBackend::Proxies || databases::built_in_of(plan).is_none() {
        flags += &format!(" --links {}", links.name());
    }
    if let Some(binary) = upgrade_to {
        flags += &format!(" --upgrade-to {}", quoted_path(binary));
    }

    flags += &of_nodes(plan);
    flags.extend((!events).then_some(" --no-events"));
    flags
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::plan::replication::Replication;
    use verdict::fixture;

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
        plan.target.replication = Replication::Async;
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
