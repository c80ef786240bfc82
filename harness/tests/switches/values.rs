//! Padding shows a flaw that short values cannot.

use tempfile::TempDir;

use super::{CLIENT, directory_with, system_file};
use crate::runner::{run, stored};

const FLAGS: &str =
    "--system db.toml --nodes 1 --nemesis none --time 2 --rate 200 --seed 1 --value-size";

fn store(switch: &str) -> TempDir {
    let client = CLIENT.replace("{value}", "{value_text}");
    let file = format!(
        "{}\n{client}\nclient.max_value_size = 9000",
        system_file(switch)
    );
    directory_with(&[("db.toml", &file)])
}

#[test]
fn stored_a_store_that_overwrites_only_the_first_page_fails() {
    let flags = format!("{FLAGS} 9000");

    stored(store("healthy").path(), "whole-values", &flags).expect(0, &[]);
    stored(store("tears").path(), "torn-value", &flags)
        .expect(1, &["torn"])
        .expect_failure("anomaly: read of a value nobody wrote");
}

#[test]
fn a_size_above_the_limit_is_refused() {
    run(store("healthy").path(), &format!("{FLAGS} 9001")).expect(64, &["max_value_size"]);
}
