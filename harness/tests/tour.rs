//! Test of `ordeal tour`, which runs every command of its text.

use std::path::Path;

use crate::runner;

#[test]
#[ignore = "builds the example server and planted bugs"]
fn every_command_of_the_tour_ends_as_its_page_says() {
    let out = tempfile::tempdir().expect("a folder");
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
    let mut tour = runner::command(workspace.expect("it is in the workspace"), "tour --out");

    let said = runner::finish(tour.arg(out.path())).expect(0, &[]).stdout;
    println!("{said}");
    assert_eq!(said.matches("(exit code ").count(), 10, "{said}");
}
