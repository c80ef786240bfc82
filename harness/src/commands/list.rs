//! `ordeal list …`: prints the available faults, workloads, databases and planted bugs.

use std::sync::Arc;

use databases::Database;
use nemesis::faults::{self, Fault};
use nemesis::{needs, schedule, support};
use sandbox::isolation::Wanted;

use crate::commands::args;
use console::closest::no_such;
use console::exit::{self, Error};
use console::stdout::print_line;

/// The lists that are meant for people.
const LISTS: [&str; 5] = ["faults", "schedules", "workloads", "systems", "bugs"];

/// Prints the list `what`. `name` selects one entry, if the list supports that. `system` is the value of
/// `--system`.
///
/// # Errors
/// The list or the entry does not exist: exit code 64.
pub fn print(what: Option<&str>, name: Option<&str>, system: Option<&str>) -> Result<(), Error> {
    let Some(what) = what else {
        let text = format!("say what to list: {}", LISTS.join(", "));
        return Err(Error::new(exit::USAGE, text));
    };
    if let Some(system) = system {
        return for_system(what, name, system);
    }

    let bugs = databases::STORE.planted_bugs();
    match (what, name) {
        ("bug-names", None) => bugs.all.iter().for_each(|bug| print_line!("{}", bug.name)),
        ("fault-names", None) => faults::FAULTS
            .iter()
            .for_each(|f| print_line!("{}", f.name)),
        ("bug-commands", None) => bugs
            .demonstrations
            .iter()
            .for_each(|shown| print_line!("{}", shown.bugs)),
        ("bugs-by-fault", None) => bugs
            .prove_a_fault
            .iter()
            .for_each(|name| print_line!("{name}")),
        ("bug-flags", Some(name)) => {
            let shown = bugs
                .demonstrations
                .iter()
                .find(|shown| shown.bugs == name)
                .ok_or_else(|| {
                    Error::new(
                        exit::USAGE,
                        format!("no command is known that shows '{name}': see `list bug-commands`"),
                    )
                })?;
            print_line!("--bug {} {}", shown.bugs, shown.flags);
        }
        ("faults", None) => all_faults(),
        ("faults", Some(name)) => match databases::named(name) {
            Ok(system) => faults_of(&*system)?,
            Err(error) if databases::file::is_file(name) => return Err(error),
            Err(_) => one_fault(name, &databases::all()?)?,
        },
        ("schedules", Some(name)) => {
            let unknown = || no_such("schedule", name, &schedule::names());
            let found = schedule::find(name);
            let found = found.ok_or_else(|| Error::new(exit::USAGE, unknown()))?;
            found.text.lines().for_each(|line| print_line!("{line}"));
        }
        _ => return table(what),
    }
    Ok(())
}

/// Prints the faults of one database, or the settings of the fault `name`.
fn for_system(what: &str, name: Option<&str>, system: &str) -> Result<(), Error> {
    if what != "faults" {
        let text = "--system works only with `ordeal list faults`: drop it";
        return Err(Error::new(exit::USAGE, text));
    }

    let system = databases::named(system)?;
    match name {
        Some(name) => one_fault(name, &[system])?,
        None => faults_of(&*system)?,
    }
    Ok(())
}

/// Names the databases that meet a condition, in few words. Empty if none does.
pub fn those(all: &[Arc<dyn Database>], meets: impl Fn(&dyn Database) -> bool) -> String {
    let names = |wanted: bool| -> Vec<&str> {
        let chosen = all.iter().filter(|system| meets(system.as_ref()) == wanted);
        chosen.map(|system| system.name()).collect()
    };
    match (names(true), names(false)) {
        (_, others) if others.is_empty() => "all".into(),
        (some, others) if others.len() < some.len() => format!("all but {}", others.join(", ")),
        (some, _) => some.join(", "),
    }
}

/// Prints a row for each fault.
fn all_faults() {
    fault_rows(faults::FAULTS.iter());
    print_line!("");
    print_line!("`ordeal list faults NAME` shows the settings of one fault.");
    print_line!(
        "`ordeal list faults --system SYSTEM` lists the faults that work with one database, and its operator actions."
    );
}

/// Prints the faults that a run of a database accepts by default, then those that need a flag, and then the operator actions.
fn faults_of(system: &dyn Database) -> Result<(), Error> {
    let can = system.capabilities();
    let nodes = args::nodes(None, system)?;
    let links = support::usual_links(system, Wanted::Auto);

    let all = faults::FAULTS.iter();
    let (accepted, refused): (Vec<&Fault>, Vec<&Fault>) = all
        .filter(|fault| needs::can_act_on(fault, can))
        .partition(|fault| support::way_in_run(fault, system, nodes, links).is_ok());
    fault_rows(accepted.into_iter());

    if !refused.is_empty() {
        let names = Vec::from_iter(refused.iter().map(|fault| fault.name));
        print_line!("");
        print_line!(
            "The default is --nodes {nodes} --links {}. These faults need more nodes or other links: {}.",
            links.name(),
            names.join(", ")
        );
    }

    let actions = support::actions(system);
    if !actions.is_empty() {
        print_line!("");
        print_line!(
            "Operator actions of {}, which --nemesis accepts like faults:",
            system.name()
        );
    }
    for name in actions {
        let about = can.actions[name].about.as_deref();
        print_line!("{name:16} {}", about.unwrap_or(faults::record(name).about));
    }
    Ok(())
}

fn fault_rows<'a>(faults: impl Iterator<Item = &'a Fault>) {
    print_line!("{:16} {:29} what it does", "fault", "needs");
    for fault in faults {
        print_line!(
            "{:16} {:29} {}",
            fault.name,
            needs::in_words(fault),
            fault.about
        );
    }
}

/// Prints the settings of one fault, or of an action of one of these databases.
fn one_fault(name: &str, systems: &[Arc<dyn Database>]) -> Result<(), Error> {
    let actions: Vec<&str> = systems
        .iter()
        .flat_map(|system| support::actions(&**system))
        .collect();
    faults::check_name(name, &actions).map_err(|problem| Error::new(exit::USAGE, problem))?;
    let fault = faults::record(name);
    print_line!("{name}: {}", fault.about);
    print_line!("needs {}", fault.needs);
    for setting in fault.all_settings() {
        let default = match setting.default {
            "" => setting.otherwise,
            default => default,
        };
        print_line!(
            "  {:10} {}; {} [default: {default}]",
            setting.name,
            setting.about,
            setting.kind
        );
    }
    if let Some(first) = fault.settings.first() {
        let first = first.name;
        print_line!("for example --nemesis {name}:{first}=…; the first setting needs no name");
    }
    Ok(())
}

fn table(what: &str) -> Result<(), Error> {
    let (systems, texts);
    let rows: Vec<(String, &str)> = match what {
        "workloads" => {
            let all = workloads::WORKLOADS.iter();
            let text = |work: &&dyn workloads::Workload| {
                let choices = [work.verbs()].into_iter().chain(work.alternative_verbs());
                let choices = Vec::from_iter(choices.map(|verbs| verbs.join(", ")));
                format!("{} (verbs: {})", work.about(), choices.join("; or "))
            };
            texts = all.clone().map(text).collect::<Vec<_>>();
            let names = all.map(|work| work.name().into());
            names.zip(texts.iter().map(String::as_str)).collect()
        }
        "schedules" => (schedule::NAMED.iter())
            .map(|schedule| (schedule.name.into(), schedule.about()))
            .collect(),
        "systems" => {
            systems = databases::all()?;
            let mut rows = Vec::new();
            for system in &systems {
                let (name, variants) = (system.name(), &system.capabilities().variants);
                rows.push((name.into(), system.about()));
                rows.extend(
                    variants
                        .iter()
                        .map(|(variant, about)| (format!("{name}:{variant}"), &about[..])),
                );
            }
            rows
        }
        "bugs" => {
            demonstrations();
            return Ok(());
        }
        _ => return Err(Error::new(exit::USAGE, no_such("list", what, &LISTS))),
    };
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    for (name, about) in rows {
        print_line!("{name:width$}  {about}");
    }
    Ok(())
}

/// Prints the planted bugs, and then the commands that find them.
fn demonstrations() {
    let bugs = databases::STORE.planted_bugs();
    let mut class = "";
    let mut rows: Vec<_> = bugs.all.iter().collect();
    rows.sort_by_key(|bug| (bug.class, bug.name));
    for bug in rows {
        if bug.class != class {
            class = bug.class;
            print_line!("{class}");
        }
        let (id, name, about) = (bug.id, bug.name, bug.about);
        print_line!("  {id} {name}: {about} ({})", bug.source);
    }
    print_line!("");
    print_line!("Commands that find them, at most a minute each:");
    for shown in bugs.demonstrations {
        let (bugs, flags) = (shown.bugs, shown.flags);
        print_line!("  cargo run -p harness -- --bug {bugs} {flags}");
    }
}
