//! Findings in words. The page, the terminal, JUnit and GitHub's summary share these sentences.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::failures::Needs;
use crate::failures::with_exception_names;
use crate::findings::control::{Claim, Control};
use crate::findings::experiment::{Experiment, Question};
use crate::findings::finding::{Finding, Sighting, State};
use crate::findings::reduction::{self, Reduction};
use crate::findings::summary::Summary;
use console::counts::counted;
use console::program::{self, quoted_path};
use records::plan::{Plan, ScheduledFault, Spared, Stimulus};

/// Name of the directory that has a directory for each finding.
pub const DIRECTORY: &str = "findings";
/// Most faults of a plan that a sentence lists.
const MOST_LISTED: usize = 3;

/// Returns the directory of the finding with this ID, relative to the campaign's.
pub fn directory(id: &str) -> PathBuf {
    // The ID may come from a file, and must not lead elsewhere.
    let name = id.replace(['/', '.'], "-");
    Path::new(DIRECTORY).join(if name.is_empty() { "-" } else { &name })
}

/// Describes the size of a plan: `1 fault, 3 nodes, 4 s`.
pub fn size(plan: &Plan) -> String {
    let sequences = reduction::sequences(&plan.stimulus);
    if !sequences.is_empty() {
        let steps: usize = sequences.iter().map(|sequence| sequence.steps.len()).sum();
        return format!(
            "{} with {}, {}",
            counted(sequences.len(), "sequence"),
            counted(steps, "step"),
            counted(plan.stimulus.nodes, "node")
        );
    }

    let faults = counted(
        plan.stimulus.schedule.len().max(plan.stimulus.specs.len()),
        "fault",
    );
    format!(
        "{faults}, {}, {:.0} s",
        counted(plan.stimulus.nodes, "node"),
        plan.stimulus.time.as_secs_f64().ceil()
    )
}

/// Describes what sets an experiment apart: `with wal kept intact`.
pub(super) fn condition(experiment: &Experiment) -> String {
    let plan = &experiment.case.plan;

    match (&experiment.question, &plan.stimulus.schedule[..]) {
        (Question::Control(control), _) => control.condition().into(),
        (Question::Cause(_), _) => trial(&plan.stimulus),
        (Question::Reduce(Reduction::Steps(_, smaller)), _) => smaller.change.clone(),
        (_, [only]) => format!("with {} ({})", size(plan), only.spec.fault),
        _ => format!("with {}", size(plan)),
    }
}

fn trial(stimulus: &Stimulus) -> String {
    if let Spared::Only(files) = &stimulus.milder.spared_names {
        return format!("with the directory of {} synced", files_in_words(files));
    }

    match &stimulus.milder.spared {
        _ if stimulus.traced_files.is_some() => "with the calls on its files traced".into(),
        _ if stimulus.milder.never_tears => "without torn writes".into(),
        Spared::Only(files) => format!("with {} kept intact", files_in_words(files)),
        Spared::AllBut(files) => format!("with losses only in {}", files_in_words(files)),
        Spared::Nothing => "with losses in any file".into(),
    }
}

fn files_in_words(files: &[String]) -> String {
    match files.len() {
        0..=MOST_LISTED => files.join(", "),
        count => format!("{count} kinds of files"),
    }
}

/// Describes runs that lack these needs: `without kill or term`.
pub(super) fn without(needs: &Needs) -> String {
    let describe = |need: Needs| {
        if !need.files.is_empty() {
            format!(
                "with {} kept intact",
                files_in_words(&Vec::from_iter(need.files))
            )
        } else if !need.faults.is_empty() {
            format!("without {}", Vec::from_iter(need.faults).join(", "))
        } else {
            "with three nodes".into()
        }
    };
    Vec::from_iter(needs.parts().into_iter().map(describe)).join(", or ")
}

/// Describes a fault of a schedule.
pub fn fault(fault: &ScheduledFault) -> String {
    match &fault.drawn {
        Some(drawn) => drawn.description.clone(),
        None => fault.spec.to_string(),
    }
}

/// Prints `2026-03-01, version 3.4.16, commit=1a2b`.
impl fmt::Display for Sighting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let day = self.utc.as_deref().and_then(|utc| utc.split('T').next());
        f.write_str(day.unwrap_or("an earlier night"))?;

        if !self.versions.is_empty() {
            write!(f, ", version {}", self.versions.join(" to "))?;
        }
        self.labels
            .iter()
            .try_for_each(|(name, value)| write!(f, ", {name}={value}"))
    }
}

impl Finding {
    /// Describes it in a line, which stays the same over nights.
    pub fn title(&self) -> String {
        let mut symptom = self.symptom().clone();
        if let Some(pattern) = &self.varying {
            symptom.key = pattern.to_string();
        }
        with_exception_names(&symptom.title(), self.failure.evidence())
    }

    /// Returns its directory, relative to the campaign's.
    pub fn directory(&self) -> PathBuf {
        directory(&self.id)
    }

    /// Returns the command that repeats it. `out` is the campaign's directory.
    pub fn command(&self, out: &Path) -> String {
        format!(
            "{} --replay {}",
            program::name(),
            quoted_path(&out.join(self.directory()))
        )
    }

    /// Says what the repeats have shown. `None` if it was seen tonight.
    pub fn absence(&self) -> Option<String> {
        if self.is_seen() {
            return None;
        }

        let passes = counted(self.passes, "valid replay");
        let mut sentence = match (&self.misfit, self.passes_missing()) {
            (Some(misfit), _) => {
                format!("Not replayed, because its plan no longer fits: {misfit}.")
            }
            _ if self.state() == State::Gone => {
                format!(
                    "Gone after {passes}; an unfixed bug would pass that often with a probability below 5 %."
                )
            }
            (None, Some(_)) if self.is_unchanged => format!(
                "Not seen in {passes}, but it cannot be gone: the programs, the system file, the commands and the flags are those with which it last failed. If you have changed something else, add --assume-changed."
            ),
            (None, Some(missing)) => {
                format!("Not seen in {passes}; it is gone after {missing} more.")
            }
            (None, None) => format!(
                "It never reproduced, and was not seen for {}.",
                counted(self.runs_since, "run")
            ),
        };
        if self.tonight.inconclusive > 0 {
            let repeats = counted(self.tonight.inconclusive, "replay");
            let reason = self.doubt.as_ref().map(|doubt| format!(": {doubt}"));
            sentence += &format!(" {repeats} proved nothing{}.", reason.unwrap_or_default());
        }
        Some(sentence)
    }

    /// Describes the smallest run and its rate. `None` if nothing was repeated.
    pub fn reproduction(&self) -> Option<String> {
        let plan = &self.examination.smallest()?.plan;
        let rate = Some(self.examination.reproduced()).filter(|rate| rate.tries > 0)?;
        if rate.failed == 0 {
            return Some(format!(
                "The failure did not recur in {}. It still counts, because the failed run is evidence enough.",
                counted(rate.tries, "replay")
            ));
        }

        let mut sentence = format!("Smallest run: {}; fails in {rate}.", size(plan));
        if let Spared::Only(files) = &plan.stimulus.milder.spared {
            let files = files_in_words(files);
            sentence += &format!(
                " This run fsyncs {files} before each power loss, so that another bug does not interfere."
            );
        }
        if (1..=MOST_LISTED).contains(&plan.stimulus.schedule.len()) {
            // A schedule has roles, such as the leader, even where the database has none.
            let mut faults: Vec<String> = match &self.example().account {
                Some(account) => account
                    .faults
                    .iter()
                    .map(|fault| fault.words.clone())
                    .collect(),
                None => plan.stimulus.schedule.iter().map(fault).collect(),
            };
            faults.dedup();
            if !faults.is_empty() {
                sentence += &format!(" Faults: {}", faults.join("; "));
            }
        }
        Some(sentence)
    }

    /// Names the mildest conditions under which it is known to fail. `None` if no experiment has shown milder ones.
    pub fn mildest_conditions(&self) -> Option<&'static str> {
        let stimulus = &self.examination.smallest()?.plan.stimulus;
        let has_faults =
            !stimulus.schedule.is_empty() || !stimulus.specs.is_empty() || stimulus.crash_states;

        if !has_faults || self.examination.fails_under(Control::NoFaults) {
            Some("No fault is needed: the load alone is enough.")
        } else if self.examination.fails_under(Control::NoCrash) {
            Some("No node needs to crash: a pause is enough.")
        } else if self.examination.fails_under(Control::KilledProcess) {
            Some("A killed process is enough, so no missing fsync is to blame.")
        } else {
            None
        }
    }

    /// Says that experiments are still to come. `None` if its examination has ended, or has not begun.
    pub fn unfinished(&self) -> Option<String> {
        let has_begun = self.examination.reproduced().tries > 0;
        let is_open = has_begun && !self.examination.experiments().is_empty();

        is_open.then(|| "The experiments on this failure are not finished. `ordeal shrink` continues them, and so does the campaign's next night, unless you accept it as a known failure.".into())
    }

    /// Names the suspected files, and gives the counts of each experiment that has begun and has no answer yet.
    pub fn counts_so_far(&self) -> Vec<String> {
        let open = self.examination.experiments().iter();
        let counts = open
            .filter(|experiment| experiment.case.rate.tries > 0)
            .map(|experiment| {
                let rate = experiment.case.rate;
                format!(
                    "Not finished: so far, {rate} have failed {}.",
                    condition(experiment)
                )
            });

        self.suspected_files().into_iter().chain(counts).collect()
    }

    /// Names the files that the search for the cause has not cleared. `None` once it has a proof, or if they are many.
    fn suspected_files(&self) -> Option<String> {
        let inquiry = self.examination.inquiry();
        let files = inquiry
            .filter(|inquiry| inquiry.cause().is_none())?
            .suspects();

        (1..=MOST_LISTED).contains(&files.len()).then(|| {
            format!(
                "Likely, but not proven yet: it needs a loss in {}.",
                files.join(" or ")
            )
        })
    }

    /// Says which words of its key are data. `None` unless repeats have shown that.
    pub fn variation(&self) -> Option<String> {
        let sentence =
            "The text at … differs between runs, so Ordeal ignores it when it groups failures.";
        self.varying.as_ref().map(|_| sentence.into())
    }

    /// Says what tonight's audits have shown. `None` if none had a verdict.
    pub fn audit(&self) -> Option<String> {
        let rate = Some(self.audits.rate).filter(|rate| rate.tries > 0)?;
        let condition = without(&self.audits.lacked);

        Some(if rate.failed == 0 {
            format!(
                "It did not show in {} {condition}, so no second bug seems to share its symptom.",
                counted(rate.tries, "experiment")
            )
        } else {
            format!(
                "One of its runs was replayed {condition}, and still failed. That is another bug, with a finding of its own."
            )
        })
    }

    /// Says when it was first and last seen. `None` if it is new.
    pub fn sightings(&self) -> Option<String> {
        self.before
            .map(|_| format!("First seen: {}. Last seen: {}.", self.first, self.last))
    }
}

impl Summary<'_> {
    /// Returns `new, in 5 runs: an acknowledged write is lost`.
    pub fn heading(&self, finding: &Finding) -> String {
        let runs = match finding.tonight.seen {
            0 => "not seen".into(),
            seen => format!("in {}", counted(seen, "run")),
        };
        let has_other_systems = self.runs.iter().any(|run| run.system != finding.system);
        let system = if has_other_systems {
            format!(" of {}", self.name_of(&finding.system))
        } else {
            String::new()
        };

        format!(
            "{}, {runs}{system}: {}",
            self.label(finding),
            finding.title()
        )
    }

    /// Returns the few lines below a finding's heading.
    pub fn details(&self, finding: &Finding) -> Vec<String> {
        let mut lines = Vec::from_iter(finding.absence());

        if let Some(entry) = finding.entry(self.known) {
            lines.push(format!("Reason: {}", entry.reason));
        } else if finding.is_seen() {
            lines.extend(finding.examination.claims().iter().map(Claim::sentence));
            lines.extend(finding.reproduction());
            lines.extend(finding.unfinished());
        }

        let uncovered = finding
            .failures()
            .find_map(|failure| self.known.why_not_covered(failure));
        lines.extend(uncovered.map(String::from));
        lines.extend(finding.variation());
        lines.extend(finding.audit());
        let later = self.later_symptoms(finding).into_iter();
        lines.extend(later.map(|symptom| format!("Only seen after it: {symptom}")));

        lines.extend(self.night.avoidance_of(finding, self.known));
        lines.extend(finding.sightings());
        lines
    }

    /// Describes each symptom that tonight's runs have had only after this finding.
    pub fn later_symptoms(&self, finding: &Finding) -> Vec<String> {
        let seen = self
            .listed_on(finding)
            .into_iter()
            .filter(|later| later.is_seen());

        let describe = |later: &Finding| {
            let runs = counted(later.tonight.seen, "run");
            let remark = if later.fails(self.known) {
                "; it may be another bug"
            } else {
                ""
            };

            format!("{} (in {runs}{remark})", later.title())
        };
        seen.map(describe).collect()
    }
}
