//! `ordeal check-system FILE`: tries a system file step by step, with short runs.

mod backup;
mod liveness;
mod mistakes;
mod old_data;
mod padding;
mod promises;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use checker::{Kind, Valid};
use sandbox::process::last_lines;
use workloads::Workload;

use crate::run::progress;
use cluster::deployment::actions;
use cluster::deployment::backups::BACKUP;
use cluster::os::debug_log;
use console::exit::{self, Error, RunVerdict};
use console::stdout::print_line;
use databases::Capabilities;
use databases::file::{Guess, compose};
use mistakes::OldReads;
use nemesis::faults::Parse as _;
use nemesis::faults::{self, FaultSpec, View};
use promises::MissingPromise;
use records::faults::Capability;
use records::plan::layout::{FaultClass, Layout};
use records::plan::promises::When;
use records::result::account::{self, OfFailure};
use records::result::liveness::Liveness;
use records::result::node_names::NodeNames;
use records::result::obligations::{NotTested, Subject};
use records::run::calls;
use records::run::injection::Injection;
use records::run::load::{self, StoredRun};
use records::run::observation::Observation;
use verdict::checks::{self, catalogue};
use verdict::failures::Class;

/// Length of a run, and its mean time between faults, both in seconds.
#[derive(Clone, Copy)]
struct Pace {
    length: &'static str,
    interval: &'static str,
}

const QUICK: Pace = Pace {
    length: "4",
    interval: "0.7",
};
/// For databases that need seconds to elect a leader.
const SLOW: Pace = Pace {
    length: "25",
    interval: "5",
};
/// Workload in whose history the usual mistakes of clients show.
const REGISTER: &str = "register";
/// Lines of a failed run that are shown.
const LINES: usize = 8;

/// Steps with a fault: the fault, and what it shows.
const FAULTS: [(&str, &str); 3] = [
    (
        records::faults::PARTITION.name,
        "a partition blocks the traffic, and the cluster recovers",
    ),
    ("kill", "a killed node comes back with its data"),
    // Half of the answers are lost, so that a client library that repeats its request succeeds.
    (
        "client-partition:all:direction=out:means=break",
        "clients report lost answers as unknown, and repeat no request",
    ),
];

/// A finished run: its verdict, its folder, its records, and the checks that did not pass.
struct Done {
    verdict: RunVerdict,
    folder: PathBuf,
    stored: StoredRun,
    problems: Vec<String>,
    fatal_lines: Option<String>,
    accounts: Vec<OfFailure>,
    liveness: Liveness,
}

impl Done {
    /// Returns true if the power losses have missed the data, which a longer run does not change.
    fn has_data_outside_disk(&self) -> bool {
        let mut obligations = self.stored.ending.iter().flat_map(|it| &it.obligations);
        obligations.any(|obligation| obligation.subject == Subject::PowerLosses)
    }

    fn lacks_power_losses(&self) -> bool {
        let mut gaps = self.stored.ending.iter().flat_map(|it| &it.not_tested);
        gaps.any(|gap| *gap == NotTested::PowerLosses)
    }

    fn old_reads(&self) -> OldReads {
        let has_loss = self
            .accounts
            .iter()
            .any(|stored| stored.symptom.class == Class::LostWrite);

        if self.verdict == RunVerdict::Valid && self.stored.plan.promised().allow_anomalies() {
            OldReads::Promises
        } else if has_loss || self.stored.plan.layout().serving() == 1 {
            OldReads::Database
        } else if self.stored.has_leader() {
            OldReads::Follower
        } else {
            OldReads::Replica
        }
    }
}

/// Flags of `ordeal check-system`.
#[derive(Clone, Debug, clap::Args)]
pub struct CheckSystemArgs {
    /// Your system file or Compose file, or a name from `ordeal list systems`.
    file: PathBuf,
    /// The database's binary [default: the program that the file names].
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Use this workload in all steps [default: register, plus workloads that cover the client's other operations].
    #[arg(long)]
    workload: Option<String>,
    /// Directory for the runs.
    #[arg(long, default_value = "results", value_name = "DIRECTORY")]
    out: PathBuf,
    /// Skip the gray failures (such as stalled disks and one-way partitions), which take about 200 times the database's
    /// failover time.
    #[arg(long)]
    no_liveness: bool,
    /// Print a debug log of commands, health probes, requests and replies.
    #[arg(short, long)]
    pub verbose: bool,
}

/// The steps so far.
struct Trials<'a> {
    args: &'a CheckSystemArgs,
    /// Value of `--system`.
    system: String,
    layout: Layout,
    /// Workload of all steps that do not test a verb.
    workload: &'a str,
    verdicts: Vec<RunVerdict>,
    /// Number of operations that failed and never took effect.
    refused: u64,
    /// Kinds of problems that earlier steps have shown.
    known: BTreeSet<String>,
}

/// Starts the cluster again and again, with and without faults, and prints a line for each step.
///
/// # Errors
/// The file is missing or wrong, a program is missing, or the cluster does not start.
pub fn check(args: &CheckSystemArgs) -> Result<RunVerdict, Error> {
    if args.verbose {
        debug_log::start();
    }
    let name = args.file.to_string_lossy();
    let name = match args.file.exists() && !databases::file::is_file(&name) {
        true => format!("./{name}"),
        false => name.into_owned(),
    };
    let system = databases::named(&name)?;
    print_line!("ok  the system file is valid");
    let remarks = system.remarks();
    for line in remarks
        .understood
        .iter()
        .chain(&remarks.notes)
        .chain(&remarks.warnings)
    {
        print_line!("      {}", checker::terminal::one_line(line));
    }
    if let Some(problem) = system.missing().filter(|_| args.binary.is_none()) {
        return Err(Error::new(exit::MISSING, problem));
    }
    print_guesses(&system.guesses(args.binary.as_deref())?, &args.file);
    let system = system
        .with_roles(args.binary.as_deref(), &[])?
        .unwrap_or(system);
    let can = system.capabilities();
    let layout = can.layout(match can.usual_nodes {
        Some(size) if can.services.len() > 1 || remarks.path.is_some() || can.has_own_load() => {
            size
        }
        _ => can.min_nodes.max(3).min(can.max_nodes),
    });
    if layout.has_several() {
        print_line!("ok  the services are {layout}");
    }
    let mut usable: Vec<_> = can.workloads().collect();
    // The workload with the fewest verbs shows best which of them is wrong.
    usable.sort_by_key(|one| (one.name() != REGISTER, one.verbs().len()));
    let templates = &can.templates;
    for template in templates {
        let names = BTreeSet::from_iter(template.commands.iter().map(|one| one.name.as_str()));
        print_line!(
            "ok  the template {} has {}",
            template.name,
            Vec::from_iter(names).join(", ")
        );
    }
    let without_verbs = if can.has_own_load() {
        calls::WORKLOAD
    } else {
        REGISTER
    };
    let usual = usable.first().map_or(without_verbs, |one| one.name());
    let mut steps = Trials {
        args,
        system: name,
        layout,
        workload: args.workload.as_deref().unwrap_or(usual),
        verdicts: Vec::new(),
        refused: 0,
        known: BTreeSet::new(),
    };

    let shows = "the cluster starts, and its history is valid";
    let first = steps.step(steps.workload, "none", &[], shows)?;
    let calm = first.stored;
    if let Some(missing) = MissingPromise::without_faults(&first.accounts, &calm.plan.promised()) {
        print_line!("      {}", missing.advice());
        if missing == MissingPromise::StaleReads {
            print_line!(
                "--  the other steps are not tried, because the same stale reads would fail them"
            );
            return Ok(first.verdict);
        }
    }

    if steps.workload == REGISTER {
        steps.verdicts.extend(verbs(&calm));
    }
    leader(&calm);
    own_checks(&calm);
    if args.workload.is_none() {
        steps.further_verbs(&usable, can)?;
    }
    steps.padding(can)?;
    // The last step is about a client that loses its connection.
    let has_connections = steps.workload != calls::WORKLOAD && can.has(Capability::Clients);
    for (nemesis, shows) in FAULTS
        .into_iter()
        .take(FAULTS.len() - usize::from(!has_connections))
    {
        let cuts = faults::record(nemesis).needs == Capability::Links;
        let name = nemesis.split(':').next().unwrap_or(nemesis);
        if !FaultSpec::plain(name).can_aim(&View::of(can, steps.layout.size())) {
            print_line!("--  {name} has no target here, so it is not tried");
            continue;
        }
        let done = steps.step(steps.workload, nemesis, &[], shows)?;
        if done.lacks_power_losses() {
            print_line!("--  not tested: {}", NotTested::PowerLosses);
        }
        let missing = MissingPromise::under_partitions(&done.accounts, &calm.plan.promised());
        if let Some(missing) = missing.filter(|_| cuts) {
            print_line!("      {}", missing.advice());
        }

        let mut injections = done.stored.injections.iter();
        if cuts && injections.all(|injection| injection.effect.is_none()) {
            let advice = if remarks.path.is_some() {
                "check the host names that they use"
            } else {
                "check how node.command uses {peers}"
            };
            print_line!("      the nodes sent each other nothing: {advice}");
        }
    }
    steps.redraw(can)?;
    steps.old_data(&calm.plan)?;
    steps.services(&calm)?;
    steps.programs_and_actions(can)?;
    steps.backup(&*system)?;
    // A file that fails the steps above would only waste the minutes that these take.
    let works = steps
        .verdicts
        .iter()
        .all(|verdict| *verdict == RunVerdict::Valid);
    if works && steps.workload != calls::WORKLOAD {
        steps.liveness(can)?;
    }
    match steps.refused {
        _ if steps.workload != REGISTER => {}
        0 => print_line!("--  the database refused no operation, so no refusal could be tested"),
        refused => print_line!("ok  {refused} operations that failed never took effect"),
    }
    Ok(RunVerdict::worst(steps.verdicts))
}

fn print_guesses(guesses: &[Guess], file: &Path) {
    if guesses.is_empty() {
        return;
    }

    if compose::is_compose(file) {
        let name = file.file_name().unwrap_or_default();
        print_line!(
            "--  Ordeal guesses. To overrule it, test a system file with format = 1, compose = {name:?} and lines from below"
        );
    } else {
        print_line!("--  Ordeal guesses. To overrule it, add lines from below to the system file");
    }
    for guess in guesses {
        print_line!("      {}, because {}", guess.claim, guess.reason);
        print_line!("        otherwise: {}", guess.overruled_by);
    }
}

impl Trials<'_> {
    fn with_fault(&mut self, nemesis: &str, shows: &str) -> Result<Done, Error> {
        self.step(self.workload, nemesis, &[], shows)
    }

    /// Does a short run, or a longer one if that decides nothing, and prints the result.
    fn step(
        &mut self,
        workload: &str,
        nemesis: &str,
        flags: &[String],
        shows: &str,
    ) -> Result<Done, Error> {
        let run = |pace| {
            let done = self.run(workload, nemesis, pace, flags);
            done.inspect_err(|_| print_line!("XX  {shows}"))
        };
        let mut done = run(QUICK)?;
        if done.verdict == RunVerdict::Unknown && !done.has_data_outside_disk() {
            done = run(SLOW)?;
        }
        let found = match workload {
            REGISTER => mistakes::find(
                done.stored
                    .history
                    .events()
                    .filter(|event| !calls::is_call(&event.f)),
                done.old_reads(),
            ),
            _ => mistakes::Found::default(),
        };
        self.refused += found.refused;
        self.report(shows, &done, &found.mistakes);
        Ok(done)
    }

    /// Notes the verdict of a step, and prints its result. The kinds of problems that earlier steps have shown are not
    /// explained again.
    fn report(&mut self, step: &str, done: &Done, mistakes: &[String]) {
        self.verdicts.push(done.verdict);

        let mark = if done.verdict == RunVerdict::Valid {
            "ok"
        } else {
            "XX"
        };
        print_line!("{mark}  {step}");
        // A mistake of the client explains the verdict, so it comes first.
        for problem in mistakes.iter().chain(&done.problems) {
            let kind = problem.split(':').next().unwrap_or(problem);
            // These two quote the output of an action, which is another one each time.
            let is_quote = [catalogue::EVIDENCE, catalogue::FAULTS.name].contains(&kind);
            match self
                .known
                .insert(if is_quote { problem } else { kind }.into())
            {
                true => print_line!("      {problem}"),
                false => print_line!("      {kind}: as above"),
            }
        }
        // The fault of a step need not be the cause of its failure.
        if let Some(first) = done
            .accounts
            .first()
            .filter(|first| first.account.detection.wrong.is_some())
        {
            print_line!("      {}", report::headline(&first.account.detection));
        }
        if done.verdict != RunVerdict::Valid {
            print_line!("      see {}", done.folder.join("report.html").display());
        }
        if let Some(lines) = &done.fatal_lines
            && self.known.insert(catalogue::FATAL_LINES.name.into())
        {
            print_line!("--  {lines}");
        }
    }

    /// Runs a workload for each verb that the steps have not used yet.
    fn further_verbs(&mut self, usable: &[&dyn Workload], can: &Capabilities) -> Result<(), Error> {
        let mut tried = BTreeSet::from(["read", "write", "cas"]);
        if can.speaks("write") && !can.speaks("delete") {
            print_line!("--  the client has no delete, so no key is ever deleted");
        }
        for workload in usable {
            let verbs = workload.verbs_for(&|verb| can.speaks(verb)).iter().copied();
            let new: Vec<&str> = verbs.filter(|verb| tried.insert(verb)).collect();
            if !new.is_empty() && workload.name() != self.workload {
                let (name, verbs) = (workload.name(), new.join(", "));
                self.step(
                    name,
                    "none",
                    &[],
                    &format!("the workload {name} is valid, with {verbs}"),
                )?;
            }
        }
        Ok(())
    }

    /// Restarts nodes with other values of `[vary]`.
    fn redraw(&mut self, can: &Capabilities) -> Result<(), Error> {
        let names = can.varied.at_restarts.join(",");
        if names.is_empty() {
            return Ok(());
        }

        let flags = [format!("--vary-at-restart={names}")];
        self.step(
            self.workload,
            "kill",
            &flags,
            "a node comes back with other values of [vary]",
        )
        .map(drop)
    }

    /// Kills a node of each service that has lasted through the run without faults.
    fn services(&mut self, calm: &StoredRun) -> Result<(), Error> {
        let layout = calm.plan.layout();
        for group in layout.groups().iter().filter(|_| layout.has_several()) {
            let (service, first) = (
                layout.service_of(group.nodes[0]),
                group.nodes[0].to_string(),
            );
            let is_end = |seen: &Observation| matches!(seen, Observation::Process { node, event, .. } if *node == first && event == "ended");
            if service.gets(FaultClass::Kill)
                && !service.spared
                && !calm.observations.iter().any(is_end)
            {
                let shows = format!(
                    "a node of the service {} is killed, and comes back",
                    group.name
                );
                self.with_fault(&format!("kill:one:service={}", group.name), &shows)?;
            }
        }
        Ok(())
    }

    fn programs_and_actions(&mut self, can: &Capabilities) -> Result<(), Error> {
        for name in &can.programs {
            let shows = format!("the program {name} is killed alone, and the cluster recovers");
            self.with_fault(&format!("kill:one:program={name}"), &shows)?;
        }

        let is_alone = self.layout.size() == 1;
        for name in actions::faults(&can.actions) {
            if can.has_backups && name == BACKUP {
                continue;
            }
            if is_alone && name == actions::TRANSFER_LEADER {
                print_line!("--  {name} needs a second node, so it is not tried");
                continue;
            }

            let done = self.with_fault(name, &format!("the action {name} works"))?;
            let is_repair = can.actions[name].when.is_some();
            let own = |one: &&Injection| one.fault == name && one.is_by_operator() == is_repair;
            let tries: Vec<&Injection> = done.stored.injections.iter().filter(own).collect();
            match tries.iter().find_map(|one| one.effect.as_deref()) {
                Some(effect) => print_line!("      {effect}"),
                None if tries.is_empty() => {
                    print_line!("--  the cluster never needed {name}, so it did not run")
                }
                None => {}
            }
        }

        if can.has(Capability::Membership) && is_alone {
            print_line!("--  membership needs more nodes, so it is not tried");
        } else if can.has(Capability::Membership) {
            let shows = "a member is removed and comes back";
            self.with_fault("membership:remove-one", shows)?;
            if can.actions.contains_key(actions::DEMOTE_MEMBER) {
                self.with_fault(
                    "membership:demote-one",
                    "a voter becomes a learner and votes again",
                )?;
            }
            if can.actions.contains_key(actions::SET_VOTERS) {
                self.with_fault("membership:replace", "the voters are replaced")?;
            }
        }
        Ok(())
    }
}

/// Counts the operations of each kind that succeeded.
fn verbs(stored: &StoredRun) -> Vec<RunVerdict> {
    let mut succeeded: BTreeMap<String, u64> = BTreeMap::new();
    for event in stored
        .history
        .events()
        .filter(|event| event.kind == Kind::Ok)
    {
        *succeeded.entry(event.f.to_string()).or_default() += 1;
    }
    let count = |verb: &&str| succeeded.get(*verb).copied().unwrap_or(0);
    (["read", "write", "cas"].iter())
        .map(|verb| match count(verb) {
            0 if *verb == "cas" && !stored.plan.target.verbs.iter().any(|known| known == verb) => {
                print_line!("--  the client has no cas, which counter, queue and lock need");
                RunVerdict::Valid
            }
            0 => {
                print_line!(
                    "XX  no {verb} succeeded: compare client.{verb} with what the database expects"
                );
                RunVerdict::Unknown
            }
            count => {
                print_line!("ok  {count} operations of kind {verb} succeeded");
                RunVerdict::Valid
            }
        })
        .collect()
}

/// Names the checks of the file that have passed. The step has reported the others.
fn own_checks(stored: &StoredRun) {
    let results = stored.ending.iter().flat_map(|ending| &ending.checks);
    for (name, _) in results.filter(|(_, result)| result.valid == Valid::Yes) {
        print_line!("ok  the check {name} passes");
    }
}

fn leader(stored: &StoredRun) {
    if stored.has_leader() {
        print_line!("ok  the leader is found");
    } else if stored.plan.stimulus.nodes > 1 && stored.plan.promised().stale_reads != When::Always {
        // The user may have forgotten `[leader]`. But a single node has no leader, nor do most eventually consistent stores.
        print_line!("--  no leader is known: faults on the leader choose a random node");
    }
}

impl Trials<'_> {
    /// Runs the harness once, as a process of its own, and reads what it reports.
    fn run(
        &self,
        workload: &str,
        nemesis: &str,
        pace: Pace,
        flags: &[String],
    ) -> Result<Done, Error> {
        let cannot = |error: std::io::Error| {
            Error::new(exit::INTERNAL, format!("cannot start a run: {error}"))
        };
        let mut command = Command::new(std::env::current_exe().map_err(cannot)?);
        command
            .args(["--system", &self.system, "--workload", workload])
            .args(["--nemesis", nemesis, "--time", pace.length])
            .args(["--interval", pace.interval])
            .args(flags)
            .args(["--json-lines", "--out"])
            .arg(&self.args.out);
        if !flags.iter().any(|flag| flag == "--rate") {
            command.args(["--rate", "200"]);
        }
        // The file may have more replicas than the flag takes.
        if !self.layout.has_several() && self.layout.size() <= 9 {
            command.args(["--nodes", &self.layout.size().to_string()]);
        }
        if let Some(binary) = &self.args.binary {
            command.arg("--binary").arg(binary);
        }
        let output = command.output().map_err(cannot)?;
        let code = output.status.code();
        let code = code.and_then(|code| u8::try_from(code).ok());
        let verdict = RunVerdict::from(code.unwrap_or(exit::INTERNAL));
        let folder = progress::folder(&String::from_utf8_lossy(&output.stdout));
        let errors = last_lines(&output.stderr, LINES).join("\n");
        // A cluster that did not start has a verdict, too, but no later step could work.
        let is_judged = |folder: &PathBuf| {
            !matches!(verdict, RunVerdict::Aborted(_)) && folder.join(records::ENDING).is_file()
        };
        let Some(folder) = folder.filter(is_judged) else {
            // The caller names the program, too.
            let text = match errors.trim_start_matches("ordeal: ") {
                "" => format!(
                    "the run with --nemesis {nemesis} ended with {} and printed no error: see {}",
                    output.status,
                    self.args.out.display()
                ),
                errors => errors.into(),
            };
            return Err(Error::new(verdict, text));
        };
        let judged = load::verdict(&folder)?;
        let failed = judged.verdicts.iter();
        let failed = failed.filter(|verdict| verdict.valid != Valid::Yes);
        let names = NodeNames::new(&self.layout);
        let mut liveness = Liveness::of(&judged.verdicts);
        for breach in &mut liveness.breaches {
            breach.words = names.in_sentence(&breach.words);
        }

        let stored = StoredRun::read(&folder)?;
        Ok(Done {
            verdict,
            fatal_lines: verdict::record::fatal_lines(&judged, &stored.plan),
            problems: failed
                .map(|verdict| {
                    format!(
                        "{}: {}",
                        catalogue::label(verdict, &stored.plan.contract.checks),
                        checks::plain(&names.in_summary(verdict))
                    )
                })
                .collect(),
            stored,
            accounts: account::read(&folder),
            liveness,
            folder,
        })
    }
}
