//! Test of the client for PostgreSQL with a real server.

use std::path::{Path, PathBuf};

use crate::shared::sql::{race, refuses_a_list_as_register, runs_out_of_time, system};
use crate::shared::{Client, Server, find, left_out};
use serde_json::json;

const CLIENT: &str = env!("CARGO_BIN_EXE_ordeal-postgres");

/// Returns the folders in which Debian has PostgreSQL's programs.
fn folders() -> Vec<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter();
    let versions = versions.flatten().flatten();
    versions.map(|version| version.path().join("bin")).collect()
}

#[test]
fn the_client_speaks_with_postgresql_also_as_with_cockroachdb() {
    let programs = ["initdb", "postgres", "psql"].map(|name| find(name, &folders()));
    let [Some(initdb), Some(postgres), Some(psql)] = programs else {
        return left_out("PostgreSQL cannot run here: `scripts/install-databases` installs it");
    };
    // PostgreSQL refuses to run as root. Debian's package makes a user, who owns this folder.
    let mut server = Server::new(Some(Path::new("/var/lib/postgresql")));
    let port = server.port.to_string();
    let create = "-D data -A trust -U postgres --no-sync --locale=C".split(' ');
    let created = server.command(&initdb).args(create).status();
    assert!(created.expect("initdb starts").success());
    let mut command = server.command(&postgres);
    command.args(["-D", "data", "-h", "127.0.0.1", "-p", &port]);
    command.args(["-c", "unix_socket_directories=", "-c", "fsync=off"]);
    server.start(command);

    let (mut cockroach, schema) = system("../systems/cockroachdb.toml");
    server.until(|| {
        let mut command = server.command(&psql);
        command.args(["-h", "127.0.0.1", "-p", &port, "-U", "postgres"]);
        command.args(["-c", &schema]);
        command.status().expect("the program exists").success()
    });

    let mut client = Client::new(CLIENT, server.port, &json!({}));
    assert_eq!(
        client.hello["verbs"],
        json!(["read", "write", "cas", "delete", "txn", "transfer", "scan"])
    );
    client.speaks_every_verb("default");
    refuses_a_list_as_register(&mut client, "default");

    let status = "SELECT CASE WHEN pg_is_in_recovery() THEN 'follower' ELSE 'leader' END";
    let mut client = Client::new(CLIENT, server.port, &json!({"status": status}));
    let leads = ("ok".to_owned(), json!("leader"));
    assert_eq!(client.ask(json!({"f": "status"})), leads);

    // These exist only in CockroachDB.
    cockroach["user"] = json!("postgres");
    cockroach["database"] = json!("postgres");
    let mut client = Client::new(CLIENT, server.port, &cockroach);
    client.speaks_every_verb("cockroach");
    refuses_a_list_as_register(&mut client, "cockroach");

    cockroach["cas"][0] = json!("SELECT value FROM items, pg_sleep(0.3) WHERE id = :key");
    let refused = race(CLIENT, server.port, &cockroach, "serializable");
    assert_eq!(refused, ["fail", "ok"], "one of them cannot be serialized");
    cockroach["session"] = json!("SET default_transaction_isolation = 'read committed'");
    let lost = race(CLIENT, server.port, &cockroach, "read committed");
    assert_eq!(lost, ["ok", "ok"], "an update is lost");

    let slow = "INSERT INTO items (id, value) SELECT :key, :value FROM pg_sleep(1.5)";
    runs_out_of_time(CLIENT, server.port, slow);
}
