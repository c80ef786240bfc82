//! The table `[run]` of campaign files and schedules, whose fields are the flags of a run.

use std::collections::BTreeMap;

use toml::Spanned;
use toml::de::DeValue;

/// Flags that no `[run]` may have, and what to use instead.
pub const OF_COMMAND: &[(&str, &str)] = &[
    ("replay", "drop it"),
    ("env", "use pass-env, as the value may be a secret"),
    ("out", "use --out"),
    ("keep", "use --keep"),
    ("junit", "use --junit"),
    ("github", "use --github"),
    ("known", "use --known"),
    ("unknown-is", "use --unknown-is"),
    ("live", "drop it"),
    ("shell-on-failure", "give it to a single run"),
    ("quiet", "drop it"),
    ("json-lines", "drop it"),
    ("help", "drop it"),
    ("version", "drop it"),
];

/// Writes a field as flags.
pub fn written_out(name: &str, value: &DeValue<'_>) -> Vec<String> {
    match value {
        DeValue::Boolean(true) => vec![format!("--{name}")],
        DeValue::Boolean(false) => Vec::new(),
        DeValue::Array(list) => {
            let values = list.iter().map(Spanned::get_ref);
            values.flat_map(|value| written_out(name, value)).collect()
        }
        value => vec![format!("--{name}={}", one_text(value).unwrap_or_default())],
    }
}

/// Returns a text or a number as the user would write it on the command line.
pub fn one_text(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => Some(number.to_string()),
        DeValue::Boolean(yes) => Some(yes.to_string()),
        DeValue::Float(number) => Some(number.to_string()),
        _ => None,
    }
}

/// Returns the table that has these flags. Each is `--name`, `--name=value`, or the two words `--name value`.
pub(super) fn of_flags(words: &[String]) -> String {
    let mut fields: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut words = words.iter().peekable();

    while let Some(word) = words.next() {
        let flag = word.trim_start_matches('-');
        let (name, value) = match flag.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (
                flag,
                words
                    .next_if(|next| !next.starts_with("--"))
                    .map(String::as_str),
            ),
        };
        fields
            .entry(name)
            .or_default()
            .push(value.map_or("true".into(), in_toml));
    }

    let lines = fields.iter().map(|(name, values)| match &values[..] {
        [only] => format!("{name} = {only}\n"),
        _ => format!("{name} = [{}]\n", values.join(", ")),
    });
    format!("[run]\n{}", String::from_iter(lines))
}

fn in_toml(value: &str) -> String {
    match value.parse::<u32>() {
        Ok(number) if number.to_string() == value => value.into(),
        // A string of JSON is one of TOML too.
        _ => checker::terminal::json(&value.into()),
    }
}
