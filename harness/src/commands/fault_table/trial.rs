//! Results of `ordeal table`: what each fault did to each database. They are stored in its journal.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use console::exit::{Error, RunVerdict};
use records::run::injection::Injection;
use records::run::run_end::RunEnd;

/// One fault on one database, a cell of the table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trial {
    /// Database as the user named it.
    pub system: String,
    /// Name of the fault.
    pub fault: String,
    /// Verdict of the run. `None` if the fault cannot act on this database.
    #[serde(rename = "exit_code")]
    pub verdict: Option<RunVerdict>,
    /// Folder of the run, relative to that of the table. `None` if the run has no report.
    pub run: Option<PathBuf>,
    /// What was measured, or the reason why nothing was.
    pub measured: Result<Measured, String>,
}

/// Measurements of a run with one kind of fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    /// Number of injected faults.
    pub injected: usize,
    /// Number of injected faults that had a measured effect.
    pub effective: usize,
    /// Number of injected faults that were healed.
    pub healed: usize,
    /// First measured effect. `None` if no fault had one.
    pub example: Option<String>,
    /// Time in nanoseconds from the last heal until the cluster had recovered. `None` if it did not
    /// recover in time.
    pub recovered_after_ns: Option<u64>,
}

impl Trial {
    /// Returns the verdict in words, or the reason why there is none.
    pub fn verdict(&self) -> &str {
        match (&self.measured, self.verdict) {
            (Err(why), _) => why,
            (Ok(_), verdict) => verdict.unwrap_or(RunVerdict::Unknown).word(),
        }
    }
}

impl Measured {
    /// Reads the measurements of the run in `folder`.
    ///
    /// # Errors
    /// Exit code 66 if the run's files are missing, 65 if they are damaged.
    pub fn of(folder: &Path) -> Result<Measured, Error> {
        let injections = records::run::load::injections(folder)?;
        let ending: RunEnd = records::read_json(&folder.join(records::ENDING))?;
        let count =
            |wanted: &dyn Fn(&Injection) -> bool| injections.iter().filter(|i| wanted(i)).count();
        let example = injections.iter().find_map(|i| i.effect.as_deref());
        // Take only the first sentence, because the last output of a node can be long.
        let example = example.map(|text| text.split(". ").next().unwrap_or(text).to_owned());
        Ok(Measured {
            injected: injections.len(),
            effective: count(&|i| i.effect.is_some()),
            healed: count(&|i| i.healed_ns.is_some() && i.error.is_none()),
            example,
            recovered_after_ns: ending.recovered_after_ns,
        })
    }

    /// Returns how many faults had an effect, and the first effect: `3 of 3: n2 was killed`.
    pub fn effects(&self) -> String {
        let example = self.example.as_deref().unwrap_or("nothing");
        format!("{} of {}: {example}", self.effective, self.injected)
    }

    /// Returns the recovery time in seconds, or `never`.
    pub fn recovery(&self) -> String {
        self.recovered_after_ns.map_or("never".into(), |after| {
            format!("{:.2} s", after as f64 / 1e9)
        })
    }
}
