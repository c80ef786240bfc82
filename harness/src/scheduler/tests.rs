//! Tests of the scheduler with small scripts in place of runs.

use std::process::Command;
use std::time::Duration;

use super::*;
use crate::run::options::OutputOptions;
use cluster::os::environment::{EnvArgs, Variables};
use verdict::fixture;
use verdict::keep::Keep;

/// A series of equal runs.
struct Equal {
    out: PathBuf,
    /// Runs that have not begun.
    left: usize,
    going: usize,
    most: usize,
    outcomes: Vec<Outcome>,
    /// The series breaks off when this number of runs is left.
    fails_at: Option<usize>,
    deadline: Option<Deadline>,
}

impl Equal {
    fn new(out: &Path, left: usize) -> Equal {
        Equal {
            out: out.join("results"),
            left,
            going: 0,
            most: 0,
            outcomes: Vec::new(),
            fails_at: None,
            deadline: None,
        }
    }
}

impl Series for Equal {
    fn begins(&mut self, _: u64, _: &Path, _: &mut RunOptions) -> Result<(), Error> {
        if self.fails_at == Some(self.left + 1) {
            return Err(Error::new(exit::CANNOT_WRITE, "the series is over"));
        }
        Ok(())
    }

    fn tick(&mut self) -> Option<Deadline> {
        self.deadline
    }

    fn next(&mut self, _: u64) -> Option<RunOptions> {
        if self.left == 0 {
            return None;
        }
        self.left -= 1;
        self.going += 1;
        self.most = self.most.max(self.going);
        let variables = EnvArgs {
            set: Vec::new(),
            pass: Vec::new(),
        };
        let options = RunOptions {
            plan: Box::new(fixture::valid().plan),
            binary: None,
            out: self.out.clone(),
            folder: None,
            slo: None,
            shown: OutputOptions::default(),
            sandbox: Default::default(),
            repeat: 1,
            assumes_change: false,
            variables: Variables::read(&variables).unwrap(),
            keep: Keep::All,
            command: Default::default(),
            notes: Vec::new(),
            warnings: Vec::new(),
            swarm: None,
            earlier: None,
            known: Default::default(),
            sought: None,
            coverage: None,
            failed_state: None,
            shell: None,
            pcap_mb: None,
            program: Default::default(),
        };
        Some(options)
    }

    fn ended(&mut self, _: u64, outcome: Outcome) -> Result<(), Error> {
        self.going -= 1;
        self.outcomes.push(outcome);
        Ok(())
    }
}

/// Creates a scheduler whose runs execute a shell script. `$2` is the run's folder.
fn scheduler(folder: &Path, script: &str, limits: Limits) -> Scheduler {
    let source = folder.join("run.sh");
    fs::write(&source, format!("#!/bin/sh\n{script}\n")).unwrap();

    // If this process wrote the program, a child of another test could inherit it open, and it could not start.
    let program = folder.join("run");
    let installed = Command::new("install").args([&source, &program]).status();
    assert!(installed.unwrap().success());

    let mut scheduler = Scheduler::new(limits).unwrap();
    scheduler.program = program;
    scheduler
}

#[test]
fn runs_go_on_side_by_side_and_each_has_its_plan_code_and_log() {
    let folder = tempfile::tempdir().unwrap();
    let script = "grep -o '\"seed\":[0-9]*' && : > \"$2/plan.json\" && sleep 0.3; exit 1";
    let mut series = Equal::new(folder.path(), 5);
    let mut scheduler = scheduler(folder.path(), script, Limits::of_jobs(3));
    scheduler.run(&mut series).unwrap();
    assert_eq!((series.most, series.outcomes.len()), (3, 5));
    let seed = format!("\"seed\":{}", fixture::valid().plan.stimulus.seed);
    for outcome in &series.outcomes {
        assert_eq!(
            (outcome.verdict, &outcome.cut_short),
            (RunVerdict::Invalid, &None)
        );
        let log = fs::read_to_string(outcome.folder.join(LOG)).unwrap();
        assert_eq!(log.trim(), seed);
    }
}

#[test]
fn a_run_beyond_a_limit_ends_and_the_outcome_names_the_limit() {
    let patient = "trap 'exit 3' INT; while :; do sleep 0.1; done";
    let limits = Limits::of_jobs(1);
    for (limits, verdict, why) in [
        (limits.clone(), RunVerdict::NotLive, "the budget has ended"),
        (
            Limits {
                memory: 0,
                ..limits
            },
            RunVerdict::Unknown,
            "it used more than 0 MiB of memory",
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let mut series = Equal::new(folder.path(), 1);
        // By then the script handles the signal.
        let interrupt = Instant::now() + Duration::from_secs(3);
        series.deadline = Some(Deadline {
            interrupt,
            kill: interrupt + CHECKED_WITHIN,
        });
        let mut scheduler = scheduler(folder.path(), patient, limits);
        scheduler.run(&mut series).unwrap();
        let outcome = &series.outcomes[0];
        assert_eq!(outcome.cut_short.as_deref(), Some(why));
        assert_eq!(outcome.verdict, verdict);
        assert!(!outcome.folder.exists(), "the run never began");
    }
}

#[test]
fn a_series_that_breaks_off_leaves_nothing_running() {
    let folder = tempfile::tempdir().unwrap();
    let pid = folder.path().join("pid");
    let script = format!("echo $$ > {}; exec sleep 600", pid.display());
    let mut series = Equal::new(folder.path(), 2);
    series.fails_at = Some(1);
    let mut scheduler = scheduler(folder.path(), &script, Limits::of_jobs(2));
    let began = Instant::now();
    assert_eq!(
        scheduler.run(&mut series).unwrap_err().code,
        exit::CANNOT_WRITE
    );
    assert!(began.elapsed() < Duration::from_secs(60));
    // The script may have been killed before it wrote its process ID.
    let alive = fs::read_to_string(&pid)
        .is_ok_and(|pid| Path::new("/proc").join(pid.trim()).join("exe").exists());
    assert!(!alive);
    assert!(!folder.path().join("results").exists());
}
