//! Runs the commands of `[checks]` at the end of a run: those with `on` while the nodes serve, and the others after their end.
//!
//! The run stores their results. `ordeal check` repeats none of them, because a stored run must not execute anything.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use checker::Valid;
use sandbox::process::{Exit, ProcessTree, Surroundings};

use super::LOOK_EVERY;
use super::output::Output;
use crate::run::phases::Testbed;
use crate::run::progress::Progress;
use cluster::Cluster;
use cluster::deployment::actions::On;
use cluster::deployment::suite::Suite;
use cluster::sdk::Writer;
use cluster::tools::Tool;
use records::node::NodeId;
use records::plan::Plan;
use records::run::calls::{self, CheckResult, Prefix};
use records::run::run_end::RunEnd;

/// Time in which a check that cannot decide is tried again. Its node may still be catching up.
const RETRY_WITHIN: Duration = Duration::from_secs(5);
const RETRY_EVERY: Duration = Duration::from_millis(500);

/// The checks of one run.
pub(crate) struct Checks<'a> {
    cluster: &'a Cluster,
    suite: &'a dyn Suite,
    plan: &'a Plan,
    progress: &'a Progress,
}

impl<'a> Checks<'a> {
    /// Returns `None` if the run has none.
    pub(in crate::run) fn of(testbed: Testbed<'a>) -> Option<Checks<'a>> {
        let Testbed { plan, cluster, .. } = testbed;
        let suite = cluster
            .protocols()
            .suite
            .filter(|_| !plan.contract.checks.is_empty())?;
        Some(Checks {
            cluster,
            suite,
            plan,
            progress: testbed.progress,
        })
    }

    /// Runs those that ask the nodes. They stay undecided unless the cluster `serves`.
    pub(crate) fn run_while_nodes_serve(&self, serves: bool) -> BTreeMap<String, CheckResult> {
        let result = |name: &String| {
            let (on, nodes) = self.suite.nodes_of_check(name)?;
            let mut result = if serves {
                self.progress.say(&format!("running the check {name}"));
                self.run_on_each(name, &self.choose(on, nodes))?
            } else {
                undecided(
                    "did not run",
                    "it runs only after a successful recovery".into(),
                )
            };

            result.needs_nodes = true;
            Some((name.clone(), result))
        };
        self.plan
            .contract
            .checks
            .iter()
            .filter_map(result)
            .collect()
    }

    /// Runs those that ask the nodes in a copy. One that the run's own cluster did not pass would say nothing new.
    pub(crate) fn run_in_copy(&self, ending: &RunEnd) -> BTreeMap<String, CheckResult> {
        let result = |name: &String| {
            let (on, nodes) = self.suite.nodes_of_check(name)?;
            let result = self.run_on_each(name, &self.choose(on, nodes))?;
            Some((name.clone(), result))
        };

        let all = ending.checks.iter();
        let passed = all.filter(|(_, own)| own.valid == Valid::Yes);
        passed.filter_map(|(name, _)| result(name)).collect()
    }

    /// Runs those that need no nodes, after the nodes of a copy have ended.
    ///
    /// A copy has only a sample of the final reads and none of the last commands. So it gets no check that may read their results.
    pub(crate) fn run_after_copy(&self, first: &RunEnd) -> BTreeMap<String, CheckResult> {
        let directory = self.cluster.addresses().folder();
        let nodes = directory.join("nodes");
        let work = nodes.join(calls::HOST);
        let has_last_commands = first
            .commands
            .iter()
            .any(|name| Prefix::of(name) == Some(Prefix::Finally));
        let needs_whole_run = |word: &OsStr| {
            let names = |path: &Path| word.to_string_lossy().contains(&*path.to_string_lossy());
            names(directory) && !names(&nodes) || has_last_commands && names(&work)
        };

        let result = |name: &String| {
            let (command, _) = self.suite.check(name, NodeId(1))?;
            let fits = self.suite.nodes_of_check(name).is_none()
                && !command.get_args().any(needs_whole_run);
            Some((name.clone(), fits.then(|| self.run(name, NodeId(1)))??))
        };
        let passed = first
            .checks
            .iter()
            .filter(|(_, own)| own.valid == Valid::Yes);
        passed.filter_map(|(name, _)| result(name)).collect()
    }

    /// Runs those that need no nodes.
    pub(crate) fn run_after_nodes(&self) -> BTreeMap<String, CheckResult> {
        let result = |name: &String| {
            self.progress.say(&format!(
                "running the check {name}, now that the nodes have stopped"
            ));
            Some((name.clone(), self.run(name, NodeId(1))?))
        };

        let names = self.plan.contract.checks.iter();
        names
            .filter(|name| self.suite.nodes_of_check(name).is_none())
            .filter_map(result)
            .collect()
    }

    /// Takes any node if none has the wanted role, as in a cluster of one.
    fn choose(&self, on: On, mut nodes: Vec<NodeId>) -> Vec<NodeId> {
        let leaders = self.cluster.members().primaries_among(&nodes);
        match on {
            On::All => return nodes,
            On::Leader if !leaders.is_empty() => return leaders,
            On::Follower => nodes.sort_by_key(|node| leaders.contains(node)),
            On::Leader | On::Any => {}
        }

        nodes.truncate(1);
        nodes
    }

    /// Returns the worst result.
    fn run_on_each(&self, name: &str, nodes: &[NodeId]) -> Option<CheckResult> {
        let mut worst: Option<CheckResult> = None;

        for &node in nodes {
            let began = Instant::now();
            let mut result = self.run(name, node)?;
            while result.valid == Valid::Unknown && began.elapsed() < RETRY_WITHIN {
                std::thread::sleep(RETRY_EVERY);
                result = self.run(name, node)?;
            }

            result.node = (nodes.len() > 1 && result.valid != Valid::Yes).then(|| node.to_string());
            if result.valid == Valid::No {
                return Some(result);
            }
            worst = worst
                .filter(|earlier| earlier.valid == Valid::Unknown)
                .or(Some(result));
        }
        worst
    }

    fn run(&self, name: &str, node: NodeId) -> Option<CheckResult> {
        let (command, limit) = self.suite.check(name, node)?;
        let limit = self.plan.limits().command.unwrap_or(limit);

        let result = self.execute(name, node, command, limit);
        Some(result.unwrap_or_else(|error| undecided("did not start", error.to_string())))
    }

    fn execute(
        &self,
        name: &str,
        node: NodeId,
        mut command: Command,
        limit: Duration,
    ) -> io::Result<CheckResult> {
        let addresses = self.cluster.addresses();
        let tool = Tool {
            name: format!("the check {name}"),
            node: self.suite.nodes_of_check(name).map(|_| node),
        };
        let label = format!("check {name}");
        let mut output = Output::create(addresses, tool, &label)?;
        let is_in_container = sandbox::container::is_runtime(&command);

        // A check may share its code with the commands, and so report through an SDK. A restored cluster has none.
        if let Some(sdk) = self.cluster.sdk() {
            let writer = Writer {
                node: None,
                has_image: false,
                call: Some((&label, sdk.seed_of(&label))),
            };
            sdk.equip(&mut command, &writer)?;
        }

        let began = Instant::now();
        let surroundings = Surroundings {
            gate: addresses.gate_for_tool(&command),
            ..Surroundings::default()
        };
        let tree = ProcessTree::spawn(surroundings, command, output.path())?;
        while tree.exit_of_first().is_none() && began.elapsed() < limit {
            std::thread::sleep(LOOK_EVERY);
            output.read();
        }
        let exit = tree.exit_of_first();
        drop(tree);
        let valid = match exit.as_ref().and_then(|exit| exit.code()) {
            Some(0) => Valid::Yes,
            Some(1) => Valid::No,
            _ => Valid::Unknown,
        };
        let limit = humantime::format_duration(limit);
        let late = format!("did not end within {limit} (--command-timeout) and was killed");
        let ended = exit.as_ref().map_or(late, Exit::status_only);
        let (last_lines, _) = output.finish((valid != Valid::Yes).then_some(&ended));

        match exit {
            Some(_) if valid == Valid::No => output.searched.failed(),
            Some(exit) => output.searched.exited(exit.status, is_in_container),
            None => {}
        }
        Ok(CheckResult {
            valid,
            ended,
            output: last_lines,
            needs_nodes: false,
            node: None,
        })
    }
}

fn undecided(ended: &str, output: String) -> CheckResult {
    CheckResult {
        valid: Valid::Unknown,
        ended: ended.into(),
        output,
        needs_nodes: false,
        node: None,
    }
}
