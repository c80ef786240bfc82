//! Lines of the fields of a system file. Every message about a field finds its line here, also long after the reading.

use std::ops::Range;
use std::sync::Arc;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use console::exit::{self, Error};

/// Text of a system file. Lines that were translated from a Compose file follow its own.
#[derive(Debug, Default)]
pub(super) struct Source {
    pub file: String,
    pub text: String,
    /// Position of each translated piece, and the `FILE:LINE` that it came from.
    pub translated: Vec<(usize, String)>,
}

impl Source {
    /// Returns `FILE:LINE` for a position.
    pub fn place(&self, at: usize) -> String {
        match self.translated.iter().rfind(|(begin, _)| *begin <= at) {
            Some((_, origin)) => origin.clone(),
            None => format!(
                "{}:{}",
                self.file,
                1 + self.text[..at].matches('\n').count()
            ),
        }
    }
}

/// Text of a file, and where its fields stand once a variant is laid over it.
#[derive(Clone, Debug, Default)]
pub struct Places {
    source: Arc<Source>,
    /// Each field, such as `node.command`, with the place of its key.
    keys: Vec<(String, Range<usize>)>,
    /// Each value that is no table and no list, with its field.
    values: Vec<(String, Range<usize>)>,
}

impl Places {
    pub(super) fn new(source: &Arc<Source>, root: &DeTable<'_>) -> Places {
        let mut places = Places {
            source: source.clone(),
            ..Places::default()
        };
        places.add_table("", root);
        places.values.sort_by_key(|(_, at)| at.start);
        places
    }

    fn add_table(&mut self, prefix: &str, table: &DeTable<'_>) {
        for (key, value) in table {
            let field = format!("{prefix}{}", key.get_ref());
            self.add(&field, value);
            self.keys.push((field, key.span()));
        }
    }

    fn add(&mut self, field: &str, value: &Spanned<DeValue<'_>>) {
        match value.get_ref() {
            DeValue::Table(table) => self.add_table(&format!("{field}."), table),
            DeValue::Array(items) => items.iter().for_each(|item| self.add(field, item)),
            _ => self.values.push((field.into(), value.span())),
        }
    }

    /// Returns the position of a word within a field. Without the word it is that of the field, or of the last table
    /// on the way to it that exists.
    pub(super) fn position(&self, field: &str, word: Option<&str>) -> usize {
        let is_within = |inner: &str, outer: &str| {
            (inner.strip_prefix(outer)).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        let all = self.values.iter().chain(&self.keys);
        let mut texts = (all.filter(|(own, _)| is_within(own, field)))
            .filter_map(|(_, at)| Some((at.start, self.source.text.get(at.clone())?)));
        let exact = word.and_then(|word| {
            let whole = (texts.clone()).find(|(_, text)| text.trim_matches(['"', '\'']) == word);
            let part = || texts.find_map(|(at, text)| Some(at + text.find(word)?));
            whole.map(|(at, _)| at).or_else(part)
        });
        let around = self.keys.iter().filter(|(own, _)| is_within(field, own));
        let nearest = around.max_by_key(|(own, _)| own.len());
        exact.or(nearest.map(|(_, at)| at.start)).unwrap_or(0)
    }

    /// Returns `FILE:LINE` for a word within a field.
    pub fn of(&self, field: &str, word: Option<&str>) -> String {
        self.source.place(self.position(field, word))
    }

    /// Returns `FILE:LINE` for a field that each table of a list has, in the table with this index.
    pub fn of_item(&self, field: &str, index: usize) -> String {
        let key = self.keys.iter().filter(|(own, _)| own == field).nth(index);
        key.map_or_else(
            || self.of(field, None),
            |(_, at)| self.source.place(at.start),
        )
    }

    /// Returns true if the value of a field comes from a Compose file.
    pub fn is_translated(&self, field: &str) -> bool {
        let own_end = self
            .source
            .translated
            .first()
            .map_or(usize::MAX, |(begin, _)| *begin);
        self.values
            .iter()
            .any(|(own, at)| own == field && at.start >= own_end)
    }

    /// Returns true if the file has this text anywhere.
    pub fn mentions(&self, text: &str) -> bool {
        self.source.text.contains(text)
    }

    /// Refuses the file because of a field: exit code 65.
    pub fn refuse(&self, field: &str, problem: &str) -> Error {
        let place = self.of(field, quoted(problem));
        Error::new(exit::DAMAGED, format!("{place}: {field}: {problem}"))
    }
}

/// Returns the first word that a message quotes. It is the one at fault.
pub(super) fn quoted(message: &str) -> Option<&str> {
    let (_, rest) = message.split_once(['\'', '"', '`'])?;
    Some(rest.split_once(['\'', '"', '`'])?.0).filter(|word| !word.is_empty())
}
