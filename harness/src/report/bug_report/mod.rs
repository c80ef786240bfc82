//! A finding as a bug report in Markdown, for the makers of the database. They need not know Ordeal.

mod observed;
mod setup;
#[cfg(test)]
mod tests;

use checker::terminal;

use crate::failures::{Class, RunFailure};
use crate::findings::{Claim, Finding};
use crate::nemesis::faults;
use crate::report::account::words;
use crate::report::cause;
use crate::store::account::Account;
use crate::store::plan::Spared;
use crate::util::markdown::{block, cell, code};

/// Marks a statement about one failed run. It proves no cause.
const OBSERVED: &str = "**Observed:**";
/// Marks a statement that repeated runs support.
const SHOWN: &str = "**Shown by experiment:**";
/// Marks an experiment that had too few results.
const UNDECIDED: &str = "**Tried, without a result:**";

const INTRODUCTION: &str = "Ordeal, a fault-injection tester, ran this database on one machine, recorded every request and reply, \
and checked them. Nodes have names such as n1, and times count from the start of the nodes. \
\"Observed\" marks what one failed run showed, and \"Shown by experiment\" what further runs confirmed.\n";

/// Returns the report of a finding. It needs nothing but the journal.
pub fn bug_report(finding: &Finding) -> String {
    let failure = finding.example();
    let account = failure.account.as_deref();

    let has_placeholder = (finding
        .title()
        .split(|letter: char| !letter.is_alphanumeric()))
    .any(|word| word == "N");
    let legend = if has_placeholder {
        "In the title, N stands for a number or a name that may differ between runs.\n"
    } else {
        ""
    };

    let sections = [
        (
            "What happened",
            paragraphs([what_happened(failure), legend.into()]),
        ),
        ("Cause", cause(finding)),
        ("Steps", setup::steps(finding)),
        ("Log lines", account.map(observed::log).unwrap_or_default()),
        ("Version and configuration", setup::of_finding(finding)),
        ("How to repeat it", repetition(finding)),
    ];
    document(&failure.to_string(), &sections)
}

/// Returns the report of a single run, on which no experiment was made.
pub(super) fn of_run(system: &str, account: &Account, command: &str) -> String {
    let sections = [
        ("What happened", observed::what_happened(account)),
        ("Cause", observed::suspects(account)),
        ("Steps", setup::steps_of_run(account)),
        ("Log lines", observed::log(account)),
        ("Version and configuration", setup::of_run(account)),
        ("How to repeat it", block("sh", command)),
    ];
    document(
        &format!("{system}: {}", words::name(&account.incident)),
        &sections,
    )
}

fn document(title: &str, sections: &[(&str, String)]) -> String {
    let mut report = format!("# {}\n\n{INTRODUCTION}", cell(title));
    for (heading, body) in sections.iter().filter(|(_, body)| !body.is_empty()) {
        report += &format!("\n## {heading}\n\n{body}");
    }
    report
}

/// Joins the parts that are not empty. Each ends with a line feed.
fn paragraphs(parts: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("\n")
}

/// Returns text from outside as a block, without anything that a terminal would obey.
fn quotation(text: &str) -> String {
    let lines = text
        .lines()
        .map(|line| terminal::one_line(&line.replace('\t', "    ")).into_owned());
    block("text", &Vec::from_iter(lines).join("\n"))
}

fn what_happened(failure: &RunFailure) -> String {
    let happened = match &failure.account {
        Some(account) => observed::what_happened(account),
        None => format!(
            "{OBSERVED} a check reported this. A process is a client.\n\n{}",
            quotation(failure.evidence())
        ),
    };

    paragraphs([
        happened,
        format!("**Expected:** {}\n", expectation(failure)),
    ])
}

fn expectation(failure: &RunFailure) -> &'static str {
    let is_old_value =
        (failure.account.as_ref()).is_some_and(|account| account.incident.explanation.is_none());
    let is_read_after_write =
        (failure.account.as_ref()).is_some_and(|account| !account.setup.reads.is_linearizable());

    match failure.symptom.class {
        Class::LostWrite => "A write that the database has acknowledged stays.",
        Class::Anomaly if is_old_value && is_read_after_write => {
            "Once a write is acknowledged, every later read finds it or a newer one (read-after-write)."
        }
        Class::Anomaly if is_old_value => {
            "Once a reply has shown a value, no later request finds the value that it replaced (linearizability)."
        }
        Class::Anomaly => "The replies to all clients fit the consistency model under test.",
        Class::Assertion => "The assertion holds.",
        Class::Command => "The command succeeds.",
        Class::Invariant => "The nodes keep the invariants of their protocol.",
        Class::Damage => "The nodes keep their files intact, and notice damage.",
        Class::Logged => "No node logs such a report.",
        Class::Crash => "No node ends by itself, and a node that was stopped starts again.",
        Class::Stuck | Class::NoRecovery => {
            "Once all faults have ended, the cluster serves clients again."
        }
        Class::Outage => "A majority of nodes that are up and connected serves clients.",
        Class::Calm => {
            "While a majority of nodes is healthy, its leader stays, and an operator's actions do what they say."
        }
        Class::ServiceLevel => "Clients get the service level that the test demands.",
    }
}

/// Returns what experiments have shown, and the suspects of the run while they have proven no cause.
fn cause(finding: &Finding) -> String {
    let account = finding.example().account.as_deref();
    let account = account.filter(|_| finding.cause().is_none());

    paragraphs([
        unsurvivable(finding.example()),
        cause::markdown(finding, [SHOWN, OBSERVED]),
        controls(finding.examination.claims()),
        account.map(observed::suspects).unwrap_or_default(),
    ])
}

/// Warns that a fault of the run is one that no database is expected to survive. Empty if there is none.
fn unsurvivable(failure: &RunFailure) -> String {
    let mut rows = (failure.circumstances.faults.iter()).filter_map(|name| faults::find(name));
    let Some(fault) = rows.find(|fault| !fault.is_survivable) else {
        return String::new();
    };

    format!(
        "**This need not be a bug of the database.** The test asked for the fault {}, which a database cannot always survive: {}.\n",
        code(fault.name),
        cell(fault.about)
    )
}

fn controls(claims: &[Claim]) -> String {
    if claims.is_empty() {
        return String::new();
    }

    let item = |claim: &Claim| {
        let is_decided = claim.shows_need() || claim.rate.failed > 0;
        format!(
            "- {} {}\n",
            if is_decided { SHOWN } else { UNDECIDED },
            claim.sentence()
        )
    };
    let items: String = claims.iter().map(item).collect();
    format!("The test was repeated with one thing changed at a time.\n\n{items}")
}

fn repetition(finding: &Finding) -> String {
    if finding.examination.smallest().is_none() {
        return String::new();
    }

    let rate = finding.examination.reproduced();
    let result = if rate.tries == 0 {
        "These steps have not been repeated yet.\n".into()
    } else {
        format!("{SHOWN} when these steps were repeated, they failed in {rate}.\n")
    };

    let unfinished = finding
        .unfinished()
        .map(|_| "The search for a shorter test is not finished.\n".to_owned());
    let absence = finding
        .absence()
        .map(|absence| format!("In the latest test it did not fail. {}\n", cell(&absence)));
    let spared = match finding
        .examination
        .smallest()
        .map(|case| &case.plan.stimulus.milder.spared)
    {
        Some(Spared::Only(files)) => format!(
            "To keep another bug out, these steps sync {} before each power loss.\n",
            Vec::from_iter(files.iter().map(|file| code(file))).join(", ")
        ),
        _ => String::new(),
    };

    paragraphs([
        result,
        spared,
        unfinished.unwrap_or_default(),
        absence.unwrap_or_default(),
        "With Ordeal, in the directory of this report:\n".into(),
        block("sh", "ordeal --replay . --out ../repeats"),
        "`system.toml` tells Ordeal how to start the database. Add `--system FILE` if that file has another path on your machine. Add `--binary PATH` to test another build. \
         If the run was kept, `report.html` shows it, and `nodes/` has its logs.\n"
            .into(),
    ])
}
