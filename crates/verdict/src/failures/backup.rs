//! The failures of backups.

use crate::failures::{Class, Detection, output, wording};
use records::result::failure::keys::with_cause;
use records::run::backups::Flaw;
use records::run::copies::FlawKind;

impl Detection {
    pub fn backup(flaw: &Flaw) -> Detection {
        let said = flaw.cause.as_deref().unwrap_or_default();
        let cause = match flaw.kind {
            FlawKind::Refused | FlawKind::FailedCheck => output::cause_in_output(said),
            // How a client fails to reach a node is chance.
            FlawKind::Unreadable if output::is_connection_error(said) => String::new(),
            _ => wording::key(said),
        };
        let key = with_cause(flaw.kind.words(), &cause);

        let mut detection = Detection::summarized(Class::Backup, &key, &flaw.explanation);
        detection.report.what = key;
        detection.report.aliases.clear();
        detection.seen(Some(flaw.backup.node.clone()), Some(flaw.backup.ended_ns))
    }
}
