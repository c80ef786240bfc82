//! Starts on the crash states of a run, the least tried kinds first, for as long as its time allows.
//!
//! A whole copy takes seconds. So most states are only opened by the node that took the step, which is also read if it is the
//! only one. If that goes wrong, the state gets a whole copy too, and only that decides.

pub mod failed;

use std::time::{Duration, Instant};

use tracing::debug;

use super::{Copies, Extent, Order};
use crate::run::build_watch::digest_of_program;
use cluster::copies::crash_states::Candidate;
use cluster::copies::{Origin, lay_out};
use console::counts::counted;
use console::exit::Error;
use records::node::NodeId;
use records::plan::Plan;
use records::result::not_tested::NotTested;
use records::run::copies::{CopyResult, Outcome};
use records::run::crash_states::{self, CrashState, CrashStatesFile, Moment, StartedState};
use records::run::run_end::RunEnd;
use verdict::checks::copies::{Debts, Flaws};

/// A single run gives its states at least the time of one that is this long.
const LEAST_TIME: Duration = Duration::from_secs(20);
/// Number of the newest keys to read.
const SAMPLE: usize = 60;
/// Most failed states that a run keeps. Each has failed in another way.
const MOST_FAILED: usize = 8;
/// A node that has ended alone this many times although its copy worked needs its peers.
const MOST_FALSE_HINTS: usize = 2;

/// Time for the states of a run.
struct Budget {
    copies: Duration,
    /// Time until which states of new kinds are opened. Most bugs are there, and a rare kind may never come again.
    new_kinds: Duration,
    /// The same for other kinds.
    repeats: Duration,
}

impl Budget {
    fn of(plan: &Plan) -> Budget {
        // In a swarm, later episodes go on with the states.
        let (time, shares) = if plan.is_aimed() {
            (plan.stimulus.time, [0.15, 1.0, 0.1])
        } else {
            (plan.stimulus.time.max(LEAST_TIME), [0.5, 1.5, 0.5])
        };

        let [copies, new_kinds, repeats] = shares.map(|share| time.mul_f64(share));
        Budget {
            copies,
            new_kinds,
            repeats,
        }
    }
}

/// The work on the states of one run.
struct Examination<'a> {
    copies: &'a Copies<'a>,
    debts: Debts<'a>,
    file: CrashStatesFile,
    failed: Vec<CrashState>,
    /// How each of those has failed.
    flaws: Vec<Flaws>,
    is_interrupted: bool,
}

impl Copies<'_> {
    /// Examines the states that the run has saved, or notes in `ending` why it does not.
    ///
    /// # Errors
    /// The run cannot be read, or the result cannot be written.
    pub(in crate::run) async fn start_on_crash_states(
        &self,
        ending: &mut RunEnd,
    ) -> Result<(), Error> {
        let Some(saver) = self.first.cluster.saver() else {
            return Ok(());
        };
        let saved = tokio::task::block_in_place(|| saver.finish());
        let directory = self.first.directory;

        // The states of a broken cluster would only repeat its failure.
        let stray_file = self.first.cluster.file_beside_data();
        let obstacle = if let Some(name) = &stray_file {
            Some(format!(
                "a node has written {name} outside its data directory"
            ))
        } else if self.first.stop.by_user() {
            Some("the run was interrupted".into())
        } else if ending.recovered_after_ns.is_none() || ending.stopped_by_violation {
            Some("the cluster itself had failed".into())
        } else if saved.candidates.is_empty() {
            Some("none was saved, as when no node changes a file".into())
        } else {
            None
        };
        if let Some(reason) = obstacle {
            // In a swarm, other episodes make up for a reason that comes by chance.
            if self.options.earlier.is_none() || stray_file.is_some() {
                ending.not_tested.push(NotTested::CrashStates { reason });
            }
            failed::discard_others(directory, &[]);
            return Ok(());
        }

        let text = format!(
            "starting on {}",
            counted(saved.candidates.len(), "saved crash state")
        );
        self.first.progress.say(&text);

        let run = self.read_run()?;
        let mut examination = Examination {
            copies: self,
            debts: Debts::of(&run),
            file: CrashStatesFile {
                format: crash_states::FORMAT,
                saved: saved.candidates.len(),
                opened: 0,
                kinds: Default::default(),
                replies: saved.replies,
                place: self.place(),
                copies: Vec::new(),
            },
            failed: Vec::new(),
            flaws: Vec::new(),
            is_interrupted: false,
        };
        examination.run(saved.candidates).await;
        ending.interrupted |= examination.is_interrupted;

        failed::discard_others(directory, &examination.failed);
        let path = directory.join(records::CRASH_STATES);
        records::write_json(&path, &examination.file)
            .map_err(|error| records::cannot_write(&path, &error))?;

        for state in &examination.failed {
            self.complete(state, &examination.file);
        }
        Ok(())
    }

    fn place(&self) -> crash_states::Place {
        self.first
            .cluster
            .place(digest_of_program(&self.first.plan.target))
    }

    /// Starts a copy on a state. Its logs stay beside its files. `None` if the user interrupts that.
    async fn start_on(
        &self,
        state: &CrashState,
        debts: &Debts<'_>,
        extent: Extent,
    ) -> Option<CopyResult> {
        let files = state.files();
        let saved = self.first.directory.join(&files);
        let late_nodes: Vec<NodeId> = state
            .late_nodes
            .iter()
            .filter_map(|name| NodeId::parse(name))
            .collect();
        let order = Order {
            origin: Origin::DataDirectories,
            debts,
            demands: debts.of_state(state),
            sample: SAMPLE,
            late_nodes: &late_nodes,
            logs: &files,
            extent,
        };

        let nodes = self.first.cluster.nodes();
        let result = self
            .examine(&order, |directory| lay_out(&saved, &nodes, directory))
            .await;

        // Ignore an error: the next copy then reports it.
        let _ = self.copier.clear(Some(&saved));
        result
    }

    /// Returns false if a node ends when it starts alone on its files, or if it is the whole cluster and lacks writes.
    async fn opens_alone(&self, state: &CrashState, node: NodeId, debts: &Debts<'_>) -> bool {
        if self.first.cluster.size() == 1 {
            let result = self.start_on(state, debts, Extent::Reads).await;
            return result.is_some_and(|result| {
                matches!(result.outcome, Outcome::Read(_))
                    && debts.flaws_of(state, &result).is_none()
            });
        }

        let saved = self.first.directory.join(state.files());
        self.copier
            .opens_alone(node, &saved, self.first.plan.limits().start())
            .await
    }
}

impl Examination<'_> {
    async fn run(&mut self, candidates: Vec<Candidate>) {
        let budget = Budget::of(self.copies.first.plan);

        let deadline = Instant::now() + budget.copies;
        let mut others = Vec::new();
        for candidate in candidates {
            // In a swarm, a copy for each new kind of reply is the quickest way to a missing sync.
            let is_urgent =
                candidate.is_new && matches!(candidate.state.moment, Moment::Reply { .. });
            if self.is_over() {
                return;
            } else if is_urgent || self.file.copies.is_empty() || Instant::now() < deadline {
                self.start_copy(candidate).await;
            } else {
                others.push(candidate);
            }
        }

        let began = Instant::now();
        let mut false_hints = 0;
        for candidate in others {
            let limit = if candidate.is_new {
                budget.new_kinds
            } else {
                budget.repeats
            };
            if self.is_over() || began.elapsed() > limit || false_hints >= MOST_FALSE_HINTS {
                return;
            }
            let Some(node) = candidate.state.node().and_then(NodeId::parse) else {
                continue;
            };

            if self
                .copies
                .opens_alone(&candidate.state, node, &self.debts)
                .await
            {
                self.file.opened += 1;
                self.note_tried(&candidate);
            } else if !self.start_copy(candidate).await {
                false_hints += 1;
            }
        }
    }

    /// Returns true if the copy has failed.
    async fn start_copy(&mut self, candidate: Candidate) -> bool {
        let Some(result) = self
            .copies
            .start_on(&candidate.state, &self.debts, Extent::Whole)
            .await
        else {
            self.is_interrupted = true;
            return false;
        };
        self.note_tried(&candidate);

        let mut state = candidate.state;
        let flaws = self.debts.flaws_of(&state, &result);
        let has_failed = flaws.is_some();

        match flaws {
            // A known failure must leave room for others.
            Some(flaws) if self.flaws.contains(&flaws) => {}
            Some(flaws) => {
                self.flaws.push(flaws);
                self.failed.push(state.clone());
                self.file.copies.push(StartedState { state, result });
            }
            None => {
                state.lost.clear();
                self.file.copies.push(StartedState { state, result });
            }
        }
        has_failed
    }

    fn note_tried(&mut self, candidate: &Candidate) {
        debug!(
            "started on {}, of the kind '{}'",
            candidate.state, candidate.kind
        );

        self.file.kinds.insert(candidate.kind.clone());
        self.copies.first.cluster.behaviour().note(|seen| {
            *seen.kinds.states.entry(candidate.kind.clone()).or_default() += 1;
        });
    }

    fn is_over(&self) -> bool {
        // One failure decides the run, unless it is a known one.
        let has_known = !self.copies.options.known.entries.is_empty();
        let most_failed = if has_known { MOST_FAILED } else { 1 };

        self.failed.len() >= most_failed || self.copies.first.stop.by_user()
    }
}
