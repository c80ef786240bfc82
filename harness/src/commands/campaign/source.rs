//! A campaign as a source of runs: it follows up on findings, and spends the rest of its budget on fresh seeds.

use std::collections::BTreeSet;
use std::iter::Peekable;
use std::time::Duration;

use workloads::bank;

use crate::commands::campaign::plan::Combination;
use crate::commands::campaign::queue::Queue;
use crate::commands::morning::Morning;
use crate::commands::schedules;
use crate::run::options::RunOptions;
use crate::scheduler::{Outcome, short_jobs, usual_jobs};
use crate::series::{self, Budget, CoverageWatch, Job, Retention, Slot, Source};
use console::exit::Error;
use console::stdout;
use records::plan::{Plan, Stimulus};
use records::run::assertions::Reach;
use records::series::campaign::Shard;
use records::series::record::{Purpose, Record};
use verdict::failures::Known;
use verdict::findings::{Agenda, Finding, FollowUp, Night, Summary};

/// Repeats may use this share of the budget, and so may experiments.
const FOLLOW_UP_SHARE: f64 = 1.0 / 3.0;
/// Most repeats, and most experiments, in a campaign without a budget.
const REPEATS_WITHOUT_BUDGET: usize = 30;
const EXPERIMENTS_WITHOUT_BUDGET: usize = 1000;
/// Number of findings that are examined side by side while half of their share is left. After that it is one.
const SIDE_BY_SIDE: usize = 2;

/// What the user has chosen for the loop.
pub struct Settings {
    /// Time for the whole campaign.
    pub budget: Option<Budget>,
    /// Number of runs at a time. `None` fits it to the machine.
    pub jobs: Option<usize>,
    /// True if new findings are confirmed, shrunk and controlled.
    pub examines: bool,
    /// The part of the campaign that this machine does. `None` stands for all.
    pub shard: Option<Shard>,
}

/// A campaign on its way.
pub struct Campaign<'a> {
    /// Its settings.
    pub settings: Settings,
    /// Failures that do not fail the job.
    pub known: &'a Known,
    /// What it tests.
    pub combinations: Vec<Combination>,
    /// The runs of its schedules, which come first.
    pub schedules: Vec<Job>,
    /// The runs with fresh seeds.
    pub queue: Peekable<Queue>,
    /// Names of the runs that have begun, or that ended in an earlier process.
    pub names: BTreeSet<String>,
    /// Its results so far.
    pub night: Night,
    /// Writer of the page and the findings.
    pub morning: Morning,
    /// Keeper of the disk limit. `None` with `--keep all`.
    pub retention: Option<Retention>,
    /// Collector of the reached functions. `None` with `--no-coverage`.
    pub coverage: Option<CoverageWatch>,
}

impl Campaign<'_> {
    /// Marks the findings whose plans cannot run tonight, and drops such retries.
    pub fn note_misfits(&mut self) {
        let misfit = |system: &str, plan: &Plan, finding: Option<&Finding>| {
            let today = match self.options_for(system, &plan.stimulus) {
                Ok((_, today)) => today,
                Err(reason) => return Some(reason),
            };
            series::misfit(plan, today).or_else(|| finding?.ruled_out_by(&today.plan.contract))
        };

        let findings = self.night.findings.iter();
        let misfits = Vec::from_iter(findings.map(|finding| {
            let repeated = finding
                .examination
                .repeated()
                .filter(|_| !finding.is_seen())?;
            misfit(&finding.system, &repeated.plan, Some(finding))
        }));
        let retries = self
            .night
            .retries
            .iter()
            .filter(|retry| misfit(&retry.plan.target.system, &retry.plan, None).is_none());

        self.night.retries = retries.cloned().collect();
        for (finding, misfit) in self.night.findings.iter_mut().zip(misfits) {
            finding.misfit = misfit;
        }
    }

    /// Returns the runs of this shard's schedules that have not begun.
    pub fn waiting_schedules(&self) -> impl Iterator<Item = &Job> {
        let all = self.schedules.iter().enumerate();
        let own = all
            .filter(|(position, _)| self.settings.shard.is_none_or(|shard| shard.has(*position)));
        own.map(|(_, job)| job)
            .filter(|job| !self.names.contains(&job.name))
    }

    /// Keeps the night from passing if its budget has ended before a schedule could run.
    pub fn note_missed_schedules(&mut self) {
        let waiting = self.waiting_schedules();
        for record in
            Vec::from_iter(waiting.map(|job| schedules::missed(job, "the budget has ended")))
        {
            self.night.add(record);
        }
    }

    /// Returns the options whose target and contract a follow-up takes, after the position of a combination that is like
    /// it. Otherwise says why there are none.
    fn options_for(
        &self,
        system: &str,
        stimulus: &Stimulus,
    ) -> Result<(usize, &RunOptions), String> {
        let position = self.combination_for(system, stimulus);

        // The failure of a schedule may need the settings in its file.
        let mut scheduled = self.schedules.iter().map(|job| &job.options);
        match scheduled
            .find(|own| own.plan.target.system == system && own.plan.stimulus.seed == stimulus.seed)
        {
            Some(options) => Ok((position.unwrap_or(0), options)),
            None => position.map(|position| (position, &self.combinations[position].draws.options)),
        }
    }

    fn combination_for(&self, system: &str, stimulus: &Stimulus) -> Result<usize, String> {
        let all = self.combinations.iter().enumerate();
        let own = all.filter(|(_, combination)| combination.system == system);
        let is_same = |combination: &Combination| combination.workload == stimulus.workload;

        // A bank runs at another isolation level than other workloads, and may fail at theirs.
        match own.min_by_key(|(_, combination)| !is_same(combination)) {
            None => Err(format!("this campaign does not test {system}")),
            Some((_, combination)) if stimulus.workload == bank::NAME && !is_same(combination) => {
                Err(format!("this campaign does not run {}", bank::NAME))
            }
            Some((position, _)) => Ok(position),
        }
    }

    /// Lets the swarms go on where the journal ends.
    pub fn continue_search(&mut self) {
        for Combination { system, draws, .. } in &mut self.combinations {
            if let Some(swarm) = &mut draws.options.swarm
                && let Some(tried) = self.night.tried.get(system)
            {
                swarm.continue_after(tried);
            }
        }
        self.avoid_costly_findings();
    }

    fn avoid_costly_findings(&mut self) {
        for Combination { system, draws, .. } in &mut self.combinations {
            if draws.options.swarm.is_some() {
                draws.avoids = self.night.to_avoid(system, self.known);
            }
        }
    }

    /// Says why runs of the queue were left out. `None` if all were done.
    pub fn why_over(&mut self) -> Option<&'static str> {
        if self.is_all_dead() {
            return Some("no client worked in the latest runs, so no more begin");
        }
        self.queue
            .peek()
            .map(|_| "another run would not end within the budget")
    }

    fn is_dead(&self, system: &str) -> bool {
        let own = self
            .combinations
            .iter()
            .filter(|combination| combination.system == system);
        series::are_dead(own.map(|combination| &combination.draws))
    }

    fn is_all_dead(&self) -> bool {
        self.combinations
            .iter()
            .all(|combination| self.is_dead(&combination.system))
    }

    fn has_room(&self, slot: &Slot) -> bool {
        let running = slot.running.len();
        let has_cpus = match self.settings.jobs {
            Some(jobs) => running < jobs,
            None => self.combinations.iter().all(|Combination { draws, .. }| {
                if draws.swarm().is_some() && !draws.needs_survey() {
                    draws.has_room(slot)
                } else {
                    // Before the survey only repeats run, and a failed recovery mostly waits.
                    let fills_lull =
                        draws.needs_survey() && slot.has_lull() && running < short_jobs();
                    fills_lull || running < usual_jobs() && !slot.is_crowded
                }
            }),
        };

        running == 0
            || has_cpus
                && self
                    .retention
                    .iter()
                    .all(|retention| retention.has_room(running))
    }

    fn left(&self, slot: &Slot) -> Duration {
        const ENDLESS: Duration = Duration::from_secs(u32::MAX as u64);
        self.settings
            .budget
            .map_or(ENDLESS, |budget| budget.left(slot.worked))
    }

    /// Returns how much of their share the runs of a purpose have used, with one more run. Without a budget, it is `most` runs.
    fn used(&self, slot: &Slot, most: usize, is_meant: impl Fn(&Purpose) -> bool) -> f64 {
        let ended = self
            .night
            .records
            .iter()
            .filter(|record| is_meant(&record.purpose));
        let ended_s: f64 = ended.clone().map(|record| record.share_s).sum();
        let count = ended.count();
        let usual_s = ended_s / count.max(1) as f64;
        let coming = 1 + slot
            .running
            .iter()
            .filter(|purpose| is_meant(purpose))
            .count();

        self.settings
            .budget
            .map_or((count + coming) as f64 / most as f64, |budget| {
                (ended_s + coming as f64 * usual_s)
                    / (budget.planned.as_secs_f64() * FOLLOW_UP_SHARE)
            })
    }

    /// Returns the follow-ups that their shares of the budget allow, the most urgent first.
    fn follow_ups(&self, slot: &Slot, waits_for_survey: bool) -> Vec<FollowUp> {
        let agenda = Agenda {
            night: &self.night,
            running: &slot.running,
        };
        let is_repeat =
            |purpose: &Purpose| matches!(purpose, Purpose::Repeat(_) | Purpose::Retry(_));
        let may_repeat = self.used(slot, REPEATS_WITHOUT_BUDGET, is_repeat) <= 1.0;

        let mut follow_ups = if may_repeat {
            agenda.first()
        } else {
            Vec::new()
        };
        if waits_for_survey {
            return follow_ups;
        }

        if may_repeat {
            follow_ups.extend(agenda.repeats());
        }

        let used = self.used(slot, EXPERIMENTS_WITHOUT_BUDGET, Purpose::is_experiment);

        // A finding without a control or its cause says little, so the search gives it a second share.
        let is_urgent = used <= 2.0 && agenda.lacks_first_answer(self.known);
        if self.settings.examines && (used <= 1.0 || is_urgent) {
            let side_by_side = if used < 0.5 { SIDE_BY_SIDE } else { 1 };

            // A bug behind a known entry would pass the job, and a few runs can show it.
            follow_ups.extend(agenda.audits_of_known(self.known));
            follow_ups.extend(agenda.experiments(self.known, side_by_side));
            follow_ups.extend(agenda.audits_of_examined(self.known));
        } else if self.settings.examines && self.settings.budget.is_some() {
            follow_ups.extend(agenda.last_steps_of_causes(self.known));
        }
        follow_ups
    }

    /// Returns the run of a follow-up. `None` if it does not fit into the budget.
    fn job_of(&self, follow_up: FollowUp, slot: &Slot) -> Option<Job> {
        let system = &follow_up.system;
        let (position, today) = self.options_for(system, &follow_up.stimulus).ok()?;
        let draws = &self.combinations[position].draws;
        if self.is_dead(system) || !draws.fits(follow_up.stimulus.time, self.left(slot)) {
            return None;
        }

        let name = self.free_name(&follow_up.title)?;
        series::job_of(follow_up, name, position, today).ok()
    }

    /// Says what a run was for. A run of the swarm has the workload and the faults that were drawn.
    fn title(&self, job: &Job, record: &Record) -> String {
        let summary = Summary::of(&self.night, self.known);
        let combination = &self.combinations[job.position];
        let is_drawn = combination.draws.options.swarm.is_some();

        match job.purpose {
            Purpose::Survey => format!("episode to measure {}", summary.name_of(&record.system)),
            Purpose::Search if is_drawn => summary.combination(record),
            // The run's own record has only the names of its faults, without their settings.
            Purpose::Search => summary.combination(&Record {
                faults: combination.faults.clone(),
                ..record.clone()
            }),
            _ => job.name.clone(),
        }
    }

    /// Returns the title, with a number if a run has it already.
    fn free_name(&self, title: &str) -> Option<String> {
        let numbered = (2..).map(|number| format!("{title} ({number})"));

        [title.to_owned()]
            .into_iter()
            .chain(numbered)
            .find(|name| !self.names.contains(name))
    }

    /// Returns the next run of the queue, which stays there until its name is taken.
    fn fresh_job(&mut self, slot: &Slot) -> Option<Job> {
        while !self.is_all_dead() {
            let run = self.queue.peek()?.clone();
            let combination = &self.combinations[run.combination];
            let Combination { system, draws, .. } = combination;

            if !self.names.contains(&run.name) && !self.is_dead(system) {
                // A healthy run that the budget cuts short would make the night unknown. But one outlier must not end it.
                let margin = draws.spread().min(slot.worked / 5);
                let left = self.left(slot).saturating_sub(margin);

                // An episode that fills the rest of the budget has no time to show a failed recovery.
                let longest = draws
                    .longest(left * 3 / 4)
                    .or(draws.longest(left))
                    .or(draws.after_survey(left).filter(|_| slot.running.is_empty()))?;

                // A survey gives no verdict, so it does not use up a round.
                let name = if draws.needs_first_survey() {
                    self.free_name(&format!("{}, survey", combination.name()))?
                } else {
                    run.name
                };
                return Some(draws.job(name, run.combination, run.seed, longest));
            }
            self.queue.next();
        }
        None
    }
}

impl Source for Campaign<'_> {
    type Entry = Record;

    fn next(&mut self, slot: &Slot) -> Option<Job> {
        let schedule = self.waiting_schedules().next().cloned();
        if let Some(job) = schedule.filter(|_| !self.left(slot).is_zero()) {
            if !slot.has_room_among(self.settings.jobs, &job.options.plan.stimulus) {
                return None;
            }
            self.names.insert(job.name.clone());
            return Some(job);
        }

        if !self.has_room(slot) {
            return None;
        }

        // Few runs go side by side until the survey, so only the most urgent follow-ups come before it.
        let fresh = self.fresh_job(slot);
        let waits_for_survey = fresh
            .as_ref()
            .is_some_and(|job| job.purpose == Purpose::Survey);
        let mut follow_ups = self.follow_ups(slot, waits_for_survey).into_iter();
        let job = follow_ups
            .find_map(|follow_up| self.job_of(follow_up, slot))
            .or(fresh)?;

        if job.is_alone && !slot.running.is_empty() {
            return None;
        }
        if job.purpose == Purpose::Search {
            self.combinations[job.position].draws.job_begins(&job);
        }
        self.names.insert(job.name.clone());
        Some(job)
    }

    fn ended(
        &mut self,
        job: &Job,
        mut record: Record,
        outcome: &Outcome,
    ) -> Result<Option<Record>, Error> {
        if !series::is_final(&record, outcome) {
            return Ok(None);
        }
        if let (Some(retention), Some(run)) = (&mut self.retention, &record.run) {
            retention.add(run)?;
        }

        let title = self.title(job, &record);

        if matches!(job.purpose, Purpose::Search | Purpose::Survey) {
            let combination = &mut self.combinations[job.position];
            let Some(learned) = combination.draws.learn(job, record, outcome) else {
                return Ok(None);
            };
            record = Record {
                workload: combination.workload.clone(),
                faults: combination.faults.clone(),
                setting: combination.setting,
                ..learned
            };
        }

        let reach = Reach::of(self.night.records.iter().flat_map(|run| &run.assertions));
        record
            .assertions
            .retain(|assertion| reach.grows_by(assertion));

        record.coverage = self.coverage.as_mut().map(CoverageWatch::take);
        self.night.judge_start(&mut record);
        self.night.add(record.clone());
        self.avoid_costly_findings();

        stdout::complain(&format!(
            "{}. {title}: {}",
            self.night.records.len(),
            record.result()
        ));
        Ok(Some(record))
    }

    fn recorded(&mut self) -> Result<(), Error> {
        self.morning.write(
            &Summary::of(&self.night, self.known),
            "The campaign goes on.",
        )?;

        match &mut self.retention {
            Some(retention) => retention.enforce(&self.night),
            None => Ok(()),
        }
    }

    fn coverage(&mut self) -> Option<&mut CoverageWatch> {
        self.coverage.as_mut()
    }

    fn budget(&self) -> Option<Budget> {
        self.settings.budget
    }
}
