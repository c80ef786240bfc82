//! Takes processes at their gates, and sets the breakpoints of coverage before new code runs.

use nix::sys::ptrace;
use nix::unistd::Pid;

use super::Tracer;
use crate::coverage::Reason;
use crate::executable::{self, Executable};
use crate::failpoint::Role;
use crate::failpoint::breakpoints::{Files, program_of};
use crate::failpoint::loader::{self, Loader};
use crate::failpoint::process::Tree;
use crate::functions::runtimes;
use crate::symbols::file_name;
use crate::trace::{self, Memory, has_ended};
use crate::util::sync::lock;

/// Returns true if the parent of a process is a shell, or a tool such as `timeout`.
fn is_run_by_script(process: Pid) -> bool {
    trace::relative(process, "PPid:").is_some_and(|parent| {
        runtimes::is_wrapper(file_name(&program_of(parent)))
            || Executable::of(parent).is_some_and(|program| program.digest.is_none())
    })
}

impl Tracer<'_> {
    /// Traces a process that waits at its gate.
    pub(super) fn admit(&mut self, id: Pid, role: Role) {
        let problem = if !executable::is_harness(id) && Executable::of(id).is_some() {
            Some(Reason::Missed)
        } else {
            ptrace::seize(id, trace::FOLLOW)
                .err()
                .map(|_| Reason::NoPtrace)
        };
        if let Some(reason) = problem {
            return self.miss(id, role, reason);
        }

        if let Some(keeper) = trace::relative(id, "PPid:") {
            let tree = Tree {
                keeper: keeper.as_raw() as u32,
                first: id,
                role,
            };
            self.trees.insert(keeper, tree);
            self.register(id, true);
        }
    }

    fn miss(&self, process: Pid, role: Role, reason: Reason) {
        // A process that is being killed has lost its program before it shows that it has ended.
        let program = std::fs::read_link(format!("/proc/{process}/exe"));
        let is_gone = program.is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound);

        if role == Role::Tested && !is_gone && !has_ended(process) {
            self.host.catalog.add_gap_to_all(reason);
        }
    }

    /// Decides about a process that stands before the first instruction of a new program.
    pub(super) fn executed(&mut self, id: Pid, tree: Tree) {
        let Some(process) = self.processes.get_mut(&id) else {
            return self.miss(id, tree.role, Reason::NoPtrace);
        };
        process.tree = Some(tree);
        process.stays = process.may_be_traced;
        process.watched = None;

        let Some(program) = Executable::of(id) else {
            return;
        };
        if tree.role != Role::Guest {
            lock(&self.host.programs).extend(program.digest);
        }
        let path = program_of(id);
        let name = file_name(&path);
        if runtimes::is_wrapper(name) || executable::is_harness(id) {
            if !process.may_be_traced {
                self.miss(id, tree.role, Reason::TracesItself);
            }
            return;
        }

        let catalog = &self.host.catalog;
        let name = &catalog.name_of(&format!("/proc/{id}/exe"), name);
        let is_loader = loader::is_loader(&path);
        let is_command = || id == tree.first || !catalog.has_program() && is_run_by_script(id);
        let is_likely = program.is_virtual_machine
            || program.is_like_server
            || program.digest.is_some() && is_command();
        let is_likely = is_likely && (program.is_virtual_machine || !runtimes::is_of_erlang(&path));
        let is_tested = (catalog.is_tested(name)).unwrap_or(tree.role == Role::Tested && is_likely);

        let problem = if program.is_virtual_machine {
            Some(Reason::VirtualMachine)
        } else {
            (!process.may_be_traced).then_some(Reason::TracesItself)
        };
        if let Some(reason) = problem.filter(|_| is_tested) {
            catalog.add_gap(name, reason);
        }

        // A launcher in Go may start the program under test.
        let is_needed = problem.is_none() && (is_tested || tree.role == Role::Tested);
        process.stays = process.may_be_traced && (is_needed || !program.reports_crashes);
        let is_measured = is_tested && problem.is_none() && !is_loader;
        let may_load_own_code =
            process.stays && (catalog.names_own_code() || !program.is_virtual_machine);

        // A tool of the system may change its user, and then nobody could remove a breakpoint. The second hit shows the
        // libraries that it is linked with.
        if program.digest.is_none() && !is_measured && !catalog.names_own_code() {
            process.loads_left = Some(1);
        }
        if is_measured || is_loader {
            process.watch_start(id, program);
        }

        if (is_measured || may_load_own_code)
            && let Some(loader) = Loader::of(id, &process.memory)
        {
            self.loaders.insert(loader.address, loader);
            loader.switch(&process.memory, true);
        }
        if is_measured {
            for code in self.breakpoints.mapped(id, Files::Own) {
                process.measured.insert(code);
                self.breakpoints.set_unreached(&process.memory, code);
            }
        }
    }

    /// Gives the own libraries their breakpoints, while a thread stands in the loader.
    pub(super) fn loaded(&mut self, thread: Pid, loader: Loader) {
        let process = self
            .threads
            .get(&thread)
            .and_then(|id| self.processes.get_mut(id));
        let Some(process) = process.filter(|process| process.stays) else {
            return;
        };
        if process.loads_left != Some(0) {
            process.loads_left = process.loads_left.map(|left| left - 1);
            self.loading.insert(thread, loader);
        }
        process.search_now();

        // A long search path for libraries uses up all stops before the program sets its handlers.
        process.renew_watch(thread);

        let catalog = &self.host.catalog;
        let path = loader::loaded_program(thread);
        let name = catalog.name_of(&format!("/proc/{thread}/root{path}"), file_name(&path));
        let is_likely = || {
            path != program_of(thread)
                && !catalog.has_program()
                && process.tree.is_some_and(|tree| tree.role == Role::Tested)
                && !runtimes::is_wrapper(&name)
                && !runtimes::is_virtual_machine(&name)
        };
        let is_measured = catalog.is_tested(&name).unwrap_or_else(is_likely)
            && Executable::of(thread).is_some_and(|program| !program.is_virtual_machine);
        let files = if is_measured {
            Files::Own
        } else {
            Files::Named
        };

        // A library that is known may have been unloaded, and loaded again at the same address.
        for code in self.breakpoints.mapped(thread, files) {
            if process.measured.insert(code) || self.breakpoints.file_name(code) != name {
                self.breakpoints.set_unreached(&process.memory, code);
            }
        }
    }

    /// Stops measuring a process that has taken away the right to open its memory. Nobody could remove a breakpoint from
    /// its forks.
    pub(super) fn check_access(&mut self, id: Pid) {
        let is_refused =
            |error: std::io::Error| error.kind() == std::io::ErrorKind::PermissionDenied;

        if let Some(process) = self.processes.get_mut(&id)
            && process.stays
            && Memory::of(id.as_raw()).is_err_and(is_refused)
            && trace::proc_file(id, "status").contains("VmSize:")
        {
            for code in std::mem::take(&mut process.measured) {
                let name = self.breakpoints.file_name(code);
                self.host.catalog.add_gap(name, Reason::NoPtrace);
            }
            self.loading
                .retain(|thread, _| self.threads.get(thread) != Some(&id));
            self.clean(&self.processes[&id].memory);
        }
    }
}
