//! Copies: clusters that start on saved files, after the run's own nodes have ended.
//!
//! A copy takes over the addresses and links of the first cluster. In the sandbox its nodes also find their data at the same
//! paths. So saved files may name any of these, and nothing leads back to the files of the first cluster.

pub(crate) mod proof;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use recording::Recorder;
use sandbox::isolation::{self, Cover};
use sandbox::process::Exit;

use crate::Cluster;
use crate::deployment::programs::Program;
use crate::deployment::{Deployer, Deployment};
use crate::disks::Disks;
pub use crate::network::addresses::Origin;
use crate::network::addresses::RunAddresses;
use crate::nodes::programs::Processes;
use console::exit::Error;
use records::node::NodeId;
use records::plan::Plan;
use records::run::calls;
use records::{Lines, cannot_write};
use stdx::files;

/// Time between two looks at a node that starts alone.
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// A node that has had nothing to do for this long waits for its peers or for clients.
const IDLE: Duration = Duration::from_millis(40);

/// All that it takes to create the copies of a run.
pub struct Copier<'a> {
    pub first: &'a Cluster,
    pub database: &'a dyn Deployer,
    pub plan: Plan,
    pub binary: PathBuf,
    pub shim: &'a Path,
}

/// Puts saved files into the directory `nodes` of a copy.
pub type Fill<'a> = &'a dyn Fn(&Path) -> io::Result<()>;

/// The files on which a copy starts.
#[derive(Clone, Copy)]
pub enum Files<'a> {
    /// The backup with this number.
    Backup(u32, Fill<'a>),
    /// The data directories of a stored crash state.
    Saved(Fill<'a>),
    /// The files that are in the [`Copier::roots`] already. The copy gets disks, which record its calls there.
    Recorded(&'a Arc<Recorder>),
}

/// A copy. Dropping it ends its nodes, and shows the first cluster's files again.
pub struct ClusterCopy {
    pub cluster: Arc<Cluster>,
    _hidden: Hidden,
}

/// The data of the first cluster, out of sight.
enum Hidden {
    Covered {
        _cover: Cover,
    },
    /// Without a sandbox there are no mounts. Each pair has the real name of a directory, and its name meanwhile.
    Renamed(Vec<(PathBuf, PathBuf)>),
}

impl Copier<'_> {
    /// Returns the directory of the copy. All use the same, one after another.
    pub fn directory(&self) -> PathBuf {
        let run = self.first.addresses().folder();
        run.join(records::run::copies::DIRECTORY).join("cluster")
    }

    /// Returns the directories of a copy's disks, in the order of a recording.
    pub fn roots(&self) -> Vec<PathBuf> {
        let nodes = self.directory().join("nodes");
        let names = self.first.nodes().into_iter().map(|node| node.to_string());
        let names = names.chain([calls::HOST.into()]);
        let disks = self.first.disks.recorded().len();
        names.take(disks).map(|name| nodes.join(name)).collect()
    }

    /// Creates a copy, and starts no node.
    ///
    /// The breakpoints that measure coverage cost more than a start, so a copy that does little else should go without.
    ///
    /// # Errors
    /// A file cannot be written, or the database cannot be deployed.
    pub fn create(&self, files: Files<'_>, measures_coverage: bool) -> Result<ClusterCopy, Error> {
        let origin = match files {
            Files::Backup(number, _) => Origin::Backup(number),
            Files::Saved(_) | Files::Recorded(_) => Origin::DataDirectories,
        };
        let addresses = self.addresses(origin);
        let (disks, hidden) = match files {
            Files::Backup(_, fill) | Files::Saved(fill) => (Disks::default(), self.prepare(fill)?),
            Files::Recorded(recorder) => {
                let mut disks = Disks::mount(&addresses, &self.plan)?;
                disks.seen_in = self
                    .first
                    .addresses()
                    .folder()
                    .join("nodes")
                    .canonicalize()
                    .ok();
                sandbox::disk::record(&disks.recorded(), |_| Ok(recorder.clone()))
                    .map_err(|error| cannot_write(&self.directory(), &error))?;
                (disks, self.prepare(|_| Ok(()))?)
            }
        };

        let deployment =
            self.database
                .deploy(addresses.clone(), &self.plan, self.binary.clone())?;
        let mut cluster = self.cluster(addresses, deployment.into(), disks)?;
        if let Files::Recorded(recorder) = files {
            cluster.continue_recording(recorder);
        }
        if measures_coverage {
            cluster = cluster.with_coverage_of(self.first);
        }

        let protocols = cluster.protocols();
        let has_files = protocols
            .backups
            .is_some_and(|backups| backups.is_in_files());
        if let Some(saved_files) = protocols.saved_files
            && (origin == Origin::DataDirectories || has_files)
        {
            saved_files.skip_setup();
        }
        Ok(ClusterCopy::new(cluster, hidden))
    }

    /// Creates a copy whose nodes have the last commands of the first cluster. Faults may have changed its programs and flags.
    pub(crate) fn reopen(
        &self,
        fill: impl FnOnce(&Path) -> io::Result<()>,
    ) -> Result<ClusterCopy, Error> {
        let hidden = self.prepare(fill)?;
        let addresses = self.addresses(Origin::DataDirectories);
        let cluster = self.cluster(addresses, self.first.deployment.clone(), Disks::default())?;
        Ok(ClusterCopy::new(cluster, hidden))
    }

    /// Puts the files of the copy in the place of the first cluster's.
    fn prepare(&self, fill: impl FnOnce(&Path) -> io::Result<()>) -> Result<Hidden, Error> {
        let nodes = self.directory().join("nodes");
        let unwritable = |error| cannot_write(&self.directory(), &error);

        self.furnish(&nodes).map_err(unwritable)?;
        fill(&nodes).map_err(unwritable)?;
        self.hide_first(&nodes).map_err(unwritable)
    }

    fn addresses(&self, origin: Origin) -> Arc<RunAddresses> {
        Arc::new(self.first.addresses().for_copy(&self.directory(), origin))
    }

    fn cluster(
        &self,
        addresses: Arc<RunAddresses>,
        deployment: Arc<dyn Deployment>,
        disks: Disks,
    ) -> Result<Cluster, Error> {
        let observations = Lines::create(self.directory().join(records::OBSERVATIONS))?;
        Cluster::on_links(
            self.first.links.clone(),
            addresses,
            deployment,
            self.shim,
            disks,
            Arc::new(observations),
        )
    }

    /// Adds what the nodes need beside their data.
    fn furnish(&self, nodes: &Path) -> io::Result<()> {
        let run = self.first.addresses().folder();
        fs::create_dir_all(nodes)?;

        // It may have the key that unseals the data.
        let shared = run.join("nodes/shared");
        if shared.is_dir() {
            files::copy_all(&shared, &nodes.join("shared"))?;
        }

        // Containers mount it.
        let sdk = self.directory().join(records::SDK);
        files::remove(&sdk)?;
        std::os::unix::fs::symlink(run.join(records::SDK), sdk)
    }

    fn hide_first(&self, nodes: &Path) -> io::Result<Hidden> {
        let addresses = self.first.addresses();
        if isolation::entered() {
            let cover = Cover::mount(nodes, &addresses.folder().join("nodes"))?;
            return Ok(Hidden::Covered { _cover: cover });
        }

        let directories = addresses.nodes().map(|node| addresses.node_folder(node));
        let names = directories.map(|real| (real.clone(), real.with_extension("hidden")));
        let hidden = Hidden::Renamed(names.collect());
        if let Hidden::Renamed(names) = &hidden {
            for (real, meanwhile) in names {
                fs::rename(real, meanwhile)?;
            }
        }
        Ok(hidden)
    }

    /// Deletes the files of the last copy, apart from those in `kept`. Its logs move to `logs`, if that is given.
    ///
    /// # Errors
    /// A file cannot be moved or deleted.
    pub fn clear(&self, logs: Option<&Path>, kept: &[PathBuf]) -> io::Result<()> {
        let directory = self.directory();

        for entry in fs::read_dir(directory.join("nodes"))? {
            let entry = entry?;
            let path = entry.path();
            let is_log = path.extension().is_some_and(|extension| extension == "log");

            match logs {
                _ if kept.contains(&path) => {}
                Some(logs) if is_log => {
                    fs::create_dir_all(logs)?;
                    fs::rename(path, logs.join(entry.file_name()))?;
                }
                _ => files::remove(&path)?,
            }
        }
        files::remove(&directory.join(records::OBSERVATIONS))?;
        files::remove(&directory.join(records::MESSAGES))
    }
}

impl ClusterCopy {
    fn new(cluster: Cluster, hidden: Hidden) -> ClusterCopy {
        ClusterCopy {
            cluster: Arc::new(cluster),
            _hidden: hidden,
        }
    }

    /// Starts one node without the others. Returns false if it ends before it has nothing more to do, or within `limit`.
    ///
    /// That is only a hint: a node may end because it misses its peers, and may fail only when they come.
    pub async fn opens_alone(&self, node: NodeId, limit: Duration) -> bool {
        let processes = self.cluster.processes();
        if processes.start(node).is_err() {
            return false;
        }

        let began = Instant::now();
        let mut last_busy = began;
        while last_busy.elapsed() < IDLE && began.elapsed() < limit {
            tokio::time::sleep(LOOK_EVERY).await;
            if !processes.is_running(node) {
                return false;
            }
            if self.cluster.member(node).trees().any(|tree| tree.is_busy()) {
                last_busy = Instant::now();
            }
        }
        true
    }

    /// Starts one program of a node, and nothing else. Returns its log.
    pub(crate) fn start_program(&self, node: NodeId, program: &Program) -> io::Result<PathBuf> {
        let mut member = self.cluster.member(node);
        member.process = Some(Processes::new(vec![program.clone()]));

        let launched = self
            .cluster
            .processes()
            .launch(node, &mut member, program.clone());
        launched.map_err(io::Error::other)?;
        Ok(self
            .cluster
            .diagnosis()
            .log_of(node, program.name.as_deref()))
    }

    /// Returns how a node has ended. `None` while it runs.
    pub(crate) fn exit_of(&self, node: NodeId) -> Option<Exit> {
        let end = self.cluster.member(node).process.as_ref()?.end()?;
        Some(end.exit)
    }
}

/// Copies the files that these nodes and the user's commands have in a saved state into the directory `nodes` of a copy.
///
/// # Errors
/// A file cannot be copied.
pub fn lay_out(state: &Path, nodes: &[NodeId], directory: &Path) -> io::Result<()> {
    let work = state.join(calls::HOST).exists().then(|| calls::HOST.into());
    for node in nodes.iter().map(NodeId::to_string).chain(work) {
        files::copy(&state.join(&node), &directory.join(&node), &mut |_, _| {
            Ok(true)
        })?;
    }
    Ok(())
}

impl Drop for ClusterCopy {
    fn drop(&mut self) {
        self.cluster.processes().end_for_good();
        // Tasks may hold the cluster a moment longer, but the next copy needs the directories now.
        for disk in self.cluster.disks.recorded() {
            disk.unmount();
        }
    }
}

impl Drop for Hidden {
    fn drop(&mut self) {
        if let Hidden::Renamed(names) = self {
            for (real, meanwhile) in names {
                // Ignore an error: the files are still there, and no verdict reads them.
                let _ = fs::rename(meanwhile, real);
            }
        }
    }
}
