//! `ordeal shrink RUN`: examines the failure of one run, as a campaign examines a new finding.

mod resume;
mod steps;

use std::path::Path;
use std::time::Duration;

use crate::commands::args::{self, ShrinkArgs};
use crate::commands::morning::directory::{self, SCHEDULE};
use crate::commands::one_finding::OneFinding;
use crate::run::FailedState;
use crate::scheduler::{Limits, Scheduler};
use crate::series::{self, Budget, Retention, record};
use console::counts::counted;
use console::exit::{self, Error, RunVerdict};
use console::program::{self, quoted_path};
use console::stdout::{self, print_line};
use records::cannot_write;
use records::own_files::Kind;
use records::plan::Plan;
use records::result::summary;
use records::run::inspection::PROOF;
use records::run::{crash_states, load, masks, stacks};
use records::series::campaign::DISK_LIMIT_MB;
use records::series::campaign::{BUG_REPORT, FINDING, PICTURE};
use records::series::record::Record;
use verdict::failures::Known;
use verdict::findings::{Finding, Night, Summary, sequences, words};

/// Most faults that the result prints. The schedule has all.
const MOST_LISTED: usize = 5;
/// Time after the budget in which the last runs may end.
const GRACE: Duration = Duration::from_secs(60);

/// Shrinks a failed run. Returns exit code 0 if something smaller was found, and 2 if not.
///
/// # Errors
/// The path has no run (exit code 66), the run did not fail (64), it does not fail again (69), or runs cannot begin.
pub fn shrink(args: &ShrinkArgs) -> Result<RunVerdict, Error> {
    if args.run.is_file() {
        let text = format!(
            "{} is a file: name the directory of a finding or of a failed run, such as results/latest",
            args.run.display()
        );
        return Err(Error::new(exit::MISSING, text));
    }

    let known = args
        .known
        .as_deref()
        .map(Known::read)
        .transpose()?
        .unwrap_or_default();
    records::Format::check_directory(&args.run)?;
    masks::restore(&args.run);
    let (mut night, original) = start(&args.run, &known)?;

    // A campaign keeps the errors of one command or file apart, and its counts go on here.
    let journal = resume::journal_of(&args.run, &night.findings[0]);
    if journal.is_none() {
        night.findings[0].accept_other_errors(&known);
    }

    let usual_out = || Path::new("results/shrink").join(summary::name_of(&args.run));
    let out = args.out.clone().unwrap_or_else(usual_out);
    check_directory(&out)?;
    resume::catch_up(&mut night.findings[0], &out, args.binary.as_deref());
    announce(&night, &known);

    let same_binary = || args::same_binary(&original.target, "run");
    let binary = args.binary.clone().or_else(same_binary);

    let mut options = args::one_of_many(args.flags(&out, binary.as_deref()))?;
    series::guess_drawn(&mut options.plan);
    options.known = known;
    options.say_notes();

    let mut source = OneFinding::new(night, options, |agenda, finding| agenda.experiment(finding));
    if source.finding().examination.tries() > 0 {
        source.earlier_build = source.finding().build.clone();
    }
    source.budget = Some(Budget::soft(args.budget, GRACE));
    source.retention = Some(Retention::new(&out, DISK_LIMIT_MB));

    let mut scheduler = Scheduler::new(Limits::for_source(1))?;
    let broken = series::run(&mut source, None, &mut scheduler, Duration::ZERO)?;

    let finding = source.finding();
    if let Some(journal) = journal {
        hand_back(finding, &journal, &args.run, &out)?;
    }

    let is_finished = finding.examination.experiments().is_empty();
    let why_unfinished = broken.map_or("the budget has ended", |broken| broken.reason());
    let next_command = next_command(finding, args.budget);
    let Some(smallest) = finding
        .examination
        .smallest()
        .filter(|case| case.rate.failed > 0)
    else {
        let mut text = format!(
            "the run did not fail again in {} replays, so it cannot be shrunk",
            finding.examination.tries()
        );
        if !is_finished {
            directory::describe(finding, &out)?;
            text += &format!(" ({why_unfinished}: {next_command} does more replays)");
        }
        directory::mask_runs(&source.runs)?;
        return Err(Error::new(exit::UNAVAILABLE, text));
    };
    if !is_finished {
        stdout::complain(&format!(
            "{why_unfinished}, so experiments are missing: {next_command} goes on with them"
        ));
    }

    attach_state(&source.night, &args.run, &out)?;
    directory::describe(finding, &out)?;
    directory::attach_proof(finding, &out, &out)?;
    directory::mask_runs(&source.runs)?;
    if let Some(run) = smallest.run.as_ref().map(|run| out.join(run))
        && run.exists()
    {
        // The run that began last may be deleted.
        records::make_latest(&run).map_err(|error| cannot_write(&run, &error))?;

        // The bug report beside it names this file.
        let copy = out.join(stacks::TEXT);
        if run.join(stacks::TEXT).exists() {
            records::copy_masked(&run.join(stacks::TEXT), &copy)
                .map_err(|error| cannot_write(&copy, &error))?;
        }
    }
    print(finding, &smallest.plan, &out);

    let size = |plan: &Plan| {
        let choices = (
            plan.node_flags().len(),
            plan.settings().len(),
            plan.stimulus.commands.clone(),
        );
        (
            words::size(plan),
            sequences(&plan.stimulus),
            plan.stimulus.keys,
            plan.stimulus.concurrency,
            choices,
        )
    };
    if size(&original) == size(&smallest.plan) {
        stdout::complain("no smaller run has failed, so the exit code is 2");
        return Ok(RunVerdict::Unknown);
    }
    Ok(RunVerdict::Valid)
}

/// Checks that the result replaces no file of the user. Only the `finding.json` of an earlier result vouches for the other files.
fn check_directory(out: &Path) -> Result<(), Error> {
    Kind::Finding.check(&out.join(FINDING), "--out")?;
    Kind::Schedule.check(&out.join(SCHEDULE), "--out")?;
    if out.join(FINDING).exists() {
        return Ok(());
    }

    let names = [
        BUG_REPORT,
        PICTURE,
        stacks::TEXT,
        PROOF,
        crash_states::DIRECTORY,
    ];
    names
        .iter()
        .try_for_each(|name| Kind::Unmarked.check(&out.join(name), "--out"))
}

/// Copies a failed crash state beside the report, if possible the one of which that report speaks.
fn attach_state(night: &Night, original: &Path, out: &Path) -> Result<(), Error> {
    let Some(wanted) = night.findings[0]
        .example()
        .circumstances
        .crash_state
        .as_deref()
    else {
        return Ok(());
    };
    let runs = night
        .records
        .iter()
        .filter_map(|record| Some(out.join(record.run.as_ref()?)));

    let mut kept = Vec::new();
    for directory in [out.into(), original.into()].into_iter().chain(runs) {
        kept.extend(
            FailedState::find(&directory, &Default::default())?.map(|found| (directory, found)),
        );
    }

    match kept.iter().min_by_key(|(_, found)| found.state() != wanted) {
        Some((run, found)) if run != out => {
            directory::attach_state(found.directory(), found.state(), out)
        }
        _ => Ok(()),
    }
}

/// Says which command goes on with the examination. The same one would never begin a run that is longer than its budget.
fn next_command(finding: &Finding, budget: Duration) -> String {
    let next = finding.examination.experiments().first();

    match next.map(|experiment| experiment.case.plan.stimulus.time) {
        Some(time) if time >= budget => format!("a --budget above {}s", time.as_secs()),
        _ => "the same command".into(),
    }
}

/// Returns a night whose first finding is the one to examine, and the plan that shall become smaller.
fn start(directory: &Path, known: &Known) -> Result<(Night, Plan), Error> {
    if let Some(finding) = resume::stored(directory, known)?
        && let Some(case) = finding.examination.repeated()
    {
        let plan = case.plan.clone();
        let night = Night {
            findings: vec![finding],
            ..Night::default()
        };
        return Ok((night, plan));
    }

    let mut plan = load::plan(directory)?;
    plan.target.conceal_credentials();
    series::guess_drawn(&mut plan);
    let night = night_of(directory, &plan, known)?;

    let replayed = night.records[0].reproducer.as_ref();
    let plan = replayed.map_or(plan, |replayed| replayed.plan.clone());
    Ok((night, plan))
}

/// Updates the campaign that has the finding in `home`. That it is busy or read-only must not cost the user the result.
fn hand_back(finding: &Finding, journal: &Path, home: &Path, out: &Path) -> Result<(), Error> {
    match resume::hand_back(finding, journal) {
        Ok(Some(theirs)) => {
            directory::describe(&theirs, home)?;
            directory::attach_proof(&theirs, out, home)?;
            stdout::complain("the campaign's next night goes on from here");
        }
        Ok(None) => {}
        Err(error) => {
            stdout::complain(&format!("the campaign does not get these results: {error}"))
        }
    }
    Ok(())
}

/// Returns a night with only this run. Its first finding is the gravest one that is not known.
fn night_of(run: &Path, plan: &Plan, known: &Known) -> Result<Night, Error> {
    let reported = record::verdict(run).map_or(RunVerdict::Unknown, |file| file.verdict);
    let mut failed = record::read(run, plan, reported);

    // Whoever asks about this run says that its system file works.
    failed.blame_start_crashes();
    if failed.failures.is_empty() {
        let text = format!(
            "{} did not fail, so there is nothing to shrink: name an invalid run",
            run.display()
        );
        return Err(Error::new(exit::USAGE, text));
    }

    let reproducer = Some(Box::new(series::reproducer(run, plan)?));
    let mut night = Night::default().with([Record {
        reproducer,
        run: None,
        ..failed
    }]);
    night.findings = Summary::of_one_plan(&night, known)
        .findings
        .into_iter()
        .cloned()
        .collect();
    Ok(night)
}

/// Says which failure of the run is shrunk, and which are not.
fn announce(night: &Night, known: &Known) {
    stdout::complain(&format!("the failure: {}", night.findings[0].title()));
    if let Some(errors) = night.findings[0].other_errors(str::to_owned) {
        stdout::complain(&format!("{errors} count as this failure"));
    }

    let tries = night.findings[0].examination.tries();
    if tries > 0 {
        stdout::complain(&format!(
            "it goes on after {}",
            counted(tries, "earlier experiment")
        ));
    }

    let others = night.findings.iter().skip(1);
    for other in others.filter(|other| other.entry(known).is_none()) {
        let title = other.title();
        stdout::complain(&format!(
            "the run has another failure too: {title} (to shrink that failure instead, list the more severe failures in --known)"
        ));
    }
}

fn print(finding: &Finding, plan: &Plan, out: &Path) {
    // The cause tells the user where to look, so it comes before the details of the run.
    let cause = report::cause::short_text(finding);
    if !cause.is_empty() {
        print_line!("result: {cause}");
    } else if let Some(conditions) = finding.mildest_conditions() {
        print_line!("result: {conditions}");
    }

    print_line!("smallest: {}", words::size(plan));
    if plan.stimulus.schedule.is_empty() && plan.stimulus.crash_states {
        print_line!("  it needs a simulated crash, and no other fault");
    } else if plan.stimulus.schedule.is_empty() {
        print_line!("  it needs no fault");
    } else if !sequences(&plan.stimulus).is_empty() {
        for line in steps::lines(finding, plan) {
            print_line!("  {line}");
        }
    } else if plan.stimulus.schedule.len() <= MOST_LISTED {
        plan.stimulus
            .schedule
            .iter()
            .for_each(|fault| print_line!("  fault: {}", words::fault(fault)));
    }

    if let Some(account) = &finding.example().account {
        for line in report::stacks::lines(&account.stacks) {
            print_line!("  {line}");
        }
    }

    print_line!("  fails in {}", finding.examination.reproduced());
    if let Some(repeated) = finding
        .examination
        .repeated()
        .filter(|case| case.plan != *plan)
    {
        let size = words::size(&repeated.plan);
        print_line!("  until more tries confirm that rate, a replay has {size}");
    }
    for claim in finding.examination.claims() {
        print_line!("  {}", claim.sentence());
    }
    for line in report::cause::lines(finding) {
        print_line!("  {line}");
    }

    let report = Path::new("latest").join(records::REPORT);
    for (label, file) in [
        ("schedule", Path::new(SCHEDULE)),
        ("report", &report),
        ("stacks", Path::new(stacks::TEXT)),
        ("bug report", Path::new(BUG_REPORT)),
    ] {
        if out.join(file).exists() {
            print_line!("  {label}: {}", out.join(file).display());
        }
    }
    print_line!(
        "  repeat: {} --replay {}",
        program::name(),
        quoted_path(out)
    );
}
