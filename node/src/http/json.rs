//! JSON replies that share long texts with the state. The node writes them piece by piece, as the
//! client takes them. So a client that does not read costs little memory, however large its reply
//! is.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;

use crate::kv::{Data, List};

/// Texts with fewer bytes are copied, because sharing them would cost as much.
const SHORT: usize = 256;

/// A JSON value that can share long texts.
pub(super) enum Json {
    /// A value without long texts.
    Small(serde_json::Value),
    /// A text, shared if it is long.
    Text(Arc<str>),
    /// A list of texts, each shared if it is long.
    Texts(List),
    /// An array.
    Array(Vec<Json>),
    /// An object.
    Object(BTreeMap<&'static str, Json>),
}

impl Json {
    /// Creates an object with these fields.
    pub(super) fn object<const N: usize>(fields: [(&'static str, Json); N]) -> Json {
        Json::Object(BTreeMap::from(fields))
    }

    /// Adds a field to an object. Leaves any other value unchanged.
    pub(super) fn set(&mut self, name: &'static str, value: impl Into<Json>) {
        let value = value.into();
        match self {
            Json::Object(fields) => {
                fields.insert(name, value);
            }
            // Objects from `json!` contain no long texts, and no caller adds one to them.
            Json::Small(fields) => {
                if let Json::Small(value) = value {
                    fields[name] = value;
                }
            }
            _ => {}
        }
    }
}

impl<T: Into<serde_json::Value>> From<T> for Json {
    fn from(value: T) -> Json {
        Json::Small(value.into())
    }
}

impl From<&Data> for Json {
    fn from(data: &Data) -> Json {
        match data {
            Data::Text(text) => Json::Text(text.clone()),
            Data::List(items) => Json::Texts(items.clone()),
        }
    }
}

/// The bytes of a reply. Long texts in it stay shared.
#[derive(Default)]
pub(super) struct Content {
    /// All bytes except the shared texts.
    own: Vec<u8>,
    /// The shared texts, each with its position in `own`.
    shared: Vec<(usize, Arc<str>)>,
    /// Progress of [`Content::piece`]: the position in `own`, the number of finished texts, and the
    /// position in the next text.
    at: (usize, usize, usize),
}

impl Content {
    /// Appends `text` unchanged.
    pub(super) fn raw(mut self, text: &str) -> Content {
        self.own.extend_from_slice(text.as_bytes());
        self
    }

    /// Appends a JSON value.
    pub(super) fn json(mut self, json: &Json) -> Content {
        self.add(json);
        self
    }

    /// Returns the length of the whole reply in bytes. O(bytes).
    pub(super) fn length(&self) -> usize {
        let texts = self.shared.iter().map(|(_, text)| escaped_length(text));
        self.own.len() + texts.sum::<usize>()
    }

    /// Returns how many bytes of memory this reply uses apart from the texts that it shares
    /// with the store.
    pub(super) fn own_bytes(&self) -> usize {
        self.own.len() + self.shared.len() * size_of::<(usize, Arc<str>)>()
    }

    /// Returns the texts that this reply shares with the store.
    pub(super) fn shared(&self) -> impl Iterator<Item = &Arc<str>> {
        self.shared.iter().map(|(_, text)| text)
    }

    /// Returns the next bytes, or none at the end. There are about `size` of them, but up to six
    /// times as many if characters are escaped.
    pub(super) fn piece(&mut self, size: usize) -> Vec<u8> {
        let mut piece = Vec::with_capacity(size);
        let (mut own, mut text, mut within) = self.at;
        while piece.len() < size {
            let next = self.shared.get(text);
            let upto = next.map_or(self.own.len(), |(place, _)| *place);
            if own < upto {
                let end = upto.min(own + size - piece.len());
                piece.extend_from_slice(&self.own[own..end]);
                own = end;
            } else if let Some((_, shared)) = next {
                let end = shared.ceil_char_boundary(within + size - piece.len());
                escape(&mut piece, &shared[within..end]);
                within = end;
                if within == shared.len() {
                    (text, within) = (text + 1, 0);
                }
            } else {
                break;
            }
        }
        self.at = (own, text, within);
        piece
    }

    fn add(&mut self, json: &Json) {
        match json {
            // Writing to memory cannot fail, and JSON can represent all of these values.
            Json::Small(value) => drop(serde_json::to_writer(&mut self.own, value)),
            Json::Text(text) => self.text(text),
            Json::Texts(items) => self.array(items.iter(), Content::text),
            Json::Array(items) => self.array(items.iter(), Content::add),
            Json::Object(fields) => {
                for (number, (name, value)) in fields.iter().enumerate() {
                    let before = if number == 0 { '{' } else { ',' };
                    let _ = write!(self.own, "{before}\"{name}\":");
                    self.add(value);
                }
                self.own.extend_from_slice(match fields.is_empty() {
                    true => b"{}",
                    false => b"}",
                });
            }
        }
    }

    fn array<'a, T: 'a>(
        &mut self,
        items: impl Iterator<Item = &'a T>,
        add: impl Fn(&mut Content, &T),
    ) {
        self.own.push(b'[');
        for (number, item) in items.enumerate() {
            if number > 0 {
                self.own.push(b',');
            }
            add(self, item);
        }
        self.own.push(b']');
    }

    fn text(&mut self, text: &Arc<str>) {
        self.own.push(b'"');
        match text.len() {
            ..SHORT => escape(&mut self.own, text),
            _ => self.shared.push((self.own.len(), text.clone())),
        }
        self.own.push(b'"');
    }
}

/// Appends `text` to `out`, escaped for a JSON string but without the quotes.
pub(super) fn escape(out: &mut Vec<u8>, text: &str) {
    for piece in text.as_bytes().chunks(64) {
        // The compiler makes this loop compare many bytes at a time, because it has no early end.
        match piece.iter().fold(false, |any, &byte| {
            any | (byte < 0x20) | (byte == b'"') | (byte == b'\\')
        }) {
            true => escape_bytes(out, piece),
            false => out.extend_from_slice(piece),
        }
    }
}

fn escape_bytes(out: &mut Vec<u8>, mut rest: &[u8]) {
    while let Some(plain) = rest.iter().position(|&byte| escaped(byte) > 1) {
        out.extend_from_slice(&rest[..plain]);
        let byte = rest[plain];
        match byte {
            b'"' | b'\\' => out.extend_from_slice(&[b'\\', byte]),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            // Writing to memory cannot fail.
            _ => drop(write!(out, "\\u{byte:04x}")),
        }
        rest = &rest[plain + 1..];
    }
    out.extend_from_slice(rest);
}

/// Returns how many bytes `byte` takes in a JSON string.
fn escaped(byte: u8) -> usize {
    match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        0..0x20 => 6,
        _ => 1,
    }
}

fn escaped_length(text: &str) -> usize {
    text.bytes().map(escaped).sum()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn written(mut content: Content, size: usize) -> Vec<u8> {
        let mut all = Vec::new();
        loop {
            let piece = content.piece(size);
            if piece.is_empty() {
                return all;
            }
            assert!(piece.len() < 6 * size + 6, "{} bytes", piece.len());
            all.extend(piece);
        }
    }

    proptest! {
        #[test]
        fn every_text_arrives_as_it_was_in_pieces_of_any_size(
            texts in proptest::collection::vec("(\\PC|[\0-\x7f]){0,400}", 0..4),
            size in 1..900_usize,
        ) {
            let items: Vec<Arc<str>> = texts.iter().map(|text| text.as_str().into()).collect();
            let json = Json::object([
                ("each", Json::Array(items.iter().cloned().map(Json::Text).collect())),
                ("list", Json::Texts(items.into_iter().collect())),
                ("nothing", Json::Object(BTreeMap::new())),
                ("small", json!({ "texts": texts }).into()),
            ]);
            let content = Content::default().json(&json);
            let length = content.length();
            let bytes = written(content, size);
            prop_assert_eq!(bytes.len(), length);
            let read: serde_json::Value = serde_json::from_slice(&bytes).unwrap();
            let expect = json!({ "each": texts, "list": texts, "nothing": {}, "small": { "texts": texts } });
            prop_assert_eq!(read, expect);
        }
    }

    #[test]
    fn long_texts_are_shared_and_not_copied() {
        let text: Arc<str> = "v".repeat(1 << 20).into();
        let content = Content::default().json(&Json::Text(text.clone()));
        assert!(content.own_bytes() < 100);
        assert!(content.shared().all(|shared| Arc::ptr_eq(shared, &text)));
        assert_eq!(written(content, 4096).len(), (1 << 20) + 2);
    }
}
