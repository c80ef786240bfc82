//! Compose files as systems. The crate `compose` tests their syntax.

use std::fs;

use super::Place;

#[test]
fn a_mistake_names_the_file_that_has_it() {
    let place = Place::new();
    let write = |waits: &str| {
        let text = format!(
            "services:\n  a: {{image: a.tar, depends_on: [b]}}\n  b: {{image: a.tar, depends_on: [{waits}]}}"
        );
        fs::write(place.path("c.yaml"), text).unwrap();
    };
    write("a");
    let said = place.run("--system c.yaml", 65);
    assert!(
        said.contains("c.yaml:3") && said.contains("cycle"),
        "{said}"
    );
    write("");
    place.describe("compose = 'c.yaml'\n[services.b]\nfault = false");
    let said = place.run("--system db.toml", 65);
    assert!(said.contains("db.toml:4: unknown field `fault`"), "{said}");
    place.describe("compose = 'absent.yaml'");
    assert!(place.run("--system db.toml", 66).contains("absent.yaml"));
}

#[test]
fn check_system_prints_the_services_without_their_passwords() {
    let place = Place::new();
    let text = "services:
      db-1: &db {image: ./a.tar, command: 'awk {print}', environment: [KEY=secret], ports: [1]}
      db-2: *db";
    fs::write(
        place.path("c.yaml"),
        text.replace("awk '{print}'", "\"awk {print}\""),
    )
    .unwrap();
    let said = place.sh("! $ORDEAL check-system c.yaml 2>&1");
    for part in [
        "service db-2",
        "group: db\n",
        "command: awk '{print}'",
        "environment: KEY\n",
        "ignored: ports",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    assert!(!said.contains("secret"), "{said}");
}

#[test]
fn keys_that_do_not_act_are_named_with_their_own_line() {
    let place = Place::new();
    let text = "services:\n  a:\n    image: ./a.tar\n    privileged: false\n    mem_limit: 1g\n    sysctls:\n      net.core.somaxconn: 9\n";
    fs::write(place.path("c.yaml"), text).unwrap();
    let said = place.sh("! $ORDEAL check-system c.yaml 2>&1");
    assert!(
        said.contains("warning: c.yaml:5: mem_limit is ignored, so")
            && said.contains("ignored: privileged\n"),
        "{said}"
    );

    fs::write(
        place.path("c.yaml"),
        format!("{text}      vm.no_such_setting: 9"),
    )
    .unwrap();
    let said = place.run("--system c.yaml", 65);
    assert!(
        said.contains("c.yaml:8") && said.contains("whole machine"),
        "{said}"
    );
}
