//! `ordeal list …`: prints the available faults, workloads, databases and planted bugs.

use std::sync::Arc;

use databases::Database;
use nemesis::faults::{self, Fault};
use nemesis::{needs, schedule, support};

use console::closest::no_such;
use console::exit::{self, Error};
use console::stdout::print_line;

/// Prints the list `what`. `name` selects one entry, if the list supports that.
///
/// # Errors
/// The list or the entry does not exist: exit code 64.
pub fn print(what: &str, name: Option<&str>) -> Result<(), Error> {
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
        ("faults", None) => all_faults()?,
        ("faults", Some(name)) => match databases::named(name) {
            Ok(system) => actions(&[system]),
            Err(error) if databases::file::is_file(name) => return Err(error),
            Err(_) => one_fault(name)?,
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

/// Names those of the databases that the fault works with, with any kind of links.
pub fn systems(fault: &Fault, all: &[Arc<dyn Database>]) -> String {
    those(all, |system| {
        needs::way_on(fault, system.capabilities()).is_some()
    })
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

/// Prints a row for each fault: its name, what it needs, the databases it
/// works with, and what it does.
fn all_faults() -> Result<(), Error> {
    let all = databases::all()?;
    let row = |cells: [&str; 4]| {
        let [name, needs, systems, about] = cells;
        print_line!("{name:16} {needs:32} {systems:22} {about}");
    };
    row(["fault", "needs", "acts on", "what it does"]);
    for fault in faults::FAULTS {
        let systems = systems(fault, &all);
        let needs = needs::in_words(fault);
        row([fault.name, &needs, &systems, fault.about]);
    }
    actions(&all);
    print_line!("");
    print_line!("`ordeal list faults NAME` lists the settings of one fault.");
    print_line!(
        "`ordeal list faults SYSTEM` lists the actions of a shipped system or a system file."
    );
    Ok(())
}

/// Prints a row for each operator action of these databases, in the columns of the faults.
fn actions(systems: &[Arc<dyn Database>]) {
    for system in systems {
        for name in support::actions(&**system) {
            let about = system.capabilities().actions[name].about.as_deref();
            let about = about.unwrap_or(faults::record(name).about);
            let (needs, system) = ("an action of the system file", system.name());
            print_line!("{name:16} {needs:32} {system:22} {about}");
        }
    }
}

/// Prints the settings of one fault.
fn one_fault(name: &str) -> Result<(), Error> {
    let systems = databases::all()?;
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
            "" => "drawn".to_string(),
            default => default.to_string(),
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
        _ => {
            let known = ["faults", "schedules", "workloads", "systems", "bugs"];
            return Err(Error::new(exit::USAGE, no_such("list", what, &known)));
        }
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
