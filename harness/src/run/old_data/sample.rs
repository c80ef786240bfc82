//! Reads old keys at every node, and again for as long as a wrong answer may only be late.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use workloads::final_reads::Unreadable;
use workloads::{Op, Reply};

use super::{OldKeys, invoke};
use crate::run::final_reads::may_be_stale;
use crate::run::worker::FINAL_PATIENCE;
use cluster::deployment::{Client, Error, Pinning};
use records::node::NodeId;
use records::old_data::OldKey;

/// Number of clients at each node.
const READERS: usize = 2;
/// Errors in a row after which a client gives up its round. A standby may refuse every read.
const MOST_ERRORS: u32 = 3;
/// Time between two rounds.
const PAUSE: Duration = Duration::from_millis(250);

/// Position of a key, and the node that answered with its value.
type Answer = Result<(usize, NodeId, Option<i64>), String>;

/// Fills in what the nodes hold. A write that all of them lack gets `wait` to turn up. Returns the keys that no node could read
/// within the time of a recovery.
pub(super) async fn read(
    old: &OldKeys<'_>,
    keys: &mut [OldKey],
    wait: Duration,
) -> Option<Unreadable> {
    let deployment = old.cluster.deployment();
    let timeout = old.plan.limits().operation() * FINAL_PATIENCE;
    let nodes = (1..=old.plan.layout().serving()).flat_map(|node| [NodeId(node); READERS]);
    let mut clients: Vec<_> = nodes
        .map(|node| deployment.client(Pinning::Pinned(node), timeout))
        .collect();

    let may_differ = old.plan.promised().partial_writes;
    let is_settled = |key: &OldKey| key.is_right() && (may_differ || !key.is_disputed());
    let patience = |key: &OldKey| {
        // Right answers differ if an unacknowledged change is just arriving.
        if key.found.is_empty() || key.is_disputed() && (key.is_right() || may_be_stale(old.plan)) {
            old.cluster.profile().recovers_within
        } else {
            wait
        }
    };

    let rng = &mut StdRng::seed_from_u64(old.plan.stimulus.seed);
    let mut open: Vec<usize> = (0..keys.len()).collect();
    let mut progressed = Instant::now();
    let mut error = String::new();
    loop {
        // Unreadable keys must not always come first, and end the round.
        open.shuffle(rng);
        let waited = progressed.elapsed();
        let rounds = clients.iter_mut().enumerate().map(|(number, client)| {
            let share = open.iter().skip(number % READERS).step_by(READERS);
            let share = share.map(|position| (*position, &keys[*position]));
            round(&mut **client, share.collect(), timeout)
        });
        let answers = join_all(rounds).await;

        for position in &open {
            keys[*position].found.clear();
        }
        for answer in answers.into_iter().flatten() {
            match answer {
                Ok((position, node, value)) => keys[position].note(node.to_string(), value),
                Err(why) => error = why,
            }
        }

        if open.iter().any(|position| is_settled(&keys[*position])) {
            progressed = Instant::now();
        }
        let waited = waited.min(progressed.elapsed());
        open.retain(|position| {
            !is_settled(&keys[*position]) && waited < patience(&keys[*position])
        });
        if open.is_empty() {
            break;
        }
        tokio::time::sleep(PAUSE).await;
    }

    for key in &mut *keys {
        key.stayed_apart = key.is_right() && !is_settled(key);
    }

    let unread = keys.iter().filter(|key| key.found.is_empty()).count();
    (unread > 0).then_some(Unreadable {
        keys: unread,
        error,
    })
}

async fn round(
    client: &mut dyn Client,
    keys: Vec<(usize, &OldKey)>,
    timeout: Duration,
) -> Vec<Answer> {
    client.prepare().await;

    let mut answers = Vec::new();
    let mut errors = 0;
    for (position, old) in keys {
        let key = old.key.as_str().into();
        let answer = match invoke(client, &Op::Read { key }, timeout).await {
            Ok(Reply::Value(value)) => Ok((
                position,
                client.answered_by().unwrap_or(client.node()),
                value,
            )),
            Ok(_) => Err("the reply has no value".into()),
            Err(Error::Definite(why) | Error::Indefinite(why)) => Err(why),
        };

        errors = if answer.is_ok() { 0 } else { errors + 1 };
        answers.push(answer);
        if errors == MOST_ERRORS {
            break;
        }
    }
    answers
}
