//! Keeps the credentials of a command line out of the plan, which is stored and published.
//!
//! A plan has `--password=%ORDEAL_SECRET_PASSWORD%`, and only the programs of a run get the value. A replay takes the value from
//! the environment variable of that name.
//!
//! If a flag or a command repeats a credential from a variable or from the system file, the placeholder names that variable or field,
//! as in `%ORDEAL_SECRET_IN_JAVA_TOOL_OPTIONS%`. A replay then finds the value there by itself.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{LazyLock, Mutex};

use regex::bytes::Regex;

use super::credentials::{self, Credential, HIDDEN};
use super::{SHORTEST, SHORTEST_WORD, expression, is_credential};
use crate::exit::{self, Error};
use stdx::sync::lock;

const PREFIX: &str = "ORDEAL_SECRET_";

static PLACEHOLDER: LazyLock<Regex> =
    LazyLock::new(|| expression(&format!("%{PREFIX}[A-Z0-9_]+%")));

static CURRENT: LazyLock<Mutex<Placeholders>> = LazyLock::new(Mutex::default);

/// Works with the placeholders of this process, and makes their values secrets.
pub fn with_current<T>(work: impl FnOnce(&mut Placeholders) -> T) -> T {
    let mut current = lock(&CURRENT);
    let result = work(&mut current);

    super::add_credentials(current.values.values().cloned());
    super::add([], current.values.keys().cloned());
    result
}

/// Makes secrets of the credentials in a variable or in a field of a file. A flag or a command that repeats such a credential gets
/// a placeholder. That placeholder is named after the source, so that a replay finds the value there again.
pub fn add_credentials_in(source: &str, values: Vec<String>) {
    with_current(|current| {
        for value in values.iter().filter(|value| is_distinctive(value)) {
            current.name_of(&format!("in_{source}"), value);
        }
    });
    super::add_credentials(values);
}

/// Returns the text with the value of each placeholder. A placeholder without a value stays.
pub fn revealed(text: &str) -> String {
    if !text.contains(PREFIX) {
        return text.into();
    }

    with_current(|current| current.revealed(text))
}

/// Returns the place and the name of each placeholder in a text.
pub fn find(text: &str) -> impl Iterator<Item = (Range<usize>, &str)> {
    PLACEHOLDER
        .find_iter(text.as_bytes())
        .map(|found| (found.range(), &text[found.start() + 1..found.end() - 1]))
}

/// Returns arguments with asterisks in place of their credentials, for a text that no replay reads.
pub fn for_display(arguments: &[String]) -> Vec<String> {
    let mut placeholders = Placeholders::default();
    let concealed = placeholders.conceal_arguments(arguments);

    let new = |name: &str| {
        placeholders
            .values
            .contains_key(name)
            .then(|| HIDDEN.into())
    };
    concealed.iter().map(|text| filled(text, new)).collect()
}

/// The values of placeholders.
#[derive(Default)]
pub struct Placeholders {
    /// The values that a plan needs, by the names of their placeholders.
    values: BTreeMap<String, String>,
    /// The values of `--env` and `--pass-env`, by the names that their placeholders would have.
    variables: BTreeMap<String, String>,
}

impl Placeholders {
    /// Returns the values that the plans of this process need, by name.
    pub fn values(&self) -> BTreeMap<String, String> {
        self.values.clone()
    }

    /// Takes over the values of another process.
    pub fn adopt(&mut self, values: BTreeMap<String, String>) {
        self.values.extend(values);
    }

    /// Notes a variable of the user. An argument that has its value gets a placeholder too.
    pub fn add_variable(&mut self, name: &str, value: &str) {
        if value.len() >= SHORTEST {
            self.variables.insert(name_for(name), value.into());
        }
    }

    /// Finds the value of each placeholder in a text.
    ///
    /// # Errors
    /// Exit code 64 if the user has not given a value. The message names all missing variables.
    pub fn require(&mut self, text: &str) -> Result<(), Error> {
        let mut words = Vec::new();
        let mut names = Vec::new();
        for (place, name) in find(text) {
            if self.look_up(name).is_none() && !names.contains(&name) {
                let start = text[..place.start].rfind(' ').map_or(0, |at| at + 1);
                words.push(&text[start..place.end]);
                names.push(name);
            }
        }

        let words = words.join(" and ");
        let problem = match names[..] {
            [] => return Ok(()),
            [name] => format!(
                "{words} stands for a credential, which Ordeal does not store: set the environment variable {name} to its value"
            ),
            _ => format!(
                "{words} stand for credentials, which Ordeal does not store: set the environment variables {} to their values",
                names.join(" and ")
            ),
        };
        Err(Error::new(exit::USAGE, problem))
    }

    fn look_up(&mut self, name: &str) -> Option<String> {
        let value = (self.values.get(name).cloned())
            .or_else(|| self.variables.get(name).cloned())
            // CI systems set a missing secret to the empty string.
            .or_else(|| std::env::var(name).ok().filter(|value| !value.is_empty()))?;

        self.values.insert(name.into(), value.clone());
        Some(value)
    }

    fn revealed(&mut self, text: &str) -> String {
        filled(text, |name| self.look_up(name))
    }

    /// Returns the placeholder for a value that is known to be a credential.
    pub fn conceal_value(&mut self, name: &str, value: &str) -> String {
        let whole = (!value.is_empty()).then(|| Credential {
            name: name.into(),
            range: 0..value.len(),
        });
        self.conceal(value, Vec::from_iter(whole))
    }

    /// Returns a shell command with a placeholder for each credential.
    pub fn conceal_text(&mut self, text: &str) -> String {
        self.conceal(text, credentials::in_text(text))
    }

    /// Returns the arguments of a program with a placeholder for each credential.
    pub fn conceal_arguments(&mut self, arguments: &[String]) -> Vec<String> {
        let found = credentials::in_arguments(arguments);
        let pairs = arguments.iter().zip(found);
        pairs
            .map(|(text, found)| self.conceal(text, found))
            .collect()
    }

    /// Returns a text with its placeholder for each value that a plan needs. It adds no placeholder.
    pub fn conceal_known(&self, text: &str) -> String {
        let mut found = credentials::in_text(text);
        found.push(Credential {
            name: String::new(),
            range: 0..text.len(),
        });

        let mut places = occurrences(text, &self.values);
        for Credential { range, .. } in found {
            let mut known = self.values.iter();
            if let Some((name, _)) = known.find(|(_, value)| **value == text[range.clone()]) {
                places.push(Credential {
                    name: name.clone(),
                    range,
                });
            }
        }
        with_placeholders(text, &apart(text, places))
    }

    fn conceal(&mut self, text: &str, found: Vec<Credential>) -> String {
        let mut places = Vec::new();
        for Credential { name, range } in apart(text, found) {
            let name = self.name_of(&name, &text[range.clone()]);
            places.push(Credential { name, range });
        }
        places.extend(occurrences(text, &self.values));
        places.extend(occurrences(text, &self.variables));

        let places = apart(text, places);
        for Credential { name, range } in &places {
            self.values.insert(name.clone(), text[range.clone()].into());
        }
        with_placeholders(text, &places)
    }

    /// Returns the name of the placeholder for a value. Different values of one flag get numbers.
    fn name_of(&mut self, flag: &str, value: &str) -> String {
        if let Some((name, _)) = self.variables.iter().find(|(_, known)| *known == value) {
            return name.clone();
        }

        let first = name_for(flag);
        let mut name = first.clone();
        for number in 2.. {
            let known = self.values.get(&name).or(self.variables.get(&name));
            if known.is_none_or(|known| known == value) {
                break;
            }
            name = format!("{first}_{number}");
        }
        self.values.insert(name.clone(), value.into());
        name
    }
}

fn name_for(flag: &str) -> String {
    let name = flag.trim_start_matches('-').to_ascii_uppercase();
    let name = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    format!("{PREFIX}{name}")
}

/// Returns true if a credential is masked wherever it is a whole word.
fn is_distinctive(value: &str) -> bool {
    value.len() >= SHORTEST || value.len() >= SHORTEST_WORD && is_credential("password", value)
}

/// Finds the distinctive ones among these values, where they are neither part of a word nor the name of a flag or a setting.
fn occurrences(text: &str, values: &BTreeMap<String, String>) -> Vec<Credential> {
    let is_in_name = |letter: char| letter.is_alphanumeric() || "_.-".contains(letter);
    let name = text.split_once('=').map(|(name, _)| name);
    let name_end = name
        .filter(|name| name.chars().all(is_in_name))
        .map_or(0, str::len);

    let mut found = Vec::new();
    for (name, value) in values.iter().filter(|(_, value)| is_distinctive(value)) {
        for (start, _) in text.match_indices(value) {
            let end = start + value.len();
            let is_in_word = text[..start].ends_with(char::is_alphanumeric)
                || text[end..].starts_with(char::is_alphanumeric);

            if end > name_end && !is_in_word && !text[..start].ends_with("--") {
                found.push(Credential {
                    name: name.clone(),
                    range: start..end,
                });
            }
        }
    }
    found
}

/// Sorts the credentials, and drops each that overlaps a placeholder or an earlier credential.
fn apart(text: &str, mut found: Vec<Credential>) -> Vec<Credential> {
    let taken = Vec::from_iter(find(text).map(|(place, _)| place));
    found.retain(|Credential { range, .. }| {
        let is_free = |place: &Range<usize>| place.end <= range.start || range.end <= place.start;
        text.get(range.clone()).is_some() && taken.iter().all(is_free)
    });

    found.sort_by_key(|one| (one.range.start, std::cmp::Reverse(one.range.end)));
    found.dedup_by(|later, earlier| later.range.start < earlier.range.end);
    found
}

fn with_placeholders(text: &str, sorted: &[Credential]) -> String {
    let mut concealed = text.to_owned();
    for Credential { name, range } in sorted.iter().rev() {
        concealed.replace_range(range.clone(), &format!("%{name}%"));
    }
    concealed
}

fn filled(text: &str, mut value_of: impl FnMut(&str) -> Option<String>) -> String {
    let mut filled = text.to_owned();
    for (place, name) in Vec::from_iter(find(text)).into_iter().rev() {
        if let Some(value) = value_of(name) {
            filled.replace_range(place, &value);
        }
    }
    filled
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(String::from).collect()
    }

    #[test]
    fn any_credential_among_arguments_is_concealed_and_comes_back() {
        let letters = Vec::from_iter("qZ7 '\"\\$%;=é-".chars());

        for seed in 0..200 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let rest = (0..rng.random_range(0..12)).map(|_| letters.choose(rng).unwrap());
            let value = format!("Q{}Q", String::from_iter(rest));

            for line in ["load --password=§ 5", "load --api-key § 5", "dbToken=§"] {
                let given =
                    Vec::from_iter(words(line).iter().map(|word| word.replace('§', &value)));
                let mut placeholders = Placeholders::default();
                let concealed = placeholders.conceal_arguments(&given);

                assert!(!concealed.concat().contains('Q'), "{concealed:?}");
                assert_eq!(placeholders.conceal_arguments(&concealed), concealed);
                let revealed = concealed.iter().map(|word| placeholders.revealed(word));
                assert_eq!(Vec::from_iter(revealed), given);
            }
        }
    }

    #[test]
    fn credentials_in_commands_are_concealed() {
        for command in [
            "PGPASSWORD=§ psql; verify §",
            "verify --password '§' && echo ok",
            "verify postgres://app:§@db/app 'host=db password=§'",
            r#"curl -u admin:§ -d '{"password": "§"}'"#,
            "mysql -u root -p§ shop",
        ] {
            let concealed = Placeholders::default().conceal_text(&command.replace('§', "oak-é77"));
            let names = find(&concealed).map(|(_, name)| name.to_owned()).next();
            assert_eq!(
                concealed,
                command.replace('§', &format!("%{}%", names.unwrap()))
            );
        }
        assert_eq!(
            for_display(&words("mysql -poak --setting password=password")),
            words("mysql -p****** --setting password=******")
        );
    }

    #[test]
    fn a_command_that_repeats_the_credential_of_a_variable_gets_a_placeholder() {
        add_credentials_in("OPTIONS", words("Zebra77x x7#Qz 25"));

        let command = "verify Zebra77x x7#Qz 25";
        let concealed = with_current(|current| current.conceal_text(command));
        assert_eq!(
            concealed,
            "verify %ORDEAL_SECRET_IN_OPTIONS% %ORDEAL_SECRET_IN_OPTIONS_2% 25"
        );
        assert_eq!(revealed(&concealed), command);
    }

    #[test]
    fn other_values_stay() {
        for line in [
            "./token_store orders --max-tokens 100 --tokenizer=unicode61 --primary-key=number",
            "psql --no-password orders --password-file=./secret.txt --use-token=false",
            "grep -q token orders || echo token: missing",
            "ordeal --pass-env TOKEN --setting sync=normal",
        ] {
            assert_eq!(Placeholders::default().conceal_text(line), line);
            assert_eq!(for_display(&words(line)), words(line));
        }

        let command = r#"PGPASSWORD=$TOKEN verify --password "$(cat file)""#;
        assert_eq!(Placeholders::default().conceal_text(command), command);
    }

    #[test]
    fn each_value_has_its_own_name_and_a_missing_value_is_named() {
        let mut placeholders = Placeholders::default();
        placeholders.add_variable("PIN", "cedar-lamp");
        assert_eq!(
            placeholders.conceal_arguments(&words("--token=a --token=b --token=a cedar-lamp")),
            words(
                "--token=%ORDEAL_SECRET_TOKEN% --token=%ORDEAL_SECRET_TOKEN_2% --token=%ORDEAL_SECRET_TOKEN% %ORDEAL_SECRET_PIN%"
            )
        );

        let refusal = placeholders
            .require("load --key=%ORDEAL_SECRET_KEY%")
            .unwrap_err();
        assert!(refusal.to_string().contains("variable ORDEAL_SECRET_KEY "));

        let refusal = placeholders
            .require("%ORDEAL_SECRET_A% %ORDEAL_SECRET_PIN% %ORDEAL_SECRET_B%")
            .unwrap_err();
        let names = "variables ORDEAL_SECRET_A and ORDEAL_SECRET_B ";
        assert!(refusal.to_string().contains(names));
    }
}
