//! The one matcher of failures. Files of known failures and of published bugs both consist of its entries.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, de};

use crate::failures::anomalies::is_lost_write;
use crate::failures::identity;
use crate::failures::versions::Range;
use crate::failures::{Circumstances, Class, Detection, Failure, Needs, Symptom, Undone, wording};
use console::pattern::Pattern;
use console::secrets;
use console::system_name;
use records::result::failure::{ClusterEvent, Occasion};
use records::run::calls::Prefix;

/// The usual checks of a lost write, of a crash and of a failed call.
const KEPT: &str = "kept";
const NODES: &str = "nodes";
const COMMANDS: &str = "commands";

/// Description of a failure. Each field that it has narrows it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Entry {
    // The symptom.
    class: Option<Class>,
    service: Option<String>,
    /// The key.
    what: Option<String>,
    what_pattern: Option<Pattern>,

    // The circumstances.
    system: Option<String>,
    /// Empty for the system without a variant.
    variant: Option<String>,
    versions: Option<Range>,
    #[serde(deserialize_with = "number_or_range")]
    nodes: Option<Range>,
    /// Faults of which one must have acted, whatever others did.
    needs: Option<BTreeSet<String>>,
    /// True if such a fault may have been over before a lost or missed write began.
    delayed: bool,
    /// What the faults must have done to the cluster.
    after: Option<ClusterEvent>,
    /// Faults of which none may have acted.
    unless: BTreeSet<String>,
    /// Faults of which one must have had an effect, and no other.
    faults: Option<BTreeSet<String>>,
    /// Clues of the system file that the logs must all have.
    clues: BTreeSet<String>,
    /// Patterns of files. A power loss must have taken something from one of them, or from no file if there are none.
    files: Option<BTreeSet<String>>,
    /// True if that power loss must have discarded pages whose sync had failed.
    failed_sync: bool,
    /// Kinds of changes. The cause of a crash state must blame one of them, if that cause is proved.
    undone: BTreeSet<Undone>,

    // What a check said.
    check: Option<String>,
    line: Option<Pattern>,
    exit: Option<String>,
    /// Source lines, which count only in the build with the digest `build`.
    source: BTreeSet<String>,
    build: Option<String>,

    /// Why the failure is accepted, or a link.
    pub reason: String,
    /// Line of the file on which the entry begins.
    #[serde(skip)]
    pub begins_at: usize,
}

impl Entry {
    /// Returns true if it describes every occurrence of a failure.
    pub fn matches(&self, failure: &Failure) -> bool {
        failure
            .direct_detections()
            .all(|detection| self.matches_detection(failure, detection))
    }

    /// Returns true if it describes an occurrence of a failure, or one of its consequences.
    pub fn matches_part_of(&self, failure: &Failure) -> bool {
        failure
            .detections
            .iter()
            .any(|detection| self.matches_detection(failure, detection))
    }

    pub(super) fn matches_detection(&self, failure: &Failure, detection: &Detection) -> bool {
        let circumstances = &failure.circumstances;
        self.matches_after(
            failure,
            detection,
            &circumstances.faults,
            &circumstances.damaged_files,
        )
    }

    /// Does the same with other faults and damaged files than those of the whole failure.
    pub(super) fn matches_after(
        &self,
        failure: &Failure,
        detection: &Detection,
        faults: &BTreeSet<String>,
        damaged: &[String],
    ) -> bool {
        let has_line =
            |pattern: &Pattern| detection.lines().iter().any(|line| is_match(pattern, line));
        // The space keeps `exited with 1` from matching `exited with 134`.
        let has_exit = |words: &String| {
            detection
                .exit
                .as_ref()
                .is_some_and(|exit| format!("{exit} ").contains(&format!("{words} ")))
        };

        let in_driver = identity::symptom_in_driver(failure);
        let occasions = &failure.circumstances.occasions;

        [&failure.symptom]
            .into_iter()
            .chain(&in_driver)
            .any(|symptom| self.matches_symptom(symptom))
            && self.matches_system(&failure.circumstances)
            && self.matches_faults(&failure.circumstances, faults)
            && self.clues.is_subset(&failure.circumstances.clues)
            && self.matches_files(damaged)
            && (!self.failed_sync || failure.circumstances.failed_sync)
            && (occasions.is_empty() || occasions.iter().any(|it| self.matches_undone(it)))
            && self.matches_check(failure.symptom.class, detection)
            && self.line.as_ref().is_none_or(has_line)
            && self.exit.as_ref().is_none_or(has_exit)
            && self.matches_source(detection)
    }

    /// The search for a cause can run out of time, which must not make a known failure new.
    pub(super) fn matches_undone(&self, occasion: &Occasion) -> bool {
        self.undone.is_empty()
            || occasion.undone.is_empty()
            || !self.undone.is_disjoint(&occasion.undone)
    }

    /// Which check meets a crash or a lost write first is chance, so their usual checks always count.
    fn matches_check(&self, class: Class, detection: &Detection) -> bool {
        self.check.as_ref().is_none_or(|check| {
            *check == detection.check
                || detection.check_in_copy.as_ref() == Some(check)
                || class == Class::LostWrite && check == KEPT
                || detection.exit.is_some() && check == NODES
        })
    }

    fn matches_source(&self, detection: &Detection) -> bool {
        let source = detection
            .site
            .as_ref()
            .and_then(|site| site.source.as_ref());

        source.is_none_or(|source| {
            self.build.as_ref() != Some(&source.build) || self.source.contains(&source.line)
        })
    }

    /// Returns the needs that it states for a failure in these circumstances.
    pub fn needs(&self, seen: &Circumstances) -> Needs {
        let excludes = |size: usize| {
            self.nodes
                .as_ref()
                .is_some_and(|range| !range.contains(&size.to_string()))
        };

        Needs {
            nodes: seen
                .nodes
                .filter(|size| excludes(size + 1) && excludes(size.saturating_sub(1))),
            faults: self
                .needs
                .clone()
                .or(self.faults.clone())
                .unwrap_or_default(),
            files: seen
                .damaged_files
                .iter()
                .filter(|damaged| self.names(damaged))
                .cloned()
                .collect(),
        }
    }

    /// Returns true if it can match runs with this value of `--system`.
    pub fn is_for(&self, system: &str) -> bool {
        self.matches_name(&Circumstances::of_system(system))
    }

    /// Returns true if it can match such runs with these versions. No versions stand for any.
    pub(crate) fn applies_to(&self, system: &str, versions: &[String]) -> bool {
        let has_versions = |range: &Range| versions.iter().all(|version| range.contains(version));
        self.is_for(system) && self.versions.as_ref().is_none_or(has_versions)
    }

    /// Returns the faults that it names, in any field.
    pub fn fault_names(&self) -> BTreeSet<&str> {
        let fields = self.needs.iter().chain(&self.faults).chain([&self.unless]);
        fields.flatten().map(String::as_str).collect()
    }

    /// Returns true if it describes its keys by a regular expression.
    pub fn has_key_pattern(&self) -> bool {
        self.what_pattern.is_some()
    }

    /// Returns its pattern for a log line or an explanation.
    pub fn line(&self) -> Option<&str> {
        self.line.as_ref().map(Pattern::as_str)
    }

    fn matches_symptom(&self, symptom: &Symptom) -> bool {
        self.class.is_none_or(|class| class == symptom.class)
            && (self.service.is_none() || self.service == symptom.service)
            && self.what.as_deref().is_none_or(|key| {
                identity::is_same_key(key, &symptom.key)
                    || wording::with_secrets_as_data(key) == symptom.key
            })
            && self
                .what_pattern
                .as_ref()
                .is_none_or(|pattern| is_match(pattern, &symptom.key))
    }

    fn matches_name(&self, run: &Circumstances) -> bool {
        let full_name = run.full_system();
        let (name, variant) = match &run.variant {
            Some(variant) => (run.system.as_str(), Some(variant.as_str())),
            None => system_name::split(&full_name),
        };
        let variant = variant.unwrap_or_default();

        let has_name = |system: &String| {
            *system == run.system
                || *system == full_name
                || (system == name && self.variant.is_some())
        };

        self.system.as_ref().is_none_or(has_name)
            && self
                .variant
                .as_ref()
                .is_none_or(|own| own == variant || own == "*")
    }

    fn matches_system(&self, run: &Circumstances) -> bool {
        let has_versions = |range: &Range| {
            !run.versions.is_empty() && run.versions.iter().all(|version| range.contains(version))
        };
        let has_nodes = |range: &Range| {
            run.nodes
                .is_some_and(|nodes| range.contains(&nodes.to_string()))
        };

        self.matches_name(run)
            && self.versions.as_ref().is_none_or(has_versions)
            && self.nodes.as_ref().is_none_or(has_nodes)
    }

    fn matches_faults(&self, run: &Circumstances, acted: &BTreeSet<String>) -> bool {
        // A run need not have had all of them, because chance decides which have an effect.
        let has_only = |faults: &BTreeSet<String>| {
            run.effective.is_subset(faults) && run.effective.is_empty() == faults.is_empty()
        };

        // A clue, a damaged file or an event of the cluster shows by itself that the cause was involved.
        let has_files = self.files.as_ref().is_some_and(|files| !files.is_empty());
        let may_be_over =
            self.delayed || has_files || !self.clues.is_empty() || self.after.is_some();

        self.needs
            .as_ref()
            .is_none_or(|needs| !needs.is_disjoint(acted) && (may_be_over || !run.were_over(needs)))
            && self
                .after
                .is_none_or(|event| run.cluster_events.contains(&event))
            && self.unless.is_disjoint(acted)
            && self.faults.as_ref().is_none_or(has_only)
    }

    fn matches_files(&self, damaged: &[String]) -> bool {
        match &self.files {
            None => true,
            Some(files) if files.is_empty() => damaged.is_empty(),
            Some(_) => damaged.iter().any(|damaged| self.names(damaged)),
        }
    }

    fn names(&self, damaged: &str) -> bool {
        self.files
            .iter()
            .flatten()
            .any(|file| names_file(file, damaged))
    }

    /// See [`super::Known::may_cover`]. A wrong yes only lets a run go on to its end.
    pub(super) fn may_match(&self, check: &str) -> bool {
        let class = Class::of_check(check);
        let of_check = self.check.as_deref().map(Class::of_check);

        // Only the end of the run shows whether an anomaly is the consequence of a lost write.
        let is_for_losses = self.class == Some(Class::LostWrite)
            || self.check.as_deref() == Some(KEPT)
            || self.what.as_deref().is_some_and(is_lost_write);
        if is_for_losses {
            return class == Class::Anomaly;
        }
        self.class.or(of_check) == Some(class)
    }

    /// See [`super::Known::may_cover_call`]. A key that names no command may be the error of any call.
    pub(super) fn may_match_call(&self, ending: &str) -> bool {
        let may_be_own = |key: &str| Prefix::of(key).is_none() || key.starts_with(ending);
        self.may_match(COMMANDS) && self.what.as_deref().is_none_or(may_be_own)
    }

    /// Says what is wrong with it, wherever it stands.
    pub fn mistake(&self) -> Option<&'static str> {
        if self.class.is_none() && self.check.is_none() {
            Some("this entry names no failure: add class or check")
        } else if self.source.is_empty() != self.build.is_none() {
            Some("source and build belong together: copy both from the offered entry, or drop both")
        } else if self.needs.as_ref().is_some_and(BTreeSet::is_empty) {
            Some("needs is empty: name the faults that can cause this failure, or drop it")
        } else if (self.needs.as_ref()).is_some_and(|needs| needs.is_subset(&self.unless)) {
            Some(
                "unless has all the faults of needs, so this entry can never match: drop one of them",
            )
        } else if self
            .files
            .iter()
            .flatten()
            .any(|file| file.is_empty() || glob::Pattern::new(file).is_err())
        {
            Some("files has a wrong pattern: write one like \"wal/*.log\"")
        } else {
            None
        }
    }

    /// Says why it must not excuse failures.
    pub(super) fn why_no_excuse(&self) -> Option<&'static str> {
        let names_cause = self.what_pattern.is_some() || self.what.is_some() || self.line.is_some();

        if self.reason.trim().is_empty() {
            Some("reason is empty: say why this failure is accepted, or give a link")
        } else if !names_cause && self.class.is_some_and(|class| class.only_key().is_none()) {
            Some("this entry would excuse every failure of its class: add what or line")
        } else if !names_cause && self.class.is_none() && self.check.is_some() {
            Some("this entry would excuse every failure of its check: add what or line")
        } else {
            self.mistake()
        }
    }

    /// Describes the entry by its reason, because its patterns are hard to read: `crash: the cache has no checksum`.
    pub fn with_reason(&self) -> String {
        format!("{}: {}", self.kind(), self.reason)
    }

    fn kind(&self) -> String {
        let class = self.class.map(|class| class.to_string());
        self.check.clone().or(class).unwrap_or_default()
    }

    /// Describes the entry: `crash: the cache is torn`.
    pub fn name(&self) -> String {
        let kind = self.kind();
        let text = self.what.as_deref();
        let pattern = self.what_pattern.as_ref().or(self.line.as_ref());

        match text.or(pattern.map(Pattern::as_str)) {
            Some(cause) => format!("{kind}: {cause}"),
            None => kind,
        }
    }
}

/// Returns true if a file of an entry describes damaged files, which a pattern stands for. It may lack their directories.
fn names_file(file: &str, damaged: &str) -> bool {
    let glob = glob::Pattern::new(file);
    let without_numbers = sandbox_types::disk::pattern(file.as_ref());
    let tails = damaged.match_indices('/').map(|(at, _)| &damaged[at + 1..]);

    [damaged].into_iter().chain(tails).any(|path| {
        path == file
            || path == without_numbers
            || glob.as_ref().is_ok_and(|glob| glob.matches(path))
    })
}

/// A pattern may spell out the value of a variable, such as the name of a user. Keys and stored lines no longer have it.
fn is_match(pattern: &Pattern, text: &str) -> bool {
    let is_match = |pattern: &Pattern| pattern.is_match(text.as_bytes());

    is_match(pattern)
        || matches!(
            secrets::current().replaced(pattern.as_str(), r"(?:\bN\b|\*+)"),
            Cow::Owned(wider) if Pattern::try_from(wider.clone()).as_ref().is_ok_and(is_match)
        )
}

fn number_or_range<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Range>, D::Error> {
    let range = match toml::Value::deserialize(from)? {
        toml::Value::Integer(number @ 1..) => Some(Range::only(number.unsigned_abs())),
        toml::Value::String(text) => Range::try_from(text).ok(),
        _ => None,
    };

    range
        .map(Some)
        .ok_or_else(|| de::Error::custom("nodes is a number such as 1, or a range such as \">=3\""))
}
