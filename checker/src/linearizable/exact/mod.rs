//! Exact algorithms by object, and the rules for reducing a non-linearizable history of each
//! object.

pub mod container;
pub mod counter;
pub(crate) mod deletions;
pub mod grow_set;
pub mod items;
pub mod lock;
pub mod log;
pub mod priority_queue;
pub mod queue;
pub mod queue_certificate;
pub mod revision_order;
pub mod segment_trees;
pub mod stack;
mod stale_text;
pub mod text;
pub mod transactions;

use crate::anomaly::AnomalyKind;
use crate::linearizable::exact::container::Answer;
use crate::linearizable::exact::items::Misfit;
use crate::models::compaction::Compaction;
use crate::models::counter::Counter;
use crate::models::fenced_lock::FencedLock;
use crate::models::kv::Kv;
use crate::models::lock::Lock;
use crate::models::log::Log;
use crate::models::priority_queue::PriorityQueue;
use crate::models::queue::Queue;
use crate::models::semaphore::Semaphore;
use crate::models::set::Set;
use crate::models::stack::Stack;
use crate::models::txn::Txn;
use crate::models::{self, Call, Calls, Spoken};

/// Result of an exact algorithm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exact {
    /// No exact algorithm decides these calls.
    NotForThis,
    /// The calls are linearizable in this order, given as positions in the calls. `None` if the
    /// algorithm provides no order.
    Linearizable(Option<Vec<u32>>),
    /// The calls are not linearizable. Those listed contradict each other, perhaps together with
    /// calls around them.
    Wrong {
        /// Positions in the calls.
        calls: Vec<u32>,
        /// Kind of the anomaly.
        name: AnomalyKind,
    },
    /// The algorithm cannot decide, for example because of unknown outcomes.
    Undecided,
}

/// Model that also selects an exact algorithm and guides the reduction of a violation.
pub trait Judged: Spoken<Op: Send + Sync, Reply: Send + Sync> + Send + Sync {
    /// Runs the exact algorithm if one suits these calls.
    fn exact(&self, _calls: &Calls<Self>) -> Exact {
        Exact::NotForThis
    }

    /// Returns true only if the calls are not linearizable. This takes near-linear time and names no calls, so
    /// it serves checks that need no explanation.
    fn is_refuted(&self, _calls: &Calls<Self>) -> bool {
        false
    }

    /// Returns false if the exact algorithm decides nearly all histories, so that no search needs
    /// to run before it.
    fn is_searched(&self) -> bool {
        true
    }

    /// Returns the reason why the checker cannot judge these calls, or `None` if it can.
    fn refuses(&self, _calls: &Calls<Self>) -> Option<&'static str> {
        None
    }

    /// Returns the unit to which a call belongs. A linearizable history stays linearizable without
    /// all calls of one unit. `None` if the call can only become optional, or be left out if it
    /// changes nothing.
    fn unit(&self, _call: &Call<Self::Op, Self::Reply>) -> Option<u32> {
        None
    }
}

impl Judged for Counter {
    fn exact(&self, calls: &Calls<Self>) -> Exact {
        counter::judge(calls)
    }

    fn refuses(&self, calls: &Calls<Self>) -> Option<&'static str> {
        counter::overflows(calls).then_some(
            "what is added can lead beyond 64 bits, and what a counter does there nobody told",
        )
    }
}

impl Judged for Lock {
    fn is_searched(&self) -> bool {
        false
    }

    fn exact(&self, calls: &Calls<Self>) -> Exact {
        lock::judge(calls)
    }
}

impl Judged for FencedLock {}

impl Judged for Compaction {}

impl Judged for Semaphore {
    fn exact(&self, calls: &Calls<Self>) -> Exact {
        lock::judge_semaphore(self, calls)
    }
}

impl Judged for Kv {
    fn exact(&self, calls: &Calls<Self>) -> Exact {
        text::judge(calls)
    }

    fn is_refuted(&self, calls: &Calls<Self>) -> bool {
        stale_text::is_stale(calls)
    }
}

impl Judged for Txn {
    fn is_searched(&self) -> bool {
        false
    }

    fn exact(&self, calls: &Calls<Self>) -> Exact {
        transactions::judge(self, calls)
    }
}

impl Judged for Log {
    fn is_searched(&self) -> bool {
        false
    }

    fn exact(&self, calls: &Calls<Self>) -> Exact {
        log::judge(calls)
    }
}

impl Judged for Set {
    fn is_searched(&self) -> bool {
        false
    }

    fn exact(&self, calls: &Calls<Self>) -> Exact {
        grow_set::judge(calls)
    }

    fn unit(&self, call: &Call<models::set::Op, models::set::Reply>) -> Option<u32> {
        (call.op == models::set::Op::Read).then_some(u32::MAX - call.operation)
    }
}

impl Judged for Queue {
    fn is_searched(&self) -> bool {
        false
    }

    fn exact(&self, calls: &Calls<Self>) -> Exact {
        contained(queue::judge(calls), AnomalyKind::NotFifo)
    }

    fn unit(&self, call: &Call<models::container::Op, models::container::Reply>) -> Option<u32> {
        unit(call)
    }
}

impl Judged for Stack {
    fn is_searched(&self) -> bool {
        false
    }

    fn exact(&self, calls: &Calls<Self>) -> Exact {
        contained(stack::judge(calls), AnomalyKind::NotLifo)
    }

    fn unit(&self, call: &Call<models::container::Op, models::container::Reply>) -> Option<u32> {
        unit(call)
    }
}

impl Judged for PriorityQueue {
    fn is_searched(&self) -> bool {
        false
    }

    fn exact(&self, calls: &Calls<Self>) -> Exact {
        contained(priority_queue::judge(calls), AnomalyKind::NotSmallestFirst)
    }

    fn unit(&self, call: &Call<models::priority_queue::Op, Option<i64>>) -> Option<u32> {
        match (call.op, call.reply) {
            // The cast can map two numbers to one unit. They are then left out only together, which
            // is safe.
            (models::priority_queue::Op::Put(number), _) | (_, Some(Some(number))) => {
                Some(number as u32)
            }
            (_, Some(None)) => Some(u32::MAX - call.operation),
            _ => None,
        }
    }
}

/// Returns the element as the unit of its put and its take. A take that found nothing is a unit by
/// itself. `None` for a take of unknown outcome, because it may have removed any element.
fn unit(call: &Call<models::container::Op, models::container::Reply>) -> Option<u32> {
    match (call.op, call.reply) {
        (models::container::Op::Put(item), _) | (_, Some(Some(item))) => Some(item),
        (_, Some(None)) => Some(u32::MAX - call.operation),
        _ => None,
    }
}

fn contained(answer: Answer, out_of_order: AnomalyKind) -> Exact {
    let (calls, name) = match answer {
        Answer::NotDistinct => return Exact::NotForThis,
        Answer::Linearizable(order) => return Exact::Linearizable(order),
        Answer::Undecided => return Exact::Undecided,
        Answer::Wrong(Misfit::NeverPut { take }) => (vec![take], AnomalyKind::TookNeverPut),
        Answer::Wrong(Misfit::TooEarly { put, take }) => {
            (vec![put, take], AnomalyKind::TookTooEarly)
        }
        Answer::Wrong(Misfit::Twice { first, second }) => {
            (vec![first, second], AnomalyKind::TakenTwice)
        }
        Answer::Wrong(Misfit::NotEmpty { take, by }) => {
            ([vec![take], by].concat(), AnomalyKind::FalselyEmpty)
        }
        Answer::Wrong(Misfit::OutOfOrder { calls }) => (calls, out_of_order),
    };
    Exact::Wrong { calls, name }
}
