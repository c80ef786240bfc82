//! The output of `ordeal doctor`: a summary, and then a line for each trial, fault and system.

use super::{Machine, PACKETS, Support};
use nemesis::faults::Fault;

/// Everything that `ordeal doctor` has found out.
pub(super) struct Diagnosis<'a> {
    pub(super) machine: Machine,
    pub(super) faults: Vec<(&'a Fault, Support)>,
    pub(super) servers: Vec<Server<'a>>,
}

/// The database of a shipped system.
pub(super) struct Server<'a> {
    pub(super) system: &'a str,
    /// The missing part and the command that installs it; `None` if the database is installed.
    pub(super) problem: Option<String>,
}

impl Diagnosis<'_> {
    /// Says whether tests can run, what is missing, and which databases are installed.
    pub(super) fn summary(&self) -> Vec<String> {
        let mut lines = vec![self.headline()];

        let missing = Vec::from_iter(self.machine.missing().map(|finding| finding.what));
        if !missing.is_empty() {
            lines.push(format!("Missing: {}.", missing.join(", ")));
        }

        // Most features need the sandbox, so its fix matters most.
        for step in &self.machine.steps {
            if let Some(problem) = &step.problem {
                lines.push(format!(
                    "The sandbox fails at the step '{}': {problem}",
                    step.what
                ));
            }
        }

        let installed = self
            .servers
            .iter()
            .filter(|server| server.problem.is_none());
        let installed = Vec::from_iter(installed.map(|server| server.system));
        lines.push(format!(
            "{} of {} shipped systems are installed: {}.",
            installed.len(),
            self.servers.len(),
            installed.join(", ")
        ));
        lines
    }

    fn headline(&self) -> String {
        const WORKS: &str = "Ordeal can run tests on this machine";

        if let Some((finding, _)) = self.machine.obstacle() {
            let problem = finding.problem.as_deref().unwrap_or_default();
            return format!(
                "Ordeal cannot test its built-in store on this machine without {}: {problem}",
                finding.what
            );
        }

        let all = self.faults.len();
        let faults = self.faults.iter();
        let unavailable = faults.filter(|(_, support)| matches!(support, Support::Unavailable));
        let unavailable = Vec::from_iter(unavailable.map(|(fault, _)| fault.name));
        if !unavailable.is_empty() {
            format!(
                "{WORKS}, but without {} of its {all} faults: {}.",
                unavailable.len(),
                unavailable.join(", ")
            )
        } else if self.machine.missing().next().is_some() {
            format!("{WORKS}, but some features are limited.")
        } else {
            format!("{WORKS}, with all {all} faults.")
        }
    }

    /// Returns the sections below the summary. `ok` marks what works, and `--` what is missing.
    pub(super) fn details(&self) -> Vec<String> {
        let mut lines = vec!["".into(), "This machine:".into()];
        for finding in &self.machine.findings {
            let what = format!("{} ({})", finding.what, finding.good_for);
            lines.push(row(&what, finding.problem.as_deref()));
        }

        lines.extend([
            "".into(),
            "What the sandbox needs, tried in this order:".into(),
        ]);
        for step in &self.machine.steps {
            lines.push(row(&step.what, step.problem.as_deref()));
        }

        lines.extend(["".into(), "Faults:".into()]);
        for (fault, support) in &self.faults {
            let name = fault.name;
            lines.push(match support {
                Support::On(systems) => format!("  ok {name}: on {systems}"),
                Support::OnlyWithProxies => format!(
                    "  -- {name}: only with --links proxies, which miss callers that dial a fixed port"
                ),
                Support::Unavailable => format!("  -- {name}: needs {}, see above", fault.needs),
            });
        }
        if self.machine.lacks(PACKETS) {
            lines.push(format!(
                "  Without {PACKETS}, network faults miss nodes that dial each other's own addresses."
            ));
        }

        lines.extend(["".into(), "Systems:".into()]);
        for server in &self.servers {
            lines.push(row(server.system, server.problem.as_deref()));
        }
        lines
    }
}

fn row(what: &str, problem: Option<&str>) -> String {
    match problem {
        None => format!("  ok {what}"),
        Some(problem) => format!("  -- {what}: {problem}"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::steps::Step;
    use super::super::{CARGO, Finding, SANDBOX};
    use super::*;
    use nemesis::faults;

    /// Returns the diagnosis of a machine on which these trials failed.
    fn lacking(failed: &[&'static str]) -> Diagnosis<'static> {
        let findings = failed.iter().map(|what| Finding {
            what,
            good_for: "",
            problem: Some("install it".into()),
        });

        Diagnosis {
            machine: Machine {
                findings: findings.collect(),
                steps: Vec::new(),
            },
            faults: vec![
                (faults::record("kill"), Support::On("all".into())),
                (faults::record("power-loss"), Support::On("all".into())),
            ],
            servers: vec![
                Server {
                    system: "node",
                    problem: None,
                },
                Server {
                    system: "etcd",
                    problem: Some("not installed".into()),
                },
            ],
        }
    }

    #[test]
    fn the_summary_of_a_complete_machine_has_two_lines() {
        assert_eq!(
            lacking(&[]).summary(),
            [
                "Ordeal can run tests on this machine, with all 2 faults.",
                "1 of 2 shipped systems are installed: node.",
            ]
        );
    }

    #[test]
    fn the_summary_names_the_unavailable_faults_and_the_fix_for_the_sandbox() {
        let mut diagnosis = lacking(&[SANDBOX]);
        assert!(
            diagnosis
                .headline()
                .ends_with("but some features are limited.")
        );

        diagnosis.faults[1].1 = Support::Unavailable;
        diagnosis.machine.steps.push(Step {
            what: "mount namespace".into(),
            problem: Some("refused; add a capability".into()),
        });
        assert_eq!(
            diagnosis.summary()[..3],
            [
                "Ordeal can run tests on this machine, but without 1 of its 2 faults: power-loss.",
                "Missing: a sandbox.",
                "The sandbox fails at the step 'mount namespace': refused; add a capability",
            ]
        );
    }

    #[test]
    fn the_summary_begins_with_what_prevents_a_run() {
        assert_eq!(
            lacking(&[SANDBOX, CARGO]).summary()[0],
            "Ordeal cannot test its built-in store on this machine without cargo: install it"
        );
    }
}
