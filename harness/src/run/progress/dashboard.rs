//! Terminal dashboard: a few lines with the state of the run, which are redrawn in place.

use std::collections::VecDeque;

use crate::run::progress::snapshot::{Counts, ProgressSnapshot};
use console::stdout;

/// Number of rates that the sparkline shows.
const REMEMBERED: usize = 48;
/// Beginning of the first line of nodes.
const NODES: &str = "  nodes ";

/// Dashboard, with the values that it keeps from one snapshot to the next.
#[derive(Debug, Default)]
pub struct Dashboard {
    rates: VecDeque<u64>,
}

impl Dashboard {
    /// Returns the lines for a snapshot, each at most `width` characters wide.
    pub fn lines(&mut self, moment: &ProgressSnapshot, width: usize) -> Vec<String> {
        self.rates.push_back(moment.rate);
        if self.rates.len() > REMEMBERED {
            self.rates.pop_front();
        }
        let Counts {
            ok,
            mismatches,
            fail,
            info,
        } = moment.counts;
        let latency = match (moment.p50_ms, moment.p99_ms) {
            (Some(p50), Some(p99)) => format!("p50 {}  p99 {}", ms(p50), ms(p99)),
            _ => "nobody is served".into(),
        };
        let nodes = moment.nodes.iter().map(|node| {
            let role = match node.role.as_str() {
                "leader" => "LEADER",
                role => role,
            };
            match node.term {
                Some(term) => format!("{} {role} t{term}", node.node),
                None => format!("{} {role}", node.node),
            }
        });
        let faults = match moment.faults.as_slice() {
            [] => "none at the moment".into(),
            faults => faults.join("; "),
        };
        let wrong = match (moment.wrong().as_slice(), &moment.violations) {
            ([], Some(_)) => "0 violations so far; the full check follows at the end".into(),
            ([], None) => "no violation so far; the full check follows at the end".into(),
            (wrong, _) => wrong.join("; "),
        };
        let all = moment.passed_s + moment.left_s;

        // On a narrow terminal, the oldest rates make room for the figures.
        let figures = format!("{}/s  {latency}", moment.rate);
        let room = width.saturating_sub("  served   ".len() + figures.len());
        let rates = self
            .rates
            .iter()
            .skip(self.rates.len().saturating_sub(room));

        let mut lines = vec![
            format!(
                "  time    {} {:.0} s of {all:.0} s left",
                bar(moment.passed_s / all.max(f64::EPSILON), 24),
                moment.left_s
            ),
            format!("  served  {} {figures}", sparkline(rates.copied())),
            format!("  so far  ok {ok}  mismatch {mismatches}  fail {fail}  unknown {info}"),
        ];
        lines.extend(node_lines(nodes, width));
        lines.push(format!(
            "  faults  {faults}  ({} of {} had an effect)",
            moment.injections_with_effect, moment.injections
        ));
        lines.push(format!("  wrong   {wrong}"));
        lines
            .into_iter()
            .map(|line| stdout::shown(&line).chars().take(width).collect())
            .collect()
    }
}

/// Puts the nodes into as many lines as they need, because any node may be the leader.
fn node_lines(nodes: impl Iterator<Item = String>, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = NODES.to_owned();
    for node in nodes {
        let cell = format!("  {node}");
        if line.len() > NODES.len() && line.len() + cell.len() > width {
            lines.push(line);
            line = " ".repeat(NODES.len());
        }
        line += &cell;
    }
    lines.push(line);
    lines
}

fn ms(ms: f64) -> String {
    if ms < 10.0 {
        format!("{ms:.1} ms")
    } else {
        format!("{ms:.0} ms")
    }
}

/// Draws a bar of `width` characters. `share` is the filled part, from 0 to 1.
pub(crate) fn bar(share: f64, width: usize) -> String {
    let full = (share.clamp(0.0, 1.0) * width as f64).round() as usize;
    format!("{}{}", "█".repeat(full), "░".repeat(width - full))
}

/// Draws each number as a character of matching height. The highest number has full
/// height, and zero is `_`.
fn sparkline(numbers: impl Iterator<Item = u64> + Clone) -> String {
    const HEIGHTS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let highest = numbers.clone().max().unwrap_or(0).max(1);
    let letter = |number: u64| match number {
        0 => '_',
        number => HEIGHTS[((number * 8).div_ceil(highest) - 1) as usize],
    };
    numbers.map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::progress::snapshot::tests::moment;

    #[test]
    fn the_dashboard_says_what_matters_and_keeps_to_its_width() {
        let mut dashboard = Dashboard::default();
        dashboard.lines(&moment(), 200);
        let lines = dashboard.lines(&moment(), 200);
        let all = lines.join("\n");
        for part in [
            "250 s of 300 s left",
            "██ 950/s  p50 1.2 ms  p99 14 ms",
            "n1 down  n2 LEADER t17  n3 follower t16",
            "n2 was cut off",
            "(8 of 9 had an effect)",
        ] {
            assert!(all.contains(part), "{part} in\n{all}");
        }
        let narrow = dashboard.lines(&moment(), 30);
        assert!(narrow.iter().all(|line| line.chars().count() <= 30));
    }

    #[test]
    fn eighty_columns_show_every_node_and_the_latency() {
        let mut moment = moment();
        moment.nodes = vec![moment.nodes[2].clone(); 9];
        moment.nodes[8].role = "leader".into();

        let mut dashboard = Dashboard::default();
        dashboard.rates.resize(REMEMBERED, 1);
        let all = dashboard.lines(&moment, 79).join("\n");
        assert_eq!(all.matches("n3 follower t16").count(), 8, "{all}");
        assert!(all.contains("n3 LEADER t16"), "{all}");
        assert!(all.contains("p99 14 ms"), "{all}");
    }

    #[test]
    fn sparklines_are_scaled_to_the_highest() {
        assert_eq!(sparkline([0, 1, 4, 8].into_iter()), "_▁▄█");
        assert_eq!(sparkline([0, 0].into_iter()), "__");
        assert_eq!(bar(0.5, 4), "██░░");
        assert_eq!(bar(7.0, 2), "██");
    }
}
