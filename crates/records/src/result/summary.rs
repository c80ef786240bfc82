//! Summaries of stored runs, for lists: plan, verdict and figures.

use std::fs;
use std::path::{Path, PathBuf};

use checker::Valid;
use serde::Serialize;

use crate::result::node_names::NodeNames;
use crate::result::verdict::{Figures, VerdictFile};
use console::exit::{self, Error, RunVerdict};

/// Summary of a stored run.
#[derive(Clone, Debug, Serialize)]
pub struct Summary {
    /// Name of the run's folder.
    pub name: String,
    /// Start of the run, such as `2026-11-23 04:39:08`. It is read from the folder's name, and
    /// empty if the name has no time.
    pub utc: String,
    /// Name of the database under test.
    pub system: String,
    /// Name of the workload.
    pub workload: String,
    /// Names of the faults, joined by commas.
    pub nemesis: String,
    /// Number of nodes.
    pub nodes: u64,
    /// Seed of all random choices.
    pub seed: u64,
    /// Names of the planted bugs, joined by commas.
    pub bugs: String,
    /// Replication mode. Empty if the plan does not contain it.
    pub replication: String,
    /// Result: `yes`, `unknown` or `no`. `none` if the run was not checked yet.
    pub valid: String,
    /// Verdict of the run, as its exit code. `None` if the run was not checked yet.
    #[serde(rename = "exit_code")]
    pub verdict: Option<RunVerdict>,
    /// Summary of the worst check, in one sentence.
    pub sentence: String,
    /// Figures of the run. `None` if the verdict has none.
    pub figures: Option<Figures>,
    /// True if the run has a report.
    pub report: bool,
}

/// Summarizes all runs in a folder, the newest first. Skips links, and folders that are not runs.
///
/// # Errors
/// Exit code 66 if the folder cannot be read.
pub fn all(folder: &Path) -> Result<Vec<Summary>, Error> {
    let entries = fs::read_dir(folder).map_err(|error| {
        let text = format!(
            "cannot read {}: {error}; name the directory given to --out",
            folder.display()
        );
        Error::new(exit::MISSING, text)
    })?;
    let mut runs: Vec<Summary> = entries
        .flatten()
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .filter_map(|entry| of(&entry.path()))
        .collect();
    runs.sort_by(|a, b| b.name.cmp(&a.name));
    Ok(runs)
}

/// Summarizes one run. `None` if the folder has no readable plan.
///
/// Damaged parts stay empty, so that one damaged run does not prevent the list of all others.
pub fn of(folder: &Path) -> Option<Summary> {
    let plan: serde_json::Value = crate::read_json(&folder.join(crate::PLAN)).ok()?;
    // Other programs write a file of this name too, and `ordeal prune` must not take their directories for runs.
    if !plan["workload"].is_string() || !plan["nemesis"].is_array() {
        return None;
    }

    let verdict: Option<VerdictFile> = crate::read_json(&folder.join(crate::VERDICT)).ok();
    let text = |field: &str| plan[field].as_str().unwrap_or_default().to_string();
    let list = |field: &str| {
        let names = plan[field].as_array().into_iter().flatten();
        let names: Vec<&str> = names.filter_map(|name| name.as_str()).collect();
        names.join(",")
    };
    let names =
        crate::run::load::plan(folder).map_or_default(|plan| NodeNames::new(&plan.layout()));
    let name = name_of(folder);
    let worst = verdict.as_ref().and_then(|file| file.verdicts.first());
    Some(Summary {
        utc: utc(&name),
        system: text("system"),
        workload: text("workload"),
        nemesis: list("nemesis"),
        nodes: plan["nodes"].as_u64().unwrap_or_default(),
        seed: plan["seed"].as_u64().unwrap_or_default(),
        bugs: list("bugs"),
        replication: text("replication"),
        valid: match verdict.as_ref().map(|file| file.valid) {
            Some(Valid::Yes) => "yes",
            Some(Valid::Unknown) => "unknown",
            Some(Valid::No) => "no",
            None => "none",
        }
        .into(),
        verdict: verdict.as_ref().map(|file| file.verdict),
        sentence: worst.map_or_else(
            || {
                "not checked: the run is still going, or stopped early (`ordeal check` checks it)"
                    .into()
            },
            |worst| names.in_summary(worst),
        ),
        figures: verdict.and_then(|file| file.figures),
        report: folder.join(crate::REPORT).is_file(),
        name,
    })
}

/// Returns the name of a folder. Follows links such as `latest`.
pub fn name_of(folder: &Path) -> String {
    let real: PathBuf = folder.canonicalize().unwrap_or_else(|_| folder.into());
    real.file_name()
        .map_or_else(String::new, |name| name.to_string_lossy().into_owned())
}

/// Converts the start of a folder's name: `20261123T043908Z-…` becomes `2026-11-23 04:39:08`.
fn utc(name: &str) -> String {
    let stamp = name.split('-').next().unwrap_or_default();
    let digits: String = stamp.chars().filter(char::is_ascii_digit).collect();
    if digits.len() != 14 || stamp.len() != 16 {
        return String::new();
    }
    let part = |from: usize, to: usize| digits.get(from..to).unwrap_or_default();
    format!(
        "{}-{}-{} {}:{}:{}",
        part(0, 4),
        part(4, 6),
        part(6, 8),
        part(8, 10),
        part(10, 12),
        part(12, 14)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::write_run as write;

    #[test]
    fn runs_are_listed_newest_first_and_nothing_else_is() {
        let folder = tempfile::tempdir().unwrap();
        write(
            folder.path(),
            "20261123T043908Z-node-register-kill-7",
            "yes",
        );
        write(
            folder.path(),
            "20261124T043908Z-node-register-kill-7",
            "none",
        );
        fs::create_dir(folder.path().join("notes")).unwrap();
        std::os::unix::fs::symlink(
            "20261123T043908Z-node-register-kill-7",
            folder.path().join("latest"),
        )
        .unwrap();
        let runs = all(folder.path()).unwrap();
        assert_eq!(runs.len(), 2);
        assert_eq!(runs[0].utc, "2026-11-24 04:39:08");
        assert_eq!(
            (runs[0].valid.as_str(), runs[1].valid.as_str()),
            ("none", "yes")
        );
        assert_eq!(runs[1].nemesis, "kill,pause");
        assert_eq!(all(Path::new("/nowhere")).unwrap_err().code, exit::MISSING);
    }
}
