//! The table of the published bugs, in Markdown.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::published::Bug;
use console::markdown::cell;
use records::series::recall::{Finding, Try};
use stdx::median::median;

/// Returns the page, and whether a control has shown its bug.
pub(super) fn markdown(bugs: &[Bug], tries: &[Try]) -> (String, bool) {
    let (mut out, mut is_accused) = (String::new(), false);
    let of = |name: String| Vec::from_iter(tries.iter().filter(|one| one.bug == name));
    for (documented, noun) in [(false, "bug"), (true, "documented behaviour")] {
        let (mut rows, mut all, mut tried, mut found) = (String::new(), 0, 0, 0);
        for bug in bugs.iter().filter(|bug| bug.documented == documented) {
            let swarms = of(bug.affected.name());
            let blind = times(&swarms, |finding| bug.is(finding));
            let written = of(bug.aimed_name());
            let aimed = rate(&times(&written, |finding| bug.is(finding)), &written);
            let control = bug
                .control
                .as_ref()
                .map_or("none configured".into(), |control| {
                    let tries = of(control.name());
                    let alarms = times(&tries, |finding| bug.is(finding)).len();
                    is_accused |= alarms > 0;
                    let name = cell(&control.name());
                    match (tries.len(), alarms) {
                        (0, _) => format!("{name}: not run"),
                        (tries, 0) => format!("{name}: no alarm in {tries} of {tries}"),
                        (tries, _) => {
                            format!("{name}: **alarm** in {alarms} of {tries}")
                        }
                    }
                });
            tried += usize::from(!swarms.is_empty());
            (all, found) = (all + 1, found + usize::from(!blind.is_empty()));
            let [name, about, affected] =
                [&bug.name, &bug.about, &bug.affected.name()].map(|text| cell(text));
            let (source, blind) = (
                bug.source.replace([' ', '|', ')', '\n'], ""),
                rate(&blind, &swarms),
            );
            // Writing to a string cannot fail, here and below.
            let _ = writeln!(
                rows,
                "| [{name}]({source}): {about} | {affected} | {blind} | {aimed} | {control} |"
            );
        }
        if all > 0 {
            let _ = writeln!(
                out,
                "| {noun} | affected | blind | aimed | control |\n|---|---|---|---|---|"
            );
            let left = match all - tried {
                0 => String::new(),
                left => format!("; {left} not run"),
            };
            let _ = writeln!(
                out,
                "{rows}\nFound blind at least once: {found} of {all}{left}.\n"
            );
        }
    }
    finds(bugs, tries, &mut out);
    others(bugs, tries, &mut out);
    (out, is_accused)
}

/// Returns the time of the first such finding in each try that has one.
fn times(tries: &[&Try], is_wanted: impl Fn(&Finding) -> bool) -> Vec<f64> {
    let first = |one: &&Try| {
        one.findings
            .iter()
            .find(|finding| is_wanted(finding))
            .map(|finding| finding.after_s)
    };
    tries.iter().filter_map(first).collect()
}

fn rate(times: &[f64], tries: &[&Try]) -> String {
    match (tries.len(), median(times.iter().copied())) {
        (0, _) => "not run".into(),
        (tries, None) => format!("0 of {tries}"),
        (tries, Some(time)) => format!("{} of {tries}, {time:.0} s", times.len()),
    }
}

/// Lists each blind find with the fault under which it came.
fn finds(bugs: &[Bug], tries: &[Try], out: &mut String) {
    let before = out.len();
    for bug in bugs {
        for one in tries.iter().filter(|one| one.bug == bug.affected.name()) {
            let found = one.findings.iter().find(|finding| bug.is(finding));
            if let Some(Finding {
                after_s,
                incident: Some(incident),
                ..
            }) = found
            {
                let _ = writeln!(
                    out,
                    "- {}, try {}, {after_s:.0} s: {}",
                    cell(&bug.name),
                    one.number,
                    cell(incident)
                );
            }
        }
    }
    if out.len() > before {
        out.push('\n');
    }
}

/// Lists the failures that are none of these bugs. Each is another bug, or a false alarm.
fn others(bugs: &[Bug], tries: &[Try], out: &mut String) {
    let mut all = BTreeMap::new();
    for one in tries {
        let has = |bug: &&Bug| [bug.affected.name(), bug.aimed_name()].contains(&one.bug);
        let is_other = |finding: &&Finding| !bugs.iter().filter(has).any(|bug| bug.is(finding));
        for finding in one.findings.iter().filter(is_other) {
            all.entry((&one.bug, &finding.what)).or_insert(&finding.run);
        }
    }
    if !all.is_empty() {
        let _ = writeln!(out, "Other failures:\n");
    }
    for ((hunt, what), run) in all {
        let _ = writeln!(out, "- {}: {} ({})", cell(hunt), cell(what), cell(run));
    }
}
