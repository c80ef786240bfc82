//! The report of a run: one self-contained HTML file that begins with the verdict.
//!
//! | module | what it holds |
//! |---|---|
//! | `terminal` | the verdict as text |
//! | `page`, `sections`, `story`, `timeline` | a run's page. `story` is the first screen of a failure |
//! | `program` | the page of `ordeal crash` |
//! | `data`, `plots`, `embed`, `pictures` | the figures, and their static and interactive plots |
//! | `account`, `frames`, `cause`, `crash_state`, `stacks` | the description of a failure, which all outputs share |
//! | `document` | the blocks of such a description, and their writers for the terminal, Markdown and HTML |
//! | `campaign`, `bug_report` | a campaign's page, and a finding's `report.md` |
//! | `ci_job`, `junit`, `artifacts` | what a CI system shows |

#![allow(missing_docs, reason = "only the harness uses this crate")]

pub mod cause;
mod fault_styles;
pub mod terminal;

mod account;
mod artifacts;
mod bug_report;
mod campaign;
mod ci_job;
mod crash_state;
mod data;
mod document;
mod embed;
mod fault_groups;
mod frames;
mod html;
mod junit;
mod modes;
mod operation;
mod page;
mod palette;
mod pictures;
mod plots;
mod program;
mod sections;
pub mod sequence;
mod small_page;
pub mod stacks;
mod story;
mod timeline;
mod units;

#[cfg(test)]
mod tests;

use std::path::Path;

use console::exit::Error;
use verdict::accounts;

pub use account::words::headline;
pub use artifacts::{artifacts, with_local_commands};
pub use bug_report::bug_report;
pub use campaign::{
    CampaignPage, Cards, Search, TOO_EARLY, campaign, tally, unpromised, why_too_early, work,
};
pub use campaign::{coverage_json, coverage_lines};
pub use ci_job::{CiFinding, CiJob, CiRun};
pub use junit::junit;
pub use modes::modes;
pub use sections::planted;
pub use story::picture;
pub use units::{counted, duration, round};
pub use verdict::accounts::Run;

/// Returns the whole page. It loads nothing, and it can be read without JavaScript. The script only
/// adds interactive plots and copy buttons.
///
/// Takes O(n log n) time for n operations. The size of the page is bounded, however long the run
/// was. Plots show a selection of the operations, and tables have a maximum length. The last
/// section lists everything that was left out.
pub fn render(run: &Run) -> String {
    page::page(&data::Data::new(run))
}

/// Writes the accounts of the failures, the report and its plots into the run's folder.
///
/// # Errors
/// Exit code 73 if a file cannot be written.
pub fn draw(run: &Run, folder: &Path) -> Result<(), Error> {
    let write = |path: &Path, content: &str| {
        records::write_whole(path, content.as_bytes())
            .map_err(|error| records::cannot_write(path, &error))
    };
    records::run::masks::write(folder)?;
    records::result::account::write(folder, &accounts::of_failures(run))?;

    let plots = folder.join(records::PLOTS);
    std::fs::create_dir_all(&plots).map_err(|error| records::cannot_write(&plots, &error))?;
    let data = data::Data::new(run);
    // The page draws the plots on one thread and packs its data on another.
    let page = page::page(&data);
    for (name, picture) in pictures::pictures(&data) {
        write(&plots.join(name), &picture)?;
    }
    write(&folder.join(records::REPORT), &page)
}
