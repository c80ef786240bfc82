//! The entries that a job offers for the known failures. They go into a file, because they would push the failures off the screen.
//!
//! A log gets the entries too, because a CI system discards the job's files, and scripts take the entries from the end of the output.

use std::path::Path;

use console::stdout::{complain, complain_in_paragraph, shown};
use console::terminal::screen_width;
use records::own_files::Kind;
use records::series::campaign::{OFFERED, OFFERED_HEADING};
use report::CiJob;

/// Writes the file, and prints its path. `out` is the directory of the runs, and `known_file` names the user's file.
pub(super) fn publish(job: &CiJob<'_>, out: &Path, known_file: &str) {
    // Single runs share `out`, so each keeps its entries in its own directory.
    let only_run = job.runs.first().filter(|_| job.is_single);
    let directory = only_run.and_then(|run| run.report.as_deref()?.parent());
    let path = directory.unwrap_or(out).join(OFFERED);

    let entries = Vec::from_iter(job.findings.iter().filter_map(|it| it.entry.as_deref()));
    let is_written = write(&path, job, &entries);
    let prints_entries = !is_written || screen_width(std::io::stderr()).is_none();

    for broad in &job.broad {
        let problem = format!("{known_file}:{}: {}", broad.entry.begins_at, broad.clause());
        if prints_entries {
            complain(&format!(
                "{problem}. These narrower entries can replace it:"
            ));
            // The indentation keeps a script from taking these too.
            let lines = broad.narrower.iter().flat_map(|entry| entry.lines());
            lines.for_each(|line| complain(&format!("  {line}")));
        } else {
            complain_in_paragraph(&format!("{problem}. Narrower entries can replace it."));
        }
    }

    if is_written {
        complain(&format!("entries for --known: {}", path.display()));
    }
    if prints_entries && !entries.is_empty() {
        complain(&format!(
            "To accept a new failure, paste its entry into {known_file} and give the reason:"
        ));
        for entry in entries {
            complain("");
            entry.lines().for_each(complain);
        }
    }
}

/// Returns false if there is nothing to offer, or no place for the file. The caller then prints the entries, so the job goes on.
fn write(path: &Path, job: &CiJob<'_>, entries: &[&str]) -> bool {
    if !Kind::Offered.may_replace(path) {
        return false;
    }
    if entries.is_empty() && job.broad.is_empty() {
        // The entries of an earlier job would pass for those of this job.
        let _ = stdx::files::remove(path);
        return false;
    }

    let mut blocks = vec![OFFERED_HEADING.to_owned()];
    blocks.extend(entries.iter().map(ToString::to_string));
    for broad in &job.broad {
        let narrower = broad.narrower.join("\n").replace('\n', "\n# ");
        let line = broad.entry.begins_at;
        blocks.push(format!(
            "# These narrower entries can replace the entry in line {line} of your file:\n# {narrower}"
        ));
    }

    // Users commit the entries, so secrets are masked as on the terminal.
    let text = blocks.join("\n\n");
    let masked = String::from_iter(text.lines().map(|line| format!("{}\n", shown(line))));
    records::write_whole(path, masked.as_bytes()).is_ok()
}
