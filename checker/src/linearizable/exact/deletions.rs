//! Fast check for keys that outlive their deletion or their lease, by the revisions in the replies.

use std::collections::BTreeMap;

use crate::anomaly::AnomalyKind;
use crate::hash::Map;
use crate::linearizable::exact::Exact;
use crate::linearizable::exact::transactions::Answered;
use crate::models::container::Item;
use crate::models::txn::Act;

/// Finds two or three transactions that contradict each other in one of these ways. O(n log n).
pub(super) fn contradiction(answered: &[Answered<'_>]) -> Option<Exact> {
    let wrong = |calls: Vec<u32>, name| Some(Exact::Wrong { calls, name });
    // Transactions by a key and the revision at which they removed it, or gave it to a lease.
    let mut removed: BTreeMap<(Item, u64), u32> = BTreeMap::new();
    let mut attached: Map<(Item, u64), (Item, u32)> = Map::default();
    // The first revision at which each lease had ended, and the transaction that ended it.
    let mut revoked: Map<Item, (u64, u32)> = Map::default();
    for one in answered {
        let revision = one.reply.revision;
        for act in one.acts {
            match *act {
                Act::Remove(key) => drop(removed.insert((key, revision), one.at)),
                Act::Attach(key, lease) => drop(attached.insert((key, revision), (lease, one.at))),
                Act::Put(key, _) => drop(attached.remove(&(key, revision))),
                Act::Revoke(_, lease) => {
                    let first = revoked.entry(lease).or_insert((revision, one.at));
                    *first = (revision, one.at).min(*first);
                }
                Act::Get(_) | Act::Delete(_) => {}
            }
        }
    }
    if removed.is_empty() && revoked.is_empty() {
        return None;
    }
    for one in answered {
        for act in one.acts {
            if let Act::Attach(_, lease) = act
                && let Some(&(end, revoker)) = revoked.get(lease)
                && end < one.reply.revision
            {
                return wrong(vec![revoker, one.at], AnomalyKind::PutWithRevokedLease);
            }
        }
        let Some(found) = one.found() else { continue };
        for (key, by) in one.seen() {
            if !(1..=found).contains(&by) {
                continue;
            }
            let mut later = removed.range((key, by + 1)..);
            if let Some((_, remover)) = later.next().filter(|(at, _)| **at <= (key, found)) {
                return wrong(vec![*remover, one.at], AnomalyKind::ReadOfDeletedKey);
            }
            if let Some(&(lease, writer)) = attached.get(&(key, by))
                && let Some(&(end, revoker)) = revoked.get(&lease)
                && (by..=found).contains(&end)
                && revoker != writer
                && revokes(answered, revoker, key, lease)
            {
                return wrong(vec![writer, revoker, one.at], AnomalyKind::KeyOutlivedLease);
            }
        }
    }
    None
}

/// Returns true if the transaction at this position revoked the lease on this key. A history may name only
/// some keys of a lease.
fn revokes(answered: &[Answered<'_>], at: u32, key: Item, lease: Item) -> bool {
    let found = answered.binary_search_by_key(&at, |one| one.at);
    found.is_ok_and(|place| answered[place].acts.contains(&Act::Revoke(key, lease)))
}
