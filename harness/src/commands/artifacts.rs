//! `--artifacts FOLDER`: copies what people need of a few runs into a folder for a CI system.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::commands::morning::directory::ESSENTIAL;
use crate::run::state_archive;
use console::exit::{Error, RunVerdict};
use records::own_files::{FindingFiles, Kind};
use records::run::crash_states;
use records::series::campaign;
use records::{cannot_write, write_whole};
use report::CiRun;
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

/// Checks that the pages and lists replace no file of the user.
///
/// # Errors
/// Exit code 73 if they would.
pub fn check(folder: &Path, has_findings: bool) -> Result<(), Error> {
    Kind::Page.check(&folder.join(campaign::INDEX), "--artifacts")?;

    if has_findings {
        Kind::Page.check(&folder.join(RUNS), "--artifacts")?;
        Kind::Findings.check(&folder.join(campaign::FINDINGS), "--artifacts")?;
    }
    Ok(())
}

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
    check(folder, morning.is_some())?;

    let mut left = limit_mb * 1_000_000;
    if let Some((out, findings)) = morning.filter(|(out, _)| !is_same(out, folder)) {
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
    let mut with_states = Vec::new();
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
            .map(|name| uploadable(name.as_ref()));
        if let (Some(source), Some(name)) = (&copied, &name) {
            let to = folder.join(name);
            copy(source, &to).map_err(|error| cannot_write(&to, &error))?;
            with_states.push((source.clone(), to));
        }
        listed.push((run, name));
    }

    // Findings bring their own states. A state can be large, so it must not take the room of a report.
    let mut left_out = Vec::new();
    if morning.is_none() {
        for (source, to) in with_states
            .iter()
            .filter(|(source, to)| !is_same(source, to))
        {
            let states =
                pack_states(source, to, &mut left).map_err(|error| cannot_write(to, &error))?;
            let run = to.strip_prefix(folder).unwrap_or(to);
            left_out.extend(states.left_out.iter().map(|state| run.join(state)));
        }
    }

    let page = folder.join(if morning.is_some() {
        RUNS
    } else {
        campaign::INDEX
    });
    let written = fs::create_dir_all(folder).and_then(|()| {
        write_whole(
            &page,
            report::artifacts(&listed, limit_mb, &left_out).as_bytes(),
        )
    });
    written.map_err(|error| cannot_write(&page, &error))
}

fn is_same(one: &Path, other: &Path) -> bool {
    one.canonicalize()
        .is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

/// Replaces the characters for which GitHub's upload-artifact rejects the whole upload.
fn uploadable(path: &Path) -> PathBuf {
    let rejected = ['"', ':', '<', '>', '|', '*', '?', '\r', '\n'];
    path.to_string_lossy().replace(rejected, "_").into()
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
        // An earlier job may have left files that this copy does not replace.
        let earlier = FindingFiles::of(&folder.join(finding.directory()));
        earlier.remove(&earlier.run)?;
        earlier.remove(&earlier.states)?;

        let own = FindingFiles::of(&out.join(finding.directory()));
        let paths = own.description.iter().chain(&own.run);
        names.extend(paths.filter_map(|path| Some(path.strip_prefix(out).ok()?.into())));
    }
    names.sort_by_key(|name| {
        (
            !ESSENTIAL.iter().any(|file| name.ends_with(file)),
            !name.ends_with(records::REPORT),
        )
    });

    // It can be large, so it must not take the room of a finding.
    let is_free =
        |directory: &Path| Kind::Coverage.may_replace(&directory.join(campaign::COVERAGE));
    if out.join(campaign::COVERAGE).is_file() && is_free(out) && is_free(folder) {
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
            let copy = folder.join(uploadable(&name));
            fs::create_dir_all(copy.parent().unwrap_or(folder))?;
            records::write_whole(&copy, &content)?;
            *left = rest;
        }
    }

    for finding in findings {
        let directory = finding.directory();
        let copy = folder.join(&directory);
        let states = pack_states(&out.join(&directory), &copy, left)?;
        amend_report(&copy.join(campaign::BUG_REPORT), &states)?;
    }
    Ok(())
}

/// The failed crash states of a run or a finding, by their paths below its directory.
#[derive(Default)]
struct States {
    packed: Vec<String>,
    left_out: Vec<String>,
}

/// Packs each failed crash state of a run or a finding into an archive, while bytes are `left`.
fn pack_states(from: &Path, to: &Path, left: &mut u64) -> io::Result<States> {
    let entries = fs::read_dir(from.join(crash_states::DIRECTORY))
        .into_iter()
        .flatten();
    let numbers = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<u32>().ok());

    let mut states = States::default();
    for number in BTreeSet::from_iter(numbers) {
        let name = format!("{}/{number}", crash_states::DIRECTORY);
        let archive = to.join(format!("{name}{}", crash_states::ARCHIVE));

        // Only a state in which no file has a secret gets a script.
        let is_shareable = from.join(&name).join(crash_states::script("n1")).is_file();
        if is_shareable && let Some(bytes) = state_archive::pack(from, &name, &archive, *left)? {
            *left -= bytes;
            states.packed.push(name);
        } else {
            states.left_out.push(name);
        }
    }
    Ok(states)
}

/// Lets the copy of a bug report unpack its states, and name those that are left out.
fn amend_report(report: &Path, states: &States) -> io::Result<()> {
    if !report.is_file() {
        return Ok(());
    }

    let mut text = fs::read_to_string(report)?;
    for name in &states.packed {
        let archive = format!("{name}{}", crash_states::ARCHIVE);
        text = text.replace(
            &format!("--replay {name} "),
            &format!("--replay {archive} "),
        );
        text = text.replace(
            &format!("\nsh {name}/"),
            &format!("\ntar --xattrs -xpf {archive}\nsh {name}/"),
        );
    }

    if !states.left_out.is_empty() {
        text += &format!(
            "\nThis copy of the finding leaves `{}` out, because the files exceed `--artifacts-limit` or may hold a secret. \
             Replay this finding to create such files again.\n",
            states.left_out.join("` and `")
        );
    }
    fs::write(report, text)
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
