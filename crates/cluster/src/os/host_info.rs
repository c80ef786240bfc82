//! Facts about the machine and the current time, for the last section of a report.

use std::time::Duration;
use std::time::SystemTime;

use crate::os::memory;
use nix::time::{ClockId, clock_gettime};
use records::run::host_facts::{BUILD, FINISHED, KERNEL};
use sandbox::isolation;

/// Returns the facts as pairs of label and value, for people. `build` is the version that the
/// system under test reports.
pub fn facts(build: Option<String>) -> Vec<(String, String)> {
    let mut facts = vec![(FINISHED.to_string(), utc())];
    let mut add = |label: &str, value: Option<String>| {
        if let Some(value) = value {
            facts.push((label.into(), value));
        }
    };
    add(BUILD, build);
    add(
        "cores",
        std::thread::available_parallelism()
            .ok()
            .map(|cores| cores.to_string()),
    );
    add(
        KERNEL,
        nix::sys::utsname::uname().ok().map(|name| {
            format!(
                "{} {}",
                name.sysname().to_string_lossy(),
                name.release().to_string_lossy()
            )
        }),
    );
    add("memory", memory_in_words());
    let has_sandbox = isolation::entered();
    add("box", Some(if has_sandbox { "yes" } else { "no" }.into()));
    add(
        "harness",
        Some(format!("{} ({})", env!("CARGO_PKG_VERSION"), profile())),
    );
    facts
}

/// Returns the Cargo profile of the harness. The binary of `node` has the same one.
fn profile() -> &'static str {
    if cfg!(debug_assertions) {
        "dev profile"
    } else {
        "release profile"
    }
}

fn memory_in_words() -> Option<String> {
    Some(format!(
        "{:.1} GiB",
        memory::total()? as f64 / (1u64 << 30) as f64
    ))
}

/// Returns the current time in UTC for names of folders, such as `20261123T040506Z`.
pub fn utc_compact() -> String {
    utc().replace(['-', ':'], "")
}

/// Returns the current time in UTC, such as `2026-11-23T04:05:06Z`.
fn utc() -> String {
    humantime::format_rfc3339_seconds(SystemTime::now()).to_string()
}

/// Returns the time of the machine's monotonic clock in nanoseconds. All evidence uses this clock,
/// because no fault changes it.
pub fn monotonic_ns() -> u64 {
    clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(0, |now| {
        now.tv_sec() as u64 * 1_000_000_000 + now.tv_nsec() as u64
    })
}

/// Returns for how long at least one task of the machine has waited for a disk: `some` in the kernel's
/// `Documentation/accounting/psi.rst`. `None` if the kernel does not count that.
pub fn waited_for_disks() -> Option<Duration> {
    let pressure = std::fs::read_to_string("/proc/pressure/io").ok()?;
    let (_, total_us) = pressure.lines().next()?.split_once("total=")?;

    total_us.parse().ok().map(Duration::from_micros)
}
