//! Starts the programs of a node, and lets faults end one of them alone.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sandbox::failpoint::Failpoint;
use sandbox::process::{Lookout, ProcessTree, Surroundings};
use tokio::net::TcpStream;
use tracing::debug;

use crate::deployment::programs::{Program, Start};
use crate::nodes::programs::Processes;
use crate::os::debug_log;
use crate::sdk::Writer;
use crate::{Member, ProcessControl};
use records::node::NodeId;
use stdx::sync::lock;

/// Time limit for the look at a port for which a program waits.
const OPEN_WITHIN: Duration = Duration::from_millis(100);

impl ProcessControl<'_> {
    pub(crate) fn surroundings(self, node: NodeId) -> Surroundings {
        Surroundings {
            clock: self.0.clocks.0.get(&node).cloned(),
            disk: self.0.disks.syncs(node),
            ..self.0.host(node)
        }
    }

    /// Extends a failpoint to the programs that a node runs now, and to the commands on it, which may embed the database.
    /// Returns false if the node is down.
    pub fn trace(self, node: NodeId, failpoint: &Failpoint) -> bool {
        let member = self.0.member(node);
        let follow = |all: &&Processes| all.trees().for_each(|tree| failpoint.follow(tree));
        member.running().inspect(follow).is_some()
    }

    /// Lets the kills, terms and pauses of `owner` reach only the program with this name.
    ///
    /// # Errors
    /// The nodes have no such program.
    pub fn aim_at_program(self, owner: u64, name: &str) -> Result<(), String> {
        let mut all = self.0.programs.values().flatten();
        let program = all.find(|program| program.name.as_deref() == Some(name));
        let program = program.ok_or_else(|| format!("the nodes have no program {name}"))?;
        lock(&self.0.aims).insert(owner, program.clone());
        Ok(())
    }

    /// Returns the program at which `owner` aims. `None` if it acts on whole nodes.
    pub fn aim(self, owner: u64) -> Option<Program> {
        lock(&self.0.aims).get(&owner).cloned()
    }

    /// Returns the same as a node has it: programs of two services may share no more than their name.
    pub(crate) fn aim_on(self, owner: u64, node: NodeId) -> Option<Program> {
        let aim = self.aim(owner)?;
        let own = self.0.programs[&node]
            .iter()
            .find(|one| one.name == aim.name);
        Some(own.cloned().unwrap_or(aim))
    }

    /// Returns the programs of a running node that should run, and do not.
    pub(crate) fn due(self, member: &Member) -> Vec<Program> {
        let mut due = member.running().map_or_else(Vec::new, Processes::missing);
        let aims: Vec<_> = member.down_by.iter().map(|by| self.aim(*by)).collect();
        let is_paused = member.paused.values().any(Option::is_some);
        due.retain(|program| {
            !is_paused && !aims.iter().flatten().any(|aim| aim.name == program.name)
        });
        due
    }

    pub(crate) fn launch(
        self,
        node: NodeId,
        member: &mut Member,
        program: Program,
    ) -> Result<(), String> {
        self.0.note_launch(node);
        let name = program.name.as_deref();
        let flags = if program.is_tested {
            &*member.flags
        } else {
            &[]
        };
        let mut command = self.0.deployment.command(node, name, flags);
        if self.0.profile().preloads {
            self.0
                .disks()
                .shim(node)
                .preload(&mut command, &self.0.library);
        }
        if let Some((sdk, suite)) = self.0.sdk().zip(self.0.protocols().suite) {
            let writer = Writer {
                node: Some(node),
                has_image: suite.has_image(node),
                call: None,
            };
            sdk.equip(&mut command, &writer)
                .map_err(|error| format!("cannot start {node}: {error}"))?;
        }
        let is_direct = |lookout: &mut Arc<Lookout>| {
            program.is_tested && lookout.matches(command.get_program().as_ref())
        };
        member.expected.take_if(is_direct);
        let log = self.0.diagnosis().log_of(node, name);
        let pipes = self
            .0
            .protocols()
            .library
            .map_or(Ok(None), |library| library.pipes(node, name, &log));
        let surroundings = Surroundings {
            pipes: pipes.map_err(|error| format!("cannot start {node}: {error}"))?,
            lookout: member.expected.clone(),
            gate: self.gate(node, program.is_tested),
            ..self.surroundings(node)
        };
        debug!("{node} command: {}", debug_log::command_line(&command));
        self.0.diagnosis().mark_start(node, name);
        let tree = ProcessTree::spawn(surroundings, command, &log)
            .map_err(|error| format!("cannot start {node}: {error}"))?;
        if let Some(name) = name {
            self.0.happened(node, &format!("started {name}"), None);
        }
        if let Some(processes) = &mut member.process {
            processes.add(program, tree);
        }
        Ok(())
    }

    /// Starts the programs of a running node that had to wait, such as for a port.
    pub(crate) async fn start_due(self, node: NodeId) {
        let due = self.due(&self.0.member(node));
        for program in due {
            if let Start::AfterPort(port) = program.start {
                let address = SocketAddr::new(self.0.addresses.client(node).ip(), port);
                let open = tokio::time::timeout(OPEN_WITHIN, TcpStream::connect(address)).await;
                if !matches!(open, Ok(Ok(_))) {
                    continue;
                }
            }
            let mut member = self.0.member(node);
            if self.due(&member).contains(&program)
                && let Err(problem) = self.launch(node, &mut member, program)
            {
                // The wait for the start or for the recovery reports that the node does not answer.
                debug!("{problem}");
            }
        }
    }

    /// Ends one program of a node: with SIGKILL, or else by asking it. Returns false if it was not running.
    pub(crate) fn end_program(
        self,
        node: NodeId,
        member: &mut Member,
        program: &Program,
        kills: bool,
    ) -> Result<bool, String> {
        let Some(processes) = (member.process.as_mut()).filter(|all| all.has(program)) else {
            return Ok(false);
        };
        processes.give_up(program);
        for (tree, part) in processes.parts(Some(program)) {
            match kills {
                true => (tree.kill_part(&part)).map_err(|error| {
                    member
                        .failed_kill
                        .insert(format!("cannot kill a program of {node}: {error}"))
                        .clone()
                })?,
                false => tree.ask_part_to_end(&part, program.ends_by()),
            }
        }
        member.tally.ends += 1;
        let how = if kills { "killed" } else { "asked to end" };
        let name = program.name.as_deref().unwrap_or_default();
        self.0.happened(node, &format!("{name} {how}"), None);
        Ok(true)
    }

    /// Waits for the end of a program that `owner` has asked to end.
    ///
    /// # Errors
    /// It did not end `within` the time limit. It is then killed.
    pub(crate) async fn program_ended(
        self,
        owner: u64,
        node: NodeId,
        program: &Program,
        within: Duration,
    ) -> Result<(), String> {
        // Its parent may start it again at any time, so a process of that name means nothing.
        if matches!(program.start, Start::By(_)) {
            return Ok(());
        }
        let within = within + self.grace_period(node);
        let asked = Instant::now();
        let lives = || {
            let member = self.0.member(node);
            member.down_by.contains(&owner) && member.running().is_some_and(|all| all.has(program))
        };
        while lives() {
            if asked.elapsed() > within {
                self.0
                    .diagnosis()
                    .save_shutdown_stacks(node, Some(program))
                    .await;
                self.kill(owner, node)?;
                let (name, seconds) = (program.name.as_deref(), within.as_secs());
                return Err(format!(
                    "{} of {node} did not end within {seconds} s of being asked to and was killed",
                    name.unwrap_or_default()
                ));
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }
}
