//! Reads some old keys at every node, and again for as long as a wrong or a missing answer may only be late.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use records::node::NodeId;
use records::run::old_data::OldKey;

use super::ask::{Answers, Question};
use super::reader::Reader;

/// Errors in a row after which a client gives up its round, if they have also taken [`PAUSE`]. A standby may refuse
/// every read.
const MOST_ERRORS: u32 = 3;
/// Time between two rounds.
const PAUSE: Duration = Duration::from_millis(250);

/// The result of one read.
struct Read {
    position: u32,
    asked: NodeId,
    answered_by: NodeId,
    result: Result<Option<i64>, String>,
}

/// Decides when the answers for a key are final.
struct Rule<'a> {
    question: &'a Question<'a>,
    /// Each node whose client got an answer in any round, with the position of the key.
    served: BTreeSet<(NodeId, u32)>,
}

impl Rule<'_> {
    fn owing(&self, position: u32) -> impl Iterator<Item = NodeId> {
        let nodes = self.question.must_answer.iter().copied();
        nodes.filter(move |node| !self.served.contains(&(*node, position)))
    }

    fn stays_apart(&self, key: &OldKey) -> bool {
        key.is_right() && key.is_disputed() && !self.question.patience.nodes_may_differ
    }

    fn is_settled(&self, position: u32, key: &OldKey) -> bool {
        key.is_right() && !self.stays_apart(key) && self.owing(position).next().is_none()
    }

    fn patience(&self, position: u32, key: &OldKey) -> Duration {
        let patience = self.question.patience;
        let lacks_answer = key.found.is_empty() || self.owing(position).next().is_some();

        // Right answers differ if an unacknowledged change is just arriving.
        let may_converge = key.is_disputed() && (key.is_right() || patience.reads_may_be_stale);
        if lacks_answer || may_converge {
            patience.for_recovery
        } else {
            patience.for_write
        }
    }
}

/// Fills in what the nodes hold in the keys of `answers`.
pub(super) async fn run(readers: &mut [Reader], question: &Question<'_>, answers: &mut Answers) {
    let mut rule = Rule {
        question,
        served: BTreeSet::new(),
    };
    let mut rng = StdRng::seed_from_u64(question.keys.into());
    let mut open: Vec<u32> = answers.keys.keys().copied().collect();
    let mut progressed = Instant::now();

    loop {
        // Unreadable keys must not always come first and end the round, nor a client without a connection get the last key.
        open.shuffle(&mut rng);
        readers.shuffle(&mut rng);
        let waited = progressed.elapsed();
        let reads = round(readers, &open, &answers.keys).await;

        for position in &open {
            let key = answers.keys.entry(*position);
            key.and_modify(|key| key.found.clear());
        }
        for read in reads {
            if read.result.is_ok() {
                rule.served.insert((read.asked, read.position));
            }
            enter(read, answers);
        }

        let was_open = open.len();
        open.retain(|position| !rule.is_settled(*position, &answers.keys[position]));
        if open.len() < was_open {
            progressed = Instant::now();
        }

        let waited = waited.min(progressed.elapsed());
        open.retain(|position| waited < rule.patience(*position, &answers.keys[position]));
        if open.is_empty() {
            break;
        }
        tokio::time::sleep(PAUSE).await;
    }

    for (position, key) in &mut answers.keys {
        key.stayed_apart = rule.stays_apart(key);
        answers.refusing.extend(rule.owing(*position));
    }
}

fn enter(read: Read, answers: &mut Answers) {
    match read.result {
        Ok(value) => {
            answers.note(read.answered_by, read.position);
            let key = answers.keys.entry(read.position);
            key.and_modify(|key| key.note(read.answered_by.to_string(), value));
        }
        Err(error) => {
            answers.errors.insert(read.asked, error);
        }
    }
}

/// Reads the open keys once at each node. The clients of a node share them.
async fn round(readers: &mut [Reader], open: &[u32], keys: &BTreeMap<u32, OldKey>) -> Vec<Read> {
    let nodes: Vec<NodeId> = readers.iter().map(|reader| reader.node).collect();

    let mut shares = Vec::new();
    for (index, reader) in readers.iter_mut().enumerate() {
        let count = |nodes: &[NodeId]| nodes.iter().filter(|node| **node == reader.node).count();
        let share = open
            .iter()
            .skip(count(&nodes[..index]))
            .step_by(count(&nodes));
        let share = share.map(|position| (*position, keys[position].key.as_str()));

        shares.push(read_share(reader, share.collect()));
    }
    join_all(shares).await.into_iter().flatten().collect()
}

async fn read_share(reader: &mut Reader, keys: Vec<(u32, &str)>) -> Vec<Read> {
    reader.prepare().await;

    let mut reads = Vec::new();
    let mut errors = 0;
    let mut last_answer = Instant::now();
    for (position, key) in keys {
        let result = reader.read(key).await;
        if result.is_ok() {
            errors = 0;
            last_answer = Instant::now();
        } else {
            errors += 1;
        }

        reads.push(Read {
            position,
            asked: reader.node,
            answered_by: reader.answered_by(),
            result,
        });
        if errors >= MOST_ERRORS && last_answer.elapsed() > PAUSE {
            break;
        }
    }
    reads
}
