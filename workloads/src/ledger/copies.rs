//! Compares what the final reads found at different nodes.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde_json::Value;
use smol_str::SmolStr;

/// Key on which the last final reads at two nodes disagree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The key.
    pub key: SmolStr,
    /// Events that invoked the two reads.
    pub reads: [usize; 2],
    /// False if a late write may have come between the reads, or if one of the nodes has stopped answering.
    pub is_certain: bool,
}

/// The last answer of one node for one key.
struct Answer {
    node: u32,
    content: u64,
    /// End of the first read, and invocation of the last one, in the unbroken row of reads with this content.
    since: u32,
    last: u32,
}

#[derive(Default)]
pub(super) struct Copies {
    keys: BTreeMap<SmolStr, Vec<Answer>>,
    /// Nodes whose last final read failed, as bits.
    pub(super) silent: u32,
    /// Invocation of the last read whose answer the node changed later, and end of the last read with a changed answer.
    pub(super) last_change: Option<[u32; 2]>,
}

impl Copies {
    pub(super) fn read(&mut self, key: &str, found: &Value, node: u32, [last, since]: [u32; 2]) {
        let answers = self.keys.entry(key.into()).or_default();
        let new = Answer {
            node,
            content: content(found),
            since,
            last,
        };
        match answers.iter_mut().find(|old| old.node == node) {
            Some(old) if old.content == new.content => old.last = last,
            Some(old) => {
                let outdated = self.last_change.map_or(0, |[outdated, _]| outdated);
                self.last_change = Some([outdated.max(old.last), since]);
                *old = new;
            }
            None => answers.push(new),
        }
    }

    /// Leaves a node out of the comparison of a key, until its next answer.
    pub(super) fn forget(&mut self, key: &str, node: u32) {
        if let Some(answers) = self.keys.get_mut(key) {
            answers.retain(|answer| answer.node != node);
        }
    }

    /// Returns the number of keys for which several nodes have answered.
    pub(super) fn compared(&self) -> usize {
        self.keys.values().filter(|all| all.len() > 1).count()
    }

    /// O(keys · nodes²).
    pub(super) fn differences(&self) -> impl Iterator<Item = Difference> {
        self.keys.iter().filter_map(|(key, all)| {
            let pairs = all.iter().flat_map(|a| all.iter().map(move |b| (a, b)));
            let pairs = pairs.filter(|(a, b)| a.content != b.content && a.last < b.last);
            let found = pairs.map(|(a, b)| Difference {
                key: key.clone(),
                reads: [a.last as usize, b.last as usize],
                is_certain: a.since.max(b.since) < a.last && (a.node | b.node) & self.silent == 0,
            });
            found.max_by_key(|one| one.is_certain)
        })
    }
}

/// Hashes a value. The order of elements does not count, because a set has none, and the check of lists covers theirs.
fn content(found: &Value) -> u64 {
    match found {
        Value::Null => 0,
        Value::Array(all) => all.iter().map(content).fold(0, u64::wrapping_add),
        other => {
            let mut hasher = DefaultHasher::new();
            other.hash(&mut hasher);
            hasher.finish()
        }
    }
}
