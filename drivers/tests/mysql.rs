//! Test of the client for MySQL with a real MariaDB server.

use crate::shared::sql::{race, refuses_a_list_as_register, runs_out_of_time, system};
use crate::shared::{Client, Server, find, left_out};
use serde_json::json;

const CLIENT: &str = env!("CARGO_BIN_EXE_ordeal-mysql");

#[test]
fn the_client_speaks_with_mariadb_also_as_with_galera_and_tidb() {
    let programs = ["mariadbd", "mariadb"].map(|name| find(name, &["/usr/sbin".into()]));
    let [Some(mariadbd), Some(mariadb)] = programs else {
        return left_out("MariaDB cannot run here: `scripts/install-databases` installs it");
    };
    let mut server = Server::new(None);
    let port = server.port.to_string();
    let mut command = server.command(&mariadbd);
    // Without the tables of users, no setup is needed.
    command.args([
        "--no-defaults",
        "--datadir=.",
        "--user=root",
        "--skip-grant-tables",
    ]);
    command.args([
        "--socket=socket",
        "--bind-address=127.0.0.1",
        "--port",
        &port,
    ]);
    server.start(command);

    let (tidb, _) = system("../systems/tidb.toml");
    let (mut galera, schema) = system("../systems/galera.toml");
    let schema = format!("CREATE DATABASE IF NOT EXISTS test; {schema}");
    server.until(|| {
        let mut command = server.command(&mariadb);
        command.args(["--no-defaults", "--host=127.0.0.1", "--port", &port]);
        command.args(["--execute", &schema]);
        command.status().expect("the program exists").success()
    });

    let mut client = Client::new(CLIENT, server.port, &json!({}));
    assert_eq!(
        client.hello["verbs"],
        json!(["read", "write", "cas", "delete", "txn", "transfer", "scan"])
    );
    client.speaks_every_verb("default");
    refuses_a_list_as_register(&mut client, "default");
    Client::new(CLIENT, server.port, &tidb).speaks_every_verb("tidb");
    Client::new(CLIENT, server.port, &galera).speaks_every_verb("galera");

    galera["cas"][0] = json!("SELECT value, SLEEP(0.3) FROM items WHERE id = :key");
    let lost = race(CLIENT, server.port, &galera, "default settings");
    assert_eq!(lost, ["ok", "ok"], "an update is lost");
    galera["session"] = json!("SET SESSION innodb_snapshot_isolation = ON");
    let refused = race(CLIENT, server.port, &galera, "snapshot isolation");
    assert_eq!(
        refused,
        ["fail", "ok"],
        "the row has changed since it was read"
    );

    let slow = "INSERT INTO items (id, value) SELECT :key, :value FROM (SELECT SLEEP(1.5)) AS wait";
    runs_out_of_time(CLIENT, server.port, slow);
}
