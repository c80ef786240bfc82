//! `ordeal doctor`: shows what works on this machine, what does not, and how to fix it. It tries
//! each feature instead of looking at the user's privileges.

mod diagnosis;
mod steps;

use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use sandbox::clock::Clock;
use sandbox::disk;
use sandbox::failpoint::Failpoints;
use sandbox::isolation::{self, Wanted};
use sandbox::links::{LinkBackend, Links, packets};
use sandbox::process::{Limit, ProcessTree, Surroundings};
use sandbox::seccomp;
use sandbox::shim::Library;

use crate::commands::doctor::diagnosis::{Diagnosis, Server};
use crate::commands::list;
use crate::run::binaries;
use cluster::os::build;
use console::exit::{self, Error, RunVerdict};
use console::stdout::print_line;
use databases::Database;
use nemesis::faults::{FAULTS, Fault};
use nemesis::needs::{Facility, ways};
use nemesis::support;
use records::faults::Capability;

/// Result of one trial.
struct Finding {
    what: &'static str,
    /// Features that need it.
    good_for: &'static str,
    /// Problem and how to fix it; `None` if the trial succeeded.
    problem: Option<String>,
}

/// Tries everything and prints a summary and the details. Returns exit code 0 if a run of `node` has all that it
/// needs, and 66 or 69 otherwise.
///
/// # Errors
/// The folder for the trials cannot be created.
pub fn examine() -> Result<RunVerdict, Error> {
    let folder = tempfile::tempdir()
        .map_err(|error| records::cannot_write(&std::env::temp_dir(), &error))?;
    // Do this first, because it forks and so must run before any thread starts.
    let steps = steps::of_a_sandbox();
    let findings = findings(folder.path(), &steps);

    let machine = Machine { findings, steps };
    let systems = databases::all()?;
    let faults = Vec::from_iter(
        FAULTS
            .iter()
            .map(|fault| (fault, machine.support_of(fault, &systems))),
    );
    let servers = Vec::from_iter(systems.iter().map(|system| Server {
        system: system.name(),
        problem: system.missing_server(),
    }));

    let diagnosis = Diagnosis {
        machine,
        faults,
        servers,
    };
    for line in diagnosis.summary().into_iter().chain(diagnosis.details()) {
        print_line!("{line}");
    }
    Ok(diagnosis
        .machine
        .obstacle()
        .map_or(RunVerdict::Valid, |(_, code)| RunVerdict::Aborted(code)))
}

/// Results of all trials.
struct Machine {
    findings: Vec<Finding>,
    steps: Vec<steps::Step>,
}

/// How well a fault works on this machine.
enum Support {
    /// The fault works on the systems that this text names.
    On(String),
    OnlyWithProxies,
    Unavailable,
}

impl Machine {
    /// Returns the trials that failed.
    fn missing(&self) -> impl Iterator<Item = &Finding> {
        self.findings
            .iter()
            .filter(|finding| finding.problem.is_some())
    }

    fn lacks(&self, what: &str) -> bool {
        self.missing().any(|finding| finding.what == what)
    }

    /// Returns the failed trial that prevents even a run of `node`, with the exit code for that.
    fn obstacle(&self) -> Option<(&Finding, u8)> {
        self.missing().find_map(|finding| match finding.what {
            LOOPBACK | SIGNALS => Some((finding, exit::UNAVAILABLE)),
            CARGO | INSTALLED => Some((finding, exit::MISSING)),
            _ => None,
        })
    }

    fn lacks_facility(&self, facility: Facility) -> bool {
        self.lacks(match facility {
            Facility::Signals => SIGNALS,
            Facility::Prlimit => PRLIMIT,
            Facility::Loopback => LOOPBACK,
            Facility::Library => SHIM,
            Facility::Clocks => CLOCKS,
            Facility::Disks => DISKS,
            Facility::Tracing => TRACING,
        })
    }

    fn support_of(&self, fault: &Fault, all: &[Arc<dyn Database>]) -> Support {
        let has_no_way = ways(fault).iter().all(|way| {
            way.machine
                .is_some_and(|facility| self.lacks_facility(facility))
        });
        let systems = list::those(all, |system| self.can_inject(fault, system));

        if has_no_way || systems.is_empty() {
            Support::Unavailable
        } else if fault.needs == Capability::Requests && self.lacks(DIVERSION) {
            Support::OnlyWithProxies
        } else {
            Support::On(systems)
        }
    }

    fn can_inject(&self, fault: &Fault, system: &dyn Database) -> bool {
        let can = system.capabilities();
        let packets = (!self.lacks(PACKETS) && can.links.contains(&LinkBackend::Packets))
            .then_some(LinkBackend::Packets);
        let proxies = can
            .problem_with_proxies
            .is_none()
            .then_some(LinkBackend::Proxies);

        let mut links = [packets, proxies, Some(LinkBackend::None)]
            .into_iter()
            .flatten();
        let nodes = fault.least_nodes.0.max(1).min(can.max_nodes);
        links.any(|links| support::check(fault, system, nodes, links, Wanted::Auto).is_ok())
    }
}

const LOOPBACK: &str = "addresses in 127.64.0.0/10";
const SIGNALS: &str = "stopping and killing children";
const PRLIMIT: &str = "prlimit on children";
const SHIM: &str = "the preloaded library";
const CLOCKS: &str = "private clocks";
const TRACING: &str = "tracing children";
const SECCOMP: &str = "seccomp";
const CARGO: &str = "cargo";
const INSTALLED: &str = "the programs that come with Ordeal";
const SANDBOX: &str = "a sandbox";
const PACKETS: &str = "links of packets";
const DIVERSION: &str = "diverting ports";
const DISKS: &str = "simulated disks";

fn findings(folder: &Path, steps: &[steps::Step]) -> Vec<Finding> {
    let boxed = isolation::problem().map(|problem| {
        let failed = steps.iter().find(|step| step.problem.is_some());
        failed.map_or(problem, |step| format!("{} failed, see below", step.what))
    });
    // Later questions get these answers again, without a fork.
    let or_sandbox = |problem| match boxed {
        Some(_) => "this needs the sandbox".into(),
        None => problem,
    };
    let packets = support::problem_with_packets().map(or_sandbox);
    let diversion = match packets {
        None => isolation::problem_with(&problem_with_diversion),
        Some(_) => Some(format!("this needs {PACKETS}")),
    };
    let disks = disk::problem_in_sandbox().map(or_sandbox);
    let users = isolation::ids::want_root().map(String::from);
    let containers = match &boxed {
        None => isolation::problem_with(&|| sandbox::container::problem(&folder.join("container"))),
        Some(_) => Some("this needs the sandbox".into()),
    };
    let bind = TcpListener::bind((Ipv4Addr::new(127, 64, 0, 254), 0));
    let finding = |what, good_for, problem| Finding {
        what,
        good_for,
        problem,
    };
    let [signals, limits] = trials(folder);
    vec![
        finding(
            LOOPBACK,
            "nodes, links",
            bind.err()
                .map(|error| format!("{error}; bring the loopback up: ip link set lo up")),
        ),
        finding(SIGNALS, "kill, term, pause, slow-cpu, swizzle", signals),
        finding(PRLIMIT, "memory, fd-exhaustion", limits),
        finding(SHIM, "disk-full, sync-error", shim(folder)),
        finding(
            CLOCKS,
            "clock-skew, clock-strobe, clock-rate",
            Clock::problem(),
        ),
        finding(TRACING, "failpoint", Failpoints::problem()),
        finding(
            SECCOMP,
            "sync and syncfs on simulated disks",
            seccomp::problem(),
        ),
        match build::programs() {
            None => finding(CARGO, "building node", cargo()),
            Some(folder) => finding(INSTALLED, "node", lacking(&folder)),
        },
        finding(
            SANDBOX,
            "private namespaces, so that no process outlives a run",
            boxed,
        ),
        finding(PACKETS, "--links packets, for any system", packets),
        finding(DIVERSION, "request-point with --links packets", diversion),
        finding(
            DISKS,
            "power losses, disk faults and crash states, for any system",
            disks,
        ),
        finding("containers", "images, Compose files", containers),
        finding(
            "a range of user IDs",
            "images that change their user",
            users,
        ),
    ]
}

/// Tries the rule that leads a server's port to the proxy for requests. Call it in a sandbox.
fn problem_with_diversion() -> Option<String> {
    let host = packets::address(1);
    let diverted = Links::of_packets(&[host])
        .and_then(|links| links.within(1, || packets::divert(host, &[80])));

    let error = diverted.err()?;
    Some(format!(
        "{error}; load the kernel's modules nft_socket and nft_tproxy"
    ))
}

/// Tries signals and resource limits on a child process, as faults use them on nodes. Returns the
/// problem of each, or `None`.
fn trials(folder: &std::path::Path) -> [Option<String>; 2] {
    let mut sleeper = Command::new("sleep");
    sleeper.arg("60");
    let child = match ProcessTree::spawn(Surroundings::default(), sleeper, &folder.join("log")) {
        Ok(child) => child,
        Err(error) => return [Some(error.to_string()), Some(error.to_string())],
    };
    let limits = child
        .limit(Limit::Files, 8)
        .and_then(|()| child.unlimit(Limit::Files));
    let signals = child
        .pause(0)
        .map(|()| child.resume(0))
        .and_then(|()| child.kill());
    [
        signals.err().map(|error| error.to_string()),
        limits.err().map(|error| error.to_string()),
    ]
}

/// Loads the preloaded library into a program.
fn shim(folder: &Path) -> Option<String> {
    let path = folder.join("libshim.so");
    if let Err(error) = Library::write(&path) {
        return Some(error.to_string());
    }
    let mut program = Command::new("sleep");
    let output = program.arg("0").env("LD_PRELOAD", &path).output();
    let said = output.map(|output| String::from_utf8_lossy(&output.stderr).trim().to_owned());
    said.map_or_else(|error| Some(error.to_string()), Some)
        .filter(|problem| !problem.is_empty())
}

fn cargo() -> Option<String> {
    let cargo = std::env::var_os("CARGO").map_or_else(|| PathBuf::from("cargo"), PathBuf::from);
    let output = Command::new(cargo).arg("--version").output();
    let works = output.is_ok_and(|output| output.status.success());
    (!works).then(|| "install Rust 1.100 or newer".into())
}

/// Returns which program of an installed harness is missing; `None` if all are there.
fn lacking(folder: &Path) -> Option<String> {
    let node = binaries::installed(folder, "node", false);
    node.err().map(|error| error.to_string())
}
