//! Files each failure of a night under one finding, and joins or parts findings when experiments have shown more.
//!
//! A run may have all that two findings need. Its failure then counts for the one that the night has seen already, and
//! the other one's own replays decide about it.
//!
//! # Consequences
//!
//! A symptom is only a possible consequence while it has only appeared after a more severe failure of the same run. It
//! gets no examination and no replays. It becomes a finding once it appears alone, or first.
//!
//! If the more severe finding is new or open, its card lists the later symptom. If that finding is known, the later
//! symptom gets its own card and fails the job, because a known entry does not excuse a failure merely for coming
//! later.
//!
//! # One symptom, several causes
//!
//! All lost writes have one symptom. They are different findings if:
//!
//! - **One loss came after a fault, and the other did not.** The findings become one again if the first one's smallest
//!   run needs no fault.
//! - **One lacks what the other needs:** its faults, its cluster size, or the loss of its culprit file.
//! - **The loss of either of two files is enough.** The smallest run of each finding then syncs the other one's file
//!   before each power loss, so that a fix of one shows as `gone`.
//!
//! Two files stay one finding if the same line of code writes both. Scripts and Java have no stacks, so there similar
//! names decide: `users.log` and `orders.log` count as one.
//!
//! Once a finding has its culprit file, up to three of its other runs are done again with that file synced. One that
//! still fails is a new finding.
//!
//! A driver and another command that fail with the same error are one finding, and the entry of the driver covers both.
//!
//! Two proofs of one anomaly are one finding. If reads do not show the order of writes, the checker reports
//! `no-write-order`. Its symptom is the mildest cycle that the model forbids, such as `G2-item` for serializability.

use std::cmp::Reverse;

use crate::failures::{Known, Symptom};
use crate::findings::control::Control;
use crate::findings::experiment::Question;
use crate::findings::finding::{Finding, Occurrence, State};
use crate::findings::identity::Onset;
use crate::findings::night::Night;
use records::series::record::{Purpose, Record};

impl Night {
    /// Returns the position of the finding with this ID.
    pub(super) fn position_of(&self, id: &str) -> Option<usize> {
        self.findings.iter().position(|finding| finding.id == id)
    }

    /// Files a failure. It belongs to the finding that its run has `repeated`, if it has that symptom.
    pub(super) fn file(&mut self, occurrence: Occurrence, repeated: Option<&str>) {
        let repeated = repeated.and_then(|id| self.position_of(id));
        let repeated = repeated.filter(|at| self.findings[*at].shows(&occurrence.failure));
        let graver = self.owner_of_graver(&occurrence);

        let owner = repeated.or_else(|| self.owner_of(&occurrence));
        let record = &self.records[occurrence.record];
        let Some(owner) = owner else {
            let id = self.free_id(&record.system, &occurrence.failure.symptom);
            let mut finding = Finding::new(id, &occurrence.failure, record);

            finding.only_after = graver;
            finding.add(occurrence, record);
            return self.findings.push(finding);
        };

        let finding = &mut self.findings[owner];
        finding.only_after = finding.only_after.take().and(graver);
        finding.add(occurrence, record);
    }

    /// Returns the position of the finding that explains a failure best.
    fn owner_of(&self, occurrence: &Occurrence) -> Option<usize> {
        let system = &self.records[occurrence.record].system;
        let all = self.findings.iter().enumerate();
        let candidates = all.filter(|(_, finding)| {
            finding.system == *system && finding.explains(&occurrence.failure)
        });

        // A run may have had what two bugs need. If one was seen already, the other one's own repeats decide about it.
        let owner = candidates.min_by_key(|(_, finding)| {
            let demands = finding.needs().count().max(finding.stated_needs.count());
            let is_gone = finding.state() == State::Gone;
            (
                is_gone,
                !finding.is_seen(),
                Reverse(demands),
                &finding.first.utc,
            )
        });
        owner.map(|(position, _)| position)
    }

    /// Returns the ID of the finding of the graver failure that came before this one.
    fn owner_of_graver(&self, occurrence: &Occurrence) -> Option<String> {
        let graver = occurrence.after.as_deref()?;
        let system = &self.records[occurrence.record].system;

        // The failure that an experiment has provoked is no occurrence.
        let candidates = (self.findings.iter())
            .filter(|finding| finding.system == *system && finding.shows(graver));
        let owner = candidates.max_by_key(|finding| {
            (
                finding.records().contains(&occurrence.record),
                finding.is_seen(),
            )
        });
        owner.map(|finding| finding.id.clone())
    }

    /// Returns the graver finding after which alone this one has appeared. It then gets no repeats of its own.
    pub(super) fn graver_of(&self, finding: &Finding) -> Option<&Finding> {
        let graver = self.finding(finding.only_after.as_ref()?)?;
        let is_graver = graver.symptom().class < finding.symptom().class;

        (is_graver && !finding.examination.is_confirmed()).then_some(graver)
    }

    /// Returns the finding on whose card this one is listed. `None` if it has a card of its own.
    ///
    /// A failure that fails the job is never listed on a card that does not.
    pub fn host_of(&self, finding: &Finding, known: &Known) -> Option<&Finding> {
        let graver = self.graver_of(finding)?;
        let host = self.host_of(graver, known).unwrap_or(graver);

        (host.fails(known) || !finding.fails(known)).then_some(host)
    }

    /// Lets a finding with a provisional key take the key of its replay. Tonight's search may have met that key first.
    pub(super) fn update_key(&mut self, record: &Record) {
        let (Purpose::Repeat(id) | Purpose::Experiment { finding: id, .. }) = &record.purpose
        else {
            return;
        };

        if let Some(at) = self.position_of(id)
            && self.findings[at].take_key_of_replay(&record.failures)
        {
            self.join_twins(at, |finding, other| {
                other.state() == State::New && finding.explains(&other.failure)
            });
        }
    }

    /// Replaces the findings by those that the night has left at its end, and gives these tonight's occurrences.
    ///
    /// The records do not show everything, such as the plans that did not fit on the night's machine.
    pub fn restore(&mut self, mut stored: Vec<Finding>) {
        let mut unknown = Vec::new();

        for mut replayed in std::mem::take(&mut self.findings) {
            let has_id = stored.iter().any(|finding| finding.has_id(&replayed.id));
            for occurrence in std::mem::take(&mut replayed.occurrences) {
                let candidates = stored.iter_mut().filter(|finding| {
                    finding.has_id(&replayed.id)
                        || finding.system == replayed.system
                            && finding.is_seen()
                            && finding.explains(&occurrence.failure)
                });
                let owner = candidates.max_by_key(|finding| {
                    (
                        finding.explains(&occurrence.failure),
                        finding.has_id(&replayed.id),
                    )
                });
                owner.unwrap_or(&mut replayed).occurrences.push(occurrence);
            }
            if !has_id && !replayed.occurrences.is_empty() {
                unknown.push(replayed);
            }
        }

        for finding in &mut stored {
            finding
                .occurrences
                .sort_by_key(|occurrence| occurrence.record);
        }
        self.findings = stored;
        self.findings.append(&mut unknown);
    }

    /// Learns which words of a key are data, if a run has repeated a plan, and has failed in almost the same words.
    pub(super) fn learn_from(&mut self, record: &Record) {
        let mut repeated = Vec::new();
        for at in 0..self.findings.len() {
            if !record.failures.is_empty() && self.is_repeat_of(&self.findings[at], record) {
                self.findings[at].note_repeat(&record.failures);
                repeated.push(self.findings[at].id.clone());
            }
        }

        for id in repeated {
            if let Some(at) = self.position_of(&id) {
                self.part_if_word_recurs(at);
                self.join_if_word_varies(at);
            }
        }
    }

    /// Takes back the pattern of a finding if its supposed data has come back. A few bugs took turns, then.
    fn part_if_word_recurs(&mut self, at: usize) {
        let finding = &mut self.findings[at];
        if !finding
            .varying
            .as_ref()
            .is_some_and(|pattern| finding.refutes(pattern))
        {
            return;
        }

        finding.varying = None;
        finding.former_ids.clear();
        if let Some(first) = finding.occurrences.first() {
            finding.failure = first.failure.clone().abridged();
        }

        for occurrence in finding.take_unexplained() {
            self.file(occurrence, None);
        }
    }

    fn join_if_word_varies(&mut self, at: usize) {
        let finding = &self.findings[at];
        let Some(wider) = finding.wider_pattern() else {
            return;
        };
        let refutes = |other: &Finding| other.system == finding.system && other.refutes(&wider);
        if self.findings.iter().any(refutes) {
            return;
        }

        let finding = &mut self.findings[at];
        finding
            .companions
            .retain(|other| !wider.matches(&other.key));
        finding.varying = Some(wider);
        self.join_twins(at, |finding, other| finding.shows(&other.failure));
    }

    /// Returns true if a run had a plan with which the finding has failed.
    fn is_repeat_of(&self, finding: &Finding, record: &Record) -> bool {
        match &record.purpose {
            Purpose::Repeat(id) => *id == finding.id,
            Purpose::Experiment {
                finding: id,
                number,
            } => {
                let experiment = finding.examination.experiment(*number);
                let question = experiment.map(|experiment| &experiment.question);
                *id == finding.id
                    && matches!(question, Some(Question::Confirm(_) | Question::Measure))
            }
            // `--repeat` does one plan many times.
            Purpose::Search => finding.occurrences.iter().any(|occurrence| {
                let earlier = &self.records[occurrence.record];
                earlier.seed == record.seed && earlier.combination() == record.combination()
            }),
            Purpose::Survey | Purpose::Schedule(_) | Purpose::Retry(_) | Purpose::Audit { .. } => {
                false
            }
        }
    }

    /// Joins or parts findings, as far as the examination of this one calls for that.
    pub(super) fn regroup(&mut self, at: usize) {
        let finding = &mut self.findings[at];

        // Its faults were only there by chance.
        if finding.onset == Onset::AfterFault && finding.examination.fails_without_faults() {
            finding.onset = Onset::Any;
            return self.join_twins(at, |finding, other| {
                other.onset != Onset::AfterFault
                    && other.symptom() == finding.symptom()
                    && other.needs().faults.is_empty()
                    && other.stated_needs.faults.is_empty()
                    && !other.examination.needs(Control::NoFaults)
            });
        }

        if self.keeps_causes_together || !finding.is_told_by_files() {
            return;
        }
        for examination in finding.examination.part_by_culprit() {
            let finding = &self.findings[at];
            let id = self.free_id(&finding.system, finding.symptom());
            self.findings.push(finding.offshoot(id, examination));
        }
    }

    /// Makes one finding of the one at this position and its twins. The oldest keeps its ID and its examination.
    fn join_twins(&mut self, at: usize, is_twin: impl Fn(&Finding, &Finding) -> bool) {
        let finding = &self.findings[at];
        let varying = finding.varying.clone();
        let near_misses = finding.near_misses.clone();
        let onset = finding.onset;

        let all = self.findings.iter().enumerate();
        let twins = all.filter(|(position, other)| {
            *position == at || other.system == finding.system && is_twin(finding, other)
        });
        let twins = Vec::from_iter(twins.map(|(position, _)| position));

        let oldest = twins[0];
        self.findings[oldest].varying = varying;
        self.findings[oldest].near_misses = near_misses;
        self.findings[oldest].onset = onset;

        for position in twins[1..].iter().rev() {
            let twin = self.findings.remove(*position);
            let id = self.findings[oldest].id.clone();

            for other in &mut self.findings {
                if other.only_after.as_ref() == Some(&twin.id) {
                    other.only_after = Some(id.clone());
                }
            }
            self.findings[oldest].absorb(twin);
        }
    }

    /// Returns an unused ID. The first one for a symptom is the same on every machine.
    pub(super) fn free_id(&self, system: &str, symptom: &Symptom) -> String {
        let identity = serde_json::json!([records::short_name(system), symptom]);
        let mut hash = crc32c::crc32c(identity.to_string().as_bytes()) as u16;

        loop {
            let id = format!("{}-{hash:04x}", symptom.slug());
            if !self.findings.iter().any(|finding| finding.has_id(&id)) {
                return id;
            }
            hash = hash.wrapping_add(1);
        }
    }
}
