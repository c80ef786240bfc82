//! Finds which nodes and links worked while a healthy core broke a promise.

use crate::accounts::Run;
use crate::checks::catalogue::{CALM, OUTAGES};
use records::result::failure::Detection;
use records::run::cores::Period;
use records::run::observation::core_periods;

/// Returns the worst period of a breach, with the names that readers know. `None` for other detections.
pub(super) fn during(run: &Run, detection: &Detection) -> Option<Period> {
    if ![OUTAGES.name, CALM.name].contains(&detection.check.as_str()) {
        return None;
    }
    let from_ns = detection.at_ns?;
    let to_ns = detection.certain_ns?;

    let all = Vec::from_iter(core_periods(&run.observations));
    let first = all
        .partition_point(|period| period.time_ns <= from_ns)
        .saturating_sub(1);
    let periods = all[first..]
        .iter()
        .take_while(|period| period.time_ns < to_ns);

    // A node that comes and goes is outside in only some of them.
    let with_core = periods.filter(|period| !period.connected.is_empty());
    let mut period = (*with_core.min_by_key(|period| period.connected.len())?).clone();

    let names = run.names();
    let lists = [
        &mut period.connected,
        &mut period.down,
        &mut period.starting,
        &mut period.paused,
    ];
    let nodes = lists.into_iter().flatten();
    let ends = period
        .cut_links
        .iter_mut()
        .chain(&mut period.bad_links)
        .flatten();
    for node in nodes.chain(ends) {
        *node = names.of(node).into();
    }
    period.half_working = (period.half_working.into_iter())
        .map(|(node, kinds)| (names.of(&node).into(), kinds))
        .collect();
    period.voters = None;
    Some(period)
}
