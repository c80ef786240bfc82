//! The fault `fd-exhaustion` leaves nodes without free file descriptors.
//!
//! It lowers their limit to little more than they use, and opens connections until none is left.

use sandbox::process::Limit;
use tokio::net::TcpStream;

use super::prelude::*;
use console::pattern::Pattern;

/// The fault `fd-exhaustion`.
pub const FD_EXHAUSTION: Fault = Fault {
    facts: &facts::FD_EXHAUSTION,
    is_exclusive: true,
    ..Fault::of::<FdExhaustion>()
};

/// Interval between two checks whether a node has a free descriptor.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Number of idle connections to each node. It exceeds the highest headroom, so that the
/// connections use up all free descriptors.
const CONNECTIONS: usize = 16;
/// The message of `EMFILE`. Go prints it in lower case.
const OUT_OF_DESCRIPTORS: &str = "[Tt]oo many open files";

/// The targets before the fault.
#[derive(Default)]
struct Before {
    tallies: Tallies,
    /// The targets that had already logged a lack of descriptors.
    complained: Vec<NodeId>,
}

#[derive(Serialize, Deserialize)]
struct FdExhaustion {
    headroom: u32,
}

impl Injector for FdExhaustion {
    type Before = Before;

    fn nodes_down(&self, targets: usize) -> usize {
        targets
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let weights = [(Shape::Leader, 50), (Shape::One, 40), (Shape::Minority, 10)];
        let (shape, targets) = victims(view, settings, &weights, rng);
        let headroom = rng.random_range(0..8);
        Planned {
            shape,
            description: format!("{} had no file descriptor left", list(&targets)),
            targets,
            parameters: Self { headroom },
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Before, String> {
        let before = Before {
            tallies: process_faults::before(cluster, fault),
            complained: complaining(cluster, fault),
        };

        let headroom = u64::from(self.headroom);
        for &node in &fault.targets {
            cluster.processes().may_end(fault.id, node);
            cluster.processes().limit(node, Limit::Files, headroom)?;
        }
        Ok(before)
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let mut idle = Vec::new();
        for &node in &fault.targets {
            for _ in 0..CONNECTIONS {
                // The kernel completes the connection even if the node has no descriptor left
                // to accept it.
                let connected = TcpStream::connect(cluster.addresses().client(node));
                let connected = tokio::time::timeout(LOOK_EVERY, connected).await;
                idle.extend(connected.ok().and_then(Result::ok));
            }
        }
        loop {
            for &node in &fault.targets {
                fault.count(cluster.processes().has_run_out(node, Limit::Files).into());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Before) -> Healed {
        for &node in &fault.targets {
            cluster.processes().unlimit(node, Limit::Files)?;
        }
        tokio::time::sleep(process_faults::LAST_WORDS).await;

        // To a store, a file that does not open is an I/O error like any other.
        for &node in &fault.targets {
            super::disk_faults::kill_if_it_asks(cluster, fault, node)?;
        }

        let ended = process_faults::heal(cluster, fault, &before.tallies).await?;
        let empty = fault.counted();
        let looked =
            (empty > 0).then(|| format!("none was left in {empty} looks, one every 20 ms"));

        // A server that closes its port at the first failed `accept` has a free descriptor at every look.
        let logged = || {
            let mut nodes = complaining(cluster, fault);
            nodes.retain(|node| !before.complained.contains(node));
            (!nodes.is_empty()).then(|| format!("{} logged too many open files", list(&nodes)))
        };
        Ok(ended.or(looked).or_else(logged))
    }
}

/// Returns the targets that have logged a lack of descriptors since their last start.
fn complaining(cluster: &Cluster, fault: &Active) -> Vec<NodeId> {
    let patterns = [Pattern::try_from(OUT_OF_DESCRIPTORS.to_owned()).expect("a valid pattern")];

    let mut nodes = fault.targets.clone();
    nodes.retain(|node| cluster.diagnosis().has_logged(*node, &patterns));
    nodes
}
