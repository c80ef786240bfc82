//! Turns a state of a recording into its record, which has the cause if the state has failed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use checker::Event;
use recording::{Crashed, Description, Retest, Timeline, find_cause};
use sandbox_types::disk::DiskCall;
use sandbox_types::disk::crash::{CallKind, CrashCause};
use workloads::ledger::{self, Effect};

use console::secrets;
use records::node::NodeId;
use records::run::calls;
use records::run::copies::{CopyResult, Cut};
use records::run::crash_states::{Crash, CrashState, Moment, Recorded};
use records::run::load::StoredRun;

/// A copy whose own recording has crash points.
pub(in crate::run) struct EarlierCopy {
    /// The state on which it has started.
    pub(in crate::run) state: CrashState,
    pub(in crate::run) cut: Cut,
    pub(in crate::run) events: Vec<Event>,
    /// The invocations of its reads that have promised a write which nobody had acknowledged.
    pub(in crate::run) promising_reads: Vec<u64>,
    /// True if it has started on the files of an unfinished or unsynced first start, before any acknowledgement.
    pub(in crate::run) has_nothing_at_stake: bool,
}

/// A timeline, with the history that belongs to it.
#[derive(Clone)]
pub(in crate::run) struct Source {
    pub(in crate::run) timeline: Arc<Timeline>,
    /// `None` for the run's own timeline.
    pub(in crate::run) copy: Option<Arc<EarlierCopy>>,
}

impl Source {
    /// Returns the event with an index of its history.
    fn event(&self, run: &StoredRun, index: u64) -> Option<Event> {
        let index = index as usize;
        match &self.copy {
            Some(copy) => copy.events.get(index).cloned(),
            None => {
                (index < run.history.columns().len()).then(|| run.history.columns().event(index))
            }
        }
    }

    /// Names the operation that its history invokes at an index: `the write of 1 to k1`.
    fn operation(&self, run: &StoredRun, index: u64) -> String {
        let Some(invocation) = self.event(run, index) else {
            return "an operation".into();
        };
        let verb = &invocation.f;
        match (
            &ledger::writes(&invocation, &invocation)[..],
            &invocation.key,
        ) {
            ([(key, Effect::Delete)], _) => format!("the delete of {key}"),
            ([(key, Effect::Append(value))], _) => format!("the append of {value} to {key}"),
            ([(key, effect)], _) => format!(
                "the write of {} to {key}",
                effect.value().unwrap_or_default()
            ),
            ([(first, _), others @ ..], _) => format!(
                "a transaction with {} writes, the first to {first}",
                others.len() + 1
            ),
            ([], Some(key)) => format!("the {verb} of {key}"),
            ([], None) if calls::is_call(verb) => calls::in_words(verb),
            ([], None) if verb == "txn" => "a transaction that only reads".into(),
            ([], None) => format!("a {verb}"),
        }
    }

    /// Describes a state with all that a copy needs. [`Source::explain`] adds what a reader needs.
    pub(in crate::run) fn describe(
        &self,
        run: &StoredRun,
        crashed: &Crashed,
        number: u32,
        kind: &str,
    ) -> CrashState {
        let description = Description {
            timeline: &self.timeline,
            crashed,
            operations: &|index| self.operation(run, index),
        };
        let name = |disk: usize| NodeId(disk as u16 + 1).to_string();
        let lost = description.lost().into_iter().enumerate();
        let lost = lost.filter(|(_, lost)| !lost.is_empty());

        // The others are a majority that lacks the value. They must be enough.
        let minority = description.minority_with_write().unwrap_or_default();
        let layout = run.plan.layout();
        let is_minority =
            |disk: &usize| 2 * minority.len() < layout.peers_of(NodeId(*disk as u16 + 1)).len();
        let late_nodes = minority.iter().filter(|disk| is_minority(disk));

        let mut point = description.crash_point();
        secrets::current().mask_in(&mut point);

        let first_crash = self.copy.as_ref().map(|copy| Box::new(copy.state.clone()));
        CrashState {
            number,
            at_ns: first_crash
                .as_ref()
                .map_or(self.timeline.time_ns(crashed.state()), |first| first.at_ns),
            crash: if crashed.state().is_power_loss() {
                Crash::PowerLoss
            } else {
                Crash::Kill
            },
            moment: self.moment(run, &description),
            lost: lost.map(|(disk, lost)| (name(disk), lost)).collect(),
            late_nodes: late_nodes.map(|disk| name(*disk)).collect(),
            recorded: Some(Recorded {
                kind: kind.into(),
                point,
                calls: Vec::new(),
                cause: None,
                first_crash,
                is_of_program: run.plan.runs_one_program(),
                has_nothing_at_stake: super::trial::Bench::has_nothing_at_stake(self, crashed),
                difference: Vec::new(),
                after_error: None,
            }),
        }
    }

    /// Returns the simplest state that fails like this one, and the cause. No retest begins after `limit`.
    pub(in crate::run) async fn search_cause(
        &self,
        run: &StoredRun,
        failed: &Crashed,
        limit: Duration,
        mut retest: impl AsyncFnMut(&Crashed) -> Option<Retest>,
    ) -> (Crashed, CrashCause) {
        let deadline = Instant::now() + limit;
        let in_time = async |crashed: &Crashed| {
            if Instant::now() > deadline {
                return None;
            }
            retest(crashed).await
        };
        let operations = |index| self.operation(run, index);
        find_cause(&self.timeline, failed.state(), &operations, in_time).await
    }

    /// Adds the last calls and the cause to the description of a failed state.
    pub(in crate::run) fn explain(
        &self,
        run: &StoredRun,
        crashed: &Crashed,
        state: &mut CrashState,
        result: &CopyResult,
        cause: Option<CrashCause>,
    ) {
        let description = Description {
            timeline: &self.timeline,
            crashed,
            operations: &|index| self.operation(run, index),
        };
        // A wrong answer may rest on the files of any node, but a crash only on those of its own node.
        let later_causes = result.run.iter().flat_map(|run| &run.ending.causes);
        let causes = result.cause.iter().chain(later_causes);
        let failed = Vec::from_iter(causes.filter_map(|cause| NodeId::parse(&cause.node)));
        let is_involved = |disk| failed.is_empty() || failed.contains(&NodeId(disk as u16 + 1));

        if let Some(recorded) = &mut state.recorded {
            recorded.calls = description.last_calls(is_involved);
            recorded.cause = cause;
            // The calls quote a command's output, and end up below fields of a verdict that are never masked.
            secrets::current().mask_in(&mut recorded.calls);
            secrets::current().mask_in(&mut recorded.cause);
        }
    }

    fn moment(&self, run: &StoredRun, description: &Description<'_>) -> Moment {
        let node = NodeId(description.disk() as u16 + 1).to_string();
        let point = description.crash_point();
        let path = point
            .as_ref()
            .map(|point| point.to.as_ref().unwrap_or(&point.subject).clone());

        let call = match point.map_or(CallKind::Write, |point| point.call) {
            CallKind::Create | CallKind::Link => DiskCall::Create,
            CallKind::Delete => DiskCall::Delete,
            CallKind::Rename | CallKind::Exchange => DiskCall::Rename,
            CallKind::Write
            | CallKind::MappedWrite
            | CallKind::PunchHole
            | CallKind::SetAttributes
            | CallKind::Output => DiskCall::Write,
            CallKind::Truncate => DiskCall::Truncate,
            CallKind::Fsync | CallKind::Fdatasync | CallKind::Syncfs | CallKind::SyncFileRange => {
                DiskCall::Sync
            }
            CallKind::Reply => return self.reply(run, description, node),
        };
        Moment::Step {
            node,
            call,
            path: path.unwrap_or_default(),
        }
    }

    fn reply(&self, run: &StoredRun, description: &Description<'_>, node: String) -> Moment {
        let invocation = description
            .answered_invocation()
            .and_then(|index| self.event(run, index));
        let (key, value) = invocation.map_or((String::new(), None), |invocation| {
            match ledger::writes(&invocation, &invocation).pop() {
                Some((key, effect)) => (key.into(), effect.value()),
                None => (invocation.key.as_deref().unwrap_or_default().into(), None),
            }
        });
        let lost = description.lost().into_iter().nth(description.disk());
        let file = lost.and_then(|lost| Some(lost.files.first()?.path.clone()));

        Moment::Reply {
            key,
            value,
            durable_on: description.minority_with_write().map_or(0, <[usize]>::len),
            unsynced: file.map(|file| (node, file)),
        }
    }
}
