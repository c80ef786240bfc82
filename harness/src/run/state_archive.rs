//! A failed crash state as one archive. The upload of a CI system keeps only the content of plain files, but the failure may depend
//! on an empty directory, a mode, a hidden file, a link or a time.
//!
//! The archive is an ordinary `.tar.gz`. It has `crash-states/N/`, and the `scripts/` that the state's own scripts call.

use std::collections::HashMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _, lchown};
use std::path::{Component, Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, XattrFlags};
use tar::{Archive, Builder, Entry, EntryType, Header};
use walkdir::WalkDir;

use cluster::os::temporary::{SHARED, TemporaryDirectories};
use console::exit::{self, Error};
use console::secrets;
use records::own_files;
use records::run::calls::SCRIPTS;
use records::run::crash_states::{ARCHIVE, DIRECTORY};
use stdx::files;

const MOST_BYTES: u64 = 32 << 30;
const MOST_FILES: usize = 2_000_000;
/// Names of PAX records, as GNU tar writes them.
const MODIFIED: &str = "mtime";
const ATTRIBUTE: &str = "SCHILY.xattr.";
/// The tar crate cannot read a record with a line feed, so such a value is in base64, as libarchive writes it.
const ENCODED_ATTRIBUTE: &str = "LIBARCHIVE.xattr.";
/// The format has no type for a socket, but a stale socket can keep a server from starting.
const SOCKET: (&str, &[u8]) = ("comment", b"socket");

/// Packs the state `name` of a run or a finding. Returns the size of the archive, or `None` if that would exceed `most_bytes`.
///
/// # Errors
/// A file cannot be read or written.
pub fn pack(parent: &Path, name: &str, archive: &Path, most_bytes: u64) -> io::Result<Option<u64>> {
    let directory = archive.parent().unwrap_or(archive);
    fs::create_dir_all(directory)?;

    let file = Limited {
        file: File::create(archive)?,
        left: most_bytes,
    };
    let mut packer = Packer {
        builder: Builder::new(GzEncoder::new(file, Compression::fast())),
        parent,
        first_names: HashMap::new(),
    };
    let packed = packer
        .add_state(name.as_ref())
        .and_then(|()| packer.builder.into_inner()?.finish());

    match packed {
        Ok(file) => Ok(Some(most_bytes - file.left)),
        Err(error) => {
            own_files::remove_below(directory.parent().unwrap_or(directory), archive)?;
            if error.kind() == io::ErrorKind::FileTooLarge {
                Ok(None)
            } else {
                Err(error)
            }
        }
    }
}

/// A file that refuses to grow beyond a limit.
struct Limited {
    file: File,
    left: u64,
}

impl Write for Limited {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let left = self.left.checked_sub(bytes.len() as u64);
        self.left = left.ok_or(io::ErrorKind::FileTooLarge)?;
        self.file.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

struct Packer<'a> {
    builder: Builder<GzEncoder<Limited>>,
    parent: &'a Path,
    /// The first name of each file that has several, by its inode.
    first_names: HashMap<u64, PathBuf>,
}

impl Packer<'_> {
    fn add_state(&mut self, state: &Path) -> io::Result<()> {
        for part in self.below(state)? {
            self.add_tree(&part)?;
        }

        for script in self.below(SCRIPTS.as_ref()).unwrap_or_default() {
            let path = self.parent.join(&script);
            let metadata = path.symlink_metadata()?;
            if metadata.is_file() {
                let content = fs::read(&path)?;
                let masked = secrets::current().masked_file(&path, &content);
                self.builder
                    .append_data(&mut header(&metadata), script, &*masked)?;
            }
        }
        Ok(())
    }

    fn below(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.parent.join(directory))? {
            names.push(directory.join(entry?.file_name()));
        }
        names.sort();
        Ok(names)
    }

    fn add_tree(&mut self, name: &Path) -> io::Result<()> {
        let tree = WalkDir::new(self.parent.join(name)).follow_root_links(false);
        for entry in tree.sort_by_file_name() {
            let path = entry?.into_path();
            self.add_file(path.strip_prefix(self.parent).map_err(io::Error::other)?)?;
        }
        Ok(())
    }

    fn add_file(&mut self, name: &Path) -> io::Result<()> {
        let path = self.parent.join(name);
        let metadata = path.symlink_metadata()?;
        let mut header = header(&metadata);

        if metadata.is_file() && metadata.nlink() > 1 {
            if let Some(first) = self.first_names.get(&metadata.ino()) {
                header.set_entry_type(EntryType::Link);
                header.set_size(0);
                return self.builder.append_link(&mut header, name, first);
            }
            self.first_names.insert(metadata.ino(), name.into());
        }

        self.add_records(&path, &metadata)?;
        if metadata.is_file() {
            // This call keeps the holes of the file.
            return self.builder.append_file(name, &mut File::open(path)?);
        }
        if metadata.is_symlink() {
            // `append_link` would change `a//b` to `a/b`, unless the target is too long for the header.
            let target = fs::read_link(path)?;
            if header
                .set_link_name_literal(target.as_os_str().as_encoded_bytes())
                .is_err()
            {
                return self.builder.append_link(&mut header, name, target);
            }
        }

        if metadata.file_type().is_socket() {
            header.set_entry_type(EntryType::Fifo);
        }
        self.builder.append_data(&mut header, name, io::empty())
    }

    /// Adds the facts about the next file that its header cannot hold.
    fn add_records(&mut self, path: &Path, metadata: &Metadata) -> io::Result<()> {
        let time = format!("{}.{:09}", metadata.mtime(), metadata.mtime_nsec());
        let mut records = vec![(MODIFIED.to_owned(), time.into_bytes())];

        for (name, value) in files::attributes(path)? {
            // An equals sign would end the name of the record, so it is escaped as in GNU tar.
            let name = String::from_utf8_lossy(&name)
                .replace('%', "%25")
                .replace('=', "%3D");
            records.push(if value.contains(&b'\n') {
                (
                    format!("{ENCODED_ATTRIBUTE}{name}"),
                    BASE64.encode(value).into_bytes(),
                )
            } else {
                (format!("{ATTRIBUTE}{name}"), value)
            });
        }
        if metadata.file_type().is_socket() {
            records.push((SOCKET.0.into(), SOCKET.1.into()));
        }

        let records = records
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_slice()));
        self.builder.append_pax_extensions(records)
    }
}

fn header(metadata: &Metadata) -> Header {
    let mut header = Header::new_gnu();
    header.set_metadata(metadata);
    header
}

/// The files of an archive, in a temporary directory. Dropping this deletes them.
#[derive(Debug)]
pub struct Unpacked {
    /// The directory of the state.
    pub state: PathBuf,
    _temporary: TemporaryDirectories,
}

/// Returns the archive that a path names. Pages name a state without the ending of its archive.
pub fn find(path: &Path) -> Option<PathBuf> {
    let mut with_ending = path.components().as_path().as_os_str().to_owned();
    with_ending.push(ARCHIVE);

    let is_named = path.is_file() && path.to_string_lossy().ends_with(ARCHIVE);
    let archive = if is_named {
        path.into()
    } else {
        PathBuf::from(with_ending)
    };
    archive.is_file().then_some(archive)
}

/// Unpacks the archive of a state.
///
/// # Errors
/// Exit code 65 if the archive is damaged, and 73 if the temporary directory has no room.
pub fn unpack(archive: &Path) -> Result<Unpacked, Error> {
    let temporary = TemporaryDirectories::create([])
        .map_err(|error| records::cannot_write("/tmp".as_ref(), &error))?;
    let root = temporary.path().join(SHARED);

    let state = unpack_into(archive, &root).and_then(|()| {
        let mut states = fs::read_dir(root.join(DIRECTORY))?;
        states.next().ok_or(io::ErrorKind::NotFound)?
    });
    match state {
        Ok(state) => Ok(Unpacked {
            state: state.path(),
            _temporary: temporary,
        }),
        Err(error) if error.kind() == io::ErrorKind::StorageFull => {
            Err(records::cannot_write(&root, &error))
        }
        Err(error) => {
            let text = format!(
                "{} is no whole archive of a crash state ({error}): download it again",
                archive.display()
            );
            Err(Error::new(exit::DAMAGED, text))
        }
    }
}

fn unpack_into(archive: &Path, root: &Path) -> io::Result<()> {
    let too_large = || io::Error::other("it has more than 32 GiB or 2,000,000 files");
    let mut archive = Archive::new(GzDecoder::new(File::open(archive)?).take(MOST_BYTES));
    archive.set_overwrite(false);

    let mut created = Vec::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let name = entry.path()?.into_owned();
        if !name
            .components()
            .all(|part| matches!(part, Component::Normal(_)))
        {
            return Err(io::Error::other("a path leads out of its directory"));
        }
        if created.len() == MOST_FILES {
            return Err(too_large());
        }

        let facts = Facts::of(&mut entry)?;
        let kind = entry.header().entry_type();
        let path = root.join(&name);
        entry.unpack_in(root)?;

        // A directory gets its mode in the end, because that mode may forbid new files.
        if kind.is_dir() && !path.is_symlink() {
            fs::set_permissions(&path, Permissions::from_mode(0o700))?;
        }

        // The crate creates a plain file in place of a special one.
        if let Some(special) = facts.special {
            fs::remove_file(&path)?;
            rustix::fs::mknodat(CWD, &path, special, Mode::RUSR, 0)?;
        }
        if !kind.is_hard_link() {
            created.push((path, facts));
        }
    }

    // The checksum follows the last file.
    let mut rest = archive.into_inner();
    io::copy(&mut rest, &mut io::sink())?;
    if rest.limit() == 0 {
        return Err(too_large());
    }

    // A new file changes the time of its directory, so directories come after their content.
    created
        .iter()
        .rev()
        .try_for_each(|(path, facts)| facts.apply(path))
}

/// The properties of a file beside its content.
struct Facts {
    uid: u32,
    gid: u32,
    mode: u32,
    modified: Timespec,
    attributes: Vec<(String, Vec<u8>)>,
    special: Option<FileType>,
}

impl Facts {
    fn of(entry: &mut Entry<'_, impl Read>) -> io::Result<Facts> {
        let header = entry.header();
        let mut facts = Facts {
            uid: header.uid()? as u32,
            gid: header.gid()? as u32,
            mode: header.mode()? & 0o7777,
            modified: Timespec {
                tv_sec: header.mtime()? as i64,
                tv_nsec: 0,
            },
            attributes: Vec::new(),
            special: match header.entry_type() {
                EntryType::Fifo => Some(FileType::Fifo),
                // With the device number 0, this marks a deleted file of a container's image.
                EntryType::Char => Some(FileType::CharacterDevice),
                _ => None,
            },
        };

        for record in entry.pax_extensions()?.into_iter().flatten() {
            let record = record?;
            let name = record.key().unwrap_or_default();

            if let Some(attribute) = name.strip_prefix(ATTRIBUTE) {
                facts
                    .attributes
                    .push((attribute.into(), record.value_bytes().into()));
            } else if let Some(attribute) = name.strip_prefix(ENCODED_ATTRIBUTE) {
                let value = BASE64
                    .decode(record.value_bytes())
                    .map_err(io::Error::other)?;
                facts.attributes.push((attribute.into(), value));
            } else if name == MODIFIED {
                let fraction = record.value().unwrap_or_default().rsplit('.').next();
                facts.modified.tv_nsec = fraction.and_then(|text| text.parse().ok()).unwrap_or(0);
            } else if (name, record.value_bytes()) == SOCKET {
                facts.special = Some(FileType::Socket);
            }
        }
        Ok(facts)
    }

    fn apply(&self, path: &Path) -> io::Result<()> {
        for (name, value) in &self.attributes {
            let name = name.replace("%3D", "=").replace("%25", "%");
            rustix::fs::lsetxattr(path, name.as_str(), value, XattrFlags::empty())?;
        }

        // Only root can give a file away, and only root starts a node as another user.
        let _ = lchown(path, Some(self.uid), Some(self.gid));
        if !path.is_symlink() {
            fs::set_permissions(path, Permissions::from_mode(self.mode))?;
        }

        let times = Timestamps {
            last_access: self.modified,
            last_modification: self.modified,
        };
        Ok(rustix::fs::utimensat(
            CWD,
            path,
            &times,
            AtFlags::SYMLINK_NOFOLLOW,
        )?)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileExt as _, symlink};
    use std::os::unix::net::UnixListener;

    use super::*;

    const STATE: &str = "crash-states/7";

    /// Describes all that a store can see of a tree.
    fn listing(path: &Path) -> Vec<String> {
        let file = path.symlink_metadata().unwrap();
        let content = file
            .is_file()
            .then(|| crc32c::crc32c(&fs::read(path).unwrap()));
        let mut lines = vec![format!(
            "{:?} {:o} {} {:?} {content:?} {:?} {:?}",
            path.file_name(),
            file.mode(),
            file.nlink(),
            file.modified().unwrap(),
            fs::read_link(path).ok(),
            files::attributes(path).unwrap()
        )];

        if file.is_dir() {
            let entries = fs::read_dir(path).unwrap();
            lines.extend(entries.flat_map(|entry| listing(&entry.unwrap().path())));
        }
        lines.sort();
        lines
    }

    #[test]
    fn a_state_comes_back_whole() {
        let run = tempfile::tempdir().unwrap();
        let data = run.path().join(STATE).join("n1");
        fs::create_dir_all(data.join("empty")).unwrap();
        for name in [".hidden", "127.0.0.1:7000", ".wh.log", &"long".repeat(60)] {
            fs::write(data.join(name), name).unwrap();
        }
        let sparse = File::create(data.join("sparse")).unwrap();
        sparse.set_len(64 << 20).unwrap();
        sparse.write_all_at(b"middle", 9 << 20).unwrap();

        fs::hard_link(data.join(".hidden"), data.join("twin")).unwrap();
        symlink("/nowhere", data.join("link")).unwrap();
        drop(UnixListener::bind(data.join("socket")).unwrap());
        rustix::fs::mknodat(CWD, data.join("pipe"), FileType::Fifo, Mode::RWXU, 0).unwrap();
        rustix::fs::lsetxattr(
            data.join("twin"),
            "user.sum",
            b"\0\n\xff=",
            XattrFlags::empty(),
        )
        .unwrap();
        fs::set_permissions(&data, Permissions::from_mode(0o700)).unwrap();

        let archive = run.path().join("upload/7.tar.gz");
        assert_eq!(pack(run.path(), STATE, &archive, 100).unwrap(), None);
        assert!(!archive.exists());
        let bytes = pack(run.path(), STATE, &archive, 50_000).unwrap();
        assert_eq!(bytes, Some(archive.metadata().unwrap().len()));

        let unpacked = unpack(&find(&run.path().join("upload/7/")).unwrap()).unwrap();
        let copy = unpacked.state.join("n1");
        assert_eq!(listing(&copy), listing(&data));
        assert!(copy.join("sparse").metadata().unwrap().blocks() < 1000);
        drop(unpacked);
        assert!(!copy.exists());

        let whole = fs::read(&archive).unwrap();
        for length in [0, whole.len() / 2, whole.len() - 4] {
            fs::write(&archive, &whole[..length]).unwrap();
            assert_eq!(unpack(&archive).unwrap_err().code, exit::DAMAGED);
        }
    }
}
