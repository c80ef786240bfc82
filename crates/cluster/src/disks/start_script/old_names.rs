//! Finds the saved files that name the directory or the address which their node had in the run.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::words::Words;
use console::secrets::{self, Secrets};
use records::run::inspection::NoProof;
use stdx::files;
use walkdir::WalkDir;

/// Largest file that may be a configuration.
const LARGEST_SETTINGS_BYTES: u64 = 1 << 20;
/// Size of the pieces in which a file is searched for secrets.
const PIECE_BYTES: u64 = 1 << 20;
/// Bytes of each piece that are searched again with the next piece, because a secret may span both.
const OVERLAP_BYTES: usize = 64 << 10;

/// The files that a script must change in its copy, by their paths below the data directory.
#[derive(Debug, Default)]
pub(super) struct OldNames {
    /// Text files.
    pub(super) settings: Vec<PathBuf>,
    /// Shell scripts that start the program under test.
    pub(super) wrappers: Vec<PathBuf>,
    /// Absolute symbolic links into the data directory, each with its target. They would lead to the files of the run.
    pub(super) links: Vec<(PathBuf, PathBuf)>,
}

impl OldNames {
    /// # Errors
    /// A file cannot be read. Or a file has a secret, because a mask would be damage.
    pub(super) fn find(saved: &Path, words: &Words) -> Result<OldNames, NoProof> {
        let secrets = secrets::current();
        let mut found = OldNames::default();

        for entry in WalkDir::new(saved).sort_by_file_name() {
            let entry = entry.map_err(io::Error::from)?;
            let metadata = entry.path().symlink_metadata()?;
            let path = entry
                .path()
                .strip_prefix(saved)
                .unwrap_or(entry.path())
                .to_owned();

            if has_secret_metadata(entry.path(), &path, &secrets)?
                || metadata.is_file() && has_secret(entry.path(), &secrets)?
            {
                return Err(NoProof::HasSecret);
            }

            if metadata.is_symlink() {
                let target = fs::read_link(entry.path())?;
                if target.starts_with(&words.data) {
                    found.links.push((path, target));
                }
            } else if metadata.is_file() && metadata.len() <= LARGEST_SETTINGS_BYTES {
                found.add_if_old(path, &fs::read(entry.path())?, words);
            }
        }
        Ok(found)
    }

    fn add_if_old(&mut self, path: PathBuf, content: &[u8], words: &Words) {
        let Some(text) = str::from_utf8(content)
            .ok()
            .filter(|text| !text.contains('\0'))
        else {
            return;
        };

        // A store may record the path of its program in a file with a checksum, so only scripts change.
        let is_script = text.starts_with("#!") || path.extension() == Some("sh".as_ref());
        if is_script && !words.places_of_binary(text).is_empty() {
            self.wrappers.push(path.clone());
        }

        let has_address = words.addresses.iter().any(|(old, _)| text.contains(old));
        if has_address || text.contains(&words.data) {
            self.settings.push(path);
        }
    }
}

/// Fails if a file below a directory has a secret.
pub(super) fn check_secrets(directory: &Path) -> Result<(), NoProof> {
    if secrets::current().is_used() {
        OldNames::find(directory, &Words::default())?;
    }
    Ok(())
}

/// Searches all that an archive keeps of a file beside its content: its name, the target of a link, and the extended attributes.
fn has_secret_metadata(file: &Path, name: &Path, secrets: &Secrets) -> io::Result<bool> {
    if secrets.is_empty() {
        return Ok(false);
    }

    let mut texts = vec![name.as_os_str().as_encoded_bytes().to_vec()];
    if file.is_symlink() {
        texts.push(fs::read_link(file)?.into_os_string().into_encoded_bytes());
    }
    for (attribute, value) in files::attributes(file)? {
        texts.extend([attribute, value]);
    }
    Ok(texts.iter().any(|text| !secrets.find(text).is_empty()))
}

fn has_secret(file: &Path, secrets: &Secrets) -> io::Result<bool> {
    if secrets.values().next().is_none() {
        return Ok(false);
    }

    let mut file = File::open(file)?;
    let zeros = vec![0; PIECE_BYTES as usize + OVERLAP_BYTES];
    let mut piece = Vec::new();
    while file.by_ref().take(PIECE_BYTES).read_to_end(&mut piece)? > 0 {
        // A large map is mostly a hole, and a comparison costs much less than a search.
        if !zeros.starts_with(&piece) {
            let text = String::from_utf8_lossy(&piece);
            if secrets.masked(&text) != text {
                return Ok(true);
            }
        }
        piece.drain(..piece.len().saturating_sub(OVERLAP_BYTES));
    }
    Ok(false)
}

#[test]
fn a_secret_in_a_link_or_an_attribute_is_found() {
    use rustix::fs::{XattrFlags, lsetxattr};

    secrets::add(["larch-4711".into()], []);
    let directory = tempfile::tempdir().unwrap();
    let link = directory.path().join("remote");
    let is_refused = || matches!(check_secrets(directory.path()), Err(NoProof::HasSecret));

    std::os::unix::fs::symlink("db://larch-4711", &link).unwrap();
    assert!(is_refused());
    fs::remove_file(link).unwrap();
    assert!(!is_refused());

    lsetxattr(
        directory.path(),
        "user.login",
        b"larch-4711",
        XattrFlags::empty(),
    )
    .unwrap();
    assert!(is_refused());
}
