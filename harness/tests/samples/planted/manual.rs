//! A naive reading of what the manual says about promises: "Promises" and "Sessions" in `system-file.md`, and `liveness.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde_json::{Value, json};

use super::failures::{Failure, Planting, Reader};
use crate::samples::raw::{MILLISECOND_NS, Raw, SECOND_NS, list, number, text};

/// The nodes report about ten times a second, so the edges of a window are no more exact than this.
const TOLERANCE_NS: u64 = 200 * MILLISECOND_NS;

/// A field of `[promises]` whose value is not the default.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Promise {
    pub(super) field: String,
    /// The value, if it is one word.
    pub(super) word: Option<String>,
}

pub(super) fn stated(promises: &Value) -> Vec<Promise> {
    let defaults = [json!("never"), json!("majority"), json!([])];

    let mut stated = Vec::new();
    for (field, value) in promises.as_object().into_iter().flatten() {
        if !defaults.contains(value) {
            stated.push(Promise {
                field: field.clone(),
                word: value.as_str().map(String::from),
            });
        }
    }
    stated
}

pub(super) fn is_queue(raw: &Raw) -> bool {
    raw.plan["workload"] == "native-queue"
}

/// Returns the field of `[promises]` whose words allow a failure at this moment.
pub(super) fn allows(
    raw: &Raw,
    windows: &Windows,
    planting: &Planting<'_>,
) -> Option<&'static str> {
    let promises = &raw.plan["promises"];
    let moment_ns = planting.after.end_ns;
    let any_write_wins = promises["conflicts"] == "any-winner";

    let is_sequential = promises["reads"] == "sequential";
    let sessions = list(&promises["sessions"]);
    let binds_reader = match planting.reader {
        Reader::IsNew => false,
        Reader::HasWritten => is_sequential || sessions.contains(&json!("read-your-writes")),
        Reader::HasRead => is_sequential || sessions.contains(&json!("monotonic-reads")),
    };

    let field = match planting.failure {
        // "An acknowledged write may lose to any other write of its key."
        Failure::LostWrite if any_write_wins && planting.has_old_value => return Some("conflicts"),
        Failure::LostWrite => "lost_writes",
        Failure::StaleRead if is_queue(raw) => "duplicates",
        Failure::StaleRead if any_write_wins => return Some("conflicts"),
        // "Reads may be stale, and the check `sessions` demands what the file promises."
        Failure::StaleRead if binds_reader => return None,
        Failure::StaleRead if is_sequential => return Some("reads"),
        Failure::StaleRead if !sessions.is_empty() => return Some("sessions"),
        Failure::StaleRead => "stale_reads",
        Failure::Outage => return allows_outage(raw, moment_ns),
        // "After all faults are healed, the cluster must recover without help."
        Failure::StuckNode => return None,
    };

    match text(&promises[field]) {
        "always" => Some(field),
        "at-failover" => windows.contain(moment_ns).then_some(field),
        _ => None,
    }
}

fn allows_outage(raw: &Raw, moment_ns: u64) -> Option<&'static str> {
    let promises = &raw.plan["promises"];
    let mut cores = Vec::from_iter(raw.observed("majority"));
    let all_nodes = cores.iter().map(|core| size(core)).max();
    let all_nodes = all_nodes.expect("a healthy core");
    cores.retain(|core| number(&core["time_ns"]) <= moment_ns);

    let Some(core) = cores.last().filter(|core| size(core) > 0) else {
        return Some("serves_with");
    };
    let services = promises["services"].as_object().into_iter().flatten();
    for table in services.map(|(_, table)| table).chain([promises]) {
        let is_enough = match (text(&table["serves_with"]), all_nodes - size(core)) {
            ("all", 1..) | ("all-but-one", 2..) => false,
            ("all-but-one", 1) => was_whole_and_recovered(raw, &cores, all_nodes),
            _ => true,
        };
        if !is_enough {
            return Some("serves_with");
        }
    }

    let promised = &promises["serves_through"];
    let half_working = core["half_working"].as_object().into_iter().flatten();
    let mut kinds = half_working.flat_map(|(_, kinds)| list(kinds));
    let is_covered = kinds.all(|kind| list(promised).contains(kind));

    // Without the field, the core must serve "if it has replaced a leader in this run or --serves-within is set".
    let is_demanded = !promised.is_null()
        || raw.observed("failover").next().is_some()
        || !raw.plan["limits"]["outage"].is_null();
    (!is_covered || !is_demanded).then_some("serves_through")
}

fn size(core: &Value) -> usize {
    list(&core["connected"]).len()
}

/// Returns true if the last of these cores follows a whole cluster that has never lost a node, or has had its time to recover.
fn was_whole_and_recovered(raw: &Raw, cores: &[&Value], all_nodes: usize) -> bool {
    let [earlier @ .., whole, last] = cores else {
        return false;
    };
    let whole_for_ns = number(&last["time_ns"]) - number(&whole["time_ns"]);

    size(whole) == all_nodes
        && (earlier.iter().all(|core| size(core) == all_nodes)
            || whole_for_ns > number(&raw.ending["recovers_within_ns"]))
}

/// Returns the length of an outage that is too long even for a core that has just formed.
pub(super) fn intolerable_outage_ns(raw: &Raw) -> u64 {
    let limits = &raw.plan["limits"];
    let measured_ns = raw
        .observed("failover")
        .map(|seen| number(&seen["duration_ns"]));
    let failover_ns = measured_ns.fold(duration_ns(&limits["failover"]), u64::max);

    let limit_ns = match duration_ns(&limits["outage"]) {
        0 => (10 * failover_ns).max(10 * SECOND_NS),
        given_ns => given_ns,
    };
    number(&raw.ending["recovers_within_ns"]) + 2 * limit_ns
}

fn duration_ns(duration: &Value) -> u64 {
    number(&duration["secs"]) * SECOND_NS + number(&duration["nanos"])
}

/// The failover windows of a run.
pub(super) struct Windows {
    changes_ns: Vec<Range<u64>>,
    faults_ns: Vec<Range<u64>>,
    margin_ns: u64,
}

impl Windows {
    pub(super) fn of(raw: &Raw) -> Windows {
        let faults_ns = Vec::from_iter(raw.faults().into_iter().map(|fault| fault.time_ns));
        let margin = raw.plan["promises"]["failover_margin"].as_str();
        let margin = humantime::parse_duration(margin.unwrap_or("3s")).expect("a time");

        let probes = Vec::from_iter(raw.observed("status"));
        let nodes = BTreeSet::from_iter(probes.iter().map(|probe| text(&probe["node"])));
        let has_leader = probes
            .iter()
            .any(|probe| probe["status"]["role"] == "leader");
        let changes_ns = if nodes.len() == 1 {
            Vec::new()
        } else if has_leader {
            leader_changes_ns(&probes, raw.operations[0].start_ns)
        } else {
            faults_ns.clone()
        };

        Windows {
            changes_ns,
            faults_ns,
            margin_ns: u64::try_from(margin.as_nanos()).expect("a short time"),
        }
    }

    pub(super) fn contain(&self, moment_ns: u64) -> bool {
        self.changes_ns.iter().any(|change| {
            let between_ns = change.end.min(moment_ns)..change.start.max(moment_ns);
            self.time_without_faults_ns(between_ns) <= self.margin_ns + TOLERANCE_NS
        })
    }

    fn time_without_faults_ns(&self, time_ns: Range<u64>) -> u64 {
        const STEP_NS: u64 = 10 * MILLISECOND_NS;

        let moments_ns = time_ns.step_by(STEP_NS as usize);
        let quiet =
            moments_ns.filter(|at_ns| !self.faults_ns.iter().any(|fault| fault.contains(at_ns)));
        quiet.count() as u64 * STEP_NS
    }
}

/// Returns the times between two answers of a node in which the node began or ceased to lead, or led in a new term.
fn leader_changes_ns(probes: &[&Value], began_ns: u64) -> Vec<Range<u64>> {
    let mut last_answers = BTreeMap::new();
    let mut last_led_ns = u64::MAX;

    let mut changes_ns = Vec::new();
    for probe in probes.iter().filter(|probe| probe["status"].is_object()) {
        let time_ns = number(&probe["time_ns"]);
        let status = &probe["status"];
        let led_term = (status["role"] == "leader").then(|| number(&status["term"]));

        // "A change lasts until the old leader follows."
        let node = text(&probe["node"]);
        if status["role"] == "candidate" && matches!(last_answers.get(node), Some((Some(_), _))) {
            continue;
        }

        let before = last_answers.insert(node, (led_term, time_ns));
        if let Some((term_before, before_ns)) = before
            && term_before != led_term
            && time_ns > began_ns
        {
            // The time without any leader belongs to the change.
            changes_ns.push(before_ns.min(last_led_ns)..time_ns);
        }
        if led_term.is_some() {
            last_led_ns = time_ns;
        }
    }
    changes_ns
}
