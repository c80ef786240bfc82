//! The section of the page: for each program, a bar for each part. The script adds the functions and the search.

use maud::{Html, html};
use sandbox_types::coverage::Rule;

use crate::campaign::CampaignPage;
use crate::campaign::code::{curve, gaps};
use crate::units::{count, counted};
use records::series::campaign::COVERAGE;
use verdict::findings::coverage::{Listing, Status, Tally};

/// Number of parts that show at first.
const FIRST_PARTS: usize = 15;
/// Further parts share one bar.
const MOST_PARTS: usize = 1500;
/// Most new functions that are named above the bars.
const MOST_NEW: usize = 8;

pub(in crate::campaign) fn section(page: &CampaignPage<'_>) -> Html {
    let night = page.summary.night;
    let listings = night.coverage.listings();

    html! {
        @for gap in gaps(night) { p { span.badge { "Not measured:" } " " (gap) "." } }
        @for rule in night.coverage.unmatched() {
            // It may name a whole program, which then has no list. So this is no gap.
            @if let Rule::Ignore(pattern) = rule {
                p.note { code { (pattern) } " of coverage.ignore matches nothing in the programs below." }
            }
        }
        @for (position, listing) in listings.iter().enumerate() {
            @let program = &listing.build.program;
            @let namesakes = listings.iter().filter(|other| other.build.program.name == program.name).count();

            details.program open[position == 0] {
                summary {
                    h3 { (program.name) @if namesakes > 1 { ", build " (program.build) } }
                    small { (count(listing.all.reached)) " of " (counted(listing.all.total(), "function")) " reached" }
                }
                div.overall { (totals(listing)) (curve::figure(listing)) }
                (new_functions(listing))
                (parts(listing))
            }
        }
        @if !listings.is_empty() {
            p.note {
                "A function counts as reached once it has begun to run. Setup commands are not measured, nor are clients, nor tools inside containers. "
                @if let Some(link) = page.link(COVERAGE.as_ref(), COVERAGE) { (link) " has all names." }
            }
        }
    }
}

fn totals(listing: &Listing<'_>) -> Html {
    let build = listing.build;

    html! {
        div {
            dl.totals {
                dt { (count(listing.all.unreached)) }
                dd { i.unreached {} "never reached" }
                dt { (count(listing.all.unknown)) }
                dd { i.unknown {} "unknown " small { "may have run inlined or unmeasured" } }
                dt { (count(listing.all.reached)) }
                dd {
                    i.reached {} "reached "
                    @if build.earlier_s > 0 { small { (count(listing.gained_after(build.earlier_s))) " of them first tonight" } }
                }
            }
            p.note {
                @if build.program.folded > 0 {
                    "Left out: " (counted(build.program.folded, "function")) " not known as its own, such as runtimes, libraries and generated code. "
                }
                @if build.program.is_stripped {
                    "Without debug information, any function may have run inlined. Look for large parts in which little is reached."
                }
            }
        }
    }
}

fn new_functions(listing: &Listing<'_>) -> Html {
    let Some(new) = listing.new.filter(|new| new.total() > 0) else {
        return html! {};
    };
    let unreached = listing.new_unreached();

    html! {
        div.new-code {
            p {
                "This build has " (counted(new.total(), "new function")) ": "
                (count(new.reached)) " reached, " (count(new.unknown)) " unknown, "
                b { (count(new.unreached)) " never reached" } "."
            }
            ul.functions {
                @for function in unreached.iter().take(MOST_NEW) { li { i.unreached {} code { (function.name) } } }
                @if unreached.len() > MOST_NEW { li { "and " (counted(unreached.len() - MOST_NEW, "smaller one")) } }
            }
        }
    }
}

fn parts(listing: &Listing<'_>) -> Html {
    let (named, others) = listing.parts.split_at(listing.parts.len().min(MOST_PARTS));
    let widest = named
        .iter()
        .map(|part| part.tally.total())
        .max()
        .unwrap_or(1);

    html! {
        div.toolbar hidden {
            input type="search" placeholder="Search functions, such as snapshot" aria-label="Search functions";
            select aria-label="Which functions" {
                option value="all" { "All functions" }
                option value="unreached" { "Never reached" }
                option value="unknown" { "Unknown" }
                option value="reached" { "Reached" }
                @if listing.build.earlier_s > 0 { option value="tonight" { "First reached tonight" } }
                @if listing.new.is_some() { option value="new" { "New in this build" } }
            }
            output {}
        }
        div.columns { span { "Package, module or file" } span {} span.num { "never" } span.num { "unknown" } span.num { "reached" } }
        div.parts data-first=(FIRST_PARTS) {
            @for (position, part) in named.iter().enumerate() {
                (row(part.name, part.tally, widest, position))
            }
            @if !others.is_empty() {
                (row(&counted(others.len(), "other part"), others.iter().map(|part| part.tally).sum(), widest, MOST_PARTS))
            }
        }
        button.link.more-parts type="button" hidden {}
        script.names type="text/plain" { (listing.build.program.text()) }
        script.statuses type="text/plain" { (statuses(listing)) }
    }
}

fn row(name: &str, tally: Tally, widest: u64, position: usize) -> Html {
    let shares = [
        ("unreached", tally.unreached),
        ("unknown", tally.unknown),
        ("reached", tally.reached),
    ];
    let (parents, leaf) = name.split_at(name.rfind(['/', ':']).map_or(0, |last| last + 1));

    html! {
        details hidden[position >= FIRST_PARTS] {
            summary.columns {
                span.name { span { (parents) } (leaf) }
                span.bar {
                    @for (class, number) in shares {
                        i class=(class) style=(format!("width:{:.1}%", 100.0 * number as f64 / widest as f64)) {}
                    }
                }
                @for (_, number) in shares { span.num { (count(number)) } }
            }
        }
    }
}

/// Returns a letter for each function, as `script.js` reads them. That of a new function is a capital.
fn statuses(listing: &Listing<'_>) -> String {
    let letters = listing.functions.iter().map(|(function, status)| {
        let letter = match status {
            Status::Unreached => 'n',
            Status::Unknown => 'u',
            Status::Reached if listing.build.first_ran_tonight(function) => 't',
            Status::Reached => 'r',
        };
        if listing.build.is_new(function) {
            letter.to_ascii_uppercase()
        } else {
            letter
        }
    });
    letters.collect()
}
