//! Section about violations. Each violation has an explanation, a drawing, and a table of the
//! operations involved.

use checker::{AnomalyKind, Valid, Verdict, Violation};

use crate::accounts;
use crate::report::account::{html, words};
use crate::report::data::Data;
use crate::report::html::{Html, Table, text};
use crate::report::sections::{self, crashes, lost};
use crate::report::{operation, units};
use crate::store::account::Incident;
use crate::store::details;
use crate::store::verdict::LOST_WRITE;

/// Maximum number of violations that are shown in full.
const SHOWN: usize = 5;
/// Maximum number of operations in the table of a violation.
const ROWS: usize = 40;

/// Returns the section: the violations, the nodes that are down, and the result of every check.
pub fn anomaly(data: &Data<'_>, left_out: &mut Vec<String>) -> Option<Html> {
    let mut out = String::new();
    let mut violations: Vec<(&Incident, &Violation)> = (data.incidents.iter())
        .filter_map(|incident| Some((incident, data.run.violation_of(incident)?)))
        .collect();
    // One lost write stands for all, which have a table. So the other checks keep their room.
    let is_lost = |violation: &Violation| violation.anomaly == LOST_WRITE;
    violations.dedup_by(|(_, one), (_, other)| is_lost(one) && is_lost(other));
    for (incident, violation) in violations.iter().take(SHOWN) {
        out.push_str(&one(data, incident, violation, left_out));
    }
    if violations.len() > SHOWN {
        let all = data
            .run
            .verdicts
            .iter()
            .flat_map(|verdict| &verdict.violations);
        let rest = all.skip(SHOWN).count();
        left_out.push(format!(
            "{} beyond the first {SHOWN}: verdict.json has them all.",
            units::counted(rest, "violation")
        ));
    }
    out.push_str(&lost::lost(data, left_out));
    out.push_str(&crashes::articles(data));
    out.push_str(&judged(data));
    Some(Html::raw(out))
}

/// Returns the result of every check. Checks that passed are folded.
fn judged(data: &Data<'_>) -> String {
    if data.run.verdicts.is_empty() {
        return "<p>No check ran.</p>\n".into();
    }
    let is_plain = |verdict: &&Verdict| verdict.checker == AVAILABILITY;
    let all = data
        .run
        .verdicts
        .iter()
        .filter(|verdict| !is_plain(verdict));
    let (passed, others): (Vec<&Verdict>, Vec<&Verdict>) =
        all.partition(|verdict| verdict.valid == Valid::Yes);
    let mut out = String::new();
    if !others.is_empty() {
        out.push_str(&checks("Checks that did not pass", &others));
    }
    if !passed.is_empty() {
        let names: Vec<&str> = passed.iter().map(|check| check.checker.as_str()).collect();
        out.push_str(&format!(
            "<details class=\"passed\"><summary><span class=\"badge valid\">{} passed</span>: {}</summary>\n{}</details>\n",
            units::counted(passed.len() as u64, "check"),
            text(names.join(", ")),
            checks("Checks that passed", &passed)
        ));
    }
    out
}

/// Name of the check that only reports figures, so it can neither pass nor fail.
const AVAILABILITY: &str = "availability";

fn checks(caption: &str, verdicts: &[&Verdict]) -> String {
    let mut table = Table::new(caption, &["Check", "Result", "In a sentence"]);
    for verdict in verdicts {
        let word = sections::word(verdict.valid);
        let class = word.to_lowercase();
        table.row(vec![
            verdict.checker.as_str().into(),
            Html::raw(format!("<span class=\"badge {class}\">{word}</span>")),
            if verdict.valid == Valid::Yes {
                units::with_separators(&verdict.summary).into()
            } else {
                verdict.summary.as_str().into()
            },
        ]);
    }
    table.to_string()
}

fn one(
    data: &Data<'_>,
    incident: &Incident,
    violation: &Violation,
    left_out: &mut Vec<String>,
) -> String {
    let Some(verdict) = data.run.verdict_of(incident) else {
        return String::new();
    };
    let mut title = violation.anomaly.clone();
    if let Some(key) = &violation.key {
        title.push_str(&format!(" on key {key}"));
    }
    let mut out = format!(
        "<article class=\"violation\">\n<h3>{}</h3>\n<p class=\"note\">{}.</p>\n{}<p class=\"note\">Found by the checker {}.{}</p>\n",
        text(title),
        text(words::clause(incident)),
        html::explanation(incident),
        text(&verdict.checker),
        gloss(verdict, violation),
    );
    // The drawing of the first violation is already directly below the verdict.
    if !data
        .first()
        .is_some_and(|first| std::ptr::eq(first, incident))
    {
        out.push_str(&html::picture(
            incident,
            &accounts::operations::around(data.run, incident),
        ));
    }
    out.push_str(&cycle(verdict, violation));
    out.push_str(&operations(data, violation, left_out));
    out.push_str(&crashes::power_losses(data, incident));
    out.push_str("</article>\n");
    out
}

/// Returns a short definition of the property that the checker tests. Empty for checkers without a
/// definition here.
fn gloss(verdict: &Verdict, violation: &Violation) -> &'static str {
    let stale = matches!(
        violation.kind(),
        Some(AnomalyKind::StaleRead | AnomalyKind::StaleFinalRead | AnomalyKind::StaleTransaction)
    );
    match verdict.checker.as_str() {
        "linearizable" if stale => {
            " Linearizable: every operation takes effect at one moment between its call and its answer, so nobody reads what had been overwritten before."
        }
        "linearizable" => {
            " Linearizable: every operation takes effect once, as a whole, at one moment between its call and its answer."
        }
        _ => "",
    }
}

/// Returns a drawing of the cycle of transactions that a violation consists of. Empty for all others.
fn cycle(verdict: &Verdict, violation: &Violation) -> String {
    let drawn = details::cycles(verdict);
    let Some(drawn) = drawn.iter().find(|one| one.anomaly == violation.anomaly) else {
        return String::new();
    };
    let svg = drawn.svg();
    let svg = svg.replacen(" xmlns=\"http://www.w3.org/2000/svg\"", "", 1);
    format!(
        "<figure class=\"cycle\">{svg}<figcaption>Each transaction must have come before the one that its arrow points to: \
         ww: the second wrote a later state, wr: it read what the first wrote, rw: it replaced what the first read. \
         Hold the pointer over an arrow for the reason.</figcaption></figure>\n"
    )
}

fn operations(data: &Data<'_>, violation: &Violation, left_out: &mut Vec<String>) -> String {
    if violation.operations.is_empty() {
        return String::new();
    }
    let mut table = Table::new(
        "The operations involved; those that the contradiction needs are marked",
        &[
            "Operation",
            "Outcome",
            "By",
            "#Invoked",
            "#Completed",
            "#Events",
        ],
    );
    for involved in violation.operations.iter().take(ROWS) {
        let wrong = violation.is_last(involved);
        let class = match (wrong, involved.essential) {
            (true, _) => "wrong",
            (false, true) => "essential",
            (false, false) => "around",
        };
        let completed = involved.end_ns.map_or("never known".into(), units::moment);
        let events = match involved.complete {
            Some(complete) => format!("{}–{complete}", involved.invoke),
            None => format!("{}–", involved.invoke),
        };
        table.classed(
            class,
            vec![
                operation::words(involved).into(),
                operation::outcome(&involved.outcome).into(),
                operation::actor(involved, &data.names).into(),
                units::moment(involved.start_ns).into(),
                completed.into(),
                events.into(),
            ],
        );
    }
    if violation.operations.len() > ROWS {
        left_out.push(format!(
            "{} of a violation beyond the first {ROWS}: verdict.json has them.",
            units::counted((violation.operations.len() - ROWS) as u64, "operation")
        ));
    }
    table.to_string()
}
