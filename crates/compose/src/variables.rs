//! Replaces `$NAME`, `${NAME}` and the forms with a default, an alternative or an error.

use std::collections::{BTreeMap, BTreeSet};

use crate::ignored;
use crate::model::Unapplied;
use crate::source::{MAX_BYTES, Place, Result};
use crate::yaml::{MAX_EXPANDED, Node, Value};

/// Environment variables by name.
pub type Variables = BTreeMap<String, String>;

/// Deepest nesting of defaults.
const MAX_DEPTH: usize = 20;

/// The project's variables, and the remarks that reading it collects.
#[derive(Default)]
pub struct Context {
    pub variables: Variables,
    pub ignored: BTreeSet<String>,
    pub unapplied: BTreeMap<String, Unapplied>,
    pub warnings: BTreeSet<String>,
    /// The project's variables that the file uses.
    pub used: Variables,
    /// Names of the variables that the file uses, but that have no value.
    pub unset: BTreeSet<String>,
    /// The assignments of `env_file`.
    pub from_files: Vec<(String, String)>,
    /// Bytes that variables have inserted.
    inserted: usize,
}

impl Context {
    /// Lists a key as ignored if it is one of the words of `harmless`, and refuses it otherwise.
    pub fn other(&mut self, parent: &str, key: &str, node: &Node, harmless: &str) -> Result<()> {
        if !harmless.split_whitespace().any(|known| known == key) {
            return Err(node.wrong(format!(
                "the key '{parent}{key}' is not supported: correct or remove it"
            )));
        }

        let key = format!("{parent}{key}");
        let is_off = node.items().is_empty() || matches!(node.flag(), Ok(false));
        if let Some(consequence) = ignored::consequence(&key).filter(|_| !is_off) {
            let place = node.place.clone();
            self.unapplied
                .entry(key)
                .or_insert(Unapplied { place, consequence });
        } else {
            self.ignored.insert(key);
        }
        Ok(())
    }

    /// Replaces the variables in all values. Keys stay as they are.
    pub fn interpolate(&mut self, node: &mut Node) -> Result<()> {
        match &mut node.value {
            Value::Null => {}
            Value::Text(text) => *text = self.expand(text, &node.place, &[], 0)?,
            Value::List(items) => items
                .iter_mut()
                .try_for_each(|item| self.interpolate(item))?,
            Value::Map(all) => all
                .iter_mut()
                .try_for_each(|(_, node)| self.interpolate(node))?,
        }
        Ok(())
    }

    /// Replaces the variables in a text. `more` supplies those that the project lacks.
    pub fn expand(
        &mut self,
        mut text: &str,
        place: &Place,
        more: &[&Variables],
        depth: usize,
    ) -> Result<String> {
        let malformed = || {
            place.wrong("write a variable as ${NAME} or ${NAME:-default}, and a dollar sign as $$")
        };
        if depth > MAX_DEPTH {
            return Err(place.wrong(format!("nest variables at most {MAX_DEPTH} levels deep")));
        }
        let mut out = String::new();
        while let Some((before, after)) = text.split_once('$') {
            out += before;
            let (name, rule);
            if let Some(inside) = after.strip_prefix('{') {
                let end = closing(inside).ok_or_else(malformed)?;
                (name, rule) = split_name(&inside[..end]).ok_or_else(malformed)?;
                text = &inside[end + 1..];
            } else if let Some(split) = split_name(after) {
                ((name, text), rule) = (split, "");
            } else {
                out.push('$');
                text = after.strip_prefix('$').unwrap_or(after);
                continue;
            }
            let value = (self.look_up(name))
                .or_else(|| more.iter().find_map(|more| more.get(name)).cloned())
                .filter(|value| !(rule.starts_with(':') && value.is_empty()));
            let operator = rule.strip_prefix(':').unwrap_or(rule).split_at_checked(1);
            let value = match (operator, value) {
                (_, value) if rule.is_empty() => value.unwrap_or_else(|| {
                    self.warnings
                        .insert(format!("the variable {name} is not set, so it is empty"));
                    String::new()
                }),
                (Some(("-" | "?", _)), Some(value)) => value,
                (Some(("-", word)), None) | (Some(("+", word)), Some(_)) => {
                    self.expand(word, place, more, depth + 1)?
                }
                (Some(("+", _)), None) => String::new(),
                (Some(("?", why)), None) => {
                    let problem =
                        format!("set the variable {name} in your shell or in .env: {why}");
                    return Err(place.wrong(problem.trim_end_matches([':', ' '])));
                }
                _ => return Err(malformed()),
            };
            out += &value;
            self.inserted += value.len();
            if out.len() > MAX_BYTES || self.inserted > MAX_EXPANDED {
                return Err(
                    place.wrong("variables may expand to 1 MiB in a value, and to 32 MiB in all")
                );
            }
        }
        Ok(out + text)
    }

    /// Reads `environment` or `args`. A name without a value takes that of the project, if there is one.
    pub fn assignments(&mut self, node: &Node) -> Result<BTreeMap<String, Option<String>>> {
        let mut all = BTreeMap::new();
        for (name, node) in node.pairs()? {
            let value = if node.is_null() {
                self.look_up(&name)
            } else {
                Some(node.text()?.to_owned())
            };
            all.insert(name, value);
        }
        Ok(all)
    }

    /// Returns the value of a variable of the project, and notes that the file uses the variable.
    pub fn look_up(&mut self, name: &str) -> Option<String> {
        let value = self.variables.get(name).cloned();
        if let Some(value) = &value {
            self.used.insert(name.into(), value.clone());
        } else {
            self.unset.insert(name.into());
        }
        value
    }
}

/// Returns the assignments that have a value.
pub fn with_values(all: &BTreeMap<String, Option<String>>) -> Variables {
    all.iter()
        .filter_map(|(name, value)| Some((name.clone(), value.clone()?)))
        .collect()
}

fn split_name(text: &str) -> Option<(&str, &str)> {
    text.strip_prefix(|first: char| first.is_ascii_alphabetic() || first == '_')?;
    let end = text.find(|sign: char| !sign.is_ascii_alphanumeric() && sign != '_');
    Some(text.split_at(end.unwrap_or(text.len())))
}

/// Returns the position of the brace that closes one which stands before the text.
fn closing(text: &str) -> Option<usize> {
    let mut open = 1;
    text.bytes().position(|byte| {
        open += i32::from(byte == b'{') - i32::from(byte == b'}');
        open == 0
    })
}
