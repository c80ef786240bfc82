//! Memory of the machine, or of the container that this process is in, and of single processes.

use std::fs;

/// Returns the size of the memory in bytes. `None` if the kernel does not report it.
pub fn total() -> Option<u64> {
    let machine = field("meminfo", "MemTotal:")?;
    Some(limit().map_or(machine, |(most, _)| machine.min(most)))
}

/// Returns how many bytes programs can still use without swapping. `None` if the kernel does not
/// report it.
pub fn available() -> Option<u64> {
    let machine = field("meminfo", "MemAvailable:")?;
    Some(limit().map_or(machine, |(most, used)| {
        machine.min(most.saturating_sub(used))
    }))
}

/// Returns the most bytes that a process has had in memory. `None` if it has ended.
pub fn peak(pid: u32) -> Option<u64> {
    field(&format!("{pid}/status"), "VmHWM:")
}

/// Reads a size from a file in `/proc`.
fn field(file: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{file}")).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib << 10)
}

/// Returns the limit of the container in bytes, and how much of it programs use. `None` without a
/// limit.
fn limit() -> Option<(u64, u64)> {
    let read = |name: &str| fs::read_to_string(format!("/sys/fs/cgroup/memory.{name}")).ok();
    let number = |name: &str| -> Option<u64> { read(name)?.trim().parse().ok() };
    let (most, used) = (number("max")?, number("current")?);
    // The kernel frees these files when programs need the memory.
    let stat = read("stat").unwrap_or_default();
    let files = stat
        .lines()
        .find_map(|line| line.strip_prefix("inactive_file "));
    let files = files.and_then(|bytes| bytes.parse().ok()).unwrap_or(0);
    Some((most, used.saturating_sub(files)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_has_memory() {
        let (total, available) = (total().unwrap(), available().unwrap());
        assert!(0 < available && available <= total, "{available} {total}");
        assert!((1..total).contains(&peak(std::process::id()).unwrap()));
    }
}
