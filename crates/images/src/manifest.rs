//! The JSON documents of an image, as far as Ordeal reads them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};

use crate::{Digest, Error, Result};

/// Largest document, in bytes. Registries have the same limit for manifests.
pub(crate) const LARGEST: u64 = 4 << 20;

/// Defaults of an image's containers. An empty one is not set.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Config {
    /// `USER` or `USER:GROUP`.
    #[serde(deserialize_with = "or_null")]
    pub user: String,
    /// Variables as `NAME=VALUE`.
    #[serde(deserialize_with = "or_null")]
    pub env: Vec<String>,
    /// Words before the command.
    #[serde(deserialize_with = "or_null")]
    pub entrypoint: Vec<String>,
    /// The command.
    #[serde(deserialize_with = "or_null")]
    pub cmd: Vec<String>,
    /// The working directory.
    #[serde(deserialize_with = "or_null")]
    pub working_dir: String,
    /// Name or number of the signal that ends a container.
    #[serde(deserialize_with = "or_null")]
    pub stop_signal: String,
    #[serde(deserialize_with = "or_null")]
    volumes: BTreeMap<String, serde_json::Value>,
    #[serde(deserialize_with = "or_null")]
    exposed_ports: BTreeMap<String, serde_json::Value>,
    #[serde(deserialize_with = "or_null")]
    shell: Vec<String>,
    #[serde(deserialize_with = "or_null")]
    healthcheck: Health,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Health {
    #[serde(rename = "Test")]
    test: Option<Vec<String>>,
    #[serde(rename = "StartPeriod")]
    start_period_ns: Option<u64>,
}

impl Config {
    /// Returns the paths at which each container gets a volume.
    pub fn volumes(&self) -> impl Iterator<Item = &String> {
        self.volumes.keys()
    }

    /// Returns the TCP ports of the image's `EXPOSE`.
    pub fn ports(&self) -> impl Iterator<Item = u16> {
        self.exposed_ports
            .keys()
            .filter_map(|port| port.trim_end_matches("/tcp").parse().ok())
    }

    /// Returns the time that the image's `HEALTHCHECK` allows for a start.
    pub fn start_period(&self) -> Duration {
        Duration::from_nanos(self.healthcheck.start_period_ns.unwrap_or_default())
    }

    /// Returns the command of the image's `HEALTHCHECK`.
    pub fn health(&self) -> Option<Vec<String>> {
        let (kind, words) = self.healthcheck.test.as_ref()?.split_first()?;
        let shell = match kind.as_str() {
            "CMD" => Vec::new(),
            "CMD-SHELL" if self.shell.is_empty() => vec!["/bin/sh".into(), "-c".into()],
            "CMD-SHELL" => self.shell.clone(),
            _ => return None,
        };
        Some([&shell, words].concat())
    }
}

/// Go writes empty lists and maps as `null`.
fn or_null<'a, D: Deserializer<'a>, T: Default + Deserialize<'a>>(
    from: D,
) -> std::result::Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// The document whose digest is the image's ID.
#[derive(Deserialize)]
pub(crate) struct Configuration {
    #[serde(flatten)]
    pub(crate) platform: Platform,
    pub(crate) config: Option<Config>,
    pub(crate) rootfs: Layers,
}

#[derive(Deserialize)]
pub(crate) struct Layers {
    /// Digests of the layers without compression, the lowest first.
    #[serde(default, deserialize_with = "or_null")]
    pub(crate) diff_ids: Vec<Digest>,
}

#[derive(Deserialize)]
pub(crate) struct Platform {
    os: String,
    architecture: String,
}

impl Platform {
    pub(crate) fn check(&self) -> Result<()> {
        let here = match std::env::consts::ARCH {
            "x86_64" => "linux/amd64",
            _ => "linux/arm64",
        };
        match format!("{}/{}", self.os, self.architecture) {
            its if its == here => Ok(()),
            its => Err(Error::Unavailable(format!(
                "it is for {}, and this machine is {here}: build or pull it with --platform {here}",
                its.escape_debug()
            ))),
        }
    }
}

/// A manifest, or an index of manifests.
#[derive(Deserialize)]
pub(crate) struct Manifest {
    #[serde(default, deserialize_with = "or_null")]
    pub(crate) manifests: Vec<Descriptor>,
    pub(crate) config: Option<Descriptor>,
    #[serde(default, deserialize_with = "or_null")]
    pub(crate) layers: Vec<Descriptor>,
}

#[derive(Deserialize)]
pub(crate) struct Descriptor {
    pub(crate) digest: Digest,
    pub(crate) size: u64,
    pub(crate) platform: Option<Platform>,
    #[serde(default, deserialize_with = "or_null")]
    annotations: BTreeMap<String, String>,
}

impl Descriptor {
    pub(crate) fn tags(&self) -> Vec<String> {
        let keys = [
            "io.containerd.image.name",
            "org.opencontainers.image.ref.name",
        ];
        let tags = keys.iter().filter_map(|key| self.annotations.get(*key));
        tags.cloned().collect()
    }
}

/// Entry of `manifest.json` in an archive of `docker save`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Saved {
    pub(crate) config: String,
    #[serde(default, deserialize_with = "or_null")]
    pub(crate) repo_tags: Vec<String>,
    #[serde(default, deserialize_with = "or_null")]
    pub(crate) layers: Vec<String>,
}

/// Reads a document, and returns it with its digest.
pub(crate) fn read<T: DeserializeOwned>(
    what: &str,
    path: &Path,
    expected: Option<&Digest>,
) -> Result<(T, Digest)> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(LARGEST + 1).read_to_end(&mut bytes));
    let length =
        read.map_err(|error| Error::damaged(format!("{what} cannot be read ({error})")))?;
    if length as u64 > LARGEST {
        return Err(Error::damaged(format!("{what} has more than 4 MiB")));
    }
    let digest = Digest::of(&bytes);
    expected.map_or(Ok(()), |expected| expected.check(what, &digest))?;
    let malformed = |error| Error::damaged(format!("{what} is malformed ({error})"));
    Ok((serde_json::from_slice(&bytes).map_err(malformed)?, digest))
}
