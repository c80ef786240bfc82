//! The table of the published bugs, in Markdown.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter, Write as _};

use super::published::{Bug, Target};
use console::markdown::cell;
use records::series::recall::{Finding, Try};
use stdx::median::median;

/// Returns the page, and whether a control has shown its bug. A detection after `budget_s` is a miss.
pub(super) fn markdown(bugs: &[Bug], tries: &[Try], budget_s: f64) -> (String, bool) {
    let mut out = String::new();
    let mut is_accused = false;

    for (documented, noun) in [(false, "bug"), (true, "documented behaviour")] {
        let of_kind = bugs.iter().filter(|bug| bug.documented == documented);
        let rows = Vec::from_iter(of_kind.map(|bug| Row::of(bug, tries, budget_s)));
        is_accused |= rows.iter().any(|row| row.alarms > 0);
        if !rows.is_empty() {
            table(noun, &rows, &mut out);
        }
    }

    finds(bugs, tries, budget_s, &mut out);
    others(bugs, tries, &mut out);
    (out, is_accused)
}

/// The results of one bug.
struct Row<'a> {
    bug: &'a Bug,
    blind: Rate,
    aimed: Rate,
    control_tries: usize,
    alarms: usize,
}

impl<'a> Row<'a> {
    fn of(bug: &'a Bug, tries: &[Try], budget_s: f64) -> Row<'a> {
        let control = bug.control.as_ref().map(Target::name);
        let control = control.map_or_default(|name| Rate::of(bug, &name, tries, f64::INFINITY));
        Row {
            bug,
            blind: Rate::of(bug, &bug.affected.name(), tries, budget_s),
            aimed: Rate::of(bug, &bug.aimed_name(), tries, budget_s),
            control_tries: control.tries,
            alarms: control.times_s.len(),
        }
    }

    fn control(&self) -> String {
        let Some(control) = &self.bug.control else {
            return "none configured".into();
        };
        let name = cell(&control.name());
        match (self.control_tries, self.alarms) {
            (0, _) => format!("{name}: not run"),
            (tries, 0) => format!("{name}: no alarm in {tries} of {tries}"),
            (tries, alarms) => format!("{name}: **alarm** in {alarms} of {tries}"),
        }
    }
}

fn table(noun: &str, rows: &[Row<'_>], out: &mut String) {
    // Writing to a string cannot fail, here and below.
    let _ = writeln!(
        out,
        "| {noun} | affected | blind | aimed | control |\n|---|---|---|---|---|"
    );
    for row in rows {
        let Row {
            bug, blind, aimed, ..
        } = row;
        let [name, about, affected] =
            [&bug.name, &bug.about, &bug.affected.name()].map(|text| cell(text));
        let source = bug.source.replace([' ', '|', ')', '\n'], "");
        let control = row.control();
        let _ = writeln!(
            out,
            "| [{name}]({source}): {about} | {affected} | {blind} | {aimed} | {control} |"
        );
    }

    let rates = Vec::from_iter(rows.iter().map(|row| &row.blind));
    let found = rates.iter().filter(|rate| !rate.times_s.is_empty()).count();
    let detections: usize = rates.iter().map(|rate| rate.times_s.len()).sum();
    let tries: usize = rates.iter().map(|rate| rate.tries).sum();
    let left = match rates.iter().filter(|rate| rate.tries == 0).count() {
        0 => String::new(),
        left => format!("; {left} not run"),
    };
    let _ = writeln!(
        out,
        "\nFound blind at least once: {found} of {}{left}. Tries that found their bug: {detections} of {tries}.\n",
        rows.len()
    );
}

/// The detections of a bug in the tries of one hunt.
#[derive(Default)]
struct Rate {
    tries: usize,
    /// Time of the first detection in each try that has one.
    times_s: Vec<f64>,
}

impl Rate {
    fn of(bug: &Bug, hunt: &str, tries: &[Try], budget_s: f64) -> Rate {
        let of_hunt = tries.iter().filter(|one| one.bug == hunt);
        let found = of_hunt
            .clone()
            .filter_map(|one| detection(bug, one, budget_s));
        Rate {
            times_s: found.map(|finding| finding.after_s).collect(),
            tries: of_hunt.count(),
        }
    }
}

impl Display for Rate {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match (self.tries, median(self.times_s.iter().copied())) {
            (0, _) => write!(out, "not run"),
            (tries, None) => write!(out, "0 of {tries}"),
            (tries, Some(time)) => write!(out, "{} of {tries}, {time:.0} s", self.times_s.len()),
        }
    }
}

/// Returns the first finding of a try that is this bug, unless its verdict came too late.
fn detection<'a>(bug: &Bug, searched: &'a Try, budget_s: f64) -> Option<&'a Finding> {
    let mut findings = searched.findings.iter();
    findings.find(|finding| bug.is(finding) && finding.after_s <= budget_s)
}

/// Lists each blind find with the fault under which it came.
fn finds(bugs: &[Bug], tries: &[Try], budget_s: f64, out: &mut String) {
    let before = out.len();
    for bug in bugs {
        for one in tries.iter().filter(|one| one.bug == bug.affected.name()) {
            let found = detection(bug, one, budget_s);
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
