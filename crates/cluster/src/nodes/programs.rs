//! The processes of a node's programs, from one start of the node to its end.
//!
//! A node ends when one of its programs ends by itself: the harness then kills the others. A fault
//! that is aimed at one program leaves the others running, and the node counts as running.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex};

use nix::sys::signal::Signal;
use sandbox::process::{Exit, Part, ProcessTree};

use crate::deployment::programs::{Program, Start};
use crate::nodes::guests::Guest;
use stdx::sync::lock;

/// End of a node, and the program that decided it.
#[derive(Clone, Debug)]
pub(crate) struct End {
    pub(crate) program: Program,
    pub(crate) exit: Exit,
}

impl End {
    /// Describes the end so that it can follow the node's name: `(etcd) exited with 2`.
    pub(crate) fn status_only(&self) -> String {
        match &self.program.name {
            Some(name) => format!("({name}) {}", self.exit.status_only()),
            None => self.exit.status_only(),
        }
    }

    /// Returns true if a signal of the harness explains the end. `asked` is true if the harness has
    /// asked the node to end.
    pub(crate) fn is_by_signal(&self, asked: bool) -> bool {
        let (exit, ends_by) = (&self.exit, self.program.ends_by());
        let is = |signal| exit.signal() == Some(signal as i32);
        // A node that has just started cannot handle `ends_by` yet, so that signal kills it. Shells and Java report
        // such an end with an exit code.
        let reports = exit.status.code() == Some(128 + ends_by as i32);
        is(Signal::SIGKILL) || (asked && (exit.status.success() || is(ends_by) || reports))
    }
}

/// Processes of one start of a program's command.
struct Started {
    program: Program,
    tree: Arc<ProcessTree>,
    /// False after a fault has ended the program. Programs that it has started may live on.
    is_watched: bool,
}

/// All processes of a node since its start.
pub(crate) struct Processes {
    programs: Vec<Program>,
    started: Vec<Started>,
    guests: Vec<Arc<Guest>>,
    is_asked_to_end: bool,
    /// True if the node counts as running until it is killed, however its processes end.
    is_doomed: bool,
    end: Mutex<Option<End>>,
}

impl Processes {
    pub(crate) fn new(programs: Vec<Program>) -> Processes {
        Processes {
            programs,
            started: Vec::new(),
            guests: Vec::new(),
            is_asked_to_end: false,
            is_doomed: false,
            end: Mutex::default(),
        }
    }

    /// Returns the programs that the harness has to start, and that have no process.
    pub(crate) fn missing(&self) -> Vec<Program> {
        let is_watched = |program: &Program| {
            (self.started.iter()).any(|one| one.is_watched && one.program == *program)
        };
        let is_missing = |program: &&Program| {
            !matches!(program.start, Start::By(_)) && !is_watched(program) && !self.has(program)
        };
        let missing = self.programs.iter().filter(is_missing);
        missing.filter(|_| !self.is_asked_to_end).cloned().collect()
    }

    pub(crate) fn add(&mut self, program: Program, tree: ProcessTree) {
        (self.started).retain(|one| one.is_watched || matches!(one.tree.exit(), Ok(None)));
        self.started.push(Started {
            program,
            tree: Arc::new(tree),
            is_watched: true,
        });
    }

    pub(crate) fn receive(&mut self, guest: Arc<Guest>) {
        self.guests.retain(|earlier| Arc::strong_count(earlier) > 1);
        self.guests.push(guest);
    }

    /// Returns all trees. Guests come first, so that none sees a server stop.
    pub(crate) fn trees(&self) -> impl Iterator<Item = &ProcessTree> {
        self.guests
            .iter()
            .map(|guest| &guest.tree)
            .chain(self.own_trees())
    }

    pub(crate) fn own_trees(&self) -> impl Iterator<Item = &ProcessTree> {
        self.commands().map(|(_, tree)| &**tree)
    }

    /// Returns the tree of each command, with the name of its program.
    pub(crate) fn commands(&self) -> impl Iterator<Item = (Option<&str>, &Arc<ProcessTree>)> {
        (self.started.iter()).map(|started| (started.program.name.as_deref(), &started.tree))
    }

    /// Declares that the node will be killed, and that any end before that is the harness's doing. Returns false if it
    /// has ended already.
    pub(crate) fn doom(&mut self) -> bool {
        self.is_doomed = self.end().is_none();
        self.is_doomed
    }

    /// Returns the processes of a program, or of the whole node.
    pub(crate) fn parts(&self, program: Option<&Program>) -> Vec<(&ProcessTree, Part)> {
        let Some(program) = program else {
            return self.trees().map(|tree| (tree, Part::ALL)).collect();
        };
        let (command, part) = program.place(&self.programs);
        let own = (self.started.iter()).filter(|one| one.program.name.as_deref() == command);
        own.map(|one| (&*one.tree, part.clone())).collect()
    }

    /// Returns true if a process of the program lives.
    pub(crate) fn has(&self, program: &Program) -> bool {
        (self.parts(Some(program)).iter()).any(|(tree, part)| tree.has(part))
    }

    /// Stops watching a program, because a fault will end it.
    pub(crate) fn give_up(&mut self, program: &Program) {
        let own = (self.started.iter_mut()).filter(|one| one.program == *program);
        for one in own {
            one.is_watched = false;
            one.tree.outlive_first();
        }
    }

    /// Asks all programs to end.
    pub(crate) fn ask_to_end(&mut self) {
        self.is_asked_to_end = true;
        for one in self.started.iter().filter(|one| one.is_watched) {
            one.tree.ask_to_end(one.program.ends_by());
        }
        // These have lost the program that would end them.
        for one in self.started.iter().filter(|one| !one.is_watched) {
            for program in &self.programs {
                let (command, part) = program.place(&self.programs);
                if command == one.program.name.as_deref() {
                    one.tree.ask_part_to_end(&part, program.ends_by());
                }
            }
        }
    }

    /// Returns how the node has ended. `None` while it runs.
    pub(crate) fn end(&self) -> Option<End> {
        let mut end = lock(&self.end);
        if end.is_none() && !self.is_doomed {
            let has_ended = |one: &Started| matches!(one.tree.exit(), Ok(Some(_)));
            let is_over = match self.is_asked_to_end {
                true => self.started.iter().all(has_ended),
                false => (self.started.iter()).any(|one| one.is_watched && has_ended(one)),
            };
            *end = is_over.then(|| self.kill_all().ok()).flatten();
        }
        end.clone()
    }

    /// Kills all processes, and waits until none is left.
    ///
    /// # Errors
    /// A process hangs in the kernel.
    pub(crate) fn kill(&self) -> io::Result<End> {
        let mut end = lock(&self.end);
        if let Some(end) = &*end {
            return Ok(end.clone());
        }
        Ok(end.insert(self.kill_all()?).clone())
    }

    /// Returns the end of a program that had ended by itself, if there is one.
    fn kill_all(&self) -> io::Result<End> {
        let mut order: Vec<&Started> = self.started.iter().collect();
        order.sort_by_cached_key(|one| matches!(one.tree.exit(), Ok(None)));
        if order.len() + self.guests.len() > 1 {
            // No program may see the death of another one, and act on it.
            self.trees().for_each(ProcessTree::freeze);
        }
        self.guests
            .iter()
            .try_for_each(|guest| guest.end_with_host())?;
        let mut ends = Vec::new();
        for one in order {
            let (program, exit) = (one.program.clone(), one.tree.kill()?);
            let counts = one.is_watched && !self.is_doomed;
            ends.extend(counts.then_some(End { program, exit }));
        }
        ends.sort_by_key(|end| end.is_by_signal(self.is_asked_to_end));
        Ok(ends.into_iter().next().unwrap_or_else(|| End {
            program: Program::only(false),
            exit: Exit {
                status: ExitStatus::from_raw(Signal::SIGKILL as i32),
                last_line: None,
            },
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clean_end_is_a_failure_unless_the_node_was_asked_to_end() {
        let judge = |status: i32, asked| {
            let exit = Exit {
                status: ExitStatus::from_raw(status),
                last_line: None,
            };
            let program = Program::only(false);
            End { program, exit }.is_by_signal(asked)
        };
        let code = |code: i32| code << 8;
        assert!(judge(code(0), true) && !judge(code(0), false));
        assert!(!judge(code(70), true) && !judge(code(70), false));
        assert!(judge(code(143), true) && !judge(code(143), false));
        assert!(judge(Signal::SIGKILL as i32, false));
        assert!(judge(Signal::SIGTERM as i32, true) && !judge(Signal::SIGTERM as i32, false));
    }
}
