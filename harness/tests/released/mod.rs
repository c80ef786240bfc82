//! Tests of compatibility: what earlier releases stored still opens, and programs written for them still work.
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

macro_rules! release {
    ($module:ident, $commit:literal) => {
        // The program must stay as it was written, whatever today's lints say.
        #[allow(warnings, clippy::all, clippy::pedantic, clippy::restriction)]
        mod $module {
            include!(concat!($commit, "/library.rs"));

            #[test]
            fn a_program_for_its_libraries_works() {
                main();
            }

            #[test]
            #[ignore = "needs jq, etcd and PostgreSQL"]
            fn its_files_and_command_lines_work() {
                super::check($commit);
            }
        }
    };
}

release!(of_955184fc, "955184fc");
release!(of_eacfe93f, "eacfe93f");
release!(of_588d74c1, "588d74c1");
release!(of_70b6890b, "70b6890b");
release!(of_d3b2de4b, "d3b2de4b");

/// This release documented no new calls of the libraries.
#[test]
#[ignore = "needs jq and the sandbox"]
fn the_findings_and_command_lines_of_d3fa4393_work() {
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
