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

use super::answer::Complaint;
use super::dump::Dumps;
use super::examination::Examination;
use super::filter::Route;
use super::gaps::{Gap, quoted_lines};
use super::shell::Cancel;
use super::worker::{Job, Tested, Worker};

/// Time in which a failed state is compared with later lines.
const LOOK_AHEAD: Duration = Duration::from_secs(3);

/// Share of the time of the states in which further dumps are compared with those at the lines before.
const SHARE_OF_IDLE_LINES: f64 = 0.25;

/// A line that acknowledges nothing.
const NONSENSE: &str = "nonsense\n";

/// Number of the further such lines that make a check fail if it counts its lines.
const SURPLUS_LINES: usize = 1000;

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
            if gap.is_none() && self.check_needs_error_output(worker, cancel)? {
                return Ok(Some(Gap::ErrorOutput));
            }
            return Ok(gap);
        };

        // A silent program acknowledges with its end. A program that leaves the dump as it was has nothing to acknowledge.
        let has_errors = !self.course.error_output.is_empty();
        if !has_errors && matches!(gap, None | Some(Gap::NoOutput)) {
            return Ok(None);
        }
        let end = self.acknowledgements.end();
        let last_dump = worker.legal(dumps, end, cancel)?;
        if worker.legal(dumps, 0, cancel)? == last_dump {
            return Ok(None);
        }

        let exact_from = match gap {
            Some(Gap::BufferedOutput) => end - 1,
            Some(_) => end,
            // If all data comes with the first line, then only standard error can have reported the steps before.
            None if worker.legal(dumps, 1, cancel)? == last_dump => 1,
            None => return Ok(None),
        };
        dumps.accept_any_before(exact_from);
        Ok(gap.or(Some(Gap::ErrorOutput)))
    }

    fn sign_of_late_lines(&self, printing: Printing) -> Option<Gap> {
        let lines = self.acknowledgements;
        match (self.course.route, printing) {
            (Route::Relayed, _) => Some(Gap::FilteredOutput),
            (Route::Captured, _) if lines.come_in_bursts() => Some(Gap::FilteredOutput),
            (_, Printing::Buffered) => Some(Gap::BufferedOutput),
            _ if self.has_marks() => (lines.end() == 1).then_some(Gap::NoMarkedLine),
            (_, Printing::Silent) if self.course.error_output.is_empty() => Some(Gap::NoOutput),
            (_, Printing::Silent) => Some(Gap::ErrorOutput),
            (_, Printing::Prompt) => None,
        }
    }

    fn has_marks(&self) -> bool {
        self.test.shell.marks.is_some()
    }

    /// Asks the check itself whether the program's standard error has acknowledgements that its standard output lacks.
    fn check_needs_error_output(
        &self,
        worker: &mut Worker<'_>,
        cancel: Cancel<'_>,
    ) -> io::Result<bool> {
        let output = self.acknowledgements.output();
        let errors = lines_only_in(&self.course.error_output, output);
        if errors.is_empty() {
            return Ok(false);
        }

        let mut passes = |number: usize, output: &[u8]| {
            let job = Job {
                output: Some(output.into()),
                ..self.job_at(number)
            };
            let tested = worker.test(&job, self.limit_of_controls(), cancel);
            tested.map(|tested| matches!(tested, Tested::Passed(_)))
        };
        // If the check accepts that nothing was saved, then it has found no acknowledgement in the whole output.
        if passes(0, output)? {
            return Ok(true);
        }

        // Acknowledgements are false for the first files, and true for the final files.
        let end = self.acknowledgements.end();
        let mut acknowledges = |text: &[u8]| -> io::Result<bool> {
            Ok(!passes(0, text)? && passes(end, &[text, output].concat())?)
        };
        // A check that takes any text for an acknowledgement says nothing about standard error.
        let lines = errors.iter().filter(|byte| **byte == b'\n').count();
        let nonsense = NONSENSE.repeat(lines + SURPLUS_LINES);
        Ok(acknowledges(&errors)? && !acknowledges(nonsense.as_bytes())?)
    }

    /// Returns a gap if a state may have failed only because it is ahead of its lines. `late_lines`
    /// is the result of [`Examination::late_lines`].
    pub(super) fn excuse(
        &self,
        failed: &Job,
        complaint: &Complaint,
        late_lines: Option<&Gap>,
        worker: &mut Worker<'_>,
    ) -> io::Result<Option<Gap>> {
        // Before a second crash, the first state has passed with the same lines.
        if failed.first.is_some() {
            return Ok(None);
        }
        let acknowledged = failed.acknowledged(self.acknowledgements);
        if let Some(dumps) = self.dumps.filter(|_| complaint.is_wrong_data()) {
            return self.lines_that_catch_up(dumps, acknowledged, &complaint.dump, worker);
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

    /// Lines that lag behind their commits must catch up, so two lines then come with the same dump. No dump at any line need
    /// equal the dump of a state which is ahead.
    fn lines_that_catch_up(
        &self,
        dumps: &Dumps,
        acknowledged: usize,
        wrong_dump: &[u8],
        worker: &mut Worker<'_>,
    ) -> io::Result<Option<Gap>> {
        let lines = self.acknowledgements;
        let next = (acknowledged + 1).min(lines.end());
        let gap = |numbers: &[usize]| Ok(Some(Gap::SharedDump(quoted_lines(lines, numbers))));

        // Whatever the next two lines say, each may have a commit of its own.
        let marks = self.test.shell.marks.as_ref();
        let printed = lines.text(next).trim_ascii().split(|byte| *byte == b'\n');
        let marked = printed.filter(|line| marks.is_none_or(|it| it.is_match(line)));
        let mut together = Vec::from_iter((marked.count() > 1).then_some(next));
        if together.is_empty() && next + 1 < lines.end() {
            self.learn_around(dumps, next + 1, worker)?;
            if dumps.is_idle(next + 1) {
                together = vec![next, next + 1];
            }
        }
        // A state with the dump of an earlier line is not ahead, but has lost data.
        let cancel = &|| self.test.is_interrupted();
        if !together.is_empty()
            && (acknowledged == 0 || worker.dump_at(acknowledged - 1, cancel)?.dump != wrong_dump)
        {
            return gap(&together);
        }

        let began = Instant::now();
        for number in next.max(2)..lines.end() {
            if began.elapsed() > LOOK_AHEAD {
                break;
            }
            if self.are_alike(number - 1, number) {
                self.learn_around(dumps, number, worker)?;
                if dumps.is_idle(number) {
                    return gap(&[number - 1, number]);
                }
            }
        }
        Ok(None)
    }

    /// Returns true if one line is an acknowledgement if the other is. Without marks, a line may be only a farewell.
    fn are_alike(&self, one: usize, other: usize) -> bool {
        let lines = self.acknowledgements;
        self.has_marks() || shape(lines.text(one)) == shape(lines.text(other))
    }

    /// Returns a gap unless each acknowledgement has changed the dump, and nothing else has. The states have learned most dumps.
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

        let change = dumps.last_change(end);
        let must_change_dump = |line: usize| match change {
            Some(change) => line < change || self.are_alike(change, line),
            None => self.has_marks(),
        };
        let idle = (1..end).filter(|line| dumps.is_idle(*line) && must_change_dump(*line));
        let idle = Vec::from_iter(idle);

        let quoted = |numbers: &[usize]| quoted_lines(self.acknowledgements, numbers);
        let is_cut_off = self.course.is_out_of_time || self.timeline.early_end().is_some();
        Ok(if idle.is_empty() {
            (change == Some(end) && !is_cut_off).then(|| Gap::ChangeAfterLines(quoted(&[end - 1])))
        } else if self.has_marks() {
            Some(Gap::IdleAcknowledgements(quoted(&idle)))
        } else {
            Some(Gap::IdleLines(quoted(&idle)))
        })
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

/// Returns the lines of `text` that `other` lacks, each with a line break.
fn lines_only_in(text: &[u8], other: &[u8]) -> Vec<u8> {
    let others: HashSet<&[u8]> = other.split(|byte| *byte == b'\n').collect();
    let lines = text.split(|byte| *byte == b'\n');
    let own = lines.filter(|line| !line.is_empty() && !others.contains(line));
    own.flat_map(|line| [line, b"\n"].concat()).collect()
}

#[test]
fn similar_lines_differ_only_in_numbers_or_in_a_key() {
    for (one, other, are_similar) in [
        ("saved 1", "saved 20", true),
        ("12:00:01 put k1", "12:00:02 put k2", true),
        ("saved apple", "saved pear", true),
        ("3", "done", false),
        ("order 1 begun", "order 1 saved", false),
    ] {
        let found = shape(one.as_bytes()) == shape(other.as_bytes());
        assert_eq!(found, are_similar, "{one}");
    }
}

#[test]
fn a_line_on_both_streams_is_not_missing_from_standard_output() {
    assert_eq!(lines_only_in(b"1\n\n2\n3", b"2\ndone\n"), b"1\n3\n");
}
