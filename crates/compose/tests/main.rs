//! Tests of the reader: against Compose itself, and with mistakes.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use compose::{Condition, Error, Project, Restart, Service, Storage, Variables};

fn shell() -> Variables {
    let all = [("FROM_SHELL", "shell"), ("COMPOSE_PROFILES", "load")];
    all.map(|(name, value)| (name.into(), value.into())).into()
}

fn sample(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/files/{name}/compose.yaml"))
}

fn read(contents: impl AsRef<[u8]>) -> Result<Project, Error> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("c.yaml");
    fs::write(&path, contents).unwrap();
    compose::read(&path, shell())
}

fn by_name(project: Project) -> Vec<Service> {
    let mut all = Vec::from_iter(project.services.into_iter().map(|(_, service)| service));
    all.sort_by_key(|service| service.name.clone());
    all
}

/// Compose prints only long forms, without anchors, variables or other files. The next test covers those forms.
#[test]
#[ignore = "needs docker-compose"]
fn compose_resolves_the_same_services() {
    for path in ["texts", "services"].map(sample) {
        let mut oracle =
            Command::new(std::env::var_os("DOCKER_COMPOSE").unwrap_or("docker-compose".into()));
        oracle.env_clear().envs(shell()).arg("-f").arg(&path);
        let output = oracle
            .args(["config", "--format", "json"])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let ours = by_name(compose::read(&path, shell()).unwrap());
        assert_eq!(ours, by_name(read(output.stdout).unwrap()));
    }
}

#[test]
fn each_key_reaches_its_field() {
    let path = sample("services");
    let project = compose::read(&path, shell()).unwrap();
    assert_eq!(
        Vec::from_iter(&project.ignored),
        ["networks.driver", "networks.ipam", "ports"]
    );
    let [app, db, schema, worker] = by_name(project).try_into().unwrap();
    let texts = [
        db.user,
        db.hostname,
        db.container_name,
        db.working_dir,
        db.stop_signal,
    ];
    assert_eq!(
        texts.map(Option::unwrap),
        ["postgres", "primary", "shop_db", "/srv", "SIGINT"]
    );
    assert_eq!(
        (db.init, db.read_only, db.restart),
        (true, true, Restart::Always)
    );
    assert_eq!(db.stop_grace_period, Some(Duration::from_millis(61_500)));
    assert_eq!(db.address, Some([10, 20, 20, 2].into()));
    assert_eq!(Vec::from_iter(db.aliases), ["linked", "sql"]);
    assert_eq!(
        db.health.test.unwrap(),
        ["/bin/sh", "-c", "check || exit 1"]
    );
    assert_eq!(Vec::from_iter(&db.mounts["/long"].options), ["ro"]);
    assert_eq!(db.mounts["/fast"].storage, Storage::Tmpfs);
    assert_eq!(
        app.mounts["/conf"].storage,
        Storage::Bind(path.with_file_name("base/conf"))
    );
    assert_eq!(
        app.mounts["/replaced"].storage,
        Storage::Volume("data".into())
    );
    assert_eq!((app.replicas, app.health.retries), (2, Some(7)));
    assert_eq!(
        (&*schema.image, schema.health.test),
        ("shop-schema", Some(Vec::new()))
    );
    assert_eq!(
        schema.depends_on,
        [("db".into(), Condition::Healthy)].into()
    );
    assert_eq!(worker.depends_on["schema"], Condition::Completed);
}

#[test]
fn keys_of_the_runtime_reach_their_fields() {
    let project = compose::read(&sample("services"), shell()).unwrap();
    assert_eq!(
        Vec::from_iter(project.unapplied.keys()),
        ["cap_add", "networks.ipam.config"]
    );

    let [app, db, ..]: [Service; 4] = by_name(project).try_into().unwrap();
    assert_eq!(db.group_add, ["mail", "77"]);
    assert_eq!(
        Vec::from_iter(db.ulimits.values().map(|limit| (limit.soft, limit.hard))),
        [(1024, -1), (4096, 4096)]
    );
    assert_eq!(db.sysctls["net.core.somaxconn"], "1024");
    assert_eq!(
        Vec::from_iter(db.extra_hosts.iter().map(|(_, address)| address)),
        ["10.20.20.9", "::1"]
    );
    assert_eq!(db.post_start[0].command, ["touch", "a b"]);
    assert_eq!(
        Vec::from_iter(db.networks.union(&app.networks)),
        ["shop_back", "shop_default"]
    );
}

#[test]
fn variables_and_words_are_resolved() {
    let project = compose::read(&sample("texts"), shell()).unwrap();
    assert!(
        project
            .warnings
            .iter()
            .any(|text| text.ends_with("ends before '&'"))
    );
    let [operator, _, variables, words] = by_name(project).try_into().unwrap();
    assert_eq!(operator.command.unwrap(), ["sleep", "1"]);
    assert_eq!(words.entrypoint.unwrap()[2], r#"echo "$A" \n"#);
    let values = ["BOTH", "DEFAULTS", "EARLIER", "LINES"].map(|name| &variables.environment[name]);
    assert_eq!(values, ["1.2-shell", "a b  d 1.2", "two words!", "a\nb"]);
}

#[test]
fn a_file_from_windows_gives_the_same() {
    let clean = "name: p\nservices:\n  a:\n    image: é\n    command: |\n      sh -c 'a\n      b'";
    let windows = format!("\u{feff}{}", clean.replace('\n', "\r\n"));
    let wide = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
    for bytes in [windows.into_bytes(), wide] {
        assert_eq!(by_name(read(bytes).unwrap()), by_name(read(clean).unwrap()));
    }
}

#[test]
fn a_mistake_is_refused_with_its_line() {
    let doubled = String::from_iter((1..40).map(|n| format!(", &a{n} [*a{0}, *a{0}]", n - 1)));
    for (line, problem) in [
        (
            "network_mode: host",
            "the key 'network_mode' is not supported",
        ),
        ("healthcheck: {tset: x}", "the key 'healthcheck.tset'"),
        (
            "networks: {n: {ipv6_address: '::2'}}",
            "the key 'networks.ipv6_address'",
        ),
        ("image: again", "the key 'image' stands twice"),
        ("user: ${WHO:?a name}", "set the variable WHO"),
        ("user: ${WHO", "write a variable as"),
        ("command: sh -c 'a", "close the quote"),
        ("depends_on: [b]", "there is no active service 'b'"),
        ("extends: a", "'extends' forms a cycle"),
        ("volumes: [data:/data]", "declare 'data'"),
        ("ulimits: {core: many}", ""),
        ("extra_hosts: [db]", "write the host 'db' as"),
        ("\u{a0}user: a", "replace the no-break spaces"),
        ("user: a: b", "this is not valid YAML"),
        ("x-a: &a [*a]", "define the anchor &a"),
        (
            &format!("x-a: [&a0 x{doubled}]"),
            "the aliases expand to more than",
        ),
        (
            &format!("x-a: {}", "[".repeat(100_000)),
            "nest values at most",
        ),
    ] {
        let result = read(format!("services:\n  a:\n    image: a\n    {line}\n"));
        let wanted = format!("c.yaml:4: {problem}");
        assert!(
            matches!(&result, Err(Error::Wrong(text)) if text.contains(&wanted)),
            "{wanted}: {result:?}"
        );
    }
}
