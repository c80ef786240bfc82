//! Guesses about small Compose files, in the patterns of real ones.

use super::*;
use crate::file::reader;

/// Reads services, which are separated by `;`. Each is a name and its keys. They share an image unless they name one.
fn read(services: &str, own_lines: &str) -> Config {
    let mut yaml = String::from("services:\n");
    for service in services.split(';').map(str::trim) {
        let (name, keys) = service.split_once(' ').unwrap_or((service, ""));
        let image = if keys.contains("image:") {
            ""
        } else {
            "image: store, "
        };
        yaml += &format!("  {name}: {{{image}{keys}}}\n");
    }

    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("own.toml");
    std::fs::write(directory.path().join("c.yaml"), yaml).unwrap();
    std::fs::write(
        &path,
        format!("format = 1\ncompose = 'c.yaml'\n{own_lines}"),
    )
    .unwrap();
    reader::read(&path, None).unwrap()
}

fn roles<'a>(config: &'a Config, image: &Value) -> Vec<Role<'a>> {
    let image = serde_json::from_value(image.clone()).unwrap();
    config
        .services
        .iter()
        .map(|service| Role::new(config, service, &image))
        .collect()
}

fn names(roles: &[Role<'_>], is_wanted: impl Fn(&Role<'_>) -> bool) -> String {
    Vec::from_iter(
        roles
            .iter()
            .filter(|role| is_wanted(role))
            .map(|role| &*role.service.name),
    )
    .join(" ")
}

#[test]
fn a_cluster_needs_more_than_a_shared_image() {
    for (services, expected) in [
        (
            "meta1; meta2; data-a; data-b; proxy",
            "meta: meta1 meta2; data: data-a data-b",
        ),
        ("db; db2; db-init", "db-cluster: db db2"),
        ("s1-1; s1-2; s2a; s2b", "s1: s1-1 s1-2; s2: s2a s2b"),
        (
            "primary; replica1; replica2",
            "store: primary replica1 replica2",
        ),
        (
            "x-master1; x-master2; x1; x2",
            "x-master: x-master1 x-master2; x: x1 x2",
        ),
        (
            "db1 image: 'db:1'; db2 image: 'db:2'; db3 image: other",
            "db: db1 db2",
        ),
        (
            "v1 command: x meta; v2 command: x data; v3 command: x data -v",
            "v: v2 v3",
        ),
        (
            "v1 command: x; v2 command: sh -c 'sleep 1 && x'",
            "v: v1 v2",
        ),
        ("v1 environment: [ROLES=a]; v2 environment: [ROLES=b]", ""),
        (
            "v1 environment: [ROLE=primary]; v2 environment: [ROLE=standby]",
            "v: v1 v2",
        ),
        ("v1 command: --replSet rs1; v2 command: --replSet rs2", ""),
        (
            "east command: --join west; west command: --join east",
            "store: east west",
        ),
        (
            "c1 entrypoint: /init.sh; c2 command: x --replSet c; c3 command: x --replSet c",
            "c: c1 c2 c3",
        ),
        ("v1 entrypoint: /meta.sh; v2 entrypoint: /data.sh", ""),
        (
            "x-main; x-replica environment: [FROM=x-main]; x-backup",
            "store: x-main x-replica",
        ),
        (
            "kv image: own; replica command: kv --replicaof kv 6379",
            "own: kv replica",
        ),
        ("locks image: own; replica environment: [LOCKS=locks]", ""),
        (
            "v; v1 command: --peer v2; v2 command: --peer v1",
            "v-cluster: v1 v2",
        ),
        (
            "v; v1 command: --peer v v2; v2 command: --peer v v1",
            "v-cluster: v v1 v2",
        ),
        (
            "v volumes: [./single/a.xml:/a]; v1 volumes: [./many/1.xml:/a]; v2 volumes: [./many/2.xml:/a]",
            "v-cluster: v1 v2",
        ),
        (
            "v volumes: [./many/0.xml:/a]; v1 volumes: [./many/1.xml:/a]; v2 volumes: [./many/2.xml:/a]",
            "v-cluster: v v1 v2",
        ),
        ("orders environment: [A=1]; users environment: [A=1]", ""),
    ] {
        let config = read(services, "");
        let groups = groups::of(&config.compose.services);
        let found = groups
            .iter()
            .map(|group| format!("{}: {}", group.name, group.members.join(" ")));
        assert_eq!(Vec::from_iter(found).join("; "), expected, "{services}");
    }
}

#[test]
fn the_ports_of_an_image_count_only_for_its_own_program() {
    let config = read(
        "plain; flags command: --fast; named command: /bin/stored a.conf; tool command: storectl fill; db-init;
         keys command: sh -c make, healthcheck: {test: test -f /key}; wrapped command: sh -c x, healthcheck: {test: ping}",
        "",
    );
    let ending = |image| names(&roles(&config, &image), |role| role.may_complete());

    assert_eq!(
        ending(json!({"Cmd": ["stored"], "ExposedPorts": {"1/tcp": {}}})),
        "tool db-init keys"
    );
    assert_eq!(
        ending(json!({"Cmd": ["stored"], "Healthcheck": {"Test": ["CMD", "x"]}})),
        "tool db-init keys"
    );
    assert_eq!(
        ending(json!({"Cmd": ["stored"]})),
        "plain flags named tool db-init keys"
    );
}

#[test]
fn a_mark_exempts_from_the_faults_that_it_lists() {
    for (value, expected) in [
        ("all", Exemption::All),
        ("network, kill,pause,stop", Exemption::All),
        ("kill,thunder", Exemption::All),
        ("Stop", Exemption::Only([FaultClass::Kill].into())),
        ("false", Exemption::Only([].into())),
    ] {
        let config = read(
            &format!("db labels: ['com.antithesis.exclude_from_faults={value}']"),
            "",
        );
        assert_eq!(
            marks::exemption(&config.compose.services[0]),
            expected,
            "{value}"
        );
    }
}

#[test]
fn the_load_is_the_container_that_looks_most_like_a_client() {
    for (services, expected) in [
        ("db; workload", "workload"),
        ("db command: x; app depends_on: [db]", "app"),
        ("db1; db2; setup; admin; load-balancer ports: [80]", ""),
        ("db", ""),
    ] {
        let config = read(services, "");
        let mut roles = roles(&config, &json!({}));
        choose_load(&config, &mut roles);
        assert_eq!(names(&roles, |role| role.is_load), expected, "{services}");
    }
}

#[test]
fn a_container_with_tests_is_spared_unless_it_is_the_database() {
    for (services, with_template, expected) in [
        ("db; app", "app", "app"),
        ("tests", "tests", ""),
        ("app; setup", "app", ""),
        ("db1; db2; app", "db1 db2 app", "app"),
        (
            "db annotations: {com.antithesis.exclude.faults: all}; tests",
            "tests",
            "tests",
        ),
    ] {
        let config = read(services, "");
        let mut roles = roles(&config, &json!({}));
        for role in &mut roles {
            role.has_template = words::is_among(&role.service.name, with_template);
        }
        choose_spared(&mut roles);
        assert_eq!(names(&roles, |role| role.is_spared), expected, "{services}");
    }
}

#[test]
fn each_printed_line_overrules_its_guess() {
    let guesses = |own_lines: &str| {
        let config = read(
            "db.1; db.2; fill; load depends_on: {fill: {condition: service_completed_successfully}};
             side labels: [com.antithesis.exclude.faults=all]; cache labels: [com.antithesis.exclude.faults=kill]",
            own_lines,
        );
        let mut roles = roles(&config, &json!({}));
        choose_load(&config, &mut roles);
        choose_spared(&mut roles);
        explain(&config, &roles)
    };

    let all = guesses("");
    assert_eq!(all.len(), 14, "{all:#?}");
    for guess in all {
        assert!(
            guesses(&guess.overruled_by)
                .iter()
                .all(|left| left.claim != guess.claim),
            "{guess:?}"
        );
    }
}
