//! Monitors that watch the nodes from outside. They ask for the status, read the logs and notice
//! when a process ends.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::Cluster;
use crate::os::beat::tick;
use records::node::NodeId;
use records::run::observation::Observation;

/// Interval at which the harness reads new lines of the nodes' logs.
pub const READ_EVERY: Duration = Duration::from_millis(25);
/// Most bytes of a log that are read in that interval. Of a flood, the harness sees only the newest lines.
const MOST_NEW_BYTES: u64 = 256 << 10;
/// Interval at which the harness looks for logs that are too long.
const TRIM_EVERY: Duration = Duration::from_millis(200);

/// While a copy starts, the pause between two questions is its age divided by this number, and at least the shortest pause.
const EAGERNESS: u32 = 10;
const SHORTEST_PAUSE: Duration = Duration::from_millis(1);

/// Asks one node for its status until the run ends.
pub async fn ask(cluster: Arc<Cluster>, node: NodeId, interval: Duration) {
    loop {
        let began = tokio::time::Instant::now();
        let is_running = cluster.processes().is_running(node);
        let ends = cluster.processes().tally(node).ends;

        // Ask a dead node too. If it answers, the fault has missed its server.
        let status = cluster.deployment().status(node).await;
        let has_answered = status.is_some();
        if status.is_some() && !is_running {
            cluster.processes().answered(node, began.into_std());
        }

        // A late reply of a killed process would hide a total outage from the operator.
        let is_same_process = is_running && ends == cluster.processes().tally(node).ends;
        cluster
            .members()
            .saw_status(node, status.filter(|_| is_same_process));

        cluster.processes().look_after(node);
        cluster.diagnosis().restart_crashed(node);
        cluster.processes().start_due(node).await;

        // With a common beat, all nodes share one wake-up, and more of their statuses have the same applied index.
        if cluster.addresses().origin().is_some()
            && (!has_answered || !cluster.was_ready.load(Relaxed))
        {
            // A run starts hundreds of copies, and most are ready within a few milliseconds.
            let pause = (cluster.began().elapsed() / EAGERNESS).clamp(SHORTEST_PAUSE, interval);
            tokio::time::sleep(pause).await;
        } else if began.elapsed() < interval {
            tokio::select! {
                () = tick(interval) => {}
                () = cluster.status_wanted.notified() => {}
            }
        }
    }
}

/// Reads new lines of the nodes' logs until the run ends. With a task for each node, each tick would wake a second thread.
pub async fn read(cluster: Arc<Cluster>) {
    let nodes = cluster.nodes().into_iter();
    let mut logs = Vec::from_iter(nodes.map(|node| (node, cluster.diagnosis().log(node), 0)));
    loop {
        for (node, log, offset) in &mut logs {
            note_lines(&cluster, *node, &new_lines(log, offset).unwrap_or_default());
        }
        tick(READ_EVERY).await;
    }
}

fn note_lines(cluster: &Cluster, node: NodeId, lines: &[u8]) {
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        cluster.behaviour().printed(node, line);
        if let Some(observation) = parse(node, &String::from_utf8_lossy(line), cluster.now_ns()) {
            cluster.members().saw_log(node, &observation);
            cluster.observe(&observation);
        }
    }
}

/// Returns the whole lines from `offset` on, and moves that behind them.
fn new_lines(log: &Path, offset: &mut u64) -> io::Result<Vec<u8>> {
    let length = log.metadata()?.len();
    let start = (*offset).clamp(length.saturating_sub(MOST_NEW_BYTES), length);
    let mut bytes = vec![0; (length - start) as usize];
    if !bytes.is_empty() {
        File::open(log)?.read_exact_at(&mut bytes, start)?;
    }

    let last_break = bytes.iter().rposition(|byte| *byte == b'\n');
    bytes.truncate(last_break.map_or(0, |at| at + 1));
    *offset = start + bytes.len() as u64;
    Ok(bytes)
}

/// Keeps all logs within their limit until the run ends.
pub async fn trim_logs(cluster: Arc<Cluster>) {
    loop {
        let trimmed = cluster.clone();
        let step = tokio::task::spawn_blocking(move || trimmed.diagnosis().trim_logs());
        if !step.await.unwrap_or_default() {
            tick(TRIM_EVERY).await;
        }
    }
}

/// Parses a log line such as `n2 follower -> leader term=4 leader=n2` or `n2 rolled back 5@3 6@3`.
/// Returns `None` for all others, which are for people.
fn parse(node: NodeId, line: &str, time_ns: u64) -> Option<Observation> {
    let name = node.to_string();
    let mut words = line.split_whitespace().skip_while(|word| *word != name);
    words.next()?;
    let rest: Vec<&str> = words.collect();
    match rest.as_slice() {
        ["rolled", "back", entries @ ..] if !entries.is_empty() => Some(Observation::RolledBack {
            time_ns,
            node: name,
            entries: entries.iter().map(ToString::to_string).collect(),
        }),
        [_, "->", role, facts @ ..] => {
            let fact = |key: &str| {
                facts
                    .iter()
                    .find_map(|fact| fact.strip_prefix(key)?.strip_prefix('='))
            };
            let leader =
                fact("leader").filter(|leader| leader.starts_with('n') && *leader != "none");
            Some(Observation::Transition {
                time_ns,
                node: name,
                role: (*role).into(),
                term: fact("term")?.parse().ok()?,
                leader: leader.map(Into::into),
            })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transition_is_understood() {
        let line = "n2 candidate -> leader term=4 leader=n2\n";
        let Some(Observation::Transition {
            node,
            role,
            term,
            leader,
            ..
        }) = parse(NodeId(2), line, 1)
        else {
            panic!("not a transition")
        };
        assert_eq!(
            (node.as_str(), role.as_str(), term, leader.as_deref()),
            ("n2", "leader", 4, Some("n2"))
        );
    }

    #[test]
    fn a_transition_to_no_leader_has_none() {
        let parsed = parse(NodeId(2), "n2 leader -> follower term=5 leader=none", 1);
        assert!(
            matches!(parsed, Some(Observation::Transition { leader: None, .. })),
            "{parsed:?}"
        );
    }

    #[test]
    fn rolled_back_entries_are_all_listed() {
        let parsed = parse(NodeId(1), "n1 rolled back 5@3 6@3", 1);
        let Some(Observation::RolledBack { entries, .. }) = parsed else {
            panic!("not a rollback")
        };
        assert_eq!(entries, ["5@3", "6@3"]);
    }

    #[test]
    fn talk_for_people_is_left_alone() {
        assert_eq!(parse(NodeId(1), "n1 started term=3 last=17@3", 1), None);
        assert_eq!(parse(NodeId(1), "something else", 1), None);
        assert_eq!(parse(NodeId(1), "n1 rolled back", 1), None);
    }
}
