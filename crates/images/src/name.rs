//! Names of images.

use std::fmt;
use std::path::{Path, PathBuf};

const ARCHIVES: [&str; 4] = [".tar", ".tar.gz", ".tgz", ".tar.zst"];

/// Name of an image, which also says where it is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Name {
    /// An archive or an OCI layout, and the tag of one of its images.
    File(PathBuf, Option<String>),
    /// An image of Docker, Podman or a registry.
    Reference(String),
}

impl Name {
    /// Reads a name. Relative paths start at `directory`.
    pub fn new(text: &str, directory: &Path) -> Name {
        let transports = ["oci:", "oci-archive:", "docker-archive:"];
        let bare = transports.iter().find_map(|one| text.strip_prefix(one));
        let text = bare.unwrap_or(text);
        let (path, tag) = match text.split_once(':') {
            Some((path, tag)) if !directory.join(text).exists() => (path, Some(tag.into())),
            _ => (text, None),
        };
        let full: PathBuf = directory.join(path).components().collect();
        match bare.is_some() || path.starts_with(['.', '/']) || holds_images(&full) {
            true => Name::File(full, tag),
            false => Name::Reference(text.trim_start_matches("docker://").into()),
        }
    }

    /// Reads a text that may also be the path of a program, and returns `None` then. A reference needs a tag or a
    /// digest here, so that a mistyped path is not sent to a registry.
    pub fn unless_program(text: &Path) -> Option<Name> {
        let name = Name::new(text.to_str()?, &std::env::current_dir().unwrap_or_default());
        let is_image = match &name {
            Name::File(path, _) => holds_images(path),
            Name::Reference(reference) => reference.contains(':') && !text.exists(),
        };
        is_image.then_some(name)
    }
}

fn holds_images(path: &Path) -> bool {
    let text = path.to_string_lossy();
    ARCHIVES.iter().any(|ending| text.ends_with(ending)) || path.join("oci-layout").is_file()
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::File(path, None) => write!(f, "{}", path.display()),
            Name::File(path, Some(tag)) => write!(f, "{}:{tag}", path.display()),
            Name::Reference(reference) => f.write_str(reference),
        }
    }
}
