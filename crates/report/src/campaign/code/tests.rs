//! Tests of what the terminal and `coverage.json` say.

use serde_json::json;

use super::*;
use verdict::findings::coverage::scripted::{after, program, run, run_of, with_gap};
use verdict::findings::scripted::valid;

fn second_build() -> Night {
    let first = Night::default().with([run("1-a", "log.add log.cut", "log.cut", 5)]);
    let functions = "log.add log.cut log.len? snap.load snap.save";
    after(&first, [run("2-a", functions, "log.add", 9)])
}

#[test]
fn the_terminal_gets_three_lines_and_always_the_gaps() {
    let mut night = second_build();
    assert_eq!(
        coverage_lines(&night),
        [
            "coverage of db: 1 function reached, 3 never reached, 1 unknown",
            "  new in this build: 0 reached, 1 unknown, 2 never reached: snap.load, snap.save",
            "  never reached: 2 in snap, 1 in log",
        ]
    );

    night.add(with_gap(valid(), "proxy"));
    night.add(valid());
    assert_eq!(
        coverage_lines(&night)[2..],
        [
            "coverage not measured: 1 run, which may have reached more; proxy, because ptrace is forbidden"
        ]
    );
}

#[test]
fn the_file_names_each_function() {
    let file = coverage_json(&second_build()).unwrap();
    let program = &file["programs"][0];

    assert_eq!(program["reached"], json!(["log.add"]));
    assert_eq!(
        program["unreached"],
        json!(["log.cut", "snap.load", "snap.save"])
    );
    assert_eq!(program["unknown"], json!(["log.len?"]));
    assert_eq!(program["new_unreached"], json!(["snap.load", "snap.save"]));
    assert_eq!(program["curve"], json!([[9, 1]]));
}

#[test]
fn a_night_without_coverage_says_nothing_of_earlier_ones() {
    let night = after(&second_build(), [valid()]);
    assert!(coverage_lines(&night).is_empty());
    assert_eq!(coverage_json(&night), None);
}

#[test]
fn a_gap_is_named_until_the_next_build() {
    let first = Night::default().with([with_gap(run("1-a", "a b", "a", 5), "db")]);

    assert_eq!(gaps(&after(&first, [run("1-a", "a b", "a", 5)])).len(), 1);
    assert!(gaps(&after(&first, [run("2-a", "a b", "a", 5)])).is_empty());
}

#[test]
fn a_stripped_program_shows_its_largest_unknown_parts() {
    let mut stripped = program("1-a", "log.add? log.cut? snap.load? snap.save?");
    stripped.is_stripped = true;

    let night = Night::default().with([run_of(stripped, "log.add?", 5)]);
    assert_eq!(
        coverage_lines(&night)[1],
        "  unknown without debug information: 2 in snap, 1 in log"
    );
}

#[test]
fn a_pattern_is_named_if_no_program_matches_it() {
    let runs = [("1-a", "library"), ("2-a", "server")].map(|(build, other)| {
        let mut measured = program(build, "a");
        measured.unmatched = vec![Rule::Own("typo".into()), Rule::Own(other.into())];
        run_of(measured, "a", 5)
    });

    assert_eq!(
        gaps(&Night::default().with(runs)),
        ["'typo' of coverage.own, because it matches nothing"]
    );
}
