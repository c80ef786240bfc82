//! Records of a campaign: what it consists of, and how each run ended.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::store::assertions::Assertion;
use crate::store::failures::{Known, RunFailure};
use crate::store::verdict::Figures;
use crate::util::exit;

/// File name of the journal in the folder of a campaign.
pub const JOURNAL: &str = "campaign.jsonl";
/// File name of the copy of the known failures, which `ordeal merge` reads.
pub const KNOWN: &str = "known.copy.toml";
/// File name of the page with all results.
pub const INDEX: &str = "index.html";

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
    /// Part of the campaign that this machine does. `None` for all of it.
    pub shard: Option<Shard>,
    /// Combinations that cannot run on this machine, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<(String, String)>,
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

/// Result of one run of a campaign.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    /// Database under test.
    pub system: String,
    /// Name of the workload.
    pub workload: String,
    /// Value of `--nemesis`.
    pub faults: String,
    /// Seed of the run.
    pub seed: u64,
    /// Exit code of the run.
    pub exit_code: u8,
    /// Summary of the worst check. If the run was not checked, the reason.
    pub sentence: String,
    /// Name of the run's folder. `None` if the run never began.
    pub run: Option<String>,
    /// Command that repeats the run.
    pub command: String,
    /// Number that runs have in common if their figures can be compared: they had the same settings,
    /// on a machine of the same size.
    pub setting: u32,
    /// Length of the run in seconds, with its preparation and its checks.
    pub took_s: f64,
    /// Time in seconds for which the campaign had been working at the end of the run.
    pub worked_s: f64,
    /// Figures of the run. `None` if no client worked.
    pub figures: Option<Figures>,
    /// Signatures of its failures. Journals of old versions have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<RunFailure>,
    /// Assertions that it was the first run to declare or to reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<Assertion>,
}

impl Record {
    /// Returns what the run tested, without its seed: `node register kill,pause`.
    pub fn combination(&self) -> String {
        format!("{} {} {}", self.system, self.workload, self.faults)
    }

    /// Returns true if the database failed: it broke a promise, did not recover, or lost a node.
    pub fn has_failed(&self) -> bool {
        exit::blames_database(self.exit_code)
    }
}

/// Returns the exit code of a campaign. It is 1 if any run was invalid, whatever else happened.
/// Without any run it is 2. A run with only known failures counts as valid.
pub fn exit_code<'a>(records: impl IntoIterator<Item = &'a Record>, known: &Known) -> u8 {
    let code = |record: &Record| known.code(record.exit_code, &record.failures);
    let codes: Vec<u8> = records.into_iter().map(code).collect();
    match codes.is_empty() {
        true => exit::UNKNOWN,
        false if codes.contains(&exit::INVALID) => exit::INVALID,
        false => exit::worst(codes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_run_outranks_whatever_else_happened() {
        let run = |exit_code| Record {
            system: String::new(),
            workload: String::new(),
            faults: String::new(),
            seed: 1,
            exit_code,
            sentence: String::new(),
            run: None,
            command: String::new(),
            setting: 0,
            took_s: 0.0,
            worked_s: 0.0,
            figures: None,
            failures: Vec::new(),
            assertions: Vec::new(),
        };
        let of = |codes: &[u8]| {
            let runs: Vec<Record> = codes.iter().map(|code| run(*code)).collect();
            super::exit_code(&runs, &Known::default())
        };
        assert_eq!(
            of(&[exit::INTERNAL, exit::INVALID, exit::VALID]),
            exit::INVALID
        );
        assert_eq!(of(&[exit::VALID, exit::NOT_LIVE]), exit::NOT_LIVE);
        assert_eq!(of(&[exit::VALID]), exit::VALID);
        assert_eq!(of(&[]), exit::UNKNOWN);
    }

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
