//! Isolation levels of a system file: what clients set for each, and what the database promises.

use std::collections::BTreeMap;

use checker::isolation::Model;
use serde::Deserialize;

use super::check::Mistake;
use super::config::Client;
use crate::isolation::{Isolation, Terms};
use console::closest::no_such;
use stdx::word::Word as _;

/// Isolation level that `--isolation` can name.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Level {
    /// Consistency model that the database documents for this level. The names are those of Elle.
    pub promise: String,
    /// Settings of the clients at this level. They replace those of the same name in
    /// `client.settings`.
    #[serde(default)]
    pub settings: toml::Table,
    /// `true` if runs without `--isolation` use this level.
    #[serde(default)]
    pub default: bool,
}

/// All levels of a file, by name.
pub type Levels = BTreeMap<String, Level>;

impl Client {
    /// Returns the terms on which transactions run. `level` is `None` without `--isolation`.
    ///
    /// # Errors
    /// The file does not have this level. The text names those that it has.
    pub fn terms(&self, level: Option<Isolation>) -> Result<Terms, String> {
        let (name, found) = match level {
            Some(level) => (level.word(), self.isolation.get_key_value(level.word())),
            None => match self.isolation.iter().find(|(_, level)| level.default) {
                Some(found) => ("", Some(found)),
                None => return Ok(Terms::default()),
            },
        };
        let Some((name, level)) = found else {
            let known: Vec<&str> = self.isolation.keys().map(String::as_str).collect();
            return Err(match known.is_empty() {
                true => "it names no isolation levels: drop --isolation, or describe the levels in client.isolation".into(),
                false => format!(
                    "it has no isolation level {name}: choose from {}",
                    known.join(", ")
                ),
            });
        };
        let promise = level.promise.parse().map(Model::name);
        Ok(Terms {
            level: Isolation::named(name),
            promise: Some(promise?),
        })
    }

    /// Returns the same client with the settings of a level. Without a level, or if the file does not have
    /// it, they stay as they are.
    pub fn at(&self, level: Option<&str>) -> Client {
        let mut client = self.clone();
        if let Some(level) = level.and_then(|name| self.isolation.get(name)) {
            client.settings.extend(level.settings.clone());
        }
        client
    }
}

/// Finds the first mistake in the levels of a file.
///
/// # Errors
/// There is one.
pub fn check(client: &Client) -> Result<(), Mistake> {
    let mistake = |field: String, problem: String| Mistake {
        field,
        word: None,
        problem,
    };
    let levels = &client.isolation;
    if !levels.is_empty() && !client.speaks_protocol() {
        return Err(mistake(
            "client.isolation".into(),
            "requests over HTTP have no settings: use a client.driver or a client.program".into(),
        ));
    }
    for (name, level) in levels {
        let field = format!("client.isolation.{name}");
        if Isolation::named(name).is_none() {
            let known = Isolation::WORDS;
            return Err(mistake(field, no_such("isolation level", name, known)));
        }
        if let Err(problem) = level.promise.parse::<Model>() {
            return Err(mistake(field + ".promise", problem));
        }
    }
    let mut defaults = levels.iter().filter(|(_, level)| level.default);
    match (defaults.next(), defaults.next()) {
        (Some((first, _)), Some((second, _))) => Err(mistake(
            format!("client.isolation.{second}.default"),
            format!("{first} is the default, too: choose one level"),
        )),
        _ => Ok(()),
    }
}
