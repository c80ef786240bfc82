//! The directory of a failed state: the files of the nodes, a script that starts each, and the records that a replay needs.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use sandbox::isolation::{self, Cover};
use serde::{Deserialize, Serialize};

use super::{SAMPLE, late_nodes, repeat};
use crate::run::build_watch::{changed_file, digest_of_program};
use crate::run::calls::in_copy::Judges;
use crate::run::copies::{Copies, Load, Order, Patience};
use crate::run::old_data::replace_in_texts;
use crate::run::state_archive::{self, Unpacked};
use crate::run::state_files;
use cluster::copies::{Files, lay_out};
use cluster::disks::start_script::Binary;
use console::exit::{self, Error, RunVerdict};
use records::cannot_write;
use records::node::NodeId;
use records::plan::Target;
use records::result::obligations::Subject;
use records::result::verdict::VerdictFile;
use records::run::copies::{CopyResult, CopyRun};
use records::run::crash_states::{
    self, CrashState, CrashStatesFile, DIRECTORY, RECORDS, StartedState,
};
use records::run::load::{self, StoredRun};
use records::run::run_end::{self, RunEnd};
use records::series::campaign::FINDING;
use stdx::files;
use verdict::checks::catalogue;
use verdict::checks::copies::FirstRun;
use verdict::failures::{Failure, Known, is_of_own_cluster};

/// The records from which the writes and the promises of a run follow.
const OF_RUN: [&str; 6] = [
    records::PLAN,
    records::HISTORY,
    records::INJECTIONS,
    records::OBSERVATIONS,
    records::ASSERTIONS,
    records::ENDING,
];

/// Runs the check of `ordeal crash` on the directory of a state, whose crash has come at this time. It takes the place of a copy.
pub(in crate::run) type CheckOfProgram<'a> =
    &'a dyn Fn(&Path, u64) -> io::Result<Option<CopyResult>>;

/// A failed state of an earlier run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FailedState {
    /// A path need not be UTF-8.
    directory: OsString,
    file: CrashStatesFile,
    /// The archive from which the directory was unpacked. The process that has found the state keeps those files.
    #[serde(skip)]
    archive: Option<(PathBuf, Arc<Unpacked>)>,
}

impl FailedState {
    /// Finds the state that a directory is. Of a run or a finding, that is the state of the failure that has decided its verdict.
    ///
    /// # Errors
    /// Exit code 65 if its record is damaged.
    pub fn find(directory: &Path, known: &Known) -> Result<Option<FailedState>, Error> {
        let kept = fs::read_dir(directory.join(DIRECTORY))
            .into_iter()
            .flatten()
            .flatten();
        let mut places: Vec<PathBuf> = kept.map(|entry| entry.path()).collect();
        places.sort();
        match deciding_failure(directory, known).map(|failure| failure.circumstances.crash_state) {
            Some(Some(state)) => places.insert(0, directory.join(state.files())),
            // The run's own cluster has failed, and only the whole test repeats that.
            Some(None) if !directory.join(FINDING).exists() => places.clear(),
            _ => {}
        }
        places.insert(0, directory.into());

        let record = |place: &Path| place.join(RECORDS).join(records::CRASH_STATES);
        let is_state =
            |place: &PathBuf| record(place).exists() || state_archive::find(place).is_some();
        let Some(mut directory) = places.into_iter().find(is_state) else {
            return Ok(None);
        };

        let mut archive = None;
        if let Some(path) = state_archive::find(&directory).filter(|_| !record(&directory).exists())
        {
            let unpacked = state_archive::unpack(&path)?;
            directory.clone_from(&unpacked.state);
            archive = Some((path, Arc::new(unpacked)));
        }

        let file: CrashStatesFile = records::read_json(&record(&directory))?;
        if file.copies.len() != 1 {
            let text = format!(
                "{} has no single crash state: run its test again",
                directory.display()
            );
            return Err(Error::new(exit::DAMAGED, text));
        }

        // A link such as `latest` soon leads to the replay itself.
        let directory = directory.canonicalize().unwrap_or(directory).into();
        Ok(Some(FailedState {
            directory,
            file,
            archive,
        }))
    }

    /// Finds the state on which a replay starts. A run whose own cluster has shown the failure has none, although a copy may have
    /// shown the same symptom: the verdict speaks of that cluster, and the copy may have met another bug.
    ///
    /// # Errors
    /// Exit code 65 if its record is damaged.
    pub fn find_for_replay(directory: &Path, known: &Known) -> Result<Option<FailedState>, Error> {
        let needs_whole_test = !directory.join(FINDING).exists()
            && deciding_failure(directory, known)
                .is_some_and(|failure| is_of_own_cluster(&failure));

        let state = FailedState::find(directory, known)?;
        Ok(state.filter(|state| !needs_whole_test || state.is(directory)))
    }

    /// Returns the directory with its files.
    pub fn directory(&self) -> &Path {
        self.directory.as_ref()
    }

    /// Returns the directory with the plan and the history of its run.
    pub fn records(&self) -> PathBuf {
        Path::new(&self.directory).join(RECORDS)
    }

    pub fn state(&self) -> &CrashState {
        &self.file.copies[0].state
    }

    /// Returns true if this path names the state itself.
    pub fn is(&self, path: &Path) -> bool {
        match &self.archive {
            Some((archive, _)) => state_archive::find(path).as_ref() == Some(archive),
            None => path.canonicalize().is_ok_and(|path| path == self.directory),
        }
    }

    /// Returns true if this target has the program that has left the state.
    pub fn is_of(&self, target: &Target) -> bool {
        digest_of_program(target) == self.file.place.program
    }

    /// Returns true if the program differs from the one that has left the state, or a library or script of its run does.
    pub fn has_changed(&self, target: &Target) -> bool {
        let run = self.directory().ancestors().nth(2);
        !self.is_of(target) || run.and_then(changed_file).is_some()
    }

    /// Returns the failures that the state had when it was saved.
    ///
    /// # Errors
    /// Its records are missing or damaged.
    pub fn failures(&self) -> Result<Vec<Failure>, Error> {
        let records = self.records();
        let run = StoredRun::read(&records)?;
        let first = FirstRun::of(&records, &run);
        let StartedState { state, result } = &self.file.copies[0];
        Ok(first.events_of(state, &first.judge_state(state, result)))
    }

    pub(in crate::run) fn place(&self) -> &crash_states::Place {
        &self.file.place
    }
}

/// Returns the first failure of a run, if possible one that no known entry excuses. `None` without a verdict that has failures.
fn deciding_failure(run: &Path, known: &Known) -> Option<Failure> {
    let file: VerdictFile = records::read_json(&run.join(records::VERDICT)).ok()?;
    let failures = file.failures.into_iter();
    failures.min_by_key(|failure| known.entry(failure).is_some())
}

/// Deletes all states of a run but these. An error only leaves files behind.
pub(super) fn discard_others(run: &Path, kept: &[CrashState]) {
    let directory = run.join(DIRECTORY);

    for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
        if kept
            .iter()
            .all(|state| run.join(state.files()) != entry.path())
        {
            let _ = files::remove(&entry.path());
        }
    }
    // It fails unless the directory is empty.
    let _ = fs::remove_dir(directory);
}

fn copy_records(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;

    let mut present = OF_RUN.iter().filter(|name| from.join(name).exists());
    present.try_for_each(|name| records::copy_masked(&from.join(name), &to.join(name)))
}

impl Copies<'_> {
    /// Adds the scripts and the records to a failed state. Without them it still shows the failure, so an error ends nothing.
    pub(super) fn complete(
        &self,
        first: &FirstRun<'_>,
        state: &CrashState,
        file: &CrashStatesFile,
    ) {
        let cluster = self.first.cluster;
        let run = cluster.addresses().folder();
        let directory = run.join(state.files());

        let installed = self
            .first
            .plan
            .target
            .binary
            .clone()
            .or(self.database.executable().path);
        let binary = Binary {
            in_run: &self.copier.binary,
            installed: installed.as_ref().unwrap_or(&self.copier.binary),
        };

        let mut own = file.clone();
        own.first_start = None;
        own.copies.retain(|started| started.state == *state);
        if let Some(started) = own.copies.first() {
            let repeat = repeat::of(started, &first.judge_state(state, &started.result));
            let _ = cluster.write_start_scripts(&binary, &repeat, &directory);
        }

        let records = directory.join(RECORDS);
        let _ = copy_records(run, &records)
            .and_then(|()| records::write_json(&records.join(records::CRASH_STATES), &own))
            .and_then(|()| state_files::finish(&directory));
    }

    /// Hides a data directory of the earlier run behind a copy of the state's files. A binary file may name that directory,
    /// and the replay must neither read nor change the files there.
    fn cover_earlier_data(&self, saved: &Path, earlier: &Path) -> io::Result<Option<Cover>> {
        if !isolation::entered() || !earlier.is_dir() || earlier.starts_with(self.first.directory) {
            return Ok(None);
        }

        let name = saved.file_name().unwrap_or_default();
        let stand_in = self.copier.directory().join("earlier").join(name);
        files::copy_all(saved, &stand_in)?;
        Cover::mount(&stand_in, earlier).map(Some)
    }

    /// Makes this run a replay of a failed state: it takes over the records of the earlier run, and starts only that copy.
    ///
    /// # Errors
    /// A file cannot be read or written, or the user interrupts the run.
    pub(in crate::run) async fn replay(
        &self,
        earlier: &FailedState,
        check: Option<CheckOfProgram<'_>>,
    ) -> Result<(), Error> {
        let directory = self.first.directory;
        let cluster = self.first.cluster;
        let state = earlier.file.copies[0].state.clone();
        let unwritable = |error: io::Error| cannot_write(directory, &error);

        copy_records(&earlier.records(), directory).map_err(unwritable)?;
        records::begin(directory, self.first.plan)?;

        let saved = directory.join(state.files());
        fs::create_dir_all(&saved).map_err(unwritable)?;
        lay_out(earlier.directory.as_ref(), &cluster.nodes(), &saved).map_err(unwritable)?;

        let place = self.place();
        for (node, path) in &place.data {
            if let Some(old) = earlier.file.place.data.get(node).filter(|old| *old != path) {
                replace_in_texts(&saved.join(node), old, path).map_err(unwritable)?;
            }
        }

        for node in cluster.nodes().iter().map(NodeId::to_string) {
            state_files::adopt(&saved.join(&node), &directory.join("nodes").join(&node))
                .map_err(unwritable)?;
        }

        let run = self.read_run()?;
        let first = FirstRun::of(directory, &run);
        self.first
            .progress
            .say(&format!("starting on the files of {state}"));
        let stored = earlier.file.copies[0].result.run.as_deref();
        let start = CopyRun {
            cut: stored.and_then(|run| run.cut.clone()),
            earlier_events: stored.map_or(Vec::new(), |run| run.earlier_events.clone()),
            ..CopyRun::default()
        };
        let order = Order {
            past: &first.before_state(&state, &start),
            first: &run,
            judges: Some(&Judges::of(directory, &run)),
            sample: SAMPLE.max(stored.map_or(0, |run| run.events.len())),
            seed: 0,
            late_nodes: &late_nodes(&state),
            load: Some(Load::of(stored.map_or(0, |run| run.writes))),
            patience: Patience::Full,
            repeats_first_start: state.has_nothing_at_stake(),
            measures_coverage: true,
            runs_checks: true,
        };

        let fill = |nodes: &Path| lay_out(&saved, &cluster.nodes(), nodes);
        let mut covers = Vec::new();
        for (node, old) in &earlier.file.place.data {
            covers.extend(
                self.cover_earlier_data(&saved.join(node), old.as_ref())
                    .map_err(unwritable)?,
            );
        }
        let result = match check {
            Some(check) => check(&saved, state.at_ns).map_err(unwritable)?,
            None => self.run(&order, Files::Saved(&fill)).await,
        };
        drop(covers);
        // Ignore an error: it only leaves files behind.
        let _ = self.copier.clear(Some(&saved), &[]);
        let Some(mut result) = result else {
            return Err(Error::new(
                RunVerdict::Unknown,
                "interrupted before the copy had a result",
            ));
        };

        result.move_logs("nodes", &state.files());
        if let Some(own) = &mut result.run {
            own.cut = start.cut;
            own.earlier_events = start.earlier_events;
        }

        let has_failed = first.judge_state(&state, &result).has_failed();
        let file = CrashStatesFile {
            saved: 1,
            tested: 1,
            coverage: None,
            first_start: None,
            examination_s: 0.0,
            opened: 0,
            kinds: [state.to_string()].into(),
            place,
            copies: vec![StartedState {
                state: state.clone(),
                result,
            }],
            ..earlier.file.clone()
        };
        records::write_json(&directory.join(records::CRASH_STATES), &file).map_err(unwritable)?;

        let mut ending: RunEnd = load::ending(directory)?.unwrap_or_default();
        ending.replays_state = true;
        // The gaps of the earlier test do not concern this one state.
        let of_states = Subject::Check(catalogue::CRASH_STATES.name.into());
        ending
            .obligations
            .retain(|obligation| obligation.subject != of_states);
        ending.files = run_end::sizes(directory, self.first.plan.stimulus.nodes);
        records::write_json(&directory.join(records::ENDING), &ending).map_err(unwritable)?;

        if has_failed {
            self.complete(&first, &state, &file);
        } else {
            discard_others(directory, &[]);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::run::copies::Outcome;
    use records::run::crash_states::{Crash, Moment};
    use verdict::failures::Class;

    fn write_verdict(run: &Path, failure: &Failure) {
        let file = serde_json::json!({
            "format": records::Format,
            "valid": checker::Valid::No,
            "exit_code": RunVerdict::Invalid,
            "failures": [failure],
            "verdicts": [],
        });
        records::write_json(&run.join(records::VERDICT), &file).unwrap();
    }

    fn has_state_to_replay(directory: &Path) -> bool {
        matches!(
            FailedState::find_for_replay(directory, &Known::default()),
            Ok(Some(_))
        )
    }

    #[test]
    fn a_replay_of_a_run_starts_on_a_state_only_if_its_own_cluster_has_not_failed() {
        let run = tempfile::tempdir().unwrap();
        let state = CrashState {
            number: 1,
            at_ns: 0,
            crash: Crash::PowerLoss,
            moment: Moment::Reply {
                key: "k1".into(),
                value: Some(1),
                durable_on: 0,
                unsynced: None,
            },
            lost: Default::default(),
            late_nodes: Vec::new(),
            recorded: None,
        };
        let file = CrashStatesFile {
            copies: vec![StartedState {
                state: state.clone(),
                result: Outcome::Read(Default::default()).into(),
            }],
            ..CrashStatesFile::default()
        };
        let saved = run.path().join(state.files());
        fs::create_dir_all(saved.join(RECORDS)).unwrap();
        records::write_json(&saved.join(RECORDS).join(records::CRASH_STATES), &file).unwrap();

        let mut failure = Failure::example(Class::LostWrite, "");
        let live = failure.detections[0].clone();
        failure.detections[0].check = "crash-states".into();
        failure.circumstances.crash_state = Some(Box::new(state));
        write_verdict(run.path(), &failure);
        assert!(has_state_to_replay(run.path()));

        failure.detections.push(live);
        write_verdict(run.path(), &failure);
        assert!(!has_state_to_replay(run.path()));
        assert!(has_state_to_replay(&saved));
    }
}
