//! Results for continuous integration, in the XML format of JUnit.
//!
//! `--junit` writes a test suite for each run, and a case for each check. With several runs, an extra first suite lists
//! the kinds of failure. Known failures are marked as skipped. In a run with an unknown verdict, all cases that did not
//! fail are marked as skipped.

use std::fmt::Write as _;
use std::path::PathBuf;

use checker::{Valid, Verdict};

use crate::checks;
use crate::report::html::text;
use crate::store::assertions::{Assertion, Unreached};
use crate::store::failures::{Kinds, Known, RunFailure, entry_for};
use crate::util::exit;

/// Run whose result a CI system shows.
pub struct CiRun {
    /// What was tested: `node register kill,pause`.
    pub name: String,
    /// Seed of the run. `None` if it never began.
    pub seed: Option<u64>,
    /// Exit code of the run.
    pub exit_code: u8,
    /// Result in one sentence.
    pub sentence: String,
    /// Command that repeats the run.
    pub command: String,
    /// Path of the report. `None` if there is none.
    pub report: Option<PathBuf>,
    /// Length of the run in seconds.
    pub seconds: f64,
    /// Results of all checks. Empty if the run was not checked.
    pub checks: Vec<Verdict>,
    /// Signatures of its failures.
    pub failures: Vec<RunFailure>,
    /// Its assertions.
    pub assertions: Vec<Assertion>,
}

impl CiRun {
    /// Returns the name with the seed: `node register kill, seed 7`.
    pub fn title(&self) -> String {
        let seed = self.seed.map(|seed| format!(", seed {seed}"));
        format!("{}{}", self.name, seed.unwrap_or_default())
    }
}

/// Result of a test case.
enum Case {
    Passed,
    /// With the reason.
    Skipped(String),
    /// With the message and the details.
    Failed(String, String),
}

/// Returns the whole file. It has a test suite for each run, and in it a test case for each check. If
/// several runs have failures, a suite with a case for each kind of failure comes first.
///
/// An unknown run has no passed cases: a CI system would show them as a success. `unreached` says whether its
/// assertions fail the job.
pub fn junit(runs: &[CiRun], known: &Known, unreached: Option<(&Unreached, bool)>) -> String {
    let kinds = Kinds::of(known, runs.iter().map(|run| &run.failures[..]));
    let sentence = kinds.sentence().filter(|_| runs.len() > 1);
    let first = sentence.map(|name| suite(&name, "failures", 0.0, cases_of_kinds(&kinds, runs)));
    let of_run = |run: &CiRun| {
        let class = run.name.replace(' ', ".");
        suite(&run.title(), &class, run.seconds, cases_of_run(run, known))
    };
    let unreached = unreached.map(|(Unreached { heading, all }, fails)| {
        let case = |name: &String| match fails {
            true => (
                name.clone(),
                Case::Failed("it never held".into(), String::new()),
            ),
            false => (name.clone(), Case::Skipped("it never held".into())),
        };
        suite(heading, "assertions", 0.0, all.iter().map(case).collect())
    });
    let suites: String = first
        .into_iter()
        .chain(unreached)
        .chain(runs.iter().map(of_run))
        .collect();
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"ordeal\">\n{suites}</testsuites>\n"
    )
}

/// Returns a case for each kind of failure. Its name is the signature, so CI can follow it over nights.
fn cases_of_kinds(kinds: &Kinds<'_>, runs: &[CiRun]) -> Vec<(String, Case)> {
    let mut cases = Vec::new();
    for kind in &kinds.all {
        let count = format!("{} of {} runs", kind.runs.len(), runs.len());
        let case = match kind.known {
            Some(entry) => Case::Skipped(format!("known failure in {count}: {}", entry.reason)),
            None => {
                let each: String = kind.runs.iter().map(|at| details(&runs[*at])).collect();
                let message = format!("new failure in {count}: {}", runs[kind.runs[0]].sentence);
                Case::Failed(
                    message,
                    format!(
                        "{each}\n{}\n",
                        entry_for(kind.signature, &Default::default())
                    ),
                )
            }
        };
        cases.push((kind.signature.to_string(), case));
    }
    cases
}

fn cases_of_run(run: &CiRun, known: &Known) -> Vec<(String, Case)> {
    let is_excused = known.code(run.exit_code, &run.failures) == exit::VALID;
    let case = |check: &Verdict| {
        let summary = checks::plain(&check.summary).to_owned();
        let own = (run.failures.iter())
            .filter(|failure| failure.checks().contains(&check.checker.as_str()));
        match check.valid {
            Valid::No if is_excused || known.excuses(&Vec::from_iter(own.cloned())) => {
                Case::Skipped(format!("known failure: {summary}"))
            }
            Valid::No => Case::Failed(summary, details(run)),
            Valid::Unknown => Case::Skipped(summary),
            Valid::Yes if run.exit_code == exit::UNKNOWN => {
                Case::Skipped("the result of the run is unknown".into())
            }
            Valid::Yes => Case::Passed,
        }
    };
    let mut cases =
        Vec::from_iter((run.checks.iter()).map(|one| (one.checker.to_string(), case(one))));
    let has = |valid: Valid| run.checks.iter().any(|check| check.valid == valid);
    let rest = match run.exit_code {
        exit::VALID => None,
        _ if has(Valid::No) => None,
        exit::UNKNOWN => (!has(Valid::Unknown)).then(|| Case::Skipped(run.sentence.clone())),
        _ => Some(Case::Failed(run.sentence.clone(), details(run))),
    };
    cases.extend(rest.map(|case| ("run".into(), case)));
    cases
}

fn suite(name: &str, class: &str, seconds: f64, cases: Vec<(String, Case)>) -> String {
    let (mut lines, mut failed, mut skipped) = (String::new(), 0, 0);
    for (name, case) in &cases {
        let inside = match case {
            Case::Passed => String::new(),
            Case::Skipped(why) => {
                skipped += 1;
                format!("<skipped message=\"{}\"/>", text(why))
            }
            Case::Failed(why, more) => {
                failed += 1;
                format!(
                    "<failure message=\"{}\">{}</failure>",
                    text(why),
                    text(more)
                )
            }
        };
        let (name, class) = (text(name), text(class));
        let _ = writeln!(
            lines,
            "<testcase name=\"{name}\" classname=\"{class}\">{inside}</testcase>"
        );
    }
    format!(
        "<testsuite name=\"{}\" tests=\"{}\" failures=\"{failed}\" errors=\"0\" skipped=\"{skipped}\" time=\"{seconds:.3}\">\n{lines}</testsuite>\n",
        text(name),
        cases.len(),
    )
}

/// Returns what helps to understand a failure.
fn details(run: &CiRun) -> String {
    let report = run
        .report
        .as_ref()
        .map(|path| format!("report: {}\n", path.display()));
    format!("{}repeat: {}\n", report.unwrap_or_default(), run.command)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn junit(runs: &[CiRun]) -> String {
        super::junit(runs, &Known::default(), None)
    }

    fn run(exit_code: u8, checks: &[(&str, Valid)]) -> CiRun {
        let verdict = |(name, valid): &(&str, Valid)| Verdict {
            checker: (*name).into(),
            valid: *valid,
            summary: "k1 < \"k2\"".into(),
            violations: Vec::new(),
            details: serde_json::Value::Null,
        };
        CiRun {
            name: "node register kill".into(),
            seed: Some(7),
            exit_code,
            sentence: "it was killed".into(),
            command: "harness --seed 7".into(),
            report: Some("results/x/report.html".into()),
            seconds: 1.5,
            checks: checks.iter().map(verdict).collect(),
            failures: Vec::new(),
            assertions: Vec::new(),
        }
    }

    #[test]
    fn each_check_is_a_case_and_an_unknown_run_never_passes() {
        let broken = junit(&[run(exit::INVALID, &[("a", Valid::No), ("b", Valid::Yes)])]);
        assert!(
            broken.contains("tests=\"2\" failures=\"1\" errors=\"0\" skipped=\"0\""),
            "{broken}"
        );
        assert!(
            broken.contains("<failure message=\"k1 &lt; &quot;k2&quot;\">report: results/x"),
            "{broken}"
        );
        let unknown = junit(&[run(
            exit::UNKNOWN,
            &[("a", Valid::Unknown), ("b", Valid::Yes)],
        )]);
        assert!(
            unknown.contains("tests=\"2\" failures=\"0\" errors=\"0\" skipped=\"2\""),
            "{unknown}"
        );
        let killed = junit(&[run(exit::UNKNOWN, &[])]);
        assert!(
            killed.contains("<skipped message=\"it was killed\"/>"),
            "{killed}"
        );
        let crashed = junit(&[run(exit::INTERNAL, &[])]);
        assert!(crashed.contains("failures=\"1\""), "{crashed}");
    }
}
