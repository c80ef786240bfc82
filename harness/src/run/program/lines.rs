//! Decides whether the program's printed lines can be trusted as its acknowledgements.
//!
//! A line that comes too late hides a loss, and makes a correct state look wrong. With `--dump`, a line that comes too early makes
//! a loss legal.

use std::collections::HashSet;
use std::io;
use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use recording::Printing;

use super::dump::Dumps;
use super::examination::Examination;
use super::gaps::Gap;
use super::shell::Cancel;
use super::worker::{Job, Tested, Worker};

/// Time in which a failed state is compared with later lines.
const LOOK_AHEAD: Duration = Duration::from_secs(3);

/// Share of the time of the states in which further dumps are compared with those at the lines before.
const SHARE_OF_IDLE_LINES: f64 = 0.25;

/// Most lines that may be only a greeting and a farewell.
const MOST_REMARKS: usize = 2;

impl Examination<'_> {
    /// Returns a gap if the check depends on acknowledgements that the program has printed too late, elsewhere, or not at all.
    pub(super) fn late_lines(
        &self,
        printing: Printing,
        worker: &mut Worker<'_>,
        cancel: Cancel<'_>,
    ) -> io::Result<Option<Gap>> {
        let gap = self.sign_of_late_lines(printing);
        let Some(dumps) = self.dumps else {
            if !self.course.paths.reads_output {
                return Ok(None);
            }
            if gap.is_some() || self.course.error_output.is_empty() {
                return Ok(gap);
            }

            // If the check accepts that nothing was saved, then it has found no acknowledgement in the whole output.
            let job = Job {
                output: Some(self.acknowledgements.output().into()),
                ..self.job_at(0)
            };
            let tested = worker.test(&job, self.limit_of_controls(), cancel)?;
            return Ok(matches!(tested, Tested::Passed(_)).then_some(Gap::ErrorOutput));
        };

        // A silent program acknowledges with its end. A program that leaves the dump as it was has nothing to acknowledge.
        let end = self.acknowledgements.end();
        if matches!(gap, None | Some(Gap::NoOutput))
            || worker.legal(dumps, 0, cancel)? == worker.legal(dumps, end, cancel)?
        {
            return Ok(None);
        }

        let last_line = end - usize::from(matches!(gap, Some(Gap::BufferedOutput)));
        dumps.accept_any_before(last_line);
        Ok(gap)
    }

    fn sign_of_late_lines(&self, printing: Printing) -> Option<Gap> {
        let errors = &self.course.error_output;
        let lines = self.acknowledgements.end() - 1;
        let has_only_remarks =
            lines <= MOST_REMARKS && !reports_progress(self.acknowledgements.output());

        match printing {
            _ if self.course.has_filter => Some(Gap::FilteredOutput),
            Printing::Buffered => Some(Gap::BufferedOutput),
            _ if self.test.shell.marks.is_some() => (lines == 0).then_some(Gap::NoMarkedLine),
            Printing::Silent if errors.is_empty() => Some(Gap::NoOutput),
            Printing::Silent => Some(Gap::ErrorOutput),
            Printing::Prompt => {
                (has_only_remarks && reports_progress(errors)).then_some(Gap::ErrorOutput)
            }
        }
    }

    /// Returns a gap if a state may have failed only because it is ahead of its lines. `late_lines`
    /// is the result of [`Examination::late_lines`].
    pub(super) fn excuse(
        &self,
        failed: &Job,
        is_wrong_dump: bool,
        late_lines: Option<&Gap>,
        worker: &mut Worker<'_>,
    ) -> io::Result<Option<Gap>> {
        // Before a second crash, the first state has passed with the same lines.
        if failed.first.is_some() {
            return Ok(None);
        }
        let acknowledged = failed.acknowledged(self.acknowledgements);
        if let Some(dumps) = self.dumps.filter(|_| is_wrong_dump) {
            return self.line_that_catches_up(dumps, acknowledged, worker);
        }
        if self.dumps.is_some() || !self.course.paths.reads_output {
            return Ok(None);
        }

        // A power loss only takes data away, so it is not ahead of its lines if the kill at the same point is not.
        if let Some(crashed) = self.timeline.kill_instead_of(failed.crashed.state())
            && let Tested::Passed(_) = worker.retest(&failed.at(crashed))?
        {
            return Ok(None);
        }
        if matches!(late_lines, Some(Gap::ErrorOutput)) {
            return Ok(late_lines.cloned());
        }

        let began = Instant::now();
        let mut later = failed.clone();
        for output in self.acknowledgements.later_outputs(acknowledged) {
            if began.elapsed() > LOOK_AHEAD {
                return Ok(late_lines.cloned());
            }
            later.output = Some(output.into());
            if let Tested::Passed(_) = worker.retest(&later)? {
                return Ok(Some(late_lines.cloned().unwrap_or(Gap::StateAhead)));
            }
        }
        Ok(None)
    }

    /// Lines that lag behind their commits must catch up in the end, so two similar lines then come with the same dump. No dump at
    /// any line need equal that of a state which is ahead.
    fn line_that_catches_up(
        &self,
        dumps: &Dumps,
        acknowledged: usize,
        worker: &mut Worker<'_>,
    ) -> io::Result<Option<Gap>> {
        let lines = self.acknowledgements;
        let began = Instant::now();

        for number in (acknowledged + 1).max(2)..lines.end() {
            if began.elapsed() > LOOK_AHEAD {
                break;
            }
            if shape(lines.text(number - 1)) == shape(lines.text(number)) {
                self.learn_around(dumps, number, worker)?;
                if dumps.is_idle(number) {
                    return Ok(Some(Gap::idle_lines(lines, &[number])));
                }
            }
        }
        Ok(None)
    }

    /// Returns a gap if some lines have left the dump as it was, and the dump has changed later. The states have learned most dumps.
    pub(super) fn idle_lines(&self, worker: &mut Worker<'_>) -> io::Result<Option<Gap>> {
        let end = self.acknowledgements.end();
        let Some(dumps) = self.dumps.filter(|_| end > 1) else {
            return Ok(None);
        };
        for number in [1, end - 1, end] {
            self.learn_around(dumps, number, worker)?;
        }

        // A program may print a million lines.
        let stimulus = &self.test.testbed.plan.stimulus;
        let deadline = Instant::now() + stimulus.time.mul_f64(SHARE_OF_IDLE_LINES);
        let mut numbers = Vec::from_iter(1..end);
        numbers.shuffle(&mut StdRng::seed_from_u64(stimulus.seed));
        while let Some(number) = numbers.pop().filter(|_| Instant::now() < deadline) {
            self.learn_around(dumps, number, worker)?;
        }

        let idle = dumps.idle_before_last_change(end);
        Ok((!idle.is_empty()).then(|| Gap::idle_lines(self.acknowledgements, &idle)))
    }

    fn learn_around(&self, dumps: &Dumps, line: usize, worker: &mut Worker<'_>) -> io::Result<()> {
        for number in [line - 1, line] {
            if !self.test.is_interrupted() {
                worker.legal(dumps, number, &|| self.test.is_interrupted())?;
            }
        }
        Ok(())
    }
}

/// Returns the words of a line, with `#` for those that have a digit. Without digits, the last of several words may be a key.
fn shape(line: &[u8]) -> Vec<&[u8]> {
    let words = line.split(u8::is_ascii_whitespace);
    let mut words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    for word in &mut words {
        if word.iter().any(u8::is_ascii_digit) {
            *word = b"#";
        }
    }

    if let [_, .., last] = &mut words[..]
        && !line.iter().any(u8::is_ascii_digit)
    {
        *last = b"#";
    }
    words
}

/// Returns true if two lines have the same shape.
fn reports_progress(output: &[u8]) -> bool {
    let mut seen = HashSet::new();
    let mut shapes = output.split(|byte| *byte == b'\n').map(shape);
    shapes.any(|shape| !shape.is_empty() && !seen.insert(shape))
}

#[test]
fn progress_is_a_line_that_repeats_with_other_numbers_or_another_key() {
    for (output, is_progress) in [
        ("saved 1\nsaved 20\n", true),
        ("open\n12:00:01 put k1\nnote\n12:00:02 put k2", true),
        ("saved apple\nsaved pear\n", true),
        ("3\ndone\n", false),
        ("order 1 begun\norder 1 saved\n", false),
        ("Unpacking shop (2)\n\n\nSetting up shop (2)\n", false),
    ] {
        assert_eq!(reports_progress(output.as_bytes()), is_progress, "{output}");
    }
}
