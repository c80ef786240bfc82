//! One card for each finding: its evidence, what it needs, its last nights, and the command that repeats it.

use std::collections::BTreeSet;
use std::path::Path;

use maud::{Html, html};

use crate::account::html::{self as account, list};
use crate::campaign::CampaignPage;
use crate::html::Table;
use crate::story::{self, LONGEST_HEADLINE, to_copy};
use crate::{cause, crash_state, stacks};
use console::counts::counted;
use records::series::campaign::BUG_REPORT;
use verdict::findings::{Claim, Counts, Finding, State, Summary};

/// Number of cards that begin unfolded. The others take a line each, so that many findings fit on a screen.
const UNFOLDED: usize = 3;
/// Most runs to which a card links.
const MOST_LINKS: usize = 5;

const LEGEND: &str =
    "One square for each night, the newest last: × seen, ✓ its replays were valid, · neither.";

pub(super) fn section(page: &CampaignPage<'_>) -> Html {
    let summary = page.summary;
    let unfolded = if summary.findings.len() > UNFOLDED {
        1
    } else {
        UNFOLDED
    };

    let mut unused = Table::new(
        "Known failures that did not occur",
        &["Entry", "#Line", "Reason"],
    );
    for entry in summary.unused_entries() {
        unused.push(&[&entry.name(), &entry.begins_at, &entry.reason]);
    }

    let has_history = summary
        .findings
        .iter()
        .any(|finding| !finding.nights.is_empty());

    html! {
        @for (position, finding) in summary.findings.iter().enumerate() { (card(page, finding, position < unfolded)) }
        @if let Some(headline) = summary.headline() { p.note { (headline) ". " @if has_history { (LEGEND) } } }
        @for broad in summary.broad_entries() {
            details {
                summary { "Line " (broad.entry.begins_at) " of the known failures: " (broad.clause()) }
                p.note { "These narrower entries can replace it." }
                (to_copy(&broad.narrower.join("\n\n")))
            }
        }
        @if !unused.is_empty() { (unused) }
    }
}

fn card(page: &CampaignPage<'_>, finding: &Finding, is_unfolded: bool) -> Html {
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

    let failure = finding.example();
    let cleared = finding.account();
    let headline = match &cleared {
        Some(account) => story::headline(account, Some(&failure.symptom), LONGEST_HEADLINE),
        None => story::clipped(&finding.title(), LONGEST_HEADLINE),
    };
    let own_runs = summary
        .runs
        .iter()
        .filter(|run| run.system == finding.system)
        .count();
    let directory = page.out.join(finding.directory());
    let state = failure.circumstances.crash_state.as_deref();
    let replay = state.and_then(|state| crash_state::replay_command(state, &directory));

    html! {
        details class={ "finding " (tone) } id=(finding.id) open[is_unfolded] {
            summary {
                b { (summary.label(finding)) }
                h3 { (headline) }
                @if own_runs < summary.runs.len() { small { (summary.name_of(&finding.system)) } }
                small { (share(summary, finding, own_runs)) }
                (nights(finding))
            }
            @if let Some(account) = &cleared {
                (story::opening(account, &headline, proven(finding)))
                (story::illustration(account, crate::frames::page::of_account(account)))
                (crash_state::html::replay(replay.as_deref()))
            } @else {
                // A failure without an account has only the words of its check.
                blockquote { pre tabindex="0" { (failure.evidence()) } }
            }
            (to_copy(&finding.command(page.out)))
            p.note { (links(page, finding)) }
            details.more open[failure.account.is_none()] {
                summary { "Experiments and history" }
                (answers(page, finding))
            }
            @if let Some(account) = &cleared {
                details.more {
                    summary { "Details of the failure" }
                    (account::explanation(&account.detection))
                    (account::table(account))
                    (account::questions(&account::answers(account)))
                    (stacks::html(&account.stacks))
                }
            }
            @if let Some(entry) = summary.offered_entry(finding) {
                details.more {
                    summary { "Accept it as a known failure" }
                    p.note { "Paste this into the file of known failures, and give the reason." }
                    (to_copy(&entry))
                }
            }
        }
    }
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

/// Returns the best result of the experiments, with its label: the cause, or else something that the failure needs.
fn proven(finding: &Finding) -> Option<(&'static str, Html)> {
    if finding.has_cause() {
        return Some(("Cause", cause::short_html(finding)));
    }

    let need = finding
        .examination
        .claims()
        .iter()
        .find(|claim| claim.shows_need())?;
    Some(("Proven", html! { (need.sentence()) }))
}

/// Answers the questions of the morning, as far as the campaign can.
fn answers(page: &CampaignPage<'_>, finding: &Finding) -> Html {
    let entry = finding.entry(page.summary.known);

    let mut reproduction = Vec::from_iter(finding.reproduction());
    if reproduction.is_empty() {
        reproduction.push("Its own plan has not been replayed yet.".into());
    } else if entry.is_none() {
        reproduction.extend(finding.unfinished());
    }
    reproduction.extend(finding.variation());

    let sightings = finding
        .sightings()
        .unwrap_or_else(|| format!("First seen: {}.", finding.first));

    let rows = [
        ("Symptom", list([finding.title()])),
        ("Cause", cause::html(finding)),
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
    ];
    account::questions(&rows)
}

fn claim(claim: &Claim) -> Html {
    html! {
        @if claim.shows_need() { strong { (claim.sentence()) } } @else { (claim.sentence()) }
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

fn links(page: &CampaignPage<'_>, finding: &Finding) -> Html {
    let directory = finding.directory();
    let own = [
        page.link(
            &directory.join(records::REPORT),
            "report of its smallest stored run",
        ),
        page.link(&directory.join(BUG_REPORT), "bug report"),
    ];

    let runs = finding.records().into_iter().filter_map(|position| {
        let record = page.summary.night.records.get(position)?;
        page.link(
            &Path::new(record.run.as_ref()?).join(records::REPORT),
            &format!("run {}", position + 1),
        )
    });

    let links = own.into_iter().flatten().chain(runs.take(MOST_LINKS));
    html! {
        code { (finding.id) }
        @for link in links { " · " (link) }
    }
}

/// Returns the strip of the last nights, which ends with this one. Signs repeat what the colours say.
fn nights(finding: &Finding) -> Html {
    let mut cells = Vec::new();
    for (position, counts) in finding.nights.iter().chain([&finding.tonight]).enumerate() {
        let (class, sign, result) = match *counts {
            Counts {
                seen: 0, passed: 0, ..
            } => ("idle", '·', "not seen, and no valid replay".into()),
            Counts {
                seen: 0, passed, ..
            } => ("clear", '✓', counted(passed, "valid replay")),
            Counts { seen, .. } => ("seen", '×', format!("seen in {}", counted(seen, "run"))),
        };
        let when = match finding.nights.len() - position {
            0 => "This night".into(),
            age => format!("{} ago", counted(age, "night")),
        };

        cells.push(html! { i class=(class) role="img" title={ (when) ": " (result) } { (sign) } });
    }
    html! { span.nights { @for cell in cells { (cell) } } }
}
