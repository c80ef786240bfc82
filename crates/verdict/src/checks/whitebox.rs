//! White-box check: judges the events that nodes recorded about themselves, with
//! `checker::whitebox`. It quotes the lines that prove a violation.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use checker::whitebox::lines::Merged;
use checker::whitebox::{Event, Invariant, Judge, Judgement, Place, Violation as Breach};
use checker::{NO_EVENT, Valid, Verdict, Violation};
use serde_json::json;

use crate::checks::{Output, catalogue};
use crate::failures::{Class, Detection};
use records::plan::Plan;
use records::result::details;
use records::run::evidence::{file, name};
use records::run::node_events;
use records::run::run_end::RunEnd;

/// Number of violations that are quoted with their lines.
const QUOTED: usize = 20;
/// Longest quoted line, in characters.
const LONGEST: usize = 400;

/// Invariants that depend on what another node had on its disk or had committed. They can look
/// violated if the evidence of that node is missing. For all other invariants, the lines named
/// in a violation prove it.
const NEEDS_ALL: [Invariant; 4] = [
    Invariant::V08,
    Invariant::V09,
    Invariant::V14,
    Invariant::V26,
];

/// Returns whether the nodes of a run should have recorded evidence. The database must support it,
/// and the user must not have turned it off.
pub fn is_expected(plan: &Plan) -> bool {
    plan.target.events && plan.is_white_box()
}

/// Result of the white-box check.
pub struct WhiteboxResult {
    /// All violations and counts.
    pub judgement: Judgement,
    /// The same result in the form that all checks share.
    pub verdict: Verdict,
    /// Verdict on the rules that cost only availability. `None` if the nodes kept them.
    pub progress: Option<Verdict>,
    /// Starts, roles and rollbacks of the nodes, in the order of time. `None` if some evidence is
    /// damaged, because the check stops there.
    pub turns: Option<Vec<(Place, Event)>>,
}

impl WhiteboxResult {
    /// Returns the broken invariants, each at its node's event. `began_ns` is the start of the run on the nodes' clock.
    pub fn output(&self, began_ns: Option<u64>) -> Output {
        let pairs = self
            .verdict
            .violations
            .iter()
            .zip(&self.judgement.violations);
        let detections = pairs.map(|(violation, Breach { place, .. })| {
            let time_ns = began_ns.map(|began_ns| place.at_ns.saturating_sub(began_ns));
            Detection::named(Class::Invariant, violation)
                .seen(Some(place.node.to_string()), time_ns)
        });

        Output::of(self.verdict.clone(), detections.collect())
    }
}

/// Judges the evidence in a run folder. Takes time linear in the number of events.
///
/// Returns `None` if there is no evidence and `is_expected` is false. If some evidence is missing,
/// the run cannot be valid, and only violations that the remaining evidence proves are reported.
pub fn judge(
    folder: &Path,
    nodes: u16,
    is_expected: bool,
    ending: Option<&RunEnd>,
) -> Option<WhiteboxResult> {
    let files: BTreeMap<u16, PathBuf> = (1..=nodes)
        .map(|node| (node, file(folder, node)))
        .filter(|(_, path)| path.is_file())
        .collect();
    if files.is_empty() && !is_expected {
        return None;
    }
    let sources = (files.iter()).filter_map(|(node, path)| Some((*node, File::open(path).ok()?)));
    let (readable, sources): (Vec<u16>, Vec<File>) = sources.unzip();
    let readers = sources.into_iter();
    let mut merged = Merged::new(readers.map(|file| BufReader::with_capacity(1 << 18, file)));
    let mut judge = Judge::new();
    let mut first_ns = None;
    let mut last_ns: BTreeMap<u16, u64> = BTreeMap::new();
    let mut turns = Vec::new();
    for (place, event) in merged.by_ref() {
        first_ns.get_or_insert(place.at_ns);
        last_ns.insert(place.node.0, place.at_ns);
        judge.observe(place, &event);
        if node_events::is_turn(&event) {
            turns.push((place, event));
        }
    }
    let mut judgement = judge.finish();
    let damage: BTreeMap<u16, String> = (merged.failures().iter())
        .filter_map(|(number, error)| Some((*readable.get(*number)?, error.to_string())))
        .collect();
    let mut gaps = Vec::new();
    let mut whole_until_ns = u64::MAX;
    for node in 1..=nodes {
        let last_ns = last_ns.get(&node).copied();
        let found = match damage.get(&node) {
            Some(why) => Some((format!("is damaged ({why})"), last_ns)),
            None => gap(folder, node, last_ns, ending),
        };
        if let Some((what, until_ns)) = found {
            gaps.push(format!("{} {what}", name(node)));
            whole_until_ns = whole_until_ns.min(until_ns.unwrap_or(0));
        } else if ending.is_none() {
            // The end of the run was not recorded, so the evidence may have been longer.
            whole_until_ns = whole_until_ns.min(last_ns.unwrap_or(0));
        }
    }
    keep_proved(&mut judgement, whole_until_ns);
    let began_ns = ending
        .and_then(|ending| ending.began_monotonic_ns)
        .or(first_ns)
        .unwrap_or(0);
    let late = take_liveness(&mut judgement);
    let progress = (!late.is_valid()).then(|| Verdict {
        checker: catalogue::PROGRESS.name.into(),
        summary: format!(
            "nodes broke rules without which a cluster can get stuck: {}",
            counts(&late)
        ),
        violations: violations(&late, &files, began_ns),
        valid: Valid::No,
        details: json!({ "violated": late.violated }),
    });
    let verdict = verdict(&judgement, &gaps, &files, began_ns);
    Some(WhiteboxResult {
        judgement,
        verdict,
        progress,
        turns: merged.failures().is_empty().then_some(turns),
    })
}

/// Takes the violations that cost only availability out of a judgement. They are no broken promise.
fn take_liveness(judgement: &mut Judgement) -> Judgement {
    let violations = std::mem::take(&mut judgement.violations);
    let (late, wrong) = violations
        .into_iter()
        .partition(|breach| breach.invariant.is_of_liveness());
    judgement.violations = wrong;
    let violated = std::mem::take(&mut judgement.violated);
    let (late_counts, wrong_counts) = violated
        .into_iter()
        .partition(|(invariant, _)| invariant.is_of_liveness());
    judgement.violated = wrong_counts;
    Judgement {
        violations: late,
        violated: late_counts,
        ..Judgement::default()
    }
}

/// Lists how often each invariant was violated: `V01 2×, V05 1×`.
fn counts(judgement: &Judgement) -> String {
    let counts = judgement.violated.iter();
    let counts: Vec<String> = counts.map(|(v, count)| format!("{v} {count}×")).collect();
    counts.join(", ")
}

/// Describes the violations of a judgement. The first ones quote the lines that prove them.
fn violations(
    judgement: &Judgement,
    files: &BTreeMap<u16, PathBuf>,
    began_ns: u64,
) -> Vec<Violation> {
    let quotes = quotes(judgement, files);
    let numbered = judgement.violations.iter().enumerate();
    let described = numbered.map(|(number, breach)| {
        let quotes = (number < QUOTED).then_some(&quotes);
        violation(breach, quotes, began_ns)
    });
    described.collect()
}

/// Describes what is missing of a node's evidence, with the time until which it is complete.
/// `None` if nothing is missing.
fn gap(
    folder: &Path,
    node: u16,
    last_ns: Option<u64>,
    ending: Option<&RunEnd>,
) -> Option<(String, Option<u64>)> {
    let Ok(facts) = std::fs::metadata(file(folder, node)) else {
        return Some(("is missing".into(), None));
    };
    let Some(last_ns) = last_ns else {
        return Some(("is empty".into(), None));
    };
    let ending = ending?;
    let had = ending.files.get(&name(node)).copied().unwrap_or(0);
    if facts.len() < had {
        // The missing part may be the beginning, so no part of the rest counts as complete.
        let what = format!(
            "has only {} of the {had} bytes that it had when the run ended",
            facts.len()
        );
        return Some((what, None));
    }
    // If the cluster recovered, every node was running after the main phase and recorded events.
    let ended_ns = ending.began_monotonic_ns? + ending.main_phase_ended_ns;
    let is_cut = ending.recovered_after_ns.is_some() && last_ns < ended_ns;
    is_cut.then(|| ("ends before the run did".into(), Some(last_ns)))
}

/// Removes violations that may only be due to missing evidence. The evidence is complete until
/// the time `whole_until_ns`.
fn keep_proved(judgement: &mut Judgement, whole_until_ns: u64) {
    if whole_until_ns == u64::MAX {
        return;
    }
    judgement.violations.retain(|breach| {
        breach.place.at_ns <= whole_until_ns || !NEEDS_ALL.contains(&breach.invariant)
    });
    for invariant in NEEDS_ALL {
        let proved = judgement.violations.iter();
        let proved = proved
            .filter(|breach| breach.invariant == invariant)
            .count() as u64;
        match judgement.violated.get_mut(&invariant) {
            Some(count) if proved > 0 => *count = proved,
            _ => {
                judgement.violated.remove(&invariant);
            }
        }
    }
}

fn verdict(
    judgement: &Judgement,
    gaps: &[String],
    files: &BTreeMap<u16, PathBuf>,
    began_ns: u64,
) -> Verdict {
    let valid = match (judgement.is_valid(), gaps) {
        (false, _) => Valid::No,
        (true, []) if judgement.events > 0 => Valid::Yes,
        (true, _) => Valid::Unknown,
    };
    let tested: u64 = judgement.checks.values().sum();
    let broken: u64 = judgement.violated.values().sum();
    let never = judgement.coverage.never().count();
    let summary = match valid {
        Valid::No => format!(
            "nodes broke invariants {broken} times: {}",
            counts(judgement)
        ),
        Valid::Unknown => format!("some evidence of the nodes is missing: {}", gaps.join("; ")),
        Valid::Yes => format!(
            "{} events of the nodes kept {} invariants ({tested} tests); {never} rare situations never occurred",
            judgement.events,
            judgement.checks.len(),
        ),
    };
    let never: Vec<_> = judgement.coverage.never().collect();
    Verdict {
        checker: catalogue::WHITE_BOX.name.into(),
        valid,
        summary,
        violations: violations(judgement, files, began_ns),
        details: json!({
            "events": judgement.events,
            "tests": judgement.checks,
            "violated": judgement.violated,
            "sometimes": judgement.coverage,
            "never": never,
            "missing": gaps,
        }),
    }
}

/// Returns whether this is a white-box verdict for which some evidence was missing.
pub fn lacks_evidence(verdict: &Verdict) -> bool {
    verdict.checker == catalogue::WHITE_BOX.name && details::has_gaps(verdict)
}

fn violation(
    breach: &Breach,
    quotes: Option<&BTreeMap<(u16, u64), String>>,
    began_ns: u64,
) -> Violation {
    let mut explanation = format!("{}.", breach.what);
    for place in std::iter::once(&breach.place).chain(&breach.because) {
        let at = place.at_ns.saturating_sub(began_ns) as f64 / 1e9;
        explanation += &format!("\n{} at {at:.6} s, line {}", place.node, place.line);
        if let Some(line) = quotes.and_then(|quotes| quotes.get(&(place.node.0, place.line))) {
            explanation += &format!(": {line}");
        }
    }
    Violation {
        key: None,
        anomaly: format!("{}: {}", breach.invariant, breach.invariant.statement()),
        // No event of a client shows this violation.
        prefix_end: NO_EVENT,
        operations: Vec::new(),
        explanation,
    }
}

/// Reads the lines of evidence that the first violations name.
fn quotes(judgement: &Judgement, files: &BTreeMap<u16, PathBuf>) -> BTreeMap<(u16, u64), String> {
    let places = |breach: &Breach| -> Vec<Place> {
        std::iter::once(breach.place)
            .chain(breach.because.iter().copied())
            .collect()
    };
    let mut wanted: BTreeMap<u16, BTreeSet<u64>> = BTreeMap::new();
    for place in judgement.violations.iter().take(QUOTED).flat_map(places) {
        wanted.entry(place.node.0).or_default().insert(place.line);
    }
    let mut found = BTreeMap::new();
    for (node, lines) in wanted {
        let Some(Ok(file)) = files.get(&node).map(File::open) else {
            continue;
        };
        let last = lines.last().copied().unwrap_or(0);
        for (number, line) in
            (1..=last).zip(BufReader::new(file).split(b'\n').map_while(Result::ok))
        {
            if lines.contains(&number) {
                let whole = String::from_utf8_lossy(&line);
                let mut text: String = whole.chars().take(LONGEST).collect();
                if text.len() < whole.len() {
                    text.push('…');
                }
                found.insert((node, number), text);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(lines: &[&str]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("nodes")).unwrap();
        std::fs::write(file(folder.path(), 1), lines.join("\n")).unwrap();
        folder
    }

    const START: &str = r#"{"s":1,"t":5000000000,"e":{"start":{"node":1}}}"#;
    const VOTE: &str = r#"{"s":2,"t":5000000001,"e":{"hard-state":{"write":1,"term":1,"vote":1}}}"#;
    const OTHER: &str =
        r#"{"s":3,"t":5500000000,"e":{"hard-state":{"write":2,"term":1,"vote":2}}}"#;

    #[test]
    fn a_violation_is_quoted_with_its_line_and_the_time_of_the_run() {
        let folder = folder(&[START, VOTE, OTHER]);
        let judged = judge(folder.path(), 1, false, None).unwrap();
        assert_eq!(judged.verdict.valid, Valid::No);
        let violation = &judged.verdict.violations[0];
        assert!(violation.anomaly.starts_with("V02: "), "{violation:?}");
        let quoted = format!("n1 at 0.500000 s, line 3: {OTHER}");
        assert!(violation.explanation.contains(&quoted), "{violation:?}");
    }

    #[test]
    fn no_evidence_is_no_verdict_and_damaged_evidence_is_unknown() {
        let empty = tempfile::tempdir().unwrap();
        assert!(judge(empty.path(), 3, false, None).is_none());
        let torn = folder(&[START, VOTE, "{\"s\":3"]);
        assert_eq!(
            judge(torn.path(), 1, false, None).unwrap().verdict.valid,
            Valid::Yes
        );
        assert_eq!(
            judge(torn.path(), 2, false, None).unwrap().verdict.valid,
            Valid::Unknown
        );
        let damaged = folder(&[START, "{", VOTE]);
        assert_eq!(
            judge(damaged.path(), 1, false, None).unwrap().verdict.valid,
            Valid::Unknown
        );
    }
}
