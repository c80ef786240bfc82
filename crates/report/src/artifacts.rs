//! The first page of a folder for a CI system, which holds the reports of a few runs.

use std::path::{Path, PathBuf};

use maud::{ToHtml, html};

use crate::ci_job::CiRun;
use crate::crash_state::command_for;
use crate::html::{Table, finish};
use crate::small_page::{small_page, verdict};
use crate::units::counted;
use verdict::findings::Finding;

/// Returns the page. Each run comes with the path of its folder, relative to the page, or `None` if the
/// folder had no room for it. `left_out` names the failed crash states that are not in the folder.
pub fn artifacts(
    runs: &[(&CiRun, Option<PathBuf>)],
    limit_mb: u64,
    left_out: &[PathBuf],
) -> String {
    let heads = ["Run", "Result", "What happened", "Repeat it"];
    let mut table = Table::new("The result leads to the report of the run.", &heads);
    for (run, folder) in runs {
        table.push(&[
            &run.title(),
            &verdict(run.verdict, folder.as_deref()),
            &run.sentence,
            &html! { code { (run.command) } },
        ]);
    }
    let missing = runs.iter().filter(|(_, folder)| folder.is_none()).count();
    let mut about: String = match missing {
        0 => "All reports are in this directory.".into(),
        _ => format!(
            "{} are not in this directory, because it may have {limit_mb} MB, or because the run has none.",
            counted(missing as u64, "report")
        ),
    };
    for state in left_out {
        about += &format!(
            " The crash state {} is left out, because its files exceed --artifacts-limit or contain a secret, such as a value of --env. Repeat that run to get the state.",
            state.display()
        );
    }
    let heading = counted(runs.len() as u64, "run");
    small_page("Ordeal", &heading, &about, table.to_html())
}

/// Returns the page of the campaign in `out` with commands that work in the page's own directory.
pub fn with_local_commands(page: &str, findings: &[&Finding], out: &Path) -> String {
    findings.iter().fold(page.to_owned(), |page, finding| {
        let [distant, local] =
            [out, Path::new("")].map(|directory| finish(finding.command(directory).to_html()));
        let page = page.replace(&distant, &local);

        let Some(state) = &finding.example().circumstances.crash_state else {
            return page;
        };
        let files = finding.directory().join(state.files());
        let [distant, local] =
            [out.join(&files), files].map(|files| finish(command_for(&files).to_html()));
        page.replace(&distant, &local)
    })
}
