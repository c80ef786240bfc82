//! `ordeal campaign`: many runs over databases, workloads and faults, with fresh seeds. If it is
//! stopped, the same command goes on where it stopped.

mod file;
mod mistakes;
pub mod nights;
mod plan;
mod queue;
mod reproducers;
mod schedules;
mod source;
mod tested;

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::commands::args::{CampaignArgs, credentials};
use crate::commands::ci::{Ci, Ending};
use crate::commands::morning::Morning;
use crate::commands::swarm::{print_gaps, print_search};
use crate::scheduler::{Limits, Scheduler, usual_jobs};
use crate::series::{self, Break, Budget, CoverageWatch, Job, Retention};
use console::exit::{self, Error, RunVerdict};
use console::secrets::placeholders;
use console::stdout::{self, print_line};
use file::CampaignFile;
use plan::{Combination, Combinations};
use queue::Queue;
use records::series::campaign::Description;
use records::series::journal::Journal;
use records::series::record::Record;
use report::counted;
use source::{Campaign, Settings};
use verdict::findings::{Agenda, Night, Summary, Tolerance};
use verdict::keep::Keep;

/// Time that a campaign needs beyond the plan of a single run.
const AROUND: Duration = Duration::from_secs(15);

/// Campaigns that come with Ordeal, by name.
const PRESETS: [(&str, &str); 3] = [
    ("pull-request", include_str!("presets/pull-request.toml")),
    ("nightly", include_str!("presets/nightly.toml")),
    ("soak", include_str!("presets/soak.toml")),
];

/// Does a campaign. Writes a page with all results, and is invalid if any run was, whatever else
/// happened.
///
/// # Errors
/// The campaign file has mistakes, something is not installed, or another process works in the folder.
pub fn run(args: &CampaignArgs) -> Result<RunVerdict, Error> {
    let began = Instant::now();
    let source = Source::of(args)?;
    let beside = args
        .file
        .as_ref()
        .map(|file| file.with_extension("known.toml"));
    let ci = Ci::new(&args.ci, beside.as_deref())?;
    let file = read(args, &source)?;

    let usual_out = || Path::new("results/campaigns").join(&source.name);
    let out = args.out.clone().unwrap_or_else(usual_out);
    Morning::check_directory(&out)?;
    ci.check_room_for_findings()?;

    let jobs = file.jobs.map_or_else(usual_jobs, usize::from);
    let mut combinations = plan::combine(&source.place, &file, &out, args.keep, jobs)?;
    check(&combinations, file.budget)?;

    let all = combinations.all.iter();
    let targets = all.map(|combination| &combination.draws.options.plan.target);
    ci.warn_of_misspelt_faults(&Vec::from_iter(targets));

    for Combination { draws, .. } in &mut combinations.all {
        let labels = &mut draws.options.plan.origin.labels;
        labels.extend(credentials::in_labels(&args.labels.given));
    }

    let mut schedules = schedules::plan(args, &file, &out)?;
    for job in &mut schedules {
        job.options.known = ci.known.clone();
        job.options.assumes_change = args.assume_changed;
    }

    let description = describe(args, &file, &source.name, &combinations, &schedules);
    let mut journal = nights::open(&out, &description)?;
    if args.fresh && !journal.results().is_empty() {
        journal.begin_anew()?;
    }

    let mut morning = Morning::new(&out, &source.name, journal.earlier());
    morning.shard = args.shard;
    morning.left_out = combinations.left_out;
    let swarms = combinations
        .all
        .iter()
        .flat_map(|combination| combination.draws.swarm())
        .count();
    for Combination { draws, .. } in &mut combinations.all {
        draws.options.known = ci.known.clone();
        draws.options.assumes_change = args.assume_changed;
        morning.expect(&draws.options);

        // Running episodes have half of the limit, and need a part of that for their other files.
        if let Some(swarm) = &mut draws.options.swarm {
            swarm.old_data.disk_bytes =
                Some(args.disk_limit * 1_000_000 / 3 / swarms.max(1) as u64);
        }
    }

    let names = combinations.all.iter().map(Combination::name).collect();
    let queue = Queue::new(names, file.rounds, args.shard, journal.current().seed);
    let planned = queue.planned();
    let mut campaign = Campaign {
        settings: Settings {
            budget: file.budget.map(Budget::hard),
            jobs: file.jobs.map(usize::from),
            examines: file.examine,
            shard: args.shard,
        },
        known: &ci.known,
        combinations: combinations.all,
        schedules,
        queue: queue.peekable(),
        names: journal.results().keys().cloned().collect(),
        night: nights::read(journal.earlier(), journal.current(), &out)?,
        morning,
        retention: (args.keep != Keep::All).then(|| Retention::open(&out, args.disk_limit)),
        coverage: None,
    };
    if !args.no_coverage && !file.flags.iter().any(|flag| flag == "--no-coverage") {
        campaign.coverage = Some(CoverageWatch::new(
            out.join(".ordeal-coverage"),
            &campaign.night.coverage,
        ));
    }
    if args.shard.is_none() {
        let systems = campaign
            .combinations
            .iter()
            .map(|combination| combination.system.clone());
        campaign.night.planned = systems.collect();
    }
    campaign.note_misfits();
    campaign.continue_search();
    announce(&campaign, planned);

    // The preparation counts, so that the budget is the time of the whole command.
    let worked = worked(&campaign.night) + began.elapsed();
    let mut scheduler = Scheduler::new(Limits::for_source(jobs))?;
    let ended = series::run(&mut campaign, Some(&mut journal), &mut scheduler, worked);

    // The last runs may have no record, but their code has run.
    if let Some(mut watch) = campaign.coverage.take() {
        campaign.night.coverage.add(&watch.take());
    }

    let stopped = ended
        .as_ref()
        .map_or(Some("it broke off"), |broken| broken.map(Break::reason));
    if stopped.is_none() {
        campaign.note_missed_schedules();
    }
    let concluded = conclude(&mut campaign, &journal, stopped, &ci);
    match ended.and(concluded) {
        Err(error)
            if Summary::of(&campaign.night, &ci.known).verdict(Tolerance::None)
                == RunVerdict::Invalid =>
        {
            stdout::complain(&format!("ordeal: {error}"));
            Ok(RunVerdict::Invalid)
        }
        concluded => concluded,
    }
}

/// Reads the campaign. The flags override its fields.
fn read(args: &CampaignArgs, source: &Source) -> Result<CampaignFile, Error> {
    for system in &args.system {
        databases::named(system)?;
    }

    let mut file = file::read(&source.place, &source.text, &args.system)?;
    file.jobs = args.jobs.or(file.jobs);
    file.budget = args.budget.or(file.budget);
    file.schedules = args.schedule.clone().or(file.schedules);
    // Without a budget the campaign would never end.
    file.rounds = file.rounds.or(file.budget.is_none().then_some(1));

    if let Some(binary) = &args.binary {
        file.flags.retain(|flag| !flag.starts_with("--binary="));
        file.flags.push(format!("--binary={binary}"));
    }
    Ok(file)
}

fn worked(night: &Night) -> Duration {
    let worked_s = night.records.last().map_or(0.0, |last| last.worked_s);
    Duration::try_from_secs_f64(worked_s).unwrap_or_default()
}

/// Prints and writes the results, and returns the verdict. `stopped` says why the same command would do more runs.
fn conclude(
    campaign: &mut Campaign<'_>,
    journal: &Journal<Record>,
    stopped: Option<&str>,
    ci: &Ci<'_>,
) -> Result<RunVerdict, Error> {
    let why_over = stopped.or(campaign.why_over());
    let summary = Summary::of(&campaign.night, &ci.known);

    let took = match worked(&campaign.night).as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds => format!("{} min", (seconds + 30) / 60),
    };
    let mut state = format!("{} in {took}", summary.extent());
    state.extend(why_over.map(|why| format!("; {why}")));

    print_results(&state, &summary);
    print_gaps(&summary);

    for combination in &campaign.combinations {
        campaign.morning.expect_cards(&combination.draws.options);
    }
    let searches = report::Search::all(&summary, &campaign.morning.cards);
    print_search(&searches, true);
    if let Some(reason) = report::why_too_early(&summary, &searches) {
        print_line!(
            "{}: {reason}; give the campaign more --budget",
            report::TOO_EARLY
        );
    }

    if stopped.is_some() {
        stdout::complain("run the same command again to resume");
    }

    let verdict = publish(
        &mut campaign.morning,
        &summary,
        &state,
        stopped.is_none(),
        ci,
    )?;
    if stopped.is_none() {
        nights::save(
            journal.earlier(),
            journal.current(),
            &campaign.night,
            &campaign.morning.out,
        )?;
    }
    Ok(verdict)
}

/// Prints how many runs had which result, and each failed run that no finding reports.
pub fn print_results(state: &str, summary: &Summary<'_>) {
    print_line!("{state}: {}", report::tally(&summary.runs));

    for run in summary
        .runs
        .iter()
        .filter(|run| run.has_failed() && run.failures.is_empty())
    {
        let combination = summary.combination(run);
        print_line!("{combination}, seed {}: {}", run.seed, run.result());
        print_line!("  repeat: {}", run.command);
    }
}

/// Writes the page and the output for CI, and returns the verdict.
///
/// # Errors
/// Exit code 73 if a file cannot be written.
pub fn publish(
    morning: &mut Morning,
    summary: &Summary<'_>,
    state: &str,
    is_complete: bool,
    ci: &Ci<'_>,
) -> Result<RunVerdict, Error> {
    morning.is_strict = !ci.accepts_unknown();

    // CI gets the findings even if the disk has no room for the page.
    let page = morning.write(summary, state);
    let ending = Ending {
        out: &morning.out,
        tolerance: Tolerance::None,
        why_incomplete: (!is_complete).then_some("it stopped early"),
        has_page: page.is_ok(),
    };
    let verdict = ci.publish(summary, &ending)?;

    print_line!("page: {}", page?.display());
    morning.link_latest(summary, verdict)?;
    Ok(verdict)
}

/// Text of a campaign.
struct Source {
    /// Name of the campaign.
    name: String,
    /// Path of the file, or the flag that chose the preset.
    place: String,
    text: String,
}

impl Source {
    /// Reads the campaign file, or finds the preset.
    fn of(args: &CampaignArgs) -> Result<Source, Error> {
        if let Some(preset) = args.preset {
            let (name, text) = PRESETS[preset as usize];
            return Ok(Source {
                name: name.into(),
                place: format!("--preset {name}"),
                text: text.into(),
            });
        }
        let path = args.file.as_deref().unwrap_or(Path::new(""));
        let place = path.display().to_string();
        let text = text_file::read_at_most(path, 1).map_err(|error| {
            let code = match error.kind() {
                std::io::ErrorKind::InvalidData => exit::DAMAGED,
                _ => exit::MISSING,
            };
            Error::new(code, format!("cannot read the campaign {place}: {error}"))
        })?;
        let name = path.file_stem().unwrap_or_default();
        let name = name.to_string_lossy().into_owned();
        Ok(Source { name, place, text })
    }
}

/// Refuses a campaign that could not do a single run.
fn check(combinations: &Combinations, budget: Option<Duration>) -> Result<(), Error> {
    let times = combinations
        .all
        .iter()
        .map(|combination| combination.draws.shortest());
    let Some(shortest) = times.min() else {
        let reasons = &combinations.left_out;
        let (name, reason) = reasons.first().cloned().unwrap_or_default();
        let text = format!("no run of this campaign can work here; the first is {name}: {reason}");
        return Err(Error::new(exit::UNAVAILABLE, text));
    };
    let least = shortest + AROUND;
    match budget {
        Some(budget) if budget < least => {
            let (budget, least) = (budget.as_secs(), least.as_secs());
            let text = format!(
                "a budget of {budget} s is too short for a single run, which needs about {least} s: give more --budget, or less time in [run]"
            );
            Err(Error::new(exit::USAGE, text))
        }
        _ => Ok(()),
    }
}

fn describe(
    args: &CampaignArgs,
    file: &CampaignFile,
    name: &str,
    combinations: &Combinations,
    schedules: &[Job],
) -> Description {
    let own = file
        .systems
        .iter()
        .filter_map(|name| databases::file::path_in(name));
    let scheduled = schedules
        .iter()
        .filter_map(|job| job.options.command.schedule.as_deref());
    let files = own
        .chain(scheduled)
        .map(|path| crc32c::crc32c(&fs::read(path).unwrap_or_default()));
    let plans = combinations
        .all
        .iter()
        .map(|combination| &*combination.draws.options.plan);

    Description {
        name: name.into(),
        systems: file.systems.clone(),
        workloads: file.workloads.clone(),
        faults: file.faults.clone(),
        flags: placeholders::for_display(&file.flags),
        rounds: file.rounds,
        files: files.collect(),
        // A stopped night of the old program must not go on after a change that no digest shows.
        tested: Some(tested::digest(plans) ^ u32::from(args.assume_changed)),
        shard: args.shard,
        left_out: combinations.left_out.clone(),
    }
}

/// Says how many runs there will be, and what is special about them.
fn announce(campaign: &Campaign<'_>, planned: Option<usize>) {
    let combinations = counted(campaign.combinations.len(), "combination");
    let runs = match planned {
        Some(count) => format!("{} of {combinations}", counted(count, "run")),
        None if campaign.combinations.len() == 1 => "testing until the budget is used up".into(),
        None => format!("testing {combinations} until the budget is used up"),
    };
    let jobs = campaign.settings.jobs.map_or(
        "as many runs at a time as the machine can take".into(),
        |jobs| format!("{jobs} at a time"),
    );
    stdout::complain(&format!(
        "{runs}, {jobs}; results in {}",
        campaign.morning.out.display()
    ));

    if let schedules @ 1.. = campaign.waiting_schedules().count() {
        stdout::complain(&format!(
            "it begins with {}",
            counted(schedules, "schedule")
        ));
    }
    if let left_out @ 1.. = campaign.morning.left_out.len() {
        stdout::complain(&format!(
            "{} cannot run here: the page says why",
            counted(left_out, "combination")
        ));
    }

    for (system, tried) in campaign
        .night
        .tried
        .iter()
        .filter(|(_, tried)| !tried.is_empty())
    {
        stdout::complain(&format!(
            "{system}: earlier runs have tried {}, {} and {} of crash states; the untried come first, and each deck goes on where it has stopped",
            counted(tried.functions.len(), "failpoint"),
            counted(tried.disk_steps.len(), "crash point"),
            counted(tried.crash_states.len(), "kind")
        ));
    }

    let agenda = Agenda {
        night: &campaign.night,
        running: &[],
    };
    if let done @ 1.. = campaign.night.records.len() {
        stdout::complain(&format!(
            "the same campaign was stopped after {} and goes on there; --fresh begins anew",
            counted(done, "run")
        ));
    } else if let repeats @ 1.. = agenda.first().len() {
        stdout::complain(&format!(
            "it first replays {} of earlier nights, as far as the budget allows",
            counted(repeats, "plan")
        ));
    }
}
