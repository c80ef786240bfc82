//! The load of the CPUs that this process may use, also under a container's limit. It decides when another run may start,
//! and never a verdict.
//!
//! The sources are proc_stat(5), and the kernel's pages on cgroup v2 and on CFS bandwidth control.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Runnable threads for each CPU from which a machine without idle time is crowded.
const CROWDED: f64 = 5.0;
/// Share of idle time below which the CPUs are saturated.
const SATURATED: f64 = 0.05;

/// The load in a short period.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Load {
    /// CPUs that further work could have used.
    pub idle_cpus: f64,
    /// True if threads waited so much that another run would only slow the others.
    pub is_crowded: bool,
}

/// The kernel's counters for the CPUs in this process's affinity mask.
#[derive(Clone, Copy, Debug, Default)]
struct Machine {
    cpus: u32,
    idle_ticks: u64,
    all_ticks: u64,
    runnable: u32,
}

/// The counters of a cgroup with a CPU limit.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Quota {
    cpus: f64,
    used: Duration,
    throttled: Duration,
}

/// The counters at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    at: Instant,
    machine: Machine,
    quota: Option<Quota>,
}

impl Sample {
    /// Reads the counters.
    pub fn now() -> Sample {
        let read = |path| fs::read_to_string(path).unwrap_or_default();

        Sample {
            at: Instant::now(),
            machine: Machine::parse(&read("/proc/stat"), &read("/proc/self/status")),
            quota: Quota::tightest(Path::new("/sys/fs/cgroup"), &read("/proc/self/cgroup")),
        }
    }

    /// Returns the load since an earlier sample. `None` if the kernel has counted nothing.
    pub fn since(&self, earlier: &Sample) -> Option<Load> {
        let ticks = self
            .machine
            .all_ticks
            .checked_sub(earlier.machine.all_ticks)
            .filter(|ticks| *ticks > 0)?;
        let idle_share = self
            .machine
            .idle_ticks
            .saturating_sub(earlier.machine.idle_ticks) as f64
            / ticks as f64;
        let cpus = f64::from(self.machine.cpus);

        // The count of runnable threads is that of a moment, so both ends of the period must show it.
        let queue = f64::from(self.machine.runnable.min(earlier.machine.runnable)) / cpus;
        let mut load = Load {
            idle_cpus: idle_share * cpus,
            is_crowded: idle_share < SATURATED && queue >= CROWDED,
        };

        if let Some((quota, before)) = self.quota.zip(earlier.quota) {
            let used = quota.used.saturating_sub(before.used);
            let throttled = quota.throttled.saturating_sub(before.throttled);
            let unused_cpus = (quota.cpus - used.div_duration_f64(self.at - earlier.at)).max(0.0);

            load.idle_cpus = load.idle_cpus.min(unused_cpus);
            load.is_crowded |= !throttled.is_zero() && unused_cpus < 4.0 * SATURATED * quota.cpus;
        }
        Some(load)
    }
}

impl Machine {
    fn parse(stat: &str, status: &str) -> Machine {
        let allowed = status
            .lines()
            .find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
        let is_allowed = |cpu: u64| {
            allowed.unwrap_or_default().trim().split(',').any(|range| {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                (first.parse().unwrap_or(0)..=last.parse().unwrap_or(u64::MAX)).contains(&cpu)
            })
        };

        let mut machine = Machine {
            runnable: field(stat, "procs_running ").unwrap_or(0) as u32,
            ..Machine::default()
        };
        for line in stat.lines().filter(|line| !line.starts_with("cpu ")) {
            let words = line
                .strip_prefix("cpu")
                .unwrap_or_default()
                .split_whitespace();
            let numbers: Vec<u64> = words.filter_map(|word| word.parse().ok()).collect();

            if let [
                cpu,
                user,
                nice,
                system,
                idle,
                iowait,
                irq,
                softirq,
                steal,
                ..,
            ] = numbers[..]
                && is_allowed(cpu)
            {
                machine.cpus += 1;
                machine.idle_ticks += idle + iowait;
                machine.all_ticks += user + nice + system + idle + iowait + irq + softirq + steal;
            }
        }
        machine
    }
}

impl Quota {
    /// Finds the lowest limit among this process's cgroups and their parents. A container sees its own as the root.
    fn tightest(root: &Path, membership: &str) -> Option<Quota> {
        let groups = membership.lines().filter_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
            controllers
                .split(',')
                .any(|name| ["", "cpu"].contains(&name))
                .then_some(Path::new(path))
        });

        groups
            .flat_map(Path::ancestors)
            .filter_map(|group| {
                Quota::of_v2(&root.join(group)).or_else(|| Quota::of_v1(root, group))
            })
            .min_by(|left, right| left.cpus.total_cmp(&right.cpus))
    }

    fn of_v2(group: &Path) -> Option<Quota> {
        let limit = fs::read_to_string(group.join("cpu.max")).ok()?;
        let (quota, period) = limit.trim().split_once(' ')?;
        let stat = fs::read_to_string(group.join("cpu.stat")).ok()?;

        Some(Quota {
            cpus: quota.parse::<f64>().ok()? / period.parse::<f64>().ok()?,
            used: Duration::from_micros(field(&stat, "usage_usec ")?),
            throttled: Duration::from_micros(field(&stat, "throttled_usec ")?),
        })
    }

    fn of_v1(root: &Path, group: &Path) -> Option<Quota> {
        let number = |file: PathBuf, name| field(&fs::read_to_string(file).ok()?, name);
        let cpu = root.join("cpu").join(group);
        let accounts = root.join("cpuacct").join(group);

        // A group without a limit has the quota -1.
        Some(Quota {
            cpus: number(cpu.join("cpu.cfs_quota_us"), "")? as f64
                / number(cpu.join("cpu.cfs_period_us"), "")? as f64,
            used: Duration::from_nanos(number(accounts.join("cpuacct.usage"), "")?),
            throttled: Duration::from_nanos(number(cpu.join("cpu.stat"), "throttled_time ")?),
        })
    }
}

fn field(text: &str, name: &str) -> Option<u64> {
    text.lines()
        .find_map(|line| line.strip_prefix(name))?
        .trim()
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the load of a second in which each of two allowed CPUs had `idle` of 100 ticks. A third one idles.
    fn load(idle: u64, runnable: u32, quota: Option<Quota>) -> Load {
        let busy = 100 - idle;
        let stat = format!(
            "cpu  1 1 1 1 1 1 1 1 1\ncpu0 {busy} 0 0 {idle} 0 0 0 0\ncpu1 {busy} 0 0 {idle} 0 0 0 0\n\
             cpu2 0 0 0 100 0 0 0 0\nprocs_running {runnable}\n"
        );
        let earlier = Sample {
            at: Instant::now(),
            machine: Machine {
                runnable,
                ..Machine::default()
            },
            quota: quota.map(|quota| Quota {
                used: Duration::ZERO,
                throttled: Duration::ZERO,
                ..quota
            }),
        };
        let later = Sample {
            at: earlier.at + Duration::from_secs(1),
            machine: Machine::parse(&stat, "Cpus_allowed_list:\t0-1\n"),
            quota,
        };
        later.since(&earlier).unwrap()
    }

    #[test]
    fn a_long_run_queue_without_idle_time_is_a_crowd() {
        assert_eq!(
            load(50, 40, None),
            Load {
                idle_cpus: 1.0,
                is_crowded: false
            }
        );
        assert!(!load(0, 3, None).is_crowded);
        assert!(load(0, 12, None).is_crowded);
    }

    #[test]
    fn a_throttled_cgroup_is_crowded_on_an_idle_machine() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("job")).unwrap();
        fs::write(root.path().join("job/cpu.max"), "max 100000\n").unwrap();
        fs::write(root.path().join("cpu.max"), "50000 100000\n").unwrap();
        fs::write(
            root.path().join("cpu.stat"),
            "usage_usec 500000\nthrottled_usec 1500000\n",
        )
        .unwrap();

        let quota = Quota::tightest(root.path(), "0::/job\n");
        assert_eq!(
            load(75, 1, quota),
            Load {
                idle_cpus: 0.0,
                is_crowded: true
            }
        );
    }
}
