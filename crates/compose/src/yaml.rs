//! A YAML document as a tree whose values know their line, with aliases and merge keys resolved.
//!
//! Compose parses with a port of libyaml, which accepts indentation that YAML 1.2 forbids. So this module uses one too.

use std::collections::{BTreeSet, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use libyaml_safer::{EventData, Parser, ScalarStyle};

use crate::source::{self, Error, Place, Result};

/// Most bytes of memory that a document may take once its aliases are expanded.
pub const MAX_EXPANDED: usize = 32 << 20;
/// Deepest nesting of lists and mappings.
const MAX_DEPTH: usize = 50;

/// A value with its place. In a mapping, that is the place of its key.
#[derive(Clone)]
pub struct Node {
    pub place: Place,
    pub value: Value,
    /// True with the tag `!override` or `!reset`: `extends` does not merge it.
    pub replaces: bool,
}

#[derive(Clone)]
pub enum Value {
    Null,
    Text(String),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

impl Node {
    pub fn wrong(&self, problem: impl std::fmt::Display) -> Error {
        self.place.wrong(problem)
    }

    /// Returns another value at the same place.
    pub fn with(&self, value: Value) -> Node {
        Node {
            place: self.place.clone(),
            value,
            replaces: false,
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub fn text(&self) -> Result<&str> {
        match &self.value {
            Value::Text(text) => Ok(text),
            _ => {
                Err(self.wrong("expected a text: put quotes around one that has ': ' or brackets"))
            }
        }
    }

    /// Returns the text unless it is empty, as it is after an unset variable.
    pub fn filled(&self) -> Result<Option<String>> {
        Ok(Some(self.text()?.to_owned()).filter(|text| !text.is_empty()))
    }

    pub fn parse<T: FromStr>(&self, expected: &str) -> Result<T> {
        let text = self.text()?;
        text.parse()
            .map_err(|_| self.wrong(format!("expected {expected}, not '{text}'")))
    }

    pub fn flag(&self) -> Result<bool> {
        match self.text()?.to_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Ok(true),
            "false" | "no" | "n" | "off" => Ok(false),
            other => Err(self.wrong(format!("expected true or false, not '{other}'"))),
        }
    }

    pub fn duration(&self) -> Result<Duration> {
        self.parse::<humantime::Duration>("a time such as 1m30s")
            .map(Into::into)
    }

    /// Returns the items of a list. A single value counts as a list of one.
    pub fn items(&self) -> &[Node] {
        match &self.value {
            Value::Null => &[],
            Value::List(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    pub fn texts(&self) -> Result<Vec<String>> {
        self.items()
            .iter()
            .map(|item| item.text().map(String::from))
            .collect()
    }

    pub fn entries(&self) -> Result<&[(String, Node)]> {
        match &self.value {
            Value::Null => Ok(&[]),
            Value::Map(entries) => Ok(entries),
            _ => Err(self.wrong("expected lines of the form 'key: value'")),
        }
    }

    /// Returns the entries that say something: without extensions (`x-`) and empty values.
    pub fn fields(&self) -> Result<impl Iterator<Item = (&str, &Node)>> {
        let all = self
            .entries()?
            .iter()
            .map(|(key, node)| (key.as_str(), node));
        Ok(all.filter(|(key, node)| !key.starts_with("x-") && !node.is_null()))
    }

    pub fn get(&self, key: &str) -> Option<&Node> {
        let mut entries = self.entries().ok()?.iter();
        entries.find_map(|(name, node)| (name == key).then_some(node))
    }

    pub fn need(&self, key: &str) -> Result<&Node> {
        self.get(key)
            .ok_or_else(|| self.wrong(format!("add the key '{key}'")))
    }

    /// Returns the entries of a mapping that may be written as a list of `KEY` or `KEY=VALUE`.
    pub fn pairs(&self) -> Result<Vec<(String, Node)>> {
        let Value::List(items) = &self.value else {
            return Ok(self.entries()?.to_vec());
        };
        let pair = |item: &Node| {
            Ok(match item.text()?.split_once('=') {
                Some((key, text)) => (key.into(), item.with(Value::Text(text.into()))),
                None => (item.text()?.into(), item.with(Value::Null)),
            })
        };
        items.iter().map(pair).collect()
    }

    /// Returns its size in bytes, and its depth.
    fn extent(&self) -> (usize, usize) {
        let add = |(bytes, depth): (usize, usize), (key, node): (usize, &Node)| {
            let (more, below) = node.extent();
            (bytes + key + more, depth.max(below + 1))
        };
        let own = size_of::<Node>();
        match &self.value {
            Value::Null => (own, 0),
            Value::Text(text) => (own + text.len(), 0),
            Value::List(items) => items.iter().map(|item| (0, item)).fold((own, 0), add),
            Value::Map(all) => all
                .iter()
                .map(|(key, node)| (key.len(), node))
                .fold((own, 0), add),
        }
    }
}

/// Text that is copied from a web page often has these.
const NO_BREAK_SPACE: char = '\u{a0}';
const REPLACE_SPACE: &str = "replace the no-break spaces (U+00A0) in this line with spaces";

/// Reads the only document of a file.
pub fn read(path: &Path) -> Result<Node> {
    let text = source::text(path)?;
    let mut parser = Parser::new();
    parser.set_input(text.as_bytes());
    let mut reader = Reader {
        parser,
        text: &text,
        file: path.into(),
        anchors: HashMap::new(),
        copied: 0,
    };
    let root = reader.next(0)?;
    let root = root.ok_or_else(|| reader.place(0).wrong("the file is empty: add 'services'"))?;
    while let Some(more) = reader.next(0)? {
        if !more.is_null() {
            return Err(more.wrong("a second YAML document begins here: merge it into the first"));
        }
    }
    Ok(root)
}

struct Reader<'a> {
    parser: Parser<&'a [u8]>,
    text: &'a str,
    file: Arc<Path>,
    anchors: HashMap<String, Node>,
    /// Bytes that anchors and aliases have copied.
    copied: usize,
}

impl Reader<'_> {
    fn place(&self, lines_before: u64) -> Place {
        Place {
            file: self.file.clone(),
            line: lines_before as usize + 1,
        }
    }

    /// Reads a value. `None` at the end of a list, a mapping or the file.
    fn next(&mut self, depth: usize) -> Result<Option<Node>> {
        // The parser panics at a tag before a comma, as in `[test, !, -e, lock]`.
        let event = catch_unwind(AssertUnwindSafe(|| self.parser.parse())).map_err(|_| {
            let file = self.file.display();
            Error::Wrong(format!(
                "{file} is not valid YAML: put quotes around each text that begins with '!'"
            ))
        })?;
        let event = event.map_err(|error| {
            let place = self.place(error.problem_mark().map_or(0, |mark| mark.line));
            let line = self.text.lines().nth(place.line - 1).unwrap_or_default();
            let problem = if line.trim_start_matches(' ').starts_with('\t') {
                "indent with spaces, not with tabs"
            } else if line.contains(NO_BREAK_SPACE) {
                REPLACE_SPACE
            } else {
                error.problem()
            };
            place.wrong(format!("this is not valid YAML: {problem}"))
        })?;
        let place = self.place(event.start_mark.line);
        self.within_limits(&place, (0, 0), depth)?;
        let (value, anchor, tag) = match event.data {
            EventData::StreamStart { .. }
            | EventData::DocumentStart { .. }
            | EventData::DocumentEnd { .. } => {
                return self.next(depth);
            }
            EventData::StreamEnd | EventData::SequenceEnd | EventData::MappingEnd => {
                return Ok(None);
            }
            EventData::Alias { anchor } => {
                let unknown =
                    || place.wrong(format!("define the anchor &{anchor} above its alias"));
                let node = self.anchors.get(&anchor).ok_or_else(unknown)?.clone();
                self.within_limits(&place, node.extent(), depth)?;
                return Ok(Some(node));
            }
            EventData::Scalar {
                anchor,
                tag,
                value,
                style,
                ..
            } => {
                let is_text =
                    style != ScalarStyle::Plain || tag.as_deref() == Some("tag:yaml.org,2002:str");
                (
                    if is_text {
                        Value::Text(value)
                    } else {
                        plain(value)
                    },
                    anchor,
                    tag,
                )
            }
            EventData::SequenceStart { anchor, tag, .. } => {
                let items = std::iter::from_fn(|| self.next(depth + 1).transpose());
                (Value::List(items.collect::<Result<_>>()?), anchor, tag)
            }
            EventData::MappingStart { anchor, tag, .. } => (self.mapping(depth + 1)?, anchor, tag),
        };
        let (value, replaces) = match tag.as_deref() {
            Some("!reset") => (Value::Null, true),
            tag => (value, tag == Some("!override")),
        };
        let node = Node {
            place,
            value,
            replaces,
        };
        if let Some(anchor) = anchor {
            self.within_limits(&node.place, node.extent(), depth)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(Some(node))
    }

    fn within_limits(
        &mut self,
        place: &Place,
        (bytes, below): (usize, usize),
        depth: usize,
    ) -> Result<()> {
        self.copied += bytes;
        if self.copied > MAX_EXPANDED {
            return Err(place.wrong("the aliases expand to more than 32 MiB: nest fewer of them"));
        }
        if depth + below > MAX_DEPTH {
            return Err(place.wrong(format!("nest values at most {MAX_DEPTH} levels deep")));
        }
        Ok(())
    }

    fn mapping(&mut self, depth: usize) -> Result<Value> {
        let (mut entries, mut merged, mut keys) = (Vec::new(), Vec::new(), BTreeSet::new());
        while let Some(key) = self.next(depth)? {
            let name = key.text()?.to_owned();
            if name.starts_with(NO_BREAK_SPACE) {
                return Err(key.wrong(REPLACE_SPACE));
            }
            let node = self
                .next(depth)?
                .ok_or_else(|| key.wrong("give this key a value"))?;
            if name == "<<" {
                for base in node.items() {
                    merged.extend_from_slice(base.entries()?);
                }
            } else if keys.insert(name.clone()) {
                entries.push((
                    name,
                    Node {
                        place: key.place,
                        ..node
                    },
                ));
            } else {
                return Err(key.wrong(format!("the key '{name}' stands twice: remove one")));
            }
        }
        entries.extend(
            merged
                .into_iter()
                .filter(|(name, _)| keys.insert(name.clone())),
        );
        Ok(Value::Map(entries))
    }
}

/// Compose reads a scalar without quotes as a number if it can, and prints it again. So a container sees `1.10` as `1.1`.
fn plain(text: String) -> Value {
    match text.as_str() {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "True" | "TRUE" | "False" | "FALSE" => Value::Text(text.to_lowercase()),
        _ => Value::Text(number(&text).unwrap_or(text)),
    }
}

fn number(text: &str) -> Option<String> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    unsigned.strip_prefix(|first: char| first.is_ascii_digit() || first == '.')?;
    let sign = if text.starts_with('-') { "-" } else { "" };
    let digits = unsigned.replace('_', "").to_lowercase();
    let (rest, radix) = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)]
        .into_iter()
        .find_map(|(prefix, radix)| Some((digits.strip_prefix(prefix)?, radix)))?;
    if let Ok(whole) = u64::from_str_radix(rest, radix) {
        return Some(format!("{sign}{whole}"));
    }
    let float = digits
        .parse::<f64>()
        .ok()
        .filter(|float| float.is_finite())?;
    let scientific = format!("{float:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;
    Some(match exponent.parse::<i32>().ok()? {
        -4..6 => format!("{sign}{float}"),
        exponent => format!("{sign}{mantissa}e{exponent:+03}"),
    })
}
