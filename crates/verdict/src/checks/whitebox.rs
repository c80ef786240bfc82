//! White-box check: judges the events that nodes recorded about themselves, with
//! `checker::whitebox`. It quotes the lines that prove a violation.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use checker::whitebox::lines::Merged;
use checker::whitebox::{Event, Invariant, Judge, Judgement, Place, Violation as Breach};

use crate::checks::{Output, catalogue};
use crate::failures::{CheckFailure, Class};
use console::counts::counted;
use records::plan::Plan;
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
    /// Result for the invariants whose violation breaks a promise.
    pub safety: Output,
    /// Result for the rules that cost only availability. `None` if the nodes kept them.
    pub progress: Option<Output>,
    /// Starts, roles and rollbacks of the nodes, in the order of time. `None` if some evidence is
    /// damaged, because the check stops there.
    pub turns: Option<Vec<(Place, Event)>>,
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
    let began_ns = ending.and_then(|ending| ending.began_monotonic_ns);
    let source = Source {
        files,
        began_ns: began_ns.or(first_ns).unwrap_or(0),
        has_run_clock: began_ns.is_some(),
    };

    let late = take_liveness(&mut judgement);
    let progress = (!late.is_valid()).then(|| {
        let summary = format!(
            "nodes broke liveness rules, so the cluster can get stuck: {}",
            counts(&late)
        );
        let failures = source.failures(Class::Stuck, &late);
        Output::failed(summary, failures)
    });
    let safety = safety(&judgement, gaps, &source).by(catalogue::WHITE_BOX.name);
    Some(WhiteboxResult {
        judgement,
        safety,
        progress,
        turns: merged.failures().is_empty().then_some(turns),
    })
}

/// Takes the violations that cost only availability out of a judgement. They are no broken promise.
fn take_liveness(judgement: &mut Judgement) -> Judgement {
    let violations = judgement
        .violations
        .extract_if(.., |breach| breach.invariant.is_of_liveness());
    let violated = judgement
        .violated
        .extract_if(.., |invariant, _| invariant.is_of_liveness());

    Judgement {
        violations: violations.collect(),
        violated: violated.collect(),
        ..Judgement::default()
    }
}

/// Lists how often each invariant was violated: `V01 2×, V05 1×`.
fn counts(judgement: &Judgement) -> String {
    let counts = judgement.violated.iter();
    let counts: Vec<String> = counts.map(|(v, count)| format!("{v} {count}×")).collect();
    counts.join(", ")
}

/// The files of the nodes' events, and the clock of those events.
struct Source {
    files: BTreeMap<u16, PathBuf>,
    /// Start of the run on that clock, or else the first event.
    began_ns: u64,
    /// True if that is the start of the run, so that the events' times compare with those of faults.
    has_run_clock: bool,
}

impl Source {
    /// Describes the violations of a judgement, each at its node's event. The first violations quote the lines that prove them.
    fn failures(&self, class: Class, judgement: &Judgement) -> Vec<CheckFailure> {
        let quotes = quotes(judgement, &self.files);

        let mut failures = Vec::new();
        for (number, breach) in judgement.violations.iter().enumerate() {
            let explanation =
                explanation(breach, (number < QUOTED).then_some(&quotes), self.began_ns);
            let time_ns = breach.place.at_ns.saturating_sub(self.began_ns);

            let failure = CheckFailure::invariant(class, &key(breach.invariant), &explanation);
            failures.push(failure.seen(
                Some(breach.place.node.to_string()),
                self.has_run_clock.then_some(time_ns),
            ));
        }

        // The judge describes only its first violations, and all of those may belong to the other check.
        if failures.is_empty() {
            for (invariant, count) in &judgement.violated {
                let explanation = format!("The nodes broke it {}.", counted(*count, "time"));
                failures.push(CheckFailure::invariant(
                    class,
                    &key(*invariant),
                    &explanation,
                ));
            }
        }
        failures
    }
}

fn key(invariant: Invariant) -> String {
    format!("{invariant}: {}", invariant.statement())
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

fn safety(judgement: &Judgement, gaps: Vec<String>, source: &Source) -> Output {
    let never = Vec::from_iter(judgement.coverage.never());

    let mut output = if !judgement.is_valid() {
        let broken: u64 = judgement.violated.values().sum();
        let summary = format!(
            "nodes broke invariants {broken} times: {}",
            counts(judgement)
        );
        Output::failed(summary, source.failures(Class::Invariant, judgement))
    } else if gaps.is_empty() && judgement.events > 0 {
        let tested: u64 = judgement.checks.values().sum();
        Output::passed(format!(
            "{} events of the nodes satisfied {} invariants ({tested} tests); {} coverage points were not reached",
            judgement.events,
            judgement.checks.len(),
            never.len(),
        ))
    } else {
        Output::undecided(format!(
            "some evidence of the nodes is missing: {}",
            gaps.join("; ")
        ))
    };

    output.lacks_evidence = !gaps.is_empty();
    output
}

fn explanation(
    breach: &Breach,
    quotes: Option<&BTreeMap<(u16, u64), String>>,
    began_ns: u64,
) -> String {
    let mut explanation = format!("{}.", breach.what);
    for place in std::iter::once(&breach.place).chain(&breach.because) {
        let at = place.at_ns.saturating_sub(began_ns) as f64 / 1e9;
        explanation += &format!("\n{} at {at:.6} s, line {}", place.node, place.line);
        if let Some(line) = quotes.and_then(|quotes| quotes.get(&(place.node.0, place.line))) {
            explanation += &format!(": {line}");
        }
    }
    explanation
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
    use checker::Valid;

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
        assert_eq!(judged.safety.valid(), Valid::No);
        let violation = &judged.safety.failures()[0];
        assert!(violation.name.starts_with("V02: "), "{violation:?}");
        let quoted = format!("n1 at 0.500000 s, line 3: {OTHER}");
        assert!(violation.explanation.contains(&quoted), "{violation:?}");
    }

    #[test]
    fn no_evidence_is_no_verdict_and_damaged_evidence_is_unknown() {
        let empty = tempfile::tempdir().unwrap();
        assert!(judge(empty.path(), 3, false, None).is_none());
        let torn = folder(&[START, VOTE, "{\"s\":3"]);
        assert_eq!(
            judge(torn.path(), 1, false, None).unwrap().safety.valid(),
            Valid::Yes
        );
        assert_eq!(
            judge(torn.path(), 2, false, None).unwrap().safety.valid(),
            Valid::Unknown
        );
        let damaged = folder(&[START, "{", VOTE]);
        assert_eq!(
            judge(damaged.path(), 1, false, None)
                .unwrap()
                .safety
                .valid(),
            Valid::Unknown
        );
    }
}
