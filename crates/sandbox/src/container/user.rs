//! The user of a container, by Docker's rules.

use std::path::PathBuf;
use std::{fs, io};

use super::system;
use crate::isolation::ids;

/// User of a container.
#[derive(Debug)]
pub struct User {
    /// User ID.
    pub uid: u32,
    /// Group ID.
    pub gid: u32,
    pub(super) groups: Vec<u32>,
    pub(super) home: String,
}

impl User {
    /// Looks up `USER` or `USER:GROUP`, and the `added` groups. `file` finds a file of the container. Numbers need no entry.
    ///
    /// # Errors
    /// The container does not know a name.
    pub fn find(
        text: &str,
        added: &[String],
        file: impl Fn(&str) -> Option<PathBuf>,
    ) -> Result<User, String> {
        let [users, groups] = [("/etc/passwd", 6), ("/etc/group", 4)].map(|(path, fields)| {
            let text = file(path)
                .and_then(|path| fs::read(path).ok())
                .unwrap_or_default();
            let text = String::from_utf8_lossy(&text);
            let rows = text
                .lines()
                .map(|line| line.split(':').map(String::from).collect::<Vec<_>>());
            rows.filter(|row| row.len() >= fields).collect::<Vec<_>>()
        });
        let (user, group) = text.split_once(':').unwrap_or((text, ""));
        let user = if user.is_empty() { "0" } else { user };
        let number = |what: &str, text: &str| {
            (text.parse()).map_err(|_| {
                format!("the image has no {what} '{text}': name another one, or a number")
            })
        };
        let own = users.iter().find(|row| row[0] == user || row[2] == user);
        let gid = match groups.iter().find(|row| row[0] == group) {
            _ if group.is_empty() => own.map_or("0", |own| &own[3]),
            row => row.map_or(group, |row| &row[2]),
        };
        let gid = number("group", gid)?;
        let is_member = |row: &&Vec<String>| {
            group.is_empty() && own.is_some_and(|own| row[3].split(',').any(|name| name == own[0]))
        };
        let further = groups
            .iter()
            .filter(is_member)
            .flat_map(|row| row[2].parse());
        let mut all: Vec<u32> = further.chain([gid]).collect();
        for name in added {
            let row = groups.iter().find(|row| row[0] == *name);
            all.push(number("group", row.map_or(name, |row| &row[2]))?);
        }
        Ok(User {
            uid: number("user", own.map_or(user, |own| &own[2]))?,
            gid,
            groups: all,
            home: own.map_or("/", |own| &own[5]).into(),
        })
    }

    /// Makes this process the user.
    pub(super) fn assume(&self) -> io::Result<()> {
        if !ids::is_alone() {
            return system::limit_capabilities().and_then(|()| system::set_user(self));
        }
        // The only user that there is gets another number, and owns all files.
        system::unshare(libc::CLONE_NEWUSER)?;
        ids::map_one((self.uid, self.gid), (0, 0))?;
        system::limit_capabilities()
    }
}
