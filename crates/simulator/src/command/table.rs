//! Measures how soon the checks find each planted bug, and writes a short failing scenario for
//! each.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::process::ExitCode;

use node::bugs::{self, Bug};
use simulator::run;
use simulator::scenario::Scenario;
use simulator::shrink::shrink;

use super::{Arguments, spent};

/// CPU time in seconds within which a bug should be found.
const SOON: f64 = 5.0;

/// Result of one search for one bug.
struct Trial {
    /// Number of seeds until a check failed; `None` if none did.
    seeds: Option<u64>,
    simulated: f64,
    /// CPU time in seconds. Other programs on the machine do not change it.
    spent: f64,
    check: &'static str,
    reached: u64,
}

/// Runs one seed after the other until a check fails, or until the search has used up its seeds or
/// its time.
fn search(arguments: &Arguments, bug: Bug, from: u64) -> (Trial, Option<Scenario>) {
    bugs::replace(&[bug]);
    let begun = spent();
    let mut trial = Trial {
        seeds: None,
        simulated: 0.0,
        spent: 0.0,
        check: "",
        reached: 0,
    };
    let mut failing = None;
    for number in 1..=arguments.patience.unwrap_or(u64::MAX) {
        let scenario = arguments.scenario(from + number - 1);
        let outcome = run::run(&scenario, false);
        let violation = outcome.violation;
        trial.simulated += violation.as_ref().map_or(outcome.simulated, |v| v.at) as f64 / 1e9;
        trial.spent = (spent() - begun) as f64 / 1e9;
        if let Some(violation) = violation {
            trial.seeds = Some(number);
            trial.check = violation.check;
            failing = Some(scenario);
            break;
        }
        if arguments
            .search_time
            .is_some_and(|limit| trial.spent >= limit)
        {
            break;
        }
    }
    trial.reached = bugs::times_reached(bug);
    (trial, failing)
}

fn named(names: &str) -> impl Iterator<Item = (&'static str, Bug)> {
    let all = Bug::all().iter();
    all.filter(move |(name, _)| name.contains(names)).copied()
}

/// Prints the table. The exit code is 1 if some bug was not found in any trial.
pub(super) fn print(arguments: &Arguments, names: &str) -> ExitCode {
    println!("| bug | found | seeds | simulated s | CPU s | first check | reached |");
    println!("|---|---|---|---|---|---|---|");
    let (mut bugs, mut never, mut mostly, mut soon) = (0, 0, 0, 0);
    for (name, bug) in named(names) {
        // Each bug gets its own seeds, far from those of other bugs.
        let base = arguments.seeds.start + (bug as u64 + 1) * 10_000_000;
        let trials: Vec<Trial> = (0..arguments.trials)
            .map(|n| search(arguments, bug, base + n * 100_000).0)
            .collect();
        let found = trials.iter().filter(|trial| trial.seeds.is_some()).count();
        let mut checks: BTreeMap<&str, usize> = BTreeMap::new();
        for trial in trials.iter().filter(|trial| trial.seeds.is_some()) {
            *checks.entry(trial.check).or_default() += 1;
        }
        let mut checks: Vec<(usize, &str)> = checks.iter().map(|(c, n)| (*n, *c)).collect();
        checks.sort_by(|a, b| b.cmp(a));
        let checks: Vec<String> = checks
            .iter()
            .map(|(n, check)| format!("{check} {n}"))
            .collect();
        // A search without success would have needed longer than any other.
        let or_more = |found: f64, trial: &Trial| trial.seeds.map_or(f64::INFINITY, |_| found);
        let seeds = median(
            trials
                .iter()
                .map(|t| or_more(t.seeds.unwrap_or(0) as f64, t)),
        );
        let simulated = median(trials.iter().map(|t| or_more(t.simulated, t)));
        let spent = median(trials.iter().map(|t| or_more(t.spent, t)));
        bugs += 1;
        never += u64::from(found == 0);
        mostly += u64::from(found * 5 >= trials.len() * 4);
        soon += u64::from(spent < SOON);
        println!(
            "| {name} | {found} of {} | {} | {} | {} | {} | {} |",
            trials.len(),
            shown(seeds, 0),
            shown(simulated, 1),
            shown(spent, 2),
            checks.join(", "),
            trials.iter().map(|trial| trial.reached).sum::<u64>()
        );
    }
    bugs::replace(&[]);
    println!(
        "\n{mostly} of {bugs} found in at least 80 % of the trials; {soon} with a median below {SOON} s; \
         {never} not found in any trial"
    );
    ExitCode::from(u8::from(never > 0))
}

/// Returns a median as text. At least half of the searches gave up if it is infinite.
fn shown(median: f64, digits: usize) -> String {
    match median.is_finite() {
        true => format!("{median:.digits$}"),
        false => "-".to_owned(),
    }
}

fn median(numbers: impl Iterator<Item = f64>) -> f64 {
    let mut numbers: Vec<f64> = numbers.collect();
    numbers.sort_by(f64::total_cmp);
    numbers.get(numbers.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Reports whether the check fails in the scenario with the bug, and no check fails without it.
fn holds(bug: Bug, check: &str, scenario: &Scenario) -> bool {
    bugs::replace(&[bug]);
    let spoke = run::run(scenario, false).violation;
    bugs::replace(&[]);
    spoke.is_some_and(|violation| violation.check == check)
        && run::run(scenario, false).violation.is_none()
}

/// Writes a witness for each bug: a short scenario in which a check fails only with the bug. Lines
/// that are in the file already and still hold stay.
pub(super) fn write_witnesses(arguments: &Arguments, path: &Path) -> ExitCode {
    let known = std::fs::read_to_string(path).unwrap_or_default();
    let mut lines = String::new();
    let mut missed = 0;
    for (name, bug) in named("") {
        let line = known.lines().find_map(|line| {
            let (check, scenario) = line.strip_prefix(name)?.trim_start().split_once(' ')?;
            holds(bug, check, &scenario.parse().ok()?).then_some(line)
        });
        if let Some(line) = line {
            // Writing to a string cannot fail.
            let _ = writeln!(lines, "{line}");
            continue;
        }
        let mut from = arguments.seeds.start;
        let found = loop {
            let (trial, scenario) = search(arguments, bug, from);
            let Some(scenario) = scenario else { break None };
            let small = shrink(&scenario, trial.check, scenario.length, arguments.shrink);
            if holds(bug, trial.check, &small) {
                break Some((small, trial.check));
            }
            from = scenario.seed + 1;
        };
        match found {
            Some((scenario, check)) => {
                println!("{name}: {check}: {scenario}");
                let _ = writeln!(lines, "{name} {check} {scenario}");
            }
            None => {
                missed += 1;
                println!("{name}: not found");
            }
        }
    }
    bugs::replace(&[]);
    if let Err(error) = std::fs::write(path, lines) {
        eprintln!("cannot write {}: {error}", path.display());
        return ExitCode::from(73);
    }
    ExitCode::from(u8::from(missed > 0))
}
