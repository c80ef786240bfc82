//! Workloads: the operations that clients run, and the checks of the resulting histories.
//!
//! Generators are pure. They do no I/O, and they return operations only when the harness asks.
//!
//! Workloads find bugs that `register` misses, as tests with a faulty in-memory database show:
//!
//! | workload | some bugs that it finds |
//! |---|---|
//! | `transactions` | a transaction does only its first write |
//! | `append` | transactions overlap and both read the old state; transactions lose each other's updates; an append happens twice |
//! | `wr` | transactions overlap and both read the old state; a transaction does only its first write |
//! | `bank` | transactions lose each other's updates; a transaction does only its first write |
//! | `set` | an append happens twice; a key that was idle for long is gone |
//! | `counter` | the last of many compare-and-sets of a key is lost |
//! | `queue` | a key that was idle for long is gone |
//! | `lock` | the last of many compare-and-sets of a key is lost |
//! | `unfenced-lock` | a write arrives after its client has given up |
//! | `watch` | a watch misses a change; a watch repeats a change; a watch reports no delete |
//! | `lease` | a lease ends early; a new leader forgets that a lease was renewed; a key that was deleted comes back; a renewal succeeds during the expiry |
//! | `delete` | a key that was deleted comes back |
//! | `mix` | transactions overlap and both read the old state; an append happens twice |
//! | `scan` | a scan misses its last key; a key that was deleted comes back; a scan repeats a key; a scan mixes two states |
//! | `phantom` | a scan misses its last key; a transaction misses an insert into a range that it has scanned |
//!
//! Most modules are one workload each. These serve all workloads:
//!
//! | module | what it holds |
//! |---|---|
//! | `op`, `generator` | define the operations |
//! | `ledger` | tracks every write for the final reads |
//! | `allowances` | the anomalies that a database's promises allow |
//! | `any_winner` | replaces the checks of registers if any write may win a conflict |

pub mod allowances;
pub mod any_winner;
pub mod append;
pub mod bank;
pub mod conditions;
pub mod counter;
pub mod delete;
mod draw;
mod elements;
pub mod eventually;
pub mod final_reads;
pub mod generator;
mod held;
mod lane;
pub mod lasting;
pub mod lease;
pub mod ledger;
pub mod lock;
pub mod mix;
pub mod native_lock;
pub mod native_queue;
pub mod observers;
pub mod op;
pub mod ordered;
pub mod phantom;
pub mod queue;
pub mod register;
mod revisions;
pub mod scan;
pub mod sessions;
pub mod set;
mod settings;
mod tables;
pub mod transactions;
mod translate;
mod violation;
pub mod watch;
pub mod wr;

use checker::Checker;

use allowances::{Allowances, When};
pub use generator::{Context, Generator, Next, Request};
pub use op::{Act, Change, Compare, Found, Got, LeaseAct, NO_LEASE, Op, Reply, Step, Transaction};
pub use op::{ConditionalReply, ConditionalTxn, KeyRange, ReadWriteReply, ReadWriteTxn, Row};
pub use settings::{Load, Shape, Terms};

/// Kind of load on the database, together with the checks of its histories.
pub trait Workload: Sync {
    /// Returns the name on the command line.
    fn name(&self) -> &'static str;
    /// Returns a description in one sentence, for lists and reports.
    fn about(&self) -> &'static str;
    /// Returns the verbs that a database must support. [`Op::verb`] names that of each operation.
    fn verbs(&self) -> &'static [&'static str];
    /// Returns the verbs that do in place of [`Workload::verbs`]. `None` if there is no such alternative.
    fn alternative_verbs(&self) -> Option<&'static [&'static str]> {
        None
    }
    /// Returns the verbs that it needs of a certain client: the usual ones, unless the client prefers the alternative.
    fn verbs_for(&self, speaks: &dyn Fn(&str) -> bool) -> &'static [&'static str] {
        let speaks_usual = self.verbs().iter().all(|verb| speaks(verb));

        match self.alternative_verbs() {
            Some(verbs) if !speaks_usual && verbs.iter().any(|verb| speaks(verb)) => verbs,
            _ => self.verbs(),
        }
    }
    /// Returns the first verb that it needs and a client lacks.
    fn lacked_verb(&self, speaks: &dyn Fn(&str) -> bool) -> Option<&'static str> {
        let mut needed = self.verbs_for(speaks).iter().copied();
        needed.find(|verb| !speaks(verb))
    }
    /// Returns the number of successful operations below which a verdict means nothing.
    fn least(&self) -> u64 {
        100
    }
    /// Explains why a correct database can end as invalid. `None` if it cannot.
    fn invalid_is_right(&self) -> Option<&'static str> {
        None
    }
    /// Returns the generator of the main phase.
    fn generator(&self, load: &Load) -> Box<dyn Generator>;
    /// Returns the final reads that every node gets after all faults are healed. [`final_reads::FinalReads`] adds
    /// those of all other keys that were written.
    fn final_reads(&self, load: &Load) -> Vec<Request>;
    /// Returns those of the final reads that are worth repeating after each heal.
    fn quick_reads(&self, load: &Load) -> Vec<Request> {
        self.final_reads(load)
    }
    /// Returns the checkers for the histories of this workload, on the strictest terms.
    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.checkers_under(&Terms::default())
    }
    /// Returns the checkers for a database that may promise less than [`Workload::checkers`] demand, or
    /// that others may use, too.
    fn checkers_under(&self, terms: &Terms) -> Vec<Box<dyn Checker>>;
    /// Returns the checkers for a database that documents some anomalies. They report only what goes beyond these.
    fn checkers_allowing(&self, terms: &Terms, allowances: &Allowances) -> Vec<Box<dyn Checker>> {
        allowances::checkers(self, terms, allowances)
    }
    /// Says what a history has shown that is valid only thanks to these allowances. The checkers then see a changed
    /// history, so their own words may be false. `None` if those words stay true.
    fn summary_allowing(&self, allowances: &Allowances) -> Option<&'static str> {
        (allowances.stale_reads == When::Always && uses_only_registers(self)).then_some(
            "not linearizable, but the promises allow stale reads; each read found a value that its key had held by then.",
        )
    }
}

/// All verbs that a workload can need. The client protocol has the same names.
///
/// The length is part of the type, so a later verb needs a list of its own.
pub const VERBS: [&str; 18] = [
    "read",
    "write",
    "cas",
    "delete",
    "txn",
    "conditional-txn",
    "watch",
    "lease",
    "transfer",
    "publish",
    "consume",
    "ack",
    "acquire",
    "renew",
    "release",
    "add",
    "list",
    "scan",
];

/// All workloads.
pub const WORKLOADS: &[&dyn Workload] = &[
    &register::Register,
    &transactions::Transactions,
    &append::Append,
    &wr::Wr,
    &bank::Bank,
    &set::Set,
    &counter::Counter,
    &queue::Queue,
    &lock::Lock { is_fenced: true },
    &lock::Lock { is_fenced: false },
    &watch::Watch,
    &lease::Lease,
    &delete::Delete,
    &native_queue::NativeQueue,
    &native_lock::NativeLock,
    &mix::Mix,
    &scan::Scans,
    &phantom::Phantom,
];

/// Returns true if a workload uses keys and values, and not the database's own queue or lock.
pub fn uses_keys(workload: &dyn Workload) -> bool {
    !matches!(workload.verbs(), ["publish" | "acquire", ..])
}

/// Returns true if a workload is correct whenever each of its keys is a correct register.
fn uses_only_registers(workload: &(impl Workload + ?Sized)) -> bool {
    const OF_REGISTERS: [&str; 4] = ["read", "write", "cas", "delete"];

    workload.name() != mix::NAME
        && workload.invalid_is_right().is_none()
        && workload
            .verbs()
            .iter()
            .all(|verb| OF_REGISTERS.contains(verb))
}

/// Returns the workload with this name. `None` if there is none.
pub fn find(name: &str) -> Option<&'static dyn Workload> {
    WORKLOADS
        .iter()
        .copied()
        .find(|workload| workload.name() == name)
}
