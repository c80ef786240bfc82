//! The table of the planted bugs, in Markdown.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use console::markdown::cell;
use databases::STORE;
use records::series::recall::{HEALTHY, Try};
use stdx::median::median;
use verdict::checks::catalogue;

/// Share of the tries that must find a bug, so that it counts as found.
const MOST: f64 = 0.8;

/// Tries of one bug.
struct Bug<'a> {
    class: &'a str,
    name: &'a str,
    tries: Vec<&'a Try>,
}

impl Bug<'_> {
    fn count(&self, is: impl Fn(&Try) -> bool) -> usize {
        self.tries.iter().filter(|one| is(one)).count()
    }

    fn is_found(&self, by: impl Fn(&Try) -> bool) -> bool {
        self.count(by) as f64 >= MOST * self.tries.len() as f64
    }

    /// Says why tries found nothing, or nothing that clients could see.
    fn missed(&self) -> String {
        let missed = |one: &Try| one.found_s().is_none();
        let reasons = [
            ("not reached", self.count(|one| missed(one) && !one.fired)),
            ("masked", self.count(|one| missed(one) && one.fired)),
            (
                "not noticed by clients",
                self.count(|one| !missed(one) && one.clients_s.is_none()),
            ),
        ];
        let reasons = reasons.into_iter().filter(|(_, count)| *count > 0);
        let words: Vec<String> = reasons
            .map(|(why, count)| format!("{why} {count}"))
            .collect();
        words.join(", ")
    }
}

/// Returns true if a check found something that works for every database.
fn from_outside(one: &Try) -> bool {
    let mut checks = one.checks.iter();
    checks.any(|name| catalogue::is_from_outside(name))
}

/// Returns the page: a summary for each class of bugs, and a row for each bug. `has_insides` is false if
/// the harness knew only a system file, so that every check worked from outside.
pub(super) fn markdown(tries: &[Try], has_insides: bool) -> String {
    let mut by_bug: BTreeMap<(&str, &str), Vec<&Try>> = BTreeMap::new();
    for one in tries.iter().filter(|one| one.bug != HEALTHY) {
        let class = STORE
            .planted_bugs()
            .find(&one.bug)
            .map_or("", |bug| bug.class);
        by_bug.entry((class, &one.bug)).or_default().push(one);
    }
    let bugs = by_bug.into_iter();
    let bugs: Vec<Bug<'_>> = bugs
        .map(|((class, name), tries)| Bug { class, name, tries })
        .collect();
    let mut out = String::new();
    if !bugs.is_empty() && has_insides {
        classes(&bugs, &mut out);
        rows(&bugs, &mut out);
    } else if !bugs.is_empty() {
        rows_from_outside(&bugs, &mut out);
    }
    healthy(tries, &mut out);
    out
}

fn classes(bugs: &[Bug<'_>], out: &mut String) {
    // Writing to a string cannot fail, here and below.
    let _ = writeln!(
        out,
        "| class | bugs | found | from outside | by clients alone | median | worst |"
    );
    let _ = writeln!(out, "|---|---|---|---|---|---|---|");
    let classes: BTreeSet<&str> = bugs.iter().map(|bug| bug.class).collect();
    let mut row = |name: &str, bugs: &[&Bug<'_>]| {
        let found = |by: fn(&Try) -> bool| bugs.iter().filter(|bug| bug.is_found(by)).count();
        let tries: Vec<&Try> = bugs
            .iter()
            .flat_map(|bug| bug.tries.iter().copied())
            .collect();
        let (median, worst) = times(&tries);
        let _ = writeln!(
            out,
            "| {name} | {} | {} | {} | {} | {median} | {worst} |",
            bugs.len(),
            found(|one| one.found_s().is_some()),
            found(from_outside),
            found(|one| one.clients_s.is_some()),
        );
    };
    for class in classes {
        let own: Vec<&Bug<'_>> = bugs.iter().filter(|bug| bug.class == class).collect();
        row(&cell(class), &own);
    }
    row("**all**", &bugs.iter().collect::<Vec<_>>());
    let _ = writeln!(
        out,
        "\nA bug counts as found if at least {:.0} % of its tries found it.\n",
        MOST * 100.0
    );
}

fn rows(bugs: &[Bug<'_>], out: &mut String) {
    let heads = "| class | bug | found | from outside | by clients alone | inside the nodes | median | worst | why it was missed |";
    let _ = writeln!(out, "{heads}\n|---|---|---|---|---|---|---|---|---|");
    for bug in bugs {
        let of = bug.tries.len();
        let (median, worst) = times(&bug.tries);
        let _ = writeln!(
            out,
            "| {} | {} | {} of {of} | {} | {} | {} | {median} | {worst} | {} |",
            cell(bug.class),
            cell(bug.name),
            bug.count(|one| one.found_s().is_some()),
            bug.count(from_outside),
            bug.count(|one| one.clients_s.is_some()),
            bug.count(|one| one.inside_s.is_some()),
            bug.missed(),
        );
    }
}

fn rows_from_outside(bugs: &[Bug<'_>], out: &mut String) {
    let is_found = |one: &Try| one.found_s().is_some();
    let found = bugs.iter().filter(|bug| bug.is_found(is_found)).count();
    let (all, most) = (bugs.len(), MOST * 100.0);
    let _ = writeln!(
        out,
        "{found} of {all} bugs were found in at least {most:.0} % of their tries.\n"
    );
    let _ = writeln!(
        out,
        "| class | bug | found | median | by |\n|---|---|---|---|---|"
    );
    for bug in bugs {
        let checks: BTreeSet<&str> = (bug.tries.iter().flat_map(|one| &one.checks))
            .map(String::as_str)
            .collect();
        let by = match (checks.is_empty(), bug.count(|one| one.fired)) {
            (false, _) => Vec::from_iter(checks).join(", "),
            (true, 0) => "missed: it never acted".into(),
            (true, _) => "missed: it acted unnoticed".into(),
        };
        let (class, name, of) = (cell(bug.class), cell(bug.name), bug.tries.len());
        let (found, (median, _)) = (bug.count(is_found), times(&bug.tries));
        let _ = writeln!(
            out,
            "| {class} | {name} | {found} of {of} | {median} | {by} |"
        );
    }
}

/// Returns the median and the longest time until something was found.
fn times(tries: &[&Try]) -> (String, String) {
    let found = || tries.iter().filter_map(|one| one.found_s());
    let seconds = |at: Option<f64>| at.map_or("-".into(), |seconds| format!("{seconds:.0} s"));
    (seconds(median(found())), seconds(found().reduce(f64::max)))
}

fn healthy(tries: &[Try], out: &mut String) {
    let own: Vec<&Try> = tries.iter().filter(|one| one.bug == HEALTHY).collect();
    if own.is_empty() {
        return;
    }
    let accused: Vec<&&Try> = own.iter().filter(|one| one.found_s().is_some()).collect();
    let minutes = own.iter().map(|one| one.spent_s).sum::<f64>() / 60.0;
    let episodes: u32 = own.iter().map(|one| one.episodes).sum();
    let _ = writeln!(
        out,
        "\nHealthy node: {episodes} runs in {minutes:.0} min, {} with an alarm.",
        accused.len()
    );
    for one in accused {
        let run = one.run.as_deref().unwrap_or_default();
        let _ = writeln!(out, "- {}: {}", one.checks.join(", "), cell(run));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(bug: &str, number: u32, clients_s: Option<f64>, inside_s: Option<f64>) -> Try {
        Try {
            bug: bug.into(),
            number,
            episodes: 3,
            spent_s: 30.0,
            clients_s,
            inside_s,
            fired: number > 1,
            checks: clients_s
                .map(|_| "linearizable".into())
                .into_iter()
                .collect(),
            ..Try::default()
        }
    }

    #[test]
    fn each_bug_has_its_times_its_judges_and_the_reasons_of_its_misses() {
        let tries = [
            one("vote-no-log-check", 1, Some(9.0), Some(5.0)),
            one("vote-no-log-check", 2, None, Some(20.0)),
            one("leader-local-read", 1, None, None),
            one("leader-local-read", 2, None, None),
            one(HEALTHY, 1, None, None),
        ];
        let text = markdown(&tries, true);
        let row = "| election | vote-no-log-check | 2 of 2 | 1 | 1 | 2 | 20 s | 20 s | not noticed by clients 1 |";
        assert!(text.contains(row), "{text}");
        let row = "| leader-local-read | 0 of 2 | 0 | 0 | 0 | - | - | not reached 1, masked 1 |";
        assert!(text.contains(row), "{text}");
        assert!(
            text.contains("| **all** | 2 | 1 | 0 | 0 | 20 s | 20 s |"),
            "{text}"
        );
        assert!(
            text.contains("3 runs in 0 min, 0 with an alarm") || text.contains("3 runs in 1 min"),
            "{text}"
        );
    }
}
