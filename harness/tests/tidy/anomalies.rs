//! Tests that tie the kinds of anomalies to the checks that report them.

use checker::AnomalyKind;

use super::{code, sources};

/// Returns the code of all checks, without the list of kinds.
fn checks() -> String {
    let files = ["checker/src", "workloads/src", "harness/src/checks"].map(sources);
    let is_check = |path: &std::path::Path| {
        !path.ends_with("checker/src/anomaly.rs") && !path.ends_with("tests.rs")
    };

    files
        .iter()
        .flatten()
        .filter(|(path, _)| is_check(path))
        .map(|(_, text)| code(text))
        .collect()
}

#[test]
fn a_check_reports_each_kind_and_none_spells_its_name() {
    let checks = checks();
    let words =
        Vec::from_iter(checks.split(|letter: char| !letter.is_alphanumeric() && letter != ':'));

    for kind in AnomalyKind::ALL {
        let path = format!("AnomalyKind::{kind:?}");
        assert!(words.contains(&path.as_str()), "no check reports {kind}");

        // A single word, such as "internal", may mean something else.
        let is_spelled = checks.contains(&format!("\"{kind}\""));
        assert!(
            !is_spelled || !kind.name().contains([' ', '-']),
            "use {path}"
        );
    }
}

#[test]
fn each_name_of_a_release_still_has_its_kind() {
    for name in include_str!("anomalies.txt").lines() {
        assert_eq!(AnomalyKind::named(name).map(AnomalyKind::name), Some(name));
    }
}
