//! Choice among the processes of a tree, for programs that another program starts.

use std::collections::BTreeSet;

use crate::process::descendants::Descendant;

/// Some processes of a tree. A name stands for the processes that `ps` shows with it, and for their
/// descendants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// The processes of this name.
    Named(String),
    /// All processes but those of these names.
    Without(Vec<String>),
}

impl Part {
    /// All processes.
    pub const ALL: Part = Part::Without(Vec::new());

    /// Keeps the processes of this part. Parents must come before their children.
    pub(super) fn of(&self, mut all: Vec<Descendant>) -> Vec<Descendant> {
        let (names, wanted) = match self {
            Part::Named(name) => (std::slice::from_ref(name), true),
            Part::Without(names) => (names.as_slice(), false),
        };
        let mut named = BTreeSet::new();
        all.retain(|one| {
            if named.contains(&one.parent) || names.iter().any(|name| one.is_named(name)) {
                named.insert(one.pid);
            }
            named.contains(&one.pid) == wanted
        });
        all
    }
}
