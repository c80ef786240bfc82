//! Chooses the findings that the search should meet less often, so that one bug does not take the night.

use crate::failures::{Known, Needs};
use crate::findings::control::Control;
use crate::findings::finding::Finding;
use crate::findings::night::Night;
use console::counts::counted;
use records::series::record::{Purpose, Record};

/// Share of the search's time from which a finding is avoided. To avoid a rare bug would gain nothing, and hide its neighbours.
const COSTLY: f64 = 0.05;

/// A finding, and the circumstances that most episodes should lack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Avoidance {
    /// ID of the finding.
    pub id: String,
    /// The circumstances.
    pub needs: Needs,
}

impl Finding {
    /// Returns the needs that its controls have shown, or that its known entry states. `None` if there are none.
    fn avoidable_needs(&self, known: &Known) -> Option<Needs> {
        let needs_fault = self.examination.needs(Control::NoFaults);
        let of_smallest_run = self
            .examination
            .smallest()
            .filter(|_| needs_fault)
            .map(|case| Needs {
                faults: case.plan.stimulus.nemesis.iter().cloned().collect(),
                ..Needs::default()
            });

        let of_entry = self
            .entry(known)
            .map(|entry| entry.needs(&self.failure.circumstances));
        [Some(self.needs()), of_entry, of_smallest_run]
            .into_iter()
            .flatten()
            .find(|needs| needs.nodes.is_some() || !needs.faults.is_empty())
    }
}

fn is_search(record: &Record, system: &str) -> bool {
    record.system == system && matches!(record.purpose, Purpose::Search | Purpose::Survey)
}

impl Night {
    /// Returns the findings of a system that have cost the search much time so far, and whose needs are known.
    pub fn to_avoid(&self, system: &str, known: &Known) -> Vec<Avoidance> {
        let seconds = |record: &Record| {
            if is_search(record, system) {
                record.took_s
            } else {
                0.0
            }
        };
        let total_s: f64 = self.records.iter().map(seconds).sum();

        let is_costly = |finding: &&Finding| {
            let runs = finding.records();
            let cost_s: f64 = runs.iter().map(|run| seconds(&self.records[*run])).sum();

            // In a short swarm, a single episode is a large share of the time.
            runs.len() > 1 && cost_s > COSTLY * total_s
        };
        let avoidance = |finding: &Finding| {
            Some(Avoidance {
                id: finding.id.clone(),
                needs: finding.avoidable_needs(known)?,
            })
        };

        self.findings
            .iter()
            // A failure of the first start ends no run, so an episode without crashes would only miss other bugs.
            .filter(|finding| !finding.symptom().is_of_first_start())
            .filter(is_costly)
            .filter_map(avoidance)
            .collect()
    }

    /// Says how many episodes have avoided a finding. `None` if none has.
    pub fn avoidance_of(&self, finding: &Finding, known: &Known) -> Option<String> {
        let episodes = self
            .records
            .iter()
            .filter(|record| is_search(record, &finding.system));
        let avoiding = episodes
            .clone()
            .filter(|record| record.avoided.contains(&finding.id))
            .count();

        let Needs { nodes, faults, .. } = finding.avoidable_needs(known).unwrap_or_default();
        let size = nodes.map(|size| format!("clusters of {}", counted(size, "node")));
        let mut need = Vec::from_iter(size.into_iter().chain(faults)).join(" or ");
        if need.is_empty() {
            need = "what it needs".into();
        }

        (avoiding > 0).then(|| {
            format!(
                "To leave time for other bugs, {avoiding} of {} left out {need}.",
                counted(episodes.count(), "episode")
            )
        })
    }
}
