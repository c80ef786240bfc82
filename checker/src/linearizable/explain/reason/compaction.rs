//! Reasons for compactions: which revision was gone, or was still there.

use crate::anomaly::AnomalyKind;
use crate::linearizable::explain::reason::{Case, Explained, Reason};
use crate::models::compaction::{Compaction, Op};

impl Explained for Compaction {
    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        let (_, last) = case.last()?;
        let (Op::Compact(asked) | Op::Read(asked)) = last.op;
        Some(match last.reply? {
            true => (
                AnomalyKind::CompactionUndone,
                format!("After the compaction, the store had to refuse revision {asked}."),
            ),
            false => (
                AnomalyKind::RevisionGone,
                format!("No compaction can have dropped revision {asked} by then."),
            ),
        })
    }
}
