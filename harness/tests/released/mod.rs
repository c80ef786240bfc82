//! Tests of the migration: the files that earlier releases stored still open.
//!
//! Each directory here has the samples of one release. Never change a sample to make a test pass.

use std::path::Path;
use std::process::Command;

use crate::runner::{self, HARNESS};

fn check(release: &str) {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let programs = Path::new(HARNESS).with_file_name("");

    let mut script = Command::new(samples.join(release).join("check.sh"));
    runner::finish(script.arg(programs)).expect(0, &[]);
}

#[test]
#[ignore = "needs jq, etcd and PostgreSQL"]
fn the_files_of_955184fc_work() {
    check("955184fc");
}

#[test]
#[ignore = "needs jq, etcd and PostgreSQL"]
fn the_files_of_eacfe93f_work() {
    check("eacfe93f");
}

#[test]
#[ignore = "needs jq, etcd and PostgreSQL"]
fn the_files_of_588d74c1_work() {
    check("588d74c1");
}

#[test]
#[ignore = "needs jq, etcd and PostgreSQL"]
fn the_files_of_70b6890b_work() {
    check("70b6890b");
}

#[test]
#[ignore = "needs jq, etcd and PostgreSQL"]
fn the_files_of_d3b2de4b_work() {
    check("d3b2de4b");
}

#[test]
#[ignore = "needs jq and the sandbox"]
fn the_findings_of_d3fa4393_work() {
    check("d3fa4393");
}

#[test]
#[ignore = "needs jq and the sandbox"]
fn the_backups_old_data_and_coverage_of_9701eb7f_work() {
    check("9701eb7f");
}

#[test]
#[ignore = "needs jq, the sandbox and FUSE"]
fn the_crash_states_of_59182ab4_work() {
    check("59182ab4");
}

#[test]
#[ignore = "needs jq, the sandbox and FUSE"]
fn the_crash_tests_and_the_campaign_of_dca8f9a1_work() {
    check("dca8f9a1");
}

#[test]
#[ignore = "needs jq, the sandbox and FUSE"]
fn the_sequences_and_the_crash_test_of_99e1136f_work() {
    check("99e1136f");
}
