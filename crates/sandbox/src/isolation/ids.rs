//! User IDs in the sandbox of a plain user.
//!
//! Usually the user keeps their ID. Containers need root and further users, so for them the user becomes root, and
//! the user's range in /etc/subuid provides the others.

use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::{fs, io};

/// Set if sandboxes need root, with the ranges of user and group IDs if there are any: `FIRST COUNT`.
static ROOT: OnceLock<Option<[String; 2]>> = OnceLock::new();

/// Returns the user and group ID of this process.
#[allow(unsafe_code)]
pub fn own() -> (u32, u32) {
    // SAFETY: these calls have no arguments, always succeed, and do not access our memory.
    unsafe { (libc::geteuid(), libc::getegid()) }
}

/// Makes the user root in all later sandboxes. Returns a remedy if they will have no other user.
pub fn want_root() -> Option<&'static str> {
    let remedy = "you have no range of user IDs, so a container cannot change its user or the owners of files: run Ordeal \
        as root, or install the package uidmap and run `sudo usermod --add-subuids 100000-165535 --add-subgids 100000-165535 $USER`";
    (own().0 != 0 && ROOT.get_or_init(ranges).is_none()).then_some(remedy)
}

/// Returns true if this process is root only by [`want_root`].
pub fn is_borrowed_root() -> bool {
    ROOT.get().is_some() && super::entered()
}

fn ranges() -> Option<[String; 2]> {
    Command::new("newuidmap").output().ok()?;
    let name = String::from_utf8(Command::new("id").arg("-un").output().ok()?.stdout).ok()?;
    let range = |path| {
        let text = fs::read_to_string(path).ok()?;
        let mut rows = text.lines().filter_map(|line| line.split_once(':'));
        let (_, range) =
            rows.find(|(owner, _)| *owner == name.trim() || owner.parse() == Ok(own().0))?;
        Some(range.replace(':', " "))
    };
    Some([range("/etc/subuid")?, range("/etc/subgid")?])
}

/// Maps the IDs of a user namespace that this process is about to create.
pub(super) enum Mapper {
    One {
        inside: (u32, u32),
        outside: (u32, u32),
    },
    /// Only a set-user-ID program outside the namespace can map a range. This shell waits to call it.
    Range(Child),
}

impl Mapper {
    pub(super) fn new() -> io::Result<Mapper> {
        let outside @ (uid, gid) = own();
        let Some(Some(ranges)) = ROOT.get() else {
            let inside = ROOT.get().map_or(outside, |_| (0, 0));
            return Ok(Mapper::One { inside, outside });
        };
        let script =
            format!("read _; newuidmap $PPID 0 {uid} 1 1 $0 && newgidmap $PPID 0 {gid} 1 1 $1");
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &script])
            .args(ranges)
            .stdin(Stdio::piped())
            .stderr(Stdio::piped());
        shell.spawn().map(Mapper::Range)
    }

    /// Call it in the new namespace.
    pub(super) fn map(self) -> io::Result<()> {
        let ended = match self {
            Mapper::One { inside, outside } => return map_one(inside, outside),
            Mapper::Range(shell) => shell.wait_with_output()?,
        };
        match ended.status.success() {
            true => Ok(()),
            false => Err(io::Error::other(
                String::from_utf8_lossy(&ended.stderr).trim(),
            )),
        }
    }
}

/// Maps this process's own user and group. The kernel allows that only after `setgroups` is denied.
pub(crate) fn map_one(inside: (u32, u32), outside: (u32, u32)) -> io::Result<()> {
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write(
        "/proc/self/uid_map",
        format!("{} {} 1", inside.0, outside.0),
    )?;
    fs::write(
        "/proc/self/gid_map",
        format!("{} {} 1", inside.1, outside.1),
    )
}

/// Returns how many users this process's namespace has.
fn count() -> u32 {
    let map = fs::read_to_string("/proc/self/uid_map");
    map.map_or(u32::MAX, |map| {
        map.split_whitespace()
            .skip(2)
            .step_by(3)
            .flat_map(str::parse::<u32>)
            .sum()
    })
}

/// Returns true in a user namespace.
pub(crate) fn are_mapped() -> bool {
    count() < u32::MAX
}

/// Returns true in a user namespace with only one user.
pub fn is_alone() -> bool {
    count() == 1
}
