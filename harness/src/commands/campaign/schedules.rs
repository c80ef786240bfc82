//! The runs of the schedules with which a campaign begins.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use crate::commands::args::schedule_file::ScheduleFile;
use crate::commands::args::{CampaignArgs, WITH_FINDING};
use crate::commands::campaign::file::CampaignFile;
use crate::commands::schedules;
use crate::series::Job;
use console::exit::Error;

/// The flags that schedules get from a campaign, beside those that the replay of a finding accepts. Other flags of the
/// campaign would change the tests.
const INHERITED: [&str; 5] = ["bug", "service", "pass-env", "sandbox", "links"];
/// Flags of a campaign that a schedule does not inherit, because these flags suit only some workloads or faults.
const NOT_INHERITED: [&str; 3] = ["upgrade-to", "isolation", "consistency-model"];

/// Returns the runs of the campaign's schedules, also those of other shards.
///
/// # Errors
/// As for [`schedules::read`].
pub fn plan(args: &CampaignArgs, campaign: &CampaignFile, out: &Path) -> Result<Vec<Job>, Error> {
    let Some(directory) = &campaign.schedules else {
        return Ok(Vec::new());
    };

    let mut seeds = BTreeSet::new();
    schedules::read(directory, |file| {
        // A file for another system is never skipped, because the campaign may only have another name for that system.
        let mut systems = Vec::from_iter(&campaign.systems);
        if systems.iter().any(|system| file.is_for(system)) {
            systems.retain(|system| file.is_for(system));
        }

        let mut jobs = Vec::new();
        for system in &systems {
            let mut words = words_for(file, campaign);
            words.extend([
                format!("--system={system}").into(),
                "--out".into(),
                out.into(),
            ]);
            let (mut flags, given) = file.join(&words)?;
            flags.keep = Some(args.keep);
            flags.labels.given.extend(args.labels.given.clone());

            // A finding knows its schedule by the seed, so that must stay the same over nights, and differ between files.
            let name = file.path.file_name().unwrap_or_default();
            let own_seed = flags.seed.filter(|seed| seeds.insert((*system, *seed)));
            flags.seed = own_seed.or(Some(crc32c::crc32c(name.as_encoded_bytes()).into()));

            let suffix = match systems[..] {
                [_] => String::new(),
                _ => format!(" on {}", records::short_name(system)),
            };
            jobs.push(schedules::job(
                file,
                &suffix,
                *flags,
                &given.without_conditional(),
            )?);
        }
        Ok(jobs)
    })
}

/// Returns the start of a command line for a file. Its own flags win, because its bug may need them.
fn words_for(file: &ScheduleFile, campaign: &CampaignFile) -> Vec<OsString> {
    let inherited = campaign.flags.iter().filter(|flag| {
        let name = flag[2..].split('=').next().unwrap_or_default();
        let is_inherited = INHERITED.contains(&name) || WITH_FINDING.contains(&name);
        name == "binary" || is_inherited && !NOT_INHERITED.contains(&name) && !file.sets(flag)
    });
    ["ordeal".into()]
        .into_iter()
        .chain(inherited.map(OsString::from))
        .collect()
}
