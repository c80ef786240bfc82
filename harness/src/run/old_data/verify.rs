//! Verifies old data before the first fault, and decides which keys the database owes.
//!
//! It owes each write that it has acknowledged and promised to keep. Of the keys that a command or a copy has brought, it owes
//! only those that it has shown here.

use std::collections::BTreeSet;
use std::time::Duration;

use console::counts::counted;
use records::node::NodeId;
use records::run::old_data::OldKey;
use stdx::sync::lock;

use super::OldKeys;
use super::ask::{Answers, Patience, Question, ask};
use super::reader::Reader;
use super::suspects::Suspect;
use crate::run::final_reads::may_be_stale;

impl OldKeys<'_> {
    /// Verifies keys for which nobody vouches.
    ///
    /// # Errors
    /// A key is wrong or unreadable.
    pub(super) async fn verify_unpromised(&self, within: Duration) -> Result<(), String> {
        let wait = self.cluster.profile().recovers_within;
        let answers = self.read_before_faults(within, wait).await?;

        if let Some(key) = answers.keys.values().find(|key| !key.is_right()) {
            return Err(describe(key));
        }

        let mut state = lock(&self.state);
        state.reads.owed = state.reads.owed.max(answers.unbroken());
        Ok(())
    }

    /// Verifies acknowledged writes. Wrong answers are evidence against the database. Returns true if there was none.
    ///
    /// # Errors
    /// A key is unreadable.
    pub(super) async fn verify_acknowledged(&self) -> Result<bool, String> {
        let may_lag = may_be_stale(self.plan);
        let wait = if may_lag {
            self.cluster.profile().recovers_within
        } else {
            Duration::ZERO
        };

        let began_ns = self.cluster.now_ns();
        let answers = self.read_before_faults(self.reading_time(), wait).await?;
        let ended_ns = self.cluster.now_ns();

        let mut state = lock(&self.state);
        state.reads.owed = self.data.preload.keys;
        for (&position, key) in &answers.keys {
            if !key.is_right() {
                state.wrong_at_first.insert(position);
            }

            if let Some(wrong) = &key.wrong_answer
                && (!may_lag || key.is_unwritten(wrong.value))
                && let Some(node) = NodeId::parse(&wrong.node)
            {
                let suspect = Suspect {
                    position,
                    node,
                    value: wrong.value,
                    began_ns,
                    ended_ns,
                };
                state.suspects.add(suspect, key);
            }
        }
        Ok(state.wrong_at_first.is_empty())
    }

    async fn read_before_faults(
        &self,
        within: Duration,
        wait: Duration,
    ) -> Result<Answers, String> {
        let nodes = self.serving_nodes();
        let question = Question {
            keys: self.data.preload.keys,
            key_at: &|position| self.data.untouched(self.order.number(position)),
            chosen: BTreeSet::new(),
            within,
            patience: Patience::of(self.cluster, self.plan, wait),
            must_answer: &[],
        };

        let mut readers = Reader::at(self.cluster, self.plan, &nodes).await;
        let answers = ask(&mut readers, &question).await;

        if let Some(unreadable) = answers.unreadable() {
            return Err(format!(
                "no node could read {} before the first fault ({})",
                counted(unreadable.keys, "key"),
                unreadable.error
            ));
        }

        let mut state = lock(&self.state);
        state.reads.before_faults = state.reads.before_faults.max(answers.count());
        state.is_served_everywhere = answers.nodes_with_all_keys() == nodes;
        Ok(answers)
    }
}

fn describe(key: &OldKey) -> String {
    let wrong = key.found.iter().find(|(_, value)| !key.may_hold(**value));
    let place = wrong.map_or(String::new(), |(node, _)| format!(" at {node}"));

    format!(
        "a read of {}{place} does not return {} before the first fault",
        key.key, key.loaded
    )
}
