//! Finds the credentials that a system file spells out, and keeps them out of all output.

use std::path::Path;

use console::secrets::{self, credentials_in, credentials_of, is_credential};
use toml::{Table, Value};

/// Makes secrets of the credentials in a user's file. Those of a shipped file are public.
pub(super) fn hide(path: &Path) {
    // A placeholder is no secret. Nor is the name of this program, which examples use as a password and each command has.
    let is_secret = |value: &String| {
        !value.starts_with('{') && !value.contains("{setting.") && value != "ordeal"
    };
    secrets::add_credentials(in_file(path).into_iter().filter(is_secret));
}

/// Returns the texts that a system file has in the places of credentials. Its reader reports a wrong file.
pub fn in_file(path: &Path) -> Vec<String> {
    in_toml(&text_file::read_at_most(path, 1).unwrap_or_default())
}

fn in_toml(text: &str) -> Vec<String> {
    let file: Table = toml::from_str(text).unwrap_or_default();
    let mut found = in_table(&file);

    // A line that is commented out is copied with the file.
    for comment in text
        .lines()
        .filter_map(|line| line.trim().strip_prefix('#'))
    {
        found.extend(in_table(&toml::from_str(comment).unwrap_or_default()));
    }

    let used = found.concat();
    let settings = file.get("settings").and_then(Value::as_table);
    for (name, default) in settings.into_iter().flatten() {
        if used.contains(&format!("{{setting.{name}}}")) {
            found.extend(default.as_str().map(String::from));
        }
    }
    found
}

fn in_table(table: &Table) -> Vec<String> {
    Vec::from_iter(table.iter().flat_map(|(name, value)| in_field(name, value)))
}

fn in_field(name: &str, value: &Value) -> Vec<String> {
    match value {
        Value::String(text) => {
            let mut found = credentials_of(name, text);
            found.extend(text.lines().filter_map(in_line_of_configuration));
            found
        }
        Value::Array(items) => {
            let words = items.iter().filter_map(Value::as_str).map(String::from);
            let mut found = credentials_in(&Vec::from_iter(words));
            found.extend(items.iter().flat_map(|item| in_field(name, item)));
            found
        }
        Value::Table(table) => in_table(table),
        _ => Vec::new(),
    }
}

/// Finds the value of a line such as `requirepass VALUE` or `token: VALUE`. In a command, those would be ordinary words.
fn in_line_of_configuration(line: &str) -> Option<String> {
    let (name, value) = line.trim().split_once(' ')?;
    let value = value.trim().trim_matches(['"', '\'']);

    let is_one_pair = !name.contains('=') && !value.contains(' ') && !value.starts_with('$');
    (is_one_pair && is_credential(name.trim_end_matches(':'), value)).then(|| value.into())
}

#[test]
fn each_place_of_a_credential_is_found_and_nothing_else() {
    let file = r#"
        settings = { a = "elm-default", c = "always" }
        node.command = ["db", "--password",
          "{setting.a}", "--sync={setting.c}", "--initial-cluster-token", "public"]
        node.environment.ADMIN_TOKEN = "elm-variable"
        node.files."db.conf" = "port 1\nrequirepass elm-line\nauth:\n  token: 'elm-yaml'\npassword_file /x"
        client.url = "db://app:elm-url@host"
        # client.settings.password = "elm-comment"
        # The password is in the vault.
    "#;

    let found = std::collections::BTreeSet::from_iter(in_toml(file));
    assert_eq!(
        Vec::from_iter(found).join(" "),
        "elm-comment elm-default elm-line elm-url elm-variable elm-yaml {setting.a}"
    );
}
