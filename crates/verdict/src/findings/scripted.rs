//! Scripted results in place of clusters, for tests.

use std::sync::LazyLock;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use sandbox_types::disk::{DiskCall, LoggedCall, Outcome, StackFrame};

use crate::failures::{Class, Failure, Known};
use crate::findings::{Agenda, Memory, Night, with_faults};
use crate::fixture;
use console::exit::RunVerdict;
use records::plan::{FaultSpec, Plan, ScheduledFault, Stimulus};
use records::run::build::Build;
use records::run::inspection::{CrashCalls, Inspection};
use records::series::record::{Freedom, Purpose, Record, Reproducer};
use stdx::word::Word as _;

/// Name of the scripted system.
pub const SYSTEM: &str = "db";
/// Number of scripted runs at a time.
const JOBS: usize = 4;

static BASE: LazyLock<Plan> = LazyLock::new(|| {
    let mut plan = fixture::valid().plan;
    plan.target.system = SYSTEM.into();
    plan
});

/// Returns a valid run.
pub fn valid() -> Record {
    Record {
        system: SYSTEM.into(),
        reported: RunVerdict::Valid,
        figures: Some(Default::default()),
        ended_utc: Some("2026-01-01T00:00:00Z".into()),
        ..Record::default()
    }
}

/// Returns a run with one failure.
pub fn failed(class: Class, key: &str) -> Record {
    Record {
        reported: class.verdict(),
        failures: vec![Failure::example(class, key)],
        ..valid()
    }
}

/// A database that may lose a write when its only node loses power with `--cache=on`.
pub struct Database {
    /// Chance of the loss at each power loss.
    pub chance: f64,
    /// True if a run has that chance once, however many power losses it has.
    pub has_one_chance: bool,
    /// True if the bug shows only beside other runs.
    pub needs_crowd: bool,
    /// Number of its build. Each night has a new one.
    pub build: u32,
    /// Records of all its runs.
    pub journal: Vec<Record>,
    rng: StdRng,
}

impl Database {
    /// Returns a database with the bug.
    pub fn broken(chance: f64, seed: u64) -> Database {
        Database {
            chance,
            has_one_chance: false,
            needs_crowd: false,
            build: 0,
            journal: Vec::new(),
            rng: StdRng::seed_from_u64(seed),
        }
    }

    /// Returns a run that met the bug among many needless faults and flags.
    pub fn sighting(&self) -> Record {
        let faults = (0..8).map(|number| ScheduledFault {
            at: Duration::from_secs(2 * number + 1),
            lasts: Duration::from_secs(1),
            spec: FaultSpec::unchecked(if number == 2 {
                "power-loss:leader"
            } else {
                "pause:leader"
            }),
            drawn: None,
        });

        loss(&Stimulus {
            nodes: 1,
            time: Duration::from_secs(20),
            drawn_flags: vec!["--cache=on".into(), "--batch=1".into()],
            ..with_faults(&BASE.stimulus, faults.collect())
        })
    }

    /// Does a night in which the search meets the bug once.
    pub fn first_night(&mut self) -> Night {
        let mut night = Night::default();
        self.add(&mut night, self.sighting());
        self.follow_up(&mut night, usize::MAX);
        night
    }

    /// Does the night after another one, with nothing but its stored memory and `runs` follow-ups.
    pub fn next_night(&mut self, last: &Night, runs: usize) -> Night {
        self.build += 1;
        self.same_build_again(last, runs)
    }

    /// Does the same as [`Database::next_night`] without a new build.
    pub fn same_build_again(&mut self, last: &Night, runs: usize) -> Night {
        let memory: Memory = serde_json::from_value(serde_json::json!(last.memory())).unwrap();
        let mut night = Night::after(memory, &[]);
        self.follow_up(&mut night, runs);
        night
    }

    /// Does what the agenda asks for, at most `runs` times. The runs end in random order.
    pub fn follow_up(&mut self, night: &mut Night, runs: usize) {
        let mut running: Vec<Purpose> = Vec::new();
        let mut plans = Vec::new();

        for _ in 0..runs {
            while running.len() < JOBS {
                let agenda = Agenda {
                    night,
                    running: &running,
                };
                let all = [
                    agenda.first(),
                    agenda.repeats(),
                    agenda.experiments(&Known::default(), 3),
                ];
                let Some(next) = all.into_iter().flatten().next() else {
                    break;
                };
                running.push(next.purpose);
                plans.push((next.stimulus, next.is_alone));
            }
            if running.is_empty() {
                return;
            }

            let ended = self.rng.random_range(0..running.len());
            let (stimulus, is_alone) = plans.remove(ended);
            let result = if is_alone && self.needs_crowd {
                valid()
            } else {
                self.run(&stimulus)
            };
            let record = Record {
                purpose: running.remove(ended),
                ..result
            };
            self.add(night, record);
        }
    }

    fn add(&mut self, night: &mut Night, mut record: Record) {
        record.worked_s = self.journal.len() as f64;
        record.build = Some(Build {
            named: self.build,
            ..Build::default()
        });
        self.journal.push(record.clone());
        night.add(record);
    }

    fn run(&mut self, stimulus: &Stimulus) -> Record {
        let is_exposed = stimulus.nodes == 1
            && !stimulus.milder.keeps_unsynced
            && !stimulus.milder.spared.has(&"wal".into())
            && stimulus.drawn_flags.contains(&"--cache=on".into());
        let mut losses = stimulus
            .schedule
            .iter()
            .filter(|fault| fault.spec.facts().ends_nodes)
            .take(if self.has_one_chance { 1 } else { usize::MAX });
        let record = if is_exposed && losses.any(|_| self.rng.random_bool(self.chance)) {
            loss(stimulus)
        } else {
            valid()
        };

        Record {
            took_s: stimulus.time.as_secs_f64(),
            ..record
        }
    }
}

/// Returns a run of this stimulus that has lost a write.
pub fn loss(stimulus: &Stimulus) -> Record {
    let mut record = failed(Class::LostWrite, "");
    let circumstances = &mut record.failures[0].circumstances;
    circumstances.faults = stimulus.nemesis.iter().cloned().collect();
    circumstances.nodes = Some(stimulus.nodes.into());
    circumstances.damaged_files = ["wal", "log"].map(String::from).into();
    circumstances
        .damaged_files
        .retain(|file| !stimulus.milder.spared.has(file));

    record.reproducer = Some(Box::new(Reproducer {
        was_waiting: false,
        plan: BASE.with(stimulus.clone()),
        by_roles: stimulus.schedule.clone(),
        failed_by: None,
        faults_began_ns: None,
        freedom: Freedom {
            sizes: Some(1..=5),
            drivers: Vec::new(),
            has_disk_model: true,
            may_black_out: true,
        },
    }));
    record
}

/// Reads calls such as `rename tmp meta`. A sync with `?` does not finish.
pub fn crash(calls: &str) -> CrashCalls {
    let calls = calls.split(", ").map(|line| {
        let words = Vec::from_iter(line.trim_end_matches('?').split(' '));
        let caller = |function: &str, is_runtime| StackFrame {
            function: Some(function.into()),
            place: None,
            address: None,
            is_runtime,
        };

        LoggedCall {
            call: DiskCall::named(words[0]).unwrap(),
            path: words[words.len() - 1].into(),
            from: (words.len() == 3).then(|| words[1].into()),
            bytes: None,
            times: 1,
            before_us: 0,
            outcome: if line.ends_with('?') {
                Outcome::Unfinished
            } else {
                Outcome::Done
            },
            is_own: true,
            is_at_crash_point: false,
            stack: vec![caller(words[0], true), caller("<save>", false)],
        }
    });

    CrashCalls {
        calls: calls.collect(),
        ..CrashCalls::default()
    }
}

/// Does all follow-ups of a night, one after another.
pub fn follow_up(night: &mut Night, known: &Known, mut run: impl FnMut(&Stimulus) -> Record) {
    for _ in 0..2000 {
        let agenda = Agenda {
            night,
            running: &[],
        };
        let all = [
            agenda.first(),
            agenda.repeats(),
            agenda.audits_of_known(known),
            agenda.experiments(known, 3),
            agenda.audits_of_examined(known),
        ];
        let Some(next) = all.into_iter().flatten().next() else {
            return;
        };

        night.add(Record {
            purpose: next.purpose,
            ..run(&next.stimulus)
        });
    }
    panic!("the follow-ups never end");
}

pub fn stimulus() -> Stimulus {
    let sighting = Database::broken(1.0, 1).sighting();
    sighting.reproducer.unwrap().plan.stimulus
}

pub fn next_night(last: &Night) -> Night {
    let memory = serde_json::from_value(serde_json::json!(last.memory())).unwrap();
    Night::after(memory, &[])
}

/// Returns a run of a store that loses a write if a power loss hits one of the `unsynced` files.
pub fn with_unsynced(unsynced: &[&str], stimulus: &Stimulus) -> Record {
    let mut faults = stimulus.schedule.iter();
    let loses_power =
        faults.any(|fault| fault.spec.facts().ends_nodes) && !stimulus.milder.keeps_unsynced;

    let mut lost = Vec::from_iter(unsynced.iter().map(|file| file.to_string()));
    lost.retain(|file| !stimulus.milder.spared.has(file));
    if !loses_power || lost.is_empty() {
        return valid();
    }

    let mut record = loss(stimulus);
    record.failures[0].circumstances.damaged_files = lost;
    record
}

/// Examines a failure of five nodes under eight faults. Returns its night, and the plans of its experiments.
pub fn examined(store: impl Fn(&Stimulus) -> Record) -> (Night, Vec<Stimulus>) {
    let large = Stimulus {
        nodes: 5,
        ..stimulus()
    };
    let mut night = Night::default().with([store(&large)]);
    let mut plans = Vec::new();

    follow_up(&mut night, &Known::default(), |stimulus| {
        plans.push(stimulus.clone());
        store(stimulus)
    });
    (night, plans)
}

pub fn traced(mut record: Record, stimulus: &Stimulus, crash: &CrashCalls) -> Record {
    record.inspection = stimulus.traced_files.clone().map(|files| {
        Box::new(Inspection {
            crash: Some(CrashCalls {
                files,
                ..crash.clone()
            }),
            ..Inspection::default()
        })
    });
    record
}
