//! SHA-256 digests, by which the parts of an image name each other.

use std::fmt;
use std::io::{self, Read};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{Error, Result};

const PREFIX: &str = "sha256:";

/// `sha256:` and 64 hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Digest(String);

impl Digest {
    /// Computes the digest of some bytes.
    pub fn of(bytes: impl AsRef<[u8]>) -> Digest {
        Digest::finish(Sha256::new_with_prefix(bytes))
    }

    fn finish(hash: Sha256) -> Digest {
        let digits = hash.finalize().into_iter();
        Digest(digits.fold(PREFIX.into(), |text, byte| format!("{text}{byte:02x}")))
    }

    /// Returns the digits, which are safe as the name of a file.
    pub fn hex(&self) -> &str {
        &self.0[PREFIX.len()..]
    }

    pub(crate) fn check(&self, what: &str, found: &Digest) -> Result<()> {
        match self == found {
            true => Ok(()),
            false => Err(Error::damaged(format!(
                "{what} has the digest {found} instead of {self}"
            ))),
        }
    }
}

impl TryFrom<String> for Digest {
    type Error = String;

    fn try_from(text: String) -> std::result::Result<Digest, String> {
        let digits = text.strip_prefix(PREFIX).unwrap_or_default();
        match digits.len() == 64 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            true => Ok(Digest(text)),
            false => Err(format!("{text:?} is no SHA-256 digest")),
        }
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Computes the digest of all that is read through it.
pub(crate) struct Hashed<R>(R, Sha256);

impl<R> Hashed<R> {
    pub(crate) fn new(input: R) -> Hashed<R> {
        Hashed(input, Sha256::new())
    }

    pub(crate) fn digest(self) -> Digest {
        Digest::finish(self.1)
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        self.1.update(&buffer[..length]);
        Ok(length)
    }
}
