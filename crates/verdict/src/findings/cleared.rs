//! Takes the suspects that experiments have cleared out of a finding's account.

use sandbox_types::disk::{LostChange, pattern};

use crate::findings::control::Control;
use crate::findings::finding::Finding;
use crate::findings::inquiry::Inquiry;
use records::plan::culprits;
use records::result::account::{Account, Blame};

impl Finding {
    /// Returns the account of its example, without the suspects that it does not need.
    pub fn account(&self) -> Option<Account> {
        let mut account = self.example().account.as_deref()?.clone();

        if self.examination.fails_under(Control::NoFaults) && !account.faults.is_empty() {
            account.detection.blame = Blame::Cleared;
            account.requests.clear();
            account.other_suspects.clear();
        }

        let without_loss = [Control::KilledProcess, Control::NoCrash, Control::NoFaults];
        let needs_no_loss = without_loss
            .into_iter()
            .any(|control| self.examination.fails_under(control));
        let cleared = self.cleared_files();
        let is_suspect = |change: &LostChange| !cleared.contains(&pattern(change.path.as_ref()));

        if needs_no_loss && let Some(state) = &mut account.detection.crash_state {
            state.lost.clear();
        }
        for loss in &mut account.losses {
            loss.is_suspect &= !needs_no_loss && loss.changes.iter().any(is_suspect);
            if loss.is_suspect {
                let named = loss.changes.iter().take(loss.named_in_log);
                loss.named_in_log = named.filter(|change| is_suspect(change)).count();
                loss.unlisted += loss
                    .changes
                    .extract_if(.., |change| !is_suspect(change))
                    .count() as u64;
            }
        }
        Some(account)
    }

    /// Returns the patterns of the files that its example has lost, and that another failed run has kept.
    fn cleared_files(&self) -> Vec<String> {
        let suspects = self.examination.inquiry().map_or_default(Inquiry::suspects);
        if suspects.is_empty() {
            return Vec::new();
        }

        let mut files = self.example().circumstances.suspected_files();
        files.retain(|file| {
            !suspects
                .iter()
                .any(|suspect| culprits::covers(suspect, file))
        });
        files
    }
}
