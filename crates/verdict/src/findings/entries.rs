//! The entries that a night offers for the file of known failures. Each is as narrow as the evidence allows.

use std::collections::{BTreeMap, BTreeSet};

use crate::failures::{Entry, Failure, Needs, Offer, symptom_in_driver};
use crate::findings::control::Control;
use crate::findings::finding::Finding;
use crate::findings::presumed;
use crate::findings::summary::Summary;
use records::plan::culprits;
use records::result::failure::Circumstances;
use records::run::crash_states::Crash;
use records::run::observation::Harm;

/// Most narrower entries that are offered for one entry.
const MOST_NARROWER: usize = 10;

/// An entry of the user's that excuses several findings.
pub struct BroadEntry<'a> {
    /// The entry.
    pub entry: &'a Entry,
    /// IDs of the findings.
    pub ids: Vec<&'a str>,
    /// An entry for each of the first findings.
    pub narrower: Vec<String>,
}

impl BroadEntry<'_> {
    /// Returns `this entry excuses 2 findings: crash-1a2b, crash-3c4d`.
    pub fn clause(&self) -> String {
        let named = &self.ids[..self.narrower.len()];
        let more = if named.len() < self.ids.len() {
            ", …"
        } else {
            ""
        };

        format!(
            "this entry excuses {} findings: {}{more}",
            self.ids.len(),
            named.join(", ")
        )
    }
}

impl<'a> Summary<'a> {
    /// Returns the entry that would make a finding known. `None` unless it fails the job.
    pub fn offered_entry(&self, finding: &Finding) -> Option<String> {
        let mut all = finding.occurrences.iter();
        let unexcused = all.find(|occurrence| self.known.entry(&occurrence.failure).is_none())?;

        Some(self.entry_for(finding, &unexcused.failure, None))
    }

    /// Returns the entries that have excused several of tonight's findings.
    pub fn broad_entries(&self) -> Vec<BroadEntry<'a>> {
        // The addresses of the entries have the order of their file.
        let mut excused = BTreeMap::new();
        for &finding in self.findings.iter().filter(|finding| finding.is_seen()) {
            for failure in finding.failures() {
                let Some(entry) = self.known.entry(failure) else {
                    continue;
                };

                let (_, findings) = excused
                    .entry(std::ptr::from_ref(entry))
                    .or_insert((entry, Vec::<(&Finding, &Failure)>::new()));
                if findings
                    .last()
                    .is_none_or(|(last, _)| last.id != finding.id)
                {
                    findings.push((finding, failure));
                }
            }
        }

        let mut broad = Vec::new();
        for (entry, findings) in excused.into_values() {
            let symptoms =
                BTreeSet::from_iter(findings.iter().map(|(finding, _)| finding.symptom()));

            // Whoever writes a pattern for the key means all of its keys, and one for the line names the cause of a symptom.
            let is_meant = entry.has_key_pattern() && symptoms.len() == findings.len()
                || entry.line().is_some() && symptoms.len() == 1;
            if findings.len() < 2 || is_meant {
                continue;
            }

            let narrower = findings.iter().take(MOST_NARROWER);
            broad.push(BroadEntry {
                entry,
                ids: findings
                    .iter()
                    .map(|(finding, _)| finding.id.as_str())
                    .collect(),
                narrower: narrower
                    .map(|(finding, failure)| self.entry_for(finding, failure, Some(entry)))
                    .collect(),
            });
        }
        broad
    }

    /// Returns an entry that covers this failure of a finding, and the others that it had tonight.
    fn entry_for(&self, finding: &Finding, failure: &Failure, replaces: Option<&Entry>) -> String {
        let runs = || finding.failures().map(|other| &other.circumstances);

        let mut failure = failure.clone();
        if symptom_in_driver(&failure).as_ref() == Some(finding.symptom()) {
            failure.symptom = finding.symptom().clone();
        }

        failure.circumstances.faults = faults_of_which_each_run_had_one(finding);
        for run in runs() {
            failure
                .circumstances
                .clues
                .retain(|clue| run.clues.contains(clue));
        }

        let mut needs = finding.needs();
        needs.files = finding.culprit_files();
        if !runs().all(|run| needs.are_met_by(run)) {
            needs.files.clear();
        }

        // Another server of the node may have lost its own copy of a culprit.
        let is_copy = |lost: &&String| {
            let any = |relates: fn(&str, &str) -> bool| {
                needs.files.iter().any(|file| relates(file, lost))
            };
            any(culprits::is_same_kind) && !any(culprits::covers)
        };
        let copies = Vec::from_iter(
            runs()
                .flat_map(|run| &run.damaged_files)
                .filter(is_copy)
                .cloned(),
        );
        needs.files.extend(copies);

        if needs.files.is_empty() {
            needs.files = self.own_suspects(finding);
        }

        // No list of files would excuse it.
        let mut since_writes = failure.circumstances.damaged_since_writes.iter();
        if since_writes.any(Vec::is_empty) || self.known.why_not_covered(&failure).is_some() {
            needs.files.clear();
        }

        presumed::add_power_loss(finding, &mut needs);
        if needs.files.is_empty() && crate::failures::is_wrong_dump(&failure.symptom) {
            let damaged = runs().flat_map(|run| &run.damaged_files);
            let with_files = Needs {
                files: damaged.cloned().collect(),
                ..needs.clone()
            };
            if runs().all(|run| with_files.are_met_by(run)) {
                needs = with_files;
            }
        }

        let offer = Offer {
            failure: &failure,
            runs: runs().collect(),
            unless: self.faults_of_siblings(finding),
            needs,
            varying: finding.varying.as_ref(),
            replaces,
        };
        offer.to_string()
    }

    /// Returns the files that all its runs have damaged, unlike those of the findings whose culprits are known.
    ///
    /// Without them, the entry of a finding that still waits for its cause would excuse these others too.
    fn own_suspects(&self, finding: &Finding) -> BTreeSet<String> {
        let mut siblings = self.siblings(finding);
        siblings.retain(|sibling| !sibling.needs().files.is_empty());
        if siblings.is_empty() || !finding.is_told_by_files() {
            return BTreeSet::new();
        }

        let has_damaged =
            |failure: &Failure, file: &String| failure.circumstances.damaged_files.contains(file);
        let others = || siblings.iter().flat_map(|sibling| sibling.failures());
        let is_own = |file: &&String| {
            finding.failures().all(|own| has_damaged(own, file))
                && !others().any(|other| has_damaged(other, file))
        };

        let suspects = finding.example().circumstances.damaged_files.iter();
        suspects.filter(is_own).cloned().collect()
    }

    /// Returns the other findings with the symptom of this one.
    fn siblings(&self, finding: &Finding) -> Vec<&'a Finding> {
        let all = self.night.findings.iter();
        Vec::from_iter(all.filter(|other| {
            other.id != finding.id
                && other.system == finding.system
                && other.shows(&finding.failure)
        }))
    }

    /// Returns the faults that other findings with this symptom need, and that this one has never had.
    fn faults_of_siblings(&self, finding: &Finding) -> BTreeSet<String> {
        let siblings = self.siblings(finding);

        let mut faults = BTreeSet::new();
        for sibling in &siblings {
            let mut needs = sibling.needs();
            needs.add(&sibling.stated_needs);

            if needs.faults.is_empty() {
                faults.extend(faults_of_which_each_run_had_one(sibling));
            }
            faults.extend(needs.faults);
        }

        // Until the sibling was examined, this finding got the runs that had the needs of both.
        let own = finding
            .failures()
            .filter(|failure| !siblings.iter().any(|sibling| sibling.explains(failure)));
        for failure in own.chain([finding.example()]) {
            faults.retain(|fault| !failure.circumstances.faults.contains(fault));
        }
        faults
    }
}

/// Returns the faults of the smallest run, and those of tonight's runs that had none of these. Empty if it needs none.
fn faults_of_which_each_run_had_one(finding: &Finding) -> BTreeSet<String> {
    if finding.examination.fails_under(Control::NoFaults) {
        return BTreeSet::new();
    }

    let mut faults = BTreeSet::new();
    for failure in [finding.example()].into_iter().chain(finding.failures()) {
        let had = possible_needs(&failure.circumstances);
        if had.is_empty() {
            return BTreeSet::new();
        }
        if faults.is_disjoint(&had) {
            faults.extend(had);
        }
    }
    faults
}

/// Returns the faults of which a failure needs one. A failed crash state needs its crash, whatever else its run had.
fn possible_needs(run: &Circumstances) -> BTreeSet<String> {
    let crash = run.crash_state.as_ref().map(|state| match state.crash {
        Crash::Kill => Harm::Kill.to_string(),
        Crash::PowerLoss => Harm::PowerLoss.to_string(),
    });
    let is_in_all = |crash: &String| {
        let mut occasions = run.occasions.iter();
        occasions.all(|occasion| occasion.faults.contains(crash))
    };

    crash
        .filter(is_in_all)
        .map_or_else(|| presumed::without_lead_in(run), |crash| [crash].into())
}
