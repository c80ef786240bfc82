//! `--artifacts FOLDER`: copies what people need of a few runs into a folder for a CI system.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::commands::morning::directory::ESSENTIAL;
use console::exit::{Error, RunVerdict};
use records::run::crash_states;
use records::series::campaign;
use records::{cannot_write, write_whole};
use report::CiRun;
use stdx::files;
use verdict::findings::Finding;

/// Files of a run that are copied: the report, its verdict, and what `--replay` needs.
const FILES: [&str; 4] = [
    records::REPORT,
    records::VERDICT,
    records::PLAN,
    records::INJECTIONS,
];

/// File name of the list of all runs, if the first page is that of the findings.
const RUNS: &str = "runs.html";

/// Copies the files of the worst runs into `folder`, at most `limit_mb` megabytes, and writes a page that
/// lists all runs. `morning` is a directory with a page, and its findings. These come first.
///
/// # Errors
/// Exit code 73 if a file cannot be written.
pub fn write(
    folder: &Path,
    limit_mb: u64,
    runs: &[CiRun],
    morning: Option<(&Path, &[&Finding])>,
) -> Result<(), Error> {
    let mut left = limit_mb * 1_000_000;
    if let Some((out, findings)) = morning {
        copy_findings(out, findings, folder, &mut left)
            .map_err(|error| cannot_write(folder, &error))?;
    }

    let mut sorted: Vec<&CiRun> = runs.iter().collect();
    // Known failures must not take the room of a new one.
    sorted.sort_by_key(|run| {
        (
            run.is_excused || run.verdict == RunVerdict::Valid,
            run.verdict.rank(),
        )
    });
    let mut listed: Vec<(&CiRun, Option<PathBuf>)> = Vec::new();
    for run in sorted {
        let source = run.report.as_deref().and_then(Path::parent);
        let source = source.and_then(|source| source.canonicalize().ok());
        let copied = source.filter(|source| {
            let size = size(source);
            let fits = size <= left;
            left -= if fits { size } else { 0 };
            fits
        });
        let name = copied
            .as_deref()
            .and_then(Path::file_name)
            .map(PathBuf::from);
        if let (Some(source), Some(name)) = (&copied, &name) {
            let to = folder.join(name);
            copy(source, &to).map_err(|error| cannot_write(&to, &error))?;
        }
        listed.push((run, name));
    }
    let page = folder.join(if morning.is_some() {
        RUNS
    } else {
        campaign::INDEX
    });
    let written = fs::create_dir_all(folder)
        .and_then(|()| write_whole(&page, report::artifacts(&listed, limit_mb).as_bytes()));
    written.map_err(|error| cannot_write(&page, &error))
}

/// Copies the page and the findings. Each gets what its replay needs, and then its other files while bytes are `left`.
fn copy_findings(
    out: &Path,
    findings: &[&Finding],
    folder: &Path,
    left: &mut u64,
) -> io::Result<()> {
    let mut names: Vec<PathBuf> = Vec::new();
    for finding in findings {
        for below in ["", records::run::calls::SCRIPTS, "nodes"] {
            let directory = finding.directory().join(below);
            let entries = fs::read_dir(out.join(&directory))
                .into_iter()
                .flatten()
                .flatten();
            names.extend(
                entries
                    .filter(|entry| entry.path().is_file())
                    .map(|entry| directory.join(entry.file_name())),
            );
        }
    }
    names.sort_by_key(|name| {
        (
            !ESSENTIAL.iter().any(|file| name.ends_with(file)),
            !name.ends_with(records::REPORT),
        )
    });

    // It can be large, so it must not take the room of a finding.
    if out.join(campaign::COVERAGE).is_file() {
        names.push(campaign::COVERAGE.into());
    }

    for name in [campaign::INDEX, campaign::FINDINGS]
        .map(PathBuf::from)
        .into_iter()
        .chain(names)
    {
        let mut content = fs::read(out.join(&name))?;
        if name == Path::new(campaign::INDEX) {
            // Whoever downloads the artifacts does not have the campaign's directory.
            content =
                report::with_local_commands(&String::from_utf8_lossy(&content), findings, out)
                    .into_bytes();
        }

        if let Some(rest) = left.checked_sub(content.len() as u64) {
            let copy = folder.join(name);
            fs::create_dir_all(copy.parent().unwrap_or(folder))?;
            records::write_whole(&copy, &content)?;
            *left = rest;
        }
    }

    for finding in findings {
        let directory = finding.directory();
        copy_states(&out.join(&directory), &folder.join(&directory), left)?;
    }
    Ok(())
}

/// Copies the failed crash states of a finding while bytes are `left`. Its `report.md` names those that are left out.
fn copy_states(from: &Path, to: &Path, left: &mut u64) -> io::Result<()> {
    let states = fs::read_dir(from.join(crash_states::DIRECTORY));
    let mut left_out = Vec::new();

    for state in states.into_iter().flatten().flatten() {
        let name = Path::new(crash_states::DIRECTORY).join(state.file_name());
        // Only a state in which no file has a secret gets a script.
        let is_shareable = state.path().join(crash_states::script("n1")).is_file();

        match left.checked_sub(total_length(&state.path())) {
            Some(rest) if is_shareable => {
                files::remove(&to.join(&name))?;
                files::copy_all(&state.path(), &to.join(&name))?;
                *left = rest;
            }
            _ => left_out.push(format!("`{}`", name.display())),
        }
    }

    let report = to.join(campaign::BUG_REPORT);
    if left_out.is_empty() || !report.is_file() {
        return Ok(());
    }
    left_out.sort();
    let note = format!(
        "\nThis copy of the finding leaves {} out, because the files exceed `--artifacts-limit` or may hold a secret. \
         Replay this finding to create such files again.\n",
        left_out.join(" and ")
    );
    fs::write(&report, fs::read_to_string(&report)? + &note)
}

/// Returns the length of all files in a tree. An upload fills their holes.
fn total_length(path: &Path) -> u64 {
    let Ok(metadata) = path.symlink_metadata() else {
        return 0;
    };
    if !metadata.is_dir() {
        return metadata.len();
    }

    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.map(|entry| total_length(&entry.path())).sum()
}

/// Returns the size of the files of a run, in bytes.
fn size(run: &Path) -> u64 {
    let sizes = FILES.iter().map(|name| run.join(name).metadata());
    sizes.flatten().map(|file| file.len()).sum()
}

fn copy(run: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for name in FILES.iter().filter(|name| run.join(name).is_file()) {
        records::copy_masked(&run.join(name), &to.join(name))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_runs_come_first_and_the_limit_holds() {
        let out = tempfile::tempdir().unwrap();
        let run = |name: &str, verdict, size| {
            let folder = out.path().join("runs").join(name);
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(records::REPORT), vec![b'x'; size]).unwrap();
            fs::write(folder.join("history.jsonl"), "not copied").unwrap();
            CiRun {
                name: name.into(),
                seed: Some(7),
                verdict,
                sentence: "k3 is <wrong>".into(),
                command: "harness --seed 7".into(),
                report: Some(folder.join(records::REPORT)),
                seconds: 1.0,
                ..CiRun::default()
            }
        };
        let runs = [
            run("valid", RunVerdict::Valid, 600_000),
            run("large", RunVerdict::Invalid, 1_100_000),
            run("small", RunVerdict::Invalid, 500_000),
            run("unknown", RunVerdict::Unknown, 400_000),
        ];
        let folder = out.path().join("artifacts");
        write(&folder, 1, &runs, None).unwrap();
        let there = |name: &str| folder.join(name).join(records::REPORT).is_file();
        let names = ["valid", "large", "small", "unknown"];
        assert_eq!(names.map(there), [false, false, true, true]);
        assert!(!folder.join("small/history.jsonl").exists());
        let page = fs::read_to_string(folder.join(campaign::INDEX)).unwrap();
        for words in [
            "small/report.html",
            "k3 is &lt;wrong&gt;",
            "2 reports are not",
        ] {
            assert!(page.contains(words), "{words} is missing in {page}");
        }
        assert!(!page.contains("large/report.html"), "{page}");
    }
}
