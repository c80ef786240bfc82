//! Input of accounts and reports, collected from a run's folder.

use std::path::{Path, PathBuf};

use checker::whitebox::Judgement;
use checker::{History, Valid};

use crate::accounts::{first_miss, focus, notes, own_words, suspect, wrong_reply};
use crate::checks::{JudgedRun, may_hide_failure};
use crate::failures::{Failure, operations};
use console::exit::{Error, RunVerdict};
use records::plan::Plan;
use records::result::account::{CommandSetup, NodeSetup};
use records::result::checks::CheckVerdict;
use records::result::failure::Detection;
use records::result::not_tested::NotTested;
use records::result::verdict::LostWrite;
use records::run::cause::{Kind, LogLine};
use records::run::injection::Injection;
use records::run::load;
use records::run::logs::Log;
use records::run::messages::Messages;
use records::run::node_events::{self, NodeEvent};
use records::run::observation::Observation;
use records::run::stacks::{self, Dump};

/// Input of a report. All of it comes from the run's folder, so the report can be drawn again
/// later.
pub struct Run {
    /// Its directory, for the commands that a report offers.
    pub directory: PathBuf,
    /// Plan of the run.
    pub plan: Plan,
    /// History of the clients' operations.
    pub history: History,
    /// Injected faults.
    pub injections: Vec<Injection>,
    /// The same, with the steps of each sequence or scenario in its place. [`Run::explained`] fills it.
    pub in_force: Vec<Injection>,
    /// Observations of the harness about the nodes and its own machine.
    pub observations: Vec<Observation>,
    /// Messages between nodes.
    pub messages: Messages,
    /// Events of the nodes, in the order of time. Empty if the nodes left no evidence.
    pub node_events: Vec<NodeEvent>,
    /// Logs of the nodes and of the clients. The report reads parts of them.
    pub logs: Vec<Log>,
    /// Time at which clients and faults had ended. `None` if the run broke off before.
    pub main_phase_ended_ns: Option<u64>,
    /// Results of all checks, worst first.
    pub verdicts: Vec<CheckVerdict>,
    /// Names of the checks whose unknown result matters also beside a failure.
    pub doubtful_checks: Vec<String>,
    /// Whether the run is valid, as its verdict says.
    pub valid: Valid,
    /// Verdict of the run.
    pub verdict: RunVerdict,
    /// What went wrong, the gravest first.
    pub failures: Vec<Failure>,
    /// The acknowledged writes that are missing at the end, also those that may be lost.
    pub lost_writes: Vec<LostWrite>,
    /// The detections of those failures that pages show, by their rank, with what the run shows about each.
    pub detections: Vec<Detection>,
    /// Lines of the logs that say why nodes did not recover.
    pub recovery_lines: Vec<LogLine>,
    /// Nodes that did not answer during a failed recovery.
    pub silent_nodes: Vec<String>,
    /// How the first node of each service starts.
    pub setups: Vec<NodeSetup>,
    /// Setup of the user's commands.
    pub command_setup: Option<CommandSetup>,
    /// Stacks of the nodes that hung or crashed.
    pub stacks: Vec<Dump>,
    /// Notes that a reader needs in addition to the verdict, as sentences. For example, the run was
    /// interrupted.
    pub notes: Vec<String>,
    /// What the verdict says nothing about, in a few lines.
    pub not_tested: Vec<String>,
    /// Result of the white-box check. `None` if the nodes left no evidence.
    pub judgement: Option<Judgement>,
    /// Facts about the machine and the run for the last section, as pairs of label and value.
    pub environment: Vec<(String, String)>,
}

impl Run {
    /// Collects the input from a checked run, and from the evidence that the nodes left in
    /// `folder`.
    pub fn new(judged: JudgedRun, folder: &Path) -> Run {
        let JudgedRun {
            recorded,
            file,
            lost_writes,
            inside,
        } = judged;
        let detections = file.ranked_detections();

        let unmet = file.unmet();
        let doubtful_checks = (file.verdicts.iter())
            .filter(|verdict| may_hide_failure(verdict, &unmet, &recorded))
            .map(|verdict| verdict.checker.clone())
            .collect();

        let causes = recorded.ending.iter().flat_map(|ending| &ending.causes);
        let unrecovered = causes.filter(|cause| cause.kind == Kind::FailedRecovery);
        let notes = notes::of(&recorded, folder, &file);
        let began_monotonic_ns = (recorded.ending.as_ref()).and_then(|e| e.began_monotonic_ns);
        let node_events = began_monotonic_ns.map(|began_ns| {
            let stretches = focus::stretches(&recorded.history, &detections);
            let turns = inside.as_ref().and_then(|inside| inside.turns.as_ref());
            match turns {
                Some(turns) if stretches.is_empty() => node_events::of_turns(turns, began_ns),
                _ => node_events::read(folder, recorded.plan.stimulus.nodes, began_ns, &stretches),
            }
        });
        let judgement = inside.map(|judged| judged.judgement);
        Run {
            directory: real_path(folder),
            failures: file.failures,
            lost_writes,
            detections,
            recovery_lines: unrecovered.filter_map(|cause| cause.line.clone()).collect(),
            silent_nodes: (recorded.ending.as_ref())
                .map_or(Vec::new(), |ending| ending.silent.clone()),
            setups: (recorded.ending.as_ref()).map_or(Vec::new(), |ending| ending.setups.clone()),
            command_setup: (recorded.ending.as_ref())
                .and_then(|ending| ending.command_setup.clone()),
            plan: recorded.plan,
            history: recorded.history,
            injections: recorded.injections,
            in_force: Vec::new(),
            observations: recorded.observations,
            messages: recorded.messages,
            node_events: node_events.unwrap_or_default(),
            logs: Log::all(folder),
            stacks: stacks::read(folder),
            main_phase_ended_ns: (recorded.ending.as_ref()).map(|end| end.main_phase_ended_ns),
            verdicts: file.verdicts,
            doubtful_checks,
            valid: file.valid,
            verdict: file.verdict,
            notes,
            not_tested: NotTested::lines(&file.not_tested),
            judgement: judgement.filter(|judgement| judgement.events > 0),
            environment: (recorded.ending).map_or_default(|ending| ending.environment),
        }
        .explained()
    }

    /// Collects the input from the folder of a run whose cluster did not start. It has a verdict,
    /// but no history.
    ///
    /// # Errors
    /// The plan or the verdict is missing (exit code 66), or a file is damaged (65).
    pub fn of_failed_start(folder: &Path) -> Result<Run, Error> {
        let file = load::verdict(folder)?;
        let plan = load::plan(folder)?;

        Ok(Run {
            directory: real_path(folder),
            detections: file.ranked_detections(),
            failures: file.failures,
            lost_writes: Vec::new(),
            recovery_lines: Vec::new(),
            silent_nodes: Vec::new(),
            setups: Vec::new(),
            command_setup: None,
            plan,
            history: History::default(),
            injections: Vec::new(),
            in_force: Vec::new(),
            observations: load::observations(folder)?,
            messages: Messages::default(),
            node_events: Vec::new(),
            logs: Log::all(folder),
            stacks: stacks::read(folder),
            main_phase_ended_ns: None,
            verdicts: file.verdicts,
            doubtful_checks: Vec::new(),
            valid: file.valid,
            verdict: file.verdict,
            notes: Vec::new(),
            not_tested: Vec::new(),
            judgement: None,
            environment: Vec::new(),
        }
        .explained())
    }

    /// Returns the time at which a violation became visible, in nanoseconds since the run began.
    /// `None` if it is unknown.
    ///
    /// If clients saw the violation, this is the end of the shortest wrong prefix of the history.
    /// If the white-box check found it, this is the time of the node's event.
    pub fn moment_ns(&self, detection: &Detection) -> Option<u64> {
        let proof = detection.proof.as_ref()?;
        operations::moment_ns(&self.history, detection.anomaly(), proof).or(detection.at_ns)
    }

    /// Returns the result of the check that found a detection.
    pub fn verdict_of(&self, detection: &Detection) -> Option<&CheckVerdict> {
        self.verdicts
            .iter()
            .find(|verdict| detection.is_of(verdict))
    }

    /// Returns the fact about the machine or the run that has this label.
    pub fn fact(&self, label: &str) -> Option<String> {
        let (_, value) = self.environment.iter().find(|(name, _)| name == label)?;
        Some(value.clone())
    }

    /// Returns the detections that have a proof, also those that no page shows.
    pub fn proven(&self) -> impl Iterator<Item = &Detection> {
        let all = self.failures.iter().flat_map(|failure| &failure.detections);
        all.filter(|detection| detection.proof.is_some())
    }

    /// Gives its sentences the names that readers know, and each detection its suspect.
    #[must_use]
    pub fn explained(self) -> Run {
        let mut run = self.with_names();
        if run.detections.is_empty() {
            return run;
        }
        let mut detections = std::mem::take(&mut run.detections);

        let search = suspect::Search::new(&run);
        for (position, detection) in detections.iter_mut().enumerate() {
            // The search is too slow for each of a hundred lost writes.
            if position == 0
                || run
                    .failures
                    .iter()
                    .any(|failure| failure.rank() == Some(position))
            {
                first_miss::date(&run, detection);
                detection
                    .notes
                    .extend(wrong_reply::rollback_note(&run, detection));
            }

            detection.said = own_words::of(&run, detection);
            search.explain(detection);
            wrong_reply::take_key(&run, detection);
        }
        Run { detections, ..run }
    }
}

/// A command on a page must work from any directory, and a link such as `latest` soon leads to another run.
fn real_path(folder: &Path) -> PathBuf {
    folder.canonicalize().unwrap_or_else(|_| folder.into())
}
