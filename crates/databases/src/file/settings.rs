//! Settings of a system file, which `--setting` changes, and what the swarm may vary.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::check::{Mistake, mistake, plain_name};
use super::config::Config;
use super::template;
use crate::Varied;
use console::closest::no_such;

/// Value of a setting or a flag. A file may write a number or a Boolean without quotes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Text(pub String);

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Text, D::Error> {
        Ok(Text(match toml::Value::deserialize(input)? {
            toml::Value::String(text) => text,
            toml::Value::Integer(number) => number.to_string(),
            toml::Value::Float(number) => format!("{number:?}"),
            toml::Value::Boolean(truth) => truth.to_string(),
            _ => return Err(D::Error::custom("expected a text, a number, true or false")),
        }))
    }
}

/// The table `[settings]`: the default of each placeholder `{setting.NAME}`.
pub type Settings = BTreeMap<String, Text>;

/// The table `[vary]`: values of flags, which begin with a dash, and of settings.
pub type Vary = BTreeMap<String, Choices>;

/// One entry of `[vary]`. A plain list stands for its `values`.
#[derive(Clone, Debug, Deserialize)]
#[serde(remote = "Self", deny_unknown_fields)]
pub struct Choices {
    /// The values to pick from. A value that is listed twice is picked twice as often.
    pub(super) values: Vec<Text>,
    /// `true` if a node may get a different value each time it restarts.
    #[serde(default)]
    pub(super) restart: bool,
}

impl<'de> Deserialize<'de> for Choices {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Choices, D::Error> {
        let choices = match toml::Value::deserialize(input)? {
            table @ toml::Value::Table(_) => Choices::deserialize(table),
            list => Vec::deserialize(list).map(|values| Choices {
                values,
                restart: false,
            }),
        };
        choices.map_err(|error| D::Error::custom(error.message()))
    }
}

/// Returns `[client.settings]` for a client that belongs to no node. Addresses stay placeholders.
pub fn of_client(config: &Config) -> Value {
    let value = |name: &str| {
        match config.setting(name) {
            Some(text) => Some(text),
            // No run has chosen ports yet, and a client may check that a setting has one.
            None if name.contains("port.") || name.ends_with("_port") => Some("1".into()),
            None => None,
        }
    };
    let settings = serde_json::to_value(&config.client.settings).unwrap_or_default();
    template::fill_all(settings, &|text| template::fill(text, value))
}

/// Returns what the swarm may vary.
pub fn varied(vary: &Vary) -> Varied {
    let texts = |values: &[Text]| values.iter().map(|text| text.0.clone()).collect();
    let all = vary
        .iter()
        .map(|(name, choices)| (name.clone(), texts(&choices.values)));
    let (flags, settings) = all.partition(|(name, _)| name.starts_with('-'));

    let at_restarts = vary.iter().filter(|(_, choices)| choices.restart);
    Varied {
        flags,
        settings,
        at_restarts: at_restarts.map(|(name, _)| name.clone()).collect(),
    }
}

/// Returns true if a setting goes into the first files of a node.
fn is_used_in_setup(config: &Config, setting: &str) -> bool {
    let placeholder = format!("{{setting.{setting}}}");

    config.services.iter().any(|service| {
        let mut texts = service.files.values().chain(service.setup.iter().flatten());
        texts.any(|text| text.contains(&placeholder))
    })
}

/// Finds the first mistake in both tables.
///
/// # Errors
/// There is one.
pub fn check(config: &Config) -> Result<(), Mistake> {
    let known: Vec<&str> = config.settings.keys().map(String::as_str).collect();
    for name in &known {
        plain_name(&format!("settings.{name}"), name)?;
    }
    for (name, choices) in &config.vary {
        let problem = if choices.values.is_empty() {
            "it is empty: list the values to draw from".into()
        } else if name.starts_with('-') {
            match config
                .under_test()
                .try_for_each(super::flags::reach_program)
            {
                Ok(()) => continue,
                Err(problem) => format!("the flag cannot reach the nodes: {problem}"),
            }
        } else if known.is_empty() {
            "it is no flag, and the file has no settings: begin it with a dash, or add it to [settings]".into()
        } else if !known.contains(&name.as_str()) {
            no_such("setting", name, &known)
        } else if choices.restart && is_used_in_setup(config, name) {
            "a restart does not repeat the files or the setup that use it: drop restart, or move the setting into the command".into()
        } else {
            continue;
        };
        return Err(mistake(&format!("vary.{name}"), problem));
    }
    Ok(())
}
