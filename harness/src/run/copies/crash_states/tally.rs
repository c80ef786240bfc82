//! Counts the tested states of a cluster or of `ordeal crash`, for the progress bar and for the record.

use crate::run::progress::Progress;
use console::counts::counted;
use records::run::crash_states::{Coverage, CrashStatesFile};

/// The record of the states so far.
pub(in crate::run) struct Tally {
    pub(in crate::run) file: CrashStatesFile,
    pub(in crate::run) coverage: Coverage,
}

impl Tally {
    pub(in crate::run) fn new(file: CrashStatesFile) -> Tally {
        let coverage = Coverage {
            tested_ns: [u64::MAX, 0],
            ..Coverage::default()
        };
        Tally { file, coverage }
    }

    /// Counts a tested state. `first_crash_ns` is its time in the run, and `None` for a second crash.
    pub(in crate::run) fn count(&mut self, kind: &str, first_crash_ns: Option<u64>) {
        self.file.tested += 1;
        if !self.file.kinds.contains(kind) {
            self.file.kinds.insert(kind.into());
        }

        let [from_ns, to_ns] = self.coverage.tested_ns;
        match first_crash_ns {
            Some(at_ns) => self.coverage.tested_ns = [from_ns.min(at_ns), to_ns.max(at_ns)],
            None => self.coverage.second_crashes += 1,
        }
    }

    /// `of_time` is the share of the time that is over.
    pub(in crate::run) fn show(
        &self,
        progress: &Progress,
        covered: &recording::Coverage,
        of_time: f64,
    ) {
        let text = format!(
            "tested {} at {} of {}; {} failed",
            counted(self.file.tested, "crash state"),
            covered.tested_points,
            counted(covered.points, "crash point"),
            self.coverage.failed
        );
        // The examination ends with its states or with its time, whichever comes first.
        progress.bar(of_time.max(covered.share_of_turns).min(1.0), &text);
    }

    /// `is_whole` is false if the states that have had their turn are not all that the run could have tested.
    pub(in crate::run) fn finish(
        self,
        covered: &recording::Coverage,
        is_whole: bool,
        limits: Vec<String>,
    ) -> CrashStatesFile {
        let untested_kinds = covered.untested_kinds.iter().map(ToString::to_string);
        let coverage = Coverage {
            tested_kinds: covered.tested_kinds.len(),
            untested_kinds: untested_kinds.collect(),
            partly_tested_kinds: covered.partly_tested_kinds,
            points: covered.points,
            tested_points: covered.tested_points,
            is_complete: covered.is_complete && is_whole,
            limits,
            ..self.coverage
        };
        CrashStatesFile {
            coverage: Some(coverage),
            ..self.file
        }
    }
}
