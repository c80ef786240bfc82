//! Distinguishes a stale read from a lost write. The shortest wrong prefix ends with the read that lacks
//! the write, so only the reads after it can show whether the write is gone.

use crate::anomaly::AnomalyKind;
use crate::history::History;
use crate::linearizable::exact::Judged;
use crate::linearizable::explain::reason::{CallOf, Explained};
use crate::linearizable::part::{AT_FIRST, Part};
use crate::verdict::{Involved, Violation};
use crate::words::{Words, begin};

/// Most later reads to look at from each end of the history.
const TRIED: usize = 32;

/// A read that lacks something, in the whole history of its key.
pub(crate) struct Missed<'a, M: Judged> {
    pub(crate) all: &'a [CallOf<M>],
    pub(crate) read: &'a CallOf<M>,
    /// The calls of the violation that ended before the read began.
    pub(crate) before: Vec<&'a CallOf<M>>,
    /// Reads that began after it, in order. If some are final reads, only those.
    later: Vec<&'a CallOf<M>>,
    are_final: bool,
}

impl<'a, M: Judged> Missed<'a, M> {
    /// Returns the first later read that `has` accepts.
    pub(crate) fn find(&self, has: impl Fn(&CallOf<M>) -> bool) -> Option<&'a CallOf<M>> {
        self.later.iter().copied().find(|read| has(read))
    }

    /// Does the same for a `has` that takes long: it tries only the first and the last reads. The second
    /// argument of `has` is true for the reads that end the history.
    pub(crate) fn find_among_few(
        &self,
        has: impl Fn(&CallOf<M>, bool) -> bool,
    ) -> Option<&'a CallOf<M>> {
        let many = self.later.len();
        let few = (0..many).filter(|at| *at < TRIED || *at + TRIED >= many);
        let mut few = few.map(|at| (self.later[at], self.are_final || at + 1 == many));
        few.find(|(read, is_last)| has(read, *is_last))
            .map(|(read, _)| read)
    }
}

/// Calls a violation a stale read if a later read has what its last read lacks. `essential` has the
/// operations that contradict each other, in order.
pub(crate) fn rename<M: Explained>(
    history: &History,
    part: &Part<M>,
    essential: &[u32],
    violation: &mut Violation,
) {
    if !violation
        .kind()
        .is_some_and(|kind| M::MISSING.contains(&kind))
    {
        return;
    }
    let is_read = |call: &&CallOf<M>| call.must && call.reply.is_some();
    let is_listed = |call: &&CallOf<M>| {
        call.operation == AT_FIRST || essential.binary_search(&call.operation).is_ok()
    };
    let listed = part.calls.iter().filter(is_listed);
    let Some(read) = listed.clone().filter(is_read).max_by_key(|call| call.end) else {
        return;
    };
    let reads = part.calls.iter().filter(is_read);
    let mut later: Vec<_> = reads.filter(|call| call.start > read.start).collect();
    let is_final =
        |call: &&CallOf<M>| history.is_final(&history.operations()[call.operation as usize]);
    let are_final = later.iter().any(is_final);
    later.retain(|call| !are_final || is_final(call));
    let missed = Missed::<M> {
        all: &part.calls,
        read,
        before: listed.filter(|call| call.end < read.start).collect(),
        later,
        are_final,
    };
    let Some(number) = M::catches_up(&missed).map(|call| call.operation as usize) else {
        return;
    };
    let words = Words::new(history, [read.operation as usize, number].into_iter());
    violation.anomaly = AnomalyKind::StaleRead.into();
    violation.explanation += &format!(
        " {}, so the write was late and not lost.",
        begin(&format!("later {}", words.clause(number)))
    );
    let at = violation
        .operations
        .partition_point(|one| one.invoke < history.operations()[number].invoke() as u64);
    violation
        .operations
        .insert(at, Involved::new(history, number, false));
}
