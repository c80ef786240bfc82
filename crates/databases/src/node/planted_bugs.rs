//! Planted bugs of the built-in store, and the flags with which a run finds each of them best.

use cluster::deployment::white_box::Demonstration;
pub use records::built_in::BUGS;

/// There is one bug for each of `kill`, `pause`, `clock-skew`, `partition` and `disk-full`, in this
/// order. [`DEMONSTRATIONS`] has their flags.
pub const PROVE_A_FAULT: &[&str] = &[
    "follower-ack-before-fsync",
    "lease-counted-in-ticks",
    "ttl-evaluated-locally",
    "waiter-matched-by-index-only",
    "enospc-partial-write-not-rolled-back",
];

/// Flags that reveal the planted bugs, sorted by the names of the bugs.
pub const DEMONSTRATIONS: &[Demonstration] = &[
    Demonstration {
        bugs: "ack-before-commit",
        flags: "--nemesis partition --time 10",
    },
    Demonstration {
        bugs: "cas-evaluated-at-propose",
        flags: "--nemesis none --time 5 --keys 2",
    },
    Demonstration {
        bugs: "dedup-not-in-snapshot",
        flags: "--nemesis kill --interval 0.6 --time 25 --node-flag=--snapshot-every=20 --node-flag=--keep-entries=20",
    },
    Demonstration {
        bugs: "enospc-partial-write-not-rolled-back",
        flags: "--nemesis disk-full --nodes 3 --concurrency 60 --interval 0.3 --time 10",
    },
    // `--no-events` turns the white-box check off. That check would find the early reply itself,
    // without any kill.
    Demonstration {
        bugs: "follower-ack-before-fsync",
        flags: "--nemesis kill:all --nodes 3 --concurrency 60 --interval 0.3 --time 10 --no-events",
    },
    Demonstration {
        bugs: "follower-ack-before-fsync,leader-self-ack-before-fsync",
        flags: "--nemesis kill --interval 0.6 --time 30",
    },
    Demonstration {
        bugs: "leader-local-read",
        flags: "--nemesis partition --interval 0.6 --concurrency 100 --time 25",
    },
    Demonstration {
        bugs: "lease-counted-in-ticks",
        flags: "--nemesis pause:leader --nodes 3 --concurrency 150 --interval 0.2 --time 10 --node-flag=--lease-reads=true",
    },
    Demonstration {
        bugs: "no-session-dedup",
        flags: "--nemesis partition,kill --interval 0.6 --time 20",
    },
    Demonstration {
        bugs: "readindex-without-noop-guard",
        flags: "--nemesis partition,kill --interval 0.6 --time 20",
    },
    Demonstration {
        bugs: "ttl-evaluated-locally",
        flags: "--nemesis clock-skew --nodes 3 --concurrency 60 --interval 0.3 --time 10",
    },
    Demonstration {
        bugs: "waiter-matched-by-index-only",
        flags: "--nemesis partition --nodes 3 --concurrency 60 --interval 0.3 --time 10",
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_the_five_faults_has_a_bug_that_proves_it_and_is_inflicted_alone() {
        let fault_of = |bug: &&str| {
            let shown = DEMONSTRATIONS.iter().find(|shown| shown.bugs == *bug);
            let mut words = shown.expect("it has flags").flags.split(' ');
            words.find(|word| *word == "--nemesis");
            let fault = words.next().expect("a fault is named");
            fault.split(':').next()
        };
        let faults: Vec<&str> = PROVE_A_FAULT.iter().filter_map(fault_of).collect();
        let five = ["kill", "pause", "clock-skew", "partition", "disk-full"];
        assert_eq!(faults, five);
    }

    #[test]
    fn demonstrations_are_sorted_and_of_known_bugs() {
        assert!(DEMONSTRATIONS.is_sorted_by_key(|shown| shown.bugs));
        let mut names = DEMONSTRATIONS.iter().flat_map(|d| d.bugs.split(','));
        assert!(names.all(|name| BUGS.iter().any(|bug| bug.name == name)));
    }
}
