//! Reads old keys at the end of a run.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::health::recovery::Problem;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use records::node::NodeId;
use records::run::cause::{Obstacle, Unrecovered};
use records::run::old_data::Reads;
use stdx::sync::lock;

use super::ask::{Answers, Patience, Question, SAMPLE, ask};
use super::reader::Reader;
use super::{OldKeys, Spare};
use crate::run::final_reads;

/// Most unacknowledged changes on which the nodes are compared.
const MOST_UNDECIDED: usize = 1000;

impl OldKeys<'_> {
    /// Asks every node for the keys that it owes. A missing write gets `wait` to turn up. Returns why the cluster has not
    /// recovered, if keys stay unreadable.
    pub(in crate::run) async fn read_at_end(&self, wait: Duration) -> Option<Problem> {
        if !self.is_loaded() {
            return None;
        }
        let nodes = self.serving_nodes();

        let mut patience = Patience::of(self.cluster, self.plan, wait);
        patience.for_recovery += self.recovery_time();
        let owed = lock(&self.state).reads.owed;
        let question = Question {
            keys: owed,
            key_at: &|position| self.key_at(position),
            chosen: self.keys_to_compare(),
            within: self.reading_time(),
            patience,
            must_answer: &self.nodes_that_must_answer(),
        };

        let mut readers = Reader::at(self.cluster, self.plan, &nodes).await;
        let answers = ask(&mut readers, &question).await;
        let problem = match answers.unreadable() {
            Some(unreadable) => Some(final_reads::problem(unreadable)),
            None => self.refusal(&mut readers, &answers).await,
        };

        self.keep(answers);
        problem
    }

    /// Returns the keys that were ever wrong, those on which nodes may disagree, and some other changed ones.
    fn keys_to_compare(&self) -> BTreeSet<u32> {
        let state = lock(&self.state);
        let mut changed: Vec<u32> = state.changes.keys().copied().collect();
        changed.shuffle(&mut StdRng::seed_from_u64(self.plan.stimulus.seed));

        let is_undecided = |position: &&u32| {
            let change = state.changes[*position];
            change.acknowledged_ns.is_none() && !change.has_failed
        };
        let undecided = changed.iter().filter(is_undecided).take(MOST_UNDECIDED);

        let mut chosen = state.wrong_at_first.clone();
        chosen.extend(state.suspects.iter().map(|suspect| suspect.position));
        chosen.extend(undecided);
        chosen.extend(changed.iter().take(SAMPLE as usize));
        chosen
    }

    /// Standbys and shards rightly refuse keys, and faults change their roles. So does a node that has found damage.
    fn nodes_that_must_answer(&self) -> Vec<NodeId> {
        if !lock(&self.state).is_served_everywhere {
            return Vec::new();
        }

        let injections = records::run::load::injections(self.cluster.addresses().folder());
        let injections = injections.unwrap_or_default();
        let was_damaged = |node: &NodeId| {
            let name = node.to_string();
            let mut faults = injections.iter();
            faults.any(|fault| records::faults::may_have_damaged(fault, Some(&name)))
        };

        let mut nodes = self.serving_nodes();
        nodes.retain(|node| !was_damaged(node));
        nodes
    }

    /// Names a node that serves, but not its old keys. Notes those that answer no read at all, which may have left the cluster.
    async fn refusal(&self, readers: &mut [Reader], answers: &Answers) -> Option<Problem> {
        let unwritten = self.spare_key(Spare::NeverWritten);
        let counts = answers.counts();

        let mut problem = None;
        for node in &answers.refusing {
            let reader = readers.iter_mut().find(|reader| reader.node == *node)?;
            if !counts.contains_key(&node.to_string()) && reader.read(&unwritten).await.is_err() {
                lock(&self.state).reads.silent.push(node.to_string());
                continue;
            }

            let error = answers.errors.get(node).cloned().unwrap_or_default();
            problem.get_or_insert(Problem {
                words: format!(
                    "{node} answers other reads, but keeps refusing old keys, which it served before the faults; its last error: {error}"
                ),
                obstacles: vec![Obstacle {
                    state: Unrecovered::Unreadable,
                    node: Some(node.to_string()),
                    error: Some(error),
                }],
            });
        }
        problem
    }

    fn keep(&self, answers: Answers) {
        let mut state = lock(&self.state);
        let (overwrites, deletes): (Vec<_>, Vec<_>) = state
            .changes
            .iter()
            .filter(|(position, change)| {
                change.acknowledged_ns.is_some() && answers.was_read(**position)
            })
            .partition(|(_, change)| change.value.is_some());
        let overwrites = overwrites.len() as u32;
        let deletes = deletes.len() as u32;

        state.reads = Reads {
            at_end: answers.count(),
            at_end_by_node: answers.counts(),
            overwrites,
            deletes,
            ..std::mem::take(&mut state.reads)
        };
        state.sample = answers.keys.into_values().collect();
    }
}
