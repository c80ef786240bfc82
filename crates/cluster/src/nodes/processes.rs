//! Starts, ends, pauses and limits the processes of nodes.
//!
//! Several faults may hold the same node down or paused. The node continues when the last of them
//! releases it.

use std::io::ErrorKind;
use std::ops::Sub;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use sandbox::process::{Limit, ProcessTree, Thread};
use serde::{Deserialize, Serialize};

use crate::deployment::RestartPolicy;
use crate::deployment::programs::Start;
use crate::nodes::programs::Processes;
use crate::{Member, ProcessControl, SUPERVISOR, nanos};
use log_search::Reach;
use records::node::NodeId;
use records::run::observation::Harm;

/// Counters of what faults did to a node. They only grow, so the difference of two tallies is the
/// effect of one fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Number of times that the node ended because of a fault.
    pub ends: u64,
    /// Total time in nanoseconds for which faults kept the node down.
    pub down_ns: u64,
    /// Number of times that the node was paused.
    pub stops: u64,
    /// Total time that the node was paused, in nanoseconds.
    pub stopped_ns: u64,
    /// Number of times that its container was killed at the end of the grace period.
    #[serde(default)]
    pub forced_stops: u64,
}

impl Sub for Tally {
    type Output = Tally;

    fn sub(self, before: Tally) -> Tally {
        Tally {
            ends: self.ends.saturating_sub(before.ends),
            down_ns: self.down_ns.saturating_sub(before.down_ns),
            forced_stops: self.forced_stops.saturating_sub(before.forced_stops),
            stops: self.stops.saturating_sub(before.stops),
            stopped_ns: self.stopped_ns.saturating_sub(before.stopped_ns),
        }
    }
}

impl ProcessControl<'_> {
    /// Starts a node, or the programs that it lacks. Does nothing if a fault or the supervisor wants it
    /// down, if it stays down after a crash, or after [`Self::end_for_good`].
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start(self, node: NodeId) -> Result<(), String> {
        let mut member = self.0.member(node);
        self.notice_end(node, &mut member);
        let is_held_down =
            member.has_completed || member.down_by.iter().any(|by| self.aim(*by).is_none());
        if is_held_down || self.0.is_over.load(Relaxed) || self.0.diagnosis().is_crashed(node) {
            return Ok(());
        }
        // A removed member could free a cluster after Ordeal has given up on it, and the verdict would then be out of date.
        if member.may_end_by.contains(&SUPERVISOR) && self.0.serving.unrecovered().is_some() {
            return Ok(());
        }
        let was_running = member.is_running();
        let mut redrawn = Vec::new();
        if !was_running {
            // A replay may need other restarts for its preparation.
            if self.0.serving.has_begun()
                && let Some(reconfiguration) = self.0.protocols().reconfiguration
            {
                redrawn = reconfiguration.redraw(node);
            }
            member.process = Some(Processes::new(self.0.programs[&node].clone()));
        }
        // The monitor starts the others when their ports are open.
        let due = self.due(&member).into_iter();
        let launched = (due.filter(|program| program.start == Start::AtOnce))
            .try_for_each(|program| self.launch(node, &mut member, program));
        if was_running {
            return launched;
        }
        launched.inspect_err(|_| member.process = None)?;
        member.down_on_purpose = false;
        member.started = Some(Instant::now());
        member.starting = member.started;
        if let Some(since) = member.down_since.take() {
            member.tally.down_ns += nanos(since.elapsed());
        }
        drop(member);

        let detail = (!redrawn.is_empty()).then(|| format!("with {}", redrawn.join(" ")));
        self.0.happened(node, "started", detail);
        Ok(())
    }

    /// Kills all nodes.
    pub fn end(self) {
        for node in self.0.nodes() {
            self.failpoints(node).wait_for_crash();
            let mut member = self.0.member(node);
            self.notice_end(node, &mut member);
            member.down_on_purpose = true;
            if let Some(process) = &member.process {
                let _ = process.kill();
            }
        }
    }

    /// Kills all nodes. No heal starts them again.
    pub fn end_for_good(self) {
        self.0.is_over.store(true, Relaxed);
        self.end();
    }

    /// Lets no later end of a node count as a crash, and no later time as an effect of a fault.
    pub(crate) fn leave_to_user(self, node: NodeId) {
        let tally = self.tally(node);
        let mut member = self.0.member(node);
        member.tally = tally;
        member.down_since = None;
        member.stopped_since = None;
        member.down_on_purpose = true;
    }

    /// Returns true if the node's process is alive. It may be paused.
    pub fn is_running(self, node: NodeId) -> bool {
        self.0.member(node).is_running()
    }

    /// Returns true if a fault has paused the node.
    pub fn is_paused(self, node: NodeId) -> bool {
        !self.0.member(node).paused.is_empty()
    }

    /// Records a failure if the node has ended without being killed by the harness.
    pub fn look_after(self, node: NodeId) {
        self.notice_end(node, &mut self.0.member(node));
    }

    /// Records the end of a node that the harness did not cause. Every method that could hide such
    /// an end calls this first.
    pub(crate) fn notice_end(self, node: NodeId, member: &mut Member) {
        if member.down_on_purpose {
            return;
        }
        let exit = member.process.as_ref().and_then(Processes::end);
        if let Some(exit) = exit {
            if !member.may_end_by.is_empty() {
                member.went_down();
                let how = self.0.diagnosis().describe_end(node, &exit);
                self.0
                    .happened(node, "ended", Some(format!("{how}, by a fault")));
                return;
            }
            member.down_on_purpose = true;
            member.status = None;
            member.role = None;
            let (lifecycle, is_clean) = (
                self.0.deployment.node_profile(node).lifecycle,
                exit.exit.status.success(),
            );
            // Servers that rely on a restart policy often fail until the services that they need are up.
            let tries_again = match is_clean {
                true => lifecycle.restart == RestartPolicy::Always,
                false => lifecycle.restart != RestartPolicy::No && !self.0.was_ready.load(Relaxed),
            };
            if tries_again {
                member.rests_since = Some(Instant::now());
            } else if is_clean && lifecycle.may_complete && member.tally.ends == 0 {
                member.has_completed = true;
            } else {
                return self.0.diagnosis().crashed(node, exit, false);
            }
            self.0.happened(
                node,
                "ended",
                Some(self.0.diagnosis().describe_end(node, &exit)),
            );
        }
    }

    /// Notes that the start of the cluster is over. From now on a restart policy excuses no failure.
    pub fn started_all(self) {
        self.0.was_ready.store(true, Relaxed);
    }

    /// Returns true after the first start of a node.
    pub fn has_started(self, node: NodeId) -> bool {
        self.0.member(node).process.is_some()
    }

    /// Returns the time of a node's last start.
    pub fn started(self, node: NodeId) -> Option<Instant> {
        self.0.member(node).started
    }

    /// Returns true if a node has done its job and ended.
    pub fn has_completed(self, node: NodeId) -> bool {
        self.0.member(node).has_completed
    }

    /// Returns true if a node runs, is not paused, and has answered since its start.
    pub fn is_up(self, node: NodeId) -> bool {
        let member = self.0.member(node);
        let is_held = member.down_on_purpose || member.stopped_since.is_some();
        !is_held && member.starting.is_none() && member.is_running()
    }

    /// Returns true if [`Self::is_up`] holds for all these nodes.
    pub fn are_up(self, nodes: &[NodeId]) -> bool {
        nodes.iter().all(|node| self.is_up(*node))
    }

    /// Stops nodes that [`Self::kill`] will kill next. A kill takes some milliseconds, in which the other nodes
    /// would go on and sync what they have. In a power loss all stop together.
    pub fn freeze(self, nodes: &[NodeId]) {
        for node in nodes {
            self.0.member(*node).trees().for_each(ProcessTree::freeze);
        }
    }

    /// Kills a node with SIGKILL. `owner`, such as an injected fault, holds it down from now on.
    /// Returns false if the node was not running.
    ///
    /// # Errors
    /// The signal could not be sent.
    pub fn kill(self, owner: u64, node: NodeId) -> Result<bool, String> {
        self.failpoints(node).wait_for_crash();
        let mut member = self.0.member(node);
        self.notice_end(node, &mut member);
        member.down_by.insert(owner);
        if let Some(program) = self.aim_on(owner, node) {
            let was_running = self.end_program(node, &mut member, &program, true)?;
            if was_running {
                self.0.record_harm(owner, node, Harm::Kill);
            }
            return Ok(was_running);
        }
        let Some(process) = member.running() else {
            return Ok(false);
        };
        let exit = match process.kill() {
            Ok(exit) => exit,
            Err(error) => {
                // The signal still acts, and that late end must not count as a crash.
                member.went_down();
                return Err(member
                    .failed_kill
                    .insert(format!("cannot kill {node}: {error}"))
                    .clone());
            }
        };
        // After SIGTERM from another fault, the node may have ended just before this signal.
        let asked = member.down_on_purpose;
        if !exit.is_by_signal(asked) && member.may_end_by.is_empty() {
            // The node ended by itself just before the signal, so this is a failure.
            self.0.diagnosis().crashed(node, exit, false);
        }
        member.went_down();
        drop(member);
        self.0.happened(node, "killed", None);
        self.0.record_harm(owner, node, Harm::Kill);
        Ok(true)
    }

    /// Describes a kill that did not end its node in time. The machine is to blame for what the node did from then on.
    pub fn failed_kill(self) -> Option<String> {
        let mut nodes = self.0.nodes().into_iter();
        nodes.find_map(|node| self.0.member(node).failed_kill.clone())
    }

    /// Asks a node to end and waits for it. `owner` holds it down from now on. Returns false if the
    /// node was not running.
    ///
    /// The signal is SIGTERM, or SIGINT if the database needs it to end cleanly.
    ///
    /// # Errors
    /// The node did not end `within` the time limit. It is then killed.
    pub async fn term(self, owner: u64, node: NodeId, within: Duration) -> Result<bool, String> {
        let aim = self.aim_on(owner, node);
        let is_asked = {
            let mut member = self.0.member(node);
            self.notice_end(node, &mut member);
            member.down_by.insert(owner);
            match &aim {
                Some(program) => self.end_program(node, &mut member, program, false)?,
                None if member.is_running() => {
                    member.process.iter_mut().for_each(Processes::ask_to_end);
                    member.down_on_purpose = true;
                    true
                }
                None => false,
            }
        };
        if is_asked {
            self.0.record_harm(owner, node, Harm::Term);
        }
        match aim {
            _ if !is_asked => Ok(false),
            Some(program) => {
                (self.program_ended(owner, node, &program, within).await).map(|()| true)
            }
            None => self.ended(owner, node, within).await,
        }
    }

    /// Waits for a node to end that `owner` asked to end before, if the first wait was too short.
    /// Does nothing for other nodes.
    ///
    /// # Errors
    /// The node did not end `within` the time limit. It is then killed.
    pub async fn finish(self, owner: u64, node: NodeId, within: Duration) -> Result<(), String> {
        if let Some(program) = self.aim_on(owner, node) {
            return self.program_ended(owner, node, &program, within).await;
        }
        let ends = {
            let member = self.0.member(node);
            member.down_on_purpose && member.down_by.contains(&owner) && member.is_running()
        };
        if ends {
            self.ended(owner, node, within).await?;
        }
        Ok(())
    }

    /// Returns the time that a node gets for a clean stop, beside the usual limit.
    pub(crate) fn grace_period(self, node: NodeId) -> Duration {
        self.0
            .deployment
            .node_profile(node)
            .lifecycle
            .grace_period
            .unwrap_or_default()
    }

    /// Waits for the end of a node that was asked to end, and records how it ended.
    async fn ended(self, owner: u64, node: NodeId, within: Duration) -> Result<bool, String> {
        let within = within + self.grace_period(node);
        let asked = Instant::now();
        while self.is_running(node) {
            if asked.elapsed() > within {
                self.0.diagnosis().save_shutdown_stacks(node, None).await;
                self.kill(owner, node)?;
                return Err(format!(
                    "{node} did not end within {} s of being asked to and was killed",
                    within.as_secs()
                ));
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let mut member = self.0.member(node);
        let was_killed = member.down_since.is_some();
        member.went_down();
        let may_end = !member.may_end_by.is_empty();
        let exit = member.process.as_ref().and_then(Processes::end);
        let has_sigkill = exit
            .as_ref()
            .is_some_and(|end| end.exit.signal() == Some(libc::SIGKILL));
        if has_sigkill && !was_killed && !self.grace_period(node).is_zero() {
            member.tally.forced_stops += 1;
        }
        drop(member);
        let how = exit
            .as_ref()
            .map(|exit| self.0.diagnosis().describe_end(node, exit));
        self.0.happened(node, "ended", how);
        match exit {
            Some(exit) if may_end || exit.is_by_signal(true) => Ok(true),
            Some(exit) if self.0.diagnosis().only_recalls_race(node, &exit) => Ok(true),
            Some(exit) => {
                self.0.diagnosis().crashed(node, exit, true);
                Ok(true)
            }
            None => Ok(true),
        }
    }

    /// Ends every claim of `owner` on the node: it no longer holds the node down, and a later end
    /// is not its doing. Starts the node if no other owner holds it down.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn revive(self, owner: u64, node: NodeId) -> Result<(), String> {
        self.failpoints(node).wait_for_crash();
        {
            let mut member = self.0.member(node);
            self.notice_end(node, &mut member);
            member.may_end_by.remove(&owner);
            self.0.addresses.tools().set_impaired(owner, node, false);
            member.down_by.remove(&owner);
        }
        self.start(node)
    }

    /// Stops `owner` from holding the node down, and starts the node if no other owner does. If the
    /// node ends again, that still counts as the effect of `owner`.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn let_start(self, owner: u64, node: NodeId) -> Result<(), String> {
        self.0.member(node).down_by.remove(&owner);
        self.start(node)
    }

    /// Returns the line with which a node explained that it exited by itself. `None` if it is
    /// running, was killed by a signal, or printed nothing.
    pub fn last_line(self, node: NodeId) -> Option<String> {
        let member = self.0.member(node);
        let end = member.process.as_ref()?.end()?;
        let span = self.0.diagnosis().span(node, end.program.name.as_deref());
        let line = self
            .0
            .diagnosis()
            .why_ended(node, &end, span, Reach::Quick)
            .line?;
        end.exit.signal().is_none().then_some(line.text)
    }

    /// Declares that `owner` may cause the node to end. Until [`Self::revive`], such an end is
    /// not a failure of the node.
    pub fn may_end(self, owner: u64, node: NodeId) {
        let mut member = self.0.member(node);
        self.notice_end(node, &mut member);
        member.may_end_by.insert(owner);
        self.0.addresses.tools().set_impaired(owner, node, true);
    }

    /// Returns true from [`Self::may_end`] to [`Self::revive`], even if the node has ended.
    pub fn may_end_by(self, owner: u64, node: NodeId) -> bool {
        self.0.member(node).may_end_by.contains(&owner)
    }

    /// Returns true if the node is running and `owner` may still cause it to end. That is the case
    /// from [`Self::may_end`] to [`Self::revive`].
    pub fn is_to_end(self, owner: u64, node: NodeId) -> bool {
        let mut member = self.0.member(node);
        self.notice_end(node, &mut member);
        member.may_end_by.contains(&owner) && member.is_running()
    }

    /// Returns what faults did to the node so far. Includes a pause or an outage that still lasts.
    pub fn tally(self, node: NodeId) -> Tally {
        let mut member = self.0.member(node);
        self.notice_end(node, &mut member);
        let since = |since: Option<Instant>| since.map_or(0, |since| nanos(since.elapsed()));
        Tally {
            down_ns: member.tally.down_ns + since(member.down_since),
            stopped_ns: member.tally.stopped_ns + since(member.stopped_since),
            ..member.tally
        }
    }

    /// Returns true unless the kernel shows that no TCP connection of a node has backed off. It needs packet links, with
    /// which the node's programs share a network namespace of their own.
    pub fn may_have_backed_off(self, node: NodeId) -> bool {
        let member = self.0.member(node);
        member.trees().all(ProcessTree::may_have_backed_off)
    }

    /// Returns the processes of all programs of a node.
    pub fn pids(self, node: NodeId) -> Vec<u32> {
        Vec::from_iter(self.0.member(node).trees().flat_map(ProcessTree::pids))
    }

    /// Returns the threads of all programs of a node.
    pub fn threads(self, node: NodeId) -> Vec<Thread> {
        self.pids(node)
            .into_iter()
            .flat_map(Thread::all_of)
            .collect()
    }

    /// Sets flags that are added to the node's command at every start from now on.
    pub fn add_flags(self, node: NodeId, flags: Vec<String>) {
        if !flags.is_empty() {
            self.0
                .end_crash_points(Some("a fault changed the flags of a node"));
        }
        self.0.member(node).flags = flags;
    }

    /// Pauses a node with SIGSTOP for `owner` and waits until it has stopped. Returns false if the
    /// node was not running.
    ///
    /// # Errors
    /// The signal could not be sent, or the process did not stop.
    pub fn pause(self, owner: u64, node: NodeId) -> Result<bool, String> {
        let (mut member, aim) = (self.0.member(node), self.aim_on(owner, node));
        let Some(process) = member.running() else {
            return Ok(false);
        };
        let mut has_stopped = false;
        for (tree, part) in process.parts(aim.as_ref()) {
            match tree.pause_part(owner, &part) {
                Ok(()) => has_stopped = true,
                // The processes ended in the meantime.
                Err(_) if !tree.has(&part) => {}
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(format!("cannot stop {node}: {error}")),
            }
        }
        if has_stopped {
            self.0.record_harm(owner, node, Harm::Pause);
            self.0.record_block(owner, node, None, true);
            member.tally.stops += 1;
            member.stopped_since.get_or_insert_with(Instant::now);
            let whole_since = aim.is_none().then(Instant::now);
            member.paused.entry(owner).or_insert(whole_since);
        }
        Ok(has_stopped)
    }

    /// Ends the pauses of `owner` on these nodes. A node continues (SIGCONT) if no other owner pauses it.
    pub fn resume(self, owner: u64, nodes: &[NodeId]) {
        for &node in nodes {
            let mut member = self.0.member(node);
            member.trees().for_each(|tree| tree.resume(owner));
            self.0.record_block(owner, node, None, false);
            member.paused.remove(&owner);
            if member.paused.is_empty() {
                member.goes_on();
            }
        }
    }

    /// Lets each process of a node get at most `headroom` more of a resource than it uses now.
    ///
    /// # Errors
    /// The kernel refuses the limit.
    pub fn limit(self, node: NodeId, limit: Limit, headroom: u64) -> Result<(), String> {
        // A call that fails for lack of memory would count as a violation.
        let limited = (self
            .0
            .member(node)
            .process
            .iter()
            .flat_map(Processes::own_trees))
        .try_for_each(|tree| tree.limit(limit, headroom));
        limited.map_err(|error| format!("cannot limit {node}: {error}"))
    }

    /// Restores a limit.
    ///
    /// # Errors
    /// The kernel refuses the limit.
    pub fn unlimit(self, node: NodeId, limit: Limit) -> Result<(), String> {
        let restored = (self.0.member(node).trees()).try_for_each(|tree| tree.unlimit(limit));
        restored.map_err(|error| format!("cannot put the limit of {node} back: {error}"))
    }

    /// Returns true if a process of the node has used up what [`Self::limit`] left to it.
    pub fn has_run_out(self, node: NodeId, limit: Limit) -> bool {
        (self.0.member(node).trees()).any(|tree| tree.has_run_out(limit))
    }
}
