//! The time from which a healthy core must serve clients.

use std::ops::Range;
use std::time::Duration;

use sandbox_types::links::LinkBackend;

use crate::plan::Plan;
use crate::plan::promises::Quorum;
use crate::plan::replication::Replication;
use crate::run::cores::{Period, is_majority};
use crate::run::old_data::Preload;
use stdx::clock::nanos;

/// Longest wait between two retransmissions: `TCP_RTO_MAX` in the kernel's `include/net/tcp.h`.
pub const LONGEST_BACKOFF: Duration = Duration::from_secs(120);

/// Rule for when a cluster owes its service.
#[derive(Clone, Debug)]
pub struct Duty {
    /// Names of the nodes of each group of services, and how many of them the database needs.
    pub groups: Vec<(Vec<String>, Quorum)>,
    /// Time that nodes get to join each other and catch up.
    pub recovery: Duration,
    /// Times in which links may have dropped packets, so that TCP has backed off. They are in the order of their starts.
    pub cuts_ns: Vec<Range<u64>>,
}

impl Duty {
    /// Returns the rule of a run whose links were cut at these times.
    pub fn of(plan: &Plan, recovery: Duration, cuts_ns: impl Iterator<Item = Range<u64>>) -> Duty {
        let layout = plan.layout();
        let groups = layout.groups().into_iter().map(|group| {
            let needs = match plan.target.replication {
                Replication::Majority => {
                    plan.promised()
                        .of(layout.service_of(group.nodes[0]))
                        .serves_with
                }
                _ => Quorum::All,
            };
            (group.nodes.iter().map(ToString::to_string).collect(), needs)
        });
        let transfer = plan.stimulus.load.preload.map(Preload::transfer_time);

        Duty {
            groups: groups.collect(),
            recovery: recovery + transfer.unwrap_or_default(),
            // Proxies reset the connections that they have cut.
            cuts_ns: cuts_ns
                .filter(|_| plan.target.links == LinkBackend::Packets)
                .collect(),
        }
    }

    /// Returns true if any majority of each group owes service.
    pub fn needs_only_majorities(&self) -> bool {
        self.groups
            .iter()
            .all(|(_, needs)| *needs == Quorum::Majority)
    }

    /// Returns true if these nodes are a majority of each group in a period.
    pub fn has_quorum(&self, period: &Period, nodes: &[String]) -> bool {
        let mut groups = self.groups.iter();
        groups.all(|(group, _)| {
            is_majority(group, period.voters.as_ref(), |node| nodes.contains(node))
        })
    }

    /// Returns the time from which a core of the last period owes its service. `None` if it never does.
    pub fn owed_from(&self, periods: &[Period], core: &[String]) -> Option<u64> {
        let (last, before) = periods.split_last()?;

        let mut owed_ns = last.time_ns;
        for (group, needs) in &self.groups {
            let is_whole = |nodes: &[&String]| group.iter().all(|node| nodes.contains(&node));
            let is_quorum = |nodes: &[&String]| {
                is_majority(group, last.voters.as_ref(), |node| nodes.contains(&node))
            };
            let lost = group.iter().filter(|node| !core.contains(node)).count();

            let ready_ns = match needs {
                Quorum::Majority => self.ready_ns(periods, core, is_quorum),
                Quorum::AllButOne if lost == 1 && group.len() > 1 => self
                    .ready_ns(before, &before.last()?.connected, is_whole)
                    .filter(|ready_ns| *ready_ns <= last.time_ns),
                Quorum::AllButOne | Quorum::All => self.ready_ns(periods, core, is_whole),
            };
            owed_ns = owed_ns.max(ready_ns?);
        }

        // A node that has just come back may lead before all of its connections have woken up.
        Some(owed_ns.max(self.heard_from(periods, core)?))
    }

    /// Returns the time from which all nodes of a core of the last period hear each other.
    pub fn heard_from(&self, periods: &[Period], core: &[String]) -> Option<u64> {
        self.all_heard_ns(periods, &Vec::from_iter(core))
    }

    /// Returns when enough nodes of a core have been together for long enough. `None` if it has too few.
    fn ready_ns(
        &self,
        periods: &[Period],
        core: &[String],
        are_enough: impl Fn(&[&String]) -> bool,
    ) -> Option<u64> {
        let mut steady = Vec::from_iter(core);
        for (at, period) in periods.iter().enumerate().rev() {
            let mut earlier = steady.clone();
            earlier.retain(|node| period.connected.contains(node));

            if !are_enough(&earlier) {
                let heard_ns = self.all_heard_ns(periods.get(..at + 2)?, &steady)?;
                return Some(heard_ns + nanos(self.recovery));
            }
            steady = earlier;
        }
        Some(0)
    }

    fn all_heard_ns(&self, periods: &[Period], nodes: &[&String]) -> Option<u64> {
        let pairs = (0..nodes.len()).flat_map(|a| nodes[a..].iter().map(move |b| [nodes[a], *b]));
        pairs.map(|pair| self.heard_ns(periods, pair)).max()
    }

    /// Returns when two nodes of the last period hear each other at the latest. TCP doubles its wait after each
    /// retransmission (RFC 6298, 5.5), so it may stay silent after a cut for as long as the cut has lasted.
    fn heard_ns(&self, periods: &[Period], pair: [&String; 2]) -> u64 {
        if self.cuts_ns.is_empty() {
            return periods.last().map_or(0, |last| last.time_ns);
        }
        let (mut heard_ns, mut parted_ns, mut were_joined) = (0, 0, true);
        let mut cuts = self.cuts_ns.iter().peekable();
        for period in periods {
            let time_ns = period.time_ns;
            let are_joined = pair.iter().all(|node| period.connected.contains(node));

            if are_joined && !were_joined {
                while cuts.next_if(|cut| cut.end <= parted_ns).is_some() {}
                let cut_ns = cuts
                    .peek()
                    .map_or(time_ns, |cut| cut.start.max(parted_ns).min(time_ns));
                heard_ns = time_ns + (time_ns - cut_ns).min(nanos(LONGEST_BACKOFF));
            } else if were_joined && time_ns >= heard_ns {
                // A heal that falls between two retransmissions does not reset the wait.
                parted_ns = time_ns;
            }

            if are_joined && period.is_tcp_awake {
                heard_ns = heard_ns.min(time_ns);
            }
            were_joined = are_joined;
        }
        heard_ns
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    /// Each period lasts 10 ns, and has the nodes with these digits.
    fn owed(
        needs: Quorum,
        recovery_ns: u64,
        cut_ns: Option<Range<u64>>,
        all: &[&str],
    ) -> Option<u64> {
        let period = |(at, nodes): (u64, &&str)| Period {
            time_ns: 10 * at,
            connected: nodes.chars().map(String::from).collect(),
            ..Period::default()
        };
        let (recovery, cuts_ns) = (Duration::from_nanos(recovery_ns), Vec::from_iter(cut_ns));
        let duty = Duty {
            groups: vec![("123".chars().map(String::from).collect(), needs)],
            recovery,
            cuts_ns,
        };
        let periods = Vec::from_iter((0..).zip(all).map(period));
        duty.owed_from(&periods, &periods.last()?.connected)
    }

    #[test]
    fn each_service_needs_its_own_majority() {
        let names = |digits: &str| Vec::from_iter(digits.chars().map(String::from));
        let groups = vec![(names("123"), Quorum::Majority), (names("45"), Quorum::All)];
        let duty = Duty {
            groups,
            recovery: Duration::ZERO,
            cuts_ns: Vec::new(),
        };
        let owed = |digits| {
            let period = Period {
                time_ns: 5,
                connected: names(digits),
                ..Period::default()
            };
            duty.owed_from(&[period], &names(digits))
        };
        assert_eq!(["1245", "145", "1234"].map(owed), [Some(5), None, None]);
    }

    #[test]
    fn a_majority_that_has_just_formed_gets_time_to_recover() {
        let owed = |all: &[&str]| owed(Quorum::Majority, 100, None, all);
        assert_eq!(owed(&["123", "12"]), Some(10));
        assert_eq!(owed(&["123", "12", "123", "12"]), Some(30));
        assert_eq!(owed(&["123", "12", "123", "23"]), Some(120));
        assert_eq!(owed(&["123", "", "123"]), Some(120));
        assert_eq!(owed(&["123", ""]), None);
    }

    #[test]
    fn a_database_may_need_all_nodes_or_survive_only_one_loss_at_a_time() {
        let all = |periods: &[&str]| owed(Quorum::All, 15, None, periods);
        assert_eq!(all(&["123", "12"]), None);
        assert_eq!(all(&["123", "12", "123"]), Some(35));
        let but_one = |periods: &[&str]| owed(Quorum::AllButOne, 15, None, periods);
        assert_eq!(but_one(&["123", "23"]), Some(10));
        assert_eq!(but_one(&["123", "", "23"]), None);
        assert_eq!(but_one(&["123", "12", "23"]), None);
        assert_eq!(but_one(&["123", "", "123", "23"]), None);
        assert_eq!(but_one(&["123", "", "123", "123", "23"]), Some(40));
    }

    #[test]
    fn only_nodes_that_a_cut_has_parted_wait_for_tcp() {
        let owed = |cut_ns, all: &[&str]| owed(Quorum::Majority, 5, Some(cut_ns), all);
        assert_eq!(owed(10..30, &["123", "", "", "123"]), Some(55));
        assert_eq!(owed(2..8, &["123", "", "", "123"]), Some(35));
        assert_eq!(owed(10..30, &["123", "12", "12", "123"]), Some(50));
        assert_eq!(owed(10..30, &["123", "12"]), Some(10));
        assert_eq!(owed(10..99, &["123", "12", "13", "23"]), Some(55));
    }

    #[test]
    fn cuts_add_up_only_until_the_kernel_shows_that_tcp_is_awake() {
        let core = Vec::from_iter("123".chars().map(String::from));
        let duty = Duty {
            groups: vec![(core.clone(), Quorum::Majority)],
            recovery: Duration::ZERO,
            cuts_ns: std::iter::once(0..200).collect(),
        };
        let period = |(time_ns, size): (u64, usize)| Period {
            time_ns,
            connected: core[..size].to_vec(),
            ..Period::default()
        };
        let mut periods = [(0, 3), (10, 2), (90, 3), (95, 3), (100, 2), (105, 3)].map(period);
        assert_eq!(duty.heard_from(&periods, &core), Some(200));

        periods[3].is_tcp_awake = true;
        assert_eq!(duty.heard_from(&periods, &core), Some(110));
    }

    /// The oracle is a sender that always has data, and doubles its wait after each loss.
    #[test]
    fn no_service_is_owed_before_a_retransmission_has_arrived() {
        let rng = &mut StdRng::seed_from_u64(1);
        for _ in 0..2000 {
            let mut all = vec!["123"];
            all.extend((0..12).map(|_| if rng.random() { "123" } else { "" }));
            all.push("123");
            let (mut sent_ns, mut wait_ns) = (0, 1);
            while sent_ns < 130 {
                (sent_ns, wait_ns) = match all[sent_ns as usize / 10] {
                    "" => (sent_ns + wait_ns, 2 * wait_ns),
                    _ => (sent_ns + 1, 1),
                };
            }
            assert!(
                owed(Quorum::Majority, 0, Some(0..130), &all) >= Some(sent_ns),
                "{all:?}"
            );
        }
    }
}
