//! The surroundings that Antithesis's SDKs expect: a library, an output directory, and a program that stops faults.
//!
//! A thread collects the records that nodes and commands leave there.
//!
//! The thread reads `sdk.jsonl` every 10 ms, and follows its name if a script removes or replaces it. A new file that
//! is gone by then makes the run unknown. If a script empties the file with `>`, the last records of other writers may
//! vanish unnoticed.
//!
//! In the sandbox, and only there, Ordeal shows its own `/usr/lib/libvoidstar.so`, which the SDKs load. It writes each
//! record at once, beyond the reach of faults. Its random numbers follow the seed: each node has one sequence, and so
//! has the nth call of each command.
//!
//! Without the sandbox, and in programs that load no library (Go without cgo), the SDKs draw their own numbers and
//! write to `$ANTITHESIS_SDK_LOCAL_OUTPUT`. Ordeal gives each process a new file there, so a restart erases nothing.
//! That needs a results directory with file leases, as local file systems have. Two processes of one node or call that
//! open it within 10 ms can still overwrite each other.

mod calm;
mod examples;
mod in_copy;
mod inbox;
mod scripts;
mod tally;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::os::writes::Writes;
use console::exit::Error;
use inbox::Inbox;
use records::Lines;
use records::node::NodeId;
use records::run::assertions::{Assertion, Origin};
use records::run::calls;
use scripts::ScriptOutput;
use stdx::clock::nanos;
use stdx::sync::lock;
use tally::Tally;

pub use calm::{Calm, Permission};
pub use in_copy::CopyAssertions;

const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libvoidstar.so"));
/// Path of the run's directory `sdk` in the sandbox and in images. The library knows it, too.
const MOUNTED: &str = "/usr/lib/ordeal";
/// Time between two looks for records. A record's time is late by at most this much.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Returns the files of a run that a container needs, each with its path inside.
pub fn binds(run: &Path) -> [(PathBuf, &'static str); 2] {
    let directory = run.join(records::SDK);
    [
        (
            directory.join("lib/libvoidstar.so"),
            "/usr/lib/libvoidstar.so",
        ),
        (directory, MOUNTED),
    ]
}

/// Servers may run as other users, whatever the umask is.
fn permit(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))
}

fn create(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    fs::write(path, content).and_then(|()| permit(path, mode))
}

fn create_directory(path: &Path, mode: u32) -> io::Result<()> {
    fs::create_dir_all(path).and_then(|()| permit(path, mode))
}

/// Program that gets an inbox.
pub struct Writer<'a> {
    /// Node on which it runs.
    pub node: Option<NodeId>,
    /// True if it sees the root of an image.
    pub has_image: bool,
    /// For a call: its label, and the seed of its random numbers.
    pub call: Option<(&'a str, u64)>,
}

/// Name of an inbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct InboxId(u64);

/// The SDKs' side of one run.
pub struct Sdk {
    directory: PathBuf,
    seed: u64,
    /// Reason why programs of the machine find no library. They then use their local output.
    pub without_library: Option<String>,
    state: Mutex<State>,
    /// Changes in all directories to which programs may write.
    writes: Writes,
}

struct State {
    began: Instant,
    tally: Tally,
    /// A node has one inbox for the whole run, with its own number. Number 0 is for programs of unknown origin.
    inboxes: BTreeMap<InboxId, Inbox>,
    last_call: InboxId,
    /// The file `sdk.jsonl` of each host.
    of_scripts: BTreeMap<String, ScriptOutput>,
}

impl Sdk {
    /// Creates the files in the directory of a run, and shows the library in its sandbox.
    ///
    /// # Errors
    /// Exit code 73 if a file cannot be written.
    pub fn install(run: &Path, seed: u64) -> Result<Arc<Sdk>, Error> {
        let [(library, _), (directory, _)] = binds(run);
        let write = || {
            for name in ["", "lib", "lib/ordeal", "inboxes"] {
                create_directory(&directory.join(name), 0o755)?;
            }
            create_directory(&directory.join("calms"), 0o777)?;
            create(&library, LIBRARY, 0o755)?;
            create(
                &directory.join("stop-faults"),
                include_bytes!("stop-faults"),
                0o755,
            )?;
            Inbox::create(
                directory.join("inboxes/0"),
                &Origin::default(),
                mixed(seed, ""),
            )
        };
        let inbox = write().map_err(|error| records::cannot_write(&directory, &error))?;
        let shown = sandbox::isolation::overlay(
            Path::new("/usr/lib"),
            &directory.join("lib"),
            (&directory, "ordeal"),
        );
        let state = State {
            began: Instant::now(),
            tally: Tally::new(Lines::create(run.join(records::ASSERTIONS))?),
            inboxes: [(InboxId(0), inbox)].into(),
            last_call: InboxId(u16::MAX.into()),
            of_scripts: BTreeMap::new(),
        };
        let without_library = shown.err().map(|error| error.to_string());
        let writes = Writes::in_directory(&directory.join("calms"));
        writes.add(&directory.join("inboxes/0"));

        Ok(Arc::new(Sdk {
            writes,
            directory,
            seed,
            without_library,
            state: Mutex::new(state),
        }))
    }

    /// Reads records and serves calms until this value is dropped. Times count from `began`.
    pub(super) fn collect(self: &Arc<Sdk>, began: Instant, calm: Calm) {
        lock(&self.state).began = began;
        let (sdk, mut calm_until) = (Arc::downgrade(self), began);
        std::thread::spawn(move || {
            // Most databases use no SDK, and each look takes several system calls for each node.
            while sdk.upgrade().is_some_and(|sdk| sdk.stays_unused()) {}

            while let Some(sdk) = sdk.upgrade() {
                calm.serve(&sdk.directory.join("calms"), &mut calm_until);
                sdk.look();
                std::thread::sleep(LOOK_EVERY);
            }
        });
    }

    /// Waits until the next look would be due. Returns false as soon as a program writes or opens one of its files.
    fn stays_unused(&self) -> bool {
        let has_changed = self.writes.wait(LOOK_EVERY);
        !has_changed && !lock(&self.state).inboxes.values().any(Inbox::is_opened)
    }

    fn look(&self) {
        let State {
            began,
            tally,
            inboxes,
            of_scripts,
            ..
        } = &mut *lock(&self.state);
        let time_ns = nanos(began.elapsed());
        inboxes
            .values_mut()
            .for_each(|inbox| inbox.read(tally, time_ns));
        for output in of_scripts.values_mut() {
            output.read(tally, time_ns);
        }
    }

    /// Gives a command the variables that the SDKs read.
    ///
    /// # Errors
    /// Its files cannot be created.
    pub fn equip(&self, command: &mut Command, writer: &Writer<'_>) -> io::Result<InboxId> {
        // The new program may begin by emptying the file of the one before.
        self.look();

        let state = &mut *lock(&self.state);
        let node = writer.node.map(|node| node.to_string());
        let host = node.clone().unwrap_or(calls::HOST.into());
        if let Entry::Vacant(entry) = state.of_scripts.entry(host.clone()) {
            let origin = Origin {
                node: node.clone(),
                call: node.is_none().then(|| "a command".into()),
            };
            entry.insert(ScriptOutput::create(&self.directory.join(&host), &origin)?);
            self.writes.add(&self.directory.join(&host));
        }
        let (id, seed) = match writer.call {
            Some((_, seed)) => {
                state.last_call.0 += 1;
                (state.last_call, seed)
            }
            None => (
                InboxId(writer.node.map_or(0, |node| node.0.into())),
                self.seed_of(&host),
            ),
        };
        let inbox = format!("inboxes/{}", id.0);
        if let Entry::Vacant(entry) = state.inboxes.entry(id) {
            let origin = Origin {
                node,
                call: writer.call.map(|(label, _)| label.into()),
            };
            entry.insert(Inbox::create(self.directory.join(&inbox), &origin, seed)?);
            self.writes.add(&self.directory.join(&inbox));
        }
        let seen = match writer.has_image || self.without_library.is_none() {
            true => Path::new(MOUNTED),
            false => &self.directory,
        };
        command
            .env("ANTITHESIS_OUTPUT_DIR", seen.join(host))
            .env("ANTITHESIS_STOP_FAULTS", seen.join("stop-faults"))
            .env(
                "ANTITHESIS_SDK_LOCAL_OUTPUT",
                seen.join(&inbox).join(inbox::LOCAL),
            )
            .env("ORDEAL_INBOX", seen.join(inbox));
        Ok(id)
    }

    /// Returns the seed for the random numbers of the program with this name.
    pub fn seed_of(&self, name: &str) -> u64 {
        mixed(self.seed, name)
    }

    /// Reads the last records of a call whose processes have ended.
    pub fn close(&self, id: InboxId) {
        let state = &mut *lock(&self.state);
        if let Some(inbox) = state.inboxes.remove(&id) {
            inbox.close(&mut state.tally, nanos(state.began.elapsed()));
        }
    }

    /// Counts no failed assertion during `work`. Returns the message of the first one instead.
    pub fn without_failures(&self, work: impl FnOnce()) -> Option<String> {
        self.look();
        lock(&self.state).tally.is_in_doubt = true;
        work();
        self.look();

        let tally = &mut lock(&self.state).tally;
        tally.is_in_doubt = false;
        tally.doubted.take()
    }

    /// Returns true if a program has written the setup record.
    pub fn is_set_up(&self) -> bool {
        lock(&self.state).tally.is_set_up
    }

    /// Returns the assertions that were broken so far.
    pub fn broken(&self) -> Vec<Assertion> {
        lock(&self.state).tally.broken.clone()
    }

    /// Reads the last records, after all programs have ended.
    ///
    /// # Errors
    /// Exit code 73 if a record could not be stored.
    pub fn finish(&self) -> Result<(), Error> {
        let State {
            began,
            tally,
            inboxes,
            of_scripts,
            ..
        } = &mut *lock(&self.state);
        let time_ns = nanos(began.elapsed());
        std::mem::take(inboxes)
            .into_values()
            .for_each(|inbox| inbox.close(tally, time_ns));
        for (host, output) in std::mem::take(of_scripts) {
            output.close(tally, time_ns);
            // Other users need it no longer.
            let _ = permit(&self.directory.join(host), 0o700);
        }
        let _ = fs::remove_dir_all(self.directory.join("calms"));
        tally.finish()
    }
}

/// Derives a seed for the thing with this name from that of the run.
pub fn mixed(seed: u64, name: &str) -> u64 {
    let mix = |seed: u64| StdRng::seed_from_u64(seed).random::<u64>();
    mix(mix(seed) ^ u64::from(crc32c::crc32c(name.as_bytes())))
}
