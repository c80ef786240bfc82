//! Finds the last good and the first bad observation of a failure, and the nodes on which it depends.
//!
//! | failure | from | to | nodes |
//! |---|---|---|---|
//! | wrong reply, lost write | the last reply of that node that showed the data, or else the write | the wrong reply | those of the proof, the leaders, other services, and for a lost write the node of the write that won |
//! | replicas that disagree | the earlier of the writes that they show, or else the start of the run | the final reads | those of the reads and the writes, the leaders, and other services |
//! | crash | the node last served a client, or answered at least 2 s after a restart | the crash | that node |
//! | silent node | the same | its error in the log, or 10 s of silence without a fault | that node |
//! | status that breaks an invariant | the last status that another node had confirmed, or that it contradicts | that status | the node that is wrong and the leaders, or else all |
//! | lagging cluster, assertion | the start of the run | the failure | all |
//! | command | its last call that passed | the failed call | all |
//! | outage | its start | its end | all |
//!
//! Two rules move the start of the interval back:
//!
//! - If a node's log line names a file that a fault has damaged on that node, the interval begins with the last such
//!   damage, however long ago that was. This does not apply if the line has the error of a more recent fault.
//! - If reads may always be stale, and a fault acted on the writers during the write that won, the interval begins with
//!   that write.

use std::collections::{BTreeMap, BTreeSet};

use checker::{Involved, Outcome};

use crate::accounts::suspect::effects::Effect;
use crate::accounts::{Run, lines, winner};
use crate::failures::operations::on_key;
use crate::metrics::leaders::{Leaders, Reign, Role};
use crate::metrics::operations::only_reads;
use records::node::NodeId;
use records::plan::promises::When;
use records::result::account::{Kind, Operation};
use records::result::failure::Detection;

/// A node reports its status before it has read all its files and met its peers. So its first answers show no health.
const SETTLES_WITHIN_NS: u64 = 2_000_000_000;
/// A node that is silent for this long while no fault acts on it has failed. Until then it may only start slowly.
const STARTS_WITHIN_NS: u64 = 10_000_000_000;

/// The time in which a failure arose, and its nodes.
pub(super) struct Interval {
    /// The last good observation.
    pub(super) from_ns: u64,
    /// The first bad observation. `u64::MAX` if only the end of the run shows the failure.
    pub(super) to_ns: u64,
    /// Empty if the failure is one of the whole cluster.
    nodes: BTreeSet<String>,
}

impl Interval {
    fn of_cluster(from_ns: u64, to_ns: u64) -> Interval {
        Interval {
            from_ns,
            to_ns,
            nodes: BTreeSet::new(),
        }
    }

    fn of_node(node: &str, from_ns: u64, to_ns: u64) -> Interval {
        Interval {
            from_ns,
            to_ns,
            nodes: [node.to_owned()].into(),
        }
    }

    pub(super) fn contains(&self, at_ns: u64) -> bool {
        (self.from_ns..=self.to_ns).contains(&at_ns)
    }

    pub(super) fn has_node(&self, node: &str) -> bool {
        self.nodes.is_empty() || self.nodes.contains(node)
    }
}

/// The facts of a run from which the intervals of its detections follow.
pub(super) struct Intervals<'a> {
    run: &'a Run,
    leaderships: Vec<Reign>,
    /// When a node first dropped each lost write, by the event that acknowledged it.
    dropped_ns: BTreeMap<u64, u64>,
}

impl<'a> Intervals<'a> {
    pub(super) fn new(run: &'a Run) -> Intervals<'a> {
        let mut leaderships = Leaders::new(&run.observations, &run.node_events, u64::MAX).reigns;
        leaderships.retain(|reign| reign.role == Role::Leader);

        let dropped_ns = run.lost_writes.iter().filter_map(|write| {
            let first_ns = write.dropped_by.iter().map(|(_, at_ns)| *at_ns).min()?;
            Some((write.event, first_ns))
        });

        Intervals {
            run,
            leaderships,
            dropped_ns: dropped_ns.collect(),
        }
    }

    /// Returns the interval of a detection. `None` if no record dates it.
    pub(super) fn of(&self, detection: &Detection, effects: &[Effect<'_>]) -> Option<Interval> {
        let has_operations = detection.wrong.is_some() || detection.missed.is_some();

        match (&detection.kind, detection.node_id.as_deref()) {
            (Kind::FailedStart, _) => None,
            (Kind::OwnTest(_), _) => {
                let passed_ns = detection
                    .wrong
                    .as_ref()
                    .and_then(|call| self.passed_ns(call));
                Some(Interval::of_cluster(
                    passed_ns.unwrap_or(0),
                    detection.certain_ns?,
                ))
            }
            (Kind::Crash | Kind::Logged, Some(node)) => {
                let ended_ns = detection.certain_ns?;
                let bad_ns = lines::logged_ns(self.run, detection)
                    .unwrap_or(ended_ns)
                    .min(ended_ns);
                Some(Interval::of_node(
                    node,
                    self.worked_ns(node, bad_ns),
                    ended_ns,
                ))
            }
            (Kind::NoRecovery, Some(node)) => self.of_silent_node(detection, node, effects),
            // The node that lags need not be the broken one, and only the start showed that all nodes work together.
            (Kind::NoRecovery, None) => Some(Interval::of_cluster(0, detection.certain_ns?)),
            _ if has_operations => {
                let mut interval = self.of_operations(detection)?;
                self.add_winner(&mut interval, detection, effects);
                self.add_winners_of_replicas(&mut interval, detection);
                Some(interval)
            }
            (_, node) => {
                let at_ns = detection.at_ns?;
                let certain_ns = detection.certain_ns.unwrap_or(u64::MAX);
                let interval = match node {
                    Some(node) => {
                        let right_ns = detection
                            .right_ns
                            .unwrap_or_else(|| self.worked_ns(node, at_ns));
                        Interval::of_node(node, right_ns, certain_ns)
                    }
                    // An outage begins with its last answer.
                    None if at_ns < certain_ns => Interval::of_cluster(at_ns, certain_ns),
                    None => Interval::of_cluster(detection.right_ns.unwrap_or(0), certain_ns),
                };
                Some(self.with_data_nodes(interval))
            }
        }
    }

    fn of_silent_node(
        &self,
        detection: &Detection,
        node: &str,
        effects: &[Effect<'_>],
    ) -> Option<Interval> {
        let certain_ns = detection.certain_ns?;
        if let Some(logged_ns) = lines::logged_ns(self.run, detection) {
            let bad_ns = logged_ns.min(certain_ns);
            return Some(Interval::of_node(
                node,
                self.worked_ns(node, bad_ns),
                bad_ns,
            ));
        }

        // Faults that came after this deadline hit a node that was broken already.
        let answered_ns = detection.at_ns.unwrap_or(0);
        let mut deadline_ns = answered_ns + STARTS_WITHIN_NS;
        for effect in effects.iter().filter(|effect| effect.is_on(node)) {
            if effect.window.from_ns <= deadline_ns {
                deadline_ns = deadline_ns.max(effect.window.to_ns.saturating_add(STARTS_WITHIN_NS));
            }
        }

        let worked_ns = self.worked_ns(node, answered_ns);
        Some(Interval::of_node(
            node,
            worked_ns,
            deadline_ns.min(certain_ns),
        ))
    }

    fn of_operations(&self, detection: &Detection) -> Option<Interval> {
        let violation = detection.proof.as_ref();
        let operations = violation.iter().flat_map(|violation| &violation.operations);
        let proof: Vec<&Involved> = operations.filter(|operation| operation.essential).collect();

        let from_ns = match (&detection.missed, &detection.wrong) {
            (Some(missed), Some(wrong)) => self.shown_ns(detection, missed, wrong, &proof),
            (Some(missed), None) => missed.start_ns,
            (None, Some(wrong)) if proof.len() <= 1 => {
                let earlier = self.last_read(detection, None, wrong.invoke, 0);
                earlier.map_or(0, |read| read.start_ns)
            }
            (None, _) => proof.iter().map(|operation| operation.start_ns).min()?,
        };
        let acknowledgement = detection.missed.as_ref().and_then(|write| write.complete);
        let dropped_ns = acknowledgement.and_then(|event| self.dropped_ns.get(&event).copied());
        let to_ns = detection.certain_ns.or(dropped_ns).unwrap_or(u64::MAX);

        // A proof may go on with final reads at other nodes, which only confirm the failure.
        let in_time = proof.iter().filter(|operation| operation.start_ns <= to_ns);
        let of_proof = in_time.filter_map(|operation| Some(operation.node.as_ref()?.to_string()));
        let pair = detection.missed.iter().chain(&detection.wrong);
        let of_pair = pair.filter_map(|operation| self.node_of(operation));

        Some(self.with_data_nodes(Interval {
            from_ns,
            to_ns,
            nodes: of_proof.chain(of_pair).collect(),
        }))
    }

    /// Adds the node of the write that has won over a lost write. A fault may have kept the two writers apart.
    fn add_winner(&self, interval: &mut Interval, detection: &Detection, effects: &[Effect<'_>]) {
        let Some(winner) = detection
            .lost_write()
            .and_then(|_| winner::of(self.run, detection))
        else {
            return;
        };
        let Some(node) = winner
            .node
            .as_deref()
            .filter(|node| !interval.has_node(node))
        else {
            return;
        };
        interval.nodes.insert(node.to_owned());

        // If reads may be stale, no reply shows that the winner had reached the other nodes before the loser began. So
        // the failure begins with the winner, if a fault acted on the writers at that moment.
        let at_winner = Interval {
            from_ns: winner.start_ns,
            to_ns: winner.end_ns.unwrap_or(winner.start_ns),
            nodes: interval.nodes.clone(),
        };
        if self.run.plan.promised().stale_reads == When::Always
            && effects.iter().any(|effect| effect.reaches(&at_winner))
        {
            interval.from_ns = interval.from_ns.min(winner.start_ns);
        }
    }

    /// Lets a disagreement of replicas begin with the writes on which they disagree. The final reads only reveal it.
    fn add_winners_of_replicas(&self, interval: &mut Interval, detection: &Detection) {
        let Some(winners) = winner::of_each_replica(self.run, detection) else {
            return;
        };

        interval.from_ns = winners
            .iter()
            .map(|write| write.start_ns)
            .min()
            .unwrap_or(0);
        for write in winners {
            interval
                .nodes
                .extend(write.node.as_deref().map(String::from));
        }
    }

    /// Returns the last time at which the data was right on the node of the `wrong` reply.
    fn shown_ns(
        &self,
        detection: &Detection,
        missed: &Operation,
        wrong: &Operation,
        proof: &[&Involved],
    ) -> u64 {
        let replier = self.node_of(wrong);
        let replier = replier.as_deref();

        if replier == self.node_of(missed).as_deref() {
            // The proof of a register may end before reads of writes with an unknown outcome. Those were right, too.
            let wrong_read = proof.iter().find(|read| read.invoke == wrong.invoke);
            let later = self.last_read(detection, replier, wrong.invoke, missed.start_ns);
            return match later.zip(wrong_read) {
                Some((later, wrong_read))
                    if detection.explanation.is_none() && later.value != wrong_read.value =>
                {
                    later.start_ns
                }
                _ => missed.start_ns,
            };
        }

        // The other node's reply says nothing about this one, which may never have got the write.
        let writes = proof.iter().filter(|write| {
            write.outcome == "ok" && write.invoke <= missed.invoke && !is_read(write)
        });
        let written_ns = writes.map(|write| write.start_ns).max();
        let written_ns = written_ns.unwrap_or(missed.start_ns);

        let own_read = self.last_read(detection, replier, missed.invoke, written_ns);
        own_read.map_or(written_ns, |read| read.start_ns)
    }

    /// Returns the last read of the detection's key that began from `since_ns` on, and was answered before the event `before`.
    fn last_read(
        &self,
        detection: &Detection,
        node: Option<&str>,
        before: u64,
        since_ns: u64,
    ) -> Option<Involved> {
        let history = &self.run.history;

        on_key(history, detection.key.as_deref(), before)
            .map(|number| Involved::new(history, number, false))
            .take_while(|operation| operation.start_ns >= since_ns)
            .find(|read| {
                read.outcome == "ok"
                    && read.complete < Some(before)
                    && node.is_none_or(|node| read.node.as_deref() == Some(node))
                    && is_read(read)
            })
    }

    /// Adds the nodes through which the data passed: the leaders of that time, and the nodes of other services.
    fn with_data_nodes(&self, mut interval: Interval) -> Interval {
        if interval.nodes.is_empty() {
            return interval;
        }

        let layout = self.run.plan.layout();
        let own_nodes = interval.nodes.iter().filter_map(|node| NodeId::parse(node));
        let own_nodes: BTreeSet<NodeId> = own_nodes.collect();
        let own_groups: Vec<_> = layout
            .all()
            .filter(|(node, _)| own_nodes.contains(node))
            .map(|(_, service)| &service.group)
            .collect();
        let of_other_services = layout
            .all()
            .filter(|(_, service)| !own_groups.contains(&&service.group))
            .map(|(node, _)| node.to_string());
        interval.nodes.extend(of_other_services);

        for reign in &self.leaderships {
            if reign.from_ns <= interval.to_ns && interval.from_ns <= reign.to_ns {
                interval.nodes.insert(reign.node.clone());
            }
        }
        interval
    }

    /// Returns the last time before `until_ns` at which a node worked: it served a client, or it had settled and answered.
    fn worked_ns(&self, node: &str, until_ns: u64) -> u64 {
        let history = &self.run.history;
        let columns = history.columns();
        let served = history.operations().iter().rfind(|operation| {
            let server = columns.node(columns.node_event(operation));
            let ended_ns = operation.complete().map(|end| columns.time_ns(end));

            operation.outcome == Outcome::Ok
                && ended_ns.is_some_and(|ended_ns| ended_ns <= until_ns)
                && server.is_some_and(|server| server == node)
        });
        let mut worked_ns = served.map_or(0, |operation| columns.time_ns(operation.invoke()));

        // The first process starts on files that no fault has touched.
        let mut settled_ns = 0;
        for observation in &self.run.observations {
            if let Some((at_ns, changed, is_up)) = observation.start_or_end()
                && changed == node
                && (!is_up || settled_ns > 0)
            {
                settled_ns = at_ns + SETTLES_WITHIN_NS;
            }
            if let Some((time_ns, asked, Some(_))) = observation.probe()
                && asked == node
                && (settled_ns..=until_ns).contains(&time_ns)
            {
                worked_ns = worked_ns.max(time_ns);
            }
        }
        worked_ns
    }

    /// Returns the start of the last call of the same command that had passed before this one began.
    fn passed_ns(&self, call: &Operation) -> Option<u64> {
        let history = &self.run.history;
        let columns = history.columns();
        let command = history.verb(self.stored(call)?);

        let passed = history.operations().iter().rfind(|earlier| {
            earlier.outcome == Outcome::Ok
                && earlier
                    .complete()
                    .is_some_and(|end| (end as u64) < call.invoke)
                && history.verb(earlier) == command
        })?;
        Some(columns.time_ns(passed.invoke()))
    }

    /// Returns the node of an operation as the records call it.
    fn node_of(&self, operation: &Operation) -> Option<String> {
        let columns = self.run.history.columns();
        let node = columns.node(columns.node_event(self.stored(operation)?))?;
        Some(node.to_string())
    }

    fn stored(&self, operation: &Operation) -> Option<&'a checker::Operation> {
        let all = self.run.history.operations();
        let number = all.binary_search_by_key(&operation.invoke, |stored| stored.invoke() as u64);
        all.get(number.ok()?)
    }
}

fn is_read(operation: &Involved) -> bool {
    only_reads(&operation.f, || operation.value.clone())
}
