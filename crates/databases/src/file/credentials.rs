//! Finds the credentials that a system file spells out, and keeps them out of all output.

use std::path::Path;

use console::secrets::{credentials_in, credentials_of, is_credential, placeholders};
use toml::{Table, Value};

/// A text in the place of a credential.
pub struct Credential {
    /// Name of the field that has the text.
    field: String,
    /// The text, which may be a placeholder such as `{setting.password}`.
    pub value: String,
}

/// Makes secrets of the credentials in a user's file. Those of a shipped file are public.
pub(super) fn hide(path: &Path) {
    for Credential { field, value } in in_file(path) {
        // A placeholder is no secret. Nor is the name of this program, which examples use as a password and each command has.
        if !value.starts_with('{') && !value.contains("{setting.") && value != "ordeal" {
            placeholders::add_credentials_in(&field, vec![value]);
        }
    }
}

/// Returns the texts that a system file has in the places of credentials. Its reader reports a wrong file.
pub fn in_file(path: &Path) -> Vec<Credential> {
    in_toml(&text_file::read_at_most(path, 1).unwrap_or_default())
}

fn in_toml(text: &str) -> Vec<Credential> {
    let file: Table = toml::from_str(text).unwrap_or_default();
    let mut found = in_table(&file);

    // A line that is commented out is copied with the file.
    for comment in text
        .lines()
        .filter_map(|line| line.trim().strip_prefix('#'))
    {
        found.extend(in_table(&toml::from_str(comment).unwrap_or_default()));
    }

    let used = String::from_iter(found.iter().map(|found| found.value.as_str()));
    let settings = file.get("settings").and_then(Value::as_table);
    for (name, default) in settings.into_iter().flatten() {
        if used.contains(&format!("{{setting.{name}}}")) {
            found.extend(of_field(name, default.as_str().map(String::from)));
        }
    }
    found
}

fn in_table(table: &Table) -> Vec<Credential> {
    Vec::from_iter(table.iter().flat_map(|(name, value)| in_field(name, value)))
}

fn in_field(name: &str, value: &Value) -> Vec<Credential> {
    match value {
        Value::String(text) => {
            let mut found = credentials_of(name, text);
            found.extend(text.lines().filter_map(in_line_of_configuration));
            of_field(name, found)
        }
        Value::Array(items) => {
            let words = items.iter().filter_map(Value::as_str).map(String::from);
            let mut found = of_field(name, credentials_in(&Vec::from_iter(words)));
            found.extend(items.iter().flat_map(|item| in_field(name, item)));
            found
        }
        Value::Table(table) => in_table(table),
        _ => Vec::new(),
    }
}

fn of_field(name: &str, values: impl IntoIterator<Item = String>) -> Vec<Credential> {
    Vec::from_iter(values.into_iter().map(|value| Credential {
        field: name.into(),
        value,
    }))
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

    let values = in_toml(file).into_iter().map(|found| found.value);
    let found = std::collections::BTreeSet::from_iter(values);
    assert_eq!(
        Vec::from_iter(found).join(" "),
        "elm-comment elm-default elm-line elm-url elm-variable elm-yaml {setting.a}"
    );
}
