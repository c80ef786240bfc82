//! The files of a campaign, and what it consists of.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// File name of the journal in the folder of a campaign.
pub const JOURNAL: &str = "campaign.jsonl";
/// File name of the copy of the known failures, which `ordeal merge` reads.
pub const KNOWN: &str = "known.copy.toml";
/// File name of the entries that a job offers for the known failures.
pub const OFFERED: &str = "offered-entries.toml";
/// First line of that file, by which Ordeal knows it as its own.
pub const OFFERED_HEADING: &str = "# Ordeal offers these entries. To accept a failure, copy its entry into your file for --known, and give the reason.";
/// File name of the page with all results.
pub const INDEX: &str = "index.html";
/// File name of the bug report in the directory of a finding.
pub const BUG_REPORT: &str = "report.md";
/// The picture of a failure, beside its bug report or among the plots of its run.
pub const PICTURE: &str = "failure.svg";
/// File name of the finding itself in its directory, which `--replay` reads.
pub const FINDING: &str = "finding.json";
/// File name of the faults of its smallest plan.
pub const SCHEDULE: &str = "schedule.toml";
/// File name of the list of findings.
pub const FINDINGS: &str = "findings.json";
/// File name of the lists of reached and unreached functions.
pub const COVERAGE: &str = "coverage.json";
/// Default limit of a campaign's directory in megabytes. It fits a hosted CI runner.
pub const DISK_LIMIT_MB: u64 = 4000;

/// Description of a campaign in its journal. A campaign only continues if nothing of this has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// Name of the preset, or of the campaign file without its ending.
    pub name: String,
    /// Databases under test.
    pub systems: Vec<String>,
    /// Names of the workloads.
    pub workloads: Vec<String>,
    /// Values of `--nemesis`, one for each run of a round.
    pub faults: Vec<String>,
    /// Other flags of each run.
    pub flags: Vec<String>,
    /// Number of runs of each combination. `None` if the budget limits them.
    pub rounds: Option<u32>,
    /// Checksums of the system files.
    pub files: Vec<u32>,
    /// Digest of the labels and the programs. `None` if the description leaves them open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tested: Option<u32>,
    /// Part of the campaign that this machine does. `None` for all of it.
    pub shard: Option<Shard>,
    /// Combinations that cannot run on this machine, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<(String, String)>,
}

impl Description {
    /// Returns what all its shards have in common, wherever their machines keep the files.
    #[must_use]
    pub fn without_machine(&self) -> Description {
        let file_name = |path: &str| path.rsplit('/').next().unwrap_or(path).to_owned();
        let flag = |flag: &String| match flag.split_once('=') {
            Some((name, value)) => format!("{name}={}", file_name(value)),
            None => flag.clone(),
        };

        Description {
            systems: self
                .systems
                .iter()
                .map(|system| file_name(system))
                .collect(),
            flags: self.flags.iter().map(flag).collect(),
            // Each machine may have its own build and its own labels.
            tested: None,
            ..self.clone()
        }
    }
}

/// Part of a campaign: every `count`-th run, beginning with the run `index`, which counts from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shard {
    /// Number of this part, from 1.
    pub index: u32,
    /// Number of parts.
    pub count: u32,
}

impl Shard {
    /// Returns true if the run at this position belongs to the part. Positions begin with 0.
    pub fn has(self, position: usize) -> bool {
        position % self.count as usize == self.index as usize - 1
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let parts = text.split_once('/');
        let read =
            parts.and_then(|(index, count)| Some((index.parse().ok()?, count.parse().ok()?)));
        match read {
            Some((index, count)) if (1..=count).contains(&index) => Ok(Shard { index, count }),
            Some((_, count)) if count > 0 => Err(format!(
                "of {count} parts, the first is 1/{count} and the last is {count}/{count}"
            )),
            _ => Err("give the number of this part and that of all parts, such as 2/3".into()),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_divide_all_runs_among_them() {
        let shards = ["1/3", "2/3", "3/3"].map(|text| text.parse::<Shard>().unwrap());
        for position in 0..20 {
            let having = shards.iter().filter(|shard| shard.has(position));
            assert_eq!(having.count(), 1);
        }
        for wrong in ["0/3", "4/3", "1/0", "2", "a/b", ""] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
        let said = "4/3".parse::<Shard>().unwrap_err();
        assert!(said.contains("the last is 3/3"), "{said}");
    }
}
