//! `--nemesis swarm`: divides a run into short episodes with fresh data, and draws each of them anew.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde_json::json;

use crate::commands::ci::{Ci, Ending};
use crate::commands::morning::Morning;
use crate::commands::swarm_progress::SwarmProgress;
use crate::run;
use crate::run::binaries;
use crate::run::options::RunOptions;
use crate::run::progress::Style;
use crate::scheduler::{Limits, Outcome, Scheduler};
use crate::series::{self, Break, CoverageWatch, Episodes, Job, Observer};
use cluster::os::debug_log;
use console::exit::{Error, RunVerdict};
use console::program;
use console::stdout::{self, print_line};
use nemesis::swarm::{self, Swarm};
use records::plan::{FaultSpec, Plan};
use records::series::record::Record;
use report::{CiRun, Search, counted};
use verdict::failures::Known;
use verdict::findings::{Avoidance, Night, Summary, Tolerance};
use verdict::repeats;

/// Most faults that the description of an episode names with their settings.
const MOST_SPELLED_OUT: usize = 6;

/// Does all episodes. Returns the worst verdict. The first violation ends the swarm if the user asked for that.
///
/// # Errors
/// An episode could not begin, or its results could not be written.
pub fn run(options: &RunOptions, swarm: &Swarm, ci: &Ci<'_>) -> Result<RunVerdict, Error> {
    run::check_installed(options)?;
    ci.check_room_for_findings()?;
    let mut options = options.clone();
    if options.binary.is_none()
        && let Some(white_box) = databases::named(&options.plan.target.system)?
            .capabilities()
            .white_box
    {
        options.binary = Some(binaries::program(
            white_box.package(),
            !options.plan.target.bugs.is_empty(),
        )?);
    }

    let time = options.plan.stimulus.time;
    let results = Results {
        progress: SwarmProgress::new(options.shown.style),
        known: &ci.known,
        night: Night::default(),
        is_satisfied: false,
    };
    let mut episodes = Episodes::new(options, time, results)?;
    if !swarm.given.contains("no-coverage") {
        // Two swarms may share `--out`.
        let name = format!(".coverage-{:016x}", rand::random::<u64>());
        let directory = episodes.draws.options.out.join(name);
        episodes.coverage = Some(CoverageWatch::new(
            directory,
            &episodes.observer.night.coverage,
        ));
    }
    announce(&episodes);

    let mut scheduler = Scheduler::new(Limits::for_source(swarm.at_once()))?;
    let broken = series::run(&mut episodes, None, &mut scheduler, Duration::ZERO)?;
    episodes.observer.progress.finish();

    // Episodes that were given up have no record, but their code has run.
    if let Some(mut watch) = episodes.coverage.take() {
        episodes.observer.night.coverage.add(&watch.take());
    }
    conclude(&episodes, broken, ci)
}

/// Collects and prints the results of the episodes.
struct Results<'a> {
    progress: SwarmProgress,
    known: &'a Known,
    night: Night,
    is_satisfied: bool,
}

impl Observer for Results<'_> {
    fn begins(&mut self, job: &mut Job) {
        let [drawn, node_flags] = in_words(&job.options.plan);

        let seconds = job.options.plan.stimulus.time.as_secs();
        self.progress
            .detail(&format!("{}, {seconds} s: {drawn}", job.name));
        if !node_flags.is_empty() {
            self.progress.detail(&format!("  {node_flags}"));
        }
    }

    fn ended(&mut self, job: &Job, mut record: Record, _: &Outcome) -> Result<(), Error> {
        self.night.judge_start(&mut record);
        self.progress
            .ended(&job.name, &job.options.plan, &record, self.known);

        let has_failed = self.known.standing(&record).verdict().blames_database()
            && !self.known.leaves_only_first_start(&record.failures);
        self.is_satisfied |= has_failed && job.options.plan.stimulus.stop_on_violation;
        self.night.add(record);
        Ok(())
    }

    fn to_avoid(&self, system: &str) -> Vec<Avoidance> {
        self.night.to_avoid(system, self.known)
    }

    fn note(&self, line: &str) {
        self.progress.say(line);
    }

    fn tick(&self, worked: Duration, planned: Duration) {
        self.progress.tick(worked, planned, &self.night.records);
    }

    fn is_satisfied(&self) -> bool {
        self.is_satisfied
    }
}

fn announce(episodes: &Episodes<Results<'_>>) {
    let seed = episodes.draws.options.plan.stimulus.seed;
    episodes.observer.note(&format!(
        "the first episode measures the database; the others are picked at random from seed {seed}"
    ));

    let budget = episodes.budget;
    episodes.observer.note(&format!(
        "the swarm is planned for {} s; even if a run hangs, it ends at most {} s later",
        budget.planned.as_secs(),
        (budget.kill - budget.planned).as_secs()
    ));
}

/// Returns `the swarm ran 12 times: 11 valid, 1 invalid`, and what kept it from doing more.
fn state(episodes: &Episodes<Results<'_>>, summary: &Summary<'_>, broken: Option<Break>) -> String {
    let verdicts = Vec::from_iter(summary.runs.iter().map(|run| run.verdict()));
    let mut state = format!("the swarm ran {}", repeats::counted(&verdicts));

    state.extend(broken.map(|broken| format!("; {}", broken.reason())));
    if episodes.running > 0 {
        state += &format!(
            "; it gave up {}",
            counted(episodes.running, "other episode")
        );
    }
    state
}

/// Writes the page, and prints how the episodes ended, with the first one that decides the verdict.
fn conclude(
    episodes: &Episodes<Results<'_>>,
    broken: Option<Break>,
    ci: &Ci<'_>,
) -> Result<RunVerdict, Error> {
    let options = &episodes.draws.options;
    let night = &episodes.observer.night;
    let summary = Summary::of(night, &ci.known);
    let state = state(episodes, &summary, broken);

    let mut morning = Morning::new(&options.out, swarm::NAME, &[]);
    morning.expect(options);
    morning.expect_cards(options);
    if morning.has_other_page() {
        episodes.observer.note(
            "the swarm writes no page, because --out has another index.html or findings.json",
        );
    }
    let has_page = !morning.has_other_page()
        && broken != Some(Break::DiskFull)
        && night.records.iter().any(Record::has_worked);
    let page = has_page
        .then(|| morning.write(&summary, &state))
        .transpose()?;

    // In some episodes too little happens for a verdict. The others still prove something.
    let ending = Ending {
        out: &options.out,
        tolerance: if broken.is_some() {
            Tolerance::None
        } else {
            Tolerance::Half
        },
        why_incomplete: (broken == Some(Break::Interrupted)
            && options.plan.contract.interrupted_is_unknown)
            .then_some("it was interrupted"),
        has_page,
    };
    let verdict = ci.publish(&summary, &ending)?;

    let deciding = summary.deciding_run(verdict);
    let first = deciding.map(|record| CiRun::of(record, &options.out, &ci.known));
    morning.link_latest(&summary, verdict)?;

    let figures = night
        .records
        .iter()
        .filter_map(|record| record.figures.as_ref());
    let successful: u64 = figures.clone().map(|run| run.ok + run.mismatches).sum();
    let leader_changes: u64 = figures.map(|figures| figures.leader_changes).sum();
    let searches = Search::all(&summary, &morning.cards);
    if options.shown.style == Style::JsonLines {
        let search = searches.first();
        stdout::json(&json!({
            "type": "swarm",
            "text": state,
            "exit_code": verdict,
            "leader_changes": leader_changes,
            "successful_operations": successful,
            "decks": search.map(|search| &search.decks),
            "situations": search.map(|search| &search.situations),
            "without_effect": search.map_or_default(Search::without_effect),
            "never_injected": search.map_or_default(Search::not_reached),
            "not_tested": summary.not_tested(),
            "interrupted": broken == Some(Break::Interrupted),
            "report": first.and_then(|run| run.report),
            "page": page,
        }));
        return Ok(verdict);
    }

    let took_s = night.records.last().map_or(0.0, |last| last.worked_s);
    let mut note = format!("the episodes took {took_s:.0} s");
    if leader_changes > 0 {
        note += &format!(", and had {}", counted(leader_changes, "leader change"));
    }
    episodes.observer.progress.detail(&note);
    match Search::missing_basics(&searches).filter(|_| verdict == RunVerdict::Valid) {
        Some(missing) => stdout::paragraph(&format!("{state}; but {missing}")),
        None => stdout::paragraph(&state),
    }
    print_gaps(&summary);
    print_search(&searches, has_page);

    if let Some((record, run)) = deciding.zip(first) {
        let mut line = format!(
            "first {}: {}, seed {}",
            verdict.word(),
            summary.combination(record),
            record.seed
        );
        // The findings have said each failure already, and how to repeat it.
        let is_reported = has_page && run.has_findings && verdict.blames_database();
        if !is_reported {
            line += &format!(": {}", run.sentence);
        }

        stdout::paragraph(&line);
        if let Some(report) = &run.report {
            print_line!("  report: {}", report.display());
        }
        if !is_reported {
            print_line!("{}", repeat_line(&run));
        }
    }
    if let Some(page) = page {
        print_line!("page: {}", page.display());
    }
    Ok(verdict)
}

/// Says how to repeat an episode. A command cannot be wrapped, so a replay of the kept run stands for a long one.
fn repeat_line(run: &CiRun) -> String {
    let whole = format!("  repeat: {}", run.command);
    match run.report.as_deref().and_then(Path::parent) {
        Some(directory) if whole.chars().count() > stdout::LONGEST_LINE => {
            format!(
                "  repeat: {} --replay {}",
                program::name(),
                program::quoted_path(directory)
            )
        }
        _ => whole,
    }
}

/// Prints the work of many runs, the breaches that are no failures, and what they have not tested.
pub fn print_gaps(summary: &Summary<'_>) {
    if let Some(work) = report::work(&summary.runs) {
        stdout::paragraph(&format!("this rests on {work}"));
    }
    for (line, _) in report::unpromised(summary, &summary.runs) {
        stdout::paragraph(&format!("no failure: {line}"));
    }
    if let Some(line) = summary.fatal_lines() {
        stdout::paragraph(&format!("no failure: {line}"));
    }
    for line in report::coverage_lines(summary.night) {
        stdout::paragraph(&line);
    }
    for line in summary.not_tested() {
        stdout::paragraph(&format!("not tested: {line}"));
    }
}

/// Prints what the swarms have reached, and what they have not.
pub(crate) fn print_search(searches: &[Search<'_>], has_page: bool) {
    for line in Search::lines(searches, has_page && !debug_log::is_on()) {
        stdout::paragraph(&line);
    }
}

/// Names a few faults with their settings. Of many faults it counts each kind: `40 × sequence`.
fn faults_in_words(specs: &[FaultSpec]) -> Vec<String> {
    if specs.len() <= MOST_SPELLED_OUT {
        return specs.iter().map(FaultSpec::to_string).collect();
    }

    let mut kinds: BTreeMap<&str, usize> = BTreeMap::new();
    for spec in specs {
        *kinds.entry(&spec.fault).or_default() += 1;
    }
    let words = kinds.into_iter().map(|(fault, count)| match count {
        1 => fault.into(),
        _ => format!("{count} × {fault}"),
    });
    words.collect()
}

/// Describes what the swarm drew, in two lines: the run, and the flags of the nodes.
fn in_words(plan: &Plan) -> [String; 2] {
    let faults = faults_in_words(&plan.stimulus.specs);
    let load = &plan.stimulus.load;
    let mut words = format!(
        "{}, {} on {} by {}, {} operations a second",
        counted(plan.stimulus.nodes, "node"),
        plan.stimulus.workload,
        counted(plan.stimulus.keys as u64, "key"),
        counted(plan.stimulus.concurrency as u64, "client"),
        plan.stimulus.rate
    );
    if load.open_loop {
        words += " in an open loop";
    }
    if let Some(reads) = load.reads {
        words += &format!(", {reads} % reads");
    }
    if load.value_size > 0 {
        words += &format!(", {} bytes each", load.value_size);
    }
    words += &load.shape_flags();
    if let Some(preload) = load.preload {
        words += &format!(", {}", counted(preload.keys, "old key"));
    }
    if !plan.has_clients() {
        words = counted(plan.stimulus.nodes, "node");
    }
    if let Some(own) = &plan.commands() {
        let (name, drivers) = (
            own.template.as_deref().unwrap_or_default(),
            counted(own.at_once, "driver"),
        );
        words += &format!(", the template {name} with {drivers} at a time");
        if !own.skipped.is_empty() {
            words += &format!(" and without {}", own.skipped.join(", "));
        }
    }
    let interval = plan.stimulus.interval.as_secs_f64();
    if faults.is_empty() {
        words += "; no faults";
    } else {
        words += &format!("; {} every {interval:.2} s", faults.join(" + "));
    }
    words += &format!("; seed {}", plan.stimulus.seed);
    let settings = plan
        .settings()
        .into_iter()
        .map(|(name, value)| format!("{name}={value}"));
    let drawn: Vec<String> = plan.node_flags().into_iter().chain(settings).collect();
    [words, drawn.join(" ")]
}
