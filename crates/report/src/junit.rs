//! Results for continuous integration, in the XML format of JUnit.
//!
//! `--junit` writes a test suite for each run, and a case for each check. With several runs, an extra first suite lists
//! the findings. Known failures are marked as skipped. In a run with an unknown verdict, all cases that did not
//! fail are marked as skipped. The files of a directory of schedules share one suite, with a case for each file.
//!
//! GitLab shows only the text of an element, and not its attribute `message`. It identifies a test by the names of its suite, its
//! class and its case, and drops all but the first of equal tests. So these names are unique, and have no count or seed.

use std::collections::BTreeMap;

use checker::Valid;
use maud::{Html, html};

use crate::ci_job::{CiFinding, CiJob, CiRun};
use crate::html::finish;
use console::exit::RunVerdict;
use records::result::checks::CheckVerdict;
use records::run::assertions::Unreached;
use verdict::checks;

/// Result of a test case.
enum Case {
    Passed,
    /// With the reason.
    Skipped(String),
    /// With the message and the details.
    Failed(String, String),
}

/// Numbers the second and later uses of a name.
#[derive(Default)]
struct UniqueNames(BTreeMap<String, usize>);

impl UniqueNames {
    fn next(&mut self, name: &str) -> String {
        let uses = self.0.entry(name.into()).or_default();
        *uses += 1;

        match *uses {
            1 => name.into(),
            uses => format!("{name} ({uses})"),
        }
    }
}

/// Returns the whole file. An unknown run has no passed cases: a CI system would show them as a success.
pub fn junit(job: &CiJob<'_>) -> String {
    let mut suites = Vec::new();

    let (mut schedules, others): (Vec<_>, Vec<_>) =
        job.runs.iter().partition(|run| run.is_schedule);

    if !schedules.is_empty() {
        schedules.sort_by_key(|run| &run.name);
        let seconds = schedules.iter().map(|run| run.seconds).sum();
        let cases = schedules
            .iter()
            .map(|run| (run.name.clone(), case_of_run(run)));
        suites.push(suite("schedules", "schedules", seconds, cases.collect()));
    }

    // The case of a schedule reports its failure already.
    let has_only_schedules = others.is_empty() && !schedules.is_empty();
    if job.headline.is_some() && !job.is_single && !has_only_schedules {
        suites.push(suite(
            "findings",
            "failures",
            0.0,
            job.findings.iter().map(case_of_finding).collect(),
        ));
    }
    if let Some(why) = &job.why_unknown {
        let case = Case::Failed(why.clone(), String::new());
        suites.push(suite(
            "the job is unknown",
            "evidence",
            0.0,
            vec![("evidence".into(), case)],
        ));
    }

    if let Some(Unreached { heading, all }) = &job.unreached {
        let case = |name: &String| {
            let why = format!("it never held ({heading})");
            (
                name.clone(),
                if job.fails_unreached {
                    Case::Failed(why, String::new())
                } else {
                    Case::Skipped(why)
                },
            )
        };
        suites.push(suite(
            "assertions",
            "assertions",
            0.0,
            all.iter().map(case).collect(),
        ));
    }

    let mut names = UniqueNames::default();
    for run in others {
        suites.push(suite(
            &names.next(&run.name),
            &run.name.replace(' ', "."),
            run.seconds,
            cases_of_run(run),
        ));
    }

    finish(html! {
        (Html::from_already_escaped_const(r#"<?xml version="1.0" encoding="UTF-8"?>"#)) "\n"
        testsuites name="ordeal" { "\n" @for suite in &suites { (suite) "\n" } } "\n"
    })
}

/// The name of the case stays the same, so CI can follow it over nights.
fn case_of_finding(finding: &CiFinding) -> (String, Case) {
    let CiFinding {
        heading,
        details,
        command,
        ..
    } = finding;

    let case = match &finding.entry {
        Some(entry) => {
            let command = command.as_deref().unwrap_or_default();
            Case::Failed(
                heading.clone(),
                format!("{}\nrepeat: {command}\n\n{entry}\n", details.join("\n")),
            )
        }
        None if finding.is_gone => Case::Passed,
        None => Case::Skipped(format!("{heading}. {}", details.join(" "))),
    };
    (finding.name.clone(), case)
}

fn cases_of_run(run: &CiRun) -> Vec<(String, Case)> {
    let case = |check: &CheckVerdict| {
        let summary = checks::plain(&check.summary).to_owned();
        match check.valid {
            Valid::No if run.verdict == RunVerdict::Unknown => Case::Skipped(run.sentence.clone()),
            Valid::No if run.is_excused || run.excused_checks.contains(&check.checker) => {
                Case::Skipped(format!("known failure: {summary}"))
            }
            Valid::No => Case::Failed(summary, details(run)),
            Valid::Unknown => Case::Skipped(summary),
            Valid::Yes if run.verdict == RunVerdict::Unknown => {
                Case::Skipped("the result of the run is unknown".into())
            }
            Valid::Yes => Case::Passed,
        }
    };
    let mut cases =
        Vec::from_iter((run.checks.iter()).map(|one| (one.checker.to_string(), case(one))));
    let has = |valid: Valid| run.checks.iter().any(|check| check.valid == valid);
    let is_explained = run.verdict == RunVerdict::Valid
        || has(Valid::No)
        || run.verdict == RunVerdict::Unknown && has(Valid::Unknown);

    cases.extend((!is_explained).then(|| ("run".into(), case_of_run(run))));
    cases
}

fn case_of_run(run: &CiRun) -> Case {
    match run.verdict {
        RunVerdict::Valid => Case::Passed,
        RunVerdict::Unknown => Case::Skipped(run.sentence.clone()),
        _ if run.is_excused => Case::Skipped(format!("known failure: {}", run.sentence)),
        _ => Case::Failed(run.sentence.clone(), details(run)),
    }
}

fn suite(name: &str, class: &str, seconds: f64, cases: Vec<(String, Case)>) -> Html {
    let results = || cases.iter().map(|(_, case)| case);
    let failed = results()
        .filter(|case| matches!(case, Case::Failed(..)))
        .count();
    let skipped = results()
        .filter(|case| matches!(case, Case::Skipped(_)))
        .count();

    let mut names = UniqueNames::default();
    html! {
        testsuite name=(name) tests=(cases.len()) failures=(failed) errors="0" skipped=(skipped) time=(format!("{seconds:.3}")) {
            "\n"
            @for (name, case) in &cases {
                testcase name=(names.next(name)) classname=(class) {
                    @match case {
                        Case::Passed => {}
                        Case::Skipped(why) => { skipped message=(why) { (why) } }
                        Case::Failed(why, more) => { failure message=(why) { (why) "\n" (more) } }
                    }
                }
                "\n"
            }
        }
    }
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
    use console::exit;

    fn junit(runs: [CiRun; 1]) -> String {
        super::junit(&CiJob {
            runs: runs.into(),
            ..CiJob::default()
        })
    }

    fn run(verdict: RunVerdict, checks: &[(&str, Valid)]) -> CiRun {
        let check = |(name, valid): &(&str, Valid)| CheckVerdict::new(name, *valid, "k1 < \"k2\"");
        CiRun {
            name: "node register kill".into(),
            seed: Some(7),
            verdict,
            sentence: "it was killed".into(),
            command: "harness --seed 7".into(),
            report: Some("results/x/report.html".into()),
            seconds: 1.5,
            checks: checks.iter().map(check).collect(),
            ..CiRun::default()
        }
    }

    #[test]
    fn equal_runs_and_checks_get_different_names_without_their_seed() {
        let checks = [("a", Valid::No), ("a", Valid::Yes)];
        let file = super::junit(&CiJob {
            headline: Some("1 finding in 2 runs".into()),
            runs: vec![
                run(RunVerdict::Invalid, &checks),
                run(RunVerdict::Invalid, &checks),
            ],
            ..CiJob::default()
        });

        let names = file
            .split(" name=\"")
            .skip(2)
            .filter_map(|rest| rest.split('"').next());
        assert_eq!(
            Vec::from_iter(names).join("; "),
            "findings; node register kill; a; a (2); node register kill (2); a; a (2)"
        );
    }

    #[test]
    fn each_schedule_of_a_directory_is_one_case() {
        let schedule = |name: &str, verdict| CiRun {
            name: name.into(),
            is_schedule: true,
            ..run(verdict, &[("a", Valid::Yes), ("b", Valid::Yes)])
        };
        let file = super::junit(&CiJob {
            headline: Some("1 finding in 3 runs".into()),
            runs: vec![
                schedule("c.toml", RunVerdict::Unknown),
                schedule("a.toml", RunVerdict::Valid),
                schedule("b.toml", RunVerdict::Invalid),
            ],
            ..CiJob::default()
        });

        let names = file
            .split(" name=\"")
            .skip(2)
            .filter_map(|rest| rest.split('"').next());
        assert_eq!(
            Vec::from_iter(names),
            ["schedules", "a.toml", "b.toml", "c.toml"]
        );
        assert!(
            file.contains("tests=\"3\" failures=\"1\" errors=\"0\" skipped=\"1\""),
            "{file}"
        );
    }

    #[test]
    fn each_check_is_a_case_and_an_unknown_run_never_passes() {
        let broken = junit([run(
            RunVerdict::Invalid,
            &[("a", Valid::No), ("b", Valid::Yes)],
        )]);
        assert!(
            broken.contains("tests=\"2\" failures=\"1\" errors=\"0\" skipped=\"0\""),
            "{broken}"
        );
        assert!(
            broken.contains("<failure message=\"k1 &lt; &quot;k2&quot;\">k1 &lt; &quot;k2&quot;\nreport: results/x"),
            "{broken}"
        );
        let unknown = junit([run(
            RunVerdict::Unknown,
            &[("a", Valid::Unknown), ("b", Valid::Yes)],
        )]);
        assert!(
            unknown.contains("tests=\"2\" failures=\"0\" errors=\"0\" skipped=\"2\""),
            "{unknown}"
        );
        let killed = junit([run(RunVerdict::Unknown, &[])]);
        assert!(
            killed.contains("<skipped message=\"it was killed\">"),
            "{killed}"
        );
        let crashed = junit([run(RunVerdict::Aborted(exit::INTERNAL), &[])]);
        assert!(crashed.contains("failures=\"1\""), "{crashed}");
    }
}
