//! Calls the commands of one template by the rules of their prefixes, and reports each call to the history.

mod after_faults;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use checker::Kind;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use sandbox::process::Exit;
use tokio::sync::{mpsc, watch};

use super::call::{Call, Ending};
use super::turns::Turns;
use super::{Commands, Finished, LOOK_EVERY, Stage};
use crate::run::interpreter::CallEvent;
use crate::run::progress::Progress;
use crate::run::stop::Stop;
use after_faults::Awaited;
use cluster::Cluster;
use cluster::deployment::suite::{Suite, Template, TestCommand};
use cluster::sdk::{Writer, mixed};
use console::counts::counted;
use records::node::NodeId;
use records::plan::Plan;
use records::result::node_names::NodeNames;
use records::result::not_tested::{NotTested, Omission};
use records::result::obligations::{Obligation, Shortfall, Subject};
use records::run::calls::{CallValue, Prefix};

/// Most drivers that begin in a second. Each is a new process.
const HIGHEST_RATE: f64 = 50.0;
/// Longest pause before an `anytime_` command runs again.
const ANYTIME_PAUSE: Duration = Duration::from_secs(1);
/// Most lines and characters of output that the verdict quotes for a call that did not end.
const QUOTED_LINES: usize = 3;
const QUOTED_LENGTH: usize = 200;
/// Number of calls whose background processes may live on. The oldest are killed first, but not those of `first_`.
const MOST_LINGERING: usize = 64;
/// Python's SDK declares no assertion by itself, so one that is never reached would be in no list. Its scanner finds them.
const DECLARE: &str = include_str!("declare.py");

/// Command of this run.
struct Role {
    command: TestCommand,
    /// Nodes on which it can run. `None` is the host of the clients.
    hosts: Vec<Option<NodeId>>,
    /// Hosts of all commands of this name. They stand in if its own containers have done their job and ended.
    stand_ins: Vec<Option<NodeId>>,
    calls: u64,
    /// Length of its longest call that ended by itself.
    longest: Option<Duration>,
    /// True if a call was killed because it took too long.
    was_dropped: bool,
    /// Time from which an `anytime_` command may run again.
    due: Instant,
}

struct Running {
    call: Call,
    role: usize,
    number: u64,
    /// True if a fault has made the disk or the resources of its node fail.
    was_impaired: bool,
}

/// The commands of a run.
pub(super) struct Runner<'a> {
    plan: &'a Plan,
    cluster: &'a Cluster,
    suite: &'a dyn Suite,
    progress: &'a Progress,
    stop: &'a Stop,
    events: mpsc::UnboundedSender<CallEvent>,
    stage: watch::Receiver<Stage>,
    template: String,
    roles: Vec<Role>,
    at_once: usize,
    rng: StdRng,
    /// Open calls, by their slot in the interpreter.
    running: BTreeMap<usize, Running>,
    lingering: Vec<Running>,
    last_number: u64,
    /// Describes a driver that did not end by itself.
    killed_driver: Option<(Shortfall, String)>,
    /// Reasons why the run proves less than it should.
    unmet: Vec<Obligation>,
}

impl<'a> Runner<'a> {
    /// Chooses the commands. `None` if the plan names a template that does not exist.
    pub(super) fn new(
        plan: &'a Plan,
        cluster: &'a Cluster,
        (progress, stop): (&'a Progress, &'a Stop),
        events: mpsc::UnboundedSender<CallEvent>,
        stage: watch::Receiver<Stage>,
    ) -> Option<Runner<'a>> {
        let load = &plan.commands()?;
        let suite = cluster.protocols().suite?;
        let mut rng = StdRng::seed_from_u64(mixed(plan.stimulus.seed, "template"));
        let template = Template::choose(suite.templates(), load, &mut rng)?;
        let role = |command: TestCommand| Role {
            hosts: command.hosts(cluster.addresses().layout()),
            stand_ins: template
                .commands
                .iter()
                .filter(|other| other.path == command.path && other.name == command.name)
                .flat_map(|other| other.hosts(cluster.addresses().layout()))
                .collect(),
            command,
            calls: 0,
            longest: None,
            was_dropped: false,
            due: Instant::now(),
        };
        let roles: Vec<Role> = template
            .cast(load, &mut rng)
            .into_iter()
            .map(role)
            .collect();
        let commands = counted(roles.len(), "command");
        progress.say(&format!("the template {} runs {commands}", template.name));
        if let Some(why) = &cluster.sdk()?.without_library {
            progress.say(&format!("the SDKs' random numbers do not follow the seed, because their library cannot be mounted: {why}"));
        }
        Some(Runner {
            plan,
            cluster,
            suite,
            progress,
            stop,
            events,
            stage,
            template: template.name.clone(),
            roles,
            at_once: load.at_once.into(),
            rng,
            running: BTreeMap::new(),
            lingering: Vec::new(),
            last_number: 0,
            killed_driver: None,
            unmet: Vec::new(),
        })
    }

    /// Runs all commands, and reports each step that it has finished.
    pub(super) fn run(mut self, finished: &watch::Sender<Finished>) -> Commands {
        self.declare();
        for role in self.with(Prefix::First) {
            self.run_alone(role);
        }
        if !self.unmet.is_empty() {
            self.stop.sender.send_replace(true);
        }
        self.cluster.disks().first_command_done();
        finished.send_replace(Finished::First);

        if self.is_stopped() {
            let shortfall = self.shortfall_of_stop();
            self.miss(
                Subject::Drivers,
                shortfall,
                "the run ended before its load began".into(),
            );
            for role in [self.with(Prefix::Eventually), self.with(Prefix::Finally)].concat() {
                self.skip(role);
            }
            return self.account();
        }

        self.drive();
        self.wait(Awaited::Open);
        finished.send_replace(Finished::OpenCalls);

        self.idle_until(Stage::Recovered);
        let had_calls = self.last_round();
        finished.send_replace(Finished::LastRound { had_calls });

        self.idle_until(Stage::Checking);
        self.last_commands();
        self.account()
    }

    fn idle_until(&mut self, stage: Stage) {
        while *self.stage.borrow() < stage {
            self.look();
        }
    }

    fn account(self) -> Commands {
        let chosen = BTreeSet::from_iter(self.roles.iter().map(|role| role.command.name.clone()));
        let all = self
            .suite
            .templates()
            .iter()
            .flat_map(|template| &template.commands);
        let all = BTreeSet::from_iter(all.map(|command| command.name.clone()));
        let not_chosen = all.difference(&chosen).map(|name| NotTested::Command {
            name: name.clone(),
            reason: Omission::NotChosen,
        });
        Commands {
            template: Some(self.template),
            not_tested: not_chosen.collect(),
            chosen: chosen.into_iter().collect(),
            unmet: self.unmet,
        }
    }

    /// Records an unmet obligation. The first reason for each is enough.
    fn miss(&mut self, subject: Subject, shortfall: Shortfall, reason: String) {
        if self.unmet.iter().all(|unmet| unmet.subject != subject) {
            self.unmet.push(subject.unmet(shortfall, reason));
        }
    }

    /// Returns the time that a call may take without faults.
    fn limit(&self) -> Duration {
        self.plan
            .limits()
            .command
            .unwrap_or(self.suite.ends_within())
    }

    fn with(&self, prefix: Prefix) -> Vec<usize> {
        (0..self.roles.len())
            .filter(|role| self.prefix(*role) == prefix)
            .collect()
    }

    fn prefix(&self, role: usize) -> Prefix {
        self.roles[role].command.prefix
    }

    fn is_stopped(&self) -> bool {
        *self.stop.sender.borrow()
    }

    fn is_over(&self) -> bool {
        *self.stage.borrow() == Stage::Over
    }

    /// Returns true if all containers of a command have done their job and ended.
    fn has_left(&self, role: usize) -> bool {
        self.roles[role]
            .hosts
            .iter()
            .all(|host| self.has_completed(*host))
    }

    fn has_completed(&self, host: Option<NodeId>) -> bool {
        host.is_some_and(|node| self.cluster.processes().has_completed(node))
    }

    fn hosts_up(&self, role: usize) -> Vec<Option<NodeId>> {
        let hosts = if self.has_left(role) {
            &self.roles[role].stand_ins
        } else {
            &self.roles[role].hosts
        };
        hosts
            .iter()
            .copied()
            .filter(|host| host.is_none_or(|node| self.cluster.processes().is_up(node)))
            .collect()
    }

    /// Declares the assertions in the Python sources of each host. These calls are not part of the test.
    fn declare(&mut self) {
        let scripts = self.roles.iter().filter_map(|role| {
            let python = role
                .command
                .interpreter
                .clone()
                .filter(|name| name.contains("python"))?;
            Some((
                *role.hosts.first()?,
                (python, role.command.path.parent()?.to_owned()),
            ))
        });
        for (node, (python, directory)) in BTreeMap::from_iter(scripts) {
            let mut command = self.suite.call(Path::new(&python), node);
            command.args(["-c", DECLARE]).arg(directory);
            command.args(self.has_image(node).then_some("/opt/antithesis/catalog"));
            if let Ok(Some(mut call)) = self.spawn("catalog", command, node, ("catalog", 0)) {
                while call.lingers()
                    && call.began.elapsed() < self.suite.ends_within()
                    && !self.is_stopped()
                {
                    std::thread::sleep(LOOK_EVERY);
                }
            }
        }
    }

    fn drive(&mut self) {
        let prefixes = self.roles.iter().map(|role| role.command.prefix).collect();
        let mut turns = Turns::new(
            prefixes,
            self.at_once,
            StdRng::seed_from_u64(mixed(self.plan.stimulus.seed, "turns")),
        );
        let rate = if self.plan.stimulus.rate > 0.0 {
            self.plan.stimulus.rate.min(HIGHEST_RATE)
        } else {
            HIGHEST_RATE
        };
        let mut due = Instant::now();
        while *self.stage.borrow() == Stage::Driving && !self.is_stopped() {
            let open = self.running.values().map(|running| running.role);
            let (drivers, others): (Vec<_>, Vec<_>) =
                open.partition(|role| self.prefix(*role).drives());
            if Instant::now() >= due
                && !self.cluster.serving().is_quiet()
                && let Some(role) = turns.next(&drivers, |role| !self.hosts_up(role).is_empty())
            {
                due = Instant::now() + Duration::from_secs_f64(1.0 / rate);
                self.start(role);
            }
            let idle = self
                .with(Prefix::Anytime)
                .into_iter()
                .filter(|role| !others.contains(role));
            let ready = idle.filter(|role| {
                self.roles[*role].due <= Instant::now() && !self.hosts_up(*role).is_empty()
            });
            if let Some(role) = ready
                .min_by_key(|role| self.roles[*role].due)
                .filter(|_| others.len() < self.at_once)
            {
                self.start(role);
            }
            self.look();
        }
    }

    fn run_alone(&mut self, role: usize) {
        // A call does not count if its container ends under it.
        while self.roles[role].calls == 0 {
            let stands_in = |other: usize| {
                self.roles[other].command.path == self.roles[role].command.path
                    && !self.has_left(other)
            };
            if self.has_left(role) && (0..self.roles.len()).any(stands_in) {
                return;
            }

            if self.is_over() || !self.start(role) {
                return self.skip(role);
            }
            self.wait(Awaited::Fresh);
        }
    }

    fn skip(&mut self, role: usize) {
        let name = self.roles[role].command.name.clone();
        let reason = format!("{name} did not run");
        self.miss(Subject::Command(name), self.shortfall_of_stop(), reason);
    }

    fn has_image(&self, node: Option<NodeId>) -> bool {
        node.is_some_and(|node| self.suite.has_image(node))
    }

    fn spawn(
        &self,
        name: &str,
        command: Command,
        node: Option<NodeId>,
        call: (&str, u64),
    ) -> std::io::Result<Option<Call>> {
        let writer = Writer {
            node,
            has_image: self.has_image(node),
            call: Some(call),
        };
        Call::start(self.cluster, command, name, &writer)
    }

    /// Returns true if the test must tolerate the death of such a call, because the end of the run may kill it too.
    fn is_expendable(&self, role: usize) -> bool {
        matches!(self.prefix(role), Prefix::Parallel | Prefix::Anytime)
            && !self.with(Prefix::Eventually).is_empty()
            && self.with(Prefix::Finally).is_empty()
            && self.plan.contract.checks.is_empty()
    }

    /// Begins a call. Returns false if it could not begin.
    fn start(&mut self, role: usize) -> bool {
        let Some(node) = self.hosts_up(role).choose(&mut self.rng).copied() else {
            return false;
        };
        self.roles[role].calls += 1;
        self.last_number += 1;
        let (Role { command, calls, .. }, number) = (&self.roles[role], self.last_number);
        // The number of a call depends on how fast the other commands are. Its random numbers do not.
        let seed = mixed(
            self.plan.stimulus.seed,
            &format!("{:?} {}", command.services, command.name),
        );
        let (label, seed) = (
            format!("{} #{number}", command.name),
            mixed(seed.wrapping_add(*calls), ""),
        );
        let program = self.suite.call_of(command, node);
        match self.spawn(&command.name, program, node, (&label, seed)) {
            Ok(Some(call)) => {
                call.guest.set_expendable(self.is_expendable(role));
                let slot = (0..=self.running.len()).find(|slot| !self.running.contains_key(slot));
                let slot = slot.unwrap_or_default();
                let running = Running {
                    call,
                    role,
                    number,
                    was_impaired: false,
                };
                let value = CallValue {
                    call: number,
                    ..CallValue::default()
                };
                self.record(slot, &running, Kind::Invoke, None, value);
                self.running.insert(slot, running);
                return true;
            }
            Err(error) => self.miss(
                Subject::Calls,
                Shortfall::Missing,
                format!("{label} could not start: {error}"),
            ),
            Ok(None) => {}
        }
        false
    }

    /// Waits a moment, and records the calls that have ended.
    fn look(&mut self) {
        for running in self.running.values_mut() {
            running.was_impaired |= running
                .call
                .node
                .is_some_and(|node| self.cluster.processes().is_impaired(node));
        }
        std::thread::sleep(LOOK_EVERY);

        let ended = (self.running.iter_mut())
            .filter_map(|(slot, running)| Some((*slot, running.call.look()?)));
        for (slot, ending) in Vec::from_iter(ended) {
            let ending = match ending {
                Ending::Exited(exit) if !exit.status.success() => {
                    self.failure(&self.running[&slot], exit)
                }
                other => other,
            };
            self.end(slot, ending);
        }

        self.lingering.retain_mut(|running| running.call.lingers());
        if self.lingering.len() > MOST_LINGERING {
            self.lingering.remove(1);
        }
    }

    /// Decides whether a call has failed because of the database, or may have because of Ordeal.
    fn failure(&self, running: &Running, exit: Exit) -> Ending {
        let prefix = self.prefix(running.role);
        let is_impaired = running
            .call
            .node
            .is_some_and(|node| self.cluster.processes().is_impaired(node));

        if self.is_over() {
            // The harness may have killed the servers under it.
            Ending::CutOff
        } else if prefix == Prefix::Finally && self.killed_driver.is_some() {
            Ending::Doubted(exit)
        } else if !prefix.runs_alone() && (running.was_impaired || is_impaired) {
            Ending::Impaired(exit)
        } else {
            Ending::Exited(exit)
        }
    }

    fn end(&mut self, slot: usize, ending: Ending) {
        let Some(mut running) = self.running.remove(&slot) else {
            return;
        };
        let (kind, problem) = ending.outcome();
        let error = problem.as_deref();
        let log = &mut running.call.output;
        let value = log.complete(running.number, kind, error, ending.failing_code());
        let output = value.output.clone();
        self.record(slot, &running, kind, error, value);

        let role = &mut self.roles[running.role];
        role.due = Instant::now() + ANYTIME_PAUSE.mul_f64(self.rng.random());
        let prefix = role.command.prefix;
        let problem = NodeNames::new(&self.plan.layout()).in_sentence(&problem.unwrap_or_default());
        let clause = format!("{} {problem}", role.command.name);
        if kind == Kind::Info {
            return self.killed(running.role, &ending, clause, &output);
        }
        role.longest = role.longest.max(Some(running.call.began.elapsed()));
        self.lingering.push(running);

        let may_be_known = || self.stop.known.may_cover_call(&clause);
        // Without their setup, the drivers would fail for reasons that hide this one.
        let is_fatal = prefix == Prefix::First
            || (self.stop.at_any_failure(self.plan) && !prefix.is_last() && !may_be_known());
        if kind == Kind::Fail && is_fatal && !self.stop.sender.send_replace(true) {
            self.progress.line(&format!("{clause}; the run ends here"));
        }
    }

    /// Records what a call that did not end by itself leaves unproven.
    fn killed(&mut self, role: usize, ending: &Ending, clause: String, output: &str) {
        let prefix = self.prefix(role);
        match ending {
            Ending::Doubted(_) => return self.doubt(role, &format!("{clause}; {}", quote(output))),
            Ending::LostHost(node) if self.has_completed(Some(*node)) => {
                self.roles[role].calls -= 1;
                if prefix.runs_alone() {
                    return;
                }
            }
            _ => {}
        }

        let shortfall = match ending {
            Ending::CutOff => self.shortfall_of_stop(),
            _ => Shortfall::Missing,
        };
        self.roles[role].was_dropped |= matches!(ending, Ending::Dropped | Ending::Hung(_));

        // An `anytime_` command that has never ended may be a watcher, which is meant to be endless.
        let may_be_endless = prefix == Prefix::Anytime && self.roles[role].longest.is_none();
        let reason = format!("{clause}; {}", quote(output));
        if prefix.runs_alone() {
            self.miss(
                Subject::Command(self.roles[role].command.name.clone()),
                shortfall,
                reason,
            );
        } else if matches!(ending, Ending::Hung(_) | Ending::CutOff) && !may_be_endless {
            self.miss(Subject::Calls, shortfall, reason);
        }

        if prefix.drives() {
            self.killed_driver.get_or_insert((shortfall, clause));
        }
    }

    fn record(
        &self,
        slot: usize,
        running: &Running,
        kind: Kind,
        error: Option<&str>,
        value: CallValue,
    ) {
        // The interpreter outlives every call of a run that can be checked.
        let _ = self.events.send(CallEvent {
            slot,
            kind,
            name: self.roles[running.role].command.name.as_str().into(),
            node: running.call.node,
            value,
            error: error.map(Into::into),
        });
    }
}

/// Quotes the end of a call's output, as a clause. A command that retries repeats its lines.
fn quote(output: &str) -> String {
    let lines = output
        .lines()
        .map(|line| checker::terminal::shortened(line, QUOTED_LENGTH));
    let mut lines = Vec::from_iter(lines);
    lines.dedup();

    match &lines[lines.len().saturating_sub(QUOTED_LINES)..] {
        [] => "it printed nothing".into(),
        last => format!("its output ends with \"{}\"", last.join(" | ")),
    }
}
