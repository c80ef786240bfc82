//! Prepares the runs of the table: one for each fault and each database.

use std::ffi::OsString;
use std::path::PathBuf;

use sandbox::isolation::Wanted;

use crate::commands::args::plan::named;
use crate::commands::args::{self, TableArgs};
use crate::run::options::RunOptions;
use nemesis::faults::{self, FAULTS, survivable};
use nemesis::support;

use console::exit::{self, Error};

/// One fault on one database.
pub struct Cell {
    /// Database as the user named it.
    pub system: String,
    /// Name of the fault.
    pub fault: String,
    /// The run, or the reason why the fault cannot act.
    pub run: Result<Box<RunOptions>, String>,
}

impl Cell {
    /// Returns the name of the run in the journal.
    pub fn name(&self) -> String {
        format!("{} {}", self.system, self.fault)
    }

    /// Returns the parent folder of the run, relative to the folder of the table.
    pub fn folder(&self) -> PathBuf {
        folder(&self.system, &self.fault)
    }
}

fn folder(system: &str, fault: &str) -> PathBuf {
    [&records::short_name(system), fault].iter().collect()
}

/// Prepares all cells, sorted by database.
///
/// # Errors
/// A flag is wrong: exit code 64. A database is not installed: exit code 66.
pub fn of(args: &TableArgs) -> Result<Vec<Cell>, Error> {
    let faults = wanted(args)?;
    if args.binary.is_some() && args.system.len() > 1 {
        let text = "--binary is the program of one system: name a single --system with it";
        return Err(Error::new(exit::USAGE, text));
    }
    let mut cells = Vec::new();
    for (at, name) in args.system.iter().enumerate() {
        if args.system[..at].contains(name) {
            let text = format!("--system names {name} twice: once is enough");
            return Err(Error::new(exit::USAGE, text));
        }
        let system = &*databases::named(name)?;
        // A run without faults finds the usual links of this database.
        let links = options(args, name, "none", args.links.as_deref())?
            .plan
            .target
            .links;
        let sandbox = named("--sandbox", &args.sandbox, &Wanted::NAMED)?;
        let nodes = args.nodes.min(system.capabilities().max_nodes);
        for fault in &faults {
            let acts = match faults::check_name(fault, &support::actions(system)) {
                Ok(()) => support::check(faults::record(fault), system, nodes, links, sandbox)
                    .map_err(|unsupported| unsupported.reason),
                Err(_) => Err("it has no such action".into()),
            };
            let run = match acts {
                Ok(()) => {
                    let run = options(args, name, fault, Some(links.name()))?;
                    Ok(Box::new(run))
                }
                Err(reason) => Err(reason),
            };
            cells.push(Cell {
                system: name.clone(),
                fault: fault.clone(),
                run,
            });
        }
    }
    Ok(cells)
}

/// Returns the faults that the user chose, in the order of the list of all faults.
fn wanted(args: &TableArgs) -> Result<Vec<String>, Error> {
    let systems = args.system.iter().map(|name| databases::named(name));
    let systems = systems.collect::<Result<Vec<_>, _>>()?;
    let mut actions: Vec<&str> = systems
        .iter()
        .flat_map(|system| support::actions(&**system))
        .collect();
    actions.sort_unstable();
    actions.dedup();
    for name in &args.nemesis {
        faults::check_name(name, &actions).map_err(|text| Error::new(exit::USAGE, text))?;
    }
    let built_in: Vec<&str> = match args.nemesis.is_empty() {
        true => survivable().map(|fault| fault.name).collect(),
        false => FAULTS.iter().map(|fault| fault.name).collect(),
    };
    let names = built_in.into_iter().chain(actions).map(String::from);
    Ok(names
        .filter(|name| args.nemesis.is_empty() || args.nemesis.contains(name))
        .collect())
}

/// Returns the options of one run.
fn options(
    args: &TableArgs,
    system: &str,
    fault: &str,
    links: Option<&str>,
) -> Result<RunOptions, Error> {
    let most = databases::named(system)?.capabilities().max_nodes;
    let (time, nodes, rate) = (
        args.time.as_secs_f64().to_string(),
        args.nodes.min(most).to_string(),
        args.rate.to_string(),
    );
    let mut words: Vec<OsString> = Vec::new();
    for (flag, value) in [
        ("--system", system),
        ("--nemesis", fault),
        ("--time", &time),
        ("--nodes", &nodes),
        ("--rate", &rate),
        ("--sandbox", &args.sandbox),
        ("--keep", "failed"),
    ] {
        words.extend([flag.into(), value.into()]);
    }
    if let Some(links) = links {
        words.extend(["--links".into(), links.into()]);
    }
    let out = args.out.join(folder(system, fault));
    words.extend(["--out".into(), out.into()]);
    if let Some(binary) = &args.binary {
        words.extend(["--binary".into(), binary.into()]);
    }
    args::one_of_many(words)
}
