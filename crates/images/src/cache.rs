//! The cache of images. Everything is made in `scratch`, and moves to its place when it is complete and verified.
//!
//! `blobs` has the pulled layers by digest, `roots` the unpacked images by the digests of their layers, and `names`
//! the image that each name stood for.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use crate::compression::decompress;
use crate::digest::Hashed;
use crate::source::{self, Packed, Progress};
use crate::unpack::{self, Tree};
use crate::{Digest, Error, Host, Image, Name, Result};

/// Rises when the notes in `names` get a field, so that those of local images are written again.
const NOTE_FORMAT: u32 = 2;

/// Directory with images, which processes may share.
pub struct Cache(pub PathBuf);

/// Place of an image. It differs for each version of the image, except behind a registry's tag.
#[derive(serde::Serialize)]
enum Origin<'a> {
    File {
        #[serde(skip)]
        path: &'a Path,
        tag: Option<&'a str>,
        /// Device, inode and time of the last change.
        version: (u64, u64, i64, i64),
    },
    Engine {
        program: &'a str,
        id: String,
    },
    Registry(&'a str),
}

impl Origin<'_> {
    fn of(name: &Name) -> Result<Origin<'_>> {
        let reference = match name {
            Name::Reference(reference) => reference,
            Name::File(path, tag) => {
                let file = fs::metadata(path.join("index.json")).or_else(|_| fs::metadata(path));
                let file = file.map_err(unreadable)?;
                let version = (file.dev(), file.ino(), file.ctime(), file.ctime_nsec());
                return Ok(Origin::File {
                    path,
                    tag: tag.as_deref(),
                    version,
                });
            }
        };
        for program in ["docker", "podman"] {
            let inspect = ["image", "inspect", "--format={{.Id}}", "--", reference];
            if let Ok(found) = Command::new(program).args(inspect).output()
                && found.status.success()
            {
                let id = String::from_utf8_lossy(&found.stdout).trim().into();
                return Ok(Origin::Engine { program, id });
            }
        }
        // Podman gives this prefix to images that come from no registry.
        match reference.starts_with("localhost/") {
            true => Err(Error::Missing(
                "neither Docker nor Podman has it: build or load it first".into(),
            )),
            false => Ok(Origin::Registry(reference)),
        }
    }

    /// Returns a reference to `latest` that nobody has looked up since a time. Compose too pulls only that tag again.
    fn to_look_up(&self, note: &Path, since: SystemTime) -> Option<&str> {
        let Origin::Registry(reference) = *self else {
            return None;
        };
        let name = reference.rsplit('/').next()?;
        let is_latest = name.split_once(':').is_none_or(|(_, tag)| tag == "latest");

        let looked_up = fs::metadata(note).and_then(|note| note.modified()).ok();
        (is_latest && looked_up < Some(since)).then_some(reference)
    }
}

fn unreadable(error: io::Error) -> Error {
    Error::Missing(format!(
        "it cannot be read ({error}): name an OCI layout, or an archive of `docker save`"
    ))
}

impl Cache {
    /// Returns an image, and fetches it first if the cache lacks it, or if its tag is `latest` and has moved. A lookup of
    /// that tag holds if it is newer than `since`.
    ///
    /// # Errors
    /// See [`Error`]. The cache then keeps only the layers that were pulled completely.
    pub fn get(&self, name: &Name, since: SystemTime, host: &dyn Host) -> Result<Image> {
        let origin = Origin::of(name)?;
        // A pulled image keeps its note, because its registry may be out of reach, or its tag may have moved.
        let note = match origin {
            Origin::Registry(_) => key(&origin),
            _ => key(&(NOTE_FORMAT, &origin)),
        };
        let note = self.0.join("names").join(note.hex());
        let known = || {
            let mut image: Image = serde_json::from_slice(&fs::read(&note).ok()?).ok()?;
            image.root = self.0.join(&image.root);
            image.root.is_dir().then_some(image)
        };
        if let Some(image) = known().filter(|_| origin.to_look_up(&note, since).is_none()) {
            return Ok(image);
        }
        let _lock = self.lock(host).map_err(Error::cache)?;
        if let Some(image) = known() {
            let Some(reference) = origin.to_look_up(&note, since) else {
                return Ok(image);
            };

            let current = source::current_digest(reference, host);
            if current.is_err() {
                host.say("its registry does not deliver it, so the cached image is used");
            }
            if current.is_err() || current.ok() == image.digest {
                let noted = File::open(&note).and_then(|it| it.set_modified(SystemTime::now()));
                return noted.map(|()| image).map_err(Error::cache);
            }
        }
        let scratch = self.0.join("scratch");
        let clear = || host.as_root(&|| unpack::remove(&scratch).map_err(Error::cache));
        // A process that was killed may have left files.
        clear()?;
        fs::create_dir(&scratch).map_err(Error::cache)?;
        let image = (self.fetch(&origin, &scratch, host))
            .and_then(|packed| self.unpack(packed, &scratch, host));
        clear()?;
        let mut image = image?;
        // A note that is cut short is no JSON, and so counts as missing.
        fs::write(&note, serde_json::to_vec(&image).unwrap_or_default()).map_err(Error::cache)?;
        image.root = self.0.join(&image.root);
        Ok(image)
    }

    fn lock(&self, host: &dyn Host) -> io::Result<File> {
        for name in ["blobs", "names", "roots"] {
            // Other users must not reach the set-user-ID programs of an image.
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(self.0.join(name))?;
        }
        let file = File::create(self.0.join("lock"))?;
        if file.try_lock().is_err() {
            host.say("waiting for another run that fills the cache");
            file.lock()?;
        }
        Ok(file)
    }

    fn fetch(&self, origin: &Origin<'_>, scratch: &Path, host: &dyn Host) -> Result<Packed> {
        let directory = scratch.join("archive");
        let extract = |input: &mut dyn Read| {
            decompress(Progress::new(input, "the archive", host))
                .and_then(|mut input| Tree::new(&directory, false)?.apply(&mut input))
                .map_err(|error| Error::unpacking("the archive", error))
        };
        match origin {
            Origin::File { path, tag, .. } if path.is_dir() => source::directory(path, *tag),
            Origin::File { path, tag, .. } => {
                extract(&mut File::open(path).map_err(unreadable)?)?;
                source::directory(&directory, *tag)
            }
            Origin::Engine { program, id } => {
                host.say(&format!("copying it from {program}"));
                source::read_from(Command::new(program).args(["save", id]), extract)?;
                source::directory(&directory, None)
            }
            Origin::Registry(name) => source::registry(name, &self.0.join("blobs"), scratch, host),
        }
    }

    /// Returns the image with a root that is relative to the cache.
    fn unpack(&self, packed: Packed, scratch: &Path, host: &dyn Host) -> Result<Image> {
        let contents = &packed.configuration.rootfs.diff_ids;
        let root = Path::new("roots").join(key(contents).hex());
        let (new, place) = (scratch.join("root"), self.0.join(&root));
        host.as_root(&|| {
            // With a known tree the layers are only verified, so a damaged source fails on every machine.
            let tree = (!place.is_dir()).then(|| Tree::new(&new, true));
            let mut tree = tree.transpose().map_err(Error::cache)?;
            for (number, ((path, digest), content)) in (1..).zip(packed.layers.iter().zip(contents))
            {
                let what = format!("layer {number} of {}", contents.len());
                let failed = |error| Error::unpacking(&what, error);
                let open = || File::open(path).map(|file| Progress::new(file, &what, host));
                if let Some(digest) = digest {
                    let mut input = Hashed::new(open().map_err(failed)?);
                    io::copy(&mut input, &mut io::sink()).map_err(failed)?;
                    digest.check(&what, &input.digest())?;
                }
                let mut input = Hashed::new(open().and_then(decompress).map_err(failed)?);
                let read = match &mut tree {
                    Some(tree) => {
                        host.say(&format!("unpacking {what}"));
                        tree.apply(&mut input)
                    }
                    None => io::copy(&mut (&mut input).take(unpack::MOST_BYTES), &mut io::sink())
                        .map(drop),
                };
                read.map_err(failed)?;
                content.check(&what, &input.digest())?;
            }
            tree.map_or(Ok(()), |_| fs::rename(&new, &place).map_err(Error::cache))
        })?;
        let config = packed.configuration.config.unwrap_or_default();
        Ok(Image {
            id: packed.id,
            digest: packed.digest,
            config,
            root,
        })
    }
}

fn key(of: &impl serde::Serialize) -> Digest {
    Digest::of(serde_json::to_vec(of).expect("it has only texts and numbers"))
}
