//! Decides whether a failed action explains why a cluster has not recovered.
//!
//! It does only if Ordeal or the action may be at fault. A database that keeps refusing a repair while all of its nodes are up
//! has not recovered. Nor does a failed promotion explain a member that stays behind, because learners get the log too.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::members::brings_back;
use crate::ActionControl;
use crate::health::recovery::FailedRecovery;
use records::run::cause::Unrecovered;
use stdx::sync::lock;

/// Failures from which the database keeps refusing an action. An election can spoil a single call.
const REFUSALS: usize = 3;

/// For each action that has worked in this run, the times at which it has failed since. An action that has never worked may
/// be wrong.
#[derive(Debug, Default)]
pub(super) struct Repairs(BTreeMap<String, Vec<Instant>>);

impl Repairs {
    pub(super) fn note(&mut self, name: &str, has_worked: bool) {
        if has_worked {
            self.0.insert(name.into(), Vec::new());
        } else if let Some(failures) = self.0.get_mut(name) {
            failures.push(Instant::now());
        }
    }

    fn is_refused(&self, name: &str, within: Duration) -> bool {
        let failures = self.0.get(name).into_iter().flatten();
        failures.filter(|at| at.elapsed() <= within).count() >= REFUSALS
    }
}

impl ActionControl<'_> {
    /// Describes a failed action that may explain a failed recovery: a repair, an undo, or the return of a member. `None` if
    /// the database is to blame.
    pub async fn operator_owes(self, failed: &FailedRecovery) -> Option<String> {
        let cluster = self.0;
        let actions = cluster.protocols().operator?.actions();

        let mut obstacles = failed.problem.obstacles.iter();
        let is_member_behind = obstacles.any(|obstacle| obstacle.state == Unrecovered::Behind)
            && cluster.members().have_all_joined().await;
        let needs_return = !is_member_behind && cluster.members().lacks_voters().await;
        let is_owed = |name: &str| match actions.get(name) {
            Some(action) => action.when.is_some() || needs_return && brings_back(name),
            None => true,
        };

        let mut nodes = cluster.nodes().into_iter();
        let are_all_up =
            failed.silent.is_empty() && nodes.all(|node| cluster.processes().is_running(node));
        let wait = Duration::from_nanos(failed.machine.recovery_wait_ns.unwrap_or(0));

        let repairs = lock(&cluster.pending.repairs);
        let failures = lock(&cluster.pending.failures);
        let (name, problem) = failures
            .iter()
            .find(|(name, _)| is_owed(name) && !(are_all_up && repairs.is_refused(name, wait)))?;
        Some(format!("the action {name} failed: {problem}"))
    }
}

#[test]
fn only_an_action_that_has_worked_can_be_refused() {
    let mut repairs = Repairs::default();
    let mut refused_after = |results: &[bool]| {
        results
            .iter()
            .for_each(|has_worked| repairs.note("rejoin", *has_worked));
        repairs.is_refused("rejoin", Duration::MAX)
    };

    assert!(!refused_after(&[false; 5]));
    assert!(!refused_after(&[true, false, false]));
    assert!(refused_after(&[false]));
    assert!(!refused_after(&[true]));
}
