//! The commands after the last heal: open calls end, drivers meet the recovered cluster, and the last commands check it.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::{Runner, Running};
use crate::run::calls::call::Ending;
use records::result::obligations::{Shortfall, Subject};
use records::run::calls::Prefix;

/// Time limit of calls after the run was stopped.
const AFTER_STOP: Duration = Duration::from_secs(3);
/// Time after which a wait is announced. Each open call gets at least so much.
const SLOW: Duration = Duration::from_secs(3);
/// Time in which calls of the last round may begin.
const ROUND: Duration = Duration::from_secs(10);
/// Time that a command which may be endless gets in the last round.
const TRIAL: Duration = Duration::from_secs(5);

/// Calls for which the runner waits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    /// They began under faults, so they may wait for a connection that is long dead.
    Open,
    /// They began on a healthy cluster.
    Fresh,
}

impl Runner<'_> {
    /// Calls the drivers once more, and the commands that have had no turn. Drivers tolerate outages, so all earlier calls
    /// may have met no server. Returns true if it called any.
    pub(super) fn last_round(&mut self) -> bool {
        let mut due = Vec::from_iter((0..self.roles.len()).filter(|role| self.is_due(*role)));
        due.sort_by_key(|role| (self.roles[*role].calls > 0, self.shares(*role)));
        let mut due = VecDeque::from(due);

        let began = Instant::now();
        let calls_before = self.last_number;
        while let Some(role) = due.pop_front() {
            let has_ended = self.is_stopped() || self.is_over() || !self.unmet.is_empty();
            if has_ended || began.elapsed() > ROUND {
                break;
            }

            // A serial driver need not cope with the half-done work of one that Ordeal has killed.
            let mut roles = self.roles.iter();
            let is_untidy = roles.any(|role| role.was_dropped && role.command.prefix.drives());
            if self.shares(role) || !is_untidy {
                self.start(role);
            }

            let next_fits = self.shares(role)
                && due.front().is_some_and(|next| self.shares(*next))
                && self.running.len() < self.at_once;
            if !next_fits {
                self.wait(Awaited::Fresh);
            }
        }

        self.wait(Awaited::Fresh);
        self.last_number > calls_before
    }

    /// Returns true if other calls may run beside those of a command.
    fn shares(&self, role: usize) -> bool {
        matches!(self.prefix(role), Prefix::Parallel | Prefix::Anytime)
    }

    /// Returns true if a command belongs into the last round.
    fn is_due(&self, number: usize) -> bool {
        let role = &self.roles[number];
        match role.command.prefix {
            Prefix::First | Prefix::Eventually | Prefix::Finally => false,
            _ if role.calls == 0 => true,
            Prefix::Singleton => false,
            _ if !self.is_load(number) => role.longest.is_none() && !role.was_dropped,
            // If it used to end, a fresh call tells a dead connection from a deadlock.
            _ if role.was_dropped => role.longest.is_some(),
            _ => !self.plan.stimulus.nemesis.is_empty() || self.plan.target.upgrade_to.is_some(),
        }
    }

    fn is_load(&self, role: usize) -> bool {
        let has_drivers = self.roles.iter().any(|role| role.command.prefix.drives());
        self.prefix(role).is_load(has_drivers)
    }

    /// Runs the `eventually_` commands, and then the `finally_` commands.
    pub(super) fn last_commands(&mut self) {
        for role in self.with(Prefix::Eventually) {
            self.run_alone(role);
        }

        for role in self.with(Prefix::Finally) {
            let Some((shortfall, why)) = self.killed_driver.clone() else {
                self.run_alone(role);
                continue;
            };

            // The user's checks would take its files at face value.
            if self.plan.contract.checks.is_empty() && self.unmet.is_empty() {
                self.run_in_doubt(role);
                continue;
            }

            let name = self.roles[role].command.name.clone();
            let reason = format!(
                "{name} did not run, because {why}: let all drivers end by themselves, or name it eventually_"
            );
            self.miss(Subject::Command(name), shortfall, reason);
        }
    }

    /// Runs a `finally_` command although a driver was killed. It may rely on whole calls, so only its success counts.
    fn run_in_doubt(&mut self, role: usize) {
        let Some(sdk) = self.cluster.sdk() else {
            return self.skip(role);
        };

        let broken = sdk.without_failures(|| {
            self.run_alone(role);
            // This reads its last records.
            self.lingering.retain(|running| running.role != role);
        });
        if let Some(message) = broken {
            let name = &self.roles[role].command.name;
            self.doubt(
                role,
                &format!("the assertion \"{message}\" failed during {name}"),
            );
        }
    }

    /// Records the failure of such a command.
    pub(super) fn doubt(&mut self, role: usize, failure: &str) {
        let why = self.killed_driver.as_ref().map_or("", |(_, why)| why);
        let reason = format!(
            "{failure}. That proves nothing, because {why}: if the command copes with killed drivers, name it eventually_"
        );
        let name = self.roles[role].command.name.clone();
        self.miss(Subject::Command(name), Shortfall::Missing, reason);
    }

    /// Waits for the open calls, and kills those that take too long.
    pub(super) fn wait(&mut self, awaited: Awaited) {
        let began = Instant::now();
        let limit = self.limit();
        let mut is_announced = false;

        while let Some(first) = self.running.values().next() {
            let waited = began.elapsed();
            if waited > SLOW && !self.is_stopped() && !is_announced {
                is_announced = true;
                self.progress.say(&format!(
                    "waiting up to {} for the end of {}",
                    humantime::format_duration(limit),
                    self.roles[first.role].command.name
                ));
            }

            for slot in Vec::from_iter(self.running.keys().copied()) {
                let patience = self.patience(&self.running[&slot], awaited);
                if self.is_over() || (self.is_stopped() && waited > AFTER_STOP) {
                    self.end(slot, Ending::CutOff);
                } else if patience.is_some_and(|patience| waited > patience.min(limit)) {
                    self.end(slot, Ending::Dropped);
                } else if waited > limit {
                    self.end(slot, Ending::Hung(limit));
                }
            }
            self.look();
        }
    }

    /// Returns the time after which a call must make way for an `eventually_` command. `None` if it must end by itself.
    fn patience(&self, running: &Running, awaited: Awaited) -> Option<Duration> {
        let role = &self.roles[running.role];
        let may_be_killed = match role.command.prefix {
            Prefix::Anytime => true,
            Prefix::Parallel => self.with(Prefix::Finally).is_empty(),
            _ => false,
        };
        if !may_be_killed || self.with(Prefix::Eventually).is_empty() {
            return None;
        }

        // The run needs one finished call of its load.
        let has_finished = |role: usize| self.is_load(role) && self.roles[role].longest.is_some();
        let clients_suffice = role.command.prefix == Prefix::Anytime && self.plan.has_clients();
        if self.is_load(running.role)
            && !clients_suffice
            && !(0..self.roles.len()).any(has_finished)
        {
            return None;
        }

        match (awaited, role.longest) {
            (Awaited::Open, Some(longest)) if self.is_load(running.role) => {
                Some(SLOW.max(2 * longest))
            }
            (Awaited::Open, _) => Some(SLOW),
            (Awaited::Fresh, Some(_)) => None,
            (Awaited::Fresh, None) => Some(TRIAL),
        }
    }

    /// Returns the kind of gap that the early end of the run leaves.
    pub(super) fn shortfall_of_stop(&self) -> Shortfall {
        if self.stop.by_user() {
            Shortfall::Interrupted
        } else {
            Shortfall::Missing
        }
    }
}
