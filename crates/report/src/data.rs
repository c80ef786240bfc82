//! Figures of a run. They are computed once, and every section and plot of the report uses them.

use std::sync::OnceLock;

use crate::Run;
use crate::plots::{self, Panel};
use records::node::NodeId;
use records::result::account::Account;
use records::result::checks::CheckVerdict;
use records::result::failure::Detection;
use records::result::node_names::NodeNames;
use records::run::injection::last_heal_ns;
use records::run::observation::{self, Observation};
use verdict::accounts;
use verdict::metrics::fault_windows::Window;
use verdict::metrics::leaders::{Leaders, Role};
use verdict::metrics::operations::{Counts, Latencies, Samples};
use verdict::metrics::outages::Outages;
use verdict::metrics::rollbacks::Rollbacks;

/// Run, and the figures computed from it.
pub struct Data<'a> {
    /// Recorded run.
    pub run: &'a Run,
    /// Operations of clients, without final reads.
    pub samples: Samples<'a>,
    /// Number of operations with each outcome.
    pub counts: Counts,
    /// Latencies of served operations. `None` if none was served.
    pub latencies: Option<Latencies>,
    /// Periods in which clients waited and the cluster served none of them.
    pub outages: Outages,
    /// Periods in which faults were active.
    pub windows: Vec<Window<'a>>,
    /// Leaders until the clients ended. For the final reads the harness itself chooses leaders.
    pub leaders_in_time: Leaders,
    /// Leaders and terms over time.
    pub leaders: Leaders,
    /// Log entries that nodes rolled back.
    pub rollbacks: Rollbacks,
    /// Everything that went wrong, the simplest explanation first.
    pub detections: &'a [Detection],
    /// Account of the first of them.
    pub account: Option<Account>,
    /// Names of all nodes, in order.
    pub nodes: Vec<String>,
    /// Names to show for them.
    pub names: NodeNames,
    /// End of the time axis, in nanoseconds since the run began.
    pub end_ns: u64,
    panels: OnceLock<Vec<Panel>>,
}

impl<'a> Data<'a> {
    /// Computes the figures. Takes O(n log n) time for n operations, and linear time for
    /// observations.
    pub fn new(run: &'a Run) -> Data<'a> {
        let samples = Samples::new(&run.history);
        let observed = run
            .observations
            .iter()
            .map(observation::time_ns)
            .max()
            .unwrap_or(0);
        let healed = last_heal_ns(&run.injections).unwrap_or(0);
        let end_ns = samples.end_ns.max(observed).max(healed);
        let detections = &run.detections;

        Data {
            run,
            counts: samples.iter().collect(),
            latencies: Latencies::of(samples.iter()),
            outages: Outages::of_run(&samples, &run.observations),
            windows: Window::all(&run.injections, end_ns),
            leaders_in_time: Leaders::new(&run.observations, &run.node_events, samples.end_ns)
                .among(&run.plan.layout().led()),
            leaders: Leaders::new(&run.observations, &run.node_events, end_ns),
            rollbacks: Rollbacks::new(&run.history, &run.observations),
            account: detections.first().map(|first| accounts::of(run, first)),
            detections,
            nodes: (1..=run.plan.stimulus.nodes)
                .map(|node| format!("n{node}"))
                .collect(),
            names: run.names(),
            samples,
            end_ns,
            panels: OnceLock::new(),
        }
    }

    /// Returns the plots over time. The page and the separate files have the same ones.
    pub fn panels(&self) -> &[Panel] {
        self.panels.get_or_init(|| plots::panels(self))
    }

    /// Returns the verdict to show first, which is the first of the worst ones.
    pub fn worst(&self) -> Option<&'a CheckVerdict> {
        (self.run.verdicts.iter()).find(|verdict| verdict.valid == self.run.valid)
    }

    /// Returns the detection of the headline.
    pub fn first(&self) -> Option<&Detection> {
        self.detections.first()
    }

    /// Returns the faults that were active in `[from_ns, to_ns]`.
    pub fn active(&self, from_ns: u64, to_ns: u64) -> impl Iterator<Item = &Window<'a>> {
        (self.windows.iter()).filter(move |window| window.meets(from_ns, to_ns))
    }

    /// Returns the periods in which the machine did not run the harness, as `(from, to)` in
    /// nanoseconds.
    pub fn stalls(&self) -> impl Iterator<Item = (u64, u64)> {
        let observations = self.run.observations.iter();
        let stalls = observations.filter(|seen| matches!(seen, Observation::Stall { .. }));
        stalls.filter_map(|stall| stall.period_ns().map(|period| (period.start, period.end)))
    }

    /// Returns the kinds of faults that were planned or injected, each once. The planned ones come
    /// first, in the order of the plan.
    pub fn faults(&self) -> Vec<&'a str> {
        let planned = self.run.plan.stimulus.nemesis.iter().map(String::as_str);
        let inflicted = self
            .run
            .injections
            .iter()
            .map(|injection| injection.fault.as_str());
        let mut kinds: Vec<&str> = Vec::new();
        for kind in planned.filter(|kind| *kind != "none").chain(inflicted) {
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        kinds
    }

    /// Returns the name of a node with its service, if the run has several.
    pub fn label(&self, name: &str) -> String {
        NodeId::parse(name).map_or(name.into(), |node| self.run.plan.layout().label(node))
    }

    /// Returns true if any node was seen to lead.
    pub fn has_leaders(&self) -> bool {
        self.leaders
            .reigns
            .iter()
            .any(|reign| reign.role == Role::Leader)
    }

    /// Returns true if the database numbers the times of its leaders.
    pub fn has_terms(&self) -> bool {
        self.leaders.highest_term > 0
    }

    /// Returns the position of a node in `nodes`, which determines its colour.
    pub fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node == name)
    }
}
