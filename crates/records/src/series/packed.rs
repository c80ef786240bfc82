//! Long lists in a journal or a page: JSON, deflated (RFC 1951) and in base64. Names of functions shrink to a fraction.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use miniz_oxide::{deflate, inflate};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Largest list that is unpacked.
const LARGEST_BYTES: usize = 512 << 20;

/// A value that never changes, so that it is packed only once.
pub struct Packed<T> {
    value: Arc<T>,
    text: Arc<str>,
}

impl<T: Serialize> Packed<T> {
    pub fn new(value: Arc<T>) -> Packed<T> {
        let text = pack(&value).into();
        Packed { value, text }
    }

    /// Returns the packed form.
    pub fn text(&self) -> &str {
        &self.text
    }
}

/// Packs a field that has `#[serde(with = "packed")]`.
pub fn serialize<T: Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&pack(value))
}

/// Unpacks such a field.
pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    unpack(&String::deserialize(deserializer)?).map_err(D::Error::custom)
}

fn pack(value: &impl Serialize) -> String {
    let json = serde_json::to_vec(value).unwrap_or_default();
    STANDARD.encode(deflate::compress_to_vec(&json, 6))
}

fn unpack<T: DeserializeOwned>(text: &str) -> Result<T, &'static str> {
    const PROBLEM: &str = "a packed list is unreadable, or larger than 512 MiB";

    let bytes = STANDARD.decode(text).map_err(|_| PROBLEM)?;
    let json = inflate::decompress_to_vec_with_limit(&bytes, LARGEST_BYTES).map_err(|_| PROBLEM)?;
    serde_json::from_slice(&json).map_err(|_| PROBLEM)
}

impl<T> Serialize for Packed<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Packed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Packed<T>, D::Error> {
        let text = String::deserialize(deserializer)?;
        Ok(Packed {
            value: Arc::new(unpack::<T>(&text).map_err(D::Error::custom)?),
            text: text.into(),
        })
    }
}

impl<T> Deref for Packed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Clone for Packed<T> {
    fn clone(&self) -> Packed<T> {
        Packed {
            value: Arc::clone(&self.value),
            text: Arc::clone(&self.text),
        }
    }
}

impl<T> PartialEq for Packed<T> {
    fn eq(&self, other: &Packed<T>) -> bool {
        self.text == other.text
    }
}

impl<T> fmt::Debug for Packed<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Packed({} bytes)", self.text.len())
    }
}
