//! Section about violations. Each violation has an explanation, a drawing, and a table of the
//! operations involved.

use checker::AnomalyKind;
use maud::{Html, ToHtml, html};

use crate::account::{html, words};
use crate::data::Data;
use crate::html::Table;
use crate::sections::{checks, crashes, lost};
use crate::{operation, story, units};
use records::result::failure::{Detection, Proof};
use records::result::verdict::LOST_WRITE;
use verdict::accounts;

/// Maximum number of violations that are shown in full.
const SHOWN: usize = 5;
/// Maximum number of operations in the table of a violation.
const ROWS: usize = 40;

/// Returns the section: the violations, the nodes that are down, and the result of every check. A run without a failure
/// shows its checks at the top of the page, so this section then has only the lost writes that a promise allows.
pub fn anomaly(data: &Data<'_>, left_out: &mut Vec<String>) -> Html {
    let mut violations: Vec<(&Detection, &Proof)> = (data.detections.iter())
        .filter_map(|detection| Some((detection, detection.proof.as_ref()?)))
        .collect();
    // One lost write stands for all, which have a table. So the other checks keep their room.
    violations.dedup_by(|(one, _), (other, _)| one.what == LOST_WRITE && other.what == LOST_WRITE);
    if violations.len() > SHOWN {
        let rest = data.run.proven().skip(SHOWN).count();
        left_out.push(format!(
            "{} beyond the first {SHOWN}: verdict.json has them all.",
            units::counted(rest, "violation")
        ));
    }

    html! {
        @for (detection, violation) in violations.iter().take(SHOWN) { (article(data, detection, violation, left_out)) }
        (lost::lost(data, left_out))
        (crashes::articles(data))
        @if data.account.is_some() { (checks::beside_failure(data)) }
    }
}

fn article(
    data: &Data<'_>,
    detection: &Detection,
    violation: &Proof,
    left_out: &mut Vec<String>,
) -> Html {
    let is_on_first_screen = data
        .first()
        .is_some_and(|first| std::ptr::eq(first, detection));

    html! {
        article.violation {
            h3 {
                (detection.what)
                @if let Some(key) = &detection.key { " on key " (key) }
            }
            p.note { (words::clause(detection)) "." }
            (html::explanation(detection))
            p.note { "Found by the checker " (detection.check) "." (gloss(detection)) }
            @if !is_on_first_screen { (story::figure(&accounts::of(data.run, detection))) }
            @if !violation.operations.is_empty() {
                details { summary { "The whole operations" } (operations(data, violation, left_out)) }
            }
            (crashes::power_losses(data, detection))
        }
    }
}

/// Returns a short definition of the property that the checker tests. Empty for checkers without a
/// definition here.
fn gloss(detection: &Detection) -> &'static str {
    let stale = matches!(
        detection.anomaly(),
        Some(AnomalyKind::StaleRead | AnomalyKind::StaleFinalRead | AnomalyKind::StaleTransaction)
    );
    match detection.check.as_str() {
        "linearizable" if stale => {
            " Linearizable: every operation takes effect at one moment between its call and its answer, so nobody reads what had been overwritten before."
        }
        "linearizable" => {
            " Linearizable: every operation takes effect once, as a whole, at one moment between its call and its answer."
        }
        _ => "",
    }
}

fn operations(data: &Data<'_>, violation: &Proof, left_out: &mut Vec<String>) -> Html {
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
        table.push_with_class(
            class,
            &[
                &operation::words(involved),
                &operation::outcome(&involved.outcome),
                &operation::actor(involved, &data.names),
                &units::moment(involved.start_ns),
                &completed,
                &events,
            ],
        );
    }
    if violation.operations.len() > ROWS {
        left_out.push(format!(
            "{} of a violation beyond the first {ROWS}: verdict.json has them.",
            units::counted((violation.operations.len() - ROWS) as u64, "operation")
        ));
    }
    table.to_html()
}
