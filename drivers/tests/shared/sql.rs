//! What only the clients of SQL databases must do.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

use serde_json::{Value, json};

use super::client::{Client, ok};

/// Reads a system file. Returns its settings for the client, and the statement that creates the table.
pub fn system(file: &str) -> (Value, String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    let text = fs::read_to_string(path).expect("the system file");
    let file: toml::Table = toml::from_str(&text).expect("it is TOML");
    let settings = serde_json::to_value(&file["client"]["settings"]).expect("it is a table");
    let services = file.get("services").and_then(toml::Value::as_table);
    let mut nodes = services
        .into_iter()
        .flat_map(toml::Table::values)
        .chain(file.get("node"));
    let in_file = nodes.find_map(|node| node.get("files")?.get("schema.sql")?.as_str());
    let in_setup = || {
        let commands = file["cluster"]["setup"].as_array()?;
        commands
            .iter()
            .filter_map(|command| {
                command
                    .as_array()?
                    .last()?
                    .as_str()?
                    .strip_prefix("--execute=")
            })
            .find(|statement| statement.starts_with("CREATE"))
    };
    let schema = in_file.or_else(in_setup);
    (settings, schema.expect("a schema").to_owned())
}

/// Checks that reading a list as a register fails, and that the client goes on after it.
pub fn refuses_a_list_as_register(client: &mut Client, prefix: &str) {
    let (kind, why) = client.read(&format!("{prefix}-list"));
    assert_eq!(kind, "fail", "a list is no register: {why}");
    assert_eq!(client.read(&format!("{prefix}-register")).0, "ok");
}

/// Lets two clients replace the same value at the same time. `settings` delay the write until both
/// have read. Returns both answers, sorted.
pub fn race(program: &str, port: u16, settings: &Value, key: &str) -> [String; 2] {
    let mut clients = [(); 2].map(|()| Client::new(program, port, settings));
    assert_eq!(clients[0].write(key, 5), "ok");
    assert_eq!(clients[1].read(key), ok(json!(5)));
    let racing = clients.into_iter().zip([6, 7]).map(|(mut client, new)| {
        let key = key.to_owned();
        thread::spawn(move || client.cas(&key, Some(5), new))
    });
    let racing: Vec<_> = racing.collect();
    let mut answers = racing.into_iter().map(|one| one.join().expect("an answer"));
    let mut answers = [(); 2].map(|()| answers.next().expect("there are two"));
    answers.sort();
    answers
}

/// Sends a write that takes longer than the time limit: first as one statement, whose outcome is then
/// unknown, and then as a transaction, which the server rolls back.
pub fn runs_out_of_time(program: &str, port: u16, slow_write: &str) {
    let alone = json!({"write": slow_write});
    let transaction = json!({"write": [slow_write]});
    let mut alone = Client::new(program, port, &alone);
    let mut transaction = Client::new(program, port, &transaction);
    let first = thread::spawn(move || alone.write("slow-statement", 5));
    assert_eq!(transaction.write("slow-transaction", 5), "fail");
    assert_eq!(first.join().expect("an answer"), "info");
    let began = Instant::now();
    while transaction.read("slow-statement") != ok(json!(5)) {
        assert!(began.elapsed() < Duration::from_secs(20), "it never came");
        thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(transaction.read("slow-transaction"), ok(Value::Null));
}
