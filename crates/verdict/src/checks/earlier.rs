//! Keeps verdicts of an earlier check of the same run if their evidence is gone by now. A violation
//! that was proved once stays a violation.
//!
//! | what is missing | result |
//! |---|---|
//! | the history, after `--keep figures` | The stored verdict stands. |
//! | the built-in store's evidence, after `--keep failed` | The stored result of the check `white-box` stands. The other checks run again. |
//! | all or part of another file that a check needs | That check is at best unknown. |
//! | the files that proved an earlier violation | The violation stands. |

use std::path::Path;

use checker::{Valid, Verdict};

use crate::checks::gaps::Gaps;
use crate::checks::{Checked, catalogue, whitebox};
use crate::failures::{Detection, Records};
use records::result::verdict::VerdictFile;
use records::run::evidence::EXTENSION;

/// Reads the verdict that the folder already has. `None` if there is none, or if it cannot be read.
pub(super) fn read(folder: &Path) -> Option<VerdictFile> {
    records::read_json(&folder.join(records::VERDICT)).ok()
}

/// Puts earlier verdicts and their failures back into `checked` if they cannot be reached again. Returns
/// the names of their checks.
///
/// This concerns violations whose evidence is no longer complete. It also concerns a valid
/// white-box verdict whose evidence the harness deleted after the check, as `--keep` demands.
pub(super) fn keep(
    earlier: VerdictFile,
    checked: &mut Checked,
    gaps: &Gaps,
    run: Records<'_>,
) -> Vec<String> {
    let now = &mut checked.verdicts;
    let mut kept = Vec::new();
    let mut deleted = earlier.evidence.deleted.iter();
    let was_deleted = deleted.any(|name| name.ends_with(EXTENSION));
    for before in earlier.verdicts {
        let place = now.iter().position(|one| one.checker == before.checker);
        let again = place.map_or(Valid::Unknown, |place| now[place].valid);
        let is_judged = again != Valid::Unknown && gaps.under(&before.checker).is_none();
        // Fewer violations than before may only mean that some evidence is gone.
        let found = |verdict: &Verdict| verdict.violations.len();
        let lost = place.is_none_or(|place| found(&now[place]) < found(&before));
        let is_whole = gaps.under(&before.checker).is_none()
            && !place.is_some_and(|place| whitebox::lacks_evidence(&now[place]));
        let stays = match before.valid {
            Valid::No if again == Valid::No => lost && !is_whole,
            Valid::No => !is_judged,
            Valid::Yes => !is_judged && before.checker == catalogue::WHITE_BOX.name && was_deleted,
            Valid::Unknown => false,
        };
        if !stays {
            continue;
        }

        let name = &before.checker;
        checked.detections.retain(|found| found.check() != name);
        checked.excused.retain(|excused| excused.check != *name);
        if before.valid == Valid::No {
            let class = catalogue::of(name, &run.plan.contract.checks).usual_class();
            checked
                .detections
                .extend(Detection::all_in_stored(&before, class, run));
        }

        kept.push(name.clone());
        match place {
            Some(place) => now[place] = before,
            None => now.push(before),
        }
    }
    kept
}
