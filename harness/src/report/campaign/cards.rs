//! One card for each finding: its evidence, what it needs, its last nights, and the command that repeats it.

use std::collections::BTreeSet;
use std::path::Path;

use crate::failures::RunFailure;
use crate::findings::{Claim, Counts, Finding, State, Summary};
use crate::report::account::{html, words};
use crate::report::campaign::CampaignPage;
use crate::report::cause;
use crate::report::html::{Html, Table, code, text};
use crate::report::stacks;
use crate::store;
use crate::store::campaign::BUG_REPORT;
use crate::util::counts::counted;

/// Number of cards that begin unfolded. The others take a line each, so that many findings fit on a screen.
const UNFOLDED: usize = 3;
/// Most runs to which a card links.
const MOST_LINKS: usize = 5;

const LEGEND: &str = "Each square is a night, and the last is this one: × seen, ✓ its repeats were valid, · neither.";

pub(super) fn section(page: &CampaignPage<'_>) -> String {
    let summary = page.summary;
    let mut out = summary
        .headline()
        .map(|headline| format!("<p class=\"note\">{}. {LEGEND}</p>\n", text(headline)))
        .unwrap_or_default();

    let unfolded = if summary.findings.len() > UNFOLDED {
        1
    } else {
        UNFOLDED
    };
    for (position, finding) in summary.findings.iter().enumerate() {
        out += &card(page, finding, position < unfolded);
    }

    for broad in summary.broad_entries() {
        out += &format!(
            "<details><summary>Line {} of the known failures: {}</summary>\n\
             <p class=\"note\">These narrower entries can replace it.</p>\n{}</details>\n",
            broad.entry.begins_at,
            text(broad.clause()),
            to_copy(&broad.narrower.join("\n\n"))
        );
    }

    let mut unused = Table::new(
        "Known failures that did not occur",
        &["Entry", "#Line", "Reason"],
    );
    for entry in summary.unused_entries() {
        unused.row(vec![
            entry.name().into(),
            entry.begins_at.to_string().into(),
            entry.reason.as_str().into(),
        ]);
    }
    if !unused.is_empty() {
        out += &unused.to_string();
    }
    out
}

fn card(page: &CampaignPage<'_>, finding: &Finding, is_unfolded: bool) -> String {
    let summary = page.summary;
    let tone = if summary.fails(finding) {
        "failing"
    } else if finding.state() == State::Gone {
        "gone"
    } else if finding.entry(summary.known).is_some() {
        "known"
    } else {
        "pending"
    };

    let mut title = finding.title();
    let own_runs = summary
        .runs
        .iter()
        .filter(|run| run.system == finding.system)
        .count();
    if own_runs < summary.runs.len() {
        title += &format!(" ({})", summary.name_of(&finding.system));
    }
    let share = share(summary, finding, own_runs);

    let mut out = format!(
        "<details class=\"finding {tone}\" id=\"{}\"{}>\n\
         <summary><b>{}</b><h3>{}</h3><small>{share}</small>{}</summary>\n\
         {}{}{}",
        text(&finding.id),
        if is_unfolded { " open" } else { "" },
        summary.label(finding),
        text(title),
        nights(finding),
        what_happened(finding.example()),
        answers(page, finding),
        to_copy(&finding.command(page.out)),
    );

    if let Some(entry) = summary.offered_entry(finding) {
        out += &format!(
            "<details><summary>Accept it as a known failure</summary>\n\
             <p class=\"note\">Paste this into the file of known failures, and give the reason.</p>\n{}</details>\n",
            to_copy(&entry)
        );
    }
    out + "</details>\n"
}

/// Says how many of its system's runs have shown a finding. Experiments that do not count for the job are not among those.
fn share(summary: &Summary<'_>, finding: &Finding, own_runs: usize) -> String {
    if !finding.is_seen() {
        return "not seen".into();
    }

    let records = finding
        .records()
        .into_iter()
        .filter_map(|position| summary.night.records.get(position));
    let (runs, experiments): (Vec<_>, Vec<_>) = records.partition(|record| summary.counts(record));

    let share = format!("{} of {}", runs.len(), counted(own_runs, "run"));
    match experiments.len() {
        0 => share,
        count => format!("{share}, and {}", counted(count, "experiment")),
    }
}

/// Returns the account of a failure. The journal of an earlier release has only the words of its check.
fn what_happened(failure: &RunFailure) -> String {
    let Some(account) = &failure.account else {
        return format!(
            "<blockquote><pre tabindex=\"0\">{}</pre></blockquote>\n",
            text(failure.evidence())
        );
    };
    let incident = &account.incident;

    format!(
        "<p class=\"headline\">{}.</p>\n{}{}{}{}",
        text(words::headline(incident)),
        html::explanation(incident),
        html::picture(incident, &account.operations),
        html::table(account),
        stacks::html(&account.stacks)
    )
}

/// Returns the suspects of a finding's example, while no experiment has proven a cause.
fn suspects(finding: &Finding) -> String {
    if finding.cause().is_some() {
        return String::new();
    }

    let losses = finding
        .example()
        .account
        .iter()
        .flat_map(|account| &account.losses);
    let suspects = losses.filter(|loss| loss.is_suspect);

    list(suspects.map(|loss| format!("Suspect: {}.", words::loss(loss))))
}

/// Answers the questions of the morning, as far as the campaign can.
fn answers(page: &CampaignPage<'_>, finding: &Finding) -> String {
    let entry = finding.entry(page.summary.known);

    let mut reproduction = Vec::from_iter(finding.reproduction());
    if reproduction.is_empty() {
        reproduction.push("Its own plan has not been repeated yet.".into());
    } else if entry.is_none() {
        reproduction.extend(finding.unfinished());
    }
    reproduction.extend(finding.variation());

    let sightings = finding
        .sightings()
        .unwrap_or_else(|| format!("First seen: {}.", finding.first));

    let observed = finding.example().account.as_deref().map(html::answers);
    let observed = observed
        .into_iter()
        .flatten()
        .map(|(question, answer)| (question, answer.to_string()));

    let rows = [
        ("Cause", cause::html(finding) + &suspects(finding)),
        (
            "Accepted because",
            list(entry.map(|entry| entry.reason.as_str())),
        ),
        (
            "Only seen after it",
            list(page.summary.later_symptoms(finding)),
        ),
        ("Is another bug behind it?", list(finding.audit())),
        (
            "In this night",
            list(finding.absence().or_else(|| circumstances(finding))),
        ),
        (
            "What it needs",
            list(finding.examination.claims().iter().map(claim)),
        ),
        ("Does it repeat?", list(reproduction)),
        (
            "The search",
            list(page.summary.night.avoidance_of(finding, page.summary.known)),
        ),
        ("Since when", list([sightings])),
        ("More", links(page, finding)),
    ];
    let rows: String = observed
        .chain(rows)
        .filter(|(_, answer)| !answer.is_empty())
        .map(|(question, answer)| format!("<div><dt>{question}</dt><dd>{answer}</dd></div>\n"))
        .collect();
    format!("<dl class=\"answers\">\n{rows}</dl>\n")
}

fn claim(claim: &Claim) -> Html {
    let sentence = text(claim.sentence());
    if claim.shows_need() {
        Html::raw(format!("<strong>{sentence}</strong>"))
    } else {
        sentence
    }
}

/// Says what the failed runs had in common. Unlike a control, that proves no need.
fn circumstances(finding: &Finding) -> Option<String> {
    let all = finding
        .occurrences
        .iter()
        .map(|occurrence| &occurrence.failure.circumstances);
    let sizes: BTreeSet<usize> = all.clone().filter_map(|run| run.nodes).collect();
    let workloads: BTreeSet<String> = all.clone().filter_map(|run| run.workload.clone()).collect();
    let shared_faults = all
        .map(|run| run.faults.clone())
        .reduce(|shared, faults| &shared & &faults)?;

    let facts = [
        ("Nodes", sizes.iter().map(usize::to_string).collect()),
        ("Workloads", Vec::from_iter(workloads)),
        ("Faults in every failed run", Vec::from_iter(shared_faults)),
    ];
    let known = facts.iter().filter(|(_, values)| !values.is_empty());
    known
        .map(|(name, values)| format!("{name}: {}.", values.join(", ")))
        .reduce(|all, next| format!("{all} {next}"))
}

fn links(page: &CampaignPage<'_>, finding: &Finding) -> String {
    let directory = finding.directory();
    let own = [
        Some(code(&finding.id).into()),
        page.link(
            &directory.join(store::REPORT),
            "report of its smallest stored run",
        ),
        page.link(&directory.join(BUG_REPORT), "bug report"),
    ];

    let runs = finding.records().into_iter().filter_map(|position| {
        let record = page.summary.night.records.get(position)?;
        page.link(
            &Path::new(record.run.as_ref()?).join(store::REPORT),
            &format!("run {}", position + 1),
        )
    });

    let links = own.into_iter().flatten().chain(runs.take(MOST_LINKS));
    Vec::from_iter(links.map(maud::Markup::into_string)).join(" · ")
}

/// Returns the strip of the last nights, which ends with this one. Signs repeat what the colours say.
fn nights(finding: &Finding) -> String {
    let mut cells = String::new();
    for (position, counts) in finding.nights.iter().chain([&finding.tonight]).enumerate() {
        let (class, sign, result) = match *counts {
            Counts {
                seen: 0, passed: 0, ..
            } => ("idle", '·', "not seen, and no valid repeat".into()),
            Counts {
                seen: 0, passed, ..
            } => ("clear", '✓', counted(passed, "valid repeat")),
            Counts { seen, .. } => ("seen", '×', format!("seen in {}", counted(seen, "run"))),
        };
        let when = match finding.nights.len() - position {
            0 => "This night".into(),
            age => format!("{} ago", counted(age, "night")),
        };

        cells +=
            &format!("<i class=\"{class}\" role=\"img\" title=\"{when}: {result}\">{sign}</i>");
    }
    format!("<span class=\"nights\">{cells}</span>")
}

fn to_copy(content: &str) -> String {
    format!(
        "<div class=\"repeat\"><div><pre tabindex=\"0\">{}</pre><button class=\"copy\" type=\"button\" hidden>Copy</button></div></div>\n",
        code(content)
    )
}

fn list(items: impl IntoIterator<Item: maud::Render>) -> String {
    super::list(items).into_string()
}
