//! Annotations and the summary for GitHub Actions.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use checker::terminal;

use console::exit::{Error, RunVerdict};
use console::stdout::print_line;
use console::{markdown, secrets};
use records::cannot_write;
use records::run::assertions::Unreached;
use report::{CiFinding, CiJob, CiRun};

/// Environment variable with the path of the file to which GitHub Actions expects a summary to be added.
const SUMMARY: &str = "GITHUB_STEP_SUMMARY";
/// The runner drops a summary above 1 MiB.
const LONGEST_SUMMARY: usize = 900_000;
/// The runner shows this many annotations of each level in a step.
const MOST_ANNOTATIONS: usize = 10;

/// Prints the annotations and adds the summary to the job's page. Elsewhere it prints the summary.
///
/// # Errors
/// Exit code 73 if the summary cannot be written.
pub(super) fn publish(job: &CiJob<'_>) -> Result<(), Error> {
    let never_held = job.unreached.as_ref().map(|found| {
        let level = if job.fails_unreached {
            "error"
        } else {
            "notice"
        };
        format!(
            "::{level} title=never held::{}: see the summary",
            found.heading
        )
    });
    for line in annotations(job).into_iter().chain(never_held) {
        // `print_line` would disarm the command in the line.
        let _ = writeln!(std::io::stdout(), "{line}");
    }
    let summary = summary(job);
    let summary = secrets::current().masked_output(&summary);
    let Some(path) = std::env::var_os(SUMMARY) else {
        summary.lines().for_each(|line| print_line!("{line}"));
        return Ok(());
    };
    let file = File::options().create(true).append(true).open(&path);
    let written = file.and_then(|mut file| file.write_all(summary.as_bytes()));
    written.map_err(|error| cannot_write(Path::new(&path), &error))
}

/// Returns the runs that were not valid, the worst first.
fn not_valid(runs: &[CiRun]) -> Vec<&CiRun> {
    let mut wrong = Vec::from_iter(runs.iter().filter(|run| run.verdict != RunVerdict::Valid));
    wrong.sort_by_key(|run| run.verdict.rank());
    wrong
}

/// Returns an annotation for each finding, each other run that was not valid, and each known
/// failure that did not occur.
fn annotations(job: &CiJob<'_>) -> Vec<String> {
    let title = |run: &CiRun| format!("{}: {}", run.verdict.word(), run.title());
    let mut all: Vec<(&str, String, Vec<String>)> = Vec::new();
    for finding in job.findings.iter().filter(|finding| finding.is_news) {
        let level = if finding.entry.is_some() {
            "error"
        } else {
            "notice"
        };
        let mut lines = vec![finding.heading.clone()];
        lines.extend(finding.details.iter().cloned());
        lines.extend(
            finding
                .command
                .iter()
                .map(|command| format!("repeat: {command}")),
        );
        all.push((level, finding.name.clone(), lines));
    }
    if let Some(why) = &job.why_unknown {
        all.push(("error", "the job is unknown".into(), vec![why.clone()]));
    }
    for run in not_valid(&job.runs)
        .into_iter()
        .filter(|run| !run.has_findings)
    {
        let is_unknown = run.verdict == RunVerdict::Unknown;
        let lines = vec![run.sentence.clone(), format!("repeat: {}", run.command)];
        all.push((
            if is_unknown { "warning" } else { "error" },
            title(run),
            lines,
        ));
    }
    for entry in &job.unused {
        all.push((
            "notice",
            "a known failure did not occur".into(),
            vec![entry.with_reason()],
        ));
    }
    for broad in &job.broad {
        let lines = vec![broad.entry.name(), broad.clause()];
        all.push(("warning", "a known entry is too broad".into(), lines));
    }
    let secrets = secrets::current();
    let escaped = |text: &String| terminal::one_line(&secrets.masked(text)).replace('%', "%25");
    let mut lines = Vec::new();
    for level in ["error", "warning", "notice"] {
        let mut of_level = Vec::from_iter(all.iter().filter(|one| one.0 == level));
        let more = of_level.len().saturating_sub(MOST_ANNOTATIONS - 1);
        let rest = (
            level,
            format!("{more} more"),
            vec!["see the summary".into()],
        );
        if more > 1 {
            of_level.truncate(MOST_ANNOTATIONS - 1);
            of_level.push(&rest);
        }
        for (_, title, text) in of_level {
            let title = escaped(title).replace(':', "%3A").replace(',', "%2C");
            // `%0A` begins a new line.
            let text = Vec::from_iter(text.iter().map(escaped)).join("%0A");
            lines.push(format!("::{level} title={title}::{text}"));
        }
    }
    lines
}

/// Returns a summary in Markdown: the findings, and then the runs that were not valid.
fn summary(job: &CiJob<'_>) -> String {
    let runs = &job.runs;
    let count = |verdict: RunVerdict| runs.iter().filter(|run| run.verdict == verdict).count();
    let (valid, unknown) = (count(RunVerdict::Valid), count(RunVerdict::Unknown));
    let failed = runs.len() - valid - unknown;
    let mut parts = vec![format!(
        "### Ordeal: {valid} valid, {failed} failed, {unknown} unknown\n\n"
    )];
    parts.extend(
        job.headline
            .iter()
            .map(|headline| format!("{headline}.\n\n")),
    );
    parts.extend(
        job.findings
            .iter()
            .filter(|finding| finding.is_news)
            .map(section),
    );
    parts.extend(
        job.why_unknown
            .iter()
            .map(|why| format!("The job is unknown: {}\n\n", markdown::cell(why))),
    );
    for entry in &job.unused {
        parts.push(format!(
            "A known failure did not occur: {}\n\n",
            markdown::cell(&entry.with_reason())
        ));
    }
    let wrong = not_valid(runs);
    if !wrong.is_empty() {
        parts.push("| run | result | what happened | repeat it |\n|---|---|---|---|\n".into());
    }
    parts.extend(wrong.into_iter().map(row_of_run));
    if let Some(Unreached { heading, all }) = &job.unreached {
        parts.push(format!("\n{heading}:\n\n"));
        parts.extend(all.iter().map(|one| format!("- {}\n", markdown::cell(one))));
    }
    let mut out = String::new();
    for part in parts {
        if out.len() + part.len() > LONGEST_SUMMARY {
            return out + "\nThe rest does not fit: see the page of the campaign.\n";
        }
        out += &part;
    }
    out
}

fn section(finding: &CiFinding) -> String {
    let mut section = format!("#### {}\n\n", markdown::cell(&finding.heading));
    section.extend(
        finding
            .details
            .iter()
            .map(|line| format!("- {}\n", markdown::cell(line))),
    );
    section.extend(
        finding
            .command
            .iter()
            .map(|command| format!("- {}\n", markdown::code(command))),
    );

    // No text in an entry can begin a line, so none can end the block.
    section.extend(
        finding
            .entry
            .iter()
            .map(|entry| format!("\n```toml\n{entry}\n```\n")),
    );
    section + "\n"
}

fn row_of_run(run: &CiRun) -> String {
    format!(
        "| {} | {} | {} | {} |\n",
        markdown::cell(&run.title()),
        run.verdict.word(),
        markdown::cell(&run.sentence),
        markdown::code(&run.command),
    )
}
