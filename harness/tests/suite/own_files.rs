//! Tests that Ordeal replaces and deletes only the files that it has written.

use std::fs;

use super::{CALM, Suite};

const MINE: &str = "mine\n";
const NIGHT: &str =
    "format = 1\nsystems = './db.toml'\nfaults = 'none'\nrun = { time = 1, rate = 20 }";

fn failing() -> Suite {
    let check = "echo rows are missing; exit 1";
    let suite = Suite::new(
        "",
        &[("parallel_driver_write", ""), ("finally_verify", check)],
    );
    suite.write("night.toml", NIGHT, 0o644);
    suite
}

#[track_caller]
fn assert_untouched(suite: &Suite, file: &str) {
    let text = fs::read_to_string(suite.path(file));
    assert_eq!(text.ok().as_deref(), Some(MINE), "{file}");
}

#[test]
fn a_command_that_would_replace_a_file_of_the_user_is_refused() {
    let run = format!("--system db.toml {CALM}");
    let night = "campaign night.toml --out out";

    for (file, flags) in [
        ("results/latest", run.clone()),
        ("notes.xml", format!("{run} --junit notes.xml")),
        ("site/index.html", format!("{run} --artifacts site")),
        ("site/runs.html", format!("{night} --artifacts site")),
        ("site/findings.json", format!("{night} --artifacts site")),
        ("out/index.html", night.into()),
        ("out/findings.json", night.into()),
        ("out/known.copy.toml", night.into()),
        ("out/recall.md", "recall --out out".into()),
    ] {
        let suite = failing();
        suite.write(file, MINE, 0o644);

        suite.harness(&flags, 73, &[file, "has not written"]);
        assert_untouched(&suite, file);
    }
}

#[test]
fn prune_leaves_notes_and_the_plans_of_other_programs() {
    let suite = failing();
    fs::create_dir(suite.path("results")).expect("a directory");
    records::fixture::write_run(&suite.path("results"), "1-run", "yes");
    suite.write("results/1-run/notes.md", MINE, 0o644);
    suite.write("results/terraform/plan.json", "{}", 0o644);

    suite.harness("prune --keep 0 --all --yes", 0, &["1 of 1 runs"]);
    assert_untouched(&suite, "results/1-run/notes.md");
    assert!(!suite.path("results/1-run/plan.json").exists());
}

#[test]
#[ignore = "a live run"]
fn live_the_next_night_and_shrink_leave_the_files_of_the_user() {
    let suite = failing();
    let night = "campaign night.toml --out out --artifacts site --disk-limit 10";
    suite.harness(night, 1, &[]);

    let name_in = |directory: &str| {
        let mut entries = fs::read_dir(suite.path(directory))
            .expect("a directory")
            .flatten();
        entries
            .next()
            .expect("a finding")
            .file_name()
            .to_string_lossy()
            .into_owned()
    };
    let finding = format!("out/findings/{}", name_in("out/findings"));
    let run = fs::read_link(suite.path("out/latest")).expect("a link");

    let files = [
        format!("{finding}/notes.md"),
        format!("{finding}/nodes/notes.md"),
        format!("{finding}/scripts/reproduce.sh"),
        format!("{finding}/schedule.toml"),
        format!("out/{}/notes.md", run.display()),
        "out/findings/audit/report.html".into(),
        "out/coverage.json".into(),
        "out/.coverage".into(),
        "out/campaign.tmp".into(),
        "site/coverage.json".into(),
    ];
    files.iter().for_each(|file| suite.write(file, MINE, 0o644));
    // This exceeds the disk limit, so the night deletes all that it may.
    let large = format!("out/{}/nodes/large", run.display());
    suite.write(&large, &"x".repeat(12_000_000), 0o644);

    suite.harness(night, 1, &[]);
    files.iter().for_each(|file| assert_untouched(&suite, file));
    assert!(!suite.path(&large).exists());
    assert!(
        !suite
            .path(&finding.replace("out/", "site/"))
            .join("notes.md")
            .exists()
    );

    suite.write("small/report.md", MINE, 0o644);
    suite.harness(
        &format!("shrink {finding} --out small"),
        73,
        &["small/report.md"],
    );
    assert_untouched(&suite, "small/report.md");
}
