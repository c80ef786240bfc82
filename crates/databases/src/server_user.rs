//! User that servers run as. Some databases refuse to run as root, so root starts them as another user,
//! who must be able to enter the run's folder.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use sandbox::isolation::{self, Wanted};

use cluster::network::addresses::RunAddresses;
use console::exit::{self, Error};

/// User that servers run as, because root started the harness.
#[derive(Clone, Debug)]
pub struct ServerUser {
    name: String,
    uid: u32,
    gid: u32,
}

impl ServerUser {
    /// Finds a user by name. `None` if the harness does not run as root: servers then run as the
    /// current user.
    ///
    /// # Errors
    /// There is no such user.
    pub fn find(name: &str) -> Result<Option<ServerUser>, String> {
        let me = fs::metadata("/proc/self").map_err(|error| format!("/proc/self: {error}"))?;
        if me.uid() != 0 {
            return Ok(None);
        }
        let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
        let found = users.lines().find_map(|line| {
            let mut fields = line
                .strip_prefix(name)?
                .strip_prefix(':')?
                .split(':')
                .skip(1);
            Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
        });
        let (uid, gid) = found.ok_or_else(|| format!("as root it needs a user named {name}"))?;
        let name = name.into();
        Ok(Some(ServerUser { name, uid, gid }))
    }

    /// Lets the user run a command.
    pub fn run(&self, command: &mut Command) {
        command.uid(self.uid).gid(self.gid);
    }

    /// Gives a file or folder to the user.
    ///
    /// # Errors
    /// The path does not exist, or its file system has no owners.
    pub fn own(&self, path: &Path) -> std::io::Result<()> {
        std::os::unix::fs::chown(path, Some(self.uid), Some(self.gid))
    }

    /// Returns the folder in which servers find the nodes' data.
    ///
    /// If the user may not enter it by its normal path, the sandbox gives it a second path that hides
    /// none of `programs`. An example is a run below a folder that only root may enter.
    ///
    /// # Errors
    /// Exit code 66 if the user may not enter the folder, and there is no sandbox.
    pub fn folder_of_nodes(
        &self,
        addresses: &RunAddresses,
        programs: &[&Path],
    ) -> Result<PathBuf, Error> {
        let nodes = addresses.visible_nodes().to_path_buf();
        if self.enters(&nodes) {
            return Ok(nodes);
        }
        let refusal = Error::new(exit::MISSING, self.closed(&nodes));
        if !isolation::entered() {
            return Err(refusal);
        }
        // Other users may pass through this folder now. The folders above it stay closed to them.
        let opened = fs::set_permissions(&nodes, fs::Permissions::from_mode(0o711));
        opened.map_err(|error| records::cannot_write(&nodes, &error))?;
        let enters = |place: &Path| self.enters(place);
        isolation::second_path(&nodes, programs, &enters).map_err(|problem| {
            let text = format!("{}; in the sandbox {problem}", refusal.message);
            Error::new(exit::MISSING, text)
        })
    }

    /// Returns true if the user can enter the folder. This starts a program there, because the file
    /// mode does not show every rule. Access control lists are an example.
    pub fn enters(&self, folder: &Path) -> bool {
        let mut command = Command::new("true");
        self.run(&mut command);
        command.env_clear().current_dir(folder);
        for stream in [Command::stdin, Command::stdout, Command::stderr] {
            stream(&mut command, Stdio::null());
        }
        command.status().is_ok()
    }

    /// Refuses a results folder in which the servers could not work, before anything is created there.
    /// In the sandbox they can work anywhere.
    ///
    /// # Errors
    /// Exit code 66 if there is no sandbox and the user may not enter `out`, or could not enter new
    /// folders in it.
    pub fn check(&self, out: &Path, wanted: Wanted) -> Result<(), Error> {
        let out = std::path::absolute(out).unwrap_or_else(|_| out.to_path_buf());
        let exists = |folder: &&Path| folder.is_dir();
        let existing = out.ancestors().find(exists).unwrap_or(&out);
        let umask = umask();
        let problem = if !self.enters(existing) {
            self.closed(existing)
        } else if umask & 0o001 != 0 {
            format!(
                "{} may not enter a directory that is made in {} under the umask {umask:03o}: run `umask 022` first",
                self.who(),
                out.display()
            )
        } else {
            return Ok(());
        };
        let or = match wanted {
            Wanted::Off => "drop --sandbox off".into(),
            // If no sandbox can be created, the run fails for that reason.
            Wanted::On => return Ok(()),
            Wanted::Auto => match isolation::problem() {
                None => return Ok(()),
                Some(problem) => format!("make a sandbox possible ({problem})"),
            },
        };
        Err(Error::new(exit::MISSING, format!("{problem}, or {or}")))
    }

    /// Names the first folder on the path that the user may not enter, and a remedy.
    fn closed(&self, folder: &Path) -> String {
        let mut way: Vec<&Path> = folder.ancestors().collect();
        way.reverse();
        let closed = way.into_iter().find(|folder| !self.enters(folder));
        format!(
            "{} may not enter {}: choose a directory with --out that everybody may enter, such as /var/tmp/results",
            self.who(),
            closed.unwrap_or(folder).display()
        )
    }

    /// Returns the beginning of the messages above.
    fn who(&self) -> String {
        format!("the user {}, as whom root runs the servers,", self.name)
    }
}

/// Returns the umask of this process. It reads `/proc`, because the system call can only read the
/// umask by changing it.
fn umask() -> u32 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("Umask:"));
    mask.and_then(|mask| u32::from_str_radix(mask.trim(), 8).ok())
        .unwrap_or(0o022)
}
