//! Reads each old key once at each node, for as long as there is time. Keeps only the doubtful keys.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use records::node::NodeId;
use records::run::old_data::OldKey;
use stdx::sync::lock;

use super::ask::{Answers, Question};
use super::reader::Reader;

/// Number of wrong keys at which the sweep ends, because more prove nothing new.
const MOST_WRONG: usize = 500;
/// Most keys of each node that are read again after an error. A shard refuses most keys.
const MOST_REFUSED: usize = 250;

/// Errors in a row after which a client pauses between its reads, as during an election.
const ERRORS_BEFORE_PAUSES: u32 = 20;
const PAUSE: Duration = Duration::from_millis(25);
/// Errors in a row after which it gives up. A standby may refuse every read.
const MOST_ERRORS: u32 = 60;

struct Sweep<'a> {
    question: &'a Question<'a>,
    end: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    answers: Answers,
    /// The next position of each node.
    next: BTreeMap<NodeId, u32>,
    refused: BTreeMap<NodeId, Vec<u32>>,
}

pub(super) async fn run(readers: &mut [Reader], question: &Question<'_>) -> Answers {
    let sweep = Sweep {
        question,
        end: Instant::now() + question.within,
        state: Mutex::default(),
    };
    join_all(readers.iter_mut().map(|reader| sweep.work(reader))).await;

    let State {
        mut answers,
        refused,
        ..
    } = std::mem::take(&mut *lock(&sweep.state));
    answers.was_cut_short = answers.keys.len() >= MOST_WRONG;

    // A key that all nodes have refused may have found no room among the refused ones.
    let gaps = (0..answers.end()).filter(|position| !answers.was_read(*position));
    let gaps: Vec<u32> = gaps.take(MOST_REFUSED).collect();
    for position in refused.into_values().flatten().chain(gaps) {
        let key = answers.keys.entry(position);
        key.or_insert_with(|| (question.key_at)(position));
    }
    answers
}

impl Sweep<'_> {
    async fn work(&self, reader: &mut Reader) {
        // Clients that all end up at the leader share its keys.
        let mut serving = reader.node;
        let mut errors = 0;

        while let Some(positions) = self.take(serving, reader.batch_size()) {
            let describe = |position| (position, (self.question.key_at)(position));
            let mut keys: Vec<(u32, OldKey)> = positions.map(describe).collect();

            for position in reader.take_right(&mut keys).await {
                serving = reader.answered_by();
                errors = 0;
                lock(&self.state).answers.note(serving, position);
            }

            for (position, key) in keys {
                if self.read(reader, position, key).await {
                    serving = reader.answered_by();
                    errors = 0;
                } else {
                    errors += 1;
                }

                if errors >= MOST_ERRORS || self.is_over() {
                    return;
                }
                if errors >= ERRORS_BEFORE_PAUSES {
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    fn is_over(&self) -> bool {
        Instant::now() >= self.end || lock(&self.state).answers.keys.len() >= MOST_WRONG
    }

    /// Hands out the next positions of a node.
    fn take(&self, node: NodeId, count: u32) -> Option<Range<u32>> {
        if self.is_over() {
            return None;
        }

        let mut state = lock(&self.state);
        let next = state.next.entry(node).or_default();
        let positions = *next..self.question.keys.min(*next + count);
        *next = positions.end;
        (!positions.is_empty()).then_some(positions)
    }

    /// Returns true if a node has answered.
    async fn read(&self, reader: &mut Reader, position: u32, key: OldKey) -> bool {
        let answer = reader.read(&key.key).await;
        let mut state = lock(&self.state);

        let Ok(value) = answer else {
            let refused = state.refused.entry(reader.node).or_default();
            if refused.len() < MOST_REFUSED {
                refused.push(position);
            }
            return false;
        };

        let node = reader.answered_by();
        state.answers.note(node, position);
        if !key.may_hold(value) {
            let kept = state.answers.keys.entry(position).or_insert(key);
            kept.note(node.to_string(), value);
        }
        true
    }
}
