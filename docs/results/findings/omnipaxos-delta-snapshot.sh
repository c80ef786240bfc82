#!/bin/sh
# An OmniPaxos follower that catches up from a delta snapshot loses an entry that it had decided. No node crashes.
# It needs cargo, which downloads OmniPaxos. With CONTROL=1, the entries have no snapshots, and the test passes.
# Exit code: 1 if the failure shows, 0 if it does not, 2 if the set-up fails.
dir=$(mktemp -d) || exit 2
trap 'rm -rf "$dir"' EXIT
trap 'exit 130' HUP INT TERM
mkdir "$dir/src"

cat >"$dir/Cargo.toml" <<'END'
[package]
name = "delta"
edition = "2024"

[dependencies]
omnipaxos = "=0.2.4"
omnipaxos_storage = "=0.2.4"
serde = { version = "1", features = ["derive"] }
END

cat >"$dir/src/main.rs" <<'END'
use omnipaxos::storage::{Entry, Snapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;

/// An entry is a list of numbers, and a snapshot has the numbers of all its entries.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
struct Numbers(Vec<u32>);

impl Entry for Numbers {
    type Snapshot = Numbers;
}

impl Snapshot<Numbers> for Numbers {
    fn create(entries: &[Numbers]) -> Numbers {
        Numbers(entries.iter().flat_map(|entry| entry.0.clone()).collect())
    }
    fn merge(&mut self, delta: Numbers) {
        self.0.extend(delta.0);
    }
    fn use_snapshots() -> bool {
        std::env::var("CONTROL").is_err()
    }
}

type Node = OmniPaxos<Numbers, MemoryStorage<Numbers>>;

/// Delivers all messages, apart from those of the node at the position `away`.
fn deliver(nodes: &mut [Node], away: Option<usize>) {
    for from in (0..3).cycle().take(30) {
        let mut messages = Vec::new();
        nodes[from].take_outgoing_messages(&mut messages);
        for message in messages {
            let to = message.get_receiver() as usize - 1;
            if away != Some(from) && away != Some(to) {
                nodes[to].handle_incoming(message);
            }
        }
    }
}

fn decided(node: &Node) -> Vec<u32> {
    let entries = node.read_decided_suffix(0).unwrap().into_iter();
    let numbers = entries.flat_map(|entry| match entry {
        LogEntry::Decided(numbers) => numbers.0,
        LogEntry::Snapshotted(entry) => entry.snapshot.0,
        other => panic!("{other:?}"),
    });
    numbers.collect()
}

fn main() {
    let mut nodes = Vec::from_iter((1..=3).map(|pid| {
        let cluster = ClusterConfig { configuration_id: 1, nodes: vec![1, 2, 3], flexible_quorum: None };
        cluster.build_for_server(ServerConfig { pid, ..Default::default() }, MemoryStorage::default()).unwrap()
    }));
    for _ in 0..100 {
        nodes.iter_mut().for_each(Node::tick);
        deliver(&mut nodes, None);
    }
    let leader = nodes[0].get_current_leader().unwrap().0 as usize - 1;
    let follower = (leader + 1) % 3;

    nodes[leader].append(Numbers(vec![1])).unwrap();
    deliver(&mut nodes, None);
    assert_eq!(decided(&nodes[follower]), [1]);

    nodes[leader].append(Numbers(vec![2])).unwrap();
    deliver(&mut nodes, Some(follower));
    nodes[follower].reconnected(leader as u64 + 1);
    deliver(&mut nodes, None);

    let found = decided(&nodes[follower]);
    println!("Expected: the follower has decided {:?}, as the leader has.", decided(&nodes[leader]));
    println!("Found: the follower has decided {found:?}.");
    std::process::exit(if found == [1, 2] { 0 } else { 99 });
}
END

cargo run --quiet --manifest-path "$dir/Cargo.toml"
case $? in 0) exit 0 ;; 99) exit 1 ;; esac
echo "The set-up failed."
exit 2
