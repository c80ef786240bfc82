//! The file systems of a container.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{PermissionsExt as _, chroot, lchown, symlink};
use std::path::Path;
use std::{env, io};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statfs::{FUSE_SUPER_MAGIC, statfs};
use nix::sys::statvfs::{FsFlags, statvfs};
use nix::unistd::{fchdir, pivot_root};

use super::{Container, Mount, system};
use crate::disk::overlay::{UPPER, WORK, root_source};
use crate::isolation::ids;
use crate::util::files::remove;

const DEVICES: [&str; 6] = [
    "/dev/full",
    "/dev/null",
    "/dev/random",
    "/dev/tty",
    "/dev/urandom",
    "/dev/zero",
];
const LINKS: [(&str, &str); 5] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
    ("/dev/ptmx", "pts/ptmx"),
];
const CAREFUL: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV);
const NONE: Option<&str> = None;

/// A mount whose source is no longer needed.
enum Prepared<'a> {
    Bind { tree: File, read_only: bool },
    Tmpfs(&'a str),
}

/// Builds the root in this process's new mount namespace, and enters it.
pub(super) fn enter(container: &Container) -> io::Result<()> {
    let root = container.state.join("root");
    overlay(&container.image, &container.data, &root)?;
    let bind = |source: &Path, read_only| {
        let tree = system::detached(source).map_err(cannot_mount(source))?;
        io::Result::Ok(Prepared::Bind { tree, read_only })
    };
    // In this order, a directory comes before those in it.
    let mut mounts = BTreeMap::new();
    for device in DEVICES.map(Path::new) {
        mounts.insert(device, bind(device, false)?);
    }
    for one in &container.mounts {
        match one {
            Mount::Bind {
                source,
                target,
                read_only,
            } => mounts.insert(target, bind(source, *read_only)?),
            Mount::Tmpfs { target, options } => mounts.insert(target, Prepared::Tmpfs(options)),
        };
    }
    // With chroot, the image's symbolic links lead to its own files. pivot_root must wait: in a user namespace, the
    // kernel mounts /proc and /sys only while the old ones are there.
    let outside = File::open("/")?;
    chroot(&root)?;
    env::set_current_dir("/")?;
    furnish()?;
    for (target, prepared) in mounts {
        place(target, &prepared).map_err(cannot_mount(target))?;
    }
    fs::create_dir_all(&container.working_directory)?;
    if container.read_only {
        protect("/".as_ref())?;
    }
    fchdir(outside)?;
    chroot(".")?;
    env::set_current_dir(root)?;
    pivot_root(".", ".")?;
    Ok(umount2(".", MntFlags::MNT_DETACH)?)
}

fn cannot_mount(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::other(format!("cannot mount {}: {error}", path.display()))
}

fn overlay(image: &Path, data: &Path, root: &Path) -> io::Result<()> {
    let (upper, work) = (data.join(UPPER), data.join(WORK));
    // A volatile mount leaves a mark there that forbids the next one.
    remove(&work.join("work"))?;
    [&upper, &work, root]
        .iter()
        .try_for_each(fs::create_dir_all)?;
    // Paths could contain the commas and colons that separate options.
    let layers = [File::open(image)?, File::open(upper)?, File::open(work)?];
    let [lower, upper, work] = layers
        .each_ref()
        .map(|layer| format!("/proc/self/fd/{}", layer.as_raw_fd()));
    // Without these three features the writable layer also fits another image, as after an upgrade.
    let mut options =
        format!("lowerdir={lower},upperdir={upper},workdir={work},index=off,metacopy=off,xino=off");
    if ids::are_mapped() {
        options += ",userxattr";
    }
    if statfs(data)?.filesystem_type() != FUSE_SUPER_MAGIC {
        // Otherwise each kill would wait until the machine's whole disk is synced. That disk never loses power.
        options += ",volatile";
    }
    mount(Some(&*root_source(data)), root, Some("overlay"), MsFlags::MS_NODEV, Some(&*options)).map_err(|error| {
        io::Error::other(format!(
            "no overlay can be mounted ({error}): it needs Linux 5.11, and --out on a file system such as ext4, XFS or tmpfs"
        ))
    })
}

fn fresh(kind: &str, target: impl AsRef<Path>, flags: MsFlags, options: &str) -> io::Result<()> {
    fs::create_dir_all(&target)?;
    Ok(mount(
        Some(kind),
        target.as_ref(),
        Some(kind),
        flags,
        Some(options),
    )?)
}

/// Adds the directories that every container has.
fn furnish() -> io::Result<()> {
    let (plain, fixed) = (
        CAREFUL | MsFlags::MS_NOEXEC,
        CAREFUL | MsFlags::MS_NOEXEC | MsFlags::MS_RDONLY,
    );
    for (kind, target, flags, options) in [
        ("proc", "/proc", plain, ""),
        ("sysfs", "/sys", fixed, ""),
        ("tmpfs", "/dev", CAREFUL, "mode=755"),
        ("tmpfs", "/dev/shm", plain, ""),
        (
            "devpts",
            "/dev/pts",
            MsFlags::MS_NOSUID,
            "ptmxmode=666,mode=620",
        ),
    ] {
        fresh(kind, target, flags, options).map_err(cannot_mount(target.as_ref()))?;
    }
    LINKS
        .iter()
        .try_for_each(|(link, target)| symlink(target, link))?;
    // Ignore errors: some kernels lack these, and few programs need them. Docker has them all.
    let _ = fresh("cgroup2", "/sys/fs/cgroup", fixed, "");
    let _ = fresh("mqueue", "/dev/mqueue", plain, "");
    let _ = File::create_new("/.dockerenv");
    let _ = fs::create_dir_all("/etc").and_then(|()| symlink("/proc/mounts", "/etc/mtab"));
    // Entry scripts try to tune the kernel, which is that of the user's machine.
    let controls = ["/proc/sys", "/proc/sysrq-trigger", "/proc/irq"].map(Path::new);
    for path in controls.into_iter().filter(|path| path.exists()) {
        mount(Some(path), path, NONE, MsFlags::MS_BIND, NONE)?;
        protect(path)?;
    }
    if fs::create_dir("/tmp").is_ok() {
        fs::set_permissions("/tmp", Permissions::from_mode(0o1777))?;
    }
    Ok(())
}

fn place(target: &Path, prepared: &Prepared<'_>) -> io::Result<()> {
    let target = &followed(target);
    match prepared {
        Prepared::Bind { tree, read_only } => {
            if tree.metadata()?.is_dir() {
                fs::create_dir_all(target)?;
            } else if !target.exists() {
                target.parent().map_or(Ok(()), fs::create_dir_all)?;
                File::create(target)?;
            }
            system::attach(tree, target)?;
            if *read_only { protect(target) } else { Ok(()) }
        }
        Prepared::Tmpfs(options) => {
            let (values, words): (Vec<_>, Vec<_>) =
                options.split(',').partition(|one| one.contains('='));
            let mut flags = CAREFUL;
            flags.set(MsFlags::MS_NOEXEC, !words.contains(&"exec"));
            flags.set(MsFlags::MS_RDONLY, words.contains(&"ro"));
            fresh("tmpfs", target, flags, &values.join(","))
        }
    }
}

/// Follows symbolic links, also to a file that does not exist yet.
fn followed(path: &Path) -> std::path::PathBuf {
    let chain = std::iter::successors(Some(path.to_owned()), |link| {
        Some(link.parent()?.join(link.read_link().ok()?))
    });
    chain.take(40).last().unwrap_or_default()
}

/// Makes a mount read-only.
fn protect(target: &Path) -> io::Result<()> {
    // A user namespace may not drop these. They have the same bits in both calls.
    let kept =
        statvfs(target)?.flags() & (FsFlags::ST_NOSUID | FsFlags::ST_NODEV | FsFlags::ST_NOEXEC);
    let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    Ok(mount(
        NONE,
        target,
        NONE,
        flags | MsFlags::from_bits_truncate(kept.bits()),
        NONE,
    )?)
}

/// Tries to mount a root in an empty directory. Call it in a sandbox. Returns the reason and a remedy if that fails.
pub fn problem(directory: &Path) -> Option<String> {
    let image = directory.join("image");
    let tried = fresh("tmpfs", directory, CAREFUL, "")
        .and_then(|()| fs::create_dir(&image))
        .and_then(|()| overlay(&image, directory, &image));
    tried.err().map(|error| error.to_string())
}

/// Gives a plain user all files that containers have left below `path`, so that they can read and delete the run.
pub fn tidy(path: &Path) {
    // Ignore errors: the run is over.
    let entries = walkdir::WalkDir::new(path).follow_root_links(false);
    for entry in entries.into_iter().flatten() {
        let _ = lchown(entry.path(), Some(0), Some(0));
        if let Ok(found) = entry.path().symlink_metadata()
            && found.is_dir()
        {
            let _ = fs::set_permissions(
                entry.path(),
                Permissions::from_mode(found.permissions().mode() | 0o700),
            );
        }
    }
}
