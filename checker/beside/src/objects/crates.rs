//! Passes the same operations and models to the checkers of three crates.

use std::marker::PhantomData;

use porcupine_rs::{Model, Operation, check_operations};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};
use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History};
use todc_utils::specifications::Specification;

/// A crate with a checker for linearizability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Crate {
    /// Porcupine's algorithm: a depth-first search with a cache.
    PorcupineRs,
    /// The search of Wing, Gong and Lowe.
    TodcUtils,
    /// A search without a cache, made for the short histories of a model checker.
    Stateright,
}

impl Crate {
    /// All measured crates.
    pub const ALL: [Crate; 3] = [Crate::PorcupineRs, Crate::TodcUtils, Crate::Stateright];

    /// Returns the name on crates.io.
    pub fn name(self) -> &'static str {
        match self {
            Crate::PorcupineRs => "porcupine-rs",
            Crate::TodcUtils => "todc-utils",
            Crate::Stateright => "stateright",
        }
    }

    /// Returns whether the operations of one key are linearizable. This can take for ever.
    pub fn accepts<M: Model>(self, operations: &[Operation<M>]) -> bool {
        match self {
            _ if operations.is_empty() => true,
            Crate::PorcupineRs => check_operations(operations),
            Crate::TodcUtils => {
                WGLChecker::<Todc<M>>::is_linearizable(History::from_actions(actions(operations)))
            }
            Crate::Stateright => {
                let mut tester = LinearizabilityTester::new(Stateright::<M>(M::init()));
                for (client, action) in actions(operations) {
                    let taken = match action {
                        Action::Call(op) => tester.on_invoke(client, op),
                        Action::Response(_) => tester.on_return(client, true),
                    };
                    taken.expect("each client has one operation at a time");
                }
                tester.is_consistent()
            }
        }
    }
}

/// Returns the calls and replies in the order of time, each with a client. It uses as few clients as possible, because
/// the work of the checkers grows with their number.
fn actions<M: Model>(operations: &[Operation<M>]) -> Vec<(usize, Action<M::Op>)> {
    let mut events = Vec::with_capacity(2 * operations.len());
    for (at, operation) in operations.iter().enumerate() {
        events.extend([
            (operation.call_time, false, at),
            (operation.return_time, true, at),
        ]);
    }
    events.sort_unstable();
    let (mut clients, mut free, mut count) = (vec![0; operations.len()], Vec::new(), 0);
    let action = |(_, is_reply, at): (_, bool, usize)| {
        let op = operations[at].op.clone();
        if is_reply {
            free.push(clients[at]);
            return (clients[at], Action::Response(op));
        }
        clients[at] = free.pop().unwrap_or(count);
        count = count.max(clients[at] + 1);
        (clients[at], Action::Call(op))
    };
    events.into_iter().map(action).collect()
}

struct Todc<M>(PhantomData<M>);

impl<M: Model> Specification for Todc<M> {
    type State = M::State;
    type Operation = M::Op;

    fn init() -> M::State {
        M::init()
    }

    fn apply(op: &M::Op, state: &M::State) -> (bool, M::State) {
        M::step(state, op)
    }
}

#[derive(Clone)]
struct Stateright<M: Model>(M::State);

impl<M: Model> SequentialSpec for Stateright<M> {
    type Op = M::Op;
    /// An operation contains its reply, so the result is whether that reply fits.
    type Ret = bool;

    fn invoke(&mut self, op: &M::Op) -> bool {
        let fits;
        (fits, self.0) = M::step(&self.0, op);
        fits
    }
}
