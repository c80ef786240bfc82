//! V04, V13, V16: an entry has the same content wherever a node writes or applies it. Snapshots of
//! the same entries have the same content, too.

use std::collections::BTreeMap;

use crate::whitebox::judge::{Findings, Seen};
use crate::whitebox::rules::Rule;
use crate::whitebox::table::Table;
use crate::whitebox::{Event, Id, Invariant, Place};

#[derive(Default)]
pub(super) struct Contents {
    /// First entry that the evidence shows at each index: term, hash and place.
    first: Table<2>,
    /// Hash and place of all other entries.
    more: BTreeMap<Id, (u64, Place)>,
    snapshots: BTreeMap<Id, (u64, Place)>,
}

impl Contents {
    /// Returns the hash of an entry when the evidence first showed it. If that is now, it is `hash`.
    fn known(&mut self, id: Id, hash: u64, place: Place) -> u64 {
        match self.first.get_or_insert(id.index, [id.term, hash], place) {
            [term, known] if term == id.term => known,
            _ => self.more.entry(id).or_insert((hash, place)).0,
        }
    }

    /// Returns the place that first showed an entry.
    fn place(&self, id: Id) -> Vec<Place> {
        let more = self.more.get(&id).map(|(_, place)| *place);
        more.or_else(|| self.first.place(id.index))
            .into_iter()
            .collect()
    }
}

impl Rule for Contents {
    fn observe(&mut self, seen: &Seen<'_>, findings: &mut Findings) {
        match seen.event {
            Event::Append { entries, .. } => {
                for record in entries {
                    let hash = self.known(record.id, record.hash, seen.place);
                    findings.check(Invariant::V04, hash == record.hash, seen, || {
                        let what = format!(
                            "{} writes an entry {} that differs from one of that name",
                            seen.node, record.id
                        );
                        (what, self.place(record.id))
                    });
                }
            }
            Event::Apply { entries } => {
                for entry in entries {
                    let hash = self.known(entry.id, entry.hash, seen.place);
                    findings.check(Invariant::V13, hash == entry.hash, seen, || {
                        let what = format!(
                            "{} applies an entry {} that differs from the one that was logged",
                            seen.node, entry.id
                        );
                        (what, self.place(entry.id))
                    });
                }
            }
            Event::Snapshot { last, hash, .. } => {
                let (known, place) = *self.snapshots.entry(*last).or_insert((*hash, seen.place));
                findings.check(Invariant::V16, known == *hash, seen, || {
                    let what = format!(
                        "the snapshot {last} of {} differs from another of the same entries",
                        seen.node
                    );
                    (what, vec![place])
                });
            }
            _ => {}
        }
    }
}
