//! Updates the progress display with figures, leader, faults and violations. Updates come
//! every 0.25 to 5 seconds.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use crate::run::interpreter::Totals;
use crate::run::online_check::OnlineFindings;
use crate::run::progress::{Counts, NodeNow, Progress, ProgressSnapshot, Style};
use cluster::Cluster;
use cluster::deployment::Reports;
use nemesis::Nemesis;
use records::result::node_names::NodeNames;

/// Updates the progress display again and again, until the task is aborted.
pub async fn show(
    progress: Arc<Progress>,
    cluster: Arc<Cluster>,
    totals: Arc<Totals>,
    nemesis: Arc<Nemesis>,
    found: Option<Arc<OnlineFindings>>,
    until: Instant,
) {
    // Programs expect `n2`.
    let names = if progress.style() == Style::JsonLines {
        NodeNames::default()
    } else {
        NodeNames::new(cluster.addresses().layout())
    };
    let began = Instant::now();
    let mut last = (began, 0, totals.latencies.counted());
    let mut lately = (0, None, None);
    loop {
        tokio::time::sleep(progress.every()).await;
        let ok = totals.ok.load(Relaxed);
        let passed = last.0.elapsed();
        if passed >= Duration::from_secs(1) || lately.0 == 0 {
            let counted = totals.latencies.counted();
            let latencies = counted.since(&last.2);
            let rate = ((ok - last.1) as f64 / passed.as_secs_f64()).round() as u64;
            lately = (
                rate,
                latencies.quantile_ms(0.5),
                latencies.quantile_ms(0.99),
            );
            last = (Instant::now(), ok, counted);
        }
        let (injections, injections_with_effect) = nemesis.counts();
        progress.moment(&ProgressSnapshot {
            passed_s: began.elapsed().as_secs_f64(),
            left_s: until
                .saturating_duration_since(Instant::now())
                .as_secs_f64(),
            counts: Counts {
                ok,
                mismatches: totals.mismatches.load(Relaxed),
                fail: totals.fail.load(Relaxed),
                info: totals.info.load(Relaxed),
            },
            rate: lately.0,
            p50_ms: lately.1,
            p99_ms: lately.2,
            leader: cluster
                .members()
                .leader_and_term()
                .map_or("no leader is known".into(), |(node, term)| {
                    format!("{} leads in term {term}", names.of(&node.to_string()))
                }),
            has_roles: cluster.reports() != Reports::Nothing,
            nodes: nodes_now(&cluster, &names),
            faults: nemesis
                .active()
                .iter()
                .map(|fault| names.in_sentence(fault))
                .collect(),
            injections,
            injections_with_effect,
            violations: found
                .as_ref()
                .map(|found| found.wrong().unwrap_or_default()),
            anomalies: cluster
                .diagnosis()
                .crashes()
                .iter()
                .map(|crash| names.in_subject(crash))
                .collect(),
        });
    }
}

/// Returns the state of every node, based on replies from the last second.
fn nodes_now(cluster: &Cluster, names: &NodeNames) -> Vec<NodeNow> {
    let since = Instant::now().checked_sub(Duration::from_secs(1));
    let statuses = since.map_or_else(Vec::new, |since| cluster.members().statuses_since(since));
    let now = |node| {
        let status = statuses.iter().find(|(asked, _)| *asked == node);
        let role = match status {
            _ if !cluster.processes().is_running(node) => "down".into(),
            Some((_, status)) => status.role.to_string(),
            None => "silent".into(),
        };
        NodeNow {
            node: names.of(&node.to_string()).into(),
            role,
            term: status.map(|(_, status)| status.term),
        }
    };
    cluster.nodes().into_iter().map(now).collect()
}
