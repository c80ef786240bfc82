//! Combines the databases, workloads and faults of a campaign.

use std::ffi::OsString;
use std::path::Path;

use crate::commands::args;
use crate::commands::campaign::file::CampaignFile;
use crate::commands::campaign::mistakes::Mistakes;
use crate::run;
use crate::run::options::RunOptions;
use crate::series::Draws;
use console::exit::{self, Error};
use databases::Database;
use nemesis::swarm;
use nemesis::{faults, support};
use records::faults::Power;
use records::plan::FaultSpec;
use records::plan::{Origin, Plan};
use records::run::calls;
use records::series::record::DRAWN_WORKLOAD;
use std::sync::Arc;
use verdict::keep::Keep;

/// A database, a workload and faults that are tested together.
pub struct Combination {
    /// Database under test.
    pub system: String,
    /// Name of the workload.
    pub workload: String,
    /// Value of `--nemesis`.
    pub faults: String,
    /// Options of its runs, apart from the seed.
    pub draws: Draws,
    /// Number that identifies the settings of its runs (see `Record::setting`).
    pub setting: u32,
}

impl Combination {
    /// Returns the same name as `Record::combination`. Seeds and journals depend on it.
    pub fn name(&self) -> String {
        format!("{} {} {}", self.system, self.workload, self.faults)
    }
}

/// All combinations of a campaign.
#[derive(Default)]
pub struct Combinations {
    /// Those that can run.
    pub all: Vec<Combination>,
    /// Those that cannot run here, each with the reason.
    pub left_out: Vec<(String, String)>,
}

/// Combines every database with every workload and every fault. `jobs` is the number of runs at the
/// same time.
///
/// # Errors
/// Something is not installed, or a flag does not fit a database. Prints all such mistakes. Exit code 69 if the
/// campaign has power losses, and this machine cannot simulate them.
pub fn combine(
    name: &str,
    file: &CampaignFile,
    out: &Path,
    keep: Keep,
    jobs: usize,
) -> Result<Combinations, Error> {
    let mut found = Combinations::default();
    let mut mistakes = Mistakes::new(name);
    for system in &file.systems {
        let options = |workload: &str, faults: &str, links: Option<&str>| {
            let mut flags = file.flags.clone();
            flags.push(format!("--system={system}"));
            if workload != DRAWN_WORKLOAD {
                flags.push(format!("--workload={workload}"));
            }
            flags.push(format!("--nemesis={faults}"));
            flags.push(format!("--keep={}", keep.name()));
            flags.extend(links.map(|links| format!("--links={links}")));
            let flags = flags.into_iter().map(OsString::from);

            let options = args::read_combination(flags.chain(["--out".into(), out.into()]))?;
            run::check_installed(&options)?;
            Ok::<_, Error>(options)
        };
        // A run without faults finds the usual links of this database, and what is not installed.
        let usual = databases::named(system).and_then(|database| {
            let spoken = database.capabilities().workloads();
            let mut spoken: Vec<&str> = spoken.map(|workload| workload.name()).collect();

            let first = spoken.first().copied().unwrap_or(DRAWN_WORKLOAD);
            // A flag may need a workload of the campaign.
            let mut others = file.workloads.iter();
            let calm = options(first, "none", None).or_else(|error| {
                others
                    .find_map(|other| options(other, "none", None).ok())
                    .ok_or(error)
            })?;
            let plan = &calm.plan;
            spoken.extend(plan.stimulus.commands.as_ref().map(|_| calls::WORKLOAD));
            let has_power = demand_power(file, &calm, &*database);
            Ok((spoken, plan.target.links.name(), has_power))
        });
        let (spoken, links, has_power) = match usual {
            Ok(usual) => usual,
            Err(error) => {
                mistakes.add(0, error);
                continue;
            }
        };
        has_power?;
        let has_links = file.flags.iter().any(|flag| flag.starts_with("--links="));
        let links = (!has_links).then_some(links);
        let is_swarm = |faults: &&String| *faults == swarm::NAME && file.draws_workloads;
        let (drawn, named): (Vec<&String>, Vec<&String>) = file.faults.iter().partition(is_swarm);
        let any = DRAWN_WORKLOAD.to_owned();
        // The default workload needs keys, which a queue or a lock service does not have.
        let lacks_default = file.draws_workloads && !spoken.contains(&file.workloads[0].as_str());
        let own: Vec<String> = spoken.iter().map(ToString::to_string).collect();
        let workloads = if lacks_default { &own } else { &file.workloads };
        let named = workloads.iter().map(|workload| (workload, &named));
        for (workload, all_faults) in [(&any, &drawn)].into_iter().chain(named) {
            if all_faults.is_empty() {
                continue;
            }
            if workload != DRAWN_WORKLOAD && !spoken.contains(&workload.as_str()) {
                let name = format!("{system} {workload}");
                let reason = "the clients of this system do not speak all its operations";
                found.left_out.push((name, reason.into()));
                continue;
            }
            for faults in all_faults {
                let mut names = faults.split(',').map(FaultSpec::name_in);
                if let Some(action) = names.find(|name| lacks_action(system, name)) {
                    let name = format!("{system} {workload} {faults}");
                    found
                        .left_out
                        .push((name, format!("it has no action {action}")));
                    continue;
                }
                match options(workload, faults, links) {
                    Ok(options) => found.all.push(Combination {
                        system: system.clone(),
                        workload: workload.clone(),
                        faults: faults.to_string(),
                        setting: setting(&options.plan, jobs),
                        draws: Draws::new(options),
                    }),
                    Err(error) if error.code == exit::UNAVAILABLE => {
                        let name = format!("{system} {workload} {faults}");
                        found.left_out.push((name, error.message));
                    }
                    Err(error) => mistakes.add(0, error),
                }
            }
        }
    }
    mistakes.refuse()?;
    Ok(found)
}

/// Refuses a campaign that would have to leave out its power losses, and pass without them.
fn demand_power(
    file: &CampaignFile,
    calm: &RunOptions,
    system: &dyn Database,
) -> Result<(), Error> {
    let specs = file.faults.iter().flat_map(|faults| faults.split(','));
    let cuts_power = specs.map(FaultSpec::name_in).any(|name| {
        name == swarm::NAME || faults::find(name).is_some_and(|fault| fault.power == Power::Lost)
    });
    if !cuts_power {
        return Ok(());
    }

    let mut flags = file.flags.iter();
    let keeps_power = flags.any(|flag| flag == "--crash-model=process");
    args::power::demand(&calm.plan, system, calm.sandbox, keeps_power)
}

/// Returns true for the name of an action that only other systems of the campaign have.
fn lacks_action(system: &str, name: &str) -> bool {
    let has =
        |system: Arc<dyn Database>| faults::check_name(name, &support::actions(&*system)).is_ok();
    !["none", swarm::NAME].contains(&name) && !databases::named(system).is_ok_and(has)
}

/// Returns a number that runs share if their figures can be compared.
fn setting(plan: &Plan, jobs: usize) -> u32 {
    let mut same = plan.clone();
    same.stimulus.seed = 0;
    same.target.binary = None;
    same.target.compose_variables.clear();
    same.origin = Origin::default();

    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let text = serde_json::to_string(&same).unwrap_or_default();
    crc32c::crc32c(format!("{cores} {jobs} {text}").as_bytes())
}
