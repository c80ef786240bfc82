//! Ignored keys that can change what a container does.

/// Such keys, and what happens without them.
const CONSEQUENCES: [(&str, &str); 10] = [
    (
        "cap_add cap_drop privileged post_start.privileged",
        "the container has Docker's default capabilities",
    ),
    (
        "security_opt",
        "no profile or option restricts the container",
    ),
    (
        "mem_limit memswap_limit",
        "its programs see all memory of the machine, and may size their heaps by it",
    ),
    (
        "cpus cpuset cpu_count cpu_percent cpu_quota",
        "its programs see and use all processors of the machine",
    ),
    (
        "deploy.resources pids_limit",
        "only the machine limits the container's resources",
    ),
    (
        "dns dns_opt dns_search",
        "the container asks Ordeal's name server, which knows only the names of the run",
    ),
    (
        "tty",
        "the container's input stays open, but is no terminal, and programs may buffer their output",
    ),
    ("label_file", "its labels exempt no container from faults"),
    (
        "networks.enable_ipv6",
        "containers reach each other only by IPv4",
    ),
    (
        "deploy.restart_policy.delay deploy.restart_policy.max_attempts",
        "the container restarts after a moment, any number of times",
    ),
];

/// Says what follows if a key is ignored. `None` if a container cannot tell.
pub fn consequence(key: &str) -> Option<&'static str> {
    let found = CONSEQUENCES
        .iter()
        .find(|(keys, _)| keys.split(' ').any(|known| known == key));
    found.map(|(_, consequence)| *consequence)
}
