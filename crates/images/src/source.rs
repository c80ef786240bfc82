//! Finds the configuration and the layers of an image in a directory or a registry.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::digest::Hashed;
use crate::manifest::{self, Configuration, Descriptor, Manifest, Platform, Saved};
use crate::{Digest, Error, Host, Result, unpack};

/// Docker has a similar limit.
const MOST_LAYERS: usize = 128;
/// Most indexes above a manifest.
const DEEPEST: usize = 4;
const PROGRESS_EVERY: Duration = Duration::from_secs(3);

/// Image that is not unpacked yet.
pub(crate) struct Packed {
    pub(crate) id: Digest,
    pub(crate) digest: Option<Digest>,
    pub(crate) configuration: Configuration,
    /// Files of the layers, each with its digest if a manifest names one.
    pub(crate) layers: Vec<(PathBuf, Option<Digest>)>,
}

impl Packed {
    /// Reads the configuration of an image with this number of layers.
    fn new(path: &Path, expected: Option<&Digest>, layers: usize) -> Result<Packed> {
        let (configuration, id): (Configuration, _) =
            manifest::read("its configuration", path, expected)?;
        configuration.platform.check()?;
        if layers > MOST_LAYERS {
            return Err(Error::damaged(format!(
                "it has more than {MOST_LAYERS} layers"
            )));
        }
        if layers != configuration.rootfs.diff_ids.len() {
            return Err(Error::damaged(
                "its manifest and its configuration list different layers",
            ));
        }
        Ok(Packed {
            id,
            digest: None,
            configuration,
            layers: Vec::new(),
        })
    }
}

/// Reads an OCI layout, or an unpacked archive of `docker save`.
pub(crate) fn directory(directory: &Path, tag: Option<&str>) -> Result<Packed> {
    let file = |name: &str| {
        let path = unpack::resolve(directory, name.as_ref()).ok();
        (path.filter(|path| path.is_file()))
            .ok_or_else(|| Error::damaged(format!("it lacks the file {name}")))
    };
    let Ok(list) = file("manifest.json") else {
        let index = file("index.json").map_err(|_| {
            Error::Damaged(
                "it has no manifest: name an OCI layout, or an archive of `docker save`".into(),
            )
        })?;
        let (mut index, _): (Manifest, _) = manifest::read("index.json", &index, None)?;
        index.manifests = tagged(index.manifests, tag, Descriptor::tags)?;
        return follow(index, &|_, part| {
            file(&format!("blobs/sha256/{}", part.digest.hex()))
        });
    };
    let (all, _) = manifest::read("manifest.json", &list, None)?;
    let saved = tagged(all, tag, |one: &Saved| one.repo_tags.clone())?.remove(0);
    let stem = saved
        .config
        .trim_end_matches(".json")
        .rsplit(['/', ':'])
        .next();
    let id = Digest::try_from(format!("sha256:{}", stem.unwrap_or_default())).ok();
    let mut packed = Packed::new(&file(&saved.config)?, id.as_ref(), saved.layers.len())?;
    for layer in &saved.layers {
        packed.layers.push((file(layer)?, None));
    }
    Ok(packed)
}

/// Keeps the entries of one image. It may have one for each platform.
fn tagged<T>(mut all: Vec<T>, tag: Option<&str>, tags: fn(&T) -> Vec<String>) -> Result<Vec<T>> {
    let known: Vec<String> = all.iter().flat_map(tags).collect();
    all.retain(|one| tag.is_none_or(|tag| tags(one).iter().any(|its| its == tag)));
    match all
        .first()
        .is_some_and(|first| all.iter().all(|one| tags(one) == tags(first)))
    {
        true => Ok(all),
        false => Err(Error::Missing(format!(
            "it has the tags {known:?}: choose one with PATH:TAG"
        ))),
    }
}

#[derive(Clone, Copy)]
enum Part {
    Manifest,
    Configuration,
    Layer { number: usize, of: usize },
}

/// Follows indexes to the image for this machine. `file` provides each part.
fn follow(
    mut manifest: Manifest,
    file: &dyn Fn(Part, &Descriptor) -> Result<PathBuf>,
) -> Result<Packed> {
    let fits = |one: &Descriptor| one.platform.as_ref().map_or(Ok(()), Platform::check);
    for _ in 0..DEEPEST {
        let Some(best) = manifest
            .manifests
            .iter()
            .min_by_key(|one| fits(one).is_err())
        else {
            break;
        };
        fits(best)?;
        (manifest, _) = manifest::read(
            "its manifest",
            &file(Part::Manifest, best)?,
            Some(&best.digest),
        )?;
    }
    let config =
        (manifest.config).ok_or_else(|| Error::damaged("it has no manifest of version 2"))?;
    let of = manifest.layers.len();
    let mut packed = Packed::new(
        &file(Part::Configuration, &config)?,
        Some(&config.digest),
        of,
    )?;
    let sizes = manifest.layers.iter().map(|layer| layer.size);
    if sizes.fold(0, u64::saturating_add) > unpack::MOST_BYTES {
        return Err(Error::damaged(unpack::TOO_LARGE));
    }
    for (number, layer) in (1..).zip(manifest.layers) {
        let path = file(Part::Layer { number, of }, &layer)?;
        packed.layers.push((path, Some(layer.digest)));
    }
    Ok(packed)
}

/// Returns the digest for which a reference stands in its registry now.
pub(crate) fn current_digest(reference: &str, host: &dyn Host) -> Result<Digest> {
    read_from(host.puller()?.args([reference, "manifest"]), |output| {
        let mut input = Hashed::new(output.take(manifest::LARGEST));
        io::copy(&mut input, &mut io::sink()).map_err(Error::damaged)?;
        Ok(input.digest())
    })
}

/// Pulls the parts of an image that the directory `blobs` lacks. Each moves there from `scratch` once it is verified.
pub(crate) fn registry(
    reference: &str,
    blobs: &Path,
    scratch: &Path,
    host: &dyn Host,
) -> Result<Packed> {
    let download = scratch.join("download");
    let pull = |arguments: &[&str], what: &str, most: u64| {
        let mut puller = host.puller()?;
        read_from(puller.arg(reference).args(arguments), |output| {
            let mut input = Hashed::new(Progress::new(output.take(most + 1), what, host));
            let copied = File::create(&download).and_then(|mut file| {
                let length = io::copy(&mut input, &mut file)?;
                file.sync_all().map(|()| length)
            });
            match copied.map_err(Error::cache)? > most {
                true => Err(Error::damaged(format!("{what} has more than {most} bytes"))),
                false => Ok(input.digest()),
            }
        })
    };
    pull(&["manifest"], "its manifest", manifest::LARGEST)?;
    let pinned = reference
        .split_once('@')
        .map(|(_, digest)| Digest::try_from(digest.to_owned()));
    let pinned = pinned.transpose().map_err(Error::damaged)?;
    let (top, digest) = manifest::read("its manifest", &download, pinned.as_ref())?;
    let packed = follow(top, &|part, Descriptor { digest, size, .. }| {
        let path = blobs.join(digest.hex());
        let (kind, what, most) = match part {
            _ if path.is_file() => return Ok(path),
            Part::Manifest => ("manifest", "its manifest".into(), manifest::LARGEST),
            Part::Configuration => ("blob", "its configuration".into(), manifest::LARGEST),
            Part::Layer { number, of } => {
                let what = format!("layer {number} of {of}");
                host.say(&format!("pulling {what}, {} MiB", size.div_ceil(1 << 20)));
                ("blob", what, *size)
            }
        };
        digest.check(&what, &pull(&[kind, &digest.to_string()], &what, most)?)?;
        fs::rename(&download, &path).map_err(Error::cache)?;
        Ok(path)
    })?;
    Ok(Packed {
        digest: Some(digest),
        ..packed
    })
}

/// Runs a command, and passes its output to `read`. If the command fails, its own message is the error.
pub(crate) fn read_from<T>(
    command: &mut Command,
    read: impl FnOnce(&mut dyn Read) -> Result<T>,
) -> Result<T> {
    let program = command.get_program().display().to_string();
    let cannot = |error| Error::Unavailable(format!("{program} cannot run: {error}"));
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().map_err(cannot)?;
    let result = read(child.stdout.as_mut().expect("it is piped"));
    if result.is_err() {
        // Ignore an error: it may have ended.
        let _ = child.kill();
    }
    let ended = child.wait_with_output().map_err(cannot)?;
    let said = String::from_utf8_lossy(&ended.stderr)
        .trim()
        .replace(char::is_control, " ");
    match ended.status.code() {
        Some(0) | None => result,
        Some(65) => Err(Error::Damaged(said)),
        Some(66) => Err(Error::Missing(said)),
        Some(_) => Err(Error::Unavailable(said)),
    }
}

/// Says from time to time how much was read through it.
pub(crate) struct Progress<'a, R> {
    input: R,
    what: &'a str,
    host: &'a dyn Host,
    bytes: usize,
    said: Instant,
}

impl<'a, R> Progress<'a, R> {
    pub(crate) fn new(input: R, what: &'a str, host: &'a dyn Host) -> Self {
        Progress {
            input,
            what,
            host,
            bytes: 0,
            said: Instant::now(),
        }
    }
}

impl<R: Read> Read for Progress<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        self.bytes += length;
        if self.said.elapsed() > PROGRESS_EVERY {
            self.said = Instant::now();
            (self.host).say(&format!("{} MiB of {} so far", self.bytes >> 20, self.what));
        }
        Ok(length)
    }
}
