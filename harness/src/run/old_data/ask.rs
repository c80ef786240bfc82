//! Asks nodes for old keys within a time. First each node gets one read of each key. The doubtful keys and a sample are
//! then read until their answers are final.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::Cluster;
use records::node::NodeId;
use records::plan::Plan;
use records::run::old_data::OldKey;
use workloads::final_reads::Unreadable;

use super::reader::Reader;
use super::{settle, sweep};
use crate::run::final_reads::may_be_stale;

/// Number of keys at the beginning that are read whatever time that takes.
pub(super) const SAMPLE: u32 = 250;

/// The keys to ask for.
pub(super) struct Question<'a> {
    /// Number of keys. They are read in the order of their positions.
    pub(super) keys: u32,
    /// Describes the key at a position.
    pub(super) key_at: &'a (dyn Fn(u32) -> OldKey + Sync),
    /// Further positions that belong to the sample.
    pub(super) chosen: BTreeSet<u32>,
    /// Time after which no new key outside the sample is read.
    pub(super) within: Duration,
    pub(super) patience: Patience,
    /// Nodes that owe an answer for each key. Without any, one node is enough.
    pub(super) must_answer: &'a [NodeId],
}

/// Times without progress after which the answers for a key are final.
#[derive(Clone, Copy, Debug)]
pub(super) struct Patience {
    /// For a write that the nodes lack.
    pub(super) for_write: Duration,
    /// For an answer, and for nodes that may differ at first.
    pub(super) for_recovery: Duration,
    pub(super) reads_may_be_stale: bool,
    /// True if an unacknowledged change may stay on some nodes only.
    pub(super) nodes_may_differ: bool,
}

impl Patience {
    pub(super) fn of(cluster: &Cluster, plan: &Plan, for_write: Duration) -> Patience {
        Patience {
            for_write,
            for_recovery: cluster.profile().recovers_within,
            reads_may_be_stale: may_be_stale(plan),
            nodes_may_differ: plan.promised().partial_writes,
        }
    }
}

/// The answers of the nodes.
#[derive(Debug, Default)]
pub(in crate::run) struct Answers {
    /// The sample and the doubtful keys, by position. All other keys that were read are right.
    pub(in crate::run) keys: BTreeMap<u32, OldKey>,
    /// For each node, whether it has answered for the key at each position.
    answered: BTreeMap<NodeId, Vec<bool>>,
    /// The last error of each node that was asked.
    pub(super) errors: BTreeMap<NodeId, String>,
    /// Nodes that owe an answer, and did not give it.
    pub(super) refusing: BTreeSet<NodeId>,
    /// True if so many keys were wrong that the others were not read.
    pub(super) was_cut_short: bool,
}

impl Answers {
    pub(super) fn note(&mut self, node: NodeId, position: u32) {
        let answered = self.answered.entry(node).or_default();
        answered.resize(answered.len().max(position as usize + 1), false);
        answered[position as usize] = true;
    }

    fn has(&self, node: NodeId, position: u32) -> bool {
        let answered = self.answered.get(&node);
        answered.and_then(|answered| answered.get(position as usize)) == Some(&true)
    }

    /// Returns true if any node has answered for the key at a position.
    pub(super) fn was_read(&self, position: u32) -> bool {
        self.answered.keys().any(|node| self.has(*node, position))
    }

    /// Returns the position after the last key that was read.
    pub(super) fn end(&self) -> u32 {
        self.answered.values().map(Vec::len).max().unwrap_or(0) as u32
    }

    /// Returns the number of keys that were read.
    pub(in crate::run) fn count(&self) -> u32 {
        (0..self.end()).filter(|at| self.was_read(*at)).count() as u32
    }

    /// Returns the number of keys for which each node has answered.
    pub(in crate::run) fn counts(&self) -> BTreeMap<String, u32> {
        let count = |answered: &[bool]| answered.iter().filter(|has| **has).count() as u32;
        let nodes = self.answered.iter();

        nodes
            .map(|(node, answered)| (node.to_string(), count(answered)))
            .collect()
    }

    /// Returns the nodes that have answered for all of the first keys. A standby or a shard has not.
    pub(super) fn nodes_with_all_keys(&self) -> Vec<NodeId> {
        let first_keys = 0..SAMPLE.min(self.end());
        let has_all = |node: &NodeId| first_keys.clone().all(|at| self.has(*node, at));

        self.answered.keys().copied().filter(has_all).collect()
    }

    /// Returns the number of keys at the beginning that were all read, at each node that has all keys.
    pub(super) fn unbroken(&self) -> u32 {
        let nodes = self.nodes_with_all_keys();
        let is_read =
            |at: &u32| self.was_read(*at) && nodes.iter().all(|node| self.has(*node, *at));

        (0..self.end()).take_while(is_read).count() as u32
    }

    /// Returns the keys that no node could read within the time of a recovery.
    pub(in crate::run) fn unreadable(&self) -> Option<Unreadable> {
        let unread = self.keys.values().filter(|key| key.found.is_empty());
        let keys = unread.count();

        (keys > 0).then(|| Unreadable {
            keys,
            error: self.errors.values().next().cloned().unwrap_or_default(),
        })
    }
}

/// Asks the nodes of these clients.
pub(super) async fn ask(readers: &mut [Reader], question: &Question<'_>) -> Answers {
    let first = ask_once(readers, question).await;
    if !first.was_cut_short || !first.keys.values().all(OldKey::is_right) {
        return first;
    }

    // The nodes were only late, so the other keys still need their reads.
    let mut second = ask_once(readers, question).await;
    for (position, earlier) in first.keys {
        let wrong_answer = earlier.wrong_answer.clone();
        let key = second.keys.entry(position).or_insert(earlier);
        key.wrong_answer = key.wrong_answer.take().or(wrong_answer);
    }
    second
}

async fn ask_once(readers: &mut [Reader], question: &Question<'_>) -> Answers {
    let mut answers = sweep::run(readers, question).await;

    let sample = (0..SAMPLE.min(question.keys)).chain(question.chosen.iter().copied());
    for position in sample {
        let key = answers.keys.entry(position);
        key.or_insert_with(|| (question.key_at)(position));
    }

    settle::run(readers, question, &mut answers).await;
    answers
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    use cluster::deployment::{BoxFuture, Client, Error};
    use records::run::old_data::{DataSet, Preload};
    use workloads::{Found, Op, ReadWriteReply, ReadWriteTxn, Reply, Step};

    use super::super::batch::Batch;
    use super::*;

    const KEYS: u32 = 3000;
    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
    const LONG: Duration = Duration::from_secs(600);

    /// A node's answer in place of the right value of the key with a number.
    type Flaw = fn(u16, u32, i64) -> Result<Option<i64>, Error>;

    const HEALTHY: Flaw = |_, _, value| Ok(Some(value));

    struct Store {
        node: NodeId,
        flaw: Flaw,
        has_separate_transactions: bool,
        requests: Arc<AtomicU32>,
    }

    impl Store {
        fn get(&self, key: &str) -> Result<Option<i64>, Error> {
            let number = key.rsplit('-').nth(1).unwrap().parse().unwrap();
            (self.flaw)(self.node.0, number, data().value(number))
        }

        fn answer(&self, op: &Op) -> Result<Reply, Error> {
            let of_step = |step: &Step| match step {
                Step::Read(key) if !self.has_separate_transactions => {
                    Ok(self.get(key)?.map_or(Found::Nothing, Found::Value))
                }
                _ => Ok(Found::Nothing),
            };

            self.requests.fetch_add(1, Relaxed);
            match op {
                Op::Read { key } => self.get(key).map(Reply::Value),
                ReadWriteTxn(steps) => {
                    let found: Result<_, Error> = steps.iter().map(of_step).collect();
                    found.map(ReadWriteReply)
                }
                other => panic!("{other:?}"),
            }
        }
    }

    impl Client for Store {
        fn invoke<'a>(&'a mut self, op: &'a Op) -> BoxFuture<'a, Result<Reply, Error>> {
            Box::pin(async move {
                tokio::task::yield_now().await;
                self.answer(op)
            })
        }

        fn node(&self) -> NodeId {
            self.node
        }
    }

    fn data() -> DataSet {
        let preload = Preload {
            keys: KEYS,
            value_size: 0,
            seed: 1,
        };
        DataSet::new(preload, "register")
    }

    fn refusal() -> Result<Option<i64>, Error> {
        Err(Error::Definite("no segment".into()))
    }

    #[derive(Default)]
    struct Setup {
        batch: Option<Batch>,
        has_separate_transactions: bool,
        has_no_time: bool,
        for_write: Duration,
        must_answer: &'static [NodeId],
        requests: Arc<AtomicU32>,
    }

    impl Setup {
        async fn ask(&self, flaw: Flaw) -> Answers {
            let reader = |node: &NodeId| {
                let store = Store {
                    node: *node,
                    flaw,
                    has_separate_transactions: self.has_separate_transactions,
                    requests: self.requests.clone(),
                };
                Reader::new(*node, Box::new(store), LONG).in_batches(self.batch, 0)
            };
            let mut readers: Vec<Reader> = NODES.iter().chain(&NODES).map(reader).collect();

            let question = Question {
                keys: KEYS,
                key_at: &|number| data().untouched(number),
                chosen: BTreeSet::new(),
                within: if self.has_no_time {
                    Duration::ZERO
                } else {
                    LONG
                },
                patience: Patience {
                    for_write: self.for_write,
                    for_recovery: Duration::ZERO,
                    reads_may_be_stale: false,
                    nodes_may_differ: false,
                },
                must_answer: self.must_answer,
            };
            ask(&mut readers, &question).await
        }
    }

    fn wrong(answers: &Answers) -> Vec<u32> {
        let wrong = answers.keys.iter().filter(|(_, key)| !key.is_right());
        wrong.map(|(position, _)| *position).collect()
    }

    #[tokio::test]
    async fn one_key_that_one_node_lacks_is_found_with_and_without_transactions() {
        let flaw: Flaw = |node, number, value| Ok(((node, number) != (2, 2777)).then_some(value));

        for (batch, has_separate_transactions, is_quick) in [
            (None, false, false),
            (Some(Batch::Steps), false, true),
            (Some(Batch::Steps), true, false),
        ] {
            let setup = Setup {
                batch,
                has_separate_transactions,
                ..Setup::default()
            };
            let answers = setup.ask(flaw).await;

            assert_eq!(wrong(&answers), [2777]);
            assert!(answers.counts().values().eq(&[KEYS; 3]));
            assert_eq!(setup.requests.load(Relaxed) < KEYS, is_quick);
        }
    }

    #[tokio::test]
    async fn without_time_only_the_sample_is_read() {
        let setup = Setup {
            has_no_time: true,
            ..Setup::default()
        };
        let answers = setup.ask(HEALTHY).await;

        assert_eq!((answers.count(), answers.unbroken()), (SAMPLE, SAMPLE));
        assert_eq!(answers.nodes_with_all_keys(), NODES);
    }

    #[tokio::test]
    async fn a_node_that_owes_answers_must_not_refuse_one_key() {
        let flaw: Flaw = |node, number, value| match (node, number) {
            (3, 1234) => refusal(),
            _ => Ok(Some(value)),
        };
        let strict = Setup {
            must_answer: &NODES,
            ..Setup::default()
        };

        assert_eq!(strict.ask(flaw).await.refusing, [NodeId(3)].into());
        assert!(strict.ask(HEALTHY).await.refusing.is_empty());
        assert!(Setup::default().ask(flaw).await.refusing.is_empty());
    }

    #[tokio::test]
    async fn shards_together_must_have_each_key() {
        let flaw: Flaw = |node, number, value| {
            if number % 3 + 1 == u32::from(node) && number != 2900 {
                Ok(Some(value))
            } else {
                refusal()
            }
        };
        let answers = Setup::default().ask(flaw).await;

        assert_eq!(answers.unreadable().map(|unread| unread.keys), Some(1));
        assert_eq!((answers.count(), answers.unbroken()), (KEYS - 1, 2900));
        assert_eq!(answers.nodes_with_all_keys(), []);
    }

    #[tokio::test]
    async fn all_keys_are_read_once_late_nodes_have_caught_up() {
        static READS: AtomicU32 = AtomicU32::new(0);
        let flaw: Flaw = |_, _, value| Ok((READS.fetch_add(1, Relaxed) > 2000).then_some(value));
        let setup = Setup {
            for_write: LONG,
            ..Setup::default()
        };
        let answers = setup.ask(flaw).await;

        assert_eq!((wrong(&answers).len(), answers.unbroken()), (0, KEYS));
        assert!(answers.keys[&0].wrong_answer.is_some());
    }

    #[tokio::test]
    async fn the_loss_of_all_keys_takes_little_memory() {
        let answers = Setup::default().ask(|_, _, _| Ok(None)).await;

        assert!((SAMPLE as usize..1000).contains(&wrong(&answers).len()));
    }
}
